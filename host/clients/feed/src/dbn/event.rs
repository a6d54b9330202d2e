//! One record to its ticks.
//!
//! Every byte of a record is data: an action or a side that DBN does not have is a [`Fault`], never
//! a guess.

use dbn::{
    BboMsg, BidAskPair, CbboMsg, Cmbp1Msg, ConsolidatedBidAskPair, MboMsg, Mbp1Msg, Mbp10Msg,
    RType, RecordRef, Schema, TradeMsg, UNDEF_ORDER_SIZE, UNDEF_PRICE, UNDEF_TIMESTAMP,
};
use zepto_abi::Kind;
use zepto_market::word;
use zepto_store::query::NO_PRICE;

use crate::books::{Books, Entry, Level};
use crate::error::Fault;
use crate::options::{Clock, Options};
use crate::publishers::{Published, set_order_id};
use crate::{Notes, Row};

/// One contract or share in units of 1e-9.
const UNIT: u64 = 1_000_000_000;

/// A market event, as its record says.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Event {
    pub(super) instrument_id: u32,
    publisher_id: u16,
    event_time_ns: u64,
    receive_time_ns: u64,
    flags: u8,
    /// A trade or an order; quotes at fixed intervals have none.
    deal: Option<Deal>,
    /// The best bid and ask, each with its venue.
    best: Option<[(Level, u16); 2]>,
    is_consolidated: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Deal {
    price: i64,
    size: u32,
    action: [u8; 1],
    side: [u8; 1],
    /// Set only for market-by-order (`mbo`) records.
    order_id: Option<u64>,
}

/// Reads the fields that the messages have in common.
macro_rules! event {
    ($message:ident, $deal:expr, $best:expr) => {
        Event {
            instrument_id: $message.hd.instrument_id,
            publisher_id: $message.hd.publisher_id,
            event_time_ns: $message.hd.ts_event,
            receive_time_ns: $message.ts_recv,
            flags: $message.flags.raw(),
            deal: $deal,
            best: $best,
            is_consolidated: false,
        }
    };
}

macro_rules! deal {
    ($message:ident, $order_id:expr) => {
        Some(Deal {
            price: $message.price,
            size: $message.size,
            action: [$message.action as u8],
            side: [$message.side as u8],
            order_id: $order_id,
        })
    };
}

fn level(price: i64, size: u32) -> Level {
    (price != UNDEF_PRICE && size != UNDEF_ORDER_SIZE).then(|| (price, u64::from(size) * UNIT))
}

pub(super) fn sides(pair: &BidAskPair) -> [Level; 2] {
    [level(pair.bid_px, pair.bid_sz), level(pair.ask_px, pair.ask_sz)]
}

/// The levels of a record behind its best ones.
pub(super) fn deeper_levels(record: RecordRef<'_>) -> &[BidAskPair] {
    record.get::<Mbp10Msg>().map_or(&[], |mbp| &mbp.levels[1..])
}

fn best(pair: &BidAskPair, venue: u16) -> Option<[(Level, u16); 2]> {
    Some(sides(pair).map(|level| (level, venue)))
}

/// Whether records of a schema become ticks.
pub(super) fn has_ticks(schema: Schema) -> bool {
    matches!(
        schema,
        Schema::Trades
            | Schema::Tbbo
            | Schema::Mbp1
            | Schema::Mbp10
            | Schema::Mbo
            | Schema::Bbo1S
            | Schema::Bbo1M
            | Schema::Cmbp1
            | Schema::Cbbo1S
            | Schema::Cbbo1M
            | Schema::Tcbbo
    )
}

/// How records that are no market events are counted.
pub(super) fn note(rtype: RType) -> &'static str {
    match rtype {
        RType::Error => "gateway error record, no tick",
        RType::Imbalance => "imbalance record, no tick",
        RType::InstrumentDef => "instrument definition record, no tick",
        RType::Statistics => "statistics record, no tick",
        RType::Status => "status record, no tick",
        RType::System => "system record, no tick",
        _ => "bar, no tick",
    }
}

impl Event {
    /// Reads a market event; `None` for another record.
    ///
    /// # Errors
    /// The record is shorter than its type.
    #[inline]
    pub(super) fn of(record: RecordRef<'_>) -> Result<Option<Self>, Fault> {
        macro_rules! read {
            ($type:ty, $message:ident => $event:expr) => {
                if record.has::<$type>() {
                    let $message = record.try_get::<$type>().map_err(|_| Fault::RecordLength)?;
                    return Ok(Some($event));
                }
            };
        }
        read!(TradeMsg, trade => event!(trade, deal!(trade, None), None));
        read!(Mbp1Msg, mbp => {
            event!(mbp, deal!(mbp, None), best(&mbp.levels[0], mbp.hd.publisher_id))
        });
        read!(MboMsg, mbo => event!(mbo, deal!(mbo, Some(mbo.order_id)), None));
        read!(Mbp10Msg, mbp => {
            event!(mbp, deal!(mbp, None), best(&mbp.levels[0], mbp.hd.publisher_id))
        });
        read!(BboMsg, bbo => event!(bbo, None, best(&bbo.levels[0], bbo.hd.publisher_id)));
        read!(Cmbp1Msg, cmbp => event!(cmbp, deal!(cmbp, None), None).with_all(&cmbp.levels[0]));
        read!(CbboMsg, cbbo => event!(cbbo, None, None).with_all(&cbbo.levels[0]));
        Ok(None)
    }

