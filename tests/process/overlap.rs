//! Files and snapshots whose ticks fall into times that the cluster has.

use crate::journal::{assert_rows, crash, feed, file, journaled, kill_all, one_copy};
use rustix::process::Signal;
use serde_json::Value;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::time::Duration;
use zepto_tests::harness::data::{self, HEADER, START_NS};
use zepto_tests::harness::faults::Fault;
use zepto_tests::harness::process::zepto_host;
use zepto_tests::harness::{LONG, Process, Site, pause};

const SKIP: &[&str] = &["--overlap", "skip"];
const REPLACE: &[&str] = &["--overlap", "replace"];
const DAY_1: &str = "1,A,trade,10 2,A,trade,11";
const DAY_2: &str = "3,A,trade,12 3,A,trade,12";
/// It has a third trade that equals two of the second day.
const MONTH: &str = "1,A,trade,10 2,A,trade,11 3,A,trade,12 3,A,trade,12 3,A,trade,12 4,A,trade,9";

/// Writes a file. Each row has a digit for its time, then symbol, kind and price.
pub fn rows(site: &Site, name: &str, rows: &str) -> PathBuf {
    let lines: String = rows.split(' ').map(|row| format!("{}{row},1\n", START_NS / 10)).collect();
    let file = site.path().join(format!("{name}.csv"));
    std::fs::write(&file, format!("{HEADER}{lines}")).expect("a file");
    file
}

/// All ticks in the same form, by symbol and time.
pub fn exported(site: &Site) -> String {
    let all = site.run(0, &["export", "--allow-gaps"]).code(0).stdout;
    let mut ticks: Vec<Vec<&str>> = all.lines().skip(1).map(|it| it.split(',').collect()).collect();
    ticks.sort_by_key(|fields| fields[0]);
    let digit = |time: &str| time.chars().rfind(char::is_ascii_digit).expect("a time");
    let row = |it: &Vec<&str>| format!("{},{},{},{}", digit(it[1]), it[0], it[2], it[3]);
    ticks.iter().map(row).collect::<Vec<_>>().join(" ")
}

/// The counts in the JSON report of a feed or a restore.
#[derive(Debug, PartialEq, Eq)]
struct Counts {
    acked: u64,
    stored_before: u64,
    deleted_since: u64,
    missing: u64,
    overlapping: u64,
    replaced: u64,
}

const NONE: Counts = Counts {
    acked: 0,
    stored_before: 0,
    deleted_since: 0,
    missing: 0,
    overlapping: 0,
    replaced: 0,
};

fn counts(report: &Value) -> Counts {
    let count = |key: &str| report[key].as_u64().expect("a count");
    Counts {
        acked: count("acked"),
        stored_before: count("stored_before"),
        deleted_since: count("deleted_since"),
        missing: count("missing"),
        overlapping: count("overlapping"),
        replaced: count("replaced"),
    }
}

#[track_caller]
fn send(site: &Site, file: &Path, more: &[&str]) -> Counts {
    counts(&site.feed_with(file, more).wait(LONG).code(0).last_json())
}

#[track_caller]
fn load(site: &Site, text: &str, more: &[&str]) -> Counts {
    send(site, &rows(site, "ticks", text), more)
}

/// Kills a feed and the node when the cluster has so many ticks, which are not synced.
fn interrupt(site: &mut Site, file: &Path, more: &[&str], ticks: u64) {
    site.nodes[0].disk().faults.set(Fault::JournalSyncMillis, i64::MAX);
    let feed = site.feed_with(file, more);
    site.until("the rows", |site| site.summary(0).filter(|it| it["total_ticks"] == ticks));
    drop(feed);
    kill_all(site);
    site.start([0]);
    site.wait_calm();
}

