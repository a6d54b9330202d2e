//! The times of a CSV file in nanoseconds since 1970.
//!
//! Whole numbers reveal their unit by their size, so a file may change it in between, as Binance's
//! did with 2025. Where a unit was promised, a number of another size is refused: a time that is
//! wrong by a factor of a thousand never passes.

use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use zepto_core::time_unit::{self, NotNanoseconds};

use crate::decimal::{self, DecimalFault};
use crate::error::Fault;
use crate::options::Unit;

/// The longest date with time that is read.
const ISO_BYTES_MAX: usize = 48;
/// 2200-01-01. A later time is a date without separators, such as 20240808235413, or a mistake.
const LATEST_NS: u64 = 7_258_118_400_000_000_000;

/// Reads a time.
#[inline]
pub(super) fn parse(text: &[u8], unit: Unit) -> Result<u64, Fault> {
    match (decimal::parse_whole(text), unit) {
        (Ok(number), Unit::Nanoseconds) => {
            time_unit::nanoseconds(number).map_err(Fault::TimeNotNanoseconds)
        }
        (Ok(number), unit) => whole(number, unit),
        (Err(fault), unit) => other(text, fault, unit),
    }
}

fn whole(number: u64, unit: Unit) -> Result<u64, Fault> {
    let found = match time_unit::nanoseconds(number) {
        Ok(time) if matches!(unit, Unit::Auto) && time < LATEST_NS => return Ok(time),
        Ok(_) => None,
        Err(NotNanoseconds::In(found)) => Some(found),
        Err(reason) => return Err(Fault::TimeNotNanoseconds(reason)),
    };
    let time_ns = match (found, unit) {
        (_, Unit::Iso) => return Err(Fault::TimeNotIso),
        (Some(found), Unit::Since1970(wanted)) if found != wanted => {
            return Err(Fault::TimeUnit(wanted));
        }
        (None, Unit::Since1970(wanted)) => return Err(Fault::TimeUnit(wanted)),
        (Some(found), _) => number.checked_mul(found.nanoseconds()),
        (None, _) => Some(number),
    };
    time_ns.filter(|time_ns| *time_ns < LATEST_NS).ok_or(Fault::TimeTooLate)
}

/// A time that is no whole number: with decimals, or a date.
#[cold]
fn other(text: &[u8], fault: DecimalFault, unit: Unit) -> Result<u64, Fault> {
    if fault == DecimalFault::Overflow {
        return Err(Fault::TimeOverflow);
    }
    let is_date = text.get(4) == Some(&b'-') && text.get(7) == Some(&b'-');
    if is_date || text.iter().any(|byte| matches!(byte, b':' | b'D')) {
        return match unit {
            Unit::Auto | Unit::Iso | Unit::Nanoseconds => iso(text).ok_or(Fault::TimeNotIso),
            Unit::Since1970(unit) => Err(Fault::TimeUnit(unit)),
        };
    }
    let is_rounded = text.first().is_some_and(u8::is_ascii_digit)
        && text.iter().any(|byte| matches!(byte, b'e' | b'E'))
        && [false, true].iter().any(|comma| decimal::parse_any(text, *comma, true).is_ok());
    if is_rounded {
        return Err(Fault::TimeRounded);
    }
    let point = text.iter().position(|byte| *byte == b'.');
    match (point, unit) {
        (Some(point), Unit::Auto | Unit::Since1970(_)) => fraction(text, point, unit),
        (Some(point), Unit::Nanoseconds) => {
            let number = decimal::parse_whole(&text[..point]).map_err(|_| Fault::TimeNotANumber)?;
            let reason = time_unit::nanoseconds(number).err();
            Err(reason.map_or(Fault::TimeNotANumber, Fault::TimeNotNanoseconds))
        }
        _ => Err(Fault::TimeNotANumber),
    }
}

/// Seconds and the like with decimals, exactly.
fn fraction(text: &[u8], point: usize, unit: Unit) -> Result<u64, Fault> {
    let number = decimal::parse_whole(&text[..point]).map_err(|_| Fault::TimeNotANumber)?;
    let part = decimal::parse_any(&text[point..], false, true);
    let part = part.map_err(|_| Fault::TimeNotANumber)?;
    let factor = match time_unit::nanoseconds(number) {
        Err(NotNanoseconds::In(found)) => found.nanoseconds(),
        _ => 1,
    };
    let part = u64::try_from(part).unwrap_or(0) / (1_000_000_000 / factor);
    whole(number, unit)?.checked_add(part).ok_or(Fault::TimeOverflow)
}

