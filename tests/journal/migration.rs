//! A start migrates a journal of format 1, also one whose conversion an earlier release has begun.

use crate::format::{files as files_in, golden};
use crate::node::{Holding, Node, files, flip, partitions};
use crate::released::{FIFTH, FOURTH, Release};
use std::sync::Arc;
use zepto_core::Tick;
use zepto_journal::{JournalError, Salvage, Source};
use zepto_sim::journals::disk::{Backup, Mishap, SimDisk};
use zepto_sim::oracle;
use zepto_sim::rng::Rng;
use zepto_store::StoreConfig;

/// A journal that an earlier program has written.
struct Stored {
    files: Backup,
    shards: u16,
    ticks: usize,
}

/// One shard has committed its conversion, and the other one has ticks in both kinds of log.
fn half_converted(release: Release) -> Stored {
    let directory = tempfile::tempdir().expect("a directory");
    release.unpack("half-converted", directory.path());
    Stored { files: files_in(&directory.path().join("a/journal")), shards: 2, ticks: 2_000 }
}

fn all_stored() -> [Stored; 3] {
    let first = Stored { files: files_in(&golden(1)), shards: 1, ticks: 50 };
    [first, half_converted(FOURTH), half_converted(FIFTH)]
}

fn start(disk: &SimDisk, incarnation: u64, shards: u16) -> Result<Node, JournalError> {
    Node::start(Arc::new(disk.clone()), incarnation, incarnation, shards)
}

/// The state of each copy, and the ticks of all symbols.
fn contents(node: &mut Node) -> (Vec<Holding>, Vec<Tick>) {
    let holdings = node.holdings();
    let ticks = partitions().flat_map(|id| oracle::stored(&node.shard_of(id).store, id));
    (holdings, ticks.collect())
}

impl Stored {
    fn disk(&self, seed: u64) -> SimDisk {
        let disk = SimDisk::new(Rng::new(seed));
        disk.put_back(self.files.clone());
        disk
    }

    /// The free bytes that a start on a full disk asks for.
    fn needed(&self) -> u64 {
        let disk = self.disk(1);
        disk.leave_free(Some(0));
        match start(&disk, 2, self.shards).err() {
            Some(JournalError::NoRoomToMigrate { needed, free: 0 }) => needed,
            other => panic!("{other:?}"),
        }
    }
}

#[track_caller]
fn assert_migrated(disk: &SimDisk) {
    assert!(files(disk, ".parquet").is_empty() && files(disk, ".log").is_empty());
    let sealed = files(disk, ".manifest").into_iter().chain(files(disk, "journal"));
    sealed.for_each(|(name, bytes)| assert_eq!(bytes[8], 2, "the format of {name}"));
}

#[test]
fn migration_keeps_every_tick_with_any_number_of_shards() {
    for stored in all_stored() {
        let all = [1, 2, 4].map(|shards| {
            let disk = stored.disk(1);
            let mut node = start(&disk, 2, shards).unwrap();
            assert_eq!(node.journal.damage(), [""; 0]);
            assert_migrated(&disk);
            let migrated = contents(&mut node);
            assert!(contents(&mut start(&disk, 3, shards).unwrap()) == migrated);
            migrated
        });
        assert_eq!(all[0].1.len(), stored.ticks);
        assert!(all[0] == all[1] && all[0] == all[2]);
    }
}

#[test]
fn migration_without_room_changes_nothing_and_names_the_bytes() {
    for stored in all_stored() {
        let needed = stored.needed();
        let disk = stored.disk(1);
        disk.leave_free(Some(needed - 1));
        let text = start(&disk, 2, stored.shards).err().unwrap().to_string();
        assert!(text.contains(&format!("needs {needed} free bytes")), "{text}");
        assert!(disk.backup() == stored.files);
        disk.leave_free(Some(needed));
        start(&disk, 2, stored.shards).unwrap();
        assert_migrated(&disk);
    }
}

/// The disk has only the room that was asked for, so no start may need that of a killed one.
#[test]
fn kill_in_any_call_of_a_migration_loses_nothing() {
    for stored in all_stored() {
        let expected = contents(&mut start(&stored.disk(1), 2, stored.shards).unwrap());
        let needed = stored.needed();
        let survives = |calls: u64, is_power_cut: bool| {
            let when = format!("call {calls}, power cut: {is_power_cut}");
            let disk = stored.disk(calls);
            disk.leave_free(Some(needed));
            let mut was_killed = false;
            for incarnation in 2..5 {
                disk.plan(Some((calls, Mishap::Kill)));
                let started = start(&disk, incarnation, stored.shards);
                assert!(disk.is_halted() || started.is_ok(), "{when}: {:?}", started.err());
                was_killed |= disk.is_halted();
                disk.plan(None);
                disk.reopen();
                if is_power_cut {
                    disk.cut_power();
                }
                let left = disk.backup();
                let has_old =
                    stored.files.iter().all(|(name, bytes)| left.get(name) == Some(bytes));
                let is_committed = left["journal"] != stored.files["journal"];
                assert!(has_old || is_committed, "{when}: a file has changed before the commit");
            }
            let mut node =
                start(&disk, 5, stored.shards).unwrap_or_else(|it| panic!("{when}: {it}"));
            assert_eq!(node.journal.damage(), [""; 0], "{when}");
            assert!(contents(&mut node) == expected, "{when}");
            assert_migrated(&disk);
            was_killed
        };
        let calls = (0..).take_while(|calls| survives(*calls, false) & survives(*calls, true));
        assert!(calls.count() > 20, "a migration has more calls");
    }
}

#[test]
fn migration_sets_a_damaged_checkpoint_aside() {
    let [stored, ..] = all_stored();
    let disk = stored.disk(1);
    flip(&disk, "1-0-000000.parquet", 30);
    let damaged = disk.backup()["1-0-000000.parquet"].clone();
    let node = start(&disk, 2, 1).unwrap();
    assert!(node.journal.damage()[0].contains("1-0-000000.parquet is damaged"));
    assert_eq!(disk.backup()["damaged-1-0-000000.parquet"], damaged);
    assert_eq!(start(&disk, 3, 1).unwrap().journal.damage(), [""; 0]);
}

#[test]
fn salvage_reads_old_journals_and_changes_no_file() {
    for stored in all_stored() {
        let disk = stored.disk(1);
        let salvage = Salvage::open(Arc::new(disk.clone())).unwrap();
        let (_, bits) = salvage.cluster().unwrap();
        let generation = salvage.current().unwrap();
        let ticks = (0..stored.shards).map(|shard| {
            let retention = Default::default();
            let config = StoreConfig { partition_bits: bits, bytes_max: 64 << 20, retention };
            let (mut store, _) = zepto_store::open(config).unwrap();
            let source = Source { generation, shard, loose: None };
            assert_eq!(salvage.replay(source, bits, &mut store).unwrap().0, [""; 0]);
            store.rows() as usize
        });
        assert_eq!(ticks.sum::<usize>(), stored.ticks);
        assert!(disk.backup() == stored.files);
    }
}
