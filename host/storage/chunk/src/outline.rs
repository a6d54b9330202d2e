//! Sums up a chunk for its index.

use crate::chunk::{Chunk, series_of};

use zepto_core::counting::TradeRule;
use zepto_core::kinds::KindSet;
use zepto_core::{Kind, slot};
use zepto_store::cold::{Bounds, Outline};
use zepto_store::query::{Aggregate, Edge, Summary};
use zepto_store::with_modern_cpu;

/// The lowest and the highest value.
#[inline(always)]
pub(crate) fn extremes(values: &[u64]) -> (u64, u64) {
    values.iter().fold((u64::MAX, 0), |(low, high), it| (low.min(*it), high.max(*it)))
}

impl Chunk {
    /// The outline; `None` without ticks.
    pub fn outline(&self) -> Option<Outline> {
        with_modern_cpu(
            #[inline(always)]
            || self.sum_up(),
        )
    }

    #[inline(always)]
    fn sum_up(&self) -> Option<Outline> {
        let [series, sequences, times, _, kinds, flags, prices, sizes, first_words, words] =
            &self.columns;
        let mut digest = 0u64;
        for tick in self.ticks() {
            digest = digest.wrapping_add(slot::digest(&slot::slot_of(&tick)));
        }
        let bounds = Bounds {
            ticks: self.len() as u64,
            digest,
            series: (series_of(*series.first()?), series_of(*series.last()?)),
            sequences: extremes(sequences),
            times: extremes(times),
        };
        let mut bids = 0;
        let mut asks = 0;
        let mut low_kinds = 0;
        let mut kind_bits = 0;
        for kind in kinds {
            bids += u64::from(*kind == Kind::BID as u64);
            asks += u64::from(*kind == Kind::ASK as u64);
            low_kinds |= 1 << (kind % 64);
            kind_bits |= kind;
        }
        let mut trades = Aggregate::default();
        for (first, group) in (0..).step_by(64).zip(kinds.chunks(64)) {
            let marks =
                group.iter().enumerate().map(|(at, it)| u64::from(*it == Kind::TRADE as u64) << at);
            let mut marks = marks.fold(0, |a, b| a | b);
            while marks != 0 {
                let row = first + marks.trailing_zeros() as usize;
                let time_ns = times[row];
                let sequence = sequences[row];
                let price = prices[row] as i64;
                let user = [first_words[row], words[row]];
                let eligibility =
                    TradeRule::Eligible.eligibility(Kind::TRADE, flags[row] as u8, user);
                trades.add_eligible(Edge { time_ns, sequence, price }, sizes[row], eligibility);
                marks &= marks - 1;
            }
        }
        let summary = (bounds.series.0 == bounds.series.1).then_some(Summary {
            ticks: bounds.ticks,
            bids,
            asks,
            first_time_ns: Some(bounds.times.0),
            last_time_ns: Some(bounds.times.1),
            trades,
        });
        let kinds = match kind_bits {
            0..64 => KindSet::of_words([low_kinds, 0, 0, 0]),
            _ => kinds.iter().map(|kind| KindSet::of(*kind as u8)).reduce(KindSet::union)?,
        };
        let numbers = prices.iter().zip(sizes).map(|(a, b)| (*a as i64).unsigned_abs() | b);
        let number_bits = (u64::BITS - numbers.fold(0, |a, b| a | b).leading_zeros()) as u8;
        let flags = flags.iter().fold(0, |a, b| a | b) as u8;
        Some(Outline { bounds, kinds, flags, number_bits, summary })
    }
}
