//! Copies that a partition needs go to another member if the chosen one has no room.
//!
//! The log chooses members without knowing the size of a copy. The owner learns that it does not
//! fit when a member refuses it or becomes tight, and tries the other members in turn. If none has
//! room, the copy waits at the last one.
//!
//! A member is tried again only with more room on its disk than it had at any attempt. So a copy
//! that fits nowhere does not travel forever.

use super::{change, is_leaving, is_optional, owner_of};
use crate::topology::jobs::Obstacle;
use crate::topology::{Assignment, AssignmentChange, ChangeKind, Member, Placement};
use std::collections::BTreeMap;
use zepto_abi::{Incarnation, NodeId, PartitionId};
use zepto_core::hash::mix64;

/// The members that had no room for the partitions of one owner, each with the most room on its
/// disk at the start of an attempt.
#[derive(Debug, Default)]
pub struct Detours(BTreeMap<PartitionId, BTreeMap<(NodeId, Incarnation), u64>>);

/// Adds to the changes that the shards of `me` have `found` those that give up the fills of tight
/// members. A full disk refuses all copies that catch up, but only its excess has to go.
pub(crate) fn with_lack_of_disk(
    placement: &Placement,
    me: NodeId,
    found: &[AssignmentChange],
) -> Vec<AssignmentChange> {
    let is_decided_by_bytes = |change: &&AssignmentChange| {
        let ChangeKind::GiveUp(node, Obstacle::NoRoom) = change.what else { return false };
        placement.journals.has_history
            && placement.space_of(node).is_some()
            && placement.catches_up_from(node, change.partition).is_some()
    };
    let mut fills = BTreeMap::new();
    for member in placement.members.iter().filter(|member| placement.is_tight(member.id)) {
        fills.extend(placement.fills_to_give_up(member.id).into_iter().map(|it| (it, member.id)));
    }
    let own =
        fills.into_iter().filter(|(partition, _)| owner_of(placement, *partition) == Some(me));
    let give_up = |node| ChangeKind::GiveUp(node, Obstacle::NoRoom);
    let given_up = own.map(|(partition, node)| change(placement, partition, give_up(node)));
    found.iter().filter(|change| !is_decided_by_bytes(change)).copied().chain(given_up).collect()
}

fn disk_room(placement: &Placement, node: NodeId) -> u64 {
    placement.space_of(node).map_or(0, |report| report.disk.room())
}

impl Detours {
    /// Notes the copies that the shards of `me` found no room for, and forgets partitions that need
    /// no copy any more.
    pub fn note(&mut self, placement: &Placement, me: NodeId, found: &[AssignmentChange]) {
        for change in found {
            if let ChangeKind::GiveUp(node, Obstacle::NoRoom) = change.what
                && let Some(member) = placement.member(node)
                && placement.assignment(change.partition).is_some_and(|a| a.epoch == change.epoch)
            {
                let tried = self.0.entry(change.partition).or_default();
                tried.entry((node, member.incarnation)).or_insert(disk_room(placement, node));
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
        &mut self,
        placement: &Placement,
        change: AssignmentChange,
    ) -> Option<AssignmentChange> {
        let change = self.redirected(placement, change)?;
        if let ChangeKind::Fill(node) | ChangeKind::Move(node) = change.what
            && let Some(member) = placement.member(node)
            && let Some(tried) = self.0.get_mut(&change.partition)
        {
            let now = disk_room(placement, node);
            tried.entry((node, member.incarnation)).and_modify(|room| *room = now.max(*room));
        }
        Some(change)
    }

    fn redirected(
        &self,
        placement: &Placement,
        change: AssignmentChange,
    ) -> Option<AssignmentChange> {
        let partition = change.partition;
        let (Some(tried), Some(a)) = (self.0.get(&partition), placement.assignment(partition))
        else {
            return Some(change);
        };
        let is_tried = |member: &Member| {
            let room = tried.get(&(member.id, member.incarnation));
            room.is_some_and(|room| disk_room(placement, member.id) <= *room)
                || placement.lacks_disk_for(partition, member.id)
        };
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
        // One copy waits at a member without room. A second one would be given up at once.
        let instead = |node| other().or(a.filling().next().is_none().then_some(node));
        let what = match change.what {
            ChangeKind::Fill(node) if avoids(node) => ChangeKind::Fill(instead(node)?),
            ChangeKind::Move(node) if avoids(node) => ChangeKind::Move(instead(node)?),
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
