//! Changes the role of this shard for a partition, after a new view, a freeze or a fence, and keeps
//! track of the ticks that may be unsettled.

use super::super::Identity;
use super::Ledger;
use super::partitions::Partitions;
use crate::ledger::role::PartitionRole;
use crate::replicate::incoming::LapStart;
use std::collections::BTreeSet;
use std::sync::Arc;
use zepto_cluster::view::View;
use zepto_core::defect::Defect;
use zepto_core::limits::FILL_RECENT_MAX;
use zepto_core::{Epoch, PartitionId};
use zepto_journal::Record;

/// Most partitions that a call of [`Ledger::settle_copies`] visits.
const SETTLE_COPIES_MAX: usize = 64;

impl Ledger {
    /// The first sequence of an owned partition that may be unsettled.
    pub fn unsettled(&self, partition: PartitionId) -> u64 {
        let watermark = self.own_watermark(partition).unwrap_or(1);
        self.commit_watermark(partition).map_or(watermark, |from| watermark.min(from))
    }

    /// The end of the readable ticks, without those that only the snapshot of a stop may read.
    pub fn own_watermark(&self, partition: PartitionId) -> Option<u64> {
        self.shown_early.get(&partition).copied().or_else(|| self.store.watermark(partition))
    }

    /// Whether readers would find ticks that the next owner may lack.
    pub fn shows_unsettled(&self, partition: PartitionId) -> bool {
        self.own_watermark(partition) < self.store.watermark(partition)
    }

    /// The commit watermark of an owned partition, if it has one.
    pub fn commit_watermark(&self, partition: PartitionId) -> Option<u64> {
        self.partitions.get(partition)?.commit_watermark
    }

    pub(super) fn set_commit_watermark(&mut self, partition: PartitionId, from: Option<u64>) {
        self.partitions[partition].commit_watermark = from;
        self.store.keep_empty_series(partition, from);
        self.uncommitted.remove(&partition);
        self.uncommitted.extend(from.map(|_| partition));
    }

    /// Whether the readable ticks of an owned partition outlive this process, as far as journals
    /// go: this one has them, and no other one may take its place.
    pub fn keeps_all(&self, partition: PartitionId) -> bool {
        self.is_written(self.installed_block) && !self.is_unreleased(partition)
    }

    /// Whether no later owner will have other ticks at the readable sequences. An eligible holder
    /// may
    /// lack the unsettled ones, so the log is asked to release it.
    pub fn make_lasting(&mut self, partition: PartitionId) -> bool {
        let has_unsettled = self
            .commit_watermark(partition)
            .is_some_and(|from| Some(from) < self.store.watermark(partition));
        let is_open = has_unsettled && self.is_unreleased(partition);
        if is_open {
            self.demand_release(partition);
        }
        !is_open
    }

    /// Notes the commit watermark that the owner of a copy has sent.
    pub fn note_commit_watermark(&mut self, partition: PartitionId, from: u64) {
        if let Some(end) = self.store.next_sequence(partition).filter(|end| from >= *end) {
            self.partitions[partition].lap_start.settle(end);
        }
        self.record_settled(partition, from);
        self.partitions[partition].received_watermark = Some(from);
    }

    /// Fixes the commit watermark of a copy that takes no more ticks until it is bound again: later
    /// laps of its lane do not cover it.
    pub fn save_commit_watermark(&mut self, partition: PartitionId) {
        if let Some(end) = self.store.next_sequence(partition) {
            let commit_watermark = self.watermark_if_promoted(partition, end);
            self.partitions[partition].received_watermark = Some(commit_watermark);
        }
    }

    /// The first sequence that may be unsettled if this copy is promoted. A received watermark is
    /// ignored if more ticks follow it than may wait at a new copy.
    fn watermark_if_promoted(&self, partition: PartitionId, end: u64) -> u64 {
        let recent = self.partitions[partition].lap_start.unsettled(&self.laps, end);
        let received = self.partitions[partition].received_watermark;
        let received = received.filter(|from| end.saturating_sub(*from) <= FILL_RECENT_MAX);
        received.map_or(recent, |from| recent.min(from))
    }

