//! A journal of format 1 is converted when the cluster allows it and the disk has room.

use crate::node::{Change, Node, Options, files, partitions};
use zepto_journal::Format;
use zepto_sim::journals::disk::{Mishap, SimDisk};

fn add_ticks(node: &mut Node, ticks: u64) {
    partitions().for_each(|partition| node.change(partition, Change::Ticks(1, ticks)));
}

fn of_format_1() -> (SimDisk, Node) {
    let (disk, mut node) = Node::first(Options { format: Format::One, ..Options::default() });
    add_ticks(&mut node, 200);
    node.checkpoint();
    add_ticks(&mut node, 5);
    node.work();
    (disk, node)
}

#[track_caller]
fn assert_converts(disk: &SimDisk, mut node: Node) {
    node.journal.convert(Format::Two);
    (0..4).for_each(|_| node.work());
    assert_eq!((node.journal.format(), node.journal.failure()), (Format::Two, None));
    assert!(files(disk, ".parquet").is_empty() && files(disk, ".log").is_empty());
    assert!(Node::next(disk, 5).holdings() == node.holdings());
}

#[test]
fn conversion_waits_for_room_and_loses_nothing() {
    let mut formats = Vec::new();
    for free in (0..40_000).step_by(500) {
        let (disk, mut node) = of_format_1();
        disk.leave_free(Some(free));
        node.journal.convert(Format::Two);
        (0..12).for_each(|_| node.work());
        formats.push(node.journal.format());
        let failed = node.journal.counters().checkpoints_failed;
        assert!(failed <= 1, "{failed} attempts with {free} bytes");
        disk.leave_free(None);
        assert_converts(&disk, node);
    }
    formats.dedup();
    assert_eq!(formats, [Format::One, Format::Two]);
}

#[test]
fn kill_in_any_call_of_a_conversion_loses_nothing() {
    for calls in 0.. {
        let (disk, mut node) = of_format_1();
        disk.plan(Some((calls, Mishap::Kill)));
        node.journal.convert(Format::Two);
        node.work();
        if !disk.is_halted() {
            return assert_eq!(node.journal.format(), Format::Two);
        }
        disk.reopen();
        let has_new = !files(&disk, ".blocks").is_empty() || !files(&disk, ".ticks").is_empty();
        assert!(!has_new || disk.backup()["journal"][8] == 2, "earlier programs must refuse it");
        let mut next = Node::next(&disk, 2);
        assert!(next.holdings() == node.holdings(), "call {calls}");
        assert_converts(&disk, next);
    }
}
