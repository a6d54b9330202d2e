//! The book of one symbol: the sum of the books of its venues.

use crate::change::{Action, Change, Side};
use crate::flaws::History;
use crate::levels::Level;
use crate::venue_book::VenueBook;
use crate::{Extras, Flaws, Venue};
use serde::{Deserialize, Serialize};
use zepto_abi::{Kind, Tick};
use zepto_store::query::KindSet;

/// A venue leaves the book once another one has a tick this much later than its last. A quote may
/// stand through the regular hours of a US exchange, but must not outlast the night of eight hours.
pub const VENUE_LAPSES_AFTER_NS: u64 = 7 * HOUR_NS;
/// A feed repeats an unchanged side of a venue's quote once its last tick is this old. So a reader
/// that looks back this much further than a lapse finds both sides of each venue.
pub const SIDE_REPEATS_AFTER_NS: u64 = HOUR_NS;
const HOUR_NS: u64 = 3_600_000_000_000;

/// What a book is built from. A tick may [say that itself](crate::word). Otherwise the caller
/// decides, who also chooses where a symbol has ticks of several kinds of book.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum BookKind {
    /// Each bid or ask is the best price of its side, and replaces the one before. Its size may be
    /// 0. One without a price says that the side is empty.
    Top,
    /// Each bid or ask is the new size of one price. With size 0, the level is gone.
    Levels,
    /// The events of single orders. Bids and asks do not count.
    Orders,
}

impl BookKind {
    /// The choices of a caller. In requests, the index is the code of each.
    #[doc(hidden)]
    pub const CHOICES: [Option<Self>; 4] =
        [None, Some(Self::Top), Some(Self::Levels), Some(Self::Orders)];

    /// The index of a choice in [`Self::CHOICES`].
    #[doc(hidden)]
    pub fn code(kind: Option<Self>) -> u8 {
        kind.map_or(0, |kind| kind as u8 + 1)
    }

    /// The kinds of the ticks that change such a book, or any book, apart from `clear`.
    pub fn changes(kind: Option<Self>) -> KindSet {
        let prices = KindSet::of(Kind::BID).union(KindSet::of(Kind::ASK));
        match kind {
            Some(Self::Top | Self::Levels) => prices,
            Some(Self::Orders) => KindSet::of(Kind::OTHER),
            None => prices.union(KindSet::of(Kind::OTHER)),
        }
    }

    /// The same with `clear`.
    #[doc(hidden)]
    pub fn needs(kind: Option<Self>) -> KindSet {
        Self::changes(kind).union(KindSet::of(Kind::CLEAR))
    }
}

/// Why ticks give no book.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum BookError {
    /// [`BookKind::Top`] and [`BookKind::Levels`] would give different books.
    #[error("the bids and asks do not say whether they are best prices or levels of a book")]
    TopOrLevels,
    /// The ticks are those of several kinds of book.
    #[error("the symbol has more than one of best prices, levels and orders")]
    Mixed,
    /// An order has no id, so its later events cannot be matched with it.
    #[error(
        "an order is stored without its id: that was no whole number, or an earlier release did \
         not keep it; then replace the ticks of that file"
    )]
    OrderWithoutId,
    /// The options of a join are wrong.
    #[error(
        "a trade takes up to {} later quotes, at different times above zero",
        crate::join::MARKOUTS_MAX
    )]
    Markouts,
    /// A join would need too much memory.
    #[error(
        "more than {0} trades wait for their quotes; ask for fewer or earlier markouts, or for a \
         shorter range"
    )]
    TooManyWaiting(usize),
}

/// The best bid and ask at a time: the price and size of each side that is not empty.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Quote {
    /// The time in nanoseconds since 1970.
    pub time_ns: u64,
    /// The best bid.
    pub bid: Option<(i64, u128)>,
    /// The best ask.
    pub ask: Option<(i64, u128)>,
}

impl Quote {
    /// Itself, unless both sides are empty.
    pub fn present(&self) -> Option<&Self> {
        self.bid.or(self.ask).map(|_| self)
    }

    /// The middle of both prices, rounded down to 1e-9.
    pub fn mid(&self) -> Option<i64> {
        let ((bid, _), (ask, _)) = self.bid.zip(self.ask)?;
        i64::try_from((i128::from(bid) + i128::from(ask)).div_euclid(2)).ok()
    }

    /// Whether the bid is above the ask.
    #[inline]
    pub fn is_crossed(&self) -> bool {
        self.bid.zip(self.ask).is_some_and(|((bid, _), (ask, _))| bid > ask)
    }

