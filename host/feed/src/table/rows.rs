//! Records to rows, by the layout of the file.

use zepto_abi::Kind;

use super::layout::{Kinds, Layout, Scale};
use super::records::Record;
use super::{BYTE_ORDER_MARK, SEPARATORS};
use super::{exported, times};
use crate::Row;
use crate::decimal::{self, DecimalFault};
use crate::error::{Fault, FeedError, Place};
use crate::file::{Account, Fact};
use crate::options::{Options, Unit};
use crate::quotes::{Level, Quotes};
use zepto_store::query::{KIND_NAMES, NO_PRICE};

/// Other names of a trade: types of orders, which exports of trades have.
const TRADES: [&str; 3] = ["match", "limit", "market"];
/// Databento's undefined price and size as whole numbers.
const UNDEFINED: &[u8] = b"9223372036854775807";
const UNDEFINED_SIZE: &[u8] = b"4294967295";
/// Databento's whole numbers are prices in units of 1e-9.
const DATABENTO_DECIMALS: u32 = 9;
/// The side of a row is in these bits of its word, below the action.
const SIDE_SHIFT: u32 = 48;

/// What is wrong, and the field that is to blame.
struct Bad<'a> {
    fault: Fault,
    field: &'a [u8],
}

/// Makes rows of records.
pub(super) struct Rows {
    pub(super) account: Account,
    layout: Layout,
    separator: u8,
    /// The index of the symbol of all rows.
    symbol: u32,
    round: bool,
    keeps_first_word: bool,
    /// Without commas between fields, the first decimal mark decides for the file.
    mark: Option<u8>,
    scale: Scale,
    quotes: Quotes,
}

/// A trade or a changed level.
struct Event {
    kind: u8,
    price: i64,
    size: u64,
    flags: u8,
    word: u64,
}

impl Rows {
    pub(super) fn new(
        mut account: Account,
        layout: Layout,
        separator: u8,
        options: &Options,
    ) -> Result<Self, FeedError> {
        let symbol = match &options.symbol {
            Some(name) => account.intern(Place::Line(0), name.as_bytes())?.unwrap_or(0),
            None => 0,
        };
        let (round, quotes, scale) = (options.round, Quotes::new(), layout.scale);
        let keeps_first_word = options.keeps_first_word;
        Ok(Self {
            account,
            layout,
            separator,
            symbol,
            round,
            keeps_first_word,
            mark: None,
            scale,
            quotes,
        })
    }

    #[inline]
    pub(super) fn take(&mut self, record: Record<'_>, out: &mut Vec<Row>) -> Result<(), FeedError> {
        let place = Place::Line(record.line);
        if record.is_cut {
            self.note_cut(record.line);
        }
        if self.scale == Scale::Undecided {
            self.decide_scale(&record);
        }
        let read = self.read(&record).and_then(|(row, event)| {
            let levels = self.levels(&record, event.is_some())?;
            Ok((row, event, levels))
        });
        let (row, event, levels) = match read {
            Ok(read) => read,
            Err(bad) => return self.refuse(record, bad),
        };
        let name = self.layout.symbol.map(|column| match self.layout.is_export {
            true => exported::symbol(record.field(column)),
            false => record.field(column),
        });
        let symbol = match name {
            None => self.symbol,
            Some(name) => match self.account.intern(place, name)? {
                Some(symbol) => symbol,
                None => return Ok(()),
            },
        };
        let row = Row { symbol, ..row };
        if let Some(Event { kind, price, size, flags, word }) = event {
            out.push(Row { kind, price, size, flags, word, ..row });
        }
        if let Some(levels) = levels {
            self.quotes.update(symbol.into(), levels, row, [0; 2], out);
        }
        Ok(())
    }

    /// Refuses a malformed record. Joined files have a header in the middle, which is no row.
    #[cold]
    fn refuse(&mut self, record: Record<'_>, bad: Bad<'_>) -> Result<(), FeedError> {
        let text = record.text();
        let text = text.strip_prefix(BYTE_ORDER_MARK).unwrap_or(text);
        if self.layout.header.as_deref() == Some(text) {
            self.account.notes.count("header in the middle of the file, as joined files have it");
            return Ok(());
        }
        self.account.refuse(Place::Line(record.line), bad.fault, bad.field)
    }

