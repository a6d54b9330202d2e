//! What owners should change about their partitions, so that in the end every member has its share.
//!
//! Pure functions of the placement. The leader of the log plans the moves that give every member
//! its share ([`wave`]), and they become a job. Every owner begins its part of them ([`planned`]).
//! Owners do not wait for a plan where data is at stake: they fill missing copies, and a leaving
//! member gives everything away by itself.

mod chains;
mod detours;
pub mod ownership;
pub mod ring;
mod shares;

pub use detours::Detours;
pub(crate) use detours::with_lack_of_disk;

use crate::space::Budget;
use crate::topology::jobs::{Jobs, PlannedMove, Role};
use crate::topology::{
    Assignment, AssignmentChange, Balancing, ChangeKind, MemberState, Placement,
};
use shares::{Givers, copy_moves, owner_moves};
use std::collections::{BTreeMap, BTreeSet};
use zepto_abi::{NodeId, PartitionId};
use zepto_core::limits::{CHANGES_MAX, MOVES_MAX};

/// What decides about moves besides the placement.
#[derive(Clone, Copy, Debug)]
pub struct Guide<'a> {
    /// Whether an operator has paused the balancing.
    pub balancing: Balancing,
    /// The jobs.
    pub jobs: &'a Jobs,
    /// Milliseconds since 1970, UTC.
    pub now_ms: u64,
}

/// The changes that `me` should propose now, so that at most [`MOVES_MAX`] are in progress, apart
/// from the rest of a group.
pub fn planned(placement: &Placement, me: NodeId, guide: &Guide<'_>) -> Vec<AssignmentChange> {
    let is_mine = |assignment: &&Assignment| assignment.owner() == Some(me);
    let busy = |assignment: &&Assignment| is_moving(placement, assignment);
    let mine = placement.assignments.iter().filter(is_mine);
    let mut room = MOVES_MAX.saturating_sub(mine.filter(busy).count());
    if placement.assignments.is_empty() {
        return Vec::new();
    }
    let is_mine = |change: &AssignmentChange| owner_of(placement, change.partition) == Some(me);
    let mut changes: Vec<AssignmentChange> = surplus_copies(placement).filter(is_mine).collect();
    changes.extend(owner_moves(placement, Givers::Leaving).into_iter().filter(is_mine));
    if changes.is_empty() {
        changes = copy_moves(placement, Givers::Leaving).into_iter().filter(is_mine).collect();
    }
    // A partition that is already moving is not counted against the limit again. Its copy may wait
    // for room forever.
    changes.retain(|change| {
        let is_counted = placement.assignment(change.partition).as_ref().is_some_and(busy);
        is_counted || room.checked_sub(1).map(|left| room = left).is_some()
    });
    if guide.balancing == Balancing::Running {
        changes.extend(guide.jobs.to_begin(placement, me, guide.now_ms, room));
    }
    changes
}

/// What a strategy leaves to the built-in policy. Pins are followed in any case.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Rest {
    /// The built-in policy moves nothing.
    #[default]
    Stays,
    /// The built-in policy balances only the copies.
    Copies,
    /// The built-in policy balances the copies, and the owners of the partitions that the strategy
    /// has not named.
    Balanced,
}

/// What a [`wave`] may move.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope<'a> {
    /// Everything.
    All,
    /// What a strategy leaves to the built-in policy.
    Rest {
        /// How much the built-in policy may move.
        rest: Rest,
        /// The partitions that the strategy has named, as in
        /// [`Choice`](crate::topology::strategy::Choice).
        named: &'a BTreeMap<PartitionId, Role>,
        /// The strategy's moves that have not begun. They count as done.
        moves: &'a [PlannedMove],
    },
}

/// The next moves that give every member its share: first owners, and once all owners are in place,
/// copies. Does not include what owners do without a plan.
pub fn wave(placement: &Placement, scope: Scope<'_>) -> Vec<PlannedMove> {
    wave_within(placement, scope, None)
}

