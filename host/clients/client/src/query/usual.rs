//! Chooses the interval of bars for a chart.

use super::{Calendar, Period};
use core::time::Duration;

/// The intervals to choose from. Above them comes a month.
const USUAL: &str = "1ms 2ms 5ms 10ms 20ms 50ms 100ms 200ms 500ms 1s 2s 5s 10s 15s 30s 1m 2m 5m \
                     10m 15m 30m 1h 2h 4h 6h 12h 1d 1w";

/// An interval that people know from charts.
#[derive(Clone, Copy, Debug)]
pub struct UsualInterval {
    /// As a user would write it.
    pub name: &'static str,
    /// Its length.
    pub period: Period,
}

impl UsualInterval {
    /// The shortest one above an offset, of which a span touches no more than `points`, wherever it
    /// begins.
    pub fn fitting(span_ns: u64, points: u64, offset_ns: u64) -> Self {
        let fits = |it: &Self| {
            let length_ns = Calendar::of(it.period, Duration::ZERO, "UTC").map(|it| it.length_ns());
            length_ns.is_ok_and(|it| it > offset_ns && span_ns.div_ceil(it) < points)
        };
        let named = |name| Some(Self { name, period: str::parse(name).ok()? });
        let month = Self { name: "1mo", period: Period::Month };
        USUAL.split(' ').filter_map(named).find(fits).unwrap_or(month)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn chart_gets_the_most_bars_that_it_has_room_for() {
        const DAY_NS: u64 = 86_400_000_000_000;
        let name = |span_ns, offset_ns| UsualInterval::fitting(span_ns, 500, offset_ns).name;
        let spans = [0, DAY_NS / 24, DAY_NS, 365 * DAY_NS, 3000 * DAY_NS, u64::MAX];
        assert_eq!(spans.map(|it| name(it, 0)), ["1ms", "10s", "5m", "1d", "1w", "1mo"]);
        assert_eq!(name(DAY_NS, DAY_NS / 48), "1h");
    }
}
