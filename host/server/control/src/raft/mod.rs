//! The control log: openraft, over one redb file per node.
//!
//! Architecture invariant: only this module and `watch` name openraft. The node opens a [`Raft`],
//! runs its [`DiskWorker`] on a thread, implements [`PeerLink`] to send messages, passes received
//! ones to [`Raft::handle`], and uses the log as a [`ControlLog`](crate::ControlLog).
//!
//! * An entry has the same index in openraft's log and in the topology. Entries that are internal
//!   to consensus (a leader's first entry, memberships) change no topology but have an index too.
//! * A voter is its file. If the file is lost, the node comes back as another voter with a new id,
//!   which has to be admitted. Messages to the old id are refused, so no vote is given twice.
//! * A change of membership ends as an [`Outcome`](crate::Outcome), like a proposal.
//!
//! Failures:
//! * The disk fails, or an entry cannot be applied: this node's consensus ends, and [`Raft::ended`]
//!   returns the reason. Only a new process tries again.
//! * The leader is lost: proposals on the way to it end as Unknown. New proposals wait for the next
//!   leader until their deadline.
//! * The node restarts: its state begins with the entries that its file notes as committed. It may
//!   have applied a few more; [`Raft::recovered`] waits for them, and their events are sent again.
//!
//! # Opening
//!
//! [`Raft::open`] returns an [`Unstarted`] log and the worker. The worker must run before
//! [`Unstarted::start`] is called, which may have to write.

mod alone;
mod choose;
mod disk;
mod flights;
mod frozen;
mod handle;
mod machine;
mod members;
mod net;
mod offline;
mod open;
mod pace;
mod peers;
mod places;
mod propose;
mod runtime;
mod snapshot;
mod status;
mod store;
mod tend;
mod times;
mod types;
mod wire;
mod worker;

#[cfg(test)]
mod tests;

pub use handle::{CONTRADICTED, HandleError};
pub use members::Demoted;
pub use offline::read_topology;
pub use open::{Compaction, Unstarted};
pub use peers::{LinkFailure, Peer, PeerLink, PeerRole};
pub use runtime::seeded;
pub use status::Status;
pub use times::{Times, TimesError};
pub use worker::DiskWorker;

use crate::outcome::Reason;
use crate::state::State;
use core::fmt;
use core::sync::atomic::AtomicU64;
use flights::Flights;
use handle::Incoming;
use machine::Machine;
use net::Wire;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex};
use store::LogStore;
use tokio::time::Instant;
use types::{Contact, Types};

/// Beginnings of the targets whose log lines a program leaves out. They log errors in ordinary
/// operation, and none that is not reported elsewhere. The first returns each error to its caller,
/// too, such as that two nodes join at the same moment. The second notices only that consensus has
/// ended; if that is a failure, consensus logs it.
pub const QUIET_TARGETS: [&str; 2] = ["openraft::raft::", "openraft::core::heartbeat::worker"];

/// The control log on one of its peers. Shared by all threads.
pub struct Raft {
    core: openraft::Raft<Types, Machine>,
    id: u64,
    me: Contact,
    fresh: bool,
    wire: Arc<Wire>,
    state: Arc<State>,
    store: LogStore,
    flights: Arc<Flights>,
    incoming: Mutex<Option<Incoming>>,
    transactions: Arc<AtomicU64>,
    /// When a leader last sent something to this peer.
    leader_heard_at: Mutex<Option<Instant>>,
    /// See [`Self::has_forked`].
    has_forked: AtomicBool,
}

impl fmt::Debug for Raft {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Raft")
            .field("id", &self.id)
            .field("state", &self.state)
            .finish_non_exhaustive()
    }
}
