//! Chooses the interval of bars for a chart with a number of points.

use zepto_client::Client;
use zepto_client::query::{Period, Series, UsualInterval};
use zepto_console::failure::Failure;
use zepto_console::remark;
use zepto_store::query::TimeRange;

use crate::query::QueryArgs;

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
    let UsualInterval { name, period } =
        UsualInterval::fitting(span_ns, points, args.offset.unwrap_or(0));
    remark!("the interval is {name}");
    Ok(period)
}
