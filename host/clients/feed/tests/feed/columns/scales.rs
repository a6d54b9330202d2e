//! Numbers that are too large, too small, or no sizes at all.

use zepto_core::hash::mix;
use zepto_core::limits::FEED_SAMPLE_ROWS;
use zepto_feed::Options;

use super::parquet::written;
use super::{TIME_NS, UNIT, error_with, named, open, refused, rows, seen, seen_with};

fn trades(amounts: &[&str]) -> String {
    let lines = amounts.iter().map(|amounts| format!("{TIME_NS},X,trade,{amounts}\n"));
    "ts_ns,symbol,kind,price,size\n".to_owned() + &String::from_iter(lines)
}

fn sizes_by(size_exponent: i8) -> Options {
    Options { size_exponent, ..Options::default() }
}

#[test]
fn sizes_are_scaled_exactly() {
    let huge = trades(&["1,45000000000.5"]);
    assert!(error_with(&huge, &Options::default()).contains("--size-scale 1e-6"));
    assert_eq!(seen_with(&huge, &sizes_by(-6))[0].3, 45_000_000_000_500);
    assert!(error_with(&huge, &sizes_by(-9)).contains("--round"));
    let in_wei = trades(&["1,250000000000000000000000"]);
    assert_eq!(seen_with(in_wei, &sizes_by(-18))[0].3, 250_000 * UNIT as u64);
    let quote = format!("ts_ns,symbol,bid,bid_size,ask,ask_size\n{TIME_NS},X,1,2,3,0.5\n");
    let sizes = Vec::from_iter(seen_with(quote, &sizes_by(2)).iter().map(|it| it.3 as i64 / UNIT));
    assert_eq!(sizes, [200, 50]);
}

#[test]
fn sizes_of_long_files_are_all_scaled() {
    const ROWS: usize = FEED_SAMPLE_ROWS + 100;
    let types = ["int64 ts_ns", "binary symbol (STRING)", "double price", "int32 size"];
    let record = [&*TIME_NS.to_string(), "X", "1", "3"].map(String::from).to_vec();
    for file in [trades(&vec!["1,3"; ROWS]).into_bytes(), written(&types, &vec![record; ROWS], 0)] {
        let read = seen_with(file, &sizes_by(2));
        assert_eq!(read.iter().filter(|it| it.3 == 300 * UNIT as u64).count(), ROWS);
    }
}

#[test]
fn noticeable_rounding_is_counted_and_its_remedy_works() {
    let file = trades(&["0.0000000012345,1", "-2.5e-9,4e-10", "0.30000000000000004,1", "3e-9,0e0"]);
    let rounding = Options { round: true, ..Options::default() };
    let mut feed = open(&file, &rounding).unwrap();
    assert_eq!(rows(&mut *feed).unwrap()[0].price, 1);
    let notes = feed.notes().to_string();
    assert!(notes.starts_with("2 x price") && notes.contains("--price-scale 1e6"), "{notes}");
    assert!(notes.contains("\n1 x size") && notes.contains("--size-scale 1e6"), "{notes}");

    let scaled = Options { price_exponent: Some(6), size_exponent: 6, ..rounding };
    let mut feed = open(&file, &scaled).unwrap();
    let prices = Vec::from_iter(rows(&mut *feed).unwrap().iter().map(|row| row.price));
    assert_eq!(prices, [1_234_500, -2_500_000, 300_000 * UNIT, 3_000_000]);
    assert!(feed.notes().is_empty());
}

/// The lines of some symbols that take turns.
fn volumes(symbols: u64, values: impl IntoIterator<Item = u64>) -> Vec<String> {
    let line = |(row, value)| format!("{},S{},5,{value}\n", TIME_NS + row, row % symbols);
    (0..).zip(values).map(line).collect()
}

#[test]
fn running_total_is_no_size() {
    let mut totals = [0; 3];
    let mut lines = volumes(
        3,
        (0..3_000).map(|row| {
            if row == 2_000 {
                totals = [0; 3];
            }
            totals[row as usize % 3] += mix(row) % 50;
            totals[row as usize % 3]
        }),
    );
    for _direction in 0..2 {
        let file = format!("ts_ns,symbol,price,volume\n{}", lines.concat());
        refused(&file, &Options::default(), "running total");
        assert_eq!(seen_with(&file, &named("size=volume", "")).len(), 3_000);
        assert!(seen_with(&file, &named("size=none", "")).iter().all(|it| it.3 == 0));
        lines.reverse();
    }
    let short = volumes(1, [500, 507, 507, 519]).concat();
    refused(format!("ts_ns,symbol,last,volume\n{short}"), &Options::default(), "running total");
}

#[test]
fn sizes_are_no_running_total() {
    let read = |lines: Vec<String>| {
        assert_eq!(
            seen(format!("ts_ns,symbol,last,volume\n{}", lines.concat())).len(),
            lines.len()
        );
    };
    for seed in 0..300 {
        read(volumes(1 + seed % 4, (0..seed).map(|row| 100 * (1 + mix(seed << 32 | row) % 9))));
    }
    read(volumes(1, [100, 200, 500]));
    read(volumes(1, 1_000..2_000));
    read(volumes(50, 0..5_000));
}
