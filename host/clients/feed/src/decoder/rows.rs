//! The ticks of a decoder to rows, with the marks and times that books and queries need.

use jiff::civil::Date;
use jiff::tz::TimeZone;
use zepto_abi::Kind;
use zepto_market::word::{self, ID_MASK, mark, side};
use zepto_message::{Side, Tick, TickKind, Ticks};
use zepto_store::query::NO_PRICE;

use crate::books::{Books, Entry, Skips};
use crate::error::{DecoderError, Fault, FeedError, Place, clip};
use crate::file::{Account, Fact};
use crate::publishers::set_order_id;
use crate::{Clock, Options, Row, Rules, parse_zone};

/// Makes the rows of one input.
pub(super) struct Rows {
    pub account: Account,
    books: Books,
    skips: Skips,
    /// The gaps that the decoder has reported. Each counts as a skipped row of its symbol.
    gaps: u64,
    clock: Clock,
    date: Option<Date>,
    /// The user's zone, which overrides that of the decoder.
    zone: Option<TimeZone>,
    epoch: Option<Epoch>,
    /// The number of the last tick, counted from 1.
    number: u64,
}

/// From when the decoder's times count.
struct Epoch {
    /// The zone as the decoder names it; empty for times since 1970.
    named: String,
    since_1970_ns: u64,
    /// The same for people.
    shown: String,
}

impl Rows {
    pub(super) fn new(account: Account, options: &Options) -> Self {
        Self {
            account,
            // No release with earlier rules had decoders.
            books: Books::new(&options.with_rules(Rules::Current)),
            skips: Skips::default(),
            gaps: 0,
            clock: options.clock,
            date: options.date,
            zone: options.zone.clone(),
            epoch: None,
            number: 0,
        }
    }

    /// Appends the rows of a reply to the bytes from `offset` on.
    pub(super) fn take(
        &mut self,
        ticks: &Ticks<'_>,
        offset: u64,
        out: &mut Vec<Row>,
    ) -> Result<(), FeedError> {
        if ticks.ticks().len() == 0 {
            return Ok(());
        }
        let epoch_ns =
            self.epoch_ns(ticks.zone).map_err(|why| self.account.undecodable(offset, why))?;
        for tick in ticks.ticks() {
            let tick = tick.map_err(|why| self.account.undecodable(offset, why.into()))?;
            self.number += 1;
            let place = Place::Row(self.number);
            let mut entry = match self.entry(&tick, epoch_ns) {
                Ok(entry) => entry,
                Err(fault) => {
                    self.account.refuse(place, fault, b"")?;
                    continue;
                }
            };
            let Some(symbol) = self.account.intern(place, tick.symbol)? else { continue };
            entry.row.symbol = symbol;
            if tick.is_after_gap {
                self.gaps += 1;
                self.skips.attribute(symbol);
            }
            // A gap shows at the next change of the book.
            if !matches!(tick.kind, TickKind::Trade | TickKind::TradeCancel | TickKind::OrderFill) {
                let lost = self.account.skipped.total() + self.gaps;
                entry.follows_gap = self.skips.precede(&entry, lost);
            }
            self.books.emit(&entry, out, &mut self.account.notes);
        }
        Ok(())
    }

    pub(super) fn facts(&self) -> Option<Fact> {
        self.epoch.as_ref().map(|epoch| ("times", format!("since {}", epoch.shown)))
    }

    /// The time since 1970 from which the times of a reply with this zone count.
    fn epoch_ns(&mut self, named: &str) -> Result<u64, DecoderError> {
        if let Some(epoch) = self.epoch.as_ref().filter(|epoch| epoch.named == named) {
            return Ok(epoch.since_1970_ns);
        }
        let (since_1970_ns, shown) = match self.date {
            None if named.is_empty() => (0, "1970".to_owned()),
            None => return Err(DecoderError::DateMissing),
            Some(_) if named.is_empty() => return Err(DecoderError::DateUnused),
            Some(date) => {
                let zone = self.zone.clone().or_else(|| parse_zone(named));
                let zone =
                    zone.ok_or_else(|| DecoderError::UnknownZone { zone: clip(named.as_bytes()) })?;
                let midnight =
                    date.to_zoned_datetime(zone).map_err(|_| DecoderError::DateOutOfRange)?;
                let ns = midnight.timestamp().as_nanosecond().try_into();
                (ns.map_err(|_| DecoderError::DateOutOfRange)?, midnight.to_string())
            }
        };
        self.epoch = Some(Epoch { named: named.to_owned(), since_1970_ns, shown });
        Ok(since_1970_ns)
    }

