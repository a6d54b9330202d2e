//! Producers come and go without end, and each has a place in a shard only while it needs one.

use crate::access::{add, options, protect};
use crate::lanes::{abandon, connect, send, trade};
use core::time::Duration;
use rustix::process::Signal;
use std::fmt::Write as _;
use std::path::PathBuf;
use tokio::runtime::Runtime;
use zepto_client::sending::{Gauges, SendError, Sending};
use zepto_client::{
    Client, ClientError, ClientOptions, FeedPosition, ProducerOptions, Refusal, TickProducer,
};
use zepto_core::limits::{FEED_POSITIONS_MAX, PRODUCER_NAMES_MAX, PRODUCERS_PER_SHARD_MAX};
use zepto_tests::harness::{LONG, SOON, Site, eventually, pause};

const PLACES: u64 = PRODUCERS_PER_SHARD_MAX as u64;
const SYMBOLS: u64 = 32;

/// A client of one identity, and the ids of its symbols.
struct Desk {
    client: Client,
    symbols: Vec<u32>,
    runtime: Runtime,
}

impl Desk {
    fn new(options: ClientOptions) -> Self {
        let (runtime, client) = connect(options);
        let names = Vec::from_iter((0..SYMBOLS).map(|number| format!("S{number}")));
        let symbols = runtime.block_on(client.intern(&names, SOON)).expect("ids");
        Self { client, symbols, runtime }
    }

    fn producer(&self) -> TickProducer {
        self.client.producer(ProducerOptions { lane_slots: 64, ..ProducerOptions::default() })
    }

    /// A producer whose only tick is acknowledged.
    fn write(&self, number: u64) -> TickProducer {
        let mut producer = self.producer();
        send(&mut producer, self.symbols[number as usize % self.symbols.len()], [number + 1]);
        producer
    }

    /// Sends a tick of each symbol, and so to every owner.
    #[track_caller]
    fn write_to_all(&self, producer: &mut TickProducer, time: u64) {
        for symbol in &self.symbols {
            producer.ingest_wait(&trade(*symbol, time), LONG).expect("room");
        }
        let account = producer.flush(LONG);
        assert_eq!(account.settled, account.accepted, "{account:?}");
    }

    fn sender<'a>(&self, from: FeedPosition, gauges: &'a Gauges) -> Sending<'a> {
        let options = ProducerOptions { feed: Some(from), ..ProducerOptions::default() };
        Sending::new(self.client.producer(options), Some(from), (0, 0), gauges)
    }

    /// The sender of a file with one row. It has taken the row, but has not opened a lane yet.
    fn begin_file<'a>(&self, from: FeedPosition, gauges: &'a Gauges) -> Sending<'a> {
        let mut sending = self.sender(from, gauges);
        sending.keep_position(1, 1);
        sending.check_known().expect("a position");
        sending.take(&trade(self.symbols[0], from.first_row)).expect("room");
        sending
    }

    fn named(&self, name: &str) -> Result<TickProducer, ClientError> {
        let opening = self.client.named_producer(name, Default::default(), Default::default());
        self.runtime.block_on(opening)
    }
}

fn one_shard_each(nodes: usize) -> Site {
    Site::small(nodes).with_config("shards = 1\n")
}

/// A node with the identities `one` and `two`, which are producers.
fn firm() -> Site {
    let mut site = one_shard_each(1);
    protect(&mut site);
    add(&site, "one", "producer");
    add(&site, "two", "producer");
    site.started()
}

#[track_caller]
fn assert_stored(site: &mut Site, ticks: u64) {
    site.wait_calm();
    assert_eq!(site.summary(0).expect("a summary")["total_ticks"], ticks);
}

/// Each node owns some partitions and replicates the others, so it knows each producer twice.
#[test]
fn closed_producers_make_room_for_others() {
    let mut site = one_shard_each(2).started();
    for shared_memory in [true, false] {
        let desk = Desk::new(ClientOptions { shared_memory, ..options(&site, "") });
        (0..PLACES + 100).for_each(|time| desk.write_to_all(&mut desk.producer(), time + 1));
    }
    assert_stored(&mut site, 2 * (PLACES + 100) * SYMBOLS);
}

