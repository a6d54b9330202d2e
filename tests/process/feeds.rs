//! Feeds: bad input, interruption and full memory. Each row has one outcome, which is reported.

use rustix::process::Signal;
use serde_json::json;
use std::fs;
use zepto_tests::harness::{Cluster, Ended, Feeder, LONG, SOON, data, eventually};

/// The error has the file, the line and the reason. `--skip-bad` skips the line and counts it.
#[test]
fn malformed_line_ends_feed() {
    let cluster = Cluster::start(&[]);
    let file = cluster.path().join("bad.csv");
    let at = data::START_NS;
    let good = format!("{at},A,trade,1.5,2\n");
    let cases = [
        (format!("{at},A,trade,much,2\n"), "much"),
        (format!("{at},A,trade,1.5\n"), "A,trade,1.5`"),
        ("-1,A,trade,1.5,2\n".into(), "-1"),
        ("1735689600000123,A,trade,1.5,2\n".into(), "in microseconds"),
        (format!("{at},A,gift,1.5,2\n"), "gift"),
        (format!("{at},A,trade,1.5,1e999\n"), "1e999"),
        (format!("{at},,trade,1.5,2\n"), "symbol"),
    ];
    for (line, word) in cases {
        fs::write(&file, format!("{}{good}{good}{line}{good}", data::HEADER)).expect("a file");
        cluster.feed(&file, &["--again"]).code(1).reports(&["bad.csv:4", word]);
        let skipped = cluster.feed(&file, &["--again", "--skip-bad"]).code(0);
        let skipped = skipped.reports(&["1 ", "line 4", word]);
        let account = skipped.last_json();
        assert_eq!((&account["acked"], &account["skipped"]), (&json!(3), &json!(1)));
    }
    fs::write(&file, "symbol,price\nA,1\n").expect("a file");
    cluster.feed(&file, &[]).code(1).reports(&["bad.csv", "no column has the time"]);
    cluster.feed(&file, &["--skip-bad"]).code(1).reports(&["bad.csv"]);
    fs::write(&file, [0x28, 0xb5, 0x2f, 0xfd, 0, 1, 2]).expect("a file");
    cluster.feed(&file, &[]).code(1).reports(&["bad.csv"]);
    cluster.feed(&cluster.path().join("absent.csv"), &[]).code(1).reports(&["absent.csv"]);
    cluster.feed(cluster.path(), &[]).code(1);
}

#[test]
fn feeding_again_stores_no_row_twice() {
    let cluster = Cluster::start(&[]);
    let file = cluster.path().join("prices.csv");
    let write = |prices: &[&str]| {
        let line = |price: &&str| format!("{},A,trade,{price},2\n", data::START_NS);
        let lines: String = prices.iter().map(line).collect();
        fs::write(&file, format!("{}{lines}", data::HEADER)).expect("a file");
    };
    // Acknowledged now, stored by earlier feeds, and stored in table 0.
    let feed = |more: &[&str], words: &[&str], expected: [u64; 3]| {
        let fed = cluster.feed(&file, more).code(0).reports(words);
        let before = fed.last_json()["stored_before"].as_u64().expect("a number");
        assert_eq!([fed.acknowledged(), before, cluster.get("a").ticks()], expected);
    };
    write(&["1", "2", "n/a", "4"]);
    cluster.feed(&file, &[]).code(1).reports(&["prices.csv:4", "the 2 rows before it are stored"]);
    write(&["1", "2", "3", "4"]);
    feed(&[], &["continues after row 2"], [2, 2, 4]);
    feed(&[], &["continues after row 4", "--again"], [0, 4, 4]);
    write(&["1", "2", "3", "4", "5"]);
    feed(&[], &["continues after row 4"], [1, 4, 5]);
    feed(&["--again"], &[], [5, 0, 10]);
    // A row that is stored has changed.
    write(&["1", "9", "3"]);
    feed(&[], &["has changed since it was fed"], [1, 2, 11]);
    // The same rows in another table, and with another symbol.
    feed(&["--table", "1"], &[], [3, 0, 11]);
    feed(&["--symbol", "B"], &[], [3, 0, 14]);
    // An option that the error named, and that changes no row before it.
    write(&["5", "0.30000000000000004"]);
    cluster.feed(&file, &[]).code(1).reports(&["add --round", "the 1 rows before it are stored"]);
    feed(&["--round"], &["continues after row 1"], [1, 1, 16]);
    // The file is still being written.
    let grow = |end: &str| {
        let text = format!("{}{}5,A,trade,6,7\n{end}", data::HEADER, data::START_NS / 10);
        fs::write(&file, text).expect("a file");
    };
    grow(&format!("{},A,trade,6,1", data::START_NS));
    let writer = fs::File::options().append(true).open(&file).expect("a file");
    let cut = cluster.feed(&file, &[]).code(0).reports(&["prices.csv:3", "no end", "--complete"]);
    assert_eq!((cut.acknowledged(), &cut.last_json()["unfinished_line"]), (1, &json!(3)));
    feed(&[], &["a process is writing the file"], [0, 1, 17]);
    drop(writer);
    grow(&format!("{},A,trade,6,1000\n{0},A,trade,6,2", data::START_NS));
    feed(&[], &["has no end"], [2, 1, 19]);
    let ticks = exported(&cluster, "A");
    assert!(ticks.contains(",trade,6,1000,") && !ticks.contains(",trade,6,1,"), "{ticks}");
    grow(&format!("{},A,trade,6,1000\n{0},A,trade,6,25\n", data::START_NS));
    feed(&[], &["the row keeps its old values", "1 row of an earlier feed"], [0, 2, 19]);
}

