//! Whether a node with a full disk lets producers wait, or refuses their ticks for good.
//!
//! Ticks wait while room is being made: the node deletes ticks or reclaims dead bytes, or other
//! members take its copies. Waiting for nothing would hide a full cluster from its producers.

use crate::topology::{Assignment, Balancing, Member, Placement};
use core::time::Duration;
use zepto_abi::{NodeId, PartitionId};
use zepto_core::disk_use::DiskUse;
use zepto_core::time::Nanos;

/// Longest wait without progress. Reports, a plan and the first move take a few seconds.
const STANDSTILL_MAX: Duration = Duration::from_secs(10);
/// Time for a checkpoint to find out how much room a deletion frees.
const COUNTED_WITHIN: Duration = Duration::from_secs(5);

/// What a node knows when it decides.
#[derive(Clone, Copy, Debug)]
pub struct Situation<'a> {
    /// The newest placement.
    pub placement: &'a Placement,
    /// Whether an operator has paused the moves.
    pub balancing: Balancing,
    /// The node.
    pub me: NodeId,
    /// Its disk.
    pub disk: DiskUse,
    /// Whether the disk takes no ticks now.
    pub is_full: bool,
}

/// The controller of one incarnation of a node.
#[derive(Debug, Default)]
pub struct Patience {
    /// When the disk last had room, or got closer to that.
    progress_at: Option<Nanos>,
    /// The bytes of the checkpoints at the last step.
    bytes: u64,
    /// The index of the last deletion at the last step, and when a step first saw it.
    deletion: Option<u64>,
    deleted_at: Option<Nanos>,
}

impl Patience {
    /// Whether ticks wait if they find the disk full before the next step.
    pub fn step(&mut self, now: Nanos, situation: &Situation<'_>) -> bool {
        let Situation { disk, is_full, .. } = *situation;
        let before = core::mem::replace(&mut self.bytes, disk.live + disk.dead);
        let is_giving = situation.is_giving();
        if !is_full || self.bytes < before || is_giving {
            self.progress_at = Some(now);
        }
        let deletion = situation.placement.deletions.last();
        if self.deletion.replace(deletion).is_some_and(|before| before != deletion) {
            self.deleted_at = Some(now);
        }
        if self.deleted_at.is_some_and(|at| now.since(at) < COUNTED_WITHIN) {
            return true;
        }
        let can_reclaim = disk.dead > 0 && !disk.is_full();
        // Owners may not know yet that the node has given its last copy away.
        let has_given_all = situation.held().next().is_none();
        (can_reclaim || is_giving || has_given_all || situation.has_taker())
            && now.since(*self.progress_at.get_or_insert(now)) < STANDSTILL_MAX
    }
}

impl Situation<'_> {
    fn held(&self) -> impl Iterator<Item = (PartitionId, &Assignment)> {
        let all = (0..).map(PartitionId).zip(&self.placement.assignments);
        all.filter(|(_, it)| it.holds(self.me) || it.is_filling(self.me))
    }

    /// Whether another member could take one of the node's copies, at once or when it has started.
    fn has_taker(&self) -> bool {
        let may_take =
            |it: &&Member| self.placement.takes_copies(it) || !it.takes_part() && it.weight > 0;
        let mut takers = self.placement.members.iter().filter(may_take);
        self.balancing == Balancing::Running
            && takers.any(|it| it.id != self.me && self.held().any(|(_, a)| !a.holds(it.id)))
    }

    /// Whether a partition of the node is getting a copy that may replace the node's.
    fn is_giving(&self) -> bool {
        let copies = usize::from(self.placement.copies);
        self.held().any(|(partition, it)| {
            it.count() > copies
                && !it.filling().eq([self.me])
                && it.filling().all(|to| !self.placement.waits_for_disk(partition, to))
        })
    }
}
