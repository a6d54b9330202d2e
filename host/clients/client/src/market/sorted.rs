//! Sorts the ticks of a replay's window by time, name and sequence.
//!
//! A window is larger than the caches of a core. So its ticks stay in columnar form, and are
//! extracted and sorted one *slice* of time after another.

use crate::Tick;
use crate::scan::Block;
use core::ops::Range;

/// The ticks that a slice is meant to have. They fit the second-level cache.
const SLICE_TICKS: usize = 8192;
/// The minimum slice size per run. Building a slice visits every run, and this amortises that cost.
const TICKS_PER_RUN: usize = 8;
/// The sampling interval, in ticks, for choosing the boundaries of slices.
const SAMPLE_EVERY: usize = 128;
/// The bits of a time by which one pass of the radix sort orders.
const DIGIT_BITS: u32 = 10;

/// The rows of one symbol in one block that no slice has taken yet.
#[derive(Debug)]
struct Run {
    block: usize,
    symbol: u32,
    rows: Range<usize>,
}

/// A tick of a slice.
#[derive(Clone, Copy, Debug, Default)]
struct Key {
    /// The two highest digits of its time within the slice.
    digits: u32,
    index: u32,
}

/// The ticks of a window, and the order of the next ones.
#[derive(Debug, Default)]
pub(super) struct Sorted {
    blocks: Vec<Block>,
    /// By name.
    runs: Vec<Run>,
    /// The inclusive end times of the remaining slices, in reverse order so that `pop` yields the
    /// next.
    ends_ns: Vec<u64>,
    slice: Vec<Tick>,
    order: Vec<Key>,
    spare: Vec<Key>,
    taken: usize,
}

impl Sorted {
    /// Goes on to the next window.
    pub fn fill(&mut self, blocks: Vec<Block>) {
        let mut runs = Vec::new();
        for (index, block) in blocks.iter().enumerate() {
            let mut from = 0;
            for series in &block.series {
                let rows = from..from + series.rows as usize;
                from = rows.end;
                runs.push((&series.name, Run { block: index, symbol: series.symbol, rows }));
            }
        }
        runs.sort_by_key(|(name, _)| *name);
        self.runs = runs.into_iter().map(|(_, run)| run).collect();
        self.ends_ns = ends_ns(&blocks, SLICE_TICKS.max(TICKS_PER_RUN * self.runs.len()));
        self.blocks = blocks;
        self.next_slice();
    }

    /// The next tick.
    pub fn first(&self) -> Option<&Tick> {
        self.order.get(self.taken).map(|key| &self.slice[key.index as usize])
    }

    /// Appends the next ticks up to an event time, and at `most` so many.
    pub fn take(&mut self, last_ns: u64, most: usize, out: &mut Vec<Tick>) {
        let full = out.len().saturating_add(most);
        while out.len() < full && self.first().is_some_and(|it| it.event_time_ns <= last_ns) {
            let tick = |key: &Key| self.slice[key.index as usize];
            let keys = &self.order[self.taken..];
            let keys = &keys[..keys.len().min(full - out.len())];
            let due = keys.partition_point(|key| tick(key).event_time_ns <= last_ns);
            out.extend(keys[..due].iter().map(tick));
            self.taken += due;
            if self.taken == self.order.len() {
                self.next_slice();
            }
        }
    }

    fn next_slice(&mut self) {
        self.slice.clear();
        while self.slice.is_empty()
            && let Some(end_ns) = self.ends_ns.pop()
        {
            for Run { block, symbol, rows } in &mut self.runs {
                let block = &self.blocks[*block];
                let times = block.event_times_ns[rows.clone()].iter();
                let end = rows.start + times.take_while(|time_ns| **time_ns <= end_ns).count();
                self.slice.extend((rows.start..end).map(|row| block.tick(row, *symbol)));
                rows.start = end;
            }
        }
        sort(&self.slice, &mut self.order, &mut self.spare);
        self.taken = 0;
    }
}

