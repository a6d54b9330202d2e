//! Failover: a node dies, is paused or has a full disk, and the others replace it without loss.

mod alone;
mod cut_off;
mod disk;
pub mod reports;
mod system;

use core::time::Duration;
use rustix::process::Signal;
use std::collections::BTreeMap;
use zepto_tests::harness::{Cluster, Feeder, Host, SOON, data, eventually, pause};

/// The number of rows of each symbol, as a node reports it.
#[track_caller]
fn rows(node: &Host) -> BTreeMap<String, u64> {
    let summary = node.summary();
    let symbols = summary["symbols"].as_object().expect("symbols").iter();
    symbols.map(|(name, of)| (name.clone(), of["ticks"].as_u64().expect("a number"))).collect()
}

/// Checks that each of the rows of a [`Feeder`] is stored once; row i has symbol i % 50.
#[track_caller]
fn assert_complete(cluster: &Cluster, given: u64) {
    let of = |symbol: u64| (given - symbol).div_ceil(50);
    let expected: BTreeMap<_, _> =
        (0..50).map(|symbol| (format!("S{symbol}"), of(symbol))).collect();
    for node in &cluster.nodes {
        assert_eq!(rows(node), expected, "asked through {}", node.name);
    }
}

#[test]
fn killed_node_loses_no_row() {
    let mut cluster = Cluster::fast();
    let feed = Feeder::start(cluster.get("a"));
    cluster.take("b").kill();
    // The remaining nodes have all partitions again, with two copies of each.
    cluster.wait_balanced(2);
    let (fed, given) = feed.finish();
    assert_eq!(fed.code(0).acknowledged(), given);
    assert_complete(&cluster, given);
    // Since all copies are there again, the next failure loses nothing either.
    let back = cluster.node("b");
    cluster.nodes.push(back);
    cluster.wait_balanced(3);
    cluster.take("c").kill();
    cluster.wait_balanced(2);
    assert_complete(&cluster, given);
}

#[test]
fn killed_leader_loses_no_row() {
    let mut cluster = Cluster::fast();
    let leads = |node: &&Host| node.status()["leader"] == true;
    let leader = cluster.nodes.iter().find(leads).expect("a leader").name.clone();
    let through = cluster.nodes.iter().find(|node| node.name != leader).expect("another");
    let feed = Feeder::start(through);
    cluster.take(&leader).kill();
    cluster.wait_balanced(2);
    let (fed, given) = feed.finish();
    assert_eq!(fed.code(0).acknowledged(), given);
    assert_complete(&cluster, given);
}

#[test]
fn paused_node_is_replaced_and_fenced() {
    let mut cluster = Cluster::fast();
    let feed = Feeder::start(cluster.get("a"));
    let paused = cluster.take("c");
    paused.process.signal(Signal::STOP);
    cluster.wait_state("a", "c", "DEAD", SOON);
    cluster.wait_balanced(2);
    paused.process.signal(Signal::CONT);
    paused.process.wait(SOON).code(1).reports(&["declared DEAD"]);
    let (fed, given) = feed.finish();
    assert_eq!(fed.code(0).acknowledged(), given);
    assert_complete(&cluster, given);
}

#[test]
fn paused_node_is_suspect_before_dead() {
    let cluster = Cluster::one_copy_fast();
    cluster.feed(&data::make(cluster.path(), 1_000).file, &[]).code(0);
    cluster.get("b").process.signal(Signal::STOP);
    cluster.wait_state("a", "b", "DEAD", SOON);
    cluster.get("c").run(&["query", "summary"]).code(1).reports(&["node \"b\"", "DEAD"]);
    let log = cluster.get("a").process.stderr();
    let suspect = log.find("SUSPECT");
    let dead = log.rfind("DEAD");
    assert!(suspect.is_some() && suspect < dead, "SUSPECT comes before DEAD:\n{log}");
    cluster.get("b").process.signal(Signal::CONT);
}

