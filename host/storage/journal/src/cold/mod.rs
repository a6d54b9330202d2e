//! Checkpoints as the cold tier of a store with history.
//!
//! ```text
//! shard ── image, patches ──> Checkpointer ── slices, masks, holes ──> Evictor ──> store
//! readers of the store ──> ColdFiles ── damage, files that nobody holds ──> Checkpointer
//! ```
//!
//! A checkpoint reads the cold ticks that it writes again through the image of their store. Those
//! of a damaged chunk become a *cold hole*. Its copy stays in use, and reads that need the hole
//! fail until [`Patch`]es from other copies have closed it.

mod copy;
mod evictor;
mod files;

pub use copy::Patch;
pub(crate) use copy::{ColdCopy, News};
pub(crate) use evictor::Evictor;
pub(crate) use files::ColdFiles;
