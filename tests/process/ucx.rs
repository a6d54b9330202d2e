//! Nodes over UCX: which transports they use, and how they fall back.
//!
//! `run.sh long ucx` runs all other tests over UCX, too.

use core::time::Duration;
use rustix::process::Signal;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use zepto_tests::harness::cluster::wait_balanced;
use zepto_tests::harness::host::{Host, arguments};
use zepto_tests::harness::process::zepto_host;
use zepto_tests::harness::{Feeder, LONG, Process, SOON, data, eventually, pause, run};

/// Values of `UCX_TLS`, the transports that UCX may use.
const UCX_TLS: [&str; 3] = ["shm", "tcp", "tcp,shm"];

#[track_caller]
fn demo(tls: &str, more: &[&str]) -> Value {
    let mut command = zepto_host(["demo", "--transport", "ucx", "--json"]);
    command.args(more).env("UCX_TLS", tls);
    let ended = Process::spawn(command).wait(LONG).code(0);
    let report: Value = ended.stdout.trim().parse().expect("one JSON object");
    for key in ["lost", "duplicates", "mismatches"] {
        assert_eq!(report[key], json!(0), "{key} over {tls}: {report}");
    }
    assert_eq!(report["acked"], report["stored"], "over {tls}: {report}");
    report
}

#[test]
fn failover_over_ucx_loses_nothing() {
    for tls in UCX_TLS {
        let report = demo(tls, &["--kill", "--ticks", "300000"]);
        assert_eq!(report["acked"], json!(300_000), "over {tls}");
        assert!(report["failover_ms"].is_number(), "over {tls}: {report}");
    }
}

#[test]
fn status_shows_ucx_settings() {
    let directory = tempfile::tempdir().expect("a directory");
    // 127.1 is another name of 127.0.0.1.
    let more = ["--listen", "127.1:0", "--transport", "ucx", "--copies", "1"];
    let mut command = zepto_host(arguments("a", directory.path(), &[], &more));
    command.env("UCX_TLS", "tcp");
    let node = Host::serving("a", Process::spawn(command));
    let status = Process::spawn(zepto_host(["status", "--at", &node.address])).wait(SOON).code(0);
    for text in ["over ucx", "UCX 1.", "UCX_TLS=tcp", "network devices: lo", "hooks: none"] {
        assert!(status.stdout.contains(text), "{text:?} in {}", status.stdout);
    }
}

/// Starts a node of a cluster with two copies, with a value of `UCX_TLS`.
#[track_caller]
fn start(name: &str, tls: &str, directory: &Path, seeds: &[&str]) -> Host {
    let more = ["--transport", "ucx", "--copies", "2"];
    let mut command = zepto_host(arguments(name, &directory.join(name), seeds, &more));
    command.env("UCX_TLS", tls);
    Host::serving(name, Process::spawn(command))
}

/// Feeds ticks through one of two nodes. All are acknowledged, and both nodes answer exactly.
#[track_caller]
fn assert_replication(nodes: [&Host; 2], through: &Host) {
    wait_balanced(nodes[0], 2);
    let directory = tempfile::tempdir().expect("a directory");
    let made = data::make(directory.path(), 10_000);
    let file = made.file.to_string_lossy().into_owned();
    run(["feed", "--to", &through.address, &file], LONG).code(0);
    for node in nodes {
        assert_eq!(node.summary(), made.expected);
    }
}

/// How many lanes of a node use mapped memory, and how many use messages.
#[track_caller]
fn ends_of_lanes(node: &Host) -> [u32; 2] {
    let status = Process::spawn(zepto_host(["status", "--at", &node.address]));
    let status = status.wait(SOON).code(0).stdout;
    let (_, line) = status.split_once("ends of lanes: ").expect("the lanes");
    let line = line.lines().next().unwrap_or_default();
    let numbers = line.split(|c: char| !c.is_ascii_digit());
    let numbers: Vec<u32> = numbers.filter_map(|number| number.parse().ok()).take(2).collect();
    numbers.try_into().unwrap_or_else(|_| panic!("two numbers: {status}"))
}

