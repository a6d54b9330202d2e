//! Cuts the ticks of a partition into chunks.

use crate::chunk::{Chunk, ChunkError};
use core::ops::Range;
use zepto_core::limits::CHUNK_TICKS_MAX;
use zepto_store::SeriesRows;

/// A series with this part of a chunk shares none, so that its chunks have summaries.
const LARGE_PART: usize = 4;

/// Encodes chunks. Use it again: it has large buffers.
pub struct Encoder {
    ticks_max: usize,
    chunk: Chunk,
    bytes: Vec<u8>,
    back: Vec<u64>,
}

impl Encoder {
    /// For chunks of up to so many ticks. Only tests want fewer than [`CHUNK_TICKS_MAX`].
    pub fn new(ticks_max: usize) -> Self {
        let (chunk, bytes, back) = Default::default();
        Self { ticks_max: ticks_max.clamp(1, CHUNK_TICKS_MAX), chunk, bytes, back }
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
