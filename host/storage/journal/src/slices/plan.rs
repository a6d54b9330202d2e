//! Decides which slices stay in a checkpoint.
//!
//! A slice has to go if its copy was cut back into it, or its file is lost. All else is *upkeep*,
//! of which a checkpoint does only as much as its budget allows, in this order:
//!
//! 1. files with deleted ticks;
//! 2. neighbouring small slices, which become one;
//! 3. files with enough dead ticks, the emptiest first, and the smallest of too many small ones.

use super::Grain;
use super::catalog::{Catalog, FiledSlice};
use super::slice::Slice;
use crate::checkpoint::draft::{AllSeries, Draft};
use crate::format::names::{Format, Kind};
use crate::space::Pressure;
use std::collections::BTreeMap;
use zepto_core::PartitionId;
use zepto_core::defect::Defect;
use zepto_store::SeriesImage;
use zepto_store::cold::Cold;

/// The fan-in of a merge: the number of slices, and the least factor by which the first one grows.
const FAN: usize = 8;
/// Files that stay however small they are.
const SMALL_FILES_MAX: usize = 32;

/// The upkeep that a checkpoint may do.
#[derive(Clone, Copy)]
pub(crate) struct Budget {
    /// The ticks that may be written again. The last job may exceed this.
    pub ticks: u64,
    /// The free bytes. A job whose estimated size exceeds them is left for later.
    pub bytes: u64,
    /// How many dead ticks make a file worth writing again.
    pub pressure: Pressure,
}

/// A slice that could stay.
struct Candidate {
    partition: PartitionId,
    file: u64,
    slice: Slice,
    /// The number of the slice's ticks that are still in memory, or of all its ticks if it is cold.
    /// Zero if the slice is not kept.
    live: u64,
}

