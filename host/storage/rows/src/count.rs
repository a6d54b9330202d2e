//! Counts ticks, and the rows that they make.

use crate::layout::is_part;
use core::ops::Add;
use zepto_core::Tick;

/// A number of ticks. Each that is not a [part](is_part) stands for a row.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TickCount {
    /// All of them.
    pub ticks: u64,
    /// Those that are parts.
    pub parts: u64,
}

impl TickCount {
    /// Counts one more.
    #[inline]
    pub fn count(&mut self, tick: &Tick) {
        self.ticks += 1;
        self.parts += u64::from(is_part(tick));
    }

    /// The number of the rows.
    pub fn rows(self) -> u64 {
        self.ticks.saturating_sub(self.parts)
    }

    /// What is left without some of the ticks.
    #[must_use]
    pub fn without(self, some: Self) -> Self {
        Self {
            ticks: self.ticks.saturating_sub(some.ticks),
            parts: self.parts.saturating_sub(some.parts),
        }
    }
}

impl Add for TickCount {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        Self { ticks: self.ticks + other.ticks, parts: self.parts + other.parts }
    }
}
