//! The ticks of a series in order of (event time, sequence), in pieces that are as long as the
//! store has them.
//!
//! A series that is in order of time is read segment by segment. In other series, only segments
//! whose times overlap are merged, and a segment is sorted only when its turn comes. So a late tick
//! costs the time of one segment.

use crate::cold::{Bounds, Outline};
use core::cmp::Reverse;
use core::ops::ControlFlow::{Break, Continue};
use core::ops::{ControlFlow, Range};
use std::collections::BinaryHeap;

use zepto_abi::Tick;

use crate::ReadError;
use crate::cold::order::InOrder;
use crate::query::{KindSet, Position, TimeRange};
use crate::reading::ColumnSet;
use crate::series::ReadView;
use crate::series::rows::Rows;

/// Consecutive ticks, in order.
#[derive(Clone, Copy)]
pub(crate) enum Piece<'a> {
    /// At least one row.
    Rows(Rows<'a>),
    Staged(&'a Tick),
}

/// Takes ticks in order, until it breaks.
pub(crate) trait Sink {
    fn take(&mut self, piece: Piece<'_>) -> ControlFlow<()>;

    /// The columns that it reads.
    fn columns(&self) -> ColumnSet {
        ColumnSet::ALL
    }

    /// Whether it would take these cold ticks without their being decoded.
    fn wants_chunk(&self, _: &Outline) -> bool {
        false
    }

    /// Takes the bytes of a chunk that it wants.
    fn take_chunk(&mut self, _: &Bounds, _: Vec<u8>) -> ControlFlow<()> {
        ControlFlow::Break(())
    }
}

impl<F: FnMut(Piece<'_>) -> ControlFlow<()>> Sink for F {
    fn take(&mut self, piece: Piece<'_>) -> ControlFlow<()> {
        self(piece)
    }
}

/// Gives a sink the ticks of a range that follow a position. It may leave out those of other kinds.
pub(crate) fn in_order(
    view: &ReadView,
    range: TimeRange,
    kinds: KindSet,
    after: Option<Position>,
    sink: &mut impl Sink,
) -> Result<ControlFlow<()>, ReadError> {
    let Some(last_ns) = range.last_ns() else { return Ok(Continue(())) };
    let start = Position { time_ns: range.from_ns, sequence: 0 };
    let window = Window { after: after.map_or(start, |after| after.max(start)), last_ns };
    let Some(cold) = &view.cold else {
        return Ok(in_memory(view, window, |piece| sink.take(piece)));
    };
    let mut cold = InOrder::new(cold, window, kinds, sink.columns());
    let mut both = || {
        in_memory(view, window, |piece| cold.give_with(piece, sink))?;
        cold.give_until(None, sink)
    };
    both().break_value().map_or(Ok(Continue(())), |stop| stop.map(Break))
}

fn in_memory<B>(
    view: &ReadView,
    window: Window,
    mut give: impl FnMut(Piece<'_>) -> ControlFlow<B>,
) -> ControlFlow<B> {
    let mut staged: Vec<&Tick> =
        view.staged().iter().filter(|tick| window.has(Position::of(tick))).collect();
    staged.sort_unstable_by_key(|tick| Reverse(Position::of(tick)));
    let mut give_rows = |mut rows: Rows<'_>| {
        let last = rows.position(rows.len() - 1);
        while let Some(tick) = staged.pop_if(|tick| Position::of(tick) < last) {
            let earlier = rows.count_while(|position| position < Position::of(tick));
            if earlier > 0 {
                give(Piece::Rows(rows.slice(0, earlier)))?;
            }
            give(Piece::Staged(tick))?;
            rows = rows.slice(earlier, rows.len());
        }
        give(Piece::Rows(rows))
    };
    if view.ordered {
        for rows in view.segments_to_read(window.after.time_ns, window.last_ns) {
            let inside = window.of_ordered(rows);
            if !inside.is_empty() {
                give_rows(rows.slice(inside.start, inside.end))?;
            }
        }
    } else {
        merge(view, window, give_rows)?;
    }
    staged.into_iter().rev().try_for_each(|tick| give(Piece::Staged(tick)))
}

/// The positions that are asked for. No tick has the sequence zero.
#[derive(Clone, Copy)]
pub(crate) struct Window {
    pub(crate) after: Position,
    pub(crate) last_ns: u64,
}

impl Window {
    pub(crate) fn has(self, position: Position) -> bool {
        self.after < position && position.time_ns <= self.last_ns
    }

    fn of_ordered(self, rows: Rows<'_>) -> Range<usize> {
        // Most rows of a long read are in segments that it takes whole, and needs no search for.
        let from = match rows.times.first() {
            Some(first_ns) if *first_ns > self.after.time_ns => 0,
            _ => rows.count_while(|position| position <= self.after),
        };
        match rows.times.last() {
            Some(last_ns) if *last_ns <= self.last_ns => from..rows.len(),
            _ => from..rows.times.partition_point(|time_ns| *time_ns <= self.last_ns),
        }
    }

    /// The rows of a segment in order, as stretches of neighbours. The first stretch is last.
    pub(crate) fn stretches(self, rows: Rows<'_>) -> Vec<Range<usize>> {
        if rows.ordered {
            return Some(self.of_ordered(rows)).into_iter().filter(|it| !it.is_empty()).collect();
        }
        let inside = (0..rows.len()).filter(|row| self.has(rows.position(*row)));
        let mut order: Vec<usize> = inside.collect();
        order.sort_by_key(|row| rows.times[*row]);
        let neighbours = order.chunk_by(|before, row| before + 1 == *row);
        neighbours.rev().map(|stretch| stretch[0]..stretch[0] + stretch.len()).collect()
    }
}

/// Merges segments. Each segment's key in the heap is a lower bound for the positions of its
/// remaining rows. A group of segments joins the heap only when the merge reaches its times.
fn merge<'a, B>(
    view: &'a ReadView,
    window: Window,
    mut give: impl FnMut(Rows<'a>) -> ControlFlow<B>,
) -> ControlFlow<B> {
    let mut groups: Vec<_> = view.groups(window.after.time_ns, window.last_ns).collect();
    groups.sort_by_key(|group| group.first_ns);
    let mut groups = groups.into_iter().peekable();
    let mut segments: Vec<(Rows<'a>, Option<Vec<Range<usize>>>)> = Vec::new();
    let mut heap = BinaryHeap::<Reverse<(Position, usize)>>::new();
    let top = |heap: &BinaryHeap<Reverse<(Position, usize)>>| heap.peek().map(|top| top.0.0);
    loop {
        let is_due =
            |first_ns: u64, top: Option<Position>| top.is_none_or(|it| first_ns <= it.time_ns);
        while let Some(group) = groups.next_if(|group| is_due(group.first_ns, top(&heap))) {
            for rows in group.segments() {
                let time_ns = rows.time_bounds().0;
                let sequence = rows.base;
                heap.push(Reverse((Position { time_ns, sequence }, segments.len())));
                segments.push((rows, None));
            }
        }
        let Some(Reverse((_, index))) = heap.pop() else { return Continue(()) };
        let (rows, sorted) = &mut segments[index];
        let stretches = sorted.get_or_insert_with(|| window.stretches(*rows));
        let next_group =
            groups.peek().map(|group| Position { time_ns: group.first_ns, sequence: 0 });
        let limit = top(&heap).into_iter().chain(next_group).min();
        match give_due(*rows, stretches, limit, &mut give)? {
            Some(next) => heap.push(Reverse((next, index))),
            None => *stretches = Vec::new(),
        }
    }
}

/// Gives the stretches of some rows up to a position. Returns that of the next row, if one is left.
pub(crate) fn give_due<'a, B>(
    rows: Rows<'a>,
    stretches: &mut Vec<Range<usize>>,
    limit: Option<Position>,
    mut give: impl FnMut(Rows<'a>) -> ControlFlow<B>,
) -> ControlFlow<B, Option<Position>> {
    while let Some(stretch) = stretches.last_mut() {
        let these = rows.slice(stretch.start, stretch.end);
        let due = these.count_while(|position| limit.is_none_or(|limit| position <= limit));
        if due > 0 {
            give(these.slice(0, due))?;
        }
        if due < these.len() {
            stretch.start += due;
            return Continue(Some(these.position(due)));
        }
        stretches.pop();
    }
    Continue(None)
}
