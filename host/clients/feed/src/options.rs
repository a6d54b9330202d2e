//! What a user says about a file that the file itself does not say.

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use jiff::civil::{Date, Time};
use jiff::tz::TimeZone;
use zepto_core::fields::Fields;
use zepto_core::time_unit::TimeUnit;

use crate::flag::Flag;
use crate::source::Treatment;
use crate::{Condition, Decoder, Rules};

/// How to read a feed. The default recognises everything that it can.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// The plugin that reads the bytes, in place of the built-in formats.
    pub decoder: Option<Arc<dyn Decoder>>,
    /// What the records become.
    pub target: Target,
    /// Explicit columns for fields, by the names of these. Other fields have columns of their name.
    pub field_columns: Vec<(String, Column)>,
    /// What to do with a malformed line or record.
    pub on_bad_row: OnBadRow,
    /// Explicit columns for roles. The columns of other roles are detected by name.
    pub columns: Vec<(Role, Column)>,
    /// Columns that are not looked at, whatever their names say.
    pub ignored: Vec<Column>,
    /// Only records that meet all of these are read. The others are counted in the notes.
    pub conditions: Vec<Condition>,
    /// Only the lines of line protocol with this measurement are read. The others are counted.
    pub measurement: Option<String>,
    /// The symbol of every row.
    pub symbol: Option<String>,
    /// The kind of every row.
    pub kind: Option<u8>,
    /// What the values of the kind's column mean, apart from the usual names.
    pub kind_names: Vec<KindName>,
    /// The unit of times.
    pub time_unit: Option<Unit>,
    /// The form of times, as for `strptime`.
    pub time_format: Option<String>,
    /// The zone of dates and times of day that have none.
    pub zone: Option<TimeZone>,
    /// The date on which a file begins that has only times of day.
    pub date: Option<Date>,
    /// Times of day before this one belong to the day after `date`. If `None`, midnight is detected
    /// from the order of the rows.
    pub day_start: Option<Time>,
    /// What an empty side of a quote means. Without it, a side is gone if quotes have sizes.
    pub empty_side: Option<EmptySide>,
    /// Whether the file runs forward or backward in time. If `None`, detected from the first rows.
    pub direction: Option<Direction>,
    /// A last line without its end is left out if the file is open for writing, or grows.
    pub may_grow: bool,
    /// Prices are multiplied by ten to this power.
    pub price_exponent: Option<i8>,
    /// Sizes are multiplied by ten to this power.
    pub size_exponent: i8,
    /// Prices and sizes with more than nine decimals are rounded rather than refused.
    pub round: bool,
    /// The vendor whose format a file has.
    pub vendor: Option<Vendor>,
    /// The time that becomes the event time of a tick.
    pub clock: Clock,
    /// Rows of an export have their first user word, which otherwise becomes the row number.
    pub keeps_first_word: bool,
    /// Rows have no [extras](crate::Row::extras), for a caller that needs their whole numbers.
    pub drops_extras: bool,
    /// Records with several levels of a book keep them all, also where an earlier release has begun
    /// the feed without them.
    pub depth: bool,
    /// Such records give only their best prices.
    pub best_only: bool,
    /// Earlier rules resume the feed of an earlier release.
    pub rules: Rules,
    /// A quote that repeats the one before it makes a row that is no tick, but shows its time.
    pub marks_repeats: bool,
}

/// What the records of a feed become.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Target {
    /// Plain ticks.
    #[default]
    Ticks,
    /// The rows of a table with these fields.
    Rows(Fields),
    /// Nothing. They are only looked at, to [propose](crate::propose) fields.
    Unknown,
}

impl Options {
    /// Whether the records are rows with fields.
    pub fn has_fields(&self) -> bool {
        !matches!(self.target, Target::Ticks)
    }

