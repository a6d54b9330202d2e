//! One tick of a plugin. Its kind says what it means; how that is stored is the host's business.

use crate::read::{Fields, Malformed};
use core::fmt;
use core::mem::offset_of;
use zepto_abi::plugin::{self as abi, TICK_AFTER_GAP, TICK_NO_PRICE};

/// Why an element of a list is no tick.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MalformedTick {
    /// This version does not know its kind.
    Kind(u8),
    /// There is no such side.
    Side(u8),
    /// Its flags are not known, or its symbol is outside the message.
    Other(Malformed),
}

impl fmt::Display for MalformedTick {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Kind(kind) => write!(f, "a tick has the kind {kind}, which is no ZP_TICK_*"),
            Self::Side(side) => write!(f, "a tick has the side {side}, which is no ZP_SIDE_*"),
            Self::Other(malformed) => write!(f, "in a tick, {malformed}"),
        }
    }
}

impl core::error::Error for MalformedTick {}

/// What a tick means.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
#[non_exhaustive]
pub enum TickKind {
    /// A trade. It may have an id, and the side of its taker.
    Trade = abi::TICK_TRADE,
    /// Takes back the trade with this id. Its price and size are those of the trade, or 0.
    TradeCancel = abi::TICK_TRADE_CANCEL,
    /// The best price of a side. Without a price, the side is empty.
    Best = abi::TICK_BEST,
    /// The new size of one price of a side. Size 0 removes the level.
    Level = abi::TICK_LEVEL,
    /// A book of levels begins, empty.
    LevelsClear = abi::TICK_LEVELS_CLEAR,
    /// A new order. Like all ticks of an order, it needs a side and an id.
    OrderAdd = abi::TICK_ORDER_ADD,
    /// The order has this price and size from now on.
    OrderModify = abi::TICK_ORDER_MODIFY,
    /// The order loses this size.
    OrderCancel = abi::TICK_ORDER_CANCEL,
    /// The order was filled. That changes no book, so a cancellation follows.
    OrderFill = abi::TICK_ORDER_FILL,
    /// A book of orders begins, empty.
    OrdersClear = abi::TICK_ORDERS_CLEAR,
    /// A bid or an ask that does not say whether it is a best price or a level.
    Quote = abi::TICK_QUOTE,
    /// Any other tick. Its id is its second user word.
    Other = abi::TICK_OTHER,
}

impl TickKind {
    #[inline]
    fn of(code: u8) -> Option<Self> {
        Some(match code {
            abi::TICK_TRADE => Self::Trade,
            abi::TICK_TRADE_CANCEL => Self::TradeCancel,
            abi::TICK_BEST => Self::Best,
            abi::TICK_LEVEL => Self::Level,
            abi::TICK_LEVELS_CLEAR => Self::LevelsClear,
            abi::TICK_ORDER_ADD => Self::OrderAdd,
            abi::TICK_ORDER_MODIFY => Self::OrderModify,
            abi::TICK_ORDER_CANCEL => Self::OrderCancel,
            abi::TICK_ORDER_FILL => Self::OrderFill,
            abi::TICK_ORDERS_CLEAR => Self::OrdersClear,
            abi::TICK_QUOTE => Self::Quote,
            abi::TICK_OTHER => Self::Other,
            _ => return None,
        })
    }
}

/// The side of a quote, of an order, or of the taker of a trade.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum Side {
    /// A bid, or a taker that buys.
    Buy = abi::SIDE_BUY,
    /// An ask, or a taker that sells.
    Sell = abi::SIDE_SELL,
}

/// What the sale conditions of a trade keep it from counting for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SaleLimits {
    /// It is never the open, the close or the last price.
    pub no_last: bool,
    /// It is never the high or the low.
    pub no_range: bool,
    /// It adds no volume.
    pub no_volume: bool,
    /// It would count for everything, had it happened in the regular hours.
    pub is_extended_hours: bool,
}

/// All flags of a tick.
const FLAGS: u16 = 2 * abi::TICK_EXTENDED_HOURS - 1;

/// A tick. Begin with [`Self::new`], and set the fields that its kind has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Tick<'a> {
    /// What it means.
    pub kind: TickKind,
    /// The name of its symbol, in UTF-8.
    pub symbol: &'a [u8],
    /// Time of the event: ns since 1970, or [since midnight](crate::TicksWriter::set_zone).
    pub event_time_ns: u64,
    /// Time of its receipt, or 0.
    pub receive_time_ns: u64,
    /// Price in units of 1e-9.
    pub price: Option<i64>,
    /// Size in units of 1e-9.
    pub size: u64,
    /// Its side, if that is known.
    pub side: Option<Side>,
    /// The id of the order or the trade, or 0.
    pub id: u64,
    /// Whether the source has lost changes of the book before this one.
    pub is_after_gap: bool,
    /// What a trade does not count for.
    pub limits: SaleLimits,
    /// In the input of a transform: 0, 1, 2 and so on, as the symbols first appear.
    pub symbol_index: u32,
    /// For a transform: 0 for none, a vendor's number up to 895, or 896 plus a capital letter.
    pub venue: u16,
    /// For a transform and [`TickKind::Other`]: the kind that is stored.
    pub other_kind: u8,
}

