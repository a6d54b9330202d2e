//! The start of a node: addresses, seeds and data directories that it accepts or refuses.

use std::fs;
use std::net::TcpListener;
use std::path::Path;
use std::process::Command;
use std::time::Duration;
use tempfile::TempDir;
use zepto_tests::harness::cluster::wait_balanced;
use zepto_tests::harness::host::arguments;
use zepto_tests::harness::process::zepto_host;
use zepto_tests::harness::{
    Cluster, Ended, Host, LONG, Process, SOON, data, now, run, skipped, system,
};

fn directory() -> TempDir {
    tempfile::tempdir().expect("a directory")
}

/// A node that must not start.
#[track_caller]
fn refused(data_dir: &Path, seeds: &[&str], more: &[&str]) -> Ended {
    run(arguments("a", data_dir, seeds, more), SOON)
}

/// Starts a node on a directory and stops it again.
fn start_and_stop(name: &str, data_dir: &Path) {
    Host::start(name, data_dir, &[], &[]).stop(SOON).code(0);
}

#[test]
fn port_in_use_is_named() {
    let directory = directory();
    // No other test uses this address, so the port stays in use.
    let tcp = TcpListener::bind("127.77.0.1:0").expect("a port");
    let taken = tcp.local_addr().expect("an address");
    let words = [&taken.port().to_string(), "in use", "--listen"];
    refused(directory.path(), &[], &["--listen", &taken.to_string()]).code(1).reports(&words);
    let udp = std::net::UdpSocket::bind("127.77.0.1:0").expect("a port");
    let taken = udp.local_addr().expect("an address");
    let words = [&taken.port().to_string(), "in use", "udp"];
    refused(directory.path(), &[], &["--listen", &taken.to_string()]).code(1).reports(&words);
}

/// As a script or a supervisor starts them. The founder may not have founded the cluster yet.
#[test]
fn nodes_started_together_form_one_cluster() {
    for _ in 0..5 {
        let directory = directory();
        // No other test uses this address, so the port stays free.
        let hub = TcpListener::bind("127.77.0.4:0").expect("a port").local_addr();
        let hub = hub.expect("an address").to_string();
        let start = |name: &str| {
            let (listen, seeds) = match name {
                "a" => (&*hub, vec![]),
                _ => ("127.0.0.1:0", vec![&*hub]),
            };
            let more = ["--listen", listen, "--profile", "fast"];
            Host::spawn(name, &directory.path().join(name), &seeds, &more)
        };
        let started = ["a", "b", "c"].map(|name| (name, start(name)));
        let nodes = started.map(|(name, process)| Host::serving(name, process));
        wait_balanced(&nodes[0], 3);
    }
}

#[test]
fn node_id_in_use_is_refused() {
    let cluster = Cluster::start(&[]);
    let other = directory();
    for name in ["a", "b"] {
        let seed = &cluster.get("c").address;
        let ended = run(arguments(name, &other.path().join(name), &[seed], &[]), SOON);
        ended.code(1).reports(&[name, "in use", "--node-id"]);
    }
    cluster.wait_balanced(3);
}

#[test]
fn silent_seeds_end_start_in_time() {
    let directory = directory();
    // The port is free again, so no process listens there.
    let gone = TcpListener::bind("127.0.0.1:0").expect("a port").local_addr().expect("its address");
    let gone = gone.to_string();
    let begun = now();
    let more = ["--join-timeout-ms", "1500"];
    refused(directory.path(), &[&gone, "no-such-host.invalid:1"], &more).code(3).reports(&[
        &gone,
        "no-such-host.invalid:1",
        "1500 ms",
        "--seed",
    ]);
    assert!(begun.elapsed() < Duration::from_secs(20), "{:?}", begun.elapsed());
    // A port that accepts connections and never answers must not delay the start either.
    let silent = TcpListener::bind("127.0.0.1:0").expect("a port");
    let silent = silent.local_addr().expect("its address").to_string();
    let begun = now();
    refused(directory.path(), &[&silent], &more).code(3).reports(&[&silent]);
    assert!(begun.elapsed() < Duration::from_secs(20), "{:?}", begun.elapsed());
}

