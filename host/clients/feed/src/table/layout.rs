//! Decides which column of a file supplies which field of a tick, and how its values are parsed.
//! The decision uses the header, the vendor's conventions and the user's options.

use jiff::tz::TimeZone;
use zepto_abi::Kind;
use zepto_market::word::mark;

use super::calendar::Zone;
use super::details::{self, Details, MainColumns, PathSide};
use super::field_columns::FieldColumns;
use super::header::{self, Header};
use super::kinds::Kinds;
use super::numbering::Numbering;
use super::numbers::Scale;
use super::sales::Sales;
use super::search::Search;
use super::{vendors, wide};
use crate::Rules;
use crate::condition::{Condition, Unmet};
use crate::error::{HeaderError, clip};
use crate::flag::Flag;
use crate::options::{Clock, EmptySide, Options, Role, Unit, Vendor};

/// The only name of a time column that implies a unit: `ts_ns`, in normalised form.
const NANOSECONDS: &str = "tsns";
/// The columns that only exports and snapshots have together.
const EXPORTED: [&str; 3] = ["flags", "user0", "user1"];
/// Columns that say how far local time is from UTC, but not whether the times are local.
const OFFSETS: &str = "utcoffset gmtoffset tzoffset";
/// Columns that identify a contract. Their values must be equal in all rows of a symbol.
const CONTRACT: &str = "strike strikeprice expiry expiration maturity right putcall callput cpflag \
                        optiontype currency";
/// Columns with the sale conditions of trades.
const CONDITIONS: &str = "conditions condition cond salecondition saleconditions salecond trscond \
                          tradecondition tradeconditions conditioncode conditioncodes \
                          specialconditions tradecond condcode condcodes conds";
/// Substrings that suggest that a column contains sizes.
const SIZE_WORDS: [&str; 6] = ["siz", "sz", "vol", "qty", "quant", "amount"];

/// The columns of a price and its size.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Pair {
    pub(super) price: usize,
    /// `None` if the file has no size column; sizes are then zero.
    pub(super) size: Option<usize>,
}

/// The columns that make up a time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct TimeColumns {
    /// A whole time, or a time of day.
    pub(super) time: usize,
    pub(super) date: Option<usize>,
    /// Nanoseconds that are added.
    pub(super) nanos: Option<usize>,
    pub(super) zone: Option<usize>,
}

/// A condition of the user, applied to a file.
#[derive(Clone, Debug)]
pub(super) struct Filter {
    pub(super) condition: Condition,
    pub(super) column: usize,
    /// The note that counts the records which do not meet it.
    pub(super) note: String,
}

/// The columns of a file.
#[derive(Clone, Debug)]
pub(crate) struct Layout {
    pub(crate) header: Header,
    pub(crate) vendor: Option<Vendor>,
    pub(super) filters: Vec<Filter>,
    pub(super) time: TimeColumns,
    pub(super) received: Option<usize>,
    /// `None` if all rows have the same symbol.
    pub(super) symbol: Option<usize>,
    /// Columns before and behind the name of the symbol.
    pub(super) prefix: Option<usize>,
    pub(super) suffix: Option<usize>,
    /// The exchange, if it is no part of the symbol.
    pub(super) exchange: Option<usize>,
    /// Columns in which a symbol has one value, such as the strike of an option.
    pub(super) contract: Vec<usize>,
    /// The columns of the symbol whose place the user's name takes. They must keep their values.
    pub(super) renamed: Vec<usize>,
    /// Set if the records are rows with fields. They then have neither an event nor a quote.
    pub(super) fields: Option<FieldColumns>,
    /// The table of a tick that zepto has written.
    pub(super) table: Option<usize>,
    pub(super) kind: Kinds,
    pub(super) side: Option<usize>,
    pub(super) correction: Option<usize>,
    pub(super) sales: Option<Sales>,
    /// A trade or a changed level.
    pub(super) event: Option<Pair>,
    /// The column of its size, if only a name such as `volume` has chosen that.
    pub(super) possible_total: Option<usize>,
    /// The best bid and the best ask.
    pub(super) quote: Option<[Pair; 2]>,
    /// The further levels that are kept.
    pub(super) deeper: Vec<[Pair; 2]>,
    pub(super) details: Details,
    /// Whether `details` differs from its default, or the name of the price column implies a book
    /// side, as a JSON path through `bids` does. If so, the rows may differ from those of
    /// [`Rules::Unmarked`].
    pub(super) has_details: bool,
    pub(super) empty_side: EmptySide,
    /// The flags and user words of a tick that zepto has written.
    pub(super) exported: Option<[usize; 3]>,
    pub(super) unit: Unit,
    pub(super) zone: Zone,
    pub(super) scale: Scale,
    /// Whether the stricter checks for data frames apply. A row is then malformed if a time exceeds
    /// `i64::MAX` nanoseconds, if a quote lacks a size, or if it lacks a price and the option
    /// `empty_side` is not set.
    pub(super) is_strict: bool,
    /// The columns that are used, each with its use.
    pub(super) used: Vec<(String, usize)>,
    /// The columns that are neither used nor ignored on purpose.
    pub(super) left: Vec<usize>,
}

