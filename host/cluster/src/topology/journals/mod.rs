//! What the log knows about the journals of the members.
//!
//! An in-sync member that dies or starts again has every acknowledged tick in its journal. It stays
//! an *eligible* holder of its partitions until their owners *release* it, which they do before
//! they take a tick or begin a fill without it. A node that starts makes an [`Offer`] of what its
//! journal has. When a partition has no running copy, [`crate::recovery`] gives it to one of the
//! eligible holders. A running member offers a copy that was [rewound](super::ChangeKind::Rewind).

use super::history::{History, HistoryStep};
use super::{Event, Member, MemberState, Placement, Refused, Topology};
use crate::replay::EarlierVersions;
pub use zepto_core::journaled::{Condition, IncarnationRecord, OfferedCopy};
use zepto_core::limits::{IN_SYNC_MAX, JOURNAL_INCARNATIONS_MAX};

use crate::recovery::holes::{HoledCopy, Holes, Repaired};
use crate::recovery::unfinished::Unfinished;
use core::ops::Range;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::Arc;
use zepto_abi::{Epoch, Incarnation, NodeId, PartitionId};
use zepto_core::version::Version;

/// The journals of a cluster. Empty while it has none.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Journals {
    /// Index of the entry that switched the journals on, or zero.
    pub since: u64,
    /// The holders that are not in sync any more, and lack no acknowledged tick. No list is empty.
    pub(crate) eligible: BTreeMap<PartitionId, Vec<(NodeId, Incarnation)>>,
    /// What members have offered, as far as it may still be used.
    pub(crate) offers: BTreeMap<NodeId, Offer>,
    /// The last time that each partition went on from a copy that may have lacked ticks.
    pub(crate) shortened: BTreeMap<PartitionId, Shortened>,
    /// The holes in offered copies. Snapshots of the log store this field and the following ones
    /// separately.
    #[serde(skip)]
    pub holes: Holes,
    /// The copies that were being filled when their partitions went offline.
    #[serde(skip)]
    pub unfinished: Unfinished,
    /// Whether members evict ticks instead of dropping or refusing them.
    #[serde(skip)]
    pub has_history: bool,
    /// How long history is kept, and which members are restarting.
    #[serde(skip)]
    pub history: History,
}

/// What the journal of a starting node has.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Offer {
    /// The last incarnations that have written the journal, the oldest first.
    pub incarnations: Vec<IncarnationRecord>,
    /// The copies, in order of partition.
    pub copies: Vec<OfferedCopy>,
}

/// A partition has gone on from a copy that was not whole. It keeps its ticks and gets a new base
/// epoch, because sequences that readers have seen may be used again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Shortened {
    /// The new base epoch. With a later one, the partition has begun empty since.
    pub(crate) at: Epoch,
    /// The base epoch before.
    pub(crate) before: Epoch,
    /// When the partition last began empty.
    pub(crate) began: Epoch,
    /// Whether all synced ticks are there.
    pub(crate) has_synced: bool,
}

/// An entry of the log about journals.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum JournalStep {
    /// Creates a cluster that has journals from its first entry on. The fields are those of
    /// [`Command::CreateCluster`](super::Command::CreateCluster).
    Create {
        /// The random id of the cluster.
        cluster: u128,
        /// The cluster has 2^bits partitions.
        bits: u8,
        /// Declared copies of every partition, or zero.
        copies: u8,
    },
    /// Switches the journals on.
    On,
    /// A joining member tells what its journal has.
    Offer {
        /// The member.
        node: NodeId,
        /// Its incarnation.
        incarnation: Incarnation,
        /// What the member's journal has.
        offer: Offer,
    },
    /// An offer of a journal that has holes.
    HoledOffer {
        /// The member.
        node: NodeId,
        /// Its incarnation.
        incarnation: Incarnation,
        /// What the member's journal has.
        offer: Offer,
        /// The offered copies that have holes.
        holed: Vec<HoledCopy>,
    },
    /// A node has repaired copies as far as it could.
    Repaired(Vec<Repaired>),
    /// Switches history on, or changes it.
    History(HistoryStep),
    /// The same as [`Self::Create`], with history.
    CreateWithHistory {
        /// The random id of the cluster.
        cluster: u128,
        /// The cluster has 2^bits partitions.
        bits: u8,
        /// Declared copies of every partition, or zero.
        copies: u8,
    },
}

