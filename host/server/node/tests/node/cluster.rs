//! Ticks and queries in clusters of several nodes.

use std::time::Duration;
use zepto_client::{Client, ClientOptions, ProducerOptions};
use zepto_cluster::topology::{MemberState, Placement};
use zepto_core::{Kind, Tick};
use zepto_node::Node;
use zepto_node::config::{Config, HeartbeatConfig, ProfileName};
use zepto_protocol::message::{Answer, AnswerBody, Query, QueryKind};

pub const SOON: Duration = Duration::from_secs(20);

pub fn config(name: &str, dir: &tempfile::TempDir, seeds: Vec<String>) -> Config {
    Config {
        node_id: name.into(),
        listen: "127.0.0.1:0".into(),
        seeds,
        data_dir: dir.path().join(name),
        heartbeat: HeartbeatConfig { profile: ProfileName::Fast },
        ..Config::default()
    }
}

pub async fn cluster(size: usize, dir: &tempfile::TempDir) -> Vec<Node> {
    cluster_with(size, dir, |_| {}).await
}

pub async fn cluster_with(
    size: usize,
    dir: &tempfile::TempDir,
    change: fn(&mut Config),
) -> Vec<Node> {
    let mut nodes: Vec<Node> = Vec::new();
    for name in ["a", "b", "c"].into_iter().take(size) {
        let seeds = nodes.first().map(|node| node.address().to_string()).into_iter().collect();
        let mut config = config(name, dir, seeds);
        change(&mut config);
        nodes.push(Node::start(config).await.expect("starts"));
    }
    nodes
}

