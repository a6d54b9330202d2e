//! Commit watermarks: from which sequence on the ticks of a partition may be unsettled.
//!
//! A promoted replica assumes that a tick is settled if its lane brought it more than one lap ago
//! and, where the owner has sent a commit watermark, the tick is below it. So:
//!
//! * No lane runs more than one lap ahead of what *all* lanes have acknowledged, unless its replica
//!   first got the commit watermarks of all partitions with unsettled ticks. So one replica that
//!   does not answer does not hold up the copies of the others.
//! * When a lane is lost whose replica had not acknowledged everything, or when a replica refuses a
//!   slot, the other replicas get the commit watermark before anything else.
//! * Lanes have reserved slots for commit watermarks.

use crate::ledger::Ledger;
use crate::replicate::send::SendLanes;
use crate::replicate::send::lane::SendLane;
use std::collections::BTreeSet;
use zepto_core::PartitionId;
use zepto_transport::Transport;

impl<T: Transport> SendLanes<T> {
    /// Partitions that became uncommitted since the last call.
    pub fn take_uncommitted(&mut self) -> BTreeSet<PartitionId> {
        core::mem::take(&mut self.uncommitted)
    }

    /// Queues the commit watermarks of partitions for all copies. Until they are sent, nothing else
    /// is written to these lanes.
    pub fn queue_watermarks(&mut self, partitions: &BTreeSet<PartitionId>) {
        for &partition in partitions {
            let route = *self.route(partition);
            for lane in route.lanes() {
                self.lanes[usize::from(*lane)].unsent_watermarks.insert(partition);
            }
        }
    }

    /// Sends queued commit watermarks, as far as there is room; returns their number.
    pub fn send_watermarks(&mut self, ledger: &Ledger) -> usize {
        let lanes = &mut self.lanes;
        let routes = &self.routes;
        let mut sent = 0;
        for (place, lane) in lanes.iter_mut().enumerate() {
            let before = sent;
            while lane.watermark_room() >= SendLane::<T>::SLOTS_PER_WATERMARK
                && let Some(partition) = lane.unsent_watermarks.pop_first()
            {
                let route = routes.get(partition.0 as usize);
                if route.is_some_and(|route| route.lanes().contains(&(place as u16))) {
                    lane.send_commit_watermark(partition, ledger);
                    sent += 1;
                }
            }
            if sent > before {
                lane.publish();
            }
        }
        sent
    }

    /// Tells the replicas of frozen partitions that all their ticks are settled, as far as there is
    /// room. Returns the (lane, position) pairs that they acknowledge.
    pub fn announce_settled(
        &mut self,
        partitions: &[PartitionId],
        ledger: &Ledger,
    ) -> Vec<(u32, u64)> {
        let mut places = BTreeSet::new();
        for &partition in partitions {
            let route = *self.route(partition);
            for place in route.in_sync_lanes() {
                let lane = &mut self.lanes[usize::from(*place)];
                if lane.watermark_room() >= SendLane::<T>::SLOTS_PER_WATERMARK {
                    lane.send_commit_watermark(partition, ledger);
                    places.insert(usize::from(*place));
                }
            }
        }
        let lanes = places.into_iter().map(|place| {
            let lane = &mut self.lanes[place];
            lane.publish();
            (lane.number, lane.head())
        });
        lanes.collect()
    }

    /// Begins the next checkpoint if all lanes have passed theirs, and sends commit watermarks to
    /// lanes that are far ahead. To be called after every poll.
    pub fn advance_checkpoint(&mut self, ledger: &Ledger) {
        // An uncommitted partition is acknowledged nowhere until its watermark was sent.
        let all_sent = self.uncommitted.is_empty()
            && self.lanes.iter().all(|lane| lane.unsent_watermarks.is_empty());
        if all_sent && self.lanes.iter().all(SendLane::is_past_checkpoint) {
            self.lanes.iter_mut().for_each(SendLane::next_checkpoint);
        }
        for place in 0..self.lanes.len() {
            if self.lanes[place].is_ahead() {
                self.send_all_watermarks(place, ledger);
            }
        }
    }

    /// Sends all commit watermarks to a lane if there is room. Then the lane may run further ahead.
    #[cold]
    fn send_all_watermarks(&mut self, place: usize, ledger: &Ledger) {
        let is_unsettled = |partition: &PartitionId| {
            let end = ledger.store().next_sequence(*partition).unwrap_or(1);
            self.route(*partition).lanes().contains(&(place as u16))
                && ledger.unsettled(*partition) < end
        };
        let partitions = (0..self.routes.len() as u32).map(PartitionId);
        let unsettled: Vec<PartitionId> = partitions.filter(is_unsettled).collect();
        let lane = &mut self.lanes[place];
        if lane.watermark_room() < unsettled.len() as u64 * SendLane::<T>::SLOTS_PER_WATERMARK {
            return;
        }
        let before = lane.head();
        unsettled.into_iter().for_each(|partition| lane.send_commit_watermark(partition, ledger));
        lane.publish();
        lane.mark_safe(before);
    }
}
