//! Snapshots as files that other programs read as they are.
//!
//! ```text
//! 20261220T081500Z/
//!   manifest.json                              what belongs to it, with sizes and checksums
//!   ticks/date=2026-12-20/a-0.parquet          the ticks, by symbol and time
//!   symbols/a-0.parquet                        exact totals of every symbol
//!   days/a-0.index                             with history: for the next snapshot
//! ```
//!
//! * [`write`] writes what one node contributes, a *part*. [`history`] does so for a node with
//!   history, and reuses the files of days that have not changed.
//! * [`manifest`] describes all parts, and [`choice`] chooses those that a reader needs.
//! * [`read`] reads ticks, and [`verify`] compares files, ticks and totals.
//! * [`directory`] has the names, and makes a snapshot visible or removes it.
//! * [`schema`], [`column`](mod@column) and [`runs`] lay out and write columns, also for exports.
//!
//! Architecture invariant: the crate knows files and ticks, no node and no network. It reads
//! nothing from a file before it has compared its size and checksum with the manifest.
#![forbid(unsafe_code)]

mod batch;
pub mod choice;
pub mod column;
pub mod directory;
mod disk;
mod error;
mod file;
pub mod history;
pub mod manifest;
pub mod read;
pub mod runs;
pub mod schema;
pub mod totals;
pub mod verify;
pub mod write;

pub use error::SnapshotError;
