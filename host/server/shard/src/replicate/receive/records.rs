//! The control records in the lane of an owner: they bind producers and partitions, fill copies,
//! and ask about room and syncs.

use super::{AnnouncedRows, ReceiveLane, Step, UNBOUND};
use crate::ledger::role::PartitionRole;
use crate::ledger::{Binding, CopyWriter, Ledger};
use crate::replicate::send::lane::NO_PRODUCER;
use crate::terms::LaneEnd;
use zepto_core::defect::Defect;
use zepto_core::limits::REMEMBERED_PRODUCERS_MAX;
use zepto_core::slot::{self, BeginFill, Control, Slot};
use zepto_core::time::Nanos;
use zepto_core::{Epoch, PartitionId, ProducerId, Refusal, fence};
use zepto_transport::Transport;

impl<X: Transport> ReceiveLane<X> {
    /// Carries out a control record.
    pub(super) fn execute(
        &mut self,
        slot: &Slot,
        ledger: &mut Ledger,
        now: Nanos,
    ) -> Result<Step, LaneEnd> {
        let lane = self.from.number;
        Ok(match slot::control_of(slot).map_err(|_| LaneEnd::BadControl)? {
            Control::BindProducer { index, producer } => {
                self.bind_producer(index, producer, ledger, now)?
            }
            Control::CloseProducer { index } => {
                if let Some(closed) = self.take_producer(index) {
                    ledger.producers_mut().close_replicated(closed, now);
                }
                Step::Done
            }
            Control::BindPartition { partition, epoch, next } => {
                self.asked.confirmation = true;
                self.bind(partition, epoch, next, ledger)
            }
            Control::BeginFill(begin) => self.begin_fill(begin, ledger),
            Control::Fetch { partition, below, attempt } => {
                self.write_copy(partition, ledger, |copy| copy.fetch_below(lane, below, attempt))
            }
            Control::Accepted { index, partition, last } => {
                let producer = self.producer(index);
                self.write_copy(partition, ledger, |copy| copy.accepted(lane, producer, last))
            }
            Control::Rows { partition, count, digest } => {
                self.expect_rows(partition, count, digest, ledger)
            }
            Control::Expired { partition, ticks } => {
                self.write_copy(partition, ledger, |copy| copy.expired(lane, ticks))
            }
            Control::Unsettled { partition, from } => match self.binding_of(partition, ledger) {
                Ok(_) => {
                    ledger.note_commit_watermark(partition, from);
                    Step::Done
                }
                Err(reason) => self.refuse(partition, reason, ledger),
            },
            Control::Filled { partition, rows } => {
                self.write_copy(partition, ledger, |copy| copy.end_fill(lane, rows))
            }
            Control::Room { bytes, refused } => Self::answer_room(bytes, refused, ledger),
            Control::IsSynced { again } => self.answer_is_synced(again, ledger),
            // The journal was just switched on, and this node has not begun its own.
            Control::Sync if ledger.journal().is_none() => Step::Wait,
            Control::Sync => {
                self.asked.sync = true;
                Step::Done
            }
            // Only producers send these records.
            Control::Continue { .. } | Control::Token(_) => return Err(LaneEnd::BadControl),
        })
    }

    /// Gives an index of the lane to a producer, or frees it for [`NO_PRODUCER`].
    fn bind_producer(
        &mut self,
        index: u32,
        producer: ProducerId,
        ledger: &mut Ledger,
        now: Nanos,
    ) -> Result<Step, LaneEnd> {
        let place = index as usize;
        if place >= REMEMBERED_PRODUCERS_MAX {
            return Err(LaneEnd::BadControl);
        }
        if self.producers.len() <= place {
            self.producers.resize(place + 1, UNBOUND);
        }
        match self.take_producer(index) {
            Some(old) if producer == NO_PRODUCER => ledger.producers_mut().unbind(old, now),
            // An owner gives an index to another producer only when it has forgotten the old one.
            Some(old) => ledger.producers_mut().close_replicated(old, now),
            None => {}
        }
        if producer == NO_PRODUCER {
            return Ok(Step::Done);
        }
        Ok(match ledger.producers_mut().bind_replicated(producer, now) {
            Ok(bound) => {
                self.producers[place] = bound;
                Step::Done
            }
            Err(reason) => Step::Refuse(reason),
        })
    }

    /// Frees an index of the lane, and returns the shard's index of the producer that had it.
    fn take_producer(&mut self, index: u32) -> Option<u32> {
        let old = core::mem::replace(self.producers.get_mut(index as usize)?, UNBOUND);
        (old != UNBOUND).then_some(old)
    }

