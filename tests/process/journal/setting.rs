//! Which clusters have a journal, and where it is.

use super::{assert_no_loss, assert_rows, crash, feed, file, journal};
use core::time::Duration;
use rustix::process::Signal;
use std::fs;
use std::io::Write;
use zepto_tests::harness::{Host, LONG, SOON, Site, data, pause, run};

fn without_journal(nodes: usize) -> Site {
    let mut site = Site::small(nodes);
    // No journal: these tests are about clusters that have none yet.
    site.has_journal = false;
    site.started()
}

#[test]
fn new_cluster_keeps_its_ticks_without_any_setting() {
    let directory = tempfile::tempdir().expect("a directory");
    let start = || Host::start("a", &directory.path().join("a"), &[], &[]);
    let mut node = start();
    let made = data::make(directory.path(), 10_000);
    assert_eq!(node.status()["journal"]["state"], "on");
    run(["feed", made.file.to_str().expect("a path"), "--to", &node.address], LONG).code(0);
    for signal in [Signal::INT, Signal::KILL, Signal::TERM] {
        node.process.signal(signal);
        let ended = node.process.wait(SOON);
        assert_eq!(ended.status.success(), signal != Signal::KILL, "{ended:?}");
        assert!(!ended.stderr.contains("LOST"), "{}", ended.stderr);
        node = start();
        node.wait_ready();
        let answer = node.run(&["query", "summary", "--json"]).code(0);
        assert_eq!((answer.json(), answer.stderr.as_str()), (made.expected.clone(), ""));
    }
}

#[test]
fn synced_ticks_are_refused_without_a_journal() {
    let mut site = without_journal(1);
    assert_eq!(journal(&mut site, 0)["state"], "off");
    let synced = site.feed_with(&file(&site, 100), &["--durability", "synced"]);
    synced.wait(SOON).code(1).reports(&["journal on"]);
    assert_rows(&mut site, 0);
}

#[test]
fn journal_is_switched_on_under_load() {
    let mut site = without_journal(3);
    let mut rows = 50_000;
    feed(&site, rows);
    let mut live = site.feed("-".as_ref());
    let mut input = live.take_stdin();
    input.write_all(data::HEADER.as_bytes()).expect("the feed reads");
    let mut switch = site.spawn(&["journal", "on", "--at", &site.nodes[1].address]);
    let chunk = site.path().join("chunk.csv");
    while {
        data::write_made(&chunk, rows..rows + 200);
        rows += 200;
        let text = fs::read(&chunk).expect("a file");
        input.write_all(&text[data::HEADER.len()..]).expect("the feed reads");
        pause(Duration::from_millis(5));
        switch.is_running()
    } {}
    switch.wait(SOON).code(0);
    drop(input);
    assert_eq!(live.wait(LONG).code(0).acknowledged(), rows - 50_000);
    crash(&mut site);
    assert_rows(&mut site, rows);
    assert_no_loss(&mut site);
    let table = site.run(0, &["journal", "status"]).code(0).stdout;
    for node in &site.nodes {
        let mut rows = table.lines().map(|row| row.split_whitespace().collect::<Vec<_>>());
        assert!(rows.any(|row| row.starts_with(&[&node.name, "on"])), "{table}");
    }
}

#[test]
fn node_does_not_start_without_its_configured_folder() {
    let site = Site::small(1);
    let [folder, away] = ["mounted", "away"].map(|name| site.path().join(name));
    let mut site = site.with_config(&format!("[journal]\ndir = {folder:?}\n")).started();
    feed(&site, 1_000);
    site.end([0], Signal::KILL);
    fs::rename(&folder, &away).expect("a folder");
    // A mount point is an empty folder.
    for is_empty in [false, true] {
        if is_empty {
            fs::create_dir(&folder).expect("a folder");
        }
        site.start([0]);
        let refused = site.ended(0).expect("it was started").code(1);
        refused.reports(&[folder.to_str().expect("a path"), "mount"]);
    }
    fs::rename(&away, &folder).expect("the node has left the folder empty");
    site.start([0]);
    assert_rows(&mut site, 1_000);
    assert_no_loss(&mut site);
}
