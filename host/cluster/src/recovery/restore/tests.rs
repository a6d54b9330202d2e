//! One node, its folder, and the decisions about both. The simulator has several nodes.

use super::*;
use crate::recovery::files::{Unsaved, Writer, replaced, rotated};
use crate::replay::EarlierVersions;
use crate::topology::auto_restores::Outcome;
use crate::topology::restores::{RestoreEnd, RestorePart, RestoreStep};
use crate::topology::snapshots::SnapshotStep;
use crate::topology::{Applied, Command, Topology};
use zepto_abi::{Epoch, Incarnation};
use zepto_core::limits::LOSS_REPORTED_MS;
use zepto_core::version::Version;

const CLUSTER: u128 = 7;
const NODE: NodeId = NodeId(1);

struct World {
    topology: Topology,
    folder: Folder,
    which: RestorePolicy,
    is_new: bool,
    now_ms: u64,
}

impl World {
    /// One node with four partitions.
    fn of(version: Version, which: RestorePolicy) -> Self {
        let folder = Folder { saves: true, ..Folder::default() };
        let mut world =
            Self { topology: Topology::empty(), folder, which, is_new: false, now_ms: 1 };
        world.apply(Command::Bootstrap { cluster: CLUSTER, bits: 2, copies: 1 });
        world.apply(Command::Upgrade { version });
        world.apply(Command::Intern { names: vec!["A".into()] });
        world.start();
        world
    }

    fn new(which: RestorePolicy) -> Self {
        Self::of(Version::NEWEST, which)
    }

    fn placement(&self) -> &Placement {
        &self.topology.placement
    }

    fn try_to(&mut self, command: &Command) -> Applied {
        self.topology.apply(self.placement().index + 1, 1, command)
    }

    #[track_caller]
    fn apply(&mut self, command: Command) {
        let applied = self.try_to(&command);
        assert!(matches!(applied, Applied::Changed(_)), "{command:?}: {applied:?}");
    }

    /// The node starts. If it ran before, it comes back empty.
    fn start(&mut self) {
        let incarnation = Incarnation(self.placement().index);
        let name = "a".into();
        let address = "h:1".into();
        self.apply(Command::Join {
            name,
            incarnation,
            address,
            shards: 1,
            weight: 100,
            zone: String::new(),
        });
        self.apply(Command::Activate { node: NODE, incarnation });
    }

    fn writer(&self) -> Writer {
        let incarnation = self.placement().members[0].incarnation;
        let generation = self.placement().assignments[0].base_epoch.0;
        Writer { node: NODE, incarnation, generation }
    }

    /// Writes a snapshot with so many ticks. It is that of a stop if its name begins with "stop".
    fn save(&mut self, name: &str, ticks: u64) {
        self.apply(Command::Zone { node: NODE, zone: String::new() });
        let is_stop = name.starts_with("stop");
        let offer = Offer {
            node: NODE,
            snapshot: name.into(),
            cluster: CLUSTER,
            index: self.placement().index,
            cut_ms: self.now_ms,
            stop: is_stop.then(|| (0..4).map(|p| (PartitionId(p), 1 + ticks / 4)).collect()),
            partitions: Partitions::all(4),
            of: 4,
        };
        let writer = is_stop.then(|| self.writer());
        self.folder.saved.push(Saved {
            offer,
            ticks,
            is_scheduled: !is_stop,
            writer,
            absence: None,
        });
    }

