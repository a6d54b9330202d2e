//! Which ticks readers see, and which ones may be unsettled.
//!
//! Usually both end at the *watermark* of the store. But a promoted replica shows all its ticks,
//! although other copies may lack the last ones. Its *commit watermark* says where these begin, so
//! that repairs send them again.

use super::Ledger;
use super::role::PartitionRole;
use std::collections::BTreeSet;
use zepto_core::limits::FILL_RECENT_MAX;
use zepto_core::{Epoch, PartitionId};

impl Ledger {
    /// Makes the next batch raise this partition's watermark even if the batch appends nothing to
    /// it. The batch settles a tick that was appended earlier, and readers must see every settled
    /// tick.
    pub fn mark(&mut self, partition: PartitionId) {
        if !self.marked.contains(&partition) {
            self.marked.push(partition);
        }
    }

    /// Makes the ticks that were appended since the last call readable where they wait for nothing.
    /// Returns how far the other watermarks may rise once the replicas and the journal have
    /// confirmed: (partition, end of its sequences).
    pub fn publish(&mut self) -> impl Iterator<Item = (PartitionId, u64)> + '_ {
        let Self { store, partitions, marked, journal, .. } = self;
        store.publish_where(|partition| {
            let role = partitions[partition].role;
            let is_final = role == PartitionRole::SoleOwner && journal.is_none();
            if role.takes() && !is_final {
                marked.push(partition);
            }
            is_final
        });
        marked.drain(..).filter_map(|partition| Some((partition, store.next_sequence(partition)?)))
    }

    /// Makes all appended ticks readable. Only for a shard whose batches wait for nothing.
    #[inline]
    pub fn publish_all(&mut self) {
        self.store.publish();
    }

    /// Shows readers the ticks of a partition below a sequence. A closed partition has no readers.
    pub fn raise(&mut self, partition: PartitionId, to: u64) {
        self.recent.note_change(partition);
        if let Some(settled) = self.shown_early.get_mut(&partition) {
            *settled = to.max(*settled);
        }
        if let Err(error) = self.store.raise_watermark(partition, to) {
            tracing::debug!(%partition, %error, "cannot raise the watermark of a partition");
        }
    }

    /// Makes the ticks of an in-sync copy readable below `end`, which the caller knows to be
    /// settled; without `end`, all its ticks. Returns the resulting end, or `None` if this shard
    /// lacks some of these ticks.
    pub fn raise_checked(
        &mut self,
        partition: PartitionId,
        base_epoch: Epoch,
        end: Option<u64>,
    ) -> Option<u64> {
        let is_in_sync = matches!(
            self.role(partition),
            PartitionRole::SoleOwner
                | PartitionRole::Owner
                | PartitionRole::Frozen
                | PartitionRole::Fenced
                | PartitionRole::Replica
        );
        let is_same = self.base_epoch(partition) == base_epoch;
        let next = self.store.next_sequence(partition)?;
        let settled = self.own_watermark(partition).filter(|_| end.is_none());
        let end = end.unwrap_or(next);
        let is_shown = is_in_sync && is_same && end <= next && !self.is_incoming(partition);
        is_shown.then(|| {
            self.apply_deletions(partition);
            self.raise(partition, end);
            if let Some(settled) = settled.filter(|_| self.owns(partition)) {
                self.shown_early.insert(partition, settled);
            }
            end
        })
    }

    /// The first sequence of an owned partition that may be unsettled.
    pub fn unsettled(&self, partition: PartitionId) -> u64 {
        let watermark = self.own_watermark(partition).unwrap_or(1);
        self.commit_watermark(partition).map_or(watermark, |from| watermark.min(from))
    }

    /// The end of the readable ticks, without those that only the snapshot of a stop may read.
    pub fn own_watermark(&self, partition: PartitionId) -> Option<u64> {
        self.shown_early.get(&partition).copied().or_else(|| self.store.watermark(partition))
    }

    /// Whether readers would find ticks that the next owner may lack.
    pub fn shows_unsettled(&self, partition: PartitionId) -> bool {
        self.own_watermark(partition) < self.store.watermark(partition)
    }

    /// The commit watermark of an owned partition, if it has one.
    pub fn commit_watermark(&self, partition: PartitionId) -> Option<u64> {
        self.partitions.get(partition)?.commit_watermark
    }

    pub(super) fn set_commit_watermark(&mut self, partition: PartitionId, from: Option<u64>) {
        self.partitions[partition].commit_watermark = from;
        self.store.keep_empty_series(partition, from);
        self.uncommitted.remove(&partition);
        self.uncommitted.extend(from.map(|_| partition));
    }

    /// Whether the ticks that an owned partition had at the last view survive a crash of this
    /// process: the journal has written them, and no other journal may take its place.
    pub fn keeps_all(&self, partition: PartitionId) -> bool {
        self.is_written(self.installed_block) && !self.is_unreleased(partition)
    }

    /// Whether every later owner will have the readable ticks. If an eligible holder may lack some,
    /// this demands its release, and returns false.
    pub fn make_lasting(&mut self, partition: PartitionId) -> bool {
        let has_unsettled = self
            .commit_watermark(partition)
            .is_some_and(|from| Some(from) < self.store.watermark(partition));
        let is_open = has_unsettled && self.is_unreleased(partition);
        if is_open {
            self.demand_release(partition);
        }
        !is_open
    }

    /// The sequence below which every later owner will have this owner's ticks; zero if unknown.
    pub fn lasting(&self, partition: PartitionId) -> u64 {
        // A draining node may make unsettled ticks readable, for the snapshot of its stop.
        let knows = self.owns(partition) && !self.is_unreleased(partition) && !self.draining;
        if knows { self.unsettled(partition) } else { 0 }
    }

    /// A lane from an owner begins a lap.
    pub fn begin_lap(&mut self, lane: u32, lap: u32) {
        self.laps.begin(lane, lap);
    }

    /// A replica gets the tick with this sequence in a lap of a lane.
    #[inline]
    pub fn note_lap(&mut self, partition: PartitionId, lane: u32, lap: u32, sequence: u64) {
        self.partitions[partition].lap_start.note(lane, lap, sequence);
    }

    /// Notes the commit watermark that the owner of a copy has sent.
    pub fn note_commit_watermark(&mut self, partition: PartitionId, from: u64) {
        if let Some(end) = self.store.next_sequence(partition).filter(|end| from >= *end) {
            self.partitions[partition].lap_start.settle(end);
        }
        self.record_settled(partition, from);
        self.partitions[partition].received_watermark = Some(from);
    }

    /// Fixes the commit watermark of a copy that takes no more ticks until it is bound again: later
    /// laps of its lane do not cover it.
    pub fn save_commit_watermark(&mut self, partition: PartitionId) {
        if let Some(end) = self.store.next_sequence(partition) {
            let commit_watermark = self.watermark_if_promoted(partition, end);
            self.partitions[partition].received_watermark = Some(commit_watermark);
        }
    }

    /// The first sequence that may be unsettled if this copy is promoted. A received watermark is
    /// ignored if more ticks follow it than may wait at a new copy.
    pub(super) fn watermark_if_promoted(&self, partition: PartitionId, end: u64) -> u64 {
        let recent = self.partitions[partition].lap_start.unsettled(&self.laps, end);
        let received = self.partitions[partition].received_watermark;
        let received = received.filter(|from| end.saturating_sub(*from) <= FILL_RECENT_MAX);
        received.map_or(recent, |from| recent.min(from))
    }

    /// Removes the commit watermarks of partitions whose copies all have everything, and returns
    /// these partitions.
    pub fn drop_commit_watermarks(
        &mut self,
        is_fully_replicated: impl Fn(PartitionId) -> bool,
    ) -> BTreeSet<PartitionId> {
        // A promoted copy may have ticks that its own journal still lacks.
        if self.uncommitted.is_empty() || !self.is_written(self.installed_block) {
            return BTreeSet::new();
        }
        let dropped = self.uncommitted.iter().copied().filter(|it| is_fully_replicated(*it));
        let dropped = BTreeSet::from_iter(dropped);
        dropped.iter().for_each(|partition| self.set_commit_watermark(*partition, None));
        dropped
    }

    /// Sets a commit watermark after a replica was lost or has refused ticks: it may lack the
    /// unsettled ones.
    pub fn note_uncommitted(&mut self, partition: PartitionId) {
        let unsettled = self.unsettled(partition);
        self.set_commit_watermark(partition, Some(unsettled));
    }

    /// Lets the store remove empty series again where all repairs are done. A commit watermark may
    /// last much longer.
    pub fn release_empty_series(&mut self, is_confirmed: impl Fn(PartitionId) -> bool) {
        for &partition in self.uncommitted.iter().filter(|it| is_confirmed(**it)) {
            self.store.keep_empty_series(partition, None);
        }
    }
}
