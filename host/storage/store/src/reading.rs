//! One step of a scan: a page of the ticks below a cut.
//!
//! A step holds nothing once it has returned, and its request says all that the next one needs. So
//! a slow reader takes no memory from producers, and any copy can continue a scan.

use crate::cold::{Bounds, Outline};
use core::num::NonZeroU64;
use core::ops::ControlFlow::{self, Break, Continue};
use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use zepto_abi::{Epoch, PartitionId};
use zepto_core::counting::Counting;
use zepto_core::defect::Defect;
use zepto_core::fetch::SeriesKey;
use zepto_core::limits::{BARS_MAX, BLOCK_ROWS_MAX, SCAN_SYMBOLS_MAX};

use crate::cold::walk::{ALL_TIMES, Patience};
use crate::partition::SeriesList;
use crate::query::{Filter, KindSet, Position, Summary, TimeRange};
use crate::read::bars;
use crate::read::block::BlockBuilder;
pub use crate::read::block::{Block, BlockSeries, ColumnSet, StoredChunk};
pub use crate::read::books::{BookImage, BookQuestion, BookStart};
pub use crate::read::flagged::Flagged;
use crate::read::merge::{self, Piece, Sink};
pub use crate::read::packed_bars::PackedBars;
use crate::read::range;
use crate::read::scan;
use crate::read::tail;
pub use crate::read::tail::TailSearch;
use crate::series::ReadView;
use crate::series::rows::Rows;
use crate::{ReadError, StoreReader};

/// Rows that a step looks at, for each row that its block may have: few may be of the right kinds.
const LOOKED_AT_PER_ROW: usize = 16;
/// The cost ratio: reading one row takes as long as counting this many.
const READ_TO_COUNT_COST: u64 = 16;
/// A page with so many bars takes no further series. They are less than 750 kB.
const PAGE_BARS: usize = 6144;

/// What a scan returns of each series.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Wanted {
    /// Its ticks, with these columns.
    Ticks(ColumnSet),
    /// Its last tick that counts.
    Last(Counting),
    /// Its summary, which covers all kinds.
    Summaries(Counting),
    /// Nothing but its share of the [`Count`] of its table.
    Count,
    /// As [`Self::Ticks`], but those on the disk may come as [`Page::chunks`]. They are a sixth of
    /// the bytes, and the reader decodes them instead of the node.
    Chunks(ColumnSet),
    /// As [`Self::Summaries`], but only if it has a tick at the selected times. So series that have
    /// ended long ago cost nothing.
    PresentSummaries,
    /// Its first bars, if it has any. The reader asks for later ones with a later start.
    Bars {
        /// The length of a bar in nanoseconds.
        interval_ns: NonZeroU64,
        /// The most bars of a series.
        limit: u32,
        /// The venue, and the rule for trades.
        counting: Counting,
    },
    /// The [`BookStart`] of the book at the end of the times. A step names one series. The node
    /// finds it from other pages; the store knows no books.
    Book(BookQuestion),
    /// At least so many of its last ticks, or all, with all columns. A time is never divided.
    Tail(u32),
    /// As [`Self::PresentSummaries`], with only the first and the last time. No tick is summed.
    Spans,
    /// Its earliest tick that has some flags, among those that were stored and received late.
    First(Flagged),
}

impl Wanted {
    fn counting(self) -> Counting {
        match self {
            Self::Last(counting) | Self::Summaries(counting) | Self::Bars { counting, .. } => {
                counting
            }
            _ => Counting::default(),
        }
    }
}

/// What a scan reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Question {
    /// The table. `None` means all, which only summaries and counts can tell apart.
    pub table: Option<u16>,
    /// Event times.
    pub times: TimeRange,
    /// Kinds.
    pub kinds: KindSet,
    /// What to return.
    pub wanted: Wanted,
}

/// How far a partition was when a cut was taken.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct End {
    /// The partition.
    pub partition: PartitionId,
    /// Its base epoch. Sequences count from there. The field is called `life` because stored cuts
    /// and client programs depend on that name.
    pub life: Epoch,
    /// The first sequence beyond the cut.
    pub sequence: u64,
}

/// Series of one partition, below its end.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Part {
    /// The partition and its end.
    pub end: End,
    /// The symbols; `None` for all.
    pub symbols: Option<Vec<u32>>,
}

/// Where a scan continues within a part, whose series it reads in order of (table, symbol).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cursor {
    /// Table and symbol of the next series.
    pub series: (u16, u32),
    /// If that series is partly read: the last position that was read, and a lower bound for the
    /// sequences of its unread ticks.
    pub within: Option<(Position, u64)>,
}

