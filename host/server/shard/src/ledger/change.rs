//! Changes the role of this shard for a partition, after a new view, a freeze or a fence.

use super::Ledger;
use super::partitions::Partitions;
use crate::Identity;
use crate::ledger::role::PartitionRole;
use crate::replicate::incoming::LapStart;
use std::sync::Arc;
use zepto_cluster::view::View;
use zepto_core::defect::Defect;
use zepto_core::{Epoch, PartitionId};
use zepto_journal::Record;

impl Ledger {
    /// Follows a view: opens, closes and promotes partitions until all roles are those of the view.
    /// Ingestion waits meanwhile, so steady partitions that are not flagged in `changes` are
    /// skipped.
    pub fn install(&mut self, me: Identity, view: &View, changes: &[bool]) {
        if self.partitions.count() != view.partitions() {
            self.partitions = Partitions::new(view.partitions());
            for partition in self.partitions.ids() {
                self.partitions.set_kept(partition, self.store.is_open(partition));
            }
        }
        let placement = view.placement();
        self.deletions = Arc::clone(&placement.deletions);
        self.producers.pin(placement.tokens.values().copied());
        self.follow_journals(me, placement);
        for (partition, is_changed) in self.partitions.ids().zip(changes) {
            if !is_changed && self.partitions[partition].is_steady() {
                debug_assert_eq!(self.role(partition), PartitionRole::of(view, me, partition));
                continue;
            }
            self.follow_assignment(me, view, partition);
        }
        self.find_deletions();
        let replicated = [PartitionRole::Owner, PartitionRole::Frozen, PartitionRole::Fenced];
        self.replicated = self.partitions.ids().any(|one| replicated.contains(&self.role(one)));
        self.follow_restore(placement);
        if cfg!(debug_assertions) {
            self.check_installed();
        }
    }

    /// Makes a view the installed one. Until then, all parts of the shard can compare it with the
    /// view before.
    pub fn finish_install(&mut self, view: Arc<View>) {
        self.view = Some(view);
    }

    /// Decides whether the copy of one partition is still of use in a view, and gives it its role.
    fn follow_assignment(&mut self, me: Identity, view: &View, partition: PartitionId) {
        let placement = view.placement();
        let next = PartitionRole::of(view, me, partition);
        let epoch = view.epoch(partition);
        let base_epoch = placement.assignment(partition).map_or(Epoch(0), |one| one.base_epoch);
        let old_base = core::mem::replace(&mut self.partitions[partition].base_epoch, base_epoch);
        self.partitions[partition].began = placement.began(partition);
        if self.goes_on_fetching(partition, next, placement) {
            self.partitions[partition].epoch = epoch;
            return;
        }
        self.partitions[partition].fetched = 0;
        // A copy that was filled may be the best one if its owner ends before admitting it.
        if self.role(partition) == PartitionRole::Filling
            && self.is_complete(partition)
            && (next == PartitionRole::Outside || old_base != base_epoch)
        {
            self.partitions.set_kept(partition, true);
        }
        self.follow_rewind(me.node, placement, partition);
        if self.partitions[partition].is_kept()
            && self.follow_kept(me, placement, partition, next, epoch)
        {
            return;
        }
        if old_base != base_epoch {
            // The partition has a new base epoch, so the local ticks may no longer belong to it.
            self.change_role(partition, PartitionRole::Outside, Epoch(0));
        }
        self.change_role(partition, next, epoch);
    }

    /// Takes a partition from its current role to the next one.
    fn change_role(&mut self, partition: PartitionId, next: PartitionRole, epoch: Epoch) {
        use PartitionRole::{Fenced, Filling, Frozen, Outside, Owner, Replica, SoleOwner};
        let was = self.partitions[partition].role;
        let old_epoch = self.partitions[partition].epoch;
        self.partitions[partition].epoch = epoch;
        match (was, next) {
            (Outside, Outside) => return,
            // The log has not decided about the partition. The node that froze it will thaw it.
            (Frozen, SoleOwner | Owner) if old_epoch == epoch => return,
            (_, Outside) => self.close(partition),
            // The owner opens the copy when the backfill begins. Until then, the old ticks stay.
            (Outside | Replica | Filling, Filling) => {}
            (_, Filling) => self.close(partition),
            (Outside, _) => self.open(partition, epoch),
            (SoleOwner | Owner | Fenced | Frozen, Replica) => self.demote(partition, epoch),
            (Filling, SoleOwner | Owner) if self.holds_empty(partition) => {
                self.open(partition, epoch)
            }
            // The cluster has no ticks yet, so the control log has assigned the role without a
            // backfill.
            (Filling, _) if self.is_blank() && !self.store.is_open(partition) => {
                self.open(partition, epoch)
            }
            // A copy that was being filled may have missed the view in which it became in sync.
            (Replica | Filling, SoleOwner | Owner) => self.promote(partition, epoch),
            (Owner | Fenced | Frozen, SoleOwner) => {
                // This is the only copy, so all its ticks are valid, and readable.
                let end = self.store.next_sequence(partition).unwrap_or(1);
                self.raise(partition, end);
                self.set_epoch(partition, epoch);
            }
            _ if old_epoch != epoch => self.set_epoch(partition, epoch),
            _ => {}
        }
        self.partitions[partition].role = next;
    }