    /// Applies a record of a fill to its copy, if the fence still accepts the partition.
    fn write_copy(
        &mut self,
        partition: PartitionId,
        ledger: &mut Ledger,
        write: impl FnOnce(&mut CopyWriter<'_>) -> Result<(), Refusal>,
    ) -> Step {
        let bound = self.binding_of(partition, ledger);
        match bound.and_then(|_| write(&mut ledger.copy_mut(partition))) {
            Ok(()) => Step::Done,
            Err(reason) => self.refuse(partition, reason, ledger),
        }
    }

    /// Treats the next `count` slots as rows of a fill. They follow even if this record is refused.
    fn expect_rows(
        &mut self,
        partition: PartitionId,
        count: u32,
        digest: u64,
        ledger: &mut Ledger,
    ) -> Step {
        let bound = self.binding_of(partition, ledger);
        let known = bound.and_then(|_| ledger.check_filled_by(partition, self.from.number));
        let void = known.is_err();
        if count > 0 {
            let left = count;
            self.rows = Some(AnnouncedRows { partition, left, digest, sum: 0, void });
        }
        known.map_or_else(|reason| self.refuse(partition, reason, ledger), |()| Step::Done)
    }

    /// Tells the owner whether this shard has room for so many bytes. `refused` counts the ticks
    /// that the owner has refused on its behalf since the last question.
    fn answer_room(bytes: u64, refused: u32, ledger: &mut Ledger) -> Step {
        // The store counts only what a lack of memory has refused.
        if ledger.store().is_full() || !ledger.disk_refuses() {
            ledger.store().count_refused(refused.into());
        }
        if refused > 0 {
            ledger.make_room_for_copies();
        }
        if ledger.disk_refuses() {
            ledger.find_deletions();
        }
        match (ledger.lack_of_room(), ledger.store().has_room_for(bytes)) {
            (Some(reason), _) => Step::Answer(reason),
            (None, false) => Step::Answer(Refusal::LimitReached),
            (None, true) => Step::Done,
        }
    }

    /// Tells the owner whether the earlier slots are synced. A first request starts a sync; a
    /// request with `again` polls that sync.
    fn answer_is_synced(&mut self, again: bool, ledger: &mut Ledger) -> Step {
        let is_synced = ledger.journal_mut().filter(|it| it.is_complete()).is_none_or(|journal| {
            if !again && !Defect::AdmittedBeforeSynced.planted() {
                self.syncing = journal.want_sync();
            }
            journal.synced() >= self.syncing
        });
        if is_synced { Step::Done } else { Step::Answer(Refusal::NotReady) }
    }

    fn bind(
        &mut self,
        partition: PartitionId,
        epoch: Epoch,
        next: u64,
        ledger: &mut Ledger,
    ) -> Step {
        match fence::check(ledger.epoch(partition), epoch) {
            // The owner has a newer view. Wait for it: this shard gets views only from the log.
            Err(Refusal::AheadEpoch) => return Step::Wait,
            Err(reason) => return self.refuse(partition, reason, ledger),
            Ok(()) => {}
        }
        if !matches!(ledger.role(partition), PartitionRole::Replica | PartitionRole::Filling) {
            return self.refuse(partition, Refusal::NotOwner, ledger);
        }
        // A shorter copy lacks ticks. A longer copy has ticks that the owner never had: those of an
        // earlier owner that were not acknowledged. Both must be filled again.
        if ledger.next_of(partition, self.from.number) != Some(next) {
            return self.refuse(partition, Refusal::OutOfOrder, ledger);
        }
        if let Err(reason) = ledger.check_latest_lane(partition, &self.from) {
            return self.refuse(partition, reason, ledger);
        }
        ledger.note_owner(partition, &self.from);
        self.note_bound(partition, Binding { epoch, next });
        Step::Done
    }

    /// Begins a fill or a repair, and binds its partition. Only a copy that the log wants filled
    /// may be replaced.
    fn begin_fill(&mut self, begin: BeginFill, ledger: &mut Ledger) -> Step {
        let BeginFill { partition, epoch, next, unsettled, keep, .. } = begin;
        match fence::check(ledger.epoch(partition), epoch) {
            Err(Refusal::AheadEpoch) => return Step::Wait,
            Err(reason) => return self.refuse(partition, reason, ledger),
            Ok(()) => {}
        }
        let begun = match (ledger.role(partition), keep) {
            (PartitionRole::Filling, false) => {
                ledger.copy_mut(partition).begin_fill(&self.from, begin)
            }
            (PartitionRole::Replica | PartitionRole::Filling, true) => {
                ledger.copy_mut(partition).begin_repair(&self.from, next, unsettled)
            }
            _ => Err(Refusal::NotOwner),
        };
        match begun {
            Ok(()) => {
                ledger.note_lap(partition, self.from.number, self.lap, unsettled);
                self.note_bound(partition, Binding { epoch, next });
                Step::Done
            }
            Err(reason) => self.refuse(partition, reason, ledger),
        }
    }
}