/// The request for a page.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Step {
    /// What is read.
    pub question: Question,
    /// The index of the log at the cut.
    pub index: u64,
    /// The parts that are left, or the first of them.
    #[serde(with = "zepto_core::packed")]
    pub parts: Vec<Part>,
    /// Where the first part continues; `None` at its beginning.
    pub cursor: Option<Cursor>,
    /// Most ticks of the page.
    pub rows_max: u32,
}

/// How much a table has.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Count {
    /// Symbols with a series. If only some times are counted: those with a counted tick.
    pub symbols: u64,
    /// Ticks.
    pub ticks: u64,
}

impl Count {
    /// Adds another count.
    pub fn add(&mut self, other: Self) {
        self.symbols = self.symbols.saturating_add(other.symbols);
        self.ticks = self.ticks.saturating_add(other.ticks);
    }
}

/// The first bars of a series.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SeriesBars {
    /// The id of its symbol.
    pub symbol: u32,
    /// At least one bar.
    pub bars: PackedBars,
}

/// The answer to a [`Step`]. It may be empty, but it always advances. The store leaves the names of
/// symbols empty.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Page {
    /// To [`Wanted::Ticks`], [`Wanted::Last`] and [`Wanted::Tail`].
    pub block: Block,
    /// To [`Wanted::Chunks`]. The series of the block count their rows.
    pub chunks: Vec<StoredChunk>,
    /// To [`Wanted::Bars`].
    pub bars: Vec<SeriesBars>,
    /// To [`Wanted::Book`], in the last page.
    pub book: Option<BookStart>,
    /// To [`Wanted::Summaries`]: table, symbol, its name, and the summary.
    #[serde(with = "zepto_core::packed")]
    pub summaries: Vec<(u16, u32, String, Summary)>,
    /// To [`Wanted::Count`], by table.
    pub counts: BTreeMap<u16, Count>,
    /// How many of the parts are complete.
    pub done: u32,
    /// Where the next part continues.
    pub cursor: Option<Cursor>,
}

/// Why a step has no page.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
pub enum StepError {
    /// Ask again with a newer view.
    #[error("partition {0} is moving to another node")]
    Moved(PartitionId),
    /// The ticks of the cut are gone.
    #[error("partition {0} has lost ticks since the scan began; read again")]
    BeganAgain(PartitionId),
    /// A deletion ran during the scan, so later pages would be inconsistent with earlier pages.
    #[error("ticks were deleted since the scan began; read again")]
    Deleted,
    /// The series would have a hole.
    #[error(
        "retention has dropped ticks of a symbol while it was read; read faster, or begin at a \
         later time"
    )]
    Overtaken,
    /// The times would select all ticks of a named symbol or none, because of their unit.
    #[error("{0}")]
    WrongUnit(String),
}

