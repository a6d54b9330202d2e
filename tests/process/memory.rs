//! Full memory refuses ticks, by name, and nothing else.

use core::time::Duration;
use std::fs;
use std::path::{Path, PathBuf};
use zepto_tests::harness::cluster::ALL_PARTITIONS;
use zepto_tests::harness::{Cluster, Ended, Host, LONG, SOON, data, eventually, pause};

/// Rows that take about 16 MiB in each copy.
const ROWS: u64 = 400_000;

/// Starts a node with this memory and further arguments.
fn add(cluster: &mut Cluster, name: &str, memory: &str, more: &[&str]) {
    let seeds: Vec<&str> = cluster.nodes.iter().map(|node| node.address.as_str()).collect();
    let more = [&["--memory", memory, "--profile", "fast", "--history=off"], more].concat();
    let host = Host::start(name, &cluster.data_dir(name), &seeds, &more);
    cluster.nodes.push(host);
}

/// Nodes a, b and so on, with these memories.
fn cluster_with(memories: &[&str], copies: &str) -> Cluster {
    let mut cluster = Cluster::of(&[], &ALL_PARTITIONS);
    for (name, memory) in ["a", "b", "c", "d"].into_iter().zip(memories) {
        add(&mut cluster, name, memory, &["--copies", copies]);
    }
    cluster.wait_balanced(memories.len());
    cluster
}

/// A file with a few rows for each of many symbols, which reach every node.
fn few_rows(directory: &Path) -> PathBuf {
    let rows = (0..200).map(|row| format!("{},S{},trade,1,1\n", data::START_NS + row, row % 50));
    let file = directory.join("few.csv");
    fs::write(&file, data::HEADER.to_owned() + &rows.collect::<String>()).expect("a file");
    file
}

/// The feed was refused, and no row is left without an outcome.
#[track_caller]
fn assert_refused(fed: Ended, node: &str) -> u64 {
    let fed = fed.code(1).reports(&["overloaded", "memory", &format!("node {node} (")]);
    let result = fed.json();
    assert_eq!((&result["unknown"], &result["not_sent"]), (&0.into(), &0.into()), "{result}");
    assert_eq!(result["refused"].as_object().map(|reasons| reasons.len()), Some(1), "{result}");
    fed.acknowledged()
}

/// No node is sent any copy for a while.
#[track_caller]
fn assert_no_fills(cluster: &Cluster) {
    let fills = || -> Vec<_> {
        let of = |node: &Host| node.status()["shards"][0]["fills_begun"].clone();
        cluster.nodes.iter().map(of).collect()
    };
    eventually("no copy is begun again", LONG, || {
        let before = fills();
        pause(Duration::from_millis(1_500));
        (fills() == before).then_some(())
    });
}

#[test]
fn full_replica_refuses_ticks_and_nothing_else() {
    for (memories, copies) in [(&["64MiB", "6MiB"][..], "2"), (&["64MiB", "6MiB", "8MiB"], "3")] {
        let cluster = cluster_with(memories, copies);
        let made = data::make(cluster.path(), ROWS);
        let mut stored = assert_refused(cluster.feed(&made.file, &[]), "b");
        let bytes = || cluster.get("b").status()["store"]["bytes"].as_u64().expect("a number");
        let full = bytes();
        assert!(full < 16 << 20, "b uses {full} bytes");
        for more in [&["--again"][..], &["--again", "--memory-only"]] {
            stored += assert_refused(cluster.feed(&made.file, more), "b");
        }
        assert_eq!(bytes(), full, "a full node takes no more");
        for node in &cluster.nodes {
            assert_eq!(node.ticks(), stored);
            assert_eq!(node.status()["short_of_copies"], 0);
        }
        let snapshot = cluster.get("a").run(&["snapshot", "create", "--json"]).code(0).json();
        assert_eq!(snapshot["ticks"], stored, "{snapshot}");
    }
}

#[test]
fn ticks_are_taken_again_once_there_is_memory() {
    let mut cluster = cluster_with(&["64MiB", "6MiB"], "2");
    let made = data::make(cluster.path(), ROWS);
    assert_refused(cluster.feed(&made.file, &[]), "b");
    cluster.take("b").stop(SOON).code(0);
    add(&mut cluster, "b", "64MiB", &[]);
    cluster.wait_balanced(2);
    cluster.feed(&made.file, &[]).code(0);
    data::assert_exact(&cluster.nodes, &made);
}