/// Like [`wave`], without the moves that exceed a budget.
pub fn wave_within(
    placement: &Placement,
    scope: Scope<'_>,
    mut budget: Option<Budget<'_>>,
) -> Vec<PlannedMove> {
    let mut fits = |change: &AssignmentChange| match (change.what, &mut budget) {
        (ChangeKind::Move(to) | ChangeKind::Fill(to), Some(budget)) => {
            budget.book(change.partition, to)
        }
        _ => true,
    };
    let planned = |change: AssignmentChange| {
        let from = owner_of(placement, change.partition)?;
        let (to, role) = match change.what {
            ChangeKind::Move(to) => (to, Role::Owner),
            ChangeKind::Fill(to) => (to, Role::Copy),
            _ => return None,
        };
        Some(PlannedMove::new(change.partition, from, to, role))
    };
    let (rest, named, moves) = match scope {
        Scope::All => (Rest::Balanced, &BTreeMap::new(), &[][..]),
        Scope::Rest { rest, named, moves } => (rest, named, moves),
    };
    let mut changes = if rest == Rest::Balanced && !named.is_empty() {
        owner_moves(&with_pins_for(placement, named, moves), Givers::Staying)
    } else {
        owner_moves(placement, Givers::Staying)
    };
    changes.retain(|AssignmentChange { partition, .. }| {
        placement.pins.contains_key(partition)
            || (rest == Rest::Balanced && !named.contains_key(partition))
    });
    changes.retain(&mut fits);
    if rest != Rest::Stays && changes.is_empty() && moves.is_empty() && is_calm(placement) {
        changes = copy_moves(placement, Givers::Staying);
        changes.retain(|change| named.get(&change.partition) != Some(&Role::Copy));
        changes.retain(fits);
    }
    changes.into_iter().filter_map(planned).collect()
}

/// The placement with the partitions of a strategy pinned where they will be.
fn with_pins_for(
    placement: &Placement,
    named: &BTreeMap<PartitionId, Role>,
    moves: &[PlannedMove],
) -> Placement {
    let coming = moves.iter().filter(|one| one.role == Role::Owner);
    let staying = named.keys().filter_map(|partition| {
        let assignment = placement.assignment(*partition)?;
        let target = Some(assignment.target).filter(|target| *target != NodeId(0));
        Some((*partition, target.or(assignment.owner())?))
    });
    let mut pinned = placement.clone();
    for (partition, node) in coming.map(|one| (one.partition, one.to)).chain(staying) {
        pinned.pins.entry(partition).or_insert(node);
    }
    pinned
}

/// The next changes of every owner, if each backfill and each change of an owner succeeds at once.
pub fn next_changes(placement: &Placement) -> BTreeMap<NodeId, Vec<AssignmentChange>> {
    next_changes_of(placement, Givers::All)
}

/// Like [`next_changes`], but only the changes that owners make without a plan.
pub(crate) fn next_needed(placement: &Placement) -> BTreeMap<NodeId, Vec<AssignmentChange>> {
    next_changes_of(placement, Givers::Leaving)
}

fn next_changes_of(
    placement: &Placement,
    givers: Givers,
) -> BTreeMap<NodeId, Vec<AssignmentChange>> {
    let settling = settling(placement);
    if !settling.is_empty() {
        return settling;
    }
    let mut changes = owner_moves(placement, givers);
    if changes.is_empty() {
        changes = copy_moves(placement, givers);
    }
    by_owner(placement, changes)
}

/// What follows the moves that have begun: the next changes of every owner.
fn settling(placement: &Placement) -> BTreeMap<NodeId, Vec<AssignmentChange>> {
    by_owner(placement, begun(placement).chain(surplus_copies(placement)))
}

