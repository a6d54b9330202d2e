//! Scans and subscribers, as a Rust program uses them.

use crate::cluster::{SOON, client, cluster_with, names, tick};
use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;
use tokio::time::timeout;
use zepto_client::query::KindSet;
use zepto_client::scan::{ColumnSet, Scan, Selection, Symbols};
use zepto_client::subscriber::{Event, GapReason};
use zepto_client::{
    Client, ClientError, ClientOptions, Kind, ProducerOptions, Refusal, Subscriber,
    SubscriberOptions, Tick,
};
use zepto_node::Node;

/// A cluster with few partitions, which move quickly.
async fn cluster(size: usize, dir: &tempfile::TempDir) -> Vec<Node> {
    cluster_with(size, dir, |config| config.cluster.partition_bits = 9).await
}

/// Writes rows in turn to these symbols, and waits until they are acknowledged.
async fn write_to(client: &Client, names: Vec<String>, rows: Range<u64>) {
    let mut producer = client.producer(ProducerOptions::default());
    let written = tokio::task::spawn_blocking(move || {
        let ids = producer.symbols(&names, SOON).expect("ids");
        for row in rows {
            let symbol = ids[row as usize % ids.len()];
            let kind = [Kind::TRADE, Kind::BID];
            let kind = kind[usize::from(row.is_multiple_of(3))];
            let tick = Tick { symbol, kind, ..tick(&[0; 100], row) };
            producer.ingest_wait(&tick, SOON).expect("room");
        }
        producer.flush(SOON)
    });
    let account = written.await.expect("an account");
    assert_eq!(account.accepted, account.settled, "{account:?}");
}

async fn write(client: &Client, rows: Range<u64>) {
    write_to(client, names(), rows).await;
}

/// The rows of some ticks, sorted. Those of each symbol must have come in order.
fn rows_of(ticks: impl IntoIterator<Item = Tick>) -> Vec<u64> {
    let mut last = BTreeMap::new();
    let mut rows = Vec::new();
    for tick in ticks {
        let before = last.insert(tick.symbol, (tick.sequence, tick.user[0]));
        assert!(before.is_none_or(|it| it.0 < tick.sequence && it.1 < tick.user[0]), "{tick:?}");
        rows.push(tick.user[0]);
    }
    rows.sort_unstable();
    rows
}

async fn read(scan: &mut Scan) -> Vec<Tick> {
    let mut ticks = Vec::new();
    while let Some(block) = scan.next_block().await.expect("a block") {
        ticks.extend(block.ticks().map(|(_, tick)| tick));
    }
    ticks
}

/// Takes this many ticks, and returns them with the other events.
async fn take(subscriber: &mut Subscriber, count: usize) -> (Vec<Tick>, Vec<Event>) {
    let mut ticks = Vec::new();
    let mut events = Vec::new();
    while ticks.len() < count {
        match timeout(SOON, subscriber.next()).await {
            Ok(Event::Ticks) => ticks.extend(subscriber.ticks()),
            Ok(event) => events.push(event),
            Err(_) => panic!("only {} of {count} ticks, and {events:?}", ticks.len()),
        }
    }
    (ticks, events)
}