    fn with_input<T>(&self, decide: impl FnOnce(&Inputs<'_>) -> T) -> T {
        let folders = &BTreeMap::from([(NODE, self.folder.clone())]);
        let Self { which, is_new, now_ms, .. } = *self;
        let placement = self.placement();
        decide(&Inputs { placement, folders, which, is_new, is_patient: false, now_ms })
    }

    /// Proposes what the leader decides, until it has nothing more to propose.
    fn lead(&mut self) {
        while let Some(step) = self.with_input(next) {
            self.apply(Command::AutoRestore(Box::new(step)));
        }
    }

    fn report(&mut self, outcome: Outcome) {
        let parts = &self.placement().auto_restores.parts;
        let part = parts.iter().find(|part| part.is_open()).unwrap().producer;
        let begun = self.placement().index;
        self.apply(Command::AutoRestore(Box::new(AutoRestoreStep::Report {
            part,
            begun,
            outcome,
        })));
    }

    /// Leads an automatic restore to its end. Returns its snapshot, and whether that has all ticks.
    fn finish(&mut self) -> Option<(String, bool)> {
        self.lead();
        let open = self.placement().auto_restores.parts.iter().find(|part| part.is_open());
        let source = open.map(|part| (part.source.snapshot.clone(), part.source.is_whole));
        if source.is_some() {
            self.report(Outcome::Checked);
            self.report(Outcome::Sent { ticks: 1, feeds: Vec::new(), numbers: Vec::new() });
            self.lead();
        }
        assert!(!self.placement().auto_restores.is_running());
        source
    }

    fn morning(&mut self) -> Option<(String, bool)> {
        self.start();
        self.finish()
    }

    /// The snapshots that the node deletes if it keeps one scheduled snapshot.
    fn deleted(&self) -> Vec<&str> {
        let placement = self.placement();
        let saved = &self.folder.saved;
        let all = replaced(placement, saved).into_iter().chain(rotated(placement, saved, 1));
        all.map(|saved| saved.offer.snapshot.as_str()).collect()
    }
}

fn from(name: &str, is_whole: bool) -> Option<(String, bool)> {
    Some((name.into(), is_whole))
}

#[test]
fn stop_is_deleted_once_a_later_one_has_returned() {
    let mut world = World::new(RestorePolicy::Stopped);
    world.save("stop1", 8);
    assert_eq!(world.morning(), from("stop1", true));
    world.save("stop2", 16);
    world.start();
    assert!(world.deleted().is_empty(), "the later one may be damaged");
    assert_eq!(world.finish(), from("stop2", true));
    assert_eq!(world.deleted(), ["stop1"]);
    assert_eq!(world.morning(), None, "nothing returns after a crash");
    world.save("stop3", 0);
    assert_eq!(world.morning(), from("stop3", true));
    assert!(!world.deleted().contains(&"stop2"), "no later file has its ticks");
}

#[test]
fn return_begins_again_after_a_kill() {
    let mut world = World::new(RestorePolicy::Stopped);
    world.save("stop1", 8);
    world.start();
    world.lead();
    world.report(Outcome::Checked);
    let part = world.placement().auto_restores.parts[0].producer;
    let begun = world.placement().index;
    world.start();
    let outcome = Outcome::Sent { ticks: 8, feeds: Vec::new(), numbers: Vec::new() };
    let late = Command::AutoRestore(Box::new(AutoRestoreStep::Report { part, begun, outcome }));
    assert!(matches!(world.try_to(&late), Applied::Refused(_)), "these ticks are gone again");
    assert_eq!(world.finish(), from("stop1", true));
}

#[test]
fn return_that_ends_during_a_stop_is_repeated() {
    let mut world = World::new(RestorePolicy::Stopped);
    world.save("stop1", 8);
    world.start();
    let index = world.placement().index;
    let writer = world.writer();
    world.folder.unsaved.push(Unsaved { index, writer, partitions: Partitions::all(4) });
    world.finish();
    assert_eq!(world.morning(), from("stop1", true));
}

#[test]
fn return_waits_for_a_folder_and_for_a_node() {
    let mut world = World::new(RestorePolicy::Stopped);
    world.save("stop1", 8);
    world.folder.saved[0].absence = Some("not there".into());
    world.start();
    world.lead();
    assert_eq!(world.placement().auto_restores.waits_for, for_folder("a", "not there"));
    let nobody = world.with_input(|input| next(&Inputs { folders: &BTreeMap::new(), ..*input }));
    assert!(matches!(nobody, Some(AutoRestoreStep::Wait(why)) if why.starts_with("node a")));
    world.folder.saved[0].absence = None;
    assert_eq!(world.finish(), from("stop1", true));
}

#[test]
fn damaged_stop_stays_and_the_one_before_returns() {
    let mut world = World::new(RestorePolicy::Stopped);
    world.save("stop1", 8);
    world.morning();
    world.save("stop2", 16);
    world.start();
    world.lead();
    world.report(Outcome::Failed(Partitions::all(4), "damaged".into()));
    assert_eq!(world.finish(), from("stop1", false));
    world.save("stop3", 8);
    world.morning();
    assert!(!world.deleted().contains(&"stop2"));
}

/// Nodes stop one after another, so the file of the last one may alone prove where the ticks end.
#[test]
fn copy_that_is_as_long_as_the_damaged_last_stop_has_all_ticks() {
    for (last_ticks, is_whole) in [(8, true), (16, false)] {
        let mut world = World::new(RestorePolicy::Stopped);
        world.save("stop of a replica", 8);
        let epoch = Epoch(world.placement().index + 1);
        (0..4).for_each(|partition| world.topology.placement.note_served(epoch, partition, None));
        world.save("stop of the owner", last_ticks);
        world.start();
        world.lead();
        assert_eq!(world.placement().auto_restores.parts[0].source.snapshot, "stop of the owner");
        world.report(Outcome::Failed(Partitions::all(4), "damaged".into()));
        assert_eq!(world.finish(), from("stop of a replica", is_whole));
    }
}

#[test]
fn latest_takes_the_newest_file_of_any_kind() {
    let mut world = World::new(RestorePolicy::Latest);
    world.save("first", 4);
    world.save("stop1", 8);
    assert_eq!(world.morning(), from("stop1", true));
    assert_eq!(world.morning(), from("stop1", false));
    world.save("second", 12);
    assert_eq!(world.deleted(), ["first"]);
    assert_eq!(world.morning(), from("second", false));
}

#[test]
fn snapshots_after_a_loss_neither_replace_nor_outrank_the_one_before() {
    let mut world = World::new(RestorePolicy::Stopped);
    world.save("good", 1_000);
    assert_eq!(world.morning(), None);
    world.save("empty", 0);
    world.save("few", 4);
    assert_eq!(world.deleted(), ["empty"]);
    world.which = RestorePolicy::Latest;
    assert_eq!(world.morning(), from("good", false));
    world.now_ms += LOSS_REPORTED_MS;
    world.save("next day", 8);
    assert_eq!(world.morning(), from("next day", false));
}

#[test]
fn retention_does_not_make_an_older_snapshot_better() {
    let mut world = World::new(RestorePolicy::Latest);
    world.save("first", 1_000);
    world.save("damaged", 1_000);
    world.start();
    world.lead();
    world.report(Outcome::Failed(Partitions::all(4), "damaged".into()));
    assert_eq!(world.finish(), from("first", false));
    world.save("smaller", 900);
    assert_eq!(world.morning(), from("smaller", false));
}

#[test]
fn files_of_another_cluster_are_never_deleted_and_begin_a_new_one() {
    let mut world = World::new(RestorePolicy::Latest);
    for name in ["stop1", "old", "whole", "half"] {
        world.now_ms += 1;
        world.save(name, 8);
    }
    world.folder.saved.iter_mut().for_each(|saved| saved.offer.cluster = 8);
    world.folder.saved[3].offer.partitions = Partitions::all(2);
    assert_eq!(world.finish(), None, "the cluster is not new");
    world.is_new = true;
    world.lead();
    world.is_new = false;
    assert_eq!(world.morning(), from("whole", false));
    world.save("own", 8);
    world.save("stop2", 8);
    world.morning();
    assert!(world.deleted().is_empty());
}

/// An early log whose node has started after a stop, and has begun to restore that.
fn early_restore() -> World {
    let mut world = World::of(Version::COPIES, RestorePolicy::Stopped);
    world.save("stop1", 8);
    world.start();
    let part = RestorePart {
        node: NODE,
        snapshot: "stop1".into(),
        cut_ms: 1,
        is_stop: true,
        partitions: Partitions::all(4),
        end: None,
    };
    let parts = vec![part];
    let begin = RestoreStep::Begin { at_ms: 1, is_foreign: false, parts, feeds: Vec::new() };
    world.apply(Command::Snapshot(Box::new(SnapshotStep::Restore(begin))));
    world
}

#[test]
fn early_log_restores_once_and_is_upgraded_afterwards() {
    let mut world = early_restore();
    let upgrade = Command::Upgrade { version: Version::RETURNS };
    assert!(matches!(world.try_to(&upgrade), Applied::Refused(_)));
    let id = world.topology.snapshots.restores.iter().next().unwrap().id;
    let end = RestoreStep::End { id, node: NODE, end: RestoreEnd::Complete(8) };
    world.apply(Command::Snapshot(Box::new(SnapshotStep::Restore(end))));
    world.apply(upgrade);
    assert_eq!(world.finish(), None, "they are there");
}

#[test]
fn restore_that_an_earlier_release_was_killed_in_begins_again() {
    let mut world = early_restore();
    world.apply(Command::Upgrade { version: Version::SERVED });
    world.start();
    assert_eq!(world.finish().map(|(snapshot, _)| snapshot), Some("stop1".into()));
}
