//! Writes the ticks that a reader holds: day by day, by symbol and time.

use crate::SnapshotError;
use crate::batch::Batch;
use crate::disk::sync_directory;
use crate::error::StopCause;
use crate::file::ParquetFile;
use crate::history::Leftovers;
use crate::manifest::FileEntry;
use crate::schema::{self, GROUP_ROWS, Numbers};
use crate::totals::{self, Total};
use core::ops::RangeInclusive;
use jiff::civil::date;
use jiff::{Span, civil::Date};
use parquet::data_type::ByteArray;
use std::collections::BTreeMap;
use std::path::Path;
use zepto_core::PartitionId;
use zepto_core::time::DAY_NS;
use zepto_store::query::{Summary, TimeRange};
use zepto_store::{HeldSeries, Run};

/// Size at which another file begins.
const FILE_BYTES_MAX: u64 = 2 << 30;

/// A series to write.
#[derive(Debug)]
pub struct Source {
    /// The symbol.
    pub symbol: String,
    /// The partition.
    pub partition: PartitionId,
    /// Its ticks.
    pub held: HeldSeries,
}

/// Where to write, and how.
#[derive(Clone, Copy, Debug)]
pub struct Target<'a> {
    /// The directory of the snapshot.
    pub directory: &'a Path,
    /// With what the names of all files begin, unique among the nodes: the id of the node, when it
    /// was started (its incarnation), and a number, with dashes between them.
    pub prefix: &'a str,
    /// How the files hold prices and sizes. They have nulls only if a price is missing.
    pub numbers: Numbers,
}

impl Target<'_> {
    /// The prefix without its number.
    pub(crate) fn writer(&self) -> &str {
        self.prefix.rsplit_once('-').map_or(self.prefix, |(writer, _)| writer)
    }
}

/// What was written.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Written {
    /// The files.
    pub files: Vec<FileEntry>,
    /// Ticks of each partition that has any.
    pub ticks: BTreeMap<PartitionId, u64>,
    /// Why files of an earlier snapshot were written again, although their days have not changed.
    pub not_reused: Vec<String>,
    /// What the reused files have of other partitions.
    pub leftovers: Leftovers,
}

/// How far a writer is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    /// Ticks in its files.
    pub ticks: u64,
    /// Bytes that it has written.
    pub bytes: u64,
    /// Bytes of the files that it has reused.
    pub reused_bytes: u64,
    /// With history: the ticks that it has counted, which it does first.
    pub counted: u64,
    /// With history: the ticks for which the writer still has to write files.
    pub unwritten: u64,
}

/// Writes all ticks of some series, and syncs them. `step` is called after each row group; its
/// error stops the work. `give_way` is called far more often, and may let other threads run. The
/// memory of a series is free once all its ticks are written.
///
/// # Errors
/// The system refuses a write, or `step` has stopped the work. Files may be left.
pub fn write(
    mut target: Target<'_>,
    mut sources: Vec<Source>,
    step: &mut dyn FnMut(Progress) -> Result<(), StopCause>,
    give_way: &dyn Fn(),
) -> Result<Written, SnapshotError> {
    sources.sort_by(|a, b| (&a.symbol, a.held.table()).cmp(&(&b.symbol, b.held.table())));
    // Earlier releases cannot read a column that may have nulls, even if it has none.
    let mut lacking =
        sources.iter().inspect(|_| give_way()).map(|one| one.held.ticks().lacks_a_price());
    target.numbers.has_nulls =
        target.numbers.has_nulls && lacking.find(|it| *it != Ok(false)).unwrap_or(Ok(false))?;
    let mut series: Vec<Series> = sources.into_iter().map(Series::new).collect();
    // By day: the series that have ticks on it.
    let mut due: BTreeMap<u64, Vec<usize>> = BTreeMap::new();
    for (index, one) in series.iter().enumerate() {
        give_way();
        if let Some(held) = &one.held
            && let Some(first_ns) = held.ticks().next_time(0)?
        {
            due.entry(first_ns / DAY_NS).or_default().push(index);
        }
    }
    let mut writer = Writer::new(target, step, give_way);
    while let Some((day, mut indexes)) = due.pop_first() {
        indexes.sort_unstable();

        for index in indexes {
            let next = series[index].write_day(day, &mut writer)?;
            if let Some(next_ns) = next {
                due.entry(next_ns / DAY_NS).or_default().push(index);
            }
        }
        writer.end_day(day)?;
    }
    let totals: Vec<Total> = series.iter().filter_map(Series::total).collect();
    for total in &totals {
        *writer.written.ticks.entry(PartitionId(total.partition)).or_default() += total.ticks;
    }
    let mut file = totals::create(target)?;
    totals::append(&mut file, totals)?;
    writer.end(file)
}

