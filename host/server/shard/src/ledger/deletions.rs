//! Carries out the deletions of the log, one partition between two batches.
//!
//! A copy that is being filled or repaired applies deletions once it is complete: the owner may
//! have sent rows that it had not deleted yet. The owner had applied all deletions up to the epoch
//! of the fill. Only a copy whose fill has stalled on a full disk applies them earlier, because
//! they may be all the room that it lacks. The next fill says again which ones count as applied.

use super::Ledger;
use super::role::PartitionRole;
use std::sync::Arc;
use zepto_cluster::topology::deletions::{Deletion, Selector};
use zepto_core::PartitionId;
use zepto_core::hash::partition_of;
use zepto_journal::Record;
use zepto_store::{Mask, Removed, RowFilter, StoreError};

impl Ledger {
    /// Notes the copies that have deletions to carry out, after the roles have changed or a full
    /// disk has refused a copy.
    pub fn find_deletions(&mut self) {
        let last = self.deletions.last();
        for partition in self.partitions.ids().filter(|_| last > 0) {
            if self.partitions[partition].deleted < last && self.may_delete(partition) {
                self.undeleted.insert(partition);
            }
        }
    }

    fn may_delete(&self, partition: PartitionId) -> bool {
        self.is_complete(partition) || self.disk_refuses() && self.is_between_fills(partition)
    }

    /// Whether a fill has accepted the ticks of a kept copy as its beginning, and has failed.
    fn is_between_fills(&self, partition: PartitionId) -> bool {
        let state = &self.partitions[partition];
        let saved = self.journal.as_ref().and_then(|journal| journal.copy(partition));
        state.role == PartitionRole::Filling
            && state.is_kept()
            && state.origin.is_some()
            && state.aside.is_none()
            && self.partitions.fill(partition).is_none()
            && saved.is_some_and(|copy| copy.base_epoch == self.base_epoch(partition))
            && self.deletions.has_all_after(state.deleted)
    }

    /// Whether a copy still has ticks that the view has deleted.
    pub fn has_undeleted(&self, partition: PartitionId) -> bool {
        self.undeleted.contains(&partition)
    }

    /// Whether all complete copies have carried out the deletions of the view.
    pub fn has_deleted_all(&self) -> bool {
        self.undeleted.is_empty()
    }

    /// Carries out the deletions of one partition; returns whether it did.
    pub fn delete_next(&mut self) -> bool {
        let Some(partition) = self.undeleted.first().copied() else { return false };
        self.apply_deletions(partition);
        if let Some(journal) = self.journal.as_mut().filter(|_| self.undeleted.is_empty()) {
            // The deleted ticks stay on the disk until a checkpoint rewrites their files.
            journal.want_checkpoint();
        }
        !self.has_undeleted(partition)
    }

    /// Carries out the deletions of a partition. If the system has no memory, they stay due.
    pub fn apply_deletions(&mut self, partition: PartitionId) {
        self.undeleted.remove(&partition);
        if self.deletions.last() > 0
            && self.may_delete(partition)
            && !self.delete_up_to(partition, u64::MAX)
        {
            self.undeleted.insert(partition);
        }
    }

    /// Carries out the deletions up to an index of the log. Returns false if memory ran out.
    pub(super) fn delete_up_to(&mut self, partition: PartitionId, last: u64) -> bool {
        let deletions = Arc::clone(&self.deletions);
        let mut is_done = true;
        let before = self.partitions[partition].deleted;
        for (index, deletion) in deletions.after(before).take_while(|(index, _)| *index <= last) {
            if let Err(error) = self.delete(partition, deletion) {
                tracing::error!(%partition, %error, "cannot delete ticks; trying again");
                is_done = false;
                break;
            }
            self.partitions[partition].deleted = *index;
        }
        if self.partitions[partition].deleted != before {
            self.record(Record::Deleted { partition, index: self.partitions[partition].deleted });
        }
        is_done
    }

    /// Records the whole selection, also where no tick is left in memory: the journal may have
    /// ticks that retention has dropped.
    fn delete(&mut self, partition: PartitionId, deletion: &Deletion) -> Result<(), StoreError> {
        let Some(sequences) = deletion.sequences(partition) else { return Ok(()) };
        let selector = &deletion.selector;
        let Selector { table, first_ns, last_ns, kinds, .. } = *selector;
        let rows = RowFilter { times: first_ns..=last_ns, sequences, kinds };
        let bits = self.partitions.count().trailing_zeros() as u8;
        let whole_table = selector.symbols.is_none().then_some(table);
        let here = selector
            .symbols
            .iter()
            .flatten()
            .filter(|id| partition_of(table, **id, bits) == partition);
        let mask = Mask { whole_table, ..Mask::of(here.map(|id| (table, *id)), rows) };
        let Removed { mut series, from } = self.store.delete(partition, &mask)?;
        let Mask { series: named, rows, .. } = mask;
        if whole_table.is_none() {
            series = named.into_iter().collect();
        }
        for (table, symbol) in series {
            self.record(Record::Selected { table, symbol });
        }
        if selector.is_narrow() {
            self.record(Record::Narrowed { partition, first: rows.sequences.start, kinds });
        }

        let below = rows.sequences.end;
        self.record(Record::Delete { partition, first_ns, last_ns, from, below, whole_table });
        Ok(())
    }

    /// The index of the log up to which a copy has carried out the deletions.
    pub fn deleted(&self, partition: PartitionId) -> u64 {
        self.partitions[partition].deleted
    }
}
