//! Whose ticks an owned partition takes: see [`Gate`].
//!
//! After a crash, the journal of another node may still take the place of the owner's copy. A tick
//! that the owner took meanwhile would be lost then. So it first has the log *release* that node.

use super::partitions::Gate;
use super::{Bound, Ledger};
use zepto_cluster::topology::AssignmentChange;
use zepto_core::PartitionId;

impl Ledger {
    /// Whether a partition takes the ticks of a producer.
    #[inline]
    pub(super) fn passes_gate(&mut self, partition: PartitionId, bound: Bound) -> bool {
        self.partitions[partition].gate == Gate::Open || self.is_sender(partition, bound)
    }

    /// Whether a producer is one of those that restore the partition. At an unreleased partition
    /// none is, and its tick demands the release.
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

    /// Whether a release was demanded since the last call.
    #[inline]
    pub fn take_new_demand(&mut self) -> bool {
        core::mem::take(&mut self.has_new_demand)
    }

    /// See [`Placement::is_unreleased`].
    pub fn is_unreleased(&self, partition: PartitionId) -> bool {
        self.partitions.get(partition).is_some_and(|one| one.is_unreleased())
    }

    /// What this shard proposes about the unreleased partitions that it owns.
    pub fn releases(&self) -> Vec<AssignmentChange> {
        let Some(placement) = self.view.as_ref().map(|view| view.placement()) else {
            return Vec::new();
        };
        let release = |partition| {
            let one = self.partitions.get(partition).filter(|one| one.is_unreleased())?;
            let end = self.store.next_sequence(partition).unwrap_or(1);
            let what = placement.to_release(partition, end, one.gate == Gate::Demanded)?;
            self.owns(partition).then_some(AssignmentChange { partition, epoch: one.epoch, what })
        };
        placement.unreleased().into_iter().filter_map(release).collect()
    }
}
