//! The built-in policy: every member owns and holds its share of partitions, by weight.
//!
//! Moves in progress count as done, so the policy keeps the same goal while they run.

use super::ownership::{self, Candidate, Holder};
use super::{chains, change, is_leaving, owner_of};
use crate::topology::{Assignment, AssignmentChange, ChangeKind, Member, MemberState, Placement};
use zepto_abi::{NodeId, PartitionId};

/// The members that give partitions and copies to others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Givers {
    /// All members.
    All,
    /// Members that leave.
    Leaving,
    /// Members that stay.
    Staying,
}

impl Givers {
    /// Whether no member gives anything.
    fn are_none(self, placement: &Placement) -> bool {
        let leaves = |member: &Member| member.state == MemberState::Leaving;
        self == Self::Leaving && !placement.members.iter().any(leaves)
    }

    fn include(self, placement: &Placement, node: NodeId) -> bool {
        match self {
            Self::All => true,
            Self::Leaving => is_leaving(placement, node),
            Self::Staying => !is_leaving(placement, node),
        }
    }
}

/// All changes of owners that are due: to pinned members, and to bring members within their quotas.
pub(super) fn owner_moves(placement: &Placement, givers: Givers) -> Vec<AssignmentChange> {
    if givers.are_none(placement) {
        return Vec::new();
    }
    let members: Vec<&Member> = placement.members.iter().filter(|m| m.takes_part()).collect();
    let index = |node: NodeId| members.iter().position(|member| member.id == node);
    let candidates: Vec<Candidate> = members.iter().map(|member| candidate(member)).collect();
    let mut changes = Vec::new();
    let mut holders = Vec::with_capacity(placement.assignments.len());
    for (assignment, partition) in placement.assignments.iter().zip((0u32..).map(PartitionId)) {
        let pin = placement.pins.get(&partition).and_then(|node| index(*node));
        let pin = pin.filter(|pin| members[*pin].state == MemberState::Active);
        let moving = assignment.target != NodeId(0);
        let holder = if moving { assignment.target } else { assignment.copies[0] };
        let Some(holder) = index(holder) else {
            holders.push(Holder::Outside);
            continue;
        };
        let stays = pin.unwrap_or(holder);
        if stays != holder && !moving && may_take(placement, assignment, members[stays].id) {
            changes.push(change(placement, partition, ChangeKind::Move(members[stays].id)));
        }
        holders.push(if pin.is_some() || moving {
            Holder::Pinned(stays as u16)
        } else {
            Holder::Movable(holder as u16)
        });
    }
    let moves = if placement.journals.is_on() {
        chains::plan(&placement.assignments, &holders, &candidates)
    } else {
        ownership::plan(&holders, &candidates)
    };
    changes.extend(moves.into_iter().filter_map(|step| {
        let from = members[usize::from(step.from?)];
        let assignment = placement.assignment(step.partition)?;
        let chosen = candidates[usize::from(step.to)].node;
        let nearest = || nearest(placement, assignment);
        let leaves = from.state == MemberState::Leaving;
        let to = leaves.then(nearest).flatten().unwrap_or(chosen);
        let fits = may_take(placement, assignment, to);
        fits.then(|| change(placement, step.partition, ChangeKind::Move(to)))
    }));
    let owner = |change: &AssignmentChange| owner_of(placement, change.partition);
    changes.retain(|change| owner(change).is_some_and(|owner| givers.include(placement, owner)));
    changes
}

/// The member that can own a partition soonest, because it has a copy or is being backfilled. A
/// leaving member gives its partitions to such members, even if they have to move again later.
fn nearest(placement: &Placement, assignment: &Assignment) -> Option<NodeId> {
    let stays = |node: &NodeId| placement.member(*node).is_some_and(Member::can_hold);
    assignment.replicas().chain(assignment.filling()).find(stays)
}

/// Whether a member has a copy or may get one now. The log allows one copy more than declared.
fn may_take(placement: &Placement, assignment: &Assignment, node: NodeId) -> bool {
    let has = assignment.holds(node) || assignment.is_filling(node);
    has || assignment.count() <= usize::from(placement.copies)
}

