//! What a subscriber asks a shard for, what the shard sends besides ticks, and the stored ticks
//! that a subscriber has not had yet.
//!
//! A subscriber's cursor in a partition is a sequence, so ticks go out in order of sequence, across
//! the symbols of the partition.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use zepto_abi::{Epoch, Kind, PartitionId, Tick};
use zepto_core::slot::{self, Slot};

use crate::cold::Bounds;
use crate::cold::walk::{ColdView, Node, Patience};
use crate::query::{KindSet, NewTicks};
use crate::read::since::first_from;
use crate::reading::End;
use crate::series::{ReadView, Series};
use crate::{ReadError, Store};

/// Segments from before a subscriber's first time that one call passes, in each series.
const PASSED_SEGMENTS_MAX: usize = 256;

/// The slots of a lane with this capacity after which a subscriber reports its progress. Over TCP,
/// each report costs a system call on both sides.
#[must_use]
pub const fn slots_per_report(capacity: u64) -> u64 {
    capacity.div_ceil(4)
}

/// The ticks that a subscriber wants, apart from the symbols that it names.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Interest {
    /// The table.
    pub table: u16,
    /// The kinds.
    pub kinds: KindSet,
    /// The first event time.
    pub from_ns: u64,
    /// If set, all symbols from this id on are wanted, too.
    pub symbols_from: Option<u32>,
}

/// How far a subscriber is in a partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cursor {
    /// The partition.
    pub partition: PartitionId,
    /// Its base epoch. Sequences count from there.
    pub base_epoch: Epoch,
    /// The subscriber has had all its ticks below this sequence.
    pub next: u64,
    /// The end of a cut, until the subscriber has had its [`ControlRecord::Passed`].
    pub past_end: Option<u64>,
    /// The named symbols, in order.
    pub symbols: Vec<u32>,
}

/// What a subscriber asks one shard for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShardRequest {
    /// Which ticks.
    pub interest: Interest,
    /// Of which partitions, in order.
    pub cursors: Vec<Cursor>,
}

impl Cursor {
    /// Where a subscriber begins: at the end of a cut, or with the past before it.
    pub fn first(
        End { partition, life: base_epoch, sequence }: End,
        has_past: bool,
        symbols: Vec<u32>,
    ) -> Self {
        let past_end = (has_past && sequence > 1).then_some(sequence);
        Self { partition, base_epoch, next: if has_past { 1 } else { sequence }, past_end, symbols }
    }
}

impl Interest {
    /// Whether a tick of a cursor is wanted.
    #[inline]
    pub fn wants(&self, cursor: &Cursor, tick: &Tick) -> bool {
        self.kinds.contains(tick.kind)
            && tick.event_time_ns >= self.from_ns
            && self.has_series(cursor, tick.table, tick.symbol)
    }

    /// Whether a cursor may still want some of these ticks.
    fn may_want(&self, cursor: &Cursor, ticks: &Bounds) -> bool {
        let key = |symbol: &u32| (self.table, *symbol);
        let (low, high) = ticks.series;
        let named = cursor.symbols.get(cursor.symbols.partition_point(|it| key(it) < low));
        named.into_iter().chain(&self.symbols_from).any(|it| key(it) <= high)
            && low.0 <= self.table
            && ticks.times.1 >= self.from_ns
            && ticks.sequences.1 >= cursor.next
    }

    #[inline]
    fn has_series(&self, cursor: &Cursor, table: u16, symbol: u32) -> bool {
        table == self.table
            && (self.symbols_from.is_some_and(|from| symbol >= from)
                || cursor.symbols.binary_search(&symbol).is_ok())
    }
}

impl ShardRequest {
    /// Whether cursors and symbols are in order, in a cluster with this many partitions.
    pub fn is_valid(&self, partitions: usize) -> bool {
        self.cursors.is_sorted_by(|a, b| a.partition < b.partition)
            && self.cursors.iter().all(|cursor| {
                (cursor.partition.0 as usize) < partitions
                    && cursor.symbols.is_sorted_by(|a, b| a < b)
            })
    }
}

