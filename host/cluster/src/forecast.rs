//! What a cluster will look like once all moves are done.

use crate::balance;
use crate::topology::jobs::PlannedMove;
use crate::topology::{Applied, Assignment, AssignmentChange, Command, Placement, Topology};
use std::collections::BTreeMap;
use zepto_abi::{NodeId, PartitionId};
use zepto_core::limits::CHANGES_MAX;
use zepto_core::version::Version;

/// Steps after which a forecast ends. Each step carries out all moves that may run side by side.
const STEPS_MAX: usize = 1000;

/// The result of all moves that are due, with every node running.
#[derive(Clone, Debug)]
pub struct Forecast {
    /// The placement now.
    pub before: Placement,
    /// The placement in the end.
    pub after: Placement,
}

/// A partition or copy that moves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Transfer {
    /// The partition.
    pub partition: PartitionId,
    /// Its owner now, which sends the copy.
    pub from: NodeId,
    /// The member that receives it.
    pub to: NodeId,
}

impl Forecast {
    /// Carries out all moves of a placement, by the rules of the control log.
    pub fn of(before: Placement) -> Self {
        let mut topology = newest(before.clone());
        for _ in 0..STEPS_MAX {
            if !step(&mut topology) {
                break;
            }
        }
        Self { before, after: topology.placement }
    }

    /// Like [`Self::of`], but after members were told to leave; `None` if one of them cannot leave.
    pub fn without(before: Placement, nodes: &[NodeId]) -> Option<Self> {
        let mut topology = newest(before.clone());
        for &node in nodes {
            let incarnation = before.member(node)?.incarnation;
            let leave = Command::Leave { node, incarnation };
            let applied = topology.apply(topology.placement.index + 1, 0, &leave);
            matches!(applied, Applied::Changed(_)).then_some(())?;
        }
        Some(Self { before, ..Self::of(topology.placement) })
    }

    /// Like [`Self::of`], but with another number of copies; `None` if the log would refuse it.
    pub fn with_copies(before: Placement, copies: u8) -> Option<Self> {
        let mut topology = newest(before.clone());
        let applied = topology.apply(before.index + 1, 0, &Command::Copies { copies });
        matches!(applied, Applied::Changed(_))
            .then(|| Self { before, ..Self::of(topology.placement) })
    }

    /// Carries out these moves, and of the others only those that need no plan.
    pub fn of_moves(before: Placement, moves: &[PlannedMove]) -> Self {
        let mut topology = newest(before.clone());
        let begun = moves.iter().filter_map(|one| one.begin(&before));
        let mut changes = balance::by_owner(&before, begun);
        for step in 0..STEPS_MAX {
            if !carry_out(&mut topology, changes) && step > 0 {
                break;
            }
            changes = balance::next_needed(&topology.placement);
        }
        Self { before, after: topology.placement }
    }

    /// Partitions that get another owner.
    pub fn owners(&self) -> impl Iterator<Item = Transfer> + '_ {
        self.partitions().filter_map(|(partition, before, after)| {
            let from = before.owner()?;
            let to = after.owner()?;
            (from != to).then_some(Transfer { partition, from, to })
        })
    }

    /// Copies that are sent.
    pub fn copies(&self) -> impl Iterator<Item = Transfer> + '_ {
        self.partitions().flat_map(|(partition, before, after)| {
            let from = before.owner().unwrap_or(NodeId(0));
            let is_new = move |to: &NodeId| *to != NodeId(0) && !before.holds(*to);
            let new = after.copies.into_iter().filter(is_new);
            new.map(move |to| Transfer { partition, from, to })
        })
    }

    fn partitions(&self) -> impl Iterator<Item = (PartitionId, Assignment, Assignment)> + '_ {
        let pairs = self.before.assignments.iter().zip(&self.after.assignments);
        (0u32..).map(PartitionId).zip(pairs).map(|(partition, (a, b))| (partition, *a, *b))
    }
}

/// A topology that follows the rules of this program's version.
fn newest(placement: Placement) -> Topology {
    Topology { placement, version: Version::NEWEST, ..Topology::empty() }
}

/// Carries out the next changes of every owner. Returns whether there were any.
fn step(topology: &mut Topology) -> bool {
    let changes = balance::next_changes(&topology.placement);
    carry_out(topology, changes)
}

