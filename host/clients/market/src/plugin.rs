//! Ticks as plugins see them, whose kinds say what they mean, and as they are stored.

use crate::word::{self, ID_MASK, mark, side};
use crate::{BookKind, Extras, Venue};
use zepto_abi::{Kind, Tick};
use zepto_core::sale::{Conditions, flag, limits_of};
use zepto_message::{self as message, SaleLimits, Side, TickKind};
use zepto_store::query::{NO_PRICE, price_of};

/// What keeps the tick of a plugin from being stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, thiserror::Error)]
pub enum Unfit {
    /// It needs a side.
    #[error("a quote or an order no side")]
    Side,
    /// It needs a price.
    #[error("a trade or a level no price")]
    Price,
    /// It needs an id.
    #[error("an order no id, or the cancellation of a trade none below 2^48")]
    Id,
    /// There is no such venue.
    #[error("a tick a venue that is no number up to 895, and no capital letter plus 896")]
    Venue,
    /// No tick is stored with this kind.
    #[error("a tick a kind that cannot be stored")]
    Kind,
}

/// The stored form of a plugin's tick, without its times and its symbol.
#[derive(Clone, Copy, Debug)]
pub struct Stored {
    /// One of [`Kind`].
    pub kind: u8,
    /// Its flags.
    pub flags: u8,
    /// Price in units of 1e-9.
    pub price: i64,
    /// Size in units of 1e-9.
    pub size: u64,
    /// The second user word.
    pub word: u64,
    /// What goes into the first one. A gap is left to the caller.
    pub extras: Extras,
}

impl Stored {
    /// A trade whose id is not below 2^48 is kept without it.
    ///
    /// # Errors
    /// The tick lacks what its kind needs.
    #[inline(always)]
    pub fn of(tick: &message::Tick<'_>) -> Result<Self, Unfit> {
        let venue = match tick.venue {
            0 => None,
            code => Some(Venue::of_stored_code(code).ok_or(Unfit::Venue)?),
        };
        let extras = Extras { venue, ..Extras::default() };
        let flags = if tick.price.is_none() { NO_PRICE } else { 0 };
        let price = tick.price.unwrap_or(0);
        let plain = Self { kind: Kind::OTHER, flags, price, size: tick.size, word: 0, extras };
        let side = match tick.side {
            Some(Side::Buy) => side::BUY,
            Some(Side::Sell) => side::SELL,
            None => side::UNKNOWN,
        };
        let quote = |mark| {
            let kind =
                if tick.side.ok_or(Unfit::Side)? == Side::Buy { Kind::BID } else { Kind::ASK };
            let size = if tick.price.is_some() { tick.size } else { 0 };
            Ok(Self { kind, size, word: word::of(mark, 0, 0), ..plain })
        };
        let order = |kind, mark| {
            tick.side.ok_or(Unfit::Side)?;
            let (bits, upper_id) = word::split_order_id(tick.id);
            let extras = Extras { upper_id, ..extras };
            let order = Self { kind, word: word::of(mark, side, bits), extras, ..plain };
            if tick.id == 0 { Err(Unfit::Id) } else { Ok(order) }
        };
        let clear =
            |word| Self { kind: Kind::CLEAR, flags: NO_PRICE, price: 0, size: 0, word, extras };
        match tick.kind {
            TickKind::OrderAdd => order(Kind::OTHER, mark::ADD),
            TickKind::OrderModify => order(Kind::OTHER, mark::MODIFY),
            TickKind::OrderCancel => order(Kind::OTHER, mark::CANCEL),
            TickKind::OrderFill => order(Kind::FILL, mark::FILL),
            TickKind::OrdersClear => Ok(clear(word::of(mark::RESET, side::UNKNOWN, 0))),
            TickKind::LevelsClear => Ok(clear(word::of(mark::LEVEL, 0, 0))),
            TickKind::Level | TickKind::Trade if tick.price.is_none() => Err(Unfit::Price),
            TickKind::Level => quote(mark::LEVEL),
            TickKind::Best => quote(mark::BEST),
            TickKind::Quote => quote(if venue.is_some() { mark::PLAIN } else { 0 }),
            TickKind::Trade => {
                let word = match tick.id {
                    1..=ID_MASK => word::of(mark::TRADE_WITH_ID, side, tick.id),
                    _ => word::of(mark::TRADE, side, 0),
                };
                let flags = flags_of(tick.limits);
                let extras =
                    Extras { conditions: (flags != 0).then(Conditions::default), ..extras };
                Ok(Self { kind: Kind::TRADE, flags, word, extras, ..plain })
            }
            TickKind::TradeCancel if (1..ID_MASK).contains(&tick.id) => {
                Ok(Self { word: word::of(mark::TRADE_CANCELLED, side, tick.id), ..plain })
            }
            TickKind::TradeCancel => Err(Unfit::Id),
            TickKind::Other if tick.other_kind != Kind::CONTROL => {
                Ok(Self { kind: tick.other_kind, word: tick.id, ..plain })
            }
            _ => Err(Unfit::Kind),
        }
    }
}

