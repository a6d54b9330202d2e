//! Producers cost a node what they send, and do not hold each other up.

use crate::journal::journaled;
use crate::threads::threads;
use core::time::Duration;
use rustix::process::{Resource, Rlimit, Signal, getrlimit, setrlimit};
use std::collections::BTreeSet;
use tokio::runtime::Runtime;
use zepto_client::subscriber::{Event, SubscriberOptions};
use zepto_client::{Client, ClientOptions, Durability, Kind, ProducerOptions, Tick, TickProducer};
use zepto_core::limits::{LANES_PER_SHARD_MAX, PRODUCERS_PER_SHARD_MAX};
use zepto_tests::harness::faults::Fault;
use zepto_tests::harness::{Host, SOON, Site, eventually, pause, skipped, system};

pub fn connect(options: ClientOptions) -> (Runtime, Client) {
    let runtime = Runtime::new().expect("a runtime");
    let client = runtime.block_on(Client::connect(options, SOON)).expect("a client");
    (runtime, client)
}

pub fn trade(symbol: u32, event_time_ns: u64) -> Tick {
    Tick { event_time_ns, symbol, kind: Kind::TRADE, price: 1, size: 1, ..Tick::default() }
}

/// Sends trades, and waits until all of this producer are acknowledged.
#[track_caller]
pub fn send(producer: &mut TickProducer, symbol: u32, times: impl IntoIterator<Item = u64>) {
    times.into_iter().for_each(|time| producer.ingest(&trade(symbol, time)).expect("room"));
    while !producer.account().is_final() {
        assert!(producer.wait(SOON) > 0, "{:?}", producer.account());
    }
    assert_eq!(producer.account().settled, producer.account().accepted);
}

/// Ends a producer as a crash would, so that it keeps its place. Its last tick is not published.
pub fn abandon(mut producer: TickProducer, symbol: u32) {
    producer.ingest(&trade(symbol, 0)).expect("room");
    producer.abandon();
}

fn resident_kib(node: &Host, field: &str) -> u64 {
    let (_, value) = threads(node.process.id(), field).pop_first().expect("a thread");
    value.trim_end_matches(" kB").parse().expect("a number")
}

#[test]
fn quiet_producers_take_little_memory_and_are_heard_again() {
    const PRODUCERS: u64 = 40;
    if std::fs::read("/proc/sys/vm/overcommit_memory").is_ok_and(|it| it == b"2\n") {
        return skipped("sparse rings: the system does not overcommit");
    }
    for shared_memory in [true, false] {
        let directory = tempfile::tempdir().expect("a directory");
        let node = Host::start("a", directory.path(), &[], &[]);
        let (_runtime, client) =
            connect(ClientOptions { shared_memory, ..ClientOptions::new([&node.address]) });
        // UCX has buffers of its own, whatever the number of producers.
        let before = resident_kib(&node, "RssShmem");
        let grown = || resident_kib(&node, "RssShmem").saturating_sub(before);
        let mut all =
            Vec::from_iter((0..PRODUCERS).map(|_| client.producer(ProducerOptions::default())));
        let symbols = Vec::from_iter(
            all.iter_mut().map(|it| it.symbols(&["ES".into()], SOON).expect("an id")[0]),
        );
        for round in 0..30 {
            // Some lanes are just beginning to rest.
            pause(Duration::from_millis(round));
            all.iter_mut().for_each(|producer| send(producer, symbols[0], 1..=200));
        }
        assert_eq!(node.ticks(), PRODUCERS * 6_000);
        let each = grown() / PRODUCERS;
        assert!(each <= 200, "{each} KiB");
        pause(Duration::from_millis(300));
        drop(all);
        eventually("the lanes have ended", SOON, || (grown() < 100).then_some(()));
    }
}

