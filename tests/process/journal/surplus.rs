//! A cluster goes on without ticks that a disk still has.

use super::{assert_no_loss, assert_rows, crash, feed, file, one_copy};
use crate::failover::reports::problems_in;
use core::ops::Range;
use core::time::Duration;
use rustix::process::Signal;
use serde_json::Value;
use std::fs;
use zepto_tests::harness::faults::Fault;
use zepto_tests::harness::{LONG, Site, data, pause};

const ROWS: u64 = 10_000;

/// Feeds rows from a file of their own.
#[track_caller]
fn feed_other(site: &Site, rows: Range<u64>) {
    let file = site.path().join("other.csv");
    data::write_made(&file, rows);
    site.feed(&file).wait(LONG).code(0);
}

/// Waits until the problems in every running node's status have some words.
#[track_caller]
pub(super) fn wait_problem(site: &mut Site, words: &str) {
    for node in site.running() {
        site.until(words, |site| {
            problems_in(&site.run(node, &["status"]).stdout).contains(words).then_some(())
        });
    }
}

/// Waits until a node takes part, and knows that another one is dead.
#[track_caller]
fn wait_without(site: &mut Site, node: usize, dead: &str) {
    site.own_state(node);
    site.until("a dead node", |site| {
        let members = site.status(node)?["members"].take();
        members.as_array()?.iter().find(|it| it["name"] == dead && it["state"] == "DEAD").map(drop)
    });
}

#[track_caller]
fn restore(site: &Site, dir: &str, more: &[&str]) -> Value {
    let dir = site.path().join(dir);
    let command = ["journal", "restore", "--json", dir.to_str().expect("a path")];
    site.run(0, &[&command, more].concat()).code(0).json()
}

#[track_caller]
fn ticks(site: &mut Site) -> u64 {
    site.until("an answer", |site| site.summary(0))["total_ticks"].as_u64().expect("a number")
}

/// a and b run, and b has silently lost the second of two feeds. c has those ticks.
fn rolled_back() -> Site {
    let mut site = Site::small(3).started();
    feed(&site, ROWS);
    site.back_up(1, "journal");
    feed(&site, 2 * ROWS);
    // A journal notes every second how far its ticks are settled.
    pause(Duration::from_secs(4));
    site.end(site.all(), Signal::KILL);
    site.roll_back(1, "journal");
    site.start([0, 1]);
    [0, 1].into_iter().for_each(|node| wait_without(&mut site, node, "c"));
    site.until("all copies", |site| site.status(0).filter(|it| it["short_of_copies"] == 0));
    assert!(ticks(&mut site) < 2 * ROWS);
    site
}

#[test]
fn copy_with_more_ticks_takes_over_from_a_journal_that_was_rolled_back() {
    let mut site = rolled_back();
    site.start([2]);
    site.wait_calm();
    assert_rows(&mut site, 2 * ROWS);
    assert_no_loss(&mut site);
    assert_eq!(feed(&site, 3 * ROWS), ROWS);
    assert_rows(&mut site, 3 * ROWS);
}

#[test]
fn ticks_are_set_aside_and_restored_once_the_partitions_have_others() {
    let mut site = rolled_back();
    feed_other(&site, 2 * ROWS..3 * ROWS);
    site.start([2]);
    wait_problem(&mut site, "node c has set aside");
    crash(&mut site);
    site.wait_calm();
    wait_problem(&mut site, "zepto-host journal restore");
    let missing = 3 * ROWS - ticks(&mut site);
    assert_eq!(restore(&site, "c", &[])["ticks"], missing);
    assert_eq!(restore(&site, "c", &[])["ticks"], 0);
    crash(&mut site);
    assert_rows(&mut site, 3 * ROWS);
    site.wait_calm();
    site.run(0, &["losses", "--clear"]).code(0);
    site.until("no problem", |site| site.status(1).filter(|it| it["problem"].is_null()));
}

