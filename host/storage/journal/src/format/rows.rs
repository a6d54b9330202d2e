//! The Parquet files with ticks that are set aside, and with checkpoints of format 1. They are
//! sorted by table, symbol and sequence.
//!
//! They are made to be read without a manifest, too: each row group has statistics of its times,
//! and the first row of each series in a row group has the name of the symbol and the epoch at
//! which its partition began empty. Prices and sizes are whole numbers of 1e-9, since a decimal of
//! 64 bits cannot hold them all.

use bytes::Bytes;
use parquet::basic::{Compression, Encoding, ZstdLevel};
use parquet::column::reader::get_typed_column_reader;
use parquet::data_type::{ByteArray, ByteArrayType, DataType, Int32Type, Int64Type};
use parquet::errors::{ParquetError, Result};
use parquet::file::properties::{EnabledStatistics, WriterProperties};
use parquet::file::reader::{FileReader, RowGroupReader, SerializedFileReader};
use parquet::file::writer::{SerializedFileWriter, SerializedRowGroupWriter};
use parquet::schema::parser::parse_message_type;
use parquet::schema::types::{ColumnPath, Type};
use std::sync::Arc;
use zepto_core::{Epoch, Tick};

/// Size at which another file begins. A file is made and checked in memory.
pub(crate) const FILE_BYTES: usize = 8 << 20;
/// Rows of a row group.
const GROUP_ROWS: usize = 1 << 16;

const SCHEMA: &str = "message checkpoint {
    required int32 table_id (INTEGER(16,false));
    required int32 symbol_id (INTEGER(32,false));
    required int32 kind (INTEGER(8,false));
    required int32 flags (INTEGER(8,false));
    required int64 sequence (INTEGER(64,false));
    required int64 time (TIMESTAMP(NANOS,true));
    required int64 received (TIMESTAMP(NANOS,true));
    required int64 price_nanos;
    required int64 size_nanos (INTEGER(64,false));
    required int64 user_0 (INTEGER(64,false));
    required int64 user_1 (INTEGER(64,false));
    optional binary symbol (STRING);
    optional int64 began (INTEGER(64,false));
}";

fn schema() -> Result<Arc<Type>> {
    parse_message_type(SCHEMA).map(Arc::new)
}

/// The required columns of a row group, in the order of the schema.
#[derive(Default)]
struct Columns {
    small: [Vec<i32>; 4],
    large: [Vec<i64>; 7],
}

/// Writes one file in memory.
pub(crate) struct RowsWriter {
    file: SerializedFileWriter<Vec<u8>>,
    columns: Columns,
    /// By row: one for the first row of a series, else zero.
    firsts: Vec<i16>,
    names: Vec<ByteArray>,
    began: Vec<i64>,
    pub rows: u64,
}

impl RowsWriter {
    pub fn new() -> Result<Self> {
        let mut properties = WriterProperties::builder()
            .set_created_by("zepto".to_owned())
            .set_compression(Compression::ZSTD(ZstdLevel::try_new(1)?))
            .set_dictionary_enabled(false)
            .set_statistics_enabled(EnabledStatistics::None)
            .set_offset_index_disabled(true);
        for name in ["table_id", "symbol_id", "sequence", "time"] {
            let column = ColumnPath::from(name);
            properties = properties.set_column_statistics_enabled(column, EnabledStatistics::Chunk);
        }
        // Prices and sizes repeat rather than grow, which the compression finds by itself.
        let growing = ["sequence", "time", "received", "user_0", "user_1"];
        for name in ["table_id", "symbol_id", "kind", "flags"].into_iter().chain(growing) {
            let column = ColumnPath::from(name);
            properties = properties.set_column_encoding(column, Encoding::DELTA_BINARY_PACKED);
        }
        let file = SerializedFileWriter::new(Vec::new(), schema()?, Arc::new(properties.build()))?;
        Ok(Self {
            file,
            columns: Columns::default(),
            firsts: Vec::new(),
            names: Vec::new(),
            began: Vec::new(),
            rows: 0,
        })
    }

    /// Adds a tick. `describe` tells the name of its symbol and when its partition began. Returns
    /// whether a row group was completed.
    #[inline]
    pub fn push(
        &mut self,
        tick: &Tick,
        describe: impl FnOnce() -> (String, Epoch),
    ) -> Result<bool> {
        let Columns { small, large } = &mut self.columns;
        let table = i32::from(tick.table);
        let symbol = tick.symbol as i32;
        let is_first = (small[0].last(), small[1].last()) != (Some(&table), Some(&symbol));
        if is_first {
            let (name, began) = describe();
            self.names.push(name.into_bytes().into());
            self.began.push(began.0 as i64);
        }
        self.firsts.push(is_first.into());
        let values = [table, symbol, tick.kind.into(), tick.flags.into()];
        small.iter_mut().zip(values).for_each(|(column, value)| column.push(value));
        let Tick { sequence, event_time_ns, receive_time_ns, price, size, user: [a, b], .. } =
            *tick;
        let values = [sequence, event_time_ns, receive_time_ns, price as u64, size, a, b];
        large.iter_mut().zip(values).for_each(|(column, value)| column.push(value as i64));
        self.rows += 1;
        let is_complete = self.firsts.len() == GROUP_ROWS;
        if is_complete {
            self.flush()?;
        }
        Ok(is_complete)
    }

