//! Keys that are removed, expire or change while ticks flow, and recorded heartbeats.

use super::{Firm, SECRET, add, edit, key, options, put, trade};
use crate::lanes::connect;
use core::sync::atomic::{AtomicBool, Ordering::Relaxed};
use core::time::Duration;
use rustix::process::Signal;
use std::fs;
use std::net::UdpSocket;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use zepto_client::scan::{Selection, Symbols};
use zepto_client::subscriber::Event;
use zepto_client::{ClientError, ClientOptions, ProducerOptions, SubscriberOptions};
use zepto_core::heartbeat::{Heartbeat, Trailer};
use zepto_rpc::HeartbeatKeys;
use zepto_tests::harness::faults::Fault;
use zepto_tests::harness::{LONG, SOON, Site, eventually, pause};

impl Firm {
    /// Makes a change while an identity sends ticks, in shared memory and over TCP, and watches
    /// them. Each must be stored once, and be seen once.
    pub(super) fn under_load(&mut self, name: &str, change: impl FnOnce(&mut Self)) {
        let watch = self.spawn(name, "watch LOAD* --from 0 --csv");
        let is_done = AtomicBool::new(false);
        let names = Vec::from_iter((0..8).map(|number| format!("LOAD{number}")));
        let send = |options| {
            let (_runtime, client) = connect(options);
            let mut producer = client.producer(ProducerOptions::default());
            let ids = producer.symbols(&names, SOON).expect("ids");
            for number in (0..).take_while(|_| !is_done.load(Relaxed)) {
                ids.iter()
                    .for_each(|id| producer.ingest_wait(&trade(*id, number), LONG).expect("room"));
                producer.rest(Duration::from_millis(5));
            }
            let account = producer.flush(LONG);
            assert_eq!(account.settled, account.accepted, "{account:?}");
            account.settled
        };
        let sent: u64 = std::thread::scope(|scope| {
            let both = [true, false]
                .map(|shared_memory| ClientOptions { shared_memory, ..options(&self.0, name) });
            let threads = both.map(|options| scope.spawn(|| send(options)));
            let changed = catch_unwind(AssertUnwindSafe(|| {
                eventually("ticks flow", SOON, || watch.stdout().contains("LOAD").then_some(()));
                change(self);
            }));
            is_done.store(true, Relaxed);
            changed.unwrap_or_else(|panic| resume_unwind(panic));
            threads.map(|thread| thread.join().expect("no panic")).iter().sum()
        });
        assert_eq!(names.iter().map(|name| self.count(name)).sum::<u64>(), sent);
        let seen = || watch.stdout().matches("LOAD").count() as u64;
        eventually("the subscriber has all", LONG, || (seen() >= sent).then_some(()));
        assert_eq!(seen(), sent);
    }

    /// Waits until every node has logged these words so many times.
    pub(super) fn wait_logged(&mut self, words: &str, times: usize) {
        let has =
            |site: &Site| site.nodes.iter().all(|it| it.log().matches(words).count() >= times);
        self.0.until(words, |site| has(site).then_some(()));
    }
}

#[test]
fn removed_and_expired_keys_lose_their_lanes() {
    let mut firm = Firm::with(1, Site::add_disks);
    let end = jiff::Timestamp::now() + Duration::from_hours(1);
    add(&firm.0, "removed", "producer");
    add(&firm.0, "expired", &format!("producer --expires {end}"));
    firm.under_load("root", |firm| {
        let mut held = Vec::new();
        // So many that quiet lanes rest.
        for (name, shared_memory) in
            [("removed", true), ("removed", false), ("expired", true)].repeat(4)
        {
            let (runtime, client) =
                connect(ClientOptions { shared_memory, ..options(&firm.0, name) });
            let mut producer = client.producer(ProducerOptions::default());
            let tick = trade(producer.symbols(&["ES".into()], SOON).unwrap()[0], 1);
            producer.ingest_wait(&tick, SOON).unwrap();
            assert_eq!(producer.flush(SOON).settled, 1);
            assert!(client.blocking_last("ES", ..).is_ok());
            held.push((producer, tick, client, runtime));
        }
        let watch = firm.spawn("removed", "watch ES --from 0 --csv");
        let seen = || watch.stdout().matches("ES").count();
        eventually("the subscriber runs", SOON, || (seen() == 12).then_some(()));
        edit(&firm.0, "remove removed").code(0);
        firm.0.nodes[0].disk().faults.set(Fault::ClockAhead, 7_200);
        firm.wait_logged("closing connections and lanes", 2);
        firm.run("expired", "whoami").code(1).reports(&["\"expired\" has expired"]);
        firm.run("removed", "whoami").code(1).reports(&["is not known"]);
        firm.write("es.csv", &["ES"], 1);
        firm.run("root", "feed es.csv").code(0);
        for (producer, tick, client, _) in &mut held {
            producer.ingest_wait(tick, SOON).unwrap();
            assert_eq!(producer.flush(Duration::from_millis(200)).settled, 1);
            assert!(client.within(Duration::from_millis(200)).blocking_last("ES", ..).is_err());
        }
        assert_eq!((firm.count("ES"), seen()), (13, 12));
        watch.wait_for("is not known to this node", SOON);
    });
}

