//! Finds the slices of a copy that are still right, and how many of their ticks are deleted.
//!
//! A deletion adds a mask. With a log for the catalog, the ticks that it hides are counted, and
//! stay in their files as dead bytes. Without one, their files are marked to be written again.

use super::catalog::{Catalog, FiledSlice};
use crate::checkpoint::draft::Draft;
use crate::cold::ColdCopy;
use crate::format::names::Kind;
use core::cell::OnceCell;
use core::ops::Range;
use zepto_core::PartitionId;
use zepto_core::defect::Defect;
use zepto_store::cold::{Bounds, Cold};
use zepto_store::{ColdImage, Mask, SeriesImage, SeriesRows};

/// A slice that could stay.
pub(super) struct Candidate {
    pub partition: PartitionId,
    pub filed: FiledSlice,
    /// The number of the slice's ticks that neither a deletion nor retention is known to have
    /// dropped. Zero if the slice is not kept.
    pub live: u64,
}

/// What has become of the ticks of a slice.
enum Fate {
    /// So many are left, and no new deletion hides any.
    Kept(u64),
    /// New deletions have left so many.
    Reduced(u64),
    /// New deletions hide some, and counting them has failed.
    Uncounted,
    /// The slice must not stay.
    Gone,
}

/// The copy whose slices are judged.
struct Subject<'a> {
    draft: &'a Draft<'a>,
    partition: PartitionId,
    series: &'a [SeriesImage],
    rows: OnceCell<Vec<SeriesRows>>,
}

impl Subject<'_> {
    fn in_memory(&self, sequences: &Range<u64>) -> u64 {
        let all = self.rows.get_or_init(|| self.series.iter().map(SeriesImage::rows).collect());
        all.iter().map(|rows| rows.count(sequences)).sum()
    }

    /// The fate of a slice with evicted ticks. `new` are the new masks that touch its bounds.
    fn fate_of_cold(&self, filed: &FiledSlice, new: &[&Mask], cold: &ColdCopy) -> Fate {
        let sequences = filed.slice.sequences();
        let Some(Cold { saved, border, .. }) = cold.image.0.as_deref() else { return Fate::Gone };
        if !cold.gained(&sequences).is_empty()
            || saved.masks.iter().any(|mask| mask.covers(&filed.slice.bounds))
        {
            return Fate::Gone;
        }
        if !new.iter().any(|mask| saved.is_touched(sequences.start, mask)) {
            return Fate::Kept(filed.live());
        }
        match cold.image.digest(sequences.clone()) {
            Ok((cold, _)) if sequences.end <= *border => Fate::Reduced(cold),
            Ok((cold, _)) => Fate::Reduced(cold + self.in_memory(&(*border..sequences.end))),
            // Writing the file again reads the same chunks, and deals with the error.
            Err(_) => Fate::Uncounted,
        }
    }

    /// The fate of a slice whose ticks are all in memory.
    fn fate_of_hot(&self, filed: &FiledSlice, new: &[&Mask], is_masked: bool) -> Fate {
        let Self { draft, partition, .. } = *self;
        let sequences = filed.slice.sequences();
        let kept_from = draft.copies[&partition].retained.as_ref().map_or(0, |it| it.kept_from);
        let may_be_expired = sequences.start < kept_from;
        if new.is_empty() && !may_be_expired && !is_masked {
            return Fate::Kept(filed.live());
        }
        let live = self.in_memory(&sequences);
        let begins_history = draft.cold.contains_key(&partition) && draft.old.history.is_none();
        if live >= filed.slice.bounds.ticks {
            Fate::Kept(live)
        } else if begins_history && may_be_expired {
            // Readers of cold ticks would see what retention has dropped.
            Fate::Gone
        } else if new.is_empty() {
            Fate::Kept(live)
        } else {
            Fate::Reduced(live)
        }
    }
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
    let copy = Subject { draft, partition, series, rows: OnceCell::new() };
    let change = draft.changes.of(partition);
    // Beyond its end, a copy that was being filled had only some series.
    let end = draft.saved_end(partition).min(change.from);
    let cold = draft.cold.get(&partition).filter(|cold| cold.image.0.is_some());
    let masks = catalog.masks.entry(partition).or_default();
    for mut filed in slices {
        let FiledSlice { file, slice, .. } = filed;
        let sequences = slice.sequences();
        // Each expiry repeats the one before, and must not count all earlier days again.
        let new = Vec::from_iter(change.masks.iter().filter(|mask| {
            mask.touches(&slice.bounds) && !masks.iter().any(|it| it.includes(mask, &slice.bounds))
        }));
        let fate = match cold.filter(|cold| sequences.start < cold.image.border()) {
            Some(cold) => copy.fate_of_cold(&filed, &new, cold),
            None => copy.fate_of_hot(&filed, &new, catalog.masked.contains(&file)),
        };
        let (live, is_masked) = match fate {
            Fate::Kept(live) => (live, false),
            Fate::Reduced(live) if draft.has_catalog_log => {
                filed.hidden = slice.bounds.ticks.saturating_sub(live);
                (live, false)
            }
            Fate::Reduced(live) => (live, true),
            Fate::Uncounted => (filed.live(), true),
            Fate::Gone => (0, !new.is_empty() && !draft.has_catalog_log),
        };
        catalog.masked.extend(is_masked.then_some(file));
        let is_cut =
            sequences.end > end && !(Defect::CutSliceKept.planted() && sequences.start < end);
        if live > 0 && !is_cut && !draft.lost.contains(&Kind::Rows(file)) {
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
