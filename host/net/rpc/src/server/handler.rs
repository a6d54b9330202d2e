//! The trait that handles a server's requests, and what it knows about its peers.

use std::future::Future;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;

use tokio::time::Instant;
use zepto_abi::Refusal;

use crate::hello::{Hello, HelloRefusal, Welcome};
use crate::lane::OfferedLane;
use crate::secure::{Authentication, Key, KeyId};

/// The peer of one connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerInfo {
    /// Number of the connection, unique in this server.
    pub connection: u64,
    /// Where the peer connected from. This is not its identity; see `hello`.
    pub address: SocketAddr,
    /// The peer's HELLO, sent within this session.
    pub hello: Hello,
    /// How the peer authenticated.
    pub authentication: Authentication,
}

/// A refusal of a request or a lane, as the peer gets it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{text}")]
pub struct Rejection {
    /// The cause, by which the peer decides whether to try again.
    pub reason: Refusal,
    /// What the peer shows to its user.
    pub text: String,
}

impl Rejection {
    /// A refusal with its explanation.
    pub fn new(reason: Refusal, text: impl Into<String>) -> Self {
        Self { reason, text: text.into() }
    }
}

/// Why a request has no response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HandlerError {
    /// It was not executed.
    Refused(Refusal, String),
    /// It may have been executed.
    Unknown(String),
}

impl From<Rejection> for HandlerError {
    fn from(Rejection { reason, text }: Rejection) -> HandlerError {
        HandlerError::Refused(reason, text)
    }
}

/// Ends a connection for requests when it completes, and is dropped with it.
pub type Admission = Pin<Box<dyn Future<Output = ()> + Send>>;

/// Handles the requests of a server. Called from many tasks at once.
pub trait Handler: Send + Sync + 'static {
    /// Accepts a peer with the server's identity, or refuses it. Must not block.
    /// [`crate::hello::admit`] has the checks that every node makes.
    fn hello(&self, hello: &Hello, from: SocketAddr) -> Result<Welcome, (HelloRefusal, String)>;

    /// The key with an id, if a peer may prove it in place of the cluster secret.
    fn key(&self, _id: KeyId) -> impl Future<Output = Option<Arc<Key>>> + Send {
        async { None }
    }

    /// After [`Self::hello`]: decides by what a peer has proved. Must not block.
    ///
    /// # Errors
    /// Why the peer is refused.
    fn admit(&self, _: &PeerInfo, _: &mut Welcome) -> Result<Admission, (HelloRefusal, String)> {
        Ok(Box::pin(std::future::pending()))
    }

    /// A peer has proved no key or certificate that counts here. Must not block.
    fn unproved(&self, _from: SocketAddr, _why: &str) {}

    /// Executes a request. The future is dropped when the deadline passes, the peer disconnects or
    /// the server stops; the peer then gets an unknown outcome.
    fn call(
        &self,
        peer: Arc<PeerInfo>,
        request: Vec<u8>,
        deadline: Instant,
    ) -> impl Future<Output = Result<Vec<u8>, HandlerError>> + Send;

    /// Takes over the connection of a lane, or refuses the lane. Must not block.
    fn take_lane(&self, _peer: &PeerInfo, lane: OfferedLane) {
        lane.refuse(Refusal::NotReady, "this server takes no lanes");
    }

    /// The connection of an accepted peer ended. Must not block.
    fn closed(&self, _peer: &PeerInfo) {}
}
