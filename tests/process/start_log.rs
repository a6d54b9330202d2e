//! What nodes log when they start in the ordinary way.

use core::time::Duration;
use rustix::process::Signal;
use zepto_tests::harness::cluster::wait_balanced;
use zepto_tests::harness::{Host, SOON, pause, system};

/// Stops all nodes at once, and checks their logs.
#[track_caller]
fn stop_without_errors(nodes: Vec<Host>) {
    nodes.iter().for_each(|node| node.process.signal(Signal::TERM));
    for node in nodes {
        let log = node.process.wait(SOON).stderr;
        // Nodes without a folder for snapshots do lose their partitions.
        let is_loss = |line: &str| line.contains("DATA LOST") || line.contains("OFFLINE");
        assert!(log.lines().all(|line| !system::is_error(line) || is_loss(line)), "{log}");
    }
}

#[test]
fn start_and_restart_of_three_nodes_log_no_error() {
    let directory = tempfile::tempdir().expect("a directory");
    let data_dir = |name: &str| directory.path().join(name);
    let first = Host::start("a", &data_dir("a"), &[], &[]);
    // So the requests of both others to join arrive at the same moment.
    first.process.signal(Signal::STOP);
    let others =
        ["b", "c"].map(|name| (name, Host::spawn(name, &data_dir(name), &[&first.address], &[])));
    pause(Duration::from_millis(500));
    first.process.signal(Signal::CONT);
    let mut nodes = vec![first];
    nodes.extend(others.map(|(name, process)| Host::serving(name, process)));
    nodes.iter().for_each(|node| wait_balanced(node, 3));
    let places: Vec<_> =
        nodes.iter().map(|node| (node.name.clone(), node.address.clone())).collect();
    stop_without_errors(nodes);

    let spawn = |(name, address): &(String, String)| {
        (name.clone(), Host::spawn(name, &data_dir(name), &[], &["--listen", address]))
    };
    let starting: Vec<_> = places.iter().map(spawn).collect();
    let nodes: Vec<_> = starting.into_iter().map(|(name, one)| Host::serving(&name, one)).collect();
    nodes.iter().for_each(Host::wait_ready);
    stop_without_errors(nodes);
}

#[test]
fn node_without_a_folder_for_snapshots_says_so_at_its_start() {
    let directory = tempfile::tempdir().expect("a directory");
    // No journal: with one, the node needs no such folder.
    let node = Host::start("a", directory.path(), &[], &["--log", "info", "--journal", "off"]);
    node.process.wait_for("set `dir` under [snapshots]", SOON);
}
