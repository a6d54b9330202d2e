//! The cold ticks of a series in order of (event time, sequence). A chunk is decoded when its turn
//! comes.

use core::ops::{ControlFlow, Range};
use std::collections::BTreeMap;

use super::walk::{BY_TIME, ColdView, Node, Walk};
use super::{ColdRows, Need, Reuse};
use crate::ReadError;
use crate::query::{KindSet, Position};
use crate::read::merge::{Piece, Sink, Window, give_due};
use crate::reading::ColumnSet;

/// Chunks with overlapping times that stay decoded. Further ones are decoded again each time that
/// some of their rows are due.
const OPEN_MAX: usize = 128;

/// The reader needs no more ticks, or cannot get them.
pub(crate) type Stop = Result<(), ReadError>;

/// The rows of a chunk, and the [stretches](Window::stretches) that are left.
type Open = (ColdRows, Vec<Range<usize>>);

pub(crate) struct InOrder<'a> {
    walk: Walk<'a>,
    window: Window,
    /// Chunks without these kinds are left out.
    kinds: KindSet,
    /// The chunks that were begun, by their next positions.
    begun: BTreeMap<Position, (Node<'a>, Option<Open>)>,
    open: usize,
}

impl<'a> InOrder<'a> {
    pub(crate) fn new(
        view: &'a ColdView,
        window: Window,
        kinds: KindSet,
        columns: ColumnSet,
    ) -> Self {
        let need = Need { columns, reuse: Reuse::Over };
        let walk = view.walk_for((window.after.time_ns, window.last_ns), BY_TIME, need);
        Self { walk, window, kinds, begun: BTreeMap::new(), open: 0 }
    }

    /// Passes a piece of in-memory ticks to the sink, merged with all cold ticks that sort before
    /// its end.
    pub(crate) fn give_with(
        &mut self,
        piece: Piece<'_>,
        sink: &mut impl Sink,
    ) -> ControlFlow<Stop> {
        let mut rows = match piece {
            Piece::Rows(rows) => rows,
            Piece::Staged(tick) => {
                self.give_until(Some(Position::of(tick)), sink)?;
                return sink.take(piece).map_break(Ok);
            }
        };
        while rows.len() > 0 {
            self.give_until(Some(rows.position(0)), sink)?;
            let next = self.next();
            let due = rows.count_while(|position| next.is_none_or(|next| position < next));
            sink.take(Piece::Rows(rows.slice(0, due))).map_break(Ok)?;
            rows = rows.slice(due, rows.len());
        }
        ControlFlow::Continue(())
    }

    /// Gives the cold ticks up to a position, or all.
    pub(crate) fn give_until(
        &mut self,
        end: Option<Position>,
        sink: &mut impl Sink,
    ) -> ControlFlow<Stop> {
        while let Some(next) = self.next().filter(|next| end.is_none_or(|end| *next <= end)) {
            let Some((node, open)) =
                self.begun.remove(&next).or_else(|| Some((self.walk.pop()?, None)))
            else {
                break;
            };
            let limit = self.next().into_iter().chain(end).min();
            if open.is_none()
                && let Some(bytes) = self.whole_chunk(&node, limit, sink)
            {
                self.window.after = node.bounds().positions().1;
                sink.take_chunk(node.bounds(), bytes).map_break(Ok)?;
                continue;
            }
            self.open -= usize::from(open.is_some());
            let (rows, mut stretches) = match open.map(Ok).or_else(|| self.open(&node).transpose())
            {
                Some(Ok(open)) => open,
                Some(Err(error)) => return ControlFlow::Break(Err(error)),
                None => continue,
            };
            let left = give_due(rows.rows(), &mut stretches, limit, |rows| {
                self.window.after = rows.position(rows.len() - 1);
                sink.take(Piece::Rows(rows))
            });
            if let Some(position) = left.map_break(Ok)? {
                let open = (self.open < OPEN_MAX).then_some((rows, stretches));
                self.open += usize::from(open.is_some());
                self.begun.insert(position, (node, open));
            }
        }
        ControlFlow::Continue(())
    }

    /// A lower bound for the positions of the remaining cold ticks.
    fn next(&self) -> Option<Position> {
        let closed = self.walk.peek().map(|it| it.positions().0);
        closed.into_iter().chain(self.begun.keys().next().copied()).min()
    }

    /// The bytes of a chunk that a sink wants, if all its ticks are due and no other is among them.
    fn whole_chunk(
        &self,
        node: &Node<'_>,
        limit: Option<Position>,
        sink: &impl Sink,
    ) -> Option<Vec<u8>> {
        let (first, last) = node.bounds().positions();
        let is_due =
            self.window.has(first) && self.window.has(last) && limit.is_none_or(|it| last < it);
        (is_due && sink.wants_chunk(&node.entry()?.outline)).then(|| self.walk.stored(node))?
    }

    /// `None` unless the node is a chunk with wanted rows.
    fn open(&mut self, node: &Node<'_>) -> Result<Option<Open>, ReadError> {
        if node.bounds().positions().1 <= self.window.after || !node.may_have(&self.kinds) {
            return Ok(None);
        }
        Ok(self.walk.open(node)?.pop().map(|rows| {
            let stretches = self.window.stretches(rows.rows());
            (rows, stretches)
        }))
    }
}
