//! Sums over the slices of a catalog.
//!
//! A checkpoint adds and subtracts the slices that it changes, so it need not visit the others.

use super::catalog::{Catalog, FiledSlice, part_of};
use super::{Grain, plan};
use crate::format::manifest::SavedFile;
use std::collections::BTreeMap;
use zepto_core::PartitionId;

/// The sums wrap around, because the numbers of a manifest from the disk may be any.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Sums {
    /// One for each of [`Catalog::files`].
    files: Vec<FileSum>,
    /// One for each copy with slices.
    copies: BTreeMap<PartitionId, CopySum>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct FileSum {
    slices: u64,
    live: u64,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct CopySum {
    /// The ticks that are not known to be deleted.
    pub live: u64,
    /// Their share of the bytes of the files.
    pub bytes: u64,
    /// See [`plan::unmerged`].
    pub unmerged: usize,
    entries: u64,
}

/// Adds or subtracts.
type Change = fn(u64, u64) -> u64;

impl Sums {
    pub fn of(catalog: &Catalog, grain: Grain) -> Self {
        let mut sums = Self::default();
        for (partition, slices) in &catalog.slices {
            sums.change(&catalog.files, *partition, slices, u64::wrapping_add);
            sums.note_unmerged(*partition, slices, 0, grain);
        }
        sums.files.resize(catalog.files.len(), FileSum::default());
        sums
    }

    /// Replaces the slices of a copy from a place on. Returns how many of its first slices are
    /// unchanged. The catalog must list the files of the new slices.
    pub fn replace(
        &mut self,
        catalog: &mut Catalog,
        partition: PartitionId,
        from: usize,
        new: &[FiledSlice],
        grain: Grain,
    ) -> usize {
        let all = catalog.slices.entry(partition).or_default();
        let same = all[from..].iter().zip(new).take_while(|(old, new)| old == new).count();
        let unchanged = from + same;
        self.change(&catalog.files, partition, &all[unchanged..], u64::wrapping_sub);
        self.change(&catalog.files, partition, &new[same..], u64::wrapping_add);
        all.truncate(unchanged);
        all.extend(&new[same..]);
        self.note_unmerged(partition, all, unchanged, grain);
        if all.is_empty() {
            catalog.slices.remove(&partition);
            self.copies.remove(&partition);
        }
        unchanged
    }

    /// Takes the files without slices out of the catalog.
    pub fn drop_empty_files(&mut self, catalog: &mut Catalog) {
        let mut sums = self.files.iter();
        catalog.files.retain(|_| sums.next().is_some_and(|sum| sum.slices > 0));
        self.files.retain(|sum| sum.slices > 0);
    }

    fn change(
        &mut self,
        files: &[SavedFile],
        partition: PartitionId,
        slices: &[FiledSlice],
        change: Change,
    ) {
        self.files.resize(files.len(), FileSum::default());
        let copy = self.copies.entry(partition).or_default();
        for filed in slices {
            copy.live = change(copy.live, filed.live());
            copy.entries = change(copy.entries, filed.entries());
            if let Ok(place) = files.binary_search_by_key(&filed.file, |file| file.number) {
                let SavedFile { bytes, rows, .. } = files[place];
                copy.bytes = change(copy.bytes, part_of(bytes, filed.live(), rows));
                let sum = &mut self.files[place];
                sum.slices = change(sum.slices, 1);
                sum.live = change(sum.live, filed.live());
            }
        }
    }

    /// Finds [`CopySum::unmerged`] again, if so many of the first slices are `unchanged`.
    fn note_unmerged(
        &mut self,
        partition: PartitionId,
        all: &[FiledSlice],
        unchanged: usize,
        grain: Grain,
    ) {
        let copy = self.copies.entry(partition).or_default();
        copy.unmerged = plan::unmerged(all, copy.unmerged.min(unchanged), grain);
    }

    /// The files of the catalog, each with the number of its live ticks.
    pub fn files<'a>(&'a self, catalog: &'a Catalog) -> impl Iterator<Item = (&'a SavedFile, u64)> {
        catalog.files.iter().zip(self.files.iter().map(|sum| sum.live))
    }

    /// The live ticks of one file of the catalog.
    pub fn live_in(&self, catalog: &Catalog, file: u64) -> u64 {
        let place = catalog.files.binary_search_by_key(&file, |file| file.number);
        place.map_or(0, |place| self.files[place].live)
    }

    pub fn copies(&self) -> impl Iterator<Item = (PartitionId, &CopySum)> {
        self.copies.iter().map(|(partition, sum)| (*partition, sum))
    }

    pub fn of_copy(&self, partition: PartitionId) -> CopySum {
        self.copies.get(&partition).copied().unwrap_or_default()
    }

    /// What [`Catalog::entries`] would count.
    pub fn entries(&self, catalog: &Catalog) -> u64 {
        let slices: u64 = self.copies.values().map(|sum| sum.entries).sum();
        slices + (catalog.files.len() + catalog.masks.values().map(Vec::len).sum::<usize>()) as u64
    }
}
