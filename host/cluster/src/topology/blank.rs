//! How the log assigns the partitions of a *blank* cluster, in which no symbol has an id yet. Part
//! of `apply`.
//!
//! All partitions are empty, so the entry that begins a backfill or a move also ends it: nothing is
//! copied, compared or frozen. An owner may learn late that it has lost a partition in this way.
//! That is why no shard takes a tick while its view is blank, and why a node with such a view asks
//! the log before it answers a reader.

use super::jobs::{Purpose, Requester};
use super::{
    AssignmentChange, ChangeKind, Command, Event, Member, MemberState, Placement, Topology,
};
use crate::balance::{begun, by_owner};
use crate::replay::EarlierVersions;
use std::collections::BTreeSet;
use zepto_abi::{Epoch, PartitionId};
use zepto_core::limits::{CHANGES_MAX, COPIES_MAX};
use zepto_core::version::Version;

impl Topology {
    fn assigns_blank(&self) -> bool {
        self.version >= Version::BLANK && self.placement.is_blank
    }

    /// Removes the loss events of a member's activation: a blank cluster has no tick to lose. Call
    /// it after the feeds have followed these events.
    pub(super) fn drop_blank_losses(&self, command: &Command, events: &mut Vec<Event>) {
        if self.assigns_blank() && matches!(command, Command::Activate { .. }) {
            events.retain(|it| !matches!(it, Event::DataLost { .. } | Event::Shortened { .. }));
        }
    }

    /// Completes an entry with these events in a blank cluster.
    pub(super) fn assign_blank(
        &mut self,
        epoch: Epoch,
        command: &Command,
        events: &mut Vec<Event>,
    ) {
        // While members offer copies from their journals, the normal recovery decides.
        if !self.assigns_blank() || !self.placement.journals.offers.is_empty() {
            return;
        }
        let placement = &mut self.placement;
        let version = self.version;
        events.extend(placement.replace_dead_owners(epoch));
        if placement.offline().next().is_none() {
            events.retain(|it| !matches!(it, Event::Offline { .. } | Event::Stopped { .. }));
        }
        events.extend(placement.end_moves(epoch, command, version));
    }
}

impl Placement {
    /// Gives the partitions whose last holders are dead to active members. A plan may have chosen a
    /// member that had just failed.
    fn replace_dead_owners(&mut self, epoch: Epoch) -> Vec<Event> {
        let is_dead = |owner: &Member| owner.state == MemberState::Dead;
        let of = |id: &PartitionId| &self.assignments[id.0 as usize];
        let orphans =
            self.offline().filter(|id| self.member(of(id).copies[0]).is_some_and(is_dead));
        let (orphans, base_epochs): (Vec<_>, Vec<_>) =
            orphans.map(|id| (id, of(&id).base_epoch)).unzip();
        if orphans.is_empty() || self.check_takers().is_err() {
            return Vec::new();
        }
        let events = self.assign_again(epoch, &orphans);
        // Keep the old base epochs: feeds would mistake a new one for a loss of ticks.
        for (id, base_epoch) in orphans.into_iter().zip(base_epochs) {
            self.assignments[id.0 as usize].base_epoch = base_epoch;
        }
        events
    }

    /// Makes the missing copies, and carries out a plan of the cluster. Plans of operators and of
    /// strategies keep their order and their times.
    fn end_moves(&mut self, epoch: Epoch, command: &Command, version: Version) -> Vec<Event> {
        let moves = match command {
            Command::Plan(plan)
                if plan.purpose == Purpose::Balance && plan.asked_by == Requester::Cluster =>
            {
                &plan.moves[..]
            }
            _ => &[],
        };
        let free = moves.iter().filter(|one| self.is_free(one.partition));
        let first = Vec::from_iter(free.filter_map(|one| one.begin(self)));
        let planned = BTreeSet::from_iter(first.iter().map(|change| change.partition));
        let mut events = self.change_for_owners(epoch, first, version);
        // A partition gets each of its new copies, and then its owner.
        for _ in 0..=COPIES_MAX {
            let is_due = |next: &AssignmentChange| {
                let is_missing = matches!(next.what, ChangeKind::Admit(_))
                    && self.assignments[next.partition.0 as usize].count() <= self.copies.into();
                (is_missing || planned.contains(&next.partition)) && self.is_free(next.partition)
            };
            let next = Vec::from_iter(begun(self).filter(is_due));
            if next.is_empty() {
                break;
            }
            events.extend(self.change_for_owners(epoch, next, version));
        }
        events
    }

    /// Whether all members with a copy of a partition are active, and it waits for no other one.
    fn is_free(&self, partition: PartitionId) -> bool {
        let one = &self.assignments[partition.0 as usize];
        let is_active = |node| self.member(node).is_some_and(Member::is_active);
        one.in_sync().chain(one.filling()).all(is_active) && !self.is_unreleased(partition)
    }

