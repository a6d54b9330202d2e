//! A wall clock that jumps deletes no tick, and ends no schedule.

use crate::journal::{in_memory, journaled};
use core::time::Duration;
use rustix::process::Signal;
use zepto_core::time::DAY_NS;
use zepto_tests::harness::faults::{Fault, Faults};
use zepto_tests::harness::host::arguments;
use zepto_tests::harness::process::zepto_host;
use zepto_tests::harness::{Host, LONG, Site, data, eventually, pause, run};

const TICKS: u64 = 1_000;
/// Longer than a node takes to look for old ticks.
const A_WHILE: Duration = Duration::from_secs(3);

fn set_ahead(site: &Site, days: i64) {
    site.nodes[0].disk().faults.set(Fault::ClockAhead, days * 86_400);
}

fn feed_last_four_days(site: &Site) {
    let first_ns = jiff::Timestamp::now().as_nanosecond() as u64 - 4 * DAY_NS;
    let trade = |row| ("ES".to_owned(), (first_ns + row * (4 * DAY_NS / TICKS), 1, 1));
    let file = site.path().join("days.csv");
    data::write(&file, (0..TICKS).map(trade));
    site.feed(&file).wait(LONG).code(0);
}

#[track_caller]
fn assert_all_stay(site: &mut Site) {
    pause(A_WHILE);
    assert_eq!(site.until("an answer", |site| site.summary(0))["total_ticks"], TICKS);
}

fn jump(site: &mut Site, days: i64) {
    set_ahead(site, days);
    site.until("a warning", |site| site.nodes[0].log().contains("has jumped").then_some(()));
}

#[test]
fn clock_that_is_days_ahead_deletes_no_history() {
    let mut site = journaled(1, "");
    feed_last_four_days(&site);
    site.run(0, &["history", "keep", "5d", "--yes"]).code(0);
    jump(&mut site, 6);
    site.run(0, &["history", "keep", "5d", "--yes"]).code(0);
    assert_all_stay(&mut site);
    for days in [3, 6] {
        assert!(site.end([0], Signal::TERM));
        set_ahead(&site, days);
        site.start([0]);
        site.until("an answer", |site| site.summary(0));
        assert_all_stay(&mut site);
    }
    let remedy = site.remedy(0, "old ticks are not deleted");
    remedy.step("check the clocks");
    remedy.run_with(&site, "history keep", "AGE", "5d");
    site.wait_healthy();
}

#[test]
fn clock_that_jumps_drops_no_ticks_from_memory() {
    let mut site = in_memory(1, "[retention]\nage_ms = 432000000\n");
    feed_last_four_days(&site);
    jump(&mut site, 6);
    assert_all_stay(&mut site);
    assert!(site.end([0], Signal::TERM));
    set_ahead(&site, 6);
    site.start([0]);
    site.wait_calm();
    assert_all_stay(&mut site);
}

#[test]
fn scheduled_snapshots_go_on_after_the_clock_was_a_year_ahead() {
    let directory = tempfile::tempdir().unwrap();
    let config = directory.path().join("a.toml");
    std::fs::write(&config, "[snapshots]\nevery_minutes = 60\nkeep = 1\n").unwrap();
    let more = ["--config", config.to_str().unwrap()];
    let command = zepto_host(arguments("a", &directory.path().join("a"), &[], &more));
    let (process, faults) = Faults::spawn(command, directory.path());
    let node = Host::serving("a", process);
    node.wait_ready();
    let made = data::make(directory.path(), TICKS);
    run(["feed", made.file.to_str().unwrap(), "--to", &node.address], LONG).code(0);
    let complete = |number: usize| {
        let list = node.run(&["snapshot", "list", "--json"]).code(0).json();
        let mut all = list["snapshots"].as_array()?.clone();
        all.retain(|it| it["state"] == "COMPLETE" || it["state"] == "DELETED");
        all.sort_by_key(|it| it["id"].as_u64());
        Some(all.get(number).filter(|it| it["state"] == "COMPLETE")?["name"].as_str()?.to_owned())
    };
    faults.set(Fault::ClockAhead, 365 * 86_400);
    eventually("a snapshot of next year", LONG, || complete(0));
    faults.clear();
    let name = eventually("a snapshot of today", LONG, || complete(1));
    pause(A_WHILE);
    assert!(directory.path().join("a/snapshots").join(&name).exists(), "the last one is kept");
    assert!(node.run(&["status"]).stdout.contains(&name));
}
