//! Disk space as a budget: what the log knows of each member's disk, and what follows from that.
//!
//! Members report their [`DiskUse`]. One that reaches the limit for copies is *tight*, until it is
//! down at the high-water mark again. Each rule below reads only these reports and the placement.
//!
//! * The leader plans no move that takes a member beyond the mark, and moves the excess of tight
//!   ones ([`Budget`]).
//! * The log takes a surplus copy from a tight member first (`topology::copies`).
//! * A tight member fetches no old ticks, while the partition goes on taking new ones
//!   ([`Placement::waits_for_disk`]).
//! * An owner offers such a copy to the other members (`balance::Detours`).
//! * A full member lets producers wait while room is being made ([`Patience`]).

mod budget;
mod patience;

pub use budget::{Budget, PartitionBytes};
pub use patience::{Patience, Situation};

use crate::recovery::RecoveryStep;
use crate::room::Sizes;
use crate::topology::{Command, Member, Placement};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use zepto_abi::{NodeId, PartitionId};
use zepto_core::disk_use::DiskUse;

/// A member reports a change of more than 1/N of its capacity. So a cluster with nearly empty disks
/// reports nothing, and a disk that fills up costs N entries of the log.
const REPORTED_PART: u64 = 64;
/// Room of over 1/N of the capacity is worth a new plan.
const AMPLE_PART: u64 = 16;

/// What a member has told the log about its disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SpaceReport {
    /// Its bytes.
    pub disk: DiskUse,
    /// The number of its copies at that time, in sync or catching up. While it has another number,
    /// the report is outdated.
    pub copies: u32,
    /// Whether the member gives copies away, and takes none.
    pub is_tight: bool,
}

/// The loss of a member whose copies the others have no room for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Shortfall {
    /// The name of the member.
    pub node: String,
    /// About the bytes that the others lack below their high-water marks.
    pub bytes: u64,
}

impl Placement {
    /// The last report of a member. There is none while all disks are nearly empty.
    pub fn space_of(&self, node: NodeId) -> Option<&SpaceReport> {
        self.spaces.get(&node)
    }

    /// Whether a member has reached the limit for copies, and is not down at the mark again.
    pub fn is_tight(&self, node: NodeId) -> bool {
        self.space_of(node).is_some_and(|report| report.is_tight)
    }

    /// Whether the bytes that a member has of a partition are live.
    pub fn needs_bytes_of(&self, node: NodeId, partition: PartitionId) -> bool {
        self.assignment(partition).is_some_and(|it| it.holds(node) || it.is_filling(node))
            || self.catches_up_from(node, partition).is_some()
    }

    /// The entry with which a member has to report its disk, if any.
    pub fn report_space(&self, me: &Member, disk: DiskUse) -> Option<Command> {
        let is_tight = match self.is_tight(me.id) {
            true => disk.excess() > 0,
            false => disk.room_for_copies() == 0,
        };
        let report = SpaceReport { disk, copies: self.copies_of(me.id), is_tight };
        let differs = |old: u64, new: u64| old.abs_diff(new) > disk.capacity / REPORTED_PART;
        let is_due = match self.space_of(me.id) {
            None => is_tight || differs(0, disk.live) || !self.spaces.is_empty(),
            Some(old) => {
                (old.is_tight, old.copies) != (is_tight, report.copies)
                    || old.disk.is_full() != disk.is_full()
                    || differs(old.disk.live, disk.live)
                    || differs(old.disk.capacity, disk.capacity)
            }
        };
        let step = RecoveryStep::Space(me.id, me.incarnation, report);
        is_due.then(|| Command::Recovery(Box::new(step)))
    }

    /// The members with a report whose disks have little room or take no ticks. One that leaves
    /// this set may take its share again.
    pub(crate) fn short_of_room(&self) -> BTreeSet<NodeId> {
        let short = self.spaces.iter().filter(|(node, SpaceReport { disk, .. })| {
            disk.room() <= disk.capacity / AMPLE_PART || !self.has_sound_disk(**node)
        });
        short.map(|(node, _)| *node).collect()
    }

    fn copies_of(&self, node: NodeId) -> u32 {
        let held = self.assignments.iter().filter(|assignment| assignment.holds(node));
        (held.count() + self.copies_behind(node).count()) as u32
    }

