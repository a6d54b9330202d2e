//! What a tick does to a book.

use crate::BookKind;
use crate::word::{self, mark, side};
use core::hint::select_unpredictable;
use serde::{Deserialize, Serialize};
use zepto_abi::{Kind, Tick};

/// The flag of an order that stands for a whole side.
const TOP_OF_BOOK: u8 = 64;
/// The flag of a tick that belongs to a book snapshot.
pub(crate) const SNAPSHOT: u8 = 32;
/// The flag of the last tick of an event, such as a snapshot.
pub const LAST: u8 = 128;

/// A side of a book, and its index.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Side {
    Bid,
    Ask,
}

impl Side {
    /// Whether a price is better than another one.
    #[inline]
    pub fn prefers(self, price: i64, other: i64) -> bool {
        if self == Self::Bid { price > other } else { price < other }
    }
}

/// What happens to a book.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Action {
    /// Both sides become empty.
    Clear,
    /// It gets a bid or an ask.
    Price,
    /// An order has this price and size from now on.
    Set,
    /// An order loses this size.
    Cancel,
    /// The order replaces its whole side, because its venue publishes only the top of the book.
    Top,
}

/// A change of a book.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Change {
    pub action: Action,
    pub side: Side,
    /// The kind of its book, if the tick says that.
    pub said: Option<BookKind>,
}

impl Change {
    /// The change that a tick makes, if any. Trades and fills make none, because a cancellation
    /// follows them.
    #[inline(always)]
    pub fn of(tick: &Tick) -> Option<Self> {
        let (mark, side, _) = word::parts(tick.user[1]);
        let of_prices = || match (mark, side) {
            (mark::BEST | mark::BEST_BEFORE_TRADES | mark::BEST_AMONG_TRADES, 0) => {
                Some(BookKind::Top)
            }
            (mark::LEVEL, 0) => Some(BookKind::Levels),
            _ => None,
        };
        // The side is unpredictable, so select it without a branch.
        let change = |action, is_bid, said| {
            Some(Self { action, side: select_unpredictable(is_bid, Side::Bid, Side::Ask), said })
        };
        if matches!(tick.kind, Kind::BID | Kind::ASK) {
            return change(Action::Price, tick.kind == Kind::BID, of_prices());
        }
        let action = match (tick.kind, mark) {
            (Kind::CLEAR, mark::RESET) => Action::Clear,
            (Kind::CLEAR, _) => return change(Action::Clear, false, of_prices()),
            _ if !matches!(side, side::BUY | side::SELL) => return None,
            (Kind::OTHER, mark::ADD | mark::ADD_AGAIN) if tick.flags & TOP_OF_BOOK != 0 => {
                Action::Top
            }
            (Kind::OTHER, mark::ADD | mark::MODIFY | mark::ADD_AGAIN | mark::MODIFY_AGAIN) => {
                Action::Set
            }
            (Kind::OTHER, mark::CANCEL | mark::CANCEL_AGAIN) => Action::Cancel,
            _ => return None,
        };
        change(action, side == side::BUY, Some(BookKind::Orders))
    }
}

impl BookKind {
    /// The kind of book that a tick says it changes.
    #[inline]
    pub fn of(tick: &Tick) -> Option<Self> {
        Change::of(tick)?.said
    }
}

/// Whether a tick is the clear or an order of a snapshot.
#[inline]
pub fn is_of_snapshot(tick: &Tick) -> bool {
    tick.flags & SNAPSHOT != 0
        && matches!(
            (tick.kind, word::parts(tick.user[1]).0),
            (Kind::CLEAR, mark::RESET) | (Kind::OTHER, mark::ADD)
        )
}

/// When a tick changes its book. The ticks of a snapshot have the event times of their orders,
/// which may be days old. They take effect together, when the snapshot was received.
#[inline]
pub fn effective_ns(tick: &Tick) -> u64 {
    if is_of_snapshot(tick) {
        tick.event_time_ns.max(tick.receive_time_ns)
    } else {
        tick.event_time_ns
    }
}
