//! Deletions: which ticks every copy has to drop.
//!
//! A deletion names ticks below a sequence of each partition. So it has the same result whether a
//! copy applies it at once, late, after a fill or twice, and it spares ticks that are loaded later.

use super::Assignment;
use super::{Event, Placement, Refused};
use core::ops::Range;
use serde::{Deserialize, Serialize};
use std::collections::VecDeque;
use std::sync::Arc;
use zepto_abi::{Epoch, PartitionId, Tick};
use zepto_core::limits::{DELETED_SYMBOLS_MAX, DELETION_WORDS_MAX, DELETIONS_KEPT_MAX, TABLES_MAX};
pub use zepto_core::selector::Selector;

const RETURNING: &str = "ticks are returning from snapshots; wait until they are back";

/// An entry of the log that deletes ticks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Deletion {
    /// Which ticks.
    pub selector: Selector,
    /// The partitions that may have such ticks, in order, each with the first sequence that stays.
    pub cut: Vec<(PartitionId, u64)>,
    /// The index of the log before the owners told these sequences.
    pub seen: u64,
    /// The ticks that the owners have counted, or [`UNCOUNTED`].
    pub ticks: u64,
}

/// In place of a number of ticks that damage has kept from being counted.
pub const UNCOUNTED: u64 = u64::MAX;

/// The number of deleted ticks in words.
pub fn in_words(ticks: u64) -> String {
    match ticks {
        UNCOUNTED => "an unknown number of ticks".into(),
        _ => zepto_core::text::counted(ticks, "tick"),
    }
}

impl Deletion {
    /// The sequences of the deleted ticks in a partition; `None` if it loses none.
    pub fn sequences(&self, partition: PartitionId) -> Option<Range<u64>> {
        let place = self.cut.binary_search_by_key(&partition, |(partition, _)| *partition);
        let below = self.cut[place.ok()?].1;
        let single = self.selector.single.map(|tick| tick.sequence);
        Some(single.map_or(0..below, |only| only..below.min(only.saturating_add(1))))
    }

    /// Whether a stored tick of a partition is deleted.
    pub fn has(&self, partition: PartitionId, tick: &Tick) -> bool {
        self.selector.covers(tick)
            && self.sequences(partition).is_some_and(|deleted| deleted.contains(&tick.sequence))
    }

    /// Whether this deletion deletes all ticks of an earlier one, since which no sequence was used
    /// again.
    fn replaces(&self, (index, earlier): &(u64, Self), assignments: &[Assignment]) -> bool {
        let Selector { table, last_ns, .. } = self.selector;
        let up_to = |last_ns| Selector::new(table, None, 0..=last_ns);
        self.selector == up_to(last_ns)
            && earlier.selector == up_to(earlier.selector.last_ns.min(last_ns))
            && earlier.cut.iter().all(|&(partition, end)| {
                self.sequences(partition).is_some_and(|it| it.end >= end)
                    && assignments[partition.0 as usize].base_epoch.0 <= *index
            })
    }

    fn words(&self) -> usize {
        self.cut.len() + self.selector.named().len()
    }

    fn is_valid(&self, placement: &Placement) -> bool {
        let symbols = self.selector.named();
        self.selector.table < TABLES_MAX
            && symbols.len() <= DELETED_SYMBOLS_MAX
            && symbols.is_sorted()
            && self.cut.is_sorted_by(|a, b| a.0 < b.0)
            && self.cut.iter().all(|(partition, _)| placement.assignment(*partition).is_some())
    }
}

/// The last deletions.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Deletions {
    /// Each with the index of its entry, the oldest first.
    list: VecDeque<(u64, Deletion)>,
    /// Index of the last deletion that is no longer here, or zero. Copies and snapshots from before
    /// it have ticks that nothing would delete any more.
    pub forgotten: u64,
}

impl Deletions {
    /// The deletions after an index of the log, in order.
    pub fn after(&self, index: u64) -> impl Iterator<Item = &(u64, Deletion)> {
        self.list.range(self.list.partition_point(|(at, _)| *at <= index)..)
    }

    /// Whether none of the deletions after an index is forgotten.
    pub fn has_all_after(&self, index: u64) -> bool {
        index >= self.forgotten
    }

    /// Index of the last deletion, or zero.
    pub fn last(&self) -> u64 {
        self.list.back().map_or(0, |(index, _)| *index)
    }

    /// Checks the rules that a snapshot of the log may break.
    ///
    /// # Errors
    /// The broken rule.
    pub fn check(&self, placement: &Placement) -> Result<(), &'static str> {
        let is_valid = self.list.iter().is_sorted_by_key(|(index, _)| *index)
            && self.list.iter().all(|(_, deletion)| deletion.is_valid(placement));
        if is_valid { Ok(()) } else { Err("an invalid deletion") }
    }
}

impl Placement {
    /// Why no ticks of a partition can be deleted now. A copy that may come back, or a snapshot
    /// that is being sent, could have other ticks below the cut.
    pub fn hinders_deletion(&self, partition: PartitionId) -> Option<String> {
        let owner = self.member(self.assignment(partition)?.owner()?)?;
        if self.auto_restores.awaits(partition).is_some() {
            Some(RETURNING.into())
        } else if !owner.takes_part() {
            Some(format!("partition {partition} is offline; start node {}", owner.name))
        } else if self.is_unreleased(partition) {
            Some(format!("partition {partition} is short of copies; start the missing nodes"))
        } else {
            None
        }
    }

    pub(super) fn delete(
        &mut self,
        epoch: Epoch,
        deletion: &Deletion,
    ) -> Result<Vec<Event>, Refused> {
        if !deletion.is_valid(self) {
            return Err(Refused::Invalid("the deletion does not fit the cluster".into()));
        }
        for &(partition, _) in &deletion.cut {
            let assignment = self.assignments[partition.0 as usize];
            if assignment.base_epoch.0 > deletion.seen || self.hinders_deletion(partition).is_some()
            {
                return Err(Refused::Changed { partition, epoch: assignment.epoch });
            }
        }
        if self.auto_restores.is_running() {
            // A restore numbers its ticks without the deleted ones, so a deletion would shift the
            // numbers.
            return Err(Refused::Invalid(RETURNING.into()));
        }
        let deletions = Arc::make_mut(&mut self.deletions);
        if self.journals.has_history {
            // Otherwise daily sweeps would make the log forget all other deletions.
            deletions.list.retain(|earlier| !deletion.replaces(earlier, &self.assignments));
        }
        deletions.list.push_back((epoch.0, deletion.clone()));
        let mut words: usize = deletions.list.iter().map(|(_, one)| one.words()).sum();
        while deletions.list.len() > DELETIONS_KEPT_MAX || words > DELETION_WORDS_MAX {
            let Some((index, oldest)) = deletions.list.pop_front() else { break };
            deletions.forgotten = index;
            words -= oldest.words();
        }
        Ok(vec![Event::Deleted(deletion.ticks)])
    }
}
