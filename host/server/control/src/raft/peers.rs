//! The peers of the log, and the link to them.

use super::types::Contact;
use core::fmt;
use core::time::Duration;
use futures_util::future::BoxFuture;
use serde::{Deserialize, Serialize};

/// A peer of the log.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Peer {
    /// Its voter id: a random number that belongs to the file of its log. A new file has a new id.
    pub id: u64,
    /// The node's name.
    pub name: String,
    /// The node's address.
    pub address: String,
}

/// The role of a peer in the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PeerRole {
    /// It votes, and counts for the majority that commits an entry.
    Voter,
    /// It receives all entries, but has no vote.
    Learner,
}

/// Why a call brought no answer.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LinkFailure {
    /// The request was certainly not delivered.
    #[error("cannot reach the peer: {0}")]
    Unreachable(String),
    /// The request may have been delivered, and may have been carried out.
    #[error("no answer: {0}")]
    Unknown(String),
}

/// Sends messages to other peers. The node implements it over RPC, on connections of its own.
/// Dropping the future of a call abandons the call.
pub trait PeerLink: Send + Sync + 'static {
    /// Passes `request` to [`Raft::handle`](super::Raft::handle) of a peer, and returns the answer.
    ///
    /// # Errors
    /// There was no answer within the deadline, or the peer refused. `Unreachable` means that the
    /// request was certainly not delivered.
    fn call(
        &self,
        to: &Peer,
        request: Vec<u8>,
        deadline: Duration,
    ) -> impl Future<Output = Result<Vec<u8>, LinkFailure>> + Send;
}

/// A [`PeerLink`] as a trait object: consensus is compiled once and not for every type of link.
pub(crate) trait AnyLink: Send + Sync {
    /// As [`PeerLink::call`].
    fn call<'a>(
        &'a self,
        to: &'a Peer,
        request: Vec<u8>,
        deadline: Duration,
    ) -> BoxFuture<'a, Result<Vec<u8>, LinkFailure>>;
}

impl<L: PeerLink> AnyLink for L {
    fn call<'a>(
        &'a self,
        to: &'a Peer,
        request: Vec<u8>,
        deadline: Duration,
    ) -> BoxFuture<'a, Result<Vec<u8>, LinkFailure>> {
        Box::pin(PeerLink::call(self, to, request, deadline))
    }
}

impl Peer {
    pub(crate) fn new(id: u64, contact: &Contact) -> Self {
        Self { id, name: contact.name.clone(), address: contact.address.clone() }
    }

    pub(crate) fn contact(&self) -> Contact {
        Contact { name: self.name.clone(), address: self.address.clone() }
    }
}

impl fmt::Display for Peer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({:016x} at {})", self.name, self.id, self.address)
    }
}