/// A series, and what was written of it.
struct Series {
    symbol: ByteArray,
    partition: PartitionId,
    table: u16,
    /// `None` once all ticks are written.
    held: Option<HeldSeries>,
    summary: Summary,
}

impl Series {
    fn new(source: Source) -> Self {
        let Source { symbol, partition, held } = source;
        let symbol = ByteArray::from(symbol.into_bytes());
        let table = held.table();
        Self { symbol, partition, table, held: Some(held), summary: Summary::default() }
    }

    /// Writes the ticks of a day. Returns the time of the next tick after it.
    fn write_day(
        &mut self,
        day: u64,
        writer: &mut Writer<'_>,
    ) -> Result<Option<u64>, SnapshotError> {
        let Some(held) = &self.held else { return Ok(None) };
        let range = range_of(day);
        let end_ns = (day + 1).checked_mul(DAY_NS);
        let ticks = held.ticks();
        // The totals come from the code that answers queries.
        self.summary.merge(&ticks.summary(range)?);
        ticks.read(range, |run| writer.take(day, &self.symbol, self.table, &run))?;
        let next = end_ns.map_or(Ok(None), |end_ns| ticks.next_time(end_ns))?;
        if next.is_none() {
            self.held = None;
        }
        Ok(next)
    }

    fn total(&self) -> Option<Total> {
        let symbol = self.symbol.as_utf8().unwrap_or_default().to_owned();
        let total = Total::new(symbol, self.table, self.partition.0, &self.summary);
        (total.ticks > 0).then_some(total)
    }
}

/// The files of a part. It takes the ticks of one day at a time.
pub(crate) struct Writer<'a> {
    pub target: Target<'a>,
    step: &'a mut dyn FnMut(Progress) -> Result<(), StopCause>,
    pub give_way: &'a dyn Fn(),
    pub written: Written,
    /// Without the bytes of the open file.
    pub progress: Progress,
    batch: Batch,
    file: Option<ParquetFile>,
}

/// The times of a day since 1970.
pub(crate) fn range_of(day: u64) -> TimeRange {
    let to_ns = (day + 1).checked_mul(DAY_NS).unwrap_or(TimeRange::NO_END);
    TimeRange { from_ns: day * DAY_NS, to_ns }
}

/// The directory of a day's files, below that of the snapshot.
pub(crate) fn directory_of(day: u64) -> String {
    format!("ticks/date={}", date_of(day))
}

/// The date of a day since 1970.
fn date_of(day: u64) -> Date {
    let days = Span::new().try_days(day as i64).unwrap_or_default();
    date(1970, 1, 1).saturating_add(days)
}

/// The times that the ticks in a file may have, if its path has a date.
pub(crate) fn times_of(path: &str) -> Option<RangeInclusive<u64>> {
    let (day, _) = path.strip_prefix("ticks/date=")?.split_once('/')?;
    let since = day.parse::<Date>().ok()?.duration_since(date_of(0));
    let first_ns = u64::try_from(since.as_nanos()).ok()?;
    Some(first_ns..=first_ns.saturating_add(DAY_NS - 1))
}

