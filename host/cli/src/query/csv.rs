//! Answers as CSV: exact decimals, times in UTC, and an empty field for a missing value.
//!
//! Symbols and ticks are written as in an export.

use zepto_abi::Tick;
use zepto_client::market::{DepthRow, Level, Quote};
use zepto_console::argument::show_time;
use zepto_console::format;
use zepto_demo::report::SymbolReport;
use zepto_export::{Lines, Text};
use zepto_feed::csv::exported::field;
use zepto_feed::decimal::Units;
use zepto_store::query::{Aggregate, Bar};

use super::show::size;

pub(super) const BARS: &str = "symbol,start,open,high,low,close,volume,vwap,ticks\n";
pub(super) const DEPTHS: &str = "symbol,time,side,level,price,size,orders\n";
pub(super) const QUOTES: &str = "symbol,time,bid,bid_size,ask,ask_size\n";
pub(super) const SUMMARIES: &str =
    "symbol,ticks,trades,bids,asks,volume,first,high,low,last,vwap,first_time,last_time\n";

pub(super) fn or_empty(value: Option<impl ToString>) -> String {
    value.map_or_else(String::new, |value| value.to_string())
}

pub(super) fn prices<const N: usize>(prices: [Option<i64>; N]) -> String {
    prices.map(|price| or_empty(price.map(|price| Units(price.into())))).join(",")
}

pub(super) fn count(symbol: Option<&str>, ticks: Option<u64>) -> String {
    format!("symbol,ticks\n{},{}\n", or_empty(symbol.map(field)), or_empty(ticks))
}

pub(super) fn vwap(symbol: &str, aggregate: Option<&Aggregate>, notional: Option<i128>) -> String {
    format!(
        "symbol,vwap,ticks,volume,notional\n{},{},{},{},{}\n",
        field(symbol),
        prices([aggregate.and_then(Aggregate::vwap)]),
        or_empty(aggregate.map(|some| some.count)),
        or_empty(aggregate.map(|some| size(some.size))),
        or_empty(notional.map(format::notional)),
    )
}

pub(super) fn summary(symbol: &str, report: &SymbolReport) -> String {
    let SymbolReport { ticks, trades, bids, asks, high, low, vwap, .. } = *report;
    format!(
        "{},{ticks},{trades},{bids},{asks},{},{},{},{}\n",
        field(symbol),
        size(report.trade_size),
        prices([report.first_trade_price, high, low, report.last_trade_price, vwap]),
        or_empty(report.first_time_ns.map(show_time)),
        or_empty(report.last_time_ns.map(show_time)),
    )
}

pub(super) fn bars(symbol: &str, bars: &[Bar]) -> String {
    let line = |Bar { start_ns, aggregate: bar }: &Bar| {
        let [open, close] = [bar.first, bar.last].map(|edge| edge.map(|edge| edge.price));
        format!(
            "{},{},{},{},{},{}\n",
            field(symbol),
            show_time(*start_ns),
            prices([open, bar.high, bar.low, close]),
            size(bar.size),
            prices([bar.vwap()]),
            bar.count,
        )
    };
    bars.iter().map(line).collect()
}

/// The prices and sizes of a quote.
pub(super) fn sides(quote: &Quote) -> String {
    let side = |side: Option<(i64, u128)>| {
        format!("{},{}", prices([side.map(|it| it.0)]), or_empty(side.map(|it| size(it.1))))
    };
    [quote.bid, quote.ask].map(side).join(",")
}

pub(super) fn quotes(symbol: &str, quotes: &[Quote]) -> String {
    let line = |quote: &Quote| {
        format!("{},{},{}\n", field(symbol), show_time(quote.time_ns), sides(quote))
    };
    quotes.iter().map(line).collect()
}

/// Each level comes with its side and its number there.
pub(super) fn book<'a>(levels: impl Iterator<Item = (&'a str, u64, Level)>) -> String {
    let lines = levels.map(|(side, rank, level)| level_line(side, rank, level));
    core::iter::once("side,level,price,size,orders\n".to_owned()).chain(lines).collect()
}

pub(super) fn depths(symbol: &str, rows: &[DepthRow]) -> String {
    let line = |&DepthRow { time_ns, side, rank, level }: &DepthRow| {
        format!("{},{},{}", field(symbol), show_time(time_ns), level_line(side, rank, level))
    };
    rows.iter().map(line).collect()
}

fn level_line(side: &str, rank: u64, level: Level) -> String {
    let price = prices([Some(level.price)]);
    format!("{side},{rank},{price},{},{}\n", size(level.size), or_empty(level.orders))
}

pub(super) fn ticks(symbol: &str, ticks: &[Tick]) -> String {
    let mut lines = Lines::new(Text::Csv);
    ticks.iter().for_each(|tick| lines.tick(symbol, tick));
    String::from_utf8_lossy(lines.bytes()).into_owned()
}
