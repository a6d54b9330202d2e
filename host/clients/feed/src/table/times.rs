//! The times of a file in nanoseconds since 1970.
//!
//! The unit of an integer time is inferred from its magnitude, so it may change within a file, as
//! Binance's did in 2025. If the unit is specified, a number of another magnitude is refused, so a
//! time that is wrong by a factor of a thousand is never accepted.

use jiff::SignedDuration;
use jiff::civil::Time;
use jiff::tz::TimeZone;
use xxhash_rust::xxh3::xxh3_64_with_seed;
use zepto_core::time_unit::{self, NotNanoseconds};

use super::calendar::{self, Instants, Written, Zone};
use super::column::{Column, Meaning};
use super::layout::{Layout, TimeColumns};
use super::midnight::Midnight;
use super::{Bad, Input, Record};
use crate::decimal::{self, DecimalFault};
use crate::error::Fault;
use crate::options::{Direction, Options, Role, Unit, Vendor};

/// 2200-01-01. A later time is a date without separators, such as 20240808235413, or a mistake.
const LATEST_NS: u64 = 7_258_118_400_000_000_000;
/// 1980-01-01. A time of day such as 235959999, misread as Unix time, is before this date.
const CLOCKS_END_NS: u64 = 315_532_800_000_000_000;

/// Sentinel for a time that the column-wise conversion cannot handle. The record is parsed instead.
pub(super) const UNKNOWN_NS: u64 = u64::MAX;

/// Reads one time of each record.
pub(super) struct Times {
    columns: TimeColumns,
    unit: Unit,
    /// The form of the times, as for `strptime`.
    form: Option<String>,
    /// The date on which the records begin.
    date: Option<String>,
    pub(super) midnight: Midnight,
    /// The columns that form the symbol, if midnight or a repeated hour may have to be detected.
    symbol: Vec<usize>,
    pub(super) zone: Zone,
    /// The text of the last record's zone.
    zone_text: Vec<u8>,
    /// Whether a number is a time of day without colons, as in TAQ.
    has_compact_clock: bool,
    /// Whether a number counts from 1970 on a local clock, as MetaTrader's do.
    has_local_numbers: bool,
    /// Whether zepto exported the file, so that its timestamps need no plausibility check.
    is_exported: bool,
    /// As [`Input::has_times_after_2262`].
    has_times_after_2262: bool,
    /// An integer that converts to at least this time is a complete timestamp. Smaller values take
    /// the slow path, because they may be times of day or need other columns.
    plain_from_ns: u64,
    /// Whether a timestamp without a zone is in UTC.
    is_utc: bool,
    instants: Instants,
    /// Scratch buffer for the text of a time.
    text: String,
}

impl Times {
    pub(super) fn new(
        columns: TimeColumns,
        layout: &Layout,
        options: &Options,
        input: Input,
    ) -> Self {
        let TimeColumns { date, nanos, zone, .. } = columns;
        let has_compact_clock = layout.vendor == Some(Vendor::Taq);
        let is_exported = layout.exported.is_some() && !layout.is_strict;
        let in_zone = match &layout.zone {
            Zone::Unsaid if is_exported => Zone::Known(TimeZone::UTC),
            zone => zone.clone(),
        };
        let is_utc = in_zone == Zone::Known(TimeZone::UTC) && zone.is_none();
        let has_local_numbers = layout.vendor == Some(Vendor::MetaTrader) && !is_utc;
        let is_local = zone.is_some() || !is_utc && in_zone != Zone::Unsaid;
        let has_date = date.is_some() || options.date.is_some();
        let has_more = has_compact_clock
            || has_local_numbers
            || nanos.is_some()
            || options.time_format.is_some();
        // A TAQ file covers one calendar day, so its times never pass midnight.
        let day_start = options.day_start.or(has_compact_clock.then(Time::midnight));
        let is_backward = options.direction == Some(Direction::Backward);
        let is_symbol =
            |role: &str| matches!(role.parse(), Ok(Role::Symbol | Role::Prefix | Role::Suffix));
        let needs_symbol = options.date.is_some() || is_local;
        let symbol = layout.used.iter().filter(|(role, _)| needs_symbol && is_symbol(role));
        Self {
            columns,
            unit: layout.unit,
            form: options.time_format.clone(),
            date: options.date.map(|date| date.to_string()),
            midnight: Midnight::new(day_start, is_backward),
            symbol: symbol.map(|(_, column)| *column).collect(),
            zone: in_zone,
            zone_text: Vec::new(),
            has_compact_clock,
            has_local_numbers,
            is_exported,
            has_times_after_2262: input.has_times_after_2262,
            plain_from_ns: match (has_more, has_date) {
                (true, _) => UNKNOWN_NS,
                (_, true) => CLOCKS_END_NS,
                _ => 0,
            },
            is_utc,
            instants: Instants::new(is_backward),
            text: String::new(),
        }
    }

