//! Guards against damaged files, because the Parquet library trusts the lengths in a file.

use std::cell::Cell;
use std::fs::File;
use std::io::{self, BufReader, Read};
use std::iter::Peekable;
use std::os::unix::fs::FileExt;
use std::panic::{self, AssertUnwindSafe};
use std::sync::{Arc, Once};

use bytes::Bytes;
use parquet::column::page::{Page, PageMetadata, PageReader};
use parquet::errors::{ParquetError, Result};
use parquet::file::reader::{ChunkReader, Length};

/// Bytes that are read at a time for the header of a page.
const HEADER_BYTES: usize = 512;

thread_local! {
    /// Whether a panic of this thread becomes an error.
    static IS_GUARDED: Cell<bool> = const { Cell::new(false) };
}

/// Calls the library, which panics on some damaged pages. That becomes an error, and prints
/// nothing.
pub(super) fn guarded<T>(call: impl FnOnce() -> Result<T>) -> Result<T> {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let earlier = panic::take_hook();
        panic::set_hook(Box::new(move |panic| {
            if !IS_GUARDED.get() {
                earlier(panic);
            }
        }));
    });
    IS_GUARDED.set(true);
    let result = panic::catch_unwind(AssertUnwindSafe(call));
    IS_GUARDED.set(false);
    result.unwrap_or_else(|_| Err(ParquetError::General("its values cannot be decoded".into())))
}

/// A file from some byte on.
#[derive(Clone)]
pub(super) struct Stored {
    pub(super) file: Arc<File>,
    pub(super) from: u64,
    pub(super) bytes: u64,
}

impl Read for Stored {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.file.read_at(buffer, self.from).inspect(|bytes| self.from += *bytes as u64)
    }
}

impl Length for Stored {
    fn len(&self) -> u64 {
        self.bytes
    }
}

impl ChunkReader for Stored {
    type T = BufReader<Self>;

    fn get_read(&self, from: u64) -> Result<Self::T> {
        let rest = Self { file: Arc::clone(&self.file), from, ..*self };
        Ok(BufReader::with_capacity(HEADER_BYTES, rest))
    }

    fn get_bytes(&self, from: u64, length: usize) -> Result<Bytes> {
        if from.saturating_add(length as u64) > self.bytes {
            return Err(ParquetError::General("a part ends behind the file".into()));
        }
        let mut bytes = vec![0; length];
        self.file.read_exact_at(&mut bytes, from)?;
        Ok(bytes.into())
    }
}

/// Pages that are read one after the other.
pub(super) struct Pages(Peekable<Box<dyn Iterator<Item = Result<Page>> + Send>>);

impl Pages {
    fn boxed(pages: Box<dyn Iterator<Item = Result<Page>> + Send>) -> Box<dyn PageReader> {
        Box::new(Self(pages.peekable()))
    }

    /// Pages in memory.
    pub(super) fn listed(pages: Vec<Page>) -> Box<dyn PageReader> {
        Self::boxed(Box::new(pages.into_iter().map(Ok)))
    }

    /// Refuses a dictionary page that claims more entries than it has bytes, because the library
    /// would allocate memory for all of them.
    pub(super) fn checked(
        pages: impl Iterator<Item = Result<Page>> + Send + 'static,
    ) -> Box<dyn PageReader> {
        let check = |page: Page| match &page {
            Page::DictionaryPage { buf, num_values, .. } if *num_values as usize > buf.len() => {
                Err(ParquetError::General("a dictionary has more entries than bytes".into()))
            }
            _ => Ok(page),
        };
        Self::boxed(Box::new(pages.map(move |page| page.and_then(check))))
    }
}

impl Iterator for Pages {
    type Item = Result<Page>;

    fn next(&mut self) -> Option<Self::Item> {
        self.0.next()
    }
}

impl PageReader for Pages {
    fn get_next_page(&mut self) -> Result<Option<Page>> {
        self.next().transpose()
    }

    fn peek_next_page(&mut self) -> Result<Option<PageMetadata>> {
        Err(ParquetError::General("no page is skipped, so none is looked at before".into()))
    }

    /// Whether the list that the last page ends with is complete.
    fn at_record_boundary(&mut self) -> Result<bool> {
        Ok(self.0.peek().is_none())
    }

    fn skip_next_page(&mut self) -> Result<()> {
        self.get_next_page().map(drop)
    }
}
