//! Decides which slices stay in a checkpoint.
//!
//! A slice has to go if its copy was cut back into it, or its file is lost. All else is *upkeep*,
//! of which a checkpoint does only as much as its budget allows, in this order:
//!
//! 1. files with deleted ticks that are not counted;
//! 2. slices with deleted ticks, if their copy has too many masks;
//! 3. neighbouring small slices, which become one;
//! 4. files with enough dead ticks, the emptiest first, and the smallest of too many small ones.

use super::Grain;
use super::candidates::{self, Candidate};
use super::catalog::{Catalog, FiledSlice};
use super::sums::Sums;
use super::window::Outside;
use crate::checkpoint::draft::{AllSeries, Draft};
use crate::format::manifest::SavedFile;
use crate::space::Pressure;
use std::collections::{BTreeMap, BTreeSet};
use zepto_core::PartitionId;
use zepto_core::defect::Defect;
use zepto_store::Mask;

/// The fan-in of a merge: the number of slices, and the least factor by which the first one grows.
const FAN: usize = 8;
/// The slices from which a run is merged that can get no further neighbours.
const CLOSED_FAN: usize = FAN / 2;
/// Files that stay however small they are.
const SMALL_FILES_MAX: usize = 32;
/// The most small files that a checkpoint considers. They must still be too many after its merges.
const SMALL_FILES_LISTED: usize = 2 * SMALL_FILES_MAX;
/// The masks that a copy may keep. A reader compares each chunk with all of them.
const MASKS_MAX: u64 = 32;
/// A small copy keeps one mask for so many of its bytes, so that masks take far less room than
/// ticks.
const BYTES_PER_MASK: u64 = 2 << 10;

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