    /// The copies that a member has back from its journal, and that are not in sync yet.
    fn copies_behind(&self, node: NodeId) -> impl Iterator<Item = PartitionId> {
        let all = (0..).map(PartitionId).zip(&self.assignments);
        let behind = all.filter(move |(partition, assignment)| {
            !assignment.holds(node) && self.catches_up_from(node, *partition).is_some()
        });
        behind.map(|(partition, _)| partition)
    }

    /// The copies that a member with a full disk gives up instead of catching up. They are only
    /// enough for its excess, so that the others get room, and none unless another member has room.
    fn surplus_behind(&self, node: NodeId) -> BTreeSet<PartitionId> {
        let report = self.space_of(node).filter(|report| {
            report.disk.is_full() && self.has_current_space(node) && self.may_be_relieved()
        });
        let Some(SpaceReport { disk, copies, .. }) = report else { return BTreeSet::new() };
        let average = disk.live / u64::from(*copies).max(1);
        self.copies_behind(node).take(disk.excess().div_ceil(average.max(1)) as usize).collect()
    }

    /// The fills of a tight member that should go to another one.
    pub(crate) fn fills_to_give_up(&self, node: NodeId) -> Vec<PartitionId> {
        let surplus = self.surplus_behind(node);
        let all = (0..).map(PartitionId).zip(&self.assignments);
        let filling = all.filter(|(_, it)| it.is_filling(node)).map(|(partition, _)| partition);
        let is_new = |partition| self.catches_up_from(node, partition).is_none();
        filling.filter(|partition| is_new(*partition) || surplus.contains(partition)).collect()
    }

    /// Whether a member has no room to be filled with a partition. A copy that catches up fetches
    /// only the new ticks that it has missed, so it has room unless the disk is full.
    pub fn lacks_disk_for(&self, partition: PartitionId, to: NodeId) -> bool {
        self.space_of(to).is_some_and(|SpaceReport { disk, is_tight, .. }| {
            *is_tight && (disk.is_full() || self.catches_up_from(to, partition).is_none())
        })
    }

    /// Whether a fill ends at the limit for copies. One that catches up goes on until the disk is
    /// full, and so does one without which the partition would go offline, because its last member
    /// stops.
    pub fn spares_room_for_new_ticks(&self, partition: PartitionId, to: NodeId) -> bool {
        let stays =
            |node| self.member(node).is_some_and(Member::is_active) || self.drained.contains(&node);
        self.assignment(partition).is_some_and(|it| it.in_sync().any(stays))
            && self.catches_up_from(to, partition).is_none()
    }

    /// Whether a member fetches no earlier ticks of a partition until its disk has more room.
    pub fn waits_for_disk(&self, partition: PartitionId, to: NodeId) -> bool {
        self.is_tight(to) && self.spares_room_for_new_ticks(partition, to)
    }

    /// The active members whose copies wait for room on their disks.
    pub fn waiting_for_disk(&self) -> impl Iterator<Item = &Member> {
        self.members.iter().filter(|member| {
            let mut all = (0..).map(PartitionId).zip(&self.assignments);
            self.is_tight(member.id)
                && all
                    .any(|(id, it)| it.is_filling(member.id) && self.waits_for_disk(id, member.id))
        })
    }

    /// The worst loss of one member that the others could not absorb, if there is one. With one
    /// copy, or without a member to spare, nothing is rebuilt whatever the room.
    pub fn shortfall(&self) -> Option<Shortfall> {
        let holders = Vec::from_iter(self.members.iter().filter(|member| member.can_hold()));
        if !self.counts_bytes() || !(2..holders.len()).contains(&self.copies.into()) {
            return None;
        }
        let sizes = Sizes::reported(self, &PartitionBytes::new());
        // A loss takes away the most either with the most ticks, or with the largest disk.
        let largest = |of: fn(&DiskUse) -> u64| {
            holders.iter().max_by_key(|it| self.space_of(it.id).map(|report| of(&report.disk)))
        };
        let losses = [largest(|disk| disk.live), largest(|disk| disk.capacity)];
        let shortfalls = losses.into_iter().flatten().map(|lost| Shortfall {
            node: lost.name.clone(),
            bytes: sizes.missing(self, &[lost.id], self.copies),
        });
        shortfalls.filter(|it| it.bytes > 0).max_by_key(|it| it.bytes)
    }
}

#[cfg(test)]
mod tests;
