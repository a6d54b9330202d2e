//! Scans: exact aggregates and summaries over the rows of a series.
//!
//! A full segment keeps its summary, which has the aggregate of its trades, and so does a full
//! group of segments. Other rows are summed by the fastest loop that is exact for their numbers:
//! that of `vectors`, that of `sums`, or one that has room for any numbers. Rows whose venues or
//! sale conditions matter go to `filter`.
//!
//! A tick of size 0 counts, but has no price: see [`Aggregate`].

use zepto_abi::{Kind, Tick};
use zepto_core::counting::Counting;
use zepto_core::time_unit::{Contradiction, nanoseconds};

use crate::ReadError;
use crate::cold::walk::AS_STORED;
use crate::cold::{Need, TimeBounds};
use crate::query::{Aggregate, Edge, Filter, KindSet, Summary, TimeRange};
use crate::read::sums::{Numbers, Sums, count_where};
use crate::read::vectors;
use crate::reading::ColumnSet;
use crate::series::ReadView;
use crate::series::rows::Rows;

/// So few rows are summed before a faster loop has begun.
const FEW_ROWS: usize = 16;

/// The columns that sums read. The words of the user have the venue and the sale conditions.
pub(crate) const SUMMED: ColumnSet = ColumnSet(ColumnSet::ALL.0 & !ColumnSet::RECEIVE_TIME.0);

/// The aggregate of some of a view's ticks in a range of event time.
pub(crate) fn aggregate(
    view: &ReadView,
    range: TimeRange,
    filter: &Filter,
) -> Result<Aggregate, ReadError> {
    let mut whole = Aggregate::default();
    let takes_summaries = filter.kinds == KindSet::TRADES;
    each_cold(view, range, filter, takes_summaries, SUMMED, |part| match part {
        Part::Summed(summary) => whole.merge(&summary.trades),
        Part::Rows(run) => whole.merge(&read_aggregate(run, filter)),
    })?;
    each_hot(view, range, filter.counting, takes_summaries, |part| match part {
        Part::Summed(summary) => whole.merge(&summary.trades),
        Part::Rows(run) => whole.merge(&run_aggregate(run, filter)),
    });
    for tick in view.staged() {
        if range.contains(tick.event_time_ns) && filter.has(tick) {
            filter.add(&mut whole, tick);
        }
    }
    Ok(whole)
}

/// The summary of a view's ticks in a range of event time.
pub(crate) fn summary(
    view: &ReadView,
    range: TimeRange,
    counting: Counting,
) -> Result<Summary, ReadError> {
    let filter = Filter { kinds: KindSet::ALL, counting };
    let mut whole = Summary::default();
    each_cold(view, range, &filter, true, SUMMED, |part| match part {
        Part::Summed(summary) => whole.merge(summary),
        Part::Rows(run) => whole.merge(&run_summary(run, counting)),
    })?;
    each_hot(view, range, counting, true, |part| match part {
        Part::Summed(summary) => whole.merge(summary),
        Part::Rows(run) => add_run(&mut whole, run, counting),
    });
    for tick in view.staged() {
        if range.contains(tick.event_time_ns) {
            whole.merge(&tick_summary(tick, counting));
        }
    }
    Ok(whole)
}

/// The first and the last event time of a view's ticks in a range; `None` without ticks.
pub(crate) fn span(view: &ReadView, range: TimeRange) -> Result<Option<TimeBounds>, ReadError> {
    let Some(last_ns) = range.last_ns() else { return Ok(None) };
    let mut whole = None::<TimeBounds>;
    let mut widen = |times: Option<TimeBounds>| {
        whole = whole.into_iter().chain(times).reduce(|a, b| (a.0.min(b.0), a.1.max(b.1)));
    };
    let mut add = |part: Part<'_>| match part {
        Part::Summed(summary) => widen(summary.first_time_ns.zip(summary.last_time_ns)),
        Part::Rows(run) => widen(run_span(run)),
    };
    each_cold(view, range, &Filter::from(&KindSet::ALL), true, ColumnSet::NONE, &mut add)?;
    if view.ordered {
        // Only the outermost segments that have such ticks matter.
        let mut has_ticks = |rows| {
            let mut has_ticks = false;
            each_run_of(rows, range.from_ns, last_ns, |run| {
                has_ticks |= run.len() > 0;
                add(Part::Rows(run));
            });
            has_ticks
        };
        let mut segments = view.segments(range.from_ns, last_ns);
        if segments.any(&mut has_ticks) {
            segments.rev().any(has_ticks);
        }
    } else {
        each_hot(view, range, Counting::default(), true, add);
    }
    let staged = view.staged().iter().map(|tick| tick.event_time_ns);
    staged.filter(|it| range.contains(*it)).for_each(|time_ns| widen(Some((time_ns, time_ns))));
    Ok(whole)
}

