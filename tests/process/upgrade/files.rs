//! What earlier releases have left on disk: the new program opens it, and has every tick of it.

use super::released::{FIFTH, FIRST, FOURTH, Release, SECOND, THIRD};
use super::state::check_tables;
use super::{check_symbol, export, open};
use crate::journal;
use core::time::Duration;
use rustix::process::Signal;
use serde_json::Value;
use std::collections::BTreeSet;
use std::path::PathBuf;
use zepto_core::symbols;
use zepto_snapshot::manifest::Manifest;
use zepto_tests::harness::{SOON, Site, data, pause, system};

/// Three nodes on the directories of an archive. They do not run yet.
pub fn unpack(release: Release, archive: &str) -> Site {
    let mut site = Site::new(3);
    release.unpack(archive, site.path());
    if release.commit == FIRST.commit {
        // This release did not keep them over a restart.
        site.nodes[1].more = vec!["--zone=rack-2".into()];
        site.nodes[2].more = vec!["--weight=200".into()];
    } else if archive == "datadirs" && release.name != FIRST.name {
        // As when they were written, most ticks do not fit the memory.
        site.nodes.iter_mut().for_each(|node| node.more = vec!["--memory=4MiB".into()]);
    }
    site
}

/// Checks that b is in a zone and c has a weight, and returns the status.
#[track_caller]
pub fn check_members(site: &Site, weight: u32) -> Value {
    let status = site.status(1).expect("an answer");
    let members = status["members"].as_array().expect("members");
    let member = |name| members.iter().find(|member| member["name"] == name).expect("a member");
    assert_eq!(member("b")["zone"], "rack-2");
    assert_eq!(member("c")["weight"], weight);
    assert_eq!(status["copies"], 2);
    status
}

/// A cluster of the first release has its identity, its members and its symbols.
#[track_caller]
fn check_first(mut site: Site, cluster: &str) {
    open(&mut site);
    let status = check_members(&site, 200);
    assert_eq!(status["cluster"], cluster);
    assert_eq!((&status["partitions"], &status["symbols"]), (&4096.into(), &3.into()));
    // This cluster has issued the id 0.
    check_symbol(&site.nodes[1].address, "spot:BTCUSDT", symbols::ZERO);
}

#[track_caller]
fn check_second(mut site: Site) {
    open(&mut site);
    let status = check_members(&site, 150);
    assert_eq!(status["cluster"], "594c5b64827947a134ee226e5297cc05");
    assert_eq!((&status["partitions"], &status["symbols"]), (&4096.into(), &4.into()));
    check_symbol(&site.nodes[1].address, "spot:BTCUSDT", 1);
}

/// The cluster whose nodes the first release was killed in.
const FIRST_CLUSTER: &str = "f463f1b64a2caaa7b797736ac94b3886";

#[test]
fn first_release_data_can_be_opened() {
    check_first(unpack(FIRST, "datadirs"), FIRST_CLUSTER);
}

#[test]
fn night_of_first_release_keeps_its_cluster() {
    check_first(unpack(FIRST, "night"), "1dc724dc50062399ad6dafe09fc2da4c");
}

#[test]
fn second_release_data_can_be_opened() {
    check_second(unpack(SECOND, "datadirs"));
}

/// The journals have checkpoints and a deletion. They are from another boot, so the nodes warn as
/// after a power cut.
#[track_caller]
fn check_journals(release: Release, cluster: &str) -> Site {
    let mut site = unpack(release, "datadirs");
    open(&mut site);
    for node in site.all() {
        let status = site.status(node).expect("an answer");
        assert_eq!(status["cluster"], cluster);
        assert_eq!(status["journal"]["state"], "on");
        assert_eq!(status["journal"]["damage"].as_array().map(Vec::len), Some(0), "{status}");
    }
    assert_migrated(&site);
    let expected = release.lines("export");
    assert_lines(&export(&site, "0"), &expected);
    // Now the journals are the work of both programs.
    journal::crash(&mut site);
    site.wait_calm();
    journal::assert_summary(&mut site, &release.summary());
    assert_lines(&export(&site, "0"), &expected);
    site
}