    /// Removes the commit watermarks of partitions whose copies all have everything, and returns
    /// these partitions.
    pub fn drop_commit_watermarks(
        &mut self,
        is_fully_replicated: impl Fn(PartitionId) -> bool,
    ) -> BTreeSet<PartitionId> {
        // A promoted copy may have ticks that its own journal still lacks.
        if self.uncommitted.is_empty() || !self.is_written(self.installed_block) {
            return BTreeSet::new();
        }
        let dropped = self.uncommitted.iter().copied().filter(|it| is_fully_replicated(*it));
        let dropped = BTreeSet::from_iter(dropped);
        dropped.iter().for_each(|partition| self.set_commit_watermark(*partition, None));
        dropped
    }

    /// Copies of a partition are gone, with the ticks that only they had confirmed.
    pub fn note_uncommitted(&mut self, partition: PartitionId) {
        let unsettled = self.unsettled(partition);
        self.set_commit_watermark(partition, Some(unsettled));
    }

    /// Follows a view: opens, closes and promotes partitions until all roles are those of the view.
    /// No tick is taken meanwhile, so it passes over steady partitions without `changes`.
    pub fn install(&mut self, me: Identity, view: &View, changes: &[bool]) {
        if self.partitions.count() != view.partitions() {
            self.partitions = Partitions::new(view.partitions());
            for partition in self.partitions.ids() {
                self.partitions.set_kept(partition, self.store.is_open(partition));
            }
        }
        let placement = view.placement();
        self.deletions = Arc::clone(&placement.deletions);
        self.producers.pin(placement.tokens.values().copied());
        self.follow_journals(me, placement);
        self.follow_failures(placement);
        for (partition, is_changed) in self.partitions.ids().zip(changes) {
            if !is_changed && self.partitions[partition].is_steady() {
                debug_assert_eq!(self.role(partition), PartitionRole::of(view, me, partition));
                continue;
            }
            let next = PartitionRole::of(view, me, partition);
            let epoch = view.epoch(partition);
            let base_epoch = placement.assignment(partition).map_or(Epoch(0), |one| one.base_epoch);
            let before = core::mem::replace(&mut self.partitions[partition].base_epoch, base_epoch);
            self.partitions[partition].began = placement.began(partition);
            if self.goes_on_fetching(partition, (next, placement)) {
                self.partitions[partition].epoch = epoch;
                continue;
            }
            self.partitions[partition].fetched = 0;
            // A copy that was filled may be the best one if its owner ends before admitting it.
            if self.role(partition) == PartitionRole::Filling
                && self.is_complete(partition)
                && (next == PartitionRole::Outside || before != base_epoch)
            {
                self.partitions.set_kept(partition, true);
            }
            self.follow_rewind((me.node, placement), partition);
            if self.partitions[partition].is_kept()
                && self.follow_kept((me, placement), partition, (next, epoch))
            {
                continue;
            }
            if before != base_epoch {
                // The partition started again. The ticks here may not be part of it.
                self.change(partition, PartitionRole::Outside, Epoch(0));
            }
            self.change(partition, next, epoch);
        }
        self.find_deletions(placement);
        self.follow_discards(placement);
        let replicated = [PartitionRole::Owner, PartitionRole::Frozen, PartitionRole::Fenced];
        self.replicated = self.partitions.ids().any(|one| replicated.contains(&self.role(one)));
        self.follow_return(placement);
        if cfg!(debug_assertions) {
            self.assert_invariants();
        }
    }

