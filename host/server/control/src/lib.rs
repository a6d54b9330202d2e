//! The control log: one agreed order of decisions, and the topology that results from it.
//!
//! Architecture invariant: no other crate knows how the order is agreed upon. Other crates use
//! [`ControlLog`]: they propose a [`Command`], wait for its [`Outcome`] and read [`State`]. The
//! crate starts no thread: the node runs [`raft::DiskWorker`] on one.
//!
//! * [`state`]: the topology that this node has applied, and its only writer.
//! * [`entry`]: the bytes of an entry, the format of the log on disk and on the wire.
//! * [`raft`]: the log. Each voter keeps it in a file of its own, which it syncs. A single node is
//!   one voter. All nodes that do not vote are learners: they have a file too, and may become
//!   voters.
//! * [`datadir`]: the data directory, which identifies the node and its cluster.
//!
//! # The contract
//!
//! What other crates may assume of every [`ControlLog`]:
//!
//! * **C1** There is one total order of entries. Every [`State`] applies a prefix of it without
//!   gaps. An entry that would leave a gap, or does not decode, is an error and is never skipped.
//! * **C2** A proposal ends as [`Outcome::Committed`], [`Outcome::Refused`] or
//!   [`Outcome::Unknown`]. Committed: the entry is on disk on a majority of the voters, and applied
//!   to the [`State`] of the node that proposed it. Refused: it changed nothing and never will.
//!   Unknown: it may have been committed, or may be later; read the state before proposing again.
//! * **C3** Applying is deterministic: the same index means the same topology hash. Both are read
//!   together, as a [`Position`].
//! * **C4** A node's index never goes back while it runs. A restarted [`raft::Raft`] begins with
//!   the entries that its file notes as committed. When [`raft::Raft::recovered`] returns, it has
//!   caught up with what it had applied before.
//! * **C5** [`ControlLog::read_barrier`] returns an index that covers every entry committed before
//!   the call, and the node's [`State`] has applied it.
//! * **C6** Without a majority of the voters there is no progress, but safety is never lost.
//! * **C7** At most one proposal per [`Subject`] is in flight. A second one is refused at once.
//!   Symbol names have no subject: interning the same name twice is harmless.
#![forbid(unsafe_code)]

mod claims;
pub mod datadir;
pub mod entry;
mod file;
mod outcome;
pub mod raft;
pub mod state;
#[cfg(test)]
mod testing;
mod watch;

pub use file::LogError;
pub use outcome::{BarrierError, Outcome, Reason, Subject};
pub use state::{Position, State};
pub use zepto_cluster::topology::{Command, Event, Refused};

use core::future::Future;
use core::time::Duration;
use std::sync::Arc;

impl<L: ControlLog> ControlLog for Arc<L> {
    async fn propose(&self, command: Command, deadline: Duration) -> Outcome {
        L::propose(self, command, deadline).await
    }

    async fn read_barrier(&self, deadline: Duration) -> Result<u64, BarrierError> {
        L::read_barrier(self, deadline).await
    }

    fn state(&self) -> &Arc<State> {
        L::state(self)
    }
}

/// The control log, as other crates use it. The documentation of the crate has its contract.
///
/// Both futures need a Tokio runtime with time. Dropping a future abandons only the answer: the
/// proposal may still be committed.
pub trait ControlLog: Send + Sync + 'static {
    /// Proposes an entry and waits, at most `deadline`, for its outcome (C2, C7).
    fn propose(&self, command: Command, deadline: Duration)
    -> impl Future<Output = Outcome> + Send;

    /// Waits until this node has applied every entry that was committed before the call, and
    /// returns an index that covers them (C5).
    ///
    /// # Errors
    /// The barrier was not reached, so the state may be old. Retry unless the log has failed.
    fn read_barrier(
        &self,
        deadline: Duration,
    ) -> impl Future<Output = Result<u64, BarrierError>> + Send;

    /// The topology that this node has applied.
    fn state(&self) -> &Arc<State>;
}