/// Changes by the owners that propose them.
pub(crate) fn by_owner(
    placement: &Placement,
    changes: impl IntoIterator<Item = AssignmentChange>,
) -> BTreeMap<NodeId, Vec<AssignmentChange>> {
    let mut by_owner: BTreeMap<NodeId, Vec<AssignmentChange>> = BTreeMap::new();
    for change in changes {
        if let Some(owner) = owner_of(placement, change.partition) {
            by_owner.entry(owner).or_default().push(change);
        }
    }
    by_owner
}

/// What follows the backfills and moves that have begun, once they succeed.
pub(crate) fn begun(placement: &Placement) -> impl Iterator<Item = AssignmentChange> + '_ {
    let partitions = (0u32..).map(PartitionId).zip(&placement.assignments);
    partitions.filter_map(|(partition, assignment)| {
        let what = match assignment.filling().next() {
            Some(node) => ChangeKind::Admit(node),
            None if assignment.target != NodeId(0) => ChangeKind::Switch(assignment.target),
            None => return None,
        };
        Some(change(placement, partition, what))
    })
}

/// Whether every member has its share by the built-in policy: nothing moves or has to move.
pub fn is_balanced(placement: &Placement) -> bool {
    is_at_rest(placement)
        && owner_moves(placement, Givers::All).is_empty()
        && copy_moves(placement, Givers::All).is_empty()
}

/// Whether nothing moves or has to move.
pub fn is_reached(placement: &Placement, guide: &Guide<'_>) -> bool {
    let is_decided = guide.jobs.open().next().is_none() && !guide.jobs.is_due();
    if is_decided { is_at_rest(placement) } else { is_balanced(placement) }
}

/// Whether no member joins, and nothing moves.
fn is_at_rest(placement: &Placement) -> bool {
    !placement.members.iter().any(|member| member.state == MemberState::Joining)
        && !placement.assignments.iter().any(|assignment| is_moving(placement, assignment))
        && is_calm(placement)
}

/// Whether no partition is being moved or backfilled.
fn is_calm(placement: &Placement) -> bool {
    let is_calm = |a: &Assignment| a.target == NodeId(0) && a.filling().next().is_none();
    placement.assignments.iter().all(is_calm)
}

/// Whether nothing moves or will move without a job.
pub(crate) fn is_settled(placement: &Placement) -> bool {
    let is_held = |a: &Assignment| !a.in_sync().any(|node| is_leaving(placement, node));
    is_calm(placement) && placement.assignments.iter().all(is_held)
}

/// How many partitions a member still has to receive: backfills and moves that are in progress, or
/// else those that will begin next. Moves that wait for their time or for disk space do not count.
pub fn awaited(placement: &Placement, node: NodeId, guide: &Guide<'_>) -> usize {
    let comes = |(partition, a): &(PartitionId, &Assignment)| {
        (a.is_filling(node) || a.target == node) && !placement.waits_for_disk(*partition, node)
    };
    let coming = (0..).map(PartitionId).zip(&placement.assignments).filter(comes).count();
    if coming > 0 || placement.is_tight(node) {
        return coming;
    }
    let is_given = |change: &&AssignmentChange| match change.what {
        ChangeKind::Move(to) | ChangeKind::Fill(to) => to == node,
        _ => false,
    };
    if guide.balancing == Balancing::Running {
        let jobs = guide.jobs;
        let due = jobs.open().filter(|(_, one)| !one.waits(guide.now_ms));
        let to_node = due.filter(|(_, one)| one.planned.to == node).count();
        let waits = jobs.open().any(|(_, one)| one.waits(guide.now_ms));
        if to_node > 0 || waits || !jobs.is_due() {
            return to_node;
        }
        return match wave(placement, Scope::All).iter().filter(|one| one.to == node).count() {
            // Copies are planned only after the moves and backfills of other members.
            0 => copy_moves(placement, Givers::Staying).iter().filter(is_given).count(),
            moves => moves,
        };
    }
    let moves = owner_moves(placement, Givers::Leaving).iter().filter(is_given).count();
    if moves > 0 {
        return moves;
    }
    copy_moves(placement, Givers::Leaving).iter().filter(is_given).count()
}

