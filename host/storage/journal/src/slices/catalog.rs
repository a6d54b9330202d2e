//! What a manifest of format 2 says about ticks. The fields never change.

use super::slice::Slice;
use super::window::Outside;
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
    /// The numbers of the files that may have deleted ticks which are not
    /// [counted](FiledSlice::hidden). They are written again soon.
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
    /// How many of its ticks the masks hide. Only a [log](crate::format::catalog_log) stores this,
    /// so without one it is zero.
    #[serde(skip)]
    pub hidden: u64,
}

impl FiledSlice {
    pub fn new(file: u64, slice: Slice) -> Self {
        Self { file, slice, hidden: 0 }
    }

    /// The ticks that are not known to be deleted.
    pub fn live(&self) -> u64 {
        self.slice.bounds.ticks.saturating_sub(self.hidden)
    }

    /// The number of edits that add it to a catalog.
    pub fn entries(&self) -> u64 {
        1 + u64::from(self.hidden > 0)
    }

    /// The share of the slice's bytes that some of its ticks take.
    pub fn bytes_of(&self, ticks: u64) -> u64 {
        part_of(self.slice.bytes(), ticks, self.slice.bounds.ticks)
    }
}

/// The part of `whole` that corresponds to some of `all` ticks.
pub(crate) fn part_of(whole: u64, ticks: u64, all: u64) -> u64 {
    (u128::from(whole) * u128::from(ticks.min(all)) / u128::from(all.max(1))) as u64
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
            for FiledSlice { file, slice, hidden } in all {
                assert!(end <= slice.sequences().start, "slices are in order, without overlap");
                assert!(slice.bounds.ticks > *hidden, "a slice has ticks");
                assert!(slice.offset + slice.bytes() <= sizes[file], "a slice is within its file");
                end = slice.sequences().end;
            }
        }
        // A reader prunes, and later edits name masks by their places.
        let mut pruned = self.clone();
        pruned.prune();
        assert_eq!(pruned.masks, self.masks, "each mask may hide ticks");
    }

    /// The number of edits that make this catalog from an empty one.
    pub fn entries(&self) -> u64 {
        let slices: u64 = self.slices.values().flatten().map(FiledSlice::entries).sum();
        slices + (self.files.len() + self.masks.values().flatten().count()) as u64
    }

    /// Only the fields that a [log](crate::format::catalog_log) does not store.
    pub fn unlogged(&self) -> Self {
        Self {
            masked: self.masked.clone(),
            holes: self.holes.clone(),
            retired: self.retired.clone(),
            ..Self::default()
        }
    }

    pub fn file(&self, number: u64) -> Option<SavedFile> {
        SavedFile::find(&self.files, number)
    }

    /// The files that are newer than all those of another catalog.
    pub fn files_after(&self, old: &Self) -> &[SavedFile] {
        let last = old.files.last().map(|file| file.number);
        &self.files[self.files.partition_point(|file| Some(file.number) <= last)..]
    }

    pub fn slices_of(&self, partition: PartitionId) -> &[FiledSlice] {
        self.slices.get(&partition).map_or(&[], Vec::as_slice)
    }

    pub fn masks_of(&self, partition: PartitionId) -> &[Mask] {
        self.masks.get(&partition).map_or(&[], Vec::as_slice)
    }

    /// For each of `files`, the sum of the values that come with its number.
    pub fn sums_by_file(&self, values: impl Iterator<Item = (u64, u64)>) -> Vec<u64> {
        let numbers = Vec::from_iter(self.files.iter().map(|file| file.number));
        let mut sums = vec![0u64; numbers.len()];
        for (file, value) in values {
            if let Ok(place) = numbers.binary_search(&file) {
                sums[place] = sums[place].saturating_add(value);
            }
        }
        sums
    }

    /// Forgets the files without slices, and the masks that hide nothing any more.
    pub fn prune(&mut self) {
        self.prune_window(&Outside::default());
    }

    /// [Prunes](Self::prune) a window. The masks of a copy with slices outside are for those.
    pub fn prune_window(&mut self, outside: &Outside) {
        let ones = self.slices.values().flatten().map(|it| (it.file, 1));
        let mut slices_by_file = self.sums_by_file(ones).into_iter();
        let Self { files, slices, masks, masked, .. } = self;
        slices.retain(|_, all| !all.is_empty());
        files.retain(|_| slices_by_file.next() > Some(0));
        masked.retain(|file| files.binary_search_by_key(file, |it| it.number).is_ok());
        masks.retain(|partition, masks| {
            let all = slices.get(partition).into_iter().flatten();
            let all = all.filter(|it| it.hidden > 0 || masked.contains(&it.file));
            if outside.slices_of(*partition) == 0 {
                masks.retain(|mask| all.clone().any(|it| mask.touches(&it.slice.bounds)));
            }
            !masks.is_empty()
        });
    }
}