#[test]
fn file_that_is_fed_with_other_conditions_has_each_row_once() {
    const ALL: &str =
        "1,A,trade,10 2,B,trade,11 3,A,trade,12 4,C,trade,13 5,A,trade,99 6,A,trade,9";
    let mut site = journaled(1, "");
    let only_a = ["--where", "symbol=A"];
    let file = rows(&site, "ticks", ALL);
    interrupt(&mut site, &file, &only_a, 4);
    assert_eq!(load(&site, ALL, &only_a), Counts { stored_before: 4, ..NONE });
    assert_eq!(load(&site, ALL, &["--where", "symbol!=C"]).acked, 1);
    assert_eq!(load(&site, ALL, &[]).acked, 1);
    assert_eq!(load(&site, ALL, &["--where", "symbol=A,C"]), Counts { stored_before: 5, ..NONE });
    assert_eq!(load(&site, ALL, &["--where", "symbol=Z"]), NONE);
    let replace = [&only_a, &["--where", "price!=99"], REPLACE].concat();
    site.feed_with(&file, &replace).wait(LONG).code(2).reports(&["--replace-from"]);
    let [from, to] = [START_NS, START_NS + 9].map(|time_ns| time_ns.to_string());
    load(&site, ALL, &[&replace[..], &["--replace-from", &from, "--replace-to", &to]].concat());
    assert_eq!(exported(&site), "1,A,trade,10 3,A,trade,12 6,A,trade,9 2,B,trade,11 4,C,trade,13");
}

#[test]
fn equal_trades_that_two_conditions_choose_are_both_stored() {
    let site = Site::small(1).started();
    let file = site.path().join("tapes.csv");
    let feed = |first_price: u64, condition: &str| {
        let lines = [&format!("1,{first_price},A"), "2,5,A", "2,5,B", "3,6,A", "3,6,B"];
        let lines = lines.map(|line| format!("{}{line},X,1\n", START_NS / 10)).concat();
        std::fs::write(&file, format!("ts_ns,price,tape,symbol,size\n{lines}")).expect("a file");
        send(&site, &file, &["--where", condition]).acked
    };
    assert_eq!([feed(4, "tape=A"), feed(4, "tape=B")], [3, 2]);
    assert_eq!([feed(9, "tape=A"), feed(9, "tape=B")], [1, 0], "only the corrected row is new");
}

#[test]
fn append_warns_of_an_overlap_and_knows_each_file_again() {
    let site = Site::small(1).started();
    for day in [DAY_1, DAY_2] {
        assert_eq!(load(&site, day, &[]), Counts { acked: 2, ..NONE });
    }
    let month = site.feed(&rows(&site, "month", MONTH)).wait(LONG).code(0);
    let month = month.reports(&["3 rows fell into times", "--overlap skip"]);
    assert_eq!(
        counts(&month.last_json()),
        Counts { acked: 4, stored_before: 2, overlapping: 3, ..NONE }
    );
    for day in [DAY_1, DAY_2] {
        assert_eq!(load(&site, day, &[]), Counts { stored_before: 2, ..NONE });
    }
    assert_eq!(load(&site, MONTH, &[]), Counts { stored_before: 6, ..NONE });
    // Another kind, another symbol, and a gap between two days.
    assert_eq!(load(&site, "2,A,bid,1 2,B,trade,1", &[]), Counts { acked: 2, ..NONE });
    for day in ["9,A,trade,1", "7,A,trade,1"] {
        assert_eq!(load(&site, day, &[]), Counts { acked: 1, ..NONE });
    }
    // A corrected first row.
    assert_eq!(
        load(&site, "1,A,trade,7 2,A,trade,11", &[]),
        Counts { acked: 2, overlapping: 2, ..NONE }
    );
}

#[test]
fn skip_stores_what_is_missing_and_counts_equal_ticks() {
    let site = Site::small(3).started();
    for day in [DAY_1, DAY_2] {
        assert_eq!(load(&site, day, SKIP), Counts { acked: 2, ..NONE });
    }
    assert_eq!(load(&site, MONTH, SKIP), Counts { acked: 2, stored_before: 4, ..NONE });
    for more in [SKIP, &[]] {
        assert_eq!(load(&site, MONTH, more), Counts { stored_before: 6, ..NONE });
    }
    let grown = format!("{MONTH} 4,A,trade,9");
    assert_eq!(load(&site, &grown, &[]), Counts { acked: 1, stored_before: 6, ..NONE });
    assert_eq!(exported(&site), grown);
}