/// A node wrote this file after it had lost its control log. It has nine series of 60 made rows,
/// and one of them twice.
#[test]
fn series_that_was_set_aside_twice_is_restored_once() {
    let site = Site::small(1).started();
    site.run(0, &["table", "create", "bars", "--fields=open,high,low,close,volume:0"]).code(0);
    let file = site.path().join("a/journal/aside-600-0-c7ae22b2a46ac7f7.parquet");
    fs::write(&file, include_bytes!("aside-twice.parquet")).expect("a file");
    let restored = restore(&site, "a", &[]);
    assert_eq!((&restored["ticks"], &restored["present"]), (&540.into(), &60.into()));
    let summary = site.run(0, &["query", "summary", "--table=bars", "--json"]).code(0).json();
    assert_eq!(summary["total_ticks"], 540);
    assert!(!file.exists());
}

#[test]
fn loss_stays_on_record_and_its_ticks_return_with_the_node_that_was_given_up() {
    let mut site = one_copy(3);
    feed(&site, ROWS);
    site.end([2], Signal::KILL);
    wait_without(&mut site, 0, "c");
    site.run(0, &["recover"]).code(2).reports(&["would begin empty; in table 0: S"]);
    site.run(0, &["recover", "--accept-loss"]).code(0);
    site.end([0, 1], Signal::KILL);
    site.start(site.all());
    site.wait_calm();
    let losses = site.run(1, &["losses", "--json"]).code(0).json();
    let symbols = losses["losses"][0]["symbols"].as_array().unwrap();
    let each = ROWS / data::SYMBOLS;
    let summary = site.until("an answer", |site| site.summary(0));
    assert!(symbols.iter().all(|name| summary["symbols"][name.as_str().unwrap()].is_null()));
    assert_eq!(
        symbols.len() + summary["symbols"].as_object().unwrap().len(),
        data::SYMBOLS as usize
    );
    site.run(1, &["export"]).code(1).reports(&["may be lost"]);

    // What is deleted meanwhile stays deleted.
    let deleted = symbols[0].as_str().unwrap();
    site.run(0, &["delete", deleted, "--yes"]).code(0);
    wait_problem(&mut site, "node c has set aside");
    assert!(restore(&site, "c", &[])["deleted"].as_u64() >= Some(each));
    assert_eq!(feed(&site, ROWS), 0);
    site.run(0, &["losses", "--clear"]).code(0);
    assert_eq!(feed(&site, 2 * ROWS), ROWS);
    let rest =
        (0..2 * ROWS).filter(|row| *row >= ROWS || format!("S{}", row % data::SYMBOLS) != deleted);
    super::assert_summary(&mut site, &data::made_summary(rest));
}

#[test]
fn interrupted_feed_does_not_double_restored_rows() {
    let mut site = one_copy(3);
    // The feed stores its rows, and then waits for the disk before it keeps its position.
    site.nodes[2].disk().faults.set(Fault::JournalSyncMillis, super::ENDLESS);
    let interrupted = site.feed(&file(&site, 1_000));
    site.until("all rows", |site| site.summary(0).filter(|it| it["total_ticks"] == 1_000));
    drop(interrupted);
    site.end([2], Signal::KILL);
    site.nodes[2].disk().faults.clear();
    wait_without(&mut site, 0, "c");
    site.run(0, &["recover", "--accept-loss"]).code(0);
    site.start([2]);
    site.wait_calm();
    wait_problem(&mut site, "node c has set aside");
    restore(&site, "c", &[]);
    site.run(0, &["losses", "--clear"]).code(0);
    assert_eq!(feed(&site, 2_000), 1_000);
    assert_rows(&mut site, 2_000);
}

#[test]
fn journal_of_another_cluster_adds_only_what_is_missing() {
    let mut site = Site::small(1).started();
    let mut other = Site::small(1).started();
    feed(&site, ROWS);
    feed(&other, 2 * ROWS);
    other.feed_with(&file(&other, ROWS), &["--again"]).wait(LONG).code(0);
    let dir = other.path().join("a").display().to_string();
    site.run(0, &["journal", "restore", &dir]).code(1).reports(&["not of this cluster"]);
    site.run(0, &["journal", "restore", "--all", &dir]).code(1).reports(&["a node runs"]);
    other.end([0], Signal::KILL);
    for sent in [2 * ROWS, 0] {
        assert_eq!(restore(&site, &dir, &["--all"])["ticks"], sent);
        assert_eq!(ticks(&mut site), 3 * ROWS, "ticks that were there twice are so again");
    }
    let deleted = site.run(0, &["delete", "S0", "--yes", "--json"]).code(0).json()["ticks"].take();
    assert_eq!(restore(&site, &dir, &["--all"])["undecided"], deleted);
}

