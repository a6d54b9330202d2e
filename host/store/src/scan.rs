//! Tight loops over columns: exact sums over rows of one segment.
//!
//! The usual loop avoids 128-bit multiplication by treating sizes as signed. It also collects the
//! highest and lowest price and the bits of all sizes, which prove afterwards that nothing has
//! overflowed. If they do not, an exact loop repeats the work. Real data never needs the exact
//! loop.
//!
//! A tick of size 0 counts, but has no price: see [`Aggregate`].

use core::hint::select_unpredictable;

use zepto_abi::{Kind, Tick};
use zepto_core::limits::SEGMENT_ROWS_MAX;

use crate::query::{Aggregate, Edge, KindSet, Summary, TimeRange};
use crate::rows::Rows;
use crate::series::ReadView;

/// The aggregate of a view's ticks of some kinds in a range of event time.
pub(crate) fn aggregate(view: &ReadView, range: TimeRange, kinds: &KindSet) -> Aggregate {
    let mut whole = Aggregate::default();
    each_run(view, range, |run| whole.merge(&run_aggregate(run, kinds)));
    for tick in view.staged() {
        if range.contains(tick.event_time_ns) && kinds.contains(tick.kind) {
            whole.add(edge_of(tick), tick.size);
        }
    }
    whole
}

/// The summary of a view's ticks in a range of event time.
pub(crate) fn summary(view: &ReadView, range: TimeRange) -> Summary {
    let mut whole = Summary::default();
    each_run(view, range, |run| whole.merge(&run.segment.summary(run.len(), || run_summary(run))));
    for tick in view.staged() {
        if range.contains(tick.event_time_ns) {
            whole.merge(&tick_summary(tick));
        }
    }
    whole
}

/// Bounds of the event times of a view; `None` without ticks.
pub(crate) fn time_bounds(view: &ReadView) -> Option<(u64, u64)> {
    let segments = view.segments(0, u64::MAX).filter(|rows| rows.len() > 0);
    let staged = view.staged().iter().map(|tick| (tick.event_time_ns, tick.event_time_ns));
    let all = segments.map(|rows| rows.time_bounds()).chain(staged);
    all.reduce(|(first, last), (from, to)| (first.min(from), last.max(to)))
}

/// Whether the segments with event times in the range have more rows than `most`.
pub(crate) fn reads_more_than(view: &ReadView, range: TimeRange, most: usize) -> bool {
    let Some(last_ns) = range.last_ns() else { return false };
    let mut sum = 0;
    view.segments(range.from_ns, last_ns).any(|rows| {
        sum += rows.len();
        sum > most
    })
}

