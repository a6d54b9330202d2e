//! The search for the first tick that a book needs. An owner runs it on its store, and a client on
//! the answers of owners.

use crate::book::{SIDE_REPEATS_AFTER_NS, VENUE_LAPSES_AFTER_NS};
use crate::change::{SnapshotCount, effective_ns, is_of_snapshot};
use crate::{BookKind, Extras, Venue};
use core::ops::ControlFlow;
use std::collections::BTreeMap;
use zepto_abi::{Kind, Tick};
use zepto_store::query::{KindSet, TimeRange};
use zepto_store::reading::Block;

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

    /// Gives the ticks of a kind, one block after another, until `take` breaks off.
    fn each(
        &self,
        kind: u8,
        times: TimeRange,
        take: impl FnMut(&Block) -> ControlFlow<()>,
    ) -> impl Future<Output = Result<(), Self::Error>>;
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
            found = self.with_venues(found, to_ns).await?;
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
        match (kind, BookKind::of(&clear)) {
            _ if Extras::of(&clear).is_restated => Ok(at(0)),
            (Some(kind), Some(said)) if kind != said => Ok(at(0)),
            (_, Some(said)) if self.has_venues(&[clear]) => {
                self.with_venues(at(self.first_of_clears_ns(to_ns, said).await?), to_ns).await
            }
            (_, Some(BookKind::Orders)) => {
                Ok(at(self.first_of_clears_ns(to_ns, BookKind::Orders).await?))
            }
            _ => Ok(at(clear.event_time_ns)),
        }
    }

    /// Whether other venues than those of these ticks may count.
    fn has_venues(&self, ticks: &[Tick]) -> bool {
        self.venue.is_none() && ticks.iter().any(|tick| Venue::of(tick).is_some())
    }

    /// Moves a beginning back to a time after which each venue that has not lapsed has a tick, and
    /// both of its best prices.
    async fn with_venues(&self, found: Beginning, to_ns: u64) -> Result<Beginning, T::Error> {
        let kinds = BookKind::needs(found.kind);
        let last_ns = self.last(kinds, to_ns).await?.map_or(to_ns, |tick| tick.event_time_ns);
        let lapse_ns = last_ns.saturating_sub(VENUE_LAPSES_AFTER_NS + SIDE_REPEATS_AFTER_NS);
        let first_ns = lapse_ns - lapse_ns % VENUES_BEGIN_EVERY_NS;
        // After a night without ticks, a morning's snapshots are the beginning.
        let is_earlier = first_ns < found.first_ns
            && self
                .last(kinds, found.first_ns)
                .await?
                .is_some_and(|it| it.event_time_ns >= first_ns);
        Ok(if is_earlier {
            Beginning { first_ns, distance: Distance::Hours, ..found }
        } else {
            found
        })
    }

    /// The earliest among the last clears of all venues. Snapshots of orders take effect in another
    /// order than that of their event times, so each clear is examined.
    async fn first_of_clears_ns(&self, to_ns: u64, kind: BookKind) -> Result<u64, T::Error> {
        let times = TimeRange { from_ns: 0, to_ns };
        let mut last = BTreeMap::<Option<Venue>, Tick>::new();
        let mut first_ns = u64::MAX;
        let counts = |clear: &Tick| {
            BookKind::of(clear) == Some(kind)
                && !Extras::of(clear).is_restated
                && Venue::admits(self.venue, clear.user)
        };
        let take = |block: &Block| {
            for clear in block.ticks().map(|(_, clear)| clear).filter(counts) {
                if times.contains(effective_ns(&clear)) {
                    let last = last.entry(Venue::of(&clear)).or_insert(clear);
                    *last = core::cmp::max_by_key(*last, clear, effective_ns);
                } else {
                    first_ns = first_ns.min(clear.event_time_ns);
                }
            }
            ControlFlow::Continue(())
        };
        self.ticks.each(Kind::CLEAR, times, take).await?;
        let Some(newest_ns) = last.values().map(effective_ns).max() else { return Ok(0) };
        for clear in last.into_values() {
            if newest_ns - effective_ns(&clear) > CLEARS_APART_NS_MAX {
                continue;
            }
            if !self.precedes_its_orders(clear).await? {
                return Ok(0);
            }
            first_ns = first_ns.min(clear.event_time_ns);
        }
        Ok(first_ns)
    }

    /// Whether no order of a snapshot is older than its clear, as in Databento's files.
    async fn precedes_its_orders(&self, clear: Tick) -> Result<bool, T::Error> {
        if !is_of_snapshot(&clear) {
            return Ok(true);
        }
        let to_ns = effective_ns(&clear).saturating_add(1);
        let mut count = SnapshotCount::new(clear);
        if !count.is_whole() {
            let take = |block: &Block| {
                block.ticks().for_each(|(_, tick)| count.add(&tick));
                if count.is_whole() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
            };
            let times = TimeRange { from_ns: clear.event_time_ns, to_ns };
            self.ticks.each(Kind::OTHER, times, take).await?;
        }
        Ok(count.is_whole())
    }
}