#[inline(always)]
fn flags_of(limits: SaleLimits) -> u8 {
    let bit = |is_set: bool, bit: u8| if is_set { bit } else { 0 };
    bit(limits.no_last, flag::NO_LAST)
        | bit(limits.no_range, flag::NO_RANGE)
        | bit(limits.no_volume, flag::NO_VOLUME)
        | bit(limits.is_extended_hours, flag::EXTENDED_HOURS)
}

/// What a transform sees of a stored tick. It does not see a change that is
/// [restated](Extras::is_restated), because the same change follows when it took effect.
#[inline(always)]
pub fn shown<'a>(stored: &Tick, symbol: &'a [u8]) -> Option<message::Tick<'a>> {
    let extras = Extras::of(stored);
    if extras.is_restated && stored.kind != Kind::TRADE {
        return None;
    }
    let (mark, side, _) = word::parts(stored.user[1]);
    let own_side = match side {
        side::BUY if mark != 0 => Some(Side::Buy),
        side::SELL if mark != 0 => Some(Side::Sell),
        _ => None,
    };
    let mut tick = message::Tick::new(TickKind::Other, symbol, stored.event_time_ns);
    tick.receive_time_ns = stored.receive_time_ns;
    tick.price = price_of(stored);
    tick.size = stored.size;
    tick.is_after_gap = extras.follows_gap;
    tick.venue = Venue::code(extras.venue);
    let mut order = |kind| {
        let id = word::order_id(stored.user[1], extras)?;
        (tick.side, tick.id) = (Some(own_side?), id);
        Some(kind)
    };
    let kind = match (stored.kind, mark) {
        (Kind::TRADE, _) | (Kind::OTHER, mark::TRADE_CANCELLED) => {
            let limits = limits_of(stored.kind, stored.flags, stored.user);
            tick.limits = SaleLimits {
                no_last: limits & flag::NO_LAST != 0,
                no_range: limits & flag::NO_RANGE != 0,
                no_volume: limits & flag::NO_VOLUME != 0,
                is_extended_hours: limits & flag::EXTENDED_HOURS != 0,
            };
            (tick.side, tick.id) = (own_side, word::id_of(stored).unwrap_or(0));
            let is_trade = stored.kind == Kind::TRADE;
            if is_trade {
                Some(TickKind::Trade)
            } else {
                (tick.id != 0).then_some(TickKind::TradeCancel)
            }
        }
        (Kind::BID | Kind::ASK, _) => {
            tick.side = Some(if stored.kind == Kind::BID { Side::Buy } else { Side::Sell });
            Some(match BookKind::of(stored) {
                Some(BookKind::Top) => TickKind::Best,
                Some(BookKind::Levels) if tick.price.is_some() => TickKind::Level,
                _ => TickKind::Quote,
            })
        }
        (Kind::OTHER, mark::ADD | mark::ADD_AGAIN) => order(TickKind::OrderAdd),
        (Kind::OTHER, mark::MODIFY | mark::MODIFY_AGAIN) => order(TickKind::OrderModify),
        (Kind::OTHER, mark::CANCEL | mark::CANCEL_AGAIN) => order(TickKind::OrderCancel),
        (Kind::FILL, mark::FILL) => order(TickKind::OrderFill),
        (Kind::CLEAR, mark::RESET) => Some(TickKind::OrdersClear),
        (Kind::CLEAR, mark::LEVEL) => Some(TickKind::LevelsClear),
        _ => None,
    };
    match kind {
        Some(kind) => tick.kind = kind,
        None => (tick.other_kind, tick.id) = (stored.kind, stored.user[1]),
    }
    Some(tick)
}
