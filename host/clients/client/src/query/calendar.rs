//! Where bars begin: equal intervals, days, weeks and months, by the clock of a time zone.

use super::session::Session;
use core::num::NonZeroU64;
use core::ops::{Range, RangeInclusive};
use core::str::FromStr;
use core::time::Duration;
use zepto_core::time::DAY_NS;

use jiff::civil::{Date, DateTime, Time};
use jiff::tz::{TimeZone, TimeZoneTransition};
use jiff::{SignedDuration, Span, Timestamp, ToSpan};

const SECOND_NS: u64 = 1_000_000_000;

/// Why there is no such calendar.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum CalendarError {
    /// The length is zero, or its text is no duration.
    #[error("a bar must be longer than zero, and needs a unit: 500ms, 1s, 1m, 1h, 1d, 1w, 1mo")]
    Length,
    /// The length is another number of days or weeks than one.
    #[error("days and weeks must be 1d or 1w; write several days in hours: 48h")]
    Days,
    /// The offset is as long as a bar, or longer.
    #[error("the offset must be shorter than a bar")]
    Offset,
    /// The time zone is unknown.
    #[error("{0:?} is not in the time zone database; write a name such as America/New_York")]
    Zone(String),
    /// The length is another number of months than one.
    #[error("months must be 1mo")]
    Months,
    /// The text is no [`Session`].
    #[error("a session is two different times of the day, such as 09:30-16:00 or 17:00-16:00")]
    Session,
    /// The ranges of a [`Session`] overlap, or are too many.
    #[error("a session has up to eight ranges that do not overlap: 09:30-11:30,13:00-15:00")]
    Ranges,
}

/// The length of a bar. It parses from a duration such as `500ms` or `5m`, from `1d` and from `1w`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BarLength {
    /// Nanoseconds, not zero.
    Interval(u64),
    /// A day of the calendar: 23 or 25 hours when clocks change.
    Day,
    /// Seven days of the calendar from a Monday on.
    Week,
}

impl BarLength {
    /// The length in nanoseconds while clocks do not change.
    pub fn nanoseconds(self) -> u64 {
        match self {
            Self::Interval(length_ns) => length_ns,
            Self::Day => DAY_NS,
            Self::Week => 7 * DAY_NS,
        }
    }
}

impl FromStr for BarLength {
    type Err = CalendarError;

    fn from_str(text: &str) -> Result<Self, CalendarError> {
        let is_number = |number: &str| number.parse::<u64>().is_ok();
        let length = text.parse::<SignedDuration>().ok();
        match (text, length.and_then(|length| u64::try_from(length.as_nanos()).ok())) {
            ("1d", _) | (_, Some(DAY_NS)) => Ok(Self::Day),
            ("1w", _) => Ok(Self::Week),
            (_, Some(length_ns @ 1..)) => Ok(Self::Interval(length_ns)),
            _ if text.strip_suffix(['d', 'w']).is_some_and(is_number) => Err(CalendarError::Days),
            _ => Err(CalendarError::Length),
        }
    }
}

/// How long a bar lasts. It parses like a [`BarLength`], and from `1mo`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Period {
    /// An interval, a day or a week.
    Length(BarLength),
    /// A month of the calendar.
    Month,
}

impl Period {
    /// The shortest and the longest bar in nanoseconds, while clocks do not change.
    fn lengths_ns(self) -> RangeInclusive<u64> {
        match self {
            Self::Length(length) => length.nanoseconds()..=length.nanoseconds(),
            Self::Month => 28 * DAY_NS..=31 * DAY_NS,
        }
    }
}

impl FromStr for Period {
    type Err = CalendarError;

    fn from_str(text: &str) -> Result<Self, CalendarError> {
        match text.strip_suffix("mo").map(str::parse::<u64>) {
            Some(Ok(1)) => Ok(Self::Month),
            Some(Ok(_)) => Err(CalendarError::Months),
            _ => text.parse().map(Self::Length),
        }
    }
}

/// Assigns times to bars. Each moment is in one bar. With a [session](Self::during), only the
/// moments of its hours count.
#[derive(Clone, Debug)]
pub struct Calendar {
    period: Period,
    session: Option<Session>,
    shift: SignedDuration,
    zone: TimeZone,
    unit_ns: NonZeroU64,
}