#[test]
fn feed_counts_deleted_rows_and_only_skip_brings_them_back() {
    let mut site = Site::small(1).started();
    feed(&site, 300_000);
    site.run(0, &["delete", "S1", "--yes"]).code(0);
    site.run(0, &["delete", "S2", "--to", &(START_NS + 500).to_string(), "--yes"]).code(0);
    let grown = file(&site, 400_000);
    assert_eq!(
        send(&site, &grown, &[]),
        Counts { acked: 100_000, stored_before: 293_990, deleted_since: 6_010, ..NONE }
    );
    assert_eq!(
        send(&site, &grown, &[]),
        Counts { stored_before: 393_990, deleted_since: 6_010, ..NONE }
    );
    assert_eq!(send(&site, &grown, SKIP), Counts { acked: 6_010, stored_before: 393_990, ..NONE });
    assert_rows(&mut site, 400_000);
}

#[test]
fn interrupted_feed_has_true_counts_after_a_deletion() {
    let mut site = journaled(1, "");
    let made = file(&site, 1_000);
    interrupt(&mut site, &made, &[], 1_000);
    site.run(0, &["delete", "S1", "--yes"]).code(0);
    let fed = site.feed(&made).wait(LONG).code(0).reports(&["20 rows that a deletion"]);
    assert_eq!(counts(&fed.last_json()), Counts { acked: 20, stored_before: 980, ..NONE });
    assert_rows(&mut site, 1_000);
}

#[test]
fn row_that_is_inserted_after_a_kill_is_stored() {
    let mut site = journaled(1, "");
    let made = site.path().join("ticks.csv");
    data::write_made(&made, (0..30_000).filter(|row| *row != 25_000));
    interrupt(&mut site, &made, &[], 29_999);
    assert_eq!(
        send(&site, &file(&site, 30_000), &[]),
        Counts { acked: 1, stored_before: 29_999, ..NONE }
    );
    assert_rows(&mut site, 30_000);
}

#[test]
fn replace_takes_only_its_symbols_kinds_and_times() {
    let mut site = Site::small(3).started();
    load(&site, &format!("{MONTH} 3,A,bid,8 3,B,trade,5 3,B,bid,4 3,C,trade,1"), &[]);
    let corrected = "2,A,trade,21 2,B,bid,3 3,A,trade,22";
    assert_eq!(load(&site, corrected, REPLACE), Counts { acked: 3, replaced: 5, ..NONE });
    assert_eq!(load(&site, corrected, REPLACE), Counts { acked: 3, replaced: 3, ..NONE });
    assert_eq!(load(&site, corrected, &[]), Counts { stored_before: 3, ..NONE });
    site.feed_with(&rows(&site, "bad", "2,A,trade,1 3,A,trade,x"), REPLACE).wait(LONG).code(1);
    crash(&mut site);
    site.wait_calm();
    let of_a = "1,A,trade,10 2,A,trade,21 3,A,bid,8 3,A,trade,22 4,A,trade,9";
    assert_eq!(exported(&site), format!("{of_a} 2,B,bid,3 3,B,trade,5 3,C,trade,1"));
}

#[test]
fn files_of_one_command_do_not_replace_each_other() {
    let site = Site::small(1).started();
    load(&site, MONTH, &[]);
    let other = rows(&site, "other", "2,A,trade,2 4,A,trade,4");
    load(&site, "1,A,trade,1 3,A,trade,3", &[other.to_str().expect("a path"), "--overlap=replace"]);
    assert_eq!(exported(&site), "1,A,trade,1 2,A,trade,2 3,A,trade,3 4,A,trade,4");
}

