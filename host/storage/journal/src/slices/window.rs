//! The part of a catalog that one checkpoint looks at.
//!
//! A history has millions of slices, and a checkpoint mostly changes the last few of each copy. So
//! it works on a small catalog of those, the *window*, and puts that back once it is committed.
//!
//! A slice may stay outside if [`plan`] would keep it as it is: it is cold, and no merge, deletion,
//! cut, repair or rewriting of a file concerns it. Those outside are the first ones of their copy.

use super::Grain;
use super::catalog::{Catalog, FiledSlice};
use super::plan;
use super::sums::Sums;
use crate::checkpoint::draft::Draft;
use crate::space::Pressure;
use std::collections::{BTreeMap, BTreeSet};
use zepto_core::PartitionId;

/// The slices at the end of each copy among which those of some files are looked for first.
const FIRST_DEPTH: usize = 16;

/// What is outside of a window. By default, nothing is.
#[derive(Default)]
pub(crate) struct Outside {
    /// Only copies with slices outside.
    copies: BTreeMap<PartitionId, Skipped>,
    /// For files in the window: their live ticks outside, if they have any.
    live: BTreeMap<u64, u64>,
    /// The [entries](Catalog::entries) outside.
    pub entries: u64,
}

/// The first slices of a copy.
#[derive(Clone, Copy)]
struct Skipped {
    slices: usize,
    /// The sequence after their last one.
    end: u64,
}

/// Returns the window of a checkpoint on the committed catalog, and what is outside of it.
pub(crate) fn open(draft: &Draft<'_>, pressure: Pressure) -> (Catalog, Outside) {
    let whole = &draft.old.catalog;
    let sums = draft.sums;
    // Without a log, the manifest has all slices.
    let is_logged = draft.has_catalog_log && draft.old.catalog_log.is_some();
    if !is_logged || !draft.lost.is_empty() || !whole.masked.is_empty() {
        return (whole.clone(), Outside::default());
    }
    let untouched = |id: &PartitionId| (*id, untouched(draft, whole, *id));
    let mut skipped = BTreeMap::from_iter(whole.slices.keys().map(untouched));
    let wanted = plan::Wasteful::find(sums.files(whole), draft.shared.grain, pressure);
    include_files(&mut skipped, whole, sums, &wanted.all().collect());

    let mut window = Catalog { masks: whole.masks.clone(), ..whole.unlogged() };
    let mut outside = Outside::default();
    for ((&partition, all), skipped) in whole.slices.iter().zip(skipped.into_values()) {
        // To rewrite deleted ticks may end a mask, and only all slices can tell whether it does.
        let slices = if all[skipped..].iter().any(|it| it.hidden > 0) { 0 } else { skipped };
        if let Some(last) = all[..slices].last() {
            outside.copies.insert(partition, Skipped { slices, end: last.slice.sequences().end });
        }
        window.slices.insert(partition, all[slices..].to_vec());
    }
    for filed in window.slices.values().flatten() {
        let live = outside.live.entry(filed.file);
        let live = live.or_insert_with(|| sums.live_in(whole, filed.file));
        *live = live.wrapping_sub(filed.live());
    }
    window.files.extend(outside.live.keys().filter_map(|number| whole.file(*number)));
    outside.live.retain(|_, live| *live > 0);
    outside.entries = sums.entries(whole) - window.entries();
    (window, outside)
}

/// How many of the first slices of a copy no merge and no change of the copy concerns.
fn untouched(draft: &Draft<'_>, whole: &Catalog, partition: PartitionId) -> usize {
    let Some(cold) = draft.cold.get(&partition) else { return 0 };
    let change = draft.changes.of(partition);
    let has_surplus_masks = plan::has_surplus_masks(whole, draft.sums, partition);
    if cold.has_gained() || !change.masks.is_empty() || has_surplus_masks {
        return 0;
    }
    let end = cold.image.border().min(change.from).min(draft.saved_end(partition));
    let is_below = |it: &FiledSlice| it.slice.sequences().end <= end;
    whole.slices_of(partition)[..draft.sums.of_copy(partition).unmerged].partition_point(is_below)
}

/// Lowers the numbers of `skipped` slices until none of them is in one of some files. These are
/// mostly young, so the search begins at the ends of the copies.
fn include_files(
    skipped: &mut BTreeMap<PartitionId, usize>,
    whole: &Catalog,
    sums: &Sums,
    files: &BTreeSet<u64>,
) {
    let mut missing = files.iter().map(|it| sums.live_in(whole, *it)).fold(0, u64::wrapping_add);
    let longest = whole.slices.values().map(Vec::len).max().unwrap_or(0);
    let mut depth = 0..FIRST_DEPTH;
    while missing > 0 && depth.start < longest {
        for (all, skipped) in whole.slices.values().zip(skipped.values_mut()) {
            let places = all.len().saturating_sub(depth.end)..all.len().saturating_sub(depth.start);
            for place in places.filter(|place| files.contains(&all[*place].file)) {
                missing = missing.wrapping_sub(all[place].live());
                *skipped = place.min(*skipped);
            }
        }
        depth = depth.end..2 * depth.end;
    }
}

impl Outside {
    pub fn is_empty(&self) -> bool {
        self.copies.is_empty()
    }

    /// The number of a copy's slices that are outside.
    pub fn slices_of(&self, partition: PartitionId) -> usize {
        self.copies.get(&partition).map_or(0, |it| it.slices)
    }

    /// The first sequence of a copy that is inside.
    pub fn end_of(&self, partition: PartitionId) -> u64 {
        self.copies.get(&partition).map_or(1, |it| it.end)
    }

    /// The live ticks outside of a file in the window.
    pub fn live_in(&self, file: u64) -> u64 {
        self.live.get(&file).copied().unwrap_or(0)
    }

    /// Puts a window back into the catalog that it was opened on. Returns, for each copy whose
    /// slices have changed, how many of the first ones have not.
    pub fn close(
        &self,
        mut window: Catalog,
        whole: &mut Catalog,
        sums: &mut Sums,
        grain: Grain,
    ) -> BTreeMap<PartitionId, usize> {
        whole.files.extend(window.files_after(whole));
        let mut changed = BTreeMap::new();
        for id in BTreeSet::from_iter(whole.slices.keys().chain(window.slices.keys()).copied()) {
            let before = whole.slices_of(id).len();
            let new = window.slices.remove(&id).unwrap_or_default();
            let unchanged = sums.replace(whole, id, self.slices_of(id), &new, grain);
            if unchanged < before.max(whole.slices_of(id).len()) {
                changed.insert(id, unchanged);
            }
        }
        sums.drop_empty_files(whole);
        let Catalog { files, slices, .. } = core::mem::take(whole);
        *whole = Catalog { files, slices, ..window };
        changed
    }
}
