//! The book of one symbol, and what each tick does to it.

use crate::order::{Action, OrderEvent, Side};
use foldhash::fast::FixedState;
use hashbrown::HashMap;
use hashbrown::hash_map::Entry;
use std::collections::{BTreeMap, btree_map};
use zepto_abi::{Kind, Tick};
use zepto_store::query::{KindSet, price_of};

/// What a book is built from.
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
    /// The kinds of the ticks that change such a book, or any book.
    pub fn kinds(kind: Option<Self>) -> KindSet {
        let prices = KindSet::of(Kind::BID).union(KindSet::of(Kind::ASK));
        let changes = match kind {
            Some(Self::Top | Self::Levels) => prices,
            Some(Self::Orders) => KindSet::of(Kind::OTHER),
            None => prices.union(KindSet::of(Kind::OTHER)),
        };
        changes.union(KindSet::of(Kind::CLEAR))
    }
}

/// Why ticks give no book.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum BookError {
    /// [`BookKind::Top`] and [`BookKind::Levels`] would give different books.
    #[error("the bids and asks do not say whether they are best prices or levels of a book")]
    TopOrLevels,
    /// [`BookKind::Orders`] and the others would give different books.
    #[error("the symbol has orders, and also bids and asks")]
    Mixed,
    /// Its later events cannot be found.
    #[error(
        "an order is stored without its id; only a feed of DBN keeps ids, and only those of up to \
         48 bits"
    )]
    OrderWithoutId,
}

/// A price, and what is offered there.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Level {
    /// The price in units of 1e-9.
    pub price: i64,
    /// The size in units of 1e-9.
    pub size: u128,
    /// The number of orders, if the book is one of orders.
    pub orders: Option<u64>,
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
    /// The middle of both prices, rounded down to 1e-9.
    pub fn mid(&self) -> Option<i64> {
        let ((bid, _), (ask, _)) = self.bid.zip(self.ask)?;
        i64::try_from((i128::from(bid) + i128::from(ask)).div_euclid(2)).ok()
    }
}

/// What is offered at a price. Without orders, it was given as a whole.
#[derive(Clone, Copy, Debug, Default)]
struct Offered {
    size: u128,
    orders: u64,
}

/// An order in the book. One without a price waits for an auction.
#[derive(Clone, Copy, Debug)]
struct Order {
    side: Side,
    price: Option<i64>,
    size: u64,
}

/// The bids and asks of a symbol at one time.
#[derive(Clone, Debug)]
pub struct Book {
    kind: Option<BookKind>,
    sides: [BTreeMap<i64, Offered>; 2],
    orders: HashMap<u64, Order, FixedState>,
    /// Whether it has taken bids or asks, and whether it has taken orders, since it was cleared.
    has_prices: bool,
    has_orders: bool,
    has_beginning: bool,
    pub(crate) changed_ns: Option<u64>,
}

impl Book {
    pub(crate) fn new(kind: Option<BookKind>) -> Self {
        Self {
            kind,
            sides: Default::default(),
            orders: HashMap::default(),
            has_prices: false,
            has_orders: false,
            has_beginning: kind == Some(BookKind::Top),
            changed_ns: None,
        }
    }

