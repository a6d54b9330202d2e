//! Ticks in order of (event time, sequence): pages of a range, and the last tick.

use core::ops::ControlFlow::{Break, Continue};

use zepto_abi::{Kind, Tick};
use zepto_core::limits::RANGE_ROWS_MAX;

use crate::merge::{self, Piece};
use crate::query::{KindSet, Position, RangePage, TimeRange};
use crate::scan::each_run_of;
use crate::series::ReadView;

/// Segments that a search may visit without holding up its thread.
const AT_ONCE_SEGMENTS: usize = 256;

/// The first `limit` ticks (at least one, at most `RANGE_ROWS_MAX`) of the range after a position.
pub(crate) fn page(
    view: &ReadView,
    range: TimeRange,
    after: Option<Position>,
    limit: usize,
) -> RangePage {
    let (limit, mut ticks) = (limit.clamp(1, RANGE_ROWS_MAX), Vec::new());
    // One tick more, to know whether another page follows.
    let read = merge::in_order(view, range, after, |piece| {
        match piece {
            Piece::Staged(tick) => ticks.push(*tick),
            Piece::Rows(rows) => {
                let these = 0..rows.len().min(limit + 1 - ticks.len());
                ticks.extend(these.map(|row| rows.tick(row, view.table, view.symbol)));
            }
        }
        if ticks.len() > limit { Break(()) } else { Continue(()) }
    });
    ticks.truncate(limit);
    let next = ticks.last().filter(|_| read.is_break()).map(Position::of);
    RangePage { ticks, next }
}

/// The last tick of the given kinds in a range.
pub(crate) fn last(view: &ReadView, range: TimeRange, kinds: &KindSet) -> Option<Tick> {
    last_within(view, range, kinds, usize::MAX).flatten()
}

/// The same, if few segments tell it.
pub(crate) fn last_at_once(
    view: &ReadView,
    range: TimeRange,
    kinds: &KindSet,
) -> Option<Option<Tick>> {
    // Without order, even the segments outside the range are visited.
    let is_long = !view.ordered && view.segments(0, u64::MAX).nth(AT_ONCE_SEGMENTS).is_some();
    if is_long { None } else { last_within(view, range, kinds, AT_ONCE_SEGMENTS) }
}

/// `None` if more than `segments_max` segments in the range have to be visited.
fn last_within(
    view: &ReadView,
    range: TimeRange,
    kinds: &KindSet,
    segments_max: usize,
) -> Option<Option<Tick>> {
    let Some(last_ns) = range.last_ns() else { return Some(None) };
    // A trade of size 0 is none.
    let counts = |kind, size| kinds.contains(kind) && (kind != Kind::TRADE || size > 0);
    let wanted = |tick: &&Tick| range.contains(tick.event_time_ns) && counts(tick.kind, tick.size);
    let mut best =
        view.staged().iter().filter(wanted).max_by_key(|tick| Position::of(tick)).copied();
    for (visited, rows) in view.segments(range.from_ns, last_ns).rev().enumerate() {
        if visited == segments_max {
            return None;
        }
        let latest = rows.time_bounds().1;
        if best.is_some_and(|best| latest < best.event_time_ns) {
            if view.ordered {
                break;
            }
            continue;
        }
        let mut found = false;
        each_run_of(rows, range.from_ns, last_ns, |run| {
            let counted = |row: &usize| counts(run.kinds[*row], run.sizes[*row]);
            let mut kept = (0..run.len()).rev().filter(counted);
            let row = match run.ordered {
                true => kept.next(),
                false => kept.max_by_key(|row| run.position(*row)),
            };
            let Some(row) = row else { return };
            found = true;
            if best.is_none_or(|best| Position::of(&best) < run.position(row)) {
                best = Some(run.tick(row, view.table, view.symbol));
            }
        });
        if view.ordered && found {
            break;
        }
    }
    Some(best)
}