pub async fn client(nodes: &[Node], shared_memory: bool) -> Client {
    let seeds = nodes.iter().map(|node| node.address().to_string()).collect();
    let options = ClientOptions { seeds, name: "test".into(), shared_memory, secret: None };
    let client = Client::connect(options, SOON).await.expect("connects");
    let spread = |placement: &Placement| {
        let active = placement.members.iter().filter(|m| m.state == MemberState::Active);
        active.clone().count() == nodes.len()
            && active.clone().all(|m| placement.owned_by(m.id).count() > 100)
    };
    client.wait_until("all nodes own partitions", SOON, spread).await.expect("balances");
    // The leader adds voters a moment after the third node has become active.
    let voters = if nodes.len() < 3 { 1 } else { 3 };
    let all_vote = async {
        while client.status(SOON).await.expect("a status").log.voters < voters {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(SOON, all_vote).await.expect("the nodes become voters");
    client
}

async fn summary(client: &Client, address: &str) -> Answer {
    let query = Query { ask: QueryKind::Summary, partial: false, allows_gaps: false };
    client.query_at(address, query, SOON).await.expect("answers")
}

/// The names of the symbols in the ticks of [`tick`].
pub fn names() -> Vec<String> {
    (0..100).map(|i| format!("BRN  FMJ{i:04}!")).collect()
}

/// A row of a feed. `ids` are the ids of [`names`].
pub fn tick(ids: &[u32], row: u64) -> Tick {
    Tick {
        event_time_ns: row,
        symbol: ids[(row % 100) as usize],
        kind: Kind::TRADE,
        price: 1_000_000_000,
        size: row,
        user: [row, 0],
        ..Tick::default()
    }
}

async fn feed(client: &Client, ticks: u64) {
    let client = client.clone();
    let fed = tokio::task::spawn_blocking(move || {
        let mut producer = client.producer(ProducerOptions::default());
        let ids = producer.symbols(&names(), SOON).expect("symbols");
        for row in 0..ticks {
            producer.ingest_wait(&tick(&ids, row), SOON).expect("room");
        }
        producer.flush(SOON)
    });
    let account = fed.await.expect("feeds");
    assert_eq!((account.accepted, account.settled), (ticks, ticks), "{account:?}");
}

/// Checks that a summary has every one of the first rows once.
pub async fn check_summary(client: &Client, node: &Node, ticks: u64) {
    let answer = summary(client, &node.address().to_string()).await;
    let AnswerBody::Summaries(rows) = answer.body else { panic!("summaries") };
    assert_eq!(rows.len(), 100);
    assert_eq!(rows.iter().map(|row| row.2.ticks).sum::<u64>(), ticks);
    let size: u128 = rows.iter().map(|row| row.2.trades.size).sum();
    assert_eq!(size, (0..u128::from(ticks)).sum());
}

async fn check(shared_memory: bool) {
    let dir = tempfile::tempdir().expect("a directory");
    let nodes = cluster(3, &dir).await;
    let client = client(&nodes, shared_memory).await;
    feed(&client, 100_000).await;
    for node in &nodes {
        check_summary(&client, node, 100_000).await;
    }
    for node in nodes.into_iter().rev() {
        let name = node.name().to_owned();
        let report = node.stop().await;
        assert!(report.drain.is_complete(), "{name}: {report}");
        // The last of three voters has no majority to record that it leaves.
        assert_eq!(report.left, name != "a", "{name}: {report}");
    }
}

/// Lanes of producers on the node, once there are `wanted`, or after a long time.
async fn lanes(client: &Client, wanted: u64) -> u64 {
    let mut lanes = 0;
    for _ in 0..1_000 {
        let status = client.status(SOON).await.expect("a status");
        lanes = status.shards.iter().map(|shard| shard.lanes).sum();
        if lanes == wanted {
            break;
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    lanes
}

async fn check_lanes_end(shared_memory: bool) {
    let dir = tempfile::tempdir().expect("a directory");
    let mut nodes = cluster(1, &dir).await;
    let client = client(&nodes, shared_memory).await;
    let options = ProducerOptions { memory_only: true, ..ProducerOptions::default() };
    let mut producer = client.producer(options);
    let feeding = tokio::task::spawn_blocking(move || {
        let ids = producer.symbols(&["S".into()], SOON).expect("a symbol");
        let tick = Tick { symbol: ids[0], kind: Kind::TRADE, ..Tick::default() };
        producer.ingest_wait(&tick, SOON).expect("room");
        assert!(producer.flush(SOON).is_final());
        producer
    });
    let producer = feeding.await.expect("feeds");
    assert_eq!(lanes(&client, 1).await, 1, "one lane for one symbol");
    drop(producer);
    assert_eq!(lanes(&client, 0).await, 0, "the producer was dropped");
    nodes.remove(0).stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lane_closes_with_its_producer() {
    check_lanes_end(true).await;
    check_lanes_end(false).await;
}

/// Partitions move to a node that joins, and back when it stops. Every summary must have each
/// partition from exactly one owner.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn summary_is_complete_during_moves() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut nodes = cluster(2, &dir).await;
    let client = client(&nodes, true).await;
    feed(&client, 10_000).await;
    let owned = |client: &Client, name: &str| {
        let view = client.view();
        let placement = view.placement();
        let member = placement.members.iter().find(|member| member.name == name);
        member.map_or(0, |member| placement.owned_by(member.id).count())
    };
    let seeds = vec![nodes[0].address().to_string()];
    nodes.push(Node::start(config("c", &dir, seeds)).await.expect("starts"));
    let balanced = async {
        while owned(&client, "c") <= 100 {
            for node in &nodes[..2] {
                check_summary(&client, node, 10_000).await;
            }
        }
    };
    tokio::time::timeout(SOON, balanced).await.expect("the third node gets its share");
    let last = nodes.pop().expect("the third");
    let stopping = tokio::spawn(last.stop());
    while !stopping.is_finished() {
        for node in &nodes {
            check_summary(&client, node, 10_000).await;
        }
    }
    assert!(stopping.await.expect("stops").drain.is_complete());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn shared_memory_lanes_store_ticks_once() {
    check(true).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rpc_lanes_store_ticks_once() {
    check(false).await;
}

/// Restarted pods have new addresses.
#[tokio::test(flavor = "multi_thread")]
async fn addresses_of_gone_nodes_are_forgotten() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut nodes = cluster(3, &dir).await;
    let client = client(&nodes, false).await;
    let first = nodes[0].address().to_string();
    let peers = async || -> Vec<String> {
        let status = client.status_at(&first, SOON).await.expect("a status");
        status.peers.into_iter().map(|peer| peer.address).collect()
    };
    let old = nodes.pop().expect("three nodes");
    let gone = old.address().to_string();
    let has_lane = async {
        while !peers().await.contains(&gone) {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(SOON, has_lane).await.expect("a lane to its replica");
    assert!(old.stop().await.left);
    // The old port is taken, so that the node gets another one.
    let _taken = std::net::TcpListener::bind(&gone).expect("a free port");
    nodes.push(Node::start(config("c", &dir, vec![first.clone()])).await.expect("starts"));
    let new = nodes[2].address().to_string();
    for _ in 0..1_000 {
        let now = peers().await;
        if now.contains(&new) && !now.contains(&gone) {
            return;
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    panic!("{gone} is still among {:?}", peers().await);
}
