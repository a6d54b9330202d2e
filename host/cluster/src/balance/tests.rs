//! Tests of the plans of owners and of the leader.

mod strategy;

use super::*;
use crate::breakdown::{Broken, Reaction, reaction};
use crate::controllers::jobs::{Effect, Inputs, Planner};
use crate::departure::{Departure, departure, has_only_copy};
use crate::topology::{Applied, Command, Member, Topology};
use proptest::prelude::*;
use zepto_abi::Incarnation;
use zepto_core::version::Version;

fn departure_of(log: &Log, node: NodeId) -> Departure {
    departure(&log.0.placement, node, |_| false)
}

/// A log in which every backfill succeeds at once and every switch is clean.
struct Log(Topology, Planner);

impl Log {
    /// A cluster in which the leader plans.
    fn new(bits: u8, copies: u8) -> Self {
        let mut log = Self(Topology::empty(), Planner::default());
        log.run(&Command::Bootstrap { cluster: 1, bits, copies });
        log.run(&Command::Upgrade { version: Version::NEWEST });
        log
    }

    fn guide(&self) -> Guide<'_> {
        Guide { balancing: self.0.balancing, jobs: &self.0.jobs, now_ms: 1 }
    }

    /// Lets the leader decide until it has nothing more to do.
    fn plan(&mut self) {
        loop {
            match self.1.step(&Inputs::of(&self.0, 1)) {
                Some(Effect::Propose(command)) => assert!(self.run(&command), "{command:?}"),
                Some(Effect::Ask(_)) => panic!("there is no strategy"),
                None => return,
            }
        }
    }

    fn set(&mut self, balancing: Balancing) {
        self.run(&Command::Balance { balancing });
    }

    fn run(&mut self, command: &Command) -> bool {
        let index = self.0.placement.index + 1;
        let applied = self.0.apply(index, 0, command);
        self.0.check().unwrap();
        matches!(applied, Applied::Changed(_))
    }

    fn join(&mut self, name: &str, incarnation: u64) -> NodeId {
        self.join_in("", name, incarnation)
    }

    fn join_in(&mut self, zone: &str, name: &str, incarnation: u64) -> NodeId {
        let incarnation = Incarnation(incarnation);
        self.run(&Command::Join {
            name: name.into(),
            incarnation,
            address: "h:1".into(),
            shards: 1,
            weight: 100,
            zone: zone.into(),
        });
        let node = self.0.placement.member_named(name).unwrap().id;
        self.run(&Command::Activate { node, incarnation });
        node
    }

    /// Carries out all plans until nothing is left to do. Returns the number of rounds.
    fn balance(&mut self) -> usize {
        for round in 0..200 {
            self.plan();
            let is_balanced = is_balanced(&self.0.placement);
            let is_over = !self.carry_out();
            assert!(is_balanced == is_over || self.0.balancing == Balancing::Paused);
            if is_over {
                return round;
            }
        }
        panic!("the moves never end");
    }

    /// Lets every owner take its next step. Returns whether there was any.
    fn carry_out(&mut self) -> bool {
        let mut steps: Vec<(NodeId, Vec<AssignmentChange>)> = Vec::new();
        for member in self.0.placement.members.clone() {
            let placement = &self.0.placement;
            let mut changes = planned(placement, member.id, &self.guide());
            let is_mine = |change: &AssignmentChange| {
                owner_of(placement, change.partition) == Some(member.id)
            };
            changes.extend(begun(placement).filter(is_mine));
            steps.extend((!changes.is_empty()).then_some((member.id, changes)));
        }
        let has_steps = !steps.is_empty();
        for (node, changes) in steps {
            let incarnation = self.0.placement.member(node).unwrap().incarnation;
            self.run(&Command::Change { node, incarnation, changes });
        }
        has_steps
    }

    fn held(&self, node: NodeId) -> (usize, usize) {
        let assignments = &self.0.placement.assignments;
        let owned = assignments.iter().filter(|a| a.owner() == Some(node));
        (owned.count(), assignments.iter().filter(|a| a.holds(node)).count())
    }
}

/// Six members in three zones.
const ZONES: [(&str, &str); 6] =
    [("x", "a"), ("y", "b"), ("z", "c"), ("x", "d"), ("y", "e"), ("z", "f")];

/// Partitions whose copies are all in one zone.
fn in_one_zone(log: &Log) -> usize {
    let placement = &log.0.placement;
    let zone = |node| &placement.member(node).unwrap().zone;
    let is_one = |a: &&Assignment| a.replicas().all(|node| zone(node) == zone(a.copies[0]));
    placement.assignments.iter().filter(is_one).count()
}

#[test]
fn copies_are_in_different_zones() {
    let mut log = Log::new(8, 2);
    for (zone, name) in ZONES {
        log.join_in(zone, name, 1);
    }
    log.balance();
    assert_eq!(in_one_zone(&log), 0);
}