#[test]
fn interrupted_replace_keeps_the_old_ticks_and_can_be_repeated() {
    let mut site = journaled(1, "");
    load(&site, DAY_1, &[]);
    // A feed syncs the journal before its first row, where it must not hang. So this one syncs the
    // record of settled ticks, which follows them within a second.
    pause(Duration::from_secs(2));
    assert_eq!(load(&site, DAY_1, SKIP), Counts { stored_before: 2, ..NONE });
    let corrected = rows(&site, "corrected", "1,A,trade,20 2,A,trade,21");
    interrupt(&mut site, &corrected, REPLACE, 4);
    site.feed(&corrected).wait(LONG).code(1).reports(&["interrupted", "--overlap replace"]);
    assert_eq!(send(&site, &corrected, REPLACE), Counts { acked: 2, replaced: 4, ..NONE });
    assert_eq!(exported(&site), "1,A,trade,20 2,A,trade,21");
}

#[test]
fn restore_skips_replaces_and_appends() {
    let site = Site::small(1).started();
    load(&site, MONTH, &[]);
    let command = ["snapshot", "restore", &snapshot(&site), "--json"];
    let restore = |more: &[&str]| counts(&site.run(0, &[&command, more].concat()).code(0).json());
    site.run(0, &command).code(1).reports(&["--overlap skip"]);
    assert_eq!(restore(&["--overlap", "append"]), Counts { acked: 6, overlapping: 6, ..NONE });
    assert_eq!(restore(REPLACE), Counts { acked: 6, replaced: 12, ..NONE });
    load(&site, "3,A,trade,12", REPLACE);
    assert_eq!(restore(SKIP), Counts { acked: 2, stored_before: 4, ..NONE });
    assert_eq!(exported(&site), MONTH);
}

#[test]
fn restore_replaces_only_the_times_that_it_has_of_each_table() {
    let site = Site::small(1).started();
    load(&site, DAY_1, &[]);
    load(&site, MONTH, &["--table", "1"]);
    let made = site.run(0, &["snapshot", "create", "--json"]).code(0).json();
    load(&site, DAY_2, &[]);
    let path = made["stored"][0][1].as_str().expect("a path");
    site.run(0, &["snapshot", "restore", path, "--overlap=replace"]).code(0);
    assert_eq!(exported(&site), format!("{DAY_1} {DAY_2}"));
}

/// Writes a file whose rows have these further columns, and times from one on.
fn columns(site: &Site, header: &str, rows: &[&str]) -> PathBuf {
    let lines = rows.iter().zip(START_NS + 1..).map(|(row, time)| format!("{time},A,{row}\n"));
    let text = format!("ts_ns,symbol,{header}\n{}", String::from_iter(lines));
    let file = site.path().join("columns.csv");
    std::fs::write(&file, text).expect("a file");
    file
}

#[test]
fn replace_reaches_a_last_quote_that_has_not_changed() {
    let site = Site::small(1).started();
    send(&site, &columns(&site, "bid,ask", &["10,11", "10,1100"]), &[]);
    send(&site, &columns(&site, "bid,ask", &["10,11", "10,11"]), REPLACE);
    assert_eq!(exported(&site), "1,A,bid,10 1,A,ask,11 2,A,bid,10");
}

#[test]
fn rows_that_other_flags_give_are_not_counted_as_stored() {
    let site = Site::small(1).started();
    let file = columns(&site, "price,size,other", &["1,1,1", "2,1,5", "3,1,3"]);
    send(&site, &file, &[]);
    assert_eq!(
        send(&site, &file, &["--columns", "price=other"]),
        Counts { stored_before: 2, missing: 1, ..NONE }
    );
}

#[test]
fn interrupted_feed_does_not_bring_back_what_retention_has_dropped() {
    let mut site = crate::journal::in_memory(1, "");
    site.nodes[0].config = "[retention]\nticks_per_symbol = 100\n".into();
    let made = file(&site, 30_000);
    interrupt(&mut site, &made, &[], 30_000);
    let kept =
        site.until("retention", |site| site.summary(0).filter(|it| it["total_ticks"] != 30_000));
    send(&site, &made, &[]);
    assert_eq!(site.summary(0), Some(kept));
}

