//! Writes a column of numbers in chunks.
//!
//! A chunk stays in the cache, and takes some microseconds. After each chunk, the writer can give
//! way to other threads.

use crate::schema::LONG_BYTES;
use bytes::Bytes;
use parquet::data_type::{
    ByteArray, ByteArrayType, DataType, DoubleType, FixedLenByteArrayType, Int32Type, Int64Type,
};
use parquet::errors::{ParquetError, Result};
use parquet::file::writer::{SerializedColumnWriter, SerializedRowGroupWriter};
use std::borrow::Cow;
use std::io::Write;
use zepto_abi::Tick;
use zepto_store::query::price_of;

/// Values of a chunk.
const CHUNK: usize = 1024;

/// A column of a row group. Each call appends values.
pub struct Column<'a> {
    writer: SerializedColumnWriter<'a>,
    give_way: &'a dyn Fn(),
}

impl<'a> Column<'a> {
    /// Writes the next column of a row group with the values that `fill` appends.
    pub fn write<W: Write + Send>(
        group: &'a mut SerializedRowGroupWriter<'_, W>,
        give_way: &'a dyn Fn(),
        fill: impl FnOnce(&mut Self) -> Result<()>,
    ) -> Result<()> {
        let missing = || ParquetError::General("the schema has too few columns".into());
        let mut column = Self { writer: group.next_column()?.ok_or_else(missing)?, give_way };
        fill(&mut column)?;
        column.writer.close()
    }

    /// Appends small numbers.
    pub fn int32<T: Copy + Into<i32>>(&mut self, values: &[T]) -> Result<()> {
        self.in_chunks::<_, Int32Type>(values, None, |chunk, cells| {
            cells.extend(chunk.iter().map(|value| (*value).into()));
        })
    }

    /// Appends times, or decimals with up to 18 digits. A column that may lack values needs
    /// `levels`: for each row 1 if it has the next of the values, otherwise 0.
    pub fn int64<T: Copy>(
        &mut self,
        values: &[T],
        levels: Option<&[i16]>,
        convert: impl Fn(T) -> i64,
    ) -> Result<()> {
        self.in_chunks::<_, Int64Type>(values, levels, |chunk, cells| {
            cells.extend(chunk.iter().map(|value| convert(*value)));
        })
    }

    /// Appends floats by their bits; `levels` are as for [`Column::int64`].
    pub fn double(&mut self, bits: &[u64], levels: Option<&[i16]>) -> Result<()> {
        self.in_chunks::<_, DoubleType>(bits, levels, |chunk, cells| {
            cells.extend(chunk.iter().copied().map(f64::from_bits));
        })
    }

    /// Appends decimals with up to 20 digits; `levels` are as for [`Column::int64`].
    pub fn long_decimal<T: Copy + Into<i128>>(
        &mut self,
        values: &[T],
        levels: Option<&[i16]>,
    ) -> Result<()> {
        self.in_chunks::<_, FixedLenByteArrayType>(values, levels, |chunk, cells| {
            let mut bytes = Vec::with_capacity(chunk.len() * LONG_BYTES);
            for value in chunk {
                bytes.extend_from_slice(&(*value).into().to_be_bytes()[16 - LONG_BYTES..]);
            }
            let mut bytes = Bytes::from(bytes);
            cells.resize_with(chunk.len(), || ByteArray::from(bytes.split_to(LONG_BYTES)).into());
        })
    }

    /// Appends the prices of ticks to a column in which a missing one is null. `flags` may be empty
    /// if all are zero.
    pub fn prices(
        &mut self,
        prices: &[i64],
        sizes: &[u64],
        flags: &[u8],
        is_long: bool,
    ) -> Result<()> {
        let mut levels = vec![1; prices.len()];
        for (row, flags) in flags.iter().enumerate() {
            let tick =
                Tick { flags: *flags, price: prices[row], size: sizes[row], ..Tick::default() };
            levels[row] = price_of(&tick).is_some().into();
        }
        let present = prices.iter().zip(&levels).filter(|(_, level)| **level == 1);
        let prices: Cow<'_, [i64]> = if levels.contains(&0) {
            present.map(|(price, _)| *price).collect()
        } else {
            prices.into()
        };
        if is_long {
            self.long_decimal(&prices, Some(&levels))
        } else {
            self.int64(&prices, Some(&levels), |price| price)
        }
    }

    /// Appends texts; `levels` are as for [`Column::int64`].
    pub fn texts(&mut self, values: &[&'static str], levels: Option<&[i16]>) -> Result<()> {
        self.in_chunks::<_, ByteArrayType>(values, levels, |chunk, cells| {
            cells.extend(chunk.iter().map(|text| Bytes::from_static(text.as_bytes()).into()));
        })
    }

    /// Appends words. A zero is a missing value.
    pub fn optional(&mut self, values: &[u64]) -> Result<()> {
        let mut levels = Vec::with_capacity(CHUNK);
        let mut cells = Vec::with_capacity(CHUNK);
        for chunk in values.chunks(CHUNK) {
            levels.clear();
            levels.extend(chunk.iter().map(|value| i16::from(*value != 0)));
            cells.clear();
            cells.extend(chunk.iter().filter(|value| **value != 0).map(|value| *value as i64));
            self.put::<Int64Type>(&cells, Some(&levels))?;
        }
        Ok(())
    }

    /// Calls `convert` with each chunk and an empty buffer, and writes the buffer.
    fn in_chunks<T, D: DataType>(
        &mut self,
        mut values: &[T],
        levels: Option<&[i16]>,
        convert: impl Fn(&[T], &mut Vec<D::T>),
    ) -> Result<()> {
        let mut cells = Vec::with_capacity(CHUNK);
        let rows = levels.map_or(values.len(), <[i16]>::len);
        for from in (0..rows).step_by(CHUNK) {
            let to = rows.min(from + CHUNK);
            let levels = levels.map(|levels| &levels[from..to]);
            let count = levels.map_or(to - from, |levels| levels.iter().sum::<i16>() as usize);
            let chunk;
            (chunk, values) = values.split_at(count);
            cells.clear();
            convert(chunk, &mut cells);
            self.put::<D>(&cells, levels)?;
        }
        Ok(())
    }

    fn put<D: DataType>(&mut self, cells: &[D::T], levels: Option<&[i16]>) -> Result<()> {
        self.writer.typed::<D>().write_batch(cells, levels, None)?;
        (self.give_way)();
        Ok(())
    }
}