    /// Returns and clears whether the last time was ambiguous, because the zone's clocks were put
    /// back.
    #[inline]
    pub(super) fn take_twice(&mut self) -> bool {
        self.instants.was_twice && core::mem::take(&mut self.instants.was_twice)
    }

    #[inline(always)]
    pub(super) fn read(&mut self, record: &impl Record) -> Result<u64, Bad> {
        let column = self.columns.time;
        let plain = match record.timestamp(column) {
            Some((time_ns, is_utc)) => self.of_timestamp(time_ns, is_utc),
            None => record.whole(column).and_then(|number| self.of_number(number)),
        };
        plain.map_or_else(|| self.read_parts(record), Ok)
    }

    /// Whether a time is certain to be complete without a column of dates.
    pub(super) fn has_own_date(&self, text: &str) -> bool {
        let is_whole_number =
            || number(text.as_bytes(), self.unit).is_ok_and(|it| it >= CLOCKS_END_NS);
        self.form.is_none()
            && !self.has_compact_clock
            && !calendar::is_clock(text)
            && since_midnight(text, self.unit).is_none()
            && (is_date(text) || is_whole_number())
    }

    /// If the last time occurs twice in its zone, takes the instant that was not chosen.
    pub(super) fn take_other_ns(&mut self) -> Option<u64> {
        self.instants.other.take().and_then(|time| time.as_nanosecond().try_into().ok())
    }

    /// Follows the time of a record that is left out. It may show that midnight has passed, or that
    /// the clocks were put back.
    #[inline(never)]
    pub(super) fn pass(&mut self, record: &impl Record) {
        // A malformed time shows neither.
        if (self.date.is_some() || !self.is_utc) && self.read(record).is_ok() {
            self.instants.was_twice = false;
            self.midnight.was_next_day = false;
        }
    }

    /// Converts the time column of a batch. Yields zero for a missing time, and [`UNKNOWN_NS`] for
    /// a time that needs [`Self::read`].
    pub(super) fn read_all(&self, columns: &[Column], times: &mut Vec<u64>) {
        let column = &columns[self.columns.time];
        let numbers = column.numbers.iter();
        let or_unknown = |t: Option<u64>| t.unwrap_or(UNKNOWN_NS);
        times.clear();
        match column.meaning {
            Meaning::Timestamp { unit_ns, is_utc } => times.extend(
                numbers.map(|n| self.of_timestamp(n.checked_mul(unit_ns)?, is_utc)).map(or_unknown),
            ),
            Meaning::Signed | Meaning::Unsigned => {
                times.extend(numbers.map(|n| self.of_number((*n).try_into().ok()?)).map(or_unknown))
            }
            _ => times.resize(column.len(), UNKNOWN_NS),
        }
        times
            .iter_mut()
            .zip(&column.is_null)
            .filter(|(_, is)| **is)
            .for_each(|(time, _)| *time = 0);
    }

