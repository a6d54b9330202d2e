//! The counters of the failure detector, for other threads.

use arc_swap::ArcSwap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use zepto_protocol::message::HeartbeatCounters;

/// Only the thread of the failure detector writes, and it never waits for a reader.
#[derive(Debug, Default)]
pub struct HeartbeatTally {
    rounds: AtomicU64,
    counters: ArcSwap<HeartbeatCounters>,
}

impl HeartbeatTally {
    /// Counts a round of the detector, and publishes its counters.
    pub fn round(&self, counters: HeartbeatCounters) {
        self.counters.store(Arc::new(counters));
        self.rounds.fetch_add(1, Relaxed);
    }

    /// Rounds so far. They stand still if the detector hangs.
    pub fn rounds(&self) -> u64 {
        self.rounds.load(Relaxed)
    }

    /// The counters after the last round.
    pub fn counters(&self) -> HeartbeatCounters {
        **self.counters.load()
    }
}