#[test]
fn commands_that_begin_together_store_each_row_once() {
    let mut site = Site::small(3).started();
    let made = file(&site, 200_000);
    let together =
        |site: &Site, more| [(); 3].map(|()| site.feed_with(&made, more)).map(|it| it.wait(LONG));
    // All but one may give way.
    together(&site, &[]);
    send(&site, &made, &[]);
    assert_rows(&mut site, 200_000);
    for (more, acked) in [(SKIP, 4_000), (REPLACE, 600_000)] {
        site.run(0, &["delete", "S1", "--yes"]).code(0);
        let ended = together(&site, more).map(|it| it.code(0).last_json()["acked"].as_u64());
        assert_eq!(ended.into_iter().sum::<Option<u64>>(), Some(acked));
        assert_rows(&mut site, 200_000);
    }
}

#[test]
fn paused_command_loses_its_turn_and_stores_nothing_afterwards() {
    let mut site = journaled(1, "");
    let made = file(&site, 400_000);
    // Each sync lets only one lane of rows through.
    site.nodes[0].disk().faults.set(Fault::JournalSyncMillis, 5_000);
    let mut paused = site.feed_with(Path::new("-"), &["--overlap=replace", "--durability=synced"]);
    paused.take_stdin().write_all(&std::fs::read(&made).expect("the rows")).expect("a reader");
    site.until("rows", |site| site.summary(0).filter(|it| it["total_ticks"] != 0));
    let next = site.feed_with(&made, SKIP);
    next.wait_for("waiting for another command", LONG);
    paused.signal(Signal::STOP);
    site.nodes[0].disk().faults.clear();
    assert!(next.wait(LONG).code(0).acknowledged() > 0, "the paused feed has rows left");
    paused.signal(Signal::CONT);
    paused.wait(LONG).code(1).reports(&["lost its turn"]);
    assert_rows(&mut site, 400_000);
}

#[test]
fn file_is_known_after_the_restore_of_a_snapshot_that_lacks_some_of_its_rows() {
    let mut site = one_copy(3);
    feed(&site, 1_000);
    site.end([2], Signal::KILL);
    let left = site.until("the other rows", |site| {
        site.run(0, &["recover", "--accept-loss"]);
        site.summary(0)?["total_ticks"].as_u64()
    });
    let made = site.run(0, &["snapshot", "create", "--json"]).code(0).json();
    let [a, b] = [0, 1].map(|node| made["stored"][node][1].as_str().expect("a path"));
    let mut other = Site::small(1).started();
    other.run(0, &["snapshot", "restore", a, b]).code(0);
    assert_eq!(feed(&other, 1_000), 1_000 - left);
    assert_rows(&mut other, 1_000);
}

fn snapshot(site: &Site) -> String {
    let made = site.run(0, &["snapshot", "create", "--json"]).code(0).json();
    made["stored"][0][1].as_str().expect("a path").to_owned()
}

#[test]
fn snapshot_does_not_bring_along_the_restores_of_its_cluster() {
    let [first, second, third] = [(); 3].map(|()| Site::small(1).started());
    load(&first, MONTH, &[]);
    let old = snapshot(&first);
    second.run(0, &["snapshot", "restore", &old]).code(0);
    second.run(0, &["delete", "A", &format!("--to={}", START_NS + 3), "--yes"]).code(0);
    third.run(0, &["snapshot", "restore", &snapshot(&second)]).code(0);
    third.run(0, &["snapshot", "restore", &old]).code(1).reports(&["would be stored twice"]);
    third.run(0, &[&["snapshot", "restore", &old], SKIP].concat()).code(0);
    assert_eq!(exported(&third), MONTH);
}

/// A node whose restore of a snapshot with 200,000 ticks was killed, and the snapshot.
fn half_restored(is_added: bool) -> ([Site; 2], String) {
    let first = journaled(1, "");
    let site = journaled(1, "");
    feed(&first, 200_000);
    if is_added {
        feed(&site, 200_000);
    }
    let path = snapshot(&first);
    let at = site.nodes[0].address.clone();
    site.nodes[0].disk().faults.set(Fault::JournalStallsAfter, 100_000);
    let command = ["snapshot", "restore", &path, "--at", &at].into_iter();
    let restore = site.spawn(&Vec::from_iter(command.chain(is_added.then_some("--add"))));
    crate::journal::wait_stalled(&site, 0);
    drop(restore);
    site.nodes[0].disk().faults.clear();
    ([site, first], path)
}

