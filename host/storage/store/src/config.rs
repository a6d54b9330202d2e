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
/// Retention drops whole segments of 16 to 1,024 rows, starting with the oldest segment of a
/// series. It never drops a row that readers cannot see yet, that is, whose sequence is at or above
/// the partition's watermark.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Retention {
    /// Maximum number of rows of a series. The newest rows up to this number are kept, so a series
    /// holds up to one segment more.
    pub rows_per_series_max: Option<u64>,
    /// Maximum size in bytes of all segments and series. Above this size, the ticks with the oldest
    /// event times are dropped, even if that empties a series. Rows copied from another node may
    /// exceed the limit temporarily. The limit has no effect unless it is below
    /// `StoreConfig::bytes_max`.
    pub bytes_max: Option<u64>,
    /// Maximum age of an event time in nanoseconds. A segment is dropped when all ticks in it and
    /// in the earlier segments of its series exceed this age. A tick dated more than a minute ahead
    /// of the clock expires with the next tick of its series, so that a wrong timestamp does not
    /// block retention.
    pub age_max_ns: Option<u64>,
}
