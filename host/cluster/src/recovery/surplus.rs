//! Copies with ticks that their partition has gone on without. Part of `apply`.
//!
//! The log notes how long a partition was when it *resumed* from a journal. It weighs each other
//! journal against that, at once or when its node returns. A copy that has more has a *surplus*,
//! which its shard sets aside before it drops the copy.
//!
//! If the copy also has all earlier ticks, it *claims* the partition. The owner then takes no tick
//! until it has answered: it yields if it has taken none since, and else releases the claim.

use super::losses::Loss;
use crate::topology::journals::{Condition, Offer, OfferedCopy};
use crate::topology::{ChangeKind, Member, Placement};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use zepto_abi::{Epoch, Incarnation, NodeId, PartitionId};
use zepto_core::partitions::Partitions;

/// Resumptions of a partition that are kept although no member is known to have missed them.
const SHORTENED_KEPT: usize = 2;

/// What the log needs in order to weigh journals.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Evidence {
    /// Members whose journals were not weighed since an epoch, with their incarnation then.
    absent: BTreeMap<NodeId, (Epoch, Incarnation)>,
    /// Members whose next offer comes without its control log.
    new_logs: BTreeSet<NodeId>,
    /// By partition, the oldest first: the resumptions that absent members have missed, and the
    /// last ones from incomplete journals.
    resumed: BTreeMap<PartitionId, Vec<Resumption>>,
    /// Partitions that may have used sequences twice under one base epoch.
    forked: BTreeSet<PartitionId>,
    /// The copies with a surplus. An entry stays until its copy is known to be gone, because the
    /// node may crash before it has set the ticks aside.
    surplus: BTreeMap<(PartitionId, NodeId), Surplus>,
}

/// A partition has gone on from a journal.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Resumption {
    /// The entry with which the partition resumed.
    at: Epoch,
    leader: NodeId,
    /// The condition that the leader's journal was assumed to have.
    condition: Condition,
    copy: OfferedCopy,
    /// The incarnations that had all acknowledged ticks.
    holders: Vec<(NodeId, Incarnation)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Surplus {
    copy: OfferedCopy,
    /// The first sequence that the owner may lack.
    from: u64,
    claim: Option<Claim>,
}

/// A copy's claim to lead a partition: it has all ticks that the partition resumed with, and more.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Claim {
    /// The entry with which the partition resumed. `end` is its end sequence at that time.
    at: Epoch,
    end: u64,
    /// How much the copy has of the acknowledged ticks.
    condition: Condition,
}

impl Resumption {
    fn is_whole(&self) -> bool {
        self.condition == Condition::Whole
    }

    /// Whether the partition may lack acknowledged ticks of another copy since then.
    fn lacks(&self, other: &OfferedCopy) -> bool {
        match self.condition {
            // Any copy may be ahead by ticks that were never acknowledged.
            Condition::Whole => other.settled > self.copy.end,
            Condition::Short => other.end > self.copy.end,
            Condition::Damaged => other.end > self.copy.settled,
        }
    }

    /// Whether this resumption lacks every tick that a later one lacks. The later one then reveals
    /// no further surplus.
    fn covers(&self, later: &Self) -> bool {
        self.condition <= later.condition
            && self.copy.end <= later.copy.end
            && self.copy.settled <= later.copy.settled
    }

    fn claim_of(&self, node: NodeId, offer: &Offer, copy: &OfferedCopy) -> Option<Claim> {
        let held = self.holders.iter().find(|(holder, _)| *holder == node);
        let condition = held.and_then(|it| offer.condition(it.1)).unwrap_or(Condition::Damaged);
        // A damaged copy calls no tick settled unless it has all earlier ones.
        let sure = if condition == Condition::Damaged { copy.settled } else { copy.end };
        let has_all = sure >= self.copy.end.max(2) && copy.base_epoch >= self.copy.base_epoch;
        has_all.then_some(Claim { at: self.at, end: self.copy.end, condition })
    }
}

