//! The book of one symbol, and what each tick does to it.

use crate::change::{Action, Change, Side};
use crate::levels::{Level, Levels, clear_map};
use crate::word::order_id;
use foldhash::fast::FixedState;
use hashbrown::HashMap;
use hashbrown::hash_map::Entry;
use zepto_abi::{Kind, Tick};
use zepto_store::query::{KindSet, price_of};

/// What a book is built from. A tick may [say that itself](crate::word). Otherwise the caller
/// decides, who also chooses where a symbol has ticks of several kinds of book.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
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
    /// The kinds of the ticks that change such a book, or any book, apart from `clear`.
    pub fn changes(kind: Option<Self>) -> KindSet {
        let prices = KindSet::of(Kind::BID).union(KindSet::of(Kind::ASK));
        match kind {
            Some(Self::Top | Self::Levels) => prices,
            Some(Self::Orders) => KindSet::of(Kind::OTHER),
            None => prices.union(KindSet::of(Kind::OTHER)),
        }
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
        "an order is stored without its id: that had more than 48 bits, or an earlier release fed \
         it from another format than DBN; then replace the ticks of that file"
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
}

/// An order in the book. One without a price waits for an auction.
#[derive(Clone, Copy, Debug)]
struct Order {
    side: Side,
    has_price: bool,
    price: i64,
    size: u64,
}

/// The bids and asks of a symbol at one time.
#[derive(Clone, Debug)]
pub struct Book {
    /// The kind that the caller has chosen.
    wanted: Option<BookKind>,
    /// What its bids and asks are, once that is known.
    prices: Option<BookKind>,
    /// By side: the best price, in a book of best prices. Other books use `sides`.
    best: [Option<(i64, u128)>; 2],
    sides: [Levels; 2],
    orders: HashMap<u64, Order, FixedState>,
    /// Whether it has taken bids or asks, and whether it has taken orders, since it was cleared.
    has_prices: bool,
    has_orders: bool,
    /// By side: whether its state is complete, because a tick has set the whole side and no tick is
    /// known to be missing since.
    is_known: [bool; 2],
    /// Whether it has only unmarked best prices, which may be those of one side.
    may_lack_side: bool,
    pub(crate) changed_ns: Option<u64>,
}

impl Book {
    pub(crate) fn new(wanted: Option<BookKind>) -> Self {
        Self {
            wanted,
            prices: None,
            best: [None; 2],
            sides: Default::default(),
            orders: HashMap::default(),
            has_prices: false,
            has_orders: false,
            is_known: [false; 2],
            may_lack_side: wanted == Some(BookKind::Top),
            changed_ns: None,
        }
    }

