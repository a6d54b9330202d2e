//! What becomes of a copy that a start has brought back from a journal, or that was rewound.

use crate::topology::journals::OfferedCopy;
use crate::topology::{Member, MemberState, Placement};
use zepto_abi::{Incarnation, NodeId};
use zepto_core::defect::Defect;
pub use zepto_core::journaled::Aside;

/// What a shard does with a copy that is in its store, and has no role.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    /// The node serves the copy as the partition's owner.
    Leads,
    /// The copy may still lead or catch up. A fill may replace it at any moment.
    Stays(Option<Aside>),
    /// The copy is of no further use.
    Dropped(Option<Aside>),
}

/// Decides about a copy of an incarnation of a node, as the copy is now. It has carried out the
/// deletions up to the index `deleted`.
pub fn fate(
    placement: &Placement,
    node: NodeId,
    own: Incarnation,
    copy: &OfferedCopy,
    deleted: u64,
) -> Fate {
    let OfferedCopy { partition, base_epoch, .. } = *copy;
    let member = placement.member(node);
    let Some(member) =
        member.filter(|it| it.incarnation >= own && it.state != MemberState::Joining)
    else {
        return Fate::Stays(None);
    };
    let assignment = placement.assignment(partition).filter(|_| member.incarnation == own);
    let is_owner = assignment.is_some_and(|it| it.owner() == Some(node));
    let is_offline = assignment
        .is_some_and(|it| !placement.member(it.copies[0]).is_some_and(Member::takes_part));
    let is_offered = placement.journals.offered(node, partition).is_some()
        && !assignment.is_some_and(|it| it.holds(node));
    let can_delete = placement.deletions.has_all_after(deleted);
    // Copies that lack the same deletions get the same index, and so share a file.
    let next = placement.deletions.after(deleted).next();
    let is_known = can_delete && !placement.may_be_forked(partition, node);
    let deleted = if is_known { next.map_or(placement.index, |(at, _)| at - 1) } else { 0 };
    let aside = |from| (!Defect::SurplusDropped.planted()).then_some(Aside { from, deleted });
    let lacking = placement.lacking_from(node, copy).and_then(aside);
    match (is_owner, can_delete) {
        _ if base_epoch < placement.began(partition) => Fate::Dropped(aside(1)),
        (_, true) if assignment.is_some() && placement.is_repairing(partition) => {
            Fate::Stays(lacking)
        }
        (true, true) => Fate::Leads,
        (true, false) => Fate::Dropped(aside(1)),
        (false, true) if is_offline || is_offered => Fate::Stays(lacking),
        // The copy cannot catch up. It is kept, because the owner has not yet read its own cold
        // ticks, which may be damaged.
        (false, false) if is_offered && placement.journals.has_history => Fate::Stays(lacking),
        (false, _) => Fate::Dropped(lacking),
    }
}
