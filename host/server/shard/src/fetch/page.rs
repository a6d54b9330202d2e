//! Makes and reads pages. Both take too long for the thread of a shard.

use core::ops::Range;
use std::collections::BTreeMap;
use zepto_chunk::{Chunk, ChunkError, Encoder};
use zepto_core::fetch::{Fetch, Page, Purpose, Retained};
use zepto_core::hash::partition_of;
use zepto_core::limits::{
    CHUNK_TICKS_MAX, FETCH_BYTES_MAX, FETCH_TICKS_MAX, FIRST_SEQUENCE_MAX, SYMBOLS_MAX, TABLES_MAX,
};
use zepto_core::slot::Expired;
use zepto_core::{Kind, Tick};
use zepto_store::cold::Bounds;
use zepto_store::{ColdImage, PartitionImage, ReadError, SeriesRows};

/// The most ticks of a chunk and of a page. Only tests want small ones.
#[derive(Clone, Copy, Debug)]
pub struct PageSize {
    /// Maximum number of ticks in a chunk.
    pub chunk: usize,
    /// Maximum number of ticks in a page.
    pub ticks: u64,
}

impl Default for PageSize {
    fn default() -> Self {
        Self { chunk: CHUNK_TICKS_MAX, ticks: FETCH_TICKS_MAX }
    }
}

/// What a shard gives to the thread that makes a page.
#[derive(Debug)]
pub struct Draft {
    pub(crate) fetch: Fetch,
    pub(crate) image: PartitionImage,
    pub(crate) size: PageSize,
    /// The page, still without ticks. Encoding lowers its end if the range contains too many ticks.
    pub(crate) page: Page,
    /// Whether the copy only balances the nodes, so that the page can wait.
    pub is_optional: bool,
    /// The cold holes that a new copy may inherit. The receiver must get them with the page.
    pub holes: Vec<Bounds>,
}

/// A decoded page that was validated against its request.
#[derive(Debug)]
pub struct Fetched {
    /// In order of table, symbol and sequence.
    pub ticks: Vec<Tick>,
    /// The page, without its chunks.
    pub page: Page,
    /// The holes of the owner within the page, which a new copy inherits.
    pub holes: Vec<Bounds>,
}

