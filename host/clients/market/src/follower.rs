//! Continues a book with ticks in the order of their arrival.
//!
//! A [`Builder`] takes ticks by event time. Both orders give the same book until a tick arrives
//! that belongs before an earlier one. A follower cannot undo ticks, so it only reports that.

use crate::change::{effective_ns, is_of_snapshot};
use crate::{Book, BookError, Builder, VENUE_LAPSES_AFTER_NS, Venue};
use zepto_abi::{Kind, Tick};

/// A book that takes new ticks at once.
#[derive(Debug)]
pub struct Follower {
    builder: Builder,
    /// The time of the last book snapshot whose clear this follower has taken.
    snapshot_ns: Option<u64>,
}

/// How a tick fits the ticks before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[must_use]
pub enum Arrival {
    /// The book is the one that a builder makes of the same ticks.
    InOrder,
    /// The tick was applied last, although it may belong earlier. Build the book again.
    Late,
}

impl Follower {
    /// Continues after all ticks of a builder.
    ///
    /// # Errors
    /// These ticks give no book.
    pub fn after(mut builder: Builder) -> Result<Self, BookError> {
        builder.release(Some(u64::MAX), &mut |_| ())?;
        builder.pass_holes(u64::MAX);
        Ok(Self { builder, snapshot_ns: None })
    }

    /// The book after the last tick.
    #[inline]
    pub fn book(&self) -> &Book {
        self.builder.book()
    }

    /// Takes the tick with the next higher sequence, of any kind.
    ///
    /// # Errors
    /// The ticks give no book.
    #[inline]
    pub fn add(&mut self, tick: &Tick) -> Result<Arrival, BookError> {
        let time_ns = effective_ns(tick);
        let before_ns = self.earliest_ns(Venue::of(tick));
        let mut is_late = time_ns < before_ns;
        if is_of_snapshot(tick) {
            if tick.kind == Kind::CLEAR {
                self.snapshot_ns = Some(time_ns);
            }
            // A builder reorders the ticks around a snapshot. Only its clear makes that irrelevant.
            is_late |= self.snapshot_ns != Some(time_ns);
        }
        let is_late = is_late && self.book().is_changed_by(tick);
        self.builder.apply(time_ns.max(before_ns), tick, &mut |_| ())?;
        Ok(if is_late { Arrival::Late } else { Arrival::InOrder })
    }

    /// The earliest time at which a tick of a venue is in order. Venues do not depend on each
    /// other, unless one of them has lapsed. A tick without a venue may concern all.
    #[inline]
    fn earliest_ns(&self, venue: Option<Venue>) -> u64 {
        let book = self.book();
        let related = book.all().filter(|it| venue.zip(it.venue).is_none_or(|(a, b)| a == b));
        let own_ns = related.filter_map(|it| it.changed_ns).max().unwrap_or(0);
        own_ns.max(book.changed_ns().unwrap_or(0).saturating_sub(VENUE_LAPSES_AFTER_NS))
    }
}

impl Default for Follower {
    fn default() -> Self {
        Self { builder: Builder::new(None), snapshot_ns: None }
    }
}
