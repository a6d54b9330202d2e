//! How fast a node writes a snapshot: ticks have priority.

use core::cell::Cell;
use core::time::Duration;
use thread_priority::{
    NormalThreadSchedulePolicy, ThreadPriority, ThreadSchedulePolicy,
    set_thread_priority_and_policy, thread_native_id,
};
use zepto_core::env::Env;

/// Longest sleep between two looks whether the writer has to stop.
const NAP: Duration = Duration::from_millis(50);
/// Shortest time for which the writer keeps a core.
const TURN_MIN: Duration = Duration::from_micros(100);
/// A turn is at least this part of the wait for it, so that a writer on busy cores still advances.
const WAIT_PER_TURN: u32 = 100;

/// How fast a writer works.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Pace {
    /// In the time that other threads leave, and at most so many bytes per second.
    Idle { bytes_per_s: Option<u64> },
    /// As fast as it can.
    Full,
}

impl Pace {
    /// Sets the priority of this thread.
    pub fn set_priority(self) {
        if matches!(self, Self::Full) {
            return;
        }
        let idle = ThreadSchedulePolicy::Normal(NormalThreadSchedulePolicy::Idle);
        let set = set_thread_priority_and_policy(thread_native_id(), ThreadPriority::Min, idle);
        if let Err(error) = set {
            tracing::debug!(?error, "the writer of a snapshot has ordinary priority");
        }
    }

    /// A function that the writer calls often. At the end of each turn it yields the core.
    ///
    /// Idle priority alone is not enough. A shard without work yields its core instead of sleeping,
    /// so no wakeup takes the core back, and the next tick would wait for milliseconds.
    pub fn give_way(self, env: &dyn Env) -> impl Fn() {
        let turn = Cell::new((env.now(), TURN_MIN));
        move || {
            let ((begun, length), now) = (turn.get(), env.now());
            if matches!(self, Self::Idle { .. }) && now.since(begun) >= length {
                std::thread::yield_now();
                let back = env.now();
                turn.set((back, TURN_MIN.max(back.since(now) / WAIT_PER_TURN)));
            }
        }
    }

    /// Sleeps a little if the bytes came faster than allowed. Returns false if they did not.
    #[expect(clippy::disallowed_methods, reason = "the thread of a writer has no other work")]
    pub fn nap(self, bytes: u64, elapsed: Duration) -> bool {
        let left = self.due(bytes).saturating_sub(elapsed);
        if !left.is_zero() {
            std::thread::sleep(left.min(NAP));
        }
        !left.is_zero()
    }

    /// The time that bytes have to take.
    fn due(self, bytes: u64) -> Duration {
        match self {
            Self::Idle { bytes_per_s: Some(limit) } => {
                Duration::from_secs_f64(bytes as f64 / limit.max(1) as f64)
            }
            _ => Duration::ZERO,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_limit_slows_writer_down() {
        let limited = Pace::Idle { bytes_per_s: Some(1_000) };
        assert_eq!(limited.due(3_000), Duration::from_secs(3));
        for free in [Pace::Idle { bytes_per_s: None }, Pace::Full] {
            assert!(!free.nap(u64::MAX, Duration::ZERO));
        }
    }
}
