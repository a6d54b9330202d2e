//! Books, quotes, their bars, the last ticks and replays, as an analyst asks for them.

mod images;
mod intervals;
mod live;
mod many;
mod round_trips;
mod sales;
mod sources;
mod vendors;
mod venues;
mod whole;

use crate::lanes::connect;
use core::time::Duration;
use dbn::Mbp1Msg;
use dbn::decode::{DbnDecoder, DecodeRecord};
use serde_json::json;
use std::fs;
use std::io::Write;
use tempfile::TempDir;
use zepto_client::market::Speed;
use zepto_client::query::Calendar;
use zepto_client::scan::Selection;
use zepto_client::subscriber::{Event, TickSource};
use zepto_client::{ClientOptions, Kind, ProducerOptions, SubscriberOptions, Tick};
use zepto_tests::harness::data::{self, START_NS};
use zepto_tests::harness::process::zepto_host;
use zepto_tests::harness::{Cluster, Ended, Host, LONG, Process, SOON, eventually, now};

/// The flags of a node with metrics.
const ADMIN: [&str; 2] = ["--admin", "127.0.0.1:0"];

/// A node, and a directory for files.
struct Desk(Host, TempDir);

impl Desk {
    fn with(csv: &str) -> Self {
        Self::fed(csv, "--order forward")
    }

    fn with_best(csv: &str) -> Self {
        Self::fed(csv, "--order forward --best-only")
    }

    fn fed(csv: &str, flags: &str) -> Self {
        let directory = tempfile::tempdir().expect("a directory");
        let desk = Self(Host::start("a", &directory.path().join("a"), &[], &ADMIN), directory);
        desk.0.wait_ready();
        fs::write(desk.1.path().join("ticks.csv"), csv).expect("a file");
        desk.feed(&desk.path("ticks.csv"), flags);
        desk
    }

    fn path(&self, name: &str) -> String {
        self.1.path().join(name).display().to_string()
    }

    #[track_caller]
    fn feeding(&self, file: &str, flags: &str) -> Ended {
        let words = ["feed", file, "--to", &self.0.address].into_iter().chain(flags.split(' '));
        zepto_tests::harness::run(words, LONG)
    }

    #[track_caller]
    fn feed(&self, file: &str, flags: &str) {
        self.feeding(file, flags).code(0);
    }

    #[track_caller]
    fn feed_text(&self, name: &str, text: &str, flags: &str) {
        fs::write(self.path(name), text).expect("a file");
        self.feed(&self.path(name), flags);
    }

    /// `@` stands for the hour of the ticks.
    #[track_caller]
    fn run(&self, line: &str) -> Ended {
        self.0.run(&Vec::from_iter(line.replace('@', "2024-08-09T10:").split(' ')))
    }

    /// Makes a snapshot; returns the command that replaces the ticks with it.
    fn back_up(&self) -> String {
        self.run(&format!("snapshot create --dir {}", self.path("snap"))).code(0);
        let mut made = fs::read_dir(self.path("snap")).expect("a folder").flatten();
        let snapshot = made.find(|entry| entry.path().is_dir()).expect("a snapshot");
        format!("snapshot restore {} --overlap replace", snapshot.path().display())
    }

    /// The lines of an answer without a warning, short: without header, symbol and hour.
    #[track_caller]
    fn rows(&self, line: &str) -> Vec<String> {
        let ended = self.run(&format!("{line} --csv")).code(0);
        assert!(!ended.stderr.contains("warning"), "{}", ended.stderr);
        let short = |line: &str| line.replace("A,2024-08-09T10:", "").replace(".000000000Z", "");
        ended.stdout.lines().skip(1).map(short).collect()
    }
}

/// Intervals in UTC.
fn calendar(length: &str) -> Calendar {
    Calendar::new(length.parse().expect("a length"), Duration::ZERO, "UTC").expect("a calendar")
}

/// A file of the symbol A. Each row begins with its minute and second.
fn csv(columns: &str, rows: &str) -> String {
    let lines = rows
        .split_whitespace()
        .map(|row| format!("A,2024-08-09T10:{}\n", row.replacen(',', "Z,", 1)));
    format!("symbol,time,{columns}\n{}", String::from_iter(lines))
}

