//! Two files with quotes of the same symbols and times.

use super::{Desk, WIDE, csv};
use crate::lanes::connect;
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::Write;
use zepto_client::ClientOptions;
use zepto_client::market::Level;
use zepto_client::query::Series;
use zepto_core::hash::mix;
use zepto_tests::harness::data::{START_NS, UNIT};
use zepto_tests::harness::process::zepto_host;
use zepto_tests::harness::{LONG, Process, eventually};

const SYMBOLS: u64 = 24;
const ROWS: u64 = 12;

/// A symbol, a time, and the prices of two bids and two asks.
type Row = (u64, u64, [u64; 4]);

/// Some consecutive rows of each symbol. A source has few prices, and two rows at each time.
fn rows(source: u64, part: u64) -> Vec<Row> {
    let of_symbol = |symbol: u64| {
        let [a, b] = [0, 1].map(|end| mix(part << 32 | symbol << 1 | end) % ROWS);
        (a.min(b)..=a.max(b)).map(move |row| {
            let random = mix(source << 32 | symbol << 8 | row);
            let prices = [3, 1, 5, 7].map(|lowest| lowest + (random >> lowest & 1));
            (symbol, START_NS + row / 2 * 2 + source % 2, prices)
        })
    };
    (0..SYMBOLS).flat_map(of_symbol).collect()
}

/// Returns the time of each symbol whose book is said to be mixed.
fn feed(desk: &Desk, rows: &[Row], flags: &str) -> BTreeMap<u64, u64> {
    let line = |(symbol, time_ns, [bid, low, ask, high]): &Row| {
        format!("S{symbol},{time_ns},{bid},1,{ask},1,{low},1,{high},1\n")
    };
    let text = format!("symbol,time,{WIDE}\n{}", String::from_iter(rows.iter().map(line)));
    fs::write(desk.path("wide.csv"), text).expect("a file");
    let told = desk.feeding(&desk.path("wide.csv"), &format!("{flags} --json")).code(0).json();
    let read = |book: &serde_json::Value| {
        book["symbol"].as_str()?[1..].parse().ok().zip(book["time_ns"].as_u64())
    };
    told["mixed_books"].as_array().and_then(|all| all.iter().map(read).collect()).expect("books")
}

#[test]
fn feed_names_the_books_that_neither_file_has() {
    let desk = Desk::with(&csv("price,size", "00:00,1,1"));
    let (runtime, client) = connect(ClientOptions::new([&desk.0.address]));
    let client = client.allowing_gaps();
    let modes = ["append --best-only", "skip --best-only", "append", "skip"];
    let cases = modes.into_iter().flat_map(|mode| [0, 1, 2].map(|source| (mode, source)));
    for (table, (mode, source)) in (1..).zip(cases) {
        let files = [rows(0, table.into()), rows(source, u64::from(table) + 100)];
        let flags = format!("--table {table} --order forward --overlap {mode}");
        assert!(feed(&desk, &files[0], &flags).is_empty());
        let told = feed(&desk, &files[1], &flags);
        let step = if mode.ends_with("best-only") { 2 } else { 1 };
        let is_of_a_file = |symbol: u64, time_ns: u64| {
            let series = Series { table, symbol: format!("S{symbol}"), kinds: None };
            let book = runtime.block_on(client.book(series, ..time_ns + 1, None)).expect("a book");
            let price = |level: Level| level.price.unsigned_abs() / UNIT;
            let prices = Vec::from_iter(book.bids().chain(book.asks()).map(price));
            let is_before = |row: &&Row| row.0 == symbol && row.1 <= time_ns;
            let mut last = files.iter().filter_map(|file| file.iter().rfind(is_before));
            last.any(|row| row.2.iter().step_by(step).eq(&prices))
        };
        for symbol in 0..SYMBOLS {
            let times = files.iter().flatten().filter(|row| row.0 == symbol).map(|row| row.1);
            let wrong =
                BTreeSet::from_iter(times).into_iter().find(|it| !is_of_a_file(symbol, *it));
            let told = told.get(&symbol).copied();
            let is_told = wrong.is_none() || (Some(0)..=wrong).contains(&told);
            assert!(is_told, "{flags}, source {source}: S{symbol} at {wrong:?}, not {told:?}");
            assert!(source > 0 || told == wrong, "{flags}: S{symbol} at {told:?}");
        }
        assert!(source == 0 || !told.is_empty(), "{flags}");
    }
}

#[test]
fn file_between_two_rows_of_another_warns_until_one_replaces_both() {
    let desk = Desk::with(&csv("bid,ask", "00:01,10,11 00:05,9,11"));
    let feed = |rows, flags| {
        fs::write(desk.path("other.csv"), csv("bid,ask", rows)).expect("a file");
        desk.feeding(&desk.path("other.csv"), flags).code(0)
    };
    // These lie before it, agree with it, and follow it.
    for rows in ["00:00,1,2", "00:02,8,11", "00:07,1,2"] {
        assert!(!feed(rows, "--overlap append").stderr.contains("mix"), "{rows}");
    }
    let words = ["mix", "`A` at 2024-08-09T10:00:05", "--overlap replace"];
    feed("00:03,5,6", "--overlap append").reports(&words);
    let whole = feed("00:00,10,11 00:03,5,6 00:05,9,11 00:07,9,11", "--overlap replace");
    assert!(!whole.stderr.contains("mix"), "{}", whole.stderr);
    assert_eq!(desk.rows("query book A"), ["bid,1,9,0,", "ask,1,11,0,"]);
}

