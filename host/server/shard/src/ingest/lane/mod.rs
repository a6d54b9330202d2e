//! A lane from a producer: takes batches, checks every tick, and settles what is safe.

mod recheck;

use super::replay::Replay;
use crate::clients::{ClientLabel, LaneClient, LaneUse, LaneWork};
use crate::fetch::{Errand, Errands};
use crate::guard::Guard;
use crate::ledger::role::PartitionRole;
use crate::ledger::{Appended, Bound, Ledger};
use crate::replicate::send::SendLanes;
use crate::run::{Run, RunBuffer};
use crate::terms::{IngestLaneTerms, LaneEnd};
use recheck::Recheck;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::task::Waker;
use zepto_cluster::view::View;
use zepto_core::limits::LANE_BATCH;
use zepto_core::settle::Settling;
use zepto_core::slot::{self, Slot};
use zepto_core::time::Nanos;
use zepto_core::{Epoch, PartitionId, Refusal};
use zepto_transport::Transport;
use zepto_transport::mailbox::LaneReceiver;

/// A batch waits for the journal as it does for a replica. These two lane numbers stand for the
/// written and the synced blocks.
const WRITTEN: u32 = u32::MAX;
const SYNCED: u32 = u32::MAX - 1;

pub(crate) struct IngestLane<X: Transport> {
    /// Higher than that of every lane that was opened earlier.
    pub number: u32,
    /// The slots that were taken when the lane was last asked to rest.
    taken_before: u64,
    /// The ticks of this lane that were new, and were stored.
    appended: u64,
    lane: LaneReceiver<X>,
    terms: IngestLaneTerms,
    label: Arc<ClientLabel>,
    pub(super) guard: Option<Guard>,
    /// Why all further ticks of the lane are refused. Set once the client has used a producer id
    /// that it has no right to, or has resent ticks that were not found in the store.
    pub(super) denial: Option<Refusal>,
    /// The bound producers, by the index that their ticks carry in this lane.
    pub(super) bound: Vec<Option<Bound>>,
    settling: Settling,
    /// The end of the batches that wait for no copy. They are readable, and settle once no recheck
    /// is pending: that needs the sender to read refusals, which it may never do.
    confirmed: u64,
    recheck: Option<Recheck>,
    /// Whether a refusal has found the list full since the last round.
    waits_for_sender: bool,
    /// Partitions with stored ticks that did not become readable, because their copies changed
    /// meanwhile. The producer may never send these again, so the lane has them confirmed itself.
    /// Otherwise a later writer that compares its rows would miss them, and store them twice.
    hidden: BTreeSet<PartitionId>,
    /// The fencing token with which the lane began, if its writer has a name or a lease.
    pub(super) token: Option<Epoch>,
    /// Set once the lane takes no more ticks. It keeps the bound producers, to unbind them when the
    /// lane ends.
    pub(super) fenced: Option<Vec<Option<Bound>>>,
    /// Set once the lane has bound a named producer.
    pub(super) replay: Option<Box<Replay>>,
    /// While a new producer has no place in the shard: when to look for one again.
    pub(super) next_search: Option<Nanos>,
}

/// Numbers of slots since a lane was opened.
pub(crate) struct Progress {
    pub published: u64,
    pub taken: u64,
    pub settled: u64,
}

/// What happened to a slot.
pub(super) enum Step {
    Done,
    /// Try again later: the view is old, a comparison runs, or the lane of a replica, the list of
    /// refusals or the table of producers is full.
    Wait,
}

impl<X: Transport> IngestLane<X> {
    pub fn new(
        number: u32,
        lane: LaneReceiver<X>,
        terms: IngestLaneTerms,
        LaneClient { label, guard }: LaneClient,
    ) -> Self {
        Self {
            number,
            taken_before: 0,
            appended: 0,
            lane,
            terms,
            label,
            guard,
            denial: None,
            bound: Vec::new(),
            settling: Settling::default(),
            confirmed: 0,
            recheck: None,
            waits_for_sender: false,
            hidden: BTreeSet::new(),
            token: None,
            fenced: None,
            replay: None,
            next_search: None,
        }
    }

