//! The second user word of a tick: a *mark* that says what the tick is, a side, and an id.

use crate::{Extras, Venue};
use zepto_abi::{Kind, Tick};
use zepto_core::sale::{Conditions, Sale, flag};

/// The lower bits of a word: an id, a venue, or the tag of an exchange.
pub const ID_MASK: u64 = (1 << 48) - 1;

/// The values of the highest byte. Those of orders and trades are the actions of Databento.
pub mod mark {
    /// An order is added.
    pub const ADD: u8 = b'A';
    /// An order has this price and size from now on.
    pub const MODIFY: u8 = b'M';
    /// An order loses this size.
    pub const CANCEL: u8 = b'C';
    /// [Restates](crate::Extras::is_restated) an `ADD`. It has a mark of its own, so that a reader
    /// that knows no extras makes the change only once.
    pub const ADD_AGAIN: u8 = b'a';
    /// Restates a `MODIFY`.
    pub const MODIFY_AGAIN: u8 = b'm';
    /// Restates a `CANCEL`.
    pub const CANCEL_AGAIN: u8 = b'c';
    /// A record that changes no order. Its flags may end an event.
    pub const NO_ACTION: u8 = b'N';
    /// An order was filled. A cancellation follows.
    pub const FILL: u8 = b'F';
    /// A book of orders is cleared.
    pub const RESET: u8 = b'R';
    /// A trade without an id of its own.
    pub const TRADE: u8 = b'T';
    /// A trade with its id.
    pub const TRADE_WITH_ID: u8 = b'I';
    /// Every mark from this value on is also a trade with its id. The lower seven bits are part of
    /// the tag of its exchange.
    pub const TRADE_WITH_TAG: u8 = 0x80;
    /// A tick of the kind `other` that cancels the trade with its id, venue, price and size.
    pub const TRADE_CANCELLED: u8 = b'X';
    /// One that precedes such a tick, with the values that the trade should have had.
    pub const TRADE_CORRECTED: u8 = b'Y';
    /// A best price.
    pub const BEST: u8 = b'Q';
    /// A best price that precedes all trades of its time.
    pub const BEST_BEFORE_TRADES: u8 = b'P';
    /// A best price that precedes those trades of its time that are stored after it.
    pub const BEST_AMONG_TRADES: u8 = b'S';
    /// A level, or the clear of a book of levels.
    pub const LEVEL: u8 = b'L';
    /// A bid, an ask or a clear that does not say its kind of book. It has a mark only to have a
    /// venue.
    pub const PLAIN: u8 = b'U';
}

/// The side of a trade's taker, or of an order.
pub mod side {
    /// It buys.
    pub const BUY: u8 = b'B';
    /// It sells.
    pub const SELL: u8 = b'A';
    /// The source does not say.
    pub const UNKNOWN: u8 = b'N';
}

/// The word with these parts. Bids and asks have the side 0.
#[inline]
pub const fn of(mark: u8, side: u8, id: u64) -> u64 {
    u64::from_be_bytes([mark, side, 0, 0, 0, 0, 0, 0]) | id & ID_MASK
}

/// The mark, the side, and the lower bits.
#[inline]
pub const fn parts(word: u64) -> (u8, u8, u64) {
    let [mark, side, ..] = word.to_be_bytes();
    (mark, side, word & ID_MASK)
}

/// What the lower bits of a [level](mark::LEVEL) say about its source's numbers of updates. So a
/// reader sees whether one file continues another, in whatever order they were loaded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Update {
    /// It belongs to the update with this number.
    Is(u64),
    /// It is the first level of its file, whose updates follow this number.
    After(u64),
}

impl Update {
    const AFTER: u64 = 1 << 47;

    /// What a word says; `None` if it is not that of a level, or has no number.
    #[inline]
    pub fn of(word: u64) -> Option<Self> {
        match parts(word) {
            (mark::LEVEL, 0, bits @ Self::AFTER..) => Some(Self::After(bits - Self::AFTER)),
            (mark::LEVEL, 0, number @ 1..) => Some(Self::Is(number)),
            _ => None,
        }
    }

