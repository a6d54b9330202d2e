//! What a manifest of format 2 says about ticks. The fields never change.

use super::slice::Slice;
use crate::copies::Holes;
use crate::format::manifest::SavedFile;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use zepto_core::PartitionId;
use zepto_store::Mask;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Catalog {
    /// The files that have a slice which counts.
    pub files: Vec<SavedFile>,
    /// These slices, each with the number of its file, in order of their sequences.
    pub slices: BTreeMap<PartitionId, Vec<(u64, Slice)>>,
    /// The deletions whose ticks may still be in them.
    pub masks: BTreeMap<PartitionId, Vec<Mask>>,
    /// The files with such ticks.
    pub masked: BTreeSet<u64>,
    pub holes: Holes,
    /// The files that have left holes. They are set aside, and never removed.
    pub retired: BTreeSet<u64>,
}

impl Catalog {
    pub fn slices_of(&self, partition: PartitionId) -> &[(u64, Slice)] {
        self.slices.get(&partition).map_or(&[], Vec::as_slice)
    }

    pub fn masks_of(&self, partition: PartitionId) -> &[Mask] {
        self.masks.get(&partition).map_or(&[], Vec::as_slice)
    }

    /// Forgets the files without slices, and the masks that hide nothing any more.
    pub fn prune(&mut self) {
        let Self { files, slices, masks, masked, .. } = self;
        slices.retain(|_, all| !all.is_empty());
        let used = BTreeSet::from_iter(slices.values().flatten().map(|(file, _)| *file));
        files.retain(|file| used.contains(&file.number));
        masked.retain(|file| used.contains(file));
        masks.retain(|partition, masks| {
            let all = slices.get(partition).into_iter().flatten();
            let all = all.filter(|(file, _)| masked.contains(file));
            masks.retain(|mask| all.clone().any(|(_, slice)| mask.touches(&slice.bounds)));
            !masks.is_empty()
        });
    }
}
