//! `format-1/` to `format-4/` have a journal of each format. Every later program must read them,
//! so their files never change. A program that writes other bytes needs a new format, and another
//! such folder, which `ZEPTO_GOLDEN=write` fills.

use crate::history::{evicting, reader, trades};
use crate::node::{Change, Node, flip, partitions};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use zepto_cluster::topology::journals::{Condition, IncarnationRecord};
use zepto_core::time::Nanos;
use zepto_core::{Epoch, Incarnation, PartitionId, Tick};
use zepto_journal::{CopyState, Disk, Folder, Record};
use zepto_sim::journals::disk::{Mishap, SimDisk};
use zepto_sim::rng::Rng;
use zepto_store::ReadError;
use zepto_store::query::TimeRange;

/// By partition: what the checkpoint has.
const BEFORE_CHECKPOINT: [&[Change]; 4] = [
    &[Change::Open, Change::Ticks(1, 40), Change::Settle, Change::Ticks(2, 3)],
    &[Change::Open, Change::Fill(1), Change::Rows(4), Change::Expire, Change::Filled(4)],
    &[Change::Open, Change::Ticks(2, 6), Change::Settle],
    &[Change::Open, Change::Ticks(1, 2)],
];

/// By partition: what the log has.
const AFTER_CHECKPOINT: [&[Change]; 4] = [
    &[Change::Delete(5, 1_002), Change::Ticks(3, 2), Change::Lead(6)],
    &[Change::Ticks(1, 2), Change::Settle],
    &[Change::Fill(5), Change::Rows(2), Change::Expire, Change::Rows(3), Change::Filled(9)],
    &[Change::Close, Change::Open, Change::Ticks(2, 1)],
];

pub fn golden(format: u8) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("journal/format-{format}"))
}

pub fn files(folder: &Path) -> BTreeMap<String, Vec<u8>> {
    let entries = folder.read_dir().expect("a folder").map(|entry| entry.expect("an entry"));
    let read = |entry: fs::DirEntry| {
        (entry.file_name().display().to_string(), fs::read(entry.path()).expect("a file"))
    };
    entries.map(read).collect()
}

/// Makes the changes with which `format-1/` was written.
fn write(disk: impl Disk + 'static) -> Node {
    let mut node = Node::start(Arc::new(disk), 1, 0, 1).expect("an empty folder");
    for (all, is_saved) in [(BEFORE_CHECKPOINT, true), (AFTER_CHECKPOINT, false)] {
        for (partition, changes) in partitions().zip(all) {
            changes.iter().for_each(|change| node.change(partition, *change));
            node.shards[0].write();
        }
        if is_saved {
            node.shards[0].parts.recorder.want_checkpoint();
            node.shards[0].write();
            node.shards[0].step_checkpointer(Nanos(0));
        }
    }
    node.journal.close().expect("a good disk");
    node
}

#[test]
fn journal_of_format_1_is_replayed_to_the_same_ticks() {
    let folder = tempfile::tempdir().unwrap();
    let mut written = write(Folder::new(folder.path()));
    for shards in [1, 2] {
        let copy = tempfile::tempdir().unwrap();
        for (name, bytes) in files(&golden(1)) {
            fs::write(copy.path().join(name), bytes).unwrap();
        }
        let mut node = Node::start(Arc::new(Folder::new(copy.path())), 2, 1, shards).unwrap();
        assert_eq!(node.journal.damage(), [""; 0]);
        let record = IncarnationRecord { incarnation: Incarnation(1), condition: Condition::Whole };
        assert_eq!(node.journal.incarnations()[0], record);
        let holdings: Vec<_> = partitions().map(|partition| node.holding(partition)).collect();
        assert_eq!(holdings, Vec::from_iter(partitions().map(|one| written.holding(one))));
        let sizes = holdings.iter().map(|holding| (holding.last, holding.ticks.len()));
        assert_eq!(Vec::from_iter(sizes), [(45, 39), (6, 4), (9, 6), (1, 1)]);
        let base_epoch = Epoch(6);
        let began = Epoch(2);
        let state = CopyState { base_epoch, began, settled: 41, deleted: 5, is_filling: false };
        assert_eq!(node.shards[0].parts.recorder.copy(PartitionId(0)), Some(&state));
    }
}

