//! Journals: acknowledged ticks survive the end of all processes, and synced ones a power cut.
//!
//! This file has what the tests share. Most of them feed one file of made rows, which grows.

mod bounds;
mod damage;
mod disks;
mod export;
mod kills;
mod power;
mod setting;
mod slips;
mod surplus;
mod verify;

pub use damage::with_half_a_log;
use rustix::process::Signal;
use serde_json::Value;
use std::path::PathBuf;
use zepto_tests::harness::disk::Unsynced;
use zepto_tests::harness::faults::{Fault, STALLED};
use zepto_tests::harness::{LONG, Process, SOON, Site, data, eventually};

/// A checkpoint after about 4,000 ticks.
pub const SHORT_LOG: &str = "[journal]\ncheckpoint_bytes = \"64KiB\"\n";
/// No checkpoint, so that only the log has the ticks.
pub const LONG_LOG: &str = "[journal]\ncheckpoint_bytes = \"64MiB\"\n";
/// A sync that takes so many milliseconds does not end within a test.
const ENDLESS: i64 = i64::MAX;

/// A running cluster whose disks can fail and lose power.
#[track_caller]
pub fn journaled(nodes: usize, config: &str) -> Site {
    Site::small(nodes).with_disks().with_config(config).started()
}

/// The same without history, so that all ticks are in memory.
#[track_caller]
pub fn in_memory(nodes: usize, config: &str) -> Site {
    let mut site = Site::small(nodes);
    site.has_history = false;
    site.add_disks();
    site.with_config(config).started()
}

/// A [`journaled`] cluster with one copy of each partition.
#[track_caller]
pub fn one_copy(nodes: usize) -> Site {
    let mut site = Site::small(nodes);
    site.nodes[0].more.extend(["--copies".into(), "1".into()]);
    site.add_disks();
    site.started()
}

/// The file that is fed, now with so many rows.
pub fn file(site: &Site, rows: u64) -> PathBuf {
    let file = site.path().join("ticks.csv");
    data::write_made(&file, 0..rows);
    file
}

/// Feeds the file up to so many rows. Returns how many were acknowledged now.
#[track_caller]
pub fn feed(site: &Site, rows: u64) -> u64 {
    site.feed(&file(site, rows)).wait(LONG).code(0).acknowledged()
}

/// The first answer of every running node to `query summary` is this one.
#[track_caller]
pub fn assert_summary(site: &mut Site, expected: &Value) {
    for node in site.running() {
        let summary = site.until("an answer", |site| site.summary(node));
        assert_eq!(summary["total_ticks"], expected["total_ticks"], "asked through node {node}");
        assert_eq!(summary, *expected, "asked through node {node}");
    }
}

/// The first answer of every running node has each of so many rows once.
#[track_caller]
pub fn assert_rows(site: &mut Site, rows: u64) {
    assert_summary(site, &data::made_summary(0..rows));
}

/// Each symbol has its first rows, without a hole and each once. Returns the number of all.
#[track_caller]
fn first_rows(site: &mut Site) -> u64 {
    let node = site.running()[0];
    let summary = site.until("an answer", |site| site.summary(node));
    let rows = (0..data::SYMBOLS).flat_map(|symbol| {
        let ticks = summary["symbols"][format!("S{symbol}")]["ticks"].as_u64().unwrap_or(0);
        (0..ticks).map(move |tick| symbol + tick * data::SYMBOLS)
    });
    assert_eq!(summary, data::made_summary(rows));
    summary["total_ticks"].as_u64().expect("a number")
}

/// No node reports a loss, or has ever logged one.
#[track_caller]
fn assert_no_loss(site: &mut Site) {
    for node in site.running() {
        let status = site.until("a status", |site| site.status(node));
        assert_eq!(status["gaps"]["lost"].as_array().map(Vec::len), Some(0), "{}", status["gaps"]);
    }
    for node in &site.nodes {
        let log = node.log();
        assert!(!log.contains("DATA LOST") && !log.contains("TICKS MAY BE MISSING"), "{log}");
    }
}

/// What the status of a node says about its journal.
#[track_caller]
fn journal(site: &mut Site, node: usize) -> Value {
    site.until("a status", |site| site.status(node))["journal"].take()
}

/// Waits until a node has completed a checkpoint.
#[track_caller]
pub fn wait_checkpoint(site: &mut Site, node: usize) {
    site.until("a checkpoint", |site| {
        let counters = site.status(node)?["journal"]["counters"].take();
        (counters["checkpoint_bytes"].as_u64() > Some(0)).then_some(())
    });
}

/// Sets a fault of all disks.
fn set_all(site: &Site, fault: Fault, value: i64) {
    site.nodes.iter().for_each(|node| node.disk().faults.set(fault, value));
}

/// Starts a feed, and waits until a journal stands still within a write, after so many bytes.
#[track_caller]
pub fn stalled_feed(site: &Site, node: usize, bytes: i64, rows: u64, more: &[&str]) -> Process {
    site.nodes[node].disk().faults.set(Fault::JournalStallsAfter, bytes);
    let feed = site.feed_with(&file(site, rows), more);
    wait_stalled(site, node);
    feed
}

#[track_caller]
pub fn wait_stalled(site: &Site, node: usize) {
    let faults = &site.nodes[node].disk().faults;
    eventually("the journal stands still", SOON, || {
        (faults.get(Fault::JournalStallsAfter) == STALLED).then_some(())
    });
}

/// Ends a feed that cannot go on. Returns its acknowledged rows.
#[track_caller]
fn interrupt(feed: Process) -> u64 {
    feed.signal(Signal::INT);
    feed.wait(LONG).acknowledged()
}

/// Kills all nodes, and ends the faults of their disks.
#[track_caller]
pub fn kill_all(site: &mut Site) {
    site.end(site.all(), Signal::KILL);
    site.nodes.iter().for_each(|node| node.disk().faults.clear());
}

/// Cuts the power of all nodes.
#[track_caller]
pub fn cut_power(site: &mut Site) {
    kill_all(site);
    site.nodes.iter().for_each(|node| node.disk().cut_power(Unsynced::Lost));
}

/// Kills all nodes and starts them again.
#[track_caller]
pub fn crash(site: &mut Site) {
    site.end(site.all(), Signal::KILL);
    site.start(site.all());
}