    /// The bids, the highest first.
    pub fn bids(&self) -> impl Iterator<Item = Level> + '_ {
        self.sides[Side::Bid as usize].iter().rev().map(level)
    }

    /// The asks, the lowest first.
    pub fn asks(&self) -> impl Iterator<Item = Level> + '_ {
        self.sides[Side::Ask as usize].iter().map(level)
    }

    /// The time of its last tick; `None` if there was none.
    pub fn changed_ns(&self) -> Option<u64> {
        self.changed_ns
    }

    /// The best bid and ask since the last tick.
    #[inline]
    pub fn quote(&self) -> Quote {
        let [bids, asks] = &self.sides;
        let best = |(price, offered): (&i64, &Offered)| (*price, offered.size);
        let (bid, ask) = (bids.last_key_value().map(best), asks.first_key_value().map(best));
        Quote { time_ns: self.changed_ns.unwrap_or(0), bid, ask }
    }

    /// Whether the ticks have the beginning of the book: a `clear`, and then each order that is
    /// cancelled. Otherwise it lacks what has not changed since their first one. Best prices need
    /// no beginning.
    pub fn has_beginning(&self) -> bool {
        self.has_beginning
    }

    /// Whether a tick is one of this book.
    #[inline]
    pub(crate) fn takes(&self, tick: &Tick) -> bool {
        match tick.kind {
            Kind::CLEAR => true,
            Kind::BID | Kind::ASK => self.kind != Some(BookKind::Orders),
            _ => {
                matches!(self.kind, None | Some(BookKind::Orders)) && OrderEvent::of(tick).is_some()
            }
        }
    }

    /// Applies a tick that it [takes](Self::takes).
    #[inline]
    pub(crate) fn apply(&mut self, tick: &Tick) -> Result<(), BookError> {
        match (tick.kind, OrderEvent::of(tick)) {
            (_, Some(event)) => self.change_order(event, tick)?,
            (Kind::BID, _) => self.change_price(Side::Bid, tick)?,
            (Kind::ASK, _) => self.change_price(Side::Ask, tick)?,
            _ => *self = Self { has_beginning: true, ..Self::new(self.kind) },
        }
        if self.has_prices && self.has_orders { Err(BookError::Mixed) } else { Ok(()) }
    }

    fn change_price(&mut self, side: Side, tick: &Tick) -> Result<(), BookError> {
        self.has_prices = true;
        let levels = &mut self.sides[side as usize];
        let Some(price) = price_of(tick) else {
            levels.clear();
            return Ok(());
        };
        let is_same_as_either = || tick.size > 0 && levels.keys().all(|other| *other == price);
        match self.kind {
            Some(BookKind::Levels) if tick.size == 0 => {
                levels.remove(&price);
                return Ok(());
            }
            Some(BookKind::Top) => drop(levels.pop_first()),
            None if !self.has_orders && !is_same_as_either() => return Err(BookError::TopOrLevels),
            _ => {}
        }
        levels.insert(price, Offered { size: tick.size.into(), orders: 0 });
        Ok(())
    }

    #[inline]
    fn change_order(&mut self, event: OrderEvent, tick: &Tick) -> Result<(), BookError> {
        self.has_orders = true;
        // Unlike a bid or ask without a price, such an order has a size.
        let price = price_of(&Tick { size: 0, ..*tick });
        let given = Order { side: event.side, price, size: tick.size };
        if event.action == Action::Top {
            let offered = Offered { size: given.size.into(), orders: 0 };
            self.sides[given.side as usize] =
                given.price.map(|it| (it, offered)).into_iter().collect();
            return Ok(());
        }
        let (old, new) = match self.orders.entry(event.id.ok_or(BookError::OrderWithoutId)?) {
            Entry::Vacant(_) if event.action == Action::Cancel => {
                self.has_beginning = false;
                return Ok(());
            }
            Entry::Vacant(_) if given.size == 0 => return Ok(()),
            Entry::Vacant(place) => (None, *place.insert(given)),
            Entry::Occupied(mut place) => {
                let old = *place.get();
                let new = match event.action {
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
        // In this order, a level that stays is never removed.
        if let (Some(price), 1..) = (new.price, new.size) {
            let offered = self.sides[new.side as usize].entry(price).or_default();
            offered.size += u128::from(new.size);
            offered.orders += 1;
        }
        old.into_iter().for_each(|old| self.withdraw(old));
        Ok(())
    }

    #[inline]
    fn withdraw(&mut self, Order { side, price, size }: Order) {
        let place = price.map(|price| self.sides[side as usize].entry(price));
        let Some(btree_map::Entry::Occupied(mut place)) = place else { return };
        let offered = place.get_mut();
        if offered.orders > 1 {
            // A best price may have replaced the level meanwhile.
            offered.size = offered.size.saturating_sub(size.into());
            offered.orders -= 1;
        } else {
            place.remove();
        }
    }
}

fn level((price, offered): (&i64, &Offered)) -> Level {
    let orders = Some(offered.orders).filter(|orders| *orders > 0);
    Level { price: *price, size: offered.size, orders }
}
