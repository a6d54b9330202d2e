//! Finds the chunks of a slice whose index is damaged, by their own checksums.

use super::slice::{Part, Slice};
use zepto_chunk::Chunk;
use zepto_store::cold::{Bounds, Entry};

/// The intact chunks of a slice, in order.
pub(crate) struct Unindexed {
    chunks: Vec<Entry>,
    has_all: bool,
}

impl Unindexed {
    /// Searches what a file has of the slice. If any chunk does not fit the manifest, the bytes are
    /// those of another file, and none counts.
    pub fn find(slice: &Slice, bytes: &[u8]) -> Self {
        let bytes = &bytes[..bytes.len().min(slice.chunks.length as usize)];
        let mut offset = 0;
        let mut chunk = Chunk::default();
        let mut chunks = Vec::new();
        while let Some(mut rest) = bytes.get(offset..) {
            let Some(outline) = chunk.decode(&mut rest).ok().and_then(|()| chunk.outline()) else {
                offset += 1;
                continue;
            };
            let part = Part::rest_of(&bytes[..bytes.len() - rest.len()], offset);
            offset += part.length as usize;
            chunks.push(Entry { outline, is_chunk: true, is_hole: false, address: part.address() });
        }
        let has_all = slice.chunks.matches(bytes);
        let fit = chunks.iter().all(|it| is_within(it, &slice.bounds))
            && rest(slice.bounds, &chunks).is_some();
        chunks.retain(|_| has_all || fit);
        Self { chunks, has_all }
    }

    /// The intact chunks that the page at `place` has listed, and the hole that its other chunks
    /// leave. `pages` has the bounds of all pages of the slice.
    pub fn of_page(&self, pages: &[Bounds], place: usize) -> (Vec<Entry>, Option<Bounds>) {
        let page = pages[place];
        let before = pages[..place].iter().map(|it| it.ticks).fold(0, u64::saturating_add);
        let mut chunks = self.chunks.clone();
        let mut sum = 0;
        chunks.retain(|chunk| {
            sum += chunk.outline.bounds.ticks;
            if self.has_all {
                before < sum && sum - before <= page.ticks
            } else {
                pages.iter().enumerate().all(|(at, it)| is_within(chunk, it) == (at == place))
            }
        });
        let hole = rest(page, &chunks);
        (chunks, hole)
    }
}

fn is_within(chunk: &Entry, whole: &Bounds) -> bool {
    let mut both = *whole;
    both.merge(&Bounds { ticks: 0, digest: 0, ..chunk.outline.bounds });
    both == *whole
}

/// Subtracts the ticks of some chunks from bounds; `None` if no tick is left.
fn rest(whole: Bounds, chunks: &[Entry]) -> Option<Bounds> {
    chunks.iter().map(|chunk| chunk.outline.bounds).try_fold(whole, |left, chunk| {
        let ticks = left.ticks.checked_sub(chunk.ticks).filter(|ticks| *ticks > 0)?;
        Some(Bounds { ticks, digest: left.digest.wrapping_sub(chunk.digest), ..left })
    })
}
