//! Follows automatic restores, in which special producers bring lost ticks back from snapshots.

use super::Ledger;
use super::partitions::Gate;
use zepto_cluster::topology::Placement;
use zepto_core::time::Nanos;
use zepto_core::{Epoch, ProducerId};

impl Ledger {
    /// Closes the partitions that are being restored to other producers. Call it after the roles
    /// have changed.
    pub(super) fn follow_restore(&mut self, placement: &Placement) {
        let auto_restores = &placement.auto_restores;
        for partition in auto_restores.closed() {
            let one = &mut self.partitions[partition];
            if one.gate == Gate::Open {
                one.gate = Gate::Restoring;
                one.senders = auto_restores.senders(partition).collect();
            }
        }
        placement.returned_feeds().for_each(|feed| self.restore_feed_numbers(feed, placement));
        auto_restores.retired().for_each(|producer| self.silence(producer));
    }

    /// Applies what the log knows about restores to a producer that a lane has just bound.
    pub fn introduce(&mut self, producer: ProducerId, placement: &Placement) {
        self.restore_feed_numbers(producer, placement);
        if placement.auto_restores.retired().any(|retired| retired == producer) {
            self.silence(producer);
        }
    }

    /// Refuses the ticks of a producer in all its lanes.
    fn silence(&mut self, producer: ProducerId) {
        let known = self.producers.index_of(producer).and_then(|at| self.producers.get_mut(at));
        known.into_iter().for_each(|known| known.adopt_lane(Epoch(u64::MAX), u32::MAX));
    }

    /// Raises a feed's last tick number in each owned partition to the number restored from
    /// snapshots, so that restored rows count as duplicates if the feed resends them.
    fn restore_feed_numbers(&mut self, feed: ProducerId, placement: &Placement) {
        let Some(index) = self.producers.index_of(feed) else { return };
        for (partition, last) in placement.returned_numbers(feed) {
            let is_owned = self.owns(partition);
            if let Some(known) = self.producers.get_mut(index).filter(|_| is_owned) {
                known.accept(partition, known.last(partition).max(last));
            }
        }
    }

    /// Keeps the producers of a restore from being forgotten as idle. They may wait for long, and
    /// then send everything again, which must count as duplicates.
    pub fn keep_senders(&mut self, placement: &Placement, now: Nanos) {
        placement
            .auto_restores
            .parts
            .iter()
            .for_each(|part| self.producers.keep(part.producer, now));
    }
}