#[test]
fn producer_beyond_the_limit_of_lanes_waits_and_disturbs_no_other() {
    let maximum = getrlimit(Resource::Nofile).maximum;
    if maximum.is_some_and(|it| it < 16 * LANES_PER_SHARD_MAX as u64) {
        return skipped("the limit of lanes: the system allows too few descriptors");
    }
    setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum }).expect("a higher limit");
    let directory = tempfile::tempdir().expect("a directory");
    let node = Host::start("a", directory.path(), &[], &["--shards", "1", "--partition-bits", "1"]);
    let (runtime, client) = connect(ClientOptions::new([&node.address]));
    let symbol = runtime.block_on(client.intern(&["ES".into()], SOON)).expect("an id")[0];
    let open = || {
        let mut producer = client.producer(ProducerOptions::default());
        assert_eq!(producer.symbols(&["ES".into()], SOON).expect("an id"), [symbol]);
        producer
    };
    let mut all = Vec::from_iter((0..LANES_PER_SHARD_MAX).map(|_| open()));
    all.iter_mut().for_each(|producer| send(producer, symbol, [1]));
    eventually("the node counts all lanes", SOON, || {
        (node.status()["shards"][0]["lanes"] == LANES_PER_SHARD_MAX).then_some(())
    });
    let mut late = open();
    late.ingest(&trade(symbol, 2)).expect("room");
    assert_eq!(late.wait(Duration::from_millis(500)), 0);
    all.pop();
    send(&mut late, symbol, []);
    send(&mut all[0], symbol, [3]);
    assert_eq!(node.ticks(), LANES_PER_SHARD_MAX as u64 + 2);
}

fn sockets(node: &Host) -> usize {
    let all = std::fs::read_dir(format!("/proc/{}/fd", node.process.id())).expect("a process");
    let targets = all.filter_map(|entry| std::fs::read_link(entry.ok()?.path()).ok());
    targets.filter(|target| target.to_string_lossy().starts_with("socket:")).count()
}

#[test]
fn producer_has_one_connection_to_a_node_with_many_shards() {
    const PRODUCERS: usize = 12;
    let directory = tempfile::tempdir().expect("a directory");
    let node = Host::start("a", directory.path(), &[], &["--shards", "8"]);
    let (runtime, client) =
        connect(ClientOptions { shared_memory: false, ..ClientOptions::new([&node.address]) });
    let names = Vec::from_iter((0..100).map(|number| format!("S{number}")));
    let symbols = runtime.block_on(client.intern(&names, SOON)).expect("ids");
    let before = sockets(&node);
    let mut all = Vec::from_iter((0..PRODUCERS).map(|number| {
        let level = [Durability::Synced, Durability::Replicated][number % 2];
        let opening = client.producer_for(level, ProducerOptions::default());
        runtime.block_on(opening).expect("a producer")
    }));
    for round in 0..20 {
        // Some lanes are just beginning to rest.
        pause(Duration::from_millis(2 * round));
        for producer in &mut all {
            for (time, symbol) in (1..=1_000).zip(symbols.iter().cycle()) {
                producer.ingest(&trade(*symbol, time)).expect("room");
            }
            send(producer, 0, []);
        }
    }
    assert!(sockets(&node) <= before + PRODUCERS, "{} after {before}", sockets(&node));
    assert_eq!(node.ticks(), PRODUCERS as u64 * 20_000);
    drop(all);
    eventually("the connections have ended", SOON, || (sockets(&node) <= before).then_some(()));
}

#[test]
fn synced_producer_delays_no_other() {
    let site = journaled(2, "");

    let (runtime, client) = connect(ClientOptions::new([&site.nodes[0].address]));
    let [mut synced, mut other] = [Durability::Synced, Durability::Replicated].map(|level| {
        runtime
            .block_on(client.producer_for(level, ProducerOptions::default()))
            .expect("a producer")
    });
    let [symbol, _] =
        [&mut synced, &mut other].map(|it| it.symbols(&["ES".into()], SOON).expect("an id")[0]);
    send(&mut synced, symbol, [1]);
    // One of them is the replica.
    for node in &site.nodes {
        node.disk().faults.set(Fault::JournalSyncMillis, i64::MAX);
        synced.ingest(&trade(symbol, 2)).expect("room");
        assert_eq!(synced.wait(Duration::from_millis(100)), 0);
        send(&mut other, symbol, 3..100);
        assert_eq!(synced.wait(Duration::from_millis(100)), 0, "a disk lacks the tick");
        node.disk().faults.set(Fault::JournalSyncMillis, 0);
        send(&mut synced, symbol, []);
    }
}

