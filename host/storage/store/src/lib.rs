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

mod age;
#[cfg_attr(target_env = "gnu", expect(unsafe_code, reason = "a setting of the C library"))]
mod allocator;
mod allowance;
#[expect(unsafe_code, reason = "memory on huge pages")]
mod arena;
mod bars;
mod block;
mod budget;
pub mod cold;
mod config;
mod copy;
mod counters;
#[expect(unsafe_code, reason = "it points to the staged rows of its series")]
mod cursor;
mod delete;
mod directory;
mod error;
mod evict;
mod extent;
mod held;
mod history;
mod image;
mod index;
mod lifecycle;
mod load;
mod mask;
mod merge;
mod oldest;
mod partition;
mod pause;
mod prepare;
pub mod query;
#[cfg(test)]
mod race;
mod range;
mod reader;
pub mod reading;
mod replay;
mod retention;
mod room;
mod row;
mod rows;
mod scan;
#[expect(unsafe_code, reason = "columns that one thread writes and others read")]
mod segment;
mod series;
mod shared;
mod since;
mod splice;
#[expect(unsafe_code, reason = "its slots are a block of the arena")]
mod staging;
mod store;
pub mod subscription;
mod sums;
mod tail;
#[cfg_attr(target_arch = "x86_64", expect(unsafe_code, reason = "instructions of some processors"))]
mod vectors;

pub use allocator::return_large_blocks;
pub use config::{Retention, StoreConfig};
pub use copy::PartitionCopy;
pub use counters::StoreCounters;
pub use delete::{Removed, RowFilter};
pub use error::{ReadError, StoreError};
pub use extent::Extent;
pub use held::{Columns, DayDigest, Gathered, HeldPartition, HeldSeries, HeldTicks, Run, Tally};
pub use image::{ColdImage, Left, PartitionImage, SequencedColumns, SeriesImage, SeriesRows};
pub use lifecycle::ClosedPartition;
pub use load::{Load, SAVED_TICK_BYTES};
pub use mask::Mask;
pub use prepare::{Prefaulted, Preparer};
pub use reader::StoreReader;
pub use store::{SeriesIndex, Store, open};
pub use vectors::with_new_instructions;
