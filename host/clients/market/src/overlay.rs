//! Finds out whether two sources together give a book that neither has.
//!
//! A tick is an incremental update to the book of its own source. Interleaved with the ticks of
//! another source, it may be applied to different levels.

use crate::venue_book::VenueBook;
use crate::{BookError, BookKind, Builder, Hole};
use zepto_abi::Tick;

/// The comparison budget, in levels per stored tick. Deeper books are compared less often.
const LEVELS_PER_TICK: usize = 64;

/// Where a tick comes from.
#[derive(Clone, Copy, Debug)]
pub enum Source {
    /// It was stored before.
    Old,
    /// It is of the input that has been added.
    New,
}

/// The books of two sources of best prices or levels, and that of the stored ticks.
#[derive(Debug)]
pub struct Overlay {
    sources: [Builder; 2],
    stored: Builder,
    /// Stored ticks since the last comparison.
    unchecked: usize,
}

impl Overlay {
    /// Empty books. The deletions concern all but the new source.
    pub fn new(kind: BookKind, holes: Vec<Hole>) -> Self {
        let empty = || Builder::new(Some(kind));
        let sources = [empty().with_holes(holes.clone()), empty()];
        Self { sources, stored: empty().with_holes(holes), unchecked: 0 }
    }

    /// Takes the next tick of a source.
    ///
    /// # Errors
    /// The ticks give no book.
    pub fn add(&mut self, source: Source, tick: &Tick) -> Result<(), BookError> {
        self.sources[source as usize].add(tick, &mut |_| ())
    }

    /// Takes the next stored tick.
    ///
    /// # Errors
    /// The ticks give no book.
    pub fn add_stored(&mut self, tick: &Tick) -> Result<(), BookError> {
        self.unchecked += 1;
        self.stored.add(tick, &mut |_| ())
    }

    /// Whether enough ticks have come to pay for a comparison.
    pub fn is_due(&self) -> bool {
        self.unchecked * LEVELS_PER_TICK >= self.stored.entries()
    }

    /// Whether the stored book of a venue that has a tick at the current time differs from its book
    /// in every source that has such a tick. Call it after all ticks of that time. False if any of
    /// these books is incomplete: an incomplete source is assumed to continue the other, and
    /// queries already warn of an incomplete stored book.
    pub fn is_mixed(&mut self) -> bool {
        self.unchecked = 0;
        let all = self.stored.book();
        let is_mixed = |stored: &VenueBook| {
            let differs = |book: &VenueBook| {
                book.changed_ns != stored.changed_ns
                    || !book.bids().eq(stored.bids())
                    || !book.asks().eq(stored.asks())
            };
            let mut sources = self.sources.iter().map(|it| it.book().of_venue(stored.venue));
            stored.has_beginning()
                && sources.all(|book| book.is_some_and(|it| it.has_beginning() && differs(it)))
        };
        all.all().filter(|stored| stored.changed_ns == all.changed_ns()).any(is_mixed)
    }
}
