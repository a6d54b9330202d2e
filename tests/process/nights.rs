//! Nights with all nodes off, and mornings that go wrong: no saved tick is lost or doubled, and the
//! reports are true. The [random operator](super::random) combines these troubles.

use crate::failover::reports::problems_in;
use rustix::process::Signal;
use std::fs;
use std::path::PathBuf;
use zepto_tests::harness::data::{self, Made};
use zepto_tests::harness::{LONG, Site, system};

/// Rows of the file. They need more than [`LITTLE`] memory.
const ROWS: u64 = 60_000;
const LITTLE: &str = "1MiB";

fn site(nodes: usize) -> Site {
    let mut site = Site::new(nodes);
    // No journal: only then do ticks return from the snapshots of a stop.
    site.has_journal = false;
    site
}

/// A cluster with few partitions that has a made file.
fn fed(nodes: usize, restore: &'static str) -> (Site, Made) {
    let mut site = site(nodes);
    site.restore = restore;
    set_memory(&mut site, "64MiB");
    site.found();
    site.wait_calm();
    let made = data::make(site.path(), ROWS);
    site.feed(&made.file).wait(LONG).code(0);
    (site, made)
}

fn set_memory(site: &mut Site, memory: &str) {
    for node in &mut site.nodes {
        node.more = ["--partition-bits", "4", "--memory", memory].map(Into::into).to_vec();
    }
}

#[track_caller]
fn stop(site: &mut Site) {
    assert!(site.end(site.all(), Signal::TERM));
}

#[track_caller]
fn assert_exact(site: &mut Site, made: &Made) {
    site.start(site.all());
    site.wait_calm();
    assert_eq!(site.summary(0).as_ref(), Some(&made.expected));
}

/// Waits until the problems in the status have these words.
#[track_caller]
fn wait_problem(site: &mut Site, words: &[&str]) {
    site.until(&format!("the status begins with {words:?}"), |site| {
        let status = site.run(0, &["status"]).stdout;
        words.iter().all(|word| problems_in(&status).contains(word)).then_some(())
    });
}

#[track_caller]
fn assert_not_logged(site: &Site, word: &str) {
    for node in &site.nodes {
        assert!(!node.log().contains(word), "{}", node.log());
    }
}

pub fn saved(site: &Site, node: usize) -> Vec<String> {
    // A node that has handed over all its partitions has written nothing.
    let folder = &site.nodes[node].folder;
    let mut names = if folder.exists() { system::entries(folder) } else { Vec::new() };
    names.sort();
    names
}

/// Flips a bit in the ticks of a node's newest snapshot, and returns the file.
pub fn damage(site: &Site, node: usize) -> PathBuf {
    let mut path =
        site.nodes[node].folder.join(saved(site, node).iter().max().expect("a snapshot"));
    path.push("ticks");
    while path.is_dir() {
        path.push(system::entries(&path).remove(0));
    }
    let mut bytes = fs::read(&path).expect("a file");
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    fs::write(&path, bytes).expect("a file");
    path
}

#[test]
fn ordinary_nights_log_no_error_and_keep_two_stops_at_most() {
    let (mut site, made) = fed(3, "stopped");
    for _ in 0..3 {
        stop(&mut site);
        assert_exact(&mut site, &made);
        site.until("earlier stops are deleted", |site| {
            site.all().all(|node| saved(site, node).len() <= 1).then_some(())
        });
    }
    for node in &site.nodes {
        assert!(!node.log().lines().any(system::is_error), "{}", node.log());
    }
}

#[test]
fn restore_of_a_stop_that_lacks_partitions_stores_the_others_and_fails() {
    let (mut old, _) = fed(3, "stopped");
    old.end([1, 2], Signal::KILL);
    old.end([0], Signal::TERM);
    let directory = old.nodes[0].folder.join(saved(&old, 0).remove(0));
    let restore = ["snapshot", "restore", directory.to_str().expect("a path"), "--json"];
    let mut new = site(1);
    new.found();

    let ended = new.run(0, &restore).code(1);
    let acknowledged = ended.json()["acked"].as_u64().expect("a count");
    ended.reports(&["none of these directories", "--overlap skip"]);
    assert!((1..ROWS).contains(&acknowledged), "{acknowledged}");
    assert_eq!(new.summary(0).expect("a summary")["total_ticks"], acknowledged);

    let exported = new.run(0, &["export", "--format=jsonl"]).code(0).stdout;
    let first = exported.lines().next().expect("a tick");
    let tick: serde_json::Value = serde_json::from_str(first).expect("JSON");
    let symbol = tick["symbol"].as_str().expect("a name");
    let only_this = ["--overlap=skip", "--table=0", "--symbol", symbol];
    new.run(0, &[restore, only_this].concat()).code(0);
}

