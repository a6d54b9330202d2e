//! The book of one venue, and what each tick does to it.

use crate::change::{Action, Change, Side, effective_ns};
use crate::flaws::History;
use crate::levels::{Level, Levels, clear_map};
use crate::word::Update;
use crate::word::order_id;
use crate::{BookError, BookKind, Extras, Quote, Venue};
use foldhash::fast::FixedState;
use hashbrown::HashMap;
use hashbrown::hash_map::Entry;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use zepto_abi::Tick;
use zepto_store::query::price_of;

/// An order in the book. One without a price waits for an auction.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct Order {
    side: Side,
    has_price: bool,
    price: i64,
    size: u64,
}

/// Orders by their ids.
type Orders = HashMap<u64, Order, FixedState>;

fn write_orders<S: Serializer>(orders: &Orders, to: S) -> Result<S::Ok, S::Error> {
    to.collect_seq(orders)
}

fn read_orders<'de, D: Deserializer<'de>>(from: D) -> Result<Orders, D::Error> {
    Vec::<(u64, Order)>::deserialize(from).map(Orders::from_iter)
}

/// The bids and asks of one venue at one time. Its fields are those of an [image](crate::image).
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct VenueBook {
    pub venue: Option<Venue>,
    /// The kind that the caller has chosen.
    pub wanted: Option<BookKind>,
    /// What its bids and asks are, once that is known.
    pub prices: Option<BookKind>,
    /// By side: the best price, in a book of best prices. Other books use `sides`.
    best: [Option<(i64, u128)>; 2],
    sides: [Levels; 2],
    #[serde(serialize_with = "write_orders", deserialize_with = "read_orders")]
    orders: Orders,
    /// Whether it has taken bids or asks, and whether it has taken orders, since it was cleared.
    has_prices: bool,
    has_orders: bool,
    /// By side: whether its state is complete, because a tick has set the whole side and no tick is
    /// known to be missing since.
    is_known: [bool; 2],
    /// Whether it has only unmarked best prices, which may be those of one side.
    may_lack_side: bool,
    /// Whether it has lost its beginning because the source has lost changes.
    has_gap: bool,
    /// The highest number of an update since it was cleared, if its source has any.
    last_update: Option<u64>,
    pub changed_ns: Option<u64>,
    /// The time by which it lapses. Unlike `changed_ns`, it does not count how long a tick
    /// has waited for the end of its event, because a reader may begin in between.
    pub active_ns: u64,
}

impl VenueBook {
    pub fn new(wanted: Option<BookKind>, venue: Option<Venue>) -> Self {
        Self {
            venue,
            wanted,
            prices: None,
            best: [None; 2],
            sides: Default::default(),
            orders: HashMap::default(),
            has_prices: false,
            has_orders: false,
            is_known: [false; 2],
            may_lack_side: wanted == Some(BookKind::Top),
            has_gap: false,
            last_update: None,
            changed_ns: None,
            active_ns: 0,
        }
    }

