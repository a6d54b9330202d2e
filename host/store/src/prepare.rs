//! Lets another thread take the page faults of a store.
//!
//! The system clears a page when it is first written, and a huge page can take milliseconds. So a
//! second thread keeps a few regions ready. The writer never waits for it: without a ready region,
//! it takes a new one and its faults.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Acquire};
use std::thread;

use crate::Store;
use crate::budget::Budget;

/// Prepares memory ahead of the writer of one store: as much as its columns use, at most 16 MiB,
/// and only what its limit leaves.
#[derive(Debug)]
pub struct Preparer(Arc<Budget>);

impl Store {
    /// The work for a second thread. A store needs none, and wakes only the first.
    pub fn preparer(&self) -> Preparer {
        Preparer(Arc::clone(&self.shared.budget))
    }
}

impl Preparer {
    /// Prepares memory whenever the writer asks for it, and parks this thread in between. To end
    /// it, set `stop` and unpark the thread. The pages come from the NUMA node of this thread.
    pub fn run(self, stop: &AtomicBool) {
        let arena = self.0.arena();
        arena.wake_when_short(thread::current());
        while !stop.load(Acquire) {
            if arena.prepare_region(self.0.left()) {
                thread::yield_now();
            } else {
                thread::park();
            }
        }
    }
}
