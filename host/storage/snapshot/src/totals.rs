//! The exact totals of every symbol, as a Parquet file.

use crate::SnapshotError;
use crate::file::{ParquetFile, open_checked};
use crate::manifest::{FileEntry, Source};
use crate::schema::{self, GROUP_ROWS, SUM_BYTES};
use crate::write::Target;
use parquet::column::reader::get_typed_column_reader;
use parquet::data_type::{
    ByteArray, ByteArrayType, FixedLenByteArray, FixedLenByteArrayType, Int32Type, Int64Type,
};
use parquet::errors::{ParquetError, Result};
use parquet::file::reader::{FileReader, SerializedFileReader};
use std::collections::BTreeSet;
use std::fs::File;
use std::path::Path;
use zepto_core::PartitionId;
use zepto_store::query::{Aggregate, Summary};

/// The totals of a symbol.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Total {
    /// The symbol.
    pub symbol: String,
    /// Its table.
    pub table: u16,
    /// The partition that it had.
    pub partition: u32,
    /// Its ticks.
    pub ticks: u64,
    /// Its trades.
    pub trades: u64,
    /// The sum of their sizes, in units of 1e-9.
    pub volume: i128,
    /// The sum of price times size, in units of 1e-18; `None` if it has more than 38 digits.
    pub notional: Option<i128>,
    /// The first event time, in nanoseconds.
    pub first_ns: u64,
    /// The last event time.
    pub last_ns: u64,
}

impl Total {
    /// The totals of a summary.
    pub fn new(symbol: String, table: u16, partition: u32, summary: &Summary) -> Self {
        const MOST: u128 = 10u128.pow(38) - 1;
        let Aggregate { count: trades, size, notional, .. } = summary.trades;
        let fits = !summary.trades.overflow() && notional.unsigned_abs() <= MOST;
        // It would take 2^63 ticks to exceed this.
        let volume = i128::try_from(size).unwrap_or(i128::MAX);
        let notional = fits.then_some(notional);
        let first_ns = summary.first_time_ns;
        let last_ns = summary.last_time_ns;
        Self {
            symbol,
            table,
            partition,
            ticks: summary.ticks,
            trades,
            volume,
            notional,
            first_ns: first_ns.unwrap_or_default(),
            last_ns: last_ns.unwrap_or_default(),
        }
    }
}

/// The totals of everything that is read from some sources.
///
/// # Errors
/// A file is damaged or cannot be read.
pub fn of(sources: &[Source]) -> core::result::Result<Vec<Total>, SnapshotError> {
    let mut all = Vec::new();
    // A source that supplies only some days of a partition still lists the totals of all days, so
    // count each partition once.
    let mut counted = BTreeSet::new();
    for source in sources {
        let new = BTreeSet::from_iter(source.partitions.iter().filter(|id| counted.insert(*id)));
        for file in source.part.total_files() {
            let mut totals = read(&source.directory, file)?;
            totals.retain(|total| new.contains(&PartitionId(total.partition)));
            all.extend(totals);
        }
    }
    Ok(all)
}

/// Creates the file for the totals of a writer.
pub(crate) fn create(target: Target<'_>) -> core::result::Result<ParquetFile, SnapshotError> {
    let schema = schema::totals().map_err(SnapshotError::parquet(target.directory))?;
    ParquetFile::create(target.directory, format!("symbols/{}.parquet", target.prefix), schema)
}

/// Sorts totals, and appends them to a file from [`create`].
pub(crate) fn append(
    file: &mut ParquetFile,
    mut totals: Vec<Total>,
) -> core::result::Result<(), SnapshotError> {
    totals.sort_unstable_by(|a, b| (&a.symbol, a.table).cmp(&(&b.symbol, b.table)));
    for group in totals.chunks(GROUP_ROWS) {
        write_group(file, group).map_err(SnapshotError::parquet(file.path()))?;
    }
    file.rows += totals.len() as u64;
    Ok(())
}

fn sum(value: i128) -> FixedLenByteArray {
    value.to_be_bytes().to_vec().into()
}