impl Layout {
    /// Finds the columns.
    ///
    /// # Errors
    /// What is missing or has two meanings, and the flag that helps.
    pub(crate) fn of(header: Header, options: &Options) -> Result<Self, HeaderError> {
        if let Some(flag) = options.for_other_target() {
            return Err(HeaderError::OptionNotForTable { flag, has_fields: options.has_fields() });
        }
        if options.has_fields() {
            return Self::of_fields(header, options);
        }
        let mut search = Search::new(&header, options)?;
        let vendor = search.vendor;
        let received = search.find(Role::Received)?;
        let has_marks = options.rules > Rules::Unmarked;
        let deeper =
            if has_marks { wide::find(&mut search, options.keeps_levels())? } else { Vec::new() };
        let quote = quote(&mut search)?;
        let is_databento = vendor == Some(Vendor::Databento);
        let has_action = header.position("action").is_some();
        if is_databento && header.position("stattype").is_some() {
            return Err(HeaderError::Statistics);
        }
        // Databento's quotes at fixed intervals repeat the last trade: that is no event, and the
        // time of the quote is that of its receipt.
        let is_sampled = is_databento && quote.is_some() && !has_action;
        let time = time(&mut search, options, received, is_sampled)?;
        let mut symbol = None;
        let mut prefix = None;
        let mut suffix = None;
        if options.symbol.is_none() {
            prefix = search.find(Role::Prefix)?;
            symbol = Some(search.need(Role::Symbol)?);
            suffix = search.find(Role::Suffix)?;
        }
        // In TAQ's consolidated best quotes, the exchange column only names the source of the last
        // change, so it may vary within a symbol.
        let is_best = quote.is_some_and(|[bid, _]| header.plain(bid.price).starts_with("best"));
        let is_exported = EXPORTED.iter().all(|name| header.position(name).is_some());
        let has_exchange = !(is_exported || is_best && vendor == Some(Vendor::Taq));
        let exchange = if has_exchange { search.find(Role::Exchange)? } else { None };
        let exported = is_exported.then(|| EXPORTED.map(|name| search.special(name)));
        let exported = exported.and_then(|[flags, first, second]| Some([flags?, first?, second?]));
        let table = exported.and_then(|_| search.special("tableid"));
        // Coinbase gives the side of the resting order (the maker), not of the taker.
        let side = if vendor == Some(Vendor::Coinbase) { None } else { search.find(Role::Side)? };
        let taker = side;
        let side = side.filter(|at| !(has_marks && details::is_buyer_maker(&header, vendor, *at)));
        let kind = kind(&mut search, options, side)?;
        let id = search.find(Role::Id)?;
        let correction = search.find(Role::Correction)?;
        let event = if is_sampled { None } else { event(&mut search, quote.is_some())? };
        let path = event.filter(|_| header.has_names()).map(|pair| &*header.fields()[pair.price]);
        let in_path = path.and_then(if has_marks { details::side_in_path } else { side_in_path });
        let kind = kind.unwrap_or(Kinds::Constant(in_path.map_or(Kind::TRADE, |side| side.kind)));
        let has_trades = event.is_some() && kind.may_be_trade() && !is_exported;
        let has_sales = has_trades && options.rules >= Rules::BestOnly;
        let sales = if has_sales { Sales::find(&mut search, exchange)? } else { None };
        // A user who chooses the rows by this column has said which trades count.
        let is_filter = |column: usize| {
            options
                .conditions
                .iter()
                .any(|it| search.column(&it.column).is_ok_and(|it| it == column))
        };
        let is_conditions = |column: &usize| {
            header::is_among(header.plain(*column), CONDITIONS) && !is_filter(*column)
        };
        let is_unread = has_sales && sales.is_none() && !search.is_denied(Role::Conditions);
        if let Some(column) = search.left().find(is_conditions).filter(|_| is_unread) {
            return Err(HeaderError::UnknownConditions { column: header.shown(column) });
        }
        let contract = CONTRACT.split(' ').filter_map(|name| search.special(name)).collect();
        let zone = zone(&search, options, time.time)?;
        check_left(&search, quote)?;
        let mut details = Details::default();
        if has_marks && !is_exported {
            let main = MainColumns {
                kind,
                side: taker,
                id,
                has_events: event.is_some(),
                has_quote: quote.is_some(),
                rules: options.rules,
            };
            details = Details::find(&mut search, main, options.vendor);
            let is_sure = |side: &PathSide| {
                kind == Kinds::Constant(side.kind) && (side.is_word || options.kind.is_none())
            };
            details.mark = in_path.filter(is_sure).map_or(details.mark, |side| side.mark);
        }
        let has_details = details != Details::default() || has_marks && in_path.is_some();
        let unit = unit(&header, options, time.time);
        let scale = Scale::of(options, is_databento);
        let has_sizes = quote.is_some_and(|[bid, _]| bid.size.is_some());
        let empty_side = if has_sizes { EmptySide::Gone } else { EmptySide::Unchanged };
        let renamed = renamed(&mut search, options);
        let left = search.left().collect();
        let is_size_guessed = vendor.is_none() && !search.is_said(Role::Size);
        let size = event.and_then(|pair| pair.size);
        let possible_total = size.filter(|at| is_size_guessed && header.plain(*at).contains("vol"));
        // This comes last, so that a condition keeps no column from its other use.
        let filters = filters(&mut search, options)?;
        let used = search.used;
        Ok(Self {
            header,
            vendor,
            filters,
            time,
            received,
            symbol,
            prefix,
            suffix,
            exchange,
            contract,
            renamed,
            fields: None,
            table,
            kind,
            side,
            correction,
            sales,
            event,
            possible_total,
            quote,
            deeper,
            details,
            has_details,
            empty_side: options.empty_side.unwrap_or(empty_side),
            exported,
            unit,
            zone,
            scale,
            is_strict: false,
            used,
            left,
        })
    }

