//! Sorts the ticks of a replay's window by time, name and sequence. They stay in their columns.

use crate::Tick;
use crate::scan::Block;

/// Most ticks that a call gives. They fit the second-level cache.
const BATCH_TICKS: usize = 2048;
/// The bits of a time by which one pass of the radix sort orders.
const DIGIT_BITS: u32 = 10;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Key {
    time_ns: u64,
    /// An index of [`Sorted::runs`], and the row in its block.
    run: u32,
    row: u32,
}

/// The ticks of a window, and their order.
#[derive(Debug, Default)]
pub(super) struct Sorted {
    blocks: Vec<Block>,
    /// For the rows of each symbol in each block: the index of the block, and the symbol.
    runs: Vec<(usize, u32)>,
    keys: Vec<Key>,
    spare: Vec<Key>,
    taken: usize,
}

impl Sorted {
    /// Goes on to the next window.
    pub fn fill(&mut self, blocks: Vec<Block>) {
        core::mem::replace(&mut self.blocks, blocks).into_iter().for_each(Block::recycle);
        let mut runs = Vec::new();
        for (index, block) in self.blocks.iter().enumerate() {
            let mut from = 0;
            for series in &block.series {
                runs.push((series, index, from..from + series.rows));
                from += series.rows;
            }
        }
        runs.sort_by_key(|(series, ..)| &series.name);
        self.runs.clear();
        self.keys.clear();
        for (run, (series, index, rows)) in (0..).zip(runs) {
            let times = &self.blocks[index].event_times_ns;
            let time_ns = |row: u32| times.get(row as usize).copied().unwrap_or(0);
            self.runs.push((index, series.symbol));
            self.keys.extend(rows.map(|row| Key { time_ns: time_ns(row), run, row }));
        }
        sort(&mut self.keys, &mut self.spare);
        self.taken = 0;
    }

    /// The event time of the next tick.
    pub fn next_ns(&self) -> Option<u64> {
        self.keys.get(self.taken).map(|key| key.time_ns)
    }

    /// Appends the next ticks up to an event time.
    pub fn take(&mut self, last_ns: u64, out: &mut Vec<Tick>) {
        let keys = &self.keys[self.taken..self.keys.len().min(self.taken + BATCH_TICKS)];
        let keys = &keys[..keys.partition_point(|key| key.time_ns <= last_ns)];
        let from = out.len();
        out.extend(keys.iter().map(|key| {
            let (index, symbol) = self.runs[key.run as usize];
            let table = self.blocks[index].table;
            Tick { event_time_ns: key.time_ns, symbol, table, ..Tick::default() }
        }));
        let ticks = &mut out[from..];
        self.gather(ticks, |block| &block.sequences, |tick| &mut tick.sequence);
        self.gather(ticks, |block| &block.receive_times_ns, |tick| &mut tick.receive_time_ns);
        self.gather(ticks, |block| &block.kinds, |tick| &mut tick.kind);
        self.gather(ticks, |block| &block.flags, |tick| &mut tick.flags);
        self.gather(ticks, |block| &block.prices, |tick| &mut tick.price);
        self.gather(ticks, |block| &block.sizes, |tick| &mut tick.size);
        self.gather(ticks, |block| &block.user[0], |tick| &mut tick.user[0]);
        self.gather(ticks, |block| &block.user[1], |tick| &mut tick.user[1]);
        self.taken += keys.len();
    }

    /// Fills one field of the next ticks. In such a short loop, the cache misses overlap.
    fn gather<T: Copy + Default>(
        &self,
        ticks: &mut [Tick],
        column: impl Fn(&Block) -> &[T],
        field: impl Fn(&mut Tick) -> &mut T,
    ) {
        if self.blocks.iter().all(|block| column(block).is_empty()) {
            return;
        }
        for (tick, key) in ticks.iter_mut().zip(&self.keys[self.taken..]) {
            let values = column(&self.blocks[self.runs[key.run as usize].0]);
            *field(tick) = values.get(key.row as usize).copied().unwrap_or_default();
        }
    }
}

/// A stable sort by time: by its two highest digits in the window, and then by comparison among
/// the keys that share these.
fn sort(keys: &mut [Key], spare: &mut Vec<Key>) {
    if keys.is_sorted_by_key(|key| key.time_ns) {
        return;
    }
    let widen = |(min, max): (u64, u64), key: &Key| (min.min(key.time_ns), max.max(key.time_ns));
    let (first_ns, last_ns) = keys.iter().fold((u64::MAX, 0), widen);
    let shift = ((last_ns - first_ns).ilog2() + 1).saturating_sub(2 * DIGIT_BITS);
    let digits = |key: &Key| ((key.time_ns - first_ns) >> shift) as usize;
    spare.resize(keys.len(), Key::default());
    distribute(keys, spare, digits);
    distribute(spare, keys, |key| digits(key) >> DIGIT_BITS);
    for close in keys.chunk_by_mut(|a, b| digits(a) == digits(b)).filter(|it| it.len() > 1) {
        close.sort_by_key(|key| key.time_ns);
    }
}

/// A counting sort by the lowest digit of a number.
fn distribute(from: &[Key], to: &mut [Key], number: impl Fn(&Key) -> usize) {
    const VALUES: usize = 1 << DIGIT_BITS;
    let (mut places, mut sum) = ([0; VALUES], 0);
    from.iter().for_each(|key| places[number(key) % VALUES] += 1);
    places.iter_mut().for_each(|place| sum += core::mem::replace(place, sum));
    for key in from {
        let place = &mut places[number(key) % VALUES];
        to[*place] = *key;
        *place += 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn order_is_that_of_a_stable_sort(
            times in prop::collection::vec((any::<u64>(), 0..64u32), 0..300), shift in 0..64u32,
        ) {
            let key = |(row, (time, own))| Key { time_ns: time >> shift.max(own), run: 0, row };
            let mut found = Vec::from_iter((0..).zip(times).map(key));
            let mut expected = found.clone();
            expected.sort_by_key(|key| key.time_ns);
            sort(&mut found, &mut Vec::new());
            prop_assert_eq!(found, expected);
        }
    }
}
