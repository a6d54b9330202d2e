//! Parsers for command-line values: addresses, times, durations, kinds and tables.
//!
//! Times and durations are whole nanoseconds. A value that is finer or too large is an error that
//! says what to write instead.

use core::time::Duration;

use clap::Args;
use jiff::civil::{Date, DateTime};
use jiff::fmt::temporal::Pieces;
use jiff::tz::{AmbiguousOffset, Offset, TimeZone};
use jiff::{SignedDuration, Timestamp};
use thiserror::Error;
use zepto_abi::Kind;
pub use zepto_client::query::show_kind;
use zepto_core::tables::TableRef;
use zepto_store::query::{KIND_NAMES, KindSet};

use zepto_core::time_unit::{self, NotNanoseconds};

/// Where a node listens unless it is told otherwise.
const ADDRESS_DEFAULT: &str = "127.0.0.1:9000";

const TIME_EXAMPLES: &str = "RFC 3339 such as 2024-08-08T23:55:00.5Z or 2024-08-08";
const DURATION_HINT: &str = "write a number with its unit: 500ms, 1s, 1m, 1h";

/// Why a value is invalid. A front end puts the name of the flag or argument before the text.
#[derive(Debug, Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum ArgumentError {
    #[error("write nanoseconds since 1970, or {TIME_EXAMPLES}")]
    MalformedTime,
    #[error("does not fit 64 bits; write nanoseconds since 1970, or {TIME_EXAMPLES}")]
    TimeOverflow,
    #[error("{0}, or write {TIME_EXAMPLES}")]
    TimeUnit(#[from] NotNanoseconds),
    #[error("is before 1970 or after 2554")]
    TimeOutOfRange,
    #[error(
        "{time} does not exist, because clocks are changed from UTC{before} to UTC{after}; write \
         another time"
    )]
    SkippedTime { time: DateTime, before: Offset, after: Offset },
    #[error("{time} occurs twice; write {time}{before} or {time}{after}")]
    RepeatedTime { time: DateTime, before: Offset, after: Offset },
    #[error("{0}")]
    Calendar(#[from] jiff::Error),
    #[error("is not in the time zone database; write a name such as America/New_York, or UTC")]
    UnknownZone,
    #[error("{DURATION_HINT}")]
    MalformedDuration,
    #[error("must be longer than zero; {DURATION_HINT}")]
    ZeroDuration,
    #[error("is negative or does not fit 64 bits; {DURATION_HINT}")]
    DurationOutOfRange,
    #[error("{0:?} is not a kind; write trade, bid, ask, fill, clear, other, 0 to 254, all")]
    UnknownKind(String),
    #[error("names no kind")]
    NoKind,
    #[error("name a single kind")]
    SeveralKinds,
}

/// The addresses of a command that names none: those in `$ZEPTO_AT`, between commas.
pub fn addresses() -> Vec<String> {
    addresses_in(&std::env::var_os("ZEPTO_AT").unwrap_or_default().to_string_lossy())
}

/// The addresses of a comma-separated list, or the default address if the list is empty.
pub fn addresses_in(list: &str) -> Vec<String> {
    let list = if list.trim().is_empty() { ADDRESS_DEFAULT } else { list };
    list.split(',').map(|address| address.trim().to_owned()).collect()
}

/// The table of the symbols.
#[derive(Args, Clone, Debug)]
pub struct TableArgs {
    /// Table of the symbol: its name or its number
    #[arg(long, value_name = "TABLE", default_value_t)]
    pub table: TableRef,
}

/// A time as it was written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WrittenTime {
    /// Nanoseconds since 1970.
    Exact(u64),
    /// What a clock shows, without a time zone.
    Clock(DateTime),
    /// The start of a day, without a time zone.
    Day(Date),
}

