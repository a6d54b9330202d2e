//! Many clients ask for everything at once while ticks come in.

use rustix::process::Signal;
use serde_json::Value;
use zepto_tests::harness::process::zepto_host;
use zepto_tests::harness::{Cluster, Feeder, LONG, Process, Watchdog, data};

/// Clients at once. Each is a process.
const CLIENTS: usize = 120;

/// Each query gets the whole answer in turn, and each tick its acknowledgement.
#[test]
fn storm_of_summaries_delays_no_tick() {
    let _watchdog = Watchdog::new(2 * LONG);
    let cluster = Cluster::fast();
    let made = data::make(cluster.path(), 100_000);
    cluster.feed(&made.file, &[]).code(0);
    let feed = Feeder::start(cluster.get("a"));
    let ask = |number: usize| {
        let at = &cluster.nodes[number % cluster.nodes.len()].address;
        Process::spawn(zepto_host(["query", "summary", "--json", "--timeout", "60s", "--at", at]))
    };
    let storm: Vec<Process> = (0..CLIENTS).map(ask).collect();
    for query in storm {
        let answer: Value = query.wait(LONG).code(0).json();
        let (ticks, fed) = (&answer["total_ticks"], &made.expected["total_ticks"]);
        assert!(ticks.as_u64() >= fed.as_u64(), "{ticks} of {fed} ticks");
    }
    let (fed, given) = feed.finish();
    assert_eq!(fed.code(0).acknowledged(), given);
}

/// Clients share no failure: each gets a partial answer or an error, as it has asked.
#[test]
fn storm_of_summaries_names_silent_owner() {
    let _watchdog = Watchdog::new(LONG);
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
