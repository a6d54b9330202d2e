//! Rows of several ticks are counted exactly, also where memory, disk or retention leave no room.

use core::time::Duration;
use rustix::process::Signal;
use std::fs;
use std::ops::Range;
use std::path::PathBuf;
use zepto_tests::harness::data::START_NS;
use zepto_tests::harness::small_disk::SmallDisk;
use zepto_tests::harness::{Cluster, LONG, Site, eventually, pause};

const CREATE: [&str; 5] = ["table", "create", "wide", "--fields", "a,b,c,d,e,f,g,h,i"];
const COUNT: [&str; 3] = ["query", "count", "--table=wide"];

/// A file of rows, of which the wide ones have three ticks.
fn write(file: PathBuf, rows: Range<u64>, symbols: u64, is_wide: fn(u64) -> bool) -> PathBuf {
    let line = |row: u64| {
        let rest = if is_wide(row) { format!(",{row}") } else { ",".into() }.repeat(8);
        format!("S{},{},{row}{rest}\n", row % symbols, START_NS + row)
    };
    let lines = String::from_iter(rows.map(line));
    fs::write(&file, format!("symbol,time,a,b,c,d,e,f,g,h,i\n{lines}")).expect("a file");
    file
}

fn number(text: &str) -> u64 {
    text.trim().parse().expect("a count")
}

#[test]
fn full_node_has_exactly_the_acknowledged_rows() {
    const ROWS: u64 = 200_000;
    for flags in [&["--table=wide"][..], &["--table=wide", "--overlap=skip"]] {
        let cluster = Cluster::of(&["a"], &["--memory=6MiB", "--history=off"]);
        cluster.get("a").run(&CREATE).code(0);
        // The average width tells nothing about the rows that are stored.
        let file = write(cluster.path().join("rows.csv"), 0..ROWS, 20, |row| row >= 20_000);
        let fed = cluster.feed(&file, flags).code(1).reports(&["overloaded"]).json();
        let [sent, acked, unknown] =
            ["sent", "acked", "unknown"].map(|name| fed[name].as_u64().expect("a count"));
        let refused = fed["refused"].as_object().expect("reasons").values();
        let refused: u64 = refused.filter_map(|it| it.as_u64()).sum();
        assert_eq!([sent, unknown], [acked + refused, 0], "{fed}");
        let rows = cluster.get("a").run(&["export", "--table=wide"]).code(0).stdout;
        assert_eq!(rows.lines().count() as u64 - 1, acked, "{fed}");
    }
}

#[test]
fn retention_leaves_room_for_whole_rows_only() {
    let site = crate::journal::in_memory(1, "[retention]\nticks_per_symbol = 1000\n");
    site.run(0, &CREATE).code(0);
    let feed = |rows| {
        let file = write(site.path().join("rows.csv"), rows, 1, |_| true);
        site.feed_with(&file, &["--table=wide", "--overlap=skip"]).wait(LONG).code(0).last_json()
    };
    feed(900..1000);
    let fed = feed(0..1000);
    assert_eq!([&fed["stored_before"], &fed["acked"], &fed["without_room"]], [100, 233, 667]);
    let counted = site.run(0, &["delete", "S0", "--table=wide", "--json"]).code(0).json();
    assert_eq!([&counted["rows"], &counted["incomplete_rows"]], [333, 0]);
}

#[test]
fn feed_completes_its_rows_after_a_full_disk_and_two_kills() {
    const ROWS: u64 = 300_000;
    let mut site = Site::small(1).started();
    let Some(disk) = SmallDisk::mount(&site.path().join("small")) else { return };
    site.move_journal(0, &disk);
    site.run(0, &CREATE).code(0);
    let file = write(site.path().join("rows.csv"), 0..ROWS, 20, |row| row % 3 > 0);
    let count = |site: &Site| number(&site.run(0, &COUNT).code(0).stdout);
    for kills_node in [false, true] {
        let before = count(&site);
        let feed = site.feed_with(&file, &["--table=wide"]);
        eventually("rows arrive", LONG, || (count(&site) > before || before == ROWS).then_some(()));
        disk.leave_free(1 << 20);
        pause(Duration::from_secs(1));
        if kills_node {
            site.end([0], Signal::KILL);
        }
        drop(feed);
        disk.leave_free(800 << 20);
        if kills_node {
            site.start([0]);
        }
        site.wait_calm();
    }
    let fed = site.feed_with(&file, &["--table=wide"]).wait(LONG).code(0).last_json();
    let [before, acked] = ["stored_before", "acked"].map(|it| fed[it].as_u64().expect("a count"));
    assert_eq!(before + acked, ROWS, "{fed}");
    let exported = site.run(0, &["export", "--table=wide"]).code(0).stdout;
    let first_values = exported.lines().skip(1).filter_map(|line| line.split(',').nth(2));
    let mut first_values = Vec::from_iter(first_values.map(number));
    first_values.sort_unstable();
    assert!(first_values.into_iter().eq(0..ROWS));
}
