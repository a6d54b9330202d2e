//! The C layout of a tick.

use zepto_abi::Tick;
use zepto_core::slot::Slot;
use zepto_core::time_unit::unit_beside;

/// A tick without a more specific kind.
pub const ZEPTO_KIND_OTHER: u8 = 0;
/// A trade: the default kind of all queries but `zepto_range`.
pub const ZEPTO_KIND_TRADE: u8 = 1;
/// A change of a bid level.
pub const ZEPTO_KIND_BID: u8 = 2;
/// A change of an ask level.
pub const ZEPTO_KIND_ASK: u8 = 3;
/// A fill that is reported separately from the trade.
pub const ZEPTO_KIND_FILL: u8 = 4;
/// The book was cleared.
pub const ZEPTO_KIND_CLEAR: u8 = 5;
/// First kind for applications, up to 254. Kinds 6 to 127 are reserved.
pub const ZEPTO_KIND_USER_FIRST: u8 = 128;

/// A bid or ask that is the best price of its side. Bids and asks have the side 0. Since 1.15.
pub const ZEPTO_MARK_BEST: u8 = 81;
/// The same, and it precedes all trades of its time, which other quotes follow. Since 1.15.
pub const ZEPTO_MARK_BEST_BEFORE_TRADES: u8 = 80;
/// The same, and it precedes those trades of its time that are stored after it. Since 1.15.
pub const ZEPTO_MARK_BEST_AMONG_TRADES: u8 = 83;
/// A bid or ask that is the new size of one price, or the clear of such a book. Since 1.15.
pub const ZEPTO_MARK_LEVEL: u8 = 76;
/// A tick of `ZEPTO_KIND_OTHER` that adds an order. Its id is neither 0 nor all ones. Since 1.15.
pub const ZEPTO_MARK_ADD: u8 = 65;
/// One that gives an order this price and size. Since 1.15.
pub const ZEPTO_MARK_MODIFY: u8 = 77;
/// One that cancels this size of an order. Since 1.15.
pub const ZEPTO_MARK_CANCEL: u8 = 67;
/// The clear of a book of orders. Since 1.15.
pub const ZEPTO_MARK_RESET: u8 = 82;
/// The fill of an order. It changes no book: a cancellation follows. Since 1.15.
pub const ZEPTO_MARK_FILL: u8 = 70;
/// A trade with the side of its taker, and without an id. Since 1.15.
pub const ZEPTO_MARK_TRADE: u8 = 84;
/// The same with its id. A feed also uses the marks from 128 on for that. Since 1.15.
pub const ZEPTO_MARK_TRADE_WITH_ID: u8 = 73;

/// The order, or the taker of a trade, buys. Since 1.15.
pub const ZEPTO_SIDE_BUY: u8 = 66;
/// It sells. Since 1.15.
pub const ZEPTO_SIDE_SELL: u8 = 65;
/// The source does not say. Since 1.15.
pub const ZEPTO_SIDE_UNKNOWN: u8 = 78;

const _: () = {
    use ::zepto_client::market::word::{mark, side};
    assert!(ZEPTO_MARK_BEST == mark::BEST && ZEPTO_MARK_LEVEL == mark::LEVEL);
    assert!(ZEPTO_MARK_BEST_BEFORE_TRADES == mark::BEST_BEFORE_TRADES);
    assert!(ZEPTO_MARK_BEST_AMONG_TRADES == mark::BEST_AMONG_TRADES);
    assert!(ZEPTO_MARK_ADD == mark::ADD && ZEPTO_MARK_MODIFY == mark::MODIFY);
    assert!(ZEPTO_MARK_CANCEL == mark::CANCEL && ZEPTO_MARK_RESET == mark::RESET);
    assert!(ZEPTO_MARK_FILL == mark::FILL && ZEPTO_MARK_TRADE == mark::TRADE);
    assert!(ZEPTO_MARK_TRADE_WITH_ID == mark::TRADE_WITH_ID && ZEPTO_SIDE_BUY == side::BUY);
    assert!(ZEPTO_SIDE_SELL == side::SELL && ZEPTO_SIDE_UNKNOWN == side::UNKNOWN);
};