/// Why a step has no page, here or anywhere.
#[derive(Debug, thiserror::Error)]
enum Failure {
    #[error(transparent)]
    Step(#[from] StepError),
    #[error(transparent)]
    Read(#[from] ReadError),
}

/// Reads a page. `copy_of` returns the store that has a part, and the epoch that the partition must
/// have there. The page ends before the first part that has moved.
///
/// # Errors
/// Cold ticks cannot be read. The inner error is for the client: the first part has moved, or the
/// scan cannot be completed.
pub fn read<'a>(
    step: &Step,
    copy_of: impl Fn(&Part) -> Result<(&'a StoreReader, Epoch), StepError>,
) -> Result<Result<Page, StepError>, ReadError> {
    read_among(step, &|_| Some(true), copy_of)
}

/// Whether a reader may access a series; `None` if that is not known yet, so that it has to ask
/// again.
pub type Visible<'a> = &'a dyn Fn(SeriesKey) -> Option<bool>;

/// As [`read`], but it passes over the series that the reader may not access.
///
/// # Errors
/// As for [`read`].
pub fn read_among<'a>(
    step: &Step,
    visible: Visible<'_>,
    copy_of: impl Fn(&Part) -> Result<(&'a StoreReader, Epoch), StepError>,
) -> Result<Result<Page, StepError>, ReadError> {
    match read_parts(step, visible, copy_of) {
        Ok(page) => Ok(Ok(page)),
        Err(Failure::Step(error)) => Ok(Err(error)),
        Err(Failure::Read(error)) => Err(error),
    }
}

fn read_parts<'a>(
    step: &Step,
    visible: Visible<'_>,
    copy_of: impl Fn(&Part) -> Result<(&'a StoreReader, Epoch), StepError>,
) -> Result<Page, Failure> {
    let mut reading = Reading::new(step);
    let mut page = Page { cursor: step.cursor, ..Page::default() };
    for part in &step.parts {
        let End { partition: id, sequence, .. } = part.end;
        let opened = copy_of(part).and_then(|(reader, epoch)| {
            let opened = reader.partition_at(id, epoch).filter(|(_, end)| sequence <= *end);
            Ok((reader, epoch, opened.ok_or(StepError::Moved(id))?))
        });
        let (reader, epoch, (partition, watermark)) = match opened {
            Err(StepError::Moved(_)) if page.done > 0 => break,
            opened => opened?,
        };
        let end = if Defect::ScansBeyondCut.planted() { watermark } else { sequence };
        let source = Source {
            list: partition.series_list(),
            part,
            end,
            patience: &reader.patience,
            visible,
        };
        page.cursor = reading.part(&source, &mut page)?;
        // A copy that has lost its role may have been cut back meanwhile.
        if reader.epoch(id) != Some(epoch) {
            return Err(StepError::Moved(id).into());
        }
        page.done += u32::from(page.cursor.is_none());
        if page.cursor.is_some() || reading.is_full() {
            break;
        }
    }
    (page.block, page.chunks) = reading.block.finish();
    Ok(page)
}

/// A part in its store.
struct Source<'a> {
    list: SeriesList,
    part: &'a Part,
    end: u64,
    patience: &'a Patience,
    visible: Visible<'a>,
}

impl Source<'_> {
    fn selects(&self, table: Option<u16>, key: SeriesKey) -> bool {
        match &self.part.symbols {
            Some(symbols) => table.unwrap_or(0) == key.0 && symbols.contains(&key.1),
            None => table.is_none_or(|table| table == key.0),
        }
    }

    /// The series of the part from one on, in order. If there are fewer than `limit`, none follow.
    fn keys(
        &self,
        &Question { table, times, wanted, .. }: &Question,
        from: SeriesKey,
        limit: usize,
    ) -> Result<Vec<SeriesKey>, ReadError> {
        let Some(symbols) = &self.part.symbols else {
            let all = (from.max((table.unwrap_or(0), 0)), (table.unwrap_or(u16::MAX), u32::MAX));
            // Summaries also have the series without a tick at their times.
            let times = match wanted {
                Wanted::Summaries(_) => ALL_TIMES,
                _ => (times.from_ns, times.last_ns().unwrap_or(times.from_ns)),
            };
            return self.list.keys(all, times, limit, self.patience);
        };
        let mut named = Vec::from_iter(symbols.iter().map(|symbol| (table.unwrap_or(0), *symbol)));
        named.sort_unstable();
        let named = named.into_iter().filter(|key| *key >= from);
        let found = named.map(|key| {
            self.list.keys((key, key), ALL_TIMES, 1, self.patience).map(|mut it| it.pop())
        });
        found.filter_map(Result::transpose).take(limit).collect()
    }

    /// Whether retention has dropped ticks of a series from a sequence on.
    fn is_overtaken(&self, key: SeriesKey, unread: u64) -> bool {
        match self.list.find(key) {
            series if self.list.has_cold() => series.is_some_and(|it| it.expired_below() > unread),
            Some(series) => series.expired_below().max(series.first_sequence) > unread,
            None => unread < self.end,
        }
    }
}

/// A page in the making, and the work that it may still take.
struct Reading {
    question: Question,
    block: BlockBuilder,
    rows_max: usize,
    looks_left: usize,
    series_left: usize,
    bars_left: usize,
}

impl Reading {
    fn new(&Step { question, rows_max, .. }: &Step) -> Self {
        let rows_max = (rows_max as usize).clamp(1, BLOCK_ROWS_MAX);
        let columns = if let Wanted::Ticks(set) | Wanted::Chunks(set) = question.wanted {
            set
        } else {
            ColumnSet::ALL
        };
        let block = BlockBuilder::new(question.table.unwrap_or(0), columns);
        let looks_left = rows_max * LOOKED_AT_PER_ROW;
        let series_left = rows_max.min(SCAN_SYMBOLS_MAX);
        Self { question, block, rows_max, looks_left, series_left, bars_left: PAGE_BARS }
    }

    fn is_full(&self) -> bool {
        !self.takes_rows() || self.series_left == 0 || self.bars_left == 0
    }