#[track_caller]
fn assert_migrated(site: &Site) {
    for node in &site.nodes {
        let names = system::entries(&site.path().join(&node.name).join("journal"));
        let is_old = |name: &String| name.ends_with(".log") || name.ends_with(".parquet");
        assert!(!names.iter().any(|name| is_old(name) && !name.starts_with("aside-")), "{names:?}");
    }
}

#[test]
fn journals_of_third_release_are_replayed() {
    check_journals(THIRD, "92a480cb125bcf9931ef49f61b29f749");
}

#[test]
fn journals_and_evicted_ticks_of_fourth_release_are_whole() {
    check_journals(FOURTH, "6c44da0ad1877c0df1c13d44f9311ac6");
}

#[test]
fn journals_evicted_ticks_and_tables_of_fifth_release_are_whole() {
    check_tables(&check_journals(FIFTH, "03f0ceb37d93dc71fdab5526041ec141"));
}

/// An export has every field of every tick that a release exported, and no other tick.
#[track_caller]
pub fn assert_lines(lines: &[String], expected: &[String]) {
    assert_eq!(lines.iter().zip(expected).find(|(line, expected)| line != expected), None);
    assert_eq!(lines.len(), expected.len());
}

#[test]
fn half_converted_journals_are_exported_and_migrated() {
    for release in [FOURTH, FIFTH] {
        let mut site = Site::new(1);
        release.unpack("half-converted", site.path());
        let directory = site.path().join("a").display().to_string();
        let exported = site.spawn(&["journal", "export", &directory]).wait(SOON).code(0);
        assert_eq!(exported.stdout.lines().count(), 2_001, "a header and the ticks");
        open(&mut site);
        assert_migrated(&site);
        journal::assert_rows(&mut site, 2_000);
        assert_eq!(journal::feed(&site, 2_100), 100);
    }
}

/// Kills all nodes during their first starts, each time later, until one has begun to serve.
fn interrupted(release: Release, archive: &str) -> Site {
    let mut site = unpack(release, archive);
    let mut after = Duration::from_millis(20);
    loop {
        site.start(site.all());
        pause(after);
        let serves = site.nodes.iter().any(|node| node.has_announced());
        site.end(site.all(), Signal::KILL);
        if serves {
            return site;
        }
        assert!(after < SOON, "no node serves");
        after = after * 3 / 2;
    }
}

#[track_caller]
fn check_interrupted(release: Release, archive: &str) {
    let mut site = interrupted(release, archive);
    open(&mut site);
    let expected = release.summary();
    site.until("the ticks of the files", |site| {
        site.summary(0).filter(|it| it["total_ticks"].as_u64() >= expected["total_ticks"].as_u64())
    });
    journal::assert_summary(&mut site, &expected);
}

#[test]
fn kills_in_the_first_start_keep_the_cluster_of_first_release() {
    check_first(interrupted(FIRST, "datadirs"), FIRST_CLUSTER);
}

#[test]
fn kills_in_the_first_start_keep_the_cluster_and_the_night_of_second_release() {
    check_second(interrupted(SECOND, "datadirs"));
    check_interrupted(SECOND, "night");
}

#[test]
fn kills_in_the_first_start_keep_the_ticks_of_third_release() {
    check_interrupted(THIRD, "datadirs");
    check_interrupted(THIRD, "night");
}

#[test]
fn kills_in_the_first_start_keep_the_ticks_of_fourth_release() {
    check_interrupted(FOURTH, "datadirs");
}

#[test]
fn kills_in_the_first_start_keep_the_ticks_of_fifth_release() {
    check_interrupted(FIFTH, "datadirs");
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

#[test]
fn night_of_fifth_release_returns() {
    check_night(FIFTH);
}

/// A node that restarts has not seen the partitions being emptied.
#[test]
fn night_of_second_release_is_reported_as_returning_while_a_node_is_missing() {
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
fn check_restore(release: Release) -> Site {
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
    site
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

#[test]
fn snapshot_of_fifth_release_is_restored_with_its_tables() {
    check_tables(&check_restore(FIFTH));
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
