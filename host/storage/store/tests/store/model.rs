//! Compares the store with a naive model: a vector of rows, filtered and sorted for each query.
//!
//! Random histories of appends with times in and out of order, publications, watermarks, expiry,
//! closing and reopening. A random query follows each step, and a dozen follow the last one.

#![allow(clippy::unwrap_used, reason = "a set-up that fails is a failed test")]

use std::collections::BTreeMap;
use std::num::NonZeroU64;

use proptest::prelude::*;
use zepto_abi::{Epoch, Kind, PartitionId, Tick};
use zepto_core::counting::{Counting, TradeRule};
use zepto_core::extras::Venue;
use zepto_core::hash::partition_of;
use zepto_store::query::{
    Aggregate, Bar, Edge, Filter, KindSet, Position, RangePage, Summary, TimeRange,
};
use zepto_store::{Retention, Store, StoreConfig, StoreError, StoreReader, open};

const BITS: u8 = 1;
const TABLE: u16 = 7;
const SYMBOLS: u32 = 4;
const PARTITIONS: u32 = 1 << BITS;

#[derive(Clone, Debug)]
enum Step {
    Append(Vec<(u32, Tick)>),
    Publish,
    Raise(u32, u64),
    Close(u32),
    Open(u32, u64),
    Expire(u64),
}

#[derive(Clone, Debug)]
struct Query {
    symbol: u32,
    range: TimeRange,
    kinds: KindSet,
    counting: Counting,
    interval: NonZeroU64,
    limit: usize,
}

#[derive(Default)]
struct ModelPartition {
    epoch: u64,
    next: u64,
    watermark: u64,
    /// In order of sequence.
    rows: Vec<Tick>,
}

struct Harness {
    store: Store,
    reader: StoreReader,
    retention: Retention,
    model: BTreeMap<u32, ModelPartition>,
    openings: u64,
}

fn tick() -> impl Strategy<Value = (u32, Tick)> {
    let usual = (100i64..110, prop_oneof![1 => Just(0u64), 9 => 1u64..20]);
    let extreme = prop_oneof![
        Just((i64::MIN, u64::MAX)),
        Just((i64::MAX, u64::MAX)),
        Just((-1, 1u64 << 63)),
        Just((i64::MIN, 0)),
    ];
    let numbers = prop_oneof![40 => usual, 1 => extreme];
    let optional = prop_oneof![
        30 => Just((0u64, 0u8, [0u64; 2])),
        1 => (any::<u64>(), any::<u8>(), any::<[u64; 2]>()),
        1 => Just((0, 0, [1, 0])),
        // Sale conditions and venues. They count only beside a mark.
        3 => (any::<u8>(), 0u64..2, 0u64..3, 0u64..4).prop_map(|(flags, key, venue, mark)| {
            (0, flags, [(0x7e5c + key) << 48 | venue, mark << 56])
        }),
    ];
    let time = prop_oneof![30 => 0u64..60, 1 => Just(u64::MAX), 1 => Just(0)];
    let trade = Just(Kind::TRADE);
    let bid = Just(Kind::BID);
    let ask = Just(Kind::ASK);
    let kind = prop_oneof![3 => trade, 3 => bid, 1 => ask, 1 => any::<u8>()];
    (0..SYMBOLS, time, kind, numbers, optional).prop_map(
        |(symbol, event_time_ns, kind, (price, size), (receive_time_ns, flags, user))| {
            // The store ignores these fields.
            let sequence = u64::MAX;
            let other_symbol = 99;
            let tick = Tick {
                sequence,
                event_time_ns,
                receive_time_ns,
                symbol: other_symbol,
                table: TABLE,
                kind,
                flags,
                price,
                size,
                user,
            };
            (symbol, tick)
        },
    )
}

/// A burst of ticks. Times grow in most bursts, as in real feeds.
fn burst() -> impl Strategy<Value = Step> {
    let one_symbol = any::<prop::sample::Index>();
    (prop::collection::vec(tick(), 1..120), any::<u8>(), 0u64..40, one_symbol).prop_map(
        |(mut ticks, shape, base, index)| {
            if shape % 4 != 0 {
                let mut time = base;
                for (at, (_, tick)) in ticks.iter_mut().enumerate() {
                    time += u64::from(at % 7 == 6);
                    tick.event_time_ns = time;
                }
            }
            if shape % 3 == 0 {
                let symbol = index.index(SYMBOLS as usize) as u32;
                ticks.iter_mut().for_each(|(of, _)| *of = symbol);
            }
            Step::Append(ticks)
        },
    )
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        12 => burst(),
        6 => Just(Step::Publish),
        3 => (0..PARTITIONS, 0u64..50).prop_map(|(p, back)| Step::Raise(p, back)),
        1 => (0..PARTITIONS).prop_map(Step::Close),
        2 => (0..PARTITIONS, 1u64..1000).prop_map(|(p, next)| Step::Open(p, next)),
        4 => (0u64..90).prop_map(Step::Expire),
    ]
}