/// A tick: one market event. Its layout is the one in the cluster's memory and never changes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[repr(C)]
pub struct zepto_tick {
    /// Sequence in its partition, in results. Ignored by ingest functions.
    pub sequence: u64,
    /// Event time of the source, ns since 1970. A program may also use times of its own, as in a
    /// simulation.
    pub event_time_ns: u64,
    /// Time when the source received the event, ns since 1970, or 0.
    pub receive_time_ns: u64,
    /// Symbol id from `zepto_symbol`, never 0.
    pub symbol: u32,
    /// Table: separates symbols of different kinds.
    pub table: u16,
    /// `ZEPTO_KIND_*`, or 128 to 254 for kinds of the application.
    pub kind: u8,
    /// For the application. `zepto-host feed` sets bit 0 if an event has no price: price and size
    /// are then 0, such as for a bid when nobody bids.
    pub flags: u8,
    /// Price in units of 1e-9.
    pub price: i64,
    /// Size in units of 1e-9. 0 means that there is no trade or quote, as when a price level is
    /// gone: the tick counts, but its price is not used in bars and aggregates.
    pub size: u64,
    /// For the application. In the second word, a tick can say what it is, for books, joins and
    /// exports: `ZEPTO_MARK_*` << 56 | `ZEPTO_SIDE_*` << 48 | an id of up to 48 bits.
    pub user: [u64; 2],
}

const _: () = {
    use core::mem::offset_of;
    assert!(size_of::<zepto_tick>() == size_of::<Tick>());
    assert!(align_of::<zepto_tick>() <= align_of::<Tick>());
    assert!(size_of::<zepto_tick>() == size_of::<Slot>());
    assert!(align_of::<zepto_tick>() == align_of::<Slot>());
    assert!(offset_of!(zepto_tick, sequence) == offset_of!(Tick, sequence));
    assert!(offset_of!(zepto_tick, event_time_ns) == offset_of!(Tick, event_time_ns));
    assert!(offset_of!(zepto_tick, receive_time_ns) == offset_of!(Tick, receive_time_ns));
    assert!(offset_of!(zepto_tick, symbol) == offset_of!(Tick, symbol));
    assert!(offset_of!(zepto_tick, table) == offset_of!(Tick, table));
    assert!(offset_of!(zepto_tick, kind) == offset_of!(Tick, kind));
    assert!(offset_of!(zepto_tick, flags) == offset_of!(Tick, flags));
    assert!(offset_of!(zepto_tick, price) == offset_of!(Tick, price));
    assert!(offset_of!(zepto_tick, size) == offset_of!(Tick, size));
    assert!(offset_of!(zepto_tick, user) == offset_of!(Tick, user));
};

// A tick has the byte order of a slot only on little-endian machines.
const _: () = assert!(cfg!(target_endian = "little"));

impl zepto_tick {
    /// Views the tick as a slot, without a copy.
    #[inline(always)]
    pub(crate) fn slot(&self) -> &Slot {
        // SAFETY: both types have 64 bytes, no padding and an alignment of 8, and accept any bits.
        unsafe { &*core::ptr::from_ref(self).cast::<Slot>() }
    }

    /// Whether the event time and the receive time are the same moment in different units. Then one
    /// of them is wrong.
    pub(crate) fn has_mixed_units(&self) -> bool {
        let event = self.event_time_ns;
        let receive = self.receive_time_ns;
        unit_beside(event, receive).or(unit_beside(receive, event)).is_some()
    }

    /// Views ticks in this layout, without a copy.
    pub(crate) fn all(ticks: &[Tick]) -> &[Self] {
        // SAFETY: both types have the same fields at the same offsets, as asserted above.
        unsafe { core::slice::from_raw_parts(ticks.as_ptr().cast(), ticks.len()) }
    }

    pub(crate) fn of(tick: &Tick) -> Self {
        Self {
            sequence: tick.sequence,
            event_time_ns: tick.event_time_ns,
            receive_time_ns: tick.receive_time_ns,
            symbol: tick.symbol,
            table: tick.table,
            kind: tick.kind,
            flags: tick.flags,
            price: tick.price,
            size: tick.size,
            user: tick.user,
        }
    }
}
