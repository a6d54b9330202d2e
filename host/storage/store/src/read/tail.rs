//! The last ticks of a range. Scans go only forward, so a search finds their start by counting.

use crate::ReadError;
use crate::query::{KindSet, TimeRange};
use crate::read::scan;
use crate::series::ReadView;

/// The first length of time whose ticks are counted, and the factor by which it grows.
const FIRST_NS: u64 = 1_000_000;
const GROWTH: u64 = 16;
/// For the store itself, sending this many surplus ticks is faster than another count.
const SPARE_TICKS: u64 = 64;

/// Looks for a time after which a range has at least some ticks, but not many more.
#[derive(Clone, Copy, Debug)]
pub struct TailSearch {
    /// The range has enough ticks from this start on, if it has them at all.
    enough: TimeRange,
    /// It has too few from here on.
    late_ns: u64,
    step_ns: u64,
    wanted: u64,
    spare: u64,
}

impl TailSearch {
    /// It accepts twice the `wanted` ticks, or `spare` more if that is more.
    pub fn new(times: TimeRange, wanted: u64, spare: u64) -> Self {
        let spare = spare.max(wanted);
        Self { enough: times, late_ns: times.to_ns, step_ns: FIRST_NS, wanted, spare }
    }

    /// The times whose ticks must be counted next; `None` at the end of the search.
    pub fn question(&self) -> Option<TimeRange> {
        let half_ns @ 1.. = self.late_ns.saturating_sub(self.enough.from_ns) / 2 else {
            return None;
        };
        Some(TimeRange { from_ns: self.late_ns - self.step_ns.min(half_ns), ..self.enough })
    }

    /// Takes the number of ticks in the times of [`Self::question`].
    pub fn answer(&mut self, times: TimeRange, ticks: u64) {
        let Some(spare) = ticks.checked_sub(self.wanted) else {
            self.late_ns = times.from_ns;
            self.step_ns = self.step_ns.saturating_mul(GROWTH);
            return;
        };
        self.enough = times;
        if spare <= self.spare {
            self.late_ns = times.from_ns;
        }
    }

    /// The best start so far.
    pub fn start_ns(&self) -> u64 {
        self.enough.from_ns
    }
}

/// A time after which a range of a view has at least so many ticks of some kinds, or all.
pub(crate) fn start_ns(
    view: &ReadView,
    range: TimeRange,
    kinds: KindSet,
    wanted: u64,
) -> Result<u64, ReadError> {
    let Some((from_ns, last_ns)) = scan::span(view, range)? else { return Ok(range.from_ns) };
    let present = TimeRange { from_ns, to_ns: last_ns.saturating_add(1) };
    let mut search = TailSearch::new(present, wanted, SPARE_TICKS);
    while let Some(times) = search.question() {
        search.answer(times, scan::count(view, times, kinds)?);
    }
    Ok(search.start_ns())
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn start_has_enough_ticks_and_few_more(
            times in prop::collection::btree_set(
                (any::<u64>(), 0..64u32).prop_map(|(time, shift)| time >> shift), 0..300),
            wanted in 1..100u64,
        ) {
            let count = |range: TimeRange| times.range(range.from_ns..).count() as u64;
            let mut search = TailSearch::new(TimeRange::ALL, wanted, 1);
            let mut counts = 0;
            while let Some(range) = search.question() {
                search.answer(range, count(range));
                counts += 1;
            }
            let found = count(TimeRange { from_ns: search.start_ns(), ..TimeRange::ALL });
            prop_assert!((wanted.min(times.len() as u64)..=2 * wanted).contains(&found));
            prop_assert!(counts < 200);
        }
    }
}