fn query() -> impl Strategy<Value = Query> {
    let range = prop_oneof![
        2 => Just(TimeRange::ALL),
        6 => (0u64..70, 0u64..70).prop_map(|(from_ns, to_ns)| TimeRange { from_ns, to_ns }),
        1 => (0u64..70).prop_map(|from_ns| TimeRange { from_ns, to_ns: TimeRange::NO_END }),
    ];
    let kinds = prop_oneof![
        Just(KindSet::ALL),
        Just(KindSet::TRADES),
        Just(KindSet::of(Kind::BID).union(KindSet::of(Kind::ASK))),
        any::<u8>().prop_map(KindSet::of),
    ];
    let rules = vec![TradeRule::Eligible, TradeRule::ExtendedHours, TradeRule::All];
    let counting = (0u64..6, prop::sample::select(rules)).prop_map(|(venue, trades)| Counting {
        venue: Venue::numbered(venue.saturating_sub(3)),
        trades,
    });
    (0..SYMBOLS, range, (kinds, counting), 1u64..40, 1usize..50).prop_map(
        |(symbol, range, (kinds, counting), interval, limit)| Query {
            counting,
            symbol,
            range,
            kinds,
            interval: NonZeroU64::new(interval).unwrap(),
            limit,
        },
    )
}

fn retention() -> impl Strategy<Value = Retention> {
    prop_oneof![
        Just(Retention::default()),
        (0u64..60).prop_map(|n| Retention { rows_per_series_max: Some(n), ..Default::default() }),
        (0u64..9000).prop_map(|n| Retention { bytes_max: Some(n), ..Default::default() }),
        (0u64..40).prop_map(|n| Retention { age_max_ns: Some(n), ..Default::default() }),
        (0u64..60, 0u64..9000, 0u64..40).prop_map(|(rows, bytes, age)| Retention {
            rows_per_series_max: Some(rows),
            bytes_max: Some(bytes),
            age_max_ns: Some(age),
        }),
    ]
}

impl Harness {
    fn new(retention: Retention) -> Self {
        let config = StoreConfig { partition_bits: BITS, bytes_max: 64 << 20, retention };
        let (store, reader) = open(config).unwrap();
        let mut harness = Self { store, reader, retention, model: BTreeMap::new(), openings: 0 };
        for partition in 0..PARTITIONS {
            harness.apply(&Step::Open(partition, 1));
        }
        harness
    }

    fn apply(&mut self, step: &Step) {
        match step {
            Step::Append(ticks) => {
                ticks.iter().for_each(|(symbol, tick)| self.append(*symbol, tick))
            }
            Step::Publish => {
                self.store.publish();
                self.model.values_mut().for_each(|p| p.watermark = p.next);
            }
            Step::Raise(partition, back) => {
                let raised = match self.model.get_mut(partition) {
                    None => Err(StoreError::NotOpen),
                    Some(model) => {
                        let watermark = model.next.saturating_sub(*back);
                        model.watermark = model.watermark.max(watermark);
                        Ok(())
                    }
                };
                let next = self.store.next_sequence(PartitionId(*partition)).unwrap_or(9);
                let watermark = next.saturating_sub(*back);
                assert_eq!(self.store.raise_watermark(PartitionId(*partition), watermark), raised);
            }
            Step::Close(partition) => {
                let was_open = self.model.remove(partition).is_some();
                assert_eq!(self.store.close_partition(PartitionId(*partition)).is_some(), was_open);
            }
            Step::Open(partition, next) => {
                self.openings += 1;
                let id = PartitionId(*partition);
                let epoch = Epoch(self.openings);
                let opened = self.store.open_partition(id, epoch, *next);
                if self.model.contains_key(partition) {
                    assert_eq!(opened, Err(StoreError::AlreadyOpen));
                } else {
                    assert_eq!(opened, Ok(()));
                    let next = *next;
                    let watermark = next;
                    let opening =
                        ModelPartition { epoch: epoch.0, next, watermark, rows: Vec::new() };
                    self.model.insert(*partition, opening);
                }
            }
            Step::Expire(now) => self.expire(*now),
        }
    }

    fn append(&mut self, symbol: u32, tick: &Tick) {
        let id = partition_of(TABLE, symbol, BITS);
        let Some(model) = self.model.get_mut(&id.0) else {
            assert_eq!(self.store.series(TABLE, symbol), None);
            assert_eq!(self.store.create_series(TABLE, symbol), Err(StoreError::NotOpen));
            return;
        };
        let series = self.store.create_series(TABLE, symbol).unwrap();
        assert_eq!(self.store.series(TABLE, symbol), Some(series));
        assert_eq!(self.store.partition_of(series), id);
        assert_eq!(self.store.append(series, tick), Ok(model.next));
        model.rows.push(Tick { sequence: model.next, symbol, ..*tick });
        model.next += 1;
    }

