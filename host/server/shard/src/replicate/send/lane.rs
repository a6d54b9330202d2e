//! A lane to a shard with replicas.
//!
//! The owner writes ticks in the order in which it appended them. A bind record introduces a
//! partition with (epoch, next sequence). One cumulative position acknowledges everything below it;
//! the replica lists refused slots before the position passes them.

use crate::ledger::Ledger;
use crate::replicate::send::backfill::Backfill;
use crate::replicate::send::replica_memory::Room;
use std::collections::BTreeSet;
use zepto_cluster::view::Destination;
use zepto_core::dedupe::Producers;
use zepto_core::defect::Defect;
use zepto_core::slot::{self, Control, Slot};
use zepto_core::time::Nanos;
use zepto_core::{Epoch, Incarnation, PartitionId, ProducerId, Refusal};
use zepto_transport::mailbox::{Cursors, LaneSender, Opened};
use zepto_transport::{LaneError, Transport};

/// Slots that a tick may need: two bind records, a commit watermark, and the tick.
const SLOTS_PER_TICK: u64 = 4;
/// Binding an index to this id frees the index.
pub(crate) const NO_PRODUCER: ProducerId = ProducerId(0);

pub(crate) struct SendLane<T: Transport> {
    /// Never reused for another lane.
    pub number: u32,
    pub to: Destination,
    pub incarnation: Incarnation,
    pub backfill: Backfill,
    /// Whether the replica has memory left.
    pub memory: Room,
    sender: LaneSender<T>,
    /// By partition: the epoch at which it is bound.
    bound: Vec<Epoch>,
    /// By the shard's index: the producer that the lane knows.
    producers: Vec<ProducerId>,
    acknowledged: u64,
    /// The replica has taken the slots below this index, though its journal may lack them.
    consumed: u64,
    /// Slots below this index are safe: their ticks are acknowledged in every lane, or this replica
    /// has the commit watermarks for them.
    safe: u64,
    /// Position of the lane when the current checkpoint began.
    checkpoint: u64,
    /// Slots reserved for commit watermarks.
    reserve: u64,
    /// Partitions whose commit watermarks must be sent before anything else.
    pub unsent_watermarks: BTreeSet<PartitionId>,
    /// The current batch waits for slots of this lane.
    in_batch: bool,
}

/// A slot that a replica refused.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Refused {
    pub partition: PartitionId,
    pub reason: Refusal,
    pub index: u64,
    /// The epoch at which a backfill or repair was to begin, if that was refused.
    pub begin: Option<Epoch>,
}

/// What a replica has answered since the last poll.
#[derive(Default)]
pub(crate) struct Answers {
    pub refused: Vec<Refused>,
    /// The replica is gone, or broke the protocol.
    pub is_closed: bool,
}

impl<T: Transport> SendLane<T> {
    pub fn new(number: u32, opened: Opened<T>) -> Self {
        let Opened { to, incarnation, sender } = opened;
        Self {
            number,
            to,
            incarnation,
            backfill: Backfill::default(),
            memory: Room::default(),
            sender,
            bound: Vec::new(),
            producers: Vec::new(),
            acknowledged: 0,
            consumed: 0,
            safe: 0,
            checkpoint: 0,
            reserve: 0,
            unsent_watermarks: BTreeSet::new(),
            in_batch: false,
        }
    }

    pub fn debug_state(&self) -> String {
        let head = self.sender.head();
        let acknowledged = self.acknowledged;
        let room = self.room();
        let number = self.number;
        let to = self.to.node;
        let backfill = (&self.backfill, &self.memory);
        format!("{number} to {to}: head {head}, {acknowledged}, room {room}, {backfill:?}")
    }

    /// Slots that a commit watermark may need: a bind record, and the watermark.
    pub const SLOTS_PER_WATERMARK: u64 = 2;

    /// Free slots, as far as the lane may run ahead of settled ticks (see
    /// [`crate::replicate::send::watermarks`]).
    #[inline]
    fn room(&self) -> u64 {
        if Defect::LanesOutOfStep.planted() {
            return self.sender.room();
        }
        let limit = self.safe + self.sender.capacity() - self.reserve;
        self.sender.room().min(limit.saturating_sub(self.sender.head()))
    }

    /// Free slots for commit watermarks. If more are due than were reserved for, some are sent
    /// late, but none is lost.
    pub fn watermark_room(&self) -> u64 {
        self.sender.room()
    }

    /// Reserves slots for the commit watermarks of all partitions, at most a quarter of the lane.
    pub fn reserve_for(&mut self, partitions: usize) {
        let slots = partitions as u64 * Self::SLOTS_PER_WATERMARK;
        self.reserve = slots.min(self.sender.capacity() / 4);
    }

    /// Whether there is room for one more tick, and for the records that it may need.
    #[inline]
    pub fn has_room(&self) -> bool {
        self.room() >= SLOTS_PER_TICK && self.unsent_watermarks.is_empty()
    }

    /// Whether the record that asks for a sync at the end of the batch fits behind one more tick.
    #[inline]
    pub fn has_room_to_sync(&self) -> bool {
        self.room() > SLOTS_PER_TICK
    }

