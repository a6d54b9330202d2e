//! One step of a scan: a page of the ticks below a cut.
//!
//! A step holds nothing once it has returned, and its request says all that the next one needs. So
//! a slow reader takes no memory from producers, and any copy can continue a scan.

use core::ops::ControlFlow::{Break, Continue};
use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use zepto_abi::{Epoch, PartitionId};
use zepto_core::defect::Defect;
use zepto_core::limits::{BLOCK_ROWS_MAX, SCAN_SYMBOLS_MAX};

use crate::block::BlockBuilder;
pub use crate::block::{Block, BlockSeries, ColumnSet};
use crate::merge::{self, Piece};
use crate::partition::Partition;
use crate::query::{KindSet, Position, Summary, TimeRange};
use crate::rows::Rows;
use crate::series::{ReadView, Series};
use crate::{StoreReader, range, scan};

/// Rows that a step looks at, for each row that its block may have: few may be of the right kinds.
const LOOKED_AT_PER_ROW: usize = 16;
/// Rows that are counted in the time of looking at one.
const COUNTED_PER_LOOK: u64 = 16;

/// What a scan returns of each series.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Wanted {
    /// Its ticks, with these columns.
    Ticks(ColumnSet),
    /// Its last tick.
    Last,
    /// Its summary, which covers all kinds.
    Summaries,
    /// Nothing but its share of the [`Count`] of its table.
    Count,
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
    /// Its base epoch. Sequences count from there.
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
    /// If that has begun: the last position that was read, and a sequence that no unread tick is
    /// below.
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
    pub parts: Vec<Part>,
    /// Where the first part continues; `None` at its beginning.
    pub cursor: Option<Cursor>,
    /// Most ticks of the page.
    pub rows_max: u32,
}

/// How much a table has.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Count {
    /// Symbols with a series.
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

/// The answer to a [`Step`]. It may be empty, but it always advances. The store leaves the names of
/// symbols empty.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Page {
    /// To [`Wanted::Ticks`] and [`Wanted::Last`].
    pub block: Block,
    /// To [`Wanted::Summaries`]: table, symbol, its name, and the summary.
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
    /// The rest would lack ticks that the beginning has.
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

/// Reads a page. `copy_of` returns the store that has a part, and the epoch that the partition must
/// have there. The page ends before the first part that has moved.
///
/// # Errors
/// The first part has moved, or the scan cannot be completed.
pub fn read<'a>(
    step: &Step,
    copy_of: impl Fn(&Part) -> Result<(&'a StoreReader, Epoch), StepError>,
) -> Result<Page, StepError> {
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
        page.cursor = reading.part(&partition, (part, end), page.cursor, &mut page)?;
        // A copy that has lost its role may have been cut back meanwhile.
        if reader.epoch(id) != Some(epoch) {
            return Err(StepError::Moved(id));
        }
        page.done += u32::from(page.cursor.is_none());
        if page.cursor.is_some() || reading.is_full() {
            break;
        }
    }
    page.block = reading.block.finish();
    Ok(page)
}

/// A page in the making, and the work that it may still take.
struct Reading {
    question: Question,
    block: BlockBuilder,
    rows_max: usize,
    looks_left: usize,
    series_left: usize,
}

impl Reading {
    fn new(&Step { question, rows_max, .. }: &Step) -> Self {
        let rows_max = (rows_max as usize).clamp(1, BLOCK_ROWS_MAX);
        let columns = if let Wanted::Ticks(set) = question.wanted { set } else { ColumnSet::ALL };
        let block = BlockBuilder::new(question.table.unwrap_or(0), columns);
        let (looks_left, series_left) =
            (rows_max * LOOKED_AT_PER_ROW, rows_max.min(SCAN_SYMBOLS_MAX));
        Self { question, block, rows_max, looks_left, series_left }
    }

    fn is_full(&self) -> bool {
        !self.takes_rows() || self.series_left == 0
    }

    fn takes_rows(&self) -> bool {
        self.block.len() < self.rows_max && !self.block.is_large() && self.looks_left > 0
    }

    /// Reads from a cursor on. Returns where to continue, or `None` at the end of the part.
    fn part(
        &mut self,
        partition: &Partition,
        (part, end): (&Part, u64),
        cursor: Option<Cursor>,
        page: &mut Page,
    ) -> Result<Option<Cursor>, StepError> {
        let all = self.series(partition, part, cursor.map_or((0, 0), |cursor| cursor.series));
        let mut within = cursor.and_then(|cursor| cursor.within);
        if all.first().map(key) != cursor.map(|cursor| cursor.series)
            && within.take().is_some_and(|(_, unread)| unread < end)
        {
            return Err(StepError::Overtaken);
        }
        for series in &all {
            if self.is_full() {
                return Ok(Some(Cursor { series: key(series), within: None }));
            }
            self.series_left -= 1;
            let view = series.view(end);
            match within {
                Some((_, unread)) if series.expired_below().max(series.first_sequence) > unread => {
                    return Err(StepError::Overtaken);
                }
                None if part.symbols.is_some() => {
                    let checked = self.question.times.check_unit(|| scan::time_bounds(&view));
                    checked.map_err(|found| StepError::WrongUnit(found.to_string()))?;
                }
                _ => {}
            }
            within = self.one_series(&view, within.map(|(after, _)| after), page);
            if within.is_some() {
                return Ok(Some(Cursor { series: key(series), within }));
            }
        }
        Ok(None)
    }

