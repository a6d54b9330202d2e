//! Finds out whether two sources together give a book that neither has.
//!
//! A tick is an incremental update to the book of its own source. Interleaved with the ticks of
//! another source, it may be applied to different levels.

use crate::{Book, BookError, BookKind, Builder, Hole};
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

    /// Whether the stored book differs from the book of every source that has a tick at the current
    /// time. Call it after all ticks of that time. False if any book is incomplete: an incomplete
    /// source is assumed to continue the other, and queries already warn of an incomplete stored
    /// book.
    pub fn is_mixed(&mut self) -> bool {
        self.unchecked = 0;
        let stored = self.stored.book();
        let sources = self.sources.each_ref().map(Builder::book);
        let has_it = |book: &Book| {
            book.changed_ns() == stored.changed_ns()
                && book.bids().eq(stored.bids())
                && book.asks().eq(stored.asks())
        };
        stored.has_beginning() && sources.iter().all(|book| book.has_beginning() && !has_it(book))
    }
}