impl WrittenTime {
    /// Nanoseconds since 1970. A time that was written without a time zone is read in `zone`.
    ///
    /// # Errors
    /// What to write instead of a time that the clock skips or shows twice.
    pub fn nanoseconds(self, zone: &TimeZone) -> Result<u64, ArgumentError> {
        let (time, is_day) = match self {
            Self::Exact(time_ns) => return Ok(time_ns),
            Self::Clock(time) => (time, false),
            Self::Day(day) => (day.into(), true),
        };
        let found = zone.to_ambiguous_timestamp(time);
        match found.offset() {
            AmbiguousOffset::Gap { before, after } if !is_day => {
                Err(ArgumentError::SkippedTime { time, before, after })
            }
            AmbiguousOffset::Fold { before, after } if !is_day => {
                Err(ArgumentError::RepeatedTime { time, before, after })
            }
            // A day begins when its date first appears.
            _ => since_1970(found.compatible()?),
        }
    }
}

fn since_1970(time: Timestamp) -> Result<u64, ArgumentError> {
    u64::try_from(time.as_nanosecond()).map_err(|_| ArgumentError::TimeOutOfRange)
}

/// Parses a time: RFC 3339, also without seconds, time of day or time zone, or nanoseconds since
/// 1970. A number other than zero whose size suggests seconds, milliseconds or microseconds is an
/// error.
///
/// # Errors
/// What to write instead.
pub fn parse_time(text: &str) -> Result<WrittenTime, ArgumentError> {
    if text.bytes().all(|byte| byte.is_ascii_digit()) && !text.is_empty() {
        let number: u64 = text.parse().map_err(|_| ArgumentError::TimeOverflow)?;
        if number == 0 {
            return Ok(WrittenTime::Exact(0));
        }
        return Ok(WrittenTime::Exact(time_unit::nanoseconds(number)?));
    }
    if let Ok(time) = text.parse() {
        return since_1970(time).map(WrittenTime::Exact);
    }
    match Pieces::parse(text) {
        Ok(parts) if parts.offset().is_none() && parts.time_zone_annotation().is_none() => {
            Ok(match parts.time() {
                Some(time) => WrittenTime::Clock(parts.date().to_datetime(time)),
                None => WrittenTime::Day(parts.date()),
            })
        }
        _ => Err(ArgumentError::MalformedTime),
    }
}

/// Parses the name of a time zone, such as `America/New_York`.
///
/// # Errors
/// What to write instead.
pub fn parse_zone(text: &str) -> Result<TimeZone, ArgumentError> {
    TimeZone::get(text).map_err(|_| ArgumentError::UnknownZone)
}

/// Formats a time as RFC 3339 in UTC, or as a number if it is too late for a calendar date.
pub fn show_time(time_ns: u64) -> String {
    show_time_in(time_ns, &TimeZone::UTC)
}

/// Formats a time as RFC 3339 with the offset of a time zone, which is `Z` for UTC.
pub fn show_time_in(time_ns: u64, zone: &TimeZone) -> String {
    match Timestamp::from_nanosecond(time_ns.into()) {
        Ok(time) if *zone == TimeZone::UTC => format!("{time:.9}"),
        Ok(time) => format!("{:.9}", time.display_with_offset(zone.to_offset(time))),
        Err(_) => time_ns.to_string(),
    }
}

/// Parses a duration such as `500ms`, `1s` or `1m` into nanoseconds. Zero is an error.
///
/// # Errors
/// What to write instead.
pub fn parse_interval(text: &str) -> Result<u64, ArgumentError> {
    positive_ns(text.parse().map_err(|_| ArgumentError::MalformedDuration)?)
}

/// Parses the offset of intervals, like [`parse_interval`]. It counts on the clocks, so it may have
/// days of 24 hours.
///
/// # Errors
/// What to write instead.
pub fn parse_offset(text: &str) -> Result<u64, ArgumentError> {
    let with_days = |span: jiff::Span| span.to_duration(jiff::SpanRelativeTo::days_are_24_hours());
    let length = text.parse::<SignedDuration>().or_else(|_| text.parse().and_then(with_days));
    positive_ns(length.map_err(|_| ArgumentError::MalformedDuration)?)
}

