//! The ticks of a decoder to rows, with the marks and times that books and queries need.

use jiff::civil::Date;
use jiff::tz::TimeZone;
use zepto_market::plugin::Stored;
use zepto_market::word::ID_MASK;
use zepto_message::{Tick, TickKind, Ticks};

use crate::books::{Books, Entry, Skips};
use crate::error::{DecoderError, Fault, FeedError, Place, clip};
use crate::file::{Account, Fact};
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
        let Stored { kind, flags, price, size, word, extras } =
            Stored::of(tick).map_err(Fault::Unfit)?;
        if tick.kind == TickKind::Trade && tick.id > ID_MASK {
            self.account.notes.count("trade whose id is not below 2^48, kept without it");
        }
        let times = Row { event_time_ns, receive_time_ns, ..Row::default() };
        let row = Row { kind, flags, price, size, word, extras, ..times };
        Ok(Entry { row, has_event: true, ..Entry::default() })
    }
}