#[test]
fn one_reachable_seed_is_enough() {
    let directory = directory();
    let first = Host::start("a", &directory.path().join("a"), &[], &[]);
    let gone = TcpListener::bind("127.0.0.1:0").expect("a port").local_addr().expect("its address");
    let seeds = [gone.to_string(), first.address.clone()];
    let seeds: Vec<&str> = seeds.iter().map(String::as_str).collect();
    let second = Host::start("b", &directory.path().join("b"), &seeds, &[]);
    wait_balanced(&second, 2);
}

#[test]
fn data_dir_needs_same_node() {
    let directory = directory();
    start_and_stop("other", directory.path());
    let before = fs::read(directory.path().join("identity.toml")).expect("an identity");
    refused(directory.path(), &[], &[]).code(1).reports(&["belongs to node", "other"]);
    let after = fs::read(directory.path().join("identity.toml")).expect("an identity");
    assert_eq!(after, before, "a refused start writes nothing");
    start_and_stop("other", directory.path());
}

#[test]
fn data_dir_needs_same_cluster() {
    let ours = directory();
    let theirs = directory();
    let first = Host::start("x", &ours.path().join("x"), &[], &[]);
    Host::start("a", &ours.path().join("a"), &[&first.address], &[]).stop(SOON).code(0);
    let other = Host::start("y", &theirs.path().join("y"), &[], &[]);
    let ended = refused(&ours.path().join("a"), &[&other.address], &[]);
    ended.code(1).reports(&["cluster id mismatch: this node is in"]);
    // Without a seed, the node finds its cluster by its log and does not found another one.
    let back = Host::start("a", &ours.path().join("a"), &[], &[]);
    assert_eq!(back.status()["cluster"], first.status()["cluster"]);
    back.stop(SOON).code(0);
    // Without the log, the node needs a seed.
    fs::remove_file(ours.path().join("a/control.redb")).expect("a log");
    refused(&ours.path().join("a"), &[], &[]).code(1).reports(&["belongs to cluster", "--seed"]);
    Host::start("a", &ours.path().join("a"), &[&first.address], &[]).stop(SOON).code(0);
}

#[test]
fn data_dir_needs_known_version() {
    let directory = directory();
    start_and_stop("a", directory.path());
    let file = directory.path().join("identity.toml");
    let text = fs::read_to_string(&file).expect("an identity");
    fs::write(&file, text.replace("version = 1", "version = 99")).expect("an identity");
    refused(directory.path(), &[], &[]).code(1).reports(&["version 99", "version 1"]);
    fs::write(&file, "not toml at all").expect("a file");
    refused(directory.path(), &[], &[]).code(1).reports(&["identity.toml", "line 1"]);
}

#[test]
fn data_dir_without_identity_is_untouched() {
    let directory = directory();
    fs::write(directory.path().join("thesis.txt"), "years of work").expect("a file");
    refused(directory.path(), &[], &[]).code(1).reports(&["not a zepto data directory"]);
    let kept = fs::read_to_string(directory.path().join("thesis.txt")).expect("the file");
    assert_eq!(kept, "years of work");
    let file = directory.path().join("thesis.txt");
    refused(&file, &[], &[]).code(1).reports(&["not a directory"]);
}

#[test]
fn damaged_log_is_named_and_advice_helps() {
    let mut cluster = Cluster::fast();
    cluster.take("b").kill();
    let directory = cluster.data_dir("b");
    fs::write(directory.join("control.redb"), [7; 8192]).expect("a file");
    let words = ["control.redb", "damaged", "move only", "--seed", "journal export"];
    Host::spawn("b", &directory, &[], &[]).wait(SOON).code(1).reports(&words);
    fs::rename(directory.join("control.redb"), cluster.path().join("away")).expect("a file");
    cluster.nodes.push(cluster.node("b"));
    cluster.wait_balanced(3);
}

#[test]
fn data_dir_in_use_is_refused() {
    let directory = directory();
    let _first = Host::start("a", directory.path(), &[], &[]);
    refused(directory.path(), &[], &[]).code(1).reports(&["in use"]);
}

#[test]
fn unknown_options_are_named() {
    let directory = directory();
    refused(directory.path(), &[], &["--transport", "rdma"]).code(2).reports(&["rdma"]);
    refused(directory.path(), &[], &["--plugin", "k8s.wasm"]).code(2).reports(&["plugin"]);
    refused(directory.path(), &[], &["--frobnicate"]).code(2).reports(&["--frobnicate"]);
}

