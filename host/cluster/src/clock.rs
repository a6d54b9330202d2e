//! Checks the wall clock against the monotonic one, before its time deletes ticks.
//!
//! A time server that adjusts the rate of a clock adjusts both. So they part only when the wall
//! clock is set, or while the machine is suspended.

use zepto_core::time::Nanos;

/// The largest jump that counts as a correction.
const CORRECTION_NS_MAX: u64 = 60_000_000_000;

/// The readings of both clocks at the start of a node.
#[derive(Clone, Copy, Debug)]
pub struct Started {
    /// The monotonic clock.
    pub at: Nanos,
    /// The wall clock, in nanoseconds since the Unix epoch.
    pub wall_ns: u64,
}

impl Started {
    /// How far the wall clock has jumped ahead since. A jump back counts as none: of two times, the
    /// earlier one deletes less.
    #[must_use]
    pub fn jump_ns(self, now: Nanos, wall_ns: u64) -> u64 {
        let expected_ns = self.wall_ns.saturating_add(now.0.saturating_sub(self.at.0));
        let ahead_ns = wall_ns.saturating_sub(expected_ns);
        if ahead_ns > CORRECTION_NS_MAX { ahead_ns } else { 0 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use zepto_core::time::DAY_NS;

    #[test]
    fn only_a_large_step_ahead_is_a_jump() {
        let started = Started { at: Nanos(DAY_NS), wall_ns: 100 * DAY_NS };
        let two_days_later = |wall_ns| started.jump_ns(Nanos(3 * DAY_NS), wall_ns);
        assert_eq!(two_days_later(102 * DAY_NS + CORRECTION_NS_MAX), 0);
        assert_eq!(two_days_later(108 * DAY_NS), 6 * DAY_NS);
        assert_eq!(two_days_later(50 * DAY_NS), 0);
    }
}
