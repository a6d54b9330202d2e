//! Verifies the owner's cold ticks before a fill. A fill truncates the copy that a returning node
//! has offered. If the owner stores the truncated range only on disk, its own ticks may be damaged
//! unnoticed. So the owner reads the range first, and repairs any holes from the offered copy.

use super::patch::Patcher;
use super::{AGAIN_AFTER, ColdAnswer, ColdRead, Errand, Errands, TRANSFERS_MAX};
use crate::ledger::Ledger;
use core::ops::Range;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::mpsc::TryRecvError;
use zepto_cluster::topology::Placement;
use zepto_core::defect::Defect;
use zepto_core::time::Nanos;
use zepto_core::{Incarnation, NodeId, PartitionId};
use zepto_store::ColdImage;
use zepto_store::cold::Bounds;

/// Ticks of one read.
const READ_TICKS_MAX: u64 = 1 << 17;

/// The checks of a shard.
#[derive(Default)]
pub(super) struct Checks {
    all: BTreeMap<PartitionId, Check>,
    /// The partitions whose checks have not ended.
    unchecked: BTreeSet<PartitionId>,
    reads: BTreeMap<PartitionId, RunningRead>,
}

struct RunningRead {
    /// The exclusive end of the sequences being read.
    end: u64,
    /// Receives the holes that the read finds.
    result: ColdAnswer<Vec<Bounds>>,
}

struct Check {
    /// The sequences that fills will cut off.
    cut: Range<u64>,
    /// The members that these fills go to.
    filled: BTreeSet<(NodeId, Incarnation)>,
    /// Whether `next` has passed holes that no copy could repair. A further member may have them.
    has_passed_holes: bool,
    /// The first sequence in `cut` that is not known to be readable.
    next: u64,
    /// The earliest time for the next read.
    due: Nanos,
}

impl Checks {
    pub fn unchecked(&self) -> &BTreeSet<PartitionId> {
        &self.unchecked
    }

    /// Follows a view, after the ledger has.
    pub fn install(&mut self, placement: &Placement, ledger: &Ledger) {
        let mut before = core::mem::take(&mut self.all);
        self.unchecked.clear();
        if !ledger.store().has_history() || Defect::CutBeforeRead.planted() {
            return;
        }
        for (partition, assignment) in (0..).map(PartitionId).zip(&placement.assignments) {
            let cuts = assignment.filling().filter(|_| ledger.owns(partition)).filter_map(|node| {
                let end = placement.journals.offered(node, partition)?.end;
                let from = placement.catches_up_from(node, partition);
                Some(
                    from.filter(|from| ledger.store().kept_from(partition) <= Some(*from))
                        .unwrap_or(1)..end,
                )
            });
            let Some(cut) = cuts.reduce(|a, b| a.start.min(b.start)..a.end.max(b.end)) else {
                continue;
            };
            let members = assignment.filling().filter_map(|node| placement.member(node));
            let filled = BTreeSet::from_iter(members.map(|it| (it.id, it.incarnation)));
            let known = before.remove(&partition).filter(|it| {
                let has_range = it.cut.start <= cut.start && cut.end <= it.cut.end;
                has_range && (!it.has_passed_holes || filled.is_subset(&it.filled))
            });
            let check = match known {
                Some(known) => Check { filled, ..known },
                None => {
                    self.reads.remove(&partition);
                    Check { next: cut.start, cut, filled, has_passed_holes: false, due: Nanos(0) }
                }
            };
            if check.next < check.cut.end.min(ledger.store().border(partition)) {
                self.unchecked.insert(partition);
            }
            self.all.insert(partition, check);
        }
        self.reads.retain(|partition, _| self.unchecked.contains(partition));
    }

    /// Takes the results of reads, and begins the next ones. Returns how many have ended.
    pub fn advance(
        &mut self,
        ledger: &Ledger,
        patcher: &Patcher,
        now: Nanos,
        errands: &mut Errands,
    ) -> usize {
        let running = self.reads.len();
        self.reads.retain(|partition, RunningRead { end, result }| {
            let Some(check) = self.all.get_mut(partition) else { return false };
            match result.try_recv() {
                Ok(None) | Err(TryRecvError::Empty) => return true,
                Ok(Some(holes))
                    if holes.iter().all(|hole| patcher.is_beyond_repair(*partition, hole)) =>
                {
                    check.next = *end;
                    check.has_passed_holes |= !holes.is_empty();
                }
                _ => check.due = now.after(AGAIN_AFTER),
            }
            if check.next >= check.cut.end {
                self.unchecked.remove(partition);
            }
            false
        });
        let ended = running - self.reads.len();
        for &partition in &self.unchecked {
            if self.reads.len() == TRANSFERS_MAX {
                break;
            }
            if let Some(check) = self.all.get(&partition).filter(|it| it.due <= now)
                && !self.reads.contains_key(&partition)
            {
                let cold = ColdImage(ledger.store().cold(partition));
                let Range { start, end } =
                    cold.first_of(&(check.next..check.cut.end), READ_TICKS_MAX);
                let (read, result) = ColdRead::new(partition, move || {
                    cold.load(ColdImage::ALL_SERIES, start..end, &mut Vec::new())
                });
                self.reads.insert(partition, RunningRead { end, result });
                errands(Errand::Read(read));
            }
        }
        ended
    }
}
