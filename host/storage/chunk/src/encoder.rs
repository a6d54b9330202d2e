//! Cuts the ticks of a partition into chunks.

use crate::chunk::{Chunk, ChunkError};
use crate::outline::extremes;
use core::ops::Range;
use zepto_core::Tick;
use zepto_core::limits::CHUNK_TICKS_MAX;
use zepto_store::{SeriesRows, with_modern_cpu};

/// A series that fills a quarter of a chunk gets chunks of its own, because only a chunk of one
/// series has a summary.
const LARGE_PART: usize = 4;

/// A series is *scattered* if more of its chunks than this would have the same time, on average.
const OVERLAP_MAX: u128 = 3;
/// Chunks whose ticks are sorted together: 8 MiB.
const SORTED_CHUNKS: usize = 128;

/// Encodes chunks. Reuse the encoder: it has large buffers.
pub struct Encoder {
    /// Whether a scattered series is cut into chunks by time, so that their sequences overlap. A
    /// few late ticks would otherwise make a query for any time decode all chunks.
    pub cuts_by_time: bool,
    ticks_max: usize,
    chunk: Chunk,
    bytes: Vec<u8>,
    /// Each column is decoded into this buffer again, to verify it.
    back: Vec<u64>,
}

impl Encoder {
    /// For chunks of up to so many ticks. Only tests want fewer than [`CHUNK_TICKS_MAX`].
    pub fn new(ticks_max: usize) -> Self {
        Self {
            cuts_by_time: false,
            ticks_max: ticks_max.clamp(1, CHUNK_TICKS_MAX),
            chunk: Chunk::default(),
            bytes: Vec::new(),
            back: Vec::new(),
        }
    }

    /// Passes the ticks with some sequences to `take`, as chunks with their bytes. The series must
    /// be in order of their keys.
    ///
    /// # Errors
    /// [`ChunkError::Unfaithful`].
    pub fn encode(
        &mut self,
        all: &[SeriesRows],
        sequences: Range<u64>,
        take: &mut dyn FnMut(&Chunk, &[u8]),
    ) -> Result<(), ChunkError> {
        self.chunk.clear();
        for series in all {
            let count = series.count(&sequences) as usize;
            if count == 0 {
                continue;
            }
            let is_large = count * LARGE_PART >= self.ticks_max;
            self.end_if(is_large || count > self.room(), take)?;
            if self.cuts_by_time && count > self.ticks_max && self.is_scattered(series, &sequences)
            {
                self.cut_by_time(series.ticks(&sequences), take)?;
                continue;
            }
            for columns in series.columns(&sequences) {
                let mut done = 0;
                while done < columns.offsets.len() {
                    let end = columns.offsets.len().min(done + self.room());
                    self.chunk.extend(series.key(), &columns, done..end);
                    self.end_if(self.room() == 0, take)?;
                    done = end;
                }
            }
            for tick in series.staged(&sequences) {
                self.chunk.push(tick);
                self.end_if(self.room() == 0, take)?;
            }
            self.end_if(is_large, take)?;
        }
        self.end_if(true, take)
    }

    fn is_scattered(&self, series: &SeriesRows, sequences: &Range<u64>) -> bool {
        let mut first = u64::MAX;
        let mut last = 0;
        let mut covered = 0;
        for times in series
            .columns(sequences)
            .flat_map(|it| it.columns.event_times_ns.chunks(self.ticks_max))
        {
            let (low, high) = with_modern_cpu(
                #[inline(always)]
                || extremes(times),
            );
            first = first.min(low);
            last = last.max(high);
            covered += u128::from(high - low);
        }
        covered > OVERLAP_MAX * u128::from(last.saturating_sub(first))
    }

    fn cut_by_time(
        &mut self,
        mut all: impl Iterator<Item = Tick>,
        take: &mut dyn FnMut(&Chunk, &[u8]),
    ) -> Result<(), ChunkError> {
        loop {
            let mut ticks = Vec::from_iter(all.by_ref().take(SORTED_CHUNKS * self.ticks_max));
            if ticks.is_empty() {
                return Ok(());
            }
            ticks.sort_by_key(|tick| tick.event_time_ns);
            for ticks in ticks.chunks_mut(self.ticks_max) {
                ticks.sort_by_key(|tick| tick.sequence);
                ticks.iter().for_each(|tick| self.chunk.push(tick));
                self.end_if(true, take)?;
            }
        }
    }

    fn room(&self) -> usize {
        self.ticks_max - self.chunk.len()
    }

    fn end_if(
        &mut self,
        ends: bool,
        take: &mut dyn FnMut(&Chunk, &[u8]),
    ) -> Result<(), ChunkError> {
        if ends && self.chunk.len() > 0 {
            self.chunk.encode(&mut self.bytes, &mut self.back).ok_or(ChunkError::Unfaithful)?;
            take(&self.chunk, &self.bytes);
            self.chunk.clear();
        }
        Ok(())
    }
}
