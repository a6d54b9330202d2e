//! Runs a transform: a plugin that derives ticks or rows from those of a table.
//!
//! A [`Stage`] gives it ticks and time, and checks what it emits. That is all that a replay needs.
//! [`live::run`] also stores the output, each tick once across any crash:
//!
//! 1. What arrives, and what is decided by the wall clock, becomes an entry of a log on the disk.
//! 2. Once the entry is synced, it goes through the stage, and the output to a named producer.
//! 3. A restart takes the logged entries again. They give the same output in the same order, which
//!    is what the producer needs to leave out what is stored.
//!
//! A subscriber alone would not do, because it orders symbols differently each time.
//!
//! Architecture invariant: only `folder`, `live` and `read_ahead` do I/O or read a clock, and the
//! output depends on nothing but the entries.
#![forbid(unsafe_code)]

mod authorship;
mod clock;
mod folder;
pub mod live;
mod machine;
mod names;
mod output;
mod read_ahead;
mod stage;

pub use folder::{FolderError, kept_module};
pub use output::{Output, OutputError};
pub use read_ahead::ReadAhead;
pub use stage::{BATCH_TICKS, Stage, StageError};
pub use zepto_message::Time;
