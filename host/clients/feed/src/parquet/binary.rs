//! Columns of texts and long decimals, as indexes into their dictionary.
//!
//! The Parquet library creates a reference-counted buffer for each such value, which costs more
//! than the rest of the row. This module substitutes the dictionary 1, 2, 3 and so on, so that the
//! library returns indexes instead.

use std::sync::Arc;

use parquet::basic::{Encoding, Type as Physical};
use parquet::column::page::{Page, PageReader};
use parquet::column::reader::{ColumnReader, get_column_reader};
use parquet::errors::{ParquetError, Result};
use parquet::schema::types::{ColumnDescPtr, ColumnDescriptor, Type};

use super::pages::Pages;
use crate::table::column::Texts;

/// A column chunk of byte strings that is being read.
pub(super) struct Binary {
    column: ColumnDescPtr,
    pages: Box<dyn PageReader>,
    /// The dictionary of numbers, and its length.
    numbers: Option<Page>,
    pub(super) entries: usize,
    /// The reader of the current page.
    page: Option<ColumnReader>,
}

/// Appends up to `rows` rows of a page, and returns their number.
fn read_page(
    page: &mut ColumnReader,
    rows: usize,
    levels: &mut Vec<i16>,
    texts: &mut Texts,
    indexes: &mut Vec<i32>,
    is_text: bool,
) -> Result<usize> {
    let push = |bytes: &[u8]| texts.push(if is_text { bytes.trim_ascii() } else { bytes });
    Ok(match page {
        ColumnReader::Int32ColumnReader(reader) => {
            reader.read_records(rows, Some(levels), None, indexes)?.0
        }
        ColumnReader::ByteArrayColumnReader(reader) => {
            let mut values = Vec::new();
            let (rows, ..) = reader.read_records(rows, Some(levels), None, &mut values)?;
            indexes.extend(values.iter().map(|value| value.data()).map(push));
            rows
        }
        ColumnReader::FixedLenByteArrayColumnReader(reader) => {
            let mut values = Vec::new();
            let (rows, ..) = reader.read_records(rows, Some(levels), None, &mut values)?;
            indexes.extend(values.iter().map(|value| value.data()).map(push));
            rows
        }
        _ => 0,
    })
}

impl Binary {
    pub(super) fn new(column: ColumnDescPtr, pages: Box<dyn PageReader>) -> Self {
        Self { column, pages, numbers: None, entries: 0, page: None }
    }

    /// Appends the index of each value of up to `rows` rows, and returns the number of rows.
    /// `texts` keeps the dictionary from call to call.
    pub(super) fn read(
        &mut self,
        rows: usize,
        levels: &mut Vec<i16>,
        texts: &mut Texts,
        indexes: &mut Vec<i32>,
        is_text: bool,
    ) -> Result<usize> {
        texts.truncate(self.entries);
        let mut done = 0;
        loop {
            if let Some(page) = &mut self.page {
                done += read_page(page, rows - done, levels, texts, indexes, is_text)?;
            }
            if done == rows {
                return Ok(done);
            }
            match self.pages.get_next_page()? {
                None => return Ok(done),
                Some(Page::DictionaryPage { buf, num_values, .. }) => {
                    self.take_dictionary(buf, num_values, texts, is_text)?;
                }
                Some(page) => self.page = Some(self.open(page)?),
            }
        }
    }

    fn reader(&self, of: Arc<Type>, level: i16, pages: Vec<Page>) -> ColumnReader {
        let column = ColumnDescriptor::new(of, level, 0, self.column.path().clone());
        get_column_reader(Arc::new(column), Pages::listed(pages))
    }

    fn open(&self, page: Page) -> Result<ColumnReader> {
        let level = self.column.max_def_level();
        if !matches!(page.encoding(), Encoding::PLAIN_DICTIONARY | Encoding::RLE_DICTIONARY) {
            return Ok(self.reader(self.column.self_type_ptr(), level, vec![page]));
        }
        let numbers = self.numbers.clone();
        let numbers = numbers.ok_or(ParquetError::General("a dictionary is missing".into()))?;
        let of = Type::primitive_type_builder("index", Physical::INT32).build()?;
        Ok(self.reader(Arc::new(of), level, vec![numbers, page]))
    }

    fn take_dictionary(
        &mut self,
        buf: bytes::Bytes,
        num_values: u32,
        texts: &mut Texts,
        is_text: bool,
    ) -> Result<()> {
        if self.numbers.is_some() || self.page.is_some() {
            return Err(ParquetError::General("a dictionary follows other pages".into()));
        }
        let encoding = Encoding::PLAIN;
        let def_level_encoding = Encoding::RLE;
        let rep_level_encoding = Encoding::RLE;
        let as_data = Page::DataPage {
            buf,
            num_values,
            encoding,
            def_level_encoding,
            rep_level_encoding,
            statistics: None,
        };
        let mut reader = self.reader(self.column.self_type_ptr(), 0, vec![as_data]);
        let rows = num_values as usize;
        let mut indexes = Vec::new();
        self.entries = read_page(&mut reader, rows, &mut Vec::new(), texts, &mut indexes, is_text)?;
        let buf = indexes.iter().flat_map(|index| index.to_le_bytes()).collect();
        self.numbers = Some(Page::DictionaryPage { buf, num_values, encoding, is_sorted: false });
        Ok(())
    }
}