#[test]
fn restore_of_a_journal_without_its_root_sends_the_ticks_and_fails() {
    let mut damaged = Site::small(1).started();
    feed(&damaged, ROWS);
    damaged.end([0], Signal::KILL);
    let dir = damaged.path().join("a");
    fs::remove_file(dir.join("journal/journal")).unwrap();
    let mut site = Site::small(1).started();

    let ended = site.run(0, &["journal", "restore", "--all", dir.to_str().unwrap()]);

    ended.code(1).reports(&["whole shards may be missing"]);
    assert_eq!(ticks(&mut site), ROWS);
}

#[test]
fn restore_of_a_journal_without_names_doubles_no_tick_unless_told() {
    let mut damaged = Site::small(1).started();
    feed(&damaged, ROWS);
    damaged.end([0], Signal::KILL);
    let dir = damaged.path().join("a");
    fs::write(dir.join("journal/symbols-0"), "").unwrap();
    fs::remove_file(dir.join("control.redb")).unwrap();
    let mut site = Site::small(1).started();
    feed(&site, ROWS);
    let dir = dir.to_str().unwrap();

    site.run(0, &["journal", "restore", "--all", dir]).code(1).reports(&["--with-unnamed"]);
    assert_eq!(ticks(&mut site), ROWS);

    site.run(0, &["journal", "restore", "--all", "--with-unnamed", dir]).code(1).reports(&["#1"]);
    assert_eq!(ticks(&mut site), 2 * ROWS);
}

#[test]
fn grown_file_is_fed_beside_deletions_and_revives_no_row() {
    let mut site = Site::small(1).started();
    feed(&site, ROWS);
    let mut deleted = 0;
    for round in 0..8 {
        let rows = ROWS + 100 * round;
        if round % 2 == 1 {
            // After a loss, the feed compares the rows.
            site.end([0], Signal::KILL);
            site.back_up(0, "journal");
            site.start([0]);
            site.wait_calm();
            feed(&site, rows - 50);
            site.end([0], Signal::TERM);
            site.put_back(0, "journal");
            site.start([0]);
            site.wait_calm();
        }
        let feeding = site.feed(&file(&site, rows));
        for symbol in 6 * round..6 * (round + 1) {
            let end = (data::START_NS + 1_000).to_string();
            let command = ["delete", &format!("S{symbol}"), "--to", &end, "--yes", "--json"];
            deleted += site.run(0, &command).code(0).json()["ticks"].as_u64().unwrap();
        }
        feeding.wait(LONG).code(0);
        assert_eq!(ticks(&mut site), rows - deleted, "round {round}");
    }
}

#[test]
fn restore_beside_deletions_revives_no_tick() {
    let mut site = Site::small(1).started();
    feed(&site, 10 * ROWS);
    site.end([0], Signal::TERM);
    let copy = site.back_up(0, "");
    site.start([0]);
    site.wait_calm();

    let at = &site.nodes[0].address;
    let restoring =
        site.spawn(&["journal", "restore", "--all", copy.to_str().unwrap(), "--at", at]);
    for symbol in 0..5 {
        site.run(0, &["delete", &format!("S{symbol}"), "--yes"]).code(0);
    }

    let ended = restoring.wait(LONG);
    assert!(ended.status.success() || ended.stderr.contains("deleted since the scan began"));
    assert_eq!(ticks(&mut site), 9 * ROWS);
}

