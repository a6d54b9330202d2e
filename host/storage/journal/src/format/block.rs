//! The blocks of a log. `docs/dev/journal-format.md` has their bytes.
//!
//! A file has blocks from the position in its name on. Checksums are seeded with stream and
//! position, so what is left of an earlier use of the file never passes.

use crate::disk::{DiskFile, retry};
use crate::format::dense::{self, RECORD_BYTES_MAX};
use crate::format::names::{Format, Kind, Stream};
use std::io;
use std::sync::Arc;
use xxhash_rust::xxh3::xxh3_64_with_seed;
use zepto_core::slot::{SLOT_BYTES, Slot};

/// The first word of a block in format 1.
const MAGIC: u64 = u64::from_le_bytes(*b"zeptoblk");
/// In format 2, the mask for the length in a block's first word. The other bits come from the
/// checksum seed.
const LENGTH: u64 = (1 << 40) - 1;
/// Bytes that a reader asks for at a time: blocks of one tick are common.
const READ_BYTES: u64 = 1 << 20;

/// A file of a log that is being written.
#[derive(Clone)]
pub(crate) struct LogFile {
    /// The position of its first byte.
    pub start: u64,
    pub format: Format,
    pub file: Arc<dyn DiskFile>,
}

impl LogFile {
    pub fn kind(&self) -> Kind {
        Kind::Log(self.start, self.format)
    }
}

fn header_bytes(format: Format) -> usize {
    match format {
        Format::One => 32,
        Format::Two => 16,
    }
}

/// The block of some records, in a buffer that grows if it has to.
pub(crate) fn encode<'a>(
    stream: Stream,
    format: Format,
    position: u64,
    records: &[Slot],
    buffer: &'a mut Vec<u8>,
) -> &'a [u8] {
    buffer.resize(buffer.len().max(header_bytes(format) + records.len() * RECORD_BYTES_MAX), 0);
    let (header, body) = buffer.split_at_mut(header_bytes(format));
    let seed = stream.seed(position);
    let length = match format {
        Format::One => put(records.as_flattened(), body),
        Format::Two => dense::encode(records, body),
    };
    let sum = xxh3_64_with_seed(&body[..length], seed);
    let before = match format {
        Format::One => put(&[MAGIC, position, records.len() as u64, sum], header),
        Format::Two => put(&[seed & !LENGTH | length as u64, sum], header),
    };
    &buffer[..before + length]
}

fn put(words: &[u64], bytes: &mut [u8]) -> usize {
    for (cell, word) in bytes.as_chunks_mut().0.iter_mut().zip(words) {
        *cell = word.to_le_bytes();
    }
    size_of_val(words)
}

fn words<const N: usize>(bytes: &[u8]) -> [u64; N] {
    let cells = bytes.as_chunks().0;
    core::array::from_fn(|word| u64::from_le_bytes(cells[word]))
}

/// Replaces `records` by those in the body of a block; `None` if it is malformed.
pub(crate) fn decode(format: Format, body: &[u8], records: &mut Vec<Slot>) -> Option<()> {
    records.clear();
    match format {
        Format::One => {
            let slots = body.as_chunks::<{ SLOT_BYTES as usize }>().0;
            records.extend(slots.iter().map(|slot| words(slot)));
        }
        Format::Two => dense::decode(body, records)?,
    }
    Some(())
}

/// Reads the blocks of one file.
pub(crate) struct Blocks<'a> {
    stream: Stream,
    format: Format,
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
    pub fn new(
        stream: Stream,
        format: Format,
        file: &'a dyn DiskFile,
        start: u64,
    ) -> io::Result<Self> {
        let size = retry(|| file.size())?;
        Ok(Self {
            stream,
            format,
            file,
            size,
            start,
            position: start,
            buffer: Vec::new(),
            buffered: 0,
        })
    }

    /// The body of the next block; `None` if there is none, or it is not intact.
    pub fn next(&mut self) -> io::Result<Option<&[u8]>> {
        let position = self.position;
        let format = self.format;
        let seed = self.stream.seed(self.position);
        let offset = position - self.start;
        let before = header_bytes(format) as u64;
        let Some(header) = self.bytes(offset, before)? else { return Ok(None) };
        let (is_here, length, sum) = match format {
            Format::One => {
                let [magic, place, count, sum] = words(header);
                ((magic, place) == (MAGIC, position), count.saturating_mul(SLOT_BYTES), sum)
            }
            Format::Two => {
                let [first, sum] = words(header);
                ((first ^ seed) & !LENGTH == 0, first & LENGTH, sum)
            }
        };
        if !is_here || length == 0 {
            return Ok(None);
        }
        let body = self.bytes(offset + before, length)?;
        let is_intact = body.is_some_and(|body| xxh3_64_with_seed(body, seed) == sum);
        let end = position.checked_add(length.saturating_add(before));
        let Some(end) = end.filter(|_| is_intact) else { return Ok(None) };
        self.position = end;
        self.bytes(offset + before, length)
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