#[test]
fn book_and_quotes_follow_the_levels() {
    let rows = "00:00,bid,7,1 00:01,clear,,0 00:01,bid,100,2 00:01,ask,101,3 00:02,bid,99,4 \
                00:03,trade,100,2 00:03,bid,100,0 00:03,ask,100,1 00:07,clear,,0 00:07,ask,96,6";
    let desk = Desk::with(&csv("kind,price,size", rows));
    desk.run("query book A --to @00:03").code(1).reports(&["--book top or --book levels"]);
    let book = |more| desk.rows(&format!("query book A --book levels {more}"));
    assert_eq!(book("--to @00:03"), ["bid,1,100,2,", "bid,2,99,4,", "ask,1,101,3,"]);
    assert_eq!(book("--to @00:04 --depth 1"), ["bid,1,99,4,", "ask,1,100,1,"]);
    assert_eq!(book("--depth 9"), ["ask,1,96,6,"]);
    assert_eq!(desk.rows("query book A --book top --to @00:03"), ["bid,1,99,4,", "ask,1,101,3,"]);
    let early = desk.run("query book A --book levels --to @00:01 --json --allow-gaps").code(0);
    let early = early.reports(&["lack the beginning"]).json();
    let bid = json!({"price_1e9": 7 * data::UNIT, "size_1e9": data::UNIT, "orders": null});
    assert_eq!((&early["has_beginning"], &early["bids"]), (&json!(false), &json!([bid])));
    desk.run("query book A --to @00:00").code(0).reports(&["the book is empty"]);

    let quotes = |more| desk.rows(&format!("query quotes A --book levels --from @00:02 {more}"));
    assert_eq!(quotes("--limit 2"), ["00:03,99,4,100,1", "00:07,,,96,6"]);
    let each = ["00:02,100,2,101,3", "00:04,99,4,100,1", "00:06,99,4,100,1", "00:08,,,96,6"];
    assert_eq!(quotes("--interval 2s"), each);
    assert_eq!(quotes("--interval 2s --to @00:06"), each[..2]);
    let some = desk
        .run("query quotes A --book levels --interval 1ns --limit 3 --json --allow-gaps")
        .code(0);
    let some = some.reports(&["lack the beginning"]).json();
    assert_eq!((some["quotes"].as_array().map(Vec::len), &some["more"]), (Some(3), &json!(true)));
}

#[test]
fn quotes_without_sizes_have_bars() {
    let desk = Desk::with(&csv("bid,ask", "00:01,10,12 00:40,15,17 00:50,9,17 02:05,8,9"));
    assert_eq!(desk.rows("query book A --book orders"), ["bid,1,8,0,", "ask,1,9,0,"]);
    desk.run("query ohlcv A --kinds bid").code(0).reports(&["4 ticks of size 0", "--price bid"]);
    let bars = |more| desk.rows(&format!("query ohlcv A --price {more}"));
    assert_eq!(bars("bid"), ["00:00,10,15,9,9,0,,3", "02:00,8,8,8,8,0,,1"]);
    assert_eq!(bars("mid --to @02:00"), ["00:00,11,16,11,13,0,,3"]);
    let filled = ["01:00,17,17,17,17,0,,0", "02:00,9,9,9,9,0,,1"];
    assert_eq!(bars("ask --from @01:00 --fill previous"), filled);
}

#[test]
fn filled_bars_repeat_the_price_from_before_an_empty_side() {
    let desk = Desk::with(&csv(
        "kind,price,size",
        "00:01,bid,10,1 00:01,ask,12,1 00:30,clear,,0 00:30,bid,9,1 03:05,ask,11,1",
    ));
    let bars = |from| {
        desk.run(&format!(
            "query ohlcv A --book top --price mid --fill previous --csv --from {from}"
        ))
        .code(0)
        .stdout
    };
    assert!(bars("@00:00").lines().skip(3).eq(bars("@02:00").lines().skip(1)));
    assert!(bars("@02:00").contains("11,11,11,11"));
}