#[test]
fn node_whose_symbols_have_other_ids_by_now_does_not_mix_them_up() {
    let mut site = Site::small(1).started();
    let [log, old, journal, away] =
        ["a/control.redb", "old", "a/journal", "away"].map(|name| site.path().join(name));
    site.end([0], Signal::KILL);
    fs::copy(&log, &old).unwrap();
    site.start([0]);
    site.wait_calm();
    feed(&site, ROWS);
    site.until("the names are saved", |_| {
        fs::metadata(journal.join("symbols-0")).ok().filter(|it| it.len() > 4 * data::SYMBOLS + 64)
    });
    site.end([0], Signal::KILL);
    fs::rename(old, log).unwrap();
    fs::rename(&journal, &away).unwrap();
    site.start([0]);
    site.wait_calm();
    feed_other(&site, ROWS + 1..ROWS + 2);
    site.end([0], Signal::KILL);
    fs::remove_dir_all(&journal).unwrap();
    fs::rename(&away, &journal).unwrap();
    site.start([0]);
    site.ended(0).unwrap().code(1).reports(&["\"S0\"", "journal restore --all"]);
    fs::rename(&journal, &away).unwrap();
    site.start([0]);
    site.wait_calm();
    restore(&site, "away", &["--all"]);
    assert_rows(&mut site, ROWS);
}

/// b is put back from a backup while c is away. c returns after so many further entries.
#[track_caller]
fn return_to_old_majority(entries: usize) {
    let mut site = Site::small(3).started();
    feed(&site, ROWS);
    site.end(site.all(), Signal::KILL);
    site.back_up(1, "");
    // So many elections give c entries of every term that a and b will use.
    for _ in 0..4 {
        site.end(site.running(), Signal::KILL);
        site.start([1, 2]);
        [1, 2].into_iter().for_each(|node| wait_without(&mut site, node, "a"));
    }
    feed(&site, 2 * ROWS);
    site.end([1, 2], Signal::KILL);
    site.put_back(1, "");
    site.start([0, 1]);
    [0, 1].into_iter().for_each(|node| wait_without(&mut site, node, "c"));
    // The term of c would win an election.
    (0..entries).for_each(|_| drop(site.run(0, &["weight", "a", "100"]).code(0)));
    site.start([2]);
    site.wait_calm();
    let fork = site.remedy(0, "node c had decisions that the cluster lacks");
    site.remedy(0, "node c has set aside").run(&site, "journal restore");
    let problems = site.status(0).expect("a status")["problems"].to_string();
    for words in ["a", "b"].map(|node| format!("node {node} has set aside")) {
        if problems.contains(&words) {
            site.remedy(0, &words).run(&site, "journal restore");
        }
    }
    assert_rows(&mut site, 2 * ROWS);
    site.remedy(0, "noticed at").run(&site, "losses --clear");
    fork.run(&site, "rm ");
    site.wait_healthy();
    assert_rows(&mut site, 2 * ROWS);
}

#[test]
fn node_with_a_longer_log_than_a_majority_from_a_backup_returns_by_itself() {
    return_to_old_majority(0);
}

#[test]
fn ticks_come_back_after_a_majority_has_formed_on_an_old_control_log() {
    return_to_old_majority(200);
}

#[test]
fn ticks_of_unknown_age_are_neither_undeleted_nor_destroyed() {
    let mut site = Site::small(3);
    site.nodes[0].more.extend(["--copies".into(), "3".into()]);
    let mut site = site.started();
    let each = ROWS / data::SYMBOLS;
    feed(&site, ROWS);
    site.end([2], Signal::KILL);
    fs::remove_file(site.path().join("c/control.redb")).unwrap();
    site.start([2]);
    site.wait_calm();
    wait_problem(&mut site, "node c has set aside 10,000");
    site.run(0, &["delete", "S0", "--yes"]).code(0);
    assert_eq!(restore(&site, "c", &[])["undecided"], each);
    assert_eq!(ticks(&mut site), ROWS - each);
    assert_eq!(restore(&site, "c", &["--with-deleted"])["ticks"], each);
    assert_rows(&mut site, ROWS);
    site.until("no problem", |site| site.status(1).filter(|it| it["problem"].is_null()));
}
