//! Bars: aggregates over equal intervals of event time. Intervals without ticks have no bar.
//!
//! Consecutive rows of one interval are summed by `scan`, which does not read the trades of a full
//! segment again. A bar is complete when all segments that may have ticks of its interval were
//! read. In a series that is not in order of time, these are all segments; at most twice as many
//! bars as the caller wants are kept meanwhile.

use std::num::NonZeroU64;

use zepto_core::limits::BARS_MAX;

use crate::ReadError;
use crate::cold::Need;
use crate::cold::walk::BY_TIME;
use crate::query::{Aggregate, Bar, Bars, Filter, KindSet, TimeRange};
use crate::read::scan::{SUMMED, each_run_of, run_aggregate};
use crate::series::ReadView;
use crate::series::rows::Rows;

/// The bars that have memory from the start: more than the minutes of a session.
const USUAL_BARS: usize = 512;
/// With fewer rows in an interval, adding them one by one is faster than summing them with vectors.
const SPARSE_ROWS: usize = 64;

/// The first `limit` bars (at least one, at most `BARS_MAX`) of a range.
pub(crate) fn bars(
    view: &ReadView,
    range: TimeRange,
    interval_ns: NonZeroU64,
    filter: &Filter,
    limit: usize,
) -> Result<Bars, ReadError> {
    let Some(last_ns) = range.last_ns() else { return Ok(Bars::default()) };
    let limit = limit.clamp(1, BARS_MAX);
    let mut first = FirstBars::new(limit + 1);
    if let Some(cold) = &view.cold {
        let mut walk = cold.walk_for((range.from_ns, last_ns), BY_TIME, Need::of(SUMMED));
        while let Some(node) = walk.pop().filter(|node| !first.is_beyond(node.bounds().times.0)) {
            let start = start_of(node.bounds().times.0, interval_ns);
            let latest = node.bounds().times.1;
            let is_one_bar = filter.kinds == KindSet::TRADES && latest - start < interval_ns.get();
            match walk.summary(&node).filter(|_| is_one_bar && filter.agrees_with_outline(&node)) {
                _ if !node.may_have(&filter.kinds) => {}
                Some(summary) => first.add(start, &summary.trades),
                None => {
                    for rows in walk.open(&node)? {
                        each_run_of(rows.rows(), range.from_ns, last_ns, |run| {
                            first.add_run(run, interval_ns, filter)
                        });
                    }
                }
            }
        }
    }
    for rows in view.segments_to_read(range.from_ns, last_ns) {
        if first.is_beyond(rows.time_bounds().0) {
            if view.ordered {
                break;
            }
            continue;
        }
        each_run_of(rows, range.from_ns, last_ns, |run| first.add_run(run, interval_ns, filter));
    }
    for tick in view.staged() {
        if range.contains(tick.event_time_ns) && filter.has(tick) {
            first.add_to(start_of(tick.event_time_ns, interval_ns), |bar| filter.add(bar, tick));
        }
    }
    Ok(first.into_bars(limit))
}

fn start_of(time_ns: u64, interval_ns: NonZeroU64) -> u64 {
    time_ns - time_ns % interval_ns
}

/// Collects the first bars by their start.
struct FirstBars {
    /// Unless they are sorted, a bar may be in several parts.
    bars: Vec<Bar>,
    is_sorted: bool,
    wanted: usize,
    /// No wanted bar starts later than this.
    last_ns: Option<u64>,
    /// Scratch space for the numbers of rows.
    picked: Vec<u16>,
}

impl FirstBars {
    fn new(wanted: usize) -> Self {
        let bars = Vec::with_capacity(wanted.min(USUAL_BARS));
        Self { bars, wanted, is_sorted: true, last_ns: None, picked: Vec::new() }
    }

    /// Whether there are enough bars, and none of them can get a tick from this time on.
    fn is_beyond(&self, time_ns: u64) -> bool {
        // The last bar only shows that more follow.
        self.last_ns.is_some_and(|last_ns| last_ns <= time_ns)
    }

