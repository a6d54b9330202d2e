//! Finds the slices of a copy that are still right, and how many of their ticks are deleted.
//!
//! A deletion adds a mask. With a log for the catalog, the ticks that it hides are counted, and
//! stay in their files as dead bytes. Without one, their files are marked to be written again.

use super::catalog::{Catalog, FiledSlice};
use crate::checkpoint::draft::Draft;
use crate::format::names::{Format, Kind};
use core::cell::LazyCell;
use core::ops::Range;
use zepto_core::PartitionId;
use zepto_core::defect::Defect;
use zepto_store::cold::Bounds;
use zepto_store::{ColdImage, Mask, SeriesImage};

/// A slice that could stay.
pub(super) struct Candidate {
    pub partition: PartitionId,
    pub filed: FiledSlice,
    /// The number of the slice's ticks that neither a deletion nor retention is known to have
    /// dropped. Zero if the slice is not kept.
    pub live: u64,
}

/// Takes the slices of a copy out of the catalog, and appends those that are still right to `all`.
/// Adds the new deletions of the copy to the catalog.
pub(super) fn take(
    draft: &Draft<'_>,
    partition: PartitionId,
    series: &[SeriesImage],
    catalog: &mut Catalog,
    all: &mut Vec<Candidate>,
) {
    let Some(slices) = catalog.slices.remove(&partition) else { return };
    let change = draft.changes.of(partition);
    // Beyond its end, a copy that was being filled had only some series.
    let end = draft.saved_end(partition).min(change.from);
    let kept_from = draft.copies[&partition].retained.as_ref().map_or(0, |it| it.kept_from);
    let cold = draft.cold.get(&partition);
    let border = cold.map_or(0, |cold| cold.image.border());
    let evicted = cold.and_then(|cold| Some((cold, &cold.image.0.as_ref()?.saved)));
    let begins_history = cold.is_some() && draft.old.history.is_none();
    let rows = LazyCell::new(|| Vec::from_iter(series.iter().map(SeriesImage::rows)));
    let in_memory = |range: Range<u64>| rows.iter().map(|rows| rows.count(&range)).sum::<u64>();
    let masks = catalog.masks.entry(partition).or_default();
    for mut filed in slices {
        let FiledSlice { file, slice, .. } = filed;
        let Bounds { ticks, .. } = slice.bounds;
        let sequences = slice.sequences();
        let mut live = filed.live();
        // Each expiry repeats the one before, and must not count all earlier days again.
        let mut touching = change.masks.iter().filter(|mask| {
            mask.touches(&slice.bounds) && !masks.iter().any(|it| it.includes(mask, &slice.bounds))
        });
        let mut has_new_deletions;
        let mut is_counted = draft.has_catalog_log;
        let mut stays = true;
        match evicted.filter(|_| sequences.start < border) {
            Some((cold, saved)) => {
                has_new_deletions = touching.any(|mask| saved.is_touched(sequences.start, mask));
                stays = cold.gained(&sequences).is_empty()
                    && !saved.masks.iter().any(|mask| mask.covers(&slice.bounds));
                if has_new_deletions && is_counted && stays {
                    match cold.image.digest(sequences.clone()) {
                        Ok((cold, _)) if sequences.end <= border => live = cold,
                        Ok((cold, _)) => live = cold + in_memory(border..sequences.end),
                        // Writing the file again reads the same chunks, and deals with the error.
                        Err(_) => is_counted = false,
                    }
                }
            }
            None => {
                has_new_deletions = touching.next().is_some();
                let may_be_expired = sequences.start < kept_from;
                if has_new_deletions || may_be_expired || catalog.masked.contains(&file) {
                    live = in_memory(sequences.clone());
                }
                has_new_deletions &= live < ticks;
                // Readers of cold ticks would see what retention has dropped.
                stays &= !(begins_history && may_be_expired && live < ticks);
            }
        }
        if has_new_deletions && is_counted {
            filed.hidden = ticks.saturating_sub(live);
        } else if has_new_deletions {
            catalog.masked.insert(file);
        }
        let is_cut =
            sequences.end > end && !(Defect::CutSliceKept.planted() && sequences.start < end);
        if stays && live > 0 && !is_cut && !draft.lost.contains(&Kind::Rows(file, Format::Two)) {
            all.push(Candidate { partition, filed, live });
        }
    }
    add_masks(masks, &change.masks, end);
}

/// Adds new masks to those of a copy whose slices stay below `end`.
fn add_masks(masks: &mut Vec<Mask>, new: &[Mask], end: u64) {
    let slices = Bounds {
        ticks: end,
        digest: 0,
        series: ColdImage::ALL_SERIES,
        sequences: (0, end.saturating_sub(1)),
        times: (0, u64::MAX),
    };
    masks.retain(|old| !new.iter().any(|new| new.includes(old, &slices)));
    masks.extend(new.iter().cloned().map(|mut mask| {
        mask.series.retain(|(table, _)| mask.whole_table != Some(*table));
        mask
    }));
    // After a cut, new ticks reuse the sequences from `end` on. No mask may hide them.
    masks.iter_mut().for_each(|mask| mask.rows.sequences.end = mask.rows.sequences.end.min(end));
}
