//! Dates and times of day as people write them, and their zones.
//!
//! The forms that need no `--time-format` are rewritten as ISO 8601, which `jiff` reads. None of
//! them has two meanings: 01/02/2024 is refused.

use jiff::civil::DateTime;
use jiff::civil::Time;
use jiff::fmt::strtime;
use jiff::fmt::temporal::Pieces;
use jiff::tz::{AmbiguousOffset, Offset, TimeZone};
use jiff::{SignedDuration, Timestamp};
use std::collections::BTreeSet;

use crate::error::Fault;

/// Rows may be so far out of order without meaning that the clocks were put back.
const JITTER: SignedDuration = SignedDuration::from_secs(60);

/// The zone of times that have none.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Zone {
    /// No zone is stated or hinted at. A date begins at midnight UTC, and a time of day is refused.
    Unsaid,
    /// The user, the vendor or the record has named the zone.
    Known(TimeZone),
    /// The times are local, but their zone is unknown. The text names the evidence, for errors.
    Unknown(String),
}

/// A date with a time of day, and what it says about its zone.
#[derive(Debug)]
pub(super) struct Written {
    pub(super) time: DateTime,
    offset: Option<Offset>,
    zone: Option<TimeZone>,
}

/// Reads the name of a zone, or an offset from UTC such as `-05:00`.
pub fn parse_zone(text: &str) -> Option<TimeZone> {
    if text.starts_with(['+', '-']) {
        let offset = ["%:z", "%z"].iter().find_map(|form| strtime::parse(form, text).ok());
        return offset?.offset().map(TimeZone::fixed);
    }
    TimeZone::get(text).ok().filter(|zone| !zone.is_unknown())
}

/// Splits the digits off the start of a text.
fn digits(text: &str) -> (&str, &str) {
    text.split_at(text.bytes().take_while(u8::is_ascii_digit).count())
}

/// Appends one or two digits as two.
fn push_two(iso: &mut String, before: &str, digits: &str) {
    iso.extend([before, if digits.len() == 1 { "0" } else { "" }, digits]);
}

/// Appends the date at the start of a text, and returns the rest.
fn date<'a>(text: &'a str, iso: &mut String) -> Option<&'a str> {
    let (first, rest) = digits(text);
    let ([year, month, day], rest) = match first.len() {
        8 => ([&first[..4], &first[4..6], &first[6..]], rest),
        _ => {
            let mark = rest.chars().next().filter(|mark| matches!(mark, '-' | '/' | '.'))?;
            let (month, rest) = digits(&rest[1..]);
            let (last, rest) = digits(rest.strip_prefix(mark)?);
            // A date with dots and the year last is taken as day.month.year.
            let is_day_first = mark == '.' && last.len() == 4;
            (if is_day_first { [last, month, first] } else { [first, month, last] }, rest)
        }
    };
    if year.len() != 4 {
        return None;
    }
    iso.push_str(year);
    push_two(iso, "-", month);
    push_two(iso, "-", day);
    Some(rest)
}

/// A time of day without the zero days that kdb+ and pandas put before it.
fn without_days(text: &str) -> &str {
    text.strip_prefix("0D").or_else(|| text.strip_prefix("0 days ")).unwrap_or(text)
}

/// Whether a text begins like a time of day with colons.
pub(super) fn is_clock(text: &str) -> bool {
    let (hour, rest) = digits(without_days(text));
    matches!(hour.len(), 1 | 2) && rest.strip_prefix(':').is_some_and(|r| digits(r).0.len() == 2)
}

/// Whether a text is a date without a time of day.
pub(super) fn is_day(text: &str) -> bool {
    date(text, &mut String::new()) == Some("")
}