impl JournalStep {
    /// The entry with the offer of a member.
    pub fn offering(
        node: NodeId,
        incarnation: Incarnation,
        offer: Offer,
        holed: Vec<HoledCopy>,
    ) -> Self {
        if holed.is_empty() {
            Self::Offer { node, incarnation, offer }
        } else {
            Self::HoledOffer { node, incarnation, offer, holed }
        }
    }

    pub(super) fn since(&self) -> Version {
        match self {
            Self::Create { .. } | Self::On | Self::Offer { .. } => Version::JOURNAL,
            Self::HoledOffer { .. } | Self::Repaired(_) => Version::CHUNKS,
            Self::History(_) | Self::CreateWithHistory { .. } => Version::HISTORY,
        }
    }
}

impl Offer {
    /// The offer of a journal with these incarnations, and copies in any order.
    pub fn new(
        incarnations: Vec<IncarnationRecord>,
        copies: impl IntoIterator<Item = OfferedCopy>,
    ) -> Self {
        let mut copies = Vec::from_iter(copies);
        copies.sort_unstable_by_key(|copy| copy.partition);
        Self { incarnations, copies }
    }

    /// How much the journal has of an incarnation, if that incarnation has written to the journal.
    pub(crate) fn condition(&self, incarnation: Incarnation) -> Option<Condition> {
        Some(self.incarnations.iter().find(|record| record.incarnation == incarnation)?.condition)
    }

    /// The copy of a partition.
    pub fn copy(&self, partition: PartitionId) -> Option<&OfferedCopy> {
        let place = self.copies.binary_search_by_key(&partition, |copy| copy.partition);
        self.copies.get(place.ok()?)
    }

    fn is_valid(&self, placement: &Placement) -> bool {
        let fits = |copy: &OfferedCopy| {
            placement.assignment(copy.partition).is_some() && (1..=copy.end).contains(&copy.settled)
        };
        self.incarnations.len() <= JOURNAL_INCARNATIONS_MAX
            && self.copies.is_sorted_by(|a, b| a.partition < b.partition)
            && self.copies.iter().all(fits)
    }
}

impl Journals {
    /// Whether the members keep journals.
    pub fn is_on(&self) -> bool {
        self.since > 0
    }

    /// Whether a partition has eligible holders. Its owner must release them before it goes on.
    pub fn has_eligible(&self, partition: PartitionId) -> bool {
        self.eligible.contains_key(&partition)
    }

    /// The partitions that have eligible holders.
    pub fn with_eligible(&self) -> impl Iterator<Item = PartitionId> + '_ {
        self.eligible.keys().copied()
    }

    /// The copy that a member has offered, while it may still lead or catch up with it.
    pub fn offered(&self, node: NodeId, partition: PartitionId) -> Option<&OfferedCopy> {
        self.offers.get(&node)?.copy(partition)
    }

    /// Removes a member from the eligible holders of a partition, and leaves no empty list.
    pub(crate) fn remove_eligible(&mut self, node: NodeId, partition: PartitionId) {
        let Some(holders) = self.eligible.get_mut(&partition) else { return };
        holders.retain(|(holder, _)| *holder != node);
        if holders.is_empty() {
            self.eligible.remove(&partition);
        }
    }

    fn is_eligible(&self, node: NodeId, partition: PartitionId) -> bool {
        self.eligible.get(&partition).is_some_and(|all| all.iter().any(|(one, _)| *one == node))
    }

    /// Checks the rules that a snapshot of the log may break.
    ///
    /// # Errors
    /// The broken rule.
    pub fn check(&self, placement: &Placement) -> Result<(), &'static str> {
        let is_member = |node: &NodeId| placement.member(*node).is_some();
        let are_holders = self.eligible.iter().all(|(partition, holders)| {
            placement.assignment(*partition).is_some()
                && (1..=IN_SYNC_MAX).contains(&holders.len())
                && holders.iter().all(|(node, _)| is_member(node))
        });
        let are_offers =
            self.offers.iter().all(|(node, offer)| is_member(node) && offer.is_valid(placement))
                && self.holes.partitions().all(|id| placement.assignment(id).is_some());
        if are_holders && are_offers { Ok(()) } else { Err("invalid holders or offers") }
    }
}

