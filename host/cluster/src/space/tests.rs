//! A cluster whose copies have sizes, and whose disks have capacities. The log, the planner and the
//! owners' controllers are the real ones.

use super::*;
use crate::balance::{self, Guide};
use crate::controllers::Decision;
use crate::controllers::comparison::Outcome;
use crate::controllers::jobs::{self, Planner};
use crate::controllers::replication::{self, Compared, Event, Look, Replication};
use crate::topology::deletions::Deletion;
use crate::topology::{Applied, AssignmentChange, Balancing, ChangeKind, Topology};
use core::time::Duration;
use proptest::prelude::*;
use std::collections::BTreeMap;
use zepto_abi::Incarnation;
use zepto_core::disk_use::high_water;
use zepto_core::selector::Selector;
use zepto_core::time::Nanos;
use zepto_core::version::Version;

const INCARNATION: Incarnation = Incarnation(1);
const AMPLE: u64 = 1 << 40;
const SECOND: u64 = 1_000_000_000;
const A: NodeId = NodeId(1);
const B: NodeId = NodeId(2);
const C: NodeId = NodeId(3);

struct World {
    topology: Topology,
    planner: Planner,
    owners: BTreeMap<NodeId, Replication>,
    bytes: PartitionBytes,
    capacities: BTreeMap<NodeId, u64>,
    /// The bytes that each fill has fetched.
    fetched: BTreeMap<(PartitionId, NodeId), u64>,
    /// All bytes that were fetched.
    moved: u64,
    /// Whether entries are printed, to explain a failure.
    is_traced: bool,
}

impl World {
    /// Members with ample disks, and 64 partitions.
    fn new(members: usize, copies: u8, bytes: impl Fn(usize) -> u64) -> Self {
        let mut world = Self {
            topology: Topology::empty(),
            planner: Planner::default(),
            owners: BTreeMap::new(),
            bytes: (0..64).map(|it| (PartitionId(it as u32), bytes(it))).collect(),
            capacities: BTreeMap::new(),
            fetched: BTreeMap::new(),
            moved: 0,
            is_traced: false,
        };
        world.run(&Command::Bootstrap { cluster: 1, bits: 6, copies });
        world.run(&Command::Upgrade { version: Version::NEWEST });
        world.topology.placement.is_blank = false;
        for _ in 0..members {
            world.join(AMPLE);
            world.settle();
        }
        world
    }

    fn placement(&self) -> &Placement {
        &self.topology.placement
    }

    fn run(&mut self, command: &Command) -> bool {
        if self.is_traced {
            println!("{command:?}");
        }
        let applied = self.topology.apply(self.placement().index + 1, 0, command);
        self.topology.placement.is_blank = false;
        self.topology.check().unwrap();
        matches!(applied, Applied::Changed(_))
    }

    fn join(&mut self, capacity: u64) -> NodeId {
        let node = NodeId(self.placement().ids + 1);
        self.run(&Command::test_join(&format!("n{node}")));
        self.run(&Command::Activate { node, incarnation: INCARNATION });
        self.capacities.insert(node, capacity);
        self.owners.insert(node, Replication::new(node, Duration::ZERO, 64));
        node
    }

    fn kill(&mut self, node: NodeId) {
        assert!(self.run(&Command::DeclareDead { node, incarnation: INCARNATION }));
        self.owners.remove(&node);
    }

    fn disk(&self, node: NodeId) -> DiskUse {
        let held = self.placement().assignments.iter().zip(self.bytes.values());
        let held: u64 = held.filter(|(it, _)| it.holds(node)).map(|(_, bytes)| bytes).sum();
        let partial: u64 = self.fetched.iter().filter(|(it, _)| it.1 == node).map(|it| it.1).sum();
        DiskUse { live: held + partial, dead: 0, capacity: self.capacities[&node] }
    }

    /// Shrinks a disk so that so many percent of it are used.
    fn fill_to(&mut self, node: NodeId, percent: u64) {
        self.capacities.insert(node, self.disk(node).live * 100 / percent);
    }

    fn percent(&self, node: NodeId) -> u64 {
        self.disk(node).live * 100 / self.disk(node).capacity
    }

    fn short_of_copies(&self) -> usize {
        let Placement { assignments, copies, .. } = self.placement();
        assignments.iter().filter(|it| it.in_sync().count() < usize::from(*copies)).count()
    }