    /// The store chooses the segments to drop. The model checks that only the oldest visible rows
    /// of a series are dropped, not more than retention allows, and that the returned number is
    /// right.
    fn expire(&mut self, now: u64) {
        let dropped = self.store.expire(now);
        let mut gone = 0;
        for (partition, model) in &mut self.model {
            for symbol in (0..SYMBOLS).filter(|s| partition_of(TABLE, *s, BITS).0 == *partition) {
                let visible =
                    |tick: &Tick| tick.symbol == symbol && tick.sequence < model.watermark;
                let kept = self
                    .reader
                    .range(TABLE, symbol, TimeRange::ALL, None, 1 << 16)
                    .expect("in memory")
                    .ticks;
                let oldest = kept.iter().map(|tick| tick.sequence).min().unwrap_or(u64::MAX);
                let before = model.rows.iter().filter(|t| t.symbol == symbol).count() as u64;
                let expired: Vec<Tick> = model
                    .rows
                    .iter()
                    .filter(|t| visible(t) && t.sequence < oldest)
                    .copied()
                    .collect();
                model.rows.retain(|tick| !visible(tick) || tick.sequence >= oldest);
                gone += expired.len() as u64;
                if let Retention { rows_per_series_max: None, bytes_max: None, age_max_ns } =
                    self.retention
                {
                    let limit = age_max_ns.map_or(0, |age| now.saturating_sub(age));
                    let is_future = |tick: &Tick| tick.event_time_ns == u64::MAX;
                    assert!(expired.iter().all(|it| it.event_time_ns < limit || is_future(it)));
                }
                if let Retention {
                    rows_per_series_max: Some(max),
                    bytes_max: None,
                    age_max_ns: None,
                } = self.retention
                {
                    assert!(expired.is_empty() || before - expired.len() as u64 >= max);
                }
            }
        }
        assert_eq!(dropped, gone);
    }

    /// Visible rows of a symbol in the order of query results.
    fn rows(&self, symbol: u32, range: TimeRange) -> Vec<Tick> {
        let id = partition_of(TABLE, symbol, BITS);
        let Some(model) = self.model.get(&id.0) else { return Vec::new() };
        let mut rows: Vec<Tick> = model
            .rows
            .iter()
            .filter(|t| t.symbol == symbol && t.sequence < model.watermark)
            .filter(|t| range.contains(t.event_time_ns))
            .copied()
            .collect();
        rows.sort_by_key(|tick| (tick.event_time_ns, tick.sequence));
        rows
    }

    fn check_query(&self, query: &Query) {
        let Query { symbol, range, kinds, counting, interval, limit } = *query;
        let rows = self.rows(symbol, range);
        let mut counted = rows.clone();
        counted.retain(|tick| counting.venue.is_none_or(|it| Venue::of(tick) == Some(it)));
        let kept: Vec<Tick> = counted.iter().filter(|t| kinds.contains(t.kind)).copied().collect();
        let reader = &self.reader;
        let filter = Filter { kinds, counting };
        let rule = counting.trades;

        assert_eq!(
            reader.aggregate(TABLE, symbol, range, filter).expect("in memory"),
            naive_aggregate(&kept, rule)
        );
        let last =
            kept.iter().rfind(|tick| tick.kind != Kind::TRADE || counts(tick, rule, NO_LAST));
        assert_eq!(reader.last(TABLE, symbol, range, filter).expect("in memory"), last.copied());
        assert_eq!(
            reader.counted_summary(TABLE, symbol, range, counting).expect("in memory"),
            naive_summary(&counted, rule)
        );

        let mut bars: BTreeMap<u64, Vec<Tick>> = BTreeMap::new();
        for tick in &kept {
            let start = tick.event_time_ns / interval * interval.get();
            bars.entry(start).or_default().push(*tick);
        }
        let mut bars = bars.iter().map(|(start_ns, rows)| Bar {
            start_ns: *start_ns,
            aggregate: naive_aggregate(rows, rule),
        });
        let expected: Vec<Bar> = bars.by_ref().take(limit).collect();
        let answer =
            reader.ohlcv(TABLE, symbol, range, interval, filter, limit).expect("in memory");
        assert_eq!(answer.bars, expected);
        assert_eq!(answer.next_start_ns, bars.next().map(|bar| bar.start_ns));

        let mut pages = Vec::new();
        let mut after = None;
        loop {
            let RangePage { ticks, next } =
                reader.range(TABLE, symbol, range, after, limit).expect("in memory");
            assert!(ticks.len() <= limit);
            pages.extend(ticks);
            let Some(next) = next else { break };
            assert_eq!(Some(next), pages.last().map(Position::of));
            after = Some(next);
        }
        assert_eq!(pages, rows);
    }

