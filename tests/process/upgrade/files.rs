//! What earlier releases have left on disk: the new program opens it, and has every tick of it.

use super::released::{FIRST, FOURTH, Release, SECOND, THIRD};
use super::{NEWEST, check_symbol, export};
use crate::journal;
use rustix::process::Signal;
use serde_json::Value;
use std::collections::BTreeSet;
use std::path::PathBuf;
use zepto_core::symbols;
use zepto_snapshot::manifest::Manifest;
use zepto_tests::harness::{SOON, Site, data, system};

/// Three nodes on the directories of an archive. They do not run yet.
fn unpack(release: Release, archive: &str) -> Site {
    let site = Site::new(3);
    release.unpack(archive, site.path());
    site
}

/// Starts all nodes, and waits until the cluster is upgraded and calm.
#[track_caller]
fn open(site: &mut Site) {
    site.start(site.all());
    site.until("the newest cluster version", |site| {
        site.run(0, &["status"]).stdout.contains(&format!(", version {NEWEST},")).then_some(())
    });
    site.wait_calm();
}

/// Checks that b is in a zone and c has a weight, and returns the status.
#[track_caller]
fn check_members(site: &Site, weight: u32) -> Value {
    let status = site.status(1).expect("an answer");
    let members = status["members"].as_array().expect("members");
    let member = |name| members.iter().find(|member| member["name"] == name).expect("a member");
    assert_eq!(member("b")["zone"], "rack-2");
    assert_eq!(member("c")["weight"], weight);
    assert_eq!((&status["partitions"], &status["copies"]), (&4096.into(), &2.into()));
    status
}

#[test]
fn first_release_data_can_be_opened() {
    let mut site = unpack(FIRST, "datadirs");
    // This release did not keep them over a restart.
    site.nodes[1].more = vec!["--zone=rack-2".into()];
    site.nodes[2].more = vec!["--weight=200".into()];
    open(&mut site);
    let status = check_members(&site, 200);
    assert_eq!(status["cluster"], "f463f1b64a2caaa7b797736ac94b3886");
    assert_eq!(status["symbols"], 3);
    // This cluster has issued the id 0.
    check_symbol(&site.nodes[1].address, "spot:BTCUSDT", symbols::ZERO);
}

#[test]
fn second_release_data_can_be_opened() {
    let mut site = unpack(SECOND, "datadirs");
    open(&mut site);
    let status = check_members(&site, 150);
    assert_eq!(status["cluster"], "594c5b64827947a134ee226e5297cc05");
    assert_eq!(status["symbols"], 4);
    check_symbol(&site.nodes[1].address, "spot:BTCUSDT", 1);
}

/// The journals have checkpoints and a deletion. They are from another boot, so the nodes warn as
/// after a power cut.
#[track_caller]
fn check_journals(release: Release, mut site: Site, cluster: &str) {
    open(&mut site);
    for node in site.all() {
        let status = site.status(node).expect("an answer");
        assert_eq!(status["cluster"], cluster);
        assert_eq!(status["journal"]["state"], "on");
        assert_eq!(status["journal"]["damage"].as_array().map(Vec::len), Some(0), "{status}");
    }
    check_export(&site, release);
    // Now the journals are the work of both programs.
    journal::crash(&mut site);
    site.wait_calm();
    journal::assert_summary(&mut site, &release.summary());
    check_export(&site, release);
}

#[test]
fn journals_of_third_release_are_replayed() {
    check_journals(THIRD, unpack(THIRD, "datadirs"), "92a480cb125bcf9931ef49f61b29f749");
}

#[test]
fn journals_and_evicted_ticks_of_fourth_release_are_whole() {
    let mut site = unpack(FOURTH, "datadirs");
    // As when they were written, most ticks do not fit the memory.
    site.nodes.iter_mut().for_each(|node| node.more = vec!["--memory=4MiB".into()]);
    check_journals(FOURTH, site, "6c44da0ad1877c0df1c13d44f9311ac6");
}

/// The cluster has every field of every tick that a release exported, and no other tick.
#[track_caller]
fn check_export(site: &Site, release: Release) {
    let lines = export(site);
    let expected = release.export();
    assert_eq!(lines.iter().zip(&expected).find(|(line, expected)| line != expected), None);
    assert_eq!(lines.len(), expected.len());
}

