//! Reads the manifests, the checkpoints and the blocks of format 1.
//!
//! A checkpoint consists of *layers* of Parquet files. A damaged file costs all its ticks, and
//! nothing tells which ones they were.

use super::OldFile;
use crate::error::{JournalError, Result};
use crate::format::block::{Framing, Header, words};
use crate::format::manifest::{Manifest, SavedFile};
use crate::format::names::Kind;
use crate::format::rows::RowsReader;
use crate::read::reading::{Reading, refused};
use crate::read::replay::Replay;
use crate::slices::catalog::Catalog;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::sync::atomic::Ordering::Relaxed;
use zepto_core::decoding::{self, Malformed};
use zepto_core::slot::{Expired, SLOT_BYTES};
use zepto_core::{PartitionId, Tick};
use zepto_store::StoreError;

/// The first word of a block.
const MAGIC: u64 = u64::from_le_bytes(*b"zeptoblk");

/// A block is four words, and then the eight words of each record.
pub(crate) const BLOCKS: Framing = Framing {
    header_bytes: 32,
    header: |bytes, position, _| {
        let [magic, place, count, checksum] = words(bytes);
        let length = count.saturating_mul(SLOT_BYTES);
        ((magic, place) == (MAGIC, position)).then_some(Header { length, checksum })
    },
    decode: |body, records| {
        let slots = body.as_chunks::<{ SLOT_BYTES as usize }>().0;
        records.extend(slots.iter().map(|slot| words(slot)));
        Some(())
    },
};

/// The ticks that one checkpoint has written. A series has higher sequences in each layer than in
/// those before.
#[derive(Deserialize)]
pub(crate) struct Layer {
    files: Vec<SavedFile>,
    /// The sequences of each partition that count: from the first one up to, but without, the
    /// second. Other ticks in the files were deleted, cut off, or written again since.
    ranges: BTreeMap<PartitionId, (u64, u64)>,
}

/// Decodes a manifest into one with an empty catalog, and the layers that it has instead.
pub(crate) fn manifest(body: &[u8]) -> core::result::Result<(Manifest, Vec<Layer>), Malformed> {
    let Manifest::<Vec<Layer>> { position, copies, producers, catalog: layers, next_file, .. } =
        decoding::first(body)?;
    let catalog = Catalog::default();
    Ok((
        Manifest { position, copies, producers, catalog, next_file, ..Manifest::default() },
        layers,
    ))
}

/// Loads the layers of a manifest, whose copies must be open in the store.
pub(crate) fn load(reading: &mut Reading<'_>, manifest: &Manifest, layers: &[Layer]) -> Result<()> {
    for layer in layers {
        for file in &layer.files {
            let loaded = load_file(reading, manifest, layer, file);
            reading.note(loaded)?;
        }
    }
    Ok(())
}

fn load_file(
    Reading { found, stream, replay, limit, .. }: &mut Reading<'_>,
    manifest: &Manifest,
    layer: &Layer,
    file: &SavedFile,
) -> Result<()> {
    let name = found.stored(stream.name(Kind::Old(OldFile::Rows(file.number))));
    let bytes = found.disk.read(&name)?;
    if !file.matches(&bytes) {
        return Err(JournalError::damaged(&name, "its checksum is wrong"));
    }
    let damaged = |error| JournalError::damaged(&name, error);
    let mut reader = RowsReader::new(bytes).map_err(damaged)?;
    while let Some(ticks) = reader.next().map_err(damaged)? {
        load_ticks(replay, manifest, layer, ticks)
            .map_err(|error| refused(&name, error, *limit))?;
    }
    found.done.fetch_add(file.bytes, Relaxed);
    Ok(())
}

/// Stores those ticks of a layer that still count.
fn load_ticks(
    replay: &mut Replay<'_>,
    manifest: &Manifest,
    layer: &Layer,
    ticks: impl Iterator<Item = Tick>,
) -> core::result::Result<(), StoreError> {
    let mut series = None;
    let mut counted = 0..0;
    let mut forgotten = 0;
    for tick in ticks {
        let key = (tick.table, tick.symbol);
        if series != Some(key) {
            let partition = replay.partition(key);
            let copy = manifest.copies.get(&partition).filter(|_| replay.is_mine(partition));
            let first = copy.and_then(|copy| copy.first(key));
            let both = first.zip(layer.ranges.get(&partition));
            // The first journals do not say which series retention has removed.
            let retained = copy.and_then(|copy| copy.retained.as_ref());
            let unlisted = retained.filter(|it| first.is_none() && it.forgotten().is_none());
            forgotten = unlisted.map_or(0, |retained| retained.kept_from);
            series = Some(key);
            counted = both.map_or(0..0, |(first, (_, to))| first..*to);
        }
        if counted.contains(&tick.sequence) {
            replay.store.backfill(&tick)?;
        } else if forgotten > 0 {
            let below = tick.sequence.saturating_add(1).min(forgotten);
            replay.store.note_forgotten(Expired { table: key.0, symbol: key.1, below });
        }
    }
    replay.check_room()
}
