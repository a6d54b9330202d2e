//! Finds the unit of a time since 1970 that is written as a whole number.
//!
//! Ticks have times in nanoseconds. Exchanges also write seconds, milliseconds and microseconds.
//! Read as nanoseconds, each of those would be a moment in January 1970. No tick of a market is
//! older than 1973, so the size of a number reveals its unit.
//!
//! A program may give its ticks times of its own, such as those of a simulation that begins at 0.
//! So a tick that comes from a program, and a query about it, are wrong only if their times
//! contradict each other: see [`unit_beside`] and [`contradiction`].

use crate::time::DAY_NS;
use core::ops::RangeInclusive;
use std::fmt;

/// 1973-03-03T09:46:40Z. A smaller number is not in nanoseconds.
const EARLIEST_NS: u64 = 100_000_000_000_000_000;

/// A unit of time that is longer than a nanosecond.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum TimeUnit {
    /// 1e9 nanoseconds.
    Seconds,
    /// 1e6 nanoseconds.
    Milliseconds,
    /// 1e3 nanoseconds.
    Microseconds,
}

impl TimeUnit {
    /// The number of nanoseconds in this unit.
    pub const fn nanoseconds(self) -> u64 {
        match self {
            Self::Seconds => 1_000_000_000,
            Self::Milliseconds => 1_000_000,
            Self::Microseconds => 1_000,
        }
    }
}

impl fmt::Display for TimeUnit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Seconds => "seconds",
            Self::Milliseconds => "milliseconds",
            Self::Microseconds => "microseconds",
        })
    }
}

/// Why a number is not accepted as nanoseconds since 1970. The text tells how to correct it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
pub enum NotNanoseconds {
    /// By its size, the number is in this unit.
    #[error(
        "is in {0}, not in nanoseconds since 1970; multiply it by {factor}",
        factor = .0.nanoseconds()
    )]
    In(TimeUnit),
    /// In every unit, the number is before 1973.
    #[error("is before 1973; write a time in nanoseconds since 1970")]
    TooEarly,
}

/// Accepts a whole number as nanoseconds since 1970, unless its size shows another unit.
///
/// # Errors
/// The unit of the number.
#[inline]
pub fn nanoseconds(number: u64) -> Result<u64, NotNanoseconds> {
    if is_nanoseconds(number) { Ok(number) } else { Err(unit_of(number)) }
}

/// Whether a whole number is large enough for nanoseconds since 1970.
#[inline]
pub const fn is_nanoseconds(number: u64) -> bool {
    number >= EARLIEST_NS
}

/// The unit of a time that is not in nanoseconds, but less than a day from another time that is.
pub fn unit_beside(number: u64, time_ns: u64) -> Option<TimeUnit> {
    let unit = longer_unit(number)?;
    let is_near = number.saturating_mul(unit.nanoseconds()).abs_diff(time_ns) < DAY_NS;
    is_near.then_some(unit)
}

/// A time range and ticks whose times are in different units.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Contradiction {
    /// A bound of the range is in this unit; the ticks are in nanoseconds.
    #[error("the time range has {0}, which {unit}", unit = NotNanoseconds::In(*.1))]
    Range(u64, TimeUnit),
    /// The ticks are in this unit, the last of them at this time; the range is in nanoseconds.
    #[error(
        "no tick is in the time range, because the ticks were sent with times in {1}, the last \
         with {0}; send nanoseconds since 1970"
    )]
    Ticks(u64, TimeUnit),
}

/// Finds different units in a range and in the times of the first and the last tick. Without a
/// bound, a range has 0 or the largest number.
pub fn contradiction(
    range: RangeInclusive<u64>,
    ticks: RangeInclusive<u64>,
) -> Option<Contradiction> {
    if is_nanoseconds(*ticks.start()) {
        let bounds = [*range.start(), *range.end()].into_iter();
        let mut units = bounds.filter_map(|bound| Some((bound, longer_unit(bound)?)));
        return units.next().map(|(bound, unit)| Contradiction::Range(bound, unit));
    }
    let unit = longer_unit(*ticks.end())?;
    let [first, last] =
        [*ticks.start(), *ticks.end()].map(|time| time.saturating_mul(unit.nanoseconds()));
    let is_meant =
        is_nanoseconds(*range.start()) && first <= *range.end() && *range.start() <= last;
    is_meant.then_some(Contradiction::Ticks(*ticks.end(), unit))
}

fn longer_unit(number: u64) -> Option<TimeUnit> {
    match nanoseconds(number) {
        Err(NotNanoseconds::In(unit)) => Some(unit),
        _ => None,
    }
}