#[test]
fn filled_bars_have_no_gaps() {
    let desk = Desk::with(&csv("price,size", "00:10,9,1 02:10,10,1 03:10,11,0 04:10,12,1"));
    let closes = |more| -> Vec<String> {
        let bars = desk.rows(&format!("query ohlcv A --fill {more}"));
        bars.iter().map(|bar| bar.split(',').nth(4).expect("a close").to_owned()).collect()
    };
    assert_eq!(closes("previous"), ["9", "9", "10", "10", "12"]);
    assert_eq!(closes("previous --from @01:30 --to @06:00"), ["9", "10", "10", "12", "12"]);
    assert_eq!(closes("empty --from @01:00 --to @05:01"), ["", "10", "", "12", ""]);
    let line = "query ohlcv A --fill empty --interval 1ms --limit 5000 --json";
    let many = desk.run(line).code(0).json();
    let bars = many["bars"].as_array().expect("bars");
    let first_ns = bars[0]["start_ns"].as_u64().expect("a time");
    assert_eq!((bars.len(), &many["next_start_ns"]), (5_000, &json!(first_ns + 5 * data::UNIT)));
}

#[test]
fn last_ticks_are_those_of_the_range() {
    // Bursts with equal times, long pauses, and stretches of trades of size 0.
    let row = |n: u64| {
        let time = START_NS + n / 7 + n / 9_000 * 3_600 * data::UNIT;
        let size = n / 500 % 3;
        format!("{time},A,{},{n},{size}\n", if n.is_multiple_of(5) { "bid" } else { "trade" })
    };
    let desk = Desk::with(&(data::HEADER.to_owned() + &String::from_iter((0..30_000).map(row))));
    for (to_ns, kinds) in [(u64::MAX, "trade"), (START_NS + 1_001, "trade"), (u64::MAX, "all")] {
        let flags = format!("A --to {to_ns} --kinds {kinds}");
        let mut all = desk.rows(&format!("query range {flags} --limit 99999"));
        all.retain(|line| !line.contains(",trade,") || line.split(',').nth(4) != Some("0"));
        assert_eq!(desk.rows(&format!("query last {flags}")), all[all.len() - 1..]);
        for count in [1, 3, 2_000, 10_000, 99_999] {
            let last = desk.rows(&format!("query last {flags} --count {count}"));
            assert!(last == all[all.len().saturating_sub(count)..], "{count} of {flags}");
        }
    }
    let line = format!("query last A --to {} --count 2", START_NS + 10);
    desk.run(&line).code(0).reports(&["of size 0"]);
}

#[test]
fn book_has_the_orders_of_a_snapshot_that_are_older_than_its_clear() {
    let row = |time: u64, kind, flags, word: &[u8; 3]| {
        let word = u64::from_be_bytes([word[0], word[1], 0, 0, 0, 0, 0, word[2]]);
        format!("00:0{time},{kind},5,1,{flags},2024-08-09T10:00:0{},0,{word} ", time.max(6))
    };
    let rows = row(2, "other", 0, b"AA1").replace(":06,", ":02,")
        + &row(6, "clear", 32, b"RN0")
        + &row(1, "other", 32, b"AB2")
        + &row(6, "other", 32, b"AB4")
        + &row(7, "other", 0, b"AB3");
    let desk = Desk::with(&csv("kind,price,size,flags,received,user_0,user_1", &rows));
    assert_eq!(desk.rows("query book A"), ["bid,1,5,3,3"]);
    // Another clear lies between the event times of a snapshot and its receipt.
    let rows = row(4, "clear", 0, b"RN0").replace(":06,", ":04,")
        + &row(1, "clear", 32, b"RN0")
        + &row(1, "other", 32, b"AB2");
    let text = csv("kind,price,size,flags,received,user_0,user_1", &rows);
    desk.feed_text("cleared.csv", &text, "--table 1 --order forward");
    assert_eq!(desk.rows("query book A --table 1"), ["bid,1,5,1,1"]);
    assert_eq!(desk.rows("query quotes A --table 1 --from @00:05"), ["00:06,5,1,,"]);
    // The clear lacks the flag of its snapshot, or says that the snapshot has ended.
    for (table, flags) in [(2, 0), (3, 32 | 128)] {
        let rows = row(6, "clear", flags, b"RN0") + &row(1, "other", 32, b"AB2");
        let text = csv("kind,price,size,flags,received,user_0,user_1", &rows);
        desk.feed_text("odd.csv", &text, &format!("--table {table} --order forward"));
        assert_eq!(desk.rows(&format!("query book A --table {table}")), ["bid,1,5,1,1"]);
        let depth = desk.rows(&format!("query depth A --table {table} --interval 1m --from @01"));
        assert!(matches!(&depth[..], [row] if row.ends_with("bid,1,5,1,1")), "{depth:?}");
    }
}

