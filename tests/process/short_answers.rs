//! Commands fail or say so when ticks, files or nodes are missing.

use crate::journal::{assert_rows, cut_power, feed, journaled};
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
        let other = Site::small(1).started();
        let restored = other.run(0, &["snapshot", "restore", &directory]).code(0);
        other.run(0, &["query", "count", "S1"]).code(is_on_record.into());
        other.run(0, &["query", "count", "S1", "--from=2100-01-01"]).code(0);
        for ended in [made, verified, restored] {
            assert_eq!(ended.stderr.contains("may be incomplete"), is_on_record, "{ended:?}");
        }
    }
}

#[test]
fn reads_after_a_loss_fail_unless_they_allow_gaps() {
    let mut site = Site::small(1).started();
    feed(&site, 100);
    lose_journal(&mut site);
    for of_nothing in [&["export"][..], &["query", "trades", "S1"], &["query", "last", "S*"]] {
        site.run(0, of_nothing).code(1).reports(&["may be lost"]);
    }
    feed(&site, 100);
    let reads: [&[&str]; 4] = [
        &["query", "count"],
        &["export"],
        &["replay", "S1"],
        &["watch", "S1", "--from=0", "--limit=1"],
    ];
    for read in reads {
        let allowing = site.run(0, &[read, &["--allow-gaps"]].concat());
        allowing.code(0).reports(&["may be incomplete"]);
        let failed = site.run(0, read).code(1).reports(&["may be lost", "--allow-gaps"]);
        assert_eq!(failed.stdout, "");
    }
    trade(&site, "LATER", "2020-01-02T10:00:00Z", 1);
    site.run(0, &["query", "count", "LATER"]).code(0);
    site.run(0, &["losses", "--clear"]).code(0);
    for read in reads {
        site.run(0, &[read, &["--fail-on-loss"]].concat()).code(0);
    }
}

fn trade(site: &Site, symbol: &str, time: &str, price: u32) {
    let file = site.path().join("trade.csv");
    fs::write(&file, format!("symbol,time,price,size\n{symbol},{time},{price},1\n"))
        .expect("a file");
    site.feed(&file).wait(LONG).code(0);
}

#[test]
fn power_cut_spares_other_days_and_new_ticks() {
    let mut site = journaled(1, "");
    trade(&site, "A", "2024-08-08T14:00:00Z", 1);
    trade(&site, "B", "2024-08-08T14:00:00Z", 1);
    // A restart, so that the first day is no longer among the times that were written last.
    site.end([0], Signal::TERM);
    site.start([0]);
    site.wait_calm();
    trade(&site, "A", "2024-08-09T14:30:00Z", 2);
    cut_power(&mut site);
    site.start([0]);
    site.wait_calm();
    let run = |line: &str| site.run(0, &Vec::from_iter(line.split(' ')));
    let loss = run("losses").code(0).stdout;
    assert!(loss.contains("from 2024-08-09T14:00:00Z to 2024-08-09T"), "{loss}");
    for line in ["count A", "last A", "last A B", "last A --count 1", "ohlcv A --from 2024-08-09"] {
        run(&format!("query {line}")).code(1).reports(&["may be lost"]);
    }
    assert_eq!(run("query count A --to 2024-08-09 --csv").code(0).stdout, "symbol,ticks\nA,1\n");
    run("export --to 2024-08-09").code(0);
    trade(&site, "A", "2024-08-10T14:00:00Z", 3);
    for line in ["last A", "last A*", "last A --count 1", "ohlcv A --from 2024-08-10"] {
        assert_eq!(run(&format!("query {line}")).code(0).stderr, "");
    }
    for line in ["last A B", "last A --count 3"] {
        run(&format!("query {line}")).code(1).reports(&["may be lost"]);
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
