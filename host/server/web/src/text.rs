//! Values for the page. Prices and sizes are exact decimal text.

use jiff::Timestamp;
use serde_json::{Value, json};
use zepto_client::ClientError;
use zepto_client::market::{BookError, MarketError};
use zepto_client::tables::Tables;
use zepto_feed::decimal::Units;

pub(crate) fn decimal(units: impl TryInto<i128>) -> Option<String> {
    Some(Units(units.try_into().ok()?).to_string())
}

/// RFC 3339 with all nine decimals.
pub(crate) fn time(time_ns: u64) -> String {
    format!("{:.9}", Timestamp::from_nanosecond(time_ns.into()).unwrap_or(Timestamp::MAX))
}

/// Seconds since 1970, as precise as a chart needs them.
pub(crate) fn seconds(time_ns: u64) -> f64 {
    time_ns as f64 / 1e9
}

/// The seconds since a time, by the clock of the node. A later time has a negative age.
pub(crate) fn age_s(time_ns: u64) -> f64 {
    (Timestamp::now().as_nanosecond() - i128::from(time_ns)) as f64 / 1e9
}

/// The name of a table, or else its number.
pub(crate) fn table(defined: &Tables, number: u16) -> String {
    defined.numbered(number).map_or_else(|| number.to_string(), |it| it.name.to_string())
}

/// An answer that has an explanation in place of data.
pub(crate) fn note(text: &str) -> Value {
    json!({ "note": text })
}

/// Ticks that give no book are an answer, not a failure of the cluster.
pub(crate) fn or_note(answer: Result<Value, MarketError>) -> Result<Value, ClientError> {
    let text = match answer {
        Ok(answer) => return Ok(answer),
        Err(MarketError::Client(error)) => return Err(error),
        Err(MarketError::Book(why @ (BookError::TopOrLevels | BookError::Mixed))) => {
            format!("Choose the kind of book: {why}.")
        }
        Err(why) => format!("There is no book: {why}."),
    };
    Ok(note(&text))
}