    /// Adapts the layout to a data frame: turns off the defaults that guess the time zone, the time
    /// unit and the meaning of missing values. Options and vendor conventions still apply.
    pub(crate) fn strict(mut self, options: &Options) -> Self {
        if self.zone == Zone::Unsaid {
            self.zone = Zone::Unknown("the lack of a zone".into());
        }
        self.is_strict = matches!(self.vendor, None | Some(Vendor::Alpaca));
        // Beside a date, a unit would turn a small number into a time since midnight.
        if self.is_strict && self.time.date.is_none() && options.date.is_none() {
            self.unit = options.time_unit.unwrap_or(Unit::Nanoseconds);
        }
        self
    }

    /// Whether each row of a data frame can be validated without the rows before it, so that
    /// threads can check parts of the frame. That is not so if an exchange, table or contract
    /// column must agree between rows, or if the price scale is inferred from the data.
    pub(crate) fn has_independent_rows(&self) -> bool {
        let Self { exchange, table, contract, renamed, scale, .. } = self;
        exchange.or(*table).is_none()
            && contract.is_empty()
            && renamed.is_empty()
            && *scale != Scale::Undecided
    }

    /// Whether the columns are those of [`HEADER`](crate::csv::HEADER), each with its usual use.
    pub(crate) fn is_native(&self) -> bool {
        let Self { time, symbol, kind, event, unit, scale, .. } = self;
        (self.header.len(), self.used.len()) == (5, 5)
            && (*time, *symbol, *kind) == (TimeColumns::default(), Some(1), Kinds::Column(2))
            && *event == Some(Pair { price: 3, size: Some(4) })
            && (*unit, *scale) == (Unit::Nanoseconds, Scale::Plain)
    }

    /// Notes what a line above the header says about the zone of the times.
    pub(crate) fn note_title(&mut self, title: &str) {
        if self.zone == Zone::Unsaid && header::names_other_zone(title) {
            self.zone = Zone::Unknown(format!("the line `{}`", clip(title.as_bytes())));
        }
    }

