//! The bytes of a slice: its chunks, and then the pages of its index.
//!
//! The manifest stores the checksum of the index, and the index stores the checksums of the chunks.
//! So even intact bytes fail verification if they belong to another file. Where a page of the index
//! is damaged, [`Unindexed`] finds its chunks.

use super::Grain;
use super::unindexed::Unindexed;
use crate::error::{JournalError, Result};
use core::cell::LazyCell;
use core::ops::Range;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;
use zepto_chunk::Encoder;
use zepto_store::SeriesRows;
use zepto_store::cold::{Bounds, Entry, Outline};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Slice {
    pub bounds: Bounds,
    /// The byte offset of the slice in its file.
    pub offset: u64,
    pub chunks: Part,
    /// The last page, which leads to all others.
    pub index: Part,
}

/// Some bytes of a slice.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Part {
    pub offset: u32,
    pub length: u32,
    checksum: [u8; 8],
}

/// A page of an index.
#[derive(Serialize, Deserialize)]
enum Page {
    Chunks(Vec<(Part, Outline)>),
    /// Pages of chunks.
    Pages(Vec<(Part, Outline)>),
}

impl Part {
    /// The bytes of a slice from an offset on.
    pub fn rest_of(slice: &[u8], offset: usize) -> Self {
        let length = slice.len() - offset;
        let checksum = xxh3_64(&slice[offset..]).to_le_bytes();
        Self { offset: offset as u32, length: length as u32, checksum }
    }

    /// Its bytes, if they are intact.
    fn read(self, slice: &[u8]) -> Option<&[u8]> {
        let bytes = slice.get(self.offset as usize..)?.get(..self.length as usize)?;
        self.matches(bytes).then_some(bytes)
    }

    pub fn matches(self, bytes: &[u8]) -> bool {
        xxh3_64(bytes).to_le_bytes() == self.checksum
    }

    /// See [`Entry::address`].
    pub fn address(self) -> [u64; 2] {
        [u64::from(self.offset) << 32 | u64::from(self.length), u64::from_le_bytes(self.checksum)]
    }

    pub fn at([place, checksum]: [u64; 2]) -> Self {
        Self {
            offset: (place >> 32) as u32,
            length: place as u32,
            checksum: checksum.to_le_bytes(),
        }
    }

    fn page(self, slice: &[u8]) -> Option<Page> {
        postcard::from_bytes(self.read(slice)?).ok()
    }
}

impl Page {
    /// Appends a page to the slice that begins at `start`, and returns the entry for it.
    fn append(self, file: &mut Vec<u8>, start: usize) -> Result<(Part, Outline)> {
        let offset = file.len() - start;
        file.extend(postcard::to_vec(&self).map_err(JournalError::unwritable)?);
        let (Self::Chunks(entries) | Self::Pages(entries)) = self;
        let mut outlines = entries.into_iter().map(|(_, outline)| outline);
        let mut whole = outlines.next().ok_or_else(|| JournalError::unwritable("it is empty"))?;
        outlines.for_each(|outline| whole.merge(&outline));
        Ok((Part::rest_of(&file[start..], offset), whole))
    }
}

impl Slice {
    /// Appends the ticks with some sequences to a file. There must be at least one such tick.
    pub fn append(
        file: &mut Vec<u8>,
        encoder: &mut Encoder,
        grain: Grain,
        series: &[SeriesRows],
        sequences: Range<u64>,
    ) -> Result<Self> {
        let start = file.len();
        let mut entries = Vec::new();
        let encoded = encoder.encode(series, sequences, &mut |chunk, bytes| {
            let offset = file.len() - start;
            file.extend_from_slice(bytes);
            entries.extend(chunk.outline().map(|it| (Part::rest_of(&file[start..], offset), it)));
        });
        encoded.map_err(JournalError::unwritable)?;
        let chunks = Part::rest_of(&file[start..], 0);
        let pages =
            entries.chunks(grain.page()).map(|it| Page::Chunks(it.into()).append(file, start));
        let pages = pages.collect::<Result<Vec<_>>>()?;
        let (index, Outline { bounds, .. }) = match <[_; 1]>::try_from(pages) {
            Ok([only]) => only,
            Err(pages) => Page::Pages(pages).append(file, start)?,
        };
        Ok(Self { bounds, offset: start as u64, chunks, index })
    }

    /// From the first sequence up to, but without, the one after the last.
    pub fn sequences(&self) -> Range<u64> {
        self.bounds.range()
    }

    pub fn bytes(&self) -> u64 {
        u64::from(self.index.offset) + u64::from(self.index.length)
    }

    /// The entries of a page.
    pub fn entries(page: &[u8]) -> Option<Vec<Entry>> {
        let (entries, is_chunk) = match postcard::from_bytes(page).ok()? {
            Page::Chunks(entries) => (entries, true),
            Page::Pages(entries) => (entries, false),
        };
        let entry = |(part, outline): (Part, _)| Entry {
            outline,
            is_chunk,
            is_hole: false,
            address: part.address(),
        };
        Some(entries.into_iter().map(entry).collect())
    }

    /// Checks the bytes of the slice, which may be truncated. Returns the bytes of the intact
    /// chunks, in order, and the bounds of the damaged ones.
    pub fn intact_and_holes<'a>(&self, bytes: &'a [u8]) -> (Vec<&'a [u8]>, Vec<Bounds>) {
        if let Some(all) = self.chunks.read(bytes) {
            return (vec![all], Vec::new());
        }
        let pages: Vec<_> = match self.index.page(bytes) {
            Some(Page::Pages(all)) => all.iter().map(|(part, it)| (*part, it.bounds)).collect(),
            _ => vec![(self.index, self.bounds)],
        };
        let (pages, bounds): (Vec<_>, Vec<_>) = pages.into_iter().unzip();
        let mut intact = Vec::new();
        let mut holes = Vec::new();
        let unindexed = LazyCell::new(|| Unindexed::find(self, bytes));
        for (place, page) in pages.into_iter().enumerate() {
            let Some(Page::Chunks(entries)) = page.page(bytes) else {
                let (chunks, hole) = unindexed.of_page(&bounds, place);
                intact.extend(chunks.iter().filter_map(|it| Part::at(it.address).read(bytes)));
                holes.extend(hole);
                continue;
            };
            for (part, outline) in entries {
                match part.read(bytes) {
                    Some(chunk) => intact.push(chunk),
                    None => holes.push(outline.bounds),
                }
            }
        }
        (intact, holes)
    }
}
