//! Fills the page that a [`Step`] asks for.

use core::ops::ControlFlow::{self, Break, Continue};

use zepto_abi::Epoch;
use zepto_core::defect::Defect;
use zepto_core::fetch::SeriesKey;
use zepto_core::limits::{BARS_MAX, BLOCK_ROWS_MAX, SCAN_SYMBOLS_MAX};

use super::block::{BlockBuilder, ColumnSet};
use super::merge::{self, Piece, Sink};
use super::packed_bars::PackedBars;
use super::{bars, range, scan, tail};
use crate::cold::walk::{ALL_TIMES, Patience};
use crate::cold::{Bounds, Outline};
use crate::partition::SeriesList;
use crate::query::{Filter, Position, Summary, TimeRange};
use crate::reading::{
    Count, Cursor, End, Page, Part, Question, SeriesBars, Step, StepError, Wanted,
};
use crate::series::ReadView;
use crate::series::rows::Rows;
use crate::{ReadError, StoreReader};

/// Rows that a step looks at, for each row that its block may have: few may be of the right kinds.
const LOOKED_AT_PER_ROW: usize = 16;
/// The cost ratio: reading one row takes as long as counting this many.
const READ_TO_COUNT_COST: u64 = 16;
/// A page with so many bars takes no further series. They are less than 750 kB.
const PAGE_BARS: usize = 6144;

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
