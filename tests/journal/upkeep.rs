//! Files stay few, and are written again only as far as that pays.

use crate::node::{Change, Node, Options, files, partitions};
use std::collections::BTreeSet;
use zepto_core::PartitionId;
use zepto_journal::{Disk, Grain};
use zepto_sim::journals::disk::{Backup, Mishap};

const FIRST: PartitionId = PartitionId(0);

fn bytes(files: &Backup) -> usize {
    files.values().map(Vec::len).sum()
}

#[test]
fn small_checkpoints_are_merged_a_few_times() {
    let (disk, mut node) = Node::first(Options { grain: Grain::default(), ..Options::default() });
    let mut ever = Backup::new();
    for _ in 0..300 {
        partitions().for_each(|partition| node.change(partition, Change::Ticks(1, 300)));
        node.checkpoint();
        let now = files(&disk, ".ticks");
        assert!(now.len() <= 24, "{} files", now.len());
        ever.extend(now);
    }
    let written = bytes(&ever);
    let kept = bytes(&files(&disk, ".ticks"));
    assert!(written < 4 * kept, "{written} bytes were written for {kept}");
    assert!(Node::next(&disk, 2).holdings() == node.holdings());
}

#[test]
fn deletion_writes_only_the_file_that_it_touches() {
    let (disk, mut node) = Node::first(Options::default());
    node.change(FIRST, Change::Ticks(1, 10_000));
    node.checkpoint();
    let before = files(&disk, ".ticks");
    node.change(FIRST, Change::Delete(1, 1_010));
    node.checkpoint();
    let after = files(&disk, ".ticks");
    assert!(before.len() > 10 && after.len() == before.len());
    assert_eq!(after.keys().filter(|name| !before.contains_key(*name)).count(), 1);
    assert!(Node::next(&disk, 2).holdings() == node.holdings());
}

#[test]
fn wide_deletion_is_written_in_steps_also_after_a_restart() {
    let (disk, mut node) = Node::first(Options::default());
    node.change(FIRST, Change::Ticks(1, 10_000));
    node.checkpoint();
    let before = files(&disk, ".ticks");
    (0..26).for_each(|index| node.change(FIRST, Change::Delete(index, 1_000 + 99 * index)));
    // Far too little for all files twice.
    disk.leave_free(Some(bytes(&before) as u64 / 3));
    node.checkpoint();
    let old = || files(&disk, ".ticks").keys().filter(|name| before.contains_key(*name)).count();
    assert!((before.len() / 2..before.len()).contains(&old()), "{} of {}", old(), before.len());
    let mut next = Node::next(&disk, 2);
    assert!(next.holdings() == node.holdings());
    (0..12).for_each(|_| next.work());
    assert_eq!(old(), 0);
    let checkpoints = next.journal.counters().checkpoints;
    (0..3).for_each(|_| next.work());
    assert_eq!(next.journal.counters().checkpoints, checkpoints, "the work has an end");
    assert!(Node::next(&disk, 3).holdings() == node.holdings());
}

#[test]
fn upkeep_goes_on_after_a_checkpoint_without_room() {
    let (disk, mut node) = Node::first(Options::default());
    node.change(FIRST, Change::Ticks(1, 100));
    node.checkpoint();
    let before = files(&disk, ".ticks");
    node.change(FIRST, Change::Delete(1, 1_010));
    // A block, its position and the next log come first.
    disk.plan(Some((3, Mishap::NoRoom)));
    node.checkpoint();
    assert_eq!(node.journal.counters().checkpoints_failed, 1);
    (0..300).for_each(|_| node.work());
    assert!(files(&disk, ".ticks").keys().all(|name| !before.contains_key(name)));
}

#[test]
fn steady_ticks_need_no_new_log_file() {
    let (disk, mut node) = Node::first(Options { interval: 8_000, ..Options::default() });
    let mut identities = BTreeSet::new();
    while node.journal.counters().checkpoints < 20 {
        node.change(FIRST, Change::Ticks(1, 100));
        node.work();
        let logs = files(&disk, ".blocks").into_keys();
        identities.extend(logs.map(|name| disk.open(&name).unwrap().identity().unwrap()));
    }
    assert_eq!(identities.len(), 2);
    (0..30).for_each(|_| node.work());
    assert_eq!(files(&disk, ".blocks").len(), 1, "an idle journal keeps no spare file");
    assert!(Node::next(&disk, 2).holdings() == node.holdings());
}
