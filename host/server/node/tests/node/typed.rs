//! The typed calls of the client, as a Rust program uses them.

use crate::cluster::{SOON, client, cluster};
use std::time::Duration;
use zepto_client::admin::Goal;
use zepto_client::producer::IngestError;
use zepto_client::query::{BarLength, Calendar, KindSet, Series};
use zepto_client::{Client, ClientError, ClientOptions, Kind, ProducerOptions, Refusal, Tick};

const HOUR_NS: u64 = 3_600_000_000_000;
/// 2024-08-08T00:00:00Z.
const MIDNIGHT_NS: u64 = 1_723_075_200_000_000_000;

/// Writes a trade and a bid of ES at each of these hours. Their price is the hour.
async fn write(client: &Client, hours: core::ops::Range<u64>) {
    let mut producer = client.producer(ProducerOptions::default());
    let written = tokio::task::spawn_blocking(move || {
        let symbol = producer.symbols(&["ES".into()], SOON).expect("an id")[0];
        for (hour, kind) in hours.flat_map(|hour| [(hour, Kind::TRADE), (hour, Kind::BID)]) {
            let event_time_ns = MIDNIGHT_NS + hour * HOUR_NS;
            let price = hour as i64;
            let tick = Tick { event_time_ns, symbol, kind, price, size: 1, ..Tick::default() };
            producer.ingest_wait(&tick, SOON).expect("room");
        }
        producer.flush(SOON)
    });
    assert!(written.await.expect("an account").is_final());
}

fn bids() -> Series {
    Series { kinds: Some(KindSet::of(Kind::BID)), .."ES".into() }
}

#[tokio::test(flavor = "multi_thread")]
async fn queries_take_a_symbol_and_a_range() {
    let dir = tempfile::tempdir().expect("a directory");
    let nodes = cluster(2, &dir).await;
    let client = client(&nodes, true).await.within(Duration::MAX);
    write(&client, 0..48).await;
    let at = |hour: u64| MIDNIGHT_NS + hour * HOUR_NS;

    assert_eq!(client.vwap("ES", at(10)..at(13)).await.unwrap(), Some(11));
    assert_eq!(client.vwap("ES", at(10)..=at(14)).await.unwrap(), Some(12));
    assert_eq!(client.vwap("ES", at(48)..).await.unwrap(), None);
    assert_eq!(client.count("ES", ..).await.unwrap(), 96);
    assert_eq!(client.count(bids(), ..at(5)).await.unwrap(), 5);
    let last = client.last("ES", ..).await.unwrap().unwrap();
    assert_eq!((last.kind, last.price), (Kind::TRADE, 47));
    assert_eq!(
        client.summaries().await.unwrap().rows[0].2,
        client.summary("ES", ..).await.unwrap()
    );
    let unknown = client.vwap("NQ", ..).await;
    assert!(matches!(unknown, Err(ClientError::Refused { reason: Refusal::UnknownSymbol, .. })));
    let no_table = client.count(Series { table: 256, .."ES".into() }, ..).await.unwrap_err();
    assert_eq!(no_table.to_string(), "table 256 is not below 256");

    for (limit, count, has_more) in [(0, 0, true), (5, 5, true), (48, 48, false), (99, 48, false)] {
        let mut ticks = client.ticks(bids(), ..).limit(limit);
        let mut prices = Vec::new();
        while let Some(page) = ticks.next_page().await.unwrap() {
            prices.extend(page.iter().map(|tick| tick.price));
        }
        assert_eq!((prices, ticks.has_more()), ((0..count).collect(), has_more), "{limit}");
    }

    // Midnight in New York is at 04:00 UTC.
    let days = Calendar::new(BarLength::Day, Duration::ZERO, "America/New_York").unwrap();
    let mut bars = client.bars("ES", .., days).limit(2);
    let all = bars.all().await.unwrap();
    let all: Vec<_> = all.iter().map(|bar| (bar.start_ns, bar.aggregate.count)).collect();
    assert_eq!(all, [(at(4) - 24 * HOUR_NS, 4), (at(4), 24)]);
    assert_eq!(bars.next_start_ns(), Some(at(28)));
}

#[tokio::test(flavor = "multi_thread")]
async fn subscription_delivers_new_ticks_of_its_kinds_in_order() {
    let dir = tempfile::tempdir().expect("a directory");
    let nodes = cluster(1, &dir).await;
    let client = client(&nodes, true).await;
    write(&client, 0..5).await;
    let mut subscription = client.subscribe(bids()).await.unwrap().limit(3);
    write(&client, 5..20).await;
    let mut prices = Vec::new();
    let read = async {
        while prices.len() < 15 {
            prices.extend(subscription.poll().await.unwrap().iter().map(|tick| tick.price));
        }
    };
    tokio::time::timeout(SOON, read).await.expect("all ticks");
    assert_eq!(prices, (5..20).collect::<Vec<_>>());
}

#[tokio::test(flavor = "multi_thread")]
async fn direct_client_operates_and_reads_but_does_not_write() {
    let dir = tempfile::tempdir().expect("a directory");
    let nodes = cluster(3, &dir).await;
    write(&client(&nodes, true).await, 0..10).await;
    let direct = Client::direct(ClientOptions::new([nodes[1].address().to_string()]));
    assert_eq!(direct.report().await.unwrap().status.name, "b");
    assert_eq!(direct.count("ES", ..).await.unwrap(), 20);
    // Every call can run in a task of its own.
    let operator = direct.clone();
    let planned = tokio::spawn(async move {
        assert_eq!(operator.shortage(&["c".into()], None).await.unwrap(), None);
        assert!(operator.full_memory().await.contains("a node"), "none is full");
        assert!(operator.delete_snapshot("none").await.is_err());
        assert_eq!(operator.vwap("ES", ..).await.unwrap(), Some(4));
        operator.plan(Goal::Drain(vec!["c".into()])).await
    });
    let plan = planned.await.unwrap().unwrap();
    assert_eq!(plan.named.unwrap().leave, ["c"]);
    assert!(plan.forecast.owners().count() > 0 && plan.shortage.is_none());
    assert!(direct.plan(Goal::DrainZone("nowhere".into())).await.is_err());

    let symbol = direct.intern(&["ES".into()], SOON).await.unwrap()[0];
    let mut producer = direct.producer(ProducerOptions::default());
    assert_eq!(producer.ingest(&Tick { symbol, ..Tick::default() }), Err(IngestError::Offline));
}
