//! What a tick does to a book.

use crate::BookKind;
use crate::word::{self, mark, side};
use zepto_abi::{Kind, Tick};

/// The flag of an order that stands for a whole side.
const TOP_OF_BOOK: u8 = 64;
/// The flag of a tick that repeats a book.
const SNAPSHOT: u8 = 32;
/// The flag of the last tick of an event, such as a snapshot.
const LAST: u8 = 128;

/// A side of a book, and its index.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Side {
    Bid,
    Ask,
}

/// What happens to an order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Action {
    /// It has this price and size from now on.
    Set,
    /// It loses this size.
    Cancel,
    /// It is the best price of a venue that tells nothing else.
    Top,
}

/// A change of a book.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Change {
    Clear,
    Price(Side),
    Order(Side, Action),
}

impl Change {
    /// The change, and the kind of its book if the tick says that. Trades and fills are none: a
    /// cancellation follows them.
    #[inline(always)]
    pub fn of(tick: &Tick) -> Option<(Self, Option<BookKind>)> {
        let (mark, side, _) = word::parts(tick.user[1]);
        let of_prices = || match (mark, side) {
            (mark::BEST | mark::BEST_BEFORE_TRADES | mark::BEST_AMONG_TRADES, 0) => {
                Some(BookKind::Top)
            }
            (mark::LEVEL, 0) => Some(BookKind::Levels),
            _ => None,
        };
        // Sides come at random, so none of them gets a branch of its own.
        let side_of = |is_bid| core::hint::select_unpredictable(is_bid, Side::Bid, Side::Ask);
        if matches!(tick.kind, Kind::BID | Kind::ASK) {
            return Some((Self::Price(side_of(tick.kind == Kind::BID)), of_prices()));
        }
        let action = match (tick.kind, mark) {
            (Kind::CLEAR, mark::RESET) => return Some((Self::Clear, Some(BookKind::Orders))),
            (Kind::CLEAR, _) => return Some((Self::Clear, of_prices())),
            (Kind::OTHER, mark::ADD) if tick.flags & TOP_OF_BOOK != 0 => Action::Top,
            (Kind::OTHER, mark::ADD | mark::MODIFY) => Action::Set,
            (Kind::OTHER, mark::CANCEL) => Action::Cancel,
            _ => return None,
        };
        let side = matches!(side, side::BUY | side::SELL).then(|| side_of(side == side::BUY))?;
        Some((Self::Order(side, action), Some(BookKind::Orders)))
    }
}

impl BookKind {
    /// The kind of book that a tick says it changes.
    #[inline]
    pub fn of(tick: &Tick) -> Option<Self> {
        Change::of(tick)?.1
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
    match is_of_snapshot(tick) {
        true => tick.event_time_ns.max(tick.receive_time_ns),
        false => tick.event_time_ns,
    }
}

/// Finds out whether some ticks have all orders of a snapshot. A feed gives them the numbers of the
/// rows after its clear, and the last one has a flag.
#[derive(Debug)]
pub struct SnapshotCount {
    clear: Tick,
    orders: u64,
    /// How many rows after the clear the last order is.
    last: Option<u64>,
}

impl SnapshotCount {
    /// Begins with the clear of a snapshot.
    pub fn new(clear: Tick) -> Self {
        Self { clear, orders: 0, last: (clear.flags & LAST != 0).then_some(0) }
    }

    /// Takes any tick.
    pub fn add(&mut self, tick: &Tick) {
        let is_own = is_of_snapshot(tick)
            && tick.sequence > self.clear.sequence
            && effective_ns(tick) == effective_ns(&self.clear);
        if is_own {
            self.orders += 1;
            if tick.flags & LAST != 0 {
                self.last = self.last.max(tick.user[0].checked_sub(self.clear.user[0]));
            }
        }
    }

    /// Whether no order is missing.
    pub fn is_whole(&self) -> bool {
        self.last == Some(self.orders)
    }
}
