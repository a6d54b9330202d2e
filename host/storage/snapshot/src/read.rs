//! Reads the ticks of a snapshot, always in the same order. Each file is checked before its first
//! tick.

use crate::SnapshotError;
use crate::file::open_checked;
use crate::manifest::{FileEntry, Source};
use crate::schema::{self, Numbers, narrow};
use crate::totals;
use crate::write::times_of;
use parquet::column::reader::get_typed_column_reader;
use parquet::data_type::{
    ByteArray, ByteArrayType, DataType, FixedLenByteArrayType, Int32Type, Int64Type,
};
use parquet::errors::{ParquetError, Result as ParquetResult};
use parquet::file::metadata::RowGroupMetaData;
use parquet::file::reader::{FileReader, RowGroupReader, SerializedFileReader};
use parquet::file::statistics::Statistics;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use zepto_abi::Tick;
use zepto_store::query::TimeRange;

/// Which ticks to read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Selection {
    /// Only this table.
    pub table: Option<u16>,
    /// Only these symbols; all if it is empty.
    pub symbols: BTreeSet<String>,
    /// Only event times in this range.
    pub range: TimeRange,
}

impl Default for Selection {
    fn default() -> Self {
        Self { table: None, symbols: BTreeSet::new(), range: TimeRange::ALL }
    }
}

impl Selection {
    /// Whether everything is selected.
    pub fn is_all(&self) -> bool {
        *self == Self::default()
    }

    fn has_series(&self, symbol: &str, table: u16) -> bool {
        self.table.is_none_or(|only| only == table)
            && (self.symbols.is_empty() || self.symbols.contains(symbol))
    }

    /// Whether a file may be needed. One with the ticks of another day is not.
    pub(crate) fn needs(&self, file: &FileEntry) -> bool {
        let last = self.range.last_ns().unwrap_or_default();
        times_of(&file.path)
            .is_none_or(|day| *day.start() <= last && self.range.from_ns <= *day.end())
    }

    /// Whether a row group may have selected ticks.
    fn may_be_in(&self, group: &RowGroupMetaData) -> bool {
        let has_symbol = match group.column(0).statistics() {
            Some(Statistics::ByteArray(bounds)) if !self.symbols.is_empty() => {
                let min = bounds.min_opt();
                let max = bounds.max_opt();
                let min = min.and_then(|min| min.as_utf8().ok()).unwrap_or_default();
                let is_below = |name: &String| match max.and_then(|max| max.as_utf8().ok()) {
                    Some(max) => name.as_str() <= max,
                    None => true,
                };
                self.symbols.iter().any(|name| name.as_str() >= min && is_below(name))
            }
            _ => true,
        };
        let has_time = match group.column(2).statistics() {
            Some(Statistics::Int64(bounds)) => match (bounds.min_opt(), bounds.max_opt()) {
                // Times after 2262 are negative here.
                (Some(min @ 0..), Some(max)) => {
                    let last = self.range.last_ns().unwrap_or_default();
                    *min as u64 <= last && self.range.from_ns <= *max as u64
                }
                _ => true,
            },
            _ => true,
        };
        has_symbol && has_time
    }
}

/// The ticks of a snapshot.
pub struct Ticks {
    selection: Selection,
    /// The files that were not opened yet.
    files: VecDeque<UnopenedFile>,
    open: Option<OpenFile>,
    names: Vec<String>,
    ids: BTreeMap<String, u32>,
}

/// The series to read from the files of a part, by name and table; `None` for all.
type Included = Option<BTreeSet<(String, u16)>>;

struct UnopenedFile {
    /// The directory of its snapshot.
    directory: PathBuf,
    entry: FileEntry,
    included: Arc<Included>,
}

struct OpenFile {
    path: PathBuf,
    reader: SerializedFileReader<File>,
    included: Arc<Included>,
    /// The next row group.
    next: usize,
    is_long: bool,
}

impl Ticks {
    /// The selected ticks of some sources.
    ///
    /// # Errors
    /// A file with totals is damaged or cannot be read.
    pub fn new(sources: &[Source], selection: Selection) -> Result<Self, SnapshotError> {
        let mut files = VecDeque::new();
        for source in sources {
            let included = Arc::new(included(source)?);
            for file in
                source.part.tick_files().filter(|file| selection.needs(file) && source.needs(file))
            {
                files.push_back(UnopenedFile {
                    directory: source.directory.clone(),
                    entry: file.clone(),
                    included: Arc::clone(&included),
                });
            }
        }
        Ok(Self { selection, files, open: None, names: Vec::new(), ids: BTreeMap::new() })
    }

