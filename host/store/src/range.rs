//! Ticks in order of (event time, sequence): pages of a range, and the last tick.
//!
//! A page has the smallest keys after a position. In a series that is in order of time, these are
//! the next rows, found by bisection, so the cost depends only on the page. In other series, a
//! later segment may have an earlier tick. Then the time bounds of all segments are checked, but
//! only the rows of segments that can still contribute.

use zepto_abi::{Kind, Tick};
use zepto_core::limits::{RANGE_ROWS_MAX, SEGMENT_ROWS_MAX};

use crate::query::{KindSet, Position, RangePage, TimeRange};
use crate::rows::Rows;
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
    let Some(last_ns) = range.last_ns() else { return RangePage::default() };
    let from_ns = after.map_or(range.from_ns, |after| range.from_ns.max(after.time_ns));
    let limit = limit.clamp(1, RANGE_ROWS_MAX);
    // One tick more, to know whether another page follows.
    let mut smallest = SmallestTicks { wanted: limit + 1, ticks: Vec::new(), bound: None };
    for rows in view.segments(from_ns, last_ns) {
        if view.ordered && smallest.ticks.len() == smallest.wanted {
            break;
        }
        if smallest.is_beyond(rows.time_bounds().0) {
            continue;
        }
        each_run_of(rows, from_ns, last_ns, |run| {
            let skipped = after.map_or(0, |after| rows_until(run, after));
            let room = smallest.wanted - smallest.ticks.len().min(smallest.wanted);
            let len = if view.ordered { room } else { run.len() };
            let behind = |row: &usize| after.is_none_or(|after| after < run.position(*row));
            for row in (skipped..run.len()).filter(behind).take(len) {
                smallest.add(run.tick(row, view.table, view.symbol));
            }
        });
        smallest.prune();
    }
    let inside = |tick: &&Tick| {
        (from_ns..=last_ns).contains(&tick.event_time_ns)
            && after.is_none_or(|after| after < Position::of(tick))
    };
    view.staged().iter().filter(inside).for_each(|tick| smallest.add(*tick));
    smallest.into_page(limit)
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

/// Number of leading rows at or before the position; zero if the rows are not in order of time.
fn rows_until(run: Rows<'_>, after: Position) -> usize {
    if !run.ordered {
        return 0;
    }
    let from = run.times.partition_point(|time| *time < after.time_ns);
    let equal = run.times[from..].partition_point(|time| *time == after.time_ns);
    let (mut low, mut high) = (from, from + equal);
    while low < high {
        let middle = low.midpoint(high);
        if run.sequence(middle) <= after.sequence { low = middle + 1 } else { high = middle }
    }
    low
}

/// Collects the smallest ticks.
struct SmallestTicks {
    wanted: usize,
    ticks: Vec<Tick>,
    /// Set once there are enough ticks: ticks from this position on are not among the smallest.
    bound: Option<Position>,
}

impl SmallestTicks {
    fn is_beyond(&self, time_ns: u64) -> bool {
        self.bound.is_some_and(|bound| bound.time_ns < time_ns)
    }

    fn add(&mut self, tick: Tick) {
        if self.bound.is_none_or(|bound| Position::of(&tick) < bound) {
            self.ticks.push(tick);
        }
    }

    /// Drops surplus ticks, rarely enough that each tick is compared only a few times.
    fn prune(&mut self) {
        if self.ticks.len() >= 2 * self.wanted + SEGMENT_ROWS_MAX {
            self.ticks.select_nth_unstable_by_key(self.wanted - 1, Position::of);
            self.ticks.truncate(self.wanted);
            self.bound = self.ticks.last().map(Position::of);
        }
    }

    fn into_page(mut self, limit: usize) -> RangePage {
        if !self.ticks.is_sorted_by_key(Position::of) {
            self.ticks.sort_unstable_by_key(Position::of);
        }
        let more = self.ticks.len() > limit;
        self.ticks.truncate(limit);
        let next = self.ticks.last().filter(|_| more).map(Position::of);
        RangePage { ticks: self.ticks, next }
    }
}
