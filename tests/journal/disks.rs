//! A disk fails to read, is copied or mounted again, or another program changes its files.

use crate::node::{BITS, Change, Node, flip, partitions};
use std::sync::Arc;
use zepto_cluster::topology::journals::Condition;
use zepto_core::time::Nanos;
use zepto_journal::{Disk, Found, JournalError, LoggedNames, Salvage, Source};
use zepto_sim::journals::disk::{Backup, Meddling, Mishap, SimDisk};
use zepto_sim::rng::Rng;
use zepto_store::StoreConfig;

fn start(disk: &SimDisk, incarnation: u64) -> Result<Node, JournalError> {
    Node::start(Arc::new(disk.clone()), incarnation, 0, 1)
}

/// Writes, syncs, and makes a checkpoint if one is due.
fn work(node: &mut Node) {
    let shard = &mut node.shards[0];
    shard.parts.recorder.want_sync();
    shard.write();
    shard.step_syncer(Nanos(0));
    shard.step_checkpointer(Nanos(0));
    shard.parts.recorder.poll();
}

fn add_ticks(node: &mut Node) {
    partitions().for_each(|partition| node.change(partition, Change::Ticks(1, 10)));
    work(node);
}

/// A running node with 40 ticks in a checkpoint, and an empty log.
fn with_checkpoint() -> (SimDisk, Node) {
    let disk = SimDisk::new(Rng::new(1));
    let mut node = start(&disk, 1).expect("an empty disk");
    partitions().for_each(|partition| node.change(partition, Change::Open));
    node.shards[0].parts.recorder.want_checkpoint();
    add_ticks(&mut node);
    (disk, node)
}

/// The same with 40 more ticks in its log.
fn running() -> (SimDisk, Node) {
    let (disk, mut node) = with_checkpoint();
    add_ticks(&mut node);
    (disk, node)
}

fn lost_files(node: &Node) -> Vec<String> {
    let mut lost = Vec::new();
    node.journal.check_files(&mut lost).expect("a good disk");
    lost
}

fn file(disk: &SimDisk, ending: &str) -> String {
    disk.backup().into_keys().find(|name| name.ends_with(ending)).expect("such a file")
}

#[track_caller]
fn assert_whole(mut next: Node, node: &mut Node, when: &str) {
    assert_eq!(next.journal.damage(), [""; 0], "{when}");
    assert_eq!(next.journal.incarnations()[0].condition, Condition::Whole, "{when}");
    assert_eq!(next.holdings(), node.holdings(), "{when}");
}

#[test]
fn failed_read_is_repeated_or_ends_the_start_without_a_change() {
    let fails = |after: &u64| {
        let (disk, mut node) = running();
        let before = disk.backup();
        disk.fail_reads(*after, u64::MAX);
        let refusal = start(&disk, 2).err();
        if disk.fail_reads(*after, 2) == u64::MAX {
            return false;
        }
        assert!(matches!(refusal, Some(JournalError::Unreadable { .. })), "{refusal:?}");
        assert_eq!(disk.backup(), before);
        assert_whole(start(&disk, 3).unwrap(), &mut node, &format!("read {after}"));
        true
    };
    assert!((0..).take_while(fails).count() >= running().0.backup().len());
}

#[test]
fn failed_write_or_sync_at_a_start_costs_no_tick() {
    for calls in 0.. {
        let (disk, mut node) = running();
        disk.plan(Some((calls, Mishap::Error)));
        let next = start(&disk, 2).or_else(|_| start(&disk, 3)).unwrap();
        assert_whole(next, &mut node, &format!("call {calls}"));
        if !disk.has_refused() {
            return assert!(calls > 10);
        }
    }
}

#[test]
fn position_that_finds_no_room_is_written_later() {
    let position = |disk: &SimDisk| disk.backup()[&file(disk, ".position")].clone();
    let (disk, mut node) = with_checkpoint();
    // The log and its position are written, and the log is synced.
    disk.plan(Some((3, Mishap::NoRoom)));
    add_ticks(&mut node);
    assert!(disk.has_refused());
    assert_eq!(node.journal.failure(), None);
    node.shards[0].step_syncer(Nanos(2_000_000_000));
    assert_eq!(position(&disk), position(&running().0));
}

#[test]
fn any_lost_file_is_written_again() {
    for (make, takes_more) in
        [with_checkpoint, running].into_iter().flat_map(|it| [(it, false), (it, true)])
    {
        for (name, bytes) in make().0.backup() {
            for meddling in Meddling::ALL {
                let (disk, mut node) = make();
                let when = format!("{meddling:?} {name}");
                assert_eq!(lost_files(&node), [""; 0]);
                disk.meddle(&name, meddling);
                if takes_more {
                    add_ticks(&mut node);
                }
                let is_harmless = meddling == Meddling::Replace && name == "journal"
                    || meddling == Meddling::Empty && bytes.is_empty();
                assert_eq!(
                    lost_files(&node),
                    Vec::from_iter((!is_harmless).then_some(&*name)),
                    "{when}"
                );
                work(&mut node);
                assert!(!node.journal.is_rewriting() && lost_files(&node).is_empty(), "{when}");
                add_ticks(&mut node);
                assert_whole(start(&disk, 2).unwrap(), &mut node, &when);
            }
        }
    }
}

