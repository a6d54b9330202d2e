//! Finds the ticks that continue a book whose earlier ticks are deleted.
//!
//! A tick is an incremental update, so it depends on the ticks before it. A book becomes incomplete
//! (it *loses its beginning*) where ticks stored before a deletion lead into the deleted time
//! range, or follow that range. A file that refills the range starts with a full book of its own.

use crate::BookKind;
use crate::change::{effective_ns, is_of_snapshot};
use core::cmp::Reverse;
use serde::{Deserialize, Serialize};
use zepto_abi::{Kind, Tick};
use zepto_store::query::KindSet;

/// The sequence before the first tick.
const NO_TICK: u64 = u64::MAX;

/// What a deletion has taken from one symbol.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hole {
    /// The first event time.
    pub first_ns: u64,
    /// The last event time, which is included.
    pub last_ns: u64,
    /// The kinds.
    pub kinds: KindSet,
    /// Ticks with lower sequences are *old*: they were stored before it.
    pub sequence: u64,
    /// Whether it has deleted nothing. Then only new ticks in its times break a book.
    pub is_empty: bool,
    /// Whether the next ticks are old ones that do not begin a book. Their file then goes on, and
    /// may have rows before them that needed no tick.
    pub is_continued: bool,
}

impl Hole {
    fn concerns(&self, book: Option<BookKind>) -> bool {
        self.kinds.intersects(BookKind::needs(book))
    }

    /// Whether old ticks cannot continue a book whose last tick has this sequence.
    fn breaks_after(&self, last: u64) -> bool {
        !self.is_empty || (self.sequence..NO_TICK).contains(&last)
    }
}

/// How far a book is, which does not depend on its holes.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Place {
    /// The time and the sequence of the last tick.
    last_ns: u64,
    last_sequence: u64,
    /// The earliest time that an order of the last snapshot may have: that of its clear, or zero
    /// once an older order was seen.
    snapshot_from_ns: u64,
}

/// Follows the ticks of a book through its holes.
#[derive(Debug)]
pub(crate) struct Holes {
    /// All holes, the latest start first. The book has reached those from the index `ahead` on.
    all: Vec<Hole>,
    ahead: usize,
    /// The holes that the book has entered and not left; `open_sequence` is their highest sequence.
    open: Vec<Hole>,
    open_sequence: u64,
    /// Those that are continued, and whose end is still to come; the latest end first.
    continued: Vec<Hole>,
    pub place: Place,
}

impl Holes {
    /// Before the first tick.
    pub fn new(mut all: Vec<Hole>) -> Self {
        all.sort_unstable_by_key(|hole| Reverse(hole.first_ns));
        let ahead = all.len();
        let mut continued = Vec::from_iter(all.iter().copied().filter(|hole| hole.is_continued));
        continued.sort_unstable_by_key(|hole| Reverse(hole.last_ns));
        let place = Place { last_ns: 0, last_sequence: NO_TICK, snapshot_from_ns: 0 };
        Self { all, ahead, open: Vec::new(), continued, open_sequence: 0, place }
    }

    /// Goes to the place of an image, past the holes that its builder has entered.
    pub fn skip_to(&mut self, place: Place) {
        self.place = place;
        while place.last_sequence != NO_TICK && self.enter_next(place.last_ns).is_some() {}
    }

    /// Opens the next hole, if it has begun by a time.
    fn enter_next(&mut self, time_ns: u64) -> Option<Hole> {
        let hole = *self.all[..self.ahead].last().filter(|it| it.first_ns <= time_ns)?;
        self.ahead -= 1;
        self.open.push(hole);
        self.open_sequence = self.open_sequence.max(hole.sequence);
        Some(hole)
    }

    /// Takes the next tick. Returns whether ticks between it and the one before may be deleted.
    pub fn precede(&mut self, time_ns: u64, tick: &Tick, book: Option<BookKind>) -> bool {
        let before_ns = core::mem::replace(&mut self.place.last_ns, time_ns);
        let before = core::mem::replace(&mut self.place.last_sequence, tick.sequence);
        let mut is_broken = false;
        while let Some(hole) = self.enter_next(time_ns) {
            // New ticks around times that are still empty may be a copy of the old ones.
            let is_passed = before != NO_TICK && time_ns > hole.last_ns;
            is_broken |=
                (before < hole.sequence || is_passed) && !hole.is_empty && hole.concerns(book);
        }
        if tick.sequence < self.open_sequence {
            self.open.retain(|hole| before_ns <= hole.last_ns);
            self.open_sequence = self.open.iter().map(|hole| hole.sequence).max().unwrap_or(0);
            is_broken |= self.open.iter().any(|it| {
                tick.sequence < it.sequence && it.breaks_after(before) && it.concerns(book)
            });
        }
        is_broken
    }

    /// Whether the book loses its beginning between its last tick and a time, because a
    /// [continued](Hole::is_continued) hole ends there.
    pub fn end_before(&mut self, time_ns: u64) -> bool {
        let Place { last_ns, last_sequence, .. } = self.place;
        let ended = core::iter::from_fn(|| self.continued.pop_if(|hole| hole.last_ns < time_ns));
        ended.filter(|hole| last_ns <= hole.last_ns && hole.breaks_after(last_sequence)).count() > 0
    }

    /// Whether a tick shows that its snapshot may have lost orders, which keep their old times.
    pub fn cut_snapshot(&mut self, tick: &Tick) -> bool {
        self.place.snapshot_from_ns = match tick.kind {
            _ if !is_of_snapshot(tick) => return false,
            Kind::CLEAR => tick.event_time_ns,
            _ if tick.event_time_ns < self.place.snapshot_from_ns => 0,
            _ => return false,
        };
        self.all.iter().any(|hole| {
            tick.sequence < hole.sequence
                && !hole.is_empty
                && hole.kinds.contains(Kind::OTHER)
                && hole.first_ns <= effective_ns(tick)
                && self.place.snapshot_from_ns <= hole.last_ns
        })
    }
}
