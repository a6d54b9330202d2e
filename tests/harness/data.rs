//! Files to feed: real market data, if this machine has it, and made rows with known answers.

use super::{Host, SOON, eventually};
use serde_json::{Value, json};
use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use zepto_core::Tick;
use zepto_snapshot::manifest::Source;
use zepto_snapshot::read::{Selection, Ticks};

/// The header of a CSV feed.
pub const HEADER: &str = "ts_ns,symbol,kind,price,size\n";

/// The real CSV file and the expected answers, if this machine has them.
pub fn real() -> Option<(PathBuf, Value)> {
    let data = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../shared/data");
    let file = data.join("crypto-2024-08-08.csv.zst");
    if !file.exists() {
        super::skipped("the real CSV file: there is no ../shared/data beside the repository");
        return None;
    }
    let expected = std::fs::read(data.join("crypto-2024-08-08.expected.json"));
    let expected = serde_json::from_slice(&expected.expect("the answers beside the file"));
    Some((file, expected.expect("JSON")))
}

/// A real file of a vendor, if this machine has it.
pub fn real_file(name: &str) -> Option<PathBuf> {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../shared/data").join(name);
    if !file.exists() {
        super::skipped(
            "the real files of vendors: there is no ../shared/data beside the repository",
        );
        return None;
    }
    Some(file)
}

/// A made CSV file and the expected answers.
#[derive(Debug)]
pub struct Made {
    /// The file.
    pub file: PathBuf,
    /// The answer to `query summary`.
    pub expected: Value,
}

/// Every node soon gives the expected answer.
#[track_caller]
pub fn assert_exact(nodes: &[Host], made: &Made) {
    for node in nodes {
        eventually(&format!("{} answers exactly", node.name), SOON, || {
            let answer = node.run(&["query", "summary", "--json", "--allow-gaps"]);
            (answer.status.success() && answer.json() == made.expected).then_some(())
        });
    }
}

/// Symbols of a made file.
pub const SYMBOLS: u64 = 50;
/// Time of the first row in every made feed.
pub const START_NS: u64 = 1_700_000_000_000_000_000;
/// A whole unit of a price or size.
pub const UNIT: u64 = 1_000_000_000;

/// A trade: its time, and its price and size in whole units.
pub type Trade = (u64, u64, u64);

/// Writes a CSV file of trades with their symbols.
pub fn write(file: &Path, trades: impl Iterator<Item = (String, Trade)>) {
    let mut text = HEADER.to_owned();
    for (symbol, (time, price, size)) in trades {
        writeln!(text, "{time},{symbol},trade,{price},{size}").expect("a string takes it");
    }
    std::fs::write(file, text).expect("a temporary file");
}

/// Writes `rows` trades: row i has symbol i % 50, time start + i, price i + 1 and size 2.
pub fn make(directory: &Path, rows: u64) -> Made {
    assert!(rows >= SYMBOLS, "each symbol has a row");
    let file = directory.join(format!("made-{rows}.csv"));
    write_made(&file, 0..rows);
    Made { file, expected: made_summary(0..rows) }
}

/// Writes these rows of a made file.
pub fn write_made(file: &Path, rows: impl Iterator<Item = u64>) {
    write(file, rows.map(|row| (format!("S{}", row % SYMBOLS), made_trade(row))));
}

fn made_trade(row: u64) -> Trade {
    (START_NS + row, row + 1, 2)
}

/// The answer to `query summary` for these rows of a made file, in rising order.
pub fn made_summary(rows: impl Iterator<Item = u64>) -> Value {
    let mut trades = vec![Vec::new(); SYMBOLS as usize];
    rows.for_each(|row| trades[(row % SYMBOLS) as usize].push(made_trade(row)));
    let total: usize = trades.iter().map(Vec::len).sum();
    let symbols = trades.iter().enumerate();
    let symbols = symbols.filter_map(|(n, trades)| Some((format!("S{n}"), summary(trades)?)));
    json!({"total_ticks": total, "symbols": symbols.collect::<serde_json::Map<_, _>>()})
}

/// The summary of a symbol with these trades, which are in the order of their times. It shares no
/// code with the product.
pub fn summary(trades: &[Trade]) -> Option<Value> {
    let (first_ns, first, _) = trades.first()?;
    let (last_ns, last, _) = trades.last()?;
    let prices = || trades.iter().map(|(_, price, _)| price * UNIT);
    let volume: u64 = trades.iter().map(|(.., size)| size).sum();
    let notional: u128 = trades.iter().map(|(_, price, size)| u128::from(price * size)).sum();
    let unit = u128::from(UNIT);
    Some(json!({
        "ticks": trades.len(),
        "trades": trades.len(),
        "bids": 0,
        "asks": 0,
        "trade_size_1e9": volume * UNIT,
        "notional_1e18": (notional * unit * unit).to_string(),
        "first_trade_price_1e9": first * UNIT,
        "last_trade_price_1e9": last * UNIT,
        "high_1e9": prices().max(),
        "low_1e9": prices().min(),
        "first_ts_ns": first_ns,
        "last_ts_ns": last_ns,
        "vwap_1e9_rounded_down": (notional * unit / u128::from(volume)) as u64,
    }))
}

/// All ticks in the parts of a snapshot with the names of their symbols, in a fixed order.
pub fn ticks(sources: &[Source]) -> Vec<(String, Tick)> {
    let mut ticks = Ticks::new(sources, Selection::default()).expect("readable files");
    let mut rows = Vec::new();
    let mut batch = Vec::new();
    while {
        let is_more = ticks.next_batch(&mut batch).expect("readable files");
        let named = batch.drain(..).map(|tick| (ticks.names()[tick.symbol as usize].clone(), tick));
        rows.extend(named.map(|(name, tick)| (name, Tick { symbol: 0, ..tick })));
        is_more
    } {}
    let key = |(name, tick): &(String, Tick)| {
        (name.clone(), tick.event_time_ns, tick.user, tick.kind, tick.price, tick.size)
    };
    rows.sort_by_key(key);
    rows
}