#[test]
fn return_waits_for_memory_over_stops_and_kills() {
    let (mut site, made) = fed(2, "stopped");
    stop(&mut site);
    let files = saved(&site, 0);
    set_memory(&mut site, LITTLE);
    for signal in [Signal::TERM, Signal::KILL, Signal::TERM] {
        site.start(site.all());
        wait_problem(&mut site, &["returning", "--memory"]);
        site.run(0, &["snapshot", "create"]).code(1).reports(&["ticks are returning"]);
        site.end(site.all(), signal);
        assert_eq!(saved(&site, 0), files);
    }
    set_memory(&mut site, "64MiB");
    assert_exact(&mut site, &made);
    assert_not_logged(&site, "DATA LOST");
}

#[test]
fn return_and_feed_wait_for_a_folder_that_is_mounted_late() {
    let (mut site, made) = fed(1, "stopped");
    stop(&mut site);
    let folder = site.nodes[0].folder.clone();
    let away = site.path().join("away");
    fs::rename(&folder, &away).expect("a folder");
    site.start([0]);
    wait_problem(&mut site, &["returning", "folder"]);
    stop(&mut site);
    site.start([0]);
    wait_problem(&mut site, &["returning", "folder"]);
    let feed = site.feed(&made.file);
    feed.wait_for("waiting", LONG);
    fs::rename(&away, &folder).expect("a folder");
    assert_eq!(feed.wait(LONG).code(0).acknowledged(), 0);
    assert_exact(&mut site, &made);
    assert_not_logged(&site, "DATA LOST");
}

#[test]
fn ticks_return_without_a_node_that_stays_away() {
    let (mut site, made) = fed(3, "stopped");
    let missing = loop {
        let before: Vec<_> = site.all().map(|node| saved(&site, node)).collect();
        stop(&mut site);
        if site.all().all(|node| saved(&site, node).last() != before[node].last()) {
            // The log knows the last copies at a node that could not announce its stop.
            let last_line = |node: &usize| site.nodes[*node].log().rfind("left the cluster");
            break site.all().min_by_key(last_line).expect("a node");
        }
        assert_exact(&mut site, &made);
    };
    let others: Vec<usize> = site.all().filter(|node| *node != missing).collect();
    site.start(others.clone());
    site.until("all ticks", |site| site.summary(others[0]).filter(|all| *all == made.expected));
    assert_exact(&mut site, &made);
    assert_not_logged(&site, "DATA LOST");
}

#[test]
fn one_node_goes_on_after_the_others_were_lost_overnight() {
    let (mut site, made) = fed(3, "stopped");
    stop(&mut site);
    site.start([0]);
    let succeeds = |site: &Site, command: &[&str]| site.run(0, command).status.success();
    site.until("a decides alone", |site| {
        succeeds(site, &["recover", "--without", "b,c"]).then_some(())
    });
    site.until("b and c are dead", |site| {
        let status = site.status(0)?;
        let members = status["members"].as_array()?.iter();
        (members.filter(|member| member["state"] == "DEAD").count() == 2).then_some(())
    });
    for lost in ["b", "c"] {
        site.until("a lost node is removed", |site| {
            let is_recovered = succeeds(site, &["recover", "--accept-loss"]);
            (is_recovered && succeeds(site, &["member", "remove", lost])).then_some(())
        });
    }
    site.run(0, &["copies", "1"]).code(0);
    site.feed(&made.file).wait(LONG).code(0);
    assert_eq!(site.summary(0), Some(made.expected));
}

