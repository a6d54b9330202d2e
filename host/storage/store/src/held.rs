//! Ticks that a reader holds: all that a partition has below a sequence, for snapshots and exports.
//!
//! Such a reader takes long, and appending and retention go on meanwhile. Retention drops whole
//! segments, and those stay in memory until the reader lets go of them. Staged ticks are copied.
//! With history, the reader holds the files of saved ticks instead of their memory.

mod gather;
mod sweep;
mod tally;

pub use gather::Gathered;
pub use tally::{DayDigest, Tally};

use core::ops::ControlFlow::{Break, Continue};
use std::sync::Arc;

use zepto_abi::Tick;
use zepto_core::counting::Counting;
use zepto_core::fetch::SeriesKey;

use crate::ReadError;
use crate::cold::walk::{ALL_SERIES, ALL_TIMES, ColdView, Patience};
use crate::cold::{Cold, Outline, SeriesBounds};
use crate::partition::SeriesList;
use crate::query::{KindSet, NO_PRICE, Summary, TimeRange, price_of};
use crate::read::merge::{self, Piece};
use crate::read::range;
use crate::read::scan;
use crate::series::row::{LONG_BITS, is_long};
use crate::series::segment::Segment;
use crate::series::{KeptView, ReadView};

/// The ticks of a partition below a sequence.
#[derive(Debug)]
pub struct HeldPartition {
    /// The series in memory, in order.
    hot: Vec<HeldSeries>,
    /// The saved ticks of all series. Some of them are in `hot`, too.
    saved: Option<ColdView>,
}

/// The ticks of one series below a sequence.
#[derive(Clone, Debug)]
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

impl HeldPartition {
    pub(crate) fn new(list: SeriesList, end: u64, patience: &Patience) -> Self {
        let saved = |view: &mut ReadView, cold: &Arc<Cold>| {
            let key = (view.table, view.symbol);
            let end = end.min(cold.saved.end);
            let sequences = 1..view.release_below(end).min(end);
            ColdView {
                cold: cold.clone(),
                series: (key, key),
                sequences,
                patience: patience.clone(),
            }
        };
        let mut hot = Vec::from_iter(list.iter().map(|series| {
            let mut view = series.view(end);
            view.cold = list.cold.as_ref().map(|cold| saved(&mut view, cold));
            HeldSeries(view.keep())
        }));
        hot.sort_unstable_by_key(HeldSeries::key);
        let saved = list.cold.map(|cold| ColdView {
            series: ALL_SERIES,
            sequences: 1..end.min(cold.saved.end),
            cold,
            patience: patience.clone(),
        });
        Self { hot, saved }
    }

    /// The cold ticks of some series.
    fn cold(&self, series: SeriesBounds) -> Option<ColdView> {
        let saved = self.saved.as_ref()?;
        ColdView::of(&saved.cold, series, saved.sequences.clone(), &saved.patience)
    }

    fn hot(&self, key: SeriesKey) -> Option<&HeldSeries> {
        self.hot.binary_search_by_key(&key, HeldSeries::key).ok().map(|place| &self.hot[place])
    }

    /// Lets go of the ticks that it holds in memory. Later reads lack them.
    pub fn release_memory(&mut self) {
        for series in &mut self.hot {
            let mut view = ReadView::empty(series.key());
            view.cold = series.0.cold().cloned();
            series.0 = view.keep();
        }
    }

    /// All series.
    ///
    /// # Errors
    /// The series that are not in memory cannot be listed.
    pub fn into_series(self) -> Result<Vec<HeldSeries>, ReadError> {
        let mut keys = Default::default();
        self.cold(ALL_SERIES)
            .iter()
            .try_for_each(|cold| cold.add_keys(&mut keys, ALL_TIMES, usize::MAX))?;
        keys.extend(self.hot.iter().map(HeldSeries::key));
        Ok(keys.into_iter().map(|key| self.series(key)).collect())
    }

    /// See [`HeldTicks::has_long_numbers`]. Also true if that cannot be read.
    pub fn may_have_long_numbers(&self) -> bool {
        self.hot_and_saved().any(|ticks| ticks.has_long_numbers() != Ok(false))
    }

    /// Whether a tick has no price.
    ///
    /// # Errors
    /// Cold ticks cannot be read.
    pub fn lacks_a_price(&self) -> Result<bool, ReadError> {
        let mut all = self.hot_and_saved().map(|ticks| ticks.lacks_a_price());
        all.find(|lacks| *lacks != Ok(false)).unwrap_or(Ok(false))
    }

    /// What each series has in memory, and then all saved ticks as if they were one series.
    fn hot_and_saved(&self) -> impl Iterator<Item = HeldTicks> {
        let mut saved = ReadView::empty((0, 0));
        saved.cold = self.saved.clone();
        self.hot.iter().map(HeldSeries::in_memory).chain([saved]).map(HeldTicks)
    }

    /// One series, which may have no ticks.
    pub fn series(&self, key: SeriesKey) -> HeldSeries {
        if let Some(series) = self.hot(key) {
            return series.clone();
        }
        let mut view = ReadView::empty(key);
        view.cold = self.cold((key, key));
        HeldSeries(view.keep())
    }
}

