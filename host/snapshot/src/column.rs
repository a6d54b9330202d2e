//! Writes a column of numbers in chunks.
//!
//! A chunk stays in the cache, and takes some microseconds. After each chunk, the writer can give
//! way to other threads.

use crate::file::Summed;
use crate::schema::LONG_BYTES;
use bytes::Bytes;
use parquet::column::writer::ColumnWriterImpl;
use parquet::data_type::{ByteArray, DataType, FixedLenByteArrayType, Int32Type, Int64Type};
use parquet::errors::{ParquetError, Result};
use parquet::file::writer::{SerializedColumnWriter, SerializedRowGroupWriter};

/// Values of a chunk.
const CHUNK: usize = 1024;

/// A column of a row group that has no values yet.
pub(crate) struct Column<'a> {
    writer: SerializedColumnWriter<'a>,
    give_way: &'a dyn Fn(),
}

impl<'a> Column<'a> {
    /// The next column of a row group.
    pub(crate) fn next(
        group: &'a mut SerializedRowGroupWriter<'_, Summed>,
        give_way: &'a dyn Fn(),
    ) -> Result<Self> {
        let missing = || ParquetError::General("the schema has too few columns".into());
        Ok(Self { writer: group.next_column()?.ok_or_else(missing)?, give_way })
    }

    /// Writes small numbers.
    pub(crate) fn int32<T: Copy + Into<i32>>(self, values: &[T]) -> Result<()> {
        self.in_chunks::<_, Int32Type>(values, |writer, chunk, cells| {
            cells.extend(chunk.iter().map(|value| (*value).into()));
            writer.write_batch(cells, None, None)
        })
    }

    /// Writes times, or decimals with up to 18 digits.
    pub(crate) fn int64<T: Copy>(self, values: &[T], convert: impl Fn(T) -> i64) -> Result<()> {
        self.in_chunks::<_, Int64Type>(values, |writer, chunk, cells| {
            cells.extend(chunk.iter().map(|value| convert(*value)));
            writer.write_batch(cells, None, None)
        })
    }

    /// Writes decimals with up to 20 digits.
    pub(crate) fn long_decimal<T: Copy + Into<i128>>(self, values: &[T]) -> Result<()> {
        self.in_chunks::<_, FixedLenByteArrayType>(values, |writer, chunk, cells| {
            let mut bytes = Vec::with_capacity(chunk.len() * LONG_BYTES);
            for value in chunk {
                bytes.extend_from_slice(&(*value).into().to_be_bytes()[16 - LONG_BYTES..]);
            }
            let mut bytes = Bytes::from(bytes);
            cells.resize_with(chunk.len(), || ByteArray::from(bytes.split_to(LONG_BYTES)).into());
            writer.write_batch(cells, None, None)
        })
    }

    /// Writes words. A zero is a missing value.
    pub(crate) fn optional(self, values: &[u64]) -> Result<()> {
        let mut levels = Vec::with_capacity(CHUNK);
        self.in_chunks::<_, Int64Type>(values, |writer, chunk, cells| {
            levels.clear();
            levels.extend(chunk.iter().map(|value| i16::from(*value != 0)));
            cells.extend(chunk.iter().filter(|value| **value != 0).map(|value| *value as i64));
            writer.write_batch(cells, Some(&levels), None)
        })
    }

    /// Calls `write` with each chunk and an empty buffer, and closes the column.
    fn in_chunks<T, D: DataType>(
        mut self,
        values: &[T],
        mut write: impl FnMut(&mut ColumnWriterImpl<'a, D>, &[T], &mut Vec<D::T>) -> Result<usize>,
    ) -> Result<()> {
        let mut cells = Vec::with_capacity(CHUNK);
        for chunk in values.chunks(CHUNK) {
            cells.clear();
            write(self.writer.typed::<D>(), chunk, &mut cells)?;
            (self.give_way)();
        }
        self.writer.close()
    }
}