#[test]
fn new_cluster_goes_on_without_a_dead_node() {
    let mut cluster = Cluster::one_copy_fast();
    cluster.take("b").kill();
    cluster.wait_state("a", "b", "DEAD", SOON);
    let made = data::make(cluster.path(), 1_000);
    cluster.feed(&made.file, &[]).code(0);
    assert_eq!(cluster.get("c").summary(), made.expected);
}

#[test]
fn paused_node_ends_once_declared_dead() {
    let mut cluster = Cluster::fast();
    let paused = cluster.take("c");
    paused.process.signal(Signal::STOP);
    cluster.wait_state("a", "c", "DEAD", SOON);
    paused.process.signal(Signal::CONT);
    paused.process.wait(SOON).code(1).reports(&["declared DEAD", "start the node again"]);
}

#[test]
fn short_pause_causes_no_failover() {
    let cluster = Cluster::start(&[]);
    let made = data::make(cluster.path(), 1_000);
    cluster.feed(&made.file, &[]).code(0);
    cluster.get("c").process.signal(Signal::STOP);
    cluster.get("a").process.wait_for("SUSPECT", SOON);
    cluster.get("c").process.signal(Signal::CONT);
    cluster.get("a").process.wait_for("no longer SUSPECT", SOON);
    cluster.wait_balanced(3);
    assert_eq!(cluster.get("b").summary(), made.expected);
}

#[test]
fn queries_recover_without_an_operator() {
    let mut cluster = Cluster::fast();
    let made = data::make(cluster.path(), 10_000);
    cluster.feed(&made.file, &[]).code(0);
    cluster.take("b").kill();
    for node in &cluster.nodes {
        eventually(&format!("{} answers exactly", node.name), SOON, || {
            let answer = node.run(&["query", "summary", "--json"]);
            (answer.status.success() && answer.json() == made.expected).then_some(())
        });
    }
}

/// Rows that wait for a new owner may be at the replica of the old owner already.
#[test]
fn stored_rows_never_count_as_not_sent() {
    let mut cluster = Cluster::pair(&["--profile", "fast"]);
    let feed = Feeder::start(cluster.get("a"));
    cluster.get("b").process.signal(Signal::STOP);
    cluster.wait_state("a", "b", "DEAD", SOON);
    cluster.take("b").kill();
    let fed = feed.interrupt(Signal::INT).code(130);
    let unknown = fed.last_json()["unknown"].as_u64().expect("a number");
    assert!(unknown > 0, "rows were in the lane to b: {}", fed.stdout);
    let stored = cluster.get("a").status()["store"]["rows"].as_u64().expect("a number");
    assert!(stored <= fed.acknowledged() + unknown, "{stored} rows are stored: {}", fed.stdout);
}

#[test]
fn minority_acknowledges_no_tick() {
    let mut cluster = Cluster::fast();
    let made = data::make(cluster.path(), 1_000);
    cluster.feed(&made.file, &[]).code(0);
    cluster.take("b").kill();
    cluster.take("c").kill();
    // Without a majority, node a loses its lease, since the others could decide without it.
    let alone = cluster.get("a");
    eventually("a has lost its majority", SOON, || {
        (alone.status()["log"]["has_leader"] == false).then_some(())
    });
    let feed = Feeder::spawn(alone);
    cluster.feed(&made.file, &[]).code(1).reports(&["positions of earlier feeds"]);
    assert_eq!(feed.interrupt(Signal::INT).code(130).acknowledged(), 0);
}

#[test]
fn no_election_without_a_failure() {
    let cluster = Cluster::fast();
    let term = |node: &Host| node.status()["log"]["term"].as_u64().expect("a term");
    let before: Vec<u64> = cluster.nodes.iter().map(term).collect();
    let made = data::make(cluster.path(), 300_000);
    cluster.feed(&made.file, &[]).code(0);
    pause(Duration::from_secs(5));
    let after: Vec<u64> = cluster.nodes.iter().map(term).collect();
    assert_eq!(after, before, "there was no election");
}
