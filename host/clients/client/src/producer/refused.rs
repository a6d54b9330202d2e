//! Ticks that their owner refused, or had not settled when its lane ended.

use super::parked::{LanePosition, Retry, Waiting};
use super::window::{RefusedTick, Window};
use super::{Lanes, NO_LANE, Producer};
use core::time::Duration;
use std::collections::BTreeMap;
use zepto_core::defect::Defect;
use zepto_core::limits::TICKETS_KEPT;
use zepto_core::{PartitionId, Refusal, Tick, slot, symbols};

/// Time until a refused tick is sent again without a newer view: the owner may get its view late.
const RETRY_AFTER: Duration = Duration::from_millis(1);

/// A tick that is not stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Refused {
    /// The tick as it was taken. Its `sequence` is its ticket if tickets are kept, and otherwise 0.
    pub tick: Tick,
    /// Why it was refused.
    pub reason: Refusal,
}

impl<L: Lanes> Producer<L> {
    /// Keeps refused ticks from now on, for [`Self::next_refused`]. While 1,048,576 of them wait to
    /// be fetched, further ones are only counted.
    pub fn keep_refused(&mut self) {
        self.refused.get_or_insert_default();
    }

    /// Whether [`Self::keep_refused`] was called.
    pub fn keeps_refused(&self) -> bool {
        self.refused.is_some()
    }

    /// Removes and returns the tick that was refused first, as of the last poll.
    pub fn next_refused(&mut self) -> Option<Refused> {
        self.refused.as_mut()?.pop_front()
    }

    /// Notes that a tick is refused for good.
    pub(super) fn refuse(&mut self, refused: &Waiting, reason: Refusal) {
        *self.account.refused.entry(reason).or_default() += 1;
        let tick = slot::tick_of(&refused.slot);
        self.refused_rows.add(&tick, reason);
        if let Some(tickets) = &mut self.tickets {
            tickets.refuse(refused.ticket, reason);
        }
        if let Some(kept) = self.refused.as_mut().filter(|kept| kept.len() < TICKETS_KEPT) {
            let sequence = if self.tickets.is_some() { refused.ticket } else { 0 };
            let tick = Tick { sequence, symbol: symbols::for_programs(tick.symbol), ..tick };
            kept.push_back(Refused { tick, reason });
        }
    }

    /// Reads the acknowledgements and refusals of one lane, and handles each tick.
    pub(super) fn poll_lane(&mut self, index: usize) -> u64 {
        let Some(mut window) = self.windows[index].take() else { return 0 };
        let mut refused = 0;
        let polled = window.poll(|window, refusal| {
            refused += 1;
            self.handle_refusal(window, index as u16, refusal);
        });
        self.take_postponed(&mut window, index as u16);
        let settled =
            polled.map(|cursors| window.release(cursors, &mut self.observer, &mut self.tickets));
        let is_closed = window.is_hung_up();
        self.windows[index] = Some(window);
        match settled {
            Ok(settled) => {
                self.account.settled += settled;
                if is_closed && settled == 0 && refused == 0 {
                    return self.abandon(index);
                }
                refused + settled
            }
            // A lane that breaks the protocol is given up.
            Err(_corrupt) => refused + self.abandon(index),
        }
    }

    fn handle_refusal(
        &mut self,
        window: &mut Window<L::Transport>,
        lane: u16,
        refusal: RefusedTick,
    ) {
        let RefusedTick { index, tick, reason } = refusal;
        let (table, symbol) = slot::series_of(&tick.slot);
        let partition = self.installed.route(table, symbol).partition;
        self.streams[partition.0 as usize].lane = NO_LANE;
        if self.postponed.get(&partition).is_some_and(|first| index >= *first) {
            // `take_postponed` takes this tick back along with the partition's first postponed
            // tick. The index is compared because the refusal of an earlier tick may arrive later.
            return;
        }
        if is_temporary(reason) {
            self.postponed.insert(partition, index);
            self.account.parked_for = Some(reason);
            return;
        }
        let parked = self.parked.entry(partition).or_default();
        window.exclude(index);
        let cause = match reason {
            Refusal::OutOfOrder => parked.cause.unwrap_or(reason),
            _ => reason,
        };
        parked.cause = Some(cause);
        // The ticks after it are refused as a gap. After that, its number can be used again.
        let number = self.streams[partition.0 as usize].number(&tick.slot);
        // An owner that does not know this producer expects the first number to be one.
        let unknown = reason == Refusal::UnknownProducer;
        let rewind = if unknown { 0 } else { number.saturating_sub(1) };
        // A gap without an earlier refusal: the owner lacks numbers that were acknowledged. A copy
        // that still has them may lead again, and would take other ticks for duplicates.
        let is_gap = reason == Refusal::OutOfOrder || unknown && number > 1;
        parked.new_id |= is_gap && parked.rewind.is_none();
        parked.rewind = Some(parked.rewind.map_or(rewind, |earlier| earlier.min(rewind)));
        parked.waits_for = Some(LanePosition { lane, end: window.head() });
        self.refuse(&tick, cause);
        self.end(cause);
    }

