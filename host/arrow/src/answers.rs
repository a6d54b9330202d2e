//! Answers of queries as batches. Their columns have the names of `zepto-host query --csv`.
//! Times after 2262 are null; [`LateTimes`](crate::LateTimes) counts them.

use crate::columns::{PRICE, ZONE, batch, timestamps};
use arrow_array::{ArrayRef, Decimal128Array, Int64Array, RecordBatch, StringArray};
use arrow_schema::{ArrowError, DataType};
use std::sync::Arc;
use zepto_client::Tick;
use zepto_client::query::{Aggregate, Bar, Summary};
use zepto_client::scan::{Block, BlockSeries, ColumnSet};

/// The type of a sum of sizes.
const VOLUME: DataType = DataType::Decimal128(38, 9);

/// Ticks of one table, with the columns of a scan. Those of a symbol must be together.
///
/// # Errors
/// As for [`batch`].
pub fn ticks(
    ticks: &[Tick],
    name_of: impl Fn(u32) -> String,
    columns: ColumnSet,
) -> Result<RecordBatch, ArrowError> {
    fn column<T>(ticks: &[Tick], value: impl Fn(&Tick) -> T) -> Vec<T> {
        ticks.iter().map(value).collect()
    }
    let series = |ticks: &[Tick]| {
        let symbol = ticks[0].symbol;
        BlockSeries { symbol, name: name_of(symbol), rows: ticks.len() as u32 }
    };
    let block = Block {
        series: ticks.chunk_by(|a, b| a.symbol == b.symbol).map(series).collect(),
        table: ticks.first().map_or(0, |tick| tick.table),
        sequences: column(ticks, |tick| tick.sequence),
        event_times_ns: column(ticks, |tick| tick.event_time_ns),
        kinds: column(ticks, |tick| tick.kind),
        prices: column(ticks, |tick| tick.price),
        sizes: column(ticks, |tick| tick.size),
        flags: column(ticks, |tick| tick.flags),
        receive_times_ns: column(ticks, |tick| tick.receive_time_ns),
        user: [0, 1].map(|word| column(ticks, |tick| tick.user[word])),
    };
    batch(block, columns)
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

/// Every column may have nulls, so that the schema does not depend on the rows.
fn named<const N: usize>(columns: [(&str, ArrayRef); N]) -> Result<RecordBatch, ArrowError> {
    RecordBatch::try_from_iter_with_nullable(columns.map(|(name, array)| (name, array, true)))
}

/// Open, high, low, close, volume, vwap and count.
fn aggregates<'a>(all: impl Iterator<Item = &'a Aggregate> + Clone) -> [ArrayRef; 7] {
    let prices = |price: fn(&Aggregate) -> Option<i64>| -> ArrayRef {
        let prices = all.clone().map(|one| price(one).map(i128::from));
        Arc::new(Decimal128Array::from_iter(prices).with_data_type(PRICE))
    };
    let volumes: Decimal128Array = all.clone().map(|one| i128::try_from(one.size).ok()).collect();
    [
        prices(|one| one.first.map(|edge| edge.price)),
        prices(|one| one.high),
        prices(|one| one.low),
        prices(|one| one.last.map(|edge| edge.price)),
        Arc::new(volumes.with_data_type(VOLUME)),
        prices(Aggregate::vwap),
        counts(all.clone().map(|one| one.count)),
    ]
}

/// With a sign, so that their differences do not wrap.
fn counts(all: impl Iterator<Item = u64>) -> ArrayRef {
    Arc::new(Int64Array::from_iter_values(all.map(u64::cast_signed)))
}
