//! The atomics of this crate: those of the standard library, or loom's.
//!
//! Invariant: every other file imports its atomics from here, so that loom sees each access.

#[cfg(not(loom))]
pub(crate) use core::sync::atomic::{AtomicU64, Ordering, fence};
#[cfg(loom)]
pub(crate) use loom::sync::atomic::{AtomicU64, Ordering, fence};
