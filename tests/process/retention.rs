//! Retention makes room in time and drops only the oldest ticks, whatever happens to the nodes.

use std::fs;
use tempfile::NamedTempFile;
use zepto_tests::harness::{Cluster, Feeder, LONG, Watchdog, data, eventually};

/// Three nodes with little memory, and their configuration file.
fn small_cluster() -> (Cluster, NamedTempFile) {
    let config = NamedTempFile::new().expect("a file");
    fs::write(&config, "[retention]\nbytes = \"25MiB\"\n").expect("a temporary file");
    let path = config.path().to_str().expect("a path");
    (Cluster::start(&["--memory", "32MiB", "--config", path]), config)
}

/// Owners and replicas drop old ticks in time, also when ticks come at full speed.
#[test]
fn retention_makes_room_for_every_tick() {
    const TICKS: u64 = 3_000_000;
    let _watchdog = Watchdog::new(2 * LONG);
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
    let _watchdog = Watchdog::new(4 * LONG);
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
