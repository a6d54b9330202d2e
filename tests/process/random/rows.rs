//! A file of wide rows whose feed is killed, and then a node. No reader may see half a row.

use super::export::GAPS;
use super::operator::Operator;
use rustix::process::Signal;
use std::fmt::Write as _;
use zepto_sim::rng::splitmix;
use zepto_tests::harness::LONG;
use zepto_tests::harness::data::START_NS;

const ROWS: u64 = 12_000;
const SYMBOLS: u64 = 5;
/// The first field has the number of the row.
const FIELDS: [&str; 10] = ["n", "a", "b", "c", "d", "e", "f", "g", "h", "i"];

/// The fields of a row, of which some are empty. So it has one to three ticks.
fn values(row: u64) -> String {
    let value = |field| match splitmix(row << 8 | field) % 5 {
        0 | 1 => ",".to_owned(),
        number => format!(",{number}"),
    };
    format!("{row}{}", String::from_iter((1..FIELDS.len() as u64).map(value)))
}

/// The numbers of the rows in some CSV, in order. Each row must be one of the file.
#[track_caller]
fn numbers(csv: &str) -> Vec<u64> {
    let number = |line: &str| {
        let found = line.splitn(3, ',').last().expect("fields");
        let row = found.split(',').next().and_then(|it| it.parse().ok()).expect("a number");
        assert_eq!(found, values(row), "a reader has got a row that was not sent");
        row
    };
    let mut all = Vec::from_iter(csv.lines().skip(1).map(number));
    all.sort_unstable();
    assert!(all.is_sorted_by(|a, b| a < b), "a reader has got a row twice");
    all
}

/// Feeds the file in two attempts, while an export and a watch read its rows.
pub fn killed_feed(o: &mut Operator) {
    let fields = FIELDS.map(|name| format!("{name}:0")).join(",");
    // The operation may come twice.
    let name = format!("wide_{}", o.rng.below(u64::MAX));
    let table = &*format!("--table={name}");
    o.site.run(0, &["table", "create", &name, "--fields", &fields]).code(0);
    let mut text = format!("symbol,time,{}\n", FIELDS.join(","));
    for row in 0..ROWS {
        // Many rows of a symbol have the same time.
        writeln!(text, "R{},{},{}", row % SYMBOLS, START_NS + row / 50, values(row)).expect("room");
    }
    let file = o.site.path().join("rows.csv");
    std::fs::write(&file, text).expect("a file");
    let from = START_NS.to_string();
    let limit = ROWS.to_string();
    let mut watch = vec!["watch", "R*", table, "--csv", "--from", &from, "--limit", &limit, GAPS];
    watch.extend(o.site.nodes.iter().flat_map(|node| ["--at", &node.address]));
    let watch = o.site.spawn(&watch);

    o.note("a feed of rows is killed");
    let feed = o.site.feed_with(&file, &[table]);
    o.dawdle(400);
    feed.signal(Signal::KILL);
    o.has_killed_client = true;
    feed.wait_for_any_end(LONG);
    let export = |o: &Operator| numbers(&o.site.run(0, &["export", table, GAPS]).code(0).stdout);
    let stored = export(o).len();
    o.note(format!("{stored} rows are stored"));

    let feed = o.site.feed_with(&file, &[table]);
    let node = o.any_node();
    o.dawdle(400);
    o.kill(&[node]);
    o.start(&[node]);
    let has_ended = feed.wait(LONG).status.success();
    o.settle();
    if !has_ended {
        o.site.feed_with(&file, &[table]).wait(LONG).code(0);
    }
    assert_eq!(export(o).len() as u64, ROWS, "the export lacks rows");
    assert_eq!(numbers(&watch.wait(LONG).code(0).stdout).len() as u64, ROWS);
    // The other operations count the ticks of all tables.
    o.site.run(0, &["delete", "--all-symbols", table, "--yes"]).code(0);
}