    /// Whether there is room for so many ticks with their records, and for a sync.
    pub fn has_room_for(&self, ticks: u64) -> bool {
        self.room() > ticks * SLOTS_PER_TICK && self.unsent_watermarks.is_empty()
    }

    /// Whether there is room for one record.
    pub fn has_slot(&self) -> bool {
        self.room() > 0 && self.unsent_watermarks.is_empty()
    }

    /// Whether the replica has acknowledged everything below the checkpoint.
    pub fn is_past_checkpoint(&self) -> bool {
        self.acknowledged >= self.checkpoint
    }

    /// Begins the next checkpoint, after all lanes have passed theirs.
    pub fn next_checkpoint(&mut self) {
        self.safe = self.safe.max(self.checkpoint);
        self.checkpoint = self.head();
    }

    /// Whether the lane is more than half a lap ahead of the safe slots.
    pub fn is_ahead(&self) -> bool {
        self.head() - self.safe > self.sender.capacity() / 2 && !Defect::LanesOutOfStep.planted()
    }

    /// The replica has the commit watermarks for everything below this index.
    pub fn mark_safe(&mut self, index: u64) {
        self.safe = self.safe.max(index);
    }

    /// Slots that may carry earlier ticks. New ticks wait behind them, so they may take only a
    /// small part of the lane, unless it is empty.
    pub fn fill_room(&self) -> u64 {
        let free = self.sender.room();
        let capacity = self.sender.capacity();
        let part = if free == capacity {
            free.saturating_sub(2)
        } else {
            free.saturating_sub(capacity - capacity / 16)
        };
        if self.unsent_watermarks.is_empty() { part.min(self.room()) } else { 0 }
    }

    /// The position that the replica has acknowledged.
    pub fn acknowledged(&self) -> u64 {
        self.acknowledged
    }

    /// The position up to which the replica has taken or refused the slots.
    pub fn consumed(&self) -> u64 {
        self.consumed
    }

    /// The position up to which the replica has synced the acknowledged slots, as far as it was
    /// asked to.
    pub fn synced(&self) -> u64 {
        self.sender.synced().min(self.acknowledged)
    }

    /// Whether the replica has yet to acknowledge published slots.
    pub fn is_waiting(&self) -> bool {
        self.sender.tail() > self.acknowledged
    }

    /// Index of the next slot.
    pub fn head(&self) -> u64 {
        self.sender.head()
    }

    /// Binds a partition, once for each epoch.
    #[inline]
    pub fn bind(&mut self, partition: PartitionId, epoch: Epoch, next: u64, ledger: &Ledger) {
        let place = partition.0 as usize;
        if self.bound.get(place) != Some(&epoch) {
            self.rebind(partition, epoch, next, ledger.commit_watermark(partition));
        }
    }

    /// Binds a partition even if it is bound already, so that the replica has to accept it again.
    #[inline(never)]
    pub fn rebind(
        &mut self,
        partition: PartitionId,
        epoch: Epoch,
        next: u64,
        commit_watermark: Option<u64>,
    ) {
        self.open(partition, epoch, next);
        self.push_commit_watermark(partition, commit_watermark);
        self.in_batch = true;
    }

    fn open(&mut self, partition: PartitionId, epoch: Epoch, next: u64) {
        self.push(&Control::BindPartition { partition, epoch, next }.slot());
        self.note_bound(partition, epoch);
    }

    /// Sends the commit watermark of a partition that was just bound, if it has one.
    pub fn push_commit_watermark(&mut self, partition: PartitionId, commit_watermark: Option<u64>) {
        if let Some(from) = commit_watermark {
            self.push(&Control::Unsettled { partition, from }.slot());
        }
    }

    /// Sends from which sequence on the ticks of a partition may be unsettled.
    pub fn send_commit_watermark(&mut self, partition: PartitionId, ledger: &Ledger) {
        let epoch = ledger.epoch(partition);
        if self.bound.get(partition.0 as usize) != Some(&epoch) {
            self.open(partition, epoch, ledger.store().next_sequence(partition).unwrap_or(1));
        }
        self.push_commit_watermark(partition, Some(ledger.unsettled(partition)));
    }

    /// Notes that another record has bound a partition.
    pub fn note_bound(&mut self, partition: PartitionId, epoch: Epoch) {
        let place = partition.0 as usize;
        if self.bound.len() <= place {
            self.bound.resize(place + 1, Epoch(0));
        }
        self.bound[place] = epoch;
    }

    /// Introduces a producer under the shard's index, unless the lane knows it.
    #[inline(always)]
    pub fn introduce(&mut self, index: u32, producer: ProducerId) {
        if self.producers.get(index as usize) != Some(&producer) {
            self.bind_producer(index, producer);
        }
    }

    #[cold]
    fn bind_producer(&mut self, index: u32, producer: ProducerId) {
        let place = index as usize;
        if self.producers.len() <= place {
            self.producers.resize(place + 1, NO_PRODUCER);
        }
        self.producers[place] = producer;
        self.push(&Control::BindProducer { index, producer }.slot());
    }

