//! Scans and the past of subscribers, against a list of all ticks.

use proptest::prelude::*;
use zepto_abi::{Epoch, Kind, PartitionId, Tick};
use zepto_core::hash::partition_of;
use zepto_core::slot;
use zepto_store::query::{KindSet, TimeRange};
use zepto_store::reading::{
    ColumnSet, End, Flagged, Part, Question, Step, StepError, Wanted, read,
};
use zepto_store::subscription::{ControlRecord, Cursor, Interest};
use zepto_store::{Retention, Store, StoreConfig, StoreReader, open};

const PARTITION: PartitionId = PartitionId(0);
const EPOCH: Epoch = Epoch(1);

/// A store with one open partition, and all ticks that it was given.
struct Filled {
    store: Store,
    reader: StoreReader,
    ticks: Vec<Tick>,
}

/// Symbols of the partition.
fn symbol(number: usize) -> u32 {
    (0..).filter(|symbol| partition_of(0, *symbol, 1) == PARTITION).nth(number).expect("a symbol")
}

impl Filled {
    fn new(retention: Retention) -> Self {
        let config = StoreConfig { partition_bits: 1, bytes_max: 64 << 20, retention };
        let (mut store, reader) = open(config).expect("a store");
        store.open_partition(PARTITION, EPOCH, 1).expect("a partition");
        Self { store, reader, ticks: Vec::new() }
    }

    /// Appends ticks as (symbol, time), with kinds and rare optional values.
    fn append(&mut self, ticks: impl IntoIterator<Item = (usize, u64)>) {
        for (number, event_time_ns) in ticks {
            let symbol = symbol(number);
            let row = self.ticks.len() as u64;
            let rare = |every: u64| if row % every == 1 { row } else { 0 };
            let tick = Tick {
                event_time_ns,
                symbol,
                kind: [Kind::TRADE, Kind::BID, Kind::BID][row as usize % 3],
                flags: rare(401) as u8,
                price: -(row as i64),
                size: row,
                receive_time_ns: rare(307),
                user: [rare(211), rare(509)],
                ..Tick::default()
            };
            let series = self.store.create_series(0, symbol).expect("a series");
            let sequence = self.store.append(series, &tick).expect("room");
            self.ticks.push(Tick { sequence, ..tick });
        }
        self.store.publish();
    }

    fn first_step(&self, times: TimeRange, kinds: KindSet, rows_max: u32) -> Step {
        let end = End { partition: PARTITION, life: EPOCH, sequence: self.ticks.len() as u64 + 1 };
        let question =
            Question { table: Some(0), times, kinds, wanted: Wanted::Ticks(ColumnSet::ALL) };
        Step {
            question,
            index: 0,
            parts: vec![Part { end, symbols: None }],
            cursor: None,
            rows_max,
            allows_gaps: false,
        }
    }

    /// Reads a page; returns whether more follow.
    fn read(&self, step: &mut Step, ticks: &mut Vec<Tick>) -> Result<bool, StepError> {
        let page = read(step, |_| Ok((&self.reader, EPOCH))).expect("in memory")?;
        assert!(page.block.has_columns(ColumnSet::ALL));
        assert!(page.block.len() <= step.rows_max as usize);
        ticks.extend(page.block.ticks().map(|(_, tick)| tick));
        step.cursor = page.cursor;
        Ok(page.done == 0)
    }

    /// All slots of a subscriber from its cursor on.
    fn past(&self, interest: &Interest, mut cursor: Cursor, rows: usize) -> Vec<slot::Slot> {
        let end = self.ticks.len() as u64 + 1;
        let mut all = Vec::new();
        let mut slots = Vec::new();
        while cursor.next < end {
            let past = self.store.read_past(interest, &cursor, end, rows, rows, &mut slots);
            assert!(past.next > cursor.next);
            cursor.next = past.next;
            all.extend(&slots);
        }
        all
    }
}

fn cursor(next: u64, symbols: Vec<u32>) -> Cursor {
    Cursor { partition: PARTITION, base_epoch: EPOCH, next, past_end: None, symbols }
}

/// Ticks of four symbols whose times rise, repeat, and fall back by up to `late`.
fn ticks() -> impl Strategy<Value = Vec<(usize, u64)>> {
    let tick = (prop_oneof![4 => Just(0usize), 1 => 0..4usize], 0..400u64);
    (prop::collection::vec(tick, 0..4_000), prop_oneof![Just(0u64), Just(1), Just(400)]).prop_map(
        |(ticks, late)| {
            let time = |row: u64, draw| 400 + row / 3 - if draw < late { 400 - draw } else { 0 };
            ticks.into_iter().zip(0..).map(|((it, draw), row)| (it, time(row, draw))).collect()
        },
    )
}