/// When the node was started that wrote a file: milliseconds since 1970. See [`Target::prefix`].
pub(crate) fn started_ms(path: &str) -> Option<u64> {
    path.rsplit('/').next()?.split('-').nth(1)?.parse().ok()
}

impl<'a> Writer<'a> {
    pub fn new(
        target: Target<'a>,
        step: &'a mut dyn FnMut(Progress) -> Result<(), StopCause>,
        give_way: &'a dyn Fn(),
    ) -> Self {
        Self {
            target,
            step,
            give_way,
            written: Written::default(),
            progress: Progress::default(),
            batch: Batch::default(),
            file: None,
        }
    }

    /// Reports the progress to the caller, which may stop the work.
    pub fn report(&mut self) -> Result<(), SnapshotError> {
        let bytes = self.progress.bytes + self.file.as_ref().map_or(0, ParquetFile::bytes);
        (self.step)(Progress { bytes, ..self.progress }).map_err(SnapshotError::Stopped)
    }

    /// Completes the files of a day.
    pub fn end_day(&mut self, day: u64) -> Result<(), SnapshotError> {
        self.flush(day)?;
        self.finish()
    }

    /// Completes the part, which has this file of totals.
    pub fn end(mut self, totals: ParquetFile) -> Result<Written, SnapshotError> {
        if self.written.files.is_empty() {
            // Other programs cannot read a folder without files.
            self.file = Some(self.create(0)?);
            self.finish()?;
        }
        self.written.files.push(totals.finish()?);
        for name in ["ticks", "symbols"] {
            sync_directory(&self.target.directory.join(name))?;
        }
        Ok(self.written)
    }

    /// Creates the next file, for the ticks of a day.
    fn create(&self, day: u64) -> Result<ParquetFile, SnapshotError> {
        let Target { directory, prefix, numbers } = self.target;
        let schema = schema::ticks(numbers).map_err(SnapshotError::parquet(directory))?;
        let name = format!("{}/{prefix}-{}.parquet", directory_of(day), self.written.files.len());
        let mut file = ParquetFile::create(directory, name, schema)?;
        file.writer.append_key_value_metadata(schema::hint());
        Ok(file)
    }

    /// Takes the next ticks of a series.
    pub fn take(
        &mut self,
        day: u64,
        symbol: &ByteArray,
        table: u16,
        run: &Run<'_>,
    ) -> Result<(), SnapshotError> {
        let rows = match run {
            Run::Columns(columns) => columns.prices.len(),
            Run::Ticks(ticks) => ticks.len(),
        };
        let mut taken = 0;
        while taken < rows {
            taken += self.batch.take(symbol, table, run, taken);
            (self.give_way)();
            if self.batch.len() == GROUP_ROWS {
                self.flush(day)?;
            }
        }
        Ok(())
    }

    /// Writes a batch to the file of a day, which is created with the first batch.
    fn flush(&mut self, day: u64) -> Result<(), SnapshotError> {
        if self.batch.len() == 0 {
            return Ok(());
        }
        let open = self.file.take().map_or_else(|| self.create(day), Ok)?;
        let open = self.file.insert(open);
        let rows = self.batch.len() as u64;
        self.progress.ticks += rows;
        self.progress.unwritten = self.progress.unwritten.saturating_sub(rows);
        open.rows += rows;
        self.batch.flush(open, self.target.numbers, self.give_way)?;
        let is_full = open.bytes() >= FILE_BYTES_MAX;
        self.report()?;
        if is_full { self.finish() } else { Ok(()) }
    }

    fn finish(&mut self) -> Result<(), SnapshotError> {
        if let Some(file) = self.file.take() {
            let directory = file.path().parent().map(Path::to_owned);
            let entry = FileEntry { has_nulls: self.target.numbers.has_nulls, ..file.finish()? };
            self.progress.bytes += entry.bytes;
            self.written.files.push(entry);
            directory.as_deref().map_or(Ok(()), sync_directory)?;
        }
        Ok(())
    }
}