/// The steps of the manual.
#[test]
fn running_cluster_goes_from_one_secret_to_roles() {
    let mut flag = String::new();
    let mut firm = Firm::with(3, |site| {
        site.nodes.iter_mut().for_each(|node| flag = node.more.remove(0));
        fs::rename(key(site, "root"), key(site, "later")).unwrap();
        ["root", "gate", "late"].iter().for_each(|name| put(&key(site, name), SECRET));
    });
    firm.under_load("gate", |firm| {
        edit(&firm.0, "add gate --role producer --symbols LOAD* --key-file new.key").code(0);
        for node in firm.0.all() {
            assert!(firm.0.end([node], Signal::TERM));
            firm.0.nodes[node].more.push(flag.clone());
            firm.0.start([node]);
            firm.0.wait_calm();
            let problem = firm.0.status(0).unwrap()["problem"].to_string();
            assert_eq!(problem.contains("differ in their access files"), node < 2, "{problem}");
        }
        let (runtime, late) = firm.connect("late");
        let rename = |site: &Site, from, to| fs::rename(key(site, from), key(site, to)).unwrap();
        rename(&firm.0, "new", "gate");
        rename(&firm.0, "later", "root");
        let new = SECRET.to_uppercase();
        for (step, keys) in (1..).zip([[SECRET, &new], [&new, SECRET], [&new, ""]]) {
            put(&key(&firm.0, "node"), &keys.join("\n"));
            firm.wait_logged("the cluster secret has changed", step);
        }
        firm.wait_logged("closing connections and lanes", 1);
        assert!(runtime.block_on(late.whoami()).is_err());
        firm.0.wait_calm();
        edit(&firm.0, "rotate gate --key-file new.key").code(0);
        rename(&firm.0, "new", "gate");
        edit(&firm.0, "remove gate --old-key").code(0);
        firm.wait_logged("closing connections and lanes", 2);
    });
}

#[test]
fn subscriber_that_loses_a_symbol_says_so_and_misses_nothing() {
    let firm = Firm::new(1);
    add(&firm.0, "ann", "reader --symbols ES");
    firm.write("es.csv", &["ES"], 1);
    firm.run("root", "feed es.csv").code(0);
    let (runtime, client) = firm.connect("ann");
    let mut subscriber =
        runtime.block_on(client.subscriber(SubscriberOptions::of(["ES"]))).unwrap();
    let watch = firm.spawn("ann", "watch ES --from 0 --csv");
    watch.wait_for("new ones follow", SOON);
    let file = firm.0.path().join("access.toml");
    let text = fs::read_to_string(&file).unwrap();
    put(&file, &text.replace("ES", "NQ"));
    watch.wait(SOON).code(1).reports(&["lacks the right to a subscribed symbol"]);
    let mut events = core::iter::from_fn(|| subscriber.wait(SOON));
    assert!(events.any(|event| matches!(event, Event::Denied(_))));
    firm.write("es.csv", &["ES"], 2);
    firm.run("root", "feed es.csv").code(0);
    put(&file, &text);
    assert!(events.any(|event| event == Event::Ticks));
    assert_eq!(Vec::from_iter(subscriber.ticks().iter().map(|tick| tick.sequence)), [2]);
}

