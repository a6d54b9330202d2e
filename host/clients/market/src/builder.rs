//! Gives ticks to a book at the times when they take effect.

use crate::change::{effective_ns, is_of_snapshot};
use crate::events::OpenEvents;
use crate::holes::{Hole, Holes};
use crate::image::{Image, InvalidImage};
use crate::{Book, BookError, BookKind, Extras, Venue};
use std::borrow::Cow;
use std::collections::BTreeMap;
use zepto_abi::Tick;

/// Builds a book from the ticks of one symbol, in the order of event time and sequence.
///
/// All ticks of one time change the book together. Its calls give the book to `changed` once for
/// each such time, after the last of these ticks.
#[derive(Debug)]
pub struct Builder {
    book: Book,
    /// The ticks that take effect with a snapshot, by its time and their sequence.
    early: BTreeMap<(u64, u64), Tick>,
    events: OpenEvents,
    /// Scratch space for the ticks of an event that has ended.
    due: Vec<Tick>,
    holes: Option<Holes>,
}

impl Builder {
    /// An empty book. Without a kind, ticks are refused where their book would depend on it.
    pub fn new(kind: Option<BookKind>) -> Self {
        Self {
            book: Book::new(kind),
            early: BTreeMap::new(),
            events: OpenEvents::default(),
            due: Vec::new(),
            holes: None,
        }
    }

    /// Before the first tick: makes it leave out all ticks but those of a venue, if there is one.
    #[must_use]
    pub fn at_venue(mut self, venue: Option<Venue>) -> Self {
        self.book.only = venue;
        self
    }

    /// Before the first tick: tells it of deletions, behind which a book lacks its beginning.
    #[must_use]
    pub fn with_holes(self, holes: Vec<Hole>) -> Self {
        Self { holes: (!holes.is_empty()).then(|| Holes::new(holes)), ..self }
    }

    /// As [`Self::with_holes`], for a builder that makes [images](Self::image).
    #[must_use]
    pub fn for_images(self, holes: Vec<Hole>) -> Self {
        Self { holes: Some(Holes::new(holes)), ..self }
    }

    /// Its state, between the ticks of two times. `None` while it holds back ticks, and unless it
    /// was made [for images](Self::for_images).
    pub fn image(&self) -> Option<Vec<u8>> {
        if !self.early.is_empty() || self.events.holds_ticks() {
            return None;
        }
        let (current, others) = self.book.parts();
        let image = Image {
            current: Cow::Borrowed(current),
            others: Cow::Borrowed(others),
            changed_ns: self.book.changed_ns(),
            has_ends: self.events.has_ends,
            place: self.holes.as_ref()?.place,
        };
        image.encode()
    }

    /// Before the first tick, and after all other options: continues after the ticks of an image.
    /// Its builder must have had the same kind and venue, and the same holes up to its end.
    ///
    /// # Errors
    /// The bytes are no image.
    pub fn after_image(mut self, bytes: &[u8]) -> Result<Self, InvalidImage> {
        let Image { current, others, changed_ns, has_ends, place } = Image::decode(bytes)?;
        self.book.restore(current.into_owned(), others.into_owned(), changed_ns);
        self.events.has_ends = has_ends;
        self.holes.iter_mut().for_each(|holes| holes.skip_to(place));
        Ok(self)
    }

    /// Tells it from when on a feed has found the book mixed, if at all.
    #[must_use]
    pub fn mixed_from(mut self, time_ns: Option<u64>) -> Self {
        self.book.mixed_ns = time_ns;
        self
    }

    /// Takes the next tick, of any kind.
    ///
    /// # Errors
    /// The ticks give no book. Drop the builder.
    #[inline]
    pub fn add(&mut self, tick: &Tick, changed: &mut impl FnMut(&Book)) -> Result<(), BookError> {
        let time_ns = tick.event_time_ns;
        if (!self.early.is_empty() || is_of_snapshot(tick)) && self.book.is_changed_by(tick) {
            self.release_before(time_ns, changed)?;
            // An event from just before a snapshot may have been received after it.
            let mut before = self.early.range(..=(time_ns.max(tick.receive_time_ns), u64::MAX));
            let snapshot_ns = if is_of_snapshot(tick) {
                Some(effective_ns(tick))
            } else {
                before.next_back().map(|((snapshot_ns, _), _)| *snapshot_ns)
            };
            if let Some(snapshot_ns) = snapshot_ns {
                self.early.insert((snapshot_ns, tick.sequence), *tick);
                return Ok(());
            }
        }
        self.apply(time_ns, tick, changed)
    }

    /// The orders, levels and waiting ticks that it holds in memory.
    pub fn entries(&self) -> usize {
        self.book.entries() + self.early.len()
    }

    /// The book so far.
    #[inline]
    pub(crate) fn book(&self) -> &Book {
        &self.book
    }

    /// Whether its book has no venues, no tick is held back, and no deletion is watched for.
    pub(crate) fn is_simple(&self) -> bool {
        self.book.all().all(|book| book.venue.is_none())
            && self.early.is_empty()
            && !self.events.holds_ticks()
            && self.holes.is_none()
    }