    /// Lets a member fetch up to its limit. Returns the copies of `owner` that are complete.
    fn fetch(&mut self, owner: NodeId) -> Vec<AssignmentChange> {
        let mut complete = Vec::new();
        for partition in Vec::from_iter(self.placement().owned_by(owner)) {
            let assignment = self.placement().assignments[partition.0 as usize];
            for node in assignment.filling() {
                let disk = self.disk(node);
                let room = match self.placement().spares_room_for_new_ticks(partition, node) {
                    _ if self.placement().waits_for_disk(partition, node) => continue,
                    true => disk.room_for_copies(),
                    false => disk.capacity.saturating_sub(disk.live),
                };
                let fetched = self.fetched.entry((partition, node)).or_default();
                let more = room.min(self.bytes[&partition] - *fetched);
                *fetched += more;
                self.moved += more;
                if *fetched == self.bytes[&partition] {
                    let what = ChangeKind::Admit(node);
                    complete.push(AssignmentChange { partition, epoch: assignment.epoch, what });
                }
            }
        }
        complete
    }

    fn step_owner(&mut self, node: NodeId) {
        let found = self.fetch(node);
        let placement = self.placement().clone();
        let jobs = self.topology.jobs.clone();
        let switches = balance::switches(&placement, node).into_iter();
        let compared: Compared =
            switches.map(|it| (it.partition, (it.epoch, Outcome::Equal))).collect();
        let guide = Guide { balancing: Balancing::Running, jobs: &jobs, now_ms: 1 };
        let look = Look { found: &found, guide, compared: &compared };
        let mut owner = self.owners.remove(&node).unwrap();
        let mut effect = owner.step(Event::Look(&look), Nanos(0), &placement);
        while let Some(next) = effect {
            effect = match next {
                replication::Effect::Propose(changes) => {
                    let is_taken =
                        self.run(&Command::Change { node, incarnation: INCARNATION, changes });
                    let decision = if is_taken { Decision::Committed } else { Decision::Refused };
                    owner.step(Event::Decided(decision), Nanos(0), self.placement())
                }
                replication::Effect::Freeze(all) => {
                    owner.step(Event::Frozen(&BTreeSet::from_iter(all)), Nanos(0), self.placement())
                }
                replication::Effect::Thaw(_) => None,
            };
        }
        self.owners.insert(node, owner);
        let assignments = &self.topology.placement.assignments;
        self.fetched
            .retain(|(partition, node), _| assignments[partition.0 as usize].is_filling(*node));
    }

    /// Lets members, leader and owners take one step each. Returns whether anything happened.
    fn step(&mut self) -> bool {
        let before = (self.placement().index, self.moved);
        let nodes = Vec::from_iter(self.owners.keys().copied());
        for node in &nodes {
            let me = self.placement().member(*node).unwrap();
            if let Some(report) = self.placement().report_space(me, self.disk(*node)) {
                assert!(self.run(&report));
            }
        }
        let inputs = jobs::Inputs { bytes: &self.bytes, ..jobs::Inputs::of(&self.topology, 1) };
        if let Some(jobs::Effect::Propose(command)) = self.planner.step(&inputs) {
            assert!(self.run(&command), "{command:?}");
        }
        nodes.into_iter().for_each(|node| self.step_owner(node));
        before != (self.placement().index, self.moved)
    }

    /// Steps until the log is at rest. Returns the bytes that have moved.
    #[track_caller]
    fn settle(&mut self) -> u64 {
        let before = self.moved;
        let rests = (0..600).any(|_| !self.step());
        self.is_traced = !rests;
        assert!(rests || (0..8).filter(|_| self.step()).count() == 0, "the moves never end");
        self.moved - before
    }
}

#[test]
fn nearly_empty_disks_cost_no_entry() {
    assert!(!World::new(3, 2, |_| 1_000).placement().counts_bytes());
}

#[test]
fn new_member_relieves_full_ones_with_its_share() {
    let mut world = World::new(3, 2, |_| 1_000);
    [A, B, C].into_iter().for_each(|node| world.fill_to(node, 102));
    assert_eq!(world.settle(), 0, "no member has room");
    let new = world.join(world.capacities[&A]);
    let moved = world.settle();
    assert!(moved <= world.disk(new).live * 5 / 4, "{moved} bytes");
    assert!([A, B, C, new].into_iter().all(|node| (70..=85).contains(&world.percent(node))));
}

#[test]
fn tight_member_gives_only_its_excess_and_takes_its_share_back() {
    let mut world = World::new(3, 2, |it| 100 + 50 * it as u64);
    let share = world.placement().copies_of(B);
    world.fill_to(B, 100);
    let excess = world.disk(B).excess();
    let moved = world.settle();
    assert!((excess..excess * 5 / 4).contains(&moved), "{moved} for {excess} bytes");
    assert!(!world.placement().is_tight(B) && world.percent(B) <= 85);
    world.capacities.insert(B, AMPLE);
    world.settle();
    assert!(world.placement().copies_of(B).abs_diff(share) <= 1);
}

