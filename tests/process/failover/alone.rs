//! A cluster loses one node after another, until a single node is left.

use serde_json::Value;
use zepto_tests::harness::{Cluster, SOON, data, eventually};

#[test]
fn five_nodes_shrink_to_two_without_an_operator() {
    let mut cluster = Cluster::of(&["a", "b", "c", "d", "e"], &["--profile", "fast"]);
    let made = data::make(cluster.path(), 10_000);
    cluster.feed(&made.file, &[]).code(0);
    for name in ["a", "b", "c"] {
        eventually("only running nodes vote", SOON, || {
            let status = cluster.get("e").status();
            let mut voters = status["members"].as_array()?.iter().filter(|m| m["votes"] == true);
            voters.all(|member| member["state"] == "ACTIVE").then_some(())
        });
        cluster.take(name).kill();
        cluster.wait_balanced(cluster.nodes.len());
    }
    data::assert_exact(&cluster.nodes, &made);
    assert_eq!(cluster.feed(&made.file, &["--again"]).code(0).acknowledged(), 10_000);
}

#[test]
fn last_node_goes_on_alone() {
    let mut cluster = Cluster::fast();
    let made = data::make(cluster.path(), 10_000);
    cluster.feed(&made.file, &[]).code(0);
    cluster.take("b").kill();
    // The other two have all copies again before the next loss.
    cluster.wait_balanced(2);
    cluster.take("c").kill();
    let alone = cluster.get("a");
    let recover = |more: &[&str]| alone.run(&[&["recover"], more].concat());
    eventually("a knows that it cannot decide", SOON, || {
        let status = alone.status();
        let why = status["not_ready"].as_str()?;
        (status["log"]["has_leader"] == false && why.contains("has no leader")).then_some(())
    });
    let list = alone.run(&["member", "list"]).code(0).stdout;
    for words in ["no majority of the 3 voters", "recover --without b,c", "no node leads"] {
        assert!(list.contains(words), "{list}");
    }
    recover(&["--accept-loss"]).code(1).reports(&["no majority", "recover --without b,c"]);
    recover(&["--without", "b"]).code(1).reports(&["node c does not answer either"]);
    recover(&["--without", "b,x"]).code(1).reports(&["x is not another node"]);

    recover(&["--without", "b,c"]).code(0);
    eventually("a takes over", SOON, || {
        (alone.status()["offline"] == 0 && alone.member("c")?["state"] == "DEAD").then_some(())
    });
    alone.run(&["copies", "1"]).code(0);
    alone.wait_ready();
    assert_eq!(alone.summary(), made.expected, "every acknowledged tick");
    cluster.feed(&made.file, &["--again"]).code(0);
    // The lost nodes come back, with their old votes on disk.
    for name in ["b", "c"] {
        let back = cluster.node(name);
        cluster.nodes.push(back);
    }
    cluster.wait_balanced(3);
    let ticks = |node: &Value| node["total_ticks"].as_u64();
    assert_eq!(ticks(&cluster.get("c").summary()), ticks(&made.expected).map(|ticks| 2 * ticks));
}
