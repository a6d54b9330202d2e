//! What a record is: a trade, a level of a book, or only a quote.

use zepto_abi::Kind;
use zepto_market::word::{self, mark, side};
use zepto_store::query::KIND_NAMES;

use super::{Bad, Record};
use crate::error::Fault;
use crate::options::KindName;

/// Further values of a kind column that mean a trade. Some trade exports put the order type there.
const TRADES: [&str; 4] = ["match", "last_match", "limit", "market"];
/// MetaTrader's flags for a new last price or volume, for a buy, and for a sell.
const TRADED: u64 = 8 | 16;
const BOUGHT: u64 = 32;
const SOLD: u64 = 64;

/// How the kind of a row is found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kinds {
    /// In a column.
    Column(usize),
    /// In a column of sides, in which `b` is a bid.
    Levels(usize),
    /// All rows have this kind.
    Constant(u8),
    /// By the side: buy and sell are trades, bid and ask are quotes.
    Side(usize),
    /// By Databento's action: T is a trade.
    Action(usize),
    /// By the side of a level in Binance's books, and by how it is updated.
    Depth { side: usize, update: usize },
    /// By MetaTrader's flags, because each quote row may repeat the last trade.
    Flags(Option<usize>),
}

/// The second user word of a trade whose taker (aggressor) is on `side`.
pub(super) const fn trade(side: u8) -> u64 {
    word::of(mark::TRADE, side, 0)
}

/// Whether a row may lack its price: it clears the book or cancels a trade, or Databento's action
/// is N.
pub(super) fn may_lack_price(kind: u8, row_word: u64) -> bool {
    kind == Kind::CLEAR
        || matches!(word::parts(row_word).0, mark::NO_ACTION | mark::TRADE_CANCELLED)
}

impl Kinds {
    /// Whether a record is a report about an earlier trade.
    pub(super) fn is_report(self, record: &impl Record, names: &[KindName]) -> bool {
        matches!(self, Self::Column(column) if report_of(record.text(column), names).is_some())
    }

    /// The kind and the word of a record's event; `None` if it only changes the quote.
    #[inline(always)]
    pub(super) fn read(
        self,
        record: &impl Record,
        side: Option<usize>,
        has_quote: bool,
        names: &[KindName],
    ) -> Result<Option<(u8, u64)>, Bad> {
        let side = side.map(|column| record.text(column));
        Ok(Some(match self {
            Self::Column(column) | Self::Levels(column) => {
                let field = usual_name(record.text(column), names);
                let level = || level_of(field).filter(|_| self == Self::Levels(column));
                let Some(kind) = kind_of(field).or_else(level) else {
                    if has_quote && field.eq_ignore_ascii_case(b"quote") {
                        return Ok(None);
                    }
                    let report = report_of(record.text(column), names);
                    return report.map(Some).ok_or(Bad::Value(Fault::KindUnknown, column));
                };
                let taker = side.filter(|_| kind == Kind::TRADE).and_then(taker_of);
                (kind, taker.map_or(0, trade))
            }
            Self::Constant(kind) => (kind, 0),
            Self::Side(column) => {
                let field = record.text(column);
                match (taker_of(field), kind_of(field)) {
                    (Some(taker), _) => (Kind::TRADE, trade(taker)),
                    (_, Some(kind @ (Kind::BID | Kind::ASK))) => (kind, 0),
                    _ if level_of(field).is_some() => {
                        return Err(Bad::Value(Fault::SideUnclear, column));
                    }
                    _ => return Err(Bad::Value(Fault::TradeSideUnknown, column)),
                }
            }
            Self::Action(column) => {
                let action = record.text(column).first().copied().unwrap_or(b'N');
                let side = side.and_then(|side| side.first().copied()).unwrap_or(b'N');
                let kind = match action {
                    b'T' => Kind::TRADE,
                    _ if has_quote => return Ok(None),
                    b'F' => Kind::FILL,
                    b'R' => Kind::CLEAR,
                    _ => Kind::OTHER,
                };
                (kind, word::of(action, side, 0))
            }
            Self::Depth { side, update } => {
                if !matches!(record.text(update), b"snap" | b"set") {
                    return Err(Bad::Value(Fault::UpdateType, update));
                }
                let kind = level_of(record.text(side));
                (kind.ok_or(Bad::Value(Fault::TradeSideUnknown, side))?, 0)
            }
            Self::Flags(None) => (Kind::TRADE, 0),
            Self::Flags(Some(column)) => {
                let flags = record.whole(column).ok_or(Bad::Value(Fault::Flags, column))?;
                let taker = match flags & (BOUGHT | SOLD) {
                    _ if flags & TRADED == 0 => return Ok(None),
                    BOUGHT => side::BUY,
                    SOLD => side::SELL,
                    _ => side::UNKNOWN,
                };
                (Kind::TRADE, trade(taker))
            }
        }))
    }

