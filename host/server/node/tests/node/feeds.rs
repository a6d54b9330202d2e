//! Feeds that are killed and continue at a position in the control log.

use super::cluster::{SOON, check_summary, client, cluster, config, names, tick};
use std::time::Duration;
use zepto_client::producer::IngestError;
use zepto_client::{Client, ClientError, FeedPosition, ProducerOptions, TickProducer};
use zepto_node::Node;

/// The positions, once the new cluster has the version that keeps them.
async fn positions(client: &Client) -> Vec<FeedPosition> {
    loop {
        match client.feed_positions(SOON).await {
            Ok(positions) => return positions,
            Err(ClientError::Unsupported(_)) => {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
            Err(error) => panic!("{error}"),
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn newest_feed_position_replaces_earlier_one() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut nodes = cluster(1, &dir).await;
    let client = client(&nodes, true).await;
    assert_eq!(positions(&client).await, []);
    let one = client.new_feed(0, 5);
    let other = client.new_feed(1, 5);
    let later = FeedPosition { rows: 10, bytes: 400, checksum: 9, ..one };
    for position in [one, other, later] {
        client.keep_feed_position(&position, SOON).await.expect("kept");
    }
    assert_eq!(positions(&client).await, [other, later]);
    let invalid = FeedPosition { table: 9_999, ..one };
    let refused = client.keep_feed_position(&invalid, SOON).await;
    assert!(matches!(refused, Err(ClientError::Refused { .. })), "{refused:?}");
    nodes.remove(0).stop().await;
}

/// Feeds rows up to `end`, and keeps a position after half of them. The producer is returned with
/// ticks in flight.
fn feed(client: &Client, from: FeedPosition, end: u64) -> TickProducer {
    let options = ProducerOptions { feed: Some(from), ..ProducerOptions::default() };
    let mut producer = client.producer(options);
    let ids = producer.symbols(&names(), SOON).expect("symbols");
    assert_eq!(producer.pass(&tick(&ids, 0)).is_err(), from.rows == 0);
    if from.rows > 0 {
        let early = producer.ingest(&tick(&ids, 1));
        assert_eq!(early, Err(IngestError::Misplaced), "the rows before the position come first");
    }
    (1..from.rows).for_each(|row| producer.pass(&tick(&ids, row)).expect("passed"));
    for row in from.rows..end {
        producer.ingest_wait(&tick(&ids, row), SOON).expect("room");
        if row + 1 == end / 2 {
            assert!(producer.flush(SOON).is_final());
            let position = producer.feed_position(row, 7).expect("everything is acknowledged");
            assert_eq!(position.rows, end / 2);
            producer.keep_feed_position(&position, SOON).expect("kept");
        }
    }
    producer
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn killed_feed_continues_after_moves() {
    const ROWS: u64 = 40_000;
    let dir = tempfile::tempdir().expect("a directory");
    let mut nodes = cluster(2, &dir).await;
    let first = client(&nodes, true).await;
    assert_eq!(positions(&first).await, []);
    let start = first.new_feed(0, 0);
    let killed = tokio::task::spawn_blocking(move || drop(feed(&first, start, ROWS)));
    killed.await.expect("feeds");

    // Partitions move to another node before the feed continues.
    let seeds = vec![nodes[0].address().to_string()];
    nodes.push(Node::start(config("c", &dir, seeds)).await.expect("starts"));
    let second = client(&nodes, false).await;
    let kept = positions(&second).await;
    assert_eq!((kept.len(), kept[0].rows, kept[0].feed), (1, ROWS / 2, start.feed));
    let client = second.clone();
    let position = kept[0];
    let fed = tokio::task::spawn_blocking(move || feed(&client, position, 2 * ROWS).flush(SOON));
    let account = fed.await.expect("feeds");
    let sent = 2 * ROWS - ROWS / 2;
    assert_eq!((account.accepted, account.settled), (sent, sent), "{account:?}");
    check_summary(&second, &nodes[2], 2 * ROWS).await;
    for node in nodes.into_iter().rev() {
        node.stop().await;
    }
}
