//! Sends waiting ticks to the next owner: in order, and each number for one tick only.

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

    fn send_waiting(&mut self, partition: PartitionId) -> u64 {
        let slot = partition.0 as usize;
        let Some(parked) = self.parked.get_mut(&partition) else { return 0 };
        if let Some((lane, until)) = parked.until {
            let window = self.windows[lane as usize].as_ref();
            if window.is_some_and(|window| window.settled() < until) {
                return 0;
            }
            parked.until = None;
        }
        if parked.after.is_some_and(|(at, view)| self.now < at && self.installed.index() == view) {
            return 0;
        }
        parked.after = None;
        let dropped = self.renumber(partition);
        let Some(parked) = self.parked.get_mut(&partition) else { return dropped as u64 };
        let destination = self.installed.destination(partition) as usize;
        let lane = self.lane_of.get(destination).copied().unwrap_or(NO_LANE);
        let Some(Some(window)) = self.windows.get_mut(lane as usize) else {
            if let Some(&to) = self.installed.destinations().get(destination) {
                self.request(to);
            }
            return dropped as u64;
        };
        if window.introduce(&self.ids).is_err() {
            return dropped as u64;
        }
        if parked.begun.is_some_and(|begun| begun != lane) {
            // The partition moved before all of its ticks were sent.
            let begun = parked.begun.take().unwrap_or(NO_LANE);
            let old = self.windows.get(begun as usize).and_then(Option::as_ref);
            parked.until = old.map(|window| (begun, window.head()));
            return dropped as u64;
        }
        if let (None, Some(feed)) =
            (parked.begun, self.feed.as_ref().filter(|feed| !feed.is_over()))
        {
            let last = parked.settled(&self.streams[slot]);
            let record = Control::Continue { index: 0, partition, last, since: feed.since() };
            if last > 0 && window.control(record).is_err() {
                return dropped as u64;
            }
            parked.begun = Some(lane);
        }
        let mut sent = parked.resend(window);
        if parked.rewind.is_some() {
            parked.until = Some((lane, window.head()));
        } else if parked.sent.is_empty() {
            sent += parked.send_fresh(window, &mut self.streams[slot], self.symbols);
        }
        self.parked_count -= sent;
        parked.begun = if sent > 0 { Some(lane) } else { parked.begun };
        if parked.is_empty() {
            self.parked.remove(&partition);
            self.streams[slot].lane = lane;
        }
        (dropped + sent) as u64
    }

    /// Lets partitions that have begun again since an earlier view go on under a new id. Their
    /// owners would refuse new ticks whose numbers follow lost ones.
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
            let lane = parked.begun.unwrap_or(core::mem::replace(&mut stream.lane, NO_LANE));
            if let Some(Some(window)) = self.windows.get(lane as usize) {
                parked.until = Some((lane, window.head()));
            }
            parked.rewind.get_or_insert(stream.sequence);
            parked.new_id = true;
        }
    }

    /// Once everything after a refused tick is settled: drops ticks that can no longer be accepted,
    /// and continues numbering from there, or under a new id. Returns how many ticks were dropped.
    fn renumber(&mut self, partition: PartitionId) -> usize {
        let slot = partition.0 as usize;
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
            (parked.rewind, parked.new_id, parked.cause) = (None, false, None);
            return dropped;
        }
        if parked.new_id && !parked.sent.is_empty() {
            // The new id is not used before the last tick of the old one is settled.
            return dropped;
        }
        (parked.rewind, parked.cause) = (None, None);
        self.streams[slot].sequence = rewind;
        // Numbers count by partition, so all partitions go through the same ids. A lane introduces
        // all of them, which limits how often a partition can change its id.
        let producer = self.streams[slot].producer + 1;
        if core::mem::take(&mut parked.new_id) && producer < PRODUCERS_PER_LANE_MAX {
            if producer as usize == self.ids.len() {
                self.ids.push(ProducerId(mix(self.ids[0].0 ^ mix(producer.into()))));
            }
            self.streams[slot] = Stream { sequence: 0, producer, ..self.streams[slot] };
        }
        dropped
    }
}
