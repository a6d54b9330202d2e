//! The ticks that are events of orders. They have the fields of Databento's `mbo`.

use zepto_abi::{Kind, Tick};

/// The bits of the second user word that hold the id. Above them are the side and the action.
const ID_MASK: u64 = (1 << 48) - 1;
/// The flag of an order that stands for a whole side.
const TOP_OF_BOOK: u8 = 64;
/// The flag of a tick that repeats a book.
const SNAPSHOT: u8 = 32;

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

/// An event of an order.
#[derive(Clone, Copy, Debug)]
pub(crate) struct OrderEvent {
    pub action: Action,
    pub side: Side,
    /// `None` if the tick has none, or if it did not fit.
    pub id: Option<u64>,
}

impl OrderEvent {
    /// Trades and fills are none: a cancellation follows them.
    #[inline]
    pub fn of(tick: &Tick) -> Option<Self> {
        let [action, side, ..] = tick.user[1].to_be_bytes();
        let action = match (tick.kind, action) {
            (Kind::OTHER, b'A') if tick.flags & TOP_OF_BOOK != 0 => Action::Top,
            (Kind::OTHER, b'A' | b'M') => Action::Set,
            (Kind::OTHER, b'C') => Action::Cancel,
            _ => return None,
        };
        let side = match side {
            b'B' => Side::Bid,
            b'A' => Side::Ask,
            _ => return None,
        };
        let id = Some(tick.user[1] & ID_MASK).filter(|id| !matches!(*id, 0 | ID_MASK));
        Some(Self { action, side, id })
    }
}

/// Whether a tick is the clear or an order of a snapshot.
#[inline]
pub fn is_of_snapshot(tick: &Tick) -> bool {
    let [action, ..] = tick.user[1].to_be_bytes();
    tick.flags & SNAPSHOT != 0
        && matches!((tick.kind, action), (Kind::CLEAR, b'R') | (Kind::OTHER, b'A'))
}
