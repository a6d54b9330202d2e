//! Why this node has not done its work on a snapshot.

use std::io::ErrorKind;
use std::path::PathBuf;
use tokio::task::JoinError;
use zepto_protocol::AskError;
use zepto_snapshot::SnapshotError;

/// What to do about a disk that is full.
const FREE_SPACE: &str = "free space, or delete old snapshots with `zepto-host snapshot delete`";

/// Why files of a snapshot were not written, read or removed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum WorkError {
    #[error("{0}; {FREE_SPACE}")]
    DiskFull(#[source] SnapshotError),
    #[error(transparent)]
    Files(SnapshotError),
    #[error("the shards do not answer")]
    SilentShards,
    #[error("{0} has vanished")]
    Vanished(PathBuf),
    #[error(transparent)]
    Panicked(#[from] JoinError),
}

impl From<SnapshotError> for WorkError {
    fn from(error: SnapshotError) -> Self {
        match &error {
            SnapshotError::File { source, .. } if source.kind() == ErrorKind::StorageFull => {
                Self::DiskFull(error)
            }
            _ => Self::Files(error),
        }
    }
}

/// Why the node stops writing a snapshot.
#[derive(Debug, thiserror::Error)]
pub(super) enum Stop {
    #[error("the snapshot was given up")]
    GivenUp,
    #[error("the time for the snapshot is over")]
    Late,
    #[error("a second signal ended the wait")]
    Interrupted,
    #[error(
        "retention needs the memory that the snapshot holds; raise --memory, or lower [retention]"
    )]
    Memory,
    #[error("{base}: its disk has less than {mib} MiB left{}; {FREE_SPACE}", shortfall(*ticks))]
    Space { base: PathBuf, mib: u64, ticks: u64 },
    #[error("{0}")]
    WriterFailed(String),
}

fn shortfall(ticks: u64) -> String {
    if ticks > 0 { format!(", too little for {ticks} more ticks") } else { String::new() }
}

/// Why a member has not answered a request about snapshots.
#[derive(Debug, thiserror::Error)]
pub(super) enum NoAnswer {
    /// The member is this node, and has failed to carry out the request.
    #[error("{0}")]
    Local(String),
    #[error("it did not answer in time")]
    Late,
    /// The answer is of another kind than the request.
    #[error("it gave another answer")]
    Unexpected,
    #[error(transparent)]
    Remote(#[from] AskError),
}