#[tokio::test(flavor = "multi_thread")]
async fn scan_reads_its_cut_while_ticks_come_and_nodes_leave() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut nodes = cluster(3, &dir).await;
    let client = client(&nodes, true).await;
    write(&client, 0..400_000).await;
    let cut = client.cut().await.unwrap();
    let mut scan = client.scan_at(&cut, Selection::of(Symbols::All)).await.unwrap();
    let first = scan.next_block().await.unwrap().unwrap();
    assert!(first.series.iter().all(|series| names().contains(&series.name)));
    write(&client, 400_000..401_000).await;
    assert!(nodes.remove(1).stop().await.left);
    assert_eq!(scan.count().await.unwrap(), 400_000);
    let ticks = first.ticks().map(|(_, tick)| tick).chain(read(&mut scan).await);
    assert_eq!(rows_of(ticks), Vec::from_iter(0..400_000));

    // A client that reaches only one node, with some of the symbols, times, kinds and columns.
    let forwarded = Client::direct(ClientOptions::new([nodes[0].address().to_string()]));
    let some = Selection {
        kinds: KindSet::of(Kind::BID),
        columns: ColumnSet::SEQUENCE | ColumnSet::USER,
        ..Selection::of(Symbols::Prefix("BRN  FMJ001".into())).during(399_000..)
    };
    let ticks = read(&mut forwarded.scan(some).await.unwrap()).await;
    assert!(ticks.iter().all(|tick| tick.price == 0));
    let is_selected = |row: &u64| row % 100 / 10 == 1 && row.is_multiple_of(3);
    assert_eq!(rows_of(ticks), Vec::from_iter((399_000..401_000).filter(is_selected)));

    let last = client.last_ticks(Selection::of(names()[..3].to_vec())).await.unwrap();
    let last: Vec<_> = last.into_iter().map(|(name, tick)| (name, tick.user[0])).collect();
    assert_eq!(last, Vec::from_iter(names().into_iter().zip(400_900..400_903)));

    let mut deleted = client.scan(Selection::of(Symbols::All)).await.unwrap();
    client.delete(names()[0].as_str(), ..).await.unwrap();
    let error = loop {
        match deleted.next_block().await {
            Ok(block) => assert!(block.is_some(), "the deletion was not noticed"),
            Err(error) => break error,
        }
    };
    assert!(error.to_string().contains("deleted"), "{error}");
    assert_eq!(deleted.next_block().await.unwrap_err().to_string(), error.to_string());
}

#[tokio::test(flavor = "multi_thread")]
async fn many_symbols_are_listed_counted_and_summed_in_pages() {
    let dir = tempfile::tempdir().expect("a directory");
    let nodes = cluster(2, &dir).await;
    let client = client(&nodes, true).await;
    let names: Vec<String> = (0..40_000).map(|number| format!("S{number:05}")).collect();
    write_to(&client, names.clone(), 0..50_000).await;
    let direct = Client::direct(ClientOptions::new([nodes[1].address().to_string()]));
    let count = direct.totals().await.unwrap().tables[&0];
    assert_eq!((count.symbols, count.ticks), (40_000, 50_000));
    let rows = direct.summaries().await.unwrap().rows;
    assert!(rows.iter().map(|row| &row.1).eq(&names));
    assert_eq!(rows[7].2, client.summary("S00007", ..).await.unwrap());
    assert!(direct.list_symbols("").await.unwrap().iter().map(|(_, name)| name).eq(&names));

    let asked = ["S00012".to_owned(), "typo".to_owned()];
    let [Some(id), None] = client.find_symbols(&asked).await.unwrap()[..] else { panic!() };
    let found = client.symbol_names(&[id, 0, 999_999]).await.unwrap();
    assert_eq!(found, [Some(asked[0].clone()), None, None]);
    let unknown = client.subscriber(SubscriberOptions::of(asked.to_vec())).await;
    assert!(matches!(unknown, Err(ClientError::Refused { reason: Refusal::UnknownSymbol, .. })));
    assert_eq!(client.list_symbols("typ").await.unwrap(), []);
}

