//! The error types of the store. [`StoreError`] is small enough for a register.

use crate::cold::Bounds;

/// Why the store refused a call. The store is unchanged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum StoreError {
    /// The partition is already open. Do not retry: close it first.
    #[error("the partition is already open")]
    AlreadyOpen,
    /// The memory budget is used up. Retry after expiry has freed memory; without retention, do not
    /// retry.
    #[error("the store's memory budget is used up")]
    Full,
    /// The partition, or that of the series, is not open here. Do not retry until it is.
    #[error("the partition is not open")]
    NotOpen,
    /// A table, symbol, partition, sequence or setting is beyond its limit. Do not retry.
    #[error("a table, symbol, partition, sequence or setting is beyond its limit")]
    OutOfBounds,
}

/// Why ticks that have left the memory were not read. A read fails instead of returning a partial
/// answer.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    /// The disk has lost these ticks. Retry: another copy may have them.
    #[error("the ticks from {} to {} are damaged; try again, or leave out these times; \
             `zepto-host history discard` gives them up if no copy has them", time(.0.times.0), time(.0.times.1))]
    Damaged(Bounds),
    /// The system has refused to read a file, which proves no damage.
    #[error("{0}; check the disk of this node")]
    Unreadable(String),
    /// The system has refused a descriptor for a file. A later read may get one.
    #[error("{0}; raise this node's limit of open files")]
    NoDescriptor(String),
    /// The read was cancelled, or would take longer than its reader may wait.
    #[error("the ticks were not read from the disk in time; allow more time, or ask for fewer")]
    Stopped,
}

fn time(ns: u64) -> jiff::Timestamp {
    jiff::Timestamp::from_nanosecond(ns.into()).unwrap_or(jiff::Timestamp::MAX)
}