    /// The bids, the highest first.
    pub fn bids(&self) -> impl Iterator<Item = Level> + '_ {
        self.best_level(Side::Bid).chain(self.sides[Side::Bid as usize].iter().rev())
    }

    /// The asks, the lowest first.
    pub fn asks(&self) -> impl Iterator<Item = Level> + '_ {
        self.best_level(Side::Ask).chain(self.sides[Side::Ask as usize].iter())
    }

    fn best_level(&self, side: Side) -> impl Iterator<Item = Level> {
        self.best[side as usize]
            .map(|(price, size)| Level { price, size, orders: None })
            .into_iter()
    }

    /// The time of its last tick; `None` if there was none.
    pub fn changed_ns(&self) -> Option<u64> {
        self.changed_ns
    }

    /// The best bid and ask since the last tick.
    #[inline(always)]
    pub fn quote(&self) -> Quote {
        let [bids, asks] = &self.sides;
        let bid = self.best[Side::Bid as usize].or_else(|| bids.highest());
        let ask = self.best[Side::Ask as usize].or_else(|| asks.lowest());
        Quote { time_ns: self.changed_ns.unwrap_or(0), bid, ask }
    }

    /// Whether the book was built from a complete history: it starts at a `clear` or with both best
    /// prices, no unknown order was cancelled, and no ticks were deleted since. Otherwise, entries
    /// that have not been updated since the gap may be wrong or missing.
    #[inline]
    pub fn has_beginning(&self) -> bool {
        self.is_known == [true; 2] || self.may_lack_side
    }

    pub(crate) fn entries(&self) -> usize {
        self.orders.len() + self.sides.iter().map(Levels::len).sum::<usize>()
    }

    pub(crate) fn lose_beginning(&mut self) {
        self.is_known = [false; 2];
        self.may_lack_side = false;
    }

    /// What a tick does to this book.
    #[inline(always)]
    pub(crate) fn change(&self, tick: &Tick) -> Option<Change> {
        let change = Change::of(tick)?;
        let is_taken = match (self.wanted, change.said) {
            (None, _) => true,
            (Some(wanted), None) => wanted != BookKind::Orders || change.action == Action::Clear,
            (Some(wanted), Some(said)) if wanted == said => true,
            (Some(BookKind::Orders), _) | (_, Some(BookKind::Orders)) => false,
            // Best prices stand in for levels and the reverse, until the wanted ones come.
            (wanted, _) => self.prices != wanted,
        };
        is_taken.then_some(change)
    }

    /// Whether a tick is a best price of this book.
    pub(crate) fn is_changed_by_best(&self, tick: &Tick) -> bool {
        self.change(tick)
            .is_some_and(|it| (it.action, it.said) == (Action::Price, Some(BookKind::Top)))
    }

    #[inline(always)]
    pub(crate) fn apply(
        &mut self,
        Change { action, side, said }: Change,
        tick: &Tick,
    ) -> Result<(), BookError> {
        match action {
            Action::Clear => self.clear(said),
            Action::Price => {
                self.change_price(side, said.or(self.wanted), tick)?;
                self.may_lack_side &= said.is_none();
            }
            Action::Set | Action::Cancel | Action::Top => self.change_order(side, action, tick)?,
        }
        if self.has_prices && self.has_orders { Err(BookError::Mixed) } else { Ok(()) }
    }

    fn clear(&mut self, said: Option<BookKind>) {
        // Unless the caller chose a kind of book, a clear also resets the inferred kind.
        let kept = self.prices.filter(|_| self.wanted.is_some());
        let prices = said.filter(|kind| *kind != BookKind::Orders).or(kept);
        let mut sides = core::mem::take(&mut self.sides);
        let mut orders = core::mem::take(&mut self.orders);
        sides.iter_mut().for_each(Levels::clear);
        clear_map(&mut orders);
        *self = Self { is_known: [true; 2], prices, sides, orders, ..Self::new(self.wanted) };
    }

    #[inline]
    fn change_price(
        &mut self,
        side: Side,
        kind: Option<BookKind>,
        tick: &Tick,
    ) -> Result<(), BookError> {
        if kind.is_some() && kind != self.prices {
            match (self.prices, self.wanted) {
                (None, _) => {}
                (_, None) => return Err(BookError::Mixed),
                _ => *self = Self::new(self.wanted),
            }
            self.prices = kind;
        }
        self.has_prices = true;
        let best = &mut self.best[side as usize];
        let levels = &mut self.sides[side as usize];
        let given = price_of(tick).map(|price| (price, u128::from(tick.size)));
        if kind.is_none()
            && let Some((price, size)) = given
            && !self.has_orders
        {
            let mut others = levels.iter().map(|it| it.price).chain(best.map(|(price, _)| price));
            if size == 0 || others.any(|other| other != price) {
                return Err(BookError::TopOrLevels);
            }
        }
        self.is_known[side as usize] |= given.is_none() || self.prices == Some(BookKind::Top);
        match given {
            _ if self.prices == Some(BookKind::Top) => {
                *best = given;
                // An earlier bid or ask without a mark byte may have been stored as a level.
                levels.clear();
            }
            None => levels.clear(),
            Some((price, 0)) => levels.remove(price),
            Some((price, size)) => levels.set(price, size),
        }
        Ok(())
    }

    #[inline(always)]
    fn change_order(&mut self, side: Side, action: Action, tick: &Tick) -> Result<(), BookError> {
        self.has_orders = true;
        // Unlike a bid or ask without a price, such an order has a size.
        let price = price_of(&Tick { size: 0, ..*tick });
        let given = Order { side, has_price: price.is_some(), price: tick.price, size: tick.size };
        if action == Action::Top {
            let levels = &mut self.sides[side as usize];
            levels.clear();
            price.into_iter().for_each(|price| levels.set(price, tick.size.into()));
            return Ok(());
        }
        let (old, new) = match self
            .orders
            .entry(order_id(tick.user[1]).ok_or(BookError::OrderWithoutId)?)
        {
            Entry::Vacant(_) if action == Action::Cancel => {
                self.lose_beginning();
                return Ok(());
            }
            Entry::Vacant(_) if given.size == 0 => return Ok(()),
            Entry::Vacant(place) => (None, *place.insert(given)),
            Entry::Occupied(mut place) => {
                let old = *place.get();
                let new = match action {
                    Action::Cancel => Order { size: old.size.saturating_sub(given.size), ..old },
                    _ => given,
                };
                if new.size == 0 {
                    place.remove();
                } else {
                    place.insert(new);
                }
                (Some(old), new)
            }
        };
        // Add before removing, so that a level whose only order changes is not dropped and built
        // again.
        if new.has_price && new.size > 0 {
            self.sides[new.side as usize].add_order(new.price, new.size);
        }
        if let Some(old) = old.filter(|old| old.has_price) {
            self.sides[old.side as usize].remove_order(old.price, old.size);
        }
        Ok(())
    }
}