    /// Takes back ticks that were refused for now, with all later ones of their partitions, which
    /// are refused as a gap. One pass handles all partitions: when a node dies, many are refused at
    /// once, and the window is long.
    fn take_postponed(&mut self, window: &mut Window<L::Transport>, lane: u16) {
        let Some(from) = self.postponed.values().min().copied() else { return };
        let postponed = core::mem::take(&mut self.postponed);
        let mut back: BTreeMap<PartitionId, Vec<Waiting>> = BTreeMap::new();
        window.take_back(from, |index, tick| {
            let (table, symbol) = slot::series_of(&tick.slot);
            let partition = self.installed.route(table, symbol).partition;
            let taken = postponed.get(&partition).is_some_and(|first| index >= *first);
            if taken {
                back.entry(partition).or_default().push(*tick);
            }
            taken
        });
        for (partition, first) in postponed {
            let taken = back.remove(&partition).unwrap_or_default();
            self.parked_count += taken.len();
            let parked = self.parked.entry(partition).or_default();
            parked.put_back(taken);
            // Earlier ticks of the partition may be unsettled in this lane. Until they are settled,
            // no other owner may get the postponed ticks.
            let end = parked.waits_for.filter(|it| it.lane == lane).map_or(0, |it| it.end);
            parked.waits_for = Some(LanePosition { lane, end: end.max(first) });
            parked.sending_lane = None;
            parked.retry =
                Some(Retry { at: self.now.after(RETRY_AFTER), view_index: self.installed.index() });
        }
    }

    /// Gives up all lanes for good, and refuses the ticks that were never sent. The outcome of the
    /// others stays unknown.
    #[cold]
    pub(super) fn stop_sending(&mut self) -> u64 {
        let abandoned: u64 = (0..self.windows.len()).map(|index| self.abandon(index)).sum();
        let unsent = Vec::from_iter(self.parked.values_mut().flat_map(|it| it.fresh.drain(..)));
        self.parked_count -= unsent.len();
        unsent.iter().for_each(|tick| self.refuse(tick, Refusal::Offline));
        self.end(Refusal::Offline);
        abandoned + unsent.len() as u64
    }

    /// Gives up a lane. Its unsettled ticks wait to be sent elsewhere.
    pub(super) fn abandon(&mut self, index: usize) -> u64 {
        let Some(mut window) = self.windows[index].take() else { return 0 };
        let mut refused = Vec::new();
        let polled = window.poll(|window, refusal| {
            window.exclude(refusal.index);
            refused.push(refusal);
        });
        if let Ok(cursors) = polled {
            self.account.settled += window.release(cursors, &mut self.observer, &mut self.tickets);
        }
        let mut rest: Vec<Waiting> = refused.into_iter().map(|refusal| refusal.tick).collect();
        window.take_back(0, |_, tick| {
            rest.push(*tick);
            true
        });
        let work = rest.len() as u64;
        if Defect::WindowForgotten.planted() {
            self.account.settled += work;
            rest.clear();
        }
        self.park_again(rest);
        self.detach_partitions(index as u16);
        self.redirect_all();
        work + 1
    }

    /// Parks ticks that were taken out of a lane. They keep their numbers.
    fn park_again(&mut self, ticks: Vec<Waiting>) {
        let mut back: BTreeMap<PartitionId, Vec<Waiting>> = BTreeMap::new();
        for tick in ticks {
            let (table, symbol) = slot::series_of(&tick.slot);
            back.entry(self.installed.route(table, symbol).partition).or_default().push(tick);
        }
        for (partition, ticks) in back {
            self.parked_count += ticks.len();
            self.parked.entry(partition).or_default().put_back(ticks);
        }
    }

    /// Lets no partition use or wait for an abandoned lane. A new lane may get its index.
    fn detach_partitions(&mut self, lane: u16) {
        for stream in self.streams.iter_mut().filter(|stream| stream.lane == lane) {
            stream.lane = NO_LANE;
        }
        for parked in self.parked.values_mut() {
            parked.sending_lane = parked.sending_lane.filter(|sending| *sending != lane);
            if parked.waits_for.is_some_and(|position| position.lane == lane) {
                parked.waits_for = None;
                // The lane may still reach its owner, with numbers that were to be used again.
                parked.new_id |= parked.rewind.is_some();
            }
        }
    }
}

/// Whether a refused tick is sent again, rather than reported.
fn is_temporary(reason: Refusal) -> bool {
    matches!(
        reason,
        Refusal::NotOwner
            | Refusal::NotEnoughCopies
            | Refusal::UnknownSymbol
            | Refusal::NotReady
            | Refusal::Draining
    )
}
