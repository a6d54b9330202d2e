//! What a shard knows about each partition, apart from its ticks.

use crate::ledger::role::PartitionRole;
use crate::replicate::incoming::{IncomingCopy, LapStart};
use crate::terms::LaneOrigin;
use core::ops::{Index, IndexMut};
use std::collections::BTreeMap;
use zepto_cluster::recovery::fate::Aside;
use zepto_core::limits::FILL_WAITING_MAX;
use zepto_core::slot::Slot;
use zepto_core::{Epoch, PartitionId, ProducerId};

/// One partition. A tick needs only the fields up to `lap_start`, which share a cache line.
#[derive(Debug, Default)]
#[repr(C, align(64))]
pub(super) struct Partition {
    pub role: PartitionRole,
    pub gate: Gate,
    pub epoch: Epoch,
    copy: CopyState,
    pub lap_start: LapStart,
    pub base_epoch: Epoch,
    /// The epoch at which the partition last began empty.
    pub began: Epoch,
    /// The index of the log up to which the copy has carried out the deletions.
    pub deleted: u64,
    /// Of an owner that was promoted or lost copies: ticks from here on may be unsettled, though
    /// the store's watermark is higher. It ends once all copies have everything.
    pub commit_watermark: Option<u64>,
    /// Of a replica: the commit watermark that its owner has sent.
    pub received_watermark: Option<u64>,
    /// Of a replica: the owner whose ticks it has, and the last lane that bound it.
    pub origin: Option<LaneOrigin>,
    /// Of a kept copy: the ticks that must be set aside in a file before the copy is dropped.
    pub aside: Option<Aside>,
    /// Of a new copy that fetches: its next fill may go on at this sequence. Zero for any other.
    pub fetched: u64,
    /// The producers that pass [`Gate::Restoring`].
    pub senders: Vec<ProducerId>,
}

const _: () = assert!(core::mem::offset_of!(Partition, base_epoch) <= 64);

/// Whose ticks an owner takes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Gate {
    /// The ticks of all producers.
    #[default]
    Open,
    /// Only the ticks of the producers that restore the partition from snapshots.
    Restoring,
    /// No ticks: the copy in another node's journal may still replace the local copy.
    Unreleased,
    /// Unreleased, and a tick or a reader waits, so the shard proposes the release.
    Demanded,
}

/// Whether the local copy is ready for its role.
#[derive(Debug, Default)]
enum CopyState {
    /// The copy is complete, or this shard stores no copy.
    #[default]
    Current,
    /// It has come from the journal or from an interrupted fill, and has no role yet.
    Kept,
    /// It was kept, and gets the ticks that it lacks.
    CatchingUp(Box<IncomingCopy>),
    /// It is being filled or repaired.
    Incoming(Box<IncomingCopy>),
}

impl Partition {
    pub fn is_unreleased(&self) -> bool {
        matches!(self.gate, Gate::Unreleased | Gate::Demanded)
    }

    pub fn is_current(&self) -> bool {
        matches!(self.copy, CopyState::Current)
    }

    /// Whether a new view needs no work for the partition unless it changes its assignment.
    pub fn is_steady(&self) -> bool {
        use PartitionRole::{Outside, Owner, Replica, SoleOwner};
        matches!(self.role, Outside | SoleOwner | Owner | Replica) && self.is_current()
    }

    pub fn is_incoming(&self) -> bool {
        matches!(self.copy, CopyState::CatchingUp(_) | CopyState::Incoming(_))
    }

    pub fn is_kept(&self) -> bool {
        matches!(self.copy, CopyState::Kept | CopyState::CatchingUp(_))
    }
}

/// All partitions of the cluster; none before the first view. Use [`Self::get`] for a partition id
/// from a peer, which may be out of range.
#[derive(Debug, Default)]
pub(super) struct Partitions {
    all: Vec<Partition>,
    /// By lane: the number of ticks that wait for the ends of fills.
    waiting: BTreeMap<u32, usize>,
}

impl Partitions {
    pub fn new(count: usize) -> Self {
        Self { all: (0..count).map(|_| Partition::default()).collect(), waiting: BTreeMap::new() }
    }

    pub fn count(&self) -> usize {
        self.all.len()
    }