/// The connection for requests stays open under the old key, but a lane over TCP needs a new one.
#[test]
fn subscriber_whose_key_changes_before_the_node_knows_it_is_not_denied() {
    let firm = Firm::new(1);
    add(&firm.0, "ann", "reader");
    firm.write("es.csv", &["ES"], 1);
    firm.run("root", "feed es.csv").code(0);
    let (runtime, client) =
        connect(ClientOptions { shared_memory: false, ..options(&firm.0, "ann") });
    let file = key(&firm.0, "ann");
    let known = fs::read_to_string(&file).unwrap();
    put(&file, &SECRET.to_uppercase());
    // The client needs time to read the file again.
    pause(Duration::from_secs(2));
    let all = SubscriberOptions { from_ns: Some(0), ..SubscriberOptions::of(["ES"]) };
    let subscribing = runtime.spawn(async move { client.within(LONG).subscriber(all).await });
    pause(Duration::from_secs(1));
    put(&file, &known);
    let mut subscriber = runtime.block_on(subscribing).unwrap().expect("a subscriber");
    let mut events = core::iter::from_fn(|| subscriber.wait(SOON));
    let first = events.find(|event| matches!(event, Event::Ticks | Event::Denied(_)));
    assert_eq!(first, Some(Event::Ticks));
}

#[test]
fn scan_that_loses_a_symbol_is_denied() {
    let mut firm = Firm::new(1);
    add(&firm.0, "ann", "reader --symbols ES");
    firm.write("es.csv", &["ES"], 600_000);
    firm.run("root", "feed es.csv").code(0);
    let (runtime, client) = firm.connect("ann");
    let selected = [Symbols::Named(vec!["ES".into()]), Symbols::Prefix("E".into()), Symbols::All];
    let scans = selected.map(|symbols| {
        let mut scan =
            runtime.block_on(client.uncounted_scan(None, Selection::of(symbols))).unwrap();
        assert!(runtime.block_on(scan.next_block()).unwrap().is_some());
        scan
    });
    let of_all = || runtime.block_on(client.uncounted_scan(None, Selection::of(Symbols::All)));
    let not_begun = of_all().unwrap();
    let file = firm.0.path().join("access.toml");
    put(&file, &fs::read_to_string(&file).unwrap().replace("ES", "NQ"));
    firm.wait_logged("closing connections and lanes", 1);
    for mut scan in scans.into_iter().chain([not_begun]) {
        let mut blocks = core::iter::from_fn(|| runtime.block_on(scan.next_block()).transpose());
        let error = blocks.find_map(Result::err);
        assert!(matches!(error, Some(ClientError::Denied(_))), "{error:?}");
    }
    assert!(runtime.block_on(of_all().unwrap().next_block()).unwrap().is_none());
}

#[test]
fn broken_access_file_keeps_the_last_identities() {
    let mut firm = Firm::new(1);
    let file = firm.0.path().join("access.toml");
    let sound = fs::read_to_string(&file).unwrap();
    put(&file, "");
    firm.0.remedy(0, "cannot use the access file").step("mend or replace that file");
    put(&file, &sound);
    firm.0.wait_healthy();

    put(&file, "");
    firm.wait_logged("the earlier identities stay in use", 2);
    firm.run("root", "whoami").code(0).reports(&["cannot use the access file"]);
    assert_eq!(firm.0.status(0).unwrap()["problem"]["kind"], "access");
    firm.0.end([0], Signal::KILL);
    firm.0.start([0]);
    firm.0.ended(0).unwrap().code(2).reports(&["cannot use the access file"]);
}

/// The signed packets stand for a recording that no running node has seen.
#[test]
fn recorded_heartbeats_keep_no_dead_node_alive() {
    let mut firm = Firm::with(3, Site::add_disks);
    firm.0.nodes[1].disk().faults.set(Fault::ClockAhead, -3_600);
    let (_runtime, client) = firm.connect("root");
    let placement = client.view().placement().clone();
    let dead = &placement.members[2];
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    let mut keys = HeartbeatKeys::new(options(&firm.0, "node").secret.unwrap(), placement.cluster);
    firm.0.end([2], Signal::KILL);
    let mut seq = 1 << 20;
    let states = eventually("c is declared dead", LONG, || {
        seq += 1;
        let trailer = Trailer {
            incarnation: dead.incarnation,
            topology_index: 1,
            topology_hash: 0,
            mac: [0; 16],
        };
        let (mut packet, _) =
            Heartbeat { node: dead.id, seq, timestamp_ns: seq, trailer: Some(trailer) }.encode();
        keys.sign(&mut packet);
        for node in &firm.0.nodes[..2] {
            socket.send_to(&packet, &node.address).unwrap();
        }
        pause(Duration::from_millis(200));
        let states =
            Vec::from_iter(client.view().placement().members.iter().map(|it| it.takes_part()));
        (!states[2]).then_some(states)
    });
    assert_eq!(states, [true, true, false]);
    let status = firm.0.status(0).unwrap();
    assert_eq!(status["members"][1]["suspect"], false, "a wrong clock does no harm");
}