fn owner_of(placement: &Placement, partition: PartitionId) -> Option<NodeId> {
    placement.assignment(partition).and_then(Assignment::owner)
}

/// What `me` should propose now: first the changes that its shards have found, then those of the
/// plan. One change for each partition, and at most as many as an entry may have.
pub fn proposals(
    placement: &Placement,
    me: NodeId,
    found: &[AssignmentChange],
    guide: &Guide<'_>,
) -> Vec<AssignmentChange> {
    let is_new = |change: &&AssignmentChange| {
        let held = placement.assignment(change.partition);
        held.is_some_and(|held| held.epoch == change.epoch && held.owner() == Some(me))
    };
    let mut taken = BTreeSet::new();
    let found: Vec<AssignmentChange> = found.iter().filter(is_new).copied().collect();
    let all = found.into_iter().chain(planned(placement, me, guide));
    all.filter(|change| taken.insert(change.partition)).take(CHANGES_MAX).collect()
}

/// Partitions of `me` whose next owner is in sync. They can be switched once they are frozen and
/// all copies have confirmed their ticks.
pub fn switches(placement: &Placement, me: NodeId) -> Vec<AssignmentChange> {
    let ready = |(partition, assignment): (PartitionId, &Assignment)| {
        let target = assignment.target;
        let active = placement.member(target).is_some_and(|m| m.state == MemberState::Active);
        let mine = assignment.owner() == Some(me) && assignment.holds(target);
        (mine && active).then_some(AssignmentChange {
            partition,
            epoch: assignment.epoch,
            what: ChangeKind::Switch(target),
        })
    };
    let partitions = (0u32..).map(PartitionId).zip(&placement.assignments);
    partitions.filter_map(ready).take(MOVES_MAX).collect()
}

/// Whether a partition has not reached its target yet.
pub fn is_moving(placement: &Placement, assignment: &Assignment) -> bool {
    assignment.target != NodeId(0) || assignment.count() > usize::from(placement.copies)
}

/// Whether the copy that a partition of `me` is getting only balances the members: the partition
/// has enough copies, and none of them is on a leaving member.
pub fn is_optional(placement: &Placement, me: NodeId, partition: PartitionId) -> bool {
    let Some(assignment) = placement.assignment(partition) else { return false };
    let leaves = |node| is_leaving(placement, node);
    assignment.owner() == Some(me)
        && assignment.count() > usize::from(placement.copies)
        && assignment.filling().next().is_some()
        && !assignment.in_sync().any(leaves)
}

fn change(placement: &Placement, partition: PartitionId, what: ChangeKind) -> AssignmentChange {
    let epoch = placement.assignments[partition.0 as usize].epoch;
    AssignmentChange { partition, epoch, what }
}

fn is_leaving(placement: &Placement, node: NodeId) -> bool {
    placement.member(node).is_some_and(|member| member.state == MemberState::Leaving)
}

/// Copies beyond the declared number, which were made for a move that was cancelled.
fn surplus_copies(placement: &Placement) -> impl Iterator<Item = AssignmentChange> + '_ {
    let partitions = (0u32..).map(PartitionId).zip(&placement.assignments);
    partitions.filter_map(|(partition, assignment)| {
        let is_settled = assignment.target == NodeId(0) && assignment.filling().next().is_none();
        let is_surplus = assignment.in_sync().count() > usize::from(placement.copies);
        let leaves = |node: &NodeId| is_leaving(placement, *node);
        let spare = assignment.replicas().max_by_key(leaves).filter(|_| is_settled && is_surplus);
        spare.map(|node| change(placement, partition, ChangeKind::Drop(node)))
    })
}

#[cfg(test)]
mod tests;
