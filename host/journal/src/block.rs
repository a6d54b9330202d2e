//! The blocks of a log.
//!
//! A block is a header of 32 bytes and its records, of 64 bytes each. The header is `zeptoblk`, the
//! position of the block in the log of its shard, the number of records, and their xxh3, seeded
//! with stream and position. All words are little-endian. A file has blocks from the position in
//! its name on.

use crate::disk::{DiskFile, retry};
use crate::names::Stream;
use std::io;
use xxhash_rust::xxh3::xxh3_64_with_seed;
use zepto_core::slot::{SLOT_BYTES, Slot};

const MAGIC: u64 = u64::from_le_bytes(*b"zeptoblk");
const HEADER_BYTES: usize = 32;
/// Bytes that a reader asks for at a time: blocks of one tick are common.
const READ_BYTES: u64 = 1 << 20;

/// Replaces `bytes` by the block of some records.
pub(crate) fn encode(stream: Stream, position: u64, records: &[Slot], bytes: &mut Vec<u8>) {
    bytes.resize(HEADER_BYTES + size_of_val(records), 0);
    let (header, body) = bytes.split_at_mut(HEADER_BYTES);
    put(records.as_flattened(), body);
    let sum = xxh3_64_with_seed(body, stream.seed(position));
    put(&[MAGIC, position, records.len() as u64, sum], header);
}

fn put(words: &[u64], bytes: &mut [u8]) {
    for (cell, word) in bytes.as_chunks_mut().0.iter_mut().zip(words) {
        *cell = word.to_le_bytes();
    }
}

fn words<const N: usize>(bytes: &[u8]) -> [u64; N] {
    let cells = bytes.as_chunks().0;
    core::array::from_fn(|word| u64::from_le_bytes(cells[word]))
}

/// Reads the blocks of one file.
pub(crate) struct Blocks<'a> {
    stream: Stream,
    file: &'a dyn DiskFile,
    size: u64,
    /// The position of the file's first byte.
    start: u64,
    /// The position of the next block.
    pub position: u64,
    buffer: Vec<u8>,
    /// The offset of the buffer in the file.
    buffered: u64,
}

impl<'a> Blocks<'a> {
    pub fn new(stream: Stream, file: &'a dyn DiskFile, start: u64) -> io::Result<Self> {
        let size = retry(|| file.size())?;
        Ok(Self { stream, file, size, start, position: start, buffer: Vec::new(), buffered: 0 })
    }

    /// The records of the next block; `None` if there is none, or it is not intact.
    pub fn next(&mut self) -> io::Result<Option<impl Iterator<Item = Slot> + '_>> {
        let (position, seed) = (self.position, self.stream.seed(self.position));
        let offset = position - self.start;
        let Some(header) = self.bytes(offset, HEADER_BYTES as u64)? else { return Ok(None) };
        let [magic, place, count, sum] = words(header);
        if (magic, place) != (MAGIC, position) || count == 0 {
            return Ok(None);
        }
        let length = count.saturating_mul(SLOT_BYTES);
        let body = self.bytes(offset + HEADER_BYTES as u64, length)?;
        let is_intact = body.is_some_and(|body| xxh3_64_with_seed(body, seed) == sum);
        let end = position.checked_add(length.saturating_add(HEADER_BYTES as u64));
        let Some(end) = end.filter(|_| is_intact) else { return Ok(None) };
        self.position = end;
        let body = self.bytes(offset + HEADER_BYTES as u64, length)?.unwrap_or_default();
        Ok(Some(body.chunks_exact(SLOT_BYTES as usize).map(words)))
    }

    /// Some bytes of the file; `None` if it ends before.
    fn bytes(&mut self, offset: u64, length: u64) -> io::Result<Option<&[u8]>> {
        if offset.saturating_add(length) > self.size {
            return Ok(None);
        }
        if offset + length > self.buffered + self.buffer.len() as u64 {
            self.buffer.resize(length.max(READ_BYTES).min(self.size - offset) as usize, 0);
            retry(|| self.file.read_at(&mut self.buffer, offset))?;
            self.buffered = offset;
        }
        Ok(Some(&self.buffer[(offset - self.buffered) as usize..][..length as usize]))
    }
}
