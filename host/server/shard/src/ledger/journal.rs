//! What the ledger records in its journal, and how far the journal has written it.

use super::Ledger;
use super::partitions::Gate;
use crate::Identity;
use std::collections::BTreeSet;
use zepto_cluster::topology::{MemberState, Placement};
use zepto_core::PartitionId;
use zepto_core::dedupe::Producers;
use zepto_core::defect::Defect;
use zepto_journal::{Record, Recorder};

impl Ledger {
    /// Takes over what a journal has brought back into the store.
    pub fn recover(&mut self, recorder: Recorder, producers: Producers) {
        self.journal = Some(recorder);
        self.producers = producers;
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
}
