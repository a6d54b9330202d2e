//! Commands say so when ticks, files or nodes are missing.

use crate::journal::{assert_rows, feed};
use rustix::process::Signal;
use std::fs;
use zepto_tests::harness::{LONG, Process, Site};

/// The only node starts again without its ticks.
pub fn lose_journal(site: &mut Site) {
    site.end([0], Signal::KILL);
    fs::remove_dir_all(site.path().join("a/journal")).expect("a journal");
    site.start([0]);
    site.wait_calm();
}

#[test]
fn snapshot_after_a_loss_says_so_wherever_it_goes() {
    let mut site = Site::small(1).started();
    feed(&site, 100);
    lose_journal(&mut site);
    feed(&site, 10);
    for is_on_record in [true, false] {
        let made = site.run(0, &["snapshot", "create", "--json"]).code(0);
        let directory = made.json()["stored"][0][1].as_str().unwrap().to_owned();
        site.run(0, &["losses", "--clear"]).code(0);
        let verified = site.spawn(&["snapshot", "verify", &directory]).wait(LONG).code(0);
        let restored =
            Site::small(1).started().run(0, &["snapshot", "restore", &directory]).code(0);
        for ended in [made, verified, restored] {
            assert_eq!(ended.stderr.contains("may be incomplete"), is_on_record, "{ended:?}");
        }
    }
}

#[test]
fn reads_after_a_loss_fail_if_they_are_asked_to() {
    let mut site = Site::small(1).started();
    feed(&site, 100);
    lose_journal(&mut site);
    feed(&site, 100);
    let reads: [&[&str]; 4] = [
        &["query", "count"],
        &["export"],
        &["replay", "S1"],
        &["watch", "S1", "--from=0", "--limit=1"],
    ];
    let strictly = |read: &[&str]| site.run(0, &[read, &["--fail-on-loss"]].concat());
    for read in reads {
        site.run(0, read).code(0).reports(&["may be incomplete"]);
        let failed = strictly(read).code(1);
        assert!(failed.stdout.is_empty() && failed.stderr.contains("incomplete"), "{failed:?}");
    }
    site.run(0, &["losses", "--clear"]).code(0);
    for read in reads {
        strictly(read).code(0);
    }
}

#[test]
fn snapshot_that_lacks_parts_is_not_listed_as_complete() {
    let mut site = Site::small(3).started();
    feed(&site, 1_000);
    site.run(0, &["snapshot", "create"]).code(0);
    let listed = |site: &Site| {
        site.run(0, &["snapshot", "list", "--json"]).code(0).json()["snapshots"][0].clone()
    };
    let whole = site
        .until("three folders", |site| Some(listed(site)).filter(|it| it["stored"][2].is_array()));
    let directory = |node: usize| site.nodes[node].folder.join(whole["name"].as_str().unwrap());
    fs::remove_dir_all(directory(0)).unwrap();
    assert_eq!(listed(&site)["state"], "COMPLETE", "each partition has two copies");
    for node in [1, 2] {
        fs::remove_dir_all(directory(node).join("ticks")).unwrap();
    }
    assert_eq!(listed(&site)["state"], "INCOMPLETE");
    assert!(site.run(0, &["snapshot", "list"]).stdout.contains("all files of 16 partitions"));
}

#[test]
fn deletion_names_the_node_that_keeps_the_ticks() {
    let mut site = Site::small(3).started();
    feed(&site, 100);
    assert_eq!(site.run(0, &["delete", "S1", "--yes"]).code(0).stderr, "");
    assert!(site.end([2], Signal::TERM));
    site.run(0, &["delete", "S2", "--yes"]).code(0).reports(&["node c is down"]);
}

#[test]
fn fewer_copies_keep_none_on_a_node_that_has_just_failed() {
    let mut site = Site::small(3).started();
    feed(&site, 1_000);
    site.end([2], Signal::KILL);
    site.until("one copy", |site| {
        site.run(0, &["copies", "1", "--force"]).status.success().then_some(())
    });
    assert_rows(&mut site, 1_000);
}

/// Watches for two ticks, and has the first one.
fn watch_two(site: &Site) -> Process {
    feed(site, 50);
    let watch =
        site.spawn(&["watch", "S1", "--from=0", "--limit=2", "--at", &site.nodes[0].address]);
    watch.wait_for("new ones follow", LONG);
    watch
}

#[test]
fn subscriber_is_told_of_a_hung_owner_that_nobody_replaces() {
    let site = Site::small(1).started();
    let watch = watch_two(&site);
    site.signal(0, Signal::STOP);
    watch.wait_for("node \"a\" does not answer", LONG);
    site.signal(0, Signal::CONT);
    watch.wait_for("ticks arrive again", LONG);
    feed(&site, 100);
    watch.wait(LONG).code(0);
}

#[test]
fn subscriber_fails_when_a_new_cluster_takes_the_place_of_its_own() {
    let mut site = Site::small(1).started();
    for signal in [Signal::TERM, Signal::KILL] {
        let watch = watch_two(&site);
        site.end([0], signal);
        fs::remove_dir_all(site.path().join("a")).unwrap();
        site.found();
        watch.wait(LONG).code(1).reports(&["connect again to subscribe"]);
    }
}