impl Calendar {
    /// Bars that begin `offset` after the full interval, midnight or Monday on the clocks of a time
    /// zone, such as `UTC` or `America/New_York`.
    pub fn new(length: BarLength, offset: Duration, zone: &str) -> Result<Self, CalendarError> {
        Self::of(Period::Length(length), offset, zone)
    }

    /// As [`Self::new`], also for months, which begin `offset` after their first midnight.
    pub fn of(period: Period, offset: Duration, zone: &str) -> Result<Self, CalendarError> {
        let shortest_ns = *period.lengths_ns().start();
        let zone = TimeZone::get(zone).map_err(|_| CalendarError::Zone(zone.to_owned()))?;
        let shift_ns = match u64::try_from(offset.as_nanos()) {
            _ if shortest_ns == 0 => return Err(CalendarError::Length),
            Ok(shift_ns) if shift_ns < shortest_ns => shift_ns,
            _ => return Err(CalendarError::Offset),
        };
        let unit_ns =
            NonZeroU64::new(unit_ns(period, shift_ns, &zone)).ok_or(CalendarError::Length)?;
        let shift = SignedDuration::from_nanos_i128(shift_ns.into());
        Ok(Self { period, session: None, shift, zone, unit_ns })
    }

    /// The same bars, of the ticks in the hours of a session only. An interval without any of these
    /// hours has no bar, quote or book.
    #[must_use]
    pub fn during(self, session: Session) -> Self {
        // A session begins or ends with a change of the clocks that skips its time.
        let changes_ns = changes(&self.zone).map(|it| it.timestamp().as_nanosecond() as u64);
        let bounds_ns = session.bounds_ns().chain([DAY_NS]).chain(changes_ns);
        let unit_ns = bounds_ns.fold(self.unit_ns.get(), greatest_common_divisor);
        let unit_ns = NonZeroU64::new(unit_ns).unwrap_or(NonZeroU64::MIN);
        Self { session: Some(session), unit_ns, ..self }
    }

    /// How long a bar lasts.
    pub fn period(&self) -> Period {
        self.period
    }

    /// The length of a bar in nanoseconds while clocks do not change; for months, the longest one.
    pub fn length_ns(&self) -> u64 {
        *self.period.lengths_ns().end()
    }

    pub(crate) fn has_session(&self) -> bool {
        self.session.is_some()
    }

    /// The hours that count and include a time, or else the next ones.
    pub(crate) fn hours(&self, time_ns: u64) -> Option<Range<u64>> {
        let Some(session) = self.session else { return Some(0..u64::MAX) };
        session.near(&self.zone, time_ns).find(|hours| time_ns < hours.end)
    }

    /// The end of the last hours that are over at a time.
    pub(crate) fn last_close(&self, time_ns: u64) -> Option<u64> {
        let ends = self.session?.near(&self.zone, time_ns).map(|hours| hours.end);
        ends.take_while(|end_ns| *end_ns <= time_ns).last()
    }

    /// The first moment that counts, from a time on.
    pub(crate) fn first_counted(&self, time_ns: u64) -> Option<u64> {
        Some(self.hours(time_ns)?.start.max(time_ns))
    }

    /// The first *opening* after a time: the first moment that counts in its bar.
    pub(crate) fn next_opening(&self, time_ns: u64) -> Option<u64> {
        let own = self.session.and_then(|_| self.first_counted(self.start_of(time_ns)));
        own.filter(|it| *it > time_ns).or_else(|| self.first_counted(self.next_start(time_ns)?))
    }

    /// The start of the bar that a time is in.
    pub fn start_of(&self, time_ns: u64) -> u64 {
        // No offset and no change of the clocks moves such bars, so the time zone does not matter.
        if self.period == Period::Length(BarLength::Interval(self.unit_ns.get())) {
            return time_ns - time_ns % self.unit_ns;
        }
        let Ok(time) = Timestamp::from_nanosecond(time_ns.into()) else { return 0 };
        let start = match self.period {
            Period::Length(BarLength::Interval(length_ns)) => self.interval_start(time, length_ns),
            Period::Length(BarLength::Day) => self.date_start(time, 1.day(), |today| today),
            Period::Length(BarLength::Week) => self.date_start(time, 7.days(), |today| {
                today.saturating_sub(today.weekday().to_monday_zero_offset().days())
            }),
            Period::Month => self.date_start(time, 1.month(), Date::first_of_month),
        };
        u64::try_from(start).unwrap_or(0)
    }

