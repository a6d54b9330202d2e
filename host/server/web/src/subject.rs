//! What a visitor looks at: one symbol of a table, in a range of time.

use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use serde::Deserialize;
use zepto_client::market::BookKind;
use zepto_client::query::{KindSet, Series};
use zepto_client::scan::TimeRange;
use zepto_client::tables::{Table, TableError, TableRef, refused};
use zepto_client::{Client, ClientError, Refusal};

/// The query string of a request about a symbol.
#[derive(Debug, Deserialize)]
pub struct SymbolQuery {
    symbol: String,
    #[serde(default)]
    table: TableRef,
    from: Option<String>,
    to: Option<String>,
    interval: Option<String>,
    /// The bars that the chart has room for.
    points: Option<u64>,
    book: Option<BookName>,
}

#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(rename_all = "lowercase")]
enum BookName {
    Top,
    Levels,
    Orders,
}

/// A [`SymbolQuery`] whose table and times are known.
#[derive(Debug)]
pub struct Subject {
    /// The name of the symbol.
    pub symbol: String,
    /// The number of its table.
    pub table: u16,
    /// The times that the visitor has chosen.
    pub times: TimeRange,
    /// Whether it has chosen a start, which may be zero.
    pub(crate) has_start: bool,
    pub(crate) interval: Option<String>,
    pub(crate) points: Option<u64>,
    pub(crate) book: Option<BookKind>,
}

impl SymbolQuery {
    /// Reads the times, and looks up the table.
    ///
    /// # Errors
    /// The times are invalid, or no table has the name. One that the reader may not see gives the
    /// same error.
    pub async fn subject(
        self,
        client: &Client,
        may_see: impl Fn(u16) -> bool,
    ) -> Result<Subject, ClientError> {
        let from_ns = self.from.as_deref().map(parse_time).transpose()?;
        let to_ns = self.to.as_deref().map_or(Ok(TimeRange::NO_END), parse_time)?;
        let times = TimeRange { from_ns: from_ns.unwrap_or(0), to_ns };
        if times.last_ns().is_none() {
            return Err(invalid("From is not before To, so the range is empty".into()));
        }
        let table = client.table_number(&self.table).await?;
        if let TableRef::Name(name) = &self.table
            && !may_see(table)
        {
            return Err(refused(&TableError::Unknown(name.clone())));
        }
        let book = self.book.map(|name| match name {
            BookName::Top => BookKind::Top,
            BookName::Levels => BookKind::Levels,
            BookName::Orders => BookKind::Orders,
        });
        let Self { symbol, interval, points, .. } = self;
        Ok(Subject { symbol, table, times, has_start: from_ns.is_some(), interval, points, book })
    }
}

impl Subject {
    pub(crate) fn series(&self, kinds: Option<KindSet>) -> Series {
        Series { table: self.table, symbol: self.symbol.clone(), kinds }
    }

    /// The definition of its table, if that has rows.
    pub(crate) async fn row_table(&self, client: &Client) -> Result<Option<Table>, ClientError> {
        client.table_with_fields(self.table).await
    }
}

/// The error for a request that is wrong.
pub(crate) fn invalid(text: String) -> ClientError {
    ClientError::Refused { reason: Refusal::Malformed, text }
}

/// Nanoseconds since 1970. A time without an offset is in UTC.
fn parse_time(text: &str) -> Result<u64, ClientError> {
    let text = text.trim();
    let in_utc = |_| TimeZone::UTC.to_timestamp(text.parse::<DateTime>()?);
    let time = text.parse::<Timestamp>().or_else(in_utc).ok();
    time.and_then(|time| time.as_nanosecond().try_into().ok()).ok_or_else(|| {
        invalid(format!(
            "{text:.80?} is no time from 1970 to 2554; write 2024-08-08 or 2024-08-08 09:30:00.5"
        ))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_is_in_utc_unless_it_has_an_offset() {
        const DAY_NS: u64 = 86_400_000_000_000;
        for text in
            ["1970-01-02", " 1970-01-02 00:00", "1970-01-02T00:00:00Z", "1970-01-01T19:00-05"]
        {
            assert_eq!(parse_time(text).unwrap(), DAY_NS, "{text}");
        }
        assert_eq!(parse_time("1970-01-01 00:00:00.000000001").unwrap(), 1);
        for text in ["", "yesterday", "1969-12-31", "2555-01-01", "2024-02-30", "09:30"] {
            assert!(parse_time(text).is_err(), "{text}");
        }
    }
}
