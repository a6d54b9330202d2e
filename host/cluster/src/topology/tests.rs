//! Tests of each command, and of random commands, which must never break a rule.

use super::*;
use crate::replay::EarlierVersions;
use crate::topology::{AssignmentChange, ChangeKind, FeedPosition};
use proptest::prelude::*;
use zepto_abi::ProducerId;

struct Log {
    topology: Topology,
}

impl Log {
    fn new(bits: u8, copies: u8) -> Self {
        let mut log = Self { topology: Topology::empty() };
        log.ok(&Command::Bootstrap { cluster: 7, bits, copies });
        log
    }

    fn run(&mut self, command: &Command) -> Applied {
        let applied = self.topology.apply(self.topology.placement.index + 1, 1, command);
        self.topology.check().unwrap();
        applied
    }

    fn ok(&mut self, command: &Command) -> Vec<Event> {
        match self.run(command) {
            Applied::Changed(events) => events,
            Applied::Refused(refused) => panic!("{command:?}: {refused}"),
        }
    }

    fn refused(&mut self, command: &Command) -> Refused {
        match self.run(command) {
            Applied::Refused(refused) => refused,
            Applied::Changed(events) => panic!("{command:?} did {events:?}"),
        }
    }

    fn active(&mut self, name: &str, incarnation: u64) -> NodeId {
        self.ok(&join(name, incarnation));
        let node = self.topology.placement.member_named(name).unwrap().id;
        self.ok(&Command::Activate { node, incarnation: Incarnation(incarnation) });
        node
    }

    fn epoch(&self, partition: u32) -> Epoch {
        self.topology.placement.assignments[partition as usize].epoch
    }
}

fn join(name: &str, incarnation: u64) -> Command {
    Command::Join {
        name: name.into(),
        incarnation: Incarnation(incarnation),
        address: "127.0.0.1:9000".into(),
        shards: 1,
        weight: 100,
        zone: String::new(),
    }
}

/// Members that become active later own nothing yet.
#[test]
fn first_member_owns_everything() {
    let mut log = Log::new(6, 1);
    let a = log.active("a", 1);
    let b = log.active("b", 1);
    assert_eq!(log.topology.placement.owned_by(a).count(), 64);
    assert_eq!(log.topology.placement.owned_by(b).count(), 0);
}

/// Without a declared number there is one copy, and there are two from the second member on. The
/// number never falls by itself.
#[test]
fn second_member_brings_second_copy() {
    let mut log = Log { topology: Topology::empty() };
    log.ok(&Command::CreateCluster { cluster: 7, bits: 6, copies: 0 });
    assert_eq!(log.topology.version, Version::COPIES);
    let a = log.active("a", 1);
    assert_eq!(log.topology.placement.copies, 1);
    log.ok(&join("b", 1));
    let b = log.topology.placement.member_named("b").unwrap().id;
    let events = log.ok(&Command::Activate { node: b, incarnation: Incarnation(1) });
    assert!(events.contains(&Event::Copies(2)), "{events:?}");
    assert!(log.topology.placement.assignments.iter().all(|one| one.is_filling(b)));
    log.ok(&Command::DeclareDead { node: b, incarnation: Incarnation(1) });
    assert_eq!(log.topology.placement.copies, 2);
    log.ok(&Command::Copies { copies: 1 });
    log.active("c", 1);
    assert_eq!(log.topology.placement.copies, 1, "an operator has declared it");
    assert_eq!(log.topology.placement.owned_by(a).count(), 64);
}

#[test]
fn declared_copies_hold_from_the_start() {
    for copies in [1, 3] {
        let mut log = Log { topology: Topology::empty() };
        log.ok(&Command::CreateCluster { cluster: 7, bits: 6, copies });
        for name in ["a", "b"] {
            log.active(name, 1);
        }
        assert_eq!(log.topology.placement.copies, copies);
    }
}

#[test]
fn fewer_copies_leave_an_in_sync_owner() {
    let mut log = Log::new(4, 1);
    let nodes = ["a", "b", "c"].map(|name| log.active(name, 1));
    let refused = log.refused(&Command::Copies { copies: 4 });
    assert!(refused.to_string().contains("4 copies need 4 active nodes"), "{refused}");
    log.ok(&Command::Copies { copies: 3 });
    for partition in 0..8 {
        for node in &nodes[1..] {
            log.ok(&change(&log, nodes[0], partition, ChangeKind::Admit(*node)));
        }
    }
    log.ok(&Command::Copies { copies: 2 });
    let all = log.topology.placement.assignments.clone();
    assert!(all.iter().all(|one| one.count() == 2 && one.owner() == Some(nodes[0])));
    assert!(all[..8].iter().all(|one| one.in_sync().count() == 2), "complete copies stay");
    log.ok(&Command::Copies { copies: 1 });
    let all = &log.topology.placement.assignments;
    assert!(all.iter().all(|one| one.count() == 1 && one.owner() == Some(nodes[0])));
}

