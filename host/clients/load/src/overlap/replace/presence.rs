//! When an input has rows of one symbol. No I/O.
//!
//! An input replaces all its symbols in one period. But it may have Monday of one symbol and
//! Tuesday of another, and then does not stand for both days of both.

use super::period::LONG_PAUSE_NS;
use std::collections::BTreeSet;
use zepto_core::time::DAY_NS;

/// The first and the last row of a symbol, and the days with rows.
#[derive(Debug, Default)]
pub(super) struct Presence {
    first_ns: u64,
    last_ns: u64,
    /// In UTC, since 1970.
    days: BTreeSet<u64>,
}

impl Presence {
    pub fn add(&mut self, time_ns: u64) {
        self.first_ns = if self.days.is_empty() { time_ns } else { self.first_ns.min(time_ns) };
        self.last_ns = self.last_ns.max(time_ns);
        self.days.insert(time_ns / DAY_NS);
    }

    /// Whether a time is a long pause away from the range of the rows, or from all their days.
    pub fn is_far_from(&self, time_ns: u64) -> bool {
        let from_ns = time_ns.saturating_sub(LONG_PAUSE_NS);
        let to_ns = time_ns.saturating_add(LONG_PAUSE_NS);
        to_ns <= self.first_ns
            || from_ns >= self.last_ns
            || self.days.range(from_ns / DAY_NS..=to_ns / DAY_NS).next().is_none()
    }
}
