//! A lane from an owner whose replica this shard is.
//!
//! The replica derives the sequences of a partition from the order in the lane. The fence checks
//! the epoch at every bind and again with every tick, so a new view takes effect at once. One
//! cumulative position acknowledges everything below it; refused slots are listed before the
//! position passes them. With a journal, the acknowledgement waits until the slots are written, and
//! a second position says how far they are synced.

mod records;

use crate::ledger::{Appended, Binding, Ledger};
use crate::run::{Run, RunBuffer};
use crate::terms::{LaneEnd, LaneOrigin};
use core::time::Duration;
use std::collections::VecDeque;
use zepto_cluster::links::WaitingLane;
use zepto_cluster::topology::{Member, MemberState};
use zepto_cluster::view::View;
use zepto_core::defect::Defect;
use zepto_core::limits::{LANE_BATCH, LANE_OPEN_TIMEOUT_MS};
use zepto_core::slot::{self, Slot};
use zepto_core::time::Nanos;
use zepto_core::{PartitionId, Refusal};
use zepto_transport::Transport;
use zepto_transport::mailbox::LaneReceiver;

/// Time for an owner to open its lane. An owner that cannot open it may be unable to report that.
const OPEN_WITHIN: Duration = Duration::from_millis(2 * LANE_OPEN_TIMEOUT_MS);
/// No producer has this index.
const UNBOUND: u32 = u32::MAX;

/// Rows that a record has announced.
struct AnnouncedRows {
    partition: PartitionId,
    left: u32,
    /// The sum of the rows' digests that the owner has announced.
    digest: u64,
    /// The sum for the rows that have arrived.
    sum: u64,
    /// The record was refused, or a row could not be taken: the remaining rows are skipped.
    void: bool,
}

/// Slots that are taken, and wait for the journal.
struct Unwritten {
    /// The index after the last of these slots.
    end: u64,
    block: u64,
}

/// A sync that the owner has asked for, and whose end the lane reports in its second position.
struct PendingSync {
    /// The index after the slots that it covers.
    slot_end: u64,
    /// The block of the journal that has these slots.
    block: u64,
}

/// What the records of the current batch ask for.
#[derive(Default)]
struct Asked {
    /// A sync that is reported in the second position, and delays no acknowledgement.
    sync: bool,
    /// The owner may be waiting to answer a reader.
    confirmation: bool,
}

pub(crate) struct ReceiveLane<X: Transport> {
    from: LaneOrigin,
    lane: LaneReceiver<X>,
    /// When the lane was first polled.
    since: Option<Nanos>,
    /// This incarnation of the owner has ended in the log. Some transports never notice.
    is_owner_gone: bool,
    /// By partition: how it is bound, or why it is not.
    partitions: Vec<Result<Binding, Refusal>>,
    /// By the lane's index of a producer: the shard's index, or [`UNBOUND`].
    producers: Vec<u32>,
    rows: Option<AnnouncedRows>,
    lap: u32,
    /// The block of the journal that the owner has last asked about (see
    /// [`crate::replicate::send::saved`]).
    syncing: u64,
    asked: Asked,
    unwritten: VecDeque<Unwritten>,
    /// The syncs that are not reported yet, the oldest first.
    unsynced: VecDeque<PendingSync>,
}

enum Step {
    Done,
    Refuse(Refusal),
    /// The refusal is the answer to a question.
    Answer(Refusal),
    Wait,
}

impl<X: Transport> ReceiveLane<X> {
    pub fn new(from: LaneOrigin, lane: LaneReceiver<X>) -> Self {
        Self {
            from,
            lane,
            since: None,
            is_owner_gone: false,
            partitions: Vec::new(),
            producers: Vec::new(),
            rows: None,
            lap: 0,
            syncing: 0,
            asked: Asked::default(),
            unwritten: VecDeque::new(),
            unsynced: VecDeque::new(),
        }
    }

    /// Checks in a new view whether the owner's incarnation has ended.
    pub fn install(&mut self, view: &View) {
        let ended = |member: &Member| {
            member.incarnation > self.from.incarnation
                || member.incarnation == self.from.incarnation && member.state == MemberState::Dead
        };
        self.is_owner_gone |= view.placement().member(self.from.node).is_some_and(ended);
    }

    pub fn number(&self) -> u32 {
        self.from.number
    }

    /// The lane, if slots have arrived that this shard has yet to settle.
    pub fn waiting(&self, shard: u16) -> Option<WaitingLane> {
        let settled = self.lane.settled();
        (self.lane.tail() > settled).then_some(WaitingLane { peer: self.from.node, shard, settled })
    }

    pub fn debug_state(&self) -> String {
        let from = &self.from;
        let lane = &self.lane;
        format!("{from:?}: tail {}, taken {}", lane.tail(), lane.consumed())
    }

    pub fn set_parked(&mut self, parked: bool) {
        self.lane.set_parked(parked);
    }

    /// Whether the lane may have work that nobody wakes the shard for.
    pub fn needs_polling(&self) -> bool {
        self.lane.needs_polling()
    }