    /// The best prices of two venues. The sizes of equal prices add up.
    #[inline]
    pub(crate) fn best_with(self, other: Self) -> Self {
        let best = |side: Side, own: Option<(i64, u128)>, other| match (own, other) {
            (Some((price, size)), Some((equal, more))) if price == equal => {
                Some((price, size + more))
            }
            (Some((price, _)), Some((better, _))) if side.prefers(better, price) => other,
            _ => own.or(other),
        };
        Self {
            time_ns: self.time_ns.max(other.time_ns),
            bid: best(Side::Bid, self.bid, other.bid),
            ask: best(Side::Ask, self.ask, other.ask),
        }
    }
}

/// The bids and asks of a symbol at one time. With several venues, the sizes of a price add up.
#[derive(Clone, Debug)]
pub struct Book {
    /// The book of the last tick's venue. Ticks without a venue have one book, too.
    current: VenueBook,
    /// The books of the other venues. Each has had a tick.
    others: Vec<VenueBook>,
    /// If set, the ticks of other venues do not count.
    pub(crate) only: Option<Venue>,
    /// From this time on, a feed has found it mixed.
    pub(crate) mixed_ns: Option<u64>,
    changed_ns: Option<u64>,
}

impl Book {
    pub(crate) fn new(wanted: Option<BookKind>) -> Self {
        let current = VenueBook::new(wanted, None);
        Self { current, others: Vec::new(), only: None, mixed_ns: None, changed_ns: None }
    }