fn kinds() -> impl Strategy<Value = KindSet> {
    prop_oneof![Just(KindSet::ALL), Just(KindSet::TRADES), Just(KindSet::of(Kind::ASK))]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn scan_has_the_ticks_of_its_cut_in_order(
        ticks in ticks(),
        kinds in kinds(),
        (from_ns, length) in (0..900u64, 1..3_000u64),
        rows_max in prop_oneof![1..20u32, 500..3_000u32],
    ) {
        let mut filled = Filled::new(Retention::default());
        filled.append(ticks);
        let times = TimeRange { from_ns, to_ns: from_ns + length };
        let mut expected = filled.ticks.clone();
        expected.retain(|tick| times.contains(tick.event_time_ns) && kinds.contains(tick.kind));
        expected.sort_by_key(|tick| (tick.symbol, tick.event_time_ns));
        let (mut step, mut read) = (filled.first_step(times, kinds, rows_max), Vec::new());
        while filled.read(&mut step, &mut read).unwrap() {
            filled.append([(0, 400 + filled.ticks.len() as u64 / 3), (3, 500)]);
        }
        prop_assert_eq!(read, expected);
    }

    #[test]
    fn first_flagged_tick_is_the_earliest_of_its_series(
        ticks in ticks(),
        kinds in kinds(),
        (from_ns, length) in (0..900u64, 0..3_000u64),
        (flags, from_sequence, late_ns) in (any::<u8>(), 0..2_000u64, 0..1_500u64),
    ) {
        let mut filled = Filled::new(Retention::default());
        filled.append(ticks);
        let times = TimeRange { from_ns, to_ns: from_ns + length };
        let mut expected = filled.ticks.clone();
        expected.retain(|tick| times.contains(tick.event_time_ns) && kinds.contains(tick.kind));
        expected.retain(|tick| tick.flags & flags != 0 && tick.sequence >= from_sequence);
        expected.retain(|tick| tick.event_time_ns >= late_ns || tick.receive_time_ns >= late_ns);
        expected.sort_by_key(|tick| (tick.symbol, tick.event_time_ns));
        expected.dedup_by_key(|tick| tick.symbol);
        let (mut step, mut read) = (filled.first_step(times, kinds, 100), Vec::new());
        step.question.wanted = Wanted::First(Flagged { flags, from_sequence, from_ns: late_ns });
        prop_assert_eq!(filled.read(&mut step, &mut read), Ok(false));
        prop_assert_eq!(read, expected);
    }

    #[test]
    fn past_has_the_wanted_ticks_in_order_of_sequence(
        ticks in ticks(),
        kinds in kinds(),
        (next, from_ns, rows) in (1..2_000u64, 0..1_500u64, 1..300usize),
        has_later in any::<bool>(),
    ) {
        let mut filled = Filled::new(Retention::default());
        filled.append(ticks);
        let symbols_from = has_later.then(|| symbol(3));
        let interest = Interest { table: 0, kinds, from_ns, symbols_from };
        let cursor = cursor(next, vec![symbol(0), symbol(2)]);
        let is_wanted = |tick: &&Tick| tick.sequence >= next && interest.wants(&cursor, tick);
        let expected: Vec<_> = filled.ticks.iter().filter(is_wanted).map(slot::slot_of).collect();
        prop_assert_eq!(filled.past(&interest, cursor, rows), expected);
    }
}

/// Retention that stays behind the scan does it no harm.
#[test]
fn scan_fails_rather_than_leave_a_hole() {
    let mut filled =
        Filled::new(Retention { rows_per_series_max: Some(9_000), ..Retention::default() });
    filled.append((0..10_000).map(|time| (0, time)));
    let mut step = filled.first_step(TimeRange::ALL, KindSet::ALL, 3_000);
    let mut ticks = Vec::new();
    assert_eq!(filled.read(&mut step, &mut ticks), Ok(true));
    assert!(filled.store.expire(0) > 0);
    assert_eq!(filled.read(&mut step, &mut ticks), Ok(true));
    filled.append((10_000..17_500).map(|time| (0, time)));
    let held = filled.reader.counters().bytes;
    assert!(filled.store.expire(0) > 0 && filled.reader.counters().bytes < held);
    assert_eq!(filled.read(&mut step, &mut ticks), Err(StepError::Overtaken));
}

#[test]
fn dropped_ticks_are_noted_once_also_when_their_series_is_gone() {
    let mut filled = Filled::new(Retention { age_max_ns: Some(100), ..Retention::default() });
    let base = 1_700_000_000_000_000_000;
    filled.append((0..50).map(|time| (0, base + time)));
    filled.append([(1, base + 1_000)]);
    assert_eq!(filled.store.expire(base + 1_000), 50);
    assert_eq!(filled.reader.counters().series, 1);
    let interest = Interest { table: 0, kinds: KindSet::ALL, from_ns: 0, symbols_from: None };
    let record = ControlRecord::Dropped { symbol: None, sequence: 50 };
    assert_eq!(filled.past(&interest, cursor(50, vec![symbol(0)]), 9), [record.slot(PARTITION)]);
    assert_eq!(ControlRecord::of(&record.slot(PARTITION)), Some((PARTITION, record)));
    assert!(filled.past(&interest, cursor(51, vec![symbol(0)]), 9).is_empty());
}

#[test]
fn scan_fails_if_its_series_was_dropped_and_has_begun_again() {
    let mut filled = Filled::new(Retention { bytes_max: Some(50_000), ..Retention::default() });
    filled.append((0..100).map(|time| (0, time)));
    let mut step = filled.first_step(TimeRange::ALL, KindSet::ALL, 10);
    let mut ticks = Vec::new();
    assert_eq!(filled.read(&mut step, &mut ticks), Ok(true));
    filled.append((100..5_000).map(|time| (1, time)));
    filled.store.expire(0);
    filled.append([(0, 5_000)]);
    assert_eq!(filled.read(&mut step, &mut ticks), Err(StepError::Overtaken));
}