/// A date with a time, as ISO 8601, SQL, pandas and kdb+ write it. Without a zone it is UTC.
fn iso(text: &[u8]) -> Option<u64> {
    let mut copy = [0; ISO_BYTES_MAX];
    let copy = copy.get_mut(..text.len())?;
    copy.copy_from_slice(text);
    // kdb+: 2024.08.08D23:54:13.9
    if let [_, _, _, _, first @ b'.', _, _, second @ b'.', _, _, between @ b'D', ..] = copy {
        (*first, *second, *between) = (b'-', b'-', b'T');
    }
    let text = std::str::from_utf8(copy).ok()?;
    let time = match text.parse::<Timestamp>() {
        Ok(time) => time,
        Err(_) => text.parse::<DateTime>().ok()?.to_zoned(TimeZone::UTC).ok()?.timestamp(),
    };
    u64::try_from(time.as_nanosecond()).ok()
}

#[cfg(test)]
mod tests {
    use zepto_core::time_unit::TimeUnit;

    use super::*;

    #[test]
    fn times_are_read_as_written() {
        let ms = Unit::Since1970(TimeUnit::Milliseconds);
        let cases = [
            ("1723161253937085768", Unit::Nanoseconds, 1_723_161_253_937_085_768),
            ("1735689599999", Unit::Auto, 1_735_689_599_999_000_000),
            ("1735689600010866", Unit::Auto, 1_735_689_600_010_866_000),
            ("1735689600", Unit::Auto, 1_735_689_600_000_000_000),
            ("1735689599999", ms, 1_735_689_599_999_000_000),
            ("1700000000.1234", Unit::Auto, 1_700_000_000_123_400_000),
            ("1700000000123.5", Unit::Auto, 1_700_000_000_123_500_000),
            ("2024-08-08T23:54:13.937085768Z", Unit::Auto, 1_723_161_253_937_085_768),
            ("2021-09-03T12:00:01.376605+00:00", Unit::Nanoseconds, 1_630_670_401_376_605_000),
            ("2024-08-09 01:54:13+02:00", Unit::Iso, 1_723_161_253_000_000_000),
            ("2024-08-08 23:54:13", Unit::Iso, 1_723_161_253_000_000_000),
            ("2024-08-08", Unit::Auto, 1_723_075_200_000_000_000),
            ("2024.08.08D23:54:13.937085768", Unit::Auto, 1_723_161_253_937_085_768),
        ];
        for (text, unit, time_ns) in cases {
            assert_eq!(parse(text.as_bytes(), unit), Ok(time_ns), "{text}");
        }
    }

    #[test]
    fn other_times_are_refused_with_their_reason() {
        let (ms, s) = (Unit::Since1970(TimeUnit::Milliseconds), TimeUnit::Seconds);
        let cases = [
            ("", Unit::Auto, Fault::TimeNotANumber),
            ("yesterday", Unit::Auto, Fault::TimeNotANumber),
            ("20240808235413", Unit::Auto, Fault::TimeTooLate),
            ("20240808235413937", Unit::Auto, Fault::TimeTooLate),
            ("99999999999", Unit::Auto, Fault::TimeTooLate),
            ("18446744073709551615", Unit::Auto, Fault::TimeTooLate),
            ("20240808235413", ms, Fault::TimeTooLate),
            ("08.08.2024 23:54", Unit::Auto, Fault::TimeNotIso),
            (
                "1700000000.1234",
                Unit::Nanoseconds,
                Fault::TimeNotNanoseconds(NotNanoseconds::In(s)),
            ),
            ("1.7231612539370857e+18", Unit::Nanoseconds, Fault::TimeRounded),
            ("1,72316E+18", Unit::Auto, Fault::TimeRounded),
            ("1735689600010866", ms, Fault::TimeUnit(TimeUnit::Milliseconds)),
            ("1735689600010866000", Unit::Since1970(s), Fault::TimeUnit(s)),
            ("2024-08-08 23:54:13", Unit::Since1970(s), Fault::TimeUnit(s)),
            ("1735689600", Unit::Iso, Fault::TimeNotIso),
            ("99999999999999999999", Unit::Auto, Fault::TimeOverflow),
            ("7", Unit::Auto, Fault::TimeNotNanoseconds(NotNanoseconds::TooEarly)),
        ];
        for (text, unit, fault) in cases {
            assert_eq!(parse(text.as_bytes(), unit), Err(fault), "{text}");
        }
    }
}