    /// Whether a trade gets the book so far, although some of its ticks have the trade's time.
    #[inline]
    pub(crate) fn precedes(&self, trade: &Tick) -> bool {
        self.events.include(trade) && self.book.changed_ns() == Some(trade.event_time_ns)
    }

    /// The book of all ticks before a time. These must have come, and no later one.
    ///
    /// # Errors
    /// The ticks give no book.
    #[inline(always)]
    pub fn book_before(&mut self, time_ns: u64) -> Result<&Book, BookError> {
        self.release_before(time_ns, &mut |_| ())?;
        self.pass_holes(time_ns.saturating_sub(1));
        Ok(&self.book)
    }

    /// When the next snapshot takes effect that it holds back.
    pub fn next_snapshot_ns(&self) -> Option<u64> {
        self.early.first_key_value().map(|((time_ns, _), _)| *time_ns)
    }

    /// Applies the snapshots before a time.
    #[inline]
    fn release_before(
        &mut self,
        time_ns: u64,
        changed: &mut impl FnMut(&Book),
    ) -> Result<(), BookError> {
        if self.early.is_empty() { Ok(()) } else { self.release(time_ns.checked_sub(1), changed) }
    }

    /// Takes note that no further tick comes up to a time, which is included.
    #[inline]
    pub(crate) fn pass_holes(&mut self, last_ns: u64) {
        if self.holes.as_mut().is_some_and(|holes| holes.end_before(last_ns)) {
            self.book.lose_beginning();
        }
    }

    /// The book after all ticks up to a time, which is included.
    ///
    /// # Errors
    /// The ticks give no book.
    pub fn end(mut self, last_ns: u64, changed: &mut impl FnMut(&Book)) -> Result<Book, BookError> {
        self.release(Some(last_ns), changed)?;
        self.pass_holes(last_ns);
        if self.book.changed_ns().is_some() {
            changed(&self.book);
        }
        Ok(self.book)
    }

    /// Applies the snapshots up to a time, if there is one.
    pub(crate) fn release(
        &mut self,
        last_ns: Option<u64>,
        changed: &mut impl FnMut(&Book),
    ) -> Result<(), BookError> {
        while let Some(first) = self.early.first_entry().filter(|it| Some(it.key().0) <= last_ns) {
            let ((time_ns, _), tick) = first.remove_entry();
            self.apply(time_ns, &tick, changed)?;
        }
        Ok(())
    }

    /// Lets a tick take effect at a time, or with the end of its event.
    #[inline(always)]
    pub(crate) fn apply(
        &mut self,
        time_ns: u64,
        tick: &Tick,
        changed: &mut impl FnMut(&Book),
    ) -> Result<(), BookError> {
        if self.events.concern(tick) {
            self.apply_by_events(time_ns, tick, changed)
        } else {
            self.change_book(time_ns, tick, changed)
        }
    }

    #[inline(never)]
    fn apply_by_events(
        &mut self,
        time_ns: u64,
        tick: &Tick,
        changed: &mut impl FnMut(&Book),
    ) -> Result<(), BookError> {
        let mut due = core::mem::take(&mut self.due);
        if self.book.has_venue_of(tick) {
            self.events.take(tick, self.book.is_changed_by(tick), &mut due);
        }
        let applied = due
            .drain(..)
            .try_for_each(|tick| self.change_book_with_extras(time_ns, &tick, changed));
        self.due = due;
        applied
    }

    #[inline(always)]
    fn change_book(
        &mut self,
        time_ns: u64,
        tick: &Tick,
        changed: &mut impl FnMut(&Book),
    ) -> Result<(), BookError> {
        // Most ticks have no extras, and their copy of the code tests none.
        if Extras::are_in(tick.user) {
            self.change_book_with_extras(time_ns, tick, changed)
        } else {
            self.change_book_by(time_ns, tick, Extras::default(), changed)
        }
    }

    #[inline(never)]
    fn change_book_with_extras(
        &mut self,
        time_ns: u64,
        tick: &Tick,
        changed: &mut impl FnMut(&Book),
    ) -> Result<(), BookError> {
        self.change_book_by(time_ns, tick, Extras::of(tick), changed)
    }

    #[inline(always)]
    fn change_book_by(
        &mut self,
        time_ns: u64,
        tick: &Tick,
        extras: Extras,
        changed: &mut impl FnMut(&Book),
    ) -> Result<(), BookError> {
        let Some(change) = self.book.statement(tick, extras.venue) else { return Ok(()) };
        if extras.is_restated {
            return Ok(());
        }
        if self.book.changed_ns().is_some_and(|before_ns| before_ns != time_ns) {
            changed(&self.book);
        }
        if self.holes.as_mut().is_some_and(|holes| holes.precede(time_ns, tick, change.said)) {
            self.book.lose_beginning();
        }
        self.book.apply(change, tick, extras, time_ns)?;
        if self.holes.as_mut().is_some_and(|holes| holes.cut_snapshot(tick)) {
            self.book.lose_beginning();
        }
        Ok(())
    }
}
