//! Ticks that a reader holds: all that a partition has below a sequence, for snapshots and exports.
//!
//! Such a reader takes long, and appending and retention go on meanwhile. Retention drops whole
//! segments, and those stay in memory until the reader lets go of them. Staged ticks are copied.

use zepto_abi::Tick;
use zepto_core::limits::RANGE_ROWS_MAX;

use crate::query::{Position, Summary, TimeRange, price_of};
use crate::row::is_long;
use crate::series::{KeptView, ReadView, Series};
use crate::{range, scan};

/// The ticks of one series below a sequence.
#[derive(Debug)]
pub struct HeldSeries(KeptView);

/// The ticks of a [`HeldSeries`], ready to be read.
#[derive(Debug)]
pub struct HeldTicks(ReadView);

/// Consecutive ticks of a series.
#[derive(Clone, Copy, Debug)]
pub enum Run<'a> {
    /// In columns.
    Columns(Columns<'a>),
    /// One by one.
    Ticks(&'a [Tick]),
}

/// Ticks in columns of the same length. A missing column has only zeros.
#[derive(Clone, Copy, Debug)]
pub struct Columns<'a> {
    /// Event times in nanoseconds.
    pub event_times_ns: &'a [u64],
    /// Prices in units of 1e-9.
    pub prices: &'a [i64],
    /// Sizes in units of 1e-9.
    pub sizes: &'a [u64],
    /// Kinds.
    pub kinds: &'a [u8],
    /// Flags.
    pub flags: Option<&'a [u8]>,
    /// Times of receipt in nanoseconds.
    pub receive_times_ns: Option<&'a [u64]>,
    /// The words of the user.
    pub user: [Option<&'a [u64]>; 2],
}

impl HeldSeries {
    pub(crate) fn new(series: &Series, end: u64) -> Self {
        Self(series.view(end).keep())
    }

    /// The table.
    pub fn table(&self) -> u16 {
        self.0.table
    }

    /// The id of the symbol.
    pub fn symbol(&self) -> u32 {
        self.0.symbol
    }

    /// The ticks.
    pub fn ticks(&self) -> HeldTicks {
        HeldTicks(self.0.view())
    }
}

impl HeldTicks {
    /// The summary of the ticks in a range of event time.
    pub fn summary(&self, range: TimeRange) -> Summary {
        scan::summary(&self.0, range)
    }

    /// The earliest event time from `from_ns` on.
    pub fn next_time(&self, from_ns: u64) -> Option<u64> {
        let range = TimeRange { from_ns, to_ns: TimeRange::NO_END };
        range::page(&self.0, range, None, 1).ticks.first().map(|tick| tick.event_time_ns)
    }

    /// Whether a price or a size has more than 18 decimal digits. Reads only segments with such
    /// a number, which may belong to a later tick.
    pub fn has_long_numbers(&self) -> bool {
        let marked = self.0.segments(0, u64::MAX).filter(|rows| rows.segment.has_long_number());
        let moved = marked.flat_map(|rows| rows.prices.iter().zip(rows.sizes));
        let staged = self.0.staged().iter().map(|tick| (&tick.price, &tick.size));
        moved.chain(staged).any(|(price, size)| is_long(*price, *size))
    }

    /// Whether a tick has no price. Reads only segments with flags.
    pub fn lacks_a_price(&self) -> bool {
        let lacks = |tick: &Tick| price_of(tick).is_none();
        let mut moved = self.0.segments(0, u64::MAX);
        self.0.staged().iter().any(lacks)
            || moved.any(|rows| {
                let Columns { flags, prices, sizes, .. } = rows.columns();
                let mut ticks = flags.unwrap_or_default().iter().zip(prices).zip(sizes);
                ticks.any(|((&flags, &price), &size)| {
                    lacks(&Tick { flags, price, size, ..Tick::default() })
                })
            })
    }

    /// Gives the ticks in a range of event time, in order of (event time, sequence).
    pub fn read(&self, range: TimeRange, mut give: impl FnMut(Run<'_>)) {
        if self.is_in_order() {
            scan::each_run(&self.0, range, |rows| give(Run::Columns(rows.columns())));
            let staged = self.0.staged();
            let from = staged.partition_point(|tick| tick.event_time_ns < range.from_ns);
            let inside =
                staged[from..].iter().take_while(|tick| range.contains(tick.event_time_ns));
            let to = from + inside.count();
            if from < to {
                give(Run::Ticks(&staged[from..to]));
            }
            return;
        }
        let mut after: Option<Position> = None;
        loop {
            let page = range::page(&self.0, range, after, RANGE_ROWS_MAX);
            if !page.ticks.is_empty() {
                give(Run::Ticks(&page.ticks));
            }
            match page.next {
                Some(next) => after = Some(next),
                None => return,
            }
        }
    }

    /// Whether the order of sequence is that of event time.
    fn is_in_order(&self) -> bool {
        let staged = self.0.staged();
        let Some(first) = staged.first() else { return self.0.ordered };
        let moved =
            || self.0.segments(0, u64::MAX).rev().find_map(|rows| rows.times.last().copied());
        self.0.ordered
            && staged.is_sorted_by_key(|tick| tick.event_time_ns)
            && moved().is_none_or(|last| last <= first.event_time_ns)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Retention, Store, StoreConfig, StoreReader, open};
    use proptest::prelude::*;
    use zepto_abi::{Epoch, PartitionId};

    fn store(retention: Retention) -> (Store, StoreReader) {
        let config = StoreConfig { partition_bits: 1, bytes_max: 64 << 20, retention };
        let (mut store, reader) = open(config).unwrap();
        for id in [0, 1].map(PartitionId) {
            store.open_partition(id, Epoch(1), 1).unwrap();
        }
        (store, reader)
    }

    fn append(store: &mut Store, time_ns: u64, number: u64) {
        let series = store.create_series(0, 1).unwrap();
        let user = [number, 0];
        let price = number as i64;
        let tick = Tick { event_time_ns: time_ns, price, symbol: 1, user, ..Tick::default() };
        store.append(series, &tick).unwrap();
    }

    /// All ticks of a held series in a range, as (event time, first user word).
    fn read(held: &HeldTicks, range: TimeRange) -> Vec<(u64, u64)> {
        let mut rows = Vec::new();
        held.read(range, |run| match run {
            Run::Ticks(ticks) => rows.extend(ticks.iter().map(|t| (t.event_time_ns, t.user[0]))),
            Run::Columns(columns) => {
                let user = |row: usize| columns.user[0].map_or(0, |user| user[row]);
                let times = columns.event_times_ns.iter().enumerate();
                rows.extend(times.map(|(row, time)| (*time, user(row))));
            }
        });
        rows
    }

    fn hold(reader: &StoreReader, end: u64) -> HeldSeries {
        let partition = zepto_core::hash::partition_of(0, 1, 1);
        reader.hold(partition, end).unwrap().pop().unwrap()
    }

    #[test]
    fn retention_drops_nothing_that_is_held() {
        let (mut store, reader) =
            store(Retention { rows_per_series_max: Some(100), ..Retention::default() });
        (1..=5_000).for_each(|n| append(&mut store, n, n));
        store.publish();
        let held = hold(&reader, 4_001);
        let expected: Vec<(u64, u64)> = (1..=4_000).map(|n| (n, n)).collect();
        assert_eq!(read(&held.ticks(), TimeRange::ALL), expected);
        for n in 5_001..9_000 {
            append(&mut store, n, n);
            store.publish();
            store.expire(0);
        }
        assert!(reader.counters().rows < 2_000);
        let ticks = held.ticks();
        assert_eq!(read(&ticks, TimeRange::ALL), expected);
        assert_eq!(ticks.summary(TimeRange::ALL).ticks, 4_000);
        let later = TimeRange { from_ns: 3_995, to_ns: 3_998 };
        assert_eq!(read(&ticks, later), expected[3_994..3_997]);
        assert_eq!((ticks.next_time(17), ticks.next_time(4_001)), (Some(17), None));
        let before = reader.counters().bytes;
        drop((held, ticks));
        assert!(reader.counters().bytes < before, "the memory is free again");
    }

    #[test]
    fn staged_ticks_are_held_too() {
        for count in 1..300 {
            let (mut store, reader) =
                store(Retention { rows_per_series_max: Some(20), ..Retention::default() });
            (1..=count).for_each(|n| append(&mut store, n, n));
            store.publish();
            let held = hold(&reader, count + 1);
            for n in count + 1..1_000 {
                store.expire(0);
                append(&mut store, n, n);
                store.publish();
            }
            assert_eq!(held.ticks().summary(TimeRange::ALL).ticks, count);
        }
    }

    #[test]
    fn kept_summaries_count_only_for_whole_segments() {
        let (mut store, reader) = store(Retention::default());
        for end in [3_000, 6_000] {
            (end - 2_999..=end).for_each(|n| append(&mut store, n, n));
            store.publish();
            for (from_ns, last) in [(1, end), (1, end), (1_500, end), (1, 1_500), (1, end)] {
                let range = TimeRange { from_ns, ..TimeRange::ALL };
                let summary = hold(&reader, last + 1).ticks().summary(range);
                assert_eq!((summary.ticks, summary.last_time_ns), (last + 1 - from_ns, Some(last)));
            }
        }
    }

    #[test]
    fn unpublished_ticks_cannot_be_held() {
        let (mut store, reader) = store(Retention::default());
        append(&mut store, 1, 1);
        let partition = zepto_core::hash::partition_of(0, 1, 1);
        assert!(reader.hold(partition, 2).is_none());
        store.publish();
        assert!(reader.hold(partition, 2).is_some());
        assert!(!hold(&reader, 2).ticks().has_long_numbers());
        append(&mut store, 1, 10u64.pow(18));
        store.publish();
        assert!(hold(&reader, 3).ticks().has_long_numbers());
    }

    #[test]
    fn long_numbers_are_found_in_columns() {
        const LONG: i64 = 10i64.pow(18);
        let short = (1 - LONG, LONG as u64 - 1);
        for long in [(LONG, 1), (-LONG, 1), (i64::MIN, 1), (1, LONG as u64), (1, u64::MAX)] {
            let (mut store, reader) = store(Retention::default());
            let series = store.create_series(0, 1).unwrap();
            for sequence in 1..=500 {
                let (price, size) = if sequence == 100 { long } else { short };
                store.append(series, &Tick { price, size, ..Tick::default() }).unwrap();
            }
            store.publish();
            let found = [100, 101, 501].map(|end| hold(&reader, end).ticks().has_long_numbers());
            assert_eq!(found, [false, true, true], "{long:?}");
        }
    }

    proptest! {
        /// Late ticks come in their place.
        #[test]
        fn ticks_are_in_order_of_time(times in prop::collection::vec(0u64..50, 1..3_000)) {
            let (mut store, reader) = store(Retention::default());
            let mut expected = Vec::new();
            for (time, number) in times.iter().zip(1..) {
                append(&mut store, *time, number);
                expected.push((*time, number));
            }
            store.publish();
            expected.sort_unstable();
            let held = hold(&reader, expected.len() as u64 + 1).ticks();
            prop_assert_eq!(read(&held, TimeRange::ALL), expected.clone());
            expected.retain(|(time, _)| (10..20).contains(time));
            prop_assert_eq!(read(&held, TimeRange { from_ns: 10, to_ns: 20 }), expected);
        }
    }
}
