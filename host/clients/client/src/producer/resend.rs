//! Sends waiting ticks to the next owner: in order, and each number for one tick only.
//!
//! # Example: an owner crashes
//!
//! Node A owns a partition, and node B has its other copy.
//!
//! 1. The producer writes the ticks with the numbers 1 to 5 into its lane to A.
//! 2. A replicates 1 to 3 to B, acknowledges 1 and 2, and crashes. The producer cannot know which
//!    of 3 to 5 have survived, but its window still has their slots.
//! 3. The lane closes, or a view without A arrives. `abandon` reads the last acknowledgements, and
//!    moves 3 to 5 to `Parked::sent`, with their numbers.
//! 4. The program ingests another tick. It waits behind them in `Parked::fresh`, without a number.
//! 5. A view makes B the owner. `send_to_owner` writes 3 to 5 into the lane to B, and then the new
//!    tick as number 6.
//! 6. B has this producer's numbers up to 3. It acknowledges 3 without storing it again, and stores
//!    4 to 6.
//!
//! With new numbers in step 5, B would store tick 3 twice. In another order, it would see a gap and
//! refuse the ticks.

use super::parked::{LanePosition, Retry};
use super::{Lanes, NO_LANE, Producer, Stream};
use zepto_cluster::view::View;
use zepto_core::hash::mix;
use zepto_core::limits::PRODUCERS_PER_LANE_MAX;
use zepto_core::slot::Control;
use zepto_core::{PartitionId, ProducerId, Refusal};

impl<L: Lanes> Producer<L> {
    /// Sends waiting ticks, as far as there are owners and room.
    pub(super) fn send_parked(&mut self) -> u64 {
        let mut sent = 0;
        let stopped: Vec<PartitionId> = self.parked.keys().copied().collect();
        for partition in stopped {
            sent += self.send_waiting(partition);
        }
        if sent > 0 {
            self.publish();
        }
        sent
    }

    /// Advances one stopped partition. Returns how many of its ticks were refused or sent.
    fn send_waiting(&mut self, partition: PartitionId) -> u64 {
        if !self.end_waits(partition) {
            return 0;
        }
        let dropped = self.renumber(partition);
        let sent = self.send_to_owner(partition);
        (dropped + sent) as u64
    }

    /// Clears the waits of a stopped partition that are over. Returns whether it may send.
    fn end_waits(&mut self, partition: PartitionId) -> bool {
        let Some(parked) = self.parked.get_mut(&partition) else { return false };
        if let Some(LanePosition { lane, end }) = parked.waits_for {
            let window = self.windows[lane as usize].as_ref();
            if window.is_some_and(|window| window.settled() < end) {
                return false;
            }
            parked.waits_for = None;
        }
        if let Some(Retry { at, view_index }) = parked.retry
            && self.now < at
            && self.installed.index() == view_index
        {
            return false;
        }
        parked.retry = None;
        true
    }

    /// Writes the waiting ticks of a partition into its owner's lane, or requests that lane. Once
    /// none is left, the partition returns to the fast path. Returns how many were written.
    fn send_to_owner(&mut self, partition: PartitionId) -> usize {
        let index = partition.0 as usize;
        let Some(parked) = self.parked.get_mut(&partition) else { return 0 };
        let destination = self.installed.destination(partition) as usize;
        let lane = self.lane_of.get(destination).copied().unwrap_or(NO_LANE);
        let Some(Some(window)) = self.windows.get_mut(lane as usize) else {
            if let Some(&to) = self.installed.destinations().get(destination) {
                self.request(to);
            }
            return 0;
        };
        if window.introduce(&self.ids).is_err() {
            return 0;
        }
        if parked.sending_lane.is_some_and(|begun| begun != lane) {
            // The partition moved before all of its ticks were sent.
            let begun = parked.sending_lane.take().unwrap_or(NO_LANE);
            let old = self.windows.get(begun as usize).and_then(Option::as_ref);
            parked.waits_for = old.map(|window| LanePosition { lane: begun, end: window.head() });
            return 0;
        }
        if parked.sending_lane.is_none()
            && let Some(feed) = self.feed.as_ref().filter(|feed| !feed.is_over())
        {
            // The owner may have forgotten the feed, so it is told where the numbers continue.
            let last = parked.settled(&self.streams[index]);
            let record = Control::Continue { index: 0, partition, last, since: feed.since() };
            if last > 0 && window.control(record).is_err() {
                return 0;
            }
            parked.sending_lane = Some(lane);
        }
        let mut sent = parked.resend(window);
        if parked.rewind.is_some() {
            parked.waits_for = Some(LanePosition { lane, end: window.head() });
        } else if parked.sent.is_empty() {
            sent += parked.send_fresh(window, &mut self.streams[index], self.symbols);
        }
        self.parked_count -= sent;
        if sent > 0 {
            parked.sending_lane = Some(lane);
        }
        if parked.is_empty() {
            self.parked.remove(&partition);
            self.streams[index].lane = lane;
        }
        sent
    }