    fn change(&mut self, partition: PartitionId, next: PartitionRole, epoch: Epoch) {
        use PartitionRole::{Fenced, Filling, Frozen, Outside, Owner, Replica, SoleOwner};
        let was = self.partitions[partition].role;
        let old_epoch = self.partitions[partition].epoch;
        self.partitions[partition].epoch = epoch;
        match (was, next) {
            (Outside, Outside) => return,
            // The log has not decided about the partition. The node that froze it will thaw it.
            (Frozen, SoleOwner | Owner) if old_epoch == epoch => return,
            (_, Outside) => self.close(partition),
            // The owner opens the copy when the backfill begins. Until then, the old ticks stay.
            (Outside | Replica | Filling, Filling) => {}
            (_, Filling) => self.close(partition),
            (Outside, _) => self.open(partition, epoch),
            (SoleOwner | Owner | Fenced | Frozen, Replica) => self.demote(partition, epoch),
            (Filling, SoleOwner | Owner) if self.holds_empty(partition) => {
                self.open(partition, epoch)
            }
            // The log has made it a copy without a backfill.
            (Filling, _) if self.is_blank() && !self.store.is_open(partition) => {
                self.open(partition, epoch)
            }
            // A copy that was being filled may have missed the view in which it became in sync.
            (Replica | Filling, SoleOwner | Owner) => self.promote(partition, epoch),
            (Owner | Fenced | Frozen, SoleOwner) => {
                // This is the only copy, so all its ticks are valid, and readable.
                let end = self.store.next_sequence(partition).unwrap_or(1);
                self.raise(partition, end);
                self.set_epoch(partition, epoch);
            }
            _ if old_epoch != epoch => self.set_epoch(partition, epoch),
            _ => {}
        }
        self.partitions[partition].role = next;
    }

    /// Whether the journal has brought back no copy of a partition whose holders were not released
    /// yet, so that no fill has begun. If the log lets this holder lead, the partition is empty.
    fn holds_empty(&self, partition: PartitionId) -> bool {
        let before = self.view.as_ref().map(|view| &view.placement().journals);
        !self.store.is_open(partition) && before.is_some_and(|it| it.has_eligible(partition))
    }

    /// An owner that becomes an in-sync replica keeps its ticks: it may be the owner again before
    /// the new one has sent anything. If it has more ticks than the new owner, these never settled.
    /// The new owner then notices the different length before it takes a tick, and fills the copy
    /// again.
    fn demote(&mut self, partition: PartitionId, epoch: Epoch) {
        let unsettled = self.unsettled(partition);
        self.set_commit_watermark(partition, None);
        self.partitions[partition].received_watermark = Some(unsettled);
        self.partitions[partition].origin = None;
        self.set_epoch(partition, epoch);
    }

    /// All ticks of a promoted replica are valid from now on, and readable.
    fn promote(&mut self, partition: PartitionId, epoch: Epoch) {
        // An unfinished repair has brought no acknowledged tick.
        self.partitions.end_fill(partition);
        self.apply_deletions(partition);
        let end = self.store.next_sequence(partition).unwrap_or(1);
        let commit_watermark = if Defect::AcknowledgedIsSettled.planted() {
            end
        } else {
            self.watermark_if_promoted(partition, end)
        };
        self.set_commit_watermark(partition, Some(commit_watermark));
        self.partitions[partition].received_watermark = None;
        self.raise(partition, end);
        self.set_epoch(partition, epoch);
    }

    /// Opens a partition. If that fails, it stays closed, and its ticks are refused.
    fn open(&mut self, partition: PartitionId, epoch: Epoch) {
        self.partitions[partition].deleted = self.deletions.last();
        match self.store.open_partition(partition, epoch, 1) {
            Ok(()) => self.record_open(partition),
            Err(error) => tracing::error!(%partition, %error, "cannot open a partition"),
        }
    }

    /// Drops a copy.
    pub fn close(&mut self, partition: PartitionId) {
        self.set_aside(partition);
        if self.store.close_partition(partition).is_some() {
            self.record(Record::Close { partition });
        }
        self.partitions.set_kept(partition, false);
        self.undeleted.remove(&partition);
        self.shown_early.remove(&partition);
        self.partitions[partition].fetched = 0;
        self.producers.forget(partition);
        self.set_commit_watermark(partition, None);
        self.partitions[partition].received_watermark = None;
        self.partitions[partition].origin = None;
        self.partitions[partition].lap_start = LapStart::default();
    }

