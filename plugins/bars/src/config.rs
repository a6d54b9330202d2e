//! Reads the configuration.

use crate::bar::DECIMALS;
use serde::Deserialize;
use serde_json::Value;
use zepto_sdk::{Error, SaleLimits, Tick};

const SECOND_NS: u64 = 1_000_000_000;
const DAY_NS: u64 = 86_400 * SECOND_NS;
/// The units of a price or a size in 1.
const UNITS: u128 = 10u128.pow(DECIMALS as u32);

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Written {
    interval: Option<String>,
    count: Option<u64>,
    volume: Option<Value>,
    value: Option<Value>,
    extended_hours: bool,
    all_trades: bool,
    volume_decimals: Option<u8>,
}

/// What ends a bar.
#[derive(Clone, Copy)]
pub enum Length {
    /// An interval of so many nanoseconds.
    Time(u64),
    /// The trade with which the sum of a measure reaches an amount.
    Amount { measure: Measure, amount: u128 },
}

#[derive(Clone, Copy)]
pub enum Measure {
    Count,
    /// Size, in units of 1e-9.
    Volume,
    /// Price times size, without a sign, in units of 1e-18.
    Value,
}

impl Measure {
    #[inline(always)]
    pub fn of(self, trade: &Tick<'_>, limits: SaleLimits) -> u128 {
        let size = if limits.no_volume { 0 } else { u128::from(trade.size) };
        match self {
            Self::Count => 1,
            Self::Volume => size,
            Self::Value => size * u128::from(trade.price.unwrap_or(0).unsigned_abs()),
        }
    }
}

pub struct Config {
    pub length: Length,
    pub volume_decimals: u8,
    extended_hours: bool,
    all_trades: bool,
}

impl Config {
    /// Reads JSON, which may be empty.
    pub fn read(json: &str) -> Result<Self, Error> {
        let written =
            if json.is_empty() { Ok(Written::default()) } else { serde_json::from_str(json) };
        let written: Written = written.map_err(|error| Error::invalid(error.to_string()))?;
        let Written { interval, count, volume, value, extended_hours, all_trades, .. } = written;
        let by = |measure, amount: Option<u128>, key| match amount {
            Some(amount @ 1..) => Ok(Length::Amount { measure, amount }),
            _ => Err(Error::invalid(format!("{key} is a number above 0, with up to 9 decimals"))),
        };
        let length = match (interval, count, volume, value) {
            (interval, None, None, None) => {
                let interval_ns = nanoseconds(interval.as_deref().unwrap_or("1m"));
                let rule = "interval is a length such as 500ms, 1s, 5m or 1h, of at most 1d";
                Length::Time(interval_ns.ok_or_else(|| Error::invalid(rule))?)
            }
            (None, Some(count), None, None) => by(Measure::Count, Some(count.into()), "count")?,
            (None, None, Some(volume), None) => by(Measure::Volume, units(&volume), "volume")?,
            (None, None, None, Some(value)) => {
                by(Measure::Value, units(&value).and_then(|it| it.checked_mul(UNITS)), "value")?
            }
            _ => return Err(Error::invalid("name only one of interval, count, volume and value")),
        };
        let volume_decimals = written.volume_decimals.unwrap_or(DECIMALS);
        if volume_decimals > DECIMALS {
            return Err(Error::invalid("volume_decimals is a number from 0 to 9"));
        }
        Ok(Self { length, volume_decimals, extended_hours, all_trades })
    }

    /// What a trade does not count for.
    #[inline(always)]
    pub fn limits_of(&self, trade: &Tick<'_>) -> SaleLimits {
        let counts_fully = self.all_trades || self.extended_hours && trade.limits.is_extended_hours;
        if counts_fully { SaleLimits::default() } else { trade.limits }
    }
}

fn nanoseconds(text: &str) -> Option<u64> {
    let (number, unit) = text.split_at(text.find(|c: char| !c.is_ascii_digit())?);
    let unit_ns = match unit {
        "ns" => 1,
        "us" => 1_000,
        "ms" => 1_000_000,
        "s" => SECOND_NS,
        "m" => 60 * SECOND_NS,
        "h" => 3_600 * SECOND_NS,
        "d" => DAY_NS,
        _ => return None,
    };
    number.parse::<u64>().ok()?.checked_mul(unit_ns).filter(|it| (1..=DAY_NS).contains(it))
}

/// A number or its text in units of 1e-9.
fn units(number: &Value) -> Option<u128> {
    let text = match number {
        Value::String(text) => text.clone(),
        // The text of a float has no exponent, unlike that of JSON.
        _ if number.is_f64() => number.as_f64()?.to_string(),
        _ => number.as_u64()?.to_string(),
    };
    let (whole, part) = text.split_once('.').unwrap_or((&text, ""));
    let zeros = "0".repeat(usize::from(DECIMALS).checked_sub(part.len())?);
    format!("{whole}{part}{zeros}").parse().ok()
}