fn positive_ns(length: SignedDuration) -> Result<u64, ArgumentError> {
    match u64::try_from(length.as_nanos()) {
        Ok(0) => Err(ArgumentError::ZeroDuration),
        Ok(nanos) => Ok(nanos),
        Err(_) => Err(ArgumentError::DurationOutOfRange),
    }
}

/// Parses a timeout, like [`parse_interval`].
///
/// # Errors
/// What to write instead.
pub fn parse_wait(text: &str) -> Result<Duration, ArgumentError> {
    parse_interval(text).map(Duration::from_nanos)
}

/// Parses kinds: names such as `trade,bid`, numbers, or `all`.
///
/// # Errors
/// Which name is unknown, and which names exist.
pub fn parse_kinds(text: &str) -> Result<KindSet, ArgumentError> {
    if text == "all" {
        return Ok(KindSet::ALL);
    }
    let mut set: Option<KindSet> = None;
    for name in text.split(',').map(str::trim) {
        let named = KIND_NAMES.iter().position(|known| *known == name).map(|kind| kind as u8);
        let kind = named.or_else(|| name.parse().ok().filter(|kind| *kind != Kind::CONTROL));
        let kind = kind.ok_or_else(|| ArgumentError::UnknownKind(name.to_owned()))?;
        set = Some(set.map_or(KindSet::of(kind), |set| set.union(KindSet::of(kind))));
    }
    set.ok_or(ArgumentError::NoKind)
}