/// Calls `run` for each run of consecutive rows in columns that are in the range.
pub(crate) fn each_run(view: &ReadView, range: TimeRange, mut run: impl FnMut(Rows<'_>)) {
    let Some(last_ns) = range.last_ns() else { return };
    for rows in view.segments(range.from_ns, last_ns) {
        each_run_of(rows, range.from_ns, last_ns, &mut run);
    }
}

/// Like `each_run`, for the rows of one segment. The range includes both ends.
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

/// The aggregate of those rows that have one of the kinds.
pub(crate) fn run_aggregate(rows: Rows<'_>, kinds: &KindSet) -> Aggregate {
    // Copies of the loop, so that the usual queries need one comparison per row.
    if *kinds == KindSet::TRADES && !rows.segment.has_trade_without_size() {
        aggregate_where::<false>(rows, |kind| kind == Kind::TRADE)
    } else if *kinds == KindSet::ALL {
        aggregate_where::<true>(rows, |_| true)
    } else if let Some(single) = kinds.single() {
        aggregate_where::<true>(rows, |kind| kind == single)
    } else {
        aggregate_where::<true>(rows, |kind| kinds.contains(kind))
    }
}

fn run_summary(rows: Rows<'_>) -> Summary {
    let count = |wanted: u8| rows.kinds.iter().filter(|kind| **kind == wanted).count() as u64;
    let (first, last) = match rows.times {
        [first, .., last] if rows.ordered => (Some(*first), Some(*last)),
        times => (times.iter().min().copied(), times.iter().max().copied()),
    };
    Summary {
        ticks: rows.len() as u64,
        bids: count(Kind::BID),
        asks: count(Kind::ASK),
        first_time_ns: first,
        last_time_ns: last,
        trades: run_aggregate(rows, &KindSet::TRADES),
    }
}

fn tick_summary(tick: &Tick) -> Summary {
    let mut trades = Aggregate::default();
    if tick.kind == Kind::TRADE {
        trades.add(edge_of(tick), tick.size);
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

pub(crate) fn edge_of(tick: &Tick) -> Edge {
    Edge { time_ns: tick.event_time_ns, sequence: tick.sequence, price: tick.price }
}

/// `ZEROS` means that a size may be 0.
#[inline(always)]
fn aggregate_where<const ZEROS: bool>(
    rows: Rows<'_>,
    keep: impl Fn(u8) -> bool + Copy,
) -> Aggregate {
    let Some(sums) = sums::<ZEROS>(rows, keep) else { return aggregate_exactly(rows, keep) };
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

struct Sums {
    count: u64,
    size: u64,
    notional: i128,
    high: i64,
    low: i64,
    /// The bits that are set in any size.
    size_bits: u64,
}

/// Bits by which a sum over the rows of one segment may be longer than its terms.
const ROWS_BITS: u32 = SEGMENT_ROWS_MAX.ilog2() + 1;
/// Rows of a chunk. In most chunks, either all rows match or none.
const CHUNK_ROWS: usize = 32;

/// `None` if the numbers are so large that a sum might not fit.
#[inline(always)]
fn sums<const ZEROS: bool>(rows: Rows<'_>, keep: impl Fn(u8) -> bool) -> Option<Sums> {
    let mut sums =
        Sums { count: 0, size: 0, notional: 0, high: i64::MIN, low: i64::MAX, size_bits: 0 };
    let columns = rows.prices.chunks(CHUNK_ROWS).zip(rows.sizes.chunks(CHUNK_ROWS));
    for (kinds, (prices, sizes)) in rows.kinds.chunks(CHUNK_ROWS).zip(columns) {
        let kept = kinds.iter().filter(|kind| keep(**kind)).count();
        sums.count += kept as u64;
        if kept == kinds.len() {
            prices.iter().zip(sizes).for_each(|(price, size)| sums.add::<ZEROS>(*price, *size));
        } else if kept > 0 {
            for ((kind, price), size) in kinds.iter().zip(prices).zip(sizes) {
                if keep(*kind) {
                    sums.add::<ZEROS>(*price, *size);
                }
            }
        }
    }
    // No price has more bits below its sign than the longer of these two; -x - 1 has as many as x.
    let below_sign = |price: i64| (price ^ (price >> 63)) as u64;
    let price_len = 64 - (below_sign(sums.high) | below_sign(sums.low)).leading_zeros();
    let size_len = 64 - sums.size_bits.leading_zeros();
    let exact = size_len + ROWS_BITS < 64 && price_len + size_len + ROWS_BITS < 127;
    // Without any size, all sums are 0.
    (exact || size_len == 0).then_some(sums)
}

impl Sums {
    #[inline(always)]
    fn add<const ZEROS: bool>(&mut self, price: i64, size: u64) {
        self.size = self.size.wrapping_add(size);
        self.notional = self.notional.wrapping_add(i128::from(price) * i128::from(size as i64));
        let has_price = !ZEROS || size != 0;
        self.high = self.high.max(select_unpredictable(has_price, price, i64::MIN));
        self.low = self.low.min(select_unpredictable(has_price, price, i64::MAX));
        self.size_bits |= size;
    }
}

#[cold]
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