#[tokio::test(flavor = "multi_thread")]
async fn subscribers_get_past_and_live_ticks_once_while_nodes_leave() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut nodes = cluster(3, &dir).await;
    let near = client(&nodes, true).await;
    let far = client(&nodes, false).await;
    write(&near, 0..60_000).await;
    let past = SubscriberOptions { from_ns: Some(1_000), ..SubscriberOptions::of(names()) };
    let bids =
        SubscriberOptions { kinds: KindSet::of(Kind::BID), ..SubscriberOptions::of(Symbols::All) };
    let mut all = Vec::new();
    for client in [&near, &far] {
        let past = client.subscriber(past.clone()).await.unwrap();
        all.push((past, client.subscriber(bids.clone()).await.unwrap()));
    }
    let mut one = far.subscribe(names()[5].as_str()).await.unwrap();
    // Nobody reads meanwhile, so all lanes fill up.
    write(&near, 60_000..200_000).await;
    let (_, stopped) = tokio::join!(write(&near, 200_000..240_000), nodes.remove(2).stop());
    assert!(stopped.left, "{stopped}");
    for (past, bids) in &mut all {
        let (ticks, events) = take(past, 239_000).await;
        assert_eq!(rows_of(ticks), Vec::from_iter(1_000..240_000));
        assert!(!events.iter().any(|event| matches!(event, Event::Gap(_))), "{events:?}");
        assert_eq!(events.iter().filter(|event| **event == Event::CaughtUp).count(), 1);
        assert_eq!(
            rows_of(take(bids, 60_000).await.0),
            Vec::from_iter((60_000..240_000).step_by(3))
        );
    }
    let mut ticks = Vec::new();
    while ticks.len() < 1_800 {
        ticks.extend(one.poll().await.unwrap_or_default());
    }
    assert_eq!(rows_of(ticks), Vec::from_iter((60_005..240_000).step_by(100)));

    // Each tick wakes a thread that sleeps without a deadline, and so does a waker.
    for (row, (mut past, _)) in (240_000..).zip(all) {
        while timeout(Duration::from_millis(50), past.next()).await.is_ok() {}
        let waker = past.waker();
        let (told, mut hear) = tokio::sync::mpsc::unbounded_channel();
        let waiting = tokio::task::spawn_blocking(move || {
            while past.wait(Duration::MAX).is_some() {
                past.ticks().iter().for_each(|tick| told.send(tick.user[0]).unwrap());
            }
        });
        write(&near, row..row + 1).await;
        assert_eq!(timeout(SOON, hear.recv()).await, Ok(Some(row)));
        waker.wake();
        waiting.await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn prefix_covers_later_symbols_and_dropped_ticks_are_reported() {
    let dir = tempfile::tempdir().expect("a directory");
    let nodes = cluster_with(1, &dir, |it| it.retention.ticks_per_symbol = Some(100_000)).await;
    let client = client(&nodes, true).await;
    write_to(&client, vec!["fx:EUR".into(), "ES".into()], 0..10).await;
    let options = SubscriberOptions::of(Symbols::Prefix("fx:".into()));
    let mut subscriber = client.subscriber(options).await.unwrap();
    // So many ticks of a later symbol without the prefix that the lanes are narrowed.
    let names = ["fx:EUR", "NQ", "fx:JPY", "NQ"].map(String::from).to_vec();
    write_to(&client, names, 12..160_012).await;
    let (ticks, events) = take(&mut subscriber, 80_000).await;
    assert_eq!((rows_of(ticks), events), (Vec::from_iter((12..160_012).step_by(2)), Vec::new()));

    let mut late = client.scan(Selection::of(Symbols::Prefix("fx:".into()))).await.unwrap();
    write_to(&client, vec!["fx:EUR".into()], 200_000..500_000).await;
    let mut left = 0;
    while let Ok(block) = late.next_block().await {
        left += block.expect("an error at the end").len();
    }
    assert_eq!((left, late.missed()), (40_000, 40_005));
    let mut rows = Vec::new();
    let mut gaps = Vec::new();
    while rows.last() != Some(&499_999) {
        match timeout(SOON, subscriber.next()).await.unwrap() {
            Event::Ticks => rows.extend(subscriber.ticks().iter().map(|tick| tick.user[0])),
            Event::Gap(gap) => gaps.push((rows.len(), gap.reason)),
            other => panic!("{other:?}"),
        }
    }
    let holes = (1..rows.len()).filter(|at| rows[*at] != rows[at - 1] + 1);
    assert_eq!(gaps, Vec::from_iter(holes.map(|at| (at, GapReason::Dropped))));
    assert!(!gaps.is_empty());
}