/// A record about a partition, between the ticks of a subscriber's lane.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ControlRecord {
    /// Retention has dropped ticks that were not sent. It comes before the cursor passes the first
    /// of them: another copy may have dropped fewer, and would not tell.
    Dropped {
        /// Their symbol, if it is still known.
        symbol: Option<u32>,
        /// The sequence of the last of them.
        sequence: u64,
    },
    /// The partition has begun again, with this base epoch. Its ticks follow from the first one on.
    Began(Epoch),
    /// All ticks below this sequence were sent, which is at least [`Cursor::past_end`].
    Passed(u64),
    /// The next ticks cannot be read from the disk. The shard keeps trying, and ends the wait with
    /// a tick or another record. An older subscriber opens a new lane, and so reports an
    /// interruption, too.
    Unreadable,
}

impl ControlRecord {
    /// The record as a slot.
    pub fn slot(self, partition: PartitionId) -> Slot {
        let (flags, sequence, symbol) = match self {
            Self::Dropped { symbol: Some(symbol), sequence } => (1, sequence, symbol),
            Self::Dropped { symbol: None, sequence } => (2, sequence, 0),
            Self::Began(base_epoch) => (3, base_epoch.0, 0),
            Self::Passed(next) => (4, next, 0),
            Self::Unreadable => (5, 0, 0),
        };
        let user = [partition.0.into(), 0];
        slot::slot_of(&Tick {
            sequence,
            symbol,
            kind: Kind::CONTROL,
            flags,
            user,
            ..Tick::default()
        })
    }

    /// The record in a control slot; `None` if this version does not know it.
    pub fn of(slot: &Slot) -> Option<(PartitionId, Self)> {
        let Tick { sequence, symbol, flags, user, .. } = slot::tick_of(slot);
        let record = match flags {
            1 | 2 => Self::Dropped { symbol: (flags == 1).then_some(symbol), sequence },
            3 => Self::Began(Epoch(sequence)),
            4 => Self::Passed(sequence),
            5 => Self::Unreadable,
            _ => return None,
        };
        Some((PartitionId(user[0].try_into().ok()?), record))
    }
}

/// The result of [`Store::read_past`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Past {
    /// The slots have all that is wanted below this sequence.
    pub next: u64,
    /// Series and rows that were looked at.
    pub work: usize,
}

/// A read of cold ticks for a subscriber, for another thread than that of the store.
#[derive(Debug)]
pub struct ColdPast {
    view: ColdView,
    interest: Interest,
    cursor: Cursor,
}

impl ColdPast {
    /// The next wanted ticks in order of sequence: at most so many, and perhaps none.
    ///
    /// # Errors
    /// They are damaged, or cannot be read.
    pub fn read(&self, limit: usize) -> Result<NewTicks, ReadError> {
        let Self { view, interest, cursor } = self;
        let may_have = |node: &Node<'_>| {
            interest.may_want(cursor, node.bounds()) && node.may_have(&interest.kinds)
        };
        view.first_ticks(limit, may_have, |tick| interest.wants(cursor, tick))
    }
}

impl Store {
    /// The read of what a subscriber wants next below `end`, if that has left the memory.
    pub fn cold_past(&self, interest: &Interest, cursor: &Cursor, end: u64) -> Option<ColdPast> {
        let series = ((interest.table, 0), (interest.table, u32::MAX));
        let view = ColdView::of(
            &self.cold(cursor.partition)?,
            series,
            cursor.next..end,
            &Patience::Endless,
        )?;
        Some(ColdPast { view, interest: *interest, cursor: cursor.clone() })
    }

