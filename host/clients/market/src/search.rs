//! The search for the first tick that a book needs. An owner runs it on its store, and a client on
//! the answers of owners.
//!
//! Invariant: from the time of the search on, the ticks from the beginning give the same books as
//! all ticks do. So a book does not depend on where a query starts. The search relies on one thing:
//! an order of a snapshot is stored after the clear that was last received before it.

use crate::book::{SIDE_REPEATS_AFTER_NS, VENUE_LAPSES_AFTER_NS};
use crate::change::{Change, SNAPSHOT, effective_ns};
use crate::events::may_be_held;
use crate::{BookKind, Extras, Venue};
use core::cmp::Reverse;
use std::collections::BTreeMap;
use zepto_abi::{Kind, Tick};
use zepto_store::query::{KindSet, TimeRange};
use zepto_store::reading::Flagged;

/// A venue whose last clear is this much older than another one's has most likely gone, and must
/// not make every later query read from there on. If it has not, its book lacks its beginning.
const CLEARS_APART_NS_MAX: u64 = 31 * 86_400_000_000_000;

/// A book that begins where its venues lapse begins at a multiple of this. So its images stay
/// useful for a while.
const VENUES_BEGIN_EVERY_NS: u64 = 3_600_000_000_000;
/// Best prices whose last changes are so close together have few ticks between them.
const SIDES_NEAR_NS: u64 = 60_000_000_000;

/// The ticks of one series at one cut.
pub trait SeriesTicks {
    /// Why they cannot be read.
    type Error;

    /// The last tick of some kinds before a time, at a venue or at any.
    fn last(
        &self,
        venue: Option<Venue>,
        kinds: KindSet,
        to_ns: u64,
    ) -> impl Future<Output = Result<Option<Tick>, Self::Error>>;

    /// Gives the clears at some times.
    fn each_clear(
        &self,
        times: TimeRange,
        take: impl FnMut(Tick),
    ) -> impl Future<Output = Result<(), Self::Error>>;

    /// The event time of the first of some ticks, or an earlier time. `None` if there is none.
    fn first_ns(
        &self,
        kinds: KindSet,
        times: TimeRange,
        flagged: Flagged,
    ) -> impl Future<Output = Result<Option<u64>, Self::Error>>;
}

/// Where the ticks of a book begin. Starting earlier gives the same book.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Beginning {
    /// The kind that was asked for, unless the series has no ticks for it.
    pub kind: Option<BookKind>,
    /// The event time from which ticks must be read.
    pub first_ns: u64,
    /// How far back that can be.
    pub distance: Distance,
}

/// How far before a book its beginning can be.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Distance {
    /// The ticks from there on are too few for an image.
    Near,
    /// Some hours: it is where venues lapse, so later books begin later.
    Hours,
    /// Any time: it stays until the next clear.
    Any,
}

/// The search for the beginning of one book.
#[derive(Debug)]
pub struct Search<'a, T> {
    /// The ticks of its series.
    pub ticks: &'a T,
    /// Its only venue.
    pub venue: Option<Venue>,
}

