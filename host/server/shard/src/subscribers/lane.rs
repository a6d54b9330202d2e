//! The lane to one subscriber, and its cursors.

use super::Ends;
use super::cold::{Validity, Window, Windows};
use crate::clients::{ClientLabel, LaneClient, LaneUse, LaneWork};
use crate::guard::Guard;
use crate::ledger::Ledger;
use crate::subscribers::recent::Recent;
use core::ops::ControlFlow::{self, Break, Continue};
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use zepto_core::defect::Defect;
use zepto_core::slot::{self, Slot};
use zepto_core::{Epoch, PartitionId, Tick};
use zepto_store::Store;
use zepto_store::subscription::{ControlRecord, ShardRequest, slots_per_report};
use zepto_transport::Transport;
use zepto_transport::mailbox::LaneSender;

/// Stored ticks that a round reads: they take about as long as a batch of a producer.
const PAST_ROWS: usize = 256;

/// A lane with so many new ticks tells its subscriber at once, so that it does not fill up while it
/// waits for a visit.
const UNTOLD_MAX: u64 = 256;

/// What a lane waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Wait {
    /// New ticks, or room.
    Others,
    /// Its turn at the store.
    Store,
    /// The subscriber is gone, or has broken the rules of the lane.
    Ended,
}

/// Where a cursor is after its turn at the store.
enum CursorState {
    Behind,
    /// The store has no more ticks for the cursor now.
    Live,
    /// Its next ticks cannot be read now.
    Unreadable,
    /// It has asked for cold ticks.
    Asked,
}

/// The result of serving one cursor from the store.
struct Step {
    /// About the number of rows that were looked at.
    work: usize,
    state: CursorState,
}

impl Step {
    fn new(work: usize, state: CursorState) -> Self {
        Self { work, state }
    }
}

pub(crate) struct SubscriberLane<X: Transport> {
    number: u32,
    label: Arc<ClientLabel>,
    sender: LaneSender<X>,
    request: ShardRequest,
    guard: Option<Guard>,
    pub(super) cold: Windows,
    /// The cursors that must catch up from the store, in the order of their turns, and a flag for
    /// each cursor that says whether it is behind.
    behind: VecDeque<u32>,
    is_behind: Vec<bool>,
    /// By cursor and symbol: the last dropped tick that was noted, while the cursor is behind.
    noted: BTreeMap<usize, BTreeMap<Option<u32>, u64>>,
    /// The head of the lane when slots were last published to the subscriber.
    told: u64,
    is_parked: bool,
    is_broken: bool,
}

impl<X: Transport> SubscriberLane<X> {
    pub fn new(
        number: u32,
        sender: LaneSender<X>,
        request: ShardRequest,
        LaneClient { label, guard }: LaneClient,
    ) -> Self {
        let cursors = request.cursors.len();
        let behind = (0..cursors as u32).collect();
        let is_behind = vec![true; cursors];
        let noted = BTreeMap::new();
        Self {
            number,
            label,
            sender,
            request,
            guard,
            behind,
            is_behind,
            cold: Windows::default(),
            noted,
            told: 0,
            is_parked: false,
            is_broken: false,
        }
    }

    pub fn partitions(&self) -> impl Iterator<Item = PartitionId> {
        self.request.cursors.iter().map(|cursor| cursor.partition)
    }

    /// Its counts. The lag is the unsent ticks of its partitions, wanted or not, and the unread
    /// slots beyond those that the subscriber may have read without telling.
    pub fn usage(&mut self, ledger: &Ledger) -> LaneUse {
        self.sender.link().receive();
        let capacity = self.sender.capacity();
        let unread = (capacity - self.reclaim()).saturating_sub(slots_per_report(capacity));
        let behind = self.request.cursors.iter().zip(&self.is_behind).filter(|(_, is)| **is);
        let unsent = behind.filter_map(|(cursor, _)| {
            Some(ledger.own_watermark(cursor.partition)?.saturating_sub(cursor.next))
        });
        LaneUse {
            number: self.number,
            label: Arc::clone(&self.label),
            work: LaneWork::Subscribes(self.request.interest.table),
            ticks: self.sender.head(),
            lag: unread + unsent.sum::<u64>(),
        }
    }