#[test]
fn lost_copies_wait_for_room() {
    let mut cluster = cluster_with(&["14MiB"; 3], "2");
    let made = data::make(cluster.path(), ROWS);
    cluster.feed(&made.file, &[]).code(0);
    cluster.take("c").kill();
    eventually("the job names the memory", LONG, || {
        let shown = cluster.get("a").run(&["rebalance", "status"]);
        shown.stdout.contains("wait for room in the memory of").then_some(())
    });
    assert_no_fills(&cluster);
    data::assert_exact(&cluster.nodes, &made);
    cluster.get("a").run(&["snapshot", "create"]).code(0);
    let fed = cluster.feed(&few_rows(cluster.path()), &[]).code(1).reports(&["the memory of node"]);
    assert_eq!(fed.json()["unknown"], 0, "{}", fed.stdout);
    add(&mut cluster, "d", "64MiB", &[]);
    eventually("the new node takes the copies", LONG, || {
        (cluster.get("a").status()["short_of_copies"] == 0).then_some(())
    });
    assert_eq!(cluster.get("d").ticks(), ROWS + fed.acknowledged());
}

#[test]
fn drain_passes_over_full_node() {
    for copies in ["1", "2"] {
        let cluster = cluster_with(&["64MiB", "6MiB", "64MiB", "64MiB"], copies);
        let made = data::make(cluster.path(), 4 * ROWS);
        let stored = assert_refused(cluster.feed(&made.file, &[]), "b");
        let a = cluster.get("a");
        a.run(&["drain", "d"]).code(0).reports(&["b would need"]);
        a.run(&["drain", "b"]).code(0);
        assert_eq!(a.ticks(), stored);
    }
}

#[test]
fn operators_learn_beforehand_what_does_not_fit() {
    let cluster = cluster_with(&["14MiB"; 3], "2");
    let made = data::make(cluster.path(), ROWS);
    cluster.feed(&made.file, &[]).code(0);
    let a = cluster.get("a");
    assert_eq!(a.run(&["rebalance", "plan", "--json"]).code(0).json()["fits"], true);
    let plan = a.run(&["rebalance", "plan", "--drain", "c"]).code(0).stdout;
    assert!(plan.contains("do not fit the memory"), "{plan}");
    let plan = a.run(&["rebalance", "plan", "--drain", "c", "--json"]).code(0);
    assert_eq!(plan.json()["fits"], false);
    let file = cluster.path().join("plan.json");
    fs::write(&file, plan.stdout).expect("a file");
    let apply = ["rebalance", "apply", file.to_str().expect("a path")];
    for command in [&["drain", "c"][..], &["copies", "3"], &apply] {
        a.run(command).code(1).reports(&["do not fit the memory", "a would need", "--force"]);
    }
    let status = a.status();
    assert_eq!((&status["copies"], &status["moving"]), (&2.into(), &0.into()));
    let forced = a.run(&["drain", "c", "--force", "--timeout", "5s"]).code(1);
    assert!(!forced.reports(&["room in the memory of"]).stderr.contains("--timeout"));
    data::assert_exact(&cluster.nodes, &made);
    a.run(&["drain", "c", "--cancel"]).code(0);
    a.run(&["copies", "1"]).code(0);
    a.run(&["drain", "c"]).code(0);
    data::assert_exact(&cluster.nodes, &made);
}

#[test]
fn stop_without_room_keeps_the_ticks() {
    let mut cluster = cluster_with(&["12MiB"; 2], "1");
    let made = data::make(cluster.path(), ROWS);
    cluster.feed(&made.file, &[]).code(0);
    let address = cluster.get("b").address.clone();
    cluster.take("b").stop(SOON).code(0).reports(&["no room in their memory", "return when"]);
    let more = ["--listen", &address, "--memory", "64MiB"];
    let b = Host::start("b", &cluster.data_dir("b"), &[&cluster.get("a").address], &more);
    cluster.nodes.push(b);
    // The ticks return to their new owners, which are all on b.
    data::assert_exact(&cluster.nodes, &made);
}

#[test]
fn full_nodes_restart_one_after_another() {
    let mut cluster = cluster_with(&["8MiB"; 3], "2");
    let made = data::make(cluster.path(), 2 * ROWS);
    let stored = cluster.feed(&made.file, &[]).code(1).acknowledged();
    for name in ["c", "a"] {
        cluster.take(name).stop(SOON).code(0);
        assert_eq!(cluster.get("b").ticks(), stored);
        add(&mut cluster, name, "64MiB", &[]);
        cluster.get(name).wait_ready();
    }
    assert_eq!(cluster.get("b").ticks(), stored);
}