#[test]
fn files_that_are_removed_in_any_call_of_a_checkpoint_are_written_again() {
    for calls in 0.. {
        let (disk, mut node) = running();
        disk.plan_sweep(Some(calls));
        node.checkpoint();
        if disk.plan_sweep(None) {
            return assert!(calls > 8);
        }
        assert!(!lost_files(&node).is_empty(), "call {calls}: {:?}", node.journal.failure());
        work(&mut node);
        assert_whole(start(&disk, 2).unwrap(), &mut node, &format!("call {calls}"));
    }
}

#[test]
fn log_that_is_overwritten_between_two_checks_is_lost() {
    let (disk, mut node) = running();
    let log = file(&disk, ".blocks");
    let old = disk.backup();
    assert_eq!(lost_files(&node), [""; 0]);
    add_ticks(&mut node);
    disk.meddle(&log, Meddling::Empty);
    disk.open(&log).unwrap().write_at(&old[&log], 0).unwrap();
    add_ticks(&mut node);
    assert_eq!(lost_files(&node), [log]);
}

#[test]
fn nothing_is_synced_until_a_full_disk_has_room_for_lost_files() {
    let (disk, mut node) = running();
    disk.meddle(&file(&disk, ".ticks"), Meddling::Remove);
    disk.leave_free(Some(0));
    assert_eq!(lost_files(&node).len(), 1);
    let block = node.shards[0].parts.recorder.want_sync();
    work(&mut node);
    assert!(node.journal.is_rewriting() && node.shards[0].parts.recorder.synced() < block);
    disk.leave_free(None);
    node.shards[0].step_checkpointer(Nanos::from_millis(10_000));
    work(&mut node);
    assert!(node.shards[0].parts.recorder.synced() >= block);
    assert_whole(start(&disk, 2).unwrap(), &mut node, "with room");
}

#[test]
fn kill_while_lost_files_are_written_again_is_never_silent() {
    for is_emptied in [false, true] {
        for calls in 0.. {
            let (disk, mut node) = running();
            let backup = if is_emptied { Backup::new() } else { disk.backup() };
            add_ticks(&mut node);
            disk.put_back(backup);
            disk.plan(Some((calls, Mishap::Kill)));
            assert!(node.journal.check_files(&mut Vec::new()).is_ok() || disk.is_halted());
            work(&mut node);
            let was_killed = disk.is_halted();
            disk.plan(None);
            disk.reopen();
            let next = start(&disk, 2).unwrap();
            let first = next.journal.incarnations()[0];
            if !was_killed || first.incarnation.0 == 1 && first.condition != Condition::Damaged {
                assert_whole(next, &mut node, &format!("call {calls}"));
            }
            if !was_killed {
                break;
            }
        }
    }
}

#[test]
fn journal_that_was_not_replayed_is_not_overwritten() {
    let disk = SimDisk::new(Rng::new(1));
    let other = running().0.backup();
    let mut node = start(&disk, 2).unwrap();
    disk.put_back(other.clone());
    assert!(node.journal.check_files(&mut Vec::new()).is_err());
    work(&mut node);
    node.journal.close().unwrap();
    assert!(node.journal.failure().unwrap().contains("replaced"));
    assert_eq!(disk.backup(), other);
}

#[test]
fn files_that_were_moved_away_from_a_running_node_are_not_whole() {
    let (disk, mut node) = running();
    let names = disk.list().unwrap();
    names.iter().for_each(|name| disk.rename(name, &format!("away-{name}")).unwrap());
    assert_eq!(lost_files(&node).len(), names.len());
    (0..2).for_each(|_| add_ticks(&mut node));
    disk.remove(&file(&disk, ".blocks")).unwrap();
    names.iter().for_each(|name| disk.rename(&format!("away-{name}"), name).unwrap());
    assert_eq!(start(&disk, 2).unwrap().journal.incarnations()[0].condition, Condition::Damaged);
}

/// Also if the first start that sees it is killed.
#[test]
fn copied_or_remounted_journal_is_whole_only_after_a_stop() {
    let copy: fn(&SimDisk) = |disk| disk.put_back(disk.backup());
    for (change, condition) in [(copy, Condition::Damaged), (SimDisk::remount, Condition::Short)] {
        let (disk, mut node) = running();
        node.journal.close().unwrap();
        change(&disk);
        assert_whole(start(&disk, 2).unwrap(), &mut node, "after a stop");
        for calls in 0.. {
            let (disk, mut node) = running();
            change(&disk);
            disk.plan(Some((calls, Mishap::Kill)));
            let has_started = start(&disk, 2).is_ok();
            disk.plan(None);
            disk.reopen();
            let mut next = start(&disk, 3).unwrap();
            assert_eq!(next.journal.incarnations()[0].condition, condition, "call {calls}");
            assert_eq!(next.holdings(), node.holdings());
            if has_started {
                break;
            }
        }
    }
}