#[test]
fn producer_that_stays_keeps_its_numbers_while_thousands_close_and_copies_move() {
    const WRITES: u64 = 2 * PLACES;
    let mut site = one_shard_each(3).started();
    let desk = Desk::new(options(&site, ""));
    let mut staying = desk.producer();
    desk.write_to_all(&mut staying, 1);
    std::thread::scope(|scope| {
        scope.spawn(|| {
            for copies in ["3", "2", "3"] {
                site.run(0, &["copies", copies]).code(0);
                site.wait_calm();
            }
        });
        (0..WRITES).for_each(|time| desk.write_to_all(&mut desk.producer(), time + 1));
    });
    site.end([2], Signal::KILL);
    site.start([2]);
    desk.write_to_all(&mut staying, 2);
    assert_stored(&mut site, (WRITES + 2) * SYMBOLS);
}

#[test]
fn identity_without_a_place_waits_and_shows_in_status_while_others_write() {
    let mut site = firm();
    let [one, two] = ["one", "two"].map(|name| Desk::new(options(&site, name)));
    let last = one.write(0);
    (1..PLACES / 2)
        .for_each(|number| abandon(one.write(number), one.symbols[number as usize % 32]));

    let mut waiting = one.producer();
    waiting.ingest(&trade(one.symbols[0], 1)).expect("room");
    let problem = eventually("the status names the producer", SOON, || {
        assert_eq!(waiting.wait(Duration::from_millis(100)), 0);
        site.status(0).map(|status| status["problem"].clone()).filter(|it| !it.is_null())
    });
    assert_eq!(problem["kind"], "waiting_producers");
    drop(two.write(0));

    site.remedy(0, "producers wait").step("flush and free producers");
    drop(last);
    send(&mut waiting, one.symbols[0], []);
    site.until("no problem", |site| site.status(0).filter(|status| status["problem"].is_null()));
    assert_stored(&mut site, PLACES / 2 + 2);
}

#[test]
fn identity_gets_half_of_the_names_and_an_operator_hands_one_over() {
    let site = firm();
    let [one, two] = ["one", "two"].map(|name| Desk::new(options(&site, name)));
    let mut first = one.named("itch").expect("a name");
    first.mark(7).expect("a mark");
    first.commit(LONG).expect("a commit");
    for number in 1..PRODUCER_NAMES_MAX / 2 {
        one.named(&number.to_string()).expect("a name");
    }
    let refused = one.named("more").err();
    assert!(matches!(refused, Some(ClientError::Refused { reason: Refusal::LimitReached, .. })));
    two.named("more").expect("a name");

    assert!(matches!(two.named("itch"), Err(ClientError::Denied(_))));
    let taken = two.runtime.block_on(two.client.hand_over_producer("itch", "two"));
    assert!(matches!(taken, Err(ClientError::Denied(_))), "{taken:?}");
    let hand_over = |to| site.run(0, &["producers", "--hand-over", "itch", "--identity", to]);
    hand_over("tow").code(1).reports(&["no identity \"tow\""]);
    hand_over("two").code(0);
    assert_eq!(two.named("itch").expect("its name now").position(), 7);
    assert!(matches!(one.named("itch"), Err(ClientError::Denied(_))));
    let listed = site.run(0, &["producers"]).code(0).stdout;
    assert!(listed.contains("itch: position 7, of identity two\n"), "{listed}");
}

