//! Which eligible holder gets a partition without a running copy, and which copies catch up. Part
//! of `apply`.
//!
//! | eligible holders that run | result |
//! |---|---|
//! | one is whole | it leads |
//! | all of them, and none is whole | the best one leads, and the partition is *shortened* |
//! | not all of them, and none is whole | offline, until they return or an operator gives them up |
//! | all of them, and none has its journal | an outdated copy leads, or an empty one |
//!
//! All holders had the same acknowledged ticks, and a journal loses only its end. So among equals
//! the longest copy is the best one. No other copy is trusted beyond its settled ticks.
//!
//! A copy with [holes](super::holes) is repaired before it leads. If some stay, it is damaged.

use crate::topology::copies::{Tally, count};
use crate::topology::journals::{Condition, Shortened};
use crate::topology::{Assignment, Event, Member, Placement};
use core::cmp::Reverse;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::Arc;
use zepto_abi::{Epoch, Incarnation, NodeId, PartitionId};
use zepto_core::defect::Defect;

/// Whether holders that are not running are waited for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Absent {
    /// Wait: the absent holders may have ticks that the others lack.
    Awaited,
    /// An operator accepts the loss.
    GivenUp,
}

/// How well a holder would lead a partition. The fields are compared in order; greater is better.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Merit {
    condition: Condition,
    /// Whether the copy lacks nothing, and so can lead at once.
    is_ready: bool,
    end: u64,
    /// Whether the copy has no hole that awaits a repair.
    is_sound: bool,
    /// The partitions that the node has got in this entry. Preferring few spreads the owners.
    owns: Reverse<Option<usize>>,
    node: NodeId,
}

impl Placement {
    /// Gives the partitions without a running copy to eligible holders, where possible. `back` has
    /// just been activated: the partitions that waited for it are among them.
    pub(crate) fn choose_owners(
        &mut self,
        epoch: Epoch,
        back: Option<NodeId>,
        absent: Absent,
    ) -> Vec<Event> {
        let mut whole = Vec::new();
        let mut short = Vec::new();
        let mut owned = Vec::new();
        let mut refuted = BTreeMap::<NodeId, Vec<PartitionId>>::new();
        let mut all =
            BTreeMap::from_iter(self.journals.holes.repairing.keys().map(|id| (*id, Vec::new())));
        all.extend(self.journals.eligible.clone());
        for (partition, holders) in all {
            let old = self.assignments[partition.0 as usize];
            let is_running = |node| self.member(node).is_some_and(Member::takes_part);
            let has_owner = is_running(old.copies[0]);
            let repairing =
                self.journals.holes.repairing.get(&partition).map(|(_, absent)| *absent);
            if has_owner && back != old.owner() && repairing.is_none() {
                continue;
            }
            let absent = repairing.unwrap_or(absent);
            let missing = holders.iter().map(|(node, _)| *node).find(|node| !is_running(*node));
            let waits = missing.filter(|_| absent == Absent::Awaited);
            let best = self.best_holder(partition, &holders, &owned);
            let best = best.map(|best| (best.condition, best.node));
            let outdated = || Some((Condition::Damaged, self.longest_offered(partition)?));
            let chosen = best.or_else(outdated);
            let mender =
                chosen.map(|(_, node)| node).filter(|node| self.may_repair(partition, *node));
            if let (Some(node), None) = (mender, waits) {
                if repairing.is_none() || !self.may_repair(partition, old.copies[0]) {
                    self.give_to(epoch, partition, node);
                    self.holes_mut().repairing.insert(partition, (epoch, absent));
                }
                continue;
            }
            let leader = match (chosen, waits) {
                (Some((Condition::Whole, node)), _) if mender.is_none() => {
                    count(&mut whole, node);
                    node
                }
                (Some((_, node)), Some(_)) if Defect::ShortCopyLeads.planted() => node,
                (Some((condition, node)), None) => {
                    let has_synced = condition == Condition::Short && missing.is_none();
                    self.shorten(epoch, partition, has_synced);
                    let told = self.recovery.unsynced.get(&node);
                    if told.is_some_and(|told| !holders.contains(&(node, told.incarnation))) {
                        // It is about another power cut.
                        Arc::make_mut(&mut self.recovery).unsynced.remove(&node);
                    }
                    count(&mut short, node);
                    node
                }
                (_, Some(awaited)) => {
                    if has_owner {
                        self.give_to(epoch, partition, awaited);
                    }
                    continue;
                }
                (None, None) => continue,
            };
            count(&mut owned, leader);
            let condition = best.map_or(Condition::Damaged, |(condition, _)| condition);
            if self.note_resumed(epoch, partition, leader, condition, holders) {
                refuted.entry(leader).or_default().push(partition);
            }
            self.give_to(epoch, partition, leader);
            self.lead(epoch, partition, leader);
        }
        refuted.into_iter().for_each(|(leader, all)| self.refute(epoch, leader, all));
        let whole = whole.into_iter().map(|(node, partitions)| Event::Resumed { node, partitions });
        let short = short.into_iter();
        whole.chain(short.map(|(node, partitions)| Event::Shortened { node, partitions })).collect()
    }

