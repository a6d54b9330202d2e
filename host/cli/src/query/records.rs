//! The columns and cells of answers, for `--csv` and for the formats of the gateway.

use zepto_client::market::{DepthRow, Level, Quote};
use zepto_demo::report::SymbolReport;
use zepto_export::records::Holds::{Count, Decimal, Text, Time};
use zepto_export::records::{Cell, Column, Holds};
use zepto_export::{Content, Extras};
use zepto_store::query::Bar;

use super::{QueryArgs, QueryName, trades};
use crate::selection::ChosenTable;

/// The name of a column, and what it holds.
pub(crate) type Heading = (&'static str, Holds);

pub(super) const SYMBOL: Heading = ("symbol", Text);
pub(super) const TIME: Heading = ("time", Time);
pub(super) const SIDES: [Heading; 4] =
    [("bid", Decimal), ("bid_size", Decimal), ("ask", Decimal), ("ask_size", Decimal)];
const LEVEL: [Heading; 5] =
    [("side", Text), ("level", Count), ("price", Decimal), ("size", Decimal), ("orders", Count)];
const BAR: [Heading; 8] = [
    ("start", Time),
    ("open", Decimal),
    ("high", Decimal),
    ("low", Decimal),
    ("close", Decimal),
    ("volume", Decimal),
    ("vwap", Decimal),
    ("ticks", Count),
];
const SUMMARY: [Heading; 12] = [
    ("ticks", Count),
    ("trades", Count),
    ("bids", Count),
    ("asks", Count),
    ("volume", Decimal),
    ("first", Decimal),
    ("high", Decimal),
    ("low", Decimal),
    ("last", Decimal),
    ("vwap", Decimal),
    ("first_time", Time),
    ("last_time", Time),
];

/// The columns of some lists of headings.
pub(crate) fn columns(headings: &[&[Heading]]) -> Vec<Column> {
    let column = |&(name, holds): &Heading| Column { name: name.into(), holds };
    headings.iter().copied().flatten().map(column).collect()
}

/// What the answer to a query has; `None` if it is one line, which the query prints by itself.
pub(super) fn content(args: &QueryArgs, table: &ChosenTable) -> Option<Content> {
    let columns = match args.query {
        QueryName::Count | QueryName::Vwap => return None,
        QueryName::Last | QueryName::Range => return Some(Content::Ticks(Extras::default())),
        QueryName::Rows => {
            return table.with_fields.as_ref().map(|it| Content::Rows(it.fields.clone().into()));
        }
        QueryName::Summary => columns(&[&[SYMBOL], &SUMMARY]),
        QueryName::Ohlcv => columns(&[&[SYMBOL], &BAR]),
        QueryName::Book => columns(&[&LEVEL]),
        QueryName::Depth => columns(&[&[SYMBOL, TIME], &LEVEL]),
        QueryName::Quotes => columns(&[&[SYMBOL, TIME], &SIDES]),
        QueryName::Trades => trades::columns(args),
    };
    Some(Content::Records(columns.into()))
}

pub(super) fn price(price: Option<i64>) -> Cell {
    price.map(Cell::price).into()
}

pub(super) fn summary(symbol: &str, report: &SymbolReport) -> Vec<Cell> {
    let SymbolReport { ticks, trades, bids, asks, high, low, vwap, .. } = *report;
    let mut cells = vec![Cell::text(symbol)];
    cells.extend([ticks, trades, bids, asks].map(Cell::Count));
    cells.push(Cell::size(report.trade_size));
    cells.extend([report.first_trade_price, high, low, report.last_trade_price, vwap].map(price));
    cells.extend([report.first_time_ns, report.last_time_ns].map(|it| it.map(Cell::Time).into()));
    cells
}

pub(super) fn bar(symbol: &str, Bar { start_ns, aggregate: bar }: &Bar) -> Vec<Cell> {
    let [open, close] = [bar.first, bar.last].map(|edge| edge.map(|edge| edge.price));
    let mut cells = vec![Cell::text(symbol), Cell::Time(*start_ns)];
    cells.extend([open, bar.high, bar.low, close].map(price));
    cells.extend([bar.volume().map(Cell::size).into(), price(bar.vwap()), Cell::Count(bar.count)]);
    cells
}

/// The prices and sizes of a quote.
pub(super) fn sides(quote: &Quote) -> impl Iterator<Item = Cell> {
    [quote.bid, quote.ask].into_iter().flat_map(|side| match side {
        Some((price, size)) => [Cell::price(price), Cell::size(size)],
        None => [Cell::Empty, Cell::Empty],
    })
}

pub(super) fn quote(symbol: &str, quote: &Quote) -> Vec<Cell> {
    [Cell::text(symbol), Cell::Time(quote.time_ns)].into_iter().chain(sides(quote)).collect()
}

/// A level with its side and its number there.
pub(super) fn level(side: &str, rank: u64, level: Level) -> Vec<Cell> {
    let orders = level.orders.map(Cell::Count).into();
    let [price, size] = [Cell::price(level.price), Cell::size(level.size)];
    vec![Cell::text(side), Cell::Count(rank), price, size, orders]
}

pub(super) fn depth(symbol: &str, row: &DepthRow) -> Vec<Cell> {
    let start = [Cell::text(symbol), Cell::Time(row.time_ns)];
    start.into_iter().chain(level(row.side, row.rank, row.level)).collect()
}
