//! The rules that hold for every placement. Tests and the simulator check them after each entry,
//! and a program that gets a placement over the network checks them before it uses it.

use super::{Assignment, Member, MemberState, Placement, Topology};
use zepto_abi::{NodeId, PartitionId};
use zepto_core::limits::{
    COPIES_MAX, IN_SYNC_MAX, MEMBERS_MAX, PARTITION_BITS_MAX, PINS_MAX, SHARDS_MAX,
};

/// A broken rule.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Violation(String);

type Result = core::result::Result<(), Violation>;

impl Topology {
    /// Checks every rule.
    ///
    /// # Errors
    /// The first broken rule.
    pub fn check(&self) -> Result {
        self.placement.check()?;
        // No rule for stored jobs: before version 18, two could get the same id.
        if !self.jobs.iter().is_sorted_by(|a, b| a.id < b.id) {
            return Err(Violation("jobs are not ordered".into()));
        }
        let jobs = self.jobs.check(&self.placement);
        let all = jobs.and_then(|()| self.snapshots.check(&self.placement));
        let all = all.and_then(|()| self.placement.auto_restores.check(&self.placement));
        let all = all.and_then(|()| self.placement.journals.check(&self.placement));
        let all = all.and_then(|()| self.placement.deletions.check(&self.placement));
        all.map_err(|rule| Violation(rule.into()))
    }
}

impl Placement {
    /// Checks every rule.
    ///
    /// # Errors
    /// The first broken rule.
    pub fn check(&self) -> Result {
        check_members(&self.members)?;
        let bootstrapped = self.cluster != 0;
        rule(self.bits <= PARTITION_BITS_MAX && bootstrapped == (self.bits > 0), || {
            format!("2^{} partitions", self.bits)
        })?;
        rule(usize::from(self.copies) <= COPIES_MAX, || format!("{} copies", self.copies))?;
        let expected = if bootstrapped { 1usize << self.bits } else { 0 };
        rule(self.assignments.len() == expected, || "wrong number of partitions".into())?;
        for (partition, assignment) in self.assignments.iter().enumerate() {
            self.check_assignment(assignment)
                .map_err(|Violation(what)| Violation(format!("partition {partition}: {what}")))?;
        }
        rule(self.members.iter().all(|member| member.id.0 <= self.ids), || {
            "a member has an id that was never issued".into()
        })?;
        let pinned = |(partition, node): (&PartitionId, &NodeId)| {
            self.assignment(*partition).is_some() && self.member(*node).is_some()
        };
        rule(self.pins.len() <= PINS_MAX && self.pins.iter().all(pinned), || {
            "invalid or too many pins".into()
        })?;
        let active = |member: &Member| member.state == MemberState::Active && member.weight > 0;
        let unowned = self.assignments.iter().any(|assignment| assignment.owner().is_none());
        rule(!(unowned && self.members.iter().any(active)), || {
            "a partition has no owner although a member could own it".into()
        })
    }

    fn check_assignment(&self, assignment: &Assignment) -> Result {
        let known = assignment.base_epoch <= assignment.epoch && assignment.epoch.0 <= self.index;
        rule(known, || "an epoch from the future".into())?;
        // No allocation: every client checks every partition after each change.
        let mut nodes = [NodeId(0); IN_SYNC_MAX + COPIES_MAX];
        let mut count = 0;
        for node in assignment.in_sync().chain(assignment.filling()) {
            nodes[count] = node;
            count += 1;
        }
        let all = &nodes[..count];
        for (i, &node) in all.iter().enumerate() {
            rule(self.member(node).is_some(), || "a copy on a node that is not a member".into())?;
            rule(!all[..i].contains(&node), || "two copies on one node".into())?;
        }
        rule(assignment.owner().is_some() || all.is_empty(), || "copies, but no owner".into())?;
        let there = |node: &NodeId| self.member(*node).is_some_and(Member::takes_part);
        // The last in-sync member may be gone. Then the partition is offline and has no backfills.
        rule(all.len() <= 1 || all.iter().all(there), || {
            "a copy on a member that does not take part".into()
        })?;
        rule(all.len() <= usize::from(self.copies) + 2, || format!("{} copies", all.len()))?;
        let target = assignment.target;
        let has_copy = target == NodeId(0) || all.iter().skip(1).any(|node| *node == target);
        rule(has_copy, || "the next owner has no copy".into())
    }
}

fn check_members(members: &[Member]) -> Result {
    rule(members.len() <= MEMBERS_MAX, || "too many members".into())?;
    rule(members.windows(2).all(|pair| pair[0].id < pair[1].id), || {
        "members are not ordered by id".into()
    })?;
    for (i, member) in members.iter().enumerate() {
        rule(member.id != NodeId(0), || "node id 0".into())?;
        let twin = members[..i].iter().any(|other| other.name == member.name);
        rule(!twin, || format!("two members are called {}", member.name))?;
        let shards = member.shards.is_power_of_two() && member.shards <= SHARDS_MAX;
        rule(shards, || format!("{} shards", member.shards))?;
    }
    Ok(())
}

fn rule(holds: bool, text: impl FnOnce() -> String) -> Result {
    if holds { Ok(()) } else { Err(Violation(text())) }
}