    /// Refuses all further ticks if the view no longer lists the lane's fencing token.
    pub fn install(&mut self, view: &View) {
        if self.token.is_some_and(|token| !view.placement().tokens.contains_key(&token)) {
            self.fence();
        }
    }

    /// Refuses all further ticks: without a bound producer, none is appended.
    fn fence(&mut self) {
        self.fenced.get_or_insert_default().append(&mut self.bound);
        self.replay = None;
        self.next_search = None;
    }

    /// Gives the node the comparison that the lane waits for.
    #[inline]
    pub fn send_errand(&mut self, errands: &mut Option<Errands>) {
        if let (Some(replay), Some(errands)) = (&mut self.replay, errands)
            && let Some(read) = replay.errand.take()
        {
            errands(Errand::Read(read));
        }
    }

    /// Whether the lane is fenced, and has stored ticks that readers do not see.
    pub fn hides_ticks(&self) -> bool {
        self.fenced.is_some() && !(self.settling.is_empty() && self.hidden.is_empty())
    }

    pub fn is_left(&self) -> bool {
        self.lane.is_left()
    }

    pub fn set_parked(&mut self, parked: bool) {
        self.lane.set_parked(parked);
    }

    /// Lets the lane rest if it waits for nothing, and has had no slot since the last call.
    pub fn rest_if_quiet(&mut self, rouse: impl FnOnce(u32) -> Waker) -> bool {
        let before = core::mem::replace(&mut self.taken_before, self.lane.consumed());
        let is_done = self.settling.is_empty() && self.hidden.is_empty() && self.recheck.is_none();
        let is_quiet = before == self.taken_before && !self.awaits_place();
        is_quiet && is_done && self.lane.rest(|| rouse(self.number))
    }

    /// Whether the lane may have work that nobody wakes the shard for.
    pub fn needs_polling(&self) -> bool {
        // A pending comparison needs polling, because the node drops errands when its queue is
        // full.
        let compares = self.replay.as_ref().is_some_and(|replay| replay.is_comparing())
            && self.lane.consumed() < self.lane.tail();
        self.lane.needs_polling() || self.recheck.is_some() || compares
    }

