//! Ticks in order of (event time, sequence): pages of a range, and the last tick.

use core::ops::ControlFlow::{Break, Continue};

use zepto_abi::Tick;
use zepto_core::limits::RANGE_ROWS_MAX;

use crate::ReadError;
use crate::cold::TimeBounds;
use crate::cold::walk::LATEST_FIRST;
use crate::query::{Filter, KindSet, Position, RangePage, TimeRange};
use crate::read::merge::{self, Piece};
use crate::read::scan::each_run_of;
use crate::series::ReadView;
use crate::series::rows::Rows;

/// Segments that a search may visit without holding up its thread.
const AT_ONCE_SEGMENTS: usize = 256;

/// The first `limit` ticks (at least one, at most `RANGE_ROWS_MAX`) of the range after a position.
pub(crate) fn page(
    view: &ReadView,
    range: TimeRange,
    after: Option<Position>,
    limit: usize,
) -> Result<RangePage, ReadError> {
    let limit = limit.clamp(1, RANGE_ROWS_MAX);
    let mut ticks = Vec::new();
    // One tick more, to know whether another page follows.
    let read = merge::in_order(view, range, KindSet::ALL, after, &mut |piece: Piece<'_>| {
        match piece {
            Piece::Staged(tick) => ticks.push(*tick),
            Piece::Rows(rows) => {
                let these = 0..rows.len().min(limit + 1 - ticks.len());
                ticks.extend(these.map(|row| rows.tick(row, view.table, view.symbol)));
            }
        }
        if ticks.len() > limit { Break(()) } else { Continue(()) }
    })?;
    ticks.truncate(limit);
    let next = ticks.last().filter(|_| read.is_break()).map(Position::of);
    Ok(RangePage { ticks, next })
}

/// The last tick in a range that can be one. A search `at_once` fails with `Stopped` if it would
/// have to visit too many segments.
pub(crate) fn last(
    view: &ReadView,
    range: TimeRange,
    filter: &Filter,
    at_once: bool,
) -> Result<Option<Tick>, ReadError> {
    let Some(last_ns) = range.last_ns() else { return Ok(None) };
    // Without order, even the segments outside the range are visited.
    if at_once && !view.ordered && view.segments(0, u64::MAX).nth(AT_ONCE_SEGMENTS).is_some() {
        return Err(ReadError::Stopped);
    }
    let mut last = Last { view, times: (range.from_ns, last_ns), filter, best: None };
    let wanted = |tick: &&Tick| range.contains(tick.event_time_ns) && last.counts(tick);
    last.best = view.staged().iter().filter(wanted).max_by_key(|tick| Position::of(tick)).copied();
    // Finding out the kinds of groups would hold up the thread.
    let kinds = if at_once { KindSet::ALL } else { filter.kinds };
    for (visited, rows) in view.segments_with(range.from_ns, last_ns, kinds).rev().enumerate() {
        if at_once && visited == AT_ONCE_SEGMENTS {
            return Err(ReadError::Stopped);
        }
        let is_earlier = last.best.is_some_and(|best| rows.time_bounds().1 < best.event_time_ns);
        // The newest segment usually has the result in its last rows, and may not be full.
        let may_have =
            || visited == 0 || rows.segment().is_none_or(|it| it.kinds().may_have(&filter.kinds));
        if (is_earlier || may_have() && last.search(rows)) && view.ordered {
            break;
        }
    }
    last.search_cold()?;
    Ok(last.best)
}

/// The search for the last tick.
struct Last<'a> {
    view: &'a ReadView,
    times: TimeBounds,
    filter: &'a Filter,
    best: Option<Tick>,
}

impl Last<'_> {
    /// Whether a tick can be the result.
    fn counts(&self, tick: &Tick) -> bool {
        self.filter.kinds.contains(tick.kind) && self.filter.counting.may_be_last(tick)
    }

    fn is_later(&self, position: Position) -> bool {
        self.best.is_none_or(|best| Position::of(&best) < position)
    }

    /// Returns whether one of the rows counts.
    fn search(&mut self, rows: Rows<'_>) -> bool {
        let mut found = false;
        each_run_of(rows, self.times.0, self.times.1, |run| {
            let counted = |row: &usize| {
                self.filter.kinds.contains(run.kinds[*row]) && self.counts(&run.tick(*row, 0, 0))
            };
            let mut kept = (0..run.len()).rev().filter(counted);
            let row =
                if run.ordered { kept.next() } else { kept.max_by_key(|row| run.position(*row)) };
            let Some(row) = row else { return };
            found = true;
            if self.is_later(run.position(row)) {
                self.best = Some(run.tick(row, self.view.table, self.view.symbol));
            }
        });
        found
    }

    fn search_cold(&mut self) -> Result<(), ReadError> {
        // Among ticks with equal event times, a tick in memory comes after all cold ones.
        let from_ns = self.best.map_or(Some(self.times.0), |it| it.event_time_ns.checked_add(1));
        let Some(cold) = &self.view.cold else { return Ok(()) };
        let Some(from_ns) = from_ns else { return Ok(()) };
        let mut walk = cold.walk((from_ns, self.times.1), LATEST_FIRST);
        while let Some(node) = walk.pop()
            && self.is_later(node.bounds().positions().1)
        {
            if node.may_have(&self.filter.kinds)
                && let Some(rows) = walk.open(&node)?.pop()
            {
                self.search(rows.rows());
            }
        }
        Ok(())
    }
}