/// Full memory ends a feed far behind its last position, and at another row in each partition.
#[test]
fn feed_that_ended_half_way_continues_after_a_night_with_each_row_once() {
    let mut site = site(1);
    set_memory(&mut site, LITTLE);
    site.found();
    site.wait_calm();
    let made = data::make(site.path(), ROWS);
    assert!(site.feed(&made.file).wait(LONG).code(1).acknowledged() > 0);
    set_memory(&mut site, "64MiB");
    for _ in 0..2 {
        stop(&mut site);
        site.start([0]);
        site.wait_calm();
    }
    site.feed(&made.file).wait(LONG).code(0);
    assert_exact(&mut site, &made);
}

#[test]
fn cancelled_return_keeps_its_files_for_a_restore() {
    let (mut site, made) = fed(1, "stopped");
    stop(&mut site);
    let name = saved(&site, 0).remove(0);
    set_memory(&mut site, LITTLE);
    site.start([0]);
    wait_problem(&mut site, &["returning", "--memory"]);
    site.run(0, &["snapshot", "delete", &name]).code(1).reports(&["cancel-return"]);
    site.remedy(0, "returning").run(&site, "cancel-return");
    let remedy = site.remedy(0, "lost their ticks");
    site.run(0, &["snapshot", "cancel-return"]).code(1).reports(&["no ticks are returning"]);
    set_memory(&mut site, "64MiB");
    for _ in 0..2 {
        stop(&mut site);
        site.start([0]);
        site.wait_calm();
    }
    let directory = site.nodes[0].folder.join(name);
    remedy.run_with(&site, "snapshot restore", "DIR", directory.to_str().expect("a path"));
    assert_exact(&mut site, &made);
    remedy.run(&site, "losses --clear");
    site.wait_healthy();
}

#[test]
fn damaged_file_is_named_and_another_copy_returns() {
    let (mut site, made) = fed(2, "stopped");
    let file = loop {
        let before = [saved(&site, 0), saved(&site, 1)];
        stop(&mut site);
        if site.all().all(|node| saved(&site, node).last() != before[node].last()) {
            break damage(&site, 0);
        }
        assert_exact(&mut site, &made);
    };
    assert_exact(&mut site, &made);
    assert!(site.nodes[1].log().contains(file.to_str().expect("a path")));
    assert_not_logged(&site, "DATA LOST");
}

#[test]
fn damaged_only_copy_is_named_and_not_restored() {
    let (mut site, _) = fed(1, "stopped");
    stop(&mut site);
    let file = damage(&site, 0);
    site.start([0]);
    wait_problem(&mut site, &["lost their ticks"]);
    let status = site.run(0, &["status"]).stdout;
    assert!(status.contains(file.to_str().expect("a path")), "{status}");
    assert_eq!(site.summary(0).expect("an answer")["total_ticks"], 0);
    site.until("the log tells", |site| site.nodes[0].log().contains("DATA LOST").then_some(()));
}

#[test]
fn latest_takes_the_last_stop_after_a_crash_and_in_a_new_cluster() {
    let (mut site, made) = fed(1, "latest");
    stop(&mut site);
    assert_exact(&mut site, &made);
    site.end([0], Signal::KILL);
    assert_exact(&mut site, &made);
    stop(&mut site);
    let files = saved(&site, 0);
    fs::remove_dir_all(site.path().join("a")).expect("the data directory");
    site.start([0]);
    site.until("the ticks of the old cluster", |site| {
        site.summary(0).filter(|s| *s == made.expected)
    });
    for _ in 0..2 {
        stop(&mut site);
        assert_exact(&mut site, &made);
    }
    assert!(files.iter().all(|name| saved(&site, 0).contains(name)), "the old cluster's stay");
}

#[test]
fn delete_names_the_nodes_that_it_has_not_reached() {
    let (mut site, _) = fed(3, "stopped");
    let created = site.run(0, &["snapshot", "create", "--json"]).code(0).json();
    let name = created["name"].as_str().expect("a name");
    assert!(site.end([2], Signal::TERM));
    site.until("c is missed", |site| {
        let deleted = site.run(0, &["snapshot", "delete", name]).code(1);
        deleted.stderr.contains("not running and may have it: c").then_some(())
    });
    site.start([2]);
    site.wait_calm();
    site.run(0, &["snapshot", "delete", name]).code(0);
    assert!(site.all().all(|node| saved(&site, node).is_empty()));
}