    /// A flag that was given and has no meaning for the target.
    pub(super) fn for_other_target(&self) -> Option<Flag<'static>> {
        if !self.has_fields() {
            return (!self.field_columns.is_empty()).then_some(Flag::Named("map-fields"));
        }
        let flags = [
            (self.kind.is_some(), Flag::Named("kind")),
            (!self.kind_names.is_empty(), Flag::Named("map-kinds")),
            (self.empty_side.is_some(), Flag::Named("empty-side")),
            (self.size_exponent != 0, Flag::Named("size-scale")),
            (self.depth, Flag::On("depth")),
            (self.best_only, Flag::On("best-only")),
        ];
        flags.into_iter().find(|(is_given, _)| *is_given).map(|(_, flag)| flag)
    }

    /// Whether records with several levels of a book keep them all.
    #[inline]
    pub(crate) fn keeps_levels(&self) -> bool {
        self.depth || self.rules == Rules::Current && !self.best_only
    }

    /// These options with other rules.
    #[must_use]
    pub fn with_rules(&self, rules: Rules) -> Self {
        Self { rules, depth: self.depth && rules > Rules::Unmarked, ..self.clone() }
    }

    /// The columns that the user wants read.
    pub(super) fn named_columns(&self) -> impl Iterator<Item = &Column> {
        let of_roles = self.columns.iter().map(|(_, column)| column);
        let of_fields = self.field_columns.iter().map(|(_, column)| column);
        of_roles.chain(of_fields).chain(self.conditions.iter().map(|condition| &condition.column))
    }

    /// Whether a list with this name may have sale conditions, and so is read as one text.
    pub(super) fn may_have_conditions(&self, name: &str) -> bool {
        let is_named = |(role, column): &(Role, Column)| {
            *role == Role::Conditions && matches!(column, Column::Named(it) if it == name)
        };
        name.eq_ignore_ascii_case("conditions") || self.columns.iter().any(is_named)
    }

    /// Whether the rows may differ from those without these options, even if the first one does
    /// not. The bytes of a file then do not show which rows an earlier feed has stored.
    pub(super) fn rewrites_rows(&self) -> bool {
        self.has_fields()
            || self.decoder.is_some()
            || !self.conditions.is_empty()
            || self.measurement.is_some()
            || !self.kind_names.is_empty()
            || self.size_exponent != 0
            || self.price_exponent > Some(0)
    }

    /// What happens to the bytes of the input.
    pub(super) fn treatment(&self) -> Treatment {
        if self.decoder.is_some() { Treatment::Raw } else { Treatment::ByContent }
    }

    /// A flag that was given and has no meaning for a decoder.
    pub(super) fn not_for_decoders(&self) -> Option<Flag<'static>> {
        let flags = [
            (self.day_start.is_some(), Flag::Named("day-start")),
            (self.vendor.is_some(), Flag::Named("format")),
            (self.round, Flag::On("round")),
            (self.depth, Flag::On("depth")),
            (self.best_only, Flag::On("best-only")),
        ];
        let given = flags.into_iter().find(|(is_given, _)| *is_given).map(|(_, flag)| flag);
        given.or_else(|| Self { date: None, ..self.clone() }.for_columns_only())
    }

    /// A flag that was given and has no meaning for DBN files.
    pub(super) fn for_columns_only(&self) -> Option<Flag<'static>> {
        let Self { columns, symbol, kind, time_unit, price_exponent, .. } = self;
        let flags = [
            (!columns.is_empty(), Flag::Named("columns")),
            (!self.field_columns.is_empty(), Flag::Named("map-fields")),
            (!self.ignored.is_empty(), Flag::Named("ignore")),
            (self.time_format.is_some(), Flag::Named("time-format")),
            (self.date.is_some(), Flag::Named("date")),
            (self.empty_side.is_some(), Flag::Named("empty-side")),
            (self.direction == Some(Direction::Backward), Flag::Named("order")),
            (symbol.is_some(), Flag::Named("symbol")),
            (kind.is_some(), Flag::Named("kind")),
            (time_unit.is_some(), Flag::Named("time-unit")),
            (price_exponent.is_some(), Flag::Named("price-scale")),
            (self.size_exponent != 0, Flag::Named("size-scale")),
            (!self.conditions.is_empty(), Flag::Named("where")),
            (!self.kind_names.is_empty(), Flag::Named("map-kinds")),
        ];
        flags.into_iter().find(|(is_given, _)| *is_given).map(|(_, flag)| flag)
    }
}

