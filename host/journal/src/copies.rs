//! What the records say about the copies of a shard, apart from their ticks. The recorder and a
//! replay follow the records in the same way.

use crate::record::Record;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use zepto_core::{Epoch, PartitionId};

/// The copy of a partition in a journal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CopyState {
    /// The base epoch of the partition.
    pub base_epoch: Epoch,
    /// The epoch at which the partition last began empty.
    pub began: Epoch,
    /// The ticks below this sequence are on all copies.
    pub settled: u64,
    /// The copy has carried out the deletions of the control log up to this index.
    pub deleted: u64,
    /// Whether it has rows beyond its next sequence, which do not count yet.
    pub is_filling: bool,
}

/// By partition: the first sequence at which it has changed other than by new ticks.
pub(crate) type Changes = BTreeMap<PartitionId, u64>;

#[derive(Debug, Default)]
pub(crate) struct Copies {
    pub all: BTreeMap<PartitionId, CopyState>,
    /// Since the last checkpoint.
    pub changes: Changes,
}

pub(crate) fn note_change(changes: &mut Changes, partition: PartitionId, from: u64) {
    changes.entry(partition).and_modify(|first| *first = from.min(*first)).or_insert(from);
}

impl Copies {
    pub fn follow(&mut self, record: Record) {
        let Some(partition) = record.partition() else { return };
        match record {
            Record::Open { .. } | Record::Close { .. } => {
                note_change(&mut self.changes, partition, 0);
            }
            Record::Fill { from, .. } | Record::Delete { from, .. } => {
                note_change(&mut self.changes, partition, from);
            }
            _ => {}
        }
        match (record, self.all.get_mut(&partition)) {
            (Record::Open { base_epoch, began, .. }, _) => {
                let (settled, deleted, is_filling) = (1, 0, false);
                let copy = CopyState { base_epoch, began, settled, deleted, is_filling };
                self.all.insert(partition, copy);
            }
            (Record::Close { .. }, _) => drop(self.all.remove(&partition)),
            (Record::Fill { from, .. }, Some(copy)) => {
                (copy.settled, copy.is_filling) = (copy.settled.min(from), true);
            }
            (Record::Filled { .. }, Some(copy)) => copy.is_filling = false,
            (Record::Settled { end, .. }, Some(copy)) => copy.settled = end,
            (Record::Rebase { base_epoch, .. }, Some(copy)) => copy.base_epoch = base_epoch,
            (Record::Deleted { index, .. }, Some(copy)) => copy.deleted = index,
            _ => {}
        }
    }
}