    pub fn is_live(&self, at: usize) -> bool {
        !self.is_behind[at]
    }

    pub fn fall_behind(&mut self, at: usize) {
        if !core::mem::replace(&mut self.is_behind[at], true) {
            self.behind.push_back(at as u32);
        }
    }

    pub fn fall_behind_everywhere(&mut self) {
        (0..self.is_behind.len()).for_each(|at| self.fall_behind(at));
    }

    /// Notes that the ticks of a cursor are readable below a sequence.
    pub fn note_watermark(&mut self, at: usize, watermark: u64) {
        if self.request.cursors[at].next < watermark {
            self.fall_behind(at);
        }
    }

    /// Sends a tick that has just settled, if it is wanted and due.
    #[inline]
    pub fn send_live(&mut self, at: usize, base_epoch: Epoch, slot: &Slot) {
        let cursor = &self.request.cursors[at];
        let sequence = slot[0];
        let was_sent = sequence < cursor.next && !Defect::PastAndLiveOverlap.planted();
        if self.is_behind[at] || cursor.base_epoch != base_epoch || was_sent {
            return;
        }
        let is_wanted = self.request.interest.wants(cursor, &slot::tick_of(slot));
        let is_due = match &self.guard {
            Some(guard) if is_wanted => {
                let (table, symbol) = slot::series_of(slot);
                guard.has_series(table, symbol)
            }
            _ => Some(is_wanted),
        };
        if sequence > cursor.next || is_due.is_none_or(|is_due| is_due && !self.push(slot)) {
            return self.fall_behind(at);
        }
        self.request.cursors[at].next = sequence + 1;
        if self.sender.head() - self.told >= UNTOLD_MAX.min(self.sender.capacity() / 4) {
            self.publish();
        }
    }

    #[inline]
    fn push(&mut self, slot: &Slot) -> bool {
        self.sender.push(slot).is_ok() || self.reclaim() > 0 && self.sender.push(slot).is_ok()
    }

    /// Frees the slots that the subscriber has read; returns the room.
    fn reclaim(&mut self) -> u64 {
        match (self.sender.poll(), self.sender.next_refusal()) {
            (Ok(cursors), Ok(None)) => self.sender.release(cursors.settled),
            _ => self.is_broken = true,
        }
        self.sender.room()
    }

    /// Whether there is enough room for a turn at the store. A subscriber reports what it has read
    /// after each quarter of the lane.
    fn has_room(&mut self) -> bool {
        let enough = self.sender.capacity() / 2;
        self.sender.room() >= enough || self.reclaim() >= enough
    }

    /// Takes in what has arrived from the subscriber.
    pub(super) fn look(&mut self) -> Wait {
        self.sender.link().receive();
        self.cold.next_cursor().into_iter().for_each(|at| self.behind.push_front(at));
        if self.is_broken || self.sender.is_left() {
            Wait::Ended
        } else if !self.behind.is_empty() && self.has_room() {
            Wait::Store
        } else {
            Wait::Others
        }
    }

    /// Sends some stored ticks. Adds to `held` the partitions whose last ticks are not final yet.
    pub(super) fn send_past<T: Transport>(
        &mut self,
        ends: &Ends<'_, T>,
        slots: &mut Vec<Slot>,
        held: &mut Vec<PartitionId>,
        recent: &mut Recent,
    ) -> Wait {
        let mut work = 0;
        while work < PAST_ROWS
            && self.sender.room() > 0
            && let Some(at) = self.behind.pop_front()
        {
            let Step { work: done, state } = self.catch_up(at as usize, ends, slots, held);
            work += done;
            match state {
                CursorState::Asked => {}
                CursorState::Live | CursorState::Unreadable => {
                    self.is_behind[at as usize] = false;
                    if matches!(state, CursorState::Live) {
                        self.noted.remove(&(at as usize));
                    }
                    recent.watch(self.request.cursors[at as usize].partition, true);
                }
                CursorState::Behind => self.behind.push_back(at),
            }
        }
        if self.is_broken { Wait::Ended } else { Wait::Others }
    }

