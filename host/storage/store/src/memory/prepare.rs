//! Lets another thread take the page faults of a store.
//!
//! The system clears a page when it is first written, and a huge page can take milliseconds. So a
//! second thread keeps a few regions ready. The writer never waits for it: without a ready region,
//! it takes a new one and its faults.

use crate::memory::arena::Arena;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Acquire};
use std::thread;
use std::time::Duration;

use crate::Store;
use crate::memory::budget::Budget;

/// Time between two checks whether prefaulted memory is needed for other things than columns.
const RELEASE_EVERY: Duration = Duration::from_millis(250);

/// Memory for columns whose pages have all been written once.
#[derive(Debug)]
pub struct Prefaulted(Arena);

impl Prefaulted {
    /// Takes the pages from the NUMA node of this thread. `None` if the system refuses them.
    #[must_use]
    pub fn new(bytes: u64) -> Option<Self> {
        Arena::prefaulted(bytes).map(Self)
    }
}

/// Prepares memory ahead of the writer of one store: as much as its columns use, at most 16 MiB,
/// and only what its limit leaves.
#[derive(Debug)]
pub struct Preparer(Arc<Budget>);

impl Store {
    /// Uses this memory before any other.
    pub fn adopt(&mut self, memory: Prefaulted) {
        self.shared.budget.arena().adopt(&memory.0);
    }

    /// The work for a second thread. It is optional: without it, the writer takes the page faults
    /// itself. Only one thread may run a preparer, since the store wakes no other.
    pub fn preparer(&self) -> Preparer {
        Preparer(Arc::clone(&self.shared.budget))
    }
}

impl Preparer {
    /// Prepares memory whenever the writer asks for it, and parks this thread in between. To end
    /// it, set `stop` and unpark the thread. The pages come from the NUMA node of this thread.
    ///
    /// Series and caches are on the heap. A store that [is prefaulted](Store::adopt) releases as
    /// much of its unused memory as they take, and so stays within its limit.
    pub fn run(self, stop: &AtomicBool, is_prefaulted: bool) {
        let arena = self.0.arena();
        arena.wake_when_short(thread::current());
        while !stop.load(Acquire) {
            if arena.prepare_region(self.0.left()) {
                thread::yield_now();
            } else if !is_prefaulted {
                thread::park();
            } else if !arena.release_region(self.0.left()) {
                thread::park_timeout(RELEASE_EVERY);
            }
        }
    }
}
