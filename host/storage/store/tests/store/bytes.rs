//! Retention by bytes: which ticks go, and that only new ticks push them out.

use proptest::prelude::*;
use std::ops::Range;
use zepto_abi::{Epoch, PartitionId, Tick};
use zepto_core::hash::partition_of;
use zepto_store::query::TimeRange;
use zepto_store::{Retention, Store, StoreConfig, StoreError, StoreReader};

const MIB: u64 = 1 << 20;
const MINUTE: u64 = 60_000_000_000;
const NOW: u64 = 1 << 60;
const P: PartitionId = PartitionId(0);
const Q: PartitionId = PartitionId(1);

/// A store that is used as a shard does.
struct Node {
    store: Store,
    reader: StoreReader,
}

/// Some of the symbols of a partition.
fn symbols(of: PartitionId, which: Range<usize>) -> Vec<u32> {
    let all = (0..).filter(|symbol| partition_of(0, *symbol, 1) == of);
    all.take(which.end).skip(which.start).collect()
}

impl Node {
    fn new(kept: u64, bytes_max: u64) -> Self {
        let retention = Retention { bytes_max: Some(kept), ..Retention::default() };
        let config = StoreConfig { partition_bits: 1, bytes_max, retention };
        let (mut store, reader) = zepto_store::open(config).expect("a store");
        for id in [P, Q] {
            store.open_partition(id, Epoch(1), 1).expect("a partition");
        }
        store.expire(NOW);
        Self { store, reader }
    }

    fn append(&mut self, symbol: u32, event_time_ns: u64) {
        self.store.check_room().expect("room");
        let series = self.store.create_series(0, symbol).expect("room");
        self.store.append(series, &Tick { event_time_ns, ..Tick::default() }).expect("room");
    }

    /// Each symbol gets a tick at each time, in batches.
    fn feed(&mut self, symbols: &[u32], times: Range<u64>) {
        for time in times {
            for batch in symbols.chunks(1_000) {
                batch.iter().for_each(|symbol| self.append(*symbol, time));
                self.store.publish();
                self.store.expire_surplus();
            }
        }
    }

    fn fill(&mut self, id: PartitionId, from: &Self) -> Result<(), StoreError> {
        let mut copy = from.store.copy_partition(id, 0..u64::MAX).expect("a partition");
        while !copy.is_done() {
            self.store.check_room_for_copy()?;
            if let Some(ticks) = copy.read(100, |row| self.store.backfill(row).expect("room")) {
                self.store.backfill_series(ticks.table, ticks.symbol)?;
                self.store.note_expired(ticks);
            }
            self.store.expire_surplus();
        }
        self.store.resume(id, from.store.next_sequence(id).expect("a partition"))?;
        self.store.raise_watermark(id, u64::MAX)
    }

    fn ticks(&self, symbol: u32) -> Vec<Tick> {
        self.reader.range(0, symbol, TimeRange::ALL, None, 1 << 16).expect("in memory").ticks
    }

    fn count(&self, symbols: &[u32], Range { start, end }: Range<u64>) -> u64 {
        let range = TimeRange { from_ns: start, to_ns: end };
        symbols
            .iter()
            .map(|symbol| self.reader.symbol_summary(0, *symbol, range).expect("in memory").ticks)
            .sum()
    }

    fn dropped(&self) -> u64 {
        self.reader.counters().expired_by_bytes
    }
}

/// Two nodes at about 80 % of 4 MiB: one has ten symbols of `P`, the other of `Q`.
fn pair(memory: u64) -> [Node; 2] {
    [P, Q].map(|id| {
        let mut node = Node::new(4 * MIB, memory);
        node.feed(&symbols(id, 0..10), 0..10_000);
        node
    })
}

#[test]
fn copy_that_comes_and_leaves_pushes_nothing_out() {
    let [mut node, other] = pair(64 * MIB);
    let own = symbols(P, 0..10);
    node.fill(Q, &other).unwrap();
    node.feed(&own, 10_000..11_000);
    node.store.close_partition(Q);
    node.store.expire(NOW);
    assert_eq!(node.dropped(), 0);
    node.feed(&own, 11_000..15_000);
    assert!(node.store.bytes().0 < 4 * MIB + MIB / 10, "the limit holds again");
}

#[test]
fn copy_that_stays_loses_its_oldest_ticks_to_new_ones() {
    let [mut node, other] = pair(64 * MIB);
    node.fill(Q, &other).unwrap();
    assert_eq!(node.store.expire(NOW + 60 * MINUTE), 0);
    let all = [symbols(P, 0..10), symbols(Q, 0..10)].concat();
    node.feed(&all, 10_000..12_000);
    assert_eq!((node.count(&all, 0..3_000), node.count(&all, 6_000..12_000)), (0, 120_000));
    node.feed(&all, 12_000..15_000);
    assert!(node.store.bytes().0 < 4 * MIB + MIB / 10);
}