/// Operators change the transport node by node, so both kinds have to work together.
#[test]
fn ucx_and_shm_nodes_replicate() {
    let directory = tempfile::tempdir().expect("a directory");
    let start = |name: &str, transport: &str, seeds: &[&str]| {
        let more = ["--transport", transport, "--copies", "2"];
        Host::start(name, &directory.path().join(name), seeds, &more)
    };
    let old = start("a", "shm", &[]);
    let new = start("b", "ucx", &[&old.address]);
    assert_replication([&old, &new], &new);
}

/// Copies use the transport in `UCX_TLS`, and do not fall back to RPC.
#[test]
fn copies_use_chosen_ucx_transport() {
    for tls in UCX_TLS {
        let directory = tempfile::tempdir().expect("a directory");
        let a = start("a", tls, directory.path(), &[]);
        let b = start("b", tls, directory.path(), &[&a.address]);
        assert_replication([&a, &b], &b);
        for node in [&a, &b] {
            let log = node.process.stderr();
            assert!(!log.contains("it goes over RPC"), "over {tls}: {log}");
            let [mapped, sent] = ends_of_lanes(node);
            let (used, unused) = if tls == "tcp" { (sent, mapped) } else { (mapped, sent) };
            assert!(used > 0 && unused == 0, "over {tls}: {mapped} mapped, {sent} by message");
        }
    }
}

#[test]
fn shared_memory_needs_both_ends() {
    let directory = tempfile::tempdir().expect("a directory");
    let a = start("a", "tcp", directory.path(), &[]);
    let b = start("b", "tcp,shm", directory.path(), &[&a.address]);
    assert_replication([&a, &b], &b);
    for node in [&a, &b] {
        let [mapped, sent] = ends_of_lanes(node);
        assert!(mapped == 0 && sent > 0, "{mapped} mapped, {sent} by message");
    }
}

/// UCX finds no common transport, as when a network device was down while a node started. It is
/// the same if only one of the nodes reaches the other.
#[test]
fn copies_fall_back_to_rpc() {
    for tls in ["tcp", "tcp,shm"] {
        let directory = tempfile::tempdir().expect("a directory");
        let a = start("a", tls, directory.path(), &[]);
        let b = start("b", "shm", directory.path(), &[&a.address]);
        assert_replication([&a, &b], &a);
        let log = [a.process.stderr(), b.process.stderr()].concat();
        assert!(log.contains("it goes over RPC"), "{log}");
    }
}

/// Without RDMA, a UCX before 1.24 is left with nothing to carry copies, unless `UCX_TLS` names its
/// TCP.
#[test]
fn copies_avoid_the_tcp_of_a_ucx_that_may_abort() {
    let directory = tempfile::tempdir().expect("a directory");
    let a = start("a", "all", directory.path(), &[]);
    let b = start("b", "all", directory.path(), &[&a.address]);
    assert_replication([&a, &b], &a);
    let status = run(["status", "--at", &a.address], SOON).code(0).stdout;
    let (_, version) = status.split_once("UCX 1.").expect("the version of UCX");
    let minor = version.split('.').next().and_then(|it| it.parse::<u32>().ok());
    let may_abort = minor.expect("a number") < 24;
    assert_eq!(status.contains("without its own TCP"), may_abort, "{status}");
    assert_eq!(status.contains("lanes by tcp"), may_abort, "{status}");
    let log = [a.process.stderr(), b.process.stderr()].concat();
    assert_eq!(log.contains("UCX_TLS=tcp,shm switches it on"), may_abort, "{log}");
    assert!(!log.contains("UCX  WARN") && !log.contains("UCX  ERROR"), "{log}");
}

#[test]
fn local_producer_shares_memory() {
    let directory = tempfile::tempdir().expect("a directory");
    let more = ["--transport", "ucx", "--copies", "1"];
    let node = Host::start("a", &directory.path().join("a"), &[], &more);
    let maps = || {
        let maps = std::fs::read_to_string(format!("/proc/{}/maps", node.process.id()));
        maps.expect("a running process").contains("memfd:zepto-lane")
    };
    assert!(!maps(), "there is no feed yet");
    let feeder = Feeder::start(&node);
    assert!(maps(), "the lane of the feed is in shared memory");
    let (ended, _) = feeder.finish();
    ended.code(0);
}