impl<T: SeriesTicks> Search<'_, T> {
    /// The beginning of the book at a time.
    ///
    /// # Errors
    /// The ticks cannot be read.
    pub async fn beginning(
        &self,
        to_ns: u64,
        mut kind: Option<BookKind>,
    ) -> Result<Beginning, T::Error> {
        let changes = BookKind::changes(kind);
        if kind.is_some() && self.ticks.last(None, changes, TimeRange::NO_END).await?.is_none() {
            kind = None;
        }
        if kind != Some(BookKind::Top)
            && let Some(clear) = self.last_change(Kind::CLEAR, to_ns).await?
        {
            return self.after_clear(clear, to_ns, kind).await;
        }
        let mut found = Beginning { kind, first_ns: 0, distance: Distance::Any };
        let may_be_top = match kind {
            None => {
                let other = self.last(KindSet::of(Kind::OTHER), to_ns).await?;
                other.is_none_or(|tick| BookKind::of(&tick).is_none())
            }
            Some(kind) => kind == BookKind::Top,
        };
        if !may_be_top {
            return Ok(found);
        }
        let bid = self.last_change(Kind::BID, to_ns).await?;
        let both = Vec::from_iter(bid.into_iter().chain(self.last_change(Kind::ASK, to_ns).await?));
        let is_top = both.iter().all(|tick| BookKind::of(tick).or(kind) == Some(BookKind::Top));
        let times = || both.iter().map(|tick| tick.event_time_ns);
        found.first_ns = times().min().filter(|_| is_top).unwrap_or(0);
        if self.has_venues(&both) {
            // A feed repeats the sides of a venue only if it knows that they are best prices.
            if both.iter().any(|tick| BookKind::of(tick).is_none()) {
                found.first_ns = 0;
            }
            found = self.back_to(found, lapse_ns(times().max().unwrap_or(0))).await?;
        }
        if times().all(|time_ns| time_ns - found.first_ns <= SIDES_NEAR_NS) {
            found.distance = Distance::Near;
        }
        Ok(found)
    }

    /// The last tick that the book can have.
    async fn last(&self, kinds: KindSet, to_ns: u64) -> Result<Option<Tick>, T::Error> {
        if to_ns == 0 { Ok(None) } else { self.ticks.last(self.venue, kinds, to_ns).await }
    }

    /// The last tick of a kind that changes its book, or an earlier one. That may be a restated
    /// one, if none is earlier: it may hide a change of its own time.
    async fn last_change(&self, kind: u8, mut to_ns: u64) -> Result<Option<Tick>, T::Error> {
        let mut restated = None;
        loop {
            match self.last(KindSet::of(kind), to_ns).await? {
                Some(tick) if Extras::of(&tick).is_restated => {
                    to_ns = tick.event_time_ns;
                    restated = Some(tick);
                }
                found => return Ok(found.or(restated)),
            }
        }
    }

    /// The beginning of a book whose last clear is this one.
    async fn after_clear(
        &self,
        clear: Tick,
        to_ns: u64,
        kind: Option<BookKind>,
    ) -> Result<Beginning, T::Error> {
        let at = |first_ns| Beginning { kind, first_ns, distance: Distance::Any };
        let said = BookKind::of(&clear);
        if Extras::of(&clear).is_restated || kind.zip(said).is_some_and(|(a, b)| a != b) {
            return Ok(at(0));
        }
        let book = said.or(kind);
        let has_venues = self.has_venues(&[clear]);
        let has_orders = match book {
            Some(book) => book == BookKind::Orders,
            None => self.last(KindSet::of(Kind::OTHER), TimeRange::NO_END).await?.is_some(),
        };
        if !has_venues && !has_orders {
            return Ok(at(clear.event_time_ns));
        }
        let clears = self.last_clears(to_ns, book).await?;
        let mut found = at(clears.iter().map(|it| it.event_time_ns).min().unwrap_or(0));
        // What takes effect before this time is cleared, or has lapsed.
        let mut lasting_ns = clears.iter().map(effective_ns).min().unwrap_or(0);
        let last_ns = clears.iter().map(|it| it.event_time_ns).max().unwrap_or(0);
        if has_venues {
            let last = self.last(BookKind::changes(book), to_ns).await?;
            let last = last.filter(|tick| has_changed(book, tick, to_ns));
            let lapse_ns = lapse_ns(last.map_or(0, |it| it.event_time_ns).max(last_ns));
            found = self.back_to(found, lapse_ns).await?;
            lasting_ns = lasting_ns.min(lapse_ns);
        }
        if has_orders
            && found.first_ns > 0
            && let Some(oldest_ns) = self.oldest_order_ns(lasting_ns, last_ns + 1).await?
        {
            // Such a clear may wait for a snapshot, and then has not yet taken effect.
            let may_wait = |it: &Tick| oldest_ns <= it.event_time_ns && it.receive_time_ns >= to_ns;
            // A deletion may have taken still older orders, and a reader must learn of that.
            if oldest_ns < found.first_ns || clears.iter().any(may_wait) {
                return Ok(at(0));
            }
        }
        Ok(found)
    }

    /// Whether other venues than those of these ticks may count.
    fn has_venues(&self, ticks: &[Tick]) -> bool {
        self.venue.is_none() && ticks.iter().any(|tick| Venue::of(tick).is_some())
    }

    /// Moves a beginning back to the time where venues lapse.
    async fn back_to(&self, found: Beginning, first_ns: u64) -> Result<Beginning, T::Error> {
        // After a night without ticks, a morning's snapshots are the beginning.
        let is_earlier = first_ns < found.first_ns
            && self
                .last(BookKind::needs(found.kind), found.first_ns)
                .await?
                .is_some_and(|it| it.event_time_ns >= first_ns);
        Ok(if is_earlier {
            Beginning { first_ns, distance: Distance::Hours, ..found }
        } else {
            found
        })
    }

    /// For each venue, the last clear that empties a kind of book before a time. Snapshots take
    /// effect in another order than that of their event times, so each clear is examined.
    async fn last_clears(&self, to_ns: u64, kind: Option<BookKind>) -> Result<Vec<Tick>, T::Error> {
        let mut last = BTreeMap::<Option<Venue>, Tick>::new();
        let counts = |clear: &Tick| {
            effective_ns(clear) < to_ns
                && kind.zip(BookKind::of(clear)).is_none_or(|(kind, said)| kind == said)
                && !Extras::of(clear).is_restated
                && Venue::admits(self.venue, clear.user)
        };
        let take = |clear: Tick| {
            if counts(&clear) {
                let last = last.entry(Venue::of(&clear)).or_insert(clear);
                *last = core::cmp::max_by_key(*last, clear, |it| (effective_ns(it), it.sequence));
            }
        };
        self.ticks.each_clear(TimeRange { from_ns: 0, to_ns }, take).await?;
        let newest_ns = last.values().map(effective_ns).max().unwrap_or(0);
        let is_recent = |clear: &Tick| newest_ns - effective_ns(clear) <= CLEARS_APART_NS_MAX;
        Ok(last.into_values().filter(is_recent).collect())
    }

    /// Among the snapshots that take effect from one time on: their earliest event time before
    /// another. They are stored after the last clear that was received earlier, or a later one.
    async fn oldest_order_ns(&self, from_ns: u64, to_ns: u64) -> Result<Option<u64>, T::Error> {
        let mut earlier = None::<Tick>;
        let mut later_sequence = u64::MAX;
        let take = |clear: Tick| {
            if received_ns(&clear) >= from_ns {
                later_sequence = later_sequence.min(clear.sequence);
            } else if Venue::admits(self.venue, clear.user) {
                let both = earlier.into_iter().chain([clear]);
                earlier = both.max_by_key(|it| (received_ns(it), Reverse(it.sequence)));
            }
        };
        self.ticks.each_clear(TimeRange::ALL, take).await?;
        let from_sequence = earlier.map_or(0, |clear| clear.sequence).min(later_sequence);
        let snapshots = Flagged { flags: SNAPSHOT, from_sequence, from_ns };
        let kinds = BookKind::needs(Some(BookKind::Orders));
        self.ticks.first_ns(kinds, TimeRange { from_ns: 0, to_ns }, snapshots).await
    }
}

fn received_ns(tick: &Tick) -> u64 {
    tick.event_time_ns.max(tick.receive_time_ns)
}

/// Whether a tick has certainly changed a kind of book before a time, so that venues lapse by it.
fn has_changed(book: Option<BookKind>, tick: &Tick, to_ns: u64) -> bool {
    let is_change = Change::of(tick).is_some_and(|it| it.said.is_none() || it.said == book);
    let may_wait = tick.kind == Kind::OTHER && (received_ns(tick) >= to_ns || may_be_held(tick));
    is_change && !may_wait && !Extras::of(tick).is_restated
}

/// After a change of the book: a time from which on each venue that has not lapsed has a tick, and
/// both of its best prices.
fn lapse_ns(changed_ns: u64) -> u64 {
    let lapse_ns = changed_ns.saturating_sub(VENUE_LAPSES_AFTER_NS + SIDE_REPEATS_AFTER_NS);
    lapse_ns - lapse_ns % VENUES_BEGIN_EVERY_NS
}