/// Carries out changes of owners. Returns whether there were any.
fn carry_out(topology: &mut Topology, by_owner: BTreeMap<NodeId, Vec<AssignmentChange>>) -> bool {
    let mut has_changed = false;
    for (node, changes) in by_owner {
        let Some(incarnation) = topology.placement.member(node).map(|member| member.incarnation)
        else {
            continue;
        };
        for changes in changes.chunks(CHANGES_MAX) {
            let change = Command::Change { node, incarnation, changes: changes.to_vec() };
            let index = topology.placement.index + 1;
            has_changed |= matches!(topology.apply(index, 0, &change), Applied::Changed(_));
        }
    }
    has_changed
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::topology::jobs::Role;
    use zepto_abi::Incarnation;

    fn join(node: u32) -> Command {
        Command::Join {
            name: format!("n{node}"),
            incarnation: Incarnation(1),
            address: "h:1".into(),
            shards: 1,
            weight: 100,
            zone: String::new(),
        }
    }

    pub fn cluster(bits: u8, copies: u8, nodes: u32) -> Placement {
        let mut topology = Topology::empty();
        let mut run = |command: Command| {
            topology.apply(topology.placement.index + 1, 0, &command);
        };
        run(Command::Bootstrap { cluster: 1, bits, copies });
        for node in 1..=nodes {
            run(join(node));
            run(Command::Activate { node: NodeId(node), incarnation: Incarnation(1) });
        }
        topology.placement
    }

    fn owned(placement: &Placement) -> Vec<usize> {
        placement.members.iter().map(|member| placement.owned_by(member.id).count()).collect()
    }

    #[test]
    fn forecast_ends_balanced() {
        let forecast = Forecast::of(cluster(8, 2, 3));
        assert!(balance::is_balanced(&forecast.after));
        assert_eq!(owned(&forecast.after).iter().sum::<usize>(), 256);
        assert!(owned(&forecast.after).iter().all(|owned| (85..=86).contains(owned)));
        // A balanced cluster stays as it is.
        let again = Forecast::of(forecast.after);
        assert_eq!((again.owners().count(), again.copies().count()), (0, 0));
    }

    #[test]
    fn drained_member_has_nothing_left() {
        let balanced = Forecast::of(cluster(8, 2, 4)).after;
        let forecast = Forecast::without(balanced, &[NodeId(2)]).unwrap();
        let holds = |a: &Assignment| a.holds(NodeId(2));
        assert!(!forecast.after.assignments.iter().any(holds));
        let held = forecast.before.assignments.iter().filter(|a| holds(a)).count();
        assert!(forecast.copies().count() >= held, "each lost copy is made elsewhere");
        assert!(forecast.owners().all(|transfer| transfer.to != NodeId(2)));
        assert!(Forecast::without(forecast.after, &[NodeId(9)]).is_none());
    }

    #[test]
    fn plan_moves_nothing_else() {
        let balanced = Forecast::of(cluster(6, 2, 3)).after;
        let partition = balanced.owned_by(NodeId(1)).next().unwrap();
        let one = PlannedMove::new(partition, NodeId(1), NodeId(2), Role::Owner);
        let forecast = Forecast::of_moves(balanced, &[one]);
        let moved: Vec<Transfer> = forecast.owners().collect();
        assert_eq!(moved, [Transfer { partition, from: NodeId(1), to: NodeId(2) }]);
        assert!(forecast.copies().count() <= 1);
    }

    /// It was about to get its share.
    #[test]
    fn drain_cancels_moves_to_member() {
        let two = Forecast::of(cluster(8, 2, 2)).after;
        let mut topology = newest(two);
        let incarnation = Incarnation(1);
        for command in [join(3), Command::Activate { node: NodeId(3), incarnation }] {
            topology.apply(topology.placement.index + 1, 0, &command);
        }
        while !topology.placement.assignments.iter().any(|a| a.target == NodeId(3)) {
            assert!(step(&mut topology), "some partitions move to the new member");
        }
        let after = Forecast::without(topology.placement, &[NodeId(3)]).unwrap().after;
        assert!(!after.assignments.iter().any(|a| a.holds(NodeId(3)) || a.target == NodeId(3)));
    }

    /// Every partition moves at most once, also in the largest cluster.
    #[test]
    fn large_cluster_is_planned() {
        let balanced = Forecast::of(cluster(16, 1, 1000)).after;
        let moved = Forecast::without(balanced, &[NodeId(500)]).unwrap();
        assert_eq!(moved.owners().count(), moved.before.owned_by(NodeId(500)).count());
    }

    /// The leader's plans move partitions only to the new member, and each once.
    #[test]
    fn large_cluster_grows_without_moving_anything_twice() {
        let mut topology = newest(Forecast::of(cluster(16, 1, 1000)).after);
        let incarnation = Incarnation(1);
        for command in [join(1001), Command::Activate { node: NodeId(1001), incarnation }] {
            topology.apply(topology.placement.index + 1, 0, &command);
        }
        let mut placement = topology.placement;
        let mut moved = 0;
        loop {
            let wave = balance::wave(&placement, balance::Scope::All);
            if wave.is_empty() {
                break;
            }
            assert!(wave.iter().all(|one| one.to == NodeId(1001)), "{wave:?}");
            moved += wave.len();
            placement = Forecast::of_moves(placement, &wave).after;
        }
        assert_eq!(moved, placement.owned_by(NodeId(1001)).count());
        assert!((65..=66).contains(&moved), "{moved}");
    }

    #[test]
    fn growth_keeps_copies_in_different_zones() {
        let mut topology = newest(Topology::empty().placement);
        let found = Command::Bootstrap { cluster: 1, bits: 8, copies: 2 };
        topology.apply(1, 0, &found);
        let mut grow = |node: u32, zone: &str| {
            let Command::Join { name, incarnation, address, shards, weight, .. } = join(node)
            else {
                panic!()
            };
            let zone = zone.to_owned();
            let join = Command::Join { name, incarnation, address, shards, weight, zone };
            for command in [join, Command::Activate { node: NodeId(node), incarnation }] {
                topology.apply(topology.placement.index + 1, 0, &command);
            }
            topology.placement = Forecast::of(topology.placement.clone()).after;
            let zone = |node| &topology.placement.member(node).unwrap().zone;
            let zones = |assignment: &Assignment| {
                assignment.in_sync().map(zone).collect::<std::collections::BTreeSet<_>>().len()
            };
            topology.placement.assignments.iter().filter(|a| zones(a) < 2).count()
        };
        assert_eq!(grow(1, "r"), 256);
        for (node, zone) in [(2, "s"), (3, "r"), (4, "s"), (5, "r")] {
            assert_eq!(grow(node, zone), 0, "node {node}");
        }
    }
}