/// A file's own name for a kind.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KindName {
    /// The value in the column of the kind.
    pub value: String,
    /// The usual name of the kind, `quote` for a record that only has a bid and an ask, or
    /// [`Self::CANCEL`].
    pub kind: &'static str,
}

impl KindName {
    /// The record cancels the trade with its id. A file's own value never means that by itself,
    /// because it might cancel an order.
    pub const CANCEL: &str = "cancel";
    /// The record has the right values of the trade that the next record cancels.
    pub(crate) const CORRECTED: &str = "corrected";
}

/// What to do with a malformed line or record.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum OnBadRow {
    /// End the feed with [`FeedError::Row`](crate::FeedError::Row).
    #[default]
    Fail,
    /// Leave it out, and count it in [`Feed::skipped`](crate::Feed::skipped).
    Skip,
}

/// What an empty side of a quote means.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EmptySide {
    /// The book has no order on this side.
    Gone,
    /// The side is as it was.
    Unchanged,
}

/// The direction of a file in time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Direction {
    /// The file begins with its oldest row.
    Forward,
    /// The file begins with its newest row, and is sent in reverse.
    Backward,
}

/// The time of an event that orders ticks and bars.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Clock {
    /// When the event happened, by the exchange's clock.
    #[default]
    Event,
    /// When the recorder received it: Databento orders records and makes bars by this time.
    Receive,
}

/// The unit of the times.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unit {
    /// The unit is inferred from the magnitude of each time.
    Auto,
    /// Nanoseconds since 1970.
    Nanoseconds,
    /// Another unit since 1970.
    Since1970(TimeUnit),
    /// A date and a time, ISO 8601.
    Iso,
}

/// The field of a tick that a column supplies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// When the event happened.
    Time,
    /// The date, if the time is a time of day.
    Date,
    /// Nanoseconds that are added to the time.
    Nanos,
    /// The zone of the time.
    Zone,
    /// When it was received.
    Received,
    /// The name of the symbol.
    Symbol,
    /// A prefix of the symbol, joined with a colon.
    Prefix,
    /// A suffix of the symbol, joined with a dot.
    Suffix,
    /// The exchange. A symbol may have only one, or else the codes of several venues.
    Exchange,
    /// Whether the row was corrected or cancelled.
    Correction,
    /// The sale conditions of a trade on the US tapes.
    Conditions,
    /// The kind of the tick.
    Kind,
    /// The side: buy or sell of a trade, bid or ask of a quote.
    Side,
    /// The id of a trade.
    Id,
    /// The price.
    Price,
    /// The size.
    Size,
    /// The price of the best bid.
    BidPrice,
    /// The size of the best bid.
    BidSize,
    /// The price of the best ask.
    AskPrice,
    /// The size of the best ask.
    AskSize,
}

/// A column by its name in the header, or by its number, counted from 1. For a time and a symbol,
/// a name may be two of them with a plus between; `none` says that the file lacks the value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Column {
    /// Its name.
    Named(String),
    /// Its number.
    Number(usize),
}