    /// Frees the indexes of inactive producers, as far as there is room. The replica cannot forget
    /// a producer while a lane knows it. While a backfill is being sent, only producers that will
    /// not return are freed, because the replica adopts that copy's sequences only at its end.
    pub fn keep_producers(&mut self, active: &[bool], producers: &Producers, now: Nanos) {
        let is_filling = self.backfill.has_unsent();
        let before = self.head();
        for index in (0..self.producers.len() as u32).filter(|index| !active[*index as usize]) {
            let known = self.producers[index as usize];
            if known == NO_PRODUCER || !self.has_slot() {
                continue;
            }
            let record = if !producers.is_expected(known, now) {
                Control::CloseProducer { index }
            } else if is_filling {
                continue;
            } else {
                Control::BindProducer { index, producer: NO_PRODUCER }
            };
            self.producers[index as usize] = NO_PRODUCER;
            self.push(&record.slot());
        }
        if self.head() > before {
            self.publish();
        }
    }

    /// Writes a slot that the current batch waits for. The caller has checked the room.
    #[inline]
    pub fn send(&mut self, slot: &Slot) {
        self.push(slot);
        debug_assert!(
            self.head() - self.safe <= self.sender.capacity(),
            "the replica would take unsettled ticks for settled"
        );
        self.in_batch = true;
    }

    /// Writes a slot. The caller has checked the room.
    #[inline]
    pub fn push(&mut self, slot: &Slot) {
        let pushed = self.sender.push(slot);
        assert!(pushed.is_ok(), "the room was checked");
    }

    /// The current batch also waits for the earlier slots of this lane.
    pub fn join_batch(&mut self) {
        self.in_batch = true;
    }

    /// Publishes the slots of the batch, if it waits for this lane; returns the position that must
    /// be acknowledged.
    pub fn finish_batch(&mut self, is_synced: bool) -> Option<u64> {
        if !core::mem::take(&mut self.in_batch) {
            return None;
        }
        let before = self.sender.tail();
        if is_synced {
            self.push(&Control::Sync.slot());
        }
        // Wait only up to the sync record: the replica reports no sync for the request for room
        // that may follow it.
        let synced = is_synced.then(|| self.head());
        self.ask_behind_ticks();
        self.publish();
        Some(if Defect::AckByEarlierBatch.planted() {
            before
        } else {
            synced.unwrap_or(self.head())
        })
    }

    pub fn publish(&mut self) {
        self.sender.publish();
    }

    pub fn set_parked(&mut self, parked: bool) {
        self.sender.set_parked(parked);
    }

    /// Whether the lane may have work that nobody wakes the shard for. Backfills have pauses.
    pub fn needs_polling(&self) -> bool {
        self.sender.needs_polling() || self.backfill.has_unsent() || self.backfill.has_unsaved()
    }

    /// Reads the acknowledgements and refusals of the replica.
    pub fn poll(&mut self, ledger: &Ledger) -> Answers {
        let mut answers = Answers::default();
        match self.read(ledger, &mut answers) {
            Ok(()) => {}
            Err(error) => {
                tracing::error!(to = %self.to.node, %error, "a replica broke the lane protocol");
                answers.is_closed = true;
            }
        }
        self.sender.wake();
        answers.is_closed |= self.sender.is_left();
        answers
    }

    fn read(&mut self, ledger: &Ledger, answers: &mut Answers) -> Result<(), LaneError> {
        // Read the position first: every refusal below it is listed by then.
        let Cursors { consumed, settled } = self.sender.poll()?;
        while let Some(range) = self.sender.next_refusal()? {
            // A reason of a later version is still a refusal.
            let reason = Refusal::from_code(range.reason).unwrap_or(Refusal::Malformed);
            for index in range.first..range.end() {
                let Some(slot) = self.sender.slot(index) else { continue };
                let control = slot::is_control(&slot).then(|| slot::control_of(&slot));
                if let Some(Ok(Control::Room { .. })) = control {
                    self.memory.note_refusal(index, reason);
                }
                if let Some(Ok(Control::IsSynced { .. })) = control {
                    self.backfill.saved.note_refusal();
                }
                if let Some(Ok(Control::BindProducer { index, .. })) = control
                    && let Some(known) = self.producers.get_mut(index as usize)
                {
                    *known = NO_PRODUCER;
                }
                let partition = match control {
                    None => Some(ledger.partition_of(&slot)),
                    Some(control) => control.ok().and_then(|control| control.partition()),
                };
                let begin = match control {
                    Some(Ok(Control::BeginFill(begin))) => Some(begin.epoch),
                    _ => None,
                };
                if let Some(partition) =
                    partition.filter(|_| !Defect::RefusalCountsAsTaken.planted())
                {
                    answers.refused.push(Refused { partition, reason, index, begin });
                }
            }
        }
        self.sender.release(settled);
        self.acknowledged = settled;
        self.consumed = consumed;
        self.memory.acknowledge(settled);
        Ok(())
    }
}