    /// The same event with the best quote of all venues.
    fn with_all(self, pair: &ConsolidatedBidAskPair) -> Self {
        let bid = (level(pair.bid_px, pair.bid_sz), pair.bid_pb);
        let ask = (level(pair.ask_px, pair.ask_sz), pair.ask_pb);
        Self { best: Some([bid, ask]), is_consolidated: true, ..self }
    }

    /// Checks that every field has a value that DBN knows.
    ///
    /// # Errors
    /// What is wrong, and the byte that is to blame, if there is one.
    #[inline]
    pub(super) fn check(&self) -> Result<(), (Fault, Option<u8>)> {
        let Some(deal) = &self.deal else {
            let is_timed = self.receive_time_ns != UNDEF_TIMESTAMP;
            return if is_timed { Ok(()) } else { Err((Fault::TimeUndefined, None)) };
        };
        if !matches!(deal.side, [b'B' | b'A' | b'N']) {
            return Err((Fault::SideUnknown, Some(deal.side[0])));
        }
        if !matches!(deal.action, [b'T' | b'F' | b'R' | b'A' | b'C' | b'M' | b'N']) {
            return Err((Fault::ActionUnknown, Some(deal.action[0])));
        }
        if self.event_time_ns == UNDEF_TIMESTAMP {
            return Err((Fault::TimeUndefined, None));
        }
        let Some(kind) = self.kind() else { return Ok(()) };
        if deal.price == UNDEF_PRICE && matches!(kind, Kind::TRADE | Kind::FILL) {
            return Err((Fault::PriceUndefined, None));
        }
        if deal.size == UNDEF_ORDER_SIZE && kind != Kind::CLEAR {
            return Err((Fault::SizeUndefined, None));
        }
        Ok(())
    }

    /// The kind of the deal's tick; `None` if it only changed the quote.
    #[inline]
    fn kind(&self) -> Option<u8> {
        match self.deal?.action {
            [b'T'] => Some(Kind::TRADE),
            _ if self.best.is_some() => None,
            [b'F'] => Some(Kind::FILL),
            [b'R'] => Some(Kind::CLEAR),
            _ => Some(Kind::OTHER),
        }
    }

    /// The time at which the instrument's symbol is looked up: by DBN's rule, the receive time, or
    /// else the event time.
    #[inline]
    pub(super) fn named_at_ns(&self) -> u64 {
        match self.receive_time_ns {
            UNDEF_TIMESTAMP => self.event_time_ns,
            time_ns => time_ns,
        }
    }

    /// The entry of an event that was checked.
    #[inline]
    pub(super) fn entry(
        &self,
        symbol: u32,
        options: &Options,
        books: &mut Books,
        notes: &mut Notes,
    ) -> Entry {
        let is_received = self.receive_time_ns != UNDEF_TIMESTAMP;
        let by_receipt = is_received && (options.clock == Clock::Receive || self.deal.is_none());
        let row = Row {
            event_time_ns: if by_receipt { self.receive_time_ns } else { self.event_time_ns },
            receive_time_ns: if is_received { self.receive_time_ns } else { 0 },
            symbol,
            flags: self.flags & !NO_PRICE,
            ..Row::default()
        };
        let mut entry = Entry { row, ..Entry::default() };
        if let (Some(deal), Some(kind)) = (&self.deal, self.kind()) {
            let [action] = deal.action;
            let [side] = deal.side;
            let is_priced = deal.price != UNDEF_PRICE;
            let is_sized = deal.size != UNDEF_ORDER_SIZE;
            entry.has_event = true;
            entry.row = Row {
                kind,
                price: if is_priced { deal.price } else { 0 },
                size: if is_sized { u64::from(deal.size) * UNIT } else { 0 },
                flags: if is_priced { row.flags } else { row.flags | NO_PRICE },
                word: word::of(action, side, self.publisher_id.into()),
                ..row
            };
            if deal.order_id.is_some() {
                set_order_id(&mut entry.row, deal.order_id, options.rules, notes);
            }
        }
        if let Some([(bid, bid_venue), (ask, ask_venue)]) = self.best {
            entry.sides = [Some(bid), Some(ask)];
            entry.venues = [bid_venue, ask_venue];
        }
        let published = Published {
            publisher: self.publisher_id,
            instrument: self.instrument_id,
            is_consolidated: self.is_consolidated,
            is_sample: self.deal.is_none(),
        };
        published.describe(&mut entry, books);
        entry
    }
}
