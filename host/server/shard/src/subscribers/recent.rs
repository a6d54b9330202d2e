//! The newest ticks of the partitions that have live subscribers, until they are settled.
//!
//! This queue only saves time. It may lose any tick, for a subscriber that misses one gets it from
//! the store.

use crate::run::{Run, Target};
use std::collections::VecDeque;
use zepto_core::PartitionId;
use zepto_core::limits::LANE_SLOTS;
use zepto_core::slot::Slot;

/// Most ticks in the queue: all that a producer can have unsettled.
const TICKS_MAX: usize = LANE_SLOTS;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Watch {
    Nobody,
    Watched,
    /// Watched, and among the changed partitions.
    Changed,
}

#[derive(Default)]
pub(crate) struct Recent {
    /// By partition; empty without subscribers.
    watches: Vec<Watch>,
    /// In the order of arrival. The first word of a slot is its sequence.
    pub ticks: VecDeque<(PartitionId, Slot)>,
    /// Partitions that may have settled ticks that are not first in the queue.
    changed: Vec<PartitionId>,
}

impl Recent {
    /// Sets whether a partition has live subscribers.
    pub fn watch(&mut self, partition: PartitionId, is_watched: bool) {
        let place = partition.0 as usize;
        self.watches.resize(self.watches.len().max(place + 1), Watch::Nobody);
        if is_watched == (self.watches[place] == Watch::Nobody) {
            self.watches[place] = if is_watched { Watch::Watched } else { Watch::Nobody };
        }
    }

    /// Notes ticks that were appended.
    pub fn push(&mut self, run: &Run<'_>) {
        if self.watches.is_empty() {
            return;
        }
        for (slot, &Target { partition, sequence, .. }) in run.slots.iter().zip(&*run.places) {
            if self.watches.get(partition.0 as usize).is_some_and(|watch| *watch != Watch::Nobody) {
                self.push_watched(partition, sequence, *slot);
            }
        }
    }

    #[inline(never)]
    fn push_watched(&mut self, partition: PartitionId, sequence: u64, mut slot: Slot) {
        if self.ticks.len() == TICKS_MAX {
            return self.note_change(partition);
        }
        slot[0] = sequence;
        self.ticks.push_back((partition, slot));
    }

    /// Notes that the watermark of a partition has risen, or is about to.
    #[inline]
    pub fn note_change(&mut self, partition: PartitionId) {
        if let Some(watch @ Watch::Watched) = self.watches.get_mut(partition.0 as usize) {
            *watch = Watch::Changed;
            self.changed.push(partition);
        }
    }

    /// A partition that has changed since it was last returned.
    pub fn next_changed(&mut self) -> Option<PartitionId> {
        let partition = self.changed.pop()?;
        if let watch @ Watch::Changed = &mut self.watches[partition.0 as usize] {
            *watch = Watch::Watched;
        }
        Some(partition)
    }
}
