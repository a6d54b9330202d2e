//! Compares aggregates and bars of series with full segments with sums over single ticks.
//!
//! The series have runs of usual and of extreme numbers, ticks without a price, late ticks, and
//! rows that are hidden or expired. Queries between the appends leave summaries in the segments.

#![allow(clippy::unwrap_used, reason = "a set-up that fails is a failed test")]

use std::collections::BTreeMap;
use std::num::NonZeroU64;

use zepto_abi::{Epoch, Kind, PartitionId, Tick};
use zepto_core::hash::{mix, partition_of};
use zepto_store::query::{Aggregate, Bar, Edge, KindSet, NO_PRICE, Position, TimeRange};
use zepto_store::{Retention, Store, StoreConfig, StoreReader, open};

const PARTITION: PartitionId = partition_of(0, 0, 1);
const KINDS: [KindSet; 6] = [
    KindSet::TRADES,
    KindSet::TRADES,
    KindSet::ALL,
    KindSet::of(Kind::BID),
    KindSet::of(Kind::BID).union(KindSet::of(Kind::ASK)),
    KindSet::TRADES.union(KindSet::of(Kind::ASK)),
];

struct Random(u64);

impl Random {
    fn next(&mut self) -> u64 {
        self.0 += 1;
        mix(self.0)
    }

    fn below(&mut self, end: u64) -> u64 {
        self.next() % end
    }
}

fn store(retention: Retention) -> (Store, StoreReader) {
    let config = StoreConfig { partition_bits: 1, bytes_max: 64 << 20, retention };
    let (mut store, reader) = open(config).unwrap();
    store.open_partition(PARTITION, Epoch(1), 1).unwrap();
    (store, reader)
}

/// Ticks of one shape that begin at `time_ns`.
fn burst(random: &mut Random, time_ns: &mut u64, has_late_ticks: bool) -> Vec<Tick> {
    let price_shift = [0, 9, 10, 11, 17, 17, 17, 40][random.below(8) as usize];
    let size_shift = [0, 11, 12, 24, 24, 24, 24, 63][random.below(8) as usize];
    let kinds = 1 + random.below(4);
    let empty_one_in = 1 << random.below(14);
    let ticks = (0..random.below(3_000)).map(|_| {
        *time_ns += random.below(3);
        let late_ns =
            if has_late_ticks && random.below(700) == 0 { random.below(4_000) } else { 0 };
        let tick = Tick {
            event_time_ns: time_ns.saturating_sub(late_ns),
            kind: Kind::TRADE + random.below(kinds) as u8,
            price: random.next() as i64 >> price_shift,
            size: random.next() >> size_shift,
            ..Tick::default()
        };
        match random.below(2 * empty_one_in) {
            0 => Tick { price: 0, size: 0, flags: NO_PRICE, ..tick },
            1 => Tick { size: 0, ..tick },
            _ => tick,
        }
    });
    ticks.collect()
}

fn check(reader: &StoreReader, ticks: &[Tick], random: &mut Random, end_ns: u64, seed: u64) {
    let kinds = KINDS[random.below(6) as usize];
    let from_ns = random.below(end_ns + 1);
    let some = TimeRange { from_ns, to_ns: from_ns + random.below(end_ns + 1) };
    let range = if random.below(3) == 0 { TimeRange::ALL } else { some };
    let interval = NonZeroU64::new((1 << (5 + random.below(10))) + random.below(9)).unwrap();
    let mut whole = Aggregate::default();
    let mut bars = BTreeMap::<u64, Aggregate>::new();
    let chosen = ticks.iter().filter(|t| range.contains(t.event_time_ns) && kinds.contains(t.kind));
    for tick in chosen.clone() {
        let Tick { event_time_ns: time_ns, sequence, price, size, .. } = *tick;
        let edge = Edge { time_ns, sequence, price };
        whole.add(edge, size);
        bars.entry(time_ns - time_ns % interval).or_default().add(edge, size);
    }
    let bars: Vec<_> =
        bars.into_iter().map(|(start_ns, aggregate)| Bar { start_ns, aggregate }).collect();
    let last = chosen.filter(|tick| tick.kind != Kind::TRADE || tick.size > 0);
    let last = last.max_by_key(|tick| Position::of(tick)).copied();
    let case = format!("seed {seed}, {range:?}, {kinds:?}, bars of {interval}");
    assert_eq!(reader.aggregate(0, 0, range, &kinds).expect("in memory"), whole, "{case}");
    assert_eq!(
        reader.ohlcv(0, 0, range, interval, &kinds, usize::MAX).expect("in memory").bars,
        bars,
        "{case}"
    );
    assert_eq!(reader.last(0, 0, range, &kinds), Ok(last), "{case}");
    if ticks.len() < 100_000 {
        assert_eq!(reader.at_once().last(0, 0, range, &kinds), Ok(last), "{case}");
    }
    let summary = reader.symbol_summary(0, 0, range).expect("in memory");
    let inside = ticks.iter().filter(|tick| range.contains(tick.event_time_ns));
    assert_eq!(summary.ticks, inside.count() as u64, "{case}");
}

