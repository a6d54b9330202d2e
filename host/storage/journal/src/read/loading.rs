//! Reads the ticks of a checkpoint into a store.
//!
//! A damaged chunk leaves a *hole* in its copy, and costs no other tick.
//!
//! With history, only the ticks that may be unsettled are read. The others are cold.

use crate::cold::ColdFiles;
use crate::copies::before_holes;
use crate::disk::unreadable;
use crate::error::{JournalError, Result};
use crate::format::manifest::{Manifest, SavedCopy};
use crate::format::names::Kind;
use crate::read::reading::{Reading, refused};
use crate::read::recover::{Found, Recovered};
use crate::slices::catalog::{Catalog, FiledSlice};
use crate::slices::slice::Slice;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use zepto_chunk::Chunk;
use zepto_core::PartitionId;
use zepto_core::limits::FILL_RECENT_MAX;
use zepto_store::cold::{Bounds, Saved};

/// The cache size for cold ticks in a salvage, whose store has no memory limit to derive it from.
const SALVAGE_CACHE_BYTES: u64 = 64 << 20;

/// The buffers for reading the slices of a catalog, and the damage that was found.
#[derive(Default)]
struct Loading {
    bytes: Vec<u8>,
    chunk: Chunk,
    /// What is wrong with files, by their numbers.
    flaws: BTreeMap<u64, String>,
    /// The numbers of the files that have left holes.
    holed: BTreeSet<u64>,
}