#[test]
fn member_with_a_small_disk_gets_what_fits_and_is_ready() {
    let mut world = World::new(2, 2, |_| 1_000);
    world.fill_to(A, 50);
    let small = world.join(10_000);
    assert_eq!(world.settle(), 8_000);
    let guide = Guide { balancing: Balancing::Running, jobs: &world.topology.jobs, now_ms: 1 };
    assert_eq!(balance::awaited(world.placement(), small, &guide), 0);
    assert!(world.topology.jobs.iter().all(|job| job.failed.is_empty()));
}

#[test]
fn loss_that_was_announced_leaves_room_for_new_ticks() {
    let mut world = World::new(3, 2, |_| 1_000);
    [A, B, C].into_iter().for_each(|node| world.fill_to(node, 50));
    world.settle();
    assert_eq!(world.placement().shortfall(), None);
    [A, B, C].into_iter().for_each(|node| world.fill_to(node, 80));
    world.settle();
    let lacking = world.placement().shortfall().unwrap().bytes;
    assert!((36_000..41_000).contains(&lacking), "{lacking} bytes");
    world.kill(C);
    world.settle();
    assert!(world.percent(A) <= 90 && world.percent(B) <= 90 && world.short_of_copies() > 0);
    assert_eq!(world.placement().waiting_for_disk().count(), 2);
    world.join(world.capacities[&A]);
    world.settle();
    assert_eq!(world.short_of_copies(), 0);
}

#[test]
fn copy_that_fits_nowhere_does_not_travel_forever() {
    let mut world = World::new(4, 2, |it| if it == 0 { 100_000 } else { 100 });
    let holders = Vec::from_iter(world.placement().assignments[0].in_sync());
    let others = Vec::from_iter((1..=4).map(NodeId).filter(|it| !holders.contains(it)));
    world.capacities.extend(others.iter().map(|node| (*node, 50_000)));
    world.kill(holders[1]);
    world.settle();
    assert!(world.short_of_copies() >= 1);
    for node in others {
        let mut world = world.copy();
        world.capacities.insert(node, AMPLE);
        world.restart_controllers();
        world.settle();
        assert_eq!(world.short_of_copies(), 0);
    }
}

#[test]
fn ticks_wait_only_while_room_is_being_made() {
    let mut world = World::new(3, 2, |_| 1_000);
    let full = DiskUse { live: 100, dead: 0, capacity: 100 };
    let waits = |world: &World, disk, seconds: u64| {
        let placement = world.placement();
        let situation =
            Situation { placement, balancing: Balancing::Running, me: A, disk, is_full: true };
        let mut patience = Patience::default();
        [0, seconds].map(|at| patience.step(Nanos(at * SECOND), &situation))
    };
    assert_eq!(waits(&world, full, 11), [true, false], "nothing has begun to move");
    [B, C].into_iter().for_each(|node| world.fill_to(node, 95));
    world.settle();
    world.capacities.insert(A, 1);
    [B, C].into_iter().for_each(|node| world.fill_to(node, 95));
    world.settle();
    assert_eq!(waits(&world, full, 0), [false, false], "no member has room");
    assert_eq!(waits(&world, DiskUse { live: 80, dead: 20, capacity: 100 }, 1), [true, true]);
}

#[test]
fn ticks_wait_until_a_deletion_is_counted() {
    let mut world = World::new(1, 1, |_| 1_000);
    let mut patience = Patience::default();
    let mut waits = |world: &World, seconds: u64| {
        let placement = world.placement();
        let disk = DiskUse { live: 100, dead: 0, capacity: 100 };
        let situation =
            Situation { placement, balancing: Balancing::Running, me: A, disk, is_full: true };
        patience.step(Nanos(seconds * SECOND), &situation)
    };
    assert!(!waits(&world, 0));
    let selector = Selector::new(0, None, 0..=9);
    let cut = vec![(PartitionId(0), 5)];
    let deletion = Deletion { selector, cut, seen: world.placement().index, ticks: 1 };
    assert!(world.run(&Command::Delete(Box::new(deletion))));
    assert_eq!([60, 64, 66].map(|seconds| waits(&world, seconds)), [true, true, false]);
}

#[test]
fn ticks_do_not_wait_for_a_copy_that_the_full_node_itself_gets() {
    for (to, waits) in [(A, false), (C, true)] {
        let mut world = World::new(3, 2, |_| 1_000);
        let mut all = (0..).map(PartitionId).zip(&world.placement().assignments);
        let (partition, it) = all.find(|(_, it)| !it.holds(to)).unwrap();
        let node = it.owner().unwrap();
        let changes =
            vec![AssignmentChange { partition, epoch: it.epoch, what: ChangeKind::Move(to) }];
        assert!(world.run(&Command::Change { node, incarnation: INCARNATION, changes }));
        let placement = world.placement();
        let disk = DiskUse { live: 100, dead: 0, capacity: 100 };
        let situation =
            Situation { placement, balancing: Balancing::Running, me: A, disk, is_full: true };
        let mut patience = Patience::default();
        let steps = [0, 11].map(|at| patience.step(Nanos(at * SECOND), &situation));
        assert_eq!(steps, [true, waits], "a copy for {to}");
    }
}

