//! What is known of some ticks without decoding them. Files have these fields in postcard, so they
//! never change.

use crate::query::Position;
use core::ops::Range;

use serde::{Deserialize, Serialize};
use zepto_core::fetch::SeriesKey;

use crate::query::{KindSet, Summary};

/// The lowest and the highest of some values. Both are included.
pub type MinMax<T> = (T, T);
/// The earliest and the latest event time, in nanoseconds.
pub type TimeBounds = MinMax<u64>;
/// The lowest and the highest series, in order of table and symbol.
pub type SeriesBounds = MinMax<SeriesKey>;

/// The number, the digest and the extent of some ticks of a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Bounds {
    /// Their number.
    pub ticks: u64,
    /// The wrapping sum of their [digests](zepto_core::slot::digest).
    pub digest: u64,
    /// Their tables and symbols.
    pub series: SeriesBounds,
    /// Their sequences.
    pub sequences: MinMax<u64>,
    /// Their event times.
    pub times: TimeBounds,
}

/// What an index says about one or more chunks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outline {
    /// Their ticks.
    pub bounds: Bounds,
    /// The kinds that occur.
    pub kinds: KindSet,
    /// The flags that occur.
    pub flags: u8,
    /// The bits of the longest price or size, without a sign.
    pub number_bits: u8,
    /// The summary of the ticks; present only if all belong to one series.
    pub summary: Option<Summary>,
}

fn widen<T: Ord + Copy>(bounds: &mut MinMax<T>, other: MinMax<T>) {
    *bounds = (bounds.0.min(other.0), bounds.1.max(other.1));
}

impl Bounds {
    /// From the first sequence up to, but without, the one after the last.
    pub fn range(&self) -> Range<u64> {
        self.sequences.0..self.sequences.1.saturating_add(1)
    }

    /// The part within some sequences, if there is one. Number and digest stay those of the whole.
    pub fn within(self, sequences: &Range<u64>) -> Option<Self> {
        let first = self.sequences.0.max(sequences.start);
        let end = self.range().end.min(sequences.end);
        (first < end).then(|| Self { sequences: (first, end - 1), ..self })
    }

    /// An upper bound for the number of ticks, also for bounds narrowed by [`Self::within`].
    pub fn ticks_max(&self) -> u64 {
        self.ticks.min(self.range().end.saturating_sub(self.sequences.0))
    }

    /// Two positions between which all its ticks are, both included.
    pub(crate) fn positions(&self) -> (Position, Position) {
        let at = |time_ns, sequence| Position { time_ns, sequence };
        (at(self.times.0, self.sequences.0), at(self.times.1, self.sequences.1))
    }

    /// Adds other ticks.
    pub fn merge(&mut self, other: &Self) {
        self.ticks = self.ticks.saturating_add(other.ticks);
        self.digest = self.digest.wrapping_add(other.digest);
        widen(&mut self.series, other.series);
        widen(&mut self.sequences, other.sequences);
        widen(&mut self.times, other.times);
    }
}

impl Outline {
    /// Adds other chunks.
    pub fn merge(&mut self, other: &Self) {
        self.bounds.merge(&other.bounds);
        self.kinds = self.kinds.union(other.kinds);
        self.flags |= other.flags;
        self.number_bits = self.number_bits.max(other.number_bits);
        match (&mut self.summary, &other.summary, self.bounds.series) {
            (Some(own), Some(other), (first, last)) if first == last => own.merge(other),
            _ => self.summary = None,
        }
    }
}