    fn takes_rows(&self) -> bool {
        self.block.len() < self.rows_max && !self.block.is_large() && self.looks_left > 0
    }

    /// Reads from the cursor of a page on. Returns where to continue, or `None` at the end of the
    /// part.
    fn part(&mut self, source: &Source<'_>, page: &mut Page) -> Result<Option<Cursor>, Failure> {
        let mut from = Some(page.cursor.map_or((0, 0), |cursor| cursor.series));
        if let Some(Cursor { series, within: within @ Some(_) }) = page.cursor
            && source.selects(self.question.table, series)
        {
            if let cursor @ Some(_) = self.series(source, Cursor { series, within }, page)? {
                return Ok(cursor);
            }
            from = key_after(series);
        }
        // Listing cold series takes time, and the first one may fill the page.
        let mut limit = if source.list.has_cold() { 1 } else { self.series_left + 1 };
        while let Some(first) = from {
            let keys = source.keys(&self.question, first, limit)?;
            for &series in &keys {
                if let cursor @ Some(_) =
                    self.series(source, Cursor { series, within: None }, page)?
                {
                    return Ok(cursor);
                }
            }
            from = keys.get(limit - 1).copied().and_then(key_after);
            limit = (limit * 16).min(self.series_left + 1);
        }
        Ok(None)
    }

    /// Reads the series of a cursor. Returns where to continue if the page is full before its end.
    fn series(
        &mut self,
        source: &Source<'_>,
        cursor @ Cursor { series, within }: Cursor,
        page: &mut Page,
    ) -> Result<Option<Cursor>, Failure> {
        if self.is_full() {
            return Ok(Some(cursor));
        }
        self.series_left -= 1;
        if !(source.visible)(series).ok_or(StepError::Moved(source.part.end.partition))? {
            return Ok(None);
        }
        let view = source.list.view(series, source.end, source.patience);
        if within.is_some_and(|(_, unread)| source.is_overtaken(series, unread)) {
            return Err(StepError::Overtaken.into());
        }
        if within.is_none()
            && source.part.symbols.is_some()
            && let Some(found) = scan::wrong_unit(&view, self.question.times)?
        {
            return Err(StepError::WrongUnit(found.to_string()).into());
        }
        let within = self.one_series(&view, within.map(|(after, _)| after), page)?;
        Ok(within.map(|_| Cursor { series, within }))
    }

    /// Returns [`Cursor::within`] if the page is full before the series ends.
    fn one_series(
        &mut self,
        view: &ReadView,
        after: Option<Position>,
        page: &mut Page,
    ) -> Result<Option<(Position, u64)>, ReadError> {
        let Question { times, kinds, wanted, .. } = self.question;
        let counting = wanted.counting();
        let filter = Filter { kinds, counting };
        let counted = match wanted {
            Wanted::Ticks(_) | Wanted::Chunks(_) => return self.ticks(view, times, after),
            Wanted::Tail(ticks) => {
                let from_ns = match after {
                    Some(after) => after.time_ns.max(times.from_ns),
                    None => tail::start_ns(view, times, kinds, ticks.into())?,
                };
                return self.ticks(view, TimeRange { from_ns, ..times }, after);
            }
            Wanted::Last(_) => {
                range::last(view, times, &filter, false)?
                    .iter()
                    .for_each(|tick| self.block.add_tick(tick));
                0
            }
            Wanted::Summaries(_) | Wanted::PresentSummaries => {
                let summary = scan::summary(view, times, counting)?;
                let ticks = summary.ticks;
                if ticks > 0 || wanted != Wanted::PresentSummaries {
                    page.summaries.push((view.table, view.symbol, String::new(), summary));
                }
                ticks
            }
            Wanted::Spans => {
                if let Some((first_ns, last_ns)) = scan::span(view, times)? {
                    let (first_time_ns, last_time_ns) = (Some(first_ns), Some(last_ns));
                    let summary = Summary { first_time_ns, last_time_ns, ..Summary::default() };
                    page.summaries.push((view.table, view.symbol, String::new(), summary));
                }
                0
            }
            Wanted::Count => {
                let ticks = scan::count(view, times, kinds)?;
                if ticks > 0 || times == TimeRange::ALL {
                    page.counts.entry(view.table).or_default().add(Count { symbols: 1, ticks });
                }
                ticks
            }
            Wanted::Bars { interval_ns, limit, .. } => {
                let limit = (limit as usize).min(BARS_MAX - PAGE_BARS);
                let bars = bars::bars(view, times, interval_ns, &filter, limit)?;
                self.bars_left = self.bars_left.saturating_sub(bars.bars.len());
                let ticks = bars.bars.iter().map(|bar| bar.aggregate.count).sum();
                if !bars.bars.is_empty() {
                    page.bars.push(SeriesBars { symbol: view.symbol, bars: PackedBars::of(&bars) });
                }
                ticks
            }
            Wanted::First(flagged) => {
                flagged.first(view, times, kinds)?.inspect(|tick| self.block.add_tick(tick));
                0
            }
            Wanted::Book(_) => 0,
        };
        self.looks_left = self.looks_left.saturating_sub((counted / READ_TO_COUNT_COST) as usize);
        Ok(None)
    }