impl Evidence {
    pub(super) fn partitions(&self) -> impl Iterator<Item = PartitionId> + '_ {
        self.resumed.keys().copied().chain(self.surplus.keys().map(|(partition, _)| *partition))
    }

    pub(super) fn note_new_log(&mut self, node: NodeId) {
        self.new_logs.insert(node);
    }

    pub(super) fn forget(&mut self, node: NodeId) {
        self.surplus.retain(|(_, holder), _| *holder != node);
        self.end_absence(node);
    }

    /// Ends the absence of a member, and forgets the resumptions that are not needed to weigh the
    /// journals of the other absent members.
    fn end_absence(&mut self, node: NodeId) {
        self.new_logs.remove(&node);
        if self.absent.remove(&node).is_none() {
            return;
        }
        let absences: BTreeSet<Epoch> = self.absent.values().map(|(since, _)| *since).collect();
        self.resumed.retain(|_, kept| {
            let mut shortened = kept.iter().filter(|one| !one.is_whole()).count();
            for one in core::mem::take(kept) {
                shortened -= usize::from(!one.is_whole());
                let is_news = absences.range(..=one.at).next_back().is_some_and(|since| {
                    !kept.iter().any(|earlier| earlier.at >= *since && earlier.covers(&one))
                });
                if is_news || !one.is_whole() && shortened < SHORTENED_KEPT {
                    kept.push(one);
                }
            }
            !kept.is_empty()
        });
    }

    /// Only the first surplus of a copy can claim: afterwards the partition may have other ticks.
    fn add(&mut self, node: NodeId, new: Surplus) {
        let known = self.surplus.entry((new.copy.partition, node)).or_insert(new);
        known.from = known.from.min(new.from);
    }
}

impl Placement {
    fn evidence(&mut self) -> &mut Evidence {
        &mut Arc::make_mut(&mut self.recovery).evidence
    }

    /// Notes that an incarnation has ended. Its journal will be weighed against the resumptions
    /// from now on.
    pub(crate) fn note_absent(&mut self, ended: &Member) {
        let is_weighed = ended.takes_part() || self.journals.offers.contains_key(&ended.id);
        if is_weighed && self.records_since().is_some() {
            let absence = (Epoch(self.index + 1), ended.incarnation);
            self.evidence().absent.insert(ended.id, absence);
        }
    }

    /// Notes that a member takes part again, so that its claims count. The claimed partitions get a
    /// new epoch, which voids what their owners proposed before they knew of the claims.
    pub(crate) fn note_back(&mut self, epoch: Epoch, node: NodeId) {
        self.evidence().end_absence(node);
        let own = self.claimed().filter(|it| self.claims(*it).any(|(other, _)| other == node));
        for partition in Vec::from_iter(own) {
            self.assignments[partition.0 as usize].epoch = epoch;
        }
    }

    /// Weighs the journal of a joining member against all that it has missed.
    pub(crate) fn weigh_offer(&mut self, node: NodeId, offer: &Offer) {
        if self.records_since().is_none() {
            return;
        }
        let before = Arc::clone(&self.recovery);
        let Evidence { absent, new_logs, resumed, forked, .. } = &before.evidence;
        self.evidence().surplus.retain(|(partition, holder), known| {
            let Some(copy) = offer.copy(*partition).filter(|_| *holder == node) else {
                return *holder != node;
            };
            known.claim.take_if(|_| *copy != known.copy);
            copy.base_epoch == known.copy.base_epoch && copy.end > known.from
        });
        let since = absent.get(&node).map_or(Epoch(0), |(since, _)| *since);
        let last = absent.get(&node).and_then(|(_, last)| offer.condition(*last));
        let is_last = last.is_some();
        let may_be_old = last < Some(Condition::Short);
        let mut refuted = BTreeMap::<_, Vec<PartitionId>>::new();
        for copy in offer.copies.iter().filter(|copy| copy.end > 1) {
            let base_epoch = self.assignments[copy.partition.0 as usize].base_epoch;
            if new_logs.contains(&node)
                || !is_last && copy.base_epoch != base_epoch
                || may_be_old && forked.contains(&copy.partition)
            {
                // The log cannot tell what the copy has missed.
                self.evidence().add(node, Surplus { copy: *copy, from: 1, claim: None });
            }
            let missed = resumed.get(&copy.partition).into_iter().flatten();
            for one in missed.filter(|one| one.at >= since) {
                if self.weigh(node, offer, copy, one, is_last) {
                    refuted.entry((one.at, one.leader)).or_default().push(copy.partition);
                }
            }
        }
        refuted
            .into_iter()
            .for_each(|((at, leader), partitions)| self.refute(at, leader, partitions));
        self.evidence().end_absence(node);
    }

