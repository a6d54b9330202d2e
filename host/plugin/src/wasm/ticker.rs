//! The ticker for the deadlines of Wasm calls. It ticks once a millisecond while a call runs, and
//! sleeps otherwise.

use core::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use core::time::Duration;
use std::sync::OnceLock;
use std::thread::Thread;
use wasmtime::Engine;

/// Time between two ticks.
const TICK: Duration = Duration::from_millis(1);

/// The ticker of one engine.
pub struct Ticker {
    engine: Engine,
    calls: AtomicUsize,
    sleeps: AtomicBool,
    thread: OnceLock<Thread>,
}

impl Ticker {
    pub(super) fn new(engine: Engine) -> Self {
        Self {
            engine,
            calls: AtomicUsize::new(0),
            sleeps: AtomicBool::new(false),
            thread: OnceLock::new(),
        }
    }

    /// Ticks until `stop` is set and its thread is unparked, as by [`wake`](Self::wake). It must
    /// run before any plugin does: without it no call is interrupted.
    pub fn run(&self, stop: &AtomicBool) {
        self.thread.get_or_init(std::thread::current);
        while !stop.load(Ordering::Acquire) {
            // Also after a call that has ended already: so calls wake it once a tick at most.
            std::thread::park_timeout(TICK);
            self.engine.increment_epoch();
            self.sleeps.store(true, Ordering::SeqCst);
            // This sees a call that began before the store; a later call wakes this thread.
            if self.calls.load(Ordering::SeqCst) == 0 && !stop.load(Ordering::Acquire) {
                std::thread::park();
            }
            self.sleeps.store(false, Ordering::SeqCst);
        }
    }

    /// Ends the sleep of the ticker.
    pub fn wake(&self) {
        self.thread.get().into_iter().for_each(Thread::unpark);
    }

    /// Keeps the ticker awake until the guard is dropped.
    pub(super) fn enter(&self) -> Ticking<'_> {
        self.calls.fetch_add(1, Ordering::SeqCst);
        if self.sleeps.load(Ordering::SeqCst) {
            self.wake();
        }
        Ticking(self)
    }
}

/// A running call.
pub(super) struct Ticking<'a>(&'a Ticker);

impl Drop for Ticking<'_> {
    fn drop(&mut self) {
        self.0.calls.fetch_sub(1, Ordering::SeqCst);
    }
}

/// The number of ticks after which a deadline has certainly passed.
pub(super) fn ticks(within: Duration) -> u64 {
    within.as_millis() as u64 + 1
}
