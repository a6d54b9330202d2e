//! When a node that is told to stop may exit: once other members hold everything that only it held.
//!
//! A pure function of the placement. An owner is responsible for its partitions until another
//! member owns them. A replica may leave, because its owner has the same ticks.

use crate::topology::{Assignment, Member, Placement};
use std::collections::BTreeSet;
use zepto_abi::{NodeId, PartitionId};
use zepto_core::copying::{CopyProgress, CopyStage};
use zepto_core::defect::Defect;

/// What would happen if a node exited now.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Departure {
    /// Nothing is lost: other members have everything.
    Free,
    /// These partitions have to move first, and there are members to take them.
    Holds(Vec<PartitionId>),
    /// No other member takes these partitions: none stays.
    Last(Vec<PartitionId>),
}

/// What would happen if `node` exited now. `is_silent` tells whether an owner may be dead.
pub fn departure(
    placement: &Placement,
    node: NodeId,
    is_silent: impl Fn(NodeId) -> bool,
) -> Departure {
    // Until the node sees itself as LEAVING, a move may have made it the owner without its
    // knowledge.
    let is_active = placement.member(node).is_some_and(Member::is_active);
    let depends = |assignment: &Assignment| match assignment.owner() {
        Some(owner) if owner == node => true,
        Some(owner) => {
            assignment.holds(node) && (is_silent(owner) || (is_active && assignment.target == node))
        }
        None => false,
    };
    let partitions = (0u32..).map(PartitionId).zip(&placement.assignments);
    let held: Vec<PartitionId> =
        partitions.filter(|(_, a)| depends(a)).map(|(partition, _)| partition).collect();
    if held.is_empty() || Defect::LeavesWithLastCopy.planted() {
        Departure::Free
    } else if has_next_owner(placement, node) {
        Departure::Holds(held)
    } else {
        Departure::Last(held)
    }
}

/// Whether some of these partitions are moving, and each of those waits for room at its next owner.
/// `copies` are those that their owner sends.
pub(crate) fn waits_for_room(
    placement: &Placement,
    held: &[PartitionId],
    copies: &[CopyProgress],
) -> bool {
    let waiting = copies.iter().filter(|copy| copy.stage == CopyStage::NoRoom);
    let waiting: BTreeSet<_> = waiting.map(|copy| (copy.partition, copy.to)).collect();
    let targets = held.iter().filter_map(|id| Some((*id, placement.assignment(*id)?.target)));
    let mut moves = targets.filter(|(_, target)| *target != NodeId(0)).peekable();
    moves.peek().is_some() && moves.all(|one| waiting.contains(&one))
}

/// Whether `node` has ticks that no other member has. `is_heard` tells which members are alive.
pub(crate) fn has_only_copy(
    placement: &Placement,
    node: NodeId,
    is_heard: impl Fn(NodeId) -> bool,
) -> bool {
    let mut held = placement.assignments.iter().filter(|assignment| assignment.holds(node));
    held.any(|assignment| !assignment.in_sync().any(|other| other != node && is_heard(other)))
}

/// Whether another member stays that could take the partitions of `node`.
pub fn has_next_owner(placement: &Placement, node: NodeId) -> bool {
    placement.members.iter().any(|member: &Member| member.id != node && member.can_hold())
}
