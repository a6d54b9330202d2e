//! The last tick, asked for on the caller's thread.

use crate::lanes::{connect, send};
use core::time::Duration;
use rustix::process::Signal;
use zepto_client::{Client, ClientOptions, ProducerOptions};
use zepto_tests::harness::{SOON, Site, eventually};

fn owner(site: &Site, client: &Client, symbol: u32) -> usize {
    let view = client.view();
    let owner = view.owner(view.partition(0, symbol)).expect("an owner");
    site.nodes.iter().position(|node| node.name == owner.name).expect("a node")
}

/// The time of the last tick, by the short way alone.
fn direct(client: &Client) -> Option<u64> {
    eventually("a direct answer", SOON, || client.try_last("ES".into(), ..))
        .map(|tick| tick.event_time_ns)
}

#[test]
fn last_tick_follows_its_owner() {
    let mut site = Site::small(3).started();
    let (_runtime, client) =
        connect(ClientOptions::new(site.nodes.iter().map(|node| &node.address)));
    let mut producer = client.producer(ProducerOptions::default());
    let symbol = producer.symbols(&["ES".into()], SOON).expect("an id")[0];
    assert!(client.blocking_last("NQ", ..).is_err());
    for time in 1..=90 {
        if time % 31 == 0 {
            site.start(site.all());
            site.wait_calm();
            site.end(
                [owner(&site, &client, symbol)],
                if time < 50 { Signal::TERM } else { Signal::KILL },
            );
        }
        send(&mut producer, symbol, [time]);
        let last = client.blocking_last("ES", ..).expect("an answer").expect("a tick");
        assert_eq!((last.symbol, last.event_time_ns), (symbol, time));
        assert_eq!(direct(&client), Some(time));
    }
    assert_eq!(client.blocking_last("ES", ..1).expect("an answer"), None);
}

#[test]
fn only_an_unconfirmed_query_does_without_the_replica() {
    let site = Site::new(2).started();
    let (runtime, client) = connect(ClientOptions::new([&site.nodes[0].address]));
    let mut producer = client.producer(ProducerOptions::default());
    let symbol = producer.symbols(&["ES".into()], SOON).expect("an id")[0];
    send(&mut producer, symbol, [7]);
    let last = client.blocking_last("ES", ..).expect("an answer");
    assert_eq!(direct(&client), Some(7));
    site.signal(1 - owner(&site, &client, symbol), Signal::STOP);
    eventually("the replica is silent", SOON, || {
        client.within(Duration::from_millis(300)).blocking_last("ES", ..).err()
    });
    assert_eq!(direct(&client.unconfirmed()), Some(7));
    assert_eq!(client.try_last("ES".into(), ..), None);
    assert_eq!(runtime.block_on(client.unconfirmed().last("ES", ..)).expect("an answer"), last);
}
