//! A replay brings back exactly what retention had left.

use crate::node::{Change, Holding, Node, Options, partitions};
use std::sync::Arc;
use zepto_core::PartitionId;
use zepto_core::slot::Expired;
use zepto_core::time::Nanos;
use zepto_journal::Record;
use zepto_sim::journals::disk::SimDisk;
use zepto_sim::rng::Rng;
use zepto_store::Retention;

fn start(disk: &SimDisk, incarnation: u64, shards: u16, bytes: u64) -> Node {
    let retention = Retention { bytes_max: Some(bytes), ..Retention::default() };
    let options = Options { retention, ..Options::default() };
    Node::start_with(Arc::new(disk.clone()), incarnation, 0, shards, options).expect("a start")
}

fn work(node: &mut Node, has_checkpoint: bool) {
    for shard in &mut node.shards {
        shard.store.publish();
        shard.store.expire(0);
        shard.parts.recorder.dropped(&shard.store);
        if has_checkpoint {
            shard.parts.recorder.want_checkpoint();
        }
        shard.write();
        shard.step_checkpointer(Nanos(0));
    }
}

fn holdings(node: &mut Node) -> Vec<(Holding, Option<u64>)> {
    partitions().map(|id| (node.holding(id), node.shard_of(id).store.kept_from(id))).collect()
}

#[test]
fn replay_keeps_what_retention_kept() {
    for seed in 0..30 {
        let disk = SimDisk::new(Rng::new(seed));
        let mut rng = Rng::new(seed);
        let mut node = start(&disk, 1, 1, 20_000);
        partitions().for_each(|partition| node.change(partition, Change::Open));
        for incarnation in 2..6 {
            for _ in 0..20 {
                let ticks = Change::Ticks(1, rng.log_within(1, 400));
                node.change(PartitionId(rng.below(4) as u32), ticks);
                work(&mut node, rng.below(6) == 0);
            }
            let before = holdings(&mut node);
            node = start(&disk, incarnation, *rng.pick(&[1, 1, 2]), rng.within(5_000, 60_000));
            work(&mut node, false);
            assert!(holdings(&mut node) == before, "seed {seed}, start {incarnation}");
        }
    }
}

#[test]
fn replay_reports_no_gap_for_a_whole_series() {
    let disk = SimDisk::new(Rng::new(1));
    let partition = PartitionId(0);
    let mut node = start(&disk, 1, 1, 1 << 20);
    let rows = Change::Rows(10);
    let filled = Change::Filled(1);
    for change in [Change::Open, Change::Fill(1), rows, Change::Expire, rows, filled] {
        node.change(partition, change);
    }
    work(&mut node, true);
    let node = start(&disk, 2, 1, 1 << 20);
    let mut copy = node.shards[0].store.copy_partition(partition, 0..u64::MAX).expect("a copy");
    let gaps = std::iter::from_fn(|| copy.read(100, |_| {}));
    assert_eq!(gaps.map(|ticks| ticks.below).collect::<Vec<_>>(), [11]);
}

/// Both have one type, so stored records of either kind keep their meaning.
#[test]
fn dropped_is_settled_with_further_words() {
    let partition = PartitionId(1);
    let ticks = Expired { table: 2, symbol: 3, below: 4 };
    let dropped = Record::Dropped { partition, settled: 5, ticks };
    let slot @ [a, b, _, head, ..] = dropped.slot();
    assert_eq!(Record::of(&slot), Some(dropped));
    assert_eq!([a, b, 0, head, 0, 0, 0, 0], Record::Settled { partition, end: 5 }.slot());
}