#[test]
fn trade_has_the_quote_before_it_whichever_file_is_fed_first() {
    let quotes = csv("bid,bid_size,ask,ask_size", "00:01,100,5,101,5 00:05,99,8,101,5");
    let trades = csv("price,size,side,id", "00:00,1,1,buy,6 00:05,100,5,sell,7 00:09,99,1,,");
    let desk = Desk::with(&quotes);
    desk.feed_text("trades.csv", &trades, "--table 0");
    desk.feed(&desk.path("trades.csv"), "--table 1");
    desk.feed(&desk.path("ticks.csv"), "--table 1");
    let rows = |more| {
        let rows = desk.rows(&format!("query trades A {more}"));
        Vec::from_iter(rows.iter().map(|row| row.replace("2024-08-09T10:", "")))
    };
    let sale = "00:05,100,5,sell,7,00:01,100,5,101,5";
    let all = ["00:00,1,1,buy,6,,,,,", sale, "00:09,99,1,,,00:05,99,8,101,5"];
    assert_eq!([rows("--with-quotes"), rows("--with-quotes --table 1")], [all, all]);
    assert_eq!(rows("--limit 2"), ["00:00,1,1,buy,6", "00:05,100,5,sell,7"]);
    let later = "--with-quotes --from @00:05 --to @00:06 --after 1s,1m --tolerance 4s";
    assert_eq!(rows(later), [format!("{sale},00:05,99,8,101,5,,,,,")]);
    let json = desk.run(&format!("query trades A {later} --json")).code(0).json();
    let trade = &json["trades"][0];
    let found = json!([trade["side"], trade["quote_1s"]["bid_1e9"], trade["quote_1m"]]);
    assert_eq!(found, json!(["sell", 99 * data::UNIT, null]));
    assert!(desk.run(&format!("query trades A {later}")).code(0).stdout.contains("BID +1m"));
    desk.run("query trades A --after 1s").code(2).reports(&["--with-quotes"]);
    desk.run("query trades A --with-quotes --after 1s,1s").code(1).reports(&["different times"]);
}

#[test]
fn export_has_sides_and_ids_on_request() {
    let rows = "00:00,okx,1,1,buy,6 00:05,okx,2,1,sell, 00:06,okx,3,1,bid,8 00:07,okx,4,1,sell,9";
    let desk = Desk::with(&csv("exchange,price,size,side,id", rows));
    let lines = |line: &str| desk.run(line).code(0).stdout;
    let plain = lines("export");
    let more = lines("export --with id,side");
    let ends = more.lines().zip(plain.lines()).map(|(more, plain)| more.strip_prefix(plain));
    assert!(ends.eq([",side,id", ",buy,6", ",sell,", ",,", ",sell,9"].map(Some)), "{more}");
    assert!(lines("export --with side --json").contains(",\"side\":\"buy\"}\n"));
    for (table, name) in [(1, "all.csv"), (2, "all.jsonl"), (3, "all.parquet")] {
        lines(&format!("export --with side,id -o {}", desk.path(name)));
        desk.feed(&desk.path(name), &format!("--table {table}"));
        let trades = |table| desk.rows(&format!("query trades A --table {table}"));
        assert_eq!(trades(table), trades(0));
    }
    let other = desk.path("other.csv");
    fs::write(&other, csv("exchange,price,size,id", "00:09,bybit,1,1,10")).expect("a file");
    desk.feeding(&other, "--table 0").code(1).reports(&["exchange `bybit`"]);
}

const WIDE: &str = "bid1,bid_size1,ask1,ask_size1,bid2,bid_size2,ask2,ask_size2";

