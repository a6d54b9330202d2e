//! Partitions in memory: append, columnar segments, watermark, range reads, exact aggregates.
//!
//! One shard thread appends to a [`Store`]. Any number of [`StoreReader`]s read from it, on any
//! thread. Both share immutable rows (a row is a stored tick) and one watermark per partition. An
//! append puts a row above the watermark; [`Store::publish`] or [`Store::raise_watermark`] makes it
//! visible. Readers never make the writer wait.
//!
//! ```text
//! Store ── append ──> staging ── 8 rows ──> segment ── listed in ──> directory   per series
//!   │                    │                     │                         │
//!   └── watermark ───────┴────── ReadView ─────┴─────────────────────────┘       per reader
//! ```
//!
//! A store with history evicts ticks that are saved, and its readers find them in [`cold`].
//!
//! Architecture invariant: the crate knows no node, no network and no clock. Only `segment`,
//! `staging`, `cursor`, `arena`, `allocator` and `vectors` contain `unsafe` code.
#![deny(unsafe_code)]

pub mod cold;
mod config;
mod counters;
mod error;
mod held;
mod history;
mod memory;
mod partition;
mod pause;
pub mod query;
#[cfg(test)]
mod race;
mod read;
pub mod reading;
mod retention;
mod series;
mod shared;
pub mod subscription;
mod write;

pub use config::{Retention, StoreConfig};
pub use counters::StoreCounters;
pub use error::{ReadError, StoreError};
pub use held::{Columns, DayDigest, Gathered, HeldPartition, HeldSeries, HeldTicks, Run, Tally};
pub use history::image::{
    ColdImage, Left, PartitionImage, SequencedColumns, SeriesImage, SeriesRows,
};
pub use history::mask::Mask;
pub use memory::allocator::return_large_blocks;
pub use memory::prepare::{Prefaulted, Preparer};
pub use read::extent::Extent;
pub use read::load::{Load, SAVED_TICK_BYTES};
pub use read::reader::StoreReader;
pub use read::search::{ReadAhead, Search};
pub use read::vectors::with_modern_cpu;
pub use write::copy::PartitionCopy;
pub use write::delete::{Removed, RowFilter};
pub use write::lifecycle::ClosedPartition;
pub use write::store::{SeriesIndex, Store, open};
