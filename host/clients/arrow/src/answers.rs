//! Answers of queries as batches. Their columns have the names of `zepto-host query --csv`.
//! Times after 2262 are null; [`LateTimes`](crate::LateTimes) counts them.

use crate::columns::{PRICE, ZONE, batch, mixed_symbols, timestamps};
use arrow_array::builder::StringBuilder;
use arrow_array::cast::AsArray;
use arrow_array::types::{Int16Type, UInt8Type, UInt64Type};
use arrow_array::{ArrayRef, BooleanArray, Decimal128Array, Int64Array, RecordBatch, StringArray};
use arrow_schema::{ArrowError, DataType};
use std::sync::Arc;
use zepto_client::market::word::{conditions_of, id_of, side_of};
use zepto_client::market::{Book, DepthRow, Level, Quote, TradePage, Venue};
use zepto_client::query::{Aggregate, Bar, Eligibility, Summary, price_of};
use zepto_client::scan::{ColumnSet, columns_of};
use zepto_client::{Kind, Tick};

/// The type of a sum of sizes.
const VOLUME: DataType = DataType::Decimal128(38, 9);

/// Ticks of one table, with the columns of a scan.
///
/// # Errors
/// As for [`batch`].
pub fn ticks<N: AsRef<str>>(
    ticks: &[Tick],
    name_of: impl Fn(u32) -> N,
    columns: ColumnSet,
) -> Result<RecordBatch, ArrowError> {
    let symbols = mixed_symbols(ticks.iter().map(|tick| tick.symbol), name_of)?;
    with_first(&batch(columns_of(ticks, columns), columns)?, symbols)
}

/// The bids of a book and then its asks, each up to a depth.
///
/// # Errors
/// Arrow refuses the columns.
pub fn book(book: &Book, depth: usize) -> Result<RecordBatch, ArrowError> {
    let bids = (1..).zip(book.bids()).take(depth).map(|(at, level)| ("bid", at, level));
    let asks = (1..).zip(book.asks()).take(depth).map(|(at, level)| ("ask", at, level));
    let row = |(side, rank, level): (_, _, Level)| DepthRow { time_ns: 0, side, rank, level };
    named(levels(&Vec::from_iter(bids.chain(asks).map(row))))
}

/// The levels of a symbol's book at some times, which are shown in the time zone with this name.
///
/// # Errors
/// Arrow refuses the columns.
pub fn depths(symbol: &str, rows: &[DepthRow], zone: &str) -> Result<RecordBatch, ArrowError> {
    let first: [(_, ArrayRef); _] = [
        ("symbol", Arc::new(StringArray::from_iter_values(rows.iter().map(|_| symbol)))),
        ("time", timestamps(rows.iter().map(|row| row.time_ns).collect(), None, zone)?),
    ];
    nullable(first.into_iter().chain(levels(rows)))
}