impl Topology {
    pub(super) fn step_journal(
        &mut self,
        epoch: Epoch,
        step: &JournalStep,
    ) -> Result<Vec<Event>, Refused> {
        let placement = &mut self.placement;
        match step {
            JournalStep::Create { .. } | JournalStep::CreateWithHistory { .. } => {
                Err(Refused::Bootstrapped)
            }
            JournalStep::On if placement.journals.is_on() => Ok(Vec::new()),
            JournalStep::On => {
                Arc::make_mut(&mut placement.journals).since = epoch.0;
                Ok(vec![Event::JournalOn])
            }
            JournalStep::Offer { node, incarnation, offer } => {
                placement.take_offer(*node, *incarnation, offer, &[])
            }
            JournalStep::HoledOffer { node, incarnation, offer, holed } => {
                placement.take_offer(*node, *incarnation, offer, holed)
            }
            JournalStep::Repaired(all) => Ok(placement.note_repaired(epoch, all)),
            JournalStep::History(step) => placement.step_history(epoch, step, self.version),
        }
    }

    /// Feeds keep their positions when an entry has only cost ticks that were not synced: a
    /// position is kept after its rows are synced.
    pub(super) fn renew_feeds(&mut self, epoch: Epoch) {
        let placement = &self.placement;
        let kept_since = (0..).map(PartitionId).zip(&placement.assignments).map(|(id, one)| {
            let shortened = placement.journals.shortened.get(&id);
            let now = shortened.filter(|it| it.at == epoch && it.has_synced);
            now.map_or(one.base_epoch, |shortened| shortened.before)
        });
        self.feeds.renew(kept_since.max().unwrap_or_default(), epoch);
    }
}

impl Placement {
    fn take_offer(
        &mut self,
        node: NodeId,
        incarnation: Incarnation,
        offer: &Offer,
        holed: &[HoledCopy],
    ) -> Result<Vec<Event>, Refused> {
        let member = self.member(node).ok_or(Refused::NoMember(node))?;
        if (member.incarnation, member.state) != (incarnation, MemberState::Joining) {
            return Err(Refused::Outdated { node, incarnation });
        }
        let are_offered = holed.iter().all(|copy| offer.copy(copy.partition).is_some());
        if !self.journals.is_on() || !offer.is_valid(self) || !are_offered {
            return Err(Refused::Invalid("the offer does not fit the cluster".into()));
        }
        let journals = Arc::make_mut(&mut self.journals);
        journals.holes.add(node, holed);
        // A node repeats its offer when it does not learn the outcome.
        if journals.offers.insert(node, offer.clone()).as_ref() != Some(offer) {
            self.weigh_offer(node, offer);
        }
        Ok(Vec::new())
    }

    /// The epoch at which a partition last began empty. Its base epoch is later if it has gone on
    /// from a copy that was not whole.
    pub fn began(&self, partition: PartitionId) -> Epoch {
        let base_epoch = self.assignment(partition).map_or(Epoch(0), |one| one.base_epoch);
        let shortened = self.journals.shortened.get(&partition);
        shortened.filter(|it| it.at == base_epoch).map_or(base_epoch, |it| it.began)
    }

    /// The sequence from which the copy that a member has offered can be filled, because it has the
    /// owner's earlier ticks.
    pub fn catches_up_from(&self, node: NodeId, partition: PartitionId) -> Option<u64> {
        let copy = self.journals.offered(node, partition)?;
        let shared = if copy.base_epoch == self.assignment(partition)?.base_epoch {
            u64::MAX
        } else {
            self.outlasts_below(node, copy)?
        };
        Some(copy.settled.min(shared).min(self.trusted_below(partition, node)))
    }

    /// Whether an eligible holder of a partition is starting. Its copy saves a fill.
    pub fn has_starting_holder(&self, partition: PartitionId) -> bool {
        let holders = self.journals.eligible.get(&partition).into_iter().flatten();
        holders
            .filter_map(|(node, _)| self.member(*node))
            .any(|it| it.state == MemberState::Joining)
    }

    /// Whether a member that is back is still filled from its own copies, or is about to be.
    pub fn is_catching_up(&self) -> bool {
        self.journals.with_eligible().any(|partition| self.has_starting_holder(partition))
            || self.journals.offers.iter().any(|(node, offer)| {
                let mut copies =
                    offer.copies.iter().filter_map(|copy| self.assignment(copy.partition));
                copies.any(|assignment| assignment.is_filling(*node))
            })
    }

