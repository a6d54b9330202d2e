//! The order in which retention by bytes drops ticks.
//!
//! A series loses its ticks in the order in which they were stored. Its next *piece* is its first
//! full segment, or else the rest of it. Among all series, the piece with the oldest event time
//! goes first. The order of arrival would not do: copies, checkpoints and snapshots bring one
//! series after another.

use std::collections::BTreeSet;

use zepto_abi::PartitionId;

use crate::Store;
use crate::series::row::TIME;
use crate::series::segment::Segment;
use crate::series::tail::Tail;

/// An event time is wrong if it is further ahead of the clock than this. Time zones differ by less.
const WRONG_AFTER_NS: u64 = 24 * 3_600 * 1_000_000_000;
/// Most series that one call looks at. Series that get ticks in turn all begin their segments at
/// once, so a round of a shard may begin thousands.
const STEPS_MAX: usize = 8192;
/// Most series whose watermarks one call checks again.
const RECHECKED_MAX: usize = 256;

/// What the next piece of a series is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Piece {
    #[default]
    Segment,
    Rest,
    /// It has a row at or above the watermark. At the replica of a quiet owner that may last for
    /// hours, and it must not hide the pieces behind it.
    Unsettled,
}

/// The priority of a series in the queue. It may be too early, because appends do not update it. It
/// is recomputed when the series reaches the front.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct QueueKey {
    piece: Piece,
    /// Pieces with only wrong times go first. They would otherwise outlast all others.
    is_right: bool,
    time_ns: u64,
    /// The low half of the number of the segment, which orders equal times.
    number: u32,
}

impl QueueKey {
    fn age(self) -> (bool, u64, u32) {
        (self.is_right, self.time_ns, self.number)
    }
}

/// The series, in the order in which they lose ticks. Empty unless bytes are limited.
#[derive(Debug, Default)]
pub(crate) struct Queue {
    is_used: bool,
    places: BTreeSet<(QueueKey, u32)>,
    /// The unsettled piece at which the next check begins.
    next_try: Option<(QueueKey, u32)>,
}

impl Queue {
    pub(crate) fn new(is_used: bool) -> Self {
        Self { is_used, ..Self::default() }
    }

    /// Adds a series, unless it is already queued.
    pub(crate) fn add(&mut self, index: usize, tail: &mut Tail) {
        if self.is_used && tail.place.is_none() {
            self.set(index, tail, Some(QueueKey::default()));
        }
    }

    /// Notes that a series has a new segment, which may give it an earlier place.
    pub(crate) fn note_growth(&mut self, index: usize, tail: &mut Tail, newest_ns: u64) {
        if tail.place.is_some_and(|it| it.piece == Piece::Rest || newest_ns < it.time_ns) {
            self.set(index, tail, None);
        }
        self.add(index, tail);
    }

    pub(crate) fn set(&mut self, index: usize, tail: &mut Tail, place: Option<QueueKey>) {
        if let Some(before) = core::mem::replace(&mut tail.place, place) {
            self.places.remove(&(before, index as u32));
        }
        self.places.extend(place.map(|place| (place, index as u32)));
    }

    fn first(&self, piece: Piece) -> Option<(QueueKey, u32)> {
        let first = self.places.range((QueueKey { piece, ..QueueKey::default() }, 0)..).next();
        first.copied().filter(|(place, _)| place.piece == piece)
    }

    /// The series whose turn it is. If unsettled ticks take up the whole limit, the other series
    /// keep their newest ticks, unless memory `is_short`.
    fn next(&self, is_short: bool) -> Option<(QueueKey, u32)> {
        let segment = self.first(Piece::Segment);
        let may_empty = segment.is_some() || is_short || self.first(Piece::Unsettled).is_none();
        let rest = self.first(Piece::Rest).filter(|_| may_empty);
        segment.into_iter().chain(rest).min_by_key(|(place, _)| place.age())
    }
}

/// What one call of [`Store::drop_oldest`] has done.
pub(crate) struct Trimmed {
    /// The dropped rows.
    pub(crate) rows: u64,
    /// Whether another call would get further.
    pub(crate) has_more: bool,
}

impl Store {
    /// Drops the oldest pieces while more than `bytes_max` are held.
    pub(crate) fn drop_oldest(&mut self, bytes_max: u64) -> Trimmed {
        let mut rows = 0;
        for _ in 0..STEPS_MAX {
            if self.held() <= bytes_max {
                return Trimmed { rows, has_more: false };
            }
            let Some((noted, index)) = self.expiry.queue.next(self.held() > self.ceiling()) else {
                return Trimmed { rows, has_more: self.recheck_unsettled() };
            };
            let index = index as usize;
            let mut place = self.place_of(index);
            if place.is_none() {
                self.note_emptied(PartitionId(self.cursors[index].partition));
            } else if place == Some(noted) {
                rows += match noted.piece {
                    Piece::Segment => self.drop_full(index, &mut 1, |_| true).rows,
                    _ => self.drop_rest(index),
                };
                place = self.place_of(index);
            }
            self.expiry.queue.set(index, &mut self.tails[index], place);
        }
        Trimmed { rows, has_more: true }
    }

    /// Checks some of the unsettled pieces, and returns whether one is settled now.
    pub(crate) fn recheck_unsettled(&mut self) -> bool {
        let queue = &self.expiry.queue;
        let mut next = queue.next_try.or_else(|| queue.first(Piece::Unsettled));
        let mut is_any = false;
        for _ in 0..RECHECKED_MAX {
            next = next.and_then(|from| self.expiry.queue.places.range(from..).next().copied());
            let Some((noted, index)) = next else { break };
            next = Some((noted, index + 1));
            let index = index as usize;
            let place = self.place_of(index);
            if place.is_none_or(|place| place.piece != Piece::Unsettled) {
                self.expiry.queue.set(index, &mut self.tails[index], place);
                is_any = true;
            }
        }
        self.expiry.queue.next_try = next;
        is_any
    }

    /// The up-to-date queue key of a series; `None` if it has no rows.
    fn place_of(&self, index: usize) -> Option<QueueKey> {
        let cursor = &self.cursors[index];
        let series = cursor.series()?;
        let right_ns = self.expiry.now_ns.saturating_add(WRONG_AFTER_NS);
        let judge = |time_ns: u64| (time_ns <= right_ns, time_ns);
        let newest = |segment: &Segment| match segment.time_bounds() {
            (min_ns, max_ns) if max_ns <= right_ns || min_ns > right_ns => Some(judge(max_ns)),
            _ => segment.rows(u64::MAX, false).times.iter().copied().map(judge).max(),
        };
        let directory = series.directory();
        let mut segments = directory.iter().flat_map(|directory| directory.segments());
        let (piece, time, number, end) = match (segments.next(), segments.next()) {
            // One tick that is far ahead of the following ones must not hold up its series.
            (Some(first), Some(second)) => {
                let time = newest(first).min(newest(second));
                (Piece::Segment, time, first.number as u32, first.end_sequence())
            }
            (first, _) => {
                let staged = (0..cursor.staged as usize).map(|at| series.staging.word(at, TIME));
                let time = staged.map(judge).max().max(first.and_then(|first| newest(first)));
                (Piece::Rest, time, u32::MAX, series.end(cursor.staged))
            }
        };
        let is_settled = end <= self.shared.watermark(PartitionId(cursor.partition));
        let piece = if is_settled { piece } else { Piece::Unsettled };
        time.map(|(is_right, time_ns)| QueueKey { piece, is_right, time_ns, number })
    }
}