    /// Puts into `slots` what a subscriber wants from its cursor on and below `end`: first a
    /// record for each series that has dropped some of it, then ticks in order of sequence. It
    /// reads about `rows` sequences. Where the partition has more series than that, it reads up to
    /// `rows_max`, to make up for them. Of a [cold past](Self::cold_past), it has no ticks.
    pub fn read_past(
        &self,
        interest: &Interest,
        cursor: &Cursor,
        end: u64,
        rows: usize,
        rows_max: usize,
        slots: &mut Vec<Slot>,
    ) -> Past {
        slots.clear();
        let local = self.partitions.get(cursor.partition.0 as usize);
        let Some((local, partition)) = local.and_then(|it| Some((it, it.shared.as_ref()?))) else {
            return Past { next: end, work: 1 };
        };
        let mut all = match interest.symbols_from {
            Some(_) => partition.all_series(),
            None => {
                let find = |symbol: &u32| partition.find(interest.table, *symbol);
                cursor.symbols.iter().filter_map(find).collect()
            }
        };
        let from = cursor.next;
        let mut work = all.len() + 1;
        let is_older = |series: &Arc<Series>| series.view(from).first_time().is_some();
        let forgotten = local.forgotten_below.checked_sub(1).filter(|last| {
            // The series of the subscriber were not among the removed ones if they are all older.
            let is_known = || all.len() == cursor.symbols.len() && all.iter().all(is_older);
            *last >= from && (interest.symbols_from.is_some() || !is_known())
        });
        all.retain(|series| {
            interest.has_series(cursor, series.table, series.symbol)
                && series.end(self.cursors[series.index as usize].staged) > from
        });
        let dropped = |series: &Series, view: &ReadView| {
            // The dropped ticks need no report if the oldest remaining tick is still before the
            // subscriber's start time.
            let is_early = || view.first_time().is_some_and(|first| first < interest.from_ns);
            series.expired_below().checked_sub(1).filter(|last| *last >= from && !is_early())
        };
        let record = |symbol, last: Option<u64>| {
            last.map(|sequence| ControlRecord::Dropped { symbol, sequence }.slot(cursor.partition))
        };
        slots.extend(record(None, forgotten));
        let mut first = end;
        for series in &all {
            let view = series.view(end);
            slots.extend(record(Some(series.symbol), dropped(series, &view)));
            first = first.min(first_candidate(&view, from, interest.from_ns).unwrap_or(end));
        }
        if from.max(1) < self.border(cursor.partition) {
            return Past { next: from, work };
        }
        let records = slots.len();
        let window = first..end.min(first.saturating_add(rows.max(work).min(rows_max) as u64));
        for series in all.iter().filter(|_| !window.is_empty()) {
            let view = series.view(window.end);
            let moved = view.segments_since(first).take_while(|rows| rows.len() > 0);
            let moved = moved.flat_map(|rows| {
                let these = first_from(rows, first)..rows.len();
                these.map(move |row| rows.tick(row, series.table, series.symbol))
            });
            let staged = view.staged().iter().filter(|tick| tick.sequence >= first).copied();
            moved.chain(staged).for_each(|tick| {
                work += 1;
                if interest.kinds.contains(tick.kind) && tick.event_time_ns >= interest.from_ns {
                    slots.push(slot::slot_of(&tick));
                }
            });
        }
        slots[records..].sort_by_key(|slot| slot[0]);
        Past { next: window.end, work }
    }
}

/// A lower bound, at least `from`, for the sequences of the view's ticks with event times from
/// `from_ns` on. `None` if there is certainly no such tick.
fn first_candidate(view: &ReadView, from: u64, from_ns: u64) -> Option<u64> {
    let segments = view.segments_since(from).take_while(|rows| rows.len() > 0);
    let mut segments = segments.enumerate();
    let found = segments
        .find(|(passed, rows)| *passed == PASSED_SEGMENTS_MAX || rows.time_bounds().1 >= from_ns);
    let moved = found.and_then(|(_, rows)| {
        let row = first_from(rows, from);
        (row < rows.len()).then(|| rows.sequence(row))
    });
    moved.or_else(|| view.staged().iter().map(|tick| tick.sequence).find(|it| *it >= from))
}
