//! Kills programs that send feeds, and starts them again.

use super::feeder::Feeder;
use super::world::World;
use std::sync::Arc;
use zepto_cluster::topology::FeedPosition;

impl World {
    /// Kills the program of a feed. It starts again at once, while ticks of the old one may still
    /// arrive.
    pub(super) fn refeed(&mut self, producer: usize) {
        if self.feeders[producer].plan.is_feed {
            self.reconnect(producer);
            if self.plan.has_journal_faults() {
                return self.continue_from_log(producer);
            }
            let newest = Arc::clone(self.log.view(self.log.index()));
            self.feeders[producer].start_again(newest);
        }
    }

    /// Feeds again what the cluster has lost since a feed began, or refused because of that.
    /// Returns whether there was any.
    pub(super) fn repair_feeds(&mut self) -> bool {
        let placement = self.log.placement();
        let is_whole = |position: FeedPosition| {
            self.log.assignments().all(|(partition, _)| position.is_kept(partition, placement))
        };
        let is_damaged = |feeder: &&Feeder| {
            feeder.plan.is_feed && self.lost_data && !feeder.position().is_some_and(is_whole)
        };
        let damaged = self.feeders.iter().filter(is_damaged);
        let damaged: Vec<usize> = damaged.map(|feeder| feeder.number).collect();
        damaged.iter().for_each(|feed| self.refeed(*feed));
        !damaged.is_empty()
    }
}