    /// The word with this number, if it is that of a level and the number fits.
    #[inline]
    pub fn in_word(self, word: u64) -> u64 {
        match self {
            _ if word != of(mark::LEVEL, 0, 0) => word,
            Self::Is(number @ ..Self::AFTER) => word | number,
            Self::After(number @ ..Self::AFTER) => word | Self::AFTER | number,
            _ => word,
        }
    }

    /// Whether updates are missing between the `known` one and one that follows `previous`. Lower
    /// numbers are no gap, because updates overlap their snapshot. But a source that begins with
    /// the first number again has restarted, and has voided its book.
    #[inline]
    pub fn skips(known: u64, previous: u64) -> bool {
        previous > known || previous == 0 && known > 1
    }
}

/// The lower bits of an order. All ones stand for an id that does not fit.
#[inline]
pub fn order_bits(id: u64) -> u64 {
    id.min(ID_MASK)
}

/// The lower bits of an order, and the [rest of its id](Extras::upper_id) if they are too few.
#[inline]
pub fn split_order_id(id: u64) -> (u64, Option<u16>) {
    if id < ID_MASK {
        return (id, None);
    }
    let upper = (id >> ID_MASK.count_ones()) as u16;
    ((id ^ scramble(upper)) & ID_MASK, Some(upper))
}

/// Goes into the lower bits of a long id. A reader that knows no extras then tells orders apart
/// whose ids differ only in their upper bits.
#[inline]
fn scramble(upper: u16) -> u64 {
    (u64::from(upper) + 1).wrapping_mul(0x9e37_79b9_7f4b)
}

/// The id of an order with this word.
#[inline]
pub(crate) fn order_id(word: u64, extras: Extras) -> Option<u64> {
    match extras.upper_id {
        None => Some(word & ID_MASK).filter(|id| !matches!(*id, 0 | ID_MASK)),
        Some(upper) => {
            Some(u64::from(upper) << ID_MASK.count_ones() | (word ^ scramble(upper)) & ID_MASK)
        }
    }
}

/// The side and the id of a trade, a fill or an event of an order.
#[inline]
fn side_and_id(tick: &Tick) -> Option<(u8, Option<u64>)> {
    let (mark, side, id) = parts(tick.user[1]);
    let id = match (tick.kind, mark) {
        (Kind::TRADE, mark::TRADE) => None,
        (Kind::TRADE, mark::TRADE_WITH_ID | mark::TRADE_WITH_TAG..) => Some(id),
        (Kind::OTHER, mark::TRADE_CANCELLED | mark::TRADE_CORRECTED) => {
            Some(id).filter(|id| *id != ID_MASK)
        }
        (Kind::OTHER, mark::ADD | mark::MODIFY | mark::CANCEL) | (Kind::FILL, mark::FILL) => {
            order_id(tick.user[1], Extras::of(tick))
        }
        _ => return None,
    };
    matches!(side, side::BUY | side::SELL | side::UNKNOWN).then_some((side, id))
}

/// `buy` or `sell`: for a trade what its taker did, and otherwise what the order does.
#[inline]
pub fn side_of(tick: &Tick) -> Option<&'static str> {
    match side_and_id(tick)? {
        (side::BUY, _) => Some("buy"),
        (side::SELL, _) => Some("sell"),
        _ => None,
    }
}

/// The id that the source has given a trade or an order.
#[inline]
pub fn id_of(tick: &Tick) -> Option<u64> {
    side_and_id(tick)?.1
}

/// The sale conditions of a trade, if its source has any.
#[inline]
pub fn conditions_of(tick: &Tick) -> Option<Conditions> {
    Extras::of(tick).conditions
}

/// Gives a trade a venue and sale conditions. They take its first user word, and
/// [four bits](flag) of its flags. A trade without a mark gets that of an unknown side.
pub fn set_sale(trade: &mut Tick, venue: Option<Venue>, sale: Sale) {
    if parts(trade.user[1]).0 == 0 {
        trade.user[1] = of(mark::TRADE, side::UNKNOWN, trade.user[1]);
    }
    trade.user[0] =
        Extras { venue, conditions: Some(sale.conditions), ..Extras::default() }.word(0);
    trade.flags = trade.flags & !(flag::LIMITS | flag::EXTENDED_HOURS) | sale.flags;
}