/// Why a page was not made.
#[derive(Debug, thiserror::Error)]
pub enum DraftError {
    /// [`ChunkError::Unfaithful`].
    #[error(transparent)]
    Chunk(#[from] ChunkError),
    /// Its ticks are cold, and cannot be read now.
    #[error(transparent)]
    Read(#[from] ReadError),
}

impl Draft {
    /// Makes the page.
    ///
    /// # Errors
    /// A page for a hole passes over damaged ticks, and says so. One for a new copy fails,
    /// unless they are among [`Self::holes`].
    pub fn encode(self) -> Result<Page, DraftError> {
        let Self { fetch, image, mut size, mut page, holes, .. } = self;
        let from = fetch.from;
        let kept_from = image.kept_from;
        let forgotten = image.forgotten;
        let cold = image.cold.clone();
        let mut all = image.into_rows(|key| fetch.wants(key));
        let mut encoder = Encoder::new(size.chunk);
        page.to = cold.first_of(&(from..page.to), size.ticks).end;
        let series = match fetch.purpose {
            Purpose::Repair { series, .. } => series,
            Purpose::Fill { .. } => ColdImage::ALL_SERIES,
        };
        let damaged = cold.load(series, from..page.to, &mut all)?;
        // The receiver evicts the page to show its holes, so the page must be settled.
        let is_inherited = |hole: &&Bounds| holes.contains(hole) && page.to <= page.settled;
        match (damaged.iter().find(|hole| !is_inherited(hole)), fetch.purpose) {
            (Some(hole), Purpose::Fill { .. }) => return Err(ReadError::Damaged(*hole).into()),
            (hole, _) => page.has_holes |= hole.is_some(),
        }
        loop {
            page.to = end_of(&all, from..page.to, size.ticks);
            page.chunks.clear();
            encoder.encode(&all, from..page.to, &mut |_, bytes| {
                page.chunks.extend_from_slice(bytes)
            })?;
            if page.chunks.len() <= FETCH_BYTES_MAX {
                break;
            }
            size.ticks /= 2;
        }
        let each = all.iter().map(|rows| Expired {
            table: rows.key().0,
            symbol: rows.key().1,
            below: rows.left.expired_below,
        });
        let expired = [forgotten].into_iter().chain(each).filter(|ticks| ticks.below > from);
        let expired =
            Vec::from_iter(expired.map(|it| Expired { below: it.below.min(page.to), ..it }));
        if kept_from > from || !expired.is_empty() {
            let mut unbroken = cold.keys(series, 1..from)?;
            unbroken.extend(all.iter().filter(|rows| rows.left.first < from).map(SeriesRows::key));
            page.retained = Some(Retained { unbroken: unbroken.into_iter().collect(), expired });
        }
        Ok(page)
    }
}

/// The end of a page with up to so many ticks. Deletions and retention leave sequences unused.
fn end_of(all: &[SeriesRows], sequences: Range<u64>, ticks: u64) -> u64 {
    let Some(first) = all.iter().filter_map(|rows| rows.first(&sequences)).min() else {
        return sequences.end;
    };
    let end = |length: u64| first.saturating_add(length).min(sequences.end);
    let fits =
        |length| all.iter().map(|rows| rows.count(&(first..end(length)))).sum::<u64>() <= ticks;
    let mut length = ticks.max(1);
    while end(length) < sequences.end && fits(length.saturating_mul(2)) {
        length = length.saturating_mul(2);
    }
    end(length)
}

impl Fetched {
    /// Decodes the answer to a request, in a cluster with 2^bits partitions.
    ///
    /// # Errors
    /// A chunk is damaged, or the page has what was not asked for.
    pub fn decode(fetch: &Fetch, mut page: Page, bits: u8) -> Result<Self, ChunkError> {
        let bytes = core::mem::take(&mut page.chunks);
        let mut chunk = Chunk::default();
        let mut ticks = Vec::new();
        let mut rest = &bytes[..];
        while !rest.is_empty() {
            chunk.decode(&mut rest)?;
            if (ticks.len() + chunk.ticks().len()) as u64 > FETCH_TICKS_MAX {
                return Err(ChunkError::Malformed);
            }
            ticks.extend(chunk.ticks());
        }
        let is_here = |table, symbol| {
            table < TABLES_MAX
                && symbol < SYMBOLS_MAX
                && partition_of(table, symbol, bits) == fetch.partition
        };
        let fits = |it: &Tick| {
            (fetch.from..page.to).contains(&it.sequence)
                && it.kind != Kind::CONTROL
                && fetch.wants((it.table, it.symbol))
                && is_here(it.table, it.symbol)
        };
        let expired = page.retained.as_ref().map_or(&[][..], |retained| &retained.expired);
        let is_valid = (fetch.from..=FIRST_SEQUENCE_MAX).contains(&page.to)
            && ticks.iter().all(fits)
            && ticks.is_sorted_by(|a, b| order(a) < order(b))
            && expired
                .iter()
                .all(|it| (1..=page.to).contains(&it.below) && is_here(it.table, it.symbol));
        if !is_valid {
            return Err(ChunkError::Malformed);
        }
        if !expired.is_empty() {
            // Discard the ticks that the source's retention was dropping while the page was made.
            let firsts =
                BTreeMap::from_iter(expired.iter().map(|it| ((it.table, it.symbol), it.below)));
            ticks.retain(|it| firsts.get(&(it.table, it.symbol)) <= Some(&it.sequence));
        }
        Ok(Self { ticks, page, holes: Vec::new() })
    }

    /// Adds the parts of [`Draft::holes`] that are within the page.
    ///
    /// # Errors
    /// The page is not one of a fill, or not settled, or a hole has impossible bounds.
    pub fn with_holes(self, fetch: &Fetch, holes: &[Bounds]) -> Result<Self, ChunkError> {
        let sequences = fetch.from..self.page.to;
        let holes = Vec::from_iter(holes.iter().filter_map(|hole| hole.within(&sequences)));
        let is_fill = matches!(fetch.purpose, Purpose::Fill { .. });
        let fits = |it: &Bounds| it.series.0 <= it.series.1 && it.times.0 <= it.times.1;
        if holes.is_empty()
            || is_fill && self.page.to <= self.page.settled && holes.iter().all(fits)
        {
            Ok(Self { holes, ..self })
        } else {
            Err(ChunkError::Malformed)
        }
    }
}

/// The order of the ticks in a page.
pub(super) fn order(tick: &Tick) -> (u16, u32, u64) {
    (tick.table, tick.symbol, tick.sequence)
}
