//! Deleting from a history costs what is deleted, and not what stays.

use crate::history::{P, START, evicting, reader, symbols, trades};
use crate::node::{Node, Options, files};
use std::ops::RangeInclusive;
use std::sync::Arc;
use zepto_core::Tick;
use zepto_sim::journals::disk::SimDisk;
use zepto_store::{Mask, RowFilter};

/// The ticks of a day.
const DAY: u64 = 20;

/// A history of so many days of two symbols. Each slice has 25 days.
fn with_days(days: u64, options: Options) -> (SimDisk, Node) {
    let (disk, mut node) = Node::first(options);
    let symbols = Vec::from_iter(symbols().take(2));
    let ticks = trades(0..days * DAY).into_iter().zip(symbols.iter().cycle());
    node.append(P, &Vec::from_iter(ticks.map(|(tick, &symbol)| Tick { symbol, ..tick })));
    node.checkpoint();
    (disk, node)
}

/// Deletes all ticks at some times after the start, and lets the journal come to rest.
pub fn delete(node: &mut Node, times: RangeInclusive<u64>) {
    let end = node.shard_of(P).store.next_sequence(P).expect("an open partition");
    let rows = RowFilter::new(START + times.start()..=START + times.end(), 0..end);
    node.delete(P, &Mask { whole_table: Some(0), ..Mask::of([], rows) });
    node.checkpoint();
    (0..3).for_each(|_| node.work());
}

/// The bytes of the files with ticks that `change` has written.
fn written_by(disk: &SimDisk, change: impl FnOnce()) -> usize {
    let before = files(disk, ".ticks");
    change();
    let after = files(disk, ".ticks");
    after.iter().filter(|(name, _)| !before.contains_key(*name)).map(|it| it.1.len()).sum()
}

#[test]
fn start_frees_the_room_of_a_deletion_that_a_kill_has_interrupted() {
    for checkpoints in 0..3 {
        let (disk, mut node) = with_days(400, evicting());
        let before = node.journal.counters().checkpoint_bytes;
        let symbol = symbols().next().unwrap();
        let end = node.shard_of(P).store.next_sequence(P).unwrap();
        // These are too many masks, and it takes several checkpoints to rewrite their slices.
        for first in (0..end).step_by(100) {
            let rows = RowFilter::new(0..=u64::MAX, first..first + 80);
            node.delete(P, &Mask::of([(0, symbol)], rows));
        }
        node.shard_of(P).write();
        (0..checkpoints).for_each(|_| node.checkpoint());
        let mut next = Node::start_with(Arc::new(disk), 2, 0, 1, evicting()).unwrap();
        (0..20).for_each(|_| next.work());
        let after = next.journal.counters().checkpoint_bytes;
        assert!(after < before * 4 / 5, "{after} of {before} bytes, after {checkpoints}");
    }
}

#[test]
fn deleted_ticks_stay_in_their_file_and_count_as_dead_bytes() {
    let (disk, mut node) = with_days(200, evicting());
    assert_eq!(written_by(&disk, || delete(&mut node, 1_000..=1_039)), 0);
    let right = (node.holdings(), node.journal.disk_use(|_| true));
    assert_eq!(right.0[0].ticks.len(), 3_960);
    assert!((100..105).contains(&(right.1.live / right.1.dead + 1)), "{:?}", right.1);
    let mut next = Node::start_with(Arc::new(disk), 2, 0, 1, evicting()).unwrap();
    for node in [&mut node, &mut next] {
        assert_eq!(node.holdings(), right.0);
        assert_eq!(node.journal.disk_use(|_| true).dead, right.1.dead);
        assert_eq!(reader(node).counters().rows, 3_960);
    }
}

#[test]
fn journal_without_history_writes_a_file_with_deleted_ticks_again() {
    let (disk, mut node) = with_days(200, Options::default());
    assert!(written_by(&disk, || delete(&mut node, 1_000..=1_039)) > 0);
    assert_eq!(node.journal.disk_use(|_| true).dead, 0);
}

#[test]
fn expiry_of_each_day_writes_at_most_twice_the_expired_bytes_and_frees_them() {
    let (disk, mut node) = with_days(200, evicting());
    let stored = || files(&disk, ".ticks").values().map(Vec::len).sum::<usize>();
    let day_bytes = stored() / 200;
    let mut written = 0;
    for days in 1..=200 {
        written += written_by(&disk, || delete(&mut node, 0..=days * DAY - 1));
        assert!(written <= 2 * days as usize * day_bytes, "{written} bytes after {days} days");
        assert_eq!(reader(&mut node).counters().rows, (200 - days) * DAY);
        let stored = stored();
        assert!(stored <= (215 - days as usize) * day_bytes, "{stored} bytes after {days} days");
    }
    assert!(files(&disk, ".ticks").is_empty());
}

#[test]
fn thousands_of_small_deletions_do_not_pile_up() {
    let (disk, mut node) = with_days(200, evicting());
    let catalog_bytes = || [".catalog", ".manifest"].map(|ending| files(&disk, ending));
    let ticks_bytes: usize = files(&disk, ".ticks").values().map(Vec::len).sum();
    for deletion in 0..1_500 {
        let time = deletion * 1_237 % 4_000;
        delete(&mut node, time..=time);
        let bytes: usize = catalog_bytes().iter().flatten().map(|(_, bytes)| bytes.len()).sum();
        assert!(bytes < ticks_bytes / 4, "{bytes} bytes after {deletion} deletions");
    }
    assert_eq!(node.holding(P).ticks.len(), 2_500);
    assert_eq!(Node::next(&disk, 2).holdings(), node.holdings());
}