    /// Applies changes as if the owners had proposed them. Those that do not fit are skipped.
    fn change_for_owners(
        &mut self,
        epoch: Epoch,
        changes: Vec<AssignmentChange>,
        version: Version,
    ) -> Vec<Event> {
        let mut events = Vec::new();
        for (owner, changes) in by_owner(self, changes) {
            let Some(incarnation) = self.member(owner).map(|it| it.incarnation) else { continue };
            for some in changes.chunks(CHANGES_MAX) {
                events.extend(
                    self.change(epoch, owner, incarnation, some, version).unwrap_or_default(),
                );
            }
        }
        events
    }
}

#[cfg(test)]
mod tests {
    use crate::balance::is_balanced;
    use crate::controllers::jobs::{Effect, Inputs, Planner};
    use crate::replay::EarlierVersions;
    use crate::topology::{Applied, Command, Event, Topology};
    use zepto_abi::{Incarnation, NodeId};
    use zepto_core::version::Version;

    fn apply(topology: &mut Topology, command: &Command) -> Vec<Event> {
        let applied = topology.apply(topology.placement.index + 1, 1, command);
        topology.check().unwrap();
        let Applied::Changed(events) = applied else { panic!("{command:?}: {applied:?}") };
        events
    }

    fn join(node: NodeId, incarnation: Incarnation) -> Command {
        let name = format!("n{node}");
        let address = "h:1".into();
        Command::Join { name, incarnation, address, shards: 1, weight: 100, zone: String::new() }
    }

    fn founded(version: Version, copies: u8) -> Topology {
        let mut topology = Topology::empty();
        apply(&mut topology, &Command::CreateCluster { cluster: 7, bits: 13, copies });
        apply(&mut topology, &Command::Upgrade { version });
        grow(&mut topology, 1);
        topology
    }

    /// Adds members, and lets the leader decide. No owner proposes anything. Returns the number of
    /// plans.
    fn grow(topology: &mut Topology, members: u32) -> usize {
        for _ in 0..members {
            let node = NodeId(topology.placement.ids + 1);
            let incarnation = Incarnation(1);
            apply(topology, &join(node, incarnation));
            apply(topology, &Command::Activate { node, incarnation });
        }
        let mut planner = Planner::default();
        let mut plans = 0;
        while let Some(Effect::Propose(command)) = planner.step(&Inputs::of(topology, 5)) {
            plans += usize::from(matches!(command, Command::Plan(_)));
            apply(topology, &command);
        }
        plans
    }

    #[test]
    fn one_plan_assigns_the_owners_and_one_each_further_copy() {
        for (copies, members) in [(1, 9), (0, 1), (0, 9), (3, 29)] {
            let mut topology = founded(Version::NEWEST, copies);
            let began = topology.placement.assignments[0].base_epoch;
            let plans = grow(&mut topology, members);
            let placement = &topology.placement;
            assert!(plans <= placement.copies.into(), "{plans} plans for {members} new members");
            assert!(is_balanced(placement) && topology.jobs.running().next().is_none());
            for one in &placement.assignments {
                assert_eq!(one.in_sync().count(), usize::from(placement.copies));
                assert_eq!(one.base_epoch, began, "feeds would report a loss");
            }
        }
    }

    #[test]
    fn partitions_of_dead_members_go_to_the_others() {
        let mut topology = founded(Version::NEWEST, 0);
        let began = topology.placement.assignments[0].base_epoch;
        grow(&mut topology, 4);
        for node in [NodeId(4), NodeId(5)] {
            apply(&mut topology, &Command::DeclareDead { node, incarnation: Incarnation(1) });
        }
        let mut alone = founded(Version::NEWEST, 1);
        grow(&mut alone, 1);
        apply(&mut alone, &Command::DeclareDead { node: NodeId(2), incarnation: Incarnation(1) });
        for Topology { placement, .. } in [topology, alone] {
            assert_eq!(placement.offline().count(), 0);
            for one in &placement.assignments {
                assert_eq!(
                    (one.in_sync().count(), one.base_epoch),
                    (placement.copies.into(), began)
                );
            }
        }
    }

    #[test]
    fn restart_without_a_journal_loses_nothing() {
        let mut topology = founded(Version::NEWEST, 0);
        let node = NodeId(1);
        let incarnation = Incarnation(2);
        apply(&mut topology, &join(node, incarnation));
        let events = apply(&mut topology, &Command::Activate { node, incarnation });
        assert_eq!(events, [Event::Active(node, incarnation)]);
    }

    #[test]
    fn owners_decide_after_the_first_symbol_and_in_earlier_versions() {
        let mut named = founded(Version::NEWEST, 0);
        apply(&mut named, &Command::Intern { names: vec!["A".into()] });
        for mut topology in [named, founded(Version::REWIND, 0)] {
            grow(&mut topology, 2);
            assert!(topology.placement.assignments.iter().all(|one| one.in_sync().eq([NodeId(1)])));
        }
    }
}