#[test]
fn impossible_ucx_options_are_refused() {
    let directory = tempfile::tempdir().expect("a directory");
    let more = ["--transport", "ucx", "--ucx-library", "libucp-of-nowhere.so.0"];
    let command = zepto_host(arguments("a", directory.path(), &[], &more));
    let ended = Process::spawn(command).wait(SOON).code(1);
    assert!(ended.stderr.contains("libucx0"), "{}", ended.stderr);
    let elsewhere = tempfile::tempdir().expect("a directory");
    let secret = elsewhere.path().join("secret");
    std::fs::write(&secret, "0123456789abcdef0123456789abcdef\n").expect("a file");
    let private = std::fs::Permissions::from_mode(0o600);
    std::fs::set_permissions(&secret, private).expect("permissions");
    let secret = secret.to_string_lossy();
    let open = ["--listen", "0.0.0.0:0", "--advertise", "127.0.0.1:0", "--secret-file", &*secret];
    let more = [&open[..], &["--transport", "ucx"]].concat();
    let command = zepto_host(arguments("a", directory.path(), &[], &more));
    Process::spawn(command)
        .wait(SOON)
        .code(2)
        .reports(&["neither authenticates", "--insecure-bind"]);
    let more = ["--transport", "infiniband"];
    let command = zepto_host(arguments("a", directory.path(), &[], &more));
    Process::spawn(command).wait(SOON).code(2).reports(&["shm or ucx"]);
}

fn lanes(node: &Host, peer: &str, way: &str) -> f64 {
    node.metric(&format!("zepto_ucx_lanes{{peer=\"{peer}\",way=\"{way}\"}}"))
}

fn single(directory: &Path, more: &[&str]) -> Host {
    let more = [&["--admin", "127.0.0.1:0", "--shards", "1"], more].concat();
    let mut command = zepto_host(arguments("a", &directory.join("a"), &[], &more));
    command.env("UCX_TLS", "tcp,shm");
    Host::serving("a", Process::spawn(command))
}

fn client(arguments: &[&str], tls: &str) -> Process {
    let mut command = zepto_host(arguments);
    command.args(["--transport", "ucx"]).env("UCX_TLS", tls);
    Process::spawn(command)
}

#[test]
fn producers_and_subscribers_use_ucx() {
    for (tls, way) in [("tcp", "messages"), ("tcp,shm", "mapped")] {
        let directory = tempfile::tempdir().expect("a directory");
        let node = single(directory.path(), &["--transport", "ucx", "--ucx-clients"]);
        let watch =
            ["watch", "*", "--csv", "--from", "0", "--limit", "50000", "--at", &node.address];
        let [watch, killed] = [(); 2].map(|()| client(&watch, tls));
        let wait_for = |count| {
            eventually("the lanes", SOON, || {
                (lanes(&node, "subscriber", way) == count).then_some(())
            });
        };
        wait_for(2.0);
        let status = run(["status", "--at", &node.address], SOON).code(0).stdout;
        assert!(status.contains(&format!("lanes by {way}: 2 (subscribers)")), "{status}");
        killed.signal(Signal::KILL);
        wait_for(1.0);
        // A pause is no failure of the path.
        watch.signal(Signal::STOP);
        let made = data::make(directory.path(), 50_000);
        let fed =
            client(&["feed", made.file.to_str().expect("a path"), "--to", &node.address], tls);
        let fed = fed.wait(LONG).code(0);
        pause(Duration::from_secs(3));
        watch.signal(Signal::CONT);
        let watched = watch.wait(LONG).code(0);
        assert_eq!(watched.stdout.lines().collect::<BTreeSet<_>>().len(), 1 + 50_000);
        assert_eq!(node.summary(), made.expected);
        assert!(![fed.stderr, watched.stderr].concat().contains("RPC"), "over {tls}");
    }
}

#[test]
fn node_must_allow_clients_over_ucx() {
    for (transport, lacks) in [("ucx", "--ucx-clients"), ("shm", "--transport ucx")] {
        let directory = tempfile::tempdir().expect("a directory");
        let node = single(directory.path(), &["--transport", transport]);
        let made = data::make(directory.path(), 1_000);
        let feed = ["feed", made.file.to_str().expect("a path"), "--to", &node.address];
        let watch = ["watch", "*", "--from", "0", "--limit", "1000", "--at", &node.address];
        for command in [&feed[..], &watch] {
            let log = client(command, "tcp").wait(LONG).code(0).stderr;
            assert_eq!(log.matches(&format!("runs without {lacks}")).count(), 1, "{log}");
        }
        assert_eq!(node.summary(), made.expected);
    }
}