/// Appends a time of day with its zone. Without colons, it has hours, minutes and seconds, and then
/// their fraction.
fn clock(text: &str, iso: &mut String) -> Option<()> {
    let (first, rest) = digits(without_days(text));
    let rest = match first.len() {
        1 | 2 => {
            push_two(iso, "T", first);
            rest
        }
        6.. => {
            let point = if first.len() > 6 { "." } else { "" };
            iso.extend([
                "T",
                &first[..2],
                ":",
                &first[2..4],
                ":",
                &first[4..6],
                point,
                &first[6..],
            ]);
            rest
        }
        _ => return None,
    };
    let (rest, zone) = rest.split_once(' ').unwrap_or((rest, ""));
    iso.push_str(rest);
    match zone.strip_prefix("UTC").or_else(|| zone.strip_prefix("GMT")) {
        Some("") => iso.push('Z'),
        Some(offset) => iso.push_str(offset),
        None if zone.contains('/') && !zone.contains('[') => iso.extend(["[", zone, "]"]),
        None => iso.push_str(zone),
    }
    Some(())
}

impl Written {
    /// A local time without a zone, `time_ns` after 1970-01-01 00:00 on the local clock.
    pub(super) fn local(time_ns: i64) -> Self {
        let time = Timestamp::UNIX_EPOCH + SignedDuration::from_nanos(time_ns);
        Self { time: Offset::UTC.to_datetime(time), offset: None, zone: None }
    }

    /// Parses a date, with or without a time of day. `iso` is a scratch buffer.
    pub(super) fn read(text: &str, iso: &mut String) -> Result<Self, Fault> {
        if let Ok(pieces) = Pieces::parse(text) {
            return Self::of(&pieces);
        }
        iso.clear();
        let rest = date(text, iso).ok_or(Fault::TimeNotIso)?;
        if !rest.is_empty() {
            let rest = rest.strip_prefix(['T', 'D', ' ', '-']).ok_or(Fault::TimeNotIso)?;
            clock(rest.trim_start(), iso).ok_or(Fault::TimeNotIso)?;
        }
        Self::of(&Pieces::parse(iso).map_err(|_| Fault::TimeNotIso)?)
    }

    /// Reads a date and a time of day. Spreadsheets add midnight to a date.
    pub(super) fn join(day: &str, time: &str, iso: &mut String) -> Result<Self, Fault> {
        iso.clear();
        let is_midnight = |rest: &&str| rest.bytes().all(|byte| b"T 0:.Z+".contains(&byte));
        date(day, iso).filter(is_midnight).ok_or(Fault::DateUnknown)?;
        clock(time, iso).ok_or(Fault::TimeNotIso)?;
        Self::of(&Pieces::parse(iso).map_err(|_| Fault::TimeNotIso)?)
    }

    /// Reads a time in a form as for `strptime`.
    pub(super) fn in_form(form: &str, text: &str) -> Option<Self> {
        let parts = strtime::parse(form, text).ok()?;
        if let Some(time) = parts.timestamp() {
            let time = Offset::UTC.to_datetime(time);
            let offset = Some(Offset::UTC);
            return Some(Self { time, offset, zone: None });
        }
        let zone = parts.iana_time_zone().map(TimeZone::get).transpose().ok()?;
        Some(Self { time: parts.to_datetime().ok()?, offset: parts.offset(), zone })
    }

    fn of(pieces: &Pieces<'_>) -> Result<Self, Fault> {
        let time = pieces.date().to_datetime(pieces.time().unwrap_or_default());
        let offset = pieces.to_numeric_offset();
        let zone = if offset.is_some() { Ok(None) } else { pieces.to_time_zone() };
        Ok(Self { time, offset, zone: zone.map_err(|_| Fault::ZoneUnknown)? })
    }

    /// Whether the time says in which zone it is.
    pub(super) fn has_zone(&self) -> bool {
        self.offset.is_some() || self.zone.is_some()
    }
}

/// Turns the local times of a file into instants.
#[derive(Debug, Default)]
pub(super) struct Instants {
    last: Timestamp,
    /// How often in a row the time has fallen. In an hour that occurs twice, a rise does not count.
    falls: u8,
    /// Whether the user has said that the file runs backward.
    is_backward: bool,
    /// Whether the last time occurs twice in its zone.
    pub(super) was_twice: bool,
    /// The other instant of the last time, if it has two.
    pub(super) other: Option<Timestamp>,
    groups: Groups,
}

