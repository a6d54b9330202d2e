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

mod checkpoint;
mod cold;
mod copies;
mod disk;
mod error;
mod format;
mod journal;
mod old;
mod read;
mod repair;
mod shared;
mod slices;
mod space;
mod write;

pub use checkpoint::Checkpointer;
pub use cold::Patch;
pub use copies::CopyState;
pub use disk::folder::Folder;
pub use disk::{Disk, DiskFile};
pub use error::JournalError;
pub use format::record::Record;
pub use format::sealed::FORMAT;
pub use format::symbols::{LoggedNames, placeholder_name};
pub use journal::{Blocked, DiskState, Journal, Parts, Setup};
pub use read::recover::{Found, Recovered};
pub use repair::aside::AsideFile;
pub use repair::salvage::{Salvage, Source};
pub use repair::scrub::{Findings, Pace};
pub use shared::{Counters, Worker};
pub use slices::Grain;
pub use write::recorder::Recorder;
pub use write::syncer::Syncer;
pub use write::writer::{Witness, Writer};
