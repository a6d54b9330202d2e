//! The role of a shard for a partition, according to a view.

use crate::Identity;
use zepto_cluster::topology::MemberState;
use zepto_cluster::view::{View, shard_of};
use zepto_core::PartitionId;

/// The role of this shard for a partition.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum PartitionRole {
    /// None: the partition is on another shard or node, or offline.
    #[default]
    Outside,
    /// Owner, and only one copy is declared.
    SoleOwner,
    /// Owner, with replicas or with fewer replicas than declared.
    Owner,
    /// An in-sync replica.
    Replica,
    /// A replica that is being filled.
    Filling,
    /// Owner, but a replica knows a newer epoch: takes no ticks until that view arrives.
    Fenced,
    /// Owner that gives the partition away: takes no ticks, but those that it took may settle.
    Frozen,
}

impl PartitionRole {
    /// The role that a view gives to a shard.
    pub fn of(view: &View, me: Identity, partition: PartitionId) -> Self {
        let placement = view.placement();
        let Some(member) = placement.member(me.node) else { return Self::Outside };
        let Some(assignment) = placement.assignment(partition) else { return Self::Outside };
        let mine = shard_of(partition, member.shards) == me.shard;
        // The partitions of a joining member begin empty when it is activated.
        let is_joining = member.state == MemberState::Joining;
        if !mine
            || member.incarnation != me.incarnation
            || is_joining
            || placement.is_repairing(partition)
        {
            return Self::Outside;
        }
        if assignment.owner() == Some(me.node) {
            let alone = placement.copies == 1 && assignment.count() == 1;
            return if alone { Self::SoleOwner } else { Self::Owner };
        }
        match (assignment.holds(me.node), assignment.is_filling(me.node)) {
            (true, _) => Self::Replica,
            (false, true) => Self::Filling,
            (false, false) => Self::Outside,
        }
    }

    /// Whether the shard takes ticks from producers.
    pub fn takes(self) -> bool {
        matches!(self, Self::SoleOwner | Self::Owner)
    }

    /// Whether ticks that were taken may settle.
    pub fn settles(self) -> bool {
        matches!(self, Self::SoleOwner | Self::Owner | Self::Frozen)
    }
}