#[test]
fn overlapping_files_give_the_books_of_one() {
    let rows = [
        "00:01,9,1,10,1,8,1,11,1",
        "00:02,9,1,10,2,8,1,12,1",
        "00:02,8,1,10,2,7,1,11,1",
        "00:03,8,1,10,3,7,1,11,1",
    ];
    let desk = Desk::with(&csv("price,size", "00:00,1,1"));
    let mut tables = 1..;
    for depth in [" --best-only", ""] {
        let books = [[0..4, 0..4], [0..3, 1..4], [1..4, 0..3]].map(|files| {
            let table = format!("--table {}", tables.next().expect("a table"));
            for file in files.map(|file| csv(WIDE, &rows[file].join(" "))) {
                desk.feed_text("wide.csv", &file, &format!("{table} --overlap skip{depth}"));
            }
            [2, 3, 4].map(|second| desk.rows(&format!("query book A {table} --to @00:0{second}")))
        });
        assert_eq!([&books[1], &books[2]], [&books[0]; 2], "{depth}");
    }
}

#[test]
fn file_that_was_fed_without_depth_gets_all_its_levels() {
    let desk = Desk::with_best(&csv(WIDE, "00:01,9,1,10,1,8,1,11,1 00:02,9,2,10,1,8,1,11,1"));
    desk.feed(&desk.path("ticks.csv"), "--depth");
    let levels = ["bid,1,9,2,", "bid,2,8,1,", "ask,1,10,1,", "ask,2,11,1,"];
    assert_eq!(desk.rows("query book A --book levels"), levels);
    assert_eq!(desk.rows("query book A --book top"), [levels[0], levels[2]]);
}

#[test]
fn best_prices_replace_no_levels() {
    let desk = Desk::with(&csv(WIDE, "00:01,9,1,10,1,8,1,11,1"));
    desk.feeding(&desk.path("ticks.csv"), "--overlap replace --best-only")
        .code(1)
        .reports(&["levels of `A`"]);
    assert_eq!(desk.rows("query book A").len(), 4);
}

#[test]
fn pipes_and_restores_replace_no_levels() {
    let text = csv(WIDE, "00:01,9,1,10,1,8,1,11,1");
    let desk = Desk::with_best(&text);
    let restore = desk.back_up();
    desk.feed(&desk.path("ticks.csv"), "--overlap replace");
    desk.run(&restore).code(1).reports(&["levels of `A`"]);
    assert_eq!(desk.rows("query book A").len(), 4);
    let pipe = |more: &[&str]| {
        let command = ["feed", "-", "--overlap=replace", "--to", &desk.0.address];
        let mut feed = Process::spawn(zepto_host([&command, more].concat()));
        feed.take_stdin().write_all(text.as_bytes()).expect("an open pipe");
        feed.wait(LONG)
    };
    pipe(&["--best-only"]).code(1).reports(&["levels of `A`"]);
    assert_eq!(desk.rows("query book A --book levels").len(), 4);
    assert_eq!(desk.rows("query count A"), ["A,5"]);
    pipe(&[]).code(0);
    assert_eq!(desk.rows("query count A"), ["A,5"]);
}

#[test]
fn books_behind_a_deleted_or_replaced_part_fail() {
    let rows = "00:01,9,1,10,1,8,1,11,1 00:02,9,2,10,1,8,1,11,1 00:03,9,2,10,2,8,1,11,1";
    let desk = Desk::with(&csv("price,size", "00:04,9,1"));
    for replace in ["--overlap replace --best-only", "--overlap replace"] {
        for deletes in [true, false] {
            desk.feed_text("whole.csv", &csv(WIDE, rows), replace);
            assert_eq!(desk.rows("query quotes A").len(), 3);
            if deletes {
                drop(desk.run("delete A --from @00:02 --to @00:03 --yes").code(0))
            } else {
                desk.feed_text("part.csv", &csv(WIDE, "00:02,9,7,10,1,8,1,11,1"), replace)
            }
            let before = desk.rows("query quotes A --to @00:02.000000001");
            assert_eq!(before.len(), 1 + usize::from(!deletes));
            for query in ["book A", "quotes A", "ohlcv A --price mid", "trades A --with-quotes"] {
                desk.run(&format!("query {query}")).code(1).reports(&["a deleted part"]);
            }
        }
    }
}

