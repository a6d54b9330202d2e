//! Reads the values of one column in one row group, some rows at a time.

use parquet::basic::Type;
use parquet::column::page::PageReader;
use parquet::column::reader::{ColumnReader, ColumnReaderImpl, get_column_reader};
use parquet::data_type::{DataType, Int96};
use parquet::errors::{ParquetError, Result};
use parquet::schema::types::ColumnDescPtr;
use zepto_core::time::DAY_NS;

use super::binary::Binary;
use super::lists::Lists;
use crate::table::column::{Column, Meaning, UNKNOWN, WIDER};

const JULIAN_DAY_OF_1970: i128 = 2_440_588;

/// A column chunk that is being read.
pub(super) struct Chunk {
    reader: Values,
    /// The definition level of a non-null value.
    present: i16,
    levels: Vec<i16>,
    /// The numbers that the texts of long decimals stand for.
    decimals: Vec<i128>,
}

enum Values {
    Binary(Box<Binary>),
    Lists(Box<Lists>),
    Other(Box<ColumnReader>),
}

/// Appends the values of some rows. Returns how many rows there were.
fn read_as<T: DataType, V>(
    reader: &mut ColumnReaderImpl<T>,
    rows: usize,
    levels: &mut Vec<i16>,
    out: &mut Vec<V>,
    convert: impl Fn(T::T) -> V,
) -> Result<usize> {
    let mut values = Vec::with_capacity(rows);
    let (rows, ..) = reader.read_records(rows, Some(levels), None, &mut values)?;
    out.extend(values.into_iter().map(convert));
    Ok(rows)
}

/// Spreads densely packed values to their row positions, with the default value for nulls.
fn spread<T: Copy + Default>(values: &mut Vec<T>, is_null: &[bool]) {
    let mut left = values.len();
    values.resize(is_null.len(), T::default());
    for (row, is_null) in is_null.iter().enumerate().rev() {
        left -= usize::from(!is_null);
        values[row] = if *is_null { T::default() } else { values[left] };
    }
}

/// A number in two's complement, with its highest byte first. One beyond 128 bits is [`WIDER`].
#[inline]
fn big_endian(bytes: &[u8]) -> i128 {
    let sign = if bytes.first().is_some_and(|first| *first >= 0x80) { 0xff } else { 0 };
    let (high, low) = bytes.split_at(bytes.len().saturating_sub(16));
    let mut all = [sign; 16];
    all[16 - low.len()..].copy_from_slice(low);
    let fits = high.iter().all(|byte| *byte == sign) && all[0] >> 7 == sign >> 7;
    if fits { i128::from_be_bytes(all) } else { WIDER }
}

/// Nanoseconds since 1970. The library's own conversion wraps after 2262.
fn nanoseconds(time: Int96) -> i128 {
    let words = time.data();
    let clock_ns = i64::from(words[1].cast_signed()) << 32 | i64::from(words[0]);
    (i128::from(words[2].cast_signed()) - JULIAN_DAY_OF_1970) * i128::from(DAY_NS)
        + i128::from(clock_ns)
}

impl Chunk {
    pub(super) fn new(column: ColumnDescPtr, pages: Box<dyn PageReader>) -> Self {
        let present = column.max_def_level();
        let reader = match column.physical_type() {
            _ if column.max_rep_level() > 0 => Values::Lists(Lists::new(column, pages).into()),
            Type::BYTE_ARRAY | Type::FIXED_LEN_BYTE_ARRAY => {
                Values::Binary(Binary::new(column, pages).into())
            }
            _ => Values::Other(get_column_reader(column, pages).into()),
        };
        Self { reader, present, levels: Vec::new(), decimals: Vec::new() }
    }

    /// Replaces the values of a column with those of the next rows.
    pub(super) fn read(&mut self, rows: usize, column: &mut Column) -> Result<()> {
        let Column { meaning, numbers, wide, floats, texts, indexes, is_null, .. } = column;
        let levels = &mut self.levels;
        levels.clear();
        numbers.clear();
        wide.clear();
        floats.clear();
        indexes.clear();
        let read = match &mut self.reader {
            Values::Binary(binary) => {
                binary.read(rows, levels, texts, indexes, *meaning == Meaning::Text)?
            }
            Values::Lists(lists) => return lists.read(rows, texts, indexes),
            Values::Other(reader) => match &mut **reader {
                ColumnReader::Int64ColumnReader(reader) => {
                    reader.read_records(rows, Some(levels), None, numbers)?.0
                }
                ColumnReader::DoubleColumnReader(reader) => {
                    reader.read_records(rows, Some(levels), None, floats)?.0
                }
                ColumnReader::Int32ColumnReader(reader) => {
                    let mask = if *meaning == Meaning::Unsigned { u32::MAX.into() } else { -1 };
                    read_as(reader, rows, levels, numbers, |number| i64::from(number) & mask)?
                }
                ColumnReader::Int96ColumnReader(reader) => {
                    read_as(reader, rows, levels, wide, nanoseconds)?
                }
                ColumnReader::BoolColumnReader(reader) => {
                    read_as(reader, rows, levels, numbers, i64::from)?
                }
                ColumnReader::FloatColumnReader(reader) => {
                    read_as(reader, rows, levels, floats, f64::from)?
                }
                _ => 0,
            },
        };
        let values = numbers.len() + wide.len() + floats.len() + indexes.len();
        is_null.clear();
        if values < rows {
            is_null.extend(levels.iter().map(|level| *level != self.present));
        }
        if read != rows || values + is_null.iter().filter(|is_null| **is_null).count() != rows {
            return Err(ParquetError::General("a column has fewer values than rows".into()));
        }
        match meaning {
            _ if is_null.is_empty() => {}
            Meaning::Text | Meaning::WideDecimal(_) => spread(indexes, is_null),
            Meaning::Double | Meaning::Single => spread(floats, is_null),
            _ if !wide.is_empty() => spread(wide, is_null),
            _ => spread(numbers, is_null),
        }
        numbers.extend(wide.iter().map(|time_ns| i64::try_from(*time_ns).unwrap_or(UNKNOWN)));
        if let (Meaning::WideDecimal(_), Values::Binary(binary)) = (meaning, &self.reader) {
            // The dictionary is converted once.
            self.decimals.truncate(binary.entries + 1);
            let new = self.decimals.len()..texts.len();
            self.decimals.extend(new.map(|index| big_endian(texts.get(index))));
            wide.extend(indexes.iter().map(|index| self.decimals[*index as usize]));
        }
        Ok(())
    }
}