    /// The series of a part from one on, in order: at least one more than the page can take.
    fn series(&self, partition: &Partition, part: &Part, from: (u16, u32)) -> Vec<Arc<Series>> {
        let table = self.question.table;
        let mut all = match &part.symbols {
            Some(symbols) => {
                let find = |symbol: &u32| partition.find(table.unwrap_or(0), *symbol);
                symbols.iter().filter_map(find).collect()
            }
            None => partition.all_series(),
        };
        all.retain(|series| table.is_none_or(|it| it == series.table) && key(series) >= from);
        if all.len() > self.series_left + 1 {
            all.select_nth_unstable_by_key(self.series_left, key);
            all.truncate(self.series_left + 1);
        }
        all.sort_unstable_by_key(key);
        all
    }

    /// Returns [`Cursor::within`] if the page is full before the series ends.
    fn one_series(
        &mut self,
        view: &ReadView,
        after: Option<Position>,
        page: &mut Page,
    ) -> Option<(Position, u64)> {
        let Question { times, kinds, wanted, .. } = self.question;
        let counted = match wanted {
            Wanted::Ticks(_) => return self.ticks(view, after),
            Wanted::Last => {
                range::last(view, times, &kinds).iter().for_each(|tick| self.block.add_tick(tick));
                0
            }
            Wanted::Summaries => {
                let summary = scan::summary(view, times);
                let ticks = summary.ticks;
                page.summaries.push((view.table, view.symbol, String::new(), summary));
                ticks
            }
            Wanted::Count => {
                let ticks = match kinds {
                    KindSet::ALL => scan::summary(view, times).ticks,
                    _ => scan::aggregate(view, times, &kinds).count,
                };
                page.counts.entry(view.table).or_default().add(Count { symbols: 1, ticks });
                ticks
            }
        };
        self.looks_left = self.looks_left.saturating_sub((counted / COUNTED_PER_LOOK) as usize);
        None
    }

    fn ticks(&mut self, view: &ReadView, after: Option<Position>) -> Option<(Position, u64)> {
        let Question { times, kinds, .. } = self.question;
        let (mut last, mut picked) = (None, Vec::new());
        let read = merge::in_order(view, times, after, |piece| {
            let (position, looks) = match piece {
                Piece::Staged(tick) => {
                    if kinds.contains(tick.kind) {
                        self.block.add_tick(tick);
                    }
                    (Position::of(tick), 1)
                }
                Piece::Rows(rows) => {
                    let room = self.rows_max - self.block.len();
                    let picked = (kinds != KindSet::ALL).then(|| {
                        let all = (0..).zip(rows.kinds).filter(|(_, kind)| kinds.contains(**kind));
                        picked.clear();
                        picked.extend(all.map(|(row, _)| row).take(room));
                        picked.as_slice()
                    });
                    let taken = match picked {
                        Some(picked) if picked.len() == room => usize::from(picked[room - 1]) + 1,
                        Some(_) => rows.len(),
                        None => rows.len().min(room),
                    };
                    self.block.add_rows(view.symbol, rows.slice(0, taken), picked);
                    (rows.position(taken - 1), taken)
                }
            };
            (last, self.looks_left) = (Some(position), self.looks_left.saturating_sub(looks));
            if self.takes_rows() { Continue(()) } else { Break(()) }
        });
        last.filter(|_| read.is_break()).map(|last| (last, first_unread(view, last, times)))
    }
}

fn key(series: &Arc<Series>) -> (u16, u32) {
    (series.table, series.symbol)
}

/// A sequence that no tick of the range after a position is below.
fn first_unread(view: &ReadView, last: Position, times: TimeRange) -> u64 {
    let mut segments = view.segments(last.time_ns, times.last_ns().unwrap_or(0));
    let is_unread = |rows: &Rows<'_>| match rows.ordered {
        true => rows.len() > 0 && rows.position(rows.len() - 1) > last,
        false => true,
    };
    let moved = segments.find(is_unread).map(|rows| rows.segment.first_sequence);
    moved.or(view.staged().first().map(|tick| tick.sequence)).unwrap_or(u64::MAX)
}