fn run_span(rows: Rows<'_>) -> Option<TimeBounds> {
    match rows.times {
        [first, .., last] if rows.ordered => Some((*first, *last)),
        times => times.iter().min().copied().zip(times.iter().max().copied()),
    }
}

/// The number of a view's ticks of some kinds in a range of event time.
pub(crate) fn count(view: &ReadView, range: TimeRange, kinds: KindSet) -> Result<u64, ReadError> {
    let filter = Filter::from(&kinds);
    let takes_summaries = kinds == KindSet::ALL || kinds == KindSet::TRADES;
    let is_counted = |tick: &&Tick| range.contains(tick.event_time_ns) && filter.has(tick);
    let mut ticks = view.staged().iter().filter(is_counted).count() as u64;
    let mut add = |part: Part<'_>| {
        ticks += match part {
            Part::Summed(summary) if kinds == KindSet::ALL => summary.ticks,
            Part::Summed(summary) => summary.trades.count,
            Part::Rows(run) if kinds == KindSet::ALL => run.len() as u64,
            Part::Rows(run) => match kinds.single() {
                Some(single) => count_where(run.kinds, |kind| kind == single) as u64,
                None => count_where(run.kinds, |kind| kinds.contains(kind)) as u64,
            },
        };
    };
    each_cold(view, range, &filter, takes_summaries, ColumnSet::NONE, &mut add)?;
    each_hot(view, range, filter.counting, takes_summaries, add);
    Ok(ticks)
}

/// Adds rows in memory to a summary.
fn add_run(whole: &mut Summary, run: Rows<'_>, counting: Counting) {
    match kept_summary(run, &Filter { kinds: KindSet::ALL, counting }) {
        Some(kept) => whole.merge(kept),
        None => whole.merge(&run_summary(run, counting)),
    }
}