/// The ticks that the first shard of a generation has, if its files are sound.
fn salvaged(disk: &SimDisk, generation: u64) -> Option<u64> {
    let config =
        StoreConfig { partition_bits: BITS, bytes_max: 64 << 20, retention: <_>::default() };
    let (mut store, _) = zepto_store::open(config).expect("a store");
    let salvage = Salvage::open(Arc::new(disk.clone())).expect("a good disk");
    salvage
        .replay(Source { generation, shard: 0, loose: None }, BITS, &mut store)
        .expect("room")
        .0
        .is_empty()
        .then(|| store.rows())
}

#[test]
fn files_that_were_set_aside_stay_under_either_name() {
    let (disk, _) = running();
    let log = file(&disk, ".blocks");
    disk.rename(&log, "away").unwrap();
    (2..5).for_each(|incarnation| drop(start(&disk, incarnation).unwrap()));
    assert_eq!(salvaged(&disk, 1), None);
    disk.rename("away", &log).unwrap();
    disk.rename("damaged-1-0.manifest", "1-0.manifest").unwrap();
    // The checkpoint has gone on into the next generation, so the first one has only its log.
    assert_eq!([1, 2].map(|generation| salvaged(&disk, generation)), [Some(40); 2]);
    start(&disk, 5).unwrap();
    assert_eq!([1, 2].map(|generation| salvaged(&disk, generation)), [Some(40); 2]);
}

#[test]
fn old_root_does_not_remove_newer_files() {
    let (disk, _) = running();
    let root = disk.backup().remove_entry("journal");
    Node::start(Arc::new(disk.clone()), 2, 0, 2).unwrap();
    start(&disk, 3).unwrap();
    disk.put_back(disk.backup().into_iter().chain(root).collect());
    assert_ne!(start(&disk, 4).unwrap().journal.damage(), [""; 0]);
    assert_eq!(salvaged(&disk, 3), Some(80));
}

#[test]
fn names_of_symbols_are_kept_as_they_grow() {
    let (disk, node) = running();
    for count in [3, 20_000, 40_000] {
        node.journal.save_symbols(count).unwrap();
        let mut salvage = Salvage::open(Arc::new(disk.clone())).unwrap();
        assert!((0..count).all(|id| salvage.symbol_name(id) == Some(&format!("S{id}"))));
        assert_eq!(salvage.symbol_name(count), None);
        disk.meddle("symbols-0", Meddling::Remove);
    }
}

/// The names of a node's control log, of which one may be another.
struct Logged(Option<u32>);

impl LoggedNames for Logged {
    fn name(&self, id: u32) -> String {
        if self.0 == Some(id) { "other".into() } else { format!("S{id}") }
    }

    fn are(&self, first: u32, names: &[&str]) -> bool {
        (first..).zip(names).all(|(id, name)| self.name(id) == *name)
    }
}

#[test]
fn each_name_of_the_journal_is_compared_with_the_control_log() {
    let (disk, node) = running();
    node.journal.save_symbols(40_000).unwrap();
    let found = Found::read(Arc::new(disk.clone()), "a", "0").unwrap();
    for known in [3, 16_384, 20_000, 40_000] {
        let later = found.later_symbols(known, &Logged(None)).unwrap();
        assert!(later.into_iter().eq((known..40_000).map(|id| format!("S{id}"))), "{known}");
        let renamed = found.later_symbols(known, &Logged(Some(known / 2)));
        assert!(matches!(renamed, Err(JournalError::Renamed { .. })), "{known}");
    }
    let whole = disk.backup();
    flip(&disk, "symbols-0", 100);
    disk.meddle("symbols-1", Meddling::Remove);
    found.add_symbols(40_000, &Logged(None)).unwrap();
    assert!(disk.backup() == whole, "the damaged and the missing file are written again");
}

#[test]
fn backup_that_is_copied_over_a_journal_destroys_no_later_file() {
    for (is_stopped, shards) in [(false, 1), (true, 1), (false, 2), (true, 2)] {
        let (disk, node) = running();
        if is_stopped {
            node.journal.close().unwrap();
        }
        let old = disk.backup();
        let mut node = Node::start(Arc::new(disk.clone()), 2, 0, shards).unwrap();
        node.shards[0].parts.recorder.want_checkpoint();
        (0..2).for_each(|_| add_ticks(&mut node));
        let mixed = Backup::from_iter(disk.backup().into_iter().chain(old));
        disk.put_back(mixed.clone());
        let next = start(&disk, 3).unwrap();
        assert_eq!(next.journal.incarnations()[0].condition, Condition::Damaged);
        let now = disk.backup();
        for (name, bytes) in mixed.iter().filter(|(name, _)| name.contains('.')) {
            let aside = now.get(&format!("damaged-{name}"));
            // The sound checkpoint of the backup goes on under a new name, and its manifest loses
            // it.
            let is_kept = match name.as_str() {
                "1-0.manifest" => aside.is_some(),
                "1-0-000000.ticks" => now.values().any(|file| file == bytes),
                _ => aside == Some(bytes),
            };
            assert!(is_kept, "{name}");
        }
    }
}
