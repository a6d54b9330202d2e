//! A bit flips, in each byte of the files in turn.

use crate::node::{BITS, Change, Holding, Node, Options, files, flip, partitions};
use std::sync::Arc;
use zepto_core::{PartitionId, slot};
use zepto_journal::{Disk, Pace, Salvage};
use zepto_sim::journals::disk::SimDisk;
use zepto_store::StoreConfig;

/// A node with 60 ticks in a checkpoint, whose index has several pages, and 5 in its log.
fn running() -> (SimDisk, Node) {
    let (disk, mut node) = Node::first(Options::default());
    node.change(PartitionId(0), Change::Ticks(1, 50));
    node.change(PartitionId(1), Change::Ticks(1, 10));
    node.checkpoint();
    node.change(PartitionId(0), Change::Ticks(1, 5));
    node.change(PartitionId(0), Change::Settle);
    node.work();
    node.journal.save_symbols(3).expect("a good disk");
    (disk, node)
}

/// Each copy lacks exactly the ticks of its holes, and offers none of them. Returns their number.
fn missing(node: &mut Node, right: &[Holding]) -> usize {
    let of_copy = |(partition, right): (_, &Holding)| {
        let ticks = node.holding(partition).ticks;
        let lacking = Vec::from_iter(right.ticks.iter().filter(|tick| !ticks.contains(tick)));
        assert_eq!(ticks.len() + lacking.len(), right.ticks.len());
        let shard = node.shard_of(partition);
        let digests = lacking.iter().map(|tick| slot::digest(&slot::slot_of(tick)));
        let holes = shard.parts.recorder.holes(partition).iter().map(|hole| hole.digest);
        assert_eq!(holes.fold(0, u64::wrapping_add), digests.fold(0, u64::wrapping_add));
        let offer = shard.parts.recorder.offer(&shard.store).find(|it| it.partition == partition);
        assert!(lacking.iter().all(|tick| tick.sequence >= offer.expect("a copy").settled));
        lacking.len()
    };
    partitions().zip(right).map(of_copy).sum()
}

#[test]
fn flipped_bit_costs_one_chunk_at_most_and_is_never_forgotten() {
    let (name, bytes) = files(&running().0, ".ticks").pop_first().unwrap();
    let costs = (0..bytes.len()).map(|place| {
        let (disk, mut node) = running();
        flip(&disk, &name, place);
        let costs = [2, 3, 4].map(|incarnation| {
            let shards = 1 << (place >> (incarnation - 2) & 1);
            let mut next = Node::start(Arc::new(disk.clone()), incarnation, 0, shards).unwrap();
            next.work();
            missing(&mut next, &node.holdings())
        });
        assert_eq!(costs, [costs[0]; 3], "byte {place}");
        assert_eq!(disk.open(&format!("damaged-{name}")).is_ok(), costs[0] > 0, "byte {place}");
        costs[0]
    });
    assert_eq!(costs.max(), Some(Options::default().grain.chunk));
}

#[test]
fn second_flipped_bit_costs_one_more_chunk_at_most() {
    let (name, bytes) = files(&running().0, ".ticks").pop_first().unwrap();
    for place in 17..bytes.len() {
        let (disk, mut node) = running();
        // The length of the first chunk.
        [16, place].into_iter().for_each(|place| flip(&disk, &name, place));
        let lost = missing(&mut Node::next(&disk, 2), &node.holdings());
        assert!(lost <= 2 * Options::default().grain.chunk, "byte {place}: {lost}");
    }
}

#[test]
fn scrubbing_repairs_any_flipped_bit() {
    for (name, bytes) in running().0.backup() {
        let is_used = |place: &usize| !name.ends_with(".position") || !(16..512).contains(place);
        for place in (0..bytes.len()).step_by(3).filter(is_used) {
            let (disk, mut node) = running();
            flip(&disk, &name, place);
            node.journal.scrub(Pace::Fast);
            node.work();
            assert_eq!(node.journal.findings().damaged, [&*name], "byte {place}");
            node.journal.scrub(Pace::Fast);
            node.work();
            let found = node.journal.findings();
            assert!(found.damaged.is_empty() && found.done_bytes == found.bytes, "{found:?}");
            let mut next = Node::next(&disk, 2);
            assert_eq!((next.holdings(), next.journal.damage()), (node.holdings(), &[][..]));
        }
    }
}

#[test]
fn slices_are_salvaged_without_their_manifest() {
    let (disk, _) = running();
    disk.remove("1-0.manifest").unwrap();
    Node::next(&disk, 2);
    assert_eq!(loose_ticks(disk), [60]);
}

#[test]
fn swapped_files_are_noticed_and_salvaged() {
    let (disk, mut node) = running();
    node.checkpoint();
    let all = files(&disk, ".ticks");
    for (name, bytes) in all.keys().zip(all.values().rev()) {
        disk.open(name).unwrap().write_at(bytes, 0).unwrap();
    }
    let mut lost = Vec::new();
    node.journal.check_files(&mut lost).unwrap();
    assert_eq!(lost, ["1-0-000001.ticks"], "it has grown");
    let swapped = all.keys().cloned().zip(all.values().rev().cloned());
    disk.put_back(disk.backup().into_iter().chain(swapped).collect());
    Node::start(Arc::new(disk.clone()), 2, 0, 2).unwrap();
    assert_eq!(loose_ticks(disk), [5, 60]);
}

/// The number of ticks in each loose file.
fn loose_ticks(disk: SimDisk) -> Vec<u64> {
    let salvage = Salvage::open(Arc::new(disk)).expect("a good disk");
    let count = |source| {
        let config =
            StoreConfig { partition_bits: BITS, bytes_max: 64 << 20, retention: <_>::default() };
        let (mut store, _) = zepto_store::open(config).expect("a store");
        assert_eq!(salvage.replay(source, BITS, &mut store).expect("room").0, [""; 0]);
        store.rows()
    };
    salvage.loose().into_iter().map(count).collect()
}
