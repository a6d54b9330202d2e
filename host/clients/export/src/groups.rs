//! Blocks as row groups of Parquet. Each is encoded in memory, on any thread, and then appended.

use crate::job::File;
use crate::{ExportError, Extras};
use bytes::Bytes;
use parquet::column::writer::ColumnCloseResult;
use parquet::errors::Result;
use parquet::file::metadata::RowGroupMetaDataPtr;
use parquet::file::writer::{SerializedFileWriter, SerializedRowGroupWriter, TrackedWrite};
use parquet::schema::types::{SchemaDescriptor, Type};
use std::borrow::Cow;
use std::sync::Arc;
use zepto_abi::Tick;
use zepto_market::word::{id_of, side_of};
use zepto_snapshot::column::Column;
use zepto_snapshot::{runs, schema};
use zepto_store::reading::Block;

/// The first number with more than 18 digits.
pub(crate) const LONG: u64 = 10u64.pow(18);

fn columns(is_long: bool, extras: Extras) -> Result<Arc<Type>> {
    let side = if extras.side { "optional binary side (STRING);" } else { "" };
    let id = if extras.id { "optional int64 id;" } else { "" };
    schema::exported(is_long, &format!("{side}{id}"))
}

/// Begins a file.
pub(crate) fn begin(
    file: File,
    is_long: bool,
    extras: Extras,
) -> Result<SerializedFileWriter<File>> {
    SerializedFileWriter::new(file, columns(is_long, extras)?, schema::properties()?)
}

/// An encoded row group.
pub(crate) struct Group {
    pub(crate) bytes: Bytes,
    pub(crate) metadata: RowGroupMetaDataPtr,
}

impl Group {
    /// Encodes blocks of one table, with all columns.
    pub(crate) fn of(
        blocks: &[Block],
        is_long: bool,
        extras: Extras,
    ) -> core::result::Result<Self, ExportError> {
        blocks.iter().try_for_each(|block| check(block, is_long))?;
        let schema = Arc::new(SchemaDescriptor::new(columns(is_long, extras)?));
        let mut sink = TrackedWrite::new(Vec::new());
        let properties = schema::properties()?;
        let group = SerializedRowGroupWriter::new(schema.clone(), properties, &mut sink, 0, None);
        let metadata = Encoder { group, schema, blocks, next: 0 }.encode(is_long, extras)?;
        Ok(Self { bytes: sink.into_inner()?.into(), metadata })
    }

    pub(crate) fn append_to(&self, file: &mut SerializedFileWriter<File>) -> Result<()> {
        let mut group = file.next_row_group()?;
        for column in self.metadata.columns() {
            let close = ColumnCloseResult {
                bytes_written: column.compressed_size() as u64,
                rows_written: self.metadata.num_rows() as u64,
                metadata: column.clone(),
                bloom_filter: None,
                column_index: None,
                offset_index: None,
            };
            group.append_column(&self.bytes, close)?;
        }
        group.close().map(drop)
    }
}

/// Checks that the types of the columns hold the values of a block.
fn check(block: &Block, is_long: bool) -> core::result::Result<(), ExportError> {
    let times = block.event_times_ns.iter().chain(&block.receive_times_ns);
    if times.fold(0, |bits, time| bits | time).cast_signed() < 0 {
        let mut ticks = block.ticks();
        let late = ticks.find(|(_, tick)| (tick.event_time_ns | tick.receive_time_ns) >> 63 != 0);
        return Err(ExportError::LateTime(late.map_or("", |(name, _)| name).to_owned()));
    }
    let mut numbers = block.prices.iter().zip(&block.sizes);
    if !is_long && numbers.any(|(price, size)| price.unsigned_abs().max(*size) >= LONG) {
        Err(ExportError::LongNumber)
    } else {
        Ok(())
    }
}