    /// Whether the time column is named like a date, so that its values may lack a time of day.
    pub(crate) fn may_lack_clock(&self) -> bool {
        let name = self.header.plain(self.time.time);
        !name.contains("time") && (name.contains("date") || name.contains("day"))
    }

    /// The oldest rules that are sure to make the same rows as the current ones.
    pub(super) fn oldest_rules(&self) -> Rules {
        let has_extras = self.exchange.is_some() || self.sales.is_some();
        if self.quote.is_some() || self.details.have_books() || has_extras {
            Rules::BestOnly
        } else if self.has_details {
            Rules::OneBook
        } else {
            Rules::Unmarked
        }
    }

    /// As [`Feed::reading`](crate::Feed::reading), for a layout that these options have found.
    pub(super) fn reading(&self, options: &Options) -> u64 {
        if options.rules == Rules::Current && self.details.numbering.is_some() {
            return Rules::NUMBERED;
        }
        let is_unmarked =
            options.rules == Rules::OneBook && !self.has_details && self.quote.is_none();
        let rules =
            if is_unmarked { Rules::Unmarked } else { options.rules.min(self.oldest_rules()) };
        rules.reading(options.keeps_levels() && self.may_have_levels())
    }

    /// Adds columns that the reader uses itself, each with its use.
    pub(crate) fn add_uses<'a>(&mut self, more: impl IntoIterator<Item = (&'a str, usize)>) {
        self.used.extend(more.into_iter().map(|(role, column)| (role.to_owned(), column)));
    }

    /// Makes the events the levels of a book, whose clears have marks, too. `more` are for
    /// [`Self::add_uses`].
    pub(crate) fn of_levels(mut self, numbers: Option<Numbering>, more: &[(&str, usize)]) -> Self {
        self.add_uses(more.iter().copied());
        self.details.mark = mark::LEVEL;
        self.details.marks_clears = true;
        self.details.numbering = numbers;
        self.has_details = true;
        self.used.extend(numbers.iter().flat_map(Numbering::uses));
        self
    }

    /// Whether records may have further levels: in columns, or in Databento's JSON in a list.
    pub(crate) fn may_have_levels(&self) -> bool {
        !self.deeper.is_empty() || self.details.databento.is_some() && self.quote.is_some()
    }

    /// Whether a column is used.
    pub(crate) fn uses(&self, column: usize) -> bool {
        self.used.iter().any(|(_, used)| *used == column)
    }

    /// Whether the batch fast path applies: all records are single events or all are single quotes,
    /// whatever their prices and sizes.
    pub(super) fn is_simple(&self) -> bool {
        match (self.event, self.quote) {
            (Some(_), None) => !matches!(self.kind, Kinds::Flags(_)),
            (None, _) => self.correction.is_none() && !self.may_have_levels(),
            _ => false,
        }
    }

    /// The columns that say what a row is about: all but its times, amounts and user words.
    pub(super) fn labels(&self) -> impl Iterator<Item = usize> {
        let Self { symbol, prefix, suffix, exchange, table, side, correction, exported, .. } =
            *self;
        let flags = exported.map(|[flags, ..]| flags);
        [symbol, prefix, suffix, exchange, table, side, correction, flags, self.kind.column()]
            .into_iter()
            .flatten()
            .chain(self.contract.iter().chain(&self.renamed).copied())
            .chain(self.details.labels())
            .chain(self.sales.into_iter().flat_map(Sales::labels))
            .chain(self.filters.iter().map(|filter| filter.column))
    }

    /// The columns with the prices of the best bid and ask.
    pub(crate) fn best_prices(&self) -> Option<[usize; 2]> {
        self.quote.map(|both| both.map(|side| side.price))
    }

    /// Refuses a folder `name=value` above a file, if it is no column and says what the rows are.
    pub(super) fn check_folders(&self, file: &str, options: &Options) -> Result<(), HeaderError> {
        for (name, value) in file.rsplit('/').skip(1).filter_map(|folder| folder.split_once('=')) {
            let key = Header::named(vec![name.to_owned()]);
            let (flag, is_given) = if key.has(Role::Exchange) {
                (Flag::Named("symbol"), options.symbol.is_some())
            } else if key.has(Role::Kind) || key.has(Role::Side) {
                (Flag::Named("kind"), options.kind.is_some())
            } else {
                continue;
            };
            let is_ignored = options.ignored.iter().any(|column| !key.find(column).is_empty());
            if !is_given && !is_ignored && self.header.position(key.plain(0)).is_none() {
                return Err(HeaderError::FolderValue {
                    name: name.into(),
                    value: value.into(),
                    flag,
                });
            }
        }
        Ok(())
    }

    /// The columns with prices and sizes, or with the values of fields.
    pub(crate) fn numbers(&self) -> impl Iterator<Item = usize> {
        let levels = self.quote.iter().chain(&self.deeper).flatten();
        let pairs = self.event.iter().chain(levels);
        let of_fields = self.fields.iter().flat_map(FieldColumns::columns);
        pairs.flat_map(|pair| [Some(pair.price), pair.size]).flatten().chain(of_fields)
    }
}