    /// Switches to a new producer id for each partition that was emptied or shortened since the
    /// view `before`. Under the old id, its owner would see a gap in the sequence and refuse new
    /// ticks.
    pub(super) fn leave_lost_numbers(&mut self, before: &View) {
        if self.feed.is_some() || self.sends_whole_input {
            // The sender of a whole input has to fail, and to send it again.
            return;
        }
        let both =
            before.placement().assignments.iter().zip(&self.installed.placement().assignments);
        for ((partition, stream), (was, is)) in
            (0..).map(PartitionId).zip(&mut self.streams).zip(both)
        {
            if was.base_epoch == is.base_epoch || stream.sequence == 0 {
                continue;
            }
            let parked = self.parked.entry(partition).or_default();
            let lane = parked.sending_lane.unwrap_or(core::mem::replace(&mut stream.lane, NO_LANE));
            if let Some(Some(window)) = self.windows.get(lane as usize) {
                parked.waits_for = Some(LanePosition { lane, end: window.head() });
            }
            parked.rewind.get_or_insert(stream.sequence);
            parked.new_id = true;
        }
    }

    /// Once everything after a refused tick is settled: drops ticks that can no longer be accepted,
    /// and continues numbering from there, or under a new id. Returns how many ticks were dropped.
    fn renumber(&mut self, partition: PartitionId) -> usize {
        let index = partition.0 as usize;
        let Some(parked) = self.parked.get_mut(&partition) else { return 0 };
        let Some(rewind) = parked.rewind else { return 0 };
        let mut ticks = parked.drop_after(rewind);
        if self.feed.is_some() {
            ticks.extend(parked.fresh.drain(..));
        }
        let dropped = ticks.len();
        let cause = parked.cause.unwrap_or(Refusal::OutOfOrder);
        self.parked_count -= dropped;
        ticks.iter().for_each(|tick| self.refuse(tick, cause));
        let Some(parked) = self.parked.get_mut(&partition) else { return dropped };
        if self.feed.is_some() {
            // The feed is over. The number of its refused row is never given to another one.
            parked.rewind = None;
            parked.new_id = false;
            parked.cause = None;
            return dropped;
        }
        if parked.new_id && !parked.sent.is_empty() {
            // The new id is not used before the last tick of the old one is settled.
            return dropped;
        }
        parked.rewind = None;
        parked.cause = None;
        self.streams[index].sequence = rewind;
        // Sequence numbers are per partition, so all partitions can share one list of producer ids.
        // Every lane must register the whole list, which limits how often a partition can change
        // its id.
        let producer = self.streams[index].producer + 1;
        if core::mem::take(&mut parked.new_id) && producer < PRODUCERS_PER_LANE_MAX {
            if producer as usize == self.ids.len() {
                self.ids.push(ProducerId(mix(self.ids[0].0 ^ mix(producer.into()))));
            }
            self.streams[index] = Stream { sequence: 0, producer, ..self.streams[index] };
        }
        dropped
    }
}
