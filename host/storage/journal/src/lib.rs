//! The journal of a node: what its shards have stored, in files that outlive the process.
//!
//! ```text
//! shard ── Recorder ── blocks ──> Writer ──> log files <── Syncer
//!                                   └── image ──> Checkpointer ──> slices, manifest
//! ```
//!
//! A shard does no I/O. Its [`Recorder`] collects a [`Record`] for every change of the store, and
//! hands them over in numbered blocks. The shard then waits for a number to be *written* or
//! *synced*, as it waits for a replica. A block is replayed as a whole or not at all, and has whole
//! rounds of the shard, so a journal always ends in a state that the shard has had.
//!
//! At a start, [`Found`] reads the files into the stores, and [`Journal::open`] goes on from there.
//! [`Salvage`] reads them without a node.
//!
//! Architecture invariant: knows no node, no network and no clock, and starts no thread. All files
//! are reached through a [`Disk`], so the simulator runs the same code.
#![forbid(unsafe_code)]

mod aside;
mod block;
mod changes;
mod check;
mod checkpoint;
mod cold;
mod compat;
mod copies;
mod dense;
mod disk;
mod draft;
mod error;
mod folder;
mod inventory;
mod journal;
mod loading;
mod manifest;
mod names;
mod next_root;
mod position;
mod reading;
mod record;
mod recorder;
mod recover;
mod replay;
mod root;
mod rows;
mod salvage;
mod scrub;
mod sealed;
mod shared;
mod slices;
mod symbols;
mod syncer;
mod tidy;
mod writer;

pub use aside::AsideFile;
pub use checkpoint::Checkpointer;
pub use cold::Patch;
pub use copies::CopyState;
pub use disk::{Disk, DiskFile};
pub use error::JournalError;
pub use folder::Folder;
pub use journal::{Journal, Parts, Setup};
pub use names::Format;
pub use record::Record;
pub use recorder::Recorder;
pub use recover::{Found, Recovered};
pub use salvage::{Salvage, Source};
pub use scrub::{Findings, Pace};
pub use shared::{Counters, Worker};
pub use slices::Grain;
pub use syncer::Syncer;
pub use writer::Writer;