    fn ticks(
        &mut self,
        view: &ReadView,
        times: TimeRange,
        after: Option<Position>,
    ) -> Result<Option<(Position, u64)>, ReadError> {
        let kinds = self.question.kinds;
        let mut sink =
            SeriesSink { page: self, symbol: view.symbol, last: None, picked: Vec::new() };
        let read = merge::in_order(view, times, kinds, after, &mut sink)?;
        Ok(sink
            .last
            .filter(|_| read.is_break())
            .map(|last| (last, first_unread(view, last, times))))
    }
}

/// Puts the ticks of one series into a page.
struct SeriesSink<'a> {
    page: &'a mut Reading,
    symbol: u32,
    last: Option<Position>,
    picked: Vec<u16>,
}

impl SeriesSink<'_> {
    fn advance(&mut self, position: Position, looks: usize) -> ControlFlow<()> {
        self.last = Some(position);
        self.page.looks_left = self.page.looks_left.saturating_sub(looks);
        if self.page.takes_rows() { Continue(()) } else { Break(()) }
    }

    fn has_room(&self, chunk: &Bounds) -> bool {
        chunk.ticks <= (self.page.rows_max - self.page.block.len()) as u64
    }
}

impl Sink for SeriesSink<'_> {
    fn take(&mut self, piece: Piece<'_>) -> ControlFlow<()> {
        let Self { page, symbol, picked, .. } = self;
        let kinds = page.question.kinds;
        let (position, looks) = match piece {
            Piece::Staged(tick) => {
                if kinds.contains(tick.kind) {
                    page.block.add_tick(tick);
                }
                (Position::of(tick), 1)
            }
            Piece::Rows(rows) => {
                let room = page.rows_max - page.block.len();
                let picked = rows.pick(kinds, room, picked);
                let taken = match picked {
                    Some(picked) if picked.len() == room => usize::from(picked[room - 1]) + 1,
                    Some(_) => rows.len(),
                    None => rows.len().min(room),
                };
                page.block.add_rows(*symbol, rows.slice(0, taken), picked);
                (rows.position(taken - 1), taken)
            }
        };
        self.advance(position, looks)
    }

    fn columns(&self) -> ColumnSet {
        self.page.block.columns()
    }

    fn wants_chunk(&self, chunk: &Outline) -> bool {
        let Question { wanted, kinds, .. } = self.page.question;
        matches!(wanted, Wanted::Chunks(_))
            && kinds.union(chunk.kinds) == kinds
            && self.has_room(&chunk.bounds)
    }

    fn take_chunk(&mut self, chunk: &Bounds, bytes: Vec<u8>) -> ControlFlow<()> {
        self.page.block.add_chunk(self.symbol, chunk.ticks as usize, bytes);
        self.advance(chunk.positions().1, chunk.ticks as usize)?;
        // Otherwise two pages would decode the next chunk.
        if self.has_room(chunk) { Continue(()) } else { Break(()) }
    }
}

fn key_after((table, symbol): SeriesKey) -> Option<SeriesKey> {
    symbol.checked_add(1).map(|next| (table, next)).or_else(|| Some((table.checked_add(1)?, 0)))
}

/// A lower bound for the sequences of the ticks in `times` that sort after `last`.
fn first_unread(view: &ReadView, last: Position, times: TimeRange) -> u64 {
    if view.cold.is_some() {
        // With history, retention drops nothing.
        return u64::MAX;
    }
    let mut segments = view.segments(last.time_ns, times.last_ns().unwrap_or(0));
    let is_unread = |rows: &Rows<'_>| {
        if rows.ordered { rows.len() > 0 && rows.position(rows.len() - 1) > last } else { true }
    };
    let moved = segments.find(is_unread).map(|rows| rows.base);
    moved.or(view.staged().first().map(|tick| tick.sequence)).unwrap_or(u64::MAX)
}
