//! Chooses the interval of bars for a chart with a number of points.

use core::time::Duration;

use zepto_client::Client;
use zepto_client::query::{Calendar, Period, Series};
use zepto_console::failure::Failure;
use zepto_console::remark;
use zepto_store::query::TimeRange;

use crate::query::QueryArgs;

/// The intervals to choose from. Above them comes a month.
const USUAL: &str = "1ms 2ms 5ms 10ms 20ms 50ms 100ms 200ms 500ms 1s 2s 5s 10s 15s 30s 1m 2m 5m \
                     10m 15m 30m 1h 2h 4h 6h 12h 1d 1w";

/// The interval for the times of a query. Without a start or an end, those of its ticks count.
pub(super) async fn interval(
    args: &QueryArgs,
    client: &Client,
    points: u64,
) -> Result<Period, Failure> {
    let TimeRange { from_ns, to_ns } = args.times()?;
    let times = args.selection.times;
    let span_ns = match &args.symbols[..] {
        _ if times.from.is_some() && times.to.is_some() => to_ns - from_ns,
        [symbol] if !symbol.ends_with('*') => {
            let failed = |error| args.failure(&error);
            let table = client.table_number(args.selection.table()).await.map_err(failed)?;
            let series = Series { table, symbol: symbol.clone(), kinds: None };
            let all = client.summary(series, from_ns..to_ns).await.map_err(failed)?;
            all.first_time_ns.zip(all.last_time_ns).map_or(0, |(first, last)| last - first + 1)
        }
        _ => return Err(Failure::Usage("for many symbols, points needs from and to".into())),
    };
    let name = shortest(span_ns, points, args.offset.unwrap_or(0));
    remark!("the interval is {name}");
    name.parse().map_err(|why| Failure::failed("points", why))
}

/// The shortest interval above an offset, of which a span touches no more than `points`, wherever
/// it begins.
fn shortest(span_ns: u64, points: u64, offset_ns: u64) -> &'static str {
    let fits = |length_ns: u64| length_ns > offset_ns && span_ns.div_ceil(length_ns) < points;
    let length_ns = |name: &str| {
        Calendar::of(name.parse().ok()?, Duration::ZERO, "UTC").ok().map(|it| it.length_ns())
    };
    USUAL.split(' ').find(|name| length_ns(name).is_some_and(fits)).unwrap_or("1mo")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn chart_gets_the_most_bars_that_it_has_room_for() {
        const DAY_NS: u64 = 86_400_000_000_000;
        let chosen = [0, DAY_NS / 24, DAY_NS, 365 * DAY_NS, 3000 * DAY_NS, u64::MAX];
        assert_eq!(chosen.map(|it| shortest(it, 500, 0)), ["1ms", "10s", "5m", "1d", "1w", "1mo"]);
        assert_eq!(shortest(DAY_NS, 500, DAY_NS / 48), "1h");
    }
}