/// The rows that repeat a quote have no ticks.
#[test]
fn book_fails_from_the_end_of_a_replaced_part_on() {
    let whole = csv("bid,ask", "00:01,1,9 00:02,2,8 00:03,2,8 00:04,2,8 00:08,3,8");
    let desk = Desk::with(&csv("price,size", "00:05,9,1"));
    desk.feed_text("next.csv", &csv("bid,ask", "10:00,4,7"), "--order forward");
    for part in ["00:02,5,6 00:03,5,6", "00:03,5,6"] {
        desk.feed_text("whole.csv", &whole, "--overlap replace");
        assert_eq!(desk.rows("query book A --to @09:00"), ["bid,1,3,0,", "ask,1,8,0,"]);
        desk.feed_text("part.csv", &csv("bid,ask", part), "--overlap replace");
        for query in ["book A", "quotes A", "trades A --with-quotes"] {
            for to in ["@00:06", "@09:00"] {
                desk.run(&format!("query {query} --to {to}")).code(1).reports(&["a deleted part"]);
            }
        }
    }
}

#[test]
fn restored_book_still_lacks_its_deleted_part() {
    let desk = Desk::with(&csv("bid,ask", "00:01,1,7 00:02,1,8 00:03,2,8"));
    desk.run("delete A --from @00:02 --to @00:03 --yes").code(0);
    desk.run(&desk.back_up()).code(0);
    desk.run("query book A").code(1).reports(&["a deleted part"]);
}

/// The second day begins with a snapshot of the first one's orders, whose times fall.
#[test]
fn days_of_orders_keep_each_others_ticks() {
    let columns =
        "ts_recv,ts_event,action,price,order_id,flags,rtype,publisher_id,side,size,symbol";
    let day = |rows: &[(u64, u64, char, u64, u8)]| {
        let row = |(received, event, action, id, flags): &(u64, u64, char, u64, u8)| {
            let times = [received, event].map(|it| format!("2024-08-09T10:00:0{it}Z")).join(",");
            format!("{times},{action},{id}.5,{id},{flags},160,1,B,1,A\n")
        };
        format!("{columns}\n{}", String::from_iter(rows.iter().map(row)))
    };
    let desk =
        Desk::with(&day(&[0, 1, 2, 3, 4].map(|n| (n, n, if n == 0 { 'R' } else { 'A' }, n, 0))));
    let orders = [4, 3, 2, 1].map(|n| (8, n, 'A', n, 32));
    let second = day(&[&[(8, 8, 'R', 0, 32)], &orders[..]].concat());
    desk.feed_text("second.csv", &second, "--overlap skip");
    let check = || {
        let books = ["05", "09"].map(|to| desk.rows(&format!("query book A --to @00:{to}")).len());
        assert_eq!((books, desk.rows("query count A")), ([4, 4], vec!["A,10".to_owned()]));
    };
    check();
    let files = ["ticks.csv", "second.csv"].map(|name| desk.path(name));
    for file in &files {
        desk.feeding(file, "--overlap replace").code(1).reports(&["another day"]);
        check();
    }
    desk.feed(&files[0], &format!("{} --overlap replace", files[1]));
    check();
    desk.run("delete A --from @00:02 --to @00:03 --yes").code(0);
    desk.run("query book A").code(1).reports(&["a deleted part"]);
}

#[test]
fn real_trades_have_the_quotes_of_their_vendor() {
    let files = ["es-mbp1-2024-07-01.dbn.zst", "es-trades-2024-07-01.dbn.zst"];
    let [Some(quotes), Some(trades)] = files.map(data::real_file) else { return };
    let plain = zstd::Decoder::new(fs::File::open(&quotes).expect("a file")).expect("zstd");
    let mut decoder = DbnDecoder::new(plain).expect("DBN");
    let mut expected = Vec::new();
    while let Some(record) = decoder.decode_record::<Mbp1Msg>().expect("a record") {
        let best = &record.levels[0];
        let sizes = [best.bid_sz, best.ask_sz].map(|size| u64::from(size) * data::UNIT);
        let quote = json!([best.bid_px, sizes[0], best.ask_px, sizes[1]]);
        expected.extend((record.action as u8 == b'T').then_some(quote));
    }
    let desk = Desk::with(&csv("price,size", "00:00,1,1"));
    for (table, files) in [(1, [&quotes, &trades]), (2, [&trades, &quotes])] {
        let flags = format!("--table {table} --overlap skip");
        files.iter().for_each(|file| desk.feed(&file.display().to_string(), &flags));
        let line = format!("query trades ESU4 --with-quotes --table {table} --json");
        let all = desk.run(&line).code(0).json();
        let fields = ["bid_1e9", "bid_size_1e9", "ask_1e9", "ask_size_1e9"];
        let found = all["trades"].as_array().expect("trades").iter();
        let found = found.map(|trade| json!(fields.map(|field| &trade["quote"][field])));
        assert_eq!((expected.len(), Vec::from_iter(found)), (120, expected.clone()));
    }
}