fn levels(rows: &[DepthRow]) -> [(&'static str, ArrayRef); 5] {
    let all = || rows.iter();
    let orders = all().map(|row| row.level.orders.map(u64::cast_signed));
    [
        ("side", Arc::new(StringArray::from_iter_values(all().map(|row| row.side)))),
        ("level", counts(all().map(|row| row.rank))),
        ("price", prices(all().map(|row| Some(row.level.price)))),
        ("size", volumes(all().map(|row| Some(row.level.size)))),
        ("orders", Arc::new(Int64Array::from_iter(orders))),
    ]
}

/// The quotes of a symbol. Their times are shown in the time zone with this name.
///
/// # Errors
/// Arrow refuses the columns.
pub fn quotes(symbol: &str, quotes: &[Quote], zone: &str) -> Result<RecordBatch, ArrowError> {
    let all = || quotes.iter();
    let first: [(_, ArrayRef); _] = [
        ("symbol", Arc::new(StringArray::from_iter_values(all().map(|_| symbol)))),
        ("time", timestamps(all().map(|quote| quote.time_ns).collect(), None, zone)?),
    ];
    nullable(first.into_iter().chain(sides(quotes)))
}

/// The trades of a symbol, with the quotes joined to them. `endings` has the suffix of the column
/// names for each set of quotes in `page`.
///
/// # Errors
/// Arrow refuses the columns.
pub fn trades(
    symbol: &str,
    page: &TradePage,
    endings: &[String],
    with_conditions: bool,
) -> Result<RecordBatch, ArrowError> {
    let all = || page.trades.iter();
    let first: [(_, ArrayRef); _] = [
        ("symbol", Arc::new(StringArray::from_iter_values(all().map(|_| symbol)))),
        ("time", timestamps(all().map(|trade| trade.event_time_ns).collect(), None, ZONE)?),
        ("price", prices(all().map(price_of))),
        ("size", volumes(all().map(|trade| Some(trade.size.into())))),
    ];
    let first = first.into_iter().chain(side_and_id(all().copied()));
    let first = first.chain(with_conditions.then(|| sales(all().copied())).into_iter().flatten());
    let mut columns = Vec::from_iter(first.map(|(name, array)| (name.to_owned(), array)));
    for (quotes, ending) in page.quotes.iter().zip(endings) {
        let nulls = quotes.iter().map(|quote| quote.present().is_some()).collect();
        let times = timestamps(quotes.iter().map(|it| it.time_ns).collect(), Some(nulls), ZONE)?;
        let more = [("quote_time", times)].into_iter().chain(sides(quotes));
        columns.extend(more.map(|(name, array)| (format!("{name}{ending}"), array)));
    }
    nullable(columns)
}

/// The columns `side` and `id` for a batch of ticks.
///
/// # Errors
/// The batch lacks the kinds, the flags or the user words.
pub fn sides_and_ids(ticks: &RecordBatch) -> Result<RecordBatch, ArrowError> {
    named(side_and_id(marked(ticks)?))
}

/// The columns of venues and sale conditions for a batch of ticks.
///
/// # Errors
/// As for [`sides_and_ids`].
pub fn venues_and_conditions(ticks: &RecordBatch) -> Result<RecordBatch, ArrowError> {
    named(sales(marked(ticks)?))
}

/// The ticks of a batch, with only the fields that say what they are.
fn marked(ticks: &RecordBatch) -> Result<impl Iterator<Item = Tick> + Clone, ArrowError> {
    let columns = || {
        let words = |name| ticks.column_by_name(name)?.as_primitive_opt::<UInt64Type>();
        let kinds = ticks.column_by_name("kind")?.as_dictionary_opt::<Int16Type>()?.keys();
        let flags = ticks.column_by_name("flags")?.as_primitive_opt::<UInt8Type>()?;
        Some((kinds, flags, [words("user_0")?, words("user_1")?]))
    };
    let lacking = || ArrowError::SchemaError("marks need kind, flags, user_0 and user_1".into());
    let (kinds, flags, words) = columns().ok_or_else(lacking)?;
    Ok((0..ticks.num_rows()).map(move |row| Tick {
        kind: kinds.value(row) as u8,
        flags: flags.value(row),
        user: words.map(|words| words.value(row)),
        ..Tick::default()
    }))
}

fn sales(ticks: impl Iterator<Item = Tick> + Clone) -> [(&'static str, ArrayRef); 5] {
    let texts = |of: fn(&Tick) -> Option<String>| -> ArrayRef {
        Arc::new(StringArray::from_iter(ticks.clone().map(|tick| of(&tick))))
    };
    let of_trades = |of: fn(Eligibility) -> bool| -> ArrayRef {
        let value = |tick: Tick| (tick.kind == Kind::TRADE).then(|| of(Eligibility::of(&tick)));
        Arc::new(BooleanArray::from_iter(ticks.clone().map(value)))
    };
    [
        ("venue", texts(|tick| Some(Venue::of(tick)?.to_string()))),
        ("conditions", texts(|tick| Some(conditions_of(tick)?.to_string()))),
        ("sets_last", of_trades(|it| it.last)),
        ("sets_high_low", of_trades(|it| it.range)),
        ("adds_volume", of_trades(|it| it.volume)),
    ]
}

fn side_and_id(ticks: impl Iterator<Item = Tick> + Clone) -> [(&'static str, ArrayRef); 2] {
    let ids = ticks.clone().map(|tick| id_of(&tick).map(u64::cast_signed));
    [
        ("side", Arc::new(StringArray::from_iter(ticks.map(|tick| side_of(&tick))))),
        ("id", Arc::new(Int64Array::from_iter(ids))),
    ]
}

fn sides(quotes: &[Quote]) -> [(&'static str, ArrayRef); 4] {
    let all = || quotes.iter();
    [
        ("bid", prices(all().map(|quote| Some(quote.bid?.0)))),
        ("bid_size", volumes(all().map(|quote| Some(quote.bid?.1)))),
        ("ask", prices(all().map(|quote| Some(quote.ask?.0)))),
        ("ask_size", volumes(all().map(|quote| Some(quote.ask?.1)))),
    ]
}

/// The bars of a symbol. Their starts are shown in the time zone with this name.
///
/// # Errors
/// Arrow refuses the columns.
pub fn bars(symbol: &str, bars: &[Bar], zone: &str) -> Result<RecordBatch, ArrowError> {
    let [open, high, low, close, volume, vwap, ticks] =
        aggregates(bars.iter().map(|bar| &bar.aggregate));
    named([
        ("symbol", Arc::new(StringArray::from_iter_values(bars.iter().map(|_| symbol)))),
        ("start", timestamps(bars.iter().map(|bar| bar.start_ns).collect(), None, zone)?),
        ("open", open),
        ("high", high),
        ("low", low),
        ("close", close),
        ("volume", volume),
        ("vwap", vwap),
        ("ticks", ticks),
    ])
}

/// Consecutive rows of one symbol.
#[derive(Clone, Debug)]
pub struct SymbolRows {
    /// Its name.
    pub symbol: String,
    /// The number of rows.
    pub rows: usize,
}

/// A batch of [`bars`], [`depths`], [`quotes`] or [`trades`] whose rows are those of these symbols
/// in turn.
///
/// # Errors
/// The symbols have another number of rows than the batch.
pub fn with_symbols(batch: &RecordBatch, all: &[SymbolRows]) -> Result<RecordBatch, ArrowError> {
    let bytes = all.iter().map(|it| it.symbol.len() * it.rows).sum();
    let mut names = StringBuilder::with_capacity(batch.num_rows(), bytes);
    all.iter().for_each(|it| names.append_value_n(&it.symbol, it.rows));
    with_first(batch, Arc::new(names.finish()))
}

/// The batch with other values in its first column.
fn with_first(batch: &RecordBatch, first: ArrayRef) -> Result<RecordBatch, ArrowError> {
    let columns = [first].into_iter().chain(batch.columns().iter().skip(1).cloned());
    RecordBatch::try_new(batch.schema(), columns.collect())
}

/// The summaries of symbols.
///
/// # Errors
/// Arrow refuses the columns.
pub fn summaries(rows: &[(String, Summary)]) -> Result<RecordBatch, ArrowError> {
    let all = || rows.iter().map(|(_, summary)| summary);
    let [first, high, low, last, volume, vwap, trades] = aggregates(all().map(|it| &it.trades));
    let times = |time: fn(&Summary) -> Option<u64>| {
        let nulls = all().map(|it| time(it).is_some()).collect();
        timestamps(all().map(|it| time(it).unwrap_or(0)).collect(), Some(nulls), ZONE)
    };
    named([
        ("symbol", Arc::new(StringArray::from_iter_values(rows.iter().map(|(name, _)| name)))),
        ("ticks", counts(all().map(|it| it.ticks))),
        ("trades", trades),
        ("bids", counts(all().map(|it| it.bids))),
        ("asks", counts(all().map(|it| it.asks))),
        ("volume", volume),
        ("first", first),
        ("high", high),
        ("low", low),
        ("last", last),
        ("vwap", vwap),
        ("first_time", times(|it| it.first_time_ns)?),
        ("last_time", times(|it| it.last_time_ns)?),
    ])
}

/// [`nullable`] for a list, whose arrays may have different types.
fn named<const N: usize>(columns: [(&str, ArrayRef); N]) -> Result<RecordBatch, ArrowError> {
    nullable(columns)
}

/// Every column may have nulls, so that the schema does not depend on the rows.
fn nullable(
    columns: impl IntoIterator<Item = (impl AsRef<str>, ArrayRef)>,
) -> Result<RecordBatch, ArrowError> {
    let columns = columns.into_iter().map(|(name, array)| (name, array, true));
    RecordBatch::try_from_iter_with_nullable(columns)
}

/// Open, high, low, close, volume, vwap and count.
fn aggregates<'a>(all: impl Iterator<Item = &'a Aggregate> + Clone) -> [ArrayRef; 7] {
    let of = |price: fn(&Aggregate) -> Option<i64>| prices(all.clone().map(price));
    [
        of(|one| one.first.map(|edge| edge.price)),
        of(|one| one.high),
        of(|one| one.low),
        of(|one| one.last.map(|edge| edge.price)),
        volumes(all.clone().map(Aggregate::volume)),
        of(Aggregate::vwap),
        counts(all.clone().map(|one| one.count)),
    ]
}

fn prices(all: impl Iterator<Item = Option<i64>> + Clone) -> ArrayRef {
    decimals(all.map(|price| price.map(i128::from)), PRICE)
}

fn volumes(all: impl Iterator<Item = Option<u128>> + Clone) -> ArrayRef {
    decimals(all.map(|size| i128::try_from(size?).ok()), VOLUME)
}

/// Few values are missing, so it looks for them only if there are any.
fn decimals(all: impl Iterator<Item = Option<i128>> + Clone, of: DataType) -> ArrayRef {
    let mut is_whole = true;
    let value = |value: Option<i128>| {
        is_whole &= value.is_some();
        value.unwrap_or(0)
    };
    let values = Vec::from_iter(all.clone().map(value));
    let nulls = (!is_whole).then(|| all.map(|value| value.is_some()).collect());
    Arc::new(Decimal128Array::new(values.into(), nulls).with_data_type(of))
}

/// A column of counts. The type is signed, so that subtracting two counts does not wrap.
fn counts(all: impl Iterator<Item = u64>) -> ArrayRef {
    Arc::new(Int64Array::from_iter_values(all.map(u64::cast_signed)))
}