    /// Whether this node is an eligible holder whose journal had no copy of the partition. No fill
    /// can have begun before the release. So if the log makes it the owner, the partition is empty.
    fn holds_empty(&self, partition: PartitionId) -> bool {
        let before = self.view.as_ref().map(|view| &view.placement().journals);
        !self.store.is_open(partition) && before.is_some_and(|it| it.has_eligible(partition))
    }

    /// An owner that becomes an in-sync replica keeps its ticks: it may be the owner again before
    /// the new one has sent anything. If it has more ticks than the new owner, these never settled.
    /// The new owner then notices the different length before it takes a tick, and fills the copy
    /// again.
    fn demote(&mut self, partition: PartitionId, epoch: Epoch) {
        let unsettled = self.unsettled(partition);
        self.set_commit_watermark(partition, None);
        self.partitions[partition].received_watermark = Some(unsettled);
        self.partitions[partition].origin = None;
        self.set_epoch(partition, epoch);
    }

    /// All ticks of a promoted replica are valid from now on, and readable.
    fn promote(&mut self, partition: PartitionId, epoch: Epoch) {
        // An unfinished repair has brought no acknowledged tick.
        self.partitions.end_fill(partition);
        self.apply_deletions(partition);
        let end = self.store.next_sequence(partition).unwrap_or(1);
        let commit_watermark = if Defect::AcknowledgedIsSettled.planted() {
            end
        } else {
            self.watermark_if_promoted(partition, end)
        };
        self.set_commit_watermark(partition, Some(commit_watermark));
        self.partitions[partition].received_watermark = None;
        self.raise(partition, end);
        self.set_epoch(partition, epoch);
    }

    /// Opens a partition. If that fails, it stays closed, and its ticks are refused.
    fn open(&mut self, partition: PartitionId, epoch: Epoch) {
        self.partitions[partition].deleted = self.deletions.last();
        match self.store.open_partition(partition, epoch, 1) {
            Ok(()) => self.record_open(partition),
            Err(error) => tracing::error!(%partition, %error, "cannot open a partition"),
        }
    }

    /// Drops a copy. Ticks that the owner may lack are set aside first.
    pub(super) fn close(&mut self, partition: PartitionId) {
        self.set_aside(partition);
        if self.store.close_partition(partition).is_some() {
            self.record(Record::Close { partition });
        }
        self.partitions.set_kept(partition, false);
        self.undeleted.remove(&partition);
        self.shown_early.remove(&partition);
        self.partitions[partition].fetched = 0;
        self.producers.forget(partition);
        self.set_commit_watermark(partition, None);
        self.partitions[partition].received_watermark = None;
        self.partitions[partition].origin = None;
        self.partitions[partition].lap_start = LapStart::default();
    }

    pub(super) fn set_epoch(&mut self, partition: PartitionId, epoch: Epoch) {
        if let Err(error) = self.store.set_epoch(partition, epoch) {
            tracing::error!(%partition, %error, "cannot set the epoch of a partition");
        }
    }

    /// Stops taking ticks for those of these partitions that are owned, and returns them. A
    /// partition may be frozen already, if its thaw was lost.
    pub fn freeze(&mut self, partitions: &[PartitionId]) -> Vec<PartitionId> {
        let mut frozen = Vec::new();
        for &partition in partitions {
            // A sole owner has no replica to give the partition to.
            if matches!(self.role(partition), PartitionRole::Owner | PartitionRole::Frozen) {
                self.partitions[partition].role = PartitionRole::Frozen;
                frozen.push(partition);
            }
        }
        frozen
    }

    /// Takes ticks again for partitions that did not move after a freeze.
    pub fn thaw(&mut self, partitions: &[PartitionId]) {
        for &partition in partitions {
            if self.role(partition) == PartitionRole::Frozen {
                self.partitions[partition].role = PartitionRole::Owner;
            }
        }
    }

    /// Stops taking ticks for an owned partition, because a replica knows a newer epoch. Returns
    /// whether the role changed.
    pub fn fence(&mut self, partition: PartitionId) -> bool {
        let fenced = matches!(self.role(partition), PartitionRole::Owner | PartitionRole::Frozen);
        if fenced {
            self.partitions[partition].role = PartitionRole::Fenced;
        }
        fenced
    }
}