    /// The start of the bar after the one that a time is in, unless the times end before.
    pub fn next_start(&self, time_ns: u64) -> Option<u64> {
        let mut later_ns = time_ns;
        // When clocks change, a bar may be longer than the others, or shorter.
        let mut next_ns = loop {
            later_ns = later_ns.saturating_add(self.length_ns());
            match self.start_of(later_ns) {
                start_ns if start_ns > time_ns => break start_ns,
                _ if later_ns == u64::MAX => return None,
                _ => {}
            }
        };
        while let Some(start_ns) = Some(self.start_of(next_ns - 1)).filter(|it| *it > time_ns) {
            next_ns = start_ns;
        }
        Some(next_ns)
    }

    /// The start of every bar, and the bounds of the session, are multiples of this interval in
    /// UTC. So bars of this interval add up to those of the calendar.
    pub(super) fn unit_ns(&self) -> NonZeroU64 {
        self.unit_ns
    }

    /// A bar begins when the clock shows a multiple of the length. When clocks change, a bar ends
    /// early rather than be longer than the others.
    fn interval_start(&self, time: Timestamp, length_ns: u64) -> i128 {
        let time_ns = time.as_nanosecond();
        let start = |offset_ns: i128| {
            let on_clock = time_ns + offset_ns - self.shift.as_nanos();
            time_ns - on_clock.rem_euclid(length_ns.into())
        };
        let mut clock = time;
        loop {
            let offset = self.zone.to_offset(clock);
            let start = start(i128::from(offset.seconds()) * i128::from(SECOND_NS));
            let next = clock.saturating_add(SignedDuration::from_nanos(1));
            let changed = next.ok().and_then(|next| self.zone.preceding(next).next());
            match changed.map(|change| change.timestamp()) {
                // No bar has begun since the change: the clock before it still counts.
                Some(changed) if start < changed.as_nanosecond() => {
                    clock =
                        changed.saturating_sub(SignedDuration::from_nanos(1)).unwrap_or(changed);
                }
                _ => return start,
            }
        }
    }

    /// The start of the last day, week or month that has begun.
    fn date_start(&self, time: Timestamp, span: Span, first_day: impl Fn(Date) -> Date) -> i128 {
        let clock = self.zone.to_datetime(time).saturating_sub(self.shift);
        let first = first_day(clock.date());
        let start = |date: Date| {
            let clock = DateTime::from_parts(date, Time::midnight()).saturating_add(self.shift);
            self.zone.to_timestamp(clock).map_or(0, Timestamp::as_nanosecond)
        };
        // Where clocks change at midnight, they may show a date again after the next one has begun,
        // or a date before it has begun.
        let near = [first.saturating_add(span), first, first.saturating_sub(span)];
        near.into_iter().map(start).find(|start| *start <= time.as_nanosecond()).unwrap_or(0)
    }
}

/// The changes of a zone's clocks within the times of ticks.
fn changes(zone: &TimeZone) -> impl Iterator<Item = TimeZoneTransition<'_>> {
    let last = Timestamp::from_nanosecond(u64::MAX.into()).unwrap_or(Timestamp::MAX);
    zone.following(Timestamp::UNIX_EPOCH).take_while(move |it| it.timestamp() <= last)
}

/// The greatest interval that divides the length, the shift and the time zone's offsets from UTC.
fn unit_ns(period: Period, shift_ns: u64, zone: &TimeZone) -> u64 {
    let length_ns = match period {
        Period::Length(BarLength::Interval(length_ns)) => length_ns,
        // Owners align intervals to 1970-01-01, a Thursday, so weeks must be built from days.
        Period::Length(BarLength::Day | BarLength::Week) | Period::Month => DAY_NS,
    };
    let offsets = changes(zone).map(|it| it.offset());
    let offsets = offsets.chain([zone.to_offset(Timestamp::UNIX_EPOCH)]);
    let offsets = offsets.map(|offset| u64::from(offset.seconds().unsigned_abs()) * SECOND_NS);
    offsets.chain([shift_ns]).fold(length_ns, greatest_common_divisor)
}