/// Finds out whether a file has the rows of each symbol together.
#[derive(Debug, Default)]
struct Groups {
    /// The checksums of the last symbol and of those before, until one of them returns.
    last: u64,
    earlier: BTreeSet<u64>,
    has_returned: bool,
    /// Whether a symbol has had two rows in a row.
    has_run: bool,
}

impl Groups {
    /// Whether a row of this symbol begins the next group.
    fn begins(&mut self, symbol: u64) -> bool {
        let last = core::mem::replace(&mut self.last, symbol);
        self.has_run |= last == symbol;
        if last == symbol || self.has_returned {
            return false;
        }
        self.earlier.insert(last);
        self.has_returned = self.earlier.contains(&symbol);
        self.has_run && !self.has_returned
    }
}

impl Instants {
    pub(super) fn new(is_backward: bool) -> Self {
        Self { is_backward, ..Self::default() }
    }

    /// Nanoseconds since 1970. `zone` counts if the time has none. `symbol` is a checksum.
    pub(super) fn of(&mut self, written: &Written, zone: &Zone, symbol: u64) -> Result<u64, Fault> {
        // The end of the symbol before says nothing about the clocks at the start of this one.
        let begins_group = self.groups.begins(symbol);
        let found = match (written.offset, &written.zone, zone) {
            (Some(offset), ..) => AmbiguousOffset::Unambiguous { offset },
            (_, Some(zone), _) | (.., Zone::Known(zone)) => {
                zone.to_ambiguous_timestamp(written.time).offset()
            }
            // Spreadsheets and data frames write a date with midnight.
            (.., Zone::Unsaid) if written.time.time() == Time::midnight() => {
                AmbiguousOffset::Unambiguous { offset: Offset::UTC }
            }
            (.., Zone::Unsaid | Zone::Unknown(_)) => return Err(Fault::ZoneMissing),
        };
        let at = |offset: Offset| offset.to_timestamp(written.time).map_err(|_| Fault::TimeNotIso);
        let was_second = self.other.is_some_and(|other| other < self.last);
        self.was_twice = matches!(found, AmbiguousOffset::Fold { .. });
        self.other = None;
        let time = match found {
            AmbiguousOffset::Unambiguous { offset } => at(offset)?,
            AmbiguousOffset::Gap { .. } => return Err(Fault::TimeSkipped),
            AmbiguousOffset::Fold { before, after } => {
                let (first, second) = (at(before)?, at(after)?);
                // In a file that is sorted by time, a symbol may also begin in the second pass.
                if begins_group && !(was_second && self.last <= second) {
                    self.last = Timestamp::UNIX_EPOCH;
                }
                let chosen = self.choose(first, second);
                self.other = Some(if chosen == first { second } else { first });
                chosen
            }
        };
        let counts = if self.was_twice {
            self.last.duration_since(time) > JITTER
        } else {
            time != self.last
        };
        if counts {
            self.falls = if time < self.last { self.falls.saturating_add(1) } else { 0 };
        }
        self.last = time;
        u64::try_from(time.as_nanosecond()).map_err(|_| Fault::TimeOutOfRange)
    }

    /// Resolves a time that occurs twice when clocks are put back: the earlier instant, unless the
    /// previous row is clearly past it. The rule is mirrored in a file that runs backward.
    fn choose(&self, first: Timestamp, second: Timestamp) -> Timestamp {
        let is_passed = |by: SignedDuration| JITTER < by && by <= second.duration_since(first) * 2;
        match self.is_backward || self.falls >= 2 {
            false if is_passed(self.last.duration_since(first)) => second,
            true if !is_passed(second.duration_since(self.last)) => second,
            _ => first,
        }
    }
}