    /// The names so far: the `symbol` of a tick is an index into them.
    pub fn names(&self) -> &[String] {
        &self.names
    }

    /// Appends more ticks to `out`, at most one row group. Returns false at the end.
    ///
    /// # Errors
    /// A file is damaged or cannot be read. No tick of a damaged file is appended.
    pub fn next_batch(&mut self, out: &mut Vec<Tick>) -> Result<bool, SnapshotError> {
        loop {
            let mut file = match self.open.take() {
                Some(file) => file,
                None => match self.files.pop_front() {
                    Some(UnopenedFile { directory, entry, included }) => {
                        OpenFile::open(&directory, &entry, included)?
                    }
                    None => return Ok(false),
                },
            };
            let before = out.len();
            while file.next < file.reader.num_row_groups() && out.len() == before {
                let group = file.next;
                file.next += 1;
                if self.selection.may_be_in(file.reader.metadata().row_group(group)) {
                    self.read_group(&file, group, out)
                        .map_err(SnapshotError::parquet(&file.path))?;
                }
            }
            if out.len() > before {
                self.open = Some(file);
                return Ok(true);
            }
        }
    }

    /// The index of a name.
    fn id_of(&mut self, name: &str) -> u32 {
        if let Some(id) = self.ids.get(name) {
            return *id;
        }
        let id = self.names.len() as u32;
        self.names.push(name.to_owned());
        self.ids.insert(name.to_owned(), id);
        id
    }

    fn read_group(
        &mut self,
        file: &OpenFile,
        number: usize,
        out: &mut Vec<Tick>,
    ) -> ParquetResult<()> {
        let group = file.reader.get_row_group(number)?;
        let columns = GroupColumns::read(&*group, file.is_long)?;
        let mut last: Option<(&ByteArray, u16)> = None;
        let mut series = None;
        for row in 0..columns.times.len() {
            let name = &columns.names[row];
            let table = columns.tables[row];
            if last != Some((name, table)) {
                last = Some((name, table));
                let name = name.as_utf8()?;
                let is_included = |all: &BTreeSet<_>| all.contains(&(name.to_owned(), table));
                let is_wanted = self.selection.has_series(name, table)
                    && Option::as_ref(&file.included).is_none_or(is_included);
                series = is_wanted.then(|| (self.id_of(name), table));
            }
            let Some((symbol, table)) = series else { continue };
            let event_time_ns = columns.times[row];
            if !self.selection.range.contains(event_time_ns) {
                continue;
            }
            out.push(Tick {
                sequence: 0,
                event_time_ns,
                receive_time_ns: columns.received[row],
                symbol,
                table,
                kind: columns.kinds[row],
                flags: columns.flags[row],
                price: columns.prices[row],
                size: columns.sizes[row],
                user: [columns.user[0][row], columns.user[1][row]],
            });
        }
        Ok(())
    }
}

/// Leaves out the leftovers of a part, and the partitions that are read from another part.
fn included(source: &Source) -> Result<Included, SnapshotError> {
    if source.partitions == source.part.partitions && source.part.leftovers.is_empty() {
        return Ok(None);
    }
    let totals = totals::of(core::slice::from_ref(source))?;
    Ok(Some(totals.into_iter().map(|total| (total.symbol, total.table)).collect()))
}

impl OpenFile {
    fn open(
        directory: &Path,
        entry: &FileEntry,
        included: Arc<Included>,
    ) -> Result<Self, SnapshotError> {
        let file = open_checked(directory, entry)?;
        let path = directory.join(&entry.path);
        let (reader, is_long) = open_ticks(file).map_err(SnapshotError::parquet(&path))?;
        Ok(Self { path, reader, included, next: 0, is_long })
    }
}