impl HeldSeries {
    fn in_memory(&self) -> ReadView {
        let mut view = self.0.view();
        view.cold = None;
        view
    }

    fn key(&self) -> SeriesKey {
        (self.0.table, self.0.symbol)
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

#[expect(clippy::missing_errors_doc, reason = "all reads fail in the ways of `ReadError`")]
impl HeldTicks {
    /// The summary of the ticks in a range of event time.
    pub fn summary(&self, range: TimeRange) -> Result<Summary, ReadError> {
        scan::summary(&self.0, range, Counting::default())
    }

    /// The earliest event time from `from_ns` on.
    pub fn next_time(&self, from_ns: u64) -> Result<Option<u64>, ReadError> {
        let range = TimeRange { from_ns, to_ns: TimeRange::NO_END };
        Ok(range::page(&self.0, range, None, 1)?.ticks.first().map(|tick| tick.event_time_ns))
    }

    /// Whether a price or a size has more than 18 decimal digits. Reads only segments with such
    /// a number, which may belong to a later tick.
    pub fn has_long_numbers(&self) -> Result<bool, ReadError> {
        let marked = self
            .0
            .segments(0, u64::MAX)
            .filter(|rows| rows.segment().is_none_or(Segment::has_long_number));
        let moved = marked.flat_map(|rows| rows.prices.iter().zip(rows.sizes));
        let staged = self.0.staged().iter().map(|tick| (&tick.price, &tick.size));
        Ok(moved.chain(staged).any(|(price, size)| is_long(*price, *size))
            || self.any_cold(|it| it.number_bits >= LONG_BITS, |it| is_long(it.price, it.size))?)
    }

    /// Whether a tick has no price. Reads only segments with flags.
    pub fn lacks_a_price(&self) -> Result<bool, ReadError> {
        let lacks = |tick: &Tick| price_of(tick).is_none();
        let mut moved = self.0.segments(0, u64::MAX);
        let in_memory = self.0.staged().iter().any(lacks)
            || moved.any(|rows| {
                let Columns { flags, prices, sizes, .. } = rows.columns();
                let mut ticks = flags.unwrap_or_default().iter().zip(prices).zip(sizes);
                ticks.any(|((&flags, &price), &size)| {
                    lacks(&Tick { flags, price, size, ..Tick::default() })
                })
            });
        Ok(in_memory || self.any_cold(|it| it.flags & NO_PRICE != 0, lacks)?)
    }

    fn any_cold(
        &self,
        may: fn(&Outline) -> bool,
        is: fn(&Tick) -> bool,
    ) -> Result<bool, ReadError> {
        self.0.cold.as_ref().map_or(Ok(false), |cold| cold.any(may, is))
    }

    /// Gives the ticks in a range of event time, in order of (event time, sequence), until `give`
    /// fails.
    pub fn read<E: From<ReadError>>(
        &self,
        range: TimeRange,
        mut give: impl FnMut(Run<'_>) -> Result<(), E>,
    ) -> Result<(), E> {
        let mut given = Ok(());
        let read = merge::in_order(&self.0, range, KindSet::ALL, None, &mut |piece: Piece<'_>| {
            given = give(match piece {
                Piece::Rows(rows) => Run::Columns(rows.columns()),
                Piece::Staged(tick) => Run::Ticks(core::slice::from_ref(tick)),
            });
            if given.is_ok() { Continue(()) } else { Break(()) }
        });
        read.map_err(E::from).and(given)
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
        held.read(range, |run| {
            match run {
                Run::Ticks(ticks) => {
                    rows.extend(ticks.iter().map(|t| (t.event_time_ns, t.user[0])))
                }
                Run::Columns(columns) => {
                    let user = |row: usize| columns.user[0].map_or(0, |user| user[row]);
                    let times = columns.event_times_ns.iter().enumerate();
                    rows.extend(times.map(|(row, time)| (*time, user(row))));
                }
            }
            Ok::<_, ReadError>(())
        })
        .unwrap();
        rows
    }

    fn hold(reader: &StoreReader, end: u64) -> HeldSeries {
        let partition = zepto_core::hash::partition_of(0, 1, 1);
        reader.hold(partition, end).unwrap().into_series().unwrap().pop().unwrap()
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
        assert_eq!(ticks.summary(TimeRange::ALL).unwrap().ticks, 4_000);
        let later = TimeRange { from_ns: 3_995, to_ns: 3_998 };
        assert_eq!(read(&ticks, later), expected[3_994..3_997]);
        assert_eq!(
            (ticks.next_time(17).unwrap(), ticks.next_time(4_001).unwrap()),
            (Some(17), None)
        );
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
            assert_eq!(held.ticks().summary(TimeRange::ALL).unwrap().ticks, count);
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
                let summary = hold(&reader, last + 1).ticks().summary(range).unwrap();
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
        assert!(!hold(&reader, 2).ticks().has_long_numbers().unwrap());
        append(&mut store, 1, 10u64.pow(18));
        store.publish();
        assert!(hold(&reader, 3).ticks().has_long_numbers().unwrap());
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
            let found =
                [100, 101, 501].map(|end| hold(&reader, end).ticks().has_long_numbers().unwrap());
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