    /// Sends the next stored ticks of cursor `at`, after any record about a gap before them.
    fn catch_up<T: Transport>(
        &mut self,
        at: usize,
        ends: &Ends<'_, T>,
        slots: &mut Vec<Slot>,
        held: &mut Vec<PartitionId>,
    ) -> Step {
        let Self { sender, request: ShardRequest { cursors, .. }, noted, cold, .. } = self;
        let window = cold.current.take_if(|window| window.at == at as u32);
        let cursor = &mut cursors[at];
        let partition = cursor.partition;
        let base_epoch = ends.ledger.base_epoch(cursor.partition);
        // If the shard cannot serve the partition, its view or the subscriber's is about to change.
        let Some((end, watermark)) = ends.of(partition).filter(|_| base_epoch >= cursor.base_epoch)
        else {
            return Step::new(1, CursorState::Live);
        };
        if base_epoch > cursor.base_epoch {
            if sender.push(&ControlRecord::Began(base_epoch).slot(partition)).is_ok() {
                cursor.base_epoch = base_epoch;
                cursor.next = 1;
                cursor.past_end = None;
                noted.remove(&at);
            }
            return Step::new(1, CursorState::Behind);
        }
        if let Some(sequence) = ends.discards.last_sequence(partition, base_epoch)
            && cursor.next <= sequence
        {
            let record = ControlRecord::Dropped { symbol: None, sequence }.slot(partition);
            if !send_records(sender, &[record], noted.entry(at).or_default()) {
                return Step::new(1, CursorState::Behind);
            }
        }
        // Ticks below the subscriber's cut are safe to send: all copies have confirmed them.
        let end = end.max(cursor.past_end.unwrap_or(0).min(watermark));
        let validity = Validity { base_epoch, deleted: ends.ledger.deleted(partition) };
        let sent = match window.filter(|window| window.validity == validity) {
            Some(window) => self.send_cold(window, at, end, held),
            None if cursor.next < end => {
                self.send_hot(at, end, validity, ends.ledger.store(), slots, held)
            }
            None => Continue(1),
        };
        let work = match sent {
            Continue(work) => work,
            Break(stopped) => return stopped,
        };
        let cursor = &mut self.request.cursors[at];
        if cursor.past_end.is_some_and(|past_end| past_end <= cursor.next) {
            if self.sender.push(&ControlRecord::Passed(cursor.next).slot(partition)).is_err() {
                return Step::new(work, CursorState::Behind);
            }
            cursor.past_end = None;
        }
        if cursor.next >= end && cursor.next < watermark {
            held.push(partition);
        }
        Step::new(work, if cursor.next >= end { CursorState::Live } else { CursorState::Behind })
    }

    /// Sends ticks that were read from the disk for cursor `at`. Continues with the work done,
    /// unless the read has failed.
    fn send_cold(
        &mut self,
        mut window: Window,
        at: usize,
        end: u64,
        held: &mut Vec<PartitionId>,
    ) -> ControlFlow<Step, usize> {
        let Self { sender, request: ShardRequest { interest, cursors }, cold, guard, .. } = self;
        let has = |symbol| may_read(guard.as_ref(), interest.table, symbol);
        let cursor = &mut cursors[at];
        let partition = cursor.partition;
        let mut work = 1;
        let Window { ticks, next: Some(next), .. } = &mut window else {
            if cold.keeps_failing(window.at)
                && sender.push(&ControlRecord::Unreadable.slot(partition)).is_ok()
            {
                // A record ends the wait, also if no wanted tick follows.
                cursor.past_end.get_or_insert(end);
            }
            held.push(partition);
            return Break(Step::new(work, CursorState::Unreadable));
        };
        let mut passes = |tick: &mut Tick| {
            has(tick.symbol).is_some_and(|has| !has || sender.push(&slot::slot_of(tick)).is_ok())
        };
        while work < PAST_ROWS && ticks.pop_front_if(&mut passes).is_some() {
            work += 1;
        }
        cursor.next = ticks.front().map_or(*next, |tick| tick.sequence);
        cold.current = Some(window).filter(|window| !window.ticks.is_empty());
        Continue(work)
    }