/// Expands an empty column, which a block uses for all zeros, to one zero for each row.
fn filled<'a, T: Copy + Default>(column: &'a [T], block: &Block) -> Cow<'a, [T]> {
    if column.is_empty() { vec![T::default(); block.len()].into() } else { column.into() }
}

/// The non-null values of an optional column, and the Parquet definition level of each row.
fn present<T>(block: &Block, value: fn(&Tick) -> Option<T>) -> (Vec<T>, Vec<i16>) {
    let all = Vec::from_iter(block.ticks().map(|(_, tick)| value(&tick)));
    let levels = all.iter().map(|value| value.is_some().into()).collect();
    (all.into_iter().flatten().collect(), levels)
}

/// Writes the columns of a row group, one after the other.
struct Encoder<'a> {
    group: SerializedRowGroupWriter<'a, Vec<u8>>,
    schema: Arc<SchemaDescriptor>,
    blocks: &'a [Block],
    /// The index of the next column.
    next: usize,
}

impl Encoder<'_> {
    fn encode(mut self, is_long: bool, extras: Extras) -> Result<RowGroupMetaDataPtr> {
        let blocks = self.blocks;
        let series = blocks.iter().flat_map(|block| &block.series);
        let names = series.map(|series| (series.name.as_bytes(), series.rows as usize));
        runs::names(&mut self.group, self.schema.column(0), names)?;
        self.next += 1;
        self.constant(blocks.first().map_or(0, |block| block.table))?;
        self.column(|column, block| column.int64(&block.event_times_ns, None, u64::cast_signed))?;
        self.column(|column, block| column.int32(&block.kinds))?;
        self.column(|column, block| {
            column.prices(&block.prices, &block.sizes, &block.flags, is_long)
        })?;
        self.column(|column, block| {
            if is_long {
                column.long_decimal(&block.sizes, None)
            } else {
                column.int64(&block.sizes, None, u64::cast_signed)
            }
        })?;
        self.unless_zero(|block| &block.flags, |column, flags| column.int32(flags))?;
        self.column(|column, block| {
            if block.receive_times_ns.is_empty() {
                column.int64(&[], Some(&vec![0; block.len()]), u64::cast_signed)
            } else {
                column.optional(&block.receive_times_ns)
            }
        })?;
        let words =
            |column: &mut Column<'_>, words: &[u64]| column.int64(words, None, u64::cast_signed);
        self.unless_zero(|block| &block.user[0], words)?;
        self.unless_zero(|block| &block.user[1], words)?;
        self.column(|column, block| words(column, &block.sequences))?;
        if extras.side {
            self.column(|column, block| {
                let (sides, levels) = present(block, side_of);
                column.texts(&sides, Some(&levels))
            })?;
        }
        if extras.id {
            self.column(|column, block| {
                let (ids, levels) = present(block, id_of);
                column.int64(&ids, Some(&levels), u64::cast_signed)
            })?;
        }
        self.group.close()
    }

    fn column(&mut self, write: impl Fn(&mut Column<'_>, &Block) -> Result<()>) -> Result<()> {
        self.next += 1;
        Column::write(&mut self.group, &|| (), |column| {
            self.blocks.iter().try_for_each(|block| write(column, block))
        })
    }

    fn constant(&mut self, value: u16) -> Result<()> {
        let column = self.schema.column(self.next);
        let rows = self.blocks.iter().map(Block::len);
        self.next += 1;
        runs::constant(&mut self.group, column, value, rows.sum())
    }

    /// Writes a column that a block leaves empty if all its values are zero.
    fn unless_zero<T: Copy + Default>(
        &mut self,
        of: impl Fn(&Block) -> &[T],
        write: impl Fn(&mut Column<'_>, &[T]) -> Result<()>,
    ) -> Result<()> {
        if self.blocks.iter().all(|block| of(block).is_empty()) {
            self.constant(0)
        } else {
            self.column(|column, block| write(column, &filled(of(block), block)))
        }
    }
}