/// Reduces the window `catalog` to the slices that need no rewriting. Returns the bytes of the
/// smallest job that was postponed.
pub(crate) fn choose(
    draft: &Draft<'_>,
    series: &AllSeries,
    catalog: &mut Catalog,
    outside: &Outside,
    mut budget: Budget,
) -> Option<u64> {
    let mut all = Vec::with_capacity(catalog.slices.values().map(Vec::len).sum());
    for (&partition, series) in series {
        candidates::take(draft, partition, series, catalog, &mut all);
    }
    let mut left = None;
    let grain = draft.shared.grain;
    let pressure = budget.pressure;
    let wasteful = |all: &[Candidate]| {
        let inside = catalog.sums_by_file(all.iter().map(|one| (one.filed.file, one.live)));
        let files = catalog.files.iter().zip(inside);
        let files = files.map(|(it, live)| (it, live.saturating_add(outside.live_in(it.number))));
        Wasteful::find(files, grain, pressure)
    };
    let finders: [&Finder<'_>; 4] = [
        &|all| slices_by_file(all, &catalog.masked).into_values().collect(),
        &|all| surplus_masks(all, catalog),
        &|all| small_slices(all, grain),
        &|all| wasteful(all).jobs(all),
    ];
    for find in finders {
        for job in find(&all) {
            let ticks: u64 = job.iter().map(|at| all[*at].live).sum();
            let bytes: u64 = job.iter().map(|at| all[*at].filed.bytes_of(all[*at].live)).sum();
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
    // The next window has the rest of such a file. If only merges have made it wasteful, that can
    // wait for new ticks.
    if draft.changes.frees_room() && wasteful(&all).all().any(|file| outside.live_in(file) > 0) {
        left = Some(0);
    }
    catalog.slices.clear();
    for copy in all.chunk_by(|a, b| a.partition == b.partition) {
        catalog.slices.insert(copy[0].partition, copy.iter().map(|one| one.filed).collect());
    }
    catalog.masks.retain(|_, _| !Defect::MaskForgotten.planted());
    catalog.prune_window(outside);
    left
}

/// Whether a catalog may have upkeep left that frees room.
pub(crate) fn may_free_room(catalog: &Catalog, sums: &Sums) -> bool {
    !catalog.masked.is_empty()
        || catalog.masks.keys().any(|partition| has_surplus_masks(catalog, sums, *partition))
        || sums.files(catalog).any(|(file, live)| Pressure::None.reclaims(file, live))
}

/// Whether a copy has more masks than its live bytes allow.
pub(super) fn has_surplus_masks(catalog: &Catalog, sums: &Sums, partition: PartitionId) -> bool {
    catalog.masks_of(partition).len() > masks_max(sums.of_copy(partition).bytes)
}

/// The indices of candidates that are written again together.
type Job = Vec<usize>;
/// Finds the jobs of one kind among some candidates.
type Finder<'a> = dyn Fn(&[Candidate]) -> Vec<Job> + 'a;

/// The candidates in each of some files.
fn slices_by_file(all: &[Candidate], files: &BTreeSet<u64>) -> BTreeMap<u64, Job> {
    let mut jobs = BTreeMap::<u64, Job>::new();
    for (at, one) in all.iter().enumerate().filter(|(_, one)| files.contains(&one.filed.file)) {
        jobs.entry(one.filed.file).or_default().push(at);
    }
    jobs
}

/// The masks that a copy with so many bytes may keep.
fn masks_max(bytes: u64) -> usize {
    (bytes / BYTES_PER_MASK).clamp(1, MASKS_MAX) as usize
}

/// For each copy with too many masks: the slices whose rewriting ends the cheapest of them, so that
/// half of those that it may keep are left.
fn surplus_masks(all: &[Candidate], catalog: &Catalog) -> Vec<Job> {
    let mut slices = BTreeSet::new();
    for (partition, masks) in catalog.masks.iter().filter(|(_, masks)| masks.len() > 1) {
        let copy = all.partition_point(|one| one.partition < *partition)
            ..all.partition_point(|one| one.partition <= *partition);
        let bytes: u64 = all[copy.clone()].iter().map(|one| one.filed.slice.bytes()).sum();
        let most = masks_max(bytes);
        if masks.len() <= most {
            continue;
        }
        let with_hidden = Vec::from_iter(copy.filter(|at| all[*at].filed.hidden > 0));
        let touched = |mask: &Mask| -> Job {
            let touches = |at: &usize| mask.touches(&all[*at].filed.slice.bounds);
            with_hidden.iter().copied().filter(touches).collect()
        };
        let mut needed = Vec::from_iter(masks.iter().map(touched).filter(|job| !job.is_empty()));
        if needed.len() > most {
            needed.sort_by_cached_key(|job| job.iter().map(|at| all[*at].live).sum::<u64>());
            needed.truncate(needed.len() - most / 2);
            slices.extend(needed.into_iter().flatten());
        }
    }
    slices.into_iter().map(|at| vec![at]).collect()
}

/// Finds runs of small neighbours to merge. A tick is written again only if its slice grows by a
/// factor, or can get no further neighbours.
fn small_slices(all: &[Candidate], grain: Grain) -> Vec<Job> {
    let is_run = |a: &Candidate, b: &Candidate| {
        a.partition == b.partition && may_merge(&a.filed, &b.filed, a.live.max(b.live), grain)
    };
    let mut jobs = Vec::new();
    let mut end = 0;
    for run in all.chunk_by(is_run) {
        end += run.len();
        let is_closed = all.get(end).is_some_and(|next| next.partition == run[0].partition);
        let mut rest: u64 = run.iter().map(|one| one.live).sum();
        let growing = run.iter().skip_while(|first| {
            rest -= first.live;
            rest < first.live * (FAN as u64 - 1)
        });
        let (count, least) =
            if is_closed { (run.len(), CLOSED_FAN) } else { (growing.count(), FAN) };
        jobs.extend((count >= least).then(|| (end - count..end).collect()));
    }
    jobs
}

/// Whether two neighbours belong to one run, if the `larger` one has so many live ticks.
fn may_merge(a: &FiledSlice, b: &FiledSlice, larger: u64, grain: Grain) -> bool {
    let span = |filed: &FiledSlice| filed.slice.sequences().start / grain.span;
    span(a) == span(b) && larger < grain.ripe()
}

/// The number of a copy's first slices that are not merged, whatever follows them. The search may
/// pass over `known` slices, which were such ones before the later slices changed.
pub(super) fn unmerged(all: &[FiledSlice], known: usize, grain: Grain) -> usize {
    let is_run = |a: &FiledSlice, b: &FiledSlice| may_merge(a, b, a.live().max(b.live()), grain);
    let from = known - all[..known].chunk_by(is_run).next_back().map_or(0, <[_]>::len);
    let mut closed = all[from..].chunk_by(is_run).map(<[_]>::len);
    closed.next_back();
    from + closed.take_while(|slices| *slices < CLOSED_FAN).sum::<usize>()
}

/// The numbers of the files that are worth writing again.
pub(super) struct Wasteful {
    /// Those with enough dead ticks, the emptiest first.
    emptied: Vec<u64>,
    /// The smallest ones in order, if too many are small.
    small: Vec<u64>,
}

impl Wasteful {
    /// Judges files by the numbers of their live ticks.
    pub fn find<'a>(
        files: impl Iterator<Item = (&'a SavedFile, u64)>,
        grain: Grain,
        pressure: Pressure,
    ) -> Self {
        let mut emptied = Vec::new();
        let mut small = Vec::new();
        for (file, live) in files.filter(|(_, live)| *live > 0) {
            if pressure.reclaims(file, live) {
                emptied.push((live as f64 / file.rows as f64, file.number));
            } else if file.bytes < grain.file_bytes() / FAN as u64 {
                small.push((file.bytes, file.number));
            }
        }
        emptied.sort_by(|(a, _), (b, _)| a.total_cmp(b));
        if small.len() <= SMALL_FILES_MAX {
            small.clear();
        } else if small.len() > SMALL_FILES_LISTED {
            small.select_nth_unstable(SMALL_FILES_LISTED);
            small.truncate(SMALL_FILES_LISTED);
        }
        small.sort_unstable();
        Self {
            emptied: emptied.into_iter().map(|(_, file)| file).collect(),
            small: small.into_iter().map(|(_, file)| file).collect(),
        }
    }

    pub fn all(&self) -> impl Iterator<Item = u64> {
        self.emptied.iter().chain(&self.small).copied()
    }

    /// One job for each emptied file, and one for the smallest ones.
    fn jobs(mut self, all: &[Candidate]) -> Vec<Job> {
        self.small.truncate(FAN);
        let mut slices = slices_by_file(all, &self.all().collect());
        let mut take = |file: &u64| slices.remove(file).unwrap_or_default();
        let mut jobs = Vec::from_iter(self.emptied.iter().map(&mut take));
        jobs.push(self.small.iter().flat_map(take).collect());
        jobs.retain(|job| !job.is_empty());
        jobs
    }
}
