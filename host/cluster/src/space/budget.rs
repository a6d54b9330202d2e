//! The bytes that a plan may move to each member, and the moves that relieve tight ones.
//!
//! Moves come to rest, because no plan takes a member beyond the high-water mark, and only a member
//! far beyond it gives copies away for lack of room.

use crate::recovery::disks::DiskState;
use crate::room::Sizes;
use crate::topology::jobs::{PlannedMove, Role};
use crate::topology::{Member, Placement};
use core::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use zepto_abi::{NodeId, PartitionId};

/// The bytes of one copy of each partition, as far as its owner has told them.
pub type PartitionBytes = BTreeMap<PartitionId, u64>;

/// What is left for the moves of one plan.
#[derive(Debug)]
pub struct Budget<'a> {
    placement: &'a Placement,
    bytes: PartitionBytes,
    /// The room of each member that may take copies, less the copies that are on their way.
    room: BTreeMap<NodeId, u64>,
    /// The copies that members have failed to take a short time ago.
    failed: BTreeSet<(PartitionId, NodeId)>,
}

/// A copy that a tight member could give away.
#[derive(Clone, Copy)]
struct Offer {
    partition: PartitionId,
    bytes: u64,
}

impl Placement {
    /// Whether a member's report counts the copies that it has now.
    pub(super) fn has_current_space(&self, node: NodeId) -> bool {
        self.space_of(node).is_some_and(|report| report.copies == self.copies_of(node))
    }

    /// Whether the disk of a member may take copies.
    pub(super) fn takes_copies(&self, member: &Member) -> bool {
        member.can_hold() && !self.is_tight(member.id) && self.has_sound_disk(member.id)
    }

    pub(super) fn has_sound_disk(&self, node: NodeId) -> bool {
        self.recovery.disks.get(&node).is_none_or(|disk| disk.state == DiskState::Sound)
    }

    /// Whether enough other members have working disks for all copies.
    pub fn can_do_without(&self, node: NodeId) -> bool {
        let is_sound = |it: &&Member| it.id != node && it.can_hold() && self.has_sound_disk(it.id);
        self.members.iter().filter(is_sound).count() >= self.copies.into()
    }

    /// Whether a plan has to count bytes, because members report their disks.
    pub fn counts_bytes(&self) -> bool {
        !self.spaces.is_empty()
    }

    /// Whether a member that could take copies has yet to report what its last ones have cost.
    pub(crate) fn awaits_space_reports(&self) -> bool {
        let is_due = |it: &Member| self.takes_copies(it) && !self.has_current_space(it.id);
        self.counts_bytes() && self.members.iter().any(is_due)
    }

    /// Whether a member is tight, and another one has room.
    pub fn may_be_relieved(&self) -> bool {
        let has_room = |it: &Member| self.space_of(it.id).is_some_and(|it| it.disk.room() > 0);
        self.members.iter().any(|it| it.is_active() && self.is_tight(it.id))
            && self.members.iter().any(|it| self.takes_copies(it) && has_room(it))
    }
}

impl<'a> Budget<'a> {
    /// The budget of a plan; `None` while all disks are nearly empty.
    pub fn of(placement: &'a Placement, known: &PartitionBytes) -> Option<Self> {
        if !placement.counts_bytes() {
            return None;
        }
        let bytes = Sizes::reported(placement, known).partitions;
        let takers = placement.members.iter().filter(|member| {
            placement.takes_copies(member) && placement.has_current_space(member.id)
        });
        let room = takers.filter_map(|it| Some((it.id, placement.space_of(it.id)?.disk.room())));
        let mut room = BTreeMap::from_iter(room);
        for (assignment, bytes) in placement.assignments.iter().zip(bytes.values()) {
            for node in assignment.filling() {
                room.entry(node).and_modify(|room| *room = room.saturating_sub(*bytes));
            }
        }
        Some(Self { placement, bytes, room, failed: BTreeSet::new() })
    }

    /// Books a copy of a partition at a member, unless it has one. Returns false if there is no
    /// room for it.
    pub fn book(&mut self, partition: PartitionId, to: NodeId) -> bool {
        let Some(assignment) = self.placement.assignment(partition) else { return false };
        if assignment.holds(to) {
            return true;
        }
        let Some(room) = self.room.get_mut(&to) else { return false };
        if assignment.is_filling(to) {
            // The room is what that copy leaves.
            return *room > 0;
        }
        let bytes = self.bytes.get(&partition).copied().unwrap_or(0);
        room.checked_sub(bytes).map(|left| *room = left).is_some()
    }

