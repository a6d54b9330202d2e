//! What is known of some ticks without decoding them. Files have these fields in postcard, so they
//! never change.

use crate::chunk::{Chunk, series_of};
use serde::{Deserialize, Serialize};
use zepto_core::kinds::KindSet;
use zepto_core::{Kind, slot};
use zepto_store::query::{Aggregate, Edge, Summary};

/// Some ticks of a partition. Each pair is the lowest and the highest value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Bounds {
    /// Their number.
    pub ticks: u64,
    /// The wrapping sum of their [digests](slot::digest).
    pub digest: u64,
    /// Their tables and symbols.
    pub series: ((u16, u32), (u16, u32)),
    /// Their sequences.
    pub sequences: (u64, u64),
    /// Their event times.
    pub times: (u64, u64),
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
    /// If all ticks are of one series.
    pub summary: Option<Summary>,
}

fn widen<T: Ord + Copy>(bounds: &mut (T, T), other: (T, T)) {
    *bounds = (bounds.0.min(other.0), bounds.1.max(other.1));
}

impl Bounds {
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

/// The lowest and the highest value.
fn extremes(values: &[u64]) -> (u64, u64) {
    // This test for ascending values needs no comparison, which vectors may lack.
    let pairs = values.iter().zip(&values[1..]);
    match pairs.fold(values[0], |bits, (a, b)| bits | b | b.wrapping_sub(*a)) >> 63 {
        0 => (values[0], values[values.len() - 1]),
        _ => values.iter().fold((u64::MAX, 0), |(low, high), it| (low.min(*it), high.max(*it))),
    }
}

impl Chunk {
    /// The outline; `None` without ticks.
    pub fn outline(&self) -> Option<Outline> {
        let [series, sequences, times, _, kinds, flags, prices, sizes, ..] = &self.columns;
        let digests = self.ticks().map(|tick| slot::digest(&slot::slot_of(&tick)));
        let bounds = Bounds {
            ticks: self.len() as u64,
            digest: digests.fold(0, u64::wrapping_add),
            series: (series_of(*series.first()?), series_of(*series.last()?)),
            sequences: extremes(sequences),
            times: extremes(times),
        };
        let (mut counts, mut trades, mut row) = ([0u16; 256], Aggregate::default(), 0);
        for run in kinds.chunk_by(|a, b| a == b) {
            let (kind, rows) = (run[0] as u8, row..row + run.len());
            counts[usize::from(kind)] += run.len() as u16;
            row = rows.end;
            for row in rows.take_while(|_| kind == Kind::TRADE) {
                let (time_ns, sequence, price) = (times[row], sequences[row], prices[row] as i64);
                trades.add(Edge { time_ns, sequence, price }, sizes[row]);
            }
        }
        let summary = (bounds.series.0 == bounds.series.1).then(|| Summary {
            ticks: bounds.ticks,
            bids: counts[usize::from(Kind::BID)].into(),
            asks: counts[usize::from(Kind::ASK)].into(),
            first_time_ns: Some(bounds.times.0),
            last_time_ns: Some(bounds.times.1),
            trades,
        });
        let present = (0..=u8::MAX).filter(|kind| counts[usize::from(*kind)] > 0);
        let kinds = present.map(KindSet::of).reduce(KindSet::union)?;
        let numbers = prices.iter().zip(sizes).map(|(a, b)| (*a as i64).unsigned_abs() | b);
        let number_bits = (u64::BITS - numbers.fold(0, |a, b| a | b).leading_zeros()) as u8;
        let flags = flags.iter().fold(0, |a, b| a | b) as u8;
        Some(Outline { bounds, kinds, flags, number_bits, summary })
    }
}
