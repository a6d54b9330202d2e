//! Shutdown: a node hands over its partitions before it ends, or names those that remain.

use rustix::process::Signal;
use zepto_tests::harness::{Cluster, Host, LONG, SOON, data, run};

#[test]
fn only_copies_are_handed_over() {
    // A history that fits the memory.
    let mut cluster = Cluster::start(&["--profile", "fast", "--copies", "1", "--history=on"]);
    let made = data::make(cluster.path(), 100_000);
    cluster.feed(&made.file, &[]).code(0);
    cluster.take("b").stop(LONG).code(0).reports(&["handing over"]);
    assert_eq!(cluster.get("c").summary(), made.expected);
}

#[test]
fn whole_cluster_stops_at_once() {
    let mut cluster = Cluster::start(&[]);
    let made = data::make(cluster.path(), 1_000);
    cluster.feed(&made.file, &[]).code(0);
    for node in &cluster.nodes {
        node.process.signal(Signal::TERM);
    }
    for node in cluster.nodes.drain(..) {
        node.process.wait(SOON).code(0);
    }
}

#[test]
fn nodes_that_stop_together_lose_nothing() {
    // A history that fits the memory is handed over.
    let mut cluster =
        Cluster::of(&["a", "b", "c", "d", "e"], &["--profile", "fast", "--history=on"]);
    let made = data::make(cluster.path(), 100_000);
    cluster.feed(&made.file, &[]).code(0);
    for names in [&["d", "e"][..], &["b", "c"]] {
        let stopping: Vec<Host> = names.iter().map(|name| cluster.take(name)).collect();
        stopping.iter().for_each(|node| node.process.signal(Signal::TERM));
        for node in stopping {
            node.process.wait(LONG).code(0);
        }
        assert_eq!(cluster.get("a").summary(), made.expected, "without {names:?}");
    }
}

/// Two nodes with one copy of each partition. Node b is paused, so node a cannot hand over its
/// partitions until b is declared dead.
fn pair_with_paused_node(more: &[&str]) -> (Cluster, Host) {
    let mut cluster = Cluster::pair(&[&["--copies", "1"], more].concat());
    let made = data::make(cluster.path(), 1_000);
    cluster.feed(&made.file, &[]).code(0);
    cluster.get("b").process.signal(Signal::STOP);
    let stopping = cluster.take("a");
    (cluster, stopping)
}

#[test]
fn second_signal_ends_the_wait() {
    let (_cluster, node) = pair_with_paused_node(&[]);
    node.process.signal(Signal::TERM);
    node.process.wait_for("handing over", SOON);
    node.stop(SOON).code(1).reports(&["second signal", "partitions were not handed over", "-"]);
}

#[test]
fn stop_timeout_ends_the_wait() {
    let (_cluster, node) = pair_with_paused_node(&["--stop-timeout", "1s"]);
    node.stop(SOON).code(1).reports(&["--stop-timeout", "partitions were not handed over"]);
}

#[test]
fn single_node_stops_at_once() {
    let directory = tempfile::tempdir().expect("a directory");
    let node = Host::start("a", directory.path(), &[], &["--copies", "1"]);
    let file = data::make(directory.path(), 100).file;
    let file = file.to_string_lossy();
    run(["feed", &file, "--to", &node.address], SOON).code(0);
    node.stop(SOON).code(0).reports(&["no other node is running"]);
}

#[test]
fn closed_stdin_stops_node() {
    let mut cluster = Cluster::start(&[]);
    let mut node = cluster.take("c");
    node.process.close_stdin();
    node.process.wait(SOON).code(0);
}