#[test]
fn syncs_are_reported_over_tcp() {
    if !system::can_run_apart() {
        return;
    }
    let mut site = Site::small(2);
    site.is_apart = true;
    let site = site.started();
    let file = crate::journal::file(&site, 50_000);
    assert_eq!(
        site.feed_with(&file, &["--durability", "synced"]).wait(SOON).code(0).acknowledged(),
        50_000
    );
}

#[test]
fn prefaulted_node_has_its_memory_before_the_ticks() {
    let directory = tempfile::tempdir().expect("a directory");
    let node = Host::start(
        "a",
        directory.path(),
        &[],
        &["--prefault", "--memory", "256MiB", "--journal", "off"],
    );
    let before = resident_kib(&node, "RssAnon");
    let (_runtime, client) = connect(ClientOptions::new([&node.address]));
    let mut producer = client.producer(ProducerOptions::default());
    let symbol = producer.symbols(&["ES".into()], SOON).expect("an id")[0];
    (0..1_000).for_each(|_| send(&mut producer, symbol, 1..=2_000));
    let after = resident_kib(&node, "RssAnon");
    assert!(before > 240 << 10 && after < before + (16 << 10), "{before} and {after} KiB");
}

#[test]
fn replica_has_room_for_the_producers_of_all_owners() {
    const PRODUCERS: u64 = PRODUCERS_PER_SHARD_MAX as u64 + 100;
    let mut site = Site::small(2).with_config("shards = 1\n").started();
    let (runtime, client) = connect(ClientOptions::new([&site.nodes[0].address]));
    let names = Vec::from_iter((0..32).map(|number| format!("S{number}")));
    let ids = runtime.block_on(client.intern(&names, SOON)).unwrap();
    let send_one = |(time, id): (u64, &u32)| {
        let options = ProducerOptions { lane_slots: 64, ..ProducerOptions::default() };
        let mut producer = client.producer(options);
        send(&mut producer, *id, [time]);
        abandon(producer, *id);
    };
    (1..=PRODUCERS).zip(ids.iter().cycle()).for_each(send_one);
    site.end(site.all(), Signal::KILL);
    site.start(site.all());
    site.wait_calm();
    (1..).zip(&ids).for_each(send_one);
    assert_eq!(site.summary(1).unwrap()["total_ticks"], PRODUCERS + 32);
}

/// The ids that the kernel has given the eventfds of a process.
fn eventfds(process: u32) -> BTreeSet<String> {
    let descriptors = std::fs::read_dir(format!("/proc/{process}/fdinfo")).expect("a process");
    // A descriptor may be closed meanwhile.
    let texts = descriptors.filter_map(|entry| std::fs::read_to_string(entry.ok()?.path()).ok());
    texts
        .filter_map(|text| text.lines().find(|it| it.starts_with("eventfd-id")).map(Into::into))
        .collect()
}

/// Either of two processes that share an eventfd can make the other wait for ever.
#[test]
fn node_shares_no_wakeup_with_a_producer_or_a_subscriber() {
    let directory = tempfile::tempdir().expect("a directory");
    let node = Host::start("a", directory.path(), &[], &[]);
    let (runtime, client) = connect(ClientOptions::new([&node.address]));
    let mut producer = client.producer(ProducerOptions::default());
    let symbol = producer.symbols(&["ES".into()], SOON).expect("an id")[0];
    let mut subscriber =
        runtime.block_on(client.subscriber(SubscriberOptions::of(["ES"]))).unwrap();
    send(&mut producer, symbol, [1]);
    while !matches!(subscriber.wait(SOON).expect("the tick"), Event::Ticks) {}

    if eventfds(node.process.id()).is_empty() {
        return skipped("shared wakeups: this kernel does not number its eventfds");
    }
    eventually("the node has closed the wakeups of the handshakes", SOON, || {
        eventfds(node.process.id()).is_disjoint(&eventfds(std::process::id())).then_some(())
    });
}