/// Its snapshot has the event times of three days.
#[test]
fn real_orders_give_their_book() {
    let Some(file) = data::real_file("es-mbo-2024-05-08.dbn.zst") else { return };
    let desk = Desk::with(&csv("price,size", "00:00,1,1"));
    let books = ["--table 1", "--table 2 --time recv"].map(|flags| {
        desk.feed(&file.display().to_string(), flags);
        let table = &flags[..9];
        assert!(desk.rows(&format!("query book ESM4 {table} --to 2024-05-08")).is_empty());
        desk.rows(&format!("query book ESM4 {table}"))
    });
    assert_eq!(books[0], books[1]);
    let number = |line: &String, field| line.split(',').nth(field)?.parse::<f64>().ok();
    assert_eq!(books[0].iter().map(|line| number(line, 4)).sum::<Option<f64>>(), Some(13_598.0));
    let best = |side| books[0].iter().find(|it| it.starts_with(side)).and_then(|it| number(it, 2));
    assert_eq!(best("bid").map(|bid| bid + 0.25), best("ask"));
}

#[test]
fn replay_and_export_merge_symbols_by_time() {
    let row = |n: u64| format!("{},S{},trade,{n},1\n", START_NS + n * 7_919 % 5_003, n % 13);
    let desk = Desk::with(&(data::HEADER.to_owned() + &String::from_iter((0..60_000).map(row))));
    let text = |line: &str| desk.run(line).code(0).stdout;
    let unsorted = text("export");
    let mut sorted = Vec::from_iter(unsorted.lines());
    sorted[1..].sort_by_key(|line| (line.split(',').nth(1), line.split(',').next()));
    assert!(text("export --order time").lines().eq(sorted.iter().copied()));
    assert!(text("replay S0 S1* S* --csv").lines().eq(sorted.iter().copied()));
    assert!(text("replay * --csv --limit 5").lines().eq(sorted[..6].iter().copied()));
    let file = desk.path("all.parquet");
    text(&format!("export --order time -o {file}"));
    desk.feed(&file, "--table 1");
    let unnumbered = |line: &str| line.rsplit_once(',').map(|(fields, _)| fields.to_owned());
    let back = text("export --order time --table 1");
    assert!(back.lines().map(unnumbered).eq(sorted.into_iter().map(unnumbered)));
    desk.run("replay S0 NONE").code(1).reports(&["no symbol", "NONE"]);
    desk.run("replay S0 --speed 0").code(2).reports(&["above zero"]);
    desk.run("replay S0 --kinds bid").code(0).reports(&["no tick"]);
}

/// The ticks of a replay, or the stored ones of a subscriber.
async fn stored(source: &mut impl TickSource, mut take: impl FnMut(&Tick)) {
    loop {
        match source.next().await {
            Event::Ticks => source.ticks().iter().for_each(&mut take),
            Event::CaughtUp | Event::Ended => return,
            other => panic!("{other:?}"),
        }
    }
}

