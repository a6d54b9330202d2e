//! The book of one symbol that a subscriber keeps. No I/O: the subscriber reads the stored books.
//!
//! A stored book has the ticks below some sequence, and the subscriber adds those from there on.
//! For example:
//!
//! 1. Tick 10 has an earlier time than tick 9. The book becomes *stale*, and a read begins.
//! 2. Ticks 11 to 14 arrive. The stale book takes them, and they are kept.
//! 3. The read returns the book of the ticks below 13. It replaces the stale one, and takes 13 and
//!    14. Had it covered the ticks below 20, then 15 to 19 would be ignored when they arrive.

use super::{Book, BookError};
use crate::query::KindSet;
use crate::{Kind, Tick};
use zepto_market::{Arrival, Follower};

/// The most ticks that are kept during a read. After more, the book is read once more.
const KEPT_TICKS_MAX: usize = 1 << 20;

/// Whether a program can rely on a [`LiveBook`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum BookState {
    /// It is the book of all ticks so far.
    Complete,
    /// It is the book of all ticks so far, but these [lack its beginning](Book::has_beginning), or
    /// later changes.
    LacksBeginning,
    /// It has the prices of two sources that do not fit together.
    Mixed,
    /// It may be wrong, after a deletion, a gap or a tick from the past, and is being read again.
    Rebuilding,
    /// The subscriber is interrupted, so the book may lack the newest ticks.
    Interrupted,
    /// The ticks give no book, so it is empty. It is read again after a clear, a deletion or a gap.
    Invalid(BookError),
}

impl BookState {
    /// The state as one word, such as `lacks_beginning`.
    pub fn word(self) -> &'static str {
        match self {
            Self::Complete => "complete",
            Self::LacksBeginning => "lacks_beginning",
            Self::Mixed => "mixed",
            Self::Rebuilding => "rebuilding",
            Self::Interrupted => "interrupted",
            Self::Invalid(_) => "invalid",
        }
    }
}

/// A book as it was read from the stored ticks.
#[derive(Debug)]
pub(crate) struct StoredBook {
    pub name: String,
    pub follower: Result<Follower, BookError>,
    /// It has the ticks below this sequence.
    pub end: u64,
    /// The kinds of the chosen kind of book, if the symbol has none yet. Another book stands in.
    pub awaited: KindSet,
    /// Whether the cluster may have lost some of its ticks.
    pub lacks_ticks: bool,
}

#[derive(Debug)]
enum Phase {
    Current,
    Invalid(BookError),
    /// The book needs a read that begins later than now.
    Stale,
    /// A read runs. These ticks have arrived since it began.
    Reading(Vec<Tick>),
}

/// A book that follows its symbol: see [`Client::live_books`](crate::Client::live_books).
#[derive(Debug)]
pub struct LiveBook {
    symbol: u32,
    name: String,
    follower: Follower,
    /// The follower has had the ticks below this sequence.
    next: u64,
    awaited: KindSet,
    lacks_ticks: bool,
    phase: Phase,
    pub(crate) is_interrupted: bool,
}

impl LiveBook {
    /// An empty book that has to be read.
    pub(crate) fn new(symbol: u32, is_interrupted: bool) -> Self {
        Self {
            symbol,
            name: String::new(),
            follower: Follower::default(),
            next: 0,
            awaited: KindSet::NONE,
            lacks_ticks: false,
            phase: Phase::Stale,
            is_interrupted,
        }
    }

    /// The id of the symbol.
    pub fn symbol(&self) -> u32 {
        self.symbol
    }

    /// The name of the symbol. For a new symbol of a prefix, it is empty until the book was read.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The bids and asks.
    #[inline]
    pub fn book(&self) -> &Book {
        self.follower.book()
    }

    /// Whether a program can rely on the book.
    #[inline]
    pub fn state(&self) -> BookState {
        match self.phase {
            Phase::Stale | Phase::Reading(_) => BookState::Rebuilding,
            Phase::Invalid(why) => BookState::Invalid(why),
            Phase::Current if self.is_interrupted => BookState::Interrupted,
            Phase::Current if self.lacks_ticks => BookState::LacksBeginning,
            Phase::Current => match self.book().flaws() {
                flaws if flaws.is_sound() => BookState::Complete,
                flaws if flaws.has_beginning() => BookState::Mixed,
                _ => BookState::LacksBeginning,
            },
        }
    }