    /// The bids, the highest first.
    pub fn bids(&self) -> impl Iterator<Item = Level> + '_ {
        self.levels(Side::Bid, self.current.bids())
    }

    /// The asks, the lowest first.
    pub fn asks(&self) -> impl Iterator<Item = Level> + '_ {
        self.levels(Side::Ask, self.current.asks())
    }

    /// The levels of a side. `current` are those of the current venue. It allocates nothing.
    fn levels<'a>(
        &'a self,
        side: Side,
        mut current: impl Iterator<Item = Level> + 'a,
    ) -> impl Iterator<Item = Level> + 'a {
        let mut last = None;
        core::iter::from_fn(move || {
            if self.others.is_empty() {
                return current.next();
            }
            let next = self.all().filter_map(|venue| venue.level_behind(side, last));
            let next = next.reduce(|best, level| best.best_with(level, side))?;
            last = Some(next.price);
            Some(next)
        })
    }

    /// The venues that have a part in the book, in no order.
    pub fn venues(&self) -> impl Iterator<Item = Venue> + '_ {
        self.all().filter_map(|book| book.venue)
    }

    /// The time of its last tick; `None` if there was none.
    pub fn changed_ns(&self) -> Option<u64> {
        self.changed_ns
    }

    /// The best bid and ask since the last tick.
    #[inline(always)]
    pub fn quote(&self) -> Quote {
        let own = self.current.quote();
        if self.others.is_empty() { own } else { self.best_of_all(own) }
    }

    #[inline(never)]
    fn best_of_all(&self, own: Quote) -> Quote {
        self.others.iter().map(VenueBook::quote).fold(own, Quote::best_with)
    }

    /// Whether the book was built from a complete history: it starts at a `clear` or with both best
    /// prices, no unknown order was cancelled, and no ticks were lost or deleted since. Otherwise,
    /// entries that have not been updated since the gap may be wrong or missing.
    #[inline]
    pub fn has_beginning(&self) -> bool {
        self.all().all(VenueBook::has_beginning) && !self.may_miss_plain_side()
    }

    /// Beside marked prices a reader begins some hours back, and may miss a side of plain ones.
    #[inline]
    fn may_miss_plain_side(&self) -> bool {
        self.all().any(VenueBook::has_one_plain_side) && self.all().any(VenueBook::is_marked)
    }

    /// Why the book may be wrong. One without any tick has no flaws.
    #[inline]
    pub fn flaws(&self) -> Flaws {
        let is_crossed = self.all().any(VenueBook::is_crossed);
        Flaws {
            crossed_ns: self.changed_ns.filter(|_| is_crossed),
            mixed_ns: self.mixed_ns.filter(|time_ns| self.changed_ns >= Some(*time_ns)),
            ..self.history().into()
        }
    }

    /// The flaws that the prices do not show.
    #[inline(always)]
    pub(crate) fn history(&self) -> History {
        let own = self.current.history();
        if self.others.is_empty() { own } else { self.history_of_all(own) }
    }

    #[inline(never)]
    fn history_of_all(&self, mut all: History) -> History {
        for other in &self.others {
            let History { lacks_beginning, has_gap, .. } = other.history();
            all.lacks_beginning |= lacks_beginning;
            all.has_gap |= has_gap;
        }
        all.lacks_beginning |= self.may_miss_plain_side();
        all.mixes_sources = self.of_venue(None).is_some_and(|it| !it.is_blank());
        all
    }

    #[inline(always)]
    pub(crate) fn all(&self) -> impl Iterator<Item = &VenueBook> {
        core::iter::once(&self.current).chain(&self.others)
    }

    #[inline(always)]
    pub(crate) fn parts(&self) -> (&VenueBook, &[VenueBook]) {
        (&self.current, &self.others)
    }

    /// The reverse of [`Self::parts`] and [`Self::changed_ns`].
    pub(crate) fn restore(
        &mut self,
        current: VenueBook,
        others: Vec<VenueBook>,
        changed_ns: Option<u64>,
    ) {
        *self = Self { current, others, changed_ns, ..*self };
    }

    #[inline]
    pub(crate) fn of_venue(&self, venue: Option<Venue>) -> Option<&VenueBook> {
        self.all().find(|book| book.venue == venue)
    }

    pub(crate) fn entries(&self) -> usize {
        self.all().map(VenueBook::entries).sum()
    }

    pub(crate) fn lose_beginning(&mut self) {
        self.current.lose_beginning();
        self.others.iter_mut().for_each(VenueBook::lose_beginning);
    }

    /// Whether the ticks of this tick's venue count.
    #[inline(always)]
    pub(crate) fn has_venue_of(&self, tick: &Tick) -> bool {
        Venue::admits(self.only, tick.user)
    }

    /// Whether a tick changes this book.
    #[inline(never)]
    pub(crate) fn is_changed_by(&self, tick: &Tick) -> bool {
        let extras = Extras::of(tick);
        !extras.is_restated && self.statement(tick, extras.venue).is_some()
    }

    /// What a tick of a venue says about this book, also if another tick restates that.
    #[inline(always)]
    pub(crate) fn statement(&self, tick: &Tick, venue: Option<Venue>) -> Option<Change> {
        if self.only.is_some() && self.only != venue {
            return None;
        }
        let change = Change::of(tick)?;
        let is_taken = match (self.current.wanted, change.said) {
            (None, _) => true,
            (Some(wanted), None) => wanted != BookKind::Orders || change.action == Action::Clear,
            (Some(wanted), Some(said)) if wanted == said => true,
            (Some(BookKind::Orders), _) | (_, Some(BookKind::Orders)) => false,
            // Best prices stand in for levels and the reverse, until the wanted ones come.
            (wanted, _) => self.of_venue(venue).is_none_or(|it| it.prices != wanted),
        };
        is_taken.then_some(change)
    }

    /// Whether a tick is a best price of this book.
    pub(crate) fn has_best_price_in(&self, tick: &Tick) -> bool {
        self.statement(tick, Venue::of(tick))
            .is_some_and(|it| (it.action, it.said) == (Action::Price, Some(BookKind::Top)))
    }

    /// Makes the change of a tick. `time_ns` is no earlier than the last one of its venue.
    #[inline(always)]
    pub(crate) fn apply(
        &mut self,
        change: Change,
        tick: &Tick,
        extras: Extras,
        time_ns: u64,
    ) -> Result<(), BookError> {
        let has_venues = extras.venue != self.current.venue || !self.others.is_empty();
        if has_venues {
            self.turn_to(extras.venue, time_ns);
        }
        self.changed_ns = self.changed_ns.max(Some(time_ns));
        self.current.apply(change, tick, extras, time_ns)?;
        if has_venues && extras.venue.is_none() {
            self.replace_venues(change);
        }
        Ok(())
    }

    /// After a tick without a venue. A clear or a best price of that sort is about the whole
    /// market. A reader may begin there, and so knows nothing of what it replaces.
    #[inline(never)]
    fn replace_venues(&mut self, Change { action, side, .. }: Change) {
        if action == Action::Clear {
            self.others.clear();
        } else if self.current.prices == Some(BookKind::Top) {
            self.others.iter_mut().for_each(|book| book.forget(side));
            self.others.retain(|book| book.quote().present().is_some());
        }
    }

    /// Makes a venue the current one, and drops those that have lapsed.
    #[inline(never)]
    fn turn_to(&mut self, venue: Option<Venue>, time_ns: u64) {
        if venue != self.current.venue {
            if let Some(known) = self.others.iter_mut().find(|book| book.venue == venue) {
                core::mem::swap(known, &mut self.current);
            } else {
                let mut new = VenueBook::new(self.current.wanted, venue);
                if self.of_venue(None).is_some_and(VenueBook::is_cleared) {
                    new.clear(None);
                }
                self.others.push(core::mem::replace(&mut self.current, new));
            }
        }
        let since_ns = time_ns.saturating_sub(VENUE_LAPSES_AFTER_NS);
        self.others.retain(|book| book.changed_ns.is_some() && book.active_ns >= since_ns);
    }
}