    /// Sends ticks below `end` from memory, or asks for a read of the disk if they are evicted.
    /// Continues with the work done, unless cursor `at` has to wait.
    fn send_hot(
        &mut self,
        at: usize,
        end: u64,
        validity: Validity,
        store: &Store,
        slots: &mut Vec<Slot>,
        held: &mut Vec<PartitionId>,
    ) -> ControlFlow<Step, usize> {
        let Self {
            sender, request: ShardRequest { interest, cursors }, noted, cold, guard, ..
        } = self;
        let has = |symbol| may_read(guard.as_ref(), interest.table, symbol);
        let cursor = &mut cursors[at];
        let partition = cursor.partition;
        let room = sender.room() as usize;
        let rows = PAST_ROWS.min(room);
        let past = store.read_past(interest, cursor, end, rows, room, slots);
        if guard.is_some() && !keep_own(slots, has) {
            held.push(partition);
            return Break(Step::new(past.work, CursorState::Unreadable));
        }
        let (records, ticks) = slots.split_at(slots.partition_point(slot::is_control));
        if !records.is_empty() && !send_records(sender, records, noted.entry(at).or_default()) {
            return Break(Step::new(past.work, CursorState::Behind));
        }
        if let Some(read) = store.cold_past(interest, cursor, end) {
            let ticks_max = sender.capacity() as usize / 2;
            cold.ask(at as u32, partition, validity, move || read.read(ticks_max));
            return Break(Step::new(past.work, CursorState::Asked));
        }
        let left_over = ticks.iter().find(|slot| sender.push(slot).is_err());
        cursor.next = left_over.map_or(past.next, |slot| slot[0]);
        Continue(past.work)
    }

    /// Whether a cursor is behind.
    pub fn needs_store(&self) -> bool {
        !self.behind.is_empty() || self.cold.is_awaited()
    }

    /// Whether it has slots that the subscriber was not told of.
    #[inline]
    pub fn has_news(&self) -> bool {
        self.sender.head() != self.told
    }

    /// Tells the subscriber of new slots.
    #[inline]
    pub fn publish(&mut self) {
        if self.has_news() {
            self.told = self.sender.head();
            self.sender.publish();
        }
    }

    /// Asks the subscriber to wake the sleeping shard only if the lane is behind, and so waits for
    /// room.
    pub fn set_parked(&mut self, is_parked: bool) {
        let is_parked = is_parked && !self.behind.is_empty();
        if core::mem::replace(&mut self.is_parked, is_parked) || is_parked {
            self.sender.set_parked(is_parked);
        }
    }
}

/// Whether a subscriber may read a series; `None` until this node knows the symbol's name.
fn may_read(guard: Option<&Guard>, table: u16, symbol: u32) -> Option<bool> {
    guard.map_or(Some(true), |guard| guard.has_series(table, symbol))
}

/// Removes the ticks and records of the symbols that the subscriber may not access. Returns false
/// if the rights for some symbol are not known yet.
fn keep_own(slots: &mut Vec<Slot>, has: impl Fn(u32) -> Option<bool>) -> bool {
    let mut is_known = true;
    slots.retain(|slot| {
        let is_of_all = slot::is_control(slot)
            && !matches!(
                ControlRecord::of(slot),
                Some((_, ControlRecord::Dropped { symbol: Some(_), .. }))
            );
        let has = if is_of_all { Some(true) } else { has(slot::series_of(slot).1) };
        is_known &= has.is_some();
        has == Some(true)
    });
    is_known
}

/// Sends the records of dropped ticks that say something new; returns whether all had room.
fn send_records<X: Transport>(
    sender: &mut LaneSender<X>,
    records: &[Slot],
    noted: &mut BTreeMap<Option<u32>, u64>,
) -> bool {
    records.iter().all(|slot| match ControlRecord::of(slot) {
        Some((_, ControlRecord::Dropped { symbol, sequence }))
            if noted.get(&symbol) < Some(&sequence) =>
        {
            let is_sent = sender.push(slot).is_ok();
            noted.extend(is_sent.then_some((symbol, sequence)));
            is_sent
        }
        _ => true,
    })
}