#[test]
fn grown_malformed_and_unmarked_files_warn_too() {
    let desk = Desk::with(&csv("price,size", "00:00,1,1"));
    let [first, other, grown, malformed] =
        ["00:01,10,20", "00:02,12,22", "00:01,10,20 00:03,11,20", "00:02,12,22 00:04,x,22"]
            .map(|rows| csv("bid,ask", rows));
    let unmarked = csv("kind,price,size", "00:01,bid,10,1 00:01,ask,20,1 00:03,bid,11,1");
    let cases = [&[&first, &other, &grown][..], &[&grown, &malformed], &[&unmarked, &other]];
    let cases = cases.into_iter().flat_map(|files| [(files, "append"), (files, "skip")]);
    for (table, (files, mode)) in (1..).zip(cases) {
        let warned = files.iter().position(|text| {
            fs::write(desk.path("one.csv"), text).expect("a file");
            let flags = format!("--table {table} --overlap {mode}");
            desk.feeding(&desk.path("one.csv"), &flags)
                .stderr
                .contains("`A` at 2024-08-09T10:00:03")
        });
        assert_eq!(warned, Some(files.len() - 1), "{mode}: {files:?}");
    }
}

#[test]
fn file_that_grows_after_its_end_was_replaced_warns_if_the_books_differ() {
    let desk = Desk::with(&csv("price,size", "00:00,1,1"));
    let cases = [("", 40), (" --depth", 40), ("", 20), (" --depth", 20)];
    for (table, (depth, ask)) in (1..).zip(cases) {
        let feed = |name, rows: &str, mode| {
            let rows = rows.split(' ').map(|row| format!("{row},1,1,1,99,1")).collect::<Vec<_>>();
            fs::write(desk.path(name), csv(WIDE, &rows.join(" "))).expect("a file");
            let flags = format!("--table {table} --overlap {mode}{depth} --json");
            let told = desk.feeding(&desk.path(name), &flags).code(0).json();
            told["mixed_books"].as_array().expect("books").len()
        };
        let begun = "00:01,10,1,20 00:03,11,1,20 00:05,12,1,20";
        feed("grows.csv", begun, "append");
        feed("better.csv", &format!("00:04,12,1,{ask} 00:07,12,1,{ask}"), "replace");
        let mixed = feed("grows.csv", &format!("{begun} 00:09,13,1,20"), "append");
        assert_eq!(mixed, usize::from(ask != 20), "{depth} {ask}");
    }
}

#[test]
fn file_that_grows_after_a_deletion_does_not_mix_with_itself() {
    let mut rows = String::from("00:01,10,20 00:03,11,21 00:05,12,22");
    let desk = Desk::with(&csv("price,size", "00:00,1,1"));
    desk.feed_text("grows.csv", &csv("bid,ask", &rows), "--table 0");
    desk.run("delete A --to @00:02 --yes").code(0);
    for more in [" 00:05,12,23 00:06,13,23", " 00:07,14,23"] {
        rows += more;
        fs::write(desk.path("grows.csv"), csv("bid,ask", &rows)).expect("a file");
        let told = desk.feeding(&desk.path("grows.csv"), "--json").code(0).json();
        assert_eq!((&told["deleted_since"], &told["mixed_books"]), (&json!(2), &json!([])));
    }
}

#[test]
fn feed_warns_of_quotes_that_arrive_beside_its_own() {
    let desk = Desk::with(&csv("price,size", "00:00,1,1"));
    let mut feed = Process::spawn(zepto_host(["feed", "-", "--to", &desk.0.address]));
    let mut pipe = feed.take_stdin();
    pipe.write_all(csv("bid,ask", "00:01,10,20 00:03,11,20").as_bytes()).expect("an open pipe");
    eventually("its rows are stored", LONG, || {
        (desk.rows("query count A") == ["A,4"]).then_some(())
    });
    desk.feed_text("other.csv", &csv("bid,ask", "00:02,12,22"), "--order forward");
    drop(pipe);
    feed.wait(LONG).code(0).reports(&["2 rows of another producer"]);
}

/// Each late row brings a clear and all its levels.
#[test]
fn skip_revives_no_level_of_an_earlier_row_of_the_same_time() {
    let part = "00:01,9,1,10,1,8,1,11,1 00:02,9,2,10,1,8,1,11,1 00:02,7,1,10,1,6,1,11,1";
    let desk = Desk::with(&csv("price,size", "00:00,1,1"));
    for rows in [part, &format!("00:09,9,1,10,1,8,1,11,1 {part}")] {
        desk.feed_text("wide.csv", &csv(WIDE, rows), "--depth --order forward --overlap skip");
        let levels = ["bid,1,7,1,", "bid,2,6,1,", "ask,1,10,1,", "ask,2,11,1,"];
        assert_eq!(desk.rows("query book A --to @00:03"), levels);
    }
}