/// As in an upgrade to a release that finds the zones by itself. Without zones, every fifth
/// partition would be in one of them. A few stay, since zones alone move no copy.
#[test]
fn copies_follow_zones_that_are_found_later() {
    let mut log = Log::new(8, 2);
    let nodes = ZONES.map(|(_, name)| log.join(name, 1));
    log.balance();
    for ((zone, name), node) in ZONES.into_iter().zip(nodes) {
        log.run(&Command::Leave { node, incarnation: Incarnation(1) });
        log.balance();
        log.run(&Command::DeclareDead { node, incarnation: Incarnation(1) });
        log.join_in(zone, name, 2);
        log.balance();
    }
    assert!(in_one_zone(&log) <= 5, "{} of 256", in_one_zone(&log));
}

#[test]
fn new_cluster_gets_equal_shares() {
    let mut log = Log::new(8, 2);
    let nodes: Vec<NodeId> = ["a", "b", "c"].map(|name| log.join(name, 1)).into();
    log.balance();
    for node in nodes {
        let (owns, holds) = log.held(node);
        assert!((85..=86).contains(&owns) && (170..=171).contains(&holds), "{owns} {holds}");
    }
    assert!(log.0.placement.assignments.iter().all(|a| a.in_sync().count() == 2));
}

#[test]
fn paused_balancing_lets_only_leaving_members_go() {
    let mut log = Log::new(8, 2);
    let nodes: Vec<NodeId> = ["a", "b", "c"].map(|name| log.join(name, 1)).into();
    log.balance();
    log.set(Balancing::Paused);
    let d = log.join("d", 1);
    log.run(&Command::Pin { partition: PartitionId(0), node: d });
    log.balance();
    assert_eq!((log.held(d), awaited(&log.0.placement, d, &log.guide())), ((0, 0), 0));
    let before = log.held(nodes[1]);
    log.run(&Command::Leave { node: nodes[0], incarnation: Incarnation(1) });
    log.balance();
    assert_eq!(log.held(nodes[0]), (0, 0), "an orderly stop does not wait");
    assert!(log.0.placement.assignments.iter().all(|a| a.in_sync().count() == 2));
    assert!(log.held(nodes[1]) >= before);
    log.set(Balancing::Running);
    log.balance();
    assert!(
        (85..=86).contains(&log.held(d).0) && log.0.placement.assignments[0].owner() == Some(d)
    );
}

#[test]
fn returning_member_regains_its_share() {
    let mut log = Log::new(8, 2);
    let nodes: Vec<NodeId> = ["a", "b", "c"].map(|name| log.join(name, 1)).into();
    log.balance();
    log.run(&Command::DeclareDead { node: nodes[1], incarnation: Incarnation(1) });
    assert_eq!(log.held(nodes[1]), (0, 0));
    assert_eq!(log.0.placement.offline().count(), 0, "replicas took over in that entry");
    log.balance();
    log.join("b", 2);
    log.balance();
    for node in nodes {
        let (owns, holds) = log.held(node);
        assert!((85..=86).contains(&owns) && (170..=171).contains(&holds), "{owns} {holds}");
    }
}

#[test]
fn leaving_member_prefers_existing_copies() {
    let mut log = Log::new(6, 2);
    let nodes: Vec<NodeId> = ["a", "b", "c"].map(|name| log.join(name, 1)).into();
    log.balance();
    log.run(&Command::Leave { node: nodes[0], incarnation: Incarnation(1) });
    let planned = planned(&log.0.placement, nodes[0], &log.guide());
    assert_eq!(planned.len(), log.held(nodes[0]).0, "all that it owns");
    for change in planned {
        let ChangeKind::Move(to) = change.what else { panic!("{change:?}") };
        assert!(log.0.placement.assignments[change.partition.0 as usize].holds(to), "{change:?}");
    }
}

#[test]
fn rolling_restart_loses_no_copy() {
    let mut log = Log::new(6, 2);
    let names = ["a", "b", "c"];
    let nodes: Vec<NodeId> = names.map(|name| log.join(name, 1)).into();
    log.balance();
    for (name, node) in names.into_iter().zip(nodes) {
        log.run(&Command::Leave { node, incarnation: Incarnation(1) });
        assert!(matches!(departure_of(&log, node), Departure::Holds(held) if !held.is_empty()));
        log.balance();
        assert_eq!(departure_of(&log, node), Departure::Free);
        log.run(&Command::DeclareDead { node, incarnation: Incarnation(1) });
        assert_eq!(log.0.placement.offline().count(), 0, "other members have every partition");
        log.join(name, 2);
        assert!(awaited(&log.0.placement, node, &log.guide()) > 0, "it has no share yet");
        log.balance();
        assert_eq!(awaited(&log.0.placement, node, &log.guide()), 0);
    }
}

