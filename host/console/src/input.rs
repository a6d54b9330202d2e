//! Flags that say how a file of ticks is read.

use std::str::FromStr;

use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use jiff::civil::{Date, Time};
use jiff::tz::TimeZone;
use thiserror::Error;
use zepto_feed::decimal;
use zepto_feed::{
    Clock, Column, Condition, Direction, EmptySide, KindName, OnBadRow, Options, Role, Target,
    Unit, Vendor,
};
use zepto_store::query::KIND_NAMES;

use crate::argument::parse_kind;

/// How a file is read.
#[derive(Args, Clone, Debug, Default)]
#[command(next_help_heading = "How the file is read")]
pub struct InputArgs {
    /// Count and report malformed lines or records instead of stopping at the first
    #[arg(long)]
    pub skip_bad: bool,
    /// Columns by name or number, such as time=when,price=px,size=3; the others are recognised by
    /// their names. Values: time, received, symbol, kind, side, id, price, size, bid-price,
    /// bid-size, ask-price, ask-size, date, nanos, zone, prefix, suffix, exchange, correction,
    /// conditions. Also time=DATE+TIME, symbol=exchange+symbol, size=none, and nested keys such as
    /// price=data.p
    #[arg(long, value_name = "VALUE=COLUMN", value_delimiter = ',', value_parser = parse_column)]
    pub columns: Vec<(Role, Column)>,
    /// For a table with fields: the columns of those that have another name in the file, such as
    /// open=o,volume=6
    #[arg(long, value_name = "FIELD=COLUMN", value_delimiter = ',', value_parser = parse_field)]
    pub map_fields: Vec<(String, Column)>,
    /// Columns that are not looked at, whatever their names say
    #[arg(long, value_name = "COLUMN", value_delimiter = ',', value_parser = parse_ignored)]
    pub ignore: Vec<Column>,
    /// Read only the rows with one of these values, such as EX=N,P, or with none of them, such as
    /// 'COND!=M,Q'; may be repeated. The other rows are counted
    #[arg(long = "where", value_name = "COLUMN=VALUE")]
    pub conditions: Vec<Condition>,
    /// Read only this measurement of line protocol. The other lines are counted
    #[arg(long, value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
    pub measurement: Option<String>,
    /// Symbol of all rows
    #[arg(long, value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
    pub symbol: Option<String>,
    /// Kind of all rows: trade, bid, ask, fill, clear, other, or a number
    #[arg(long, value_name = "KIND", value_parser = parse_kind)]
    pub kind: Option<u8>,
    /// What the values in the column of the kind mean, such as T=trade,B=bid,A=ask; quote stands
    /// for a row that has only a bid and an ask, and cancel for one that takes back the trade with
    /// its id
    #[arg(long, value_name = "VALUE=KIND", value_delimiter = ',', value_parser = parse_kind_name)]
    #[arg(conflicts_with = "kind")]
    pub map_kinds: Vec<KindName>,
    /// Unit of the times: s, ms, us, ns, iso, or auto, which reads the unit from the
    /// size of each number [default: ns for a column ts_ns, auto for others]
    #[arg(long, value_name = "UNIT", value_parser = parse_unit)]
    pub time_unit: Option<Unit>,
    /// Form of the times, as for strptime, such as '%m/%d/%Y %H:%M:%S%.f'; a date in a column of
    /// its own comes first, with a space behind it
    #[arg(long, value_name = "FORM", conflicts_with = "time_unit")]
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    pub time_format: Option<String>,
    /// Zone of dates and times of day that have none, such as America/New_York or -05:00; numbers
    /// since 1970 are always UTC [default: the vendor's, or UTC]
    #[arg(long, value_name = "ZONE", value_parser = parse_zone, allow_hyphen_values = true)]
    pub timezone: Option<TimeZone>,
    /// Date on which the file begins, if it has only times of day
    #[arg(long, value_name = "YYYY-MM-DD")]
    pub date: Option<Date>,
    /// Time at which the day of the file starts on --date, such as 18:00; earlier times are of the
    /// next day [default: as the order of the rows shows]
    #[arg(long, value_name = "HH:MM", requires = "date")]
    pub day_start: Option<Time>,
    /// What an empty side of a quote means [default: gone if quotes have sizes, else unchanged]
    #[arg(long, value_name = "gone|unchanged", value_parser = parse_empty_side)]
    pub empty_side: Option<EmptySide>,
    /// Whether the file begins with its oldest or its newest row [default: as its first rows show]
    #[arg(long, value_name = "forward|backward", value_parser = parse_direction)]
    pub order: Option<Direction>,
    /// Value of 1 in the price column, such as 1e-9 or 0.01 for whole prices, or 1e6 for tiny ones
    #[arg(long, value_name = "SCALE", value_parser = |text: &str| parse_scale(text, -9))]
    pub price_scale: Option<i8>,
    /// Value of 1 in the size columns, such as 100 for round lots, or 1e-6 for huge sizes
    #[arg(long, value_name = "SCALE", value_parser = |text: &str| parse_scale(text, -18))]
    pub size_scale: Option<i8>,
    /// Round prices and sizes to nine decimals, and values to those of their fields, instead of
    /// refusing them
    #[arg(long)]
    pub round: bool,
    /// Keep all levels of mbp-10 and of files with a column for each level [default]
    #[arg(long)]
    pub depth: bool,
    /// Keep only the best prices of such files
    #[arg(long, conflicts_with = "depth")]
    pub best_only: bool,
    /// Vendor of a file whose header does not show it: alpaca, binance, bitmex, bybit, coinbase,
    /// databento, dukascopy, histdata, kraken, massive, mt5, okx, tardis, taq
    #[arg(long = "format", value_name = "VENDOR", value_parser = parse_vendor)]
    pub vendor: Option<Vendor>,
    /// Time that orders ticks and bars: event, or recv, as Databento does [default: event]
    #[arg(long = "time", value_name = "event|recv", value_parser = parse_clock)]
    pub clock: Option<Clock>,
}