#[test]
fn interrupted_restore_leaves_out_what_was_loaded_since() {
    for is_piped in [false, true] {
        let ([mut site, _first], path) = half_restored(false);
        let rows = file(&site, 300_000);
        // A pipe leaves no position, like any plain producer.
        let mut feed = site.feed_with(if is_piped { Path::new("-") } else { &rows }, SKIP);
        if is_piped {
            feed.take_stdin().write_all(&std::fs::read(rows).expect("a file")).expect("a pipe");
        }
        feed.wait(LONG).code(0);
        site.run(0, &["snapshot", "restore", &path]).code(0);
        assert_rows(&mut site, 300_000);
    }
}

#[test]
fn interrupted_restore_goes_on_beside_later_ticks_without_temporary_files() {
    let ([mut site, _first], path) = half_restored(false);
    let later = site.path().join("later.csv");
    data::write_made(&later, 200_000..300_000);
    send(&site, &later, &[]);
    let mut restore = zepto_host(["snapshot", "restore", &path, "--at", &site.nodes[0].address]);
    restore.env("TMPDIR", site.path().join("missing"));
    Process::spawn(restore).wait(LONG).code(0);
    assert_rows(&mut site, 300_000);
}

#[test]
fn interrupted_restore_adds_all_ticks_after_a_deletion() {
    let ([site, _first], path) = half_restored(true);
    site.run(0, &["delete", "--all-symbols", "--to=2000-01-01", "--yes"]).code(0);
    let add = ["snapshot", "restore", &path, "--add"];
    site.run(0, &add).code(0);
    site.run(0, &add).code(0).reports(&["--again adds all"]);
    assert_eq!(site.summary(0).expect("a summary")["total_ticks"], 400_000);
}

#[test]
fn restores_take_turns_and_warn_of_replaced_ticks() {
    let mut site = Site::small(1).started();
    feed(&site, 50_000);
    let path = &snapshot(&site);
    let at = &site.nodes[0].address;
    site.run(0, &["delete", "--all-symbols", "--yes"]).code(0);
    let all = [(); 3].map(|()| site.spawn(&["snapshot", "restore", path, "--again", "--at", at]));
    let ended = all.map(|one| one.wait(LONG));
    assert_eq!(ended.iter().filter(|it| it.stderr.contains("would be stored twice")).count(), 2);
    assert_rows(&mut site, 50_000);
    load(&site, "1,S1,trade,7", REPLACE);
    site.run(0, &["snapshot", "restore", path]).code(0).reports(&["1 row that a deletion"]);
}

/// The owner has stored rows that its replica never confirmed, and nobody sends them again.
#[test]
fn skip_finds_the_rows_of_a_feed_that_died_with_a_replica() {
    let mut site = journaled(2, "");
    site.run(0, &["rebalance", "pause"]).code(0);
    let rows = file(&site, 20_000);
    let mut feed = site.feed(Path::new("-"));
    let mut pipe = feed.take_stdin();
    let bytes = std::fs::read(&rows).unwrap();
    let (first, last) = bytes.split_at(bytes.len() - 8_000);
    let stored = |site: &Site| site.status(0)?["store"]["rows"].as_u64();
    let before = first.iter().filter(|byte| **byte == b'\n').count() as u64 - 1;
    pipe.write_all(first).unwrap();
    site.until("the first rows", |site| site.summary(0).filter(|it| it["total_ticks"] == before));
    site.signal(1, Signal::STOP);
    pipe.write_all(last).unwrap();
    site.until("unconfirmed rows", |site| stored(site).filter(|rows| *rows > before));
    drop(feed);
    site.end([1], Signal::KILL);
    site.start([1]);
    site.wait_calm();
    site.feed_with(&rows, &["--overlap", "skip"]).wait(LONG).code(0);
    assert_rows(&mut site, 20_000);
}
