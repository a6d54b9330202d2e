//! What can go wrong with a journal.

use rustix::io::Errno;
use std::io;
use zepto_store::ReadError;

/// Why a journal cannot be read or written. No file that has ticks was changed or removed.
#[derive(Debug, thiserror::Error)]
pub enum JournalError {
    /// The system has refused a call.
    #[error("cannot {action} {name}: {source}")]
    Disk {
        /// What was tried.
        action: &'static str,
        /// The file.
        name: String,
        /// The error of the system.
        source: io::Error,
    },
    /// The system has refused to read a file several times. That proves no damage.
    #[error("cannot read {name}: {source}")]
    Unreadable {
        /// The file.
        name: String,
        /// The error of the system.
        source: io::Error,
    },
    /// A file is not what was written.
    #[error("{name} is damaged: {why}")]
    Damaged {
        /// The file.
        name: String,
        /// What is wrong with it.
        why: String,
    },
    /// A later release has written the journal.
    #[error("it has format {0}, which this program does not know; install the newer release")]
    Format(u32),
    /// The disk cannot hold the ticks of format 1 a second time.
    #[error(
        "it has format 1, and its migration needs {needed} free bytes, but the disk has only \
         {free}; no file was changed, so free {} MiB there and start the node again",
        (.needed - .free).div_ceil(1 << 20)
    )]
    NoRoomToMigrate {
        /// The free bytes that are enough.
        needed: u64,
        /// The free bytes of the disk, which are fewer.
        free: u64,
    },
    /// The journal is not this node's.
    #[error("it belongs to {0}; give each node an empty folder of its own under [journal]")]
    Foreign(String),
    /// The control log went backward, and has given the id of a symbol to another one.
    #[error("the cluster would take its ticks of {own:?} for those of {other:?}")]
    Renamed {
        /// The name in the journal.
        own: String,
        /// The name in the control log.
        other: String,
    },
    /// The ticks do not fit into the store.
    #[error(
        "its ticks need more than the {} MiB of a shard; start the node with the --memory, \
         --shards and [retention] that it had, or with more memory",
        .0.div_ceil(1 << 20)
    )]
    Memory(u64),
    /// Cold ticks that a checkpoint needs cannot be read.
    #[error(transparent)]
    Cold(#[from] ReadError),
    /// The node stops.
    #[error("the node stops")]
    Stopped,
}

impl JournalError {
    /// Turns an error of the system into one that names the action and the file.
    pub(crate) fn disk(action: &'static str, name: &str) -> impl FnOnce(io::Error) -> Self {
        move |source| Self::Disk { action, name: name.to_owned(), source }
    }

    pub(crate) fn unwritable(why: impl ToString) -> Self {
        Self::disk("encode", "a checkpoint")(io::Error::other(why.to_string()))
    }

    pub(crate) fn damaged(name: &str, why: impl ToString) -> Self {
        Self::Damaged { name: name.to_owned(), why: why.to_string() }
    }

    /// Whether the disk has no room. Nothing is lost, and the call can be repeated.
    pub(crate) fn is_no_room(&self) -> bool {
        use io::ErrorKind::{QuotaExceeded, StorageFull};
        let Self::Disk { source, .. } = self else { return false };
        [StorageFull, QuotaExceeded].contains(&source.kind())
    }

    /// Whether the process or the system has too many open files. The call has had no effect.
    pub(crate) fn lacks_descriptor(&self) -> bool {
        match self {
            Self::Disk { source, .. } | Self::Unreadable { source, .. } => {
                matches!(Errno::from_io_error(source), Some(Errno::MFILE | Errno::NFILE))
            }
            other => matches!(other, Self::Cold(ReadError::NoDescriptor(_))),
        }
    }

    /// Whether room or a descriptor is lacking. The disk is sound, and the call can be repeated.
    pub(crate) fn is_shortage(&self) -> bool {
        self.is_no_room() || self.lacks_descriptor()
    }
}

pub(crate) type Result<T> = core::result::Result<T, JournalError>;
