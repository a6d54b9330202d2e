//! The levels of one side of a book.

use crate::change::Side;
use crate::prices::Prices;
use foldhash::fast::FixedState;
use hashbrown::HashMap;
use hashbrown::hash_map::Entry;
use serde::ser::SerializeSeq as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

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

impl Level {
    /// The better one of two venues' levels, or their sum if they have the same price.
    pub(crate) fn best_with(self, other: Self, side: Side) -> Self {
        if self.price == other.price {
            let orders = self.orders.zip(other.orders).map(|(own, more)| own + more);
            Self { price: self.price, size: self.size + other.size, orders }
        } else if side.prefers(other.price, self.price) {
            other
        } else {
            self
        }
    }
}

/// What is offered at a price. Without orders, it was given as a whole.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
struct Offered {
    size: u128,
    orders: u64,
}

/// The levels in a hash map, and their order in a set. Most ticks only change the size of a level,
/// and so need no search in the set.
#[derive(Clone, Debug, Default)]
pub(crate) struct Levels {
    offered: HashMap<i64, Offered, FixedState>,
    prices: Prices,
}

/// In an image, the levels are in order, so that reading them moves no price.
impl Serialize for Levels {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let mut all = to.serialize_seq(Some(self.len()))?;
        self.prices.iter().try_for_each(|it| all.serialize_element(&(it, self.offered[it])))?;
        all.end()
    }
}

impl<'de> Deserialize<'de> for Levels {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let all = Vec::<(i64, Offered)>::deserialize(from)?;
        let mut levels = Self::default();
        levels.offered.reserve(all.len());
        all.into_iter().for_each(|(price, offered)| *levels.at(price) = offered);
        Ok(levels)
    }
}

impl Levels {
    pub fn len(&self) -> usize {
        self.offered.len()
    }

    /// The lowest first.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = Level> + '_ {
        self.prices.iter().map(|&price| self.level(price))
    }

    #[inline]
    fn level(&self, price: i64) -> Level {
        let Offered { size, orders } = self.offered[&price];
        Level { price, size, orders: Some(orders).filter(|orders| *orders > 0) }
    }

    /// The best price, if these are the levels of that side.
    #[inline]
    pub fn best_price(&self, side: Side) -> Option<i64> {
        match side {
            Side::Bid => self.prices.last().copied(),
            Side::Ask => self.prices.first().copied(),
        }
    }

    /// The best level that is worse than a price, or without one the best of all.
    pub fn behind(&self, side: Side, price: Option<i64>) -> Option<Level> {
        let next = match (side, price) {
            (_, None) => self.best_price(side),
            (Side::Bid, Some(price)) => self.prices.below(price),
            (Side::Ask, Some(price)) => self.prices.above(price),
        };
        next.map(|price| self.level(price))
    }

    /// The price and size of the lowest level.
    #[inline]
    pub fn lowest(&self) -> Option<(i64, u128)> {
        self.prices.first().map(|price| (*price, self.offered[price].size))
    }

    /// The price and size of the highest level.
    #[inline]
    pub fn highest(&self) -> Option<(i64, u128)> {
        self.prices.last().map(|price| (*price, self.offered[price].size))
    }

    #[inline]
    pub fn clear(&mut self) {
        if !self.offered.is_empty() {
            clear_map(&mut self.offered);
            self.prices.clear();
        }
    }

    /// Gives a level as a whole.
    #[inline]
    pub fn set(&mut self, price: i64, size: u128) {
        *self.at(price) = Offered { size, orders: 0 };
    }

    pub fn remove(&mut self, price: i64) {
        self.offered.remove(&price);
        self.prices.remove(price);
    }

    #[inline(always)]
    pub fn add_order(&mut self, price: i64, size: u64) {
        let offered = self.at(price);
        offered.size += u128::from(size);
        offered.orders += 1;
    }

    #[inline(always)]
    pub fn remove_order(&mut self, price: i64, size: u64) {
        match self.offered.get_mut(&price) {
            Some(offered) if offered.orders > 1 => {
                // A best price may have replaced the level meanwhile.
                offered.size = offered.size.saturating_sub(size.into());
                offered.orders -= 1;
            }
            _ => self.remove(price),
        }
    }

    #[inline(always)]
    fn at(&mut self, price: i64) -> &mut Offered {
        match self.offered.entry(price) {
            Entry::Occupied(place) => place.into_mut(),
            Entry::Vacant(place) => {
                self.prices.insert(price);
                place.insert(Offered::default())
            }
        }
    }
}

/// Empties a map and keeps its memory. Clearing takes time for all of the capacity, so a large map
/// that is mostly unused is given up.
pub(crate) fn clear_map<K, V>(map: &mut HashMap<K, V, FixedState>) {
    const UNUSED_PER_ENTRY_MAX: usize = 1 << 14;
    if (1..map.capacity() / UNUSED_PER_ENTRY_MAX).contains(&map.len()) {
        *map = HashMap::default();
    } else {
        map.clear();
    }
}