    pub fn ids(&self) -> impl Iterator<Item = PartitionId> + use<> {
        (0..self.all.len() as u32).map(PartitionId)
    }

    #[inline]
    pub fn get(&self, id: PartitionId) -> Option<&Partition> {
        self.all.get(id.0 as usize)
    }

    #[inline]
    pub fn fill(&self, id: PartitionId) -> Option<&IncomingCopy> {
        match &self.get(id)?.copy {
            CopyState::CatchingUp(fill) | CopyState::Incoming(fill) => Some(fill),
            CopyState::Current | CopyState::Kept => None,
        }
    }

    pub fn fill_mut(&mut self, id: PartitionId) -> Option<&mut IncomingCopy> {
        match &mut self.all.get_mut(id.0 as usize)?.copy {
            CopyState::CatchingUp(fill) | CopyState::Incoming(fill) => Some(fill),
            CopyState::Current | CopyState::Kept => None,
        }
    }

    pub fn begin_fill(&mut self, id: PartitionId, fill: IncomingCopy) {
        self.end_fill(id);
        let state = if self[id].is_kept() { CopyState::CatchingUp } else { CopyState::Incoming };
        self[id].copy = state(Box::new(fill));
    }

    /// Ends the fill of a copy, and returns it. A copy that was catching up is kept again.
    pub fn end_fill(&mut self, id: PartitionId) -> Option<IncomingCopy> {
        self.set_kept(id, self[id].is_kept())
    }

    /// Makes a copy kept or current. That ends its fill, which is returned.
    pub fn set_kept(&mut self, id: PartitionId, is_kept: bool) -> Option<IncomingCopy> {
        let next = if is_kept { CopyState::Kept } else { CopyState::Current };
        match core::mem::replace(&mut self[id].copy, next) {
            CopyState::CatchingUp(fill) | CopyState::Incoming(fill) => {
                self.waiting.entry(fill.lane).and_modify(|waiting| *waiting -= fill.waiting.len());
                Some(*fill)
            }
            CopyState::Current | CopyState::Kept => None,
        }
    }

    /// Lets a row wait for the end of a fill; false if too many rows of its lane wait already.
    pub fn hold(&mut self, id: PartitionId, row: Slot) -> bool {
        let Some(lane) = self.fill(id).map(|fill| fill.lane) else { return false };
        let waiting = self.waiting.entry(lane).or_default();
        if *waiting >= FILL_WAITING_MAX {
            return false;
        }
        *waiting += 1;
        self.fill_mut(id).map(|fill| fill.waiting.push(row)).is_some()
    }

    /// Raises the sequence from which the rows of a fill wait, and drops the earlier ones.
    pub fn raise_frontier(&mut self, id: PartitionId, frontier: u64) {
        let Some(fill) = self.fill_mut(id) else { return };
        let lane = fill.lane;
        let before = fill.waiting.len();
        fill.unsettled = frontier;
        fill.waiting.retain(|row| row[0] >= frontier);
        fill.expired.retain(|_, below| *below > frontier);
        let dropped = before - fill.waiting.len();
        self.waiting.entry(lane).and_modify(|waiting| *waiting -= dropped);
    }

    /// Whether the count of waiting ticks is right.
    pub fn counts_waiting(&self) -> bool {
        let rows = self.ids().filter_map(|id| self.fill(id)).map(|fill| fill.waiting.len());
        rows.sum::<usize>() == self.waiting.values().sum::<usize>()
    }
}

impl Index<PartitionId> for Partitions {
    type Output = Partition;

    #[inline]
    fn index(&self, id: PartitionId) -> &Partition {
        &self.all[id.0 as usize]
    }
}

impl IndexMut<PartitionId> for Partitions {
    #[inline]
    fn index_mut(&mut self, id: PartitionId) -> &mut Partition {
        &mut self.all[id.0 as usize]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn waiting_ticks_of_lane_are_limited() {
        let mut partitions = Partitions::new(1);
        let p = PartitionId(0);
        partitions.begin_fill(p, IncomingCopy::new(1, 1, 0, 1));
        for _ in 0..FILL_WAITING_MAX {
            assert!(partitions.hold(p, [0; 8]));
        }
        assert!(!partitions.hold(p, [0; 8]));
        partitions.end_fill(p);
        assert!(!partitions.hold(p, [0; 8]), "no copy is being filled");
    }
}