    /// Notes the surplus of a copy. Returns whether it shows a loss that nobody knew of.
    fn weigh(
        &mut self,
        node: NodeId,
        offer: &Offer,
        copy: &OfferedCopy,
        resumed: &Resumption,
        may_claim: bool,
    ) -> bool {
        let settled = self.holed(copy.partition, node).map_or(copy.settled, |it| it.settled);
        if !resumed.lacks(&OfferedCopy { settled, ..*copy })
            || copy.base_epoch < self.began(copy.partition)
        {
            return false;
        }
        let is_new = !self.has_surplus(copy.partition, node);
        let claim = resumed.claim_of(node, offer, copy).filter(|_| may_claim);
        self.evidence().add(node, Surplus { copy: *copy, from: resumed.copy.settled, claim });
        is_new && resumed.is_whole()
    }

    /// Records a loss: the journal of `leader` counted as complete at the entry `at`, but another
    /// one has settled ticks that it lacked.
    pub(super) fn refute(&mut self, at: Epoch, leader: NodeId, partitions: Vec<PartitionId>) {
        let epoch = Epoch(self.index + 1);
        partitions.iter().for_each(|partition| self.note_shortened(epoch, *partition));
        self.evidence().forked.extend(&partitions);
        let loss = Loss::shortened(at.0, &[leader], Partitions::from_iter(partitions), self);
        Arc::make_mut(&mut self.recovery).losses.add(loss);
    }

    /// A partition goes on from the journal of `leader`. Weighs the journals that are there, and
    /// returns whether they [refute](Self::refute) it.
    #[must_use]
    pub(super) fn note_resumed(
        &mut self,
        at: Epoch,
        partition: PartitionId,
        leader: NodeId,
        condition: Condition,
        holders: Vec<(NodeId, Incarnation)>,
    ) -> bool {
        if self.records_since().is_none() {
            return false;
        }
        let base_epoch = self.began(partition);
        let copy =
            self.journals.offered(leader, partition).filter(|copy| copy.base_epoch >= base_epoch);
        let copy = *copy.unwrap_or(&OfferedCopy { partition, base_epoch, end: 1, settled: 1 });
        self.note_finished(partition, leader);
        self.limit_unfinished(partition, copy.end);
        let mut resumed = Resumption { at, leader, condition, copy, holders };
        if let Some(from) = self.surplus_from(partition, leader) {
            // From the leader's surplus on, other copies may have different ticks.
            resumed.copy.settled = copy.settled.min(from);
            self.forget_surplus(partition, leader);
        }
        // Do not change the journals while this clone lives: `Arc::make_mut` would copy them, once
        // for each partition.
        let journals = Arc::clone(&self.journals);
        let mut is_refuted = false;
        for (&node, offer) in journals.offers.iter().filter(|(node, _)| **node != leader) {
            let Some(copy) = offer.copy(partition) else { continue };
            // A fill may have changed any other copy since it was offered.
            let is_untouched = resumed.holders.iter().any(|(holder, _)| *holder == node)
                || !self.member(node).is_some_and(Member::takes_part);
            is_refuted |= self.weigh(node, offer, copy, &resumed, is_untouched);
        }
        if !self.recovery.evidence.absent.is_empty() || !resumed.is_whole() {
            self.evidence().resumed.entry(partition).or_default().push(resumed);
        }
        is_refuted
    }

