//! The bounds of all slices of a copy.

use super::{Bounds, TimeBounds};
use core::ops::Index;
use std::sync::Arc;

/// The times of no tick.
const NO_TIMES: TimeBounds = (u64::MAX, 0);

/// The bounds of the slices of a copy, in order of sequence. No two ranges of sequences overlap.
///
/// A checkpoint changes only the last few of perhaps thousands, so the lists before and after it
/// share the earlier ones.
#[derive(Clone, Debug)]
pub struct SliceBounds {
    earlier: Arc<[Bounds]>,
    earlier_times: TimeBounds,
    later: Vec<Bounds>,
}

impl SliceBounds {
    /// A list that longer ones can share.
    pub fn new(earlier: impl Iterator<Item = Bounds>) -> Self {
        let earlier = Arc::from_iter(earlier);
        Self { earlier_times: earlier.iter().fold(NO_TIMES, widen), earlier, later: Vec::new() }
    }

    /// This list, with more slices at its end.
    #[must_use]
    pub fn followed_by(&self, later: impl Iterator<Item = Bounds>) -> Self {
        let mut longer = self.clone();
        longer.later.extend(later);
        longer
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Bounds> {
        self.iter_from(0)
    }

    /// The slices from a place on.
    pub(crate) fn iter_from(&self, place: usize) -> impl Iterator<Item = &Bounds> {
        let earlier = place.min(self.earlier.len());
        self.earlier[earlier..].iter().chain(&self.later[place - earlier..])
    }

    /// As [`slice::partition_point`].
    pub(crate) fn partition_point(&self, is_before: impl Fn(&Bounds) -> bool) -> usize {
        match self.later.partition_point(&is_before) {
            0 => self.earlier.partition_point(is_before),
            later => self.earlier.len() + later,
        }
    }

    /// The event times of the slices that begin below a sequence.
    pub(crate) fn times_below(&self, sequence: u64) -> TimeBounds {
        let is_below = |slice: &&Bounds| slice.sequences.0 < sequence;
        match self.earlier.last().filter(is_below) {
            Some(_) => self.later.iter().take_while(is_below).fold(self.earlier_times, widen),
            None => self.iter().take_while(is_below).fold(NO_TIMES, widen),
        }
    }
}

impl Index<usize> for SliceBounds {
    type Output = Bounds;

    fn index(&self, place: usize) -> &Bounds {
        self.earlier.get(place).unwrap_or_else(|| &self.later[place - self.earlier.len()])
    }
}

/// Widens some times so that they include those of more ticks.
pub(super) fn widen((first, last): TimeBounds, more: &Bounds) -> TimeBounds {
    (first.min(more.times.0), last.max(more.times.1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn answers_do_not_depend_on_how_much_is_shared() {
        let slice = |(place, time): (u64, u64)| Bounds {
            ticks: 1,
            digest: 0,
            series: crate::ColdImage::ALL_SERIES,
            sequences: (place * 10, place * 10 + 5),
            times: (time, time + 1),
        };
        let all = Vec::from_iter((0..).zip([50, 60, 20, 90, 10]).map(slice));
        for shared in 0..=all.len() {
            let (earlier, later) = all.split_at(shared);
            let list = SliceBounds::new(earlier.iter().copied()).followed_by(later.iter().copied());
            for sequence in 0..60 {
                let is_below = |it: &Bounds| it.sequences.0 < sequence;
                let place = all.partition_point(is_below);
                assert_eq!(list.partition_point(is_below), place);
                assert!(list.iter_from(place).eq(&all[place..]));
                assert_eq!(list.times_below(sequence), all[..place].iter().fold(NO_TIMES, widen));
            }
            assert!((0..all.len()).all(|place| list[place] == all[place]));
        }
    }
}
