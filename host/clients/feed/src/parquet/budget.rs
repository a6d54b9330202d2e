//! Limits the memory for the pages of all columns together.
//!
//! The Parquet library decompresses a whole page into a buffer of the size that the page header
//! claims, and aborts the process if the allocation fails. It does not expose the headers, so this
//! module parses the sizes before the library reads them.

use std::io::{BufRead, BufReader};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, LazyLock};

use bytes::Bytes;
use parquet::basic::Encoding;
use parquet::column::page::Page;
use parquet::errors::{ParquetError, Result};
use parquet::file::reader::{ChunkReader, Length};

use super::pages::Stored;

/// Half of a container's memory, because a column keeps its page while it unpacks the next one.
static BYTES_MAX: LazyLock<u64> =
    LazyLock::new(|| (zepto_cgroup::memory_bytes().unwrap_or(u64::MAX) / 2).min(8 << 30));
/// Once the pages total this many bytes, each new page is checked by a trial allocation, which must
/// leave this many bytes free for the rest of the feed.
const LARGE_BYTES: u64 = 16 << 20;
/// In Thrift's compact protocol: the next field follows, and is a number of 32 bits.
const NEXT_NUMBER: u8 = 0x15;
/// The memory of a dictionary of short texts with their parsed values, for each byte of its page.
const DECODED_DICTIONARY: u64 = 10;
/// A page of texts with a delta encoding decodes all its lengths at once: up to two for a value.
const LENGTHS_BYTES: u64 = 8;
const DICTIONARY_PAGE: u64 = 2;

/// The pages of a row group do not fit.
#[derive(Debug, thiserror::Error)]
#[error(
    "the pages of its columns need {} MiB or more at once, and there is not that much memory for \
     them; write the file with smaller pages or row groups",
    .0.div_ceil(1 << 20)
)]
pub(super) struct TooLarge(u64);

impl From<TooLarge> for ParquetError {
    fn from(error: TooLarge) -> Self {
        Self::External(error.into())
    }
}

/// The bytes that the columns of a row group hold.
#[derive(Clone, Default)]
pub(super) struct Budget(Arc<AtomicU64>);

/// One column's view of the file, which charges each page to the shared budget.
pub(super) struct Metered {
    file: Arc<Stored>,
    budget: Budget,
    /// The bytes charged for the column's current data page.
    held: AtomicU64,
    /// The unpacked size of its last page.
    claimed: AtomicU64,
}

#[derive(Debug, PartialEq)]
struct Header {
    kind: u64,
    unpacked_bytes: u64,
    packed_bytes: u64,
}

impl Header {
    /// Reads the first three fields, which all writers put in this order.
    fn parse(bytes: &[u8]) -> Option<Self> {
        let mut bytes = bytes.iter().copied();
        let mut field = || {
            bytes.next().filter(|tag| *tag == NEXT_NUMBER)?;
            let mut zigzag = 0;
            for (shift, byte) in (0..35).step_by(7).zip(&mut bytes) {
                zigzag |= u64::from(byte & 0x7f) << shift;
                if byte < 0x80 {
                    return Some(u64::from(zigzag as u32 >> 1));
                }
            }
            None
        };
        Some(Self { kind: field()?, unpacked_bytes: field()?, packed_bytes: field()? })
    }
}

impl Metered {
    pub fn new(file: &Arc<Stored>, budget: &Budget) -> Arc<Self> {
        Arc::new(Self {
            file: Arc::clone(file),
            budget: budget.clone(),
            held: 0.into(),
            claimed: 0.into(),
        })
    }

    /// For a second reading of pages that the budget has granted already.
    pub fn without_charge(&self) -> Arc<Self> {
        Self::new(&self.file, &Budget::default())
    }

    /// The bytes that the budget has granted to the last page.
    pub fn claimed(&self) -> u64 {
        self.claimed.load(Relaxed)
    }

    fn admit(&self, header: &Header, bytes_max: u64) -> Result<(), TooLarge> {
        self.claimed.store(header.unpacked_bytes, Relaxed);
        let mut bytes = header.unpacked_bytes;
        if header.kind == DICTIONARY_PAGE {
            // A dictionary stays in memory until the row group ends, so its charge is not released.
            bytes *= DECODED_DICTIONARY;
        } else {
            self.budget.0.fetch_sub(self.held.swap(bytes, Relaxed), Relaxed);
        }
        // Cap the compressed size, because a page larger than the file is never allocated.
        self.charge(bytes, header.packed_bytes.min(self.file.len()), bytes_max)
    }

    /// Adds what the library allocates to decode the last page of a chunk with so many rows.
    pub fn admit_decoding(&self, page: Page, rows: usize) -> Result<Page> {
        if let Encoding::DELTA_BYTE_ARRAY | Encoding::DELTA_LENGTH_BYTE_ARRAY = page.encoding() {
            let bytes = u64::from(page.num_values()).min(rows as u64) * LENGTHS_BYTES;
            self.held.fetch_add(bytes, Relaxed);
            self.charge(bytes, 0, *BYTES_MAX)?;
        }
        Ok(page)
    }

    /// Takes `bytes` from the budget. `passing_bytes` more are needed for a moment.
    fn charge(&self, bytes: u64, passing_bytes: u64, bytes_max: u64) -> Result<(), TooLarge> {
        let total = self.budget.0.fetch_add(bytes, Relaxed) + bytes;
        let is_refused = total + passing_bytes >= LARGE_BYTES
            && !can_allocate(bytes + passing_bytes + LARGE_BYTES);
        if total > bytes_max || is_refused { Err(TooLarge(total)) } else { Ok(()) }
    }
}

/// Whether the system grants so many bytes now, as under `ulimit`. None of them is touched.
fn can_allocate(bytes: u64) -> bool {
    let mut trial = Vec::<u8>::new();
    let is_granted = trial.try_reserve_exact(bytes as usize).is_ok();
    // Otherwise the compiler may leave out the allocation.
    core::hint::black_box(&trial);
    is_granted
}

impl Length for Metered {
    fn len(&self) -> u64 {
        self.file.len()
    }
}

impl ChunkReader for Metered {
    type T = BufReader<Stored>;

    /// The library calls this only for page headers, and reports malformed headers itself.
    fn get_read(&self, from: u64) -> Result<Self::T> {
        let mut reader = self.file.get_read(from)?;
        if let Some(header) = Header::parse(reader.fill_buf()?) {
            self.admit(&header, *BYTES_MAX)?;
        }
        Ok(reader)
    }

    fn get_bytes(&self, from: u64, length: usize) -> Result<Bytes> {
        self.file.get_bytes(from, length)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_share_one_budget_and_a_page_replaces_the_one_before() {
        let page = Header::parse(&[0x15, 0, 0x15, 0xa0, 0x06, 0x15, 0x0e]).unwrap();
        assert_eq!(page, Header { kind: 0, unpacked_bytes: 400, packed_bytes: 7 });
        let file =
            Arc::new(Stored { file: tempfile::tempfile().unwrap().into(), from: 0, bytes: 0 });
        let budget = Budget::default();
        let columns = [(); 3].map(|()| Metered::new(&file, &budget));
        let fits = [0, 1, 0, 1, 2].map(|column| columns[column].admit(&page, 1_000).is_ok());
        assert_eq!(fits, [true, true, true, true, false]);
    }
}