    /// Empties the socket of a lane that is not drained, which would keep the shard awake.
    pub fn ignore(&mut self) {
        self.lane.link().receive();
    }

    /// The shard's indices of the producers that this lane has bound.
    pub fn bound(&self) -> impl Iterator<Item = u32> + '_ {
        self.producers.iter().copied().filter(|index| *index != UNBOUND)
    }

    /// Takes at most one batch, and acknowledges it.
    pub fn drain(
        &mut self,
        buffer: &mut RunBuffer,
        ledger: &mut Ledger,
        now: Nanos,
    ) -> Result<usize, LaneEnd> {
        // The owner asks for room, and stops sending when this shard is full. Ticks that are on
        // their way by then are accepted beyond the memory limit.
        ledger.set_overdraft(!Defect::FullReplicaRefuses.planted());
        let taken = self.take_batch(buffer, ledger, now);
        ledger.set_overdraft(false);
        taken
    }

    fn take_batch(
        &mut self,
        buffer: &mut RunBuffer,
        ledger: &mut Ledger,
        now: Nanos,
    ) -> Result<usize, LaneEnd> {
        let mut available = self.lane.poll().map_err(LaneEnd::Corrupt)?;
        if available == 0 {
            if self.is_overdue(now) {
                return Err(LaneEnd::NotOpened);
            }
            if !self.is_owner_gone && !self.lane.is_left() {
                return Ok(0);
            }
            // Everything that has arrived from the sender is visible now, so poll once more.
            available = self.lane.poll().map_err(LaneEnd::Corrupt)?;
            if available == 0 {
                return Err(LaneEnd::HungUp);
            }
        }
        if ledger.waits_for_disk() {
            return Ok(0);
        }
        let first = self.lane.consumed();
        self.start_lap(first, ledger);
        // A batch ends with the lap, so that all its ticks belong to the same lap.
        let lap_ends = (first / self.lane.capacity() + 1) * self.lane.capacity();
        let end = (first + available.min(LANE_BATCH as u64)).min(lap_ends);
        let mut at = first;
        while at < end {
            let run = buffer.read(&self.lane, at..end, ledger.store());
            let run_end = at + run.len() as u64;
            at += self.take_run(at, run, ledger, now)? as u64;
            if at < run_end {
                break;
            }
        }
        if at > first {
            self.lane.consume(at - first);
            self.finish_batch(at, ledger);
        }
        Ok((at - first) as usize)
    }

    /// Takes the slots of a run from the index `first` on, until one has to wait. Returns their
    /// number.
    fn take_run(
        &mut self,
        first: u64,
        mut run: Run<'_>,
        ledger: &mut Ledger,
        now: Nanos,
    ) -> Result<usize, LaneEnd> {
        let len = run.len();
        let mut done = 0;
        while done < len {
            let step = if self.rows.is_some() {
                self.take_row(&run.slots[done], ledger)
            } else if slot::is_control(&run.slots[done]) {
                self.execute(&run.slots[done], ledger, now)?
            } else {
                let Appended { count, stored } = self
                    .append(run.part(done..len), ledger)
                    .unwrap_or_else(|reason| Appended { count: 0, stored: Err(reason) });
                assert!(count > 0 || stored.is_err(), "a tick is appended or refused");
                done += count;
                let Err(reason) = stored else { continue };
                self.refuse(ledger.partition_of(&run.slots[done]), reason, ledger)
            };
            if !self.answer(first + done as u64, step, ledger) {
                break;
            }
            done += 1;
        }
        Ok(done)
    }

    /// Tells the owner what has become of a slot; false if the slot has to wait.
    fn answer(&mut self, at: u64, step: Step, ledger: &mut Ledger) -> bool {
        match step {
            Step::Done => true,
            Step::Wait => false,
            Step::Answer(reason) => self.lane.refuse(at, 1, reason.code()).is_ok(),
            Step::Refuse(reason) => {
                if self.lane.refuse(at, 1, reason.code()).is_err() {
                    // The record is executed again later, from the start.
                    self.rows = None;
                    return false;
                }
                ledger.counters_mut().refused += 1;
                ledger.counters_mut().refused_by.add(reason.code(), 1);
                true
            }
        }
    }

    /// Acknowledges the slots below `end`, or notes what they wait for.
    fn finish_batch(&mut self, end: u64, ledger: &mut Ledger) {
        let asked = core::mem::take(&mut self.asked);
        let Some(journal) = ledger.journal_mut() else {
            self.lane.settle(end);
            return self.lane.publish();
        };
        if asked.sync {
            let block = journal.want_sync();
            self.unsynced.pop_back_if(|last| last.block == block);
            self.unsynced.push_back(PendingSync { slot_end: end, block });
        }
        let block = journal.last();
        // Merge entries for the same journal block, so that the queue grows per block, not per
        // batch.
        self.unwritten.pop_back_if(|last| last.block == block);
        self.unwritten.push_back(Unwritten { end, block });
        if !self.settle(ledger) {
            self.lane.publish();
            if asked.confirmation {
                let is_due = self.lane.wakeup_due();
                self.lane.link().published(is_due);
            }
        }
    }

    /// Acknowledges the slots that the journal has; returns whether there were any.
    pub fn settle(&mut self, ledger: &Ledger) -> bool {
        let Some(journal) = ledger.journal() else { return false };
        let is_done = |first: &mut Unwritten| first.block <= journal.written();
        let done = core::iter::from_fn(|| self.unwritten.pop_front_if(is_done)).last();
        done.iter().for_each(|done| self.lane.settle(done.end));
        let is_synced = |first: &mut PendingSync| first.block <= journal.synced();
        match core::iter::from_fn(|| self.unsynced.pop_front_if(is_synced)).last() {
            Some(sync) => self.lane.publish_synced(sync.slot_end),
            None if done.is_some() => self.lane.publish(),
            None => {}
        }
        done.is_some()
    }

    fn is_overdue(&mut self, now: Nanos) -> bool {
        let since = *self.since.get_or_insert(now);
        !self.lane.is_open() && now.since(since) > OPEN_WITHIN
    }

    /// Notes each new lap of the lane: see [`crate::replicate::incoming::LapStart`].
    fn start_lap(&mut self, at: u64, ledger: &mut Ledger) {
        let lap = (at / self.lane.capacity()) as u32;
        if lap != self.lap || at == 0 {
            self.lap = lap;
            ledger.begin_lap(self.from.number, lap);
        }
    }

    /// Translates the lane's index of a producer to the shard's index.
    fn producer(&self, index: u32) -> Option<u32> {
        self.producers.get(index as usize).copied().filter(|index| *index != UNBOUND)
    }

    /// Refuses a record, and everything about its partition until it is bound again.
    #[cold]
    fn refuse(&mut self, partition: PartitionId, reason: Refusal, ledger: &mut Ledger) -> Step {
        self.unbind(partition, reason, ledger);
        Step::Refuse(reason)
    }

    /// Until the partition is bound again, all its slots are refused for the same reason.
    fn unbind(&mut self, partition: PartitionId, reason: Refusal, ledger: &mut Ledger) {
        if let Some(bound) = self.partitions.get_mut(partition.0 as usize) {
            if bound.is_ok() {
                ledger.save_commit_watermark(partition);
            }
            *bound = Err(reason);
        }
    }

    fn note_bound(&mut self, partition: PartitionId, bound: Binding) {
        let place = partition.0 as usize;
        if self.partitions.len() <= place {
            // The ledger knows the partition, so its number is within bounds.
            self.partitions.resize(place + 1, Err(Refusal::StaleEpoch));
        }
        self.partitions[place] = Ok(bound);
    }

    /// How a partition is bound, if the fence still accepts it.
    fn binding_of(&self, partition: PartitionId, ledger: &Ledger) -> Result<Binding, Refusal> {
        let bound = self.partitions.get(partition.0 as usize).copied();
        let bound = bound.unwrap_or(Err(Refusal::StaleEpoch))?;
        bound.check(ledger.epoch(partition)).map(|()| bound)
    }

    /// Checks the first tick of a run, and appends it with those after it that need no decision.
    fn append(&mut self, mut run: Run<'_>, ledger: &mut Ledger) -> Result<Appended, Refusal> {
        let slot = &run.slots[0];
        let lane = self.from.number;
        let partition = ledger.partition_of(slot);
        let bound = self.binding_of(partition, ledger)?;
        if ledger.next_of(partition, lane) != Some(bound.next) {
            return Err(Refusal::OutOfOrder);
        }
        let producer = self.producer(slot::producer_of(slot).0).ok_or(Refusal::UnknownProducer)?;
        if ledger.is_incoming(partition) {
            ledger.copy_mut(partition).hold(slot, producer)?;
            ledger.note_lap(partition, lane, self.lap, bound.next);
            self.note_bound(partition, Binding { next: bound.next + 1, ..bound });
            return Ok(Appended { count: 1, stored: Ok(()) });
        }
        run.places[0].series = Some(ledger.find(slot)?.0);
        run.places[0].partition = partition;
        Ok(ledger.append_replicated(&mut run, producer, &mut self.partitions, lane, self.lap))
    }

    /// Takes one of the announced rows. If a row is invalid, the next record of the partition is
    /// refused.
    fn take_row(&mut self, slot: &Slot, ledger: &mut Ledger) -> Step {
        let Some(rows) = &mut self.rows else { return Step::Done };
        let partition = rows.partition;
        rows.left -= 1;
        rows.sum = rows.sum.wrapping_add(slot::digest(slot));
        let is_last = rows.left == 0;
        let fits = !slot::is_control(slot) && ledger.partition_of(slot) == partition;
        let is_intact = !is_last || rows.sum == rows.digest;
        let lane = self.from.number;
        let taken = if rows.void {
            Ok(())
        } else if fits && is_intact {
            ledger.copy_mut(partition).take_row(slot, lane)
        } else {
            Err(Refusal::Malformed)
        };
        if let Err(reason) = taken {
            rows.void = true;
            ledger.copy_mut(partition).cancel_fill(lane);
            self.unbind(partition, reason, ledger);
        }
        if is_last {
            self.rows = None;
        }
        Step::Done
    }
}