/// Reduces `catalog` to the slices that need no rewriting. Returns the bytes of the smallest job
/// that was postponed.
pub(crate) fn choose(
    draft: &Draft<'_>,
    series: &AllSeries,
    catalog: &mut Catalog,
    mut budget: Budget,
) -> Option<u64> {
    let mut all = Vec::new();
    for (&partition, series) in series {
        all.extend(candidates(draft, partition, series, catalog));
    }
    let mut left = None;
    let grain = draft.shared.grain;
    let pressure = budget.pressure;
    let finders: [&Finder<'_>; 3] =
        [&|all| masked_files(all, catalog), &|all| small_slices(all, grain), &|all| {
            wasteful_files(all, catalog, grain, pressure)
        }];
    for find in finders {
        for job in find(&all) {
            let ticks: u64 = job.iter().map(|at| all[*at].live).sum();
            let bytes = |it: &Candidate| it.slice.bytes() * it.live / it.slice.bounds.ticks.max(1);
            let bytes: u64 = job.iter().map(|at| bytes(&all[*at])).sum();
            if budget.ticks == 0 || bytes > budget.bytes {
                left = Some(bytes.min(left.unwrap_or(u64::MAX)));
                continue;
            }
            budget.ticks = budget.ticks.saturating_sub(ticks);
            budget.bytes -= bytes;
            job.into_iter().for_each(|at| all[at].live = 0);
        }
        all.retain(|one| one.live > 0);
    }
    catalog.slices.clear();
    for Candidate { partition, file, slice, .. } in all {
        catalog.slices.entry(partition).or_default().push(FiledSlice { file, slice });
    }
    catalog.masks.retain(|_, _| !Defect::MaskForgotten.planted());
    catalog.prune();
    left
}

/// The slices of a copy that are still right. Adds its new deletions to the catalog.
fn candidates(
    draft: &Draft<'_>,
    partition: PartitionId,
    series: &[SeriesImage],
    catalog: &mut Catalog,
) -> Vec<Candidate> {
    let Some(slices) = catalog.slices.get(&partition) else { return Vec::new() };
    let change = draft.changes.of(partition);
    // Beyond its end, a copy that was being filled had only some series.
    let end = draft.saved_end(partition).min(change.from);
    let kept_from = draft.copies[&partition].retained.as_ref().map_or(0, |it| it.kept_from);
    let cold = draft.cold.get(&partition);
    let evicted = cold.and_then(|it| it.image.0.as_deref());
    let begins_history = cold.is_some() && draft.old.history.is_none();
    let mut rows = None;
    let mut all = Vec::new();
    for &FiledSlice { file, slice } in slices {
        let sequences = slice.sequences();
        let mut live = slice.bounds.ticks;
        let mut touching = change.masks.iter().filter(|mask| mask.touches(&slice.bounds));
        match evicted.filter(|cold| sequences.start < cold.border) {
            Some(Cold { saved, .. }) => {
                let is_touched = touching.any(|mask| saved.is_touched(sequences.start, mask));
                catalog.masked.extend(is_touched.then_some(file));
                let is_patched = cold.is_some_and(|cold| !cold.gained(&sequences).is_empty());
                if is_patched || saved.masks.iter().any(|mask| mask.covers(&slice.bounds)) {
                    continue;
                }
            }
            None => {
                let is_touched = touching.next().is_some();
                let may_be_expired = sequences.start < kept_from;
                if is_touched || may_be_expired || catalog.masked.contains(&file) {
                    let rows = rows
                        .get_or_insert_with(|| Vec::from_iter(series.iter().map(|it| it.rows())));
                    live = rows.iter().map(|rows| rows.count(&sequences)).sum();
                }
                catalog.masked.extend((is_touched && live < slice.bounds.ticks).then_some(file));
                // Readers of cold ticks would see what retention has dropped.
                if begins_history && may_be_expired && live < slice.bounds.ticks {
                    continue;
                }
            }
        }
        let is_cut =
            sequences.end > end && !(Defect::CutSliceKept.planted() && sequences.start < end);
        if live > 0 && !is_cut && !draft.log.inventory.is_lost(Kind::Rows(file, Format::Two)) {
            all.push(Candidate { partition, file, slice, live });
        }
    }
    let masks = catalog.masks.entry(partition).or_default();
    masks.extend(change.masks.iter().cloned());
    // After a cut, new ticks reuse the sequences from `end` on. No mask may hide them.
    masks.iter_mut().for_each(|mask| mask.rows.sequences.end = mask.rows.sequences.end.min(end));
    all
}

/// The indices of candidates that are written again together.
type Job = Vec<usize>;
/// Finds the jobs of one kind among some candidates.
type Finder<'a> = dyn Fn(&[Candidate]) -> Vec<Job> + 'a;

fn by_file(all: &[Candidate]) -> BTreeMap<u64, Job> {
    let mut files = BTreeMap::<u64, Job>::new();
    all.iter().enumerate().for_each(|(at, one)| files.entry(one.file).or_default().push(at));
    files
}

fn masked_files(all: &[Candidate], catalog: &Catalog) -> Vec<Job> {
    let mut files = by_file(all);
    catalog.masked.iter().filter_map(|file| files.remove(file)).collect()
}

/// Finds runs of small neighbours to merge. A tick is written again only if its slice grows by a
/// factor, or can get no further neighbours.
fn small_slices(all: &[Candidate], grain: Grain) -> Vec<Job> {
    let span = |one: &Candidate| (one.partition, one.slice.sequences().start / grain.span);
    let mut jobs = Vec::new();
    let mut end = 0;
    for run in all.chunk_by(|a, b| span(a) == span(b) && a.live.max(b.live) < grain.ripe()) {
        end += run.len();
        let is_closed = all.get(end).is_some_and(|next| next.partition == run[0].partition);
        let mut rest: u64 = run.iter().map(|one| one.live).sum();
        let growing = run.iter().skip_while(|first| {
            rest -= first.live;
            rest < first.live * (FAN as u64 - 1)
        });
        let (count, least) = if is_closed { (run.len(), FAN / 2) } else { (growing.count(), FAN) };
        jobs.extend((count >= least).then(|| (end - count..end).collect()));
    }
    jobs
}

fn wasteful_files(
    all: &[Candidate],
    catalog: &Catalog,
    grain: Grain,
    pressure: Pressure,
) -> Vec<Job> {
    let mut files = by_file(all);
    let mut wasteful = Vec::new();
    let mut small = Vec::new();
    for file in &catalog.files {
        let Some(job) = files.remove(&file.number) else { continue };
        let live: u64 = job.iter().map(|at| all[*at].live).sum();
        if pressure.reclaims(file, live) {
            wasteful.push((live as f64 / file.rows as f64, job));
        } else if file.bytes < grain.file_bytes() / FAN as u64 {
            small.push((file.bytes, job));
        }
    }
    wasteful.sort_by(|(a, _), (b, _)| a.total_cmp(b));
    let mut jobs = Vec::from_iter(wasteful.into_iter().map(|(_, job)| job));
    if small.len() > SMALL_FILES_MAX {
        small.sort_unstable();
        jobs.push(small.drain(..FAN).flat_map(|(_, job)| job).collect());
    }
    jobs
}