/// See [`Layout::renamed`].
pub(super) fn renamed(search: &mut Search<'_>, options: &Options) -> Vec<usize> {
    let roles = [Role::Symbol, Role::Suffix].into_iter().filter(|_| options.symbol.is_some());
    // Which of two columns has the symbol is no reason to refuse a file that needs neither.
    roles.filter_map(|role| search.find(role).ok()?).collect()
}

pub(super) fn filters(
    search: &mut Search<'_>,
    options: &Options,
) -> Result<Vec<Filter>, HeaderError> {
    let filter = |condition: &Condition| {
        let column = search.column(&condition.column)?;
        search.used.push(("where".to_owned(), column));
        let note = format!("row whose column {}, left out", Unmet(condition));
        Ok(Filter { condition: condition.clone(), column, note })
    };
    options.conditions.iter().map(filter).collect()
}

pub(super) fn time(
    search: &mut Search<'_>,
    options: &Options,
    received: Option<usize>,
    is_sampled: bool,
) -> Result<TimeColumns, HeaderError> {
    let time = match (received, options.clock) {
        (None, Clock::Receive) => return Err(search.missing(Role::Received)),
        (Some(received), clock) if is_sampled || clock == Clock::Receive => Some(received),
        _ => search.find(Role::Time)?,
    };
    let date = if options.date.is_none() { search.find(Role::Date)? } else { None };
    let (time, date) = match (time, date) {
        (Some(time), date) => (time, date),
        // A date column often holds full timestamps, so use it as the time column.
        (None, Some(date)) => {
            search.release(Role::Date);
            search.used.push((Role::Time.to_string(), date));
            (date, None)
        }
        (None, None) => return Err(search.missing(Role::Time)),
    };
    let zone = if options.zone.is_none() { search.find(Role::Zone)? } else { None };
    Ok(TimeColumns { time, date, nanos: search.find(Role::Nanos)?, zone })
}

/// The unit of the times in a column.
pub(super) fn unit(header: &Header, options: &Options, time: usize) -> Unit {
    let is_nanoseconds = header.plain(time) == NANOSECONDS;
    options.time_unit.unwrap_or(if is_nanoseconds { Unit::Nanoseconds } else { Unit::Auto })
}

/// The time zone to assume for timestamps that do not state one.
pub(super) fn zone(
    search: &Search<'_>,
    options: &Options,
    time: usize,
) -> Result<Zone, HeaderError> {
    let header = search.header;
    let is_local = header::has_other_zone(header.plain(time)) || header.plain(time) == "localtime";
    let name = header.fields().get(time).filter(|_| header.has_names());
    let is_local = is_local
        || name.is_some_and(|it| header::has_zone_in_brackets(it) || header::names_other_zone(it));
    let offset = search.left().find(|column| header::is_among(header.plain(*column), OFFSETS));
    let hint = is_local.then_some(time).or(offset);
    Ok(match (&options.zone, search.vendor.and_then(vendors::zone_of), hint) {
        (Some(zone), ..) => Zone::Known(zone.clone()),
        (_, Some(name), _) => Zone::Known(TimeZone::get(name).map_err(HeaderError::Zone)?),
        (.., Some(column)) => Zone::Unknown(format!("the column `{}`", header.shown(column))),
        _ if search.vendor == Some(Vendor::MetaTrader) => {
            Zone::Unknown("the format of MetaTrader, with the clock of a broker's server,".into())
        }
        _ if header::is_utc_time(header.plain(time)) || vendors::writes_utc(search, options) => {
            Zone::Known(TimeZone::UTC)
        }
        (None, None, None) => Zone::Unsaid,
    })
}