    /// The first sequence of a member's copy that the owner may lack.
    ///
    /// The log has not weighed a copy that was being filled, or whose node it took for alive. But
    /// its base epoch shows whether its partition was shortened without it.
    pub(super) fn lacking_from(&self, node: NodeId, copy: &OfferedCopy) -> Option<u64> {
        let resumed = self.recovery.evidence.resumed.get(&copy.partition).into_iter().flatten();
        let missed = resumed.filter(|one| !one.is_whole() && one.at > copy.base_epoch);
        let lacking = missed.filter(|one| one.lacks(copy)).map(|one| one.copy.settled);
        // A fill may have replaced the copy that had the surplus.
        let surplus = self.recovery.evidence.surplus.get(&(copy.partition, node));
        let surplus = surplus.filter(|it| it.copy.base_epoch == copy.base_epoch);
        lacking.chain(surplus.map(|it| it.from)).min()
    }

    /// The copy from which a partition went on with a base epoch, if its sequences can be trusted.
    pub(super) fn shortened_to(
        &self,
        partition: PartitionId,
        base_epoch: Epoch,
    ) -> Option<&OfferedCopy> {
        let Evidence { resumed, forked, .. } = &self.recovery.evidence;
        let all = resumed.get(&partition).filter(|_| !forked.contains(&partition))?;
        all.iter().find(|one| one.at == base_epoch).map(|one| &one.copy)
    }

    /// Whether the copy that a member has offered was in sync when its partition last stood still,
    /// and its log is intact. Then it has no other ticks than the leader had settled.
    pub fn was_in_sync(&self, partition: PartitionId, node: NodeId) -> bool {
        let (Some(assignment), Some(offer)) =
            (self.assignment(partition), self.journals.offers.get(&node))
        else {
            return false;
        };
        let resumed = self.recovery.evidence.resumed.get(&partition).and_then(|all| all.last());
        let resumed = resumed.filter(|it| {
            it.at == assignment.base_epoch
                && offer.copy(partition).is_some_and(|copy| copy.base_epoch == it.copy.base_epoch)
        });
        let mut holders = self
            .journals
            .eligible
            .get(&partition)
            .into_iter()
            .chain(resumed.map(|it| &it.holders))
            .flatten();
        holders.any(|it| it.0 == node && offer.condition(it.1) >= Some(Condition::Short))
    }

    fn surplus_from(&self, partition: PartitionId, node: NodeId) -> Option<u64> {
        Some(self.recovery.evidence.surplus.get(&(partition, node))?.from)
    }

    pub(crate) fn has_surplus(&self, partition: PartitionId, node: NodeId) -> bool {
        self.surplus_from(partition, node).is_some()
    }

    /// Whether nothing shows that a member's copy has followed this log, and not another history.
    pub(super) fn may_be_forked(&self, partition: PartitionId, node: NodeId) -> bool {
        let surplus = self.recovery.evidence.surplus.get(&(partition, node));
        surplus.is_some_and(|it| it.from == 1 && it.copy.settled == 1)
    }

    /// Forgets the surplus of a member's copy, which agrees with the partition now.
    pub(crate) fn forget_surplus(&mut self, partition: PartitionId, node: NodeId) {
        if self.has_surplus(partition, node) {
            self.evidence().surplus.remove(&(partition, node));
        }
    }

