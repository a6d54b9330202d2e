//! What becomes of the copies that the journal had at the start, or that the log has rewound.
//!
//! Such a copy is *kept*: it is in the store, but has no role. It becomes the owner's copy if the
//! log chooses it, is cut back to its settled ticks if it is to catch up, and is dropped once the
//! log has no use for it. [`fate`] decides that, and [`zepto_cluster::recovery`] has an example.

use super::Ledger;
use super::role::PartitionRole;
use crate::Identity;
use zepto_cluster::recovery::fate::{Fate, fate};
use zepto_cluster::topology::Placement;
use zepto_cluster::topology::journals::OfferedCopy;
use zepto_core::{Epoch, NodeId, PartitionId, Refusal, Tick};
use zepto_journal::{CopyState, Record};
use zepto_store::StoreError;

impl Ledger {
    /// Keeps a copy that was in sync if the log has rewound it, which makes it an offered one.
    pub(super) fn follow_rewind(
        &mut self,
        me: NodeId,
        placement: &Placement,
        partition: PartitionId,
    ) {
        let was_in_sync =
            !matches!(self.role(partition), PartitionRole::Outside | PartitionRole::Filling);
        let is_in_sync = placement.assignment(partition).is_some_and(|it| it.holds(me));
        if let Some(copy) = placement.journals.offered(me, partition)
            && was_in_sync
            && !is_in_sync
        {
            self.partitions.end_fill(partition);
            self.set_commit_watermark(partition, None);
            self.record_settled(partition, copy.settled);
            self.partitions.set_kept(partition, true);
        }
    }

    /// Decides what becomes of a kept copy in a new view. Returns true if the copy's next role was
    /// set here, and false if the copy was dropped.
    pub(super) fn follow_kept(
        &mut self,
        me: Identity,
        placement: &Placement,
        partition: PartitionId,
        next: PartitionRole,
        epoch: Epoch,
    ) -> bool {
        let copy = self.journal.as_ref().and_then(|journal| journal.copy(partition)).copied();
        let decided = copy.map(|copy @ CopyState { base_epoch, deleted, settled, .. }| {
            let end = self.store.next_sequence(partition).unwrap_or(1);
            let kept = OfferedCopy { partition, base_epoch, end, settled };
            (copy, fate(placement, me.node, me.incarnation, &kept, deleted))
        });
        self.partitions[partition].aside = match decided {
            Some((_, Fate::Stays(aside) | Fate::Dropped(aside))) => aside,
            Some((_, Fate::Leads)) | None => None,
        };
        match decided {
            Some((copy, Fate::Leads)) => {
                // A control log that went backward uses its indices again.
                let index = copy.deleted.min(epoch.0);
                self.partitions[partition].deleted = index;
                if index < copy.deleted {
                    self.record(Record::Deleted { partition, index });
                }
                self.lead(partition, epoch, &copy);
            }
            Some((_, Fate::Stays(_))) if next == PartitionRole::Filling => {}
            Some((_, Fate::Stays(_))) => drop(self.partitions.end_fill(partition)),
            Some((_, Fate::Dropped(_))) | None => {
                self.close(partition);
                self.partitions[partition].role = PartitionRole::Outside;
                return false;
            }
        }
        self.partitions[partition].role = next;
        self.partitions[partition].epoch = epoch;
        true
    }

    /// A kept copy becomes the owner's. Other holders may lack its ticks from `copy.settled` on.
    fn lead(&mut self, partition: PartitionId, epoch: Epoch, copy: &CopyState) {
        self.partitions.set_kept(partition, false);
        let end = self.store.next_sequence(partition).unwrap_or(1);
        if copy.is_filling {
            // The copy had begun to catch up with an owner that is gone.
            if let Err(reason) = self.cut_back(partition, end) {
                tracing::error!(%partition, %reason, "cannot cut off the rows of a fill");
            }
            self.record(Record::Filled { partition, end });
        }
        let base_epoch = self.partitions[partition].base_epoch;
        self.record(Record::Rebase { partition, base_epoch });
        self.journal.iter_mut().for_each(|journal| journal.give_up_holes(partition));
        self.apply_deletions(partition);
        self.set_commit_watermark(partition, Some(copy.settled.clamp(1, end)));
        self.raise(partition, end);
        self.set_epoch(partition, epoch);
    }

    /// Saves the ticks of a kept copy that its owner may lack. Call it just before these ticks are
    /// dropped.
    pub(super) fn set_aside(&mut self, partition: PartitionId) {
        if let (Some(aside), Some(journal)) =
            (self.partitions[partition].aside.take(), &mut self.journal)
        {
            journal.set_aside(&self.store, partition, aside);
        }
    }

    /// Drops the ticks of a copy from a sequence on. The last sequences of its producers go, too,
    /// since they may count dropped ticks.
    pub(super) fn cut_back(&mut self, partition: PartitionId, from: u64) -> Result<(), Refusal> {
        assert!(!self.owns(partition), "an owner must not cut off ticks of partition {partition}");
        self.store.truncate(partition, from).map_err(|_| Refusal::OutOfOrder)?;
        self.producers.forget(partition);
        self.record(Record::Fill { partition, from });
        Ok(())
    }

    /// Puts the ticks of a hole back into a kept copy. The caller tells the journal which holes are
    /// left.
    pub fn splice(&mut self, partition: PartitionId, ticks: &[Tick]) -> Result<(), StoreError> {
        self.store.splice(partition, ticks)
    }
}
