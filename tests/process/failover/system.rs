//! The system refuses what a node needs: it ends and says why, or goes on without that.

use super::assert_complete;
use super::reports::assert_trouble;
use crate::journal::SHORT_LOG;
use core::time::Duration;
use rustix::io::Errno;
use rustix::process::{Pid, Resource, Rlimit, prlimit};
use std::fs;
use std::path::Path;
use zepto_tests::harness::cluster::ALL_PARTITIONS;
use zepto_tests::harness::faults::{Fault, Faults};
use zepto_tests::harness::host::arguments;
use zepto_tests::harness::process::zepto_host;
use zepto_tests::harness::{Cluster, Feeder, Host, LONG, SOON, data, eventually, now, pause};

/// Time for a node to notice that a part of it has failed, and to end.
const END_WITHIN: Duration = Duration::from_secs(20);
/// Longer than the other nodes wait for a silent one.
const A_WHILE: Duration = Duration::from_secs(5);

/// Removes a directory in which a running node may create a file meanwhile.
fn remove_in_use(directory: &Path) {
    while let Err(error) = fs::remove_dir_all(directory) {
        assert_eq!(error.kind(), std::io::ErrorKind::DirectoryNotEmpty);
    }
}

/// Three nodes. The first one, which leads the control log, has a system that can fail.
fn cluster() -> (Cluster, Faults) {
    cluster_with("on", "")
}

/// No journal: it could fail before the control log does. `journal::disks` lets it fail.
fn cluster_with_only_the_control_log() -> (Cluster, Faults) {
    cluster_with("off", "")
}

/// `config` is the configuration of the first node.
fn cluster_with(journal: &str, config: &str) -> (Cluster, Faults) {
    let more = ["--profile", "fast", "--journal", journal, "--partition-bits", "4"];
    let mut cluster = Cluster::of(&[], &more);
    let file = cluster.path().join("a.toml");
    fs::write(&file, config).expect("a writable folder");
    let mut node = zepto_host(arguments("a", &cluster.data_dir("a"), &[], &more));
    node.arg("--config").arg(file);
    let (process, faults) = Faults::spawn(node, cluster.path());
    cluster.nodes.push(Host::serving("a", process));
    for name in ["b", "c"] {
        let node = cluster.node(name);
        cluster.nodes.push(node);
    }
    cluster.wait_balanced(3);
    (cluster, faults)
}

/// Makes all voters write to their disks.
fn write_log(cluster: &Cluster) {
    // It may fail: a leader that cannot write does not answer.
    drop(cluster.get("b").run(&["weight", "b", "100"]));
}

/// Checks that `a` ends with these words, and that the others lose nothing.
#[track_caller]
fn assert_replaced(mut cluster: Cluster, feed: Feeder, words: &[&str]) {
    let ended = cluster.take("a").process.wait_for_any_end(END_WITHIN).code(1).reports(words);
    let has_panicked = ended.stderr.contains("panicked at");
    assert_eq!(has_panicked, words.contains(&"panicked"), "{}", ended.stderr);
    cluster.wait_balanced(2);
    let (fed, given) = feed.finish();
    assert_eq!(fed.code(0).acknowledged(), given);
    assert_complete(&cluster, given);
}

/// Checks that all nodes serve on, `a` included, and lose nothing.
#[track_caller]
fn assert_unharmed(cluster: &Cluster, feed: Feeder) {
    assert_eq!(cluster.get("b").member("a").expect("a")["state"], "ACTIVE");
    let (fed, given) = feed.finish();
    assert_eq!(fed.code(0).acknowledged(), given);
    assert_complete(cluster, given);
}

#[test]
fn failed_sync_ends_node() {
    let (cluster, faults) = cluster_with_only_the_control_log();
    let feed = Feeder::start(cluster.get("b"));
    faults.set(Fault::SyncError, Errno::IO.raw_os_error().into());
    write_log(&cluster);
    assert_replaced(cluster, feed, &["control log cannot be written", "start the node again"]);
}

#[test]
fn read_only_disk_ends_node() {
    let (cluster, faults) = cluster_with_only_the_control_log();
    let feed = Feeder::start(cluster.get("b"));
    faults.set(Fault::WriteError, Errno::ROFS.raw_os_error().into());
    write_log(&cluster);
    assert_replaced(cluster, feed, &["control log cannot be written", "Read-only file system"]);
}

#[test]
fn only_node_keeps_its_ticks_on_a_full_disk() {
    let cluster = Cluster::of(&[], &[]);
    let config = cluster.path().join("node.toml");
    let folder = cluster.path().join("snapshots");
    fs::write(&config, format!("[snapshots]\ndir = {folder:?}\n")).expect("a temporary file");
    // No journal: with one, a full disk refuses ticks, as `journal::disks` shows.
    let config = config.to_str().expect("a path");
    let more = ["--admin", "127.0.0.1:0", "--journal", "off", "--config", config];
    let node = zepto_host(arguments("a", &cluster.data_dir("a"), &[], &more));
    let (process, faults) = Faults::spawn(node, cluster.path());
    let a = Host::serving("a", process);
    let feed = Feeder::start(&a);
    faults.set(Fault::WriteError, Errno::NOSPC.raw_os_error().into());
    a.run(&["weight", "a", "101"]).code(1);
    a.process.wait_for("the only node goes on", SOON);
    assert_trouble(&a, &["cannot be written", "No space left", "SIGTERM"], false);
    let before = a.ticks();
    eventually("ticks still arrive", SOON, || (a.ticks() > before).then_some(()));
    let (fed, given) = feed.finish();
    assert_eq!(fed.acknowledged(), given);
    // The operator frees space, and restarts the node.
    faults.set(Fault::WriteError, 0);
    a.stop(LONG).code(0).reports(&["return when this node starts again"]);
    let a = Host::start("a", &cluster.data_dir("a"), &[], &more);
    eventually("all ticks are back", LONG, || (a.ticks() == given).then_some(()));
}

