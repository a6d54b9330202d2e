//! Reads a column of lists of texts or whole numbers. Each list becomes one text with commas.

use std::io::Write as _;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use parquet::basic::Type;
use parquet::column::page::PageReader;
use parquet::column::reader::{ColumnReader, ColumnReaderImpl, get_column_reader};
use parquet::data_type::DataType;
use parquet::errors::{ParquetError, Result};
use parquet::schema::types::{ColumnDescPtr, ColumnDescriptor};

use super::pages::Pages;
use crate::table::column::Texts;
use crate::table::distinct::Distinct;

/// The most values of the pages that one batch of rows opens. The library reads a list whole, and a
/// few bytes can claim any length.
const VALUES_MAX: u64 = 1 << 25;

/// The name of the list that a column has the values of, if it can be read.
pub(super) fn name_of(column: &ColumnDescriptor) -> Option<String> {
    let is_read = matches!(column.physical_type(), Type::BYTE_ARRAY | Type::INT32 | Type::INT64);
    (is_read && column.max_rep_level() == 1).then(|| column.path().parts()[0].clone())
}

/// A column chunk of lists that is being read.
pub(super) struct Lists {
    reader: ColumnReader,
    /// The definition level of a value that is not null.
    present: i16,
    /// The values of the pages that this batch has opened.
    opened: Arc<AtomicU64>,
    distinct: Distinct,
}

/// The levels of some lists, and their values as texts.
#[derive(Default)]
struct Values {
    definitions: Vec<i16>,
    repetitions: Vec<i16>,
    text: Vec<u8>,
    /// Where each value ends in `text`.
    ends: Vec<usize>,
}

impl Values {
    fn read<T: DataType>(
        reader: &mut ColumnReaderImpl<T>,
        rows: usize,
        show: impl Fn(&T::T, &mut Vec<u8>) -> std::io::Result<()>,
    ) -> Result<Self> {
        let mut own = Self::default();
        let mut values = Vec::new();
        let Self { definitions, repetitions, text, ends } = &mut own;
        reader.read_records(rows, Some(definitions), Some(repetitions), &mut values)?;
        for value in &values {
            show(value, text)?;
            ends.push(text.len());
        }
        Ok(own)
    }
}

impl Lists {
    pub(super) fn new(column: ColumnDescPtr, pages: Box<dyn PageReader>) -> Self {
        let opened = Arc::new(AtomicU64::new(0));
        let counted = Arc::clone(&opened);
        let pages = Pages::checked(pages.map(move |page| {
            let page = page?;
            let values = u64::from(page.num_values());
            if counted.fetch_add(values, Relaxed) + values > VALUES_MAX {
                let why = format!("a page of lists has over {VALUES_MAX} values");
                return Err(ParquetError::General(why));
            }
            Ok(page)
        }));
        let present = column.max_def_level();
        let reader = get_column_reader(column, pages);
        Self { reader, present, opened, distinct: Distinct::default() }
    }

    /// Appends the indexes of the next rows' texts.
    pub(super) fn read(
        &mut self,
        rows: usize,
        texts: &mut Texts,
        indexes: &mut Vec<i32>,
    ) -> Result<()> {
        const LIST_BYTES_MAX: usize = 256;
        self.opened.store(0, Relaxed);
        let values = match &mut self.reader {
            ColumnReader::ByteArrayColumnReader(reader) => {
                Values::read(reader, rows, |value, text| {
                    text.write_all(&value.data()[..value.len().min(LIST_BYTES_MAX)])
                })?
            }
            ColumnReader::Int32ColumnReader(reader) => {
                Values::read(reader, rows, |value, text| write!(text, "{value}"))?
            }
            ColumnReader::Int64ColumnReader(reader) => {
                Values::read(reader, rows, |value, text| write!(text, "{value}"))?
            }
            _ => Values::default(),
        };
        self.distinct.begin_batch(texts);
        let starts = [0].into_iter().chain(values.ends.iter().copied());
        let mut each = starts.zip(&values.ends).map(|(from, to)| &values.text[from..*to]);
        let mut levels = values.definitions.iter();
        let mut list = Vec::new();
        for row in values.repetitions.chunk_by(|_, repetition| *repetition != 0) {
            list.clear();
            let count = levels.by_ref().take(row.len()).filter(|it| **it == self.present).count();
            for value in each.by_ref().take(count) {
                list.extend((!list.is_empty()).then_some(b','));
                list.extend_from_slice(value);
            }
            indexes.push(self.distinct.index(list.trim_ascii(), texts));
        }
        if indexes.len() == rows {
            Ok(())
        } else {
            Err(ParquetError::General("a column has fewer lists than rows".into()))
        }
    }
}
