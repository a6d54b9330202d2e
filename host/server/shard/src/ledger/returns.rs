//! Partitions whose ticks return from snapshots, and what a stop saves of a partition.

use super::partitions::Gate;
use super::{Bound, Ledger};
use std::collections::BTreeMap;
use zepto_cluster::controllers::stop::Last;
use zepto_cluster::topology::Placement;
use zepto_core::time::Nanos;
use zepto_core::{Epoch, PartitionId, ProducerId};

impl Ledger {
    /// Follows the return of ticks in a view, after the roles.
    pub(super) fn follow_return(&mut self, placement: &Placement) {
        let returns = &placement.returns;
        for partition in returns.closed() {
            let one = &mut self.partitions[partition];
            if one.gate == Gate::Open {
                (one.gate, one.senders) = (Gate::Returning, returns.senders(partition).collect());
            }
        }
        placement.returned_feeds().for_each(|feed| self.recall(feed, placement));
        returns.retired().for_each(|producer| self.silence(producer));
    }

    /// Follows the returns for a producer that a lane has just bound.
    pub fn introduce(&mut self, producer: ProducerId, placement: &Placement) {
        self.recall(producer, placement);
        if placement.returns.retired().any(|retired| retired == producer) {
            self.silence(producer);
        }
    }

    /// Refuses the ticks of a producer in all its lanes.
    fn silence(&mut self, producer: ProducerId) {
        let known = self.producers.index_of(producer).and_then(|at| self.producers.get_mut(at));
        known.into_iter().for_each(|known| known.begin_session(Epoch(u64::MAX), u32::MAX));
    }

    /// Whether a partition takes the ticks of a producer.
    #[inline]
    pub(super) fn is_open(&mut self, partition: PartitionId, bound: Bound) -> bool {
        self.partitions[partition].gate == Gate::Open || self.is_sender(partition, bound)
    }

    #[cold]
    fn is_sender(&mut self, partition: PartitionId, bound: Bound) -> bool {
        let one = &self.partitions[partition];
        if one.is_unreleased() {
            self.demand_release(partition);
            return false;
        }
        self.producers.get_mut(bound.index).is_some_and(|it| one.senders.contains(&it.producer()))
    }

    /// Asks the log to let an unreleased partition go on.
    pub fn demand_release(&mut self, partition: PartitionId) {
        let before = core::mem::replace(&mut self.partitions[partition].gate, Gate::Demanded);
        self.has_new_demand |= before == Gate::Unreleased;
    }

    /// Tells owned partitions which rows of a feed came back with their ticks.
    fn recall(&mut self, feed: ProducerId, placement: &Placement) {
        let Some(index) = self.producers.index_of(feed) else { return };
        for (partition, last) in placement.returned_numbers(feed) {
            let is_owned = self.owns(partition);
            if let Some(known) = self.producers.get_mut(index).filter(|_| is_owned) {
                known.accept(partition, known.last(partition).max(last));
            }
        }
    }

    /// Keeps the producers of a return in mind. They may wait for long, and then send everything
    /// again.
    pub fn keep_senders(&mut self, placement: &Placement, now: Nanos) {
        placement.returns.parts.iter().for_each(|part| self.producers.keep(part.producer, now));
    }

    /// Shows readers all ticks of partitions, and tells what they are. Partitions of which this
    /// shard does not have all ticks are left out.
    pub fn last(
        &mut self,
        partitions: &[(PartitionId, Epoch)],
        feeds: &[ProducerId],
        placement: &Placement,
    ) -> Vec<Last> {
        let mut all: Vec<Last> = Vec::new();
        for &(partition, base_epoch) in partitions {
            let Some(end) = self.raise_checked(partition, base_epoch, None) else { continue };
            let parts = placement.returns.parts_of(partition);
            let sent: u64 =
                parts.map(|part| self.producers.last_of(part.producer, partition)).sum();
            let is_mixed = placement.returns.awaits(partition).is_some_and(|one| one.is_mixed);
            // The owner of a copy may know already that the return has ended.
            let has_others = (is_mixed || !self.owns(partition)) && end > sent + 1;
            let is_returning = placement.returns.is_closed(partition) && !has_others;
            all.push(Last { partition, end, is_returning, numbers: Vec::new() });
        }
        for &feed in feeds {
            let returned: BTreeMap<_, _> = placement.returned_numbers(feed).collect();
            for last in &mut all {
                let known = self.producers.last_of(feed, last.partition);
                let number = known.max(returned.get(&last.partition).copied().unwrap_or(0));
                last.numbers.extend((number > 0).then_some((feed, number)));
            }
        }
        all
    }
}