impl InputArgs {
    /// The options of the reader.
    pub fn options(&self) -> Options {
        Options {
            decoder: None,
            target: Target::Ticks,
            field_columns: self.map_fields.clone(),
            on_bad_row: if self.skip_bad { OnBadRow::Skip } else { OnBadRow::Fail },
            columns: self.columns.clone(),
            measurement: self.measurement.clone(),
            symbol: self.symbol.clone(),
            kind: self.kind,
            kind_names: self.map_kinds.clone(),
            conditions: self.conditions.clone(),
            ignored: self.ignore.clone(),
            time_unit: self.time_unit,
            time_format: self.time_format.clone(),
            zone: self.timezone.clone(),
            date: self.date,
            day_start: self.day_start,
            empty_side: self.empty_side,
            direction: self.order,
            may_grow: false,
            price_exponent: self.price_scale,
            size_exponent: self.size_scale.unwrap_or(0),
            round: self.round,
            vendor: self.vendor,
            clock: self.clock.unwrap_or_default(),
            keeps_first_word: false,
            drops_extras: false,
            depth: self.depth,
            best_only: self.best_only,
            rules: zepto_feed::Rules::Current,
            marks_repeats: false,
        }
    }
}

/// Why the value of a flag of [`InputArgs`] is invalid.
#[derive(Debug, Error)]
enum InputFlagError {
    #[error("write one of {}", known.join(", "))]
    UnknownName { known: Vec<&'static str> },
    #[error("write a value and its column, such as price=px")]
    MalformedColumn,
    #[error("write a field and its column, such as open=o")]
    MalformedField,
    #[error(transparent)]
    UnknownRole(Box<dyn core::error::Error + Send + Sync>),
    #[error("write the name or number of a column")]
    EmptyColumn,
    #[error("write a name such as America/New_York or UTC, or an offset such as -05:00")]
    UnknownZone,
    #[error("write a power of ten from 1e{lowest} to 1e9, such as 1e-9, 0.01 or 100")]
    InvalidScale { lowest: i8 },
    #[error("write a value and its kind, such as T=trade")]
    MalformedKindName,
}

/// The value with a name, or an error with all names.
fn named<T: Copy>(text: &str, all: &[(T, &'static str)]) -> Result<T, InputFlagError> {
    let known = all.iter().find(|(_, name)| text.eq_ignore_ascii_case(name));
    known.map(|(value, _)| *value).ok_or_else(|| {
        let names: Vec<&str> = all.iter().map(|(_, name)| *name).collect();
        InputFlagError::UnknownName { known: names }
    })
}

fn parse_column(text: &str) -> Result<(Role, Column), InputFlagError> {
    let (role, column) = text.split_once('=').ok_or(InputFlagError::MalformedColumn)?;
    let role = Role::from_str(role).map_err(|error| InputFlagError::UnknownRole(error.into()))?;
    Ok((role, Column::from(column)))
}

fn parse_field(text: &str) -> Result<(String, Column), InputFlagError> {
    let (field, column) = text.split_once('=').ok_or(InputFlagError::MalformedField)?;
    Ok((field.to_owned(), Column::from(column)))
}

fn parse_kind_name(text: &str) -> Result<KindName, InputFlagError> {
    let (value, kind) = text.rsplit_once('=').ok_or(InputFlagError::MalformedKindName)?;
    let kinds = Vec::from_iter(
        KIND_NAMES.into_iter().chain(["quote", KindName::CANCEL]).map(|name| (name, name)),
    );
    Ok(KindName { value: value.trim().to_owned(), kind: named(kind.trim(), &kinds)? })
}

fn parse_ignored(text: &str) -> Result<Column, InputFlagError> {
    if text.is_empty() { Err(InputFlagError::EmptyColumn) } else { Ok(text.into()) }
}

fn parse_zone(text: &str) -> Result<TimeZone, InputFlagError> {
    zepto_feed::parse_zone(text).ok_or(InputFlagError::UnknownZone)
}

fn parse_empty_side(text: &str) -> Result<EmptySide, InputFlagError> {
    named(text, &[(EmptySide::Gone, "gone"), (EmptySide::Unchanged, "unchanged")])
}

fn parse_direction(text: &str) -> Result<Direction, InputFlagError> {
    named(text, &[(Direction::Forward, "forward"), (Direction::Backward, "backward")])
}

fn parse_unit(text: &str) -> Result<Unit, InputFlagError> {
    named(text, &Unit::ALL)
}

fn parse_vendor(text: &str) -> Result<Vendor, InputFlagError> {
    named(text, &Vendor::ALL)
}

fn parse_clock(text: &str) -> Result<Clock, InputFlagError> {
    named(text, &[(Clock::Event, "event"), (Clock::Receive, "recv")])
}

/// The exponent of a power of ten: 0.01 gives -2.
fn parse_scale(text: &str, lowest: i8) -> Result<i8, InputFlagError> {
    let divided = |exponent: &i8| decimal::parse_scaled(text.as_bytes(), false, false, -exponent);
    let exponent = (lowest..=9).find(|exponent| divided(exponent) == Ok(1_000_000_000));
    exponent.ok_or(InputFlagError::InvalidScale { lowest })
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        input: InputArgs,
    }

    #[test]
    fn flags_become_options() {
        let line = "feed --columns time=When,price=3 --time-unit US --price-scale 1e-4 --kind fill \
                    --format kraken --time recv --skip-bad";
        let options = Line::parse_from(line.split_whitespace()).input.options();
        let columns =
            [(Role::Time, Column::Named("When".into())), (Role::Price, Column::Number(3))];
        assert_eq!(options.columns, columns);
        assert_eq!((options.price_exponent, options.kind), (Some(-4), Some(4)));
        assert_eq!((options.vendor, options.clock), (Some(Vendor::Kraken), Clock::Receive));
        assert_eq!(options.on_bad_row, OnBadRow::Skip);
        for wrong in ["--columns price", "--columns cost=3", "--time-unit h", "--price-scale 3"] {
            let line = format!("feed {wrong}");
            assert!(Line::try_parse_from(line.split_whitespace()).is_err(), "{wrong}");
        }
    }
}