fn greatest_common_divisor(a: u64, b: u64) -> u64 {
    if b == 0 { a } else { greatest_common_divisor(b, a % b) }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR_NS: u64 = 3600 * SECOND_NS;

    fn calendar(length: &str, shift_ns: u64, zone: &str) -> Calendar {
        Calendar::of(length.parse().unwrap(), Duration::from_nanos(shift_ns), zone).unwrap()
    }

    #[test]
    fn next_bar_is_found_when_clocks_change() {
        for (zone, day) in
            [("America/New_York", "2024-11-01"), ("Australia/Lord_Howe", "2024-10-04")]
        {
            let from_ns =
                format!("{day}T00:00Z").parse::<Timestamp>().unwrap().as_nanosecond() as u64;
            for length in ["1h", "4h", "1d", "1w"] {
                let calendar = calendar(length, 0, zone);
                let times = (0..1_000).map(|step| from_ns + step * HOUR_NS / 2);
                for time_ns in times.clone().take(200) {
                    let mut starts = times.clone().map(|later_ns| calendar.start_of(later_ns));
                    assert_eq!(calendar.next_start(time_ns), starts.find(|it| *it > time_ns));
                }
                assert_eq!(calendar.next_start(u64::MAX), None);
            }
        }
    }

    #[test]
    fn each_month_follows_any_day_of_the_one_before() {
        let months = calendar("1mo", 0, "Asia/Tokyo");
        let ns = |date: Date| date.in_tz("Asia/Tokyo").unwrap().timestamp().as_nanosecond() as u64;
        for day in jiff::civil::date(2023, 12, 1).series(1.day()).take(500) {
            assert_eq!(months.next_start(ns(day)), Some(ns(day.first_of_month() + 1.month())));
        }
        assert_eq!("3mo".parse::<Period>(), Err(CalendarError::Months));
    }

    #[test]
    fn intervals_open_with_their_session() {
        let ns = |text: &str| text.parse::<Timestamp>().unwrap().as_nanosecond() as u64;
        let cases = [
            ("1h", "09:30-16:00", "2024-03-08T12:00Z", "2024-03-08T14:30Z"),
            ("1h", "09:30-16:00", "2024-03-08T14:30Z", "2024-03-08T15:00Z"),
            // The clocks change during this night.
            ("1h", "09:30-16:00", "2024-03-09T20:00Z", "2024-03-10T13:30Z"),
            ("1d", "09:30-16:00", "2024-03-08T14:30Z", "2024-03-09T14:30Z"),
            ("1h", "18:00-17:00", "2024-03-08T21:00Z", "2024-03-08T23:00Z"),
            ("1mo", "09:30-24:00", "2024-03-08T21:00Z", "2024-04-01T13:30Z"),
        ];
        for (length, session, time, next) in cases {
            let calendar = calendar(length, 0, "America/New_York").during(session.parse().unwrap());
            assert_eq!(calendar.next_opening(ns(time)), Some(ns(next)), "{length} after {time}");
            assert_eq!(calendar.next_opening(u64::MAX), None);
        }
    }

    #[test]
    fn session_begins_and_ends_when_the_clocks_first_reach_its_times() {
        let ns = |text: String| text.parse::<Timestamp>().unwrap().as_nanosecond() as u64;
        let cases = [
            // At 07:00Z, the clocks skip from 02:00 to 03:00.
            ("America/New_York", "2024-03-10", "01:00-02:30", ["06:00", "07:00"]),
            ("America/New_York", "2024-03-10", "02:30-03:15", ["07:00", "07:15"]),
            // At 06:00Z, they go back to 01:00.
            ("America/New_York", "2024-11-03", "01:15-01:45", ["05:15", "05:45"]),
            ("America/St_Johns", "2010-03-14", "00:30-02:00", ["03:31", "04:30"]),
        ];
        for (zone, day, session, bounds) in cases {
            let calendar = calendar("1d", 0, zone).during(session.parse().unwrap());
            let [open_ns, close_ns] = bounds.map(|time| ns(format!("{day}T{time}Z")));
            let hours = calendar.hours(ns(format!("{day}T00:00Z")));
            assert_eq!(hours, Some(open_ns..close_ns), "{session} in {zone}");
            assert_eq!([open_ns, close_ns].map(|it| it % calendar.unit_ns()), [0; 2]);
        }
    }

    #[test]
    fn bar_starts_by_local_clock() {
        let half_past_nine = 9 * HOUR_NS + HOUR_NS / 2;
        let cases = [
            ("1h", 0, "UTC", "2024-08-08T23:55Z", "2024-08-08T23:00:00Z"),
            ("5h", 0, "UTC", "2024-08-09T07:00Z", "2024-08-09T04:00:00Z"),
            ("1h", HOUR_NS / 2, "UTC", "2024-08-08T23:15Z", "2024-08-08T22:30:00Z"),
            ("1d", half_past_nine, "UTC", "2024-08-08T09:29Z", "2024-08-07T09:30:00Z"),
            ("1w", 0, "UTC", "2024-08-11T23:59Z", "2024-08-05T00:00:00Z"),
            ("1w", 0, "UTC", "2024-08-12T00:00Z", "2024-08-12T00:00:00Z"),
            ("1h", 0, "Asia/Kolkata", "2024-08-08T10:15Z", "2024-08-08T15:00:00+05:30"),
            ("1d", 0, "America/New_York", "2024-08-09T03:59Z", "2024-08-08T00:00:00-04:00"),
            // The trading day and week of futures in Chicago.
            (
                "1d",
                17 * HOUR_NS,
                "America/Chicago",
                "2024-03-11T21:59Z",
                "2024-03-10T17:00:00-05:00",
            ),
            (
                "1w",
                161 * HOUR_NS,
                "America/Chicago",
                "2024-03-10T21:59Z",
                "2024-03-03T17:00:00-06:00",
            ),
            ("1mo", 0, "UTC", "2024-02-29T23:59Z", "2024-02-01T00:00:00Z"),
            ("1mo", 0, "America/New_York", "2024-04-01T03:59Z", "2024-03-01T00:00:00-05:00"),
            ("1mo", 17 * HOUR_NS, "UTC", "2025-01-01T16:59Z", "2024-12-01T17:00:00Z"),
            // The day had no midnight.
            ("1d", 0, "America/Sao_Paulo", "2018-11-04T12:00Z", "2018-11-04T01:00:00-02:00"),
        ];
        for (length, shift_ns, zone, time, expected) in cases {
            let calendar = calendar(length, shift_ns, zone);
            let ns = |text: &str| text.parse::<Timestamp>().unwrap().as_nanosecond() as u64;
            assert_eq!(calendar.start_of(ns(time)), ns(expected), "{length} in {zone} at {time}");
        }
    }

    #[test]
    fn unit_divides_all_starts() {
        let cases = [
            ("1m", 0, "UTC", 60 * SECOND_NS),
            ("1d", 0, "UTC", DAY_NS),
            ("1w", 0, "UTC", DAY_NS),
            ("1d", 9 * HOUR_NS + HOUR_NS / 2, "UTC", HOUR_NS / 2),
            ("1d", 0, "America/New_York", HOUR_NS),
            ("1w", 0, "Asia/Kathmandu", HOUR_NS / 4),
            ("1s", 0, "Asia/Kathmandu", SECOND_NS),
        ];
        for (length, shift_ns, zone, expected) in cases {
            assert_eq!(
                calendar(length, shift_ns, zone).unit_ns().get(),
                expected,
                "{length} in {zone}"
            );
        }
    }

    #[test]
    fn wrong_length_offset_or_zone_is_refused() {
        use CalendarError::{Days, Length, Offset, Zone};
        let texts = [("2d", Days), ("0w", Days), ("d", Length), ("60", Length), ("0s", Length)];
        for (text, error) in texts {
            assert_eq!(text.parse::<BarLength>(), Err(error), "{text}");
        }
        let error = |length, offset, zone| Calendar::new(length, offset, zone).unwrap_err();
        assert_eq!(error(BarLength::Day, Duration::from_nanos(DAY_NS), "UTC"), Offset);
        assert_eq!(error(BarLength::Day, Duration::MAX, "UTC"), Offset);
        assert_eq!(error(BarLength::Interval(0), Duration::ZERO, "UTC"), Length);
        assert_eq!(error(BarLength::Day, Duration::ZERO, "Mars"), Zone("Mars".into()));
    }
}