#[test]
fn public_address_needs_insecure_bind() {
    let directory = directory();
    let open = ["--listen", "0.0.0.0:0"];
    refused(directory.path(), &[], &open).code(2).reports(&["--insecure-bind"]);
    let admin = ["--admin", "0.0.0.0:0"];
    refused(directory.path(), &[], &admin).code(2).reports(&["admin", "--insecure-bind"]);
    refused(directory.path(), &[], &["--admin", "9900"]).code(2).reports(&["admin", "host:port"]);
    let more = ["--listen", "0.0.0.0:0", "--insecure-bind"];
    refused(directory.path(), &[], &more).code(2).reports(&["--advertise"]);
    let more = ["--listen", "0.0.0.0:0", "--insecure-bind", "--advertise", "localhost:0"];
    let node = Host::start("a", directory.path(), &[], &more);
    let members = node.status()["members"].clone();
    let address = members[0]["address"].as_str().expect("an address").to_owned();
    assert!(address.starts_with("localhost:") && !address.ends_with(":0"), "{address}");
    run(["query", "summary", "--at", &address], SOON).code(0);
    node.stop(SOON).code(0).reports(&["insecure"]);
    refused(directory.path(), &[], &["--listen", "192.0.2.1:0"]).code(1).reports(&["192.0.2.1"]);
}

#[test]
fn host_names_and_ipv6_work() {
    let mut listens = vec!["localhost:0"];
    match std::net::UdpSocket::bind("[::1]:0") {
        Ok(_) => listens.push("[::1]:0"),
        Err(error) => skipped(&format!("IPv6: this kernel has none ({error})")),
    }
    for listen in listens {
        let cluster = Cluster::start(&["--listen", listen]);
        let made = data::make(cluster.path(), 1_000);
        cluster.feed(&made.file, &[]).code(0);
        for node in &cluster.nodes {
            let host = listen.trim_end_matches(":0");
            let port = node.address.rsplit(':').next().expect("a port");
            let at = format!("{host}:{port}");
            let answer = run(["query", "summary", "--at", &at, "--json"], SOON).code(0).json();
            assert_eq!(answer, made.expected, "{at}");
        }
    }
}

#[test]
fn full_dev_shm_changes_nothing() {
    // Each node has a mount namespace, where /dev/shm has one page, which is full.
    let fill = "mount -t tmpfs -o size=4k none /dev/shm && head -c 4096 /dev/zero >/dev/shm/full \
                && ! head -c 1 /dev/zero >/dev/shm/more 2>/dev/null";
    let inside = |then: &str| [format!("{fill} && {then}")];
    if !system::works("unshare", &["-m", "sh", "-c", fill]) {
        skipped("a full /dev/shm: needs root and unshare");
        return;
    }
    if system::is_over_ucx() {
        skipped("a full /dev/shm: UCX needs it");
        return;
    }
    let directory = tempfile::tempdir().expect("a directory");
    let start = |name: &str, seeds: &[&str]| {
        let data_dir = directory.path().join(name);
        let arguments = arguments(name, &data_dir, seeds, &[]);
        let host = zepto_host(&arguments);
        let mut command = Command::new("unshare");
        command.args(["-m", "sh", "-c"]).args(inside("exec \"$0\" \"$@\""));
        command.arg(host.get_program()).args(host.get_args());
        Host::serving(name, Process::spawn(command))
    };
    let a = start("a", &[]);
    let b = start("b", &[&a.address]);
    let c = start("c", &[&a.address]);
    wait_balanced(&a, 3);
    let made = data::make(directory.path(), 10_000);
    let feed = zepto_host(["feed", "--to", &a.address, "--json"]);
    let mut command = Command::new("unshare");
    command.args(["-m", "sh", "-c"]).args(inside("exec \"$0\" \"$@\""));
    command.arg(feed.get_program()).args(feed.get_args()).arg(&made.file);
    Process::spawn(command).wait(LONG).code(0);
    for node in [&a, &b, &c] {
        assert_eq!(node.summary(), made.expected);
    }
}