    /// Decides how whole prices are read, by the first price of the file. Databento writes decimals
    /// beside ISO dates, and programs that save such a file again drop the zeros: 3703.00 is 3703.
    #[cold]
    fn decide_scale(&mut self, record: &Record<'_>) {
        let event = self.layout.event.map(|[price, _]| price);
        let quotes = self.layout.quote.into_iter().flatten().map(|[price, _]| price);
        let mut prices = event.into_iter().chain(quotes).map(|column| record.field(column));
        if let Some(price) = prices.find(|price| !matches!(*price, b"" | UNDEFINED)) {
            let has_date = record.field(self.layout.time).contains(&b':');
            let has_point = price.contains(&b'.');
            self.scale = if has_date || has_point { Scale::Plain } else { Scale::Databento };
        }
    }

    #[cold]
    fn note_cut(&mut self, line: u64) {
        let text =
            format!("line {line}, the last one, has no end: the file may have been cut there");
        self.account.notes.count(text);
    }

    /// The times of a record, and its trade or level.
    #[inline]
    fn read<'a>(&mut self, record: &Record<'a>) -> Result<(Row, Option<Event>), Bad<'a>> {
        if record.len() != self.layout.columns {
            return Err(Bad { fault: Fault::FieldCount, field: record.text() });
        }
        let time = record.field(self.layout.time);
        let event_time_ns = times::parse(time, self.layout.unit);
        let event_time_ns = event_time_ns.map_err(|fault| Bad { fault, field: time })?;
        let mut row = Row { event_time_ns, ..Row::default() };
        if let Some(column) = self.layout.received {
            row.receive_time_ns = received(record.field(column), self.layout.unit)?;
        }
        let Some([price, size]) = self.layout.event else { return Ok((row, None)) };
        let (price, size) = (record.field(price), record.field(size));
        if self.layout.quote.is_some() && price.is_empty() && size.is_empty() {
            return Ok((row, None));
        }
        if self.layout.is_export {
            return self.read_exported(record, row, [price, size]);
        }
        let Some((kind, word)) = self.kind(record)? else { return Ok((row, None)) };
        if kind == Kind::CLEAR && matches!(price, b"" | UNDEFINED) {
            let size = if matches!(size, b"" | UNDEFINED_SIZE) { 0 } else { self.size(size)? };
            return Ok((row, Some(Event { kind, price: 0, size, flags: NO_PRICE, word })));
        }
        let (price, size) = (self.price(price)?, self.size(size)?);
        Ok((row, Some(Event { kind, price, size, flags: 0, word })))
    }

    /// The rest of a record of an export, which has all fields of a tick.
    #[inline(never)]
    fn read_exported<'a>(
        &mut self,
        record: &Record<'a>,
        row: Row,
        [price, size]: [&'a [u8]; 2],
    ) -> Result<(Row, Option<Event>), Bad<'a>> {
        let kind = match self.layout.kind {
            Kinds::Column(column) => {
                let field = record.field(column);
                let number = || whole(field).filter(|kind| *kind != Kind::CONTROL);
                kind_of(field).or_else(number).ok_or(Bad { fault: Fault::KindUnknown, field })?
            }
            _ => self.kind(record)?.map_or(Kind::OTHER, |(kind, _)| kind),
        };
        let field = record.field(exported::FLAGS);
        let flags: u8 = whole(field).ok_or(Bad { fault: Fault::Flags, field })?;
        let [first_word, word] = exported::USER.map(|column| {
            let field = record.field(column);
            whole(field).ok_or(Bad { fault: Fault::UserWord, field })
        });
        let size = self.size(size)?;
        let is_missing = price.is_empty() && size == 0 && flags & NO_PRICE != 0;
        let price = if is_missing { 0 } else { self.price(price)? };
        let first_word = Some(first_word?).filter(|_| self.keeps_first_word);
        Ok((Row { first_word, ..row }, Some(Event { kind, price, size, flags, word: word? })))
    }

    /// The best bid and ask of a record; `None` if it has only an event.
    #[inline]
    fn levels<'a>(
        &mut self,
        record: &Record<'a>,
        has_event: bool,
    ) -> Result<Option<[Level; 2]>, Bad<'a>> {
        let Some([bid, ask]) = self.layout.quote else { return Ok(None) };
        let mut fields = [bid, ask].into_iter().flatten().map(|column| record.field(column));
        if self.layout.event.is_some() && fields.all(<[u8]>::is_empty) {
            let bad = Bad { fault: Fault::PriceEmpty, field: b"" };
            return if has_event { Ok(None) } else { Err(bad) };
        }
        Ok(Some([self.level(record, bid)?, self.level(record, ask)?]))
    }

    /// The kind and the word of a record's event; `None` if it only changes the quote.
    #[inline]
    fn kind<'a>(&mut self, record: &Record<'a>) -> Result<Option<(u8, u64)>, Bad<'a>> {
        let word = |action: u8, side: u8| (u64::from(action) << 8 | u64::from(side)) << SIDE_SHIFT;
        let side = self.layout.side.map(|column| record.field(column));
        Ok(Some(match self.layout.kind {
            Kinds::Column(column) => {
                let field = record.field(column);
                let Some(kind) = kind_of(field) else {
                    if self.layout.quote.is_some() && field.eq_ignore_ascii_case(b"quote") {
                        return Ok(None);
                    }
                    return Err(Bad { fault: Fault::KindUnknown, field });
                };
                let taker = side.filter(|_| kind == Kind::TRADE).and_then(taker_of);
                (kind, taker.map_or(0, |taker| word(b'T', taker)))
            }
            Kinds::Constant(kind) => (kind, 0),
            Kinds::Side(column) => {
                let field = record.field(column);
                if let Some(taker) = taker_of(field) {
                    (Kind::TRADE, word(b'T', taker))
                } else {
                    let kind = kind_of(field).filter(|kind| matches!(*kind, Kind::BID | Kind::ASK));
                    (kind.ok_or(Bad { fault: Fault::TradeSideUnknown, field })?, 0)
                }
            }
            Kinds::Action(column) => {
                let action = record.field(column).first().copied().unwrap_or(b'N');
                let side = side.and_then(|side| side.first().copied()).unwrap_or(b'N');
                let kind = match action {
                    b'T' => Kind::TRADE,
                    _ if self.layout.quote.is_some() => return Ok(None),
                    b'F' => Kind::FILL,
                    b'R' => Kind::CLEAR,
                    _ => Kind::OTHER,
                };
                (kind, word(action, side))
            }
            Kinds::Correction(column) => match record.field(column) {
                b"" | b"0" => (Kind::TRADE, 0),
                _ => {
                    self.account
                        .notes
                        .count("trade that was corrected or cancelled, kept as other");
                    (Kind::OTHER, 0)
                }
            },
        }))
    }

    /// One side of a quote; `None` if it is empty.
    fn level<'a>(&mut self, record: &Record<'a>, columns: [usize; 2]) -> Result<Level, Bad<'a>> {
        let [price, size] = columns.map(|column| record.field(column));
        if matches!(price, b"" | UNDEFINED) || price.eq_ignore_ascii_case(b"nan") {
            return Ok(None);
        }
        let size = if size.is_empty() { 0 } else { self.size(size)? };
        let price = self.price(price)?;
        // Some vendors write zeros for an empty side.
        Ok((price != 0 || size != 0).then_some((price, size)))
    }

    #[inline]
    fn price<'a>(&mut self, text: &'a [u8]) -> Result<i64, Bad<'a>> {
        if self.is_plain()
            && let Ok(price) = decimal::parse_i64(text)
        {
            return Ok(price);
        }
        let parsed = self.parse_price(text);
        parsed.map_err(|fault| Bad { fault, field: text })
    }

    #[inline]
    fn size<'a>(&mut self, text: &'a [u8]) -> Result<u64, Bad<'a>> {
        if self.separator == b','
            && let Ok(size) = decimal::parse_u64(text)
        {
            return Ok(size);
        }
        let parsed = self.parse_size(text);
        parsed.map_err(|fault| Bad { fault, field: text })
    }

    /// Whether a price that reads as a plain number is that number.
    #[inline]
    fn is_plain(&self) -> bool {
        self.separator == b',' && self.scale == Scale::Plain
    }

    #[cold]
    #[inline(never)]
    fn parse_price(&mut self, text: &[u8]) -> Result<i64, Fault> {
        if text.is_empty() {
            return Err(Fault::PriceEmpty);
        }
        let comma = self.mark(text)?;
        let price = decimal::parse_any(text, comma, self.round).map_err(price_fault)?;
        let is_whole = !text.iter().any(|byte| matches!(byte, b'.' | b','));
        let decimals = match self.scale {
            Scale::Plain | Scale::Undecided => None,
            Scale::Asked(decimals) => Some(decimals),
            Scale::Databento if is_whole => Some(DATABENTO_DECIMALS),
            Scale::Databento => return Err(Fault::PriceScale),
        };
        let price = match decimals {
            Some(decimals) if is_whole => {
                let power = 10i128.pow(decimals);
                if price % power != 0 {
                    return Err(Fault::PriceTooFine);
                }
                price / power
            }
            _ => price,
        };
        i64::try_from(price).map_err(|_| Fault::PriceOverflow)
    }

    #[cold]
    #[inline(never)]
    fn parse_size(&mut self, text: &[u8]) -> Result<u64, Fault> {
        if text.is_empty() {
            return Err(Fault::SizeEmpty);
        }
        let comma = self.mark(text)?;
        let size = decimal::parse_any(text, comma, self.round).map_err(size_fault)?;
        if size < 0 {
            return Err(Fault::SizeNegative);
        }
        u64::try_from(size).map_err(|_| Fault::SizeOverflow)
    }

    /// Whether the decimal mark is a comma. Between commas, it is always a point. Elsewhere, the
    /// first mark decides for the whole file, because 1.234 and 1,234 may be the same number.
    fn mark(&mut self, text: &[u8]) -> Result<bool, Fault> {
        let found = text.iter().copied().find(|byte| matches!(byte, b'.' | b','));
        let Some(found) = found.filter(|_| self.separator != b',') else { return Ok(false) };
        match *self.mark.get_or_insert(found) {
            mark if mark == found => Ok(mark == b','),
            _ => Err(Fault::DecimalMark),
        }
    }

    /// How the file is read, for people.
    pub(super) fn facts(&self) -> Vec<Fact> {
        let name = SEPARATORS.iter().find(|(separator, _)| *separator == self.separator);
        let separator = name.map_or("another character", |(_, name)| *name);
        let vendor = match self.layout.vendor {
            Some(vendor) => format!(" of {vendor}"),
            None if self.layout.is_export => " of an export, with flags and user words".to_owned(),
            None => String::new(),
        };
        let mut facts = vec![("format", format!("CSV{vendor}, separated by {separator}"))];
        let columns = self.layout.found.iter().map(|(role, name)| format!("{role} = {name}"));
        facts.push(("columns", columns.collect::<Vec<_>>().join(", ")));
        let unit = match self.layout.unit {
            Unit::Auto => "in the unit that the size of each number shows, or ISO 8601".to_owned(),
            Unit::Nanoseconds => "nanoseconds since 1970".to_owned(),
            Unit::Iso => "ISO 8601".to_owned(),
            Unit::Since1970(unit) => format!("{unit} since 1970"),
        };
        facts.push(("times", unit));
        let kind = match self.layout.kind {
            _ if self.layout.event.is_none() => "quotes",
            Kinds::Column(_) => "by the column kind",
            Kinds::Constant(Kind::TRADE) => "all rows are trades",
            Kinds::Constant(_) => "all rows have the same",
            Kinds::Side(_) => "by the side: buy and sell are trades, bid and ask are quotes",
            Kinds::Action(_) => "by the action: T is a trade",
            Kinds::Correction(_) => "trades; other, if corrected or cancelled later",
        };
        facts.push(("kinds", kind.to_owned()));
        facts
    }
}

