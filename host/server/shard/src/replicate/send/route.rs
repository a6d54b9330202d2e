//! The lanes over which an owner sends the ticks of a partition to its other copies.
//!
//! A copy *may be in sync by now* once its fill has been reported as complete: the control log may
//! have admitted it before this shard's view shows that. So no tick may settle without it.

use crate::Identity;
use zepto_cluster::topology::{Assignment, Placement};
use zepto_cluster::view::{Destination, View, shard_of};
use zepto_core::limits::{COPIES_MAX, IN_SYNC_MAX};
use zepto_core::{Incarnation, NodeId, PartitionId};

const ROUTE_LANES: usize = IN_SYNC_MAX + COPIES_MAX;

/// The lanes that carry the ticks of a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Route {
    /// Indices of lanes: to in-sync replicas first, then to copies that may be in sync by now, then
    /// to other copies that are being filled.
    lanes: [u16; ROUTE_LANES],
    len: u8,
    in_sync: u8,
    binding: u8,
    /// Every replica that is in sync, or may be by now, has a lane and lacks no unsettled tick.
    pub is_complete: bool,
    /// The route is complete, and there are as many copies as declared.
    pub has_enough_copies: bool,
    /// A replica that is in sync, or may be by now, has no room for new ticks in memory or on disk.
    pub has_full_replica: bool,
    /// There are too few copies without those that have no room while they are being filled.
    pub waits_for_room: bool,
}

impl Route {
    /// No lanes and no reason to refuse a tick. Partitions that the shard does not own have this.
    pub const NONE: Self = Self {
        lanes: [0; ROUTE_LANES],
        len: 0,
        in_sync: 0,
        binding: 0,
        is_complete: true,
        has_enough_copies: true,
        has_full_replica: false,
        waits_for_room: false,
    };

    #[inline]
    pub fn lanes(&self) -> &[u16] {
        &self.lanes[..usize::from(self.len)]
    }

    /// Whether the route takes the ticks of any producer, if its lanes have room. Otherwise it
    /// takes at most those of producers that wait only for the owner's memory.
    #[inline]
    pub fn is_plain(&self) -> bool {
        self.has_enough_copies && !self.has_full_replica && !self.waits_for_room
    }

    /// The lanes to in-sync replicas.
    pub fn in_sync_lanes(&self) -> &[u16] {
        &self.lanes[..usize::from(self.in_sync)]
    }

    /// The lanes to replicas that may become the owner. A partition that one of them does not
    /// accept may already have another owner.
    pub fn binding_lanes(&self) -> &[u16] {
        &self.lanes[..usize::from(self.binding)]
    }

    pub fn add(&mut self, place: usize) {
        self.lanes[usize::from(self.len)] = place as u16;
        self.len += 1;
    }

    /// The lanes that were added so far lead to in-sync replicas.
    pub fn end_in_sync(&mut self) {
        self.in_sync = self.len;
        self.binding = self.len;
    }

    /// The lanes that were added since [`Self::end_in_sync`] lead to copies that may be in sync by
    /// now.
    pub fn end_binding(&mut self) {
        self.binding = self.len;
    }
}

/// Whether a member's copy of an owned partition is being filled, rather than in sync; `None` if
/// the member has no copy.
pub(crate) fn is_filling(
    view: &View,
    me: NodeId,
    partition: PartitionId,
    node: NodeId,
) -> Option<bool> {
    let assignment = view.placement().assignment(partition)?;
    let mine = assignment.owner() == Some(me);
    let filling = assignment.is_filling(node);
    (mine && (filling || assignment.holds(node))).then_some(filling)
}

/// A shard with a copy, and the incarnation of its node.
pub(crate) type Target = (Destination, Incarnation);

/// The shards with the other copies of an owned partition.
pub(crate) struct Targets<'a> {
    placement: &'a Placement,
    partition: PartitionId,
    assignment: &'a Assignment,
}

impl<'a> Targets<'a> {
    /// `None` if this shard does not own the partition, or is still repairing its own copy.
    pub fn of(view: &'a View, me: Identity, partition: PartitionId) -> Option<Self> {
        let placement = view.placement();
        let assignment = placement.assignment(partition)?;
        if assignment.owner() != Some(me.node) || placement.is_repairing(partition) {
            return None;
        }
        let member = placement.member(me.node)?;
        let is_mine =
            member.incarnation == me.incarnation && shard_of(partition, member.shards) == me.shard;
        is_mine.then_some(Self { placement, partition, assignment })
    }

    pub fn in_sync(&self) -> impl Iterator<Item = Target> {
        self.assignment.replicas().filter_map(|node| self.target(node))
    }

    pub fn filling(&self) -> impl Iterator<Item = Target> {
        self.assignment.filling().filter_map(|node| self.target(node))
    }

    pub fn all(&self) -> impl Iterator<Item = Target> {
        self.in_sync().chain(self.filling())
    }

    fn target(&self, node: NodeId) -> Option<Target> {
        let member = self.placement.member(node)?;
        let shard = shard_of(self.partition, member.shards);
        Some((Destination { node, shard }, member.incarnation))
    }
}