    pub(super) fn may_be_trade(self) -> bool {
        !matches!(self, Self::Constant(kind) if kind != Kind::TRADE)
    }

    /// The column that determines the kind, not counting a separate side column.
    pub(super) fn column(self) -> Option<usize> {
        match self {
            Self::Column(column) | Self::Levels(column) | Self::Action(column) => Some(column),
            Self::Depth { update, .. } => Some(update),
            Self::Flags(column) => column,
            Self::Constant(_) | Self::Side(_) => None,
        }
    }

    /// How the kinds are found, for people.
    pub(super) fn shown(self) -> &'static str {
        match self {
            Self::Column(_) | Self::Levels(_) => "by the column kind",
            Self::Constant(Kind::TRADE) => "all rows are trades",
            Self::Constant(_) => "all rows have the same",
            Self::Side(_) => "by the side: buy and sell are trades, bid and ask are quotes",
            Self::Action(_) => "by the action: T is a trade",
            Self::Depth { .. } => "levels of the book: b is a bid, a is an ask",
            Self::Flags(_) => "quotes, and trades where the last price is new",
        }
    }
}

/// The kind and the word of a record that the user has named as a report about an earlier trade.
#[cold]
fn report_of(value: &[u8], names: &[KindName]) -> Option<(u8, u64)> {
    let mark = match names.iter().find(|name| name.value.as_bytes() == value)?.kind {
        KindName::CANCEL => mark::TRADE_CANCELLED,
        KindName::CORRECTED => mark::TRADE_CORRECTED,
        _ => return None,
    };
    Some((Kind::OTHER, word::of(mark, side::UNKNOWN, word::ID_MASK)))
}

/// The value of a kind's column, or the kind that the user has given for it.
#[inline(always)]
pub(super) fn usual_name<'a>(value: &'a [u8], names: &[KindName]) -> &'a [u8] {
    let name = names.iter().find(|name| name.value.as_bytes() == value);
    name.map_or(value, |name| name.kind.as_bytes())
}

/// The side of the order that caused a trade: buy, sell or unknown, as in DBN.
#[inline]
pub(super) fn taker_of(text: &[u8]) -> Option<u8> {
    let is = |names: [&str; 3]| names.iter().any(|name| text.eq_ignore_ascii_case(name.as_bytes()));
    match () {
        () if is(["buy", "b", "buyer"]) => Some(side::BUY),
        () if is(["sell", "s", "seller"]) => Some(side::SELL),
        () if is(["unknown", "n", ""]) => Some(side::UNKNOWN),
        () => None,
    }
}

/// The side of a book as one letter.
fn level_of(text: &[u8]) -> Option<u8> {
    match text {
        b"b" | b"B" => Some(Kind::BID),
        b"a" | b"A" => Some(Kind::ASK),
        _ => None,
    }
}

#[inline]
pub(super) fn kind_of(text: &[u8]) -> Option<u8> {
    match text {
        b"bid" => Some(Kind::BID),
        b"ask" => Some(Kind::ASK),
        b"trade" => Some(Kind::TRADE),
        _ => {
            let is_it = |name: &&str| text.eq_ignore_ascii_case(name.as_bytes());
            let named = KIND_NAMES.iter().position(is_it).map(|kind| kind as u8);
            named.or_else(|| TRADES.iter().any(is_it).then_some(Kind::TRADE))
        }
    }
}
