//! Checks the wall clock against the monotonic one, before its time deletes ticks.
//!
//! A time server that adjusts the rate of a clock adjusts both. So they part only when the wall
//! clock is set, or while the machine is suspended.

use core::time::Duration;
use zepto_core::time::Nanos;

/// Time for a time server to correct the clock of a machine that has just started.
const CORRECTED_WITHIN: Duration = Duration::from_secs(600);
/// The largest jump that counts as a correction.
const CORRECTION_NS_MAX: u64 = 60_000_000_000;

/// The readings of both clocks at the start of a node.
#[derive(Clone, Copy, Debug)]
pub struct Started {
    /// The monotonic clock.
    pub at: Nanos,
    /// The wall clock, in nanoseconds since the Unix epoch.
    pub wall_ns: u64,
    /// The wall clock when the last run of the node last wrote its journal.
    pub last_run_ns: Option<u64>,
}

impl Started {
    /// How far the wall clock has jumped ahead since the node started. A jump back counts as none:
    /// of two times, the earlier one deletes less.
    #[must_use]
    pub fn jump_ns(self, now: Nanos, wall_ns: u64) -> u64 {
        let expected_ns = self.wall_ns.saturating_add(now.0.saturating_sub(self.at.0));
        let ahead_ns = wall_ns.saturating_sub(expected_ns);
        if ahead_ns > CORRECTION_NS_MAX { ahead_ns } else { 0 }
    }

    /// How far the wall clock may be ahead. A start with a wrong clock looks like a long stop, so
    /// at first, time goes on from the end of the last run.
    ///
    /// Ticks expire at `age`. By then, all ticks of the last run are too old on any clock, and a
    /// margin would only let new ticks fill the memory.
    #[must_use]
    pub fn margin_ns(self, now: Nanos, wall_ns: u64, age: Duration) -> u64 {
        let last_run_ns =
            self.last_run_ns.filter(|_| now.since(self.at) < CORRECTED_WITHIN.min(age));
        let earliest_ns = self.wall_ns.min(last_run_ns.unwrap_or(u64::MAX));
        Self { wall_ns: earliest_ns, ..self }.jump_ns(now, wall_ns)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use zepto_core::time::DAY_NS;

    #[test]
    fn long_stop_counts_only_after_ten_minutes_or_the_age_of_ticks() {
        let started = Started { at: Nanos(0), wall_ns: 7 * DAY_NS, last_run_ns: Some(DAY_NS) };
        let after = |minutes: u64| Nanos::from_millis(minutes * 60_000);
        let margin = |minutes, age_minutes: u64| {
            let age = Duration::from_secs(60 * age_minutes);
            started.margin_ns(after(minutes), 7 * DAY_NS + after(minutes).0, age)
        };
        assert_eq!([margin(9, 60), margin(10, 60)], [6 * DAY_NS, 0]);
        assert_eq!([margin(1, 2), margin(2, 2)], [6 * DAY_NS, 0]);
    }

    #[test]
    fn only_a_large_step_ahead_is_a_jump() {
        let started = Started { at: Nanos(DAY_NS), wall_ns: 100 * DAY_NS, last_run_ns: None };
        let two_days_later = |wall_ns| started.jump_ns(Nanos(3 * DAY_NS), wall_ns);
        assert_eq!(two_days_later(102 * DAY_NS + CORRECTION_NS_MAX), 0);
        assert_eq!(two_days_later(108 * DAY_NS), 6 * DAY_NS);
        assert_eq!(two_days_later(50 * DAY_NS), 0);
    }
}