#[test]
fn log_of_format_1_has_every_kind_of_record() {
    let (_, log) = files(&golden(1)).into_iter().find(|(name, _)| name.ends_with(".log")).unwrap();
    let words: Vec<u64> = log.as_chunks().0.iter().map(|word| u64::from_le_bytes(*word)).collect();
    let mut rest = &words[..];
    let mut kinds = BTreeSet::new();
    while let Some(([_, _, count, _], after)) = rest.split_first_chunk() {
        let records;
        (records, rest) = after.split_at(*count as usize * 8);
        // Records have their type, ticks a zero, and rows the highest bit.
        let kind = |slot: &[u64; 8]| Record::of(slot).map_or(slot[0] & 1 << 63, |_| slot[3] >> 56);
        kinds.extend(records.as_chunks().0.iter().map(kind));
    }
    assert_eq!(kinds, (0..=12).chain([1 << 63]).collect());
}

/// Writes the journal of `format-2/` again: the same, and then a hole, a mask and more log.
fn write_format_2() -> (SimDisk, Node) {
    let disk = SimDisk::new(Rng::new(1));
    let first = PartitionId(0);
    write(disk.clone());
    flip(&disk, "1-0-000000.ticks", 30);
    let mut node = Node::next(&disk, 2);
    node.work();
    node.change(first, Change::Delete(7, 1_008));
    disk.plan(Some((3, Mishap::NoRoom)));
    (0..2).for_each(|_| node.checkpoint());
    for (partition, changes) in partitions().zip(AFTER_CHECKPOINT) {
        changes.iter().for_each(|change| node.change(partition, *change));
        node.shards[0].write();
    }
    node.journal.close().expect("a good disk");
    disk.remove("damaged-1-0-000000.ticks").expect("a file that is set aside");
    (disk, node)
}

#[test]
fn journal_of_format_2_keeps_its_bytes_and_its_ticks() {
    let (disk, mut written) = write_format_2();
    let folder = golden(2);
    assert_golden(&disk, &folder);
    assert!(folder.join("1-0-000001.ticks").exists(), "the file with deleted ticks");
    for shards in [1, 2] {
        disk.put_back(files(&folder));
        let mut node = Node::start(Arc::new(disk.clone()), 3, 1, shards).unwrap();
        assert_eq!(node.holdings(), written.holdings());
        assert_eq!(node.shards[0].parts.recorder.holes(PartitionId(0)).len(), 1);
    }
}

fn assert_golden(disk: &SimDisk, folder: &Path) {
    if std::env::var("ZEPTO_GOLDEN").is_ok_and(|what| what == "write") {
        disk.backup()
            .iter()
            .for_each(|(name, bytes)| fs::write(folder.join(name), bytes).expect("a folder"));
    }
    assert_eq!(disk.backup(), files(folder));
}

#[test]
fn journal_of_format_3_keeps_its_ticks_and_gets_format_4() {
    let disk = SimDisk::new(Rng::new(1));
    disk.put_back(files(&golden(3)));
    for (incarnation, format) in [(2, 3), (3, 4)] {
        assert_eq!(disk.backup()["1-0.manifest"][8], format);
        let mut node = Node::next(&disk, incarnation);
        check_format_3(&mut node);
        node.checkpoint();
    }
}

/// That journal got 50 trades, the latest first, and a scrub has found its first chunk damaged.
fn check_format_3(next: &mut Node) {
    let late = trades(0..50);
    let store = reader(next);
    let rows = |tick: &Tick| {
        let times = TimeRange { from_ns: tick.event_time_ns, to_ns: tick.event_time_ns + 1 };
        match store.range(0, tick.symbol, times, None, 9) {
            Err(ReadError::Damaged(_)) => 0,
            page => page.unwrap().ticks.len() as u64,
        }
    };
    let holes = next.journal.findings().cold_holes;
    assert_eq!((holes.len(), late.iter().map(rows).sum()), (1, 50 - evicting().grain.chunk as u64));
}

#[test]
fn journal_with_a_catalog_log_keeps_its_bytes_and_its_ticks() {
    let (disk, mut node) = crate::catalog::running();
    node.journal.close().unwrap();
    let folder = golden(4);
    assert_golden(&disk, &folder);
    assert_eq!(files(&folder)["1-0.manifest"][8], 4, "earlier programs refuse this format");
    assert_eq!(Node::next(&disk, 2).holdings(), node.holdings());
}
