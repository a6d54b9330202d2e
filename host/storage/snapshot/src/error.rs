//! What can go wrong with a snapshot's files.

use parquet::errors::ParquetError;
use std::io;
use std::path::{Path, PathBuf};
use zepto_core::PartitionId;

/// Why a snapshot was not written, or cannot be read.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum SnapshotError {
    /// The system refused an operation on a file or directory.
    #[error("{}: {source}", path.display())]
    File {
        /// The file or directory.
        path: PathBuf,
        /// The error of the system.
        source: io::Error,
    },
    /// The file is not a Parquet file of a snapshot, or is damaged.
    #[error("{}: {why}", path.display())]
    Damaged {
        /// The file.
        path: PathBuf,
        /// What is wrong with it.
        why: String,
    },
    /// There is no snapshot in the directory.
    #[error("{} is not a complete snapshot: {why}", path.display())]
    NoSnapshot {
        /// The directory.
        path: PathBuf,
        /// What is wrong with it.
        why: String,
    },
    /// Files are damaged, and no other directory can replace them.
    #[error(
        "{damaged}; the directories have no other complete copy of {partitions} partitions; name \
         the directories of other nodes or a backup, too"
    )]
    NoCopy {
        /// The files, and what is wrong with each.
        damaged: String,
        /// Number of partitions without an intact copy.
        partitions: usize,
    },
    /// A partition is to be written to a directory whose reused files have leftovers of it.
    #[error(
        "partition {0} came back to the directory while the snapshot was written; create the \
         snapshot again"
    )]
    CameBack(PartitionId),
    /// Some writers in a directory have reused a file, and others have written its ticks again.
    #[error(
        "the nodes that share {} could not reuse the same earlier files; create the snapshot again",
        .0.display()
    )]
    Doubled(PathBuf),
    /// Cold ticks cannot be read.
    #[error(transparent)]
    Cold(#[from] zepto_store::ReadError),
    /// The caller has stopped the work.
    #[error(transparent)]
    Stopped(StopCause),
}

/// The error with which a caller stops a writer.
pub type StopCause = Box<dyn core::error::Error + Send + Sync>;

impl SnapshotError {
    /// The system's error for a path.
    pub(crate) fn file(path: &Path) -> impl FnOnce(io::Error) -> Self {
        move |source| Self::File { path: path.into(), source }
    }

    /// The error of the Parquet library for a path.
    pub(crate) fn parquet(path: &Path) -> impl Fn(ParquetError) -> Self {
        move |error| match error {
            ParquetError::External(source) => {
                let kind = source.downcast_ref().map_or(io::ErrorKind::Other, io::Error::kind);
                let source = io::Error::new(kind, source.to_string());
                Self::File { path: path.into(), source }
            }
            other => {
                Self::damaged(path, format!("the file is damaged, use another copy ({other})"))
            }
        }
    }

    /// The content of a file is wrong.
    pub(crate) fn damaged(path: &Path, why: impl Into<String>) -> Self {
        Self::Damaged { path: path.into(), why: why.into() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn full_disk_is_recognised_behind_parquet() {
        let full = ParquetError::External(Box::new(io::Error::from(io::ErrorKind::StorageFull)));
        match SnapshotError::parquet(Path::new("x"))(full) {
            SnapshotError::File { source, .. } => {
                assert_eq!(source.kind(), io::ErrorKind::StorageFull);
            }
            other => panic!("{other:?}"),
        }
    }
}