fn quote(search: &mut Search<'_>) -> Result<Option<[Pair; 2]>, HeaderError> {
    let roles = [Role::BidPrice, Role::BidSize, Role::AskPrice, Role::AskSize];
    let mut columns = [None; 4];
    for (column, role) in columns.iter_mut().zip(roles) {
        *column = search.find(role)?;
    }
    let role = match columns {
        [None, None, None, None] => return Ok(None),
        [Some(bid), bid_size, Some(ask), ask_size] if bid_size.is_some() == ask_size.is_some() => {
            let pair = |price, size| Pair { price, size };
            return Ok(Some([pair(bid, bid_size), pair(ask, ask_size)]));
        }
        [None, ..] => Role::BidPrice,
        [_, _, None, _] => Role::AskPrice,
        [_, None, ..] => Role::BidSize,
        _ => Role::AskSize,
    };
    Err(HeaderError::PartialQuote { role })
}

fn event(search: &mut Search<'_>, has_quote: bool) -> Result<Option<Pair>, HeaderError> {
    let price = search.find(Role::Price)?;
    let size = search.find(Role::Size)?;
    // A market index has prices but no sizes. Assume such a file only if the user says so or no
    // column is unused, because an unused column could be the size under an unusual name.
    let has_no_size = search.is_denied(Role::Size) || search.left().next().is_none();
    match (price, size) {
        (Some(price), Some(_)) => Ok(Some(Pair { price, size })),
        (Some(price), None) if !has_quote && has_no_size => Ok(Some(Pair { price, size })),
        // Next to a quote, a price without a size is the last trade or the mid price, not an event.
        _ if has_quote && !search.is_said(Role::Price) => {
            search.release(Role::Price);
            search.release(Role::Size);
            Ok(None)
        }
        (Some(price), None) if has_no_size => Ok(Some(Pair { price, size })),
        (None, _) if has_quote => Ok(None),
        (None, _) => Err(search.missing(Role::Price)),
        (_, None) => Err(search.missing(Role::Size)),
    }
}

fn kind(
    search: &mut Search<'_>,
    options: &Options,
    side: Option<usize>,
) -> Result<Option<Kinds>, HeaderError> {
    let column = search.find(Role::Kind)?;
    if column.is_none() && !options.kind_names.is_empty() {
        return Err(search.missing(Role::Kind));
    }
    let update = side.filter(|_| search.vendor == Some(Vendor::Binance));
    let update = update.and_then(|side| Some((side, search.special("updatetype")?)));
    let found = match (options.kind, column, search.vendor) {
        (Some(kind), ..) => {
            search.release(Role::Kind);
            Some(Kinds::Constant(kind))
        }
        (_, Some(column), _) if search.header.plain(column) == "side" => {
            Some(Kinds::Levels(column))
        }
        (_, Some(column), _) => Some(Kinds::Column(column)),
        (.., Some(Vendor::Databento)) => search.special("action").map(Kinds::Action),
        (.., Some(Vendor::MetaTrader)) => Some(Kinds::Flags(search.special("flags"))),
        _ => update.map(|(side, update)| Kinds::Depth { side, update }).or(side.map(Kinds::Side)),
    };
    Ok(found)
}

/// As [`details::side_in_path`], for [`Rules::Unmarked`].
fn side_in_path(path: &str) -> Option<PathSide> {
    path.split('.').find_map(|key| match key {
        "bid" | "bids" => Some(PathSide { kind: Kind::BID, mark: 0, is_word: true }),
        "ask" | "asks" | "offers" => Some(PathSide { kind: Kind::ASK, mark: 0, is_word: true }),
        _ => None,
    })
}

/// Refuses a column that is not used, and may change what a row means.
fn check_left(search: &Search<'_>, quote: Option<[Pair; 2]>) -> Result<(), HeaderError> {
    let lacks_sizes =
        quote.is_some_and(|[bid, _]| bid.size.is_none()) && !search.is_denied(Role::BidSize);
    for column in search.left() {
        let name = search.header.plain(column);
        let shown = search.header.shown(column);
        if let Some(danger) = header::danger_of(name) {
            return Err(HeaderError::UnsafeColumn { column: shown, danger });
        }
        let is_of_side = ["bid", "ask", "offer"].iter().any(|side| name.contains(side));
        if lacks_sizes && is_of_side && SIZE_WORDS.iter().any(|word| name.contains(word)) {
            return Err(HeaderError::PossibleQuoteSize { column: shown });
        }
    }
    Ok(())
}
