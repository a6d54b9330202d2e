//! What a sender shares with the thread that shows its progress.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

/// The progress of sending, and the way to stop it from another thread.
#[derive(Debug, Default)]
pub struct Gauges {
    pub(super) sent: AtomicU64,
    pub(super) settled: AtomicU64,
    pub(super) input_done: AtomicU64,
    stop: AtomicBool,
    abandon: AtomicBool,
}

impl Gauges {
    /// Rows that the producer took.
    pub fn sent(&self) -> u64 {
        self.sent.load(Ordering::Relaxed)
    }

    /// Rows that were acknowledged.
    pub fn settled(&self) -> u64 {
        self.settled.load(Ordering::Relaxed)
    }

    /// How much of the input was read, in its own unit.
    pub fn input_done(&self) -> u64 {
        self.input_done.load(Ordering::Relaxed)
    }

    /// Notes that nothing of the next input was read yet.
    pub fn next_input(&self) {
        self.input_done.store(0, Ordering::Relaxed);
    }

    /// Tells the sender to end as soon as it can.
    pub fn stop(&self) {
        self.stop.store(true, Ordering::Release);
    }

    /// Stops the sender, which then does not even tell the cluster how far it got.
    pub fn abandon(&self) {
        self.abandon.store(true, Ordering::Release);
        self.stop();
    }

    /// Whether [`Self::abandon`] was called.
    pub fn is_abandoned(&self) -> bool {
        self.abandon.load(Ordering::Acquire)
    }

    /// Whether [`Self::stop`] was called.
    pub fn is_stopped(&self) -> bool {
        self.stop.load(Ordering::Acquire)
    }
}