#[test]
fn bootstrap_comes_first_and_once() {
    let mut topology = Topology::empty();
    let refused = topology.apply(1, 0, &join("a", 1));
    assert_eq!(refused, Applied::Refused(Refused::NotBootstrapped));
    let mut log = Log::new(6, 1);
    let again = Command::Bootstrap { cluster: 8, bits: 6, copies: 1 };
    assert_eq!(log.refused(&again), Refused::Bootstrapped);
}

fn change(log: &Log, node: NodeId, partition: u32, what: ChangeKind) -> Command {
    let change =
        AssignmentChange { partition: PartitionId(partition), epoch: log.epoch(partition), what };
    let incarnation = log.topology.placement.member(node).unwrap().incarnation;
    Command::Change { node, incarnation, changes: vec![change] }
}

fn held(log: &Log, partition: u32) -> Vec<u32> {
    let assignment = log.topology.placement.assignments[partition as usize];
    assignment.in_sync().map(|node| node.0).collect()
}

#[test]
fn change_needs_owner_and_current_epoch() {
    let mut log = Log::new(6, 1);
    let a = log.active("a", 1);
    let b = log.active("b", 1);
    let fill = change(&log, a, 5, ChangeKind::Move(b));
    log.ok(&fill);
    assert!(log.epoch(4) < log.epoch(5), "an unaffected partition keeps its epoch");
    assert!(matches!(log.refused(&fill), Refused::Changed { .. }));
    let early = change(&log, a, 5, ChangeKind::Switch(b));
    assert!(matches!(log.refused(&early), Refused::Changed { .. }), "b is not in sync yet");
    log.ok(&change(&log, a, 5, ChangeKind::Admit(b)));
    assert_eq!(held(&log, 5), [a.0, b.0], "the old copy stays until the new owner has taken over");
    let moved = log.ok(&change(&log, a, 5, ChangeKind::Switch(b)));
    assert!(moved.contains(&Event::Moved { partitions: 1, from: a, to: b }), "{moved:?}");
    assert_eq!(held(&log, 5), [b.0]);
    let not_mine = change(&log, a, 5, ChangeKind::Renew);
    assert!(matches!(log.refused(&not_mine), Refused::Changed { .. }));
    let stranger = change(&log, a, 4, ChangeKind::Fill(NodeId(9)));
    assert!(matches!(log.refused(&stranger), Refused::Changed { .. }));
}

#[test]
fn outdated_changes_are_skipped() {
    let mut log = Log::new(6, 2);
    let a = log.active("a", 1);
    let b = log.active("b", 1);
    let good = log.epoch(1);
    let bad = Epoch(log.epoch(2).0 + 7);
    let admit = |partition, epoch| AssignmentChange {
        partition: PartitionId(partition),
        epoch,
        what: ChangeKind::Admit(b),
    };
    let changes = vec![admit(1, good), admit(2, bad), admit(99, good)];
    let incarnation = Incarnation(1);
    let events = log.ok(&Command::Change { node: a, incarnation, changes });
    assert_eq!(events, [Event::Filled { node: b, partitions: 1 }]);
    assert_eq!((held(&log, 1), held(&log, 2)), (vec![1, 2], vec![1]));
}

/// The owner gets its partitions back, but they are empty.
#[test]
fn restarted_owner_reports_data_loss() {
    let mut log = Log::new(6, 1);
    let a = log.active("a", 1);
    let before = log.epoch(0);
    log.ok(&Command::DeclareDead { node: a, incarnation: Incarnation(1) });
    assert!(matches!(log.refused(&join("a", 1)), Refused::Outdated { .. }));
    log.ok(&join("a", 2));
    let events = log.ok(&Command::Activate { node: a, incarnation: Incarnation(2) });
    assert!(events.contains(&Event::DataLost { node: a, partitions: 64 }));
    assert!(log.epoch(0) > before);
}