/// Parses one kind: a name or a number.
///
/// # Errors
/// Which names exist.
pub fn parse_kind(text: &str) -> Result<u8, ArgumentError> {
    parse_kinds(text)?.single().ok_or(ArgumentError::SeveralKinds)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str, zone: &str) -> Result<u64, ArgumentError> {
        parse_time(text)?.nanoseconds(&parse_zone(zone)?)
    }

    #[test]
    fn time_is_nanoseconds_or_rfc_3339() {
        let cases = [
            ("0", 0),
            ("1723161599999231384", 1_723_161_599_999_231_384),
            ("18446744073709551615", u64::MAX),
            ("1970-01-01T00:00:00Z", 0),
            ("2024-08-08T23:59:59.999231384Z", 1_723_161_599_999_231_384),
            ("2024-08-09T01:59:59.999231384+02:00", 1_723_161_599_999_231_384),
            ("2024-08-08T23:55Z", 1_723_161_300_000_000_000),
            ("2024-08-08 23:55Z", 1_723_161_300_000_000_000),
            ("2024-08-08T23:55", 1_723_161_300_000_000_000),
            ("2024-08-08 23:55:00", 1_723_161_300_000_000_000),
            ("2024-08-09", 1_723_161_600_000_000_000),
        ];
        for (text, time_ns) in cases {
            assert_eq!(read(text, "UTC").unwrap(), time_ns, "{text}");
        }
        for text in [
            "",
            "-1",
            "1.5",
            "yesterday",
            "2024-08",
            "2024-08-08T",
            "2024-08-08T25:00",
            "2024-08-08Z",
            "2024-08-08T09:30[Europe/Berlin]",
            "1969-12-31T23:59:59Z",
            "1969-12-31",
            "18446744073709551616",
            "2555-01-01T00:00:00Z",
            "9999-12-31",
        ] {
            assert!(read(text, "UTC").is_err(), "{text}");
        }
    }

    #[test]
    fn time_without_zone_is_local() {
        let cases = [
            ("2024-08-08T19:55", "America/New_York", "2024-08-08T23:55Z"),
            ("2024-08-08T19:55Z", "America/New_York", "2024-08-08T19:55Z"),
            ("2024-08-08", "America/New_York", "2024-08-08T04:00Z"),
            ("2024-08-08", "asia/kolkata", "2024-08-07T18:30Z"),
            // Clocks went from 00:00 to 01:00.
            ("2018-11-04", "America/Sao_Paulo", "2018-11-04T03:00Z"),
        ];
        for (text, zone, utc) in cases {
            assert_eq!(read(text, zone).unwrap(), read(utc, "UTC").unwrap(), "{text} in {zone}");
        }
    }

    #[test]
    fn time_during_clock_change_is_explained() {
        let skipped = read("2024-03-10T02:30", "America/New_York").unwrap_err().to_string();
        assert!(skipped.starts_with("2024-03-10T02:30:00 does not exist"), "{skipped}");
        let twice = read("2024-11-03 01:30", "America/New_York").unwrap_err().to_string();
        let expected = "2024-11-03T01:30:00 occurs twice; write 2024-11-03T01:30:00-04 or \
                        2024-11-03T01:30:00-05";
        assert_eq!(twice, expected);
        assert_eq!(
            read("2024-11-03T01:30:00-05", "UTC").unwrap(),
            read("2024-11-03T06:30Z", "UTC").unwrap()
        );
    }

    #[test]
    fn unknown_zone_is_explained() {
        for text in ["", "New York", "+02:00", "America/Gotham"] {
            assert!(
                parse_zone(text).is_err_and(|error| error.to_string().contains("America/New_York"))
            );
        }
    }

    #[test]
    fn time_in_wrong_unit_is_explained() {
        let cases = [
            ("1723161300", "is in seconds"),
            ("1723161300000", "is in milliseconds"),
            ("1723161300000000", "is in microseconds"),
            ("60", "is before 1973"),
        ];
        for (text, reason) in cases {
            let error = parse_time(text).unwrap_err().to_string();
            assert!(error.starts_with(reason) && error.contains("RFC 3339"), "{text}: {error}");
        }
    }

    #[test]
    fn time_round_trips() {
        let zone = parse_zone("America/New_York").unwrap();
        for time_ns in [0, 1, 1_723_161_599_999_231_384, u64::MAX] {
            for text in [show_time(time_ns), show_time_in(time_ns, &zone)] {
                assert_eq!(parse_time(&text).unwrap(), WrittenTime::Exact(time_ns));
            }
        }
        let time_ns = 1_723_161_599_000_000_001;
        assert_eq!(show_time(time_ns), "2024-08-08T23:59:59.000000001Z");
        assert_eq!(show_time_in(time_ns, &zone), "2024-08-08T19:59:59.000000001-04:00");
    }

    #[test]
    fn interval_needs_unit_and_length() {
        let cases = [("1s", 1_000_000_000), ("1m", 60_000_000_000), ("500ms", 500_000_000)];
        for (text, nanos) in cases {
            assert_eq!(parse_interval(text).unwrap(), nanos, "{text}");
        }
        assert_eq!(parse_interval("1h30m").unwrap(), 5_400_000_000_000);
        for text in ["", "0s", "-1s", "1", "1 parsec", "999999999h"] {
            assert!(parse_interval(text).is_err(), "{text}");
        }
    }

    #[test]
    fn kinds_are_names_or_numbers() {
        assert_eq!(parse_kinds("trade").unwrap(), KindSet::TRADES);
        let both = KindSet::TRADES.union(KindSet::of(200));
        assert_eq!(parse_kinds("trade, 200").unwrap(), both);
        assert_eq!(parse_kinds("all").unwrap(), KindSet::ALL);
        for text in ["", "trade,", "trades", "255", "-1"] {
            assert!(
                parse_kinds(text).is_err_and(|error| error.to_string().contains("kind")),
                "{text}"
            );
        }
        for kind in 0..=254 {
            assert_eq!(parse_kinds(&show_kind(kind)).unwrap(), KindSet::of(kind));
        }
    }
}