/// One nanosecond has more ticks than a window, and the owner of some dies after the first tick.
#[test]
fn replay_has_each_tick_of_its_cut_in_order() {
    const CROWD: u64 = 1_100_000;
    let mut cluster = Cluster::fast();
    let (runtime, client) = connect(ClientOptions::new([&cluster.get("a").address]));
    let mut producer = client.producer(ProducerOptions::default());
    let names = ["F", "E", "D", "C", "B", "A"];
    let ids = producer.symbols(&names.map(str::to_owned), SOON).expect("ids");
    let mut send = |ticks: &mut dyn Iterator<Item = (usize, u64)>| {
        for (symbol, event_time_ns) in ticks {
            let symbol = ids[symbol];
            let kind = Kind::TRADE;
            let tick = Tick { event_time_ns, symbol, kind, ..Tick::default() };
            producer.ingest_wait(&tick, LONG).expect("room");
        }
        let account = producer.flush(LONG);
        assert_eq!(account.settled, account.accepted);
    };
    let seconds = (0..1_000).map(|n| (0, 1_700_000_000 + n));
    let sparse = (0..60_000).map(|n| (1 + n as usize % 5, START_NS + n * n * n));
    let crowd = (0..CROWD).map(|n| (1 + n as usize % 5, START_NS + 7_200 * data::UNIT));
    send(&mut seconds.chain(sparse).chain(crowd).chain([(1, u64::MAX)]));
    let mut replay = runtime.block_on(client.replay(Selection::of(names))).expect("a replay");
    send(&mut (1..6).map(|symbol| (symbol, START_NS + 9_000 * data::UNIT)));
    let mut victim = Some(cluster.take("b"));
    let mut count = 0;
    let mut before = None;
    runtime.block_on(stored(&mut replay, |tick| {
        drop(victim.take().map(Host::kill));
        let name = ids.iter().position(|id| *id == tick.symbol).map(|at| names[at]);
        let place = Some((tick.event_time_ns, name, tick.sequence));
        assert!(core::mem::replace(&mut before, place) < place, "{tick:?}");
        count += 1;
    }));
    assert_eq!(count, 1_000 + 60_000 + CROWD + 1);
}

#[test]
fn same_loop_reads_a_subscriber_and_a_paced_replay() {
    let desk = Desk::with(&csv("price,size", "00:00,1,1 00:10,2,1 00:30,3,1"));
    let (runtime, client) = connect(ClientOptions::new([&desk.0.address]));
    let mut live = Vec::new();
    let mut replayed = Vec::new();
    runtime.block_on(async {
        let options = SubscriberOptions { from_ns: Some(0), ..SubscriberOptions::of("A") };
        let mut subscriber = client.subscriber(options).await.expect("a subscriber");
        stored(&mut subscriber, |tick| live.push(*tick)).await;
        let replay = client.replay(Selection::of("A")).await.expect("a replay");
        let began = now();
        let mut replay = replay.at_speed(Speed::new(100.0).expect("a speed"));
        stored(&mut replay, |tick| {
            let due = Duration::from_nanos(tick.event_time_ns - live[0].event_time_ns) / 100;
            assert!(began.elapsed() >= due);
            replayed.push(*tick);
        })
        .await;
    });
    assert_eq!((live.len(), live), (3, replayed));
}

#[test]
fn replay_fails_if_retention_overtakes_it() {
    let directory = tempfile::tempdir().expect("a directory");
    let config = directory.path().join("a.toml");
    fs::write(&config, "[retention]\nticks_per_symbol = 400000\n").expect("a file");
    let flags = ["--history=off", "--config", config.to_str().expect("a path")];
    let desk = Desk(Host::start("a", &directory.path().join("a"), &[], &flags), directory);
    desk.0.wait_ready();
    let feed = |rows| {
        data::write_made(desk.path("made.csv").as_ref(), rows);
        desk.feed(&desk.path("made.csv"), "--symbol A --ignore symbol");
    };
    feed(0..400_000);
    let (runtime, client) = connect(ClientOptions::new([&desk.0.address]));
    let mut replay = runtime.block_on(client.replay(Selection::of("A"))).expect("a replay");
    assert_eq!(runtime.block_on(replay.next()), Event::Ticks);
    feed(400_000..800_000);
    eventually("retention has dropped old ticks", SOON, || {
        (runtime.block_on(client.count("A", ..START_NS + 400_000)).ok()? < 200_000).then_some(())
    });
    let mut events = core::iter::repeat_with(|| runtime.block_on(replay.next()));
    let end = events.find(|event| *event != Event::Ticks);
    assert!(matches!(&end, Some(Event::Failed(why)) if why.contains("retention")), "{end:?}");
    assert_eq!(events.next(), end);
}