#[test]
fn dead_is_final_for_an_incarnation() {
    let mut log = Log::new(6, 1);
    let node = log.active("a", 1);
    let incarnation = Incarnation(1);
    log.ok(&Command::DeclareDead { node, incarnation });
    for command in [
        Command::Activate { node, incarnation },
        Command::Leave { node, incarnation },
        Command::DeclareDead { node, incarnation },
        Command::Change { node, incarnation, changes: vec![] },
    ] {
        assert!(matches!(log.refused(&command), Refused::Outdated { .. }));
    }
}

/// Only since version 3: until then, all members must come to the same topology.
#[test]
fn no_partition_moves_to_leaving_member() {
    for (version, stays) in [(2, true), (3, false)] {
        let mut log = Log::new(4, 2);
        log.ok(&Command::Upgrade { version: Version(version) });
        let a = log.active("a", 1);
        let b = log.active("b", 1);
        log.ok(&change(&log, a, 1, ChangeKind::Move(b)));
        log.ok(&Command::Leave { node: b, incarnation: Incarnation(1) });
        let target = log.topology.placement.assignments[1].target;
        assert_eq!(target == b, stays, "version {version}");
    }
}

#[test]
fn only_in_sync_replica_takes_over() {
    let mut log = Log::new(4, 2);
    let a = log.active("a", 1);
    let b = log.active("b", 1);
    let assignment = log.topology.placement.assignments[3];
    assert_eq!((assignment.owner(), assignment.filling().collect::<Vec<_>>()), (Some(a), vec![b]));
    assert!(matches!(
        log.refused(&change(&log, a, 3, ChangeKind::Switch(b))),
        Refused::Changed { .. }
    ));
    // Only partition 3 is in sync at the other member when the owner dies.
    log.ok(&change(&log, a, 3, ChangeKind::Admit(b)));
    let events = log.ok(&Command::DeclareDead { node: a, incarnation: Incarnation(1) });
    assert!(events.contains(&Event::Moved { partitions: 1, from: a, to: b }), "{events:?}");
    assert!(events.contains(&Event::Offline { node: a, partitions: 15 }), "{events:?}");
    assert_eq!(log.topology.placement.offline().count(), 15);
    assert_eq!(held(&log, 3), [b.0]);
}

#[test]
fn events_name_their_members() {
    let mut log = Log::new(4, 2);
    let a = log.active("a", 1);
    let b = log.active("b", 1);
    log.ok(&change(&log, a, 3, ChangeKind::Admit(b)));
    let dead = Command::DeclareDead { node: a, incarnation: Incarnation(1) };
    let mut events = log.ok(&dead);
    events.push(Event::Dead(NodeId(9), Incarnation(1)));
    let placement = &log.topology.placement;
    let lines: Vec<String> = events.iter().map(|event| event.describe(placement)).collect();
    let expected = [
        "a is DEAD",
        "OFFLINE: only a had a complete copy of 15 partitions; start it again, or run `zepto-host \
         recover`",
        "1 partition moved from a to b",
        "node 9 is DEAD",
    ];
    assert_eq!(lines, expected);
}

#[test]
fn death_promotes_and_backfills_together() {
    let mut log = Log::new(4, 2);
    let a = log.active("a", 1);
    let b = log.active("b", 1);
    for partition in 0..16 {
        log.ok(&change(&log, a, partition, ChangeKind::Admit(b)));
    }
    let c = log.active("c", 1);
    log.ok(&Command::DeclareDead { node: a, incarnation: Incarnation(1) });
    for assignment in &log.topology.placement.assignments {
        assert_eq!(assignment.in_sync().collect::<Vec<_>>(), [b]);
        assert_eq!(assignment.filling().collect::<Vec<_>>(), [c]);
        assert_eq!(assignment.epoch.0, log.topology.placement.index);
    }
    assert_eq!(log.topology.placement.offline().count(), 0);
}

#[test]
fn dropped_replica_is_backfilled_again() {
    let mut log = Log::new(4, 2);
    let a = log.active("a", 1);
    let b = log.active("b", 1);
    log.ok(&change(&log, a, 3, ChangeKind::Admit(b)));
    assert!(matches!(
        log.refused(&change(&log, a, 3, ChangeKind::Drop(a))),
        Refused::Changed { .. }
    ));
    let events = log.ok(&change(&log, a, 3, ChangeKind::Drop(b)));
    let again =
        [Event::Dropped { node: b, partitions: 1 }, Event::Filling { node: b, partitions: 1 }];
    assert_eq!(events, again);
    assert_eq!(held(&log, 3), [a.0]);
    // A copy that is dropped during its backfill is wanted again, and its owner has to notice.
    let before = log.epoch(3);
    assert_eq!(log.ok(&change(&log, a, 3, ChangeKind::Drop(b))), again);
    assert!(log.epoch(3) > before);
}

