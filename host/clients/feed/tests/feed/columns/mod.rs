//! Files with columns: CSV, JSON Lines and Parquet. Each is read right, or refused with its flag.

use std::io::Cursor;
use std::path::Path;

use jiff::Timestamp;
use zepto_abi::Kind;
use zepto_feed::decimal::Units;
use zepto_feed::{self as feed, Feed, FeedError, Options, Row, Vendor};
use zepto_store::query::{KIND_NAMES, NO_PRICE};

mod books;
mod choices;
mod databento;
mod fields;
mod files;
mod guesses;
mod json;
mod json_books;
mod markets;
mod marks;
mod meaning;
mod order;
mod parquet;
mod sales;
mod scales;
mod sources;
mod times;
mod variants;
mod vendors;
mod wide;

const UNIT: i64 = 1_000_000_000;
/// 2024-08-08T23:54:13.937085768Z.
const TIME_NS: u64 = 1_723_161_253_937_085_768;

/// What a row is about: symbol, kind, price, size and time.
type Seen = (String, u8, i64, u64, u64);

fn open(input: impl AsRef<[u8]>, options: &Options) -> Result<Box<dyn Feed>, FeedError> {
    feed::from_reader("in.csv", Cursor::new(input.as_ref().to_vec()), options)
}

fn rows(feed: &mut dyn Feed) -> Result<Vec<Row>, FeedError> {
    let mut rows = Vec::new();
    while feed.next_batch(&mut rows, 100)? > 0 {}
    Ok(rows)
}

fn seen_with(input: impl AsRef<[u8]>, options: &Options) -> Vec<Seen> {
    let mut feed = open(input, options).unwrap_or_else(|error| panic!("{error}"));
    let rows = rows(&mut *feed).unwrap_or_else(|error| panic!("{error}"));
    let seen = rows.iter().map(|row| {
        let symbol = feed.names()[row.symbol as usize].clone();
        (symbol, row.kind, row.price, row.size, row.event_time_ns)
    });
    seen.collect()
}

fn seen(input: impl AsRef<[u8]>) -> Vec<Seen> {
    seen_with(input, &Options::default())
}

fn error_with(input: &str, options: &Options) -> String {
    let read = open(input, options).and_then(|mut feed| rows(&mut *feed));
    read.expect_err(input).to_string()
}

fn trade(symbol: &str, price: i64, size: u64, time_ns: u64) -> Seen {
    (symbol.to_owned(), Kind::TRADE, price, size, time_ns)
}

/// Options as a user writes them: `--columns`, and `--symbol` if it is not empty.
fn named(columns: &str, symbol: &str) -> Options {
    let pairs = columns.split(',').filter_map(|pair| pair.split_once('='));
    let columns = pairs.map(|(role, name)| (role.parse().expect("a role"), name.into())).collect();
    let symbol = (!symbol.is_empty()).then(|| symbol.to_owned());
    Options { columns, symbol, ..Options::default() }
}

/// The same with `--timezone UTC`.
fn in_utc(options: Options) -> Options {
    Options { zone: Some(jiff::tz::TimeZone::UTC), ..options }
}

fn of_vendor(vendor: Vendor, symbol: &str) -> Options {
    Options { vendor: Some(vendor), ..named("", symbol) }
}

fn ignoring(column: &str) -> Options {
    Options { ignored: vec![column.into()], ..Options::default() }
}

/// The rows of a feed as lines: time, symbol, kind, price and size.
fn lines_of(feed: Result<Box<dyn Feed>, FeedError>) -> Vec<String> {
    let mut feed = feed.unwrap_or_else(|error| panic!("{error}"));
    let rows = rows(&mut *feed).unwrap_or_else(|error| panic!("{error}"));
    let line = |row: &Row| {
        let time = Timestamp::from_nanosecond(row.event_time_ns.into()).expect("a time");
        let symbol = &feed.names()[row.symbol as usize];
        let kind = KIND_NAMES[row.kind as usize];
        match row.flags & NO_PRICE {
            0 => format!(
                "{time} {symbol} {kind} {} {}",
                Units(row.price.into()),
                Units(row.size.into())
            ),
            _ => format!("{time} {symbol} {kind} none"),
        }
    };
    rows.iter().map(line).collect()
}

fn lines(input: impl AsRef<[u8]>, options: &Options) -> Vec<String> {
    lines_of(open(input, options))
}

fn lines_in(path: &Path, options: &Options) -> Vec<String> {
    lines_of(feed::open(path, options))
}

/// Checks that a file is refused before its first row, also if malformed rows are skipped.
#[track_caller]
fn refused(input: impl AsRef<[u8]>, options: &Options, words: &str) {
    let options = Options { on_bad_row: feed::OnBadRow::Skip, ..options.clone() };
    let mut rows = Vec::new();
    let read = open(input, &options).and_then(|mut feed| feed.next_batch(&mut rows, 100));
    let error = read.expect_err(words).to_string();
    assert!(error.contains(words) && rows.is_empty(), "{error}, after {} rows", rows.len());
}
