//! The journal of the ledger: what it records, and what becomes of the copies that it had at the
//! start, or that the log has rewound.
//!
//! Such a copy is *kept*: it is in the store, but has no role. It leads if the log chooses it, is
//! cut back to its settled ticks if it is to catch up, and is dropped once the log has no use for
//! it. [`fate`] decides that.

use super::super::Identity;
use super::Ledger;
use super::partitions::Gate;
use crate::ledger::role::PartitionRole;
use crate::replicate::incoming::LapStart;
use std::collections::BTreeSet;
use zepto_cluster::recovery::fate::{Fate, fate};
use zepto_cluster::topology::journals::OfferedCopy;
use zepto_cluster::topology::{AssignmentChange, MemberState, Placement};
use zepto_core::dedupe::Producers;
use zepto_core::defect::Defect;
use zepto_core::time::Nanos;
use zepto_core::{Epoch, NodeId, PartitionId, Refusal};
use zepto_journal::{CopyState, Record, Recorder};

impl Ledger {
    /// Takes over what a journal has brought back into the store.
    pub fn recover(&mut self, recorder: Recorder, producers: Producers) {
        (self.journal, self.producers) = (Some(recorder), producers);
    }

    /// Begins a journal with the copies that are here. Its first checkpoint has their ticks.
    pub fn begin_journal(&mut self, recorder: Recorder) {
        self.journal = Some(recorder);
        for partition in self.partitions.ids() {
            if self.store.is_open(partition) {
                self.record_open(partition);
            }
            if self.is_new_copy(partition) || self.partitions[partition].is_kept() {
                self.record(Record::Fill { partition, from: 1 });
            }
        }
    }

    pub(super) fn record(&mut self, record: Record) {
        if let Some(journal) = &mut self.journal {
            journal.record(record);
        }
    }

    pub(super) fn record_open(&mut self, partition: PartitionId) {
        let base_epoch = self.partitions[partition].base_epoch;
        let began = self.partitions[partition].began;
        self.record(Record::Open { partition, base_epoch, began });
        self.record(Record::Deleted { partition, index: self.partitions[partition].deleted });
    }

    /// Whether the store or the disk has no room for new ticks.
    #[inline]
    pub fn is_full(&self) -> bool {
        self.store.is_full() || self.disk_refuses()
    }

    /// Whether the disk of the journal is full or has failed.
    #[inline]
    pub fn disk_refuses(&self) -> bool {
        self.journal.as_ref().is_some_and(Recorder::refuses)
    }

    /// Whether lanes have to wait for the writer of the journal. They do not once new ticks are
    /// refused: the writer may never go on, and refusals and reads must.
    #[inline]
    pub fn waits_for_disk(&self) -> bool {
        self.journal.as_ref().is_some_and(|journal| !journal.has_room() && !journal.refuses())
    }

    /// The number of the block with all records so far; zero without a journal.
    pub fn last_block(&self) -> u64 {
        self.journal.as_ref().map_or(0, Recorder::last)
    }

    /// Whether a block is written.
    pub fn is_written(&self, block: u64) -> bool {
        self.journal.as_ref().is_none_or(|journal| journal.written() >= block)
    }

    /// Hands the records to the writer, if it is ready. Only between two batches.
    pub fn hand_over(&mut self) {
        if let Some(journal) = &mut self.journal {
            journal.hand_over(&self.store, &self.producers);
        }
    }

    /// See [`Recorder::evict`].
    #[inline]
    pub fn evict(&mut self, now: Nanos) -> bool {
        let Some(journal) = &mut self.journal else { return false };
        let has_worked = journal.evict(&mut self.store);
        self.store.watch_room(now, !journal.has_room());
        has_worked
    }

    /// Whether producers and fills have to wait. Owners do not wait for memory alone: their lanes
    /// tell which ticks are settled, and so can be evicted.
    #[inline]
    pub fn holds_up_new_ticks(&self) -> bool {
        self.waits_for_disk() || self.store.awaits_room() && !self.disk_refuses()
    }

    /// The sequence below which the journal knows the ticks of a copy to be on all copies.
    pub fn recorded_settled(&self, partition: PartitionId) -> u64 {
        self.journal.as_ref().and_then(|it| it.copy(partition)).map_or(1, |copy| copy.settled)
    }

