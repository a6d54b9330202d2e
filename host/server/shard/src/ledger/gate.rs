//! Whose ticks an owned partition takes: see [`Gate`].
//!
//! After a crash, the copy in another node's journal may still replace the owner's copy, which
//! would lose any tick that the owner accepted meanwhile. So before it accepts ticks, the owner
//! asks the control log to *release* that node, which rules out the replacement. Until then, the
//! partition is *unreleased*.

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

    /// Whether a producer is restoring the partition from snapshots. For an unreleased partition,
    /// returns false and requests the release.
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