    /// Whether ticks can have made it, as far as its readers rely on that: a side has a best price
    /// or levels, and no sum is about to overflow.
    pub fn is_possible(&self) -> bool {
        let is_top = self.prices == Some(BookKind::Top) && self.has_prices;
        let fits =
            |(best, levels): (&Option<_>, &Levels)| best.is_none() || is_top && levels.len() == 0;
        let is_small =
            |level: Level| level.size >> 112 == 0 && level.orders.unwrap_or(0) >> 48 == 0;
        self.best.iter().zip(&self.sides).all(fits) && self.bids().chain(self.asks()).all(is_small)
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

    /// The best level of a side that is worse than a price, or without one the best of all.
    pub fn level_behind(&self, side: Side, price: Option<i64>) -> Option<Level> {
        let is_behind = |level: &Level| price.is_none_or(|price| side.prefers(price, level.price));
        self.best_level(side)
            .find(is_behind)
            .or_else(|| self.sides[side as usize].behind(side, price))
    }

    /// The best bid and ask since the last tick.
    #[inline(always)]
    pub fn quote(&self) -> Quote {
        let [bids, asks] = &self.sides;
        let bid = self.best[Side::Bid as usize].or_else(|| bids.highest());
        let ask = self.best[Side::Ask as usize].or_else(|| asks.lowest());
        Quote { time_ns: self.changed_ns.unwrap_or(0), bid, ask }
    }

    #[inline]
    pub fn is_crossed(&self) -> bool {
        let best = |side: Side| {
            let best = self.best[side as usize].map(|(price, _)| price);
            best.or_else(|| self.sides[side as usize].best_price(side))
        };
        best(Side::Bid).zip(best(Side::Ask)).is_some_and(|(bid, ask)| bid > ask)
    }

    /// What its history lacks.
    #[inline(always)]
    pub fn history(&self) -> History {
        let is_incomplete = !self.has_beginning() && self.changed_ns.is_some();
        History {
            lacks_beginning: is_incomplete && !self.has_gap,
            has_gap: is_incomplete && self.has_gap,
            mixes_sources: false,
        }
    }

    /// See [`Book::has_beginning`](crate::Book::has_beginning).
    #[inline]
    pub fn has_beginning(&self) -> bool {
        self.is_known == [true; 2] || self.may_lack_side
    }

    /// Whether its last tick, if it has had any, was a clear.
    pub fn is_blank(&self) -> bool {
        !self.has_prices && !self.has_orders
    }

    /// Whether its last tick was a clear, and none is missing since.
    pub fn is_cleared(&self) -> bool {
        self.is_blank() && self.is_known == [true; 2]
    }

    /// Whether it has plain best prices, and only those of one side.
    pub fn has_one_plain_side(&self) -> bool {
        self.may_lack_side && self.is_known != [true; 2]
    }

    /// Whether its best prices say what they are.
    pub fn is_marked(&self) -> bool {
        self.has_prices && !self.may_lack_side
    }

    /// Makes a side as it is before its first tick.
    pub fn forget(&mut self, side: Side) {
        self.best[side as usize] = None;
        self.sides[side as usize].clear();
        self.is_known[side as usize] = false;
    }

    pub fn entries(&self) -> usize {
        self.orders.len() + self.sides.iter().map(Levels::len).sum::<usize>()
    }

    pub fn lose_beginning(&mut self) {
        self.has_gap &= !self.has_beginning();
        self.is_known = [false; 2];
        self.may_lack_side = false;
    }

    #[inline(always)]
    pub fn apply(
        &mut self,
        Change { action, side, said }: Change,
        tick: &Tick,
        extras: Extras,
        time_ns: u64,
    ) -> Result<(), BookError> {
        match action {
            Action::Clear => self.clear(said),
            Action::Price => {
                self.change_price(side, said.or(self.wanted), tick)?;
                self.may_lack_side &= said.is_none();
            }
            Action::Set | Action::Cancel | Action::Top => {
                self.change_order(side, action, tick, extras)?;
            }
        }
        self.changed_ns = Some(time_ns);
        self.active_ns = self.active_ns.max(effective_ns(tick));
        let skips_updates = match Update::of(tick.user[1]) {
            Some(Update::Is(number)) => {
                self.last_update = self.last_update.max(Some(number));
                false
            }
            Some(Update::After(previous)) => {
                self.last_update.take().is_some_and(|known| Update::skips(known, previous))
            }
            None => false,
        };
        if extras.follows_gap || skips_updates {
            self.lose_beginning();
            self.has_gap = true;
        }
        if self.has_prices && self.has_orders { Err(BookError::Mixed) } else { Ok(()) }
    }

    pub fn clear(&mut self, said: Option<BookKind>) {
        // A reader may begin here, so nothing stays of the book, not even its kind.
        let prices = said.filter(|kind| *kind != BookKind::Orders);
        let mut sides = core::mem::take(&mut self.sides);
        let mut orders = core::mem::take(&mut self.orders);
        sides.iter_mut().for_each(Levels::clear);
        clear_map(&mut orders);
        *self = Self {
            is_known: [true; 2],
            prices,
            sides,
            orders,
            ..Self::new(self.wanted, self.venue)
        };
    }

    #[inline(always)]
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
                _ => *self = Self::new(self.wanted, self.venue),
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
    fn change_order(
        &mut self,
        side: Side,
        action: Action,
        tick: &Tick,
        extras: Extras,
    ) -> Result<(), BookError> {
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
            .entry(order_id(tick.user[1], extras).ok_or(BookError::OrderWithoutId)?)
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