    /// The moves that take tight members down to the high-water mark, as far as others have room.
    /// None repeats a move that has `failed`.
    pub fn relief<'m>(mut self, failed: impl Iterator<Item = &'m PlannedMove>) -> Vec<PlannedMove> {
        self.failed.extend(failed.map(|one| (one.partition, one.to)));
        let mut planned = BTreeSet::new();
        let placement = self.placement;
        let givers = placement.members.iter().filter(|member| {
            member.is_active()
                && placement.is_tight(member.id)
                && placement.has_current_space(member.id)
        });
        let mut moves = Vec::new();
        for giver in givers {
            let own = self.relieve(giver, &planned);
            planned.extend(own.iter().map(|one| one.partition));
            moves.extend(own);
        }
        moves
    }

    /// Gives away the largest copies that are within the excess, so that few partitions move. The
    /// smallest one of the rest then covers what is left.
    fn relieve(&mut self, giver: &Member, planned: &BTreeSet<PartitionId>) -> Vec<PlannedMove> {
        let mut excess = self.placement.space_of(giver.id).map_or(0, |it| it.disk.excess());
        let gives_all = excess == u64::MAX;
        // Their owners move these copies without a plan.
        for partition in self.placement.surplus_behind(giver.id) {
            let assignment = &self.placement.assignments[partition.0 as usize];
            if !gives_all && self.room.keys().any(|taker| !assignment.holds(*taker)) {
                excess = excess.saturating_sub(self.bytes[&partition]);
            }
        }
        let offers = self.bytes.iter().map(|(&partition, &bytes)| Offer { partition, bytes });
        let mut offers = Vec::from_iter(offers.filter(|offer| {
            (offer.bytes > 0 || gives_all)
                && !planned.contains(&offer.partition)
                && self.may_give(giver.id, offer.partition)
        }));
        offers.sort_by_key(|offer| Reverse(offer.bytes));
        let mut moves = Vec::new();
        let mut too_large = Vec::new();
        for offer in offers {
            if offer.bytes > excess {
                too_large.push(offer);
            } else if let Some(one) = self.give(giver, offer) {
                moves.push(one);
                excess -= offer.bytes;
            }
        }
        if excess > 0 {
            moves.extend(too_large.into_iter().rev().find_map(|offer| self.give(giver, offer)));
        }
        moves
    }

    /// Whether a member has a copy of a partition that is at rest, and not pinned to that member.
    fn may_give(&self, giver: NodeId, partition: PartitionId) -> bool {
        let placement = self.placement;
        let stays = |node| placement.member(node).is_some_and(Member::is_active);
        placement.pins.get(&partition) != Some(&giver)
            && placement.assignment(partition).is_some_and(|it| {
                it.holds(giver)
                    && it.in_sync().all(stays)
                    && it.filling().next().is_none()
                    && it.target == NodeId(0)
                    && it.count() == usize::from(placement.copies)
            })
    }

    /// Books a copy at the member with the most room, in a zone without another copy if possible.
    fn give(&mut self, giver: &Member, Offer { partition, bytes }: Offer) -> Option<PlannedMove> {
        let placement = self.placement;
        let assignment = placement.assignment(partition)?;
        let zone = |node| placement.member(node).map(|it| &it.zone).filter(|it| !it.is_empty());
        let is_apart = |taker| {
            let mut staying = assignment.in_sync().filter(|node| *node != giver.id);
            zone(taker).is_none() || staying.all(|node| zone(node) != zone(taker))
        };
        let takers = self.room.iter_mut();
        let takers = takers.filter(|(node, room)| {
            **room >= bytes
                && !assignment.holds(**node)
                && !self.failed.contains(&(partition, **node))
        });
        let (to, room) = takers.max_by_key(|(node, room)| (is_apart(**node), **room))?;
        *room -= bytes;
        let owner = assignment.owner()?;
        let role = if owner == giver.id { Role::Owner } else { Role::Copy };
        Some(PlannedMove::new(partition, owner, *to, role))
    }
}