#[cold]
fn unit_of(number: u64) -> NotNanoseconds {
    let units = [TimeUnit::Microseconds, TimeUnit::Milliseconds, TimeUnit::Seconds];
    let unit = units.into_iter().find(|unit| number >= EARLIEST_NS / unit.nanoseconds());
    unit.map_or(NotNanoseconds::TooEarly, NotNanoseconds::In)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const UNITS: [TimeUnit; 3] =
        [TimeUnit::Seconds, TimeUnit::Milliseconds, TimeUnit::Microseconds];

    #[test]
    fn size_reveals_unit() {
        use NotNanoseconds::{In, TooEarly};
        let cases = [
            (0, Err(TooEarly)),
            (99_999_999, Err(TooEarly)),
            (100_000_000, Err(In(TimeUnit::Seconds))),
            (1_735_689_600, Err(In(TimeUnit::Seconds))),
            (99_999_999_999, Err(In(TimeUnit::Seconds))),
            (100_000_000_000, Err(In(TimeUnit::Milliseconds))),
            (1_735_689_600_000, Err(In(TimeUnit::Milliseconds))),
            (99_999_999_999_999, Err(In(TimeUnit::Milliseconds))),
            (100_000_000_000_000, Err(In(TimeUnit::Microseconds))),
            (1_735_689_600_000_123, Err(In(TimeUnit::Microseconds))),
            (99_999_999_999_999_999, Err(In(TimeUnit::Microseconds))),
            (100_000_000_000_000_000, Ok(100_000_000_000_000_000)),
            (1_735_689_600_000_123_456, Ok(1_735_689_600_000_123_456)),
            (u64::MAX, Ok(u64::MAX)),
        ];
        for (number, expected) in cases {
            assert_eq!(nanoseconds(number), expected, "{number}");
        }
    }

    #[test]
    fn message_has_unit_and_factor() {
        let shown = NotNanoseconds::In(TimeUnit::Microseconds).to_string();
        let expected = "is in microseconds, not in nanoseconds since 1970; multiply it by 1000";
        assert_eq!(shown, expected);
    }

    #[test]
    fn event_and_receive_time_reveal_unit() {
        const TIME_NS: u64 = 1_735_689_600_000_123_456;
        for unit in UNITS {
            let number = TIME_NS / unit.nanoseconds();
            assert_eq!(unit_beside(number, TIME_NS + 1_000_000_000), Some(unit));
            assert_eq!(unit_beside(number, TIME_NS / 2), None, "{unit}");
            assert_eq!(unit_beside(number, 0), None, "{unit}");
        }
        assert_eq!(unit_beside(TIME_NS, TIME_NS), None);
        assert_eq!(unit_beside(5, TIME_NS), None, "a time of a simulation");
    }

    #[test]
    fn range_and_ticks_in_different_units_contradict() {
        use Contradiction::{Range, Ticks};
        const NS: (u64, u64) = (1_735_689_600_000_000_000, 1_735_689_700_000_000_000);
        const US: (u64, u64) = (NS.0 / 1000, NS.1 / 1000);
        const OPEN: u64 = u64::MAX;
        let micros = TimeUnit::Microseconds;
        let cases = [
            (NS, NS, None),
            ((0, OPEN), NS, None),
            ((1, OPEN), NS, None),
            (US, NS, Some(Range(US.0, micros))),
            ((0, US.1), NS, Some(Range(US.1, micros))),
            ((NS.0, OPEN), US, Some(Ticks(US.1, micros))),
            ((NS.1 + 1, OPEN), US, None),
            (US, US, None),
            ((0, OPEN), US, None),
            // A simulation that began at 0.
            ((0, 5_000_000_000), (0, 9_000_000_000), None),
            (NS, (0, 9_000), None),
        ];
        for (range, ticks, expected) in cases {
            assert_eq!(
                contradiction(range.0..=range.1, ticks.0..=ticks.1),
                expected,
                "{range:?} {ticks:?}"
            );
        }
        let shown = Range(US.0, micros).to_string();
        let expected = "the time range has 1735689600000000, which is in microseconds, not in \
                        nanoseconds since 1970; multiply it by 1000";
        assert_eq!(shown, expected);
    }

    proptest! {
        /// Times up to the year 2554, the end of the range of nanoseconds.
        #[test]
        fn wrong_unit_is_detected_and_convertible(
            moment in EARLIEST_NS..,
            unit in prop::sample::select(&UNITS[..]),
        ) {
            let factor = unit.nanoseconds();
            let number = moment / factor;
            prop_assert_eq!(nanoseconds(number), Err(NotNanoseconds::In(unit)));
            prop_assert_eq!(nanoseconds(number * factor), Ok(number * factor));
            prop_assert_eq!(nanoseconds(moment), Ok(moment));
        }
    }
}
