//! The disk of a node is full: the node ends by itself, and the others take over.
//!
//! A limit on the length of files (RLIMIT_FSIZE) stands for the full disk. It needs no privileges,
//! and a write beyond it fails as on a full disk.

use core::time::Duration;
use rustix::process::{Pid, Resource, Rlimit, prlimit};
use std::path::Path;
use std::process::Command;
use tokio::runtime::Runtime;
use zepto_client::ask_once;
use zepto_client::message::PlacementRequest;
use zepto_client::message::Request;
use zepto_tests::harness::cluster::wait_balanced;
use zepto_tests::harness::host::arguments;
use zepto_tests::harness::process::zepto_host;
use zepto_tests::harness::{Feeder, Host, LONG, Process};

/// Without this trap, the kernel kills a process that writes beyond the limit.
const IGNORE_SIGNAL: &str = r#"trap "" XFSZ; exec "$@""#;
/// The same, and log lines go to a file.
const WITH_LOG_FILE: &str = r#"trap "" XFSZ; exec "$@" 2> "$0""#;
/// A limit that even a new control log exceeds.
const LENGTH_MAX: u64 = 4096;
const END_WITHIN: Duration = Duration::from_secs(10);

fn start(script: &str, name: &str, directory: &Path, others: &[Host]) -> Host {
    let seeds: Vec<&str> = others.iter().map(|node| node.address.as_str()).collect();
    // No journal: it could fail before the control log does. `journal::disks` lets it fail.
    let more = ["--profile", "fast", "--journal", "off", "--partition-bits", "4"];
    let node = arguments(name, &directory.join(name), &seeds, &more);
    let node = zepto_host(node);
    let mut command = Command::new("sh");
    command.args(["-c", script]).arg(directory.join(format!("{name}.log")));
    command.arg(node.get_program()).args(node.get_args());
    Host::serving(name, Process::spawn(command))
}

fn fill_disk(node: &Host) {
    let limit = Rlimit { current: Some(LENGTH_MAX), maximum: Some(LENGTH_MAX) };
    let process = Pid::from_raw(node.process.id().cast_signed());
    prlimit(process, Resource::Fsize, limit).expect("it is a child of this process");
}

fn replace_node_with_full_disk(leads: bool) {
    let directory = tempfile::tempdir().expect("a directory");
    let mut nodes = Vec::new();
    for name in ["a", "b", "c"] {
        let node = start(IGNORE_SIGNAL, name, directory.path(), &nodes);
        nodes.push(node);
    }
    nodes.iter().for_each(|node| wait_balanced(node, 3));
    let place = nodes.iter().position(|node| (node.status()["leader"] == true) == leads);
    let full = nodes.remove(place.expect("one leads and two do not"));
    let feed = Feeder::start(&nodes[0]);
    // A request that would keep the node for a long time.
    let runtime = Runtime::new().expect("a runtime");
    let address = full.address.clone();
    let wait =
        Request::Placement(PlacementRequest { after: u64::MAX, wait_ms: u32::MAX, forks: 0 });
    runtime.spawn(async move { ask_once(&address, None, &wait, LONG).await });
    fill_disk(&full);
    // This makes the log write. The command may fail: a leader that cannot write does not answer.
    drop(nodes[0].run(&["weight", &full.name, "100"]));
    let data_dir = directory.path().join(&full.name);
    let advice = ["control log cannot be written", "free space", &data_dir.to_string_lossy()];
    full.process.wait(END_WITHIN).code(1).reports(&advice);
    nodes.iter().for_each(|node| wait_balanced(node, 2));
    let (fed, given) = feed.finish();
    assert_eq!(fed.code(0).acknowledged(), given);
    for node in &nodes {
        assert_eq!(node.ticks(), given, "asked through {}", node.name);
    }
}

#[test]
fn node_with_full_disk_is_replaced() {
    replace_node_with_full_disk(false);
}

#[test]
fn node_with_full_log_file_ends() {
    let directory = tempfile::tempdir().expect("a directory");
    let node = start(WITH_LOG_FILE, "a", directory.path(), &[]);
    fill_disk(&node);
    drop(node.run(&["weight", "a", "100"]));
    node.process.wait(END_WITHIN).code(1);
}

#[test]
fn leader_with_full_disk_is_replaced() {
    replace_node_with_full_disk(true);
}
