//! Slips of operators and of their jobs, none of which may cost a tick.

use super::{
    SHORT_LOG, assert_no_loss, assert_rows, crash, feed, file, journaled, wait_checkpoint,
};
use crate::failover::reports::problems_in;
use crate::forks::feed_symbol;
use rustix::io::Errno;
use rustix::process::Signal;
use std::fs;
use zepto_tests::harness::faults::Fault;
use zepto_tests::harness::{LONG, Site};

const ROWS: u64 = 10_000;

fn remove_files(site: &Site, ending: &str) {
    site.nodes.iter().for_each(|node| node.disk().remove_files(ending));
}

fn wait_logged(site: &mut Site, words: &str) {
    site.until(words, |site| {
        site.nodes.iter().all(|node| node.log().contains(words)).then_some(())
    });
}

#[test]
fn removed_logs_are_written_again() {
    let mut site = journaled(2, "");
    feed(&site, ROWS);
    remove_files(&site, ".blocks");
    wait_logged(&mut site, "removed or replaced");
    feed(&site, 2 * ROWS);
    crash(&mut site);
    assert_rows(&mut site, 2 * ROWS);
    assert_no_loss(&mut site);
}

#[test]
fn folder_that_is_removed_just_before_a_stop_is_written_again() {
    // Only the memory can give the ticks again, so the empty table keeps them there.
    let mut site = Site::small(1).with_config(&format!("{SHORT_LOG}[retention]\n")).started();
    feed(&site, ROWS);
    wait_checkpoint(&mut site, 0);
    fs::rename(site.path().join("a/journal"), site.path().join("away")).unwrap();
    assert!(site.end([0], Signal::TERM));
    fs::remove_dir_all(&site.nodes[0].folder).unwrap();
    site.start([0]);
    assert_rows(&mut site, ROWS);
    assert_no_loss(&mut site);
}

#[test]
fn backup_of_a_running_node_does_not_overwrite_other_copies() {
    let mut site = journaled(3, "");
    feed(&site, ROWS);
    site.back_up(1, "");
    feed(&site, 2 * ROWS);
    site.end(site.all(), Signal::KILL);
    site.put_back(1, "");
    site.start([0, 1]);
    site.until("b is active without c", |site| {
        let members = site.status(1)?["members"].take();
        (members[1]["state"] == "ACTIVE" && members[2]["state"] == "DEAD").then_some(())
    });
    assert!(site.nodes[1].log().contains("was copied"));
    site.start([2]);
    assert_rows(&mut site, 2 * ROWS);
    assert_no_loss(&mut site);
}

#[test]
fn old_control_log_does_not_give_ticks_to_other_symbols() {
    let mut site = Site::small(1).started();
    let [log, old] = ["a/control.redb", "old"].map(|name| site.path().join(name));
    feed(&site, 2);
    site.end([0], Signal::TERM);
    fs::copy(&log, &old).unwrap();
    site.start([0]);
    site.wait_calm();
    feed(&site, ROWS);
    site.end([0], Signal::TERM);
    fs::rename(old, log).unwrap();
    site.start([0]);
    assert_rows(&mut site, ROWS);
}

#[test]
fn new_symbol_does_not_get_the_ticks_of_one_whose_name_is_lost() {
    let mut site = Site::small(1).started();
    feed_symbol(&site, "YM");
    site.end([0], Signal::TERM);
    let paths = ["a/control.redb", "a/journal/symbols-0"].map(|name| site.path().join(name));
    let old = paths.each_ref().map(|path| fs::read(path).unwrap());
    site.start([0]);
    site.wait_calm();
    feed_symbol(&site, "ES");
    site.end([0], Signal::KILL);
    paths.iter().zip(old).for_each(|(path, bytes)| fs::write(path, bytes).unwrap());
    site.start([0]);
    site.wait_calm();
    feed_symbol(&site, "NQ");
    let symbols = &site.summary(0).unwrap()["symbols"];
    assert_eq!(["YM", "#2", "NQ"].map(|name| &symbols[name]["ticks"]), [1, 1, 1]);
}

#[test]
fn file_in_place_of_the_folder_is_a_failed_disk() {
    let mut site = Site::small(1).started();
    site.signal(0, Signal::STOP);
    fs::rename(site.path().join("a/journal"), site.path().join("away")).unwrap();
    fs::write(site.path().join("a/journal"), "").unwrap();
    site.signal(0, Signal::CONT);
    site.until("a failure", |site| site.status(0).filter(|it| it["journal"]["state"] == "failed"));
}

#[test]
fn start_on_a_failing_disk_changes_nothing() {
    let mut site = journaled(1, "");
    feed(&site, ROWS);
    site.end([0], Signal::KILL);
    let files = site.nodes[0].disk().files("");
    site.nodes[0].disk().faults.set(Fault::JournalSyncError, Errno::IO.raw_os_error().into());
    site.start([0]);
    site.ended(0).unwrap().code(1).reports(&[
        ".blocks",
        "Input/output error",
        "no file was changed",
    ]);
    assert_eq!(site.nodes[0].disk().files(""), files);
    site.nodes[0].disk().faults.clear();
    site.start([0]);
    assert_rows(&mut site, ROWS);
    assert_no_loss(&mut site);
}

#[test]
fn second_process_cannot_use_the_same_folder() {
    let site = Site::small(1);
    let config = format!("[journal]\ndir = {:?}\n", site.path().join("apart"));
    let mut site = site.with_config(&config).started();
    let mut twin = Site::small(1);
    feed(&site, ROWS);
    twin.nodes[0].config = config;
    twin.start([0]);
    twin.ended(0).unwrap().code(1).reports(&["apart", "uses it"]);
    crash(&mut site);
    assert_rows(&mut site, ROWS);
}

#[test]
fn founder_on_an_empty_disk_is_reported_and_gets_no_tick() {
    let mut site = Site::small(3).started();
    feed(&site, ROWS);
    let data_dir = site.path().join("a");
    let cluster = |site: &mut Site, node| {
        site.until("a status", |site| site.status(node))["cluster"].as_str().unwrap().to_owned()
    };
    site.end([0], Signal::KILL);
    fs::remove_dir_all(&data_dir).unwrap();
    site.start([0]);
    let both = [cluster(&mut site, 0), cluster(&mut site, 1)];
    let words = ["two clusters", &both[0], &both[1]];
    site.feed(&file(&site, 2 * ROWS)).wait(LONG).code(1).reports(&words);
    site.run(1, &["copies", "1", "--at", &site.nodes[0].address]).code(1).reports(&words);
    for node in site.all() {
        site.until("the problem names both clusters", |site| {
            let status = site.run(node, &["status"]).stdout;
            words.iter().all(|it| problems_in(&status).contains(it)).then_some(())
        });
    }

    // On a directory that exists, the node gets seeds.
    site.end([0], Signal::KILL);
    fs::remove_dir_all(&data_dir).unwrap();
    fs::create_dir(&data_dir).unwrap();
    site.start([0]);
    site.wait_calm();
    feed(&site, 2 * ROWS);
    assert_rows(&mut site, 2 * ROWS);
    site.until("no problem", |site| site.status(1).filter(|status| status["problem"].is_null()));
}

#[test]
fn weight_that_would_stall_ticks_is_refused() {
    let site = Site::small(2).started();
    site.run(0, &["weight", "b", "0"]).code(1).reports(&["too few nodes", "1 of 2"]);
    site.run(0, &["copies", "1"]).code(0);
    site.run(0, &["weight", "b", "0"]).code(0);
    site.run(0, &["weight", "a", "0"]).code(1).reports(&["0 of 1"]);
}