#[derive(Clone, Debug)]
enum Mishap {
    Join { percent: u64 },
    Resize { member: usize, percent: u64 },
    Leave { member: usize, is_drain: bool },
    Kill { member: usize },
    Grow { partition: u32, bytes: u64 },
    Crash,
}

fn mishap() -> impl Strategy<Value = Mishap> {
    prop_oneof![
        (10..200u64).prop_map(|percent| Mishap::Join { percent }),
        (0..8usize, 0..200u64).prop_map(|(member, percent)| Mishap::Resize { member, percent }),
        (0..8usize, any::<bool>())
            .prop_map(|(member, is_drain)| Mishap::Leave { member, is_drain }),
        (0..8usize).prop_map(|member| Mishap::Kill { member }),
        (0..64u32, 0..30_000u64).prop_map(|(partition, bytes)| Mishap::Grow { partition, bytes }),
        Just(Mishap::Crash),
    ]
}

impl World {
    fn copy(&self) -> Self {
        Self {
            topology: self.topology.clone(),
            planner: Planner::default(),
            owners: BTreeMap::new(),
            bytes: self.bytes.clone(),
            capacities: self.capacities.clone(),
            fetched: self.fetched.clone(),
            moved: self.moved,
            is_traced: false,
        }
    }

    /// Forgets all that is not in the log.
    fn restart_controllers(&mut self) {
        let running = self.placement().members.iter().filter(|it| it.takes_part());
        self.owners =
            running.map(|it| (it.id, Replication::new(it.id, Duration::ZERO, 64))).collect();
        self.planner = Planner::default();
    }

    fn suffer(&mut self, mishap: &Mishap, share: u64) {
        let active = Vec::from_iter(self.placement().members.iter().filter(|it| it.is_active()));
        let can_spare = active.len() > usize::from(self.placement().copies);
        let pick = |member: usize| active[member % active.len()].id;
        match *mishap {
            Mishap::Join { percent } => {
                self.join(share * percent / 100);
            }
            Mishap::Resize { member, percent } => {
                self.capacities.insert(pick(member), share * percent / 100);
            }
            Mishap::Leave { member, is_drain } if can_spare => {
                let node = pick(member);
                self.run(&Command::Leave { node, incarnation: INCARNATION });
                self.run(&Command::KeepDrain { node, incarnation: INCARNATION, lasts: is_drain });
            }
            Mishap::Kill { member }
                if can_spare && self.short_of_copies() == 0 && self.placement().copies > 1 =>
            {
                self.kill(pick(member));
            }
            Mishap::Grow { partition, bytes } => {
                *self.bytes.entry(PartitionId(partition)).or_default() += bytes
            }
            Mishap::Crash => self.restart_controllers(),
            Mishap::Leave { .. } | Mishap::Kill { .. } => {}
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    /// Whatever happens, moves end. With room for all ticks, every partition then has its copies,
    /// and every member takes new ticks.
    #[test]
    fn moves_come_to_rest(
        members in 3..6usize,
        copies in 1..4u8,
        sizes in prop::collection::vec(prop_oneof![9 => 0..2_000u64, 1 => 0..20_000u64], 64),
        mishaps in prop::collection::vec((mishap(), 0..6usize), 1..10),
    ) {
        let mut world = World::new(members, copies, |it| sizes[it]);
        let share = sizes.iter().sum::<u64>() * u64::from(copies) / members as u64 * 5 / 4;
        world.capacities.values_mut().for_each(|capacity| *capacity = share);
        for (mishap, steps) in &mishaps {
            world.suffer(mishap, share);
            for _ in 0..*steps {
                world.step();
            }
        }
        world.settle();
        let all: u64 = world.bytes.values().sum();
        let large = Vec::from_iter((0..copies).map(|_| world.join(2 * all)));
        world.settle();
        prop_assert_eq!(world.short_of_copies(), 0);
        for member in world.placement().members.iter().filter(|it| it.takes_part()) {
            let disk = world.disk(member.id);
            if !member.is_active() || disk.capacity == 0 {
                prop_assert_eq!(world.placement().copies_of(member.id), 0, "{:?}", member);
            } else if large.contains(&member.id) {
                prop_assert!(disk.live <= high_water(disk.capacity));
            } else {
                prop_assert!(disk.room_for_copies() > 0, "{:?}: {:?}", member, disk);
            }
        }
    }
}