    /// Follows what a view says about journals, before the roles change.
    pub(super) fn follow_journals(&mut self, me: Identity, placement: &Placement) {
        let is_over = placement.member(me.node).is_some_and(|member| {
            member.incarnation > me.incarnation
                || member.incarnation == me.incarnation && member.state == MemberState::Dead
        });
        if let Some(journal) = self.journal.as_mut().filter(|_| is_over) {
            journal.seal();
        }
        if placement.journals.has_history {
            self.store.keep_history();
        }
        for partition in self.partitions.ids() {
            let gate = &mut self.partitions[partition].gate;
            *gate = match *gate {
                _ if !placement.is_unreleased(partition) => Gate::Open,
                _ if Defect::OutdatedHolderLeads.planted() => Gate::Open,
                Gate::Demanded => Gate::Demanded,
                _ => Gate::Unreleased,
            };
        }
        self.installed_block = self.last_block();
    }

    /// Keeps a copy that was in sync if the log has rewound it, which makes it an offered one.
    pub(super) fn follow_rewind(
        &mut self,
        (me, placement): (NodeId, &Placement),
        partition: PartitionId,
    ) {
        let was_in_sync =
            !matches!(self.role(partition), PartitionRole::Outside | PartitionRole::Filling);
        let is_in_sync = placement.assignment(partition).is_some_and(|it| it.holds(me));
        if let Some(copy) = placement.journals.offered(me, partition)
            && was_in_sync
            && !is_in_sync
        {
            self.partitions.end_fill(partition);
            self.set_commit_watermark(partition, None);
            self.record_settled(partition, copy.settled);
            self.partitions.set_kept(partition, true);
        }
    }

    /// Decides about a kept copy. Returns whether that has given it its next role; otherwise it is
    /// gone.
    pub(super) fn follow_kept(
        &mut self,
        (me, placement): (Identity, &Placement),
        partition: PartitionId,
        (next, epoch): (PartitionRole, Epoch),
    ) -> bool {
        let copy = self.journal.as_ref().and_then(|journal| journal.copy(partition)).copied();
        let decided = copy.map(|copy @ CopyState { base_epoch, deleted, settled, .. }| {
            let end = self.store.next_sequence(partition).unwrap_or(1);
            let kept = OfferedCopy { partition, base_epoch, end, settled };
            (copy, fate(placement, (me.node, me.incarnation), &kept, deleted))
        });
        self.partitions[partition].aside = match decided {
            Some((_, Fate::Stays(aside) | Fate::Dropped(aside))) => aside,
            Some((_, Fate::Leads)) | None => None,
        };
        match decided {
            Some((copy, Fate::Leads)) => {
                // A control log that went backward uses its indices again.
                let index = copy.deleted.min(epoch.0);
                self.partitions[partition].deleted = index;
                if index < copy.deleted {
                    self.record(Record::Deleted { partition, index });
                }
                self.lead(partition, epoch, (copy.settled, copy.is_filling));
            }
            Some((_, Fate::Stays(_))) if next == PartitionRole::Filling => {}
            Some((_, Fate::Stays(_))) => drop(self.partitions.end_fill(partition)),
            Some((_, Fate::Dropped(_))) | None => {
                self.close(partition);
                self.partitions[partition].role = PartitionRole::Outside;
                return false;
            }
        }
        (self.partitions[partition].role, self.partitions[partition].epoch) = (next, epoch);
        true
    }

    /// A kept copy becomes the owner's. Other holders may lack its ticks from `settled` on.
    fn lead(&mut self, partition: PartitionId, epoch: Epoch, (settled, is_filling): (u64, bool)) {
        self.partitions.set_kept(partition, false);
        let end = self.store.next_sequence(partition).unwrap_or(1);
        if is_filling {
            // It had begun to catch up with an owner that is gone.
            if let Err(reason) = self.cut_back(partition, end) {
                tracing::error!(%partition, %reason, "cannot cut off the rows of a fill");
            }
            self.record(Record::Filled { partition, end });
        }
        let base_epoch = self.partitions[partition].base_epoch;
        self.record(Record::Rebase { partition, base_epoch });
        self.journal.iter_mut().for_each(|journal| journal.give_up_holes(partition));
        self.apply_deletions(partition);
        self.set_commit_watermark(partition, Some(settled.clamp(1, end)));
        self.raise(partition, end);
        self.set_epoch(partition, epoch);
    }

