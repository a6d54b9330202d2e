//! How copies have changed since a checkpoint, other than by new ticks.

use std::collections::BTreeMap;

use zepto_core::PartitionId;
use zepto_store::Mask;

/// The changes of one copy.
#[derive(Debug)]
pub(crate) struct Change {
    /// From this sequence on, the copy may have other ticks than the files.
    pub from: u64,
    pub masks: Vec<Mask>,
    /// The masks hide no tick below this sequence.
    pub masked_from: u64,
}

const UNCHANGED: Change = Change { from: u64::MAX, masks: Vec::new(), masked_from: u64::MAX };

#[derive(Debug, Default)]
pub(crate) struct Changes {
    all: BTreeMap<PartitionId, Change>,
    /// Whether a copy was closed, or has begun again.
    pub has_closed: bool,
}

impl Changes {
    pub fn of(&self, partition: PartitionId) -> &Change {
        self.all.get(&partition).unwrap_or(const { &UNCHANGED })
    }

    /// See [`Change::from`].
    pub fn note(&mut self, partition: PartitionId, from: u64) {
        self.add(partition, Change { from, ..UNCHANGED });
    }

    /// See [`Change::masked_from`].
    pub fn note_deleted(&mut self, partition: PartitionId, masks: Vec<Mask>, masked_from: u64) {
        self.add(partition, Change { from: u64::MAX, masks, masked_from });
    }

    fn add(&mut self, partition: PartitionId, new: Change) {
        let known = self.all.entry(partition).or_insert(UNCHANGED);
        self.has_closed |= new.from == 0;
        known.from = known.from.min(new.from);
        known.masked_from = known.masked_from.min(new.masked_from);
        known.masks.extend(new.masks);
    }

    pub fn extend(&mut self, later: Self) {
        later.all.into_iter().for_each(|(partition, change)| self.add(partition, change));
    }

    /// Whether saved ticks may have become dead.
    pub fn frees_room(&self) -> bool {
        self.has_closed || self.has_deletions()
    }

    pub fn has_deletions(&self) -> bool {
        self.all.values().any(|change| !change.masks.is_empty())
    }
}