    pub(super) fn set_epoch(&mut self, partition: PartitionId, epoch: Epoch) {
        if let Err(error) = self.store.set_epoch(partition, epoch) {
            tracing::error!(%partition, %error, "cannot set the epoch of a partition");
        }
    }

    /// Shows readers the ticks of a partition below a sequence. A closed partition has no readers.
    pub fn raise(&mut self, partition: PartitionId, to: u64) {
        self.recent.note_change(partition);
        if let Some(settled) = self.shown_early.get_mut(&partition) {
            *settled = to.max(*settled);
        }
        if let Err(error) = self.store.raise_watermark(partition, to) {
            tracing::debug!(%partition, %error, "cannot raise the watermark of a partition");
        }
    }

    /// Shows readers the ticks of an in-sync copy below a sequence, which are settled; without one,
    /// all that there are. Returns the sequence, or `None` if this shard does not have all of them.
    pub fn raise_checked(
        &mut self,
        partition: PartitionId,
        base_epoch: Epoch,
        end: Option<u64>,
    ) -> Option<u64> {
        let is_in_sync = matches!(
            self.role(partition),
            PartitionRole::SoleOwner
                | PartitionRole::Owner
                | PartitionRole::Frozen
                | PartitionRole::Fenced
                | PartitionRole::Replica
        );
        let is_same = self.base_epoch(partition) == base_epoch;
        let next = self.store.next_sequence(partition)?;
        let settled = self.own_watermark(partition).filter(|_| end.is_none());
        let end = end.unwrap_or(next);
        let is_shown = is_in_sync && is_same && end <= next && !self.is_incoming(partition);
        is_shown.then(|| {
            self.apply_deletions(partition);
            self.raise(partition, end);
            if let Some(settled) = settled.filter(|_| self.owns(partition)) {
                self.shown_early.insert(partition, settled);
            }
            end
        })
    }

    /// Lets retention drop those ticks of some in-sync copies that came more than a lap ago. Each
    /// call visits the next partitions.
    ///
    /// Commit watermarks do not count here: an owner does not raise them while all goes well, so
    /// they would hold all later ticks. They still say what a promoted copy sends to other copies.
    pub fn settle_copies(&mut self) {
        for _ in 0..self.partitions.count().min(SETTLE_COPIES_MAX) {
            let partition = PartitionId((self.next_copy % self.partitions.count()) as u32);
            self.next_copy = partition.0 as usize + 1;
            let is_copy = self.role(partition) == PartitionRole::Replica;
            if is_copy
                && !self.is_incoming(partition)
                && let Some(end) = self.store.next_sequence(partition)
            {
                self.raise(
                    partition,
                    self.partitions[partition].lap_start.unsettled(&self.laps, end),
                );
            }
        }
    }

    /// Stops taking ticks for those of these partitions that are owned, and returns them. A
    /// partition may be frozen already, if its thaw was lost.
    pub fn freeze(&mut self, partitions: &[PartitionId]) -> Vec<PartitionId> {
        let mut frozen = Vec::new();
        for &partition in partitions {
            // A sole owner has no replica to give the partition to.
            if matches!(self.role(partition), PartitionRole::Owner | PartitionRole::Frozen) {
                self.partitions[partition].role = PartitionRole::Frozen;
                frozen.push(partition);
            }
        }
        frozen
    }

    /// Takes ticks again for partitions that did not move after a freeze.
    pub fn thaw(&mut self, partitions: &[PartitionId]) {
        for &partition in partitions {
            if self.role(partition) == PartitionRole::Frozen {
                self.partitions[partition].role = PartitionRole::Owner;
            }
        }
    }

    /// Stops an owned partition after a replica refused it: another epoch holds it by now.
    pub fn fence(&mut self, partition: PartitionId) -> bool {
        let fenced = matches!(self.role(partition), PartitionRole::Owner | PartitionRole::Frozen);
        if fenced {
            self.partitions[partition].role = PartitionRole::Fenced;
        }
        fenced
    }
}
