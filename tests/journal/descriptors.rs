//! The process runs out of descriptors: checkpoints wait, and the log takes all ticks.

use crate::node::{Change, Node, Options, files, partitions};
use zepto_core::time::Nanos;
use zepto_sim::journals::disk::SimDisk;

/// Adds ticks, syncs them, and tries a checkpoint.
#[track_caller]
fn add_ticks(node: &mut Node) {
    partitions().for_each(|partition| node.change(partition, Change::Ticks(1, 10)));
    partitions().for_each(|partition| node.change(partition, Change::Settle));
    let block = node.shards[0].parts.recorder.want_sync();
    node.checkpoint();
    let shard = &mut node.shards[0];
    shard.step_syncer(Nanos(0));
    shard.parts.recorder.poll();
    assert_eq!(node.journal.failure(), None);
    assert!(shard.parts.recorder.synced() >= block, "the ticks are on the disk");
}

/// A little less than the log that [`add_ticks`] writes. Only a log of that size becomes a spare.
fn interval() -> u64 {
    let (_, mut node) = Node::first(Options::default());
    add_ticks(&mut node);
    let before = node.journal.counters().written_bytes;
    add_ticks(&mut node);
    (node.journal.counters().written_bytes - before) * 3 / 4
}

/// A node that has run out of descriptors after `count` more. Returns `None` if it needed fewer.
fn starved(options: Options, count: u64) -> Option<(SimDisk, Node)> {
    let (disk, mut node) = Node::first(options);
    (0..3).for_each(|_| add_ticks(&mut node));
    assert_eq!(files(&disk, ".blocks").len(), 2, "the writer has a spare log");
    // The next checkpoint reads earlier ticks, to write them without the deleted ones.
    partitions().for_each(|partition| node.change(partition, Change::Delete(1, (1 << 32) + 1)));
    disk.leave_descriptors(Some(count));
    (0..3).for_each(|_| add_ticks(&mut node));
    let has_run_out = disk.leave_descriptors(None) == 0;
    has_run_out.then_some((disk, node))
}

#[test]
fn journal_goes_on_without_descriptors_from_any_call() {
    for hot_bytes in [None, Some(0)] {
        let options = Options { hot_bytes, interval: interval(), ..Options::default() };
        let mut count = 0;
        while let Some((disk, mut node)) = starved(options, count) {
            let expected = node.holdings();
            disk.cut_power();
            assert_eq!(Node::next(&disk, 2).holdings(), expected, "crash, {count} descriptors");

            let (disk, mut node) = starved(options, count).expect("the same run");
            add_ticks(&mut node);
            assert_eq!(node.journal.blocked(), None, "{count} descriptors");
            assert_eq!(node.journal.counters().log_bytes, 0, "{count} descriptors");
            let expected = node.holdings();
            assert_eq!(Node::next(&disk, 2).holdings(), expected, "{count} descriptors");
            count += 1;
        }
        assert!(count > 8, "three checkpoints need more than {count} descriptors");
    }
}