/// The last times of slices with about so many ticks, from the last slice to the first.
fn ends_ns(blocks: &[Block], ticks: usize) -> Vec<u64> {
    let times = blocks.iter().flat_map(|block| &block.event_times_ns);
    let mut samples = Vec::from_iter(times.step_by(SAMPLE_EVERY).copied().chain([u64::MAX]));
    samples.sort_unstable();
    samples.into_iter().rev().step_by(ticks / SAMPLE_EVERY).collect()
}

/// Finds the stable order of ticks by time: by its two highest digits, and then by comparison among
/// the ticks that share these.
fn sort(ticks: &[Tick], order: &mut Vec<Key>, spare: &mut Vec<Key>) {
    let times = || ticks.iter().map(|tick| tick.event_time_ns);
    let widen = |(min, max): (u64, u64), time_ns| (min.min(time_ns), max.max(time_ns));
    let (first_ns, last_ns) = times().fold((u64::MAX, 0), widen);
    let bits = u64::BITS - last_ns.saturating_sub(first_ns).leading_zeros();
    let shift = bits.saturating_sub(2 * DIGIT_BITS);
    let key = |(time_ns, index)| Key { digits: ((time_ns - first_ns) >> shift) as u32, index };
    order.clear();
    order.extend(times().zip(0..ticks.len() as u32).map(key));
    if times().is_sorted() {
        return;
    }
    spare.resize(order.len(), Key::default());
    distribute(order, spare, 0);
    distribute(spare, order, DIGIT_BITS);
    for close in order.chunk_by_mut(|a, b| a.digits == b.digits).filter(|it| it.len() > 1) {
        close.sort_by_key(|key| ticks[key.index as usize].event_time_ns);
    }
}

/// A counting sort by the digit that begins at a bit.
fn distribute(from: &[Key], to: &mut [Key], bit: u32) {
    const VALUES: usize = 1 << DIGIT_BITS;
    let digit = |key: &Key| (key.digits >> bit) as usize % VALUES;
    let mut places = [0u32; VALUES];
    let mut sum = 0;
    from.iter().for_each(|key| places[digit(key)] += 1);
    places.iter_mut().for_each(|place| sum += core::mem::replace(place, sum));
    for key in from {
        let place = &mut places[digit(key)];
        to[*place as usize] = *key;
        *place += 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scan::block_of;
    use proptest::prelude::*;
    use zepto_core::hash::mix;

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(32))]

        #[test]
        fn order_is_that_of_a_stable_sort(
            seed: u64, count in 0..4 * SLICE_TICKS as u64, symbols in 1..40u64, shift in 0..64u64,
        ) {
            let tick = |sequence| {
                let random = mix(seed ^ sequence);
                let event_time_ns = mix(random) >> shift.max(random % 64);
                let symbol = ((random >> 8) % symbols) as u32;
                Tick { sequence, event_time_ns, symbol, size: random, ..Tick::default() }
            };
            let name = |symbol: u32| format!("S{symbol}");
            let mut ticks = Vec::from_iter((0..count).map(tick));
            ticks.sort_by_key(|it| (it.symbol, it.event_time_ns));
            let (mut sorted, mut found) = (Sorted::default(), Vec::new());
            sorted.fill(ticks.chunks(5_000).map(|some| block_of(some, name)).collect());
            while let Some(next_ns) = sorted.first().map(|tick| tick.event_time_ns) {
                let (before, last_ns) = (found.len(), next_ns.saturating_mul(2));
                sorted.take(last_ns, usize::MAX, &mut found);
                prop_assert_eq!(found[before].event_time_ns, next_ns);
                prop_assert!(found[found.len() - 1].event_time_ns <= last_ns);
            }
            ticks.sort_by_cached_key(|it| (it.event_time_ns, name(it.symbol)));
            prop_assert!(found == ticks);
        }
    }
}