    fn check_state(&self) {
        let counters = self.reader.counters();
        let rows: usize = self.model.values().map(|partition| partition.rows.len()).sum();
        let open = self.model.iter().map(|(id, model)| (PartitionId(*id), Epoch(model.epoch)));
        let mut open: Vec<_> = open.collect();
        self.reader.summary(&open).expect("in memory").expect("open").iter().for_each(
            |(table, symbol, summary)| {
                assert_eq!(*table, TABLE);
                assert_eq!(
                    *summary,
                    naive_summary(&self.rows(*symbol, TimeRange::ALL), TradeRule::Eligible)
                );
            },
        );
        if let Some((_, epoch)) = open.last_mut() {
            epoch.0 += 1;
            assert_eq!(
                self.reader.summary(&open).expect("in memory"),
                None,
                "one partition has another epoch"
            );
        }
        for partition in 0..PARTITIONS {
            let id = PartitionId(partition);
            let model = self.model.get(&partition);
            assert_eq!(self.reader.epoch(id), model.map(|model| Epoch(model.epoch)));
            assert_eq!(self.reader.watermark(id), model.map(|model| model.watermark));
            assert_eq!(self.store.next_sequence(id), model.map(|model| model.next));
            assert_eq!(self.store.is_open(id), model.is_some());
        }
        assert_eq!(counters.partitions, self.model.len() as u64);
        assert_eq!(counters.refused_full, 0);
        if counters.appended > 0 && self.model.values().all(|p| p.watermark == p.next) {
            assert_eq!(counters.rows, rows as u64);
        }
    }
}

const NO_LAST: u8 = 2;
const NO_RANGE: u8 = 4;
const NO_VOLUME: u8 = 16;

/// Whether a tick has a size, and counts for the figure that this flag would keep it from.
fn counts(tick: &Tick, rule: TradeRule, flag: u8) -> bool {
    let has_conditions =
        tick.kind == Kind::TRADE && tick.user[0] >> 48 == 0x7e5d && tick.user[1] >> 56 != 0;
    let is_lifted =
        rule == TradeRule::All || rule == TradeRule::ExtendedHours && tick.flags & 64 != 0;
    tick.size > 0 && (!has_conditions || is_lifted || tick.flags & flag == 0)
}

/// Sums the two halves of each product separately, so that nothing can overflow. Ticks of size 0
/// have no price.
fn naive_aggregate(rows: &[Tick], rule: TradeRule) -> Aggregate {
    let with = |flag| rows.iter().filter(move |tick| counts(tick, rule, flag));
    let mut high_half = 0i128;
    let mut low_half = 0u128;
    for tick in with(NO_VOLUME) {
        let product = i128::from(tick.price) * i128::from(tick.size);
        high_half += product >> 64;
        low_half += (product as u128) & u128::from(u64::MAX);
    }
    high_half += (low_half >> 64) as i128;
    let notional = ((high_half as u128) << 64 | low_half & u128::from(u64::MAX)) as i128;
    let edge = |tick: &Tick| Edge {
        time_ns: tick.event_time_ns,
        sequence: tick.sequence,
        price: tick.price,
    };
    Aggregate {
        count: rows.len() as u64,
        size: with(NO_VOLUME).map(|tick| u128::from(tick.size)).sum(),
        notional,
        notional_carry: ((high_half - (notional >> 64)) >> 64) as i64,
        first: with(NO_LAST).next().map(edge),
        last: with(NO_LAST).next_back().map(edge),
        high: with(NO_RANGE).map(|tick| tick.price).max(),
        low: with(NO_RANGE).map(|tick| tick.price).min(),
    }
}

fn naive_summary(rows: &[Tick], rule: TradeRule) -> Summary {
    let of = |kind: u8| rows.iter().filter(|tick| tick.kind == kind).copied().collect::<Vec<_>>();
    Summary {
        ticks: rows.len() as u64,
        bids: of(Kind::BID).len() as u64,
        asks: of(Kind::ASK).len() as u64,
        first_time_ns: rows.first().map(|tick| tick.event_time_ns),
        last_time_ns: rows.last().map(|tick| tick.event_time_ns),
        trades: naive_aggregate(&of(Kind::TRADE), rule),
    }
}

proptest! {
    #[test]
    fn answers_match_naive_model(
        retention in retention(),
        history in prop::collection::vec((step(), query()), 1..40),
        queries in prop::collection::vec(query(), 12),
    ) {
        let mut harness = Harness::new(retention);
        for (step, query) in &history {
            harness.apply(step);
            harness.check_query(query);
        }
        harness.apply(&Step::Publish);
        harness.check_state();
        queries.iter().for_each(|query| harness.check_query(query));
    }
}