fn write_group(file: &mut ParquetFile, totals: &[Total]) -> Result<()> {
    let mut group = file.writer.next_row_group()?;
    let mut number = 0;
    while let Some(mut column) = group.next_column()? {
        let ints = |of: fn(&Total) -> i32| totals.iter().map(of).collect::<Vec<i32>>();
        let longs = |of: fn(&Total) -> i64| totals.iter().map(of).collect::<Vec<i64>>();
        match number {
            0 => {
                let names = totals.iter().map(|total| ByteArray::from(total.symbol.as_str()));
                let names: Vec<ByteArray> = names.collect();
                column.typed::<ByteArrayType>().write_batch(&names, None, None)?;
            }
            1 => {
                let tables = ints(|total| total.table.into());
                column.typed::<Int32Type>().write_batch(&tables, None, None)?;
            }
            2 => {
                let partitions = ints(|total| total.partition as i32);
                column.typed::<Int32Type>().write_batch(&partitions, None, None)?;
            }
            3 | 4 => {
                let counts = if number == 3 {
                    longs(|t| t.ticks as i64)
                } else {
                    longs(|t| t.trades as i64)
                };
                column.typed::<Int64Type>().write_batch(&counts, None, None)?;
            }
            5 => {
                let volumes: Vec<_> = totals.iter().map(|total| sum(total.volume)).collect();
                column.typed::<FixedLenByteArrayType>().write_batch(&volumes, None, None)?;
            }
            7 | 8 => {
                let times = if number == 7 {
                    longs(|total| total.first_ns as i64)
                } else {
                    longs(|total| total.last_ns as i64)
                };
                column.typed::<Int64Type>().write_batch(&times, None, None)?;
            }
            _ => {
                let levels: Vec<i16> =
                    totals.iter().map(|total| i16::from(total.notional.is_some())).collect();
                let sums: Vec<_> = totals.iter().filter_map(|t| t.notional.map(sum)).collect();
                let levels = Some(&levels[..]);
                column.typed::<FixedLenByteArrayType>().write_batch(&sums, levels, None)?;
            }
        }
        column.close()?;
        number += 1;
    }
    group.close()?;
    Ok(())
}

/// Checks a file of totals, and reads it.
pub(crate) fn read(
    directory: &Path,
    entry: &FileEntry,
) -> core::result::Result<Vec<Total>, SnapshotError> {
    let file = open_checked(directory, entry)?;
    read_all(file).map_err(SnapshotError::parquet(&directory.join(&entry.path)))
}

fn read_all(file: File) -> Result<Vec<Total>> {
    let reader = SerializedFileReader::new(file)?;
    schema::check(&reader, &*schema::totals()?)?;
    let mut totals = Vec::new();
    for number in 0..reader.num_row_groups() {
        let group = reader.get_row_group(number)?;
        let rows = group.metadata().num_rows().try_into()?;
        let mut names = Vec::new();
        let mut tables = Vec::new();
        let mut partitions = Vec::new();
        let mut ticks = Vec::new();
        let mut trades = Vec::new();
        let mut first = Vec::new();
        let mut last = Vec::new();
        let mut volumes = Vec::new();
        let mut notionals = Vec::new();
        let mut levels = Vec::new();
        let column = |number| group.get_column_reader(number);
        get_typed_column_reader::<ByteArrayType>(column(0)?)
            .read_records(rows, None, None, &mut names)?;
        for (number, values) in [(1, &mut tables), (2, &mut partitions)] {
            get_typed_column_reader::<Int32Type>(column(number)?)
                .read_records(rows, None, None, values)?;
        }
        let longs = [(3, &mut ticks), (4, &mut trades), (7, &mut first), (8, &mut last)];
        for (number, values) in longs {
            get_typed_column_reader::<Int64Type>(column(number)?)
                .read_records(rows, None, None, values)?;
        }
        get_typed_column_reader::<FixedLenByteArrayType>(column(5)?).read_records(
            rows,
            None,
            None,
            &mut volumes,
        )?;
        get_typed_column_reader::<FixedLenByteArrayType>(column(6)?).read_records(
            rows,
            Some(&mut levels),
            None,
            &mut notionals,
        )?;
        let lengths = [tables.len(), partitions.len(), ticks.len(), trades.len(), volumes.len()];
        let more = [names.len(), levels.len(), first.len(), last.len()];
        schema::check_lengths(rows, &[&lengths[..], &more].concat())?;
        let mut notionals = notionals.iter();
        for row in 0..rows {
            totals.push(Total {
                symbol: names[row].as_utf8()?.to_owned(),
                table: schema::narrow(tables[row], "table_id")?,
                partition: partitions[row] as u32,
                ticks: ticks[row] as u64,
                trades: trades[row] as u64,
                volume: number_of(&volumes[row])?,
                notional: match levels[row] {
                    0 => None,
                    _ => notionals.next().map(number_of).transpose()?,
                },
                first_ns: first[row] as u64,
                last_ns: last[row] as u64,
            });
        }
    }
    Ok(totals)
}

fn number_of(bytes: &FixedLenByteArray) -> Result<i128> {
    let bytes: [u8; SUM_BYTES] = bytes
        .data()
        .try_into()
        .map_err(|_| ParquetError::General("a sum has another length".into()))?;
    Ok(i128::from_be_bytes(bytes))
}
