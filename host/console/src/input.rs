//! Flags that say how a file of ticks is read.

use std::str::FromStr;

use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use zepto_feed::decimal;
use zepto_feed::{Clock, Column, OnBadRow, Options, Role, Unit, Vendor};

use crate::argument::parse_kind;

/// How a file is read.
#[derive(Args, Clone, Debug, Default)]
#[command(next_help_heading = "How the file is read")]
pub struct InputArgs {
    /// Count and report malformed lines or records instead of stopping at the first
    #[arg(long)]
    pub skip_bad: bool,
    /// Columns of a CSV file by name or number, such as time=when,price=px,size=3; the others are
    /// recognised by their names. Values: time, received, symbol, kind, side, price, size,
    /// bid-price, bid-size, ask-price, ask-size
    #[arg(long, value_name = "VALUE=COLUMN", value_delimiter = ',', value_parser = parse_column)]
    pub columns: Vec<(Role, Column)>,
    /// Symbol of all rows of a CSV file
    #[arg(long, value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
    pub symbol: Option<String>,
    /// Kind of all rows of a CSV file: trade, bid, ask, fill, clear, other, or a number
    #[arg(long, value_name = "KIND", value_parser = parse_kind)]
    pub kind: Option<u8>,
    /// Unit of the times in a CSV file: s, ms, us, ns, iso, or auto, which reads the unit from the
    /// size of each number [default: ns for a column ts_ns, auto for others]
    #[arg(long, value_name = "UNIT", value_parser = parse_unit)]
    pub time_unit: Option<Unit>,
    /// Value of 1 in the price column of a CSV file, such as 1e-9 or 0.01
    #[arg(long, value_name = "SCALE", value_parser = parse_scale)]
    pub price_scale: Option<u32>,
    /// Round prices and sizes with more than nine decimals instead of refusing them
    #[arg(long)]
    pub round: bool,
    /// Vendor of a CSV file without a header: binance, tardis, kraken, coinbase, databento, massive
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
            on_bad_row: if self.skip_bad { OnBadRow::Skip } else { OnBadRow::Fail },
            columns: self.columns.clone(),
            symbol: self.symbol.clone(),
            kind: self.kind,
            time_unit: self.time_unit,
            price_decimals: self.price_scale,
            round: self.round,
            vendor: self.vendor,
            clock: self.clock.unwrap_or_default(),
            keeps_first_word: false,
        }
    }
}

/// The value with a name, or an error with all names.
fn named<T: Copy>(text: &str, all: &[(T, &str)]) -> Result<T, String> {
    let known = all.iter().find(|(_, name)| text.eq_ignore_ascii_case(name));
    known.map(|(value, _)| *value).ok_or_else(|| {
        let names: Vec<&str> = all.iter().map(|(_, name)| *name).collect();
        format!("write one of {}", names.join(", "))
    })
}

fn parse_column(text: &str) -> Result<(Role, Column), String> {
    let (role, column) =
        text.split_once('=').ok_or("write a value and its column, such as price=px")?;
    Ok((Role::from_str(role)?, Column::from(column)))
}

fn parse_unit(text: &str) -> Result<Unit, String> {
    named(text, &Unit::ALL)
}

fn parse_vendor(text: &str) -> Result<Vendor, String> {
    named(text, &Vendor::ALL)
}

fn parse_clock(text: &str) -> Result<Clock, String> {
    named(text, &[(Clock::Event, "event"), (Clock::Receive, "recv")])
}

/// The number of implied decimals.
fn parse_scale(text: &str) -> Result<u32, String> {
    let units = decimal::parse_any(text.as_bytes(), false, false).ok();
    let decimals = units.and_then(|units| (0..=9).find(|n| 10i128.pow(9 - n) == units));
    decimals.ok_or_else(|| "write a power of ten from 1e-9 to 1, such as 1e-9 or 0.01".to_owned())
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
        assert_eq!((options.price_decimals, options.kind), (Some(4), Some(4)));
        assert_eq!((options.vendor, options.clock), (Some(Vendor::Kraken), Clock::Receive));
        assert_eq!(options.on_bad_row, OnBadRow::Skip);
        for wrong in ["--columns price", "--columns cost=3", "--time-unit h", "--price-scale 3"] {
            let line = format!("feed {wrong}");
            assert!(Line::try_parse_from(line.split_whitespace()).is_err(), "{wrong}");
        }
    }
}
