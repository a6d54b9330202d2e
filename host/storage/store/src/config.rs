//! The memory limit and the retention of a store.

/// Settings of one store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StoreConfig {
    /// The cluster has 2^`partition_bits` partitions; 1 to 16.
    pub partition_bits: u8,
    /// Memory budget in bytes for everything the store allocates. At the limit, appends and new
    /// series are refused, unless [`Store::set_overdraft`](crate::Store::set_overdraft) allows
    /// them.
    pub bytes_max: u64,
    /// Which ticks are dropped before the budget is full.
    pub retention: Retention,
}

/// The limits that [`Store::expire`](crate::Store::expire) enforces. Each limit works on its own.
/// Without any, everything is kept until the budget is full.
///
/// Whole segments of 16 to 1,024 rows are dropped, the oldest of a series first, and never a row at
/// or above the watermark.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Retention {
    /// Maximum number of rows of a series. The newest rows up to this number are kept, so a series
    /// holds up to one segment more.
    pub rows_per_series_max: Option<u64>,
    /// Maximum size of all segments and series. Above it, new ticks push out those with the oldest
    /// event times, also the last ones of a series. Copied rows come on top of it for a while. It
    /// has no effect unless it is below `StoreConfig::bytes_max`.
    pub bytes_max: Option<u64>,
    /// Maximum age of an event time in nanoseconds. A segment is dropped when all its ticks, and
    /// those of the segments before it, are older. A tick from the future is as old as the next
    /// tick of its series.
    pub age_max_ns: Option<u64>,
}
