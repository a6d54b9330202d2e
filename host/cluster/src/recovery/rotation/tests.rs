//! One node with a journal and two partitions, over several stops.

use super::*;
use crate::recovery::files::{Offer, Writer};
use crate::topology::journals::{self, Condition, IncarnationRecord, JournalStep, OfferedCopy};
use crate::topology::{Applied, Command, Topology};
use zepto_core::version::Version;

const CLUSTER: u128 = 7;
const NODE: NodeId = NodeId(1);

struct World {
    topology: Topology,
    incarnation: Incarnation,
    saved: Vec<Saved>,
    rotating_since: Option<u64>,
}

impl World {
    fn new() -> Self {
        let mut world = Self {
            topology: Topology::empty(),
            incarnation: Incarnation(0),
            saved: Vec::new(),
            rotating_since: Some(0),
        };
        let create = JournalStep::Create { cluster: CLUSTER, bits: 1, copies: 1 };
        world.apply(Command::Journal(Box::new(create)));
        world.try_to(&Command::Upgrade { version: Version::NEWEST });
        world.start(Condition::Whole);
        world
    }

    fn try_to(&mut self, command: &Command) -> Applied {
        self.topology.apply(self.topology.placement.index + 1, 1, command)
    }

    #[track_caller]
    fn apply(&mut self, command: Command) {
        let applied = self.try_to(&command);
        assert!(matches!(applied, Applied::Changed(_)), "{command:?}: {applied:?}");
    }

    /// The node starts, and finds its journal in this condition.
    fn start(&mut self, condition: Condition) {
        let incarnations = vec![IncarnationRecord { incarnation: self.incarnation, condition }];
        let assignments = (0..).map(PartitionId).zip(&self.topology.placement.assignments);
        let copies = assignments.map(|(partition, one)| OfferedCopy {
            partition,
            base_epoch: one.base_epoch,
            end: 1,
            settled: 1,
        });
        let offer = journals::Offer { incarnations, copies: copies.collect() };
        let incarnation = Incarnation(self.incarnation.0 + 1);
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
        if incarnation.0 > 1 {
            let step = JournalStep::Offer { node: NODE, incarnation, offer };
            self.apply(Command::Journal(Box::new(step)));
        }
        self.apply(Command::Activate { node: NODE, incarnation });
        self.incarnation = incarnation;
    }

    /// Writes a stop with the first partitions up to these ends.
    fn stop(&mut self, name: &str, ends: &[u64]) -> &mut Saved {
        let ends: Vec<_> = (0..).map(PartitionId).zip(ends.iter().copied()).collect();
        let ticks = ends.iter().map(|(_, end)| end - 1).sum();
        let offer = Offer {
            node: NODE,
            snapshot: name.into(),
            cluster: CLUSTER,
            index: self.topology.placement.index,
            cut_ms: 1,
            partitions: ends.iter().map(|(partition, _)| *partition).collect(),
            stop: Some(ends),
            of: 2,
        };
        let writer = Some(Writer { node: NODE, incarnation: self.incarnation, generation: 0 });
        self.saved.push(Saved { offer, ticks, is_scheduled: false, writer, absence: None });
        self.saved.last_mut().unwrap()
    }

    fn night(&mut self, name: &str, ends: &[u64]) {
        self.stop(name, ends);
        self.start(Condition::Whole);
    }

    fn deleted_by(&self, incarnation: Incarnation) -> Vec<String> {
        let saved = self.saved.clone();
        let mut stops = Stops::new(CLUSTER, NODE, incarnation, saved, self.rotating_since);
        stops.rotate(&self.topology.placement).map_or_else(Vec::new, |rotation| rotation.old)
    }

    fn deleted(&self) -> Vec<String> {
        self.deleted_by(self.incarnation)
    }
}

#[test]
fn all_stops_but_the_newest_are_deleted() {
    let mut world = World::new();
    world.night("monday", &[5, 5]);
    assert!(world.deleted().is_empty());
    world.night("tuesday", &[9, 5]);
    world.night("wednesday", &[9, 9]);
    assert_eq!(world.deleted(), ["monday", "tuesday"]);
    let joining = Incarnation(world.incarnation.0 + 1);
    assert!(world.deleted_by(joining).is_empty(), "it does not know yet what was lost");
}

#[test]
fn stop_from_before_a_loss_stays() {
    for condition in [Condition::Short, Condition::Damaged] {
        let mut world = World::new();
        world.night("monday", &[5, 5]);
        world.stop("tuesday", &[7, 7]);
        world.start(condition);
        assert!(world.deleted().is_empty());
        world.night("wednesday", &[9, 9]);
        world.night("thursday", &[9, 9]);
        assert_eq!(world.deleted(), ["wednesday"]);
    }
}

#[test]
fn stop_that_is_longer_than_the_newest_stays() {
    let mut world = World::new();
    world.night("monday", &[5, 5]);
    world.night("tuesday", &[9, 4]);
    assert!(world.deleted().is_empty());
}

#[test]
fn partition_that_has_moved_away_must_run_again() {
    let mut world = World::new();
    world.night("monday", &[5, 5]);
    world.stop("tuesday", &[9]);
    assert!(world.deleted().is_empty());
    world.start(Condition::Whole);
    assert_eq!(world.deleted(), ["monday"]);
}

#[test]
fn stops_of_other_nodes_and_clusters_stay() {
    let mut world = World::new();
    world.stop("foreign", &[5, 5]).offer.cluster += 1;
    world.stop("shared", &[5, 5]).writer.as_mut().unwrap().node = NodeId(2);
    world.start(Condition::Whole);
    world.night("tuesday", &[9, 9]);
    assert!(world.deleted().is_empty());
}

#[test]
fn stop_of_an_earlier_release_stays_unless_the_newest_has_all_its_ticks() {
    let mut world = World::new();
    world.night("monday", &[5, 5]);
    world.rotating_since = Some(world.topology.placement.index);
    world.night("tuesday", &[7, 7]);
    assert_eq!(world.deleted(), ["monday"]);
    world.night("moved", &[7]);
    assert_eq!(world.deleted(), ["tuesday"]);
    world.stop("after retention", &[9, 9]).ticks -= 1;
    world.start(Condition::Whole);
    assert_eq!(world.deleted(), ["tuesday", "moved"]);
}