/// Vendors whose files are known.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Vendor {
    /// Binance: trades and aggregated trades, with or without a header, without the symbol.
    Binance,
    /// Tardis: trades, quotes and changes of price levels.
    Tardis,
    /// Kraken: time, price and volume, without a header or the symbol.
    Kraken,
    /// Coinbase: trades.
    Coinbase,
    /// Databento: CSV of any schema with trades or quotes.
    Databento,
    /// Massive, formerly Polygon: trades and quotes.
    Massive,
    /// TAQ, from WRDS or the NYSE: trades and quotes, with the times of day of New York.
    Taq,
    /// MetaTrader 5: quotes without sizes, and trades.
    MetaTrader,
    /// Dukascopy: quotes, with or without sizes.
    Dukascopy,
    /// HistData: quotes without a header, sizes or the symbol.
    HistData,
    /// Bybit: trades.
    Bybit,
    /// OKX: trades, with or without a header.
    Okx,
    /// BitMEX: trades and quotes.
    Bitmex,
    /// Alpaca: its stream, and trades of stocks from its Python package.
    Alpaca,
}

impl Role {
    /// All roles, with their names in `--columns`.
    pub const ALL: [(Self, &'static str); 20] = [
        (Self::Time, "time"),
        (Self::Received, "received"),
        (Self::Symbol, "symbol"),
        (Self::Kind, "kind"),
        (Self::Side, "side"),
        (Self::Id, "id"),
        (Self::Price, "price"),
        (Self::Size, "size"),
        (Self::BidPrice, "bid-price"),
        (Self::BidSize, "bid-size"),
        (Self::AskPrice, "ask-price"),
        (Self::AskSize, "ask-size"),
        (Self::Date, "date"),
        (Self::Nanos, "nanos"),
        (Self::Zone, "zone"),
        (Self::Prefix, "prefix"),
        (Self::Suffix, "suffix"),
        (Self::Exchange, "exchange"),
        (Self::Correction, "correction"),
        (Self::Conditions, "conditions"),
    ];
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = Self::ALL.iter().find(|(role, _)| role == self);
        f.write_str(name.map_or("", |(_, name)| name))
    }
}

/// A text that names no [`Role`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{text:?} is not one of {}", Role::ALL.map(|(_, name)| name).join(", "))]
pub struct UnknownRole {
    text: String,
}

impl FromStr for Role {
    type Err = UnknownRole;

    fn from_str(text: &str) -> Result<Self, UnknownRole> {
        let known = Self::ALL.iter().find(|(_, name)| text.eq_ignore_ascii_case(name));
        known.map(|(role, _)| *role).ok_or_else(|| UnknownRole { text: text.into() })
    }
}

impl From<&str> for Column {
    fn from(text: &str) -> Self {
        match text.parse() {
            Ok(number) if number > 0 => Self::Number(number),
            _ => Self::Named(text.to_owned()),
        }
    }
}

impl fmt::Display for Column {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Named(name) => write!(f, "`{name}`"),
            Self::Number(number) => write!(f, "{number}"),
        }
    }
}

impl Vendor {
    /// All vendors, with their names in `--format`.
    pub const ALL: [(Self, &'static str); 14] = [
        (Self::Binance, "binance"),
        (Self::Tardis, "tardis"),
        (Self::Kraken, "kraken"),
        (Self::Coinbase, "coinbase"),
        (Self::Databento, "databento"),
        (Self::Massive, "massive"),
        (Self::Taq, "taq"),
        (Self::MetaTrader, "mt5"),
        (Self::Dukascopy, "dukascopy"),
        (Self::HistData, "histdata"),
        (Self::Bybit, "bybit"),
        (Self::Okx, "okx"),
        (Self::Bitmex, "bitmex"),
        (Self::Alpaca, "alpaca"),
    ];
}

impl fmt::Display for Vendor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = Self::ALL.iter().find(|(vendor, _)| vendor == self);
        f.write_str(name.map_or("", |(_, name)| name))
    }
}

impl Unit {
    /// All units, with their names in `--time-unit`.
    pub const ALL: [(Self, &'static str); 6] = [
        (Self::Since1970(TimeUnit::Seconds), "s"),
        (Self::Since1970(TimeUnit::Milliseconds), "ms"),
        (Self::Since1970(TimeUnit::Microseconds), "us"),
        (Self::Nanoseconds, "ns"),
        (Self::Iso, "iso"),
        (Self::Auto, "auto"),
    ];
}