    pub(crate) fn is_stale(&self) -> bool {
        matches!(self.phase, Phase::Stale)
    }

    /// Asks for a new read, and voids one that runs.
    pub(crate) fn outdate(&mut self) {
        self.phase = Phase::Stale;
    }

    /// As [`Self::outdate`], for a partition whose sequences begin again.
    pub(crate) fn restart(&mut self) {
        let name = core::mem::take(&mut self.name);
        *self = Self { name, ..Self::new(self.symbol, self.is_interrupted) };
    }

    /// Takes the next ticks of the symbol.
    pub(crate) fn add(&mut self, ticks: &[Tick]) {
        let ticks = &ticks[ticks.iter().take_while(|tick| tick.sequence < self.next).count()..];
        let Some(last) = ticks.last() else { return };
        self.next = last.sequence + 1;
        let mut fits = true;
        for tick in ticks {
            fits &= !self.awaited.contains(tick.kind);
            fits &= match self.phase {
                Phase::Invalid(_) => tick.kind != Kind::CLEAR,
                _ => self.follower.add(tick) == Ok(Arrival::InOrder),
            };
        }
        match &mut self.phase {
            Phase::Reading(kept) if kept.len() < KEPT_TICKS_MAX => kept.extend_from_slice(ticks),
            Phase::Current | Phase::Invalid(_) if fits => {}
            _ => self.outdate(),
        }
    }

    /// Notes that a read begins. Returns the lowest [`StoredBook::end`] that it may have.
    pub(crate) fn begin_read(&mut self) -> u64 {
        self.phase = Phase::Reading(Vec::new());
        self.next
    }

    /// Takes the result of the read. Returns false if the read was void.
    pub(crate) fn end_read(&mut self, stored: StoredBook) -> bool {
        let Phase::Reading(kept) = &mut self.phase else { return false };
        let kept = core::mem::take(kept);
        self.phase =
            stored.follower.as_ref().err().map_or(Phase::Current, |it| Phase::Invalid(*it));
        self.follower = stored.follower.unwrap_or_default();
        self.name = stored.name;
        self.next = stored.end;
        self.awaited = stored.awaited;
        self.lacks_ticks = stored.lacks_ticks;
        self.add(&kept);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use core::ops::Range;
    use zepto_market::{BookKind, Builder};

    /// Bids whose times and prices are their sequences.
    fn bids(sequences: Range<u64>) -> Vec<Tick> {
        let bid = Tick { kind: Kind::BID, size: 1, ..Tick::default() };
        sequences
            .map(|at| Tick { sequence: at, event_time_ns: at, price: at as i64, ..bid })
            .collect()
    }

    fn stored_below(end: u64) -> StoredBook {
        let mut builder = Builder::new(Some(BookKind::Levels));
        bids(1..end).iter().for_each(|tick| builder.add(tick, &mut |_| ()).unwrap());
        StoredBook {
            name: "A".into(),
            follower: Follower::after(builder),
            lacks_ticks: false,
            end,
            awaited: KindSet::NONE,
        }
    }

    #[test]
    fn book_has_each_tick_once_wherever_its_read_ends() {
        for end in 11..25 {
            let mut live = LiveBook::new(1, false);
            live.add(&bids(9..11));
            assert_eq!(live.begin_read(), 11);
            live.add(&bids(11..15));
            assert!(live.end_read(stored_below(end)));
            live.add(&bids(15..25));
            assert_eq!(live.book().bids().count(), 24);
            assert_eq!(live.state(), BookState::LacksBeginning);
        }
    }

    #[test]
    fn read_from_before_a_deletion_is_not_used() {
        let mut live = LiveBook::new(1, false);
        live.begin_read();
        live.outdate();
        assert!(!live.end_read(stored_below(5)));
        assert_eq!(live.state(), BookState::Rebuilding);
    }
}
