//! The demo's own tally of the ticks that it sent, exact and independent of the store.
//!
//! The tally checks the nodes, so it shares no arithmetic with `zepto_store::query`: sums,
//! extremes, order and rounding are implemented a second time. It keeps one record for each symbol,
//! and no rows.

use std::collections::BTreeMap;
use std::fmt;

use zepto_abi::Kind;
use zepto_store::query::Summary;

use crate::report::{Report, SymbolReport};
use zepto_feed::Row;

/// The tally of a feed.
#[derive(Debug, Default)]
pub struct Tally {
    names: Vec<String>,
    tallies: Vec<SymbolTally>,
    rows: u64,
}

/// A value of an answer that differs from the tally.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mismatch {
    /// The symbol.
    pub symbol: String,
    /// The name of the value in JSON.
    pub field: &'static str,
    /// The value in the tally.
    pub expected: String,
    /// The value in the answer of the node.
    pub seen: String,
}

impl fmt::Display for Mismatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { symbol, field, expected, seen } = self;
        write!(f, "{symbol}: {field} is {seen}, expected {expected}")
    }
}

impl Tally {
    /// An empty tally.
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds rows in the order in which they were sent. `names` are the symbol names of the feed;
    /// each call may have more of them.
    ///
    /// # Panics
    /// If the symbol of a row has no name. No feed does this.
    pub fn add(&mut self, names: &[String], rows: &[Row]) {
        if let Some(new) = names.get(self.names.len()..) {
            self.names.extend_from_slice(new);
            self.tallies.resize_with(self.names.len(), SymbolTally::default);
        }
        for row in rows {
            self.tallies[row.symbol as usize].add(row);
        }
        self.rows += rows.len() as u64;
    }

    /// Number of rows that were added.
    pub fn rows(&self) -> u64 {
        self.rows
    }

    /// Number of symbols that have rows.
    pub fn symbols(&self) -> usize {
        self.tallies.iter().filter(|tally| tally.ticks > 0).count()
    }

    /// The tally as a report.
    pub fn report(&self) -> Report {
        let symbols = self.names.iter().cloned();
        Report::of_symbols(symbols.zip(self.tallies.iter().map(SymbolTally::report)))
    }

    /// Every value of a node's answers that differs from the tally, sorted by symbol. Symbols
    /// without ticks may be missing on either side.
    pub fn compare(&self, answers: &BTreeMap<String, Summary>) -> Vec<Mismatch> {
        let mut mismatches = Vec::new();
        let tallies: BTreeMap<&str, &SymbolTally> =
            self.names.iter().map(String::as_str).zip(&self.tallies).collect();
        let no_tally = SymbolTally::default();
        let no_answer = Summary::default();
        for (symbol, tally) in &tallies {
            let answer = answers.get(*symbol).unwrap_or(&no_answer);
            tally.compare(symbol, answer, &mut mismatches);
        }
        for (symbol, answer) in answers {
            if !tallies.contains_key(symbol.as_str()) {
                no_tally.compare(symbol, answer, &mut mismatches);
            }
        }
        mismatches.sort_by(|a, b| a.symbol.cmp(&b.symbol));
        mismatches
    }
}

/// The tally of one symbol.
#[derive(Clone, Debug, Default)]
struct SymbolTally {
    ticks: u64,
    bids: u64,
    asks: u64,
    /// Earliest and latest event time of any kind.
    times: Option<Span>,
    trades: Trades,
}

/// The trades of one symbol.
#[derive(Clone, Debug, Default)]
struct Trades {
    count: u64,
    size: u128,
    notional: Notional,
    /// Of the trades that have a size.
    prices: Option<Prices>,
}

/// The earliest and the latest of some event times.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Span {
    first_ns: u64,
    last_ns: u64,
}

/// Event time and price of a trade.
#[derive(Clone, Copy, Debug)]
struct Trade {
    time_ns: u64,
    price: i64,
}

/// The first and the last trade, and the extreme prices.
#[derive(Clone, Debug)]
struct Prices {
    first: Trade,
    last: Trade,
    high: i64,
    low: i64,
}

impl SymbolTally {
    fn add(&mut self, row: &Row) {
        let time = row.event_time_ns;
        self.ticks += 1;
        self.times = match self.times {
            None => Some(Span { first_ns: time, last_ns: time }),
            Some(span) => {
                Some(Span { first_ns: span.first_ns.min(time), last_ns: span.last_ns.max(time) })
            }
        };
        match row.kind {
            Kind::BID => self.bids += 1,
            Kind::ASK => self.asks += 1,
            Kind::TRADE => self.trades.add(row),
            _ => {}
        }
    }