    /// Begins to catch up: the copy keeps its ticks below `from`, which must be settled.
    pub(super) fn begin_catching_up(
        &mut self,
        partition: PartitionId,
        from: u64,
    ) -> Result<(), Refusal> {
        let epoch = self.epoch(partition);
        let copy = self.journal.as_ref().and_then(|journal| journal.copy(partition)).copied();
        let base_epoch = self.base_epoch(partition);
        let aside = self.partitions[partition].aside;
        let shares = |earlier| {
            self.view.as_ref().and_then(|view| view.placement().shared_below(partition, earlier))
                >= Some(from)
                && aside.is_none_or(|aside| earlier != base_epoch && aside.from >= from)
        };
        let copy = copy.filter(|copy| {
            shares(copy.base_epoch)
                && (copy.settled >= from || Defect::UnsettledTailKept.planted())
                && self.deletions.has_all_after(copy.deleted)
                || Defect::FillMixesHistories.planted()
        });
        let copy = copy.ok_or(Refusal::OutOfOrder)?;
        if aside.is_some() || copy.base_epoch != base_epoch {
            self.set_aside(partition);
            self.cut_back(partition, from)?;
        }
        self.continue_after(partition, copy.deleted.min(epoch.0));
        if copy.base_epoch != base_epoch {
            // Earlier deletions may name sequences that the partition has used again.
            if !self.delete_up_to(partition, base_epoch.0) {
                return Err(Refusal::Overloaded);
            }
            self.record(Record::Rebase { partition, base_epoch });
        }
        Ok(())
    }

    /// Saves the ticks of a kept copy that its owner may lack. Call it just before they go.
    pub(super) fn set_aside(&mut self, partition: PartitionId) {
        if let (Some(aside), Some(journal)) =
            (self.partitions[partition].aside.take(), &mut self.journal)
        {
            journal.set_aside(&self.store, partition, aside);
        }
    }

    /// Keeps a copy for a fill, at whose end it carries out the deletions after an index.
    pub(super) fn continue_after(&mut self, partition: PartitionId, index: u64) {
        self.partitions.set_kept(partition, true);
        self.partitions[partition].deleted = index;
        self.record(Record::Deleted { partition, index });
        self.partitions[partition].received_watermark = None;
        self.partitions[partition].lap_start = LapStart::default();
        self.set_epoch(partition, self.epoch(partition));
    }

    /// Cuts off the [tail](crate::replicate::incoming::IncomingCopy::tail) of a copy, before a fill
    /// changes it.
    pub(super) fn cut_tail(&mut self, partition: PartitionId) -> Result<(), Refusal> {
        if let Some(from) = self.partitions.fill(partition).and_then(|fill| fill.tail) {
            self.cut_back(partition, from)?;
            self.partitions.fill_mut(partition).into_iter().for_each(|fill| fill.tail = None);
        }
        Ok(())
    }

    pub(super) fn cut_back(&mut self, partition: PartitionId, from: u64) -> Result<(), Refusal> {
        self.store.truncate(partition, from).map_err(|_| Refusal::OutOfOrder)?;
        self.producers.forget(partition);
        self.record(Record::Fill { partition, from });
        Ok(())
    }

    /// Records that the ticks of a copy below a sequence are settled; returns whether that is news.
    /// An eligible holder may lack ticks that count as settled here, and may still lead.
    pub(super) fn record_settled(&mut self, partition: PartitionId, end: u64) -> bool {
        let end = end.min(self.store.next_sequence(partition).unwrap_or(1));
        let known = self.journal.as_ref().and_then(|journal| journal.copy(partition));
        let is_news = known.is_some_and(|copy| !copy.is_filling && copy.settled < end)
            && !self.partitions[partition].is_kept()
            && !self.is_unreleased(partition);
        if is_news {
            self.record(Record::Settled { partition, end });
        }
        is_news
    }

    /// Records how far the owned partitions are settled, and returns those that have advanced.
    pub fn record_all_settled(&mut self) -> BTreeSet<PartitionId> {
        let all = self.partitions.ids();
        all.filter(|&one| self.owns(one) && self.record_settled(one, self.unsettled(one))).collect()
    }

    /// See [`Placement::is_unreleased`].
    pub fn is_unreleased(&self, partition: PartitionId) -> bool {
        self.partitions.get(partition).is_some_and(|one| one.is_unreleased())
    }

    /// What this shard proposes about the unreleased partitions that it owns.
    pub fn releases(&self) -> Vec<AssignmentChange> {
        let Some(placement) = self.view.as_ref().map(|view| view.placement()) else {
            return Vec::new();
        };
        let release = |partition| {
            let one = self.partitions.get(partition).filter(|one| one.is_unreleased())?;
            let end = self.store.next_sequence(partition).unwrap_or(1);
            let what = placement.to_release(partition, end, one.gate == Gate::Demanded)?;
            self.owns(partition).then_some(AssignmentChange { partition, epoch: one.epoch, what })
        };
        placement.unreleased().into_iter().filter_map(release).collect()
    }
}
