//! Code that the benches share: a topology, streams of symbols, and a store filled as in a shard.
#![forbid(unsafe_code)]

use std::hint::black_box;
use zepto_cluster::topology::{Command, Topology};
use zepto_cluster::view::View;
use zepto_core::hash::mix;
use zepto_core::{Epoch, Incarnation, Kind, NodeId, PartitionId, Tick};
use zepto_store::{Retention, Store, StoreConfig, StoreReader};

/// Ticks that a shard takes in one batch.
const BATCH: usize = 256;
/// How many ticks ahead a shard prefetches.
const AHEAD: usize = 16;
/// The store has 2^bits partitions.
const PARTITION_BITS: u8 = 12;

/// The topology of a cluster whose partitions are spread over `nodes` nodes.
pub fn topology(nodes: u32, bits: u8) -> Topology {
    let mut topology = Topology::empty();
    let mut index = 0;
    let mut apply = |topology: &mut Topology, command: &Command| {
        index += 1;
        topology.apply(index, 0, command);
    };
    apply(&mut topology, &Command::Bootstrap { cluster: 1, bits, copies: 1 });
    for node in 1..=nodes {
        let join = Command::Join {
            name: format!("n{node}"),
            incarnation: Incarnation(1),
            address: "127.0.0.1:1".into(),
            shards: 1,
            weight: 100,
            zone: String::new(),
        };
        apply(&mut topology, &join);
    }
    for node in (1..=nodes).map(NodeId) {
        apply(&mut topology, &Command::Activate { node, incarnation: Incarnation(1) });
    }
    // The first active node got every partition; spread them over all nodes.
    for (partition, assignment) in topology.placement.assignments.iter_mut().enumerate() {
        assignment.copies[0] = NodeId(mix(partition as u64) as u32 % nodes + 1);
    }
    topology
}

/// The view of [`topology`].
pub fn view(nodes: u32, bits: u8) -> View {
    View::compile(topology(nodes, bits).placement)
}

/// A reproducible stream of symbols below `symbols`, a power of two: uniform, or with half of
/// the ticks in one symbol of 64.
pub fn symbols(count: usize, symbols: u32, is_skewed: bool) -> Vec<u32> {
    (0..count as u64)
        .map(|i| {
            let draw = mix(i);
            let range = if is_skewed && draw & 1 == 0 { symbols / 64 } else { symbols };
            (draw >> 32) as u32 & (range.max(1) - 1)
        })
        .collect()
}

/// A trade, different for each number.
pub fn tick(symbol: u32, number: u64) -> Tick {
    Tick {
        event_time_ns: number,
        symbol,
        kind: Kind::TRADE,
        price: 61_000_000_000_000 + (number % 1024) as i64,
        size: 1_000_000 + number % 7,
        ..Tick::default()
    }
}

/// An empty store with a series for each of `symbols` symbols.
pub fn store_of(symbols: u32) -> (Store, StoreReader) {
    let partition_bits = PARTITION_BITS;
    let retention = Retention::default();
    let config = StoreConfig { partition_bits, bytes_max: 8 << 30, retention };
    let (mut store, reader) = zepto_store::open(config).expect("a store");
    open_all(&mut store, symbols);
    (store, reader)
}

/// Removes all ticks from a store, and creates the same series again.
pub fn empty(store: &mut Store, symbols: u32) {
    for partition in (0..1 << PARTITION_BITS).map(PartitionId) {
        drop(store.close_partition(partition));
    }
    open_all(store, symbols);
}

fn open_all(store: &mut Store, symbols: u32) {
    for partition in (0..1 << PARTITION_BITS).map(PartitionId) {
        store.open_partition(partition, Epoch(1), 1).expect("room");
    }
    for symbol in 0..symbols {
        store.create_series(0, symbol).expect("room");
    }
}

/// Appends a tick for each symbol of the stream, in batches; each batch is then published.
pub fn append_all(store: &mut Store, stream: &[u32]) {
    let mut number = 0;
    for batch in stream.chunks(BATCH) {
        for (at, symbol) in batch.iter().enumerate() {
            if let Some(next) = batch.get(at + AHEAD)
                && let Some(series) = store.series(0, *next)
            {
                store.prefetch(series);
            }
            let tick = black_box(tick(*symbol, number));
            number += 1;
            let series = store.series(0, tick.symbol).expect("a series");
            store.append(series, &tick).expect("room");
        }
        store.publish();
    }
}
