//! Why a runner ends, or begins again.

use crate::{FolderError, StageError};
use zepto_client::producer::IngestError;
use zepto_client::{ClientError, Refusal};

/// What an error advises when the folder cannot be continued.
const REBUILD: &str = "--rebuild-from TIME begins again, and replaces the output from that time on";

/// Why a transform does not run on.
#[derive(Debug, thiserror::Error)]
pub enum RunError {
    /// The transform has failed. It would fail again at the same tick.
    #[error("{0}{advice}", advice = advice(.0))]
    Stage(#[from] StageError),
    /// The folder cannot be used.
    #[error(transparent)]
    Folder(#[from] FolderError),
    /// A call of the cluster has failed.
    #[error(transparent)]
    Cluster(#[from] ClientError),
    /// The cluster knows the name, and the folder is empty.
    #[error(
        "the cluster has a producer of this name, but the folder of --state does not have its \
         state; name the right folder, or another name; if the folder is lost, {REBUILD}"
    )]
    FolderLost,
    /// The folder is of a transform with another name.
    #[error("the folder of --state belongs to the transform {0:?}; name another one")]
    OtherName(String),
    /// The command differs from that of the first start.
    #[error(
        "this transform began with another {0}; go on with that, or say from when the new one \
         holds: {REBUILD}"
    )]
    Changed(&'static str),
    /// The cluster does not know the name.
    #[error("the cluster has forgotten this name, or is another than before; {REBUILD}")]
    Forgotten,
    /// The name has another session.
    #[error(
        "a runner with another folder has taken this name since; go on with that, or {REBUILD}"
    )]
    Superseded,
    /// The cluster has output of entries that the folder lacks, or the reverse.
    #[error(
        "the cluster is at position {cluster} of this transform, and the folder at {folder}, so \
         one of them is an old copy or has lost data; {REBUILD}"
    )]
    OtherPosition {
        /// The position that the cluster has kept.
        cluster: u64,
        /// That of the folder's last entry.
        folder: u64,
    },
    /// The output would be input again.
    #[error("it would take its own output of {0} as input; give --into another table")]
    OwnInput(String),
    /// The transform emits rows, and the table has plain ticks.
    #[error("it emits rows, and the table of --into has plain ticks; name a new table")]
    PlainTable,
    /// A rebuild would delete output that it cannot make again.
    #[error(
        "the table has output of {symbol:?} from {first} to {last}, whose input is no longer \
         stored, so the rebuild would lose it; give --rebuild-from a later time, or `delete` that \
         output first"
    )]
    InputGone {
        /// The symbol of the output.
        symbol: String,
        /// The time of its first tick or row.
        first: String,
        /// That of the last one before the input.
        last: String,
    },
    /// A rebuild would delete rows that the transform is not known to have written.
    #[error(
        "the table has rows of {symbol:?} that the folder of --state does not know as output of \
         this transform, so they may be those of another writer; give --into a table of its own, or \
         add --replace-all to delete {} or more, of any writer",
        zepto_core::text::counted(*rows, "row")
    )]
    OtherWriters {
        /// A symbol with such rows.
        symbol: String,
        /// The rows that the rebuild would delete of the symbols that were looked at.
        rows: u64,
    },
    /// Ticks of the input are gone.
    #[error("the input has a gap ({0}); {REBUILD}")]
    Gap(String),
    /// The subscriber has failed.
    #[error("the input has failed: {0}")]
    Input(String),
    /// The producer takes no more ticks.
    #[error("{}", describe(*.0))]
    Refused(Refusal),
    /// The producer has not taken a tick.
    #[error("the output cannot be sent: {0}")]
    Ingest(IngestError),
}

fn advice(error: &StageError) -> String {
    match error {
        StageError::InBatch { .. } => format!("; after a change of the module, {REBUILD}"),
        _ => String::new(),
    }
}

fn describe(reason: Refusal) -> String {
    match reason {
        Refusal::Fenced => "another runner has taken over, or the name was forgotten".into(),
        Refusal::Mismatch => format!(
            "the cluster has other output of this transform than its log gives: the folder is an \
             old copy, or native code does not always do the same; {REBUILD}"
        ),
        reason => format!("the cluster has refused its output: {reason}"),
    }
}

impl From<IngestError> for RunError {
    fn from(error: IngestError) -> Self {
        match error {
            IngestError::Refused(reason) => Self::Refused(reason),
            error => Self::Ingest(error),
        }
    }
}

impl RunError {
    /// Whether another runner has taken over.
    pub fn is_fenced(&self) -> bool {
        matches!(self, Self::Folder(FolderError::Taken) | Self::Refused(Refusal::Fenced))
    }

    /// Whether a signal may have caused it, by ending a wait.
    pub(super) fn is_of_waiting(&self) -> bool {
        self.is_temporary() || matches!(self, Self::Cluster(ClientError::Failed(_)))
    }

    /// Whether it may pass without an operator's change to this transform.
    pub(super) fn is_temporary(&self) -> bool {
        use ClientError::{Missing, NotReady, Refused, Unreachable};
        use Refusal::{Denied, Fenced, Malformed, Mismatch, Offline};
        match self {
            Self::Cluster(
                Unreachable(_) | NotReady(_) | Missing(_) | Refused { reason: Offline, .. },
            )
            | Self::Input(_)
            | Self::Ingest(IngestError::Offline) => true,
            Self::Cluster(error) => error.is_transient(),
            Self::Refused(reason) => !matches!(reason, Fenced | Mismatch | Denied | Malformed),
            _ => false,
        }
    }
}
