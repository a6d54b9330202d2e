//! The errors of a sender.

use super::STALLED_AFTER;
use crate::ClientError;
use crate::producer::IngestError;
use thiserror::Error;
use zepto_core::text;

/// Why not all rows were sent or acknowledged.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum SendError {
    /// The partition of a row has no running owner; with a journal, it has had none for a long
    /// time. Rows before it were sent.
    #[error("row {row} cannot be sent: its partition is offline{}", gone(owner.as_deref()))]
    Offline {
        /// The row.
        row: u64,
        /// The node that owned it.
        owner: Option<String>,
    },
    /// Another producer sends the same input.
    #[error("row {row} cannot be sent: another feed of the same file has taken over")]
    Replaced {
        /// The row.
        row: u64,
    },
    /// After a pause, nothing shows that no other producer has sent the same input meanwhile.
    #[error(
        "row {row} cannot be sent: this feed stood still, and the cluster no longer knows whether \
         another one has sent the file meanwhile; run the same command again"
    )]
    Forgotten {
        /// The row.
        row: u64,
    },
    /// The control log does not tell whether another producer sends the same input.
    #[error("the cluster does not tell whether another feed of the same file has taken over: {0}")]
    Unconfirmed(#[source] ClientError),
    /// A row was not taken.
    #[error("row {row} cannot be sent: {error}")]
    Ingest {
        /// The row.
        row: u64,
        /// Why.
        error: IngestError,
    },
    /// The control log has not noted that the input begins. No row was sent.
    #[error("the cluster has not noted the beginning of the rows: {0}")]
    Unknown(String),
    /// Nothing was acknowledged for a long time. What is in flight may be stored or not.
    #[error("nothing was acknowledged for {} s", STALLED_AFTER.as_secs())]
    Stalled,
    /// The rows are acknowledged, but a power cut may still lose some.
    #[error("the rows may not be on the disks yet: {0}")]
    NotSynced(#[source] ClientError),
    /// The rows are stored, but a later sender of the input would not know that.
    #[error("all rows are stored, but the cluster has not noted that: {0}")]
    NotKept(#[source] ClientError),
    /// Partitions began empty, or went on from a shorter journal, while rows were sent.
    #[error(
        "{} may have lost acknowledged rows meanwhile",
        text::counted(*partitions, "partition")
    )]
    Lost {
        /// Their number.
        partitions: u64,
    },
    /// [`Gauges::stop`](super::Gauges::stop) was called. What is in flight may be stored or not.
    #[error("stopped")]
    Stopped,
}

/// Names the node that is gone, if any owned the partition.
fn gone(owner: Option<&str>) -> String {
    owner.map_or_else(String::new, |owner| format!(", because node {owner} is not running"))
}
