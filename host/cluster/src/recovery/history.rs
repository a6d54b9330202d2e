//! What is different about recovery with history. Part of `apply`.
//!
//! A start does not read cold ticks, so the copy that leads may have damage that nobody knows of.
//! And it may have years of ticks. So when a partition is shortened, its other copies keep the
//! ticks that they share with the leader, and catch up from there.

use super::losses::Loss;
use crate::topology::journals::OfferedCopy;
use crate::topology::{Assignment, Placement, Refused};
use std::collections::BTreeMap;
use std::sync::Arc;
use zepto_abi::{Epoch, NodeId, PartitionId};
use zepto_core::partitions::Partitions;

impl Placement {
    /// Records the loss of cold ticks. Their sequences are never used again, so the partitions keep
    /// their base epochs.
    pub(crate) fn discard(
        &mut self,
        epoch: Epoch,
        node: NodeId,
        partitions: &Partitions,
    ) -> Result<(), Refused> {
        let exist =
            !partitions.is_empty() && partitions.iter().all(|id| self.assignment(id).is_some());
        if !exist {
            return Err(Refused::Invalid("these partitions have no cold ticks".into()));
        }
        partitions.iter().for_each(|partition| self.note_shortened(epoch, partition));
        let loss = Loss::shortened(epoch.0, &[node], partitions.clone(), self);
        Arc::make_mut(&mut self.recovery).losses.add(loss);
        Ok(())
    }

    /// The partitions with a loss on record after which they have kept their base epochs, as after
    /// a discard. Their sequences go on, so readers see no sign of it. Each comes with the index
    /// of its last such loss.
    pub fn with_unseen_losses(&self) -> BTreeMap<PartitionId, u64> {
        let losses = self.recovery.losses.iter().filter(|_| self.journals.has_history);
        let losses = losses.filter(|loss| loss.extent.snapshot.is_none());
        let unseen = losses.flat_map(|loss| {
            // Merged losses have no index.
            let is_later = |it: &Assignment| loss.index == 0 || it.base_epoch.0 < loss.index;
            let ids = loss.partitions.iter();
            ids.filter(move |id| self.assignment(*id).is_some_and(is_later))
                .map(|id| (id, loss.index))
        });
        unseen.collect()
    }

    /// The sequence below which a partition still has the ticks that were settled under a base
    /// epoch.
    pub fn shared_below(&self, partition: PartitionId, base_epoch: Epoch) -> Option<u64> {
        let mut base_epochs = [self.assignment(partition)?.base_epoch, base_epoch];
        let mut below = u64::MAX;
        // Trace the partition and the copy back to their last common base epoch.
        while base_epochs[0] != base_epochs[1] {
            base_epochs.sort_unstable();
            let leader = self
                .shortened_to(partition, base_epochs[1])
                .filter(|it| self.journals.has_history && it.base_epoch < base_epochs[1])?;
            base_epochs[1] = leader.base_epoch;
            below = below.min(leader.settled);
        }
        Some(below)
    }

    /// The sequence below which a member's copy from an earlier base epoch agrees with the
    /// partition. `None` if no tick does, or if the copy has the current base epoch.
    pub(crate) fn outlasts_below(&self, node: NodeId, copy: &OfferedCopy) -> Option<u64> {
        self.assignment(copy.partition).filter(|it| it.base_epoch != copy.base_epoch)?;
        let shared = self.shared_below(copy.partition, copy.base_epoch)?;
        Some(shared.min(self.undisputed_below(node, copy))).filter(|it| *it > 1)
    }

    /// The sequence from which a member's copy may have other ticks than the owner's.
    pub fn undisputed_below(&self, node: NodeId, copy: &OfferedCopy) -> u64 {
        self.lacking_from(node, copy)
            .unwrap_or(u64::MAX)
            .min(self.trusted_below(copy.partition, node))
    }
}
