//! The ticks that wait for a stopped partition.

use super::Stream;
use super::window::Window;
use std::collections::VecDeque;
use zepto_core::Refusal;
use zepto_core::defect::Defect;
use zepto_core::slot::{self, Slot};
use zepto_core::time::Nanos;
use zepto_transport::Transport;

/// A tick that is not in a lane, or was taken out of one.
#[derive(Clone, Copy, Debug)]
pub(super) struct Waiting {
    pub slot: Slot,
    /// Its ticket; without meaning if there are no tickets.
    pub ticket: u64,
}

/// A position in one of the producer's lanes.
#[derive(Clone, Copy, Debug)]
pub(super) struct LanePosition {
    /// The index of the lane's window.
    pub lane: u16,
    /// The index of the first slot after the position.
    pub end: u64,
}

/// When to resend ticks that an owner has refused for now.
#[derive(Clone, Copy, Debug)]
pub(super) struct Retry {
    /// The time to try again even without a new view, because the owner may get its view late.
    pub at: Nanos,
    /// The producer's view at the refusal. A newer one ends the wait early.
    pub view_index: u64,
}

/// The ticks of a stopped partition. Ticks in `sent` already have sequence numbers, and go first.
/// Ticks in `fresh` are numbered when they are sent.
#[derive(Debug, Default)]
pub(super) struct Parked {
    /// Sent before, to be sent again with the same numbers.
    pub sent: VecDeque<Waiting>,
    /// Never sent.
    pub fresh: VecDeque<Waiting>,
    /// Nothing is sent until a lane is settled up to here. Otherwise these ticks could overtake
    /// earlier ones of the partition.
    pub waits_for: Option<LanePosition>,
    /// The lane that carries the partition's earlier ticks. If the partition moves, the parked
    /// ticks wait until that lane has settled the earlier ticks.
    pub sending_lane: Option<u16>,
    /// The pause after a temporary refusal.
    pub retry: Option<Retry>,
    /// The last number that is still valid after a refusal or a loss. Numbering continues from it
    /// once `waits_for` is settled and, with `new_id`, all ticks in `sent` are too.
    pub rewind: Option<u64>,
    /// Whether numbering restarts at one under a new producer id, instead of after `rewind`.
    pub new_id: bool,
    /// Why the first tick was refused. Those after it are refused as a gap.
    pub cause: Option<Refusal>,
}

impl Parked {
    /// Takes back ticks that were sent. They may come from several lanes; their numbers give the
    /// order.
    pub fn put_back(&mut self, ticks: Vec<Waiting>) {
        self.sent.extend(ticks);
        self.sent.make_contiguous().sort_by(|a, b| {
            let (producer_a, a) = slot::producer_of(&a.slot);
            let (producer_b, b) = slot::producer_of(&b.slot);
            // A slot has only the low 32 bits of its sequence number. The numbers are at most a
            // window apart, so a wrapping comparison is correct.
            producer_a.cmp(&producer_b).then((a.wrapping_sub(b) as i32).cmp(&0))
        });
    }

    /// The last settled sequence number, assuming that all unsettled ticks are parked here.
    pub fn settled(&self, stream: &Stream) -> u64 {
        let first = self.sent.front().map(|tick| stream.number(&tick.slot));
        first.map_or(stream.sequence, |first| first - 1)
    }

    /// Removes and returns the sent ticks after a number. The others were not refused, and are sent
    /// again.
    pub fn drop_after(&mut self, number: u64) -> Vec<Waiting> {
        let beyond =
            |tick: &Waiting| slot::producer_of(&tick.slot).1.wrapping_sub(number as u32) as i32 > 0;
        let dropped = self.sent.iter().filter(|tick| beyond(tick)).copied().collect();
        self.sent.retain(|tick| !beyond(tick));
        dropped
    }

    /// Sends ticks again, as far as the lane has room; returns how many.
    pub fn resend<T: Transport>(&mut self, window: &mut Window<T>) -> usize {
        if Defect::ResendOutOfOrder.planted() {
            self.sent.make_contiguous().reverse();
        }
        let mut sent = 0;
        while let Some(tick) = self.sent.front() {
            if window.push_waiting(tick).is_err() {
                break;
            }
            self.sent.pop_front();
            sent += 1;
        }
        sent
    }

    /// Numbers and sends new ticks, as far as the lane has room and their ids are below `symbols`;
    /// returns how many.
    pub fn send_fresh<T: Transport>(
        &mut self,
        window: &mut Window<T>,
        stream: &mut Stream,
        symbols: u32,
    ) -> usize {
        let mut sent = 0;
        while let Some(tick) = self.fresh.front() {
            if slot::series_of(&tick.slot).1 >= symbols {
                break;
            }
            let mut tick = *tick;
            tick.slot[0] = slot::producer_word(stream.producer, (stream.sequence + 1) as u32);
            if window.push_waiting(&tick).is_err() {
                break;
            }
            stream.sequence += 1;
            self.fresh.pop_front();
            sent += 1;
        }
        sent
    }

    pub fn is_empty(&self) -> bool {
        self.sent.is_empty()
            && self.fresh.is_empty()
            && self.waits_for.is_none()
            && self.rewind.is_none()
    }
}
