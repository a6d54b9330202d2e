//! A chunk with a right checksum: it is refused, or has ticks that its outline describes.

use xxhash_rust::xxh3::xxh3_64;
use zepto_chunk::{Chunk, ChunkError, decode_page};
use zepto_core::Tick;
use zepto_core::limits::CHUNK_TICKS_MAX;
use zepto_store::cold::Decoded;
use zepto_store::reading::{BlockSeries, ColumnSet, Page, StoredChunk};

use crate::Target;
use crate::journal::GOLDEN;

/// The target.
pub const TARGET: Target =
    Target { name: "chunk", run, seeds, bytes_fixed: 512 << 10, bytes_per_byte: 4 };

/// The input is what follows the checksum and the length.
pub fn run(input: &[u8]) {
    let checked = [&(input.len() as u32 + 4).to_le_bytes(), input].concat();
    let bytes = [&xxh3_64(&checked).to_le_bytes(), &checked[..]].concat();
    let mut chunk = Chunk::default();
    assert_eq!(chunk.decode(&mut &bytes[..bytes.len() - 1]), Err(ChunkError::Checksum));
    let decoded = chunk.decode(&mut &bytes[..]);
    let mut page = Page { chunks: vec![StoredChunk { after: 0, bytes }], ..Page::default() };
    let rows = input.first_chunk().map_or(0, |count| u16::from_le_bytes(*count).into());
    page.block.series.push(BlockSeries { rows, ..BlockSeries::default() });
    let scanned = decode_page(&mut page, ColumnSet::ALL);
    let Some(outline) = chunk.outline() else {
        return assert_eq!(decoded, Err(ChunkError::Malformed));
    };
    assert!(decoded.is_ok() && chunk.ticks().len() <= CHUNK_TICKS_MAX);
    if let Ok(columns) = chunk.decoded() {
        assert_eq!(columns.offsets, Decoded::of(&Vec::from_iter(chunk.ticks())).offsets);
    }
    let mut sorted = Vec::from_iter(chunk.ticks().map(|it| Tick { table: 0, symbol: 0, ..it }));
    sorted.sort_by_key(|tick| tick.event_time_ns);
    assert!(scanned.is_ok() && page.block.ticks().map(|(_, tick)| tick).eq(sorted));
    let times = || chunk.ticks().map(|tick| tick.event_time_ns);
    assert_eq!(times().min().zip(times().max()), Some(outline.bounds.times));
    assert!(chunk.ticks().all(|tick| outline.kinds.contains(tick.kind)));
}

/// The chunks of the first slice of a file.
fn seeds() -> Vec<Vec<u8>> {
    let [_, [.., (_, file)]] = &*GOLDEN;
    let mut rest = &file[8..];
    let next = || {
        let before = rest;
        Chunk::default().decode(&mut rest).ok()?;
        Some(before[12..before.len() - rest.len()].to_vec())
    };
    core::iter::from_fn(next).collect()
}