#[test]
fn member_awaits_its_copies_while_others_move() {
    let mut log = Log::new(6, 2);
    let [a, b] = ["a", "b"].map(|name| log.join(name, 1));
    log.balance();
    // With these pins, a new member gets nothing but copies.
    for partition in (0..64).map(PartitionId) {
        let node = owner_of(&log.0.placement, partition).unwrap();
        log.run(&Command::Pin { partition, node });
    }
    let c = log.join("c", 1);
    let mut placement = log.0.placement.clone();
    let first = &mut placement.assignments[0];
    first.target = if first.owner() == Some(a) { b } else { a };
    assert!(wave(&placement, Scope::All).is_empty(), "the copies come after this move");
    assert!(awaited(&placement, c, &log.guide()) > 0);
}

#[test]
fn last_members_stop_without_waiting() {
    let mut log = Log::new(4, 2);
    let nodes: Vec<NodeId> = ["a", "b"].map(|name| log.join(name, 1)).into();
    log.balance();
    log.run(&Command::Leave { node: nodes[0], incarnation: Incarnation(1) });
    assert!(matches!(departure_of(&log, nodes[0]), Departure::Holds(_)));
    log.run(&Command::Leave { node: nodes[1], incarnation: Incarnation(1) });
    assert!(matches!(departure_of(&log, nodes[0]), Departure::Last(_)));
    assert!(matches!(departure_of(&log, nodes[1]), Departure::Last(_)));
}

#[test]
fn replica_stays_while_owner_is_silent() {
    let mut log = Log::new(4, 2);
    let nodes: Vec<NodeId> = ["a", "b", "c"].map(|name| log.join(name, 1)).into();
    log.balance();
    let placement = &log.0.placement;
    let of_c = placement.assignments.iter().filter(|a| a.owner() == Some(nodes[2]));
    let replicas = of_c.filter(|a| a.holds(nodes[0])).count();
    assert!(replicas > 0);
    let held = departure(placement, nodes[0], |owner| owner == nodes[2]);
    let owned = log.held(nodes[0]).0;
    assert!(matches!(held, Departure::Holds(held) if held.len() == owned + replicas));
}

#[test]
fn only_copy_is_known() {
    let mut log = Log::new(4, 2);
    let nodes: Vec<NodeId> = ["a", "b"].map(|name| log.join(name, 1)).into();
    log.balance();
    let is_only = |log: &Log, hears| has_only_copy(&log.0.placement, nodes[0], |_| hears);
    assert!(!is_only(&log, true));
    assert!(is_only(&log, false), "the other node may be dead");
    log.run(&Command::DeclareDead { node: nodes[1], incarnation: Incarnation(1) });
    assert!(is_only(&log, true));
}

#[test]
fn broken_node_ends_unless_ticks_would_be_lost() {
    use Reaction::{End, GoOn, HandOver};
    let mut log = Log::new(4, 2);
    let nodes: Vec<NodeId> = ["a", "b"].map(|name| log.join(name, 1)).into();
    log.balance();
    let parts = [
        Broken::Log { has_ticks: true },
        Broken::Log { has_ticks: false },
        Broken::Directory,
        Broken::Shard { is_heard: &|_| true },
        Broken::Shard { is_heard: &|_| false },
    ];
    let reactions = |log: &Log| parts.map(|part| reaction(part, &log.0.placement, nodes[0]));
    assert_eq!(reactions(&log), [End, End, HandOver, End, GoOn]);
    log.run(&Command::DeclareDead { node: nodes[1], incarnation: Incarnation(1) });
    assert_eq!(reactions(&log), [GoOn, End, GoOn, GoOn, GoOn]);
}

#[test]
fn leaving_member_loses_no_copy() {
    let mut log = Log::new(6, 2);
    let nodes: Vec<NodeId> = ["a", "b", "c"].map(|name| log.join(name, 1)).into();
    log.balance();
    log.run(&Command::Leave { node: nodes[0], incarnation: Incarnation(1) });
    log.balance();
    assert_eq!(log.held(nodes[0]), (0, 0));
    assert!(log.0.placement.assignments.iter().all(|a| a.in_sync().count() == 2));
}

#[test]
fn leaving_member_never_waits_for_ever() {
    for (nodes, copies, leaving) in (3..8).flat_map(|n| (1..4).map(move |c| (n, c, n / 2))) {
        if copies >= nodes {
            continue;
        }
        let mut log = Log::new(7, copies as u8);
        let ids: Vec<NodeId> = (0..nodes).map(|i| log.join(&format!("n{i}"), 1)).collect();
        log.balance();
        log.run(&Command::Leave { node: ids[leaving], incarnation: Incarnation(1) });
        log.balance();
        assert_eq!(log.held(ids[leaving]), (0, 0), "{nodes} nodes, {copies} copies");
    }
}