    /// The claims that the owner of a partition has to answer.
    pub(crate) fn claims(&self, partition: PartitionId) -> impl Iterator<Item = (NodeId, Claim)> {
        let all = (partition, NodeId(0))..=(partition, NodeId(u32::MAX));
        self.recovery.evidence.surplus.range(all).filter_map(move |(&(_, node), surplus)| {
            let claim = surplus.claim?;
            let copy = self.journals.offered(node, partition)?;
            // A deletion since the partition resumed would miss the surplus ticks. A deletion that
            // the log has forgotten cannot be repeated on a damaged copy.
            let has_deleted = self.deletions.last() > claim.at.0
                || self.deletions.forgotten > 0 && claim.condition == Condition::Damaged;
            let counts = self.member(node)?.takes_part()
                && copy.base_epoch >= self.began(partition)
                && self.auto_restores.awaits(partition).is_none()
                && !self.is_incomplete(partition, node)
                && !has_deleted;
            counts.then_some((node, claim))
        })
    }

    fn claimed(&self) -> impl Iterator<Item = PartitionId> {
        let all = self.recovery.evidence.surplus.keys().map(|(partition, _)| *partition);
        all.filter(|partition| self.claims(*partition).next().is_some())
    }

    /// Whether another copy may still take the place of the owner's. Until the owner has released
    /// that, it takes no tick and begins no fill.
    pub fn is_unreleased(&self, partition: PartitionId) -> bool {
        self.journals.has_eligible(partition)
            || !self.recovery.evidence.surplus.is_empty() && self.claims(partition).next().is_some()
    }

    /// All [unreleased](Self::is_unreleased) partitions.
    pub fn unreleased(&self) -> BTreeSet<PartitionId> {
        self.journals.with_eligible().chain(self.claimed()).collect()
    }

    /// What the owner of an unreleased partition proposes. Its ticks end at `end`, and `waits` says
    /// whether something waits for the release. Holders stay eligible as long as that costs
    /// nothing.
    pub fn to_release(&self, partition: PartitionId, end: u64, waits: bool) -> Option<ChangeKind> {
        let length = |node| self.journals.offered(node, partition).map(|copy| copy.end);
        let rank = |(node, it): &(NodeId, Claim)| (it.end == end, length(*node), it.condition);
        if let Some((node, claim)) = self.claims(partition).max_by_key(rank) {
            return Some(if claim.end == end {
                ChangeKind::Yield(node)
            } else {
                ChangeKind::Release
            });
        }
        let assignment = self.assignment(partition)?;
        let has_copies =
            assignment.filling().next().is_some() || assignment.count() >= usize::from(self.copies);
        (waits || has_copies && !self.has_starting_holder(partition)).then_some(ChangeKind::Release)
    }

    /// Ends the claims to a partition. Returns whether it had any.
    pub(crate) fn end_claims(&mut self, partition: PartitionId) -> bool {
        let claims = Vec::from_iter(self.claims(partition));
        for (node, _) in &claims {
            self.evidence().surplus.entry((partition, *node)).and_modify(|it| it.claim = None);
        }
        !claims.is_empty()
    }

    /// Gives a partition to a member that claims it. Returns false if the member has no claim.
    pub(crate) fn follow_claim(
        &mut self,
        epoch: Epoch,
        partition: PartitionId,
        to: NodeId,
    ) -> bool {
        let Some((_, claim)) = self.claims(partition).find(|(node, _)| *node == to) else {
            return false;
        };
        self.release(partition);
        // Readers may have seen unsettled ticks of the old owner.
        self.shorten(epoch, partition, claim.condition > Condition::Damaged);
        if self.note_resumed(epoch, partition, to, claim.condition, Vec::new()) {
            self.refute(epoch, to, vec![partition]);
        }
        self.give_to(epoch, partition, to);
        self.lead(epoch, partition, to);
        if claim.condition == Condition::Whole {
            Arc::make_mut(&mut self.recovery).losses.end(claim.at.0..=claim.at.0, partition);
        }
        true
    }
}