    /// The shard's indices of the producers that this lane has bound.
    pub fn bound(&self) -> impl Iterator<Item = u32> + '_ {
        let earlier = self.fenced.iter().flatten();
        self.bound.iter().chain(earlier).flatten().map(|bound| bound.index)
    }

    pub fn progress(&self) -> Progress {
        Progress {
            published: self.lane.tail(),
            taken: self.lane.consumed(),
            settled: self.lane.settled(),
        }
    }

    /// Its counts.
    pub fn usage(&self) -> LaneUse {
        let Progress { published, settled, .. } = self.progress();
        LaneUse {
            number: self.number,
            label: Arc::clone(&self.label),
            work: LaneWork::Produces(self.token),
            ticks: self.appended,
            lag: published - settled,
        }
    }

    /// Takes at most one batch.
    pub fn drain<T: Transport>(
        &mut self,
        buffer: &mut RunBuffer,
        ledger: &mut Ledger,
        send_lanes: &mut SendLanes<T>,
        now: Nanos,
    ) -> Result<usize, LaneEnd> {
        if !self.hidden.is_empty() && self.confirm_hidden(ledger, send_lanes) {
            return Ok(1);
        }
        let available = self.lane.poll().map_err(LaneEnd::Corrupt)?;
        // A sender that has left reads no refusals, so its remaining slots are never taken.
        if core::mem::take(&mut self.waits_for_sender) && self.may_end() {
            return Err(LaneEnd::HungUp);
        }
        if available == 0 {
            // Everything that a sender has published is visible once it has left, so poll again.
            let is_drained = self.may_end() && self.lane.poll().map_err(LaneEnd::Corrupt)? == 0;
            return if is_drained { Err(LaneEnd::HungUp) } else { Ok(0) };
        }
        // Earlier slots are refused before later ones: their sender relies on the order.
        if !self.continue_recheck(ledger) || self.next_search.is_some_and(|due| now < due) {
            return Ok(0);
        }
        if ledger.holds_up_new_ticks() || (self.terms.is_synced && ledger.journal().is_none()) {
            return Ok(0);
        }
        let taken = |ledger: &Ledger| ledger.counters().appended + ledger.counters().duplicates;
        let first = self.lane.consumed();
        let taken_before = taken(ledger);
        let appended_before = ledger.counters().appended;
        let end = first + available.min(LANE_BATCH as u64);
        let mut at = first;
        while at < end {
            // A slot that waits is read again in every round.
            let ahead = if send_lanes.has_room_for_all(1) { end } else { at + 1 };
            let mut all = buffer.read(&self.lane, at..ahead, ledger.store());
            let run = match self.guard.as_mut().map(|guard| guard.admit(all.slots)) {
                None => all,
                Some(Ok(admitted)) => all.part(0..admitted),
                Some(Err(reason)) => match self.refuse(at, reason, ledger) {
                    Step::Wait => break,
                    Step::Done => {
                        at += 1;
                        continue;
                    }
                },
            };
            let run_end = at + run.len() as u64;
            at += self.take_run(at, run, ledger, send_lanes, now)? as u64;
            if at < run_end {
                break;
            }
        }
        if at > first {
            self.appended += ledger.counters().appended - appended_before;
            self.lane.consume(at - first);
            self.finish(at, taken(ledger) != taken_before, ledger, send_lanes);
        }
        Ok((at - first) as usize)
    }

    /// Whether the sender has left, and all its stored ticks have become readable.
    fn may_end(&self) -> bool {
        self.lane.is_left() && self.settling.is_empty() && self.hidden.is_empty()
    }

    /// Takes the slots of a run from the index `first` on, until one has to wait. Returns their
    /// number.
    fn take_run<T: Transport>(
        &mut self,
        first: u64,
        mut run: Run<'_>,
        ledger: &mut Ledger,
        send_lanes: &mut SendLanes<T>,
        now: Nanos,
    ) -> Result<usize, LaneEnd> {
        let len = run.len();
        let mut done = 0;
        let has_room = !ledger.disk_refuses() && send_lanes.has_room_for_all(len);
        let is_early = ledger.awaits_symbols();
        while done < len {
            let mut refused = None;
            if is_early && !slot::is_control(&run.slots[done]) {
                break;
            }
            if has_room && let Some(bound) = self.producer_of(&run.slots[done]) {
                let admits = |partition, is_open| is_open && send_lanes.route(partition).is_plain();
                let Appended { count, stored } =
                    ledger.append_owned(&mut run.part(done..len), bound, admits);
                send_lanes.send(&run.part(done..done + count), bound.index, ledger);
                done += count;
                if count > 0 && stored.is_ok() {
                    continue;
                }
                refused = stored.err();
            }
            let at = first + done as u64;
            let decided = match refused {
                Some(reason) => Err(reason),
                None if slot::is_control(&run.slots[done]) => {
                    Ok(self.execute(&run.slots[done], ledger, now)?)
                }
                None => self.decide(at, run.part(done..done + 1), ledger, send_lanes),
            };
            match decided.unwrap_or_else(|reason| self.refuse(at, reason, ledger)) {
                Step::Done => done += 1,
                Step::Wait => break,
            }
        }
        Ok(done)
    }

    fn producer_of(&self, tick: &Slot) -> Option<Bound> {
        *self.bound.get(slot::producer_of(tick).0 as usize)?
    }

    /// Decides about a run of one tick, and appends it if it is new.
    fn decide<T: Transport>(
        &mut self,
        at: u64,
        mut tick: Run<'_>,
        ledger: &mut Ledger,
        send_lanes: &mut SendLanes<T>,
    ) -> Result<Step, Refusal> {
        let slot = &tick.slots[0];
        let place = &mut tick.places[0];
        (place.series, place.partition) = match ledger.find(slot) {
            // There is no memory to create the series. The tick may still be a duplicate of a
            // stored tick whose series was evicted, so it is not refused yet.
            Err(Refusal::Overloaded) => (None, ledger.partition_of(slot)),
            found => found.map(|(series, partition)| (Some(series), partition))?,
        };
        let partition = place.partition;
        let producer = self.producer_of(slot);
        let has_replicas = ledger.role(partition) == PartitionRole::Owner;
        let of_replicas = || send_lanes.lack_of_room(partition, self.terms.memory_only);
        let lack = ledger.lack_of_room().or_else(|| has_replicas.then(of_replicas).flatten());
        if let Some(reason) = lack.filter(|_| ledger.needs_room(slot, partition, producer)) {
            return match reason {
                Refusal::Overloaded => {
                    Ok(self.refuse_for_memory(at, partition, ledger, send_lanes))
                }
                temporary => Err(temporary),
            };
        }
        if has_replicas {
            send_lanes.admits(partition, self.terms.memory_only)?;
            if !send_lanes.has_room(partition, self.terms.is_synced) {
                return Ok(Step::Wait);
            }
        }
        let Some(bound) = ledger.check_tick(slot, partition, producer)? else {
            if let Step::Wait = self.compare(at, ledger)? {
                return Ok(Step::Wait);
            }
            ledger.counters_mut().duplicates += 1;
            confirm_stored(partition, ledger, send_lanes);
            return Ok(Step::Done);
        };
        if let Appended { count: 0, stored } = ledger.append_owned(&mut tick, bound, |_, _| true) {
            return stored.and(Err(Refusal::Overloaded));
        }
        send_lanes.send(&tick, bound.index, ledger);
        Ok(Step::Done)
    }

    /// Checks that the duplicate of a named producer is the stored tick. If not, the lane takes no
    /// more ticks: their numbers mean nothing.
    fn compare(&mut self, at: u64, ledger: &Ledger) -> Result<Step, Refusal> {
        let Some(replay) = &mut self.replay else { return Ok(Step::Done) };
        let slots = (at..self.lane.tail()).map(|index| self.lane.slot(index));
        let reason = match replay.is_stored(at, slots, ledger) {
            Ok(None) => return Ok(Step::Wait),
            Ok(Some(true)) => return Ok(Step::Done),
            Ok(Some(false)) => Refusal::Mismatch,
            Err(reason) => reason,
        };
        let tick = slot::tick_of(&self.lane.slot(at));
        tracing::warn!(?tick, %reason, "cannot find the tick that a named producer replays");
        self.denial = Some(reason);
        self.fence();
        Err(reason)
    }

    /// Adds a batch without slots for the hidden partitions that could take a tick now. Returns
    /// whether there were any.
    #[cold]
    fn confirm_hidden<T: Transport>(
        &mut self,
        ledger: &mut Ledger,
        send_lanes: &mut SendLanes<T>,
    ) -> bool {
        let mut has_batch = false;
        self.hidden.retain(|&partition| {
            let is_ready = match ledger.role(partition) {
                _ if ledger.is_unreleased(partition) => {
                    if self.fenced.is_some() {
                        // Syncs wait for these ticks.
                        ledger.demand_release(partition);
                    }
                    false
                }
                PartitionRole::SoleOwner => true,
                PartitionRole::Owner => {
                    send_lanes.admits(partition, true).is_ok()
                        && send_lanes.has_room(partition, self.terms.is_synced)
                }
                _ => false,
            };
            if is_ready {
                confirm_stored(partition, ledger, send_lanes);
                has_batch = true;
            }
            !is_ready && may_stay_owner(partition, ledger)
        });
        if has_batch {
            self.finish(self.lane.consumed(), true, ledger, send_lanes);
        }
        has_batch
    }

    /// If the list of refusals is full, the lane waits until the sender has read some.
    #[cold]
    fn refuse(&mut self, at: u64, reason: Refusal, ledger: &mut Ledger) -> Step {
        let reason = if self.fenced.is_some() { Refusal::Fenced } else { reason };
        let reason = self.denial.unwrap_or(reason);
        if self.lane.refuse(at, 1, reason.code()).is_err() {
            self.waits_for_sender = true;
            return Step::Wait;
        }
        ledger.counters_mut().refused += 1;
        ledger.counters_mut().refused_by.add(reason.code(), 1);
        Step::Done
    }

    /// Refuses a tick that this shard or a replica has no room for, and has each of them count it.
    #[cold]
    fn refuse_for_memory<T: Transport>(
        &mut self,
        at: u64,
        partition: PartitionId,
        ledger: &mut Ledger,
        send_lanes: &mut SendLanes<T>,
    ) -> Step {
        let step = self.refuse(at, Refusal::Overloaded, ledger);
        if matches!(step, Step::Done) {
            ledger.store().count_refused(ledger.store().is_full().into());
            send_lanes.count_refused(partition);
        }
        step
    }

    /// Settles a batch at once, or notes what it waits for.
    fn finish<T: Transport>(
        &mut self,
        end: u64,
        has_ticks: bool,
        ledger: &mut Ledger,
        send_lanes: &mut SendLanes<T>,
    ) {
        let is_synced = self.terms.is_synced;
        if !ledger.batches_wait() && self.settling.is_empty() {
            send_lanes.finish_batch(is_synced).for_each(drop);
            ledger.publish_all();
            self.confirmed = end;
            self.settle_confirmed();
        } else {
            let block = ledger.journal_mut().filter(|_| has_ticks).map(|journal| {
                if is_synced { (SYNCED, journal.want_sync()) } else { (WRITTEN, journal.last()) }
            });
            let tails = send_lanes.finish_batch(is_synced).chain(block);
            self.settling.note(end, tails, ledger.publish());
            if self.terms.memory_only && self.recheck.is_none() {
                // The owner has the ticks, which is enough to acknowledge them. Readers wait.
                self.lane.settle(end);
            }
        }
        self.lane.publish();
    }

    /// Settles the batches that the replicas and the journal have confirmed.
    pub fn settle<T: Transport>(
        &mut self,
        ledger: &mut Ledger,
        send_lanes: &SendLanes<T>,
    ) -> usize {
        self.continue_recheck(ledger);
        let has_confirmed = !self.settling.is_empty() && self.confirm_batches(ledger, send_lanes);
        let has_settled = self.settle_confirmed();
        if has_settled {
            self.lane.publish();
        }
        (has_confirmed || has_settled).into()
    }

    /// Makes the batches readable that wait for no copy any more. Returns whether there were any.
    fn confirm_batches<T: Transport>(
        &mut self,
        ledger: &mut Ledger,
        send_lanes: &SendLanes<T>,
    ) -> bool {
        let blocks = ledger.journal().map(|journal| (journal.written(), journal.synced()));
        let (written, synced) = blocks.unwrap_or_default();
        let acknowledged = |lane| match lane {
            WRITTEN => written,
            SYNCED => synced,
            lane => send_lanes.acknowledged(lane),
        };
        let raise = |partition, to| {
            if ledger.owns(partition) {
                ledger.raise(partition, to);
            }
        };
        let Some(end) = self.settling.settled(acknowledged, raise) else { return false };
        self.confirmed = end;
        true
    }

    /// Returns whether slots were settled.
    #[inline]
    fn settle_confirmed(&mut self) -> bool {
        let is_due = self.recheck.is_none() && self.confirmed > self.lane.settled();
        if is_due {
            self.lane.settle(self.confirmed);
        }
        is_due
    }
}

/// Lets the next batch wait for the stored ticks of a partition: its replicas may lack them, and
/// readers may not see them yet.
fn confirm_stored<T: Transport>(
    partition: PartitionId,
    ledger: &mut Ledger,
    send_lanes: &mut SendLanes<T>,
) {
    let has_replicas = ledger.role(partition) == PartitionRole::Owner;
    if has_replicas {
        send_lanes.confirm(partition, ledger);
    }
    if has_replicas || ledger.journal().is_some() {
        ledger.mark(partition);
    }
}

/// Whether the view still gives a partition to this shard. If not, hidden ticks need no
/// confirmation here: a new owner makes all its ticks readable.
fn may_stay_owner(partition: PartitionId, ledger: &Ledger) -> bool {
    ledger.owns(partition) || ledger.role(partition) == PartitionRole::Fenced
}
