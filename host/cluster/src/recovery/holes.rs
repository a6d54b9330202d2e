//! Offered copies that lack the ticks of damaged chunks. Part of `apply`.
//!
//! If such a copy would lead, its partition is *being repaired* first. The node is its owner, but
//! serves nothing, and all holders stay eligible. It fetches what the other copies have of its
//! holes, and reports what is left. Then the leader is chosen again.

use super::choice::Absent;
use crate::topology::copies::Tally;
use crate::topology::journals::{Condition, Offer};
use crate::topology::{Event, Placement};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::Arc;
use zepto_abi::{Epoch, NodeId, PartitionId};
use zepto_core::defect::Defect;
pub use zepto_core::journaled::HoledCopy;

/// What the log knows about holes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Holes {
    /// The offered copies with holes, each with whether its node has tried to repair it.
    copies: BTreeMap<(PartitionId, NodeId), (HoledCopy, bool)>,
    /// The partitions under repair: since when, and whether they wait for missing holders.
    pub(super) repairing: BTreeMap<PartitionId, (Epoch, Absent)>,
}

/// A node's report that it has repaired a copy as far as the other copies allow, and has saved the
/// result.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Repaired {
    /// The partition.
    pub partition: PartitionId,
    /// See [`Placement::repairing_since`].
    pub since: Epoch,
    /// The first sequence of the holes that are left, and the most ticks that they lack.
    pub left: Option<(u64, u64)>,
}

/// A copy that may have the ticks of a hole.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Source {
    /// Its node.
    pub node: NodeId,
    /// Its base epoch.
    pub base_epoch: Epoch,
    /// Below this sequence, both copies have one history. Beyond it, only a digest shows that.
    pub same_below: u64,
}

impl Holes {
    pub(crate) fn partitions(&self) -> impl Iterator<Item = PartitionId> {
        self.copies.keys().map(|(partition, _)| *partition).chain(self.repairing.keys().copied())
    }

    pub(crate) fn add(&mut self, node: NodeId, all: &[HoledCopy]) {
        self.copies.extend(all.iter().map(|copy| ((copy.partition, node), (*copy, false))));
    }

    /// Forgets the copies that are no longer offered.
    pub(crate) fn tidy(&mut self, offers: &BTreeMap<NodeId, Offer>) {
        self.copies
            .retain(|(id, node), _| offers.get(node).is_some_and(|it| it.copy(*id).is_some()));
    }

    /// Returns whether the partition was being repaired.
    pub(crate) fn end_repair(&mut self, partition: PartitionId) -> bool {
        self.repairing.remove(&partition).is_some()
    }
}

impl Placement {
    pub(crate) fn holes_mut(&mut self) -> &mut Holes {
        &mut Arc::make_mut(&mut self.journals).holes
    }

    /// Whether the owner of a partition is repairing its copy, and so does not serve it yet.
    pub fn is_repairing(&self, partition: PartitionId) -> bool {
        self.repairing_since(partition).is_some()
    }

    /// Why the partitions of a running owner may not have answered.
    pub fn why_unserved(&self, owner: NodeId) -> &'static str {
        if self.owned_by(owner).any(|partition| self.is_repairing(partition)) {
            "it is mending damaged files from other copies, which needs room on its disk"
        } else {
            "its partitions kept moving during the query"
        }
    }

    /// The entry with which the repair of a partition began.
    pub fn repairing_since(&self, partition: PartitionId) -> Option<Epoch> {
        Some(self.journals.holes.repairing.get(&partition)?.0)
    }

    /// The offered copy of a member, if it has holes.
    pub(super) fn holed(&self, partition: PartitionId, node: NodeId) -> Option<&HoledCopy> {
        let known = self.journals.holes.copies.get(&(partition, node));
        known
            .map(|(copy, _)| copy)
            .filter(|copy| copy.ticks > 0 && !Defect::HoledCopyLeads.planted())
    }

    /// Whether the offered copy of a member lacks ticks, or the numbers of its producers.
    pub(super) fn is_incomplete(&self, partition: PartitionId, node: NodeId) -> bool {
        self.journals.holes.copies.contains_key(&(partition, node))
    }

    /// Whether the offered copy of a member has holes that it has not tried to repair yet.
    pub(super) fn may_repair(&self, partition: PartitionId, node: NodeId) -> bool {
        self.holed(partition, node).is_some() && !self.journals.holes.copies[&(partition, node)].1
    }

    /// The copies of running members from which a member may repair its own.
    pub fn sources(&self, partition: PartitionId, mender: NodeId) -> impl Iterator<Item = Source> {
        let describe = move |node| {
            let copy = self.journals.offered(node, partition)?;
            let settled = self.holed(partition, node).map_or(copy.settled, |holed| holed.settled);
            let mut holders = self.journals.eligible.get(&partition).into_iter().flatten();
            let held = holders.find(|(holder, _)| *holder == node);
            let condition = held.and_then(|it| self.journals.offers[&node].condition(it.1));
            // Below this sequence, the copy has only ticks that the partition had last.
            let right_below = match condition {
                _ if self.has_surplus(partition, node) => 1,
                Some(Condition::Short | Condition::Whole) => u64::MAX,
                Some(Condition::Damaged) | None => settled.min(self.trusted_below(partition, node)),
            };
            Some((copy.base_epoch, right_below))
        };
        let others = self.members.iter().filter(move |it| it.id != mender && it.takes_part());
        others.filter_map(move |member| {
            let own = describe(mender)?;
            let (base_epoch, right_below) = describe(member.id)?;
            let same_below = match own.0 == base_epoch {
                _ if Defect::RepairMixesHistories.planted() => u64::MAX,
                true => own.1.min(right_below),
                false => 1,
            };
            Some(Source { node: member.id, base_epoch, same_below })
        })
    }

    /// Follows the reports of a node. Those that come late or twice are skipped.
    pub(crate) fn note_repaired(&mut self, epoch: Epoch, all: &[Repaired]) -> Vec<Event> {
        for &Repaired { partition, since, left } in all {
            if self.repairing_since(partition) != Some(since) {
                continue;
            }
            let node = self.assignments[partition.0 as usize].copies[0];
            let journals = Arc::make_mut(&mut self.journals);
            let holes = &mut journals.holes.copies;
            let Some((holed, _)) = holes.remove(&(partition, node)) else { continue };
            if let Some((_, ticks)) = left {
                holes.insert((partition, node), (HoledCopy { ticks, ..holed }, true));
            }
            let mut copies =
                journals.offers.get_mut(&node).into_iter().flat_map(|it| &mut it.copies);
            if let Some(copy) = copies.find(|copy| copy.partition == partition) {
                let first = left.map_or(u64::MAX, |(first, _)| first);
                copy.settled = holed.settled.min(first).clamp(1, copy.end);
            }
        }
        let mut events = self.choose_owners(epoch, None, Absent::Awaited);
        let mut tally = Tally::default();
        self.prefer_offered(epoch, |_| false, &mut tally);
        self.spread(epoch, &mut tally);
        events.extend(tally.events());
        events
    }
}
