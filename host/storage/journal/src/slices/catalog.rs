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
    /// The files that have at least one of `slices`.
    pub files: Vec<SavedFile>,
    /// The slices of each copy, in order of their sequences.
    pub slices: BTreeMap<PartitionId, Vec<FiledSlice>>,
    /// The deletions whose ticks may still be in the slices.
    pub masks: BTreeMap<PartitionId, Vec<Mask>>,
    /// The numbers of the files that may have deleted ticks.
    pub masked: BTreeSet<u64>,
    pub holes: Holes,
    /// The numbers of the damaged files that have caused holes. These files are set aside, and
    /// never removed.
    pub retired: BTreeSet<u64>,
}

/// A slice, and the number of the file that has it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FiledSlice {
    pub file: u64,
    pub slice: Slice,
}

impl Catalog {
    /// Asserts that files, slices and masks fit together, as they do after each checkpoint.
    pub fn check(&self) {
        assert!(self.files.is_sorted_by(|a, b| a.number < b.number), "each file is listed once");
        let sizes = BTreeMap::from_iter(self.files.iter().map(|file| (file.number, file.bytes)));
        let used = BTreeSet::from_iter(self.slices.values().flatten().map(|it| it.file));
        assert!(sizes.keys().eq(&used), "exactly the files with slices are listed");
        assert!(self.masked.is_subset(&used), "a masked file has slices");
        for all in self.slices.values() {
            assert!(!all.is_empty(), "a listed copy has slices");
            let mut end = 0;
            for FiledSlice { file, slice } in all {
                assert!(end <= slice.sequences().start, "slices are in order, without overlap");
                assert!(slice.bounds.ticks > 0, "a slice has ticks");
                assert!(slice.offset + slice.bytes() <= sizes[file], "a slice is within its file");
                end = slice.sequences().end;
            }
        }
        for partition in self.masks.keys() {
            assert!(self.slices.contains_key(partition), "masks do not outlive their slices");
        }
    }

    pub fn slices_of(&self, partition: PartitionId) -> &[FiledSlice] {
        self.slices.get(&partition).map_or(&[], Vec::as_slice)
    }

    pub fn masks_of(&self, partition: PartitionId) -> &[Mask] {
        self.masks.get(&partition).map_or(&[], Vec::as_slice)
    }

    /// Forgets the files without slices, and the masks that hide nothing any more.
    pub fn prune(&mut self) {
        let Self { files, slices, masks, masked, .. } = self;
        slices.retain(|_, all| !all.is_empty());
        let used = BTreeSet::from_iter(slices.values().flatten().map(|it| it.file));
        files.retain(|file| used.contains(&file.number));
        masked.retain(|file| used.contains(file));
        masks.retain(|partition, masks| {
            let all = slices.get(partition).into_iter().flatten();
            let all = all.filter(|it| masked.contains(&it.file));
            masks.retain(|mask| all.clone().any(|it| mask.touches(&it.slice.bounds)));
            !masks.is_empty()
        });
    }
}