#[test]
fn copy_beyond_the_memory_waits_until_new_ticks_come() {
    let [mut node, other] = pair(6 * MIB);
    node.store.expire(NOW + MINUTE);
    assert_eq!(node.fill(Q, &other), Err(StoreError::Full));
    assert!(node.dropped() == 0 && !node.store.is_full());
    node.store.close_partition(Q);
    assert!(!node.store.has_room_for(other.store.bytes_of(Q)));
    node.feed(&symbols(P, 0..1), 10_000..10_001);
    assert!(node.store.has_room_for(other.store.bytes_of(Q)));
    node.store.open_partition(Q, Epoch(2), 1).unwrap();
    assert_eq!(node.fill(Q, &other), Ok(()));
}

#[test]
fn changing_symbols_never_fill_the_store() {
    for ticks in [1, 20] {
        let mut node = Node::new(12 * MIB, 16 * MIB);
        let of = |day: u64| symbols(P, day as usize * 1_000..(day as usize + 1) * 1_000);
        (0..80).for_each(|day| node.feed(&of(day), day * 100..day * 100 + ticks));
        assert_eq!([20, 77].map(|day| node.count(&of(day), 0..NOW)), [0, 1_000 * ticks]);
        let mut copy = Node::new(12 * MIB, 16 * MIB);
        copy.fill(P, &node).unwrap();
        assert_eq!(copy.store.kept_from(P), node.store.kept_from(P));
    }
}

#[test]
fn series_that_all_begin_segments_at_once_find_room() {
    let mut node = Node::new(200 * MIB, 256 * MIB);
    node.feed(&symbols(P, 0..10_000), 0..800);
    assert!(node.dropped() > 0);
}

#[test]
fn wrong_times_push_nothing_else_out() {
    let mut node = Node::new(MIB, 64 * MIB);
    let all = symbols(P, 0..4);
    for time in 0..50_000 {
        if time % 5_000 == 0 {
            node.append(all[0], 2 * NOW);
            node.append(all[1], NOW);
            node.append(all[2], 0);
        }
        node.append(all[3], 2 * NOW + time);
        node.feed(&all[..3], time..time + 1);
    }
    assert_eq!(node.count(&all, 43_000..50_000), 21_000);
}

#[test]
fn unsettled_ticks_do_not_empty_other_series() {
    let mut node = Node::new(MIB, 64 * MIB);
    let [own, copied] = [P, Q].map(|id| symbols(id, 0..1));
    for time in 0..100_000 {
        node.append(own[0], time);
        node.append(copied[0], time);
        node.store.publish_where(|id| id == P);
        node.store.expire(NOW);
        assert_eq!(node.count(&own, time..NOW), 1);
    }
}

#[test]
fn lowered_limit_takes_effect_with_new_ticks() {
    let mut node = Node::new(MIB, 64 * MIB);
    let own = symbols(P, 0..1);
    (0..100_000).for_each(|time| node.append(own[0], time));
    node.store.end_replay(NOW).unwrap();
    assert_eq!(node.store.expire(NOW), 0);
    node.feed(&own, 100_000..180_000);
    assert!(node.store.bytes().0 < MIB + MIB / 10);
}

proptest! {
    /// The replay has another limit, and so other segments.
    #[test]
    fn replay_keeps_exactly_the_same_ticks(
        limits in [5_000u64..80_000, 5_000u64..400_000],
        bursts in prop::collection::vec((0u32..12, 0u64..500, 1u64..200), 1..60),
    ) {
        let [mut node, mut replay] = limits.map(|kept| Node::new(kept, 64 * MIB));
        for (symbol, from, count) in bursts {
            for time in from..from + count {
                node.feed(&[symbol], time..time + 1);
                replay.append(symbol, time);
                node.store.dropped().for_each(|(_, ticks)| replay.store.drop_again(ticks));
            }
        }
        replay.store.end_replay(NOW).unwrap();
        replay.store.expire(NOW);
        (0..12).for_each(|symbol| assert_eq!(replay.ticks(symbol), node.ticks(symbol)));
        assert_eq!(replay.store.rows(), node.store.rows());
        assert_eq!(replay.store.kept_from(P), node.store.kept_from(P));
    }
}

#[test]
fn series_with_one_tick_is_small() {
    let mut node = Node::new(200 * MIB, 256 * MIB);
    node.feed(&symbols(P, 0..90_000), 0..1);
    let each = node.reader.counters().bytes / 90_000;
    assert!(each <= 400, "{each} bytes");
}
