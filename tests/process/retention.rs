//! Retention makes room in time and drops only the oldest ticks, whatever happens to the nodes.

use std::fs;
use tempfile::NamedTempFile;
use zepto_tests::harness::cluster::ALL_PARTITIONS;
use zepto_tests::harness::{Cluster, Feeder, LONG, SOON, data, eventually};

/// Three nodes with little memory, and their configuration file.
fn small_cluster() -> (Cluster, NamedTempFile) {
    let config = NamedTempFile::new().expect("a file");
    fs::write(&config, "[retention]\nbytes = \"25MiB\"\n").expect("a temporary file");
    let path = config.path().to_str().expect("a path");
    (Cluster::start(&[["--memory", "32MiB"], ["--config", path], ALL_PARTITIONS].concat()), config)
}

/// Owners and replicas drop old ticks in time, also when ticks come at full speed.
#[test]
fn retention_makes_room_for_every_tick() {
    const TICKS: u64 = 3_000_000;
    let (cluster, _config) = small_cluster();
    let made = data::make(cluster.path(), TICKS);
    assert_eq!(cluster.feed(&made.file, &[]).code(0).acknowledged(), TICKS);
    let summary = cluster.get("b").summary();
    assert!(summary["total_ticks"].as_u64() < Some(TICKS / 2), "{summary}");
    for (name, symbol) in made.expected["symbols"].as_object().expect("symbols") {
        assert_eq!(summary["symbols"][name]["last_ts_ns"], symbol["last_ts_ns"], "{name}");
    }
    for node in &cluster.nodes {
        assert_eq!(node.status()["store"]["refused_full"], 0, "{}", node.name);
    }
}

#[test]
fn retention_goes_on_while_nodes_come_and_go() {
    let (mut cluster, _config) = small_cluster();
    let feed = Feeder::start(cluster.get("a"));
    eventually("all nodes drop ticks", LONG, || {
        let mut stores = cluster.nodes.iter().map(|node| node.status()["store"].clone());
        stores.all(|store| store["expired_by_bytes"].as_u64() > Some(0)).then_some(())
    });
    cluster.nodes.push(cluster.node("d"));
    cluster.wait_balanced(4);
    cluster.take("b").kill();
    cluster.nodes.push(cluster.node("b"));
    cluster.wait_balanced(4);
    cluster.get("a").run(&["drain", "c", "--timeout", "120s"]).code(0);
    let (fed, rows) = feed.finish();
    assert_eq!(fed.code(0).acknowledged(), rows);
    // Every fiftieth row belongs to a symbol. Each symbol has its newest rows, without a hole.
    let summary = cluster.get("d").summary();
    for symbol in 0..50 {
        let of = &summary["symbols"][format!("S{symbol}")];
        let number = |key: &str| of[key].as_u64().expect("a number");
        assert_eq!(number("last_ts_ns"), data::START_NS + rows - 50 + symbol, "{of}");
        assert_eq!(
            number("ticks"),
            (number("last_ts_ns") - number("first_ts_ns")) / 50 + 1,
            "{of}"
        );
    }
}

/// A node with this line under `[retention]`.
fn node_with(retention: &str) -> (Cluster, NamedTempFile) {
    let config = NamedTempFile::new().expect("a file");
    fs::write(&config, format!("[retention]\n{retention}\n")).expect("a temporary file");
    (Cluster::of(&["a"], &["--config", config.path().to_str().expect("a path")]), config)
}

#[test]
fn feed_says_what_retention_drops_at_once() {
    let limits = [
        ("age_ms = 86400000", "age", 100_000, "older than 24 h"),
        ("ticks_per_symbol = 1000", "ticks_per_symbol", 50_000, "1,000 ticks of a symbol"),
        ("bytes = \"1MiB\"", "bytes", 67_232, "keeps 1.0 MiB"),
    ];
    for (line, key, rows, why) in limits {
        let (cluster, _config) = node_with(line);
        let made = data::make(cluster.path(), 100_000);
        let fed = cluster.feed(&made.file, &[]).code(0).reports(&["retention drops", why]);
        assert_eq!(fed.json()["beyond_retention"][key], rows);
        let again = cluster.feed(&made.file, &[]).code(0);
        assert!(!again.stderr.contains("retention"), "it sends nothing: {}", again.stderr);
    }
}

#[test]
fn tick_from_future_does_not_stop_retention() {
    let (cluster, _config) = node_with("age_ms = 86400000");
    let made = data::make(cluster.path(), 100_000);
    let future = cluster.path().join("future.csv");
    // The year 2096.
    let row = "4000000000000000000,S0,trade,1,1\n";
    fs::write(&future, data::HEADER.to_owned() + row).expect("a temporary file");
    assert!(!cluster.feed(&future, &[]).code(0).stderr.contains("retention"));
    assert_eq!(cluster.get("a").ticks(), 1);
    cluster.feed(&made.file, &[]).code(0);
    eventually("all ticks are dropped", SOON, || (cluster.get("a").ticks() == 0).then_some(()));
}