impl Reading<'_> {
    /// Loads the ticks of a manifest, whose copies must be open in the store. Files that leave
    /// holes are noted in its catalog as retired.
    pub fn load(&mut self, manifest: &mut Manifest, recovered: &mut Recovered) -> Result<()> {
        let catalog = &mut manifest.catalog;
        let mut loading = Loading::default();
        let files = manifest.history.is_some().then(|| {
            let Found { disk, salvaged, .. } = self.found;
            let cache_bytes = if salvaged.is_some() {
                SALVAGE_CACHE_BYTES
            } else {
                self.replay.store.cache_bytes()
            };
            let new = || ColdFiles::new(disk.clone(), cache_bytes, salvaged.clone());
            recovered.cold.get_or_insert_with(new).clone()
        });
        if files.is_some() {
            self.note_missing(catalog, &mut loading);
        }
        for (&partition, copy) in &manifest.copies {
            if self.replay.is_mine(partition) {
                let holes = manifest
                    .history
                    .as_ref()
                    .and_then(|all| all.get(&partition))
                    .cloned()
                    .unwrap_or_default();
                let loaded = match &files {
                    Some(files) => {
                        self.load_cold(catalog, files, partition, copy, holes, &mut loading)
                    }
                    None => {
                        self.load_copy(catalog, partition, copy, &mut 1, &mut loading).map(drop)
                    }
                };
                self.note(loaded)?;
            }
        }
        recovered.holed.extend((!loading.holed.is_empty()).then_some(self.stream.shard));
        recovered.flawed.extend(loading.flaws.keys().map(|file| Kind::Rows(*file)));
        recovered.damage.extend(loading.flaws.into_values());
        catalog.retired.extend(loading.holed);
        Ok(())
    }

    /// Notes the files that the folder lacks, without opening any.
    fn note_missing(&self, catalog: &Catalog, loading: &mut Loading) {
        let names = BTreeSet::from_iter(&self.found.names);
        for file in &catalog.files {
            let name = self.stream.name(Kind::Rows(file.number));
            if !names.contains(&name) {
                loading
                    .flaws
                    .insert(file.number, JournalError::damaged(&name, "it is missing").to_string());
            }
        }
    }

    /// Gives the slices of a copy to the store, and loads the ticks that a fill may need at once.
    fn load_cold(
        &mut self,
        catalog: &Catalog,
        files: &Arc<ColdFiles>,
        partition: PartitionId,
        copy: &SavedCopy,
        holes: Vec<Bounds>,
        loading: &mut Loading,
    ) -> Result<()> {
        let all = || catalog.slices_of(partition).iter().map(|it| it.slice.bounds);
        let fits =
            |it: Bounds| (1..=it.range().end.saturating_sub(it.sequences.0)).contains(&it.ticks);
        if !all().all(fits) || !all().is_sorted_by(|a, b| a.sequences.1 < b.sequences.0) {
            return Err(JournalError::damaged(&self.stream.manifest(), "its slices overlap"));
        }
        let recent = if self.replay.store.is_tight() { 0 } else { FILL_RECENT_MAX };
        let mut border = copy.state.settled.clamp(copy.end.saturating_sub(recent), copy.end);
        let ticks = self.load_copy(catalog, partition, copy, &mut border, loading)?;
        let within = |range| Vec::from_iter(holes.iter().filter_map(|hole| hole.within(&range)));
        self.replay.copies.add_holes(partition, within(border..u64::MAX));
        let all = catalog.slices_of(partition);
        let end = self.before_holes(partition, copy.end);
        let mut holes = within(1..border);
        if self.found.salvaged.is_some() {
            holes.extend(self.find_holes(all, border, loading)?);
            self.replay.copies.add_holes(partition, core::mem::take(&mut holes));
        }
        let slices = files.slices(self.stream, partition, all, 0);
        let masks = catalog.masks_of(partition).into();
        self.replay.store.set_saved(partition, Saved { slices, masks, holes, end }, border, ticks);
        Ok(())
    }

    /// Lowers a sequence to the start of the first hole. Holes that a start finds are repaired in
    /// memory, so no tick after them may be cold.
    fn before_holes(&self, partition: PartitionId, sequence: u64) -> u64 {
        before_holes(&self.replay.copies.holes, partition, sequence)
    }

    /// Loads the ticks from the sequence `border` on into memory; a hole may lower `border`.
    /// Returns the number of ticks that stay cold.
    fn load_copy(
        &mut self,
        catalog: &Catalog,
        partition: PartitionId,
        copy: &SavedCopy,
        border: &mut u64,
        Loading { bytes, chunk, flaws, holed }: &mut Loading,
    ) -> Result<u64> {
        self.replay
            .copies
            .add_holes(partition, catalog.holes.get(&partition).cloned().unwrap_or_default());
        *border = self.before_holes(partition, *border);
        let has_history = self.replay.copies.history_bits.is_some();
        let mut cold = 0u64;
        for filed @ FiledSlice { file, slice, .. } in catalog.slices_of(partition) {
            if slice.sequences().end <= *border {
                cold = cold.saturating_add(filed.live());
                continue;
            }
            let name = self.name_of(*file);
            let (intact, mut holes) = self.read_slice(*file, &name, slice, bytes, flaws)?;
            holes.retain(|hole| has_history || !is_expired(copy, hole));
            holed.extend((!holes.is_empty()).then_some(*file));
            self.replay.copies.add_holes(partition, holes);
            *border = self.before_holes(partition, *border);
            let masks = catalog.masks_of(partition).iter();
            let masks = Vec::from_iter(masks.filter(|mask| mask.touches(&slice.bounds)));
            let mut unsorted = Vec::new();
            for mut chunks in intact {
                while !chunks.is_empty() {
                    chunk
                        .decode(&mut chunks)
                        .map_err(|error| JournalError::damaged(&name, error))?;
                    // With history, chunks may be cut by time. The store needs order of sequence.
                    if has_history || self.found.salvaged.is_some() {
                        for tick in chunk.ticks() {
                            if tick.sequence >= *border {
                                unsorted.push(tick);
                            } else if !masks.iter().any(|mask| mask.hides(&tick)) {
                                cold = cold.saturating_add(1);
                            }
                        }
                    } else {
                        let loaded =
                            self.replay.load_slice(partition, copy, &masks, *border, chunk.ticks());
                        loaded.map_err(|error| refused(&name, error, self.limit))?;
                    }
                }
            }
            unsorted.sort_by_key(|tick| (tick.table, tick.symbol, tick.sequence));
            let loaded =
                self.replay.load_slice(partition, copy, &masks, *border, unsorted.into_iter());
            loaded.map_err(|error| refused(&name, error, self.limit))?;
            self.found.done.fetch_add(slice.bytes(), Relaxed);
        }
        Ok(cold)
    }

    /// Reads a slice, and notes what is wrong with it. Returns its intact chunks, and its holes.
    fn read_slice<'b>(
        &self,
        file: u64,
        name: &str,
        slice: &Slice,
        bytes: &'b mut Vec<u8>,
        flaws: &mut BTreeMap<u64, String>,
    ) -> Result<(Vec<&'b [u8]>, Vec<Bounds>)> {
        match self
            .found
            .disk
            .read_part(name, slice.offset, slice.bytes(), bytes)
            .map_err(|error| unreadable(name, error))
        {
            Err(error) if self.continues_after(&error) => {
                bytes.clear();
                flaws.insert(file, error.to_string());
            }
            read => read?,
        }
        let (intact, holes) = slice.intact_and_holes(bytes);
        if !holes.is_empty() {
            let is_cut = (bytes.len() as u64) < slice.bytes();
            let why =
                if is_cut { "its end is missing" } else { "the checksum of a chunk is wrong" };
            let flaw = JournalError::damaged(name, why);
            flaws.entry(file).or_insert(flaw.to_string());
        }
        Ok((intact, holes))
    }

    /// The holes in the cold slices of a copy.
    fn find_holes(
        &self,
        all: &[FiledSlice],
        border: u64,
        Loading { bytes, flaws, .. }: &mut Loading,
    ) -> Result<Vec<Bounds>> {
        let mut holes = Vec::new();
        for FiledSlice { file, slice, .. } in
            all.iter().filter(|it| it.slice.sequences().end <= border)
        {
            holes.extend(self.read_slice(*file, &self.name_of(*file), slice, bytes, flaws)?.1);
        }
        Ok(holes)
    }

    fn name_of(&self, file: u64) -> String {
        self.found.stored(self.stream.name(Kind::Rows(file)))
    }
}

/// Whether retention has dropped all ticks within the bounds.
fn is_expired(copy: &SavedCopy, Bounds { series: (low, high), sequences, .. }: &Bounds) -> bool {
    copy.retained.as_ref().is_some_and(|retained| {
        let mut within = retained.firsts.range(low..).take_while(|(series, _)| *series <= high);
        within.all(|(_, first)| *first > sequences.1)
    })
}