/// They stay offline until an operator gives up their ticks.
#[test]
fn recover_resets_offline_partitions() {
    let mut log = Log::new(4, 1);
    let a = log.active("a", 1);
    let b = log.active("b", 1);
    assert!(matches!(log.refused(&Command::Recover { partitions: 0 }), Refused::Invalid(_)));
    log.ok(&Command::DeclareDead { node: a, incarnation: Incarnation(1) });
    let text = log.refused(&Command::Recover { partitions: 3 }).to_string();
    assert!(text.contains("16 partitions are offline"), "{text}");
    assert!(matches!(log.refused(&Command::Remove { node: a }), Refused::Invalid(_)));
    let events = log.ok(&Command::Recover { partitions: 16 });
    assert!(events.contains(&Event::DataLost { node: a, partitions: 16 }));
    assert_eq!(log.topology.placement.owned_by(b).count(), 16);
    log.ok(&Command::Remove { node: a });
    let c = log.active("c", 1);
    assert_eq!(c.0, 3, "an id is never used twice");
}

/// Once it gets a weight, it can hold partitions.
#[test]
fn member_without_weight_holds_nothing() {
    let mut log = Log::new(4, 2);
    let mut witness = join("w", 1);
    if let Command::Join { weight, .. } = &mut witness {
        *weight = 0;
    }
    log.ok(&witness);
    let node = NodeId(1);
    log.ok(&Command::Activate { node, incarnation: Incarnation(1) });
    assert_eq!(log.topology.placement.owned_by(node).count(), 0);
    let events = log.ok(&Command::Weight { node, weight: 50 });
    assert_eq!(events, [Event::Moved { partitions: 16, from: NodeId(0), to: node }]);
    assert!(matches!(log.refused(&Command::Weight { node, weight: 1001 }), Refused::Invalid(_)));
    log.ok(&Command::Zone { node, zone: "east".into() });
    assert_eq!(log.topology.placement.member(node).unwrap().zone, "east");
}

#[test]
fn backfill_prefers_another_zone() {
    let mut log = Log::new(6, 2);
    for (name, zone) in [("a", "x"), ("b", "x"), ("c", "y")] {
        let mut command = join(name, 1);
        if let Command::Join { zone: slot, .. } = &mut command {
            *slot = zone.into();
        }
        log.ok(&command);
    }
    for node in [2, 3, 1] {
        log.ok(&Command::Activate { node: NodeId(node), incarnation: Incarnation(1) });
    }
    // The second active member is in the other zone.
    let all = &log.topology.placement.assignments;
    assert!(all.iter().all(|a| a.filling().eq([NodeId(3)])));
}

#[test]
fn invalid_joins_are_refused() {
    let mut log = Log::new(6, 1);
    let with = |change: &dyn Fn(&mut Command)| {
        let mut command = join("a", 1);
        change(&mut command);
        command
    };
    let bad: [Command; 6] = [
        with(&|c| {
            if let Command::Join { name, .. } = c {
                name.clear()
            }
        }),
        with(&|c| {
            if let Command::Join { name, .. } = c {
                *name = "a b".into()
            }
        }),
        with(&|c| {
            if let Command::Join { address, .. } = c {
                address.clear()
            }
        }),
        with(&|c| {
            if let Command::Join { shards, .. } = c {
                *shards = 3
            }
        }),
        with(&|c| {
            if let Command::Join { weight, .. } = c {
                *weight = 1001
            }
        }),
        with(&|c| {
            if let Command::Join { zone, .. } = c {
                *zone = "x".repeat(65)
            }
        }),
    ];
    for command in bad {
        assert!(matches!(log.refused(&command), Refused::Invalid(_)), "{command:?}");
    }
    assert!(log.topology.placement.members.is_empty());
}