    #[inline(always)]
    fn of_timestamp(&self, time_ns: i64, is_utc: bool) -> Option<u64> {
        let is_plain = self.columns.nanos.is_none();
        let is_usual = time_ns > 0 && time_unit::is_nanoseconds(time_ns.cast_unsigned());
        let is_whole =
            self.is_exported && (time_ns >= 0 || self.has_times_after_2262) || is_plain && is_usual;
        (is_whole && (is_utc || self.is_utc)).then_some(time_ns.cast_unsigned())
    }

    #[inline(always)]
    fn of_number(&self, number: u64) -> Option<u64> {
        number_in(number, self.unit).ok().filter(|time_ns| *time_ns >= self.plain_from_ns)
    }

    #[inline(never)]
    fn read_parts(&mut self, record: &impl Record) -> Result<u64, Bad> {
        let TimeColumns { time, date, nanos, zone } = self.columns;
        let is_early = |time_ns: i64| !time_unit::is_nanoseconds(time_ns.max(0).cast_unsigned());
        if record.timestamp(time).is_some_and(|(time_ns, _)| is_early(time_ns)) {
            return Err(Bad::Value(Fault::TimestampEarly, time));
        }
        let symbol = self.symbol.iter().fold(0, |sum, at| xxh3_64_with_seed(record.text(*at), sum));
        if let (Some((time_ns, false)), None) = (record.timestamp(time), zone.or(nanos)) {
            // Shortcut: formatting and parsing the timestamp gives the same result several times
            // slower.
            let found = self.instants.of(&Written::local(time_ns), &self.zone, symbol);
            return found.map_err(|fault| Bad::Value(fault, time));
        }
        if let Some(column) = zone {
            self.use_zone(record.text(column)).ok_or(Bad::Value(Fault::ZoneUnknown, column))?;
        }
        let blamed = |fault| match (fault, date) {
            (Fault::DateUnknown, Some(date)) => Bad::Value(fault, date),
            (Fault::TimeNotANumber, _) if record.is_empty(time) => {
                Bad::Value(Fault::TimeEmpty, time)
            }
            _ => Bad::Value(fault, time),
        };
        let text = |column| str::from_utf8(record.text(column)).map_err(|_| Fault::TimeNotANumber);
        let day = date.map(text).transpose().map_err(blamed)?;
        let time_ns = self.parse(day, text(time).map_err(blamed)?, symbol).map_err(blamed)?;
        let Some(column) = nanos.filter(|column| !record.is_empty(*column)) else {
            return Ok(time_ns);
        };
        let sum = record.whole(column).and_then(|nanos| time_ns.checked_add(nanos));
        sum.ok_or(Bad::Value(Fault::TimeNotANumber, column))
    }

    /// Takes the zone of a record; `None` if it is unknown.
    fn use_zone(&mut self, text: &[u8]) -> Option<()> {
        if text != self.zone_text {
            self.zone = Zone::Known(calendar::parse_zone(str::from_utf8(text).ok()?)?);
            text.clone_into(&mut self.zone_text);
        }
        Some(())
    }

