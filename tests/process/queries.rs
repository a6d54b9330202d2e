//! Queries: exact answers from every node, and errors that name the node that does not answer.

use serde_json::{Value, json};
use zepto_tests::harness::{Cluster, SOON, data, run};

#[test]
fn real_file_is_answered_exactly() {
    let Some((file, expected)) = data::real() else { return };
    let cluster = Cluster::start(&[]);
    let account = cluster.feed(&file, &[]).code(0).last_json();
    assert_eq!((&account["sent"], &account["acked"]), (&json!(2_062_415), &json!(2_062_415)));
    for node in &cluster.nodes {
        assert_eq!(node.summary(), expected, "asked through {}", node.name);
    }
}

#[test]
fn every_node_gives_same_answers() {
    let cluster = Cluster::start(&[]);
    let made = data::make(cluster.path(), 10_000);
    cluster.feed(&made.file, &[]).code(0);
    let symbol = &made.expected["symbols"]["S7"];
    for node in &cluster.nodes {
        let ask = |kind: &str, more: &[&str]| -> Value {
            let query = ["query", kind, "S7", "--at", &node.address, "--json"];
            run(query.iter().chain(more), SOON).code(0).json()
        };
        assert_eq!(node.summary(), made.expected);
        assert_eq!(ask("count", &[])["ticks"], symbol["ticks"]);
        assert_eq!(ask("last", &[])["tick"]["price_1e9"], symbol["last_trade_price_1e9"]);
        assert_eq!(ask("vwap", &[])["vwap_1e9_rounded_down"], symbol["vwap_1e9_rounded_down"]);
        let bars = ask("ohlcv", &["--interval", "1h"]);
        let bar = &bars["bars"][0];
        let open_and_close = (&bar["open_1e9"], &bar["close_1e9"]);
        let first_and_last = (&symbol["first_trade_price_1e9"], &symbol["last_trade_price_1e9"]);
        assert_eq!(open_and_close, first_and_last, "{bars}");
        let days = ask("ohlcv", &["--interval", "1d", "--timezone", "Asia/Tokyo"]);
        let day = &days["bars"][0];
        let midnight_ns = 1_699_974_000_000_000_000u64;
        assert_eq!((&day["start_ns"], &day["ticks"]), (&json!(midnight_ns), &symbol["ticks"]));
        let range = ask("range", &["--limit", "3"]);
        let rows = range["ticks"].as_array().expect("ticks").iter();
        let rows: Vec<u64> = rows.map(|tick| tick["user"][0].as_u64().expect("a row")).collect();
        assert_eq!((rows, &range["more"]), (vec![7, 57, 107], &json!(true)));
    }
}

#[test]
fn empty_cluster_has_no_ticks() {
    let cluster = Cluster::start(&[]);
    for node in &cluster.nodes {
        assert_eq!(node.summary(), json!({"total_ticks": 0, "symbols": {}}));
        let unknown = node.run(&["query", "last", "NONE"]);
        unknown.code(1).reports(&["no symbol", "NONE"]);
    }
}

/// With `--partial`, the other nodes answer, and the answer is marked as partial.
#[test]
fn dead_owner_is_named() {
    let mut cluster = Cluster::one_copy_fast();
    let made = data::make(cluster.path(), 10_000);
    cluster.feed(&made.file, &[]).code(0);
    let dead = cluster.take("b").kill();
    assert!(!dead.stderr.contains("panicked"));
    cluster.wait_state("a", "b", "DEAD", SOON);
    cluster.wait_state("c", "b", "DEAD", SOON);
    for node in &cluster.nodes {
        let at = ["query", "summary", "--at", &node.address, "--json"];
        run(at, SOON).code(1).reports(&["node \"b\"", "DEAD"]);
        node.run(&["query", "count"]).code(1).reports(&["node \"b\""]);
        let partial = run(at.iter().chain(&["--partial"]), SOON).code(0);
        let answer = partial.reports(&["partial", "\"b\""]).json();
        assert_eq!(answer["partial"], json!(true));
        assert_eq!(answer["missing"][0]["node"], "b");
        let total = answer["total_ticks"].as_u64().expect("a number");
        assert!(0 < total && total < 10_000, "two of three nodes have a part: {total}");
        let count = node.run(&["query", "count", "--partial", "--json"]).code(0).json();
        assert_eq!((&count["ticks"], &count["partial"]), (&json!(total), &json!(true)));
        let symbols = answer["symbols"].as_object().expect("symbols");
        let name = symbols.keys().next().expect("a symbol");
        assert_eq!(node.run(&["export", name]).code(0).stdout.lines().count(), 201);
        for (name, summary) in symbols {
            assert_eq!(summary, &made.expected["symbols"][name], "each answered symbol is exact");
        }
    }
}

/// The owner was killed, but is not declared dead yet.
#[test]
fn silent_owner_is_named() {
    let mut cluster = Cluster::start(&["--copies", "1"]);
    let made = data::make(cluster.path(), 1_000);
    cluster.feed(&made.file, &[]).code(0);
    cluster.take("b").kill();
    let at = &cluster.get("a").address;
    let query = ["query", "summary", "--at", at, "--timeout", "4s"];
    run(query, SOON).code(1).reports(&["node \"b\""]);
}

#[test]
fn partial_count_has_the_owners_whose_replica_is_paused() {
    // The second number of symbols is read in pages.
    for symbols in [100, 20_000] {
        let cluster = Cluster::start(&[]);
        let file = cluster.path().join("ticks.csv");
        data::write(&file, (0..symbols).map(|n| (format!("S{n}"), (data::START_NS, 1, 1))));
        cluster.feed(&file, &[]).code(0);
        cluster.get("c").process.signal(rustix::process::Signal::STOP);
        let query = ["query", "count", "--partial", "--timeout", "3s", "--csv"];
        let counted = cluster.get("a").run(&query).reports(&["node \"c\""]);
        let ticks = counted.stdout.lines().nth(1).and_then(|line| line.split(',').nth(1));
        let ticks: u64 = ticks.expect("a count").parse().expect("a number");
        assert!((symbols / 2..symbols).contains(&ticks), "{ticks}: {}", counted.stderr);
    }
}
