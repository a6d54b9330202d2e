//! What an owner knows about the memory of a replica.
//!
//! A tick that the owner has stored cannot be taken back. So an in-sync replica never refuses it
//! for lack of memory, and the owner stops in time instead: it asks for room between the ticks, and
//! refuses new ones while the replica is full. The replica takes what was on its way, which is at
//! most one lap of the lane.
//!
//! A copy that the replica had no room for waits until the replica has room for all of it.

use crate::ledger::Ledger;
use crate::replicate::send::SendLanes;
use crate::replicate::send::lane::SendLane;
use core::time::Duration;
use std::collections::{BTreeMap, VecDeque};
use zepto_core::defect::Defect;
use zepto_core::slot::Control;
use zepto_core::time::Nanos;
use zepto_core::{PartitionId, Refusal};
use zepto_transport::Transport;

/// Slots after which the next batch asks again.
const ASK_EVERY_SLOTS: u64 = 64;
/// Time between two questions to a replica without room.
const ASK_AGAIN_AFTER: Duration = Duration::from_millis(50);
/// Time after which a copy that waits for room is reported. Retention and other moves may make
/// room meanwhile.
const REPORT_AFTER: Duration = Duration::from_secs(1);

/// The memory of the replica at the other end of one lane.
#[derive(Debug, Default)]
pub(crate) struct Room {
    state: State,
    /// Questions without an answer: their slots, and the copies that they ask for.
    questions: VecDeque<(u64, Option<PartitionId>)>,
    /// The slot of the last question.
    asked_at: u64,
    /// When a replica without room is asked again.
    ask_again: Nanos,
    /// Ticks that were refused for this replica since the last question.
    refused: u32,
    /// Copies that the replica has refused.
    copies: BTreeMap<PartitionId, RefusedCopy>,
    /// The replica had room for the last of them that it was asked for, so the next one may fit.
    takes_copies: bool,
    /// The routes must be computed again.
    has_changed: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum State {
    /// The first answer has not arrived.
    #[default]
    Unknown,
    Free,
    Full,
    /// Its disk is full, and room is being made.
    FullForNow,
}

impl State {
    fn is_full(self) -> bool {
        matches!(self, Self::Full | Self::FullForNow)
    }
}

#[derive(Debug)]
struct RefusedCopy {
    /// The room that the next attempt needs.
    bytes: u64,
    stage: Stage,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// The copy waits for room, and is reported from this time on.
    Waiting(Nanos),
    Reported,
    /// The replica has room, so the copy is sent again.
    Sent,
}

impl Room {
    /// Whether ticks have to wait for the replica's first answer. Otherwise a full replica would
    /// get further ticks with every new lane.
    #[inline]
    pub fn is_unknown(&self) -> bool {
        self.state == State::Unknown
    }

    pub fn is_full(&self) -> bool {
        self.state.is_full() && !Defect::FullReplicaIgnored.planted()
    }

    /// Whether a copy waits for room.
    pub fn is_awaited_by(&self, partition: PartitionId) -> bool {
        self.copies.get(&partition).is_some_and(|copy| copy.stage != Stage::Sent)
    }

    /// Whether a lack of room will pass: room is being made, or the waiting copies take turns.
    fn is_room_coming(&self) -> bool {
        self.state == State::FullForNow || (self.state == State::Free && self.takes_copies)
    }

    /// Whether new ticks of a partition find no room at the replica.
    pub fn lacks_for(&self, partition: PartitionId) -> bool {
        self.is_full() || self.is_awaited_by(partition)
    }

    /// The copies that have waited for a while.
    pub fn reported(&self) -> impl Iterator<Item = PartitionId> + '_ {
        let reported = self.copies.iter().filter(|(_, copy)| copy.stage == Stage::Reported);
        reported.map(|(partition, _)| *partition)
    }

    /// The replica had no room for a copy of about this size. If that happens again, the size was
    /// too low, or other ticks took the room: each attempt asks for more, so that the retries do
    /// not go on forever.
    pub fn refuse_copy(&mut self, partition: PartitionId, bytes: u64, now: Nanos) {
        let before = self.copies.get(&partition).map_or(0, |copy| copy.bytes);
        let bytes = bytes.max(before.saturating_add(before / 4 + 1));
        let stage = Stage::Waiting(now.after(REPORT_AFTER));
        self.copies.insert(partition, RefusedCopy { bytes, stage });
        self.takes_copies = false;
    }

    /// Forgets the copies that are no longer being filled.
    pub fn install(&mut self, is_filling: impl Fn(PartitionId) -> bool) {
        self.copies.retain(|partition, _| is_filling(*partition));
    }

    /// The replica has refused the question in this slot.
    pub fn note_refusal(&mut self, index: u64, reason: Refusal) {
        self.acknowledge(index);
        if let Some((_, copy)) = self.questions.pop_front_if(|(slot, _)| *slot == index) {
            self.takes_copies &= copy.is_none();
            self.set(match reason {
                Refusal::Overloaded => State::Full,
                Refusal::NotReady => State::FullForNow,
                _ => State::Free,
            });
        }
    }