/// The ticks of a symbol as CSV.
fn exported(cluster: &Cluster, symbol: &str) -> String {
    cluster.get("a").run(&["export", symbol]).code(0).stdout
}

/// Spot and perpetual of one name, in one command or in two.
#[test]
fn symbol_keeps_its_exchange() {
    let cluster = Cluster::start(&[]);
    let [spot, perpetual, later] = [("spot", 1), ("swap", 2), ("spot", 3)].map(|(exchange, n)| {
        let file = cluster.path().join(format!("{n}.csv"));
        let header = "exchange,symbol,timestamp,local_timestamp,side,price,amount";
        let text = format!("{header}\n{exchange},X,172316160{n},172316160{n},buy,{n},1\n");
        fs::write(&file, text).expect("a file");
        file
    });
    let words = ["X is of the exchange `swap`", "--columns symbol=exchange+symbol"];
    cluster.feed(&perpetual, &[&spot.to_string_lossy()]).code(1).reports(&words);
    assert_eq!(cluster.get("a").ticks(), 0);
    cluster.feed(&spot, &[]).code(0);
    cluster.feed(&perpetual, &[]).code(1).reports(&words).reports(&["no row was sent"]);
    cluster.feed(&later, &[]).code(0);
    cluster.feed(&perpetual, &["--columns", "symbol=exchange+symbol"]).code(0);
    let counts = ["X", "swap:X"].map(|symbol| exported(&cluster, symbol).lines().count() - 1);
    assert_eq!(counts, [2, 1]);
}

#[test]
fn backward_file_has_the_right_close_and_is_stored_once() {
    let cluster = Cluster::start(&[]);
    let file = cluster.path().join("newest-first.csv");
    let write = |symbol: &str, rows: u64| {
        let line = |n: u64| format!("{},{symbol},trade,{n},1\n", data::START_NS + n / 3);
        let lines: String = (0..rows).rev().map(line).collect();
        fs::write(&file, format!("{}{lines}", data::HEADER)).expect("a file");
    };
    for (rows, sent) in [(30, 30), (30, 0), (50, 20)] {
        write("A", rows);
        assert_eq!(cluster.feed(&file, &[]).code(0).acknowledged(), sent);
    }
    let ticks = exported(&cluster, "A");
    let prices = ticks.lines().skip(1).map(|line| line.split(',').nth(3).expect("a price"));
    assert!(prices.eq((0..50).map(|n| n.to_string())), "{ticks}");
    // As an earlier release has fed it.
    write("B", 30);
    assert_eq!(cluster.feed(&file, &["--order", "forward"]).code(0).acknowledged(), 30);
    assert_eq!(cluster.feed(&file, &[]).code(0).acknowledged(), 0);
}

/// A folder with an export in each format, fed twice.
#[test]
fn exports_in_all_formats_go_back_in_once() {
    let cluster = Cluster::start(&[]);
    let node = cluster.get("a");
    cluster.feed(&data::make(cluster.path(), 60_000).file, &[]).code(0);
    // Without the sequences, which are new.
    let ticks_of = |table: &str| {
        let all = node.run(&["export", "--table", table]).code(0).stdout;
        let lines = all.lines().filter_map(|line| line.rsplit_once(','));
        let mut lines: Vec<_> = lines.map(|(tick, _)| tick.to_owned()).collect();
        lines.sort();
        lines
    };
    for (table, format) in [("1", "parquet"), ("2", "jsonl")] {
        let folder = cluster.path().join(format);
        fs::create_dir(&folder).expect("a folder");
        for kinds in ["trade", "bid,ask"] {
            let file = folder.join(format!("{kinds}.{format}"));
            node.run(&["export", "--kinds", kinds, "-o", &file.to_string_lossy()]).code(0);
        }
        for _again in 0..2 {
            cluster.feed(&folder, &["--table", table]).code(0);
        }
        let [expected, found] = ["0", table].map(ticks_of);
        assert!(found == expected && found.len() == 60_001, "{format}: {} lines", found.len());
    }
}