proptest! {
    /// Random commands keep every rule, and equal commands give an equal topology and hash.
    #[test]
    fn random_commands_break_no_rule(
            choices in proptest::collection::vec((0u8..16, 1u32..5, 1u64..4, 0u32..16), 0..80),
        ) {
        let run = || {
            let mut log = Log::new(4, 2);
            for &(kind, node, incarnation, partition) in &choices {
                let (node, incarnation) = (NodeId(node), Incarnation(incarnation));
                let epoch = log.epoch(partition);
                let owner = log.topology.placement.assignments[partition as usize].copies[0];
                let known = log.topology.placement.member(owner);
                let current = known.map_or(incarnation, |member| member.incarnation);
                let partition = PartitionId(partition);
                let change = |what| Command::Change {
                    node: owner,
                    incarnation: current,
                    changes: vec![AssignmentChange { partition, epoch, what }],
                };
                let command = match kind {
                    0 => join(&format!("n{node}"), incarnation.0),
                    1 => Command::Activate { node, incarnation },
                    2 => Command::Leave { node, incarnation },
                    3 => Command::DeclareDead { node, incarnation },
                    4 => change(ChangeKind::Fill(node)),
                    5 => change(ChangeKind::Admit(node)),
                    6 => change(ChangeKind::Move(node)),
                    7 => change(ChangeKind::Switch(node)),
                    8 => change(ChangeKind::Drop(node)),
                    9 => Command::Pin { partition, node },
                    10 => Command::Weight { node, weight: (incarnation.0 * 50 - 50) as u16 },
                    11 => Command::Remove { node },
                    12 => Command::Recover { partitions: partition.0 },
                    13 => Command::KeepFeedPosition {
                        position: FeedPosition {
                            feed: ProducerId(node.0.into()),
                            table: 0,
                            first_row: 0,
                            bytes: 1,
                            checksum: 2,
                            rows: incarnation.0,
                            since: epoch,
                        },
                    },
                    14 => Command::Copies { copies: node.0 as u8 },
                    _ => Command::Intern { names: vec![format!("s{partition}"), "t".into()] },
                };
                log.run(&command);
            }
            log.topology
        };
        let (one, two) = (run(), run());
        prop_assert_eq!(one.placement, two.placement);
        prop_assert_eq!(one.symbols.len(), two.symbols.len());
        prop_assert_eq!(one.feeds, two.feeds);
    }
}

#[test]
fn restarted_replica_is_not_in_sync() {
    let mut log = Log::new(6, 2);
    let a = log.active("a", 1);
    let b = log.active("b", 1);
    for partition in [1, 2] {
        log.ok(&change(&log, a, partition, ChangeKind::Admit(b)));
    }
    log.ok(&change(&log, a, 2, ChangeKind::Switch(b)));
    let events = log.ok(&join("b", 2));
    assert!(events.contains(&Event::Moved { partitions: 1, from: b, to: a }), "{events:?}");
    assert_eq!(held(&log, 1), [a.0], "its copy no longer counts");
    assert_eq!(held(&log, 2), [a.0], "another in-sync copy is promoted");
    let node = Command::Activate { node: b, incarnation: Incarnation(2) };
    assert!(log.ok(&node).contains(&Event::Filling { node: b, partitions: 64 }));
}

/// Nothing else changes.
#[test]
fn skipped_entry_changes_index_and_hash() {
    let mut log = Log::new(4, 1);
    log.active("a", 1);
    let before = log.topology.placement.clone();
    log.topology.pass(before.index + 1);
    let after = &log.topology.placement;
    assert_eq!((after.index, after.hash != before.hash), (before.index + 1, true));
    let index = before.index;
    let hash = before.hash;
    assert_eq!(Placement { index, hash, ..after.clone() }, before);
    let mut again = Topology { placement: before, ..log.topology.clone() };
    again.pass(index + 1);
    assert_eq!(again.placement.hash, log.topology.placement.hash, "it is deterministic");
    log.active("b", 1);
}

/// A program of the first release refuses the whole entry, so the others must do the same.
#[test]
fn spaced_names_need_new_cluster_version() {
    let mut log = Log::new(4, 1);
    let names = Command::Intern { names: vec!["A".into(), "BRN FMJ0024!".into()] };
    for version in [Version::IN_LOG, Version::EXCHANGE_NAMES] {
        let refused = log.refused(&names).to_string();
        assert!(refused.contains("needs version 3 of the cluster"), "{refused}");
        assert!(log.topology.symbols.is_empty());
        log.ok(&Command::Upgrade { version });
    }
    assert_eq!(log.ok(&names), [Event::Interned { first: 0, count: 2 }]);
}