fn candidate(member: &Member) -> Candidate {
    let stays = member.state == MemberState::Active;
    Candidate { node: member.id, weight: if stays { member.weight } else { 0 } }
}

/// Moves of replicas from members that hold more than their share to members that hold less.
pub(super) fn copy_moves(placement: &Placement, givers: Givers) -> Vec<AssignmentChange> {
    if givers.are_none(placement) {
        return Vec::new();
    }
    let members: Vec<&Member> = placement.members.iter().filter(|m| m.takes_part()).collect();
    let index = |node: NodeId| members.iter().position(|member| member.id == node);
    let candidates: Vec<Candidate> = members.iter().map(|member| candidate(member)).collect();
    let mut held = vec![0; members.len()];
    for node in placement.assignments.iter().flat_map(Assignment::in_sync) {
        if let Some(member) = index(node) {
            held[member] += 1;
        }
    }
    let partitions = placement.assignments.len();
    let quotas = copy_quotas(&candidates, &held, partitions);
    let pairs = || held.iter().zip(&quotas);
    let mut excess: Vec<usize> = pairs().map(|(held, quota)| held.saturating_sub(*quota)).collect();
    let gives = members
        .iter()
        .map(|it| givers.include(placement, it.id) && !placement.is_restarting(it.id));
    excess.iter_mut().zip(gives).for_each(|(excess, gives)| *excess *= usize::from(gives));
    let mut room: Vec<usize> = pairs().map(|(held, quota)| quota.saturating_sub(*held)).collect();
    let mut changes = Vec::new();
    for (assignment, partition) in placement.assignments.iter().zip((0u32..).map(PartitionId)) {
        if excess.iter().all(|excess| *excess == 0) {
            break;
        }
        if assignment.count() > usize::from(placement.copies) {
            continue;
        }
        let from = assignment.replicas().filter_map(index).max_by_key(|from| excess[*from]);
        let Some(from) = from.filter(|from| excess[*from] > 0) else { continue };
        let stays = |node: &NodeId| *node != members[from].id;
        let zones: Vec<&str> = assignment
            .in_sync()
            .filter(stays)
            .filter_map(|node| Some(placement.member(node)?.zone.as_str()))
            .filter(|zone| !zone.is_empty())
            .collect();
        // Zones never cost a copy: a replica that has to leave its member may go to any zone.
        let has_to_go = candidates[from].weight == 0;
        let any = has_to_go || zones.contains(&members[from].zone.as_str());
        let apart = |to: usize| !zones.contains(&members[to].zone.as_str());
        // All members below their quotas may have a copy already. A replica that has to leave then
        // goes to another member, which exceeds its quota for a while.
        let has_room = |to: usize| room[to] > 0 || (has_to_go && candidates[to].weight > 0);
        let is_new = |node| !assignment.holds(node) && !assignment.is_filling(node);
        let fits = |to: &usize| has_room(*to) && is_new(members[*to].id) && (any || apart(*to));
        let rank = |to: &usize| (room[*to] > 0, apart(*to), room[*to]);
        let Some(to) = (0..members.len()).filter(fits).max_by_key(rank) else { continue };
        excess[from] -= 1;
        room[to] = room[to].saturating_sub(1);
        changes.push(change(placement, partition, ChangeKind::Fill(members[to].id)));
    }
    changes
}

/// How many copies each member should hold, by weight. No member gets more copies than there are
/// partitions; the others share the rest.
fn copy_quotas(candidates: &[Candidate], held: &[usize], partitions: usize) -> Vec<usize> {
    let mut open = candidates.to_vec();
    let mut left = held.iter().sum::<usize>();
    let mut quotas = vec![0; held.len()];
    while open.iter().any(|candidate| candidate.weight > 0) {
        let shares = ownership::quotas(left, &open, held);
        let is_full = |member: &usize| shares[*member] > partitions;
        let full: Vec<usize> = (0..shares.len()).filter(is_full).collect();
        if full.is_empty() {
            quotas.iter_mut().zip(&shares).for_each(|(quota, share)| *quota += share);
            break;
        }
        for member in full {
            quotas[member] = partitions;
            left -= partitions;
            open[member].weight = 0;
        }
    }
    quotas
}
