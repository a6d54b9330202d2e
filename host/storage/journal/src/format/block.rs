//! The blocks of a log. `docs/dev/journal-format.md` has their bytes.
//!
//! A file has blocks from the position in its name on. Checksums are seeded with stream and
//! position, so what is left of an earlier use of the file never passes.

use crate::disk::{DiskFile, retry};
use crate::format::dense::{self, RECORD_BYTES_MAX};
use crate::format::names::{Kind, Stream};
use std::io;
use std::sync::Arc;
use xxhash_rust::xxh3::xxh3_64_with_seed;
use zepto_core::slot::Slot;

const HEADER_BYTES: usize = 16;
/// The mask for the length in a block's first word. The other bits come from the checksum seed.
const LENGTH: u64 = (1 << 40) - 1;
/// Bytes that a reader asks for at a time: blocks of one tick are common.
const READ_BYTES: u64 = 1 << 20;

/// A file of a log that is being written.
#[derive(Clone)]
pub(crate) struct LogFile {
    /// The position of its first byte.
    pub start: u64,
    pub file: Arc<dyn DiskFile>,
}

impl LogFile {
    pub fn kind(&self) -> Kind {
        Kind::Log(self.start)
    }
}

/// What a block says about its records.
pub(crate) struct Header {
    /// Their bytes.
    pub length: u64,
    pub checksum: u64,
}

/// How the blocks of a format are read.
pub(crate) struct Framing {
    pub header_bytes: u64,
    /// Decodes a header, unless it belongs to another position or seed than these two.
    pub header: fn(&[u8], u64, u64) -> Option<Header>,
    /// Appends the records in the body of a block; `None` if it is malformed.
    pub decode: fn(&[u8], &mut Vec<Slot>) -> Option<()>,
}

/// The blocks that [`encode`] makes.
pub(crate) const BLOCKS: Framing = Framing {
    header_bytes: HEADER_BYTES as u64,
    header: |bytes, _, seed| {
        let [first, checksum] = words(bytes);
        ((first ^ seed) & !LENGTH == 0).then_some(Header { length: first & LENGTH, checksum })
    },
    decode: dense::decode,
};

/// The block of some records, in a buffer that grows if it has to.
pub(crate) fn encode<'a>(
    stream: Stream,
    position: u64,
    records: &[Slot],
    buffer: &'a mut Vec<u8>,
) -> &'a [u8] {
    buffer.resize(buffer.len().max(HEADER_BYTES + records.len() * RECORD_BYTES_MAX), 0);
    let (header, body) = buffer.split_at_mut(HEADER_BYTES);
    let seed = stream.seed(position);
    let length = dense::encode(records, body);
    let words = [seed & !LENGTH | length as u64, xxh3_64_with_seed(&body[..length], seed)];
    header.copy_from_slice(words.map(u64::to_le_bytes).as_flattened());
    &buffer[..HEADER_BYTES + length]
}

/// The first words of some bytes.
pub(crate) fn words<const N: usize>(bytes: &[u8]) -> [u64; N] {
    let cells = bytes.as_chunks().0;
    core::array::from_fn(|word| u64::from_le_bytes(cells[word]))
}

/// Reads the blocks of one file.
pub(crate) struct Blocks<'a> {
    stream: Stream,
    framing: &'a Framing,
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
        framing: &'a Framing,
        file: &'a dyn DiskFile,
        start: u64,
    ) -> io::Result<Self> {
        let size = retry(|| file.size())?;
        Ok(Self {
            stream,
            framing,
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
        let framing = self.framing;
        let seed = self.stream.seed(self.position);
        let offset = position - self.start;
        let before = framing.header_bytes;
        let Some(header) = self.bytes(offset, before)? else { return Ok(None) };
        let header = (framing.header)(header, position, seed).filter(|it| it.length > 0);
        let Some(Header { length, checksum }) = header else { return Ok(None) };
        let body = self.bytes(offset + before, length)?;
        let is_intact = body.is_some_and(|body| xxh3_64_with_seed(body, seed) == checksum);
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