    fn add_run(&mut self, run: Rows<'_>, interval_ns: NonZeroU64, filter: &Filter) {
        let mut from = 0;
        let (earliest, latest) = run.time_bounds();
        let first_start = start_of(earliest, interval_ns);
        if latest.saturating_sub(first_start) < interval_ns.get() {
            return self.add(first_start, &run_aggregate(run, filter));
        }
        let intervals = (latest - first_start) / interval_ns;
        if (run.len() / SPARSE_ROWS) as u64 <= intervals && filter.needs_only_kinds(run) {
            return self.add_sparse(run, interval_ns, filter.kinds);
        }
        while let Some(others) = run.kinds[from..].iter().position(|it| filter.kinds.contains(*it))
        {
            from += others;
            let start = start_of(run.times[from], interval_ns);
            // Compares lengths, because the end of the last interval does not fit 64 bits.
            let inside = |time: &u64| start <= *time && *time - start < interval_ns.get();
            let len = match run.ordered {
                true => run_len(&run.times[from..], inside),
                false => run.times[from..].iter().take_while(|time| inside(time)).count(),
            };
            self.add(start, &run_aggregate(run.slice(from, from + len), filter));
            from += len;
        }
    }

    /// Adds rows that are few in each interval. It first picks those of the right kinds without a
    /// branch, so that only the ends of bars are hard to predict.
    fn add_sparse(&mut self, run: Rows<'_>, interval_ns: NonZeroU64, kinds: KindSet) {
        let mut scratch = core::mem::take(&mut self.picked);
        let mut rest = run.pick_always(kinds, &mut scratch);
        while let Some((&first, later)) = rest.split_first() {
            let start = start_of(run.times[usize::from(first)], interval_ns);
            let inside = |row: &u16| {
                let since = run.times[usize::from(*row)].checked_sub(start);
                since.is_some_and(|since| since < interval_ns.get())
            };
            rest = later;
            self.add_to(start, |bar| {
                let mut add = |row: u16| bar.add(run.edge(row.into()), run.sizes[usize::from(row)]);
                add(first);
                while let Some((&row, later)) = rest.split_first().filter(|(row, _)| inside(row)) {
                    add(row);
                    rest = later;
                }
            });
        }
        self.picked = scratch;
    }

    fn add(&mut self, start_ns: u64, aggregate: &Aggregate) {
        if aggregate.count > 0 {
            self.add_to(start_ns, |bar| bar.merge(aggregate));
        }
    }

    /// Lets `add` put at least one tick into a bar, unless that is not wanted. It works in place,
    /// because copying an aggregate takes longer than adding a few ticks.
    #[inline]
    fn add_to(&mut self, start_ns: u64, add: impl FnOnce(&mut Aggregate)) {
        if self.last_ns.is_some_and(|last_ns| last_ns < start_ns) {
            return;
        }
        match self.bars.last_mut() {
            Some(last) if last.start_ns == start_ns => return add(&mut last.aggregate),
            Some(last) => self.is_sorted &= last.start_ns < start_ns,
            None => {}
        }
        let index = self.bars.len();
        self.bars.resize_with(index + 1, || Bar { start_ns, aggregate: Aggregate::default() });
        add(&mut self.bars[index].aggregate);
        if self.bars.len() == if self.is_sorted { self.wanted } else { 2 * self.wanted } {
            self.sort();
        }
    }

    /// Joins the parts of each bar, and drops the bars that are not wanted.
    fn sort(&mut self) {
        if !core::mem::replace(&mut self.is_sorted, true) {
            self.bars.sort_unstable_by_key(|bar| bar.start_ns);
            self.bars.dedup_by(|part, bar| {
                (part.start_ns == bar.start_ns)
                    .then(|| bar.aggregate.merge(&part.aggregate))
                    .is_some()
            });
            self.bars.truncate(self.wanted);
        }
        self.last_ns = self.bars.get(self.wanted - 1).map(|bar| bar.start_ns);
    }

    fn into_bars(mut self, limit: usize) -> Bars {
        self.sort();
        self.bars.truncate(limit);
        Bars { bars: self.bars, next_start_ns: self.last_ns }
    }
}

/// Number of leading times that are inside, if all times inside come first. The steps double before
/// the bisection, which is cheap for a bar of three ticks and for one of a thousand.
fn run_len(times: &[u64], inside: impl Fn(&u64) -> bool) -> usize {
    let mut step = 1;
    while times.get(step).is_some_and(&inside) {
        step *= 2;
    }
    let from = step / 2;
    let to = times.len().min(step);
    from + times[from..to].partition_point(inside)
}