/// As with Ctrl-Z, the same command in another terminal, and `fg`.
#[test]
fn feed_that_stood_still_stores_no_row_again_that_another_has_sent() {
    let mut site = one_shard_each(1).started();
    let desk = Desk::new(options(&site, ""));
    let gauges = Gauges::default();
    let [shared, own] = [1, 2].map(|first_row| desk.client.new_feed(0, first_row));
    let [mut overtaken, mut unchecked, mut alone] =
        [shared, shared, own].map(|from| desk.begin_file(from, &gauges));
    let mut other = desk.begin_file(shared, &gauges);
    other.settle(LONG).expect("an acknowledgement");
    other.keep_position(1, 1);
    drop(other);
    (0..PLACES).for_each(|number| drop(desk.write(number)));
    pause(Duration::from_secs(3));

    assert!(matches!(overtaken.settle(LONG), Err(SendError::Replaced { .. })));
    assert_eq!(overtaken.producer.never_sent(), 1);
    assert!(matches!(unchecked.check_alone(), Err(SendError::Replaced { .. })));
    let late = desk.sender(shared, &gauges).check_not_overtaken();
    assert!(matches!(late, Err(SendError::Replaced { .. })), "{late:?}");
    let kept = desk.runtime.block_on(desk.client.feed_positions(LONG)).expect("positions");
    assert!(kept.iter().any(|it| it.first_row == 1 && it.rows == 1), "{kept:?}");
    alone.settle(LONG).expect("an acknowledgement");
    assert_stored(&mut site, PLACES + 2);
}

/// The pause is longer than the deadlines of the requests that it interrupts.
#[test]
fn suspended_feeds_without_a_rival_finish() {
    const DAYS: u64 = 60;
    let mut site = one_shard_each(1).started();
    let folder = daily_files(&site, DAYS);
    let tables = Vec::from_iter((0..6).map(|table: u16| table.to_string()));
    let feed = |table: &String| site.feed_with(&folder, &["--table", table]);
    let feeds = Vec::from_iter(tables.iter().map(feed));
    for table in &tables {
        let summary = || site.run(0, &["query", "summary", "--json", "--table", table]).json();
        eventually("the feed has begun", LONG, || (summary()["total_ticks"] != 0).then_some(()));
    }
    feeds.iter().for_each(|feed| feed.signal(Signal::STOP));
    pause(Duration::from_secs(12));
    feeds.iter().for_each(|feed| feed.signal(Signal::CONT));
    feeds.into_iter().for_each(|feed| drop(feed.wait(LONG).code(0)));
    assert_stored(&mut site, (0..DAYS).map(|day| 1 + day % 3).sum());
}

/// A folder with a file for each day. The file of day `n` has `1 + n % 3` trades.
fn daily_files(site: &Site, days: u64) -> PathBuf {
    let folder = site.path().join("days");
    std::fs::create_dir(&folder).expect("a folder");
    for day in 0..days {
        let mut text = String::from("ts_ns,symbol,kind,price,size\n");
        for row in 0..=day % 3 {
            let time_s = 1_000_000_000 + day * 86_400 + row;
            writeln!(text, "{time_s}000000000,ES,trade,{},1", 4_000 + day).expect("a text");
        }
        std::fs::write(folder.join(format!("{day:05}.csv")), text).expect("a file");
    }
    folder
}

#[track_caller]
fn assert_fed_once(days: u64) {
    let mut site = one_shard_each(1).started();
    let folder = daily_files(&site, days);
    for _ in 0..2 {
        site.feed(&folder).wait(20 * LONG).code(0);
        assert_stored(&mut site, (0..days).map(|day| 1 + day % 3).sum());
    }
}

#[test]
fn folder_with_more_files_than_places_is_stored_once() {
    assert_fed_once(PLACES + 50);
}

#[test]
fn folder_with_more_files_than_places_replaces_its_days() {
    const DAYS: u64 = PLACES + 50;
    let mut site = one_shard_each(1).started();
    let folder = daily_files(&site, DAYS);
    let last = folder.join(format!("{:05}.csv", DAYS - 1));
    for file in [folder.join("00000.csv"), last.clone(), last] {
        site.feed_with(&file, &["--again"]).wait(LONG).code(0);
    }
    site.feed_with(&folder, &["--overlap", "replace"]).wait(20 * LONG).code(0);
    assert_stored(&mut site, (0..DAYS).map(|day| 1 + day % 3).sum());
}

#[test]
fn folder_with_more_files_than_positions_is_stored_once() {
    assert_fed_once(FEED_POSITIONS_MAX as u64 + 50);
}
