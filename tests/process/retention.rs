//! Retention makes room in time and drops only the oldest ticks, whatever happens to the nodes.

use crate::journal;
use rustix::process::Signal;
use serde_json::Value;
use std::fs;
use std::ops::Range;
use tempfile::NamedTempFile;
use zepto_tests::harness::cluster::ALL_PARTITIONS;
use zepto_tests::harness::{Cluster, Feeder, LONG, SOON, Site, data, eventually};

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
    cluster.get("a").run(&["drain", "c", "--force", "--timeout", "120s"]).code(0);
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
        // Under `bytes`, the feed may also see that more rows are gone than it has computed.
        let most = if key == "bytes" { rows.max(100_000 - cluster.get("a").ticks()) } else { rows };
        let dropped = fed.json()["beyond_retention"][key].as_u64().expect("a number");
        assert!((rows..=most).contains(&dropped), "{key}: {dropped}");
        let again = cluster.feed(&made.file, &[]).code(0);
        assert!(!again.stderr.contains("retention drops"), "it sends nothing: {}", again.stderr);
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

/// Nodes that keep so many MiB of so much memory.
fn site_with(nodes: usize, kept: u64, memory: u64) -> Site {
    let journal = "[journal]\ncheckpoint_bytes = \"1MiB\"";
    let config = format!("memory = '{memory}MiB'\n{journal}\n[retention]\nbytes = '{kept}MiB'\n");
    Site::small(nodes).with_config(&config).started()
}

fn restart(site: &mut Site, nodes: Range<usize>) {
    assert!(site.end(nodes.clone(), Signal::TERM));
    site.start(nodes);
    site.wait_calm();
}

fn summary(site: &mut Site) -> Value {
    site.until("an answer", |site| site.summary(0))
}

#[test]
fn orderly_operations_make_retention_drop_nothing() {
    let mut site = site_with(3, 24, 64);
    let mut rows = 620_000;
    journal::feed(&site, rows);
    for node in site.all() {
        assert!(site.end([node], Signal::TERM));
        rows += journal::feed(&site, rows + 5_000);
        site.start([node]);
        site.wait_calm();
    }
    site.run(0, &["drain", "c"]).code(0);
    assert!(site.status(0).expect("a status")["store"]["bytes"].as_u64() > Some(24 << 20));
    site.run(0, &["drain", "c", "--cancel"]).code(0);
    restart(&mut site, 0..3);
    journal::assert_rows(&mut site, rows);
}

#[test]
fn drain_that_would_drop_ticks_does_not_begin() {
    let mut site = site_with(3, 24, 26);
    journal::feed(&site, 650_000);
    site.run(0, &["drain", "c"]).code(1).reports(&["do not fit"]);
    journal::assert_rows(&mut site, 650_000);
}

#[test]
fn old_ticks_go_first_after_a_restart() {
    let mut site = site_with(1, 12, 64);
    journal::feed(&site, 500_000);
    let before = summary(&mut site);
    restart(&mut site, 0..1);
    journal::assert_summary(&mut site, &before);
    journal::feed(&site, 620_000);
    let after = summary(&mut site);
    let time = |row| data::made_summary(row..row + 1)["symbols"]["S0"]["first_ts_ns"].as_u64();
    for (name, symbol) in after["symbols"].as_object().expect("symbols") {
        let first = symbol["first_ts_ns"].as_u64();
        assert!((time(250_000)..time(450_000)).contains(&first), "{name}: {symbol}");
    }
}

#[test]
fn retention_drops_the_symbols_of_old_days() {
    let mut site = site_with(1, 12, 16);
    for day in 0..15 {
        let time = data::START_NS + day * 86_400_000_000_000;
        let row = |row| format!("{},D{day}-{},trade,1,1\n", time + row, row % 1_000);
        let file = site.path().join(format!("{day}.csv"));
        let rows = (0..20_000).map(row);
        fs::write(&file, data::HEADER.to_owned() + &rows.collect::<String>()).expect("a file");
        assert_eq!(site.feed(&file).wait(LONG).code(0).acknowledged(), 20_000);
    }
    let all = summary(&mut site);
    for symbol in 0..1_000 {
        let ticks = |day| all["symbols"][format!("D{day}-{symbol}")]["ticks"].as_u64();
        assert_eq!([5, 12, 14].map(ticks), [None, Some(20), Some(20)]);
    }
    restart(&mut site, 0..1);
    journal::assert_summary(&mut site, &all);
}