#[test]
fn shard_that_panics_ends_node() {
    let (cluster, faults) = cluster();
    let feed = Feeder::start(cluster.get("b"));
    faults.set(Fault::ShardClockError, Errno::INVAL.raw_os_error().into());
    assert_replaced(cluster, feed, &["zepto-shard-0", "panicked", "start the node again"]);
}

#[test]
fn only_node_reports_its_stuck_shard() {
    let cluster = Cluster::of(&[], &[]);
    let node = zepto_host(arguments("a", &cluster.data_dir("a"), &[], &["--admin", "127.0.0.1:0"]));
    let (process, faults) = Faults::spawn(node, cluster.path());
    let a = Host::serving("a", process);
    a.wait_ready();
    faults.set(Fault::ShardsHang, 1);
    assert_trouble(&a, &["shard 0 has made no progress", "start the node again"], false);
    assert_eq!(a.page("/healthz").0, 503);
    faults.set(Fault::ShardsHang, 0);
    a.wait_ready();
}

#[test]
fn removed_data_directory_ends_node() {
    let (cluster, _faults) = cluster();
    let feed = Feeder::start(cluster.get("b"));
    let directory = cluster.data_dir("a");
    remove_in_use(&directory);
    assert_replaced(cluster, feed, &["removed", &directory.to_string_lossy(), "start the node"]);
}

#[test]
fn node_without_directory_hands_over_its_ticks() {
    let mut cluster = Cluster::start(
        &[["--profile", "fast"], ["--copies", "1"], ALL_PARTITIONS, ["--history", "on"]].concat(),
    );
    let made = data::make(cluster.path(), 100_000);
    cluster.feed(&made.file, &[]).code(0);
    remove_in_use(&cluster.data_dir("b"));
    cluster.take("b").process.wait(LONG).code(1).reports(&["removed", "handing over"]);
    assert_eq!(cluster.get("c").summary(), made.expected);
}

#[test]
fn only_node_goes_on_without_its_directory() {
    let cluster = Cluster::of(&["a"], &[]);
    let made = data::make(cluster.path(), 1_000);
    cluster.feed(&made.file, &[]).code(0);
    remove_in_use(&cluster.data_dir("a"));
    let a = cluster.get("a");
    a.process.wait_for("the only node goes on", SOON);
    assert_eq!(a.summary(), made.expected);
}

#[test]
fn node_with_stuck_threads_is_replaced() {
    let (cluster, faults) = cluster();
    let feed = Feeder::start(cluster.get("b"));
    faults.set(Fault::ShardsHang, 1);
    assert_replaced(cluster, feed, &["has stood still", "start the node again"]);
}

#[test]
fn slow_disk_delays_no_tick() {
    let (cluster, faults) = cluster();
    let feed = Feeder::start(cluster.get("b"));
    faults.set(Fault::SyncHangs, 1);
    write_log(&cluster);
    let begun = now();
    while begun.elapsed() < A_WHILE {
        let before = cluster.get("b").ticks();
        pause(Duration::from_secs(1));
        assert!(cluster.get("b").ticks() > before, "ticks arrive all the time");
    }
    faults.set(Fault::SyncHangs, 0);
    assert_unharmed(&cluster, feed);
}

#[test]
fn node_goes_on_without_new_threads() {
    let (cluster, faults) = cluster();
    let feed = Feeder::start(cluster.get("b"));
    faults.set(Fault::ThreadError, Errno::AGAIN.raw_os_error().into());
    // Idle threads end after ten seconds, so that later work needs new ones.
    pause(Duration::from_secs(12));
    let a = cluster.get("a");
    a.summary();
    let snapshot = a.run(&["snapshot", "create"]);
    snapshot.code(1).reports(&["no thread"]);
    assert_unharmed(&cluster, feed);
}

#[test]
fn node_goes_on_without_new_descriptors() {
    // Each checkpoint needs new files.
    let (cluster, _faults) = cluster_with("on", SHORT_LOG);
    let a = cluster.get("a");
    let feed = Feeder::start(cluster.get("b"));
    let process = Pid::from_raw(a.process.id().cast_signed());
    let limit = |current| {
        let limit = Rlimit { current: Some(current), maximum: Some(4096) };
        prlimit(process, Resource::Nofile, limit).expect("it is a child of this process");
    };
    limit(3);
    write_log(&cluster);
    a.run(&["status"]).code(3);
    a.process.wait_for("a checkpoint of the journal has found no free descriptor", LONG);
    pause(A_WHILE);
    limit(4096);
    a.summary();
    let checkpoints = || a.status()["journal"]["counters"]["checkpoints"].as_u64();
    let before = checkpoints().expect("a number");
    eventually("checkpoints go on", LONG, || (checkpoints() > Some(before)).then_some(()));
    assert_unharmed(&cluster, feed);
}

#[test]
fn jumps_of_the_clock_change_nothing() {
    let (cluster, faults) = cluster();
    let feed = Feeder::start(cluster.get("b"));
    for hours in [1, -1, 24 * 365, 0] {
        faults.set(Fault::ClockAhead, hours * 3600);
        write_log(&cluster);
        pause(Duration::from_secs(1));
    }
    assert_unharmed(&cluster, feed);
}
