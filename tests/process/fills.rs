//! New copies fetch compressed ticks, and go on after an interruption.

use zepto_tests::harness::{Cluster, Host, LONG, data, eventually};

const ROWS: u64 = 100_000;

fn rows() -> impl Iterator<Item = u64> {
    (0..ROWS).map(|row| row * data::SYMBOLS)
}

fn counter(node: &Host, name: &str) -> u64 {
    node.metric(&format!("zepto_{name}_total{{shard=\"0\"}}")) as u64
}

/// Three nodes with one copy of one symbol, which begins to move. Returns its next owner.
fn moving(limit: &str) -> (Cluster, String) {
    let cluster = Cluster::start(&["--copies", "1", "--shards", "1", "--admin", "127.0.0.1:0"]);
    let file = cluster.path().join("one.csv");
    let a = cluster.get("a");
    data::write_made(&file, rows());
    cluster.feed(&file, &[]).code(0);
    a.run(&["rebalance", "limit", limit]).code(0);
    let to = cluster
        .nodes
        .iter()
        .rfind(|node| node.status()["store"]["rows"] == 0)
        .expect("a node")
        .name
        .clone();
    a.run(&["pin", "S0", &to]).code(0);
    (cluster, to)
}

#[test]
fn move_sends_compressed_ticks() {
    let (cluster, to) = moving("none");
    eventually("the symbol has moved", LONG, || {
        let has_share =
            |node: &Host| node.status()["store"]["rows"] == ROWS * u64::from(node.name == to);
        cluster.nodes.iter().all(has_share).then_some(())
    });
    assert_eq!(cluster.get(&to).summary(), data::made_summary(rows()));
    let sent: u64 = cluster.nodes.iter().map(|node| counter(node, "chunk_bytes_sent")).sum();
    assert_eq!(sent, counter(cluster.get(&to), "chunk_bytes_received"));
    assert!((1..ROWS).contains(&sent), "{sent} bytes for ticks that follow a pattern");
}

#[test]
fn fill_goes_on_after_its_node_was_killed() {
    let (mut cluster, to) = moving("1MiB");
    eventually("a third has arrived", LONG, || {
        (counter(cluster.get(&to), "fill_ticks_received") > ROWS / 3).then_some(())
    });
    cluster.take(&to).kill();
    cluster.nodes[0].run(&["rebalance", "limit", "none"]).code(0);
    cluster.nodes.push(cluster.node(&to));
    let node = cluster.get(&to);
    let kept = node.status()["journal"]["counters"]["replayed_ticks"].as_u64().expect("a number");
    assert!(kept > ROWS / 4, "{kept} ticks were kept");
    eventually("the rest has arrived, and no more", LONG, || {
        (kept + counter(node, "fill_ticks_received") == ROWS).then_some(())
    });
}