/// Opens a file of ticks. Returns whether its decimals are long.
fn open_ticks(file: File) -> ParquetResult<(SerializedFileReader<File>, bool)> {
    let reader = SerializedFileReader::new(file)?;
    let is = |is_long, has_nulls| {
        schema::check(&reader, &*schema::ticks(Numbers { is_long, has_nulls })?)
    };
    let has = |is_long| is(is_long, true).or_else(|_| is(is_long, false));
    let is_long = has(true).is_ok();
    has(is_long)?;
    Ok((reader, is_long))
}

/// The columns of a row group.
#[derive(Default)]
struct GroupColumns {
    names: Vec<ByteArray>,
    tables: Vec<u16>,
    times: Vec<u64>,
    kinds: Vec<u8>,
    prices: Vec<i64>,
    sizes: Vec<u64>,
    flags: Vec<u8>,
    received: Vec<u64>,
    user: [Vec<u64>; 2],
}

impl GroupColumns {
    fn read(group: &dyn RowGroupReader, is_long: bool) -> ParquetResult<Self> {
        let rows = group.metadata().num_rows().try_into()?;
        let mut read = Self::default();
        get_typed_column_reader::<ByteArrayType>(group.get_column_reader(0)?).read_records(
            rows,
            None,
            None,
            &mut read.names,
        )?;
        read.tables = read_values::<Int32Type, _>(group, 1, rows, |n| narrow(n, "table_id"))?;
        read.kinds = read_values::<Int32Type, _>(group, 3, rows, |n| narrow(n, "kind"))?;
        read.flags = read_values::<Int32Type, _>(group, 6, rows, |n| narrow(n, "flags"))?;
        read.times = read_longs(group, 2, rows, i64::cast_unsigned)?;
        if is_long {
            read.prices = read_decimals(group, 4, rows, |value| i64::try_from(value).ok())?;
            read.sizes = read_decimals(group, 5, rows, |value| u64::try_from(value).ok())?;
        } else {
            read.prices = read_longs(group, 4, rows, |price| price)?;
            read.sizes = read_longs(group, 5, rows, i64::cast_unsigned)?;
        }
        let [first, second] = &mut read.user;
        for (number, values) in [(7, &mut read.received), (8, first), (9, second)] {
            *values = read_longs(group, number, rows, i64::cast_unsigned)?;
        }
        let Self { names, tables, times, kinds, prices, sizes, flags, received, user } = &read;
        let lengths = [names.len(), tables.len(), times.len(), kinds.len(), prices.len()];
        let more = [sizes.len(), flags.len(), received.len(), user[0].len(), user[1].len()];
        schema::check_lengths(rows, &[lengths, more].concat())?;
        Ok(read)
    }
}

/// The values of a column. A missing one is a zero.
fn read_values<D: DataType, T: Default>(
    group: &dyn RowGroupReader,
    number: usize,
    rows: usize,
    convert: impl Fn(D::T) -> ParquetResult<T>,
) -> ParquetResult<Vec<T>> {
    let mut values = Vec::new();
    let mut levels = Vec::new();
    let mut reader = get_typed_column_reader::<D>(group.get_column_reader(number)?);
    reader.read_records(rows, Some(&mut levels), None, &mut values)?;
    let is_full = values.len() == rows;
    let mut values = values.into_iter().map(convert);
    if is_full {
        return values.collect();
    }
    let value = |level: i16| if level == 0 { Some(Ok(T::default())) } else { values.next() };
    levels.into_iter().map_while(value).collect()
}

fn read_longs<T: Default>(
    group: &dyn RowGroupReader,
    number: usize,
    rows: usize,
    convert: impl Fn(i64) -> T,
) -> ParquetResult<Vec<T>> {
    read_values::<Int64Type, T>(group, number, rows, |value| Ok(convert(value)))
}

fn read_decimals<T: Default>(
    group: &dyn RowGroupReader,
    number: usize,
    rows: usize,
    convert: impl Fn(i128) -> Option<T>,
) -> ParquetResult<Vec<T>> {
    read_values::<FixedLenByteArrayType, T>(group, number, rows, |value| {
        let bytes = value.data();
        let is_negative = bytes.first().is_some_and(|first| *first >= 0x80);
        let start = if is_negative { -1i128 } else { 0 };
        let number = bytes.iter().fold(start, |number, byte| number << 8 | i128::from(*byte));
        let wrong = || ParquetError::General("a price or size has too many digits".into());
        convert(number).ok_or_else(wrong)
    })
}
