//! Reads the ticks of a checkpoint into a store.
//!
//! A damaged chunk leaves a *hole* in its copy, and costs no other tick. In format 1, a damaged
//! file costs all its ticks, and nothing tells which ones they were.

use crate::compat::Layer;
use crate::disk::{retry, unreadable};
use crate::error::{JournalError, Result};
use crate::manifest::{Manifest, SavedCopy, SavedFile, Ticks};
use crate::names::{Format, Kind};
use crate::reading::{Reading, refused};
use crate::recover::Recovered;
use crate::rows::RowsReader;
use crate::slices::catalog::Catalog;
use crate::slices::slice::Slice;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering::Relaxed;
use zepto_chunk::{Bounds, Chunk};
use zepto_core::PartitionId;

/// What the slices of a catalog are read with, and what they show.
#[derive(Default)]
struct Slices {
    bytes: Vec<u8>,
    chunk: Chunk,
    /// What is wrong with files, by their numbers.
    flaws: BTreeMap<u64, String>,
    /// Those that have left holes.
    holed: BTreeSet<u64>,
}

impl Reading<'_> {
    /// The copies of the manifest must be open. Files that leave holes are noted in it.
    pub fn load(&mut self, manifest: &mut Manifest, recovered: &mut Recovered) -> Result<()> {
        if let Ticks::Layers(layers) = &manifest.ticks {
            for (layer, file) in layers.iter().flat_map(|it| core::iter::repeat(it).zip(&it.files))
            {
                let loaded = self.load_rows((manifest, layer), file);
                self.note(loaded)?;
            }
        }
        let Ticks::Slices(catalog) = &mut manifest.ticks else { return Ok(()) };
        let mut slices = Slices::default();
        for (&partition, copy) in &manifest.copies {
            if self.replay.is_mine(partition) {
                let loaded = self.load_copy(catalog, (partition, copy), &mut slices);
                self.note(loaded)?;
            }
        }
        recovered.holed.extend((!slices.holed.is_empty()).then_some(self.stream.shard));
        recovered.flawed.extend(slices.flaws.keys().map(|file| Kind::Rows(*file, Format::Two)));
        recovered.damage.extend(slices.flaws.into_values());
        catalog.retired.extend(slices.holed);
        Ok(())
    }

    fn load_copy(
        &mut self,
        catalog: &Catalog,
        of @ (partition, copy): (PartitionId, &SavedCopy),
        Slices { bytes, chunk, flaws, holed }: &mut Slices,
    ) -> Result<()> {
        self.replay
            .copies
            .add_holes(partition, catalog.holes.get(&partition).cloned().unwrap_or_default());
        for (file, slice) in catalog.slices.get(&partition).into_iter().flatten() {
            let name = self.found.stored(self.stream.name(Kind::Rows(*file, Format::Two)));
            match self.read_slice(&name, slice, bytes) {
                Err(error) if self.goes_on_after(&error) => {
                    bytes.clear();
                    flaws.insert(*file, error.to_string());
                }
                read => read?,
            }
            let (intact, mut holes) = slice.sort(bytes);
            if !holes.is_empty() {
                let is_cut = (bytes.len() as u64) < slice.bytes();
                let why =
                    if is_cut { "its end is missing" } else { "the checksum of a chunk is wrong" };
                let flaw = JournalError::damaged(&name, why);
                flaws.entry(*file).or_insert(flaw.to_string());
            }
            holes.retain(|hole| !is_expired(copy, hole));
            holed.extend((!holes.is_empty()).then_some(*file));
            self.replay.copies.add_holes(partition, holes);
            let masks = catalog.masks.get(&partition).into_iter().flatten();
            let masks = Vec::from_iter(masks.filter(|mask| mask.touches(&slice.bounds)));
            for mut chunks in intact {
                while !chunks.is_empty() {
                    chunk
                        .decode(&mut chunks)
                        .map_err(|error| JournalError::damaged(&name, error))?;
                    let loaded = self.replay.load_chunk(of, &masks, chunk);
                    loaded.map_err(|error| refused(&name, error, self.limit))?;
                }
            }
            self.found.done.fetch_add(slice.bytes(), Relaxed);
        }
        Ok(())
    }

    /// Reads as much of a slice as its file has.
    fn read_slice(&self, name: &str, slice: &Slice, bytes: &mut Vec<u8>) -> Result<()> {
        let read = retry(|| {
            let file = self.found.disk.open(name)?;
            bytes.resize(file.size()?.saturating_sub(slice.offset).min(slice.bytes()) as usize, 0);
            file.read_at(bytes, slice.offset)
        });
        read.map_err(|error| unreadable(name, error))
    }

    fn load_rows(&mut self, of: (&Manifest, &Layer), file: &SavedFile) -> Result<()> {
        let name = self.found.stored(self.stream.name(Kind::Rows(file.number, Format::One)));
        let bytes = self.found.disk.read(&name)?;
        if !file.matches(&bytes) {
            return Err(JournalError::damaged(&name, "its checksum is wrong"));
        }
        let damaged = |error| JournalError::damaged(&name, error);
        let mut reader = RowsReader::new(bytes).map_err(damaged)?;
        while let Some(ticks) = reader.next().map_err(damaged)? {
            self.replay.load_rows(of, ticks).map_err(|error| refused(&name, error, self.limit))?;
        }
        self.found.done.fetch_add(file.bytes, Relaxed);
        Ok(())
    }
}

/// Whether retention has dropped all of some ticks.
fn is_expired(copy: &SavedCopy, Bounds { series: (low, high), sequences, .. }: &Bounds) -> bool {
    copy.retained.as_ref().is_some_and(|retained| {
        let mut within = retained.firsts.range(low..).take_while(|(series, _)| *series <= high);
        within.all(|(_, first)| *first > sequences.1)
    })
}
