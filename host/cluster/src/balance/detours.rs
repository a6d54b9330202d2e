//! Copies that a partition needs go to another member if the chosen one has no room.
//!
//! The log chooses members without knowing their memory. The owner learns it when a copy is
//! refused, and tries the other members in turn. If none has room, the copy waits at the last one.

use super::{is_leaving, is_optional};
use crate::topology::jobs::Obstacle;
use crate::topology::{Assignment, AssignmentChange, ChangeKind, Member, Placement};
use std::collections::{BTreeMap, BTreeSet};
use zepto_abi::{Incarnation, NodeId, PartitionId};
use zepto_core::hash::mix64;

/// The members that had no room for the partitions of one owner.
#[derive(Debug, Default)]
pub struct Detours(BTreeMap<PartitionId, BTreeSet<(NodeId, Incarnation)>>);

impl Detours {
    /// Notes the copies that the shards of `me` found no room for, and forgets partitions that need
    /// no copy any more.
    pub fn note(&mut self, placement: &Placement, me: NodeId, found: &[AssignmentChange]) {
        for change in found {
            if let ChangeKind::GiveUp(node, Obstacle::NoRoom) = change.what
                && let Some(member) = placement.member(node)
                && placement.assignment(change.partition).is_some_and(|a| a.epoch == change.epoch)
            {
                self.0.entry(change.partition).or_default().insert((node, member.incarnation));
            }
        }
        self.0.retain(|partition, _| {
            placement.assignment(*partition).is_some_and(|a| {
                let needs_copy = a.filling().next().is_some() || has_leaving(placement, a);
                a.owner() == Some(me) && needs_copy
            })
        });
    }

    /// Returns the change to propose: the given one, redirected if its member had no room.
    pub fn redirect(
        &self,
        placement: &Placement,
        change: AssignmentChange,
    ) -> Option<AssignmentChange> {
        let partition = change.partition;
        let (Some(tried), Some(a)) = (self.0.get(&partition), placement.assignment(partition))
        else {
            return Some(change);
        };
        let is_tried = |member: &Member| tried.contains(&(member.id, member.incarnation));
        let is_new = |node: NodeId| !a.holds(node) && !a.is_filling(node);
        let other = || {
            let zones: Vec<&str> =
                a.in_sync().filter_map(|node| Some(&*placement.member(node)?.zone)).collect();
            let rank =
                |m: &&Member| (!zones.contains(&&*m.zone), mix64(m.id.0 as u16, partition.0));
            let others = placement.members.iter().filter(|m| m.can_hold() && is_new(m.id));
            others.filter(|m| !is_tried(m)).max_by_key(rank).map(|member| member.id)
        };
        let avoids = |node: NodeId| {
            is_new(node)
                && has_leaving(placement, a)
                && placement.member(node).is_some_and(is_tried)
        };
        let what = match change.what {
            ChangeKind::Fill(node) if avoids(node) => ChangeKind::Fill(other().unwrap_or(node)),
            ChangeKind::Move(node) if avoids(node) => ChangeKind::Move(other().unwrap_or(node)),
            // The log keeps a needed fill until another fill has begun, so begin that first.
            ChangeKind::GiveUp(_, Obstacle::NoRoom)
                if a.count() <= usize::from(placement.copies) =>
            {
                ChangeKind::Fill(other()?)
            }
            ChangeKind::GiveUp(node, Obstacle::NoRoom) => {
                let stays = |node| placement.member(node).is_some_and(Member::can_hold);
                let has_other_way = is_optional(placement, a.owner()?, partition)
                    || a.filling().count() > 1
                    || (a.target == node && a.replicas().any(stays))
                    || other().is_some();
                has_other_way.then_some(change.what)?
            }
            what => what,
        };
        Some(AssignmentChange { what, ..change })
    }
}

fn has_leaving(placement: &Placement, assignment: &Assignment) -> bool {
    assignment.in_sync().any(|node| is_leaving(placement, node))
}
