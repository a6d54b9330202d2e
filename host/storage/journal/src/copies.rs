//! What the records say about the copies of a shard, apart from their ticks. The recorder and a
//! replay follow the records in the same way.

use crate::checkpoint::changes::Changes;
use crate::cold::Patch;
use crate::format::record::Record;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use zepto_core::fetch::SeriesKey;
use zepto_core::hash::partition_of;
use zepto_core::kinds::KindSet;
use zepto_core::{Epoch, PartitionId};
use zepto_store::cold::Bounds;
use zepto_store::{Mask, RowFilter};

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
    /// Whether a fill is in progress. The copy may then contain rows beyond its next sequence,
    /// which count only once the fill ends.
    pub is_filling: bool,
}

/// By partition: the ticks that a copy should have, and lacks because their chunks were damaged.
pub(crate) type Holes = BTreeMap<PartitionId, Vec<Bounds>>;

#[derive(Debug, Default)]
pub(crate) struct Copies {
    pub all: BTreeMap<PartitionId, CopyState>,
    /// No list is empty.
    pub holes: Holes,
    /// The cold holes that fills have got from their owners, until the store has them.
    pub inherited: Holes,
    /// The cuts and deletions that the next image passes to the checkpointer.
    pub changes: Changes,
    pub patches: BTreeMap<PartitionId, Vec<Patch>>,
    /// With history: the cluster has 2^bits partitions.
    pub history_bits: Option<u8>,
    /// The series of the next deletion, and its first sequence and kinds.
    selected: BTreeSet<SeriesKey>,
    narrowed: Option<(u64, KindSet)>,
}

impl Copies {
    /// A copy loses its ticks from a sequence on.
    fn cut(&mut self, partition: PartitionId, from: u64) {
        self.changes.note(partition, from);
        self.patches.remove(&partition);
        // A fill inherits the holes of one page, and is cut either behind that page or before it.
        if self
            .inherited
            .get(&partition)
            .is_some_and(|all| all.iter().any(|it| from <= it.sequences.1))
        {
            self.inherited.remove(&partition);
        }
        let mut holes = self.holes.remove(&partition).unwrap_or_default();
        holes.retain(|hole| hole.sequences.0 < from);
        holes.iter_mut().for_each(|hole| hole.sequences.1 = hole.sequences.1.min(from - 1));
        self.add_holes(partition, holes);
    }

    fn hide(&mut self, partition: PartitionId, mask: Mask, from: u64) {
        for patch in self.patches.get_mut(&partition).into_iter().flatten() {
            patch.ticks.retain(|tick| !mask.hides(tick));
        }
        self.changes.note_deleted(partition, vec![mask], from);
    }

    pub fn add_holes(&mut self, partition: PartitionId, holes: Vec<Bounds>) {
        if !holes.is_empty() {
            self.holes.entry(partition).or_default().extend(holes);
        }
    }

    pub fn follow(&mut self, record: Record) {
        match record {
            Record::Open { partition, .. } | Record::Close { partition } => self.cut(partition, 0),
            Record::Fill { partition, from } => self.cut(partition, from),
            Record::Selected { table, symbol } => drop(self.selected.insert((table, symbol))),
            Record::Narrowed { first, kinds, .. } => self.narrowed = Some((first, kinds)),
            Record::Delete { partition, first_ns, last_ns, from, below, whole_table } => {
                let (first, kinds) = self.narrowed.take().unwrap_or((0, KindSet::ALL));
                let rows = RowFilter { times: first_ns..=last_ns, sequences: first..below, kinds };
                let mut series = core::mem::take(&mut self.selected);
                series.retain(|(table, _)| whole_table != Some(*table));
                self.hide(partition, Mask { series, whole_table, rows }, from);
            }
            // Expired cold ticks are still in their files, so a mask must hide them.
            Record::Expired(ticks) if let Some(bits) = self.history_bits => {
                self.hide(partition_of(ticks.table, ticks.symbol, bits), ticks.into(), u64::MAX)
            }
            _ => {}
        }
        let Some(partition) = record.partition() else { return };
        match (record, self.all.get_mut(&partition)) {
            (Record::Open { base_epoch, began, .. }, _) => {
                let settled = 1;
                let deleted = 0;
                let is_filling = false;
                let copy = CopyState { base_epoch, began, settled, deleted, is_filling };
                self.all.insert(partition, copy);
            }
            (Record::Close { .. }, _) => drop(self.all.remove(&partition)),
            (Record::Fill { from, .. }, Some(copy)) => {
                copy.settled = copy.settled.min(from);
                copy.is_filling = true;
            }
            (Record::Filled { .. }, Some(copy)) => copy.is_filling = false,
            (Record::Settled { end, .. }, Some(copy)) => copy.settled = end,
            (Record::Rebase { base_epoch, .. }, Some(copy)) => copy.base_epoch = base_epoch,
            (Record::Deleted { index, .. }, Some(copy)) => copy.deleted = index,
            _ => {}
        }
    }
}

/// Lowers a sequence to the start of the first hole of a copy, if that is earlier.
pub(crate) fn before_holes(holes: &Holes, partition: PartitionId, sequence: u64) -> u64 {
    holes
        .get(&partition)
        .into_iter()
        .flatten()
        .map(|hole| hole.sequences.0)
        .fold(sequence, u64::min)
}

/// All holes in one list.
pub(crate) fn listed(holes: &Holes) -> Vec<(PartitionId, Bounds)> {
    holes.iter().flat_map(|(id, all)| all.iter().map(|hole| (*id, *hole))).collect()
}
