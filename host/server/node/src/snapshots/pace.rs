//! How fast a node writes a snapshot: ticks have priority, but the writer never starves.
//!
//! While ticks arrive, the writer works in short turns, and yields its core after each. If other
//! threads take the core, the writer rests between its turns. Idle priority would not do. On busy
//! cores such a thread hardly runs, even while it holds a lock, and it needs privileges to get its
//! priority back.

use crate::shards::ShardPort;
use core::cell::Cell;
use core::time::Duration;
use zepto_cluster::controllers::stall::{NO_DEADLINE, USUAL_MS};
use zepto_core::env::Env;

/// Longest sleep between two checks whether the writer has to stop.
const NAP: Duration = Duration::from_millis(50);
/// Shortest time for which the writer keeps a core.
const TURN_MIN: Duration = Duration::from_micros(100);
/// A yield that takes longer than this has let another thread run.
const YIELD_ALONE: Duration = Duration::from_micros(5);
/// On a busy core, the writer rests this many times as long as it works.
const REST_PER_TURN: u32 = 24;
/// Turns with a rest after another thread took the core. A writer that does not rest drives the
/// other threads to the remaining cores, and then finds its own core free.
const BUSY_TURNS: u32 = 16;

/// How fast a writer works.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Pace {
    /// In the time that other threads leave.
    Background {
        /// The most bytes per second.
        bytes_per_s: Option<u64>,
        /// When the writer stops giving way: milliseconds since 1970, UTC.
        hurry_ms: u64,
    },
    /// As fast as it can.
    Full,
}

impl Pace {
    /// Gives way to other threads for half of the time until the deadline, or else of an hour.
    pub fn background(bytes_per_s: Option<u64>, now_ms: u64, deadline_ms: u64) -> Self {
        let deadline_ms = if deadline_ms == NO_DEADLINE { now_ms + USUAL_MS } else { deadline_ms };
        Self::Background { bytes_per_s, hurry_ms: now_ms.midpoint(deadline_ms) }
    }

    /// A function that the writer calls often. At the end of each turn it yields the core.
    pub fn give_way(self, env: &dyn Env, shards: &[ShardPort]) -> impl Fn() {
        let takes_ticks = || shards.iter().any(ShardPort::takes_ticks);
        let current = Cell::new((env.now(), Turn::FREE));
        move || {
            let (begun, turn) = current.get();
            let now = env.now();
            if now.since(begun) >= turn.length && takes_ticks() && self.gives_way(env.wall_ms()) {
                std::thread::yield_now();
                let (rest, next) = turn.end(env.now().since(now));
                sleep(rest);
                current.set((env.now(), next));
            }
        }
    }

    fn gives_way(self, now_ms: u64) -> bool {
        matches!(self, Self::Background { hurry_ms, .. } if now_ms < hurry_ms)
    }

    /// Sleeps a little if the bytes came faster than allowed. Returns false if they did not.
    pub fn nap(self, bytes: u64, elapsed: Duration) -> bool {
        let left = self.due(bytes).saturating_sub(elapsed);
        sleep(left);
        !left.is_zero()
    }

    /// The least time that writing `bytes` must take under the rate limit.
    fn due(self, bytes: u64) -> Duration {
        match self {
            Self::Background { bytes_per_s: Some(limit), .. } => {
                Duration::from_secs_f64(bytes as f64 / limit.max(1) as f64)
            }
            _ => Duration::ZERO,
        }
    }
}

/// The time for which a writer keeps its core.
#[derive(Clone, Copy)]
struct Turn {
    length: Duration,
    /// Further turns for which the core counts as busy.
    busy: u32,
}

impl Turn {
    const FREE: Self = Self { length: TURN_MIN, busy: 0 };

    /// The rest after this turn and its yield, and the next turn.
    fn end(self, yielded: Duration) -> (Duration, Self) {
        let busy = if yielded > YIELD_ALONE { BUSY_TURNS } else { self.busy.saturating_sub(1) };
        if busy == 0 {
            return (Duration::ZERO, Self::FREE);
        }
        let rest = (self.length * REST_PER_TURN).saturating_sub(yielded);
        (rest, Self { length: TURN_MIN.max(yielded / REST_PER_TURN), busy })
    }
}

#[expect(clippy::disallowed_methods, reason = "the thread of a writer has no other work")]
fn sleep(time: Duration) {
    std::thread::sleep(time.min(NAP));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_limit_slows_writer_down() {
        let limited = Pace::background(Some(1_000), 0, 0);
        assert_eq!(limited.due(3_000), Duration::from_secs(3));
        for free in [Pace::background(None, 0, 0), Pace::Full] {
            assert!(!free.nap(u64::MAX, Duration::ZERO));
        }
    }

    #[test]
    fn writer_keeps_its_share_of_a_busy_core() {
        let percent = |yielded_us| {
            let yielded = Duration::from_micros(yielded_us);
            let after_busy = Turn::FREE.end(NAP).1;
            let turn = (0..BUSY_TURNS).fold(after_busy, |turn, _| turn.end(yielded).1);
            let whole = turn.length + yielded + turn.end(yielded).0;
            (100.0 * turn.length.div_duration_f64(whole)).round()
        };
        assert_eq!([1, 20, 4_000, 500_000].map(percent), [99.0, 4.0, 4.0, 4.0]);
    }

    #[test]
    fn writer_hurries_before_its_deadline() {
        let pace = Pace::background(None, 1_000, 3_000);
        assert!(pace.gives_way(1_999) && !pace.gives_way(2_000));
        assert!(!Pace::Full.gives_way(0));
    }
}