    /// Makes an incarnation that has ended an eligible holder of its in-sync copies. Call it before
    /// the assignments lose the member.
    pub(super) fn make_eligible(&mut self, ended: &Member) {
        if !self.journals.is_on() {
            return;
        }
        self.note_absent(ended);
        let journals = Arc::make_mut(&mut self.journals);
        journals.offers.remove(&ended.id);
        journals.holes.tidy(&journals.offers);
        let all = (0..).map(PartitionId).zip(&self.assignments);
        for (partition, _) in all.filter(|(_, one)| ended.takes_part() && one.holds(ended.id)) {
            // An incarnation that was repairing the copy has never had all its ticks.
            if journals.holes.end_repair(partition) {
                continue;
            }
            let holders = journals.eligible.entry(partition).or_default();
            holders.retain(|(node, _)| *node != ended.id);
            holders.push((ended.id, ended.incarnation));
        }
    }

    /// A partition goes on without its eligible holders and claims. Returns whether it had any.
    pub(crate) fn release(&mut self, partition: PartitionId) -> bool {
        if self.is_repairing(partition) {
            self.holes_mut().end_repair(partition);
        }
        let had_holders = self.journals.has_eligible(partition)
            && Arc::make_mut(&mut self.journals).eligible.remove(&partition).is_some();
        self.end_claims(partition) || had_holders
    }

    /// Removes a member from all lists of eligible holders, so that no partition waits for it.
    pub(super) fn forget_holder(&mut self, node: NodeId) {
        if self.journals.is_on() {
            Arc::make_mut(&mut self.journals).eligible.retain(|_, holders| {
                holders.retain(|(holder, _)| *holder != node);
                !holders.is_empty()
            });
        }
    }

    /// A copy is [rewound](super::ChangeKind::Rewind). Call it before the assignment changes.
    pub(super) fn offer_rewound(&mut self, node: NodeId, partition: PartitionId, cut: Range<u64>) {
        let old = self.assignments[partition.0 as usize];
        if old.holds(node) {
            // An eligible holder may lack ticks that the offer calls settled.
            self.release(partition);
        } else if self.journals.offered(node, partition).is_none() {
            // No offer is needed: all ticks of this copy came from a fill, so the owner could read
            // them.
            return;
        }
        let copies = &mut Arc::make_mut(&mut self.journals).offers.entry(node).or_default().copies;
        let base_epoch = old.base_epoch;
        let Range { start: settled, end } = cut;
        let copy = OfferedCopy { partition, base_epoch, end, settled };
        match copies.binary_search_by_key(&partition, |it| it.partition) {
            Ok(place) if old.holds(node) => copies[place] = copy,
            Ok(place) => copies[place].settled = copies[place].settled.min(settled),
            Err(place) => copies.insert(place, copy),
        }
    }

    /// A copy that was offered turned out to be of no use, and its member will drop it.
    pub(super) fn withdraw(&mut self, node: NodeId, partition: PartitionId, version: Version) {
        if self.journals.offered(node, partition).is_none() {
            return;
        }
        let journals = Arc::make_mut(&mut self.journals);
        if let Some(offer) = journals.offers.get_mut(&node) {
            offer.copies.retain(|copy| copy.partition != partition);
        }
        // An eligible holder without a copy would prove that the partition is empty.
        if version >= Version::CHECKS {
            journals.remove_eligible(node, partition);
        }
    }

    /// Forgets the offered copies that are not being filled, once their partitions go on without
    /// them and have all their copies. Their members then drop them.
    pub(super) fn tidy_offers(&mut self, version: Version) {
        if self.journals.offers.is_empty() {
            return;
        }
        let mut offers = self.journals.offers.clone();
        offers.retain(|node, offer| {
            if !self.member(*node).is_some_and(Member::takes_part) {
                return true;
            }
            offer.copies.retain(|copy| {
                let assignment = &self.assignments[copy.partition.0 as usize];
                // Keep the copy as a source for repairs: the owner may yet turn out to be dead, and
                // its journal to have holes.
                let may_repair = version >= Version::CHUNKS
                    && !assignment.holds(*node)
                    && assignment.in_sync().count() < self.copies.into();
                self.journals.is_eligible(*node, copy.partition)
                    || self.is_repairing(copy.partition)
                    || self.claims(copy.partition).any(|(claimant, _)| claimant == *node)
                    || (may_repair || assignment.is_filling(*node))
                        && (!self.has_surplus(copy.partition, *node)
                            || self.outlasts_below(*node, copy).is_some())
                    || !self.member(assignment.copies[0]).is_some_and(Member::takes_part)
            });
            let is_holder = |partition| self.journals.is_eligible(*node, partition);
            !offer.copies.is_empty() || self.journals.with_eligible().any(is_holder)
        });
        self.holes_mut().tidy(&offers);
        Arc::make_mut(&mut self.journals).offers = offers;
    }
}

#[cfg(test)]
mod tests;