/// A whole number, if it fits the type.
fn whole<T: TryFrom<u64>>(text: &[u8]) -> Option<T> {
    decimal::parse_whole(text).ok()?.try_into().ok()
}

/// The time of receipt; zero if the field is empty.
#[inline]
fn received(text: &[u8], unit: Unit) -> Result<u64, Bad<'_>> {
    if text.is_empty() {
        return Ok(0);
    }
    times::parse(text, unit).map_err(|fault| Bad { fault, field: text })
}

/// The side of the order that caused a trade: buy, sell or unknown, as in DBN.
#[inline]
fn taker_of(side: &[u8]) -> Option<u8> {
    let is = |names: [&str; 3]| names.iter().any(|name| side.eq_ignore_ascii_case(name.as_bytes()));
    match () {
        () if is(["buy", "b", "buyer"]) => Some(b'B'),
        () if is(["sell", "s", "seller"]) => Some(b'A'),
        () if is(["unknown", "n", ""]) => Some(b'N'),
        () => None,
    }
}

#[inline]
fn kind_of(text: &[u8]) -> Option<u8> {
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

fn price_fault(fault: DecimalFault) -> Fault {
    match fault {
        DecimalFault::TooFine => Fault::PriceTooFine,
        DecimalFault::Overflow => Fault::PriceOverflow,
        DecimalFault::NotANumber | DecimalFault::Negative => Fault::PriceNotANumber,
    }
}

fn size_fault(fault: DecimalFault) -> Fault {
    match fault {
        DecimalFault::NotANumber => Fault::SizeNotANumber,
        DecimalFault::TooFine => Fault::SizeTooFine,
        DecimalFault::Overflow => Fault::SizeOverflow,
        DecimalFault::Negative => Fault::SizeNegative,
    }
}