/// Some ticks.
enum Part<'a> {
    Summed(&'a Summary),
    Rows(Rows<'a>),
}

/// Gives the cold ticks in a range, apart from chunks without the filter's kinds.
fn each_cold(
    view: &ReadView,
    range: TimeRange,
    filter: &Filter,
    takes_summaries: bool,
    columns: ColumnSet,
    mut give: impl FnMut(Part<'_>),
) -> Result<(), ReadError> {
    let Some(cold) = &view.cold else { return Ok(()) };
    let Some(last_ns) = range.last_ns() else { return Ok(()) };
    let mut walk = cold.walk_for((range.from_ns, last_ns), AS_STORED, Need::of(columns));
    while let Some(node) = walk.pop() {
        let takes_summary = takes_summaries && filter.agrees_with_outline(&node);
        if let Some(summary) = walk.summary(&node).filter(|_| takes_summary) {
            give(Part::Summed(summary));
        } else if node.may_have(&filter.kinds)
            && let Some(rows) = walk.open(&node)?.pop()
        {
            each_run_of(rows.rows(), range.from_ns, last_ns, |run| give(Part::Rows(run)));
        }
    }
    Ok(())
}

/// How the unit of a range differs from that of the ticks, if it does.
pub(crate) fn wrong_unit(
    view: &ReadView,
    range: TimeRange,
) -> Result<Option<Contradiction>, ReadError> {
    // One tick in nanoseconds clears a range in nanoseconds, and a staged one is at hand.
    let clears = |ns| nanoseconds(ns).is_ok() && range.check_unit(|| Some((ns, ns))).is_ok();
    if view.staged().first().is_some_and(|tick| clears(tick.event_time_ns)) {
        return Ok(None);
    }
    let Some(cold) = view.cold.as_ref().filter(|_| range != TimeRange::ALL) else {
        return Ok(range.check_unit(|| time_bounds(view)).err());
    };
    let hot = time_bounds(view);
    let with = |(first, last): TimeBounds| {
        hot.map_or((first, last), |it| (first.min(it.0), last.max(it.1)))
    };
    // Usually, the range and all cold ticks of the partition are in nanoseconds.
    let widest = with(cold.cold.times);
    if nanoseconds(widest.0).is_ok() && range.check_unit(|| Some(widest)).is_ok() {
        return Ok(None);
    }
    let exact = cold.time_bounds()?.map(with).or(hot);
    Ok(range.check_unit(|| exact).err())
}

/// Bounds of the event times in memory; `None` without ticks.
fn time_bounds(view: &ReadView) -> Option<TimeBounds> {
    let mut segments = view.segments(0, u64::MAX).filter(|rows| rows.len() > 0);
    let ends = [segments.next(), segments.next_back()].into_iter().flatten();
    let between = if view.ordered { 0 } else { usize::MAX };
    let segments = ends.chain(segments.take(between));
    let staged = view.staged().iter().map(|tick| (tick.event_time_ns, tick.event_time_ns));
    let all = segments.map(|rows| rows.time_bounds()).chain(staged);
    all.reduce(|(first, last), (from, to)| (first.min(from), last.max(to)))
}

/// Whether the range may have cold ticks, or its segments have more rows than `most`.
pub(crate) fn reads_more_than(view: &ReadView, range: TimeRange, most: usize) -> bool {
    let Some(last_ns) = range.last_ns() else { return false };
    if view.cold.iter().any(|cold| cold.walk((range.from_ns, last_ns), AS_STORED).peek().is_some())
    {
        return true;
    }
    let mut sum = 0;
    view.segments(range.from_ns, last_ns).any(|rows| {
        sum += rows.len();
        sum > most
    })
}

/// Gives the rows in columns that are in a range.
fn each_hot(
    view: &ReadView,
    range: TimeRange,
    counting: Counting,
    takes_summaries: bool,
    mut give: impl FnMut(Part<'_>),
) {
    let Some(last_ns) = range.last_ns() else { return };
    let takes_summaries = takes_summaries && counting == Counting::default();
    for group in view.groups(range.from_ns, last_ns) {
        let sum_up = || {
            let mut whole = Summary::default();
            group.segments().for_each(|rows| add_run(&mut whole, rows, counting));
            whole
        };
        if takes_summaries && let Some(summary) = group.summary(sum_up) {
            give(Part::Summed(summary));
            continue;
        }
        for rows in group.segments() {
            each_run_of(rows, range.from_ns, last_ns, |run| give(Part::Rows(run)));
        }
    }
}

/// Calls `run` for each run of consecutive rows that are in a range. It includes both ends.
pub(crate) fn each_run_of(
    rows: Rows<'_>,
    from_ns: u64,
    last_ns: u64,
    mut run: impl FnMut(Rows<'_>),
) {
    if from_ns <= rows.time_bounds().0 && rows.time_bounds().1 <= last_ns {
        run(rows);
        return;
    }
    if rows.ordered {
        let from = rows.times.partition_point(|time| *time < from_ns);
        let to = from + rows.times[from..].partition_point(|time| *time <= last_ns);
        if from < to {
            run(rows.slice(from, to));
        }
        return;
    }
    let inside = |time: &u64| (from_ns..=last_ns).contains(time);
    let mut from = 0;
    while let Some(skip) = rows.times[from..].iter().position(inside) {
        from += skip;
        let len = rows.times[from..].iter().position(|time| !inside(time));
        let to = len.map_or(rows.len(), |len| from + len);
        run(rows.slice(from, to));
        from = to;
    }
}

/// The aggregate of those rows that count.
pub(crate) fn run_aggregate(rows: Rows<'_>, filter: &Filter) -> Aggregate {
    if filter.kinds == KindSet::TRADES
        && let Some(kept) = kept_summary(rows, filter)
    {
        return kept.trades.clone();
    }
    read_aggregate(rows, filter)
}

/// The summary of the rows, if they are all rows of a segment that keeps one which fits the filter.
fn kept_summary<'a>(rows: Rows<'a>, filter: &Filter) -> Option<&'a Summary> {
    let kept = rows.segment()?.summary(rows.len(), || run_summary(rows, Counting::default()));
    kept.filter(|_| filter.agrees_with_segment(rows))
}

fn read_aggregate(rows: Rows<'_>, filter: &Filter) -> Aggregate {
    if !filter.needs_only_kinds(rows) {
        return filter.aggregate(rows);
    }
    let kinds = &filter.kinds;
    // Copies of the loop, so that the usual queries need one comparison per row.
    if *kinds == KindSet::TRADES && rows.segment().is_some_and(|it| !it.has_trade_without_size()) {
        aggregate_where::<false>(rows, kinds, |kind| kind == Kind::TRADE)
    } else if *kinds == KindSet::ALL {
        aggregate_where::<true>(rows, kinds, |_| true)
    } else if let Some(single) = kinds.single() {
        aggregate_where::<true>(rows, kinds, |kind| kind == single)
    } else {
        aggregate_where::<true>(rows, kinds, |kind| kinds.contains(kind))
    }
}

pub(crate) fn run_summary(rows: Rows<'_>, counting: Counting) -> Summary {
    if counting.venue.is_some() {
        let mut whole = Summary::default();
        (0..rows.len()).for_each(|row| whole.merge(&tick_summary(&rows.tick(row, 0, 0), counting)));
        return whole;
    }
    let count = |wanted: u8| count_where(rows.kinds, |kind| kind == wanted) as u64;
    let (first, last) = run_span(rows).unzip();
    Summary {
        ticks: rows.len() as u64,
        bids: count(Kind::BID),
        asks: count(Kind::ASK),
        first_time_ns: first,
        last_time_ns: last,
        trades: read_aggregate(rows, &Filter { kinds: KindSet::TRADES, counting }),
    }
}

pub(crate) fn tick_summary(tick: &Tick, counting: Counting) -> Summary {
    if !counting.has_venue_of(tick.user) {
        return Summary::default();
    }
    let mut trades = Aggregate::default();
    if tick.kind == Kind::TRADE {
        Filter { kinds: KindSet::TRADES, counting }.add(&mut trades, tick);
    }
    Summary {
        ticks: 1,
        bids: u64::from(tick.kind == Kind::BID),
        asks: u64::from(tick.kind == Kind::ASK),
        first_time_ns: Some(tick.event_time_ns),
        last_time_ns: Some(tick.event_time_ns),
        trades,
    }
}

/// `keep` tells whether a kind is in `kinds`. `ZEROS` means that a size may be 0.
#[inline(always)]
fn aggregate_where<const ZEROS: bool>(
    rows: Rows<'_>,
    kinds: &KindSet,
    keep: impl Fn(u8) -> bool + Copy,
) -> Aggregate {
    if rows.len() <= FEW_ROWS {
        return aggregate_exactly(rows, keep);
    }
    let numbers = Numbers { kinds: rows.kinds, prices: rows.prices, sizes: rows.sizes };
    let sums = vectors::sums(numbers, kinds).or_else(|| Sums::of::<ZEROS>(numbers, keep));
    let Some(sums) = sums else { return aggregate_exactly(rows, keep) };
    let has_price = sums.size_bits != 0;
    let edges = if has_price { edges::<ZEROS>(rows, keep) } else { None };
    Aggregate {
        count: sums.count,
        size: u128::from(sums.size),
        notional: sums.notional,
        notional_carry: 0,
        first: edges.map(|(first, _)| first),
        last: edges.map(|(_, last)| last),
        high: edges.map(|_| sums.high),
        low: edges.map(|_| sums.low),
    }
}

fn aggregate_exactly(rows: Rows<'_>, keep: impl Fn(u8) -> bool) -> Aggregate {
    let mut whole = Aggregate::default();
    for row in (0..rows.len()).filter(|row| keep(rows.kinds[*row])) {
        whole.add(rows.edge(row), rows.sizes[row]);
    }
    whole
}

/// The first and last matching row that has a size, in order of (time, sequence).
#[inline(always)]
fn edges<const ZEROS: bool>(
    rows: Rows<'_>,
    keep: impl Fn(u8) -> bool + Copy,
) -> Option<(Edge, Edge)> {
    let kept = |row: &usize| keep(rows.kinds[*row]) && (!ZEROS || rows.sizes[*row] != 0);
    if rows.ordered {
        let first = (0..rows.len()).find(kept)?;
        let last = (first..rows.len()).rev().find(kept)?;
        return Some((rows.edge(first), rows.edge(last)));
    }
    let all = || (0..rows.len()).filter(kept).map(|row| rows.edge(row));
    Some((all().min()?, all().max()?))
}
