//! Many clients ask for everything at once while ticks come in.

use rustix::process::{Resource, Rlimit, Signal, getrlimit, setrlimit};
use serde_json::Value;
use std::process::Command;
use zepto_client::{Client, ClientOptions};
use zepto_cluster::topology::Placement;
use zepto_core::limits::CLIENTS_MAX;
use zepto_tests::harness::cluster::ALL_PARTITIONS;
use zepto_tests::harness::host::arguments;
use zepto_tests::harness::process::zepto_host;
use zepto_tests::harness::{Cluster, Feeder, Host, LONG, Process, SOON, data, skipped};

/// Clients at once. Each is a process.
const CLIENTS: usize = 120;

/// A cluster that has ticks, and gets more.
fn fed_cluster() -> (Cluster, data::Made, Feeder) {
    let cluster = Cluster::wide();
    let made = data::make(cluster.path(), 100_000);
    cluster.feed(&made.file, &[]).code(0);
    let feed = Feeder::start(cluster.get("a"));
    (cluster, made, feed)
}

/// Each query gets the whole answer in turn, and each tick its acknowledgement.
#[test]
fn storm_of_summaries_delays_no_tick() {
    let (cluster, made, feed) = fed_cluster();
    let ask = |number: usize| {
        let at = &cluster.nodes[number % cluster.nodes.len()].address;
        Process::spawn(zepto_host(["query", "summary", "--json", "--timeout", "60s", "--at", at]))
    };
    let storm: Vec<Process> = (0..CLIENTS).map(ask).collect();
    for query in storm {
        let answer: Value = query.wait(LONG).code(0).json();
        let ticks = &answer["total_ticks"];
        let fed = &made.expected["total_ticks"];
        assert!(ticks.as_u64() >= fed.as_u64(), "{ticks} of {fed} ticks");
    }
    let (fed, given) = feed.finish();
    assert_eq!(fed.code(0).acknowledged(), given);
}

/// Long scans wait in line. A client gets its ticks, or learns when to come back.
#[test]
fn storm_of_scans_is_answered_or_told_to_come_back() {
    let (cluster, _, feed) = fed_cluster();
    let ask = |number: usize| {
        let at = &cluster.nodes[number % 3].address;
        let symbol = format!("S{}", number % 50);
        let page = ["--limit", "2000", "--kinds", "all", "--json", "--timeout", "60s"];
        Process::spawn(zepto_host([&["query", "range", &symbol, "--at", at], &page[..]].concat()))
    };
    let storm: Vec<Process> = (0..CLIENTS).map(ask).collect();
    let ends = storm.into_iter().map(|query| query.wait(LONG));
    let (answered, busy): (Vec<_>, Vec<_>) = ends.partition(|end| end.status.success());
    assert!(!answered.is_empty());
    for end in busy {
        end.code(1).reports(&["busy", "try again in"]);
    }
    let (fed, given) = feed.finish();
    assert_eq!(fed.code(0).acknowledged(), given);
}

/// The largest pages, again and again.
#[test]
fn storm_of_pages_stays_within_memory_limit() {
    const MEMORY: u64 = 256 << 20;
    const PAGE: u64 = 4 << 20;
    // On busy cores, each client may leave its page unread for a while.
    const AT_ONCE: usize = 8;
    let cluster = Cluster::of(&["a"], &["--memory", "256MiB"]);
    let made = data::make(cluster.path(), 3_000_000);
    cluster.feed(&made.file, &[]).code(0);
    let a = cluster.get("a");
    let before = a.peak_bytes();
    let ask = |number: usize| {
        // The command reads all ticks of the symbol, and prints few.
        let symbol = format!("S{}", number % 50);
        let few = ["--kinds", "99", "--timeout", "60s"];
        Process::spawn(zepto_host(
            [&["query", "range", &symbol, "--at", &a.address], &few[..]].concat(),
        ))
    };
    for first in (0..CLIENTS).step_by(AT_ONCE) {
        let storm: Vec<Process> = (first..first + AT_ONCE).map(ask).collect();
        storm.into_iter().for_each(|query| drop(query.wait(LONG).code(0)));
    }
    let grown = a.peak_bytes() - before;
    let promised = MEMORY / 10 + (16 << 20);
    let unread = AT_ONCE as u64 * PAGE;
    assert!(grown <= promised + unread, "the answers took {grown} bytes");
}

/// The node has the usual soft limit of open files, and every client that it allows.
#[test]
fn node_joins_through_a_node_that_is_full_of_clients() {
    let maximum = getrlimit(Resource::Nofile).maximum;
    if maximum.is_some_and(|maximum| maximum < 4 * CLIENTS_MAX as u64) {
        return skipped(&format!("the hard limit of open files is below {}", 4 * CLIENTS_MAX));
    }
    setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum })
        .expect("below the hard limit");
    let mut cluster = Cluster::of(&[], &ALL_PARTITIONS);
    let node = zepto_host(arguments("a", &cluster.data_dir("a"), &[], &[]));
    let mut shell = Command::new("sh");
    shell.args(["-c", r#"ulimit -Sn 1024; exec "$0" "$@""#]);
    shell.arg(node.get_program()).args(node.get_args());
    cluster.nodes.push(Host::serving("a", Process::spawn(shell)));

    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    let seeds = vec![cluster.get("a").address.clone()];
    let options = ClientOptions { seeds, name: "test".into(), shared_memory: false, secret: None };
    let connect = |_| runtime.block_on(Client::connect(options.clone(), SOON)).expect("room");
    let clients: Vec<Client> = (0..CLIENTS_MAX).map(connect).collect();
    cluster.get("a").run(&["status"]).code(3).reports(&["limit of 1024 clients", "try again"]);
    cluster.get("a").process.wait_for("too many clients", SOON);

    let b = cluster.node("b");
    b.process.wait_for("partitions are balanced partitions=4096 nodes=2 short_of_copies=0", LONG);
    let has_both = |placement: &Placement| placement.members.len() == 2;
    let followed = clients[0].wait_until("two members", SOON, has_both);
    runtime.block_on(followed).expect("clients hear of the new node");
}

/// Clients share no failure: each gets a partial answer or an error, as it has asked.
#[test]
fn storm_of_summaries_names_silent_owner() {
    let cluster = Cluster::start(&["--copies", "1"]);
    let made = data::make(cluster.path(), 1_000);
    cluster.feed(&made.file, &[]).code(0);
    cluster.get("c").process.signal(Signal::STOP);
    let ask = |more: &[&str]| {
        let at = &cluster.get("a").address;
        let mut command = zepto_host(["query", "summary", "--json", "--at", at]);
        command.args(more);
        Process::spawn(command)
    };
    let storm: Vec<_> = (0..5).map(|_| (ask(&[]), ask(&["--partial"]))).collect();
    for (whole, partial) in storm {
        whole.wait(LONG).code(1).reports(&["node \"c\""]);
        assert_eq!(partial.wait(LONG).code(0).json()["missing"][0]["node"], "c");
    }
}