#[test]
fn results_equal_sums_over_single_ticks() {
    compare(0..48, Length { bursts: 1, hidden_max: 1_500, kept: 9_000 });
}

/// A group has up to 65,536 rows.
#[test]
fn results_from_summaries_of_groups_equal_sums_over_single_ticks() {
    compare(48..52, Length { bursts: 20, hidden_max: 100_000, kept: 200_000 });
}

/// How a series grows between its queries.
struct Length {
    bursts: usize,
    hidden_max: u64,
    /// The rows that retention keeps, for some seeds.
    kept: u64,
}

fn compare(seeds: core::ops::Range<u64>, Length { bursts, hidden_max, kept }: Length) {
    for seed in seeds {
        let mut random = Random(seed << 32);
        let rows_per_series_max = (seed % 3 == 0).then_some(kept);
        let (mut store, reader) = store(Retention { rows_per_series_max, ..Retention::default() });
        let series = store.create_series(0, 0).unwrap();
        let mut ticks = Vec::new();
        let mut time_ns = 0;
        let mut visible = 0;
        for _ in 0..12 {
            for tick in (0..bursts).flat_map(|_| burst(&mut random, &mut time_ns, seed % 2 == 0)) {
                store.append(series, &tick).unwrap();
                ticks.push(Tick { sequence: ticks.len() as u64 + 1, ..tick });
            }
            visible = ticks.len().saturating_sub(random.below(hidden_max) as usize).max(visible);
            store.raise_watermark(PARTITION, visible as u64 + 1).unwrap();
            store.expire(0);
            let oldest = reader.since(0, 0, 0, 1).expect("in memory").unwrap().ticks.pop();
            let expired = oldest.map_or(visible, |tick| tick.sequence as usize - 1);
            (0..6)
                .for_each(|_| check(&reader, &ticks[expired..visible], &mut random, time_ns, seed));
        }
    }
}

#[test]
fn distant_last_tick_is_not_found_at_once() {
    let (mut store, reader) = store(Retention::default());
    let series = store.create_series(0, 0).unwrap();
    let mut append = |kind, event_time_ns, count| {
        let tick = Tick { event_time_ns, kind, size: 1, ..Tick::default() };
        (0..count).for_each(|_| assert!(store.append(series, &tick).is_ok()));
        store.publish();
    };
    let at_once = |kind| reader.at_once().last(0, 0, TimeRange::ALL, &KindSet::of(kind)).ok();
    let last = |kind| reader.last(0, 0, TimeRange::ALL, &KindSet::of(kind)).expect("in memory");
    append(Kind::TRADE, 1, 1);
    append(Kind::BID, 2, 300_000);
    assert_eq!(
        (at_once(Kind::TRADE), last(Kind::TRADE).map(|tick| tick.sequence)),
        (None, Some(1))
    );
    assert_eq!(at_once(Kind::BID), Some(last(Kind::BID)));
    // After a late tick, any segment may have the last one.
    append(Kind::BID, 1, 20);
    assert_eq!(at_once(Kind::BID), None);
}