    /// The replica has room for all questions below this slot that it has not refused.
    pub fn acknowledge(&mut self, position: u64) {
        while let Some((_, partition)) = self.questions.pop_front_if(|(slot, _)| *slot < position) {
            self.set(State::Free);
            if let Some(copy) = partition.and_then(|partition| self.copies.get_mut(&partition)) {
                copy.stage = Stage::Sent;
                self.takes_copies = true;
                self.has_changed = true;
                // There may be room for the next waiting copy, too.
                self.ask_again = Nanos(0);
            }
        }
    }

    fn set(&mut self, state: State) {
        self.has_changed |= self.state.is_full() != state.is_full();
        self.state = state;
    }

    /// The record that asks for room in this slot, if needed for a copy.
    fn question(&mut self, index: u64, copy: Option<(PartitionId, u64)>) -> Control {
        self.asked_at = index;
        self.questions.push_back((index, copy.map(|(partition, _)| partition)));
        let bytes = copy.map_or(0, |(_, bytes)| bytes);
        Control::Room { bytes, refused: core::mem::take(&mut self.refused) }
    }

    /// Reports copies that have waited long enough, and returns the smallest one that waits.
    fn next_copy(&mut self, now: Nanos) -> Option<(PartitionId, u64)> {
        for copy in self.copies.values_mut() {
            if matches!(copy.stage, Stage::Waiting(until) if now >= until) {
                copy.stage = Stage::Reported;
                self.has_changed = true;
            }
        }
        let waiting = self.copies.iter().filter(|(_, copy)| copy.stage != Stage::Sent);
        waiting.map(|(partition, copy)| (*partition, copy.bytes)).min_by_key(|(_, bytes)| *bytes)
    }
}

impl<T: Transport> SendLane<T> {
    /// Asks for room behind the ticks of a batch, if enough of them were sent since the last time.
    pub fn ask_behind_ticks(&mut self) {
        let head = self.head();
        if head - self.memory.asked_at >= ASK_EVERY_SLOTS && self.has_slot() {
            let question = self.memory.question(head, None);
            self.push(&question.slot());
        }
    }

    /// Asks a replica that is new or had no room, one question at a time.
    fn ask_again(&mut self, now: Nanos) {
        let memory = &self.memory;
        let is_urgent = memory.is_unknown() || memory.refused > 0;
        let had_no_room = memory.state.is_full() || !memory.copies.is_empty();
        let is_due = is_urgent || (had_no_room && now >= memory.ask_again);
        if is_due && memory.questions.is_empty() && self.has_slot() {
            self.memory.ask_again = now.after(ASK_AGAIN_AFTER);
            let copy = self.memory.next_copy(now);
            let question = self.memory.question(self.head(), copy);
            self.push(&question.slot());
            self.publish();
        }
    }
}

impl<T: Transport> SendLanes<T> {
    /// Asks the replicas whose turn it is, and follows their last answers.
    pub fn ask_for_room(&mut self, ledger: &Ledger, now: Nanos) {
        let mut has_changed = false;
        for lane in &mut self.lanes {
            lane.ask_again(now);
            has_changed |= core::mem::take(&mut lane.memory.has_changed);
        }
        if has_changed {
            self.rebuild(ledger);
        }
    }

    /// Why a new tick of a partition finds no room at a replica that it needs, if so. See
    /// [`Ledger::lack_of_room`].
    #[inline]
    pub fn lack_of_room(&self, partition: PartitionId, memory_only: bool) -> Option<Refusal> {
        let route = self.route(partition);
        (route.has_full_replica || (route.waits_for_room && !memory_only)).then(|| {
            let is_concerned = |(place, lane): &(u16, &SendLane<T>)| {
                lane.memory.is_full() && route.lanes().contains(place)
                    || lane.memory.is_awaited_by(partition)
            };
            let mut lacking = (0..).zip(&self.lanes).filter(is_concerned).peekable();
            let is_coming = match lacking.peek() {
                Some(_) => lacking.all(|(_, lane)| lane.memory.is_room_coming()),
                // The copy has not begun, so its lane is not on the route.
                None => self.lanes.iter().all(|lane| lane.memory.state != State::Full),
            };
            if is_coming { Refusal::NotReady } else { Refusal::Overloaded }
        })
    }

    /// Notes a tick that was refused because of [`Self::lack_of_room`]. The replicas without room
    /// count it, so that their reports name the memory that is full.
    pub fn count_refused(&mut self, partition: PartitionId) {
        let route = *self.route(partition);
        for (place, lane) in (0..).zip(&mut self.lanes) {
            let memory = &mut lane.memory;
            let is_full = memory.is_full() && route.lanes().contains(&place);
            if is_full || memory.is_awaited_by(partition) {
                memory.refused = memory.refused.saturating_add(1);
            }
        }
    }
}