    /// What a tick says, without its symbol.
    #[inline(always)]
    fn entry(&mut self, tick: &Tick<'_>, epoch_ns: u64) -> Result<Entry, Fault> {
        let absolute = |time_ns: u64| time_ns.checked_add(epoch_ns).ok_or(Fault::TimeOutOfRange);
        let is_received = tick.receive_time_ns != 0;
        let receive_time_ns = if is_received { absolute(tick.receive_time_ns)? } else { 0 };
        let by_receipt = is_received && self.clock == Clock::Receive;
        let event_time_ns =
            if by_receipt { receive_time_ns } else { absolute(tick.event_time_ns)? };
        let bare = Row { event_time_ns, receive_time_ns, ..Row::default() };
        let flags = if tick.price.is_none() { NO_PRICE } else { 0 };
        let row = Row { price: tick.price.unwrap_or(0), size: tick.size, flags, ..bare };
        let side = match tick.side {
            Some(Side::Buy) => side::BUY,
            Some(Side::Sell) => side::SELL,
            None => side::UNKNOWN,
        };
        let book_side =
            || tick.side.map(|side| usize::from(side == Side::Sell)).ok_or(Fault::SideMissing);
        let priced = || tick.price.ok_or(Fault::PriceMissing);
        let clear = |word| Row { kind: Kind::CLEAR, flags: NO_PRICE, word, ..bare };
        let notes = &mut self.account.notes;
        let mut of_order = |kind, mark| {
            book_side()?;
            let mut row = Row { kind, word: word::of(mark, side, 0), ..row };
            let id = Some(tick.id).filter(|id| *id != 0).ok_or(Fault::IdMissing)?;
            set_order_id(&mut row, Some(id), Rules::Current, notes);
            Ok::<_, Fault>(row)
        };
        let row = match tick.kind {
            TickKind::OrderAdd => of_order(Kind::OTHER, mark::ADD)?,
            TickKind::OrderModify => of_order(Kind::OTHER, mark::MODIFY)?,
            TickKind::OrderCancel => of_order(Kind::OTHER, mark::CANCEL)?,
            TickKind::OrderFill => of_order(Kind::FILL, mark::FILL)?,
            TickKind::OrdersClear => clear(word::of(mark::RESET, side::UNKNOWN, 0)),
            TickKind::LevelsClear => clear(word::of(mark::LEVEL, 0, 0)),
            TickKind::Level => {
                priced()?;
                let kind = [Kind::BID, Kind::ASK][book_side()?];
                Row { kind, word: word::of(mark::LEVEL, 0, 0), ..row }
            }
            TickKind::Best => {
                let kind = [Kind::BID, Kind::ASK][book_side()?];
                let size = if tick.price.is_some() { tick.size } else { 0 };
                Row { kind, size, word: word::of(mark::BEST, 0, 0), ..row }
            }
            TickKind::Trade => {
                priced()?;
                if tick.id > ID_MASK {
                    notes.count("trade whose id is not below 2^48, kept without it");
                }
                let word = match tick.id {
                    1..=ID_MASK => word::of(mark::TRADE_WITH_ID, side, tick.id),
                    _ => word::of(mark::TRADE, side, 0),
                };
                Row { kind: Kind::TRADE, word, ..row }
            }
            TickKind::TradeCancel if (1..ID_MASK).contains(&tick.id) => {
                let word = word::of(mark::TRADE_CANCELLED, side, tick.id);
                Row { kind: Kind::OTHER, word, ..row }
            }
            TickKind::TradeCancel => return Err(Fault::IdMissing),
        };
        Ok(Entry { row, has_event: true, ..Entry::default() })
    }
}