    /// Reads a whole time, or a time of day. `symbol` is a checksum.
    fn parse(&mut self, day: Option<&str>, text: &str, symbol: u64) -> Result<u64, Fault> {
        let mut has_own_date = day.is_some() || self.date.is_none();
        let day = day.or(self.date.as_deref());
        let is_number = !text.is_empty() && text.bytes().all(|b| b.is_ascii_digit() || b == b'.');
        let mut written = match (&self.form, day) {
            (Some(form), day) => {
                self.text.clear();
                let zeros = missing_zeros(form, text).ok_or(Fault::TimeDigits)?;
                self.text.extend(day.into_iter().flat_map(|day| [day, " "]).chain([zeros, text]));
                let written = Written::in_form(form, &self.text);
                has_own_date |= written.is_none();
                written.or_else(|| Written::in_form(form, text)).ok_or(Fault::TimeForm)?
            }
            (None, day) if calendar::is_clock(text) || is_number && self.has_compact_clock => {
                Written::join(day.ok_or(Fault::DateMissing)?, text, &mut self.text)?
            }
            (None, Some(day)) if let Some(clock) = since_midnight(text, self.unit) => {
                Written::join(day, &clock.to_string(), &mut self.text)?
            }
            (None, _) if is_date(text) => match self.unit {
                Unit::Since1970(unit) => return Err(Fault::TimeUnit(unit)),
                _ => {
                    has_own_date = true;
                    Written::read(text, &mut self.text)?
                }
            },
            (None, None) if self.has_local_numbers => {
                Written::local(number(text.as_bytes(), self.unit)?.cast_signed())
            }
            (None, None) => return number(text.as_bytes(), self.unit),
            (None, Some(_)) => {
                return match number(text.as_bytes(), self.unit) {
                    Ok(..CLOCKS_END_NS)
                    | Err(Fault::TimeTooLate)
                    | Err(Fault::TimeNotNanoseconds(NotNanoseconds::TooEarly)) => {
                        Err(Fault::TimeOfDay)
                    }
                    time => time,
                };
            }
        };
        // The zone column may be empty only if the timestamp states its own zone.
        if self.columns.zone.is_some() && self.zone_text.is_empty() && !written.has_zone() {
            return Err(Fault::ZoneUnknown);
        }
        if !has_own_date && self.midnight.is_next_day(written.time.time(), symbol) {
            written.time = written.time.tomorrow().map_err(|_| Fault::TimeOutOfRange)?;
        }
        self.instants.of(&written, &self.zone, symbol)
    }
}

/// The leading zeros that a time such as 093000 lost when it was stored as a number; `None` if
/// their count is ambiguous.
fn missing_zeros(form: &str, text: &str) -> Option<&'static str> {
    let digits = text.bytes().take_while(u8::is_ascii_digit).count();
    let is_number = text.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.');
    let width =
        match form.split_once(" %H%M%S").filter(|_| is_number).map(|(_, end)| end.as_bytes()) {
            None => digits,
            Some([b'%', count @ b'1'..=b'9', b'f']) => 6 + usize::from(count - b'0'),
            Some(b"%f") => Some(digits).filter(|digits| *digits >= 9 && digits % 3 == 0)?,
            Some(_) => 6,
        };
    "000000000000000".get(..width.checked_sub(digits)?)
}

/// Parses `text` as an offset from midnight. Requires an explicit unit and a value below one day.
fn since_midnight(text: &str, unit: Unit) -> Option<Time> {
    let unit_ns = match unit {
        Unit::Nanoseconds => 1,
        Unit::Since1970(unit) => unit.nanoseconds(),
        Unit::Auto | Unit::Iso => return None,
    };
    let number = decimal::parse_any(text.as_bytes(), false, true).ok()?;
    let time_ns = number.checked_mul(unit_ns.into())? / 1_000_000_000;
    Time::midnight().checked_add(SignedDuration::from_nanos(time_ns.try_into().ok()?)).ok()
}

/// Whether a text is meant as a date rather than as a number.
fn is_date(text: &str) -> bool {
    let is_repeated = |mark| text.bytes().filter(|byte| *byte == mark).count() >= 2;
    is_repeated(b'-') || is_repeated(b'.') || text.contains([':', '/', ' ', 'D', 'T'])
}

#[inline]
fn number_in(number: u64, unit: Unit) -> Result<u64, Fault> {
    match unit {
        Unit::Nanoseconds => time_unit::nanoseconds(number).map_err(Fault::TimeNotNanoseconds),
        unit => whole(number, unit),
    }
}

#[inline]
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

/// A time that is a number, also with decimals.
fn number(text: &[u8], unit: Unit) -> Result<u64, Fault> {
    match decimal::parse_whole(text) {
        Ok(number) => return number_in(number, unit),
        Err(DecimalFault::Overflow) => return Err(Fault::TimeOverflow),
        Err(_) => {}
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

/// Parses a Unix time with a decimal fraction, without floating point.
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