/// Also if the other members have different weights and zones.
#[test]
fn leaving_member_gives_everything_away() {
    let mut log = Log::new(6, 2);
    let nodes: Vec<NodeId> = ["a", "b", "c"].map(|name| log.join(name, 1)).into();
    log.run(&Command::Weight { node: nodes[1], weight: 200 });
    for (node, zone) in nodes.iter().zip(["x", "x", "y"]) {
        log.run(&Command::Zone { node: *node, zone: zone.into() });
    }
    log.balance();
    log.run(&Command::Leave { node: nodes[2], incarnation: Incarnation(1) });
    log.balance();
    assert_eq!(log.held(nodes[2]), (0, 0));
    assert!(log.0.placement.assignments.iter().all(|a| a.in_sync().count() == 2));
}

#[test]
fn planned_changes_are_never_refused() {
    let mut log = Log::new(4, 2);
    let nodes: Vec<NodeId> = ["a", "b", "c", "d"].map(|name| log.join(name, 1)).into();
    log.balance();
    let owned = log.0.placement.assignments.iter().position(|a| a.owner() == Some(nodes[0]));
    let partition = PartitionId(owned.unwrap() as u32);
    let assignment = log.0.placement.assignments[owned.unwrap()];
    let mut others = nodes.iter().filter(|node| !assignment.holds(**node));
    let filled = *others.next().unwrap();
    let pinned = *others.next().unwrap();
    let fill = change(&log.0.placement, partition, ChangeKind::Fill(filled));
    let node = nodes[0];
    let incarnation = Incarnation(1);
    assert!(log.run(&Command::Change { node, incarnation, changes: vec![fill] }));
    log.run(&Command::Pin { partition, node: pinned });
    let planned = planned(&log.0.placement, nodes[0], &log.guide());
    assert!(planned.iter().all(|change| change.partition != partition), "{planned:?}");
    log.balance();
    assert_eq!(log.0.placement.assignments[owned.unwrap()].owner(), Some(pinned));
}

/// While the member is dead, another one owns the partition.
#[test]
fn pin_survives_death_of_member() {
    let mut log = Log::new(4, 2);
    let nodes: Vec<NodeId> = ["a", "b", "c"].map(|name| log.join(name, 1)).into();
    log.balance();
    for partition in 0..8 {
        log.run(&Command::Pin { partition: PartitionId(partition), node: nodes[2] });
    }
    log.balance();
    let owner = |log: &Log, p: usize| log.0.placement.assignments[p].owner().unwrap();
    assert!((0..8).all(|p| owner(&log, p) == nodes[2]));
    log.run(&Command::DeclareDead { node: nodes[2], incarnation: Incarnation(1) });
    assert!((0..8).all(|p| owner(&log, p) != nodes[2]), "in the same entry");
    log.balance();
    log.join("c", 2);
    log.balance();
    assert!((0..8).all(|p| owner(&log, p) == nodes[2]), "and it is followed again");
}

proptest! {
    /// Members join, leave, die and return in any order. Every partition has an owner as long
    /// as there is a member, and in the end the shares are equal.
    #[test]
    fn any_history_ends_with_equal_shares(
        copies in 1u8..4,
        steps in proptest::collection::vec((0u8..4, 0usize..5), 0..24),
    ) {
        let names = ["a", "b", "c", "d", "e"];
        let mut log = Log::new(5, copies);
        let mut incarnations = [1u64; 5];
        log.join("a", 1);
        log.balance();
        for (kind, which) in steps {
            let member = log.0.placement.member_named(names[which]).cloned();
            match (kind, member) {
                (0, _) => {
                    incarnations[which] += 1;
                    log.join(names[which], incarnations[which]);
                }
                (1, Some(m)) => {
                    log.run(&Command::Leave { node: m.id, incarnation: m.incarnation });
                }
                (2, Some(m)) => {
                    log.run(&Command::DeclareDead { node: m.id, incarnation: m.incarnation });
                }
                _ => {
                    log.balance();
                }
            }
        }
        log.balance();
        let placement = &log.0.placement;
        let active: Vec<_> =
            placement.members.iter().filter(|m| m.state == MemberState::Active).collect();
        let offline = placement.offline().count();
        let online = placement.assignments.len() - offline;
        for member in &active {
            let (owns, _) = log.held(member.id);
            let share = online / active.len();
            prop_assert!(owns == share || owns == share + 1, "{owns} of {online}");
        }
        for assignment in &placement.assignments {
            let there = assignment.owner().and_then(|o| placement.member(o));
            if there.is_some_and(Member::takes_part) && active.len() >= usize::from(copies) {
                prop_assert_eq!(assignment.in_sync().count(), usize::from(copies));
            }
        }
    }
}
