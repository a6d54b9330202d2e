//! The event times in which a loss may have taken ticks.

use core::ops::Range;
use serde::{Deserialize, Serialize};

/// A span of event times. Ticks that arrive as they happen have no end that is known beforehand, so
/// the span may reach to the moment at which the loss is noticed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LostTimes {
    /// The first time, in nanoseconds since 1970.
    pub from_ns: u64,
    /// The first time after the span, unless the loss is noticed later and the span reaches there.
    pub to_ns: u64,
    /// Whether the span goes on at least until the loss is noticed.
    pub reaches_notice: bool,
}

impl LostTimes {
    /// No tick was lost.
    pub const NONE: Self = Self { from_ns: u64::MAX, to_ns: 0, reaches_notice: false };
    /// Any tick from before the loss may be gone.
    pub const UNKNOWN: Self = Self { from_ns: 0, to_ns: 0, reaches_notice: true };

    /// Exactly these times.
    pub fn of(times: Range<u64>) -> Self {
        Self { from_ns: times.start, to_ns: times.end, reaches_notice: false }
    }

    /// The shortest span that has both.
    #[must_use]
    pub fn with(self, other: Self) -> Self {
        Self {
            from_ns: self.from_ns.min(other.from_ns),
            to_ns: self.to_ns.max(other.to_ns),
            reaches_notice: self.reaches_notice || other.reaches_notice,
        }
    }

    /// The times of a loss that was noticed at `noticed_ns`.
    pub fn range(self, noticed_ns: u64) -> Range<u64> {
        self.from_ns..self.to_ns.max(if self.reaches_notice { noticed_ns } else { 0 })
    }
}

impl Default for LostTimes {
    fn default() -> Self {
        Self::UNKNOWN
    }
}