    /// Bytes of the completed row groups.
    pub fn bytes(&self) -> usize {
        self.file.bytes_written()
    }

    pub fn finish(mut self) -> Result<Vec<u8>> {
        if !self.firsts.is_empty() {
            self.flush()?;
        }
        self.file.into_inner()
    }

    #[inline(never)]
    fn flush(&mut self) -> Result<()> {
        let mut group = self.file.next_row_group()?;
        for column in &mut self.columns.small {
            write::<Int32Type>(&mut group, column, None)?;
        }
        for column in &mut self.columns.large {
            write::<Int64Type>(&mut group, column, None)?;
        }
        write::<ByteArrayType>(&mut group, &mut self.names, Some(&self.firsts))?;
        write::<Int64Type>(&mut group, &mut self.began, Some(&self.firsts))?;
        self.firsts.clear();
        group.close().map(drop)
    }
}

/// Writes the next column, and empties its values.
fn write<T: DataType>(
    group: &mut SerializedRowGroupWriter<'_, Vec<u8>>,
    values: &mut Vec<T::T>,
    levels: Option<&[i16]>,
) -> Result<()> {
    let mut column = group.next_column()?.ok_or_else(|| invalid("it has too few columns"))?;
    column.typed::<T>().write_batch(values, levels, None)?;
    values.clear();
    column.close()
}

fn invalid(why: &str) -> ParquetError {
    ParquetError::General(why.to_owned())
}

/// Reads one file, whose checksum was right.
pub(crate) struct RowsReader {
    file: SerializedFileReader<Bytes>,
    next: usize,
    columns: Columns,
}

impl RowsReader {
    pub fn new(bytes: Vec<u8>) -> Result<Self> {
        let file = SerializedFileReader::new(Bytes::from(bytes))?;
        // Reading other columns would panic.
        if *file.metadata().file_metadata().schema() != *schema()? {
            return Err(invalid("its columns are not those of a checkpoint"));
        }
        Ok(Self { file, next: 0, columns: Columns::default() })
    }

    /// The names of the series in the row group that was read last.
    pub fn names(&self) -> Result<Vec<String>> {
        let group = self.file.get_row_group(self.next - 1)?;
        let Columns { small, large } = &self.columns;
        let column = group.get_column_reader(small.len() + large.len())?;
        let mut column = get_typed_column_reader::<ByteArrayType>(column);
        let mut names = Vec::new();
        column.read_records(small[0].len(), Some(&mut Vec::new()), None, &mut names)?;
        names.iter().map(|name| name.as_utf8().map(Into::into)).collect()
    }

    /// The ticks of the next row group.
    pub fn next(&mut self) -> Result<Option<impl Iterator<Item = Tick> + '_>> {
        if self.next == self.file.num_row_groups() {
            return Ok(None);
        }
        let group = self.file.get_row_group(self.next)?;
        self.next += 1;
        let rows = usize::try_from(group.metadata().num_rows()).ok().filter(|n| *n <= GROUP_ROWS);
        let rows = rows.ok_or_else(|| invalid("a row group is too large"))?;
        let Columns { small, large } = &mut self.columns;
        for (number, column) in small.iter_mut().enumerate() {
            read::<Int32Type>(&*group, number, rows, column)?;
        }
        for (number, column) in (small.len()..).zip(large.iter_mut()) {
            read::<Int64Type>(&*group, number, rows, column)?;
        }
        let Columns { small, large } = &self.columns;
        Ok(Some((0..rows).map(move |row| {
            let [table, symbol, kind, flags] = small.each_ref().map(|column| column[row]);
            let [sequence, event_time_ns, receive_time_ns, price, size, a, b] =
                large.each_ref().map(|column| column[row] as u64);
            Tick {
                sequence,
                event_time_ns,
                receive_time_ns,
                symbol: symbol as u32,
                table: table as u16,
                kind: kind as u8,
                flags: flags as u8,
                price: price as i64,
                size,
                user: [a, b],
            }
        })))
    }
}

fn read<T: DataType>(
    group: &dyn RowGroupReader,
    number: usize,
    rows: usize,
    values: &mut Vec<T::T>,
) -> Result<()> {
    values.clear();
    let mut column = get_typed_column_reader::<T>(group.get_column_reader(number)?);
    column.read_records(rows, None, None, values)?;
    if values.len() == rows { Ok(()) } else { Err(invalid("its columns have different lengths")) }
}
