//! The hours of each day in which a market trades.

use super::{Calendar, CalendarError};
use core::ops::Range;
use core::str::FromStr;
use jiff::civil::{Date, DateTime, Time};
use jiff::tz::{AmbiguousOffset, TimeZone};
use jiff::{SignedDuration, Timestamp, ToSpan};
use zepto_core::time::DAY_NS;

/// The most ranges of a session.
const RANGES_MAX: usize = 8;

/// The same hours of each day, by the clocks of a [`Calendar`]. It parses from `09:30-16:00`, which
/// includes the first time and not the second. A session such as `17:00-16:00` passes midnight, and
/// one such as `09:30-11:30,13:00-15:00` has a break. Bars of trades also have the closing auction
/// of each range.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Session([Option<Hours>; RANGES_MAX]);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Hours {
    open: Time,
    close: Time,
}

impl FromStr for Session {
    type Err = CalendarError;

    fn from_str(text: &str) -> Result<Self, CalendarError> {
        let mut all: Vec<Hours> = text.split(',').map(str::parse).collect::<Result<_, _>>()?;
        all.sort_unstable_by_key(|hours| hours.open);
        let opens_ns = all.iter().map(|hours| hours.bounds_ns()[0]);
        let next_opens_ns = opens_ns.clone().skip(1).chain(opens_ns.map(|it| it + DAY_NS));
        let overlaps = all.iter().zip(next_opens_ns).any(|(hours, next_ns)| {
            let [open_ns, close_ns] = hours.bounds_ns();
            close_ns + if close_ns <= open_ns { DAY_NS } else { 0 } > next_ns
        });
        if overlaps || all.len() > RANGES_MAX {
            return Err(CalendarError::Ranges);
        }
        Ok(Self(core::array::from_fn(|at| all.get(at).copied())))
    }
}

impl FromStr for Hours {
    type Err = CalendarError;

    fn from_str(text: &str) -> Result<Self, CalendarError> {
        let time = |text: &str| {
            let formats = ["%H:%M", "%H:%M:%S"].into_iter();
            formats.filter_map(|format| Time::strptime(format, text.trim()).ok()).next()
        };
        let (open, close) = text.split_once('-').ok_or(CalendarError::Session)?;
        let ends_day = matches!(close.trim(), "24:00" | "24:00:00");
        match (time(open), if ends_day { Some(Time::midnight()) } else { time(close) }) {
            (Some(open), Some(close)) if open != close || ends_day => Ok(Self { open, close }),
            _ => Err(CalendarError::Session),
        }
    }
}

impl Hours {
    /// Both times since midnight.
    fn bounds_ns(self) -> [u64; 2] {
        let since_midnight = |time: Time| time.duration_since(Time::midnight());
        [self.open, self.close].map(since_midnight).map(|it: SignedDuration| it.as_nanos() as u64)
    }
}

impl Session {
    /// All its times since midnight.
    pub(super) fn bounds_ns(self) -> impl Iterator<Item = u64> {
        self.0.into_iter().flatten().flat_map(Hours::bounds_ns)
    }

    /// The hours of the days around a time, in order. A change of the clocks may leave a day none.
    pub(super) fn near(self, zone: &TimeZone, time_ns: u64) -> impl Iterator<Item = Range<u64>> {
        let time = Timestamp::from_nanosecond(time_ns.into()).unwrap_or(Timestamp::MAX);
        let today = zone.to_datetime(time).date();
        let moment = move |date: Date, time: Time| {
            let moment = first_reached(zone, date.to_datetime(time)).unwrap_or(Timestamp::MAX);
            u64::try_from(moment.as_nanosecond().max(0)).unwrap_or(u64::MAX)
        };
        let of_day = move |days: i64| {
            let date = today.saturating_add(days.days());
            self.0.into_iter().flatten().map(move |Hours { open, close }| {
                let last_date = date.saturating_add(i64::from(close <= open).days());
                moment(date, open)..moment(last_date, close)
            })
        };
        (-2..=2).flat_map(of_day).filter(|hours| !hours.is_empty())
    }
}

/// The first moment at which the clocks show a time, or skip it.
fn first_reached(zone: &TimeZone, time: DateTime) -> Option<Timestamp> {
    let moments = zone.to_ambiguous_timestamp(time);
    let earlier = moments.earlier().ok()?;
    match moments.offset() {
        AmbiguousOffset::Gap { .. } => Some(zone.following(earlier).next()?.timestamp()),
        _ => Some(earlier),
    }
}

/// Tells which of some ascending times count in a calendar.
#[derive(Clone, Debug, Default)]
pub(crate) struct SessionFilter {
    /// The hours of the last time, or the next ones.
    hours: Range<u64>,
}

impl SessionFilter {
    pub fn passes(&mut self, calendar: &Calendar, time_ns: u64) -> bool {
        if time_ns >= self.hours.end {
            self.hours = calendar.hours(time_ns).unwrap_or(u64::MAX..u64::MAX);
        }
        time_ns >= self.hours.start
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn session_is_two_different_times_of_a_day() {
        for text in ["09:30-16:00", "9:30 - 16:00:01", "17:00-16:00", "00:00-24:00"] {
            assert!(text.parse::<Session>().is_ok(), "{text}");
        }
        for text in ["", "-", "09:30", "09:30-09:30", "24:00-09:00", "9-16", "09:30-16:00Z"] {
            assert_eq!(text.parse::<Session>(), Err(CalendarError::Session), "{text}");
        }
    }
}