/// The nodes start and have these ticks. Then they keep them, and new ones, over another night.
#[track_caller]
fn check_mornings(site: &mut Site, expected: &Value) {
    let total = expected["total_ticks"].as_u64();
    open(site);
    site.until("the ticks of the files", |site| {
        site.summary(0).filter(|summary| summary["total_ticks"].as_u64() >= total)
    });
    site.wait_calm();
    assert_eq!(site.summary(0).as_ref(), Some(expected));
    let file = site.path().join("new.csv");
    data::write(&file, (1..=1_000).map(|n| (format!("N{}", n % 20), (data::START_NS + n, n, 1))));
    assert_eq!(site.feed(&file).wait(SOON).code(0).acknowledged(), 1_000);
    let evening = site.summary(1).expect("an answer");
    assert_eq!(evening["total_ticks"].as_u64(), total.map(|n| n + 1_000));
    assert!(site.end(site.all(), Signal::TERM));
    open(site);
    assert_eq!(site.summary(2), Some(evening));
}

#[track_caller]
fn check_night(release: Release) {
    let mut site = unpack(release, "night");
    check_mornings(&mut site, &release.summary());
    for node in &site.nodes {
        assert!(!node.log().contains("DATA LOST"), "{}", node.log());
    }
}

#[test]
fn night_of_second_release_returns() {
    check_night(SECOND);
}

#[test]
fn night_of_third_release_returns() {
    check_night(THIRD);
}

#[test]
fn night_of_fourth_release_returns() {
    check_night(FOURTH);
}

/// Without one node, the cluster keeps its version. A node that restarts has not seen the
/// partitions being emptied.
#[test]
fn night_of_second_release_is_reported_as_returning_before_the_upgrade() {
    let mut site = unpack(SECOND, "night");
    let returning = |site: &Site| site.status(0).filter(|status| status["gaps"]["returning"] != 0);
    site.start([0, 1]);
    site.until("returning ticks", returning);
    site.end([0], Signal::KILL);
    site.start([0]);
    site.until("returning ticks again", returning);
    check_mornings(&mut site, &SECOND.summary());
}

/// The snapshots in all folders.
fn snapshots(site: &Site) -> Vec<PathBuf> {
    let folders = site.nodes.iter().map(|node| &node.folder);
    folders.flat_map(|folder| system::entries(folder).into_iter().map(|n| folder.join(n))).collect()
}

/// Verifies the snapshots of a night, and restores the one named `close` into a new cluster.
#[track_caller]
fn check_restore(release: Release) {
    let old = unpack(release, "night");
    let snapshots = snapshots(&old);
    let snapshots = snapshots.iter().map(|path| path.to_str().expect("a path"));
    for directory in snapshots.clone() {
        old.spawn(&["snapshot", "verify", directory]).wait(SOON).code(0);
    }
    let close: Vec<&str> = snapshots.filter(|path| path.ends_with("-close")).collect();
    assert_eq!(close.len(), 3);
    let mut site = Site::small(1);
    site.found();
    site.run(0, &[&["snapshot", "restore"], &close[..]].concat()).code(0);
    assert_eq!(site.summary(0), Some(release.summary()));
}

#[test]
fn snapshot_of_second_release_is_restored() {
    check_restore(SECOND);
}

#[test]
fn snapshot_of_third_release_is_restored() {
    check_restore(THIRD);
}

#[test]
fn snapshot_of_fourth_release_is_restored() {
    check_restore(FOURTH);
}

/// A cluster got a made file of 30,000 rows, was stopped, and was started with too little memory.
/// Its log has a return that never ended. Returns the number of rows that its files still have.
#[track_caller]
fn check_stuck_return(archive: &str) -> usize {
    let mut site = unpack(SECOND, archive);
    let mut rows = BTreeSet::new();
    for directory in snapshots(&site) {
        let sources = Manifest::read(&directory).expect("a stop").sources(&directory, |_| true);
        let ticks = data::ticks(&sources).into_iter();
        rows.extend(ticks.map(|(_, tick)| tick.event_time_ns - data::START_NS));
    }
    check_mornings(&mut site, &data::made_summary(rows.iter().copied()));
    let list = site.run(0, &["snapshot", "list"]).code(0).stdout;
    assert!(!list.contains("RUNNING"), "{list}");
    rows.len()
}

#[test]
fn return_that_second_release_stopped_ends_with_what_is_left() {
    // The second stop has replaced the complete files by the ticks that had returned.
    assert!((14_000..30_000).contains(&check_stuck_return("stopped-while-returning")));
}

#[test]
fn return_that_second_release_was_killed_in_ends_with_every_tick() {
    assert_eq!(check_stuck_return("killed-while-returning"), 30_000);
}