impl<'a> Tick<'a> {
    /// A tick without a price, a size, a side or an id.
    #[inline]
    pub const fn new(kind: TickKind, symbol: &'a [u8], event_time_ns: u64) -> Self {
        Self {
            kind,
            symbol,
            event_time_ns,
            receive_time_ns: 0,
            price: None,
            size: 0,
            side: None,
            id: 0,
            is_after_gap: false,
            limits: SaleLimits {
                no_last: false,
                no_range: false,
                no_volume: false,
                is_extended_hours: false,
            },
            symbol_index: 0,
            venue: 0,
            other_kind: 0,
        }
    }

    /// Reads an element of a list of ticks, of a decoder or of a transform.
    #[inline(always)]
    pub(crate) fn read(fields: Fields<'a>) -> Result<Self, MalformedTick> {
        let kind = fields.u8(offset_of!(abi::Tick, kind));
        let flags = fields.u16(offset_of!(abi::Tick, flags));
        if flags & !FLAGS != 0 {
            return Err(MalformedTick::Other(Malformed::Flags(flags.into())));
        }
        let side = match fields.u8(offset_of!(abi::Tick, side)) {
            0 => None,
            abi::SIDE_BUY => Some(Side::Buy),
            abi::SIDE_SELL => Some(Side::Sell),
            side => return Err(MalformedTick::Side(side)),
        };
        let price = fields.u64(offset_of!(abi::Tick, price)).cast_signed();
        Ok(Self {
            kind: TickKind::of(kind).ok_or(MalformedTick::Kind(kind))?,
            symbol: fields.bytes(offset_of!(abi::Tick, symbol)).map_err(MalformedTick::Other)?,
            event_time_ns: fields.u64(offset_of!(abi::Tick, event_time_ns)),
            receive_time_ns: fields.u64(offset_of!(abi::Tick, receive_time_ns)),
            price: (flags & TICK_NO_PRICE == 0).then_some(price),
            size: fields.u64(offset_of!(abi::Tick, size)),
            side,
            id: fields.u64(offset_of!(abi::Tick, id)),
            is_after_gap: flags & TICK_AFTER_GAP != 0,
            limits: SaleLimits {
                no_last: flags & abi::TICK_NO_LAST != 0,
                no_range: flags & abi::TICK_NO_RANGE != 0,
                no_volume: flags & abi::TICK_NO_VOLUME != 0,
                is_extended_hours: flags & abi::TICK_EXTENDED_HOURS != 0,
            },
            symbol_index: fields.u32(offset_of!(abi::BatchTick, symbol_index)),
            venue: fields.u16(offset_of!(abi::BatchTick, venue)),
            other_kind: fields.u8(offset_of!(abi::BatchTick, other_kind)),
        })
    }

    /// The bytes of an element of a list, whose symbol is at this place in the message. `N` is the
    /// size of the ticks of a decoder, or of a transform.
    #[inline(always)]
    pub(crate) fn bytes<const N: usize>(&self, symbol_at: u32, symbol_len: u32) -> [u8; N] {
        let mut bytes = [0; N];
        let mut put = |at: usize, field: &[u8]| bytes[at..at + field.len()].copy_from_slice(field);
        let symbol = offset_of!(abi::Tick, symbol);
        let flag = |is_set: bool, flag: u16| if is_set { flag } else { 0 };
        let flags = flag(self.price.is_none(), TICK_NO_PRICE)
            | flag(self.is_after_gap, TICK_AFTER_GAP)
            | flag(self.limits.no_last, abi::TICK_NO_LAST)
            | flag(self.limits.no_range, abi::TICK_NO_RANGE)
            | flag(self.limits.no_volume, abi::TICK_NO_VOLUME)
            | flag(self.limits.is_extended_hours, abi::TICK_EXTENDED_HOURS);
        put(offset_of!(abi::Tick, event_time_ns), &self.event_time_ns.to_le_bytes());
        put(offset_of!(abi::Tick, receive_time_ns), &self.receive_time_ns.to_le_bytes());
        put(offset_of!(abi::Tick, price), &self.price.unwrap_or(0).to_le_bytes());
        put(offset_of!(abi::Tick, size), &self.size.to_le_bytes());
        put(offset_of!(abi::Tick, id), &self.id.to_le_bytes());
        put(symbol + offset_of!(abi::Span, off), &symbol_at.to_le_bytes());
        put(symbol + offset_of!(abi::Span, len), &symbol_len.to_le_bytes());
        put(offset_of!(abi::Tick, kind), &[self.kind as u8]);
        put(offset_of!(abi::Tick, side), &[self.side.map_or(0, |side| side as u8)]);
        put(offset_of!(abi::Tick, flags), &flags.to_le_bytes());
        if N == size_of::<abi::BatchTick>() {
            put(offset_of!(abi::BatchTick, symbol_index), &self.symbol_index.to_le_bytes());
            put(offset_of!(abi::BatchTick, venue), &self.venue.to_le_bytes());
            put(offset_of!(abi::BatchTick, other_kind), &[self.other_kind]);
        }
        bytes
    }
}