    fn report(&self) -> SymbolReport {
        let prices = self.trades.prices.as_ref();
        SymbolReport {
            ticks: self.ticks,
            trades: self.trades.count,
            bids: self.bids,
            asks: self.asks,
            trade_size: self.trades.size,
            notional: self.trades.notional.sum(),
            first_trade_price: prices.map(|prices| prices.first.price),
            last_trade_price: prices.map(|prices| prices.last.price),
            high: prices.map(|prices| prices.high),
            low: prices.map(|prices| prices.low),
            first_time_ns: self.times.map(|times| times.first_ns),
            last_time_ns: self.times.map(|times| times.last_ns),
            vwap: self.trades.vwap(),
        }
    }

    fn compare(&self, symbol: &str, answer: &Summary, mismatches: &mut Vec<Mismatch>) {
        let expected = self.report();
        let seen = SymbolReport::of_answer(answer);
        let prices = self.trades.prices.as_ref();
        let trade_times = prices
            .map(|prices| Span { first_ns: prices.first.time_ns, last_ns: prices.last.time_ns });
        let edges = answer.trades.first.zip(answer.trades.last);
        let seen_times =
            edges.map(|(first, last)| Span { first_ns: first.time_ns, last_ns: last.time_ns });
        if expected == seen && trade_times == seen_times {
            return;
        }
        let mut check = |field, expected: String, seen: String| {
            if expected != seen {
                mismatches.push(Mismatch { symbol: symbol.to_owned(), field, expected, seen });
            }
        };
        for ((field, expected), (_, seen)) in values(&expected).into_iter().zip(values(&seen)) {
            check(field, expected, seen);
        }
        let time = |times: Option<Span>| text(times.map(|times| times.first_ns));
        check("first_trade_ts_ns", time(trade_times), time(seen_times));
        let time = |times: Option<Span>| text(times.map(|times| times.last_ns));
        check("last_trade_ts_ns", time(trade_times), time(seen_times));
    }
}

impl Trades {
    /// A trade of size 0 counts, but has no price.
    fn add(&mut self, row: &Row) {
        self.count += 1;
        self.size += u128::from(row.size);
        self.notional = self.notional.plus(row);
        if row.size == 0 {
            return;
        }
        let trade = Trade { time_ns: row.event_time_ns, price: row.price };
        let price = row.price;
        match &mut self.prices {
            Some(prices) => prices.add(trade),
            None => {
                self.prices = Some(Prices { first: trade, last: trade, high: price, low: price })
            }
        }
    }

    /// The average price, rounded down. Division rounds a negative quotient up, so it is corrected.
    fn vwap(&self) -> Option<i64> {
        let notional = self.notional.sum()?;
        let size = i128::try_from(self.size).ok()?;
        if size == 0 {
            return None;
        }
        let quotient = notional / size;
        let is_rounded_up = notional % size != 0 && notional < 0;
        i64::try_from(if is_rounded_up { quotient - 1 } else { quotient }).ok()
    }
}

impl Prices {
    fn add(&mut self, trade: Trade) {
        // Among trades with equal times, the order of arrival decides.
        if trade.time_ns < self.first.time_ns {
            self.first = trade;
        }
        if trade.time_ns >= self.last.time_ns {
            self.last = trade;
        }
        if trade.price > self.high {
            self.high = trade.price;
        }
        if trade.price < self.low {
            self.low = trade.price;
        }
    }
}

/// A sum of prices times sizes, exact for any number of rows. The upper and the lower 64 bits of
/// the products are added up separately.
#[derive(Clone, Copy, Debug, Default)]
struct Notional {
    upper: i128,
    lower: u128,
}

impl Notional {
    fn plus(self, row: &Row) -> Self {
        // Below 2^127 for any row.
        let product = i128::from(row.price) * i128::from(row.size);
        let upper = product >> 64;
        let lower = product as u64;
        Self { upper: self.upper + upper, lower: self.lower + u128::from(lower) }
    }

    /// The sum, or `None` if it does not fit 128 bits.
    fn sum(self) -> Option<i128> {
        let carried = i128::try_from(self.lower >> 64).ok()?;
        let upper = i64::try_from(self.upper + carried).ok()?;
        Some((i128::from(upper) << 64) | i128::from(self.lower as u64))
    }
}

/// Every value of a report under its name in JSON, as text.
fn values(report: &SymbolReport) -> [(&'static str, String); 13] {
    [
        ("ticks", report.ticks.to_string()),
        ("trades", report.trades.to_string()),
        ("bids", report.bids.to_string()),
        ("asks", report.asks.to_string()),
        ("trade_size_1e9", report.trade_size.to_string()),
        ("notional_1e18", report.notional.map_or("too large".to_owned(), |sum| sum.to_string())),
        ("first_trade_price_1e9", text(report.first_trade_price)),
        ("last_trade_price_1e9", text(report.last_trade_price)),
        ("high_1e9", text(report.high)),
        ("low_1e9", text(report.low)),
        ("first_ts_ns", text(report.first_time_ns)),
        ("last_ts_ns", text(report.last_time_ns)),
        ("vwap_1e9_rounded_down", text(report.vwap)),
    ]
}

fn text(value: Option<impl fmt::Display>) -> String {
    value.map_or("none".to_owned(), |value| value.to_string())
}

#[cfg(test)]
mod tests;