    /// The running holder with the best copy. `owned` counts the partitions that each node has got
    /// so far.
    fn best_holder(
        &self,
        partition: PartitionId,
        holders: &[(NodeId, Incarnation)],
        owned: &[(NodeId, usize)],
    ) -> Option<Merit> {
        let is_running = |node| self.member(node).is_some_and(Member::takes_part);
        let running = holders.iter().filter(|(node, _)| is_running(*node));
        let merits = running.filter_map(|&(node, incarnation)| {
            let (condition, end) = self.rank(partition, node, incarnation)?;
            let owns = owned.iter().find(|(owner, _)| *owner == node).map(|(_, owns)| *owns);
            let is_sound = !self.may_repair(partition, node);
            let is_ready = is_sound && condition == Condition::Whole;
            Some(Merit { condition, is_ready, end, is_sound, owns: Reverse(owns), node })
        });
        merits.max()
    }

    /// The condition and the end of a holder's copy; `None` if its journal is not the one of that
    /// incarnation. A journal without the copy has it empty: its shard had not opened it yet.
    fn rank(
        &self,
        partition: PartitionId,
        node: NodeId,
        incarnation: Incarnation,
    ) -> Option<(Condition, u64)> {
        let offer = self.journals.offers.get(&node)?;
        let copy = offer.copy(partition).filter(|copy| copy.base_epoch >= self.began(partition));
        // A forked copy may have carried out deletions that this log lacks, so no other copy may
        // catch up with it.
        let may_differ = self.copies > 1 && self.may_be_forked(partition, node);
        let best = if may_differ { Condition::Short } else { Condition::Whole };
        let condition = offer.condition(incarnation)?.min(best);
        let end = copy.map_or(1, |copy| copy.end);
        Some(
            match self
                .holed(partition, node)
                .filter(|_| copy.is_some() && !self.may_repair(partition, node))
            {
                Some(holed) => (Condition::Damaged, end.saturating_sub(holed.ticks)),
                None => (condition, end),
            },
        )
    }

    /// The running member that has offered the most ticks of a partition.
    fn longest_offered(&self, partition: PartitionId) -> Option<NodeId> {
        let running = self.members.iter().filter(|member| member.takes_part());
        let copies =
            running.filter_map(|one| Some((self.journals.offered(one.id, partition)?, one)));
        let current = copies.filter(|(copy, _)| copy.base_epoch >= self.began(partition));
        current.max_by_key(|(copy, _)| (copy.base_epoch, copy.end)).map(|(_, member)| member.id)
    }

    /// Makes a member the only holder of a partition, which keeps its ticks.
    pub(super) fn give_to(&mut self, epoch: Epoch, partition: PartitionId, node: NodeId) {
        self.holes_mut().end_repair(partition);
        let slot = &mut self.assignments[partition.0 as usize];
        *slot = Assignment { base_epoch: slot.base_epoch, ..Assignment::of(epoch, &[node]) };
    }

    /// Makes `leader` the in-sync owner. The other holders stay eligible until it releases them.
    pub(super) fn lead(&mut self, epoch: Epoch, partition: PartitionId, leader: NodeId) {
        Arc::make_mut(&mut self.journals).remove_eligible(leader, partition);
        self.note_served(epoch, partition.0 as usize, None);
    }

    /// Gives a partition a new base epoch, because it goes on from a copy that may lack ticks.
    pub(super) fn shorten(&mut self, epoch: Epoch, partition: PartitionId, has_synced: bool) {
        let began = self.began(partition);
        let slot = &mut self.assignments[partition.0 as usize];
        let before = core::mem::replace(&mut slot.base_epoch, epoch);
        let shortened = Shortened { at: epoch, before, began, has_synced };
        Arc::make_mut(&mut self.journals).shortened.insert(partition, shortened);
        self.note_shortened(epoch, partition);
    }

    /// Lets running members catch up with the copies that they have offered: in place of a fill
    /// from the beginning, or else, if `may_exceed`, as one copy more than declared. Once that is
    /// in sync, the member that holds most drops its own.
    pub(crate) fn prefer_offered(
        &mut self,
        epoch: Epoch,
        may_exceed: impl Fn(NodeId) -> bool,
        tally: &mut Tally,
    ) {
        let journals = Arc::clone(&self.journals);
        let declared = usize::from(self.copies);
        for (&node, offer) in &journals.offers {
            if !self.member(node).is_some_and(Member::can_hold) {
                continue;
            }
            for partition in offer.copies.iter().map(|copy| copy.partition) {
                let mut new = self.assignments[partition.0 as usize];
                let is_served = self.member(new.copies[0]).is_some_and(Member::takes_part);
                let has_copy = new.holds(node) || new.is_filling(node);
                if !is_served || has_copy || self.catches_up_from(node, partition).is_none() {
                    continue;
                }
                let from_nothing = |other: &NodeId| {
                    *other != new.target && self.catches_up_from(*other, partition).is_none()
                };
                let is_needed = new.in_sync().count() < declared;
                let replaced = match new.filling().find(from_nothing) {
                    _ if new.count() < declared => NodeId(0),
                    Some(other) if is_needed => other,
                    _ if new.count() == declared && may_exceed(node) => NodeId(0),
                    _ => continue,
                };
                if let Some(slot) = new.filling.iter_mut().find(|slot| **slot == replaced) {
                    *slot = node;
                    self.assignments[partition.0 as usize] = Assignment { epoch, ..new };
                    count(&mut tally.filling, node);
                }
            }
        }
    }
}