#[test]
fn empty_file_among_others_is_passed() {
    let cluster = Cluster::start(&[]);
    let made = data::make(cluster.path(), 100);
    let empty = cluster.path().join("holiday.csv");
    fs::write(&empty, "").expect("a file");
    let both = cluster.feed(&made.file, &[&*empty.to_string_lossy()]).code(0);
    assert_eq!(both.reports(&["holiday.csv: is empty"]).acknowledged(), 100);
    cluster.feed(&empty, &[]).code(1).reports(&["holiday.csv: is empty"]);
}

#[test]
fn killed_feed_continues_exactly() {
    let cluster = Cluster::start(&[]);
    let made = data::make(cluster.path(), 3_000_000);
    for kill in 1..=3 {
        let before = cluster.get("a").ticks();
        let mut feed = cluster.start_feed(&made.file, &[]);
        eventually("the feed has stored more rows", SOON, || {
            (cluster.get("b").ticks() > before || !feed.is_running()).then_some(())
        });
        assert!(feed.is_running(), "kill {kill} comes too late");
        feed.signal(Signal::KILL);
        feed.wait(SOON).killed_by(Signal::KILL);
    }
    let fed = cluster.feed(&made.file, &[]).code(0);
    let before = fed.last_json()["stored_before"].as_u64().expect("a number");
    assert!(before > 0 && before + fed.acknowledged() == 3_000_000, "{}", fed.stdout);
    assert_eq!(cluster.get("c").summary(), made.expected);
}

#[test]
fn stopped_node_leaves_every_row_counted() {
    let mut cluster = Cluster::start(&[]);
    let feed = Feeder::start(cluster.get("a"));
    cluster.take("c").stop(SOON).code(0);
    let (fed, _) = feed.finish();
    assert!(fed.acknowledged() > 0);
}

#[test]
fn interrupted_feed_reports_acknowledged_rows() {
    let cluster = Cluster::start(&[]);
    let feed = Feeder::start(cluster.get("a"));
    let fed = feed.interrupt(Signal::INT).code(130);
    let acked = fed.acknowledged();
    let stored = cluster.get("a").ticks();
    let unknown = fed.last_json()["unknown"].as_u64().expect("a number");
    assert!((acked..=acked + unknown).contains(&stored), "{stored} stored: {}", fed.stdout);
}

#[test]
fn ticks_beyond_memory_are_refused() {
    let cluster = Cluster::start(&["--memory", "2MiB", "--copies", "1", "--history=off"]);
    let made = data::make(cluster.path(), 500_000);
    let fed = cluster.feed(&made.file, &[]).code(1);
    let acked = fed.acknowledged();
    assert!(0 < acked && acked < 500_000, "{}", fed.stdout);
    let fed = fed.reports(&["refused"]);
    assert_eq!(cluster.get("b").ticks(), acked, "acknowledged ticks are there: {}", fed.stdout);
}

#[test]
fn overload_stays_within_memory_limit() {
    const MEMORY: u64 = 16 << 20;
    let cluster = Cluster::start(&["--memory", "16MiB", "--copies", "1", "--history=off"]);
    // A row takes 32 bytes or more; three nodes hold less than a tenth of these.
    let made = data::make(cluster.path(), 3_000_000);
    let feeds = [0; 5].map(|_| cluster.start_feed(&made.file, &["--again"]));
    // Queries are answered meanwhile.
    let counts = (0..10).map(|_| cluster.get("b").ticks()).collect::<Vec<u64>>();
    assert!(counts.is_sorted(), "{counts:?}");
    let fed = feeds.map(|feed| feed.wait(LONG).code(1));
    let acked: u64 = fed.iter().map(Ended::acknowledged).sum();
    assert!(0 < acked && acked < 3 * MEMORY / 32);
    for name in ["a", "b", "c"] {
        let node = cluster.get(name);
        // Each of the five feeds shares a lane of 4 MiB with the node.
        let most = MEMORY + MEMORY / 10 + ((64 + 5 * 4) << 20);
        // The shipped program takes 16 MiB, the one that is built for tests twice as much.
        let peak = node.peak_bytes() - node.program_bytes().saturating_sub(20 << 20);
        assert!(peak <= most, "{name} took {peak} bytes of {most}");
    }
    assert_eq!(cluster.get("a").ticks(), acked, "acknowledged ticks are there");
}

#[test]
fn three_parallel_feeds_lose_nothing() {
    let cluster = Cluster::start(&[]);
    let made = data::make(cluster.path(), 100_000);
    let feeds = [0; 3].map(|_| cluster.start_feed(&made.file, &["--again"]));
    for feed in feeds {
        assert_eq!(feed.wait(LONG).code(0).acknowledged(), 100_000);
    }
    assert_eq!(cluster.get("b").ticks(), 300_000);
}
