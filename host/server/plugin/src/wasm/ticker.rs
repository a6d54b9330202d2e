//! The deadlines of Wasm calls, and their ticker. It ticks once a millisecond while a call runs,
//! and sleeps otherwise.
//!
//! Most calls are over before the next tick, and should write nothing that threads share. So a call
//! only makes sure that one more tick comes. If it still runs then, or calls the host, it counts as
//! a long call, and the ticker goes on until it has ended.
//!
//! The time in which a call waits for a processor does not count, or a busy machine would end
//! sound plugins.

use core::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering, fence};
use core::time::Duration;
use rustix::time::{ClockId, clock_gettime};
use std::sync::{Arc, OnceLock};
use std::thread::Thread;
use wasmtime::{Engine, Trap};
use zepto_core::limits::PLUGIN_HUNG_AFTER_MS;

/// Shortest time between two ticks.
const TICK: Duration = Duration::from_millis(1);
/// The longest wait that does not count. A call must end before the manager abandons its thread.
const WAIT_MAX: Duration = Duration::from_millis(PLUGIN_HUNG_AFTER_MS / 2);

/// The ticker of one engine.
pub struct Ticker {
    engine: Engine,
    /// Ticks so far. The engine counts them too, but does not tell.
    ticks: AtomicU64,
    /// While it is set, another tick is certain to come.
    is_wanted: AtomicBool,
    long_calls: AtomicUsize,
    thread: OnceLock<Thread>,
}

impl Ticker {
    pub(super) fn new(engine: Engine) -> Self {
        Self {
            engine,
            ticks: AtomicU64::new(0),
            is_wanted: AtomicBool::new(false),
            long_calls: AtomicUsize::new(0),
            thread: OnceLock::new(),
        }
    }

    /// Ticks until `stop` is set and its thread is unparked, as by [`wake`](Self::wake). It must
    /// run before any plugin does: without it no call is interrupted.
    pub fn run(&self, stop: &AtomicBool) {
        self.thread.get_or_init(std::thread::current);
        // With the fence in `wake`: a call finds this thread, or this thread sees the call.
        fence(Ordering::SeqCst);
        while !stop.load(Ordering::Acquire) {
            let has_long_calls = self.long_calls.load(Ordering::Relaxed) > 0;
            if !has_long_calls && !self.is_wanted.load(Ordering::Relaxed) {
                std::thread::park();
                continue;
            }
            #[expect(clippy::disallowed_methods, reason = "a call must not shorten a tick")]
            std::thread::sleep(TICK);
            self.is_wanted.store(false, Ordering::Relaxed);
            self.ticks.fetch_add(1, Ordering::Relaxed);
            // With the fence in `want_tick`: a call that sees this epoch sees the flag cleared.
            fence(Ordering::Release);
            self.engine.increment_epoch();
        }
    }

    /// Ends the sleep of the ticker.
    pub fn wake(&self) {
        fence(Ordering::SeqCst);
        self.thread.get().into_iter().for_each(Thread::unpark);
    }

    /// Makes sure that the epoch advances beyond the one that this thread has just read.
    #[inline]
    fn want_tick(&self) {
        fence(Ordering::Acquire);
        if !self.is_wanted.load(Ordering::Relaxed) {
            self.is_wanted.store(true, Ordering::Relaxed);
            self.wake();
        }
    }
}

/// The deadline of the call that an instance runs.
pub(super) struct Deadline {
    ticker: Arc<Ticker>,
    /// The time that the call has to run and to sleep.
    pub within: Duration,
    ran: Duration,
    slept: Duration,
    /// The last tick that the call has seen.
    seen: u64,
    /// The [`clocks`] at its first tick.
    begun: Option<[Duration; 2]>,
    is_long: bool,
}

/// The processor time of this thread, and the monotonic time.
fn clocks() -> [Duration; 2] {
    [ClockId::ThreadCPUTime, ClockId::Monotonic]
        .map(|clock| clock_gettime(clock).try_into().unwrap_or_default())
}

impl Deadline {
    pub fn new(ticker: Arc<Ticker>) -> Self {
        Self {
            ticker,
            within: Duration::ZERO,
            ran: Duration::ZERO,
            slept: Duration::ZERO,
            seen: 0,
            begun: None,
            is_long: false,
        }
    }

    /// Begins a call. The store must already be set to ask for [`Self::left`] at the next epoch.
    #[inline]
    pub fn begin(&mut self, within: Duration) {
        self.within = within;
        self.seen = self.ticker.ticks.load(Ordering::Relaxed);
        self.ticker.want_tick();
    }

    /// The time that is left. Keeps the ticker awake until the call ends.
    pub fn left(&mut self) -> Result<Duration, Trap> {
        if !self.is_long {
            self.ran = Duration::ZERO;
            self.slept = Duration::ZERO;
            self.begun = None;
            self.is_long = true;
            self.ticker.long_calls.fetch_add(1, Ordering::Relaxed);
            self.ticker.wake();
        }
        let ticks = self.ticker.ticks.load(Ordering::Relaxed);
        if core::mem::replace(&mut self.seen, ticks) != ticks {
            let [ran, now] = clocks();
            let [ran_before, begun] = *self.begun.get_or_insert([ran, now]);
            self.ran = ran.saturating_sub(ran_before);
            if now > begun + self.within + WAIT_MAX {
                return Err(Trap::Interrupt);
            }
        }
        self.within.checked_sub(self.ran + self.slept).ok_or(Trap::Interrupt)
    }

    /// Sleeps, unless less time is left. Returns whether it has slept.
    pub fn sleep(&mut self, pause: Duration) -> Result<bool, Trap> {
        if pause > self.left()? {
            return Ok(false);
        }
        self.slept += pause;
        #[expect(clippy::disallowed_methods, reason = "the instance has the thread to itself")]
        std::thread::sleep(pause);
        Ok(true)
    }

    /// Ends the call.
    #[inline]
    pub fn end(&mut self) {
        if self.is_long {
            self.is_long = false;
            self.ticker.long_calls.fetch_sub(1, Ordering::Relaxed);
        }
    }
}

impl Drop for Deadline {
    fn drop(&mut self) {
        self.end();
    }
}
