//! Producers across restarts of nodes, and of their own programs.

use crate::capi::build;
use crate::journal::{assert_rows, cut_power, journaled};
use core::time::Duration;
use rustix::process::Signal;
use serde_json::json;
use std::io::Write;
use tokio::runtime::Runtime;
use zepto_client::message::PlacementRequest;
use zepto_client::message::Request;
use zepto_client::producer::IngestError;
use zepto_client::{
    Client, ClientError, ClientOptions, Durability, Kind, ProducerOptions, Refusal, Tick,
    TickProducer,
};
use zepto_sim::rng::Rng;
use zepto_tests::harness::data::{START_NS, SYMBOLS, UNIT};
use zepto_tests::harness::faults::Fault;
use zepto_tests::harness::{LONG, Process, SOON, Site, eventually, pause};

/// A program whose source has the rows of a made file.
struct Program {
    client: Client,
    ids: Vec<u32>,
    runtime: Runtime,
}

impl Program {
    fn new(site: &Site) -> Self {
        let runtime = Runtime::new().expect("a runtime");
        let options = ClientOptions::new(site.nodes.iter().map(|node| &node.address));
        let client =
            runtime.block_on(Client::connect(options, SOON)).expect("a client").within(LONG);
        let names: Vec<String> = (0..SYMBOLS).map(|number| format!("S{number}")).collect();
        Self { ids: runtime.block_on(client.intern(&names, SOON)).expect("ids"), client, runtime }
    }

    fn open(&self, level: Durability) -> Result<TickProducer, ClientError> {
        self.runtime.block_on(self.client.named_producer("itch", level, Default::default()))
    }

    fn named(&self) -> TickProducer {
        self.open(Durability::Replicated).expect("a producer")
    }

    fn in_session(&self, session: u64) -> Result<TickProducer, ClientError> {
        let level = Durability::Replicated;
        let opening = self.client.named_producer_in_session("itch", session, level, <_>::default());
        self.runtime.block_on(opening)
    }

    fn send(&self, producer: &mut TickProducer, rows: impl IntoIterator<Item = u64>) {
        for row in rows {
            let symbol = self.ids[(row % SYMBOLS) as usize];
            let price = ((row + 1) * UNIT) as i64;
            let tick = Tick { symbol, price, size: 2 * UNIT, kind: Kind::TRADE, ..Tick::default() };
            producer.ingest(&Tick { event_time_ns: START_NS + row, ..tick }).expect("room");
        }
    }

    fn send_unnamed(&self, rows: impl IntoIterator<Item = u64>) {
        let mut producer = self.client.producer(Default::default());
        self.send(&mut producer, rows);
        let account = producer.flush(LONG);
        assert_eq!(account.settled, account.accepted);
    }

    /// Sends the rows from the producer's position on.
    fn commit(&self, producer: &mut TickProducer, end: u64) {
        self.send(producer, producer.position()..end);
        producer.mark(end).expect("a mark");
        producer.commit(LONG).expect("a commit");
    }
}

fn without_journal() -> Site {
    let mut site = Site::small(1);
    site.nodes[0].more.extend(["--journal".into(), "off".into()]);
    site.started()
}

#[test]
fn producer_keeps_its_ticks_while_all_nodes_are_down() {
    let sites: [(fn() -> Site, Signal); 3] = [
        (|| Site::small(1).started(), Signal::TERM),
        (|| Site::small(3).started(), Signal::KILL),
        (without_journal, Signal::TERM),
    ];
    for (site, signal) in sites {
        let mut site = site();
        let program = Program::new(&site);
        let mut producer = program.client.producer(Default::default());
        program.send(&mut producer, 0..500);
        assert_eq!(producer.flush(LONG).settled, 500);
        site.end(site.all(), signal);
        producer.rest(SOON / 50);
        program.send(&mut producer, 500..1_000);
        std::thread::scope(|scope| {
            scope.spawn(|| {
                assert_eq!(
                    producer.symbols(&["S0".into()], LONG).expect("an id"),
                    program.ids[..1]
                );
                assert_eq!(producer.flush(LONG).settled, 1_000, "{:?}", producer.account());
            });
            site.start(site.all());
        });
        assert_rows(&mut site, 1_000);
    }
}

#[test]
fn second_producer_with_a_name_fences_the_first_and_doubles_nothing() {
    let mut site = Site::small(3).started();
    let program = Program::new(&site);
    let mut first = program.named();
    program.commit(&mut first, 100);
    program.send(&mut first, 100..300);
    assert_eq!([99, 100].map(|position| first.mark(position)), [Err(IngestError::Position); 2]);
    assert_eq!(first.flush(LONG).settled, 300);

    let mut second = program.named();
    assert_eq!(second.position(), 100);
    // This position is among the ticks that are stored already.
    program.commit(&mut second, 200);
    program.send(&mut first, 300..900);
    assert_eq!(first.flush(LONG).refused, [(Refusal::Fenced, 600)].into());
    assert_eq!(first.mark(900), Err(IngestError::Refused(Refusal::Fenced)));

    site.end(site.all(), Signal::KILL);
    site.start(site.all());
    program.commit(&mut program.named(), 400);
    assert_rows(&mut site, 400);
    let listed = site.run(0, &["producers", "--json"]).code(0).json();
    assert_eq!(
        listed,
        json!({"producers": [{"name": "itch", "position": 400, "session": 0, "identity": null}]})
    );
    site.run(0, &["producers", "--forget", "itch"]).code(0);
    site.run(0, &["producers", "--forget", "itch"]).code(1).reports(&["no producer is called"]);
    assert_eq!(program.named().position(), 0);
}

#[test]
fn next_session_starts_at_zero_and_replays_only_its_own_ticks() {
    let mut site = Site::small(3).started();
    let program = Program::new(&site);
    let mut monday = program.in_session(1).expect("a producer");
    program.commit(&mut monday, 100);
    program.send(&mut monday, 100..300);
    assert_eq!(monday.flush(LONG).settled, 300);

    let mut tuesday = program.in_session(2).expect("a producer");
    assert_eq!(tuesday.position(), 0);
    program.send(&mut tuesday, 300..350);
    tuesday.mark(50).expect("a mark");
    tuesday.commit(LONG).expect("a commit");
    program.send(&mut tuesday, 350..400);
    assert_eq!(tuesday.flush(LONG).settled, 100);
    program.send(&mut monday, 900..901);
    assert_eq!(monday.flush(LONG).refused, [(Refusal::Fenced, 1)].into());

    site.end(site.all(), Signal::KILL);
    site.start(site.all());
    for earlier in [0, 1] {
        let error = program.in_session(earlier).err().expect("a refusal").to_string();
        assert!(error.contains("has begun session 2"), "{error}");
    }
    let mut again = program.in_session(2).expect("a producer");
    assert_eq!(again.position(), 50);
    program.send(&mut again, 350..500);
    again.mark(200).expect("a mark");
    again.commit(LONG).expect("a commit");
    assert_rows(&mut site, 500);
    let listed = site.run(0, &["producers"]).code(0).stdout;
    assert_eq!(listed, "itch: position 200 in session 2\n");
}

#[test]
fn named_producer_sends_again_what_a_power_cut_has_lost() {
    let mut site = journaled(1, "");
    let program = Program::new(&site);
    let mut producer = program.named();
    program.commit(&mut producer, 100);
    site.nodes[0].disk().faults.set(Fault::JournalSyncMillis, i64::MAX);
    program.send(&mut producer, 100..300);
    producer.mark(300).expect("a mark");
    assert_eq!(producer.flush(LONG).settled, 300);
    cut_power(&mut site);
    site.start([0]);
    assert!(matches!(producer.commit(LONG), Err(ClientError::Refused { .. })));
    assert_one_sync_fails(&mut producer);

    let mut producer = program.named();
    assert_eq!(producer.position(), 100);
    for end in [200, 300] {
        program.send(&mut producer, end - 100..end);
        producer.mark(end).expect("a mark");
    }
    eventually("the last mark is kept without a commit", LONG, || {
        producer.poll();
        (producer.position() == 300).then_some(())
    });
    assert_rows(&mut site, 300);
}

#[track_caller]
fn assert_one_sync_fails(producer: &mut TickProducer) {
    let error = producer.sync(LONG).expect_err("a loss").to_string();
    assert!(error.contains("since its last sync may be lost"), "{error}");
    assert!(producer.sync(LONG).expect("a sync"));
}

#[test]
fn sync_fails_if_a_power_cut_has_come_before_it() {
    let mut site = journaled(1, "");
    let [early, late] = [(); 2].map(|()| Program::new(&site));
    let [mut synced, mut unsynced] =
        [&early, &late].map(|it| it.client.producer(Default::default()));
    early.send(&mut synced, 0..100);
    assert_eq!(synced.flush(LONG).settled, 100);
    assert!(synced.sync(LONG).unwrap());
    site.nodes[0].disk().faults.set(Fault::JournalSyncMillis, i64::MAX);
    late.send(&mut unsynced, 100..200);
    assert_eq!(unsynced.flush(LONG).settled, 100);
    cut_power(&mut site);
    assert!(unsynced.sync(SOON / 50).is_err(), "this call must not use up the report");
    site.start([0]);
    assert_one_sync_fails(&mut unsynced);
    early.send(&mut synced, 200..300);
    assert_eq!(synced.flush(LONG).settled, 200);
    assert!(synced.sync(LONG).unwrap());
}

#[test]
fn syncs_at_the_same_time_all_report_a_loss() {
    let mut site = Site::small(1).started();
    let program = Program::new(&site);
    program.send_unnamed(0..100);
    crate::short_answers::lose_journal(&mut site);
    let both = async { tokio::join!(program.client.sync(), program.client.sync()) };
    for synced in <[_; 2]>::from(program.runtime.block_on(both)) {
        assert!(synced.unwrap_err().to_string().contains("may be lost"));
    }
}

#[test]
fn syncs_do_not_hold_up_the_stop_of_a_node() {
    let mut site = Site::small(3).started();
    let program = Program::new(&site);
    for node in site.all() {
        let asked = program.client.at(&site.nodes[node].address).within(LONG);
        let other = program.client.at(&site.nodes[(node + 1) % 3].address);
        // The log grows meanwhile, so a sync has entries to wait for. Calls fail during the stop.
        let keep_busy = |asked: Client, other: Client| async move {
            loop {
                let position = other.new_feed(0, 1);
                let answers = tokio::join!(asked.sync(), other.keep_feed_position(&position, SOON));
                if !matches!(answers, (Ok(_), Ok(()))) {
                    tokio::time::sleep(Duration::from_millis(10)).await;
                }
            }
        };
        let syncing =
            [(); 8].map(|()| program.runtime.spawn(keep_busy(asked.clone(), other.clone())));
        site.end([node], Signal::TERM);
        syncing.iter().for_each(|task| task.abort());
        let log = site.nodes[node].log();
        assert!(!log.contains("drain timeout"), "{log}");
        site.start([node]);
        site.wait_calm();
    }
}

#[test]
fn client_that_waits_for_news_does_not_hold_up_the_stop_of_a_node() {
    let mut site = Site::small(1).started();
    let runtime = Runtime::new().expect("a runtime");
    let address = site.nodes[0].address.clone();
    let waiting = runtime.spawn(async move {
        let request =
            Request::Placement(PlacementRequest { after: u64::MAX, wait_ms: u32::MAX, forks: 0 });
        zepto_client::ask_once(&address, None, &request, LONG).await
    });
    pause(Duration::from_secs(1));
    site.end([0], Signal::TERM);
    assert!(runtime.block_on(waiting).expect("no panic").is_err());
    let log = site.nodes[0].log();
    assert!(!log.contains("drain timeout"), "{log}");
}

#[test]
fn sync_fails_at_a_cluster_that_was_founded_again() {
    let mut site = Site::small(1).started();
    let program = Program::new(&site);
    program.send_unnamed(0..100);
    site.end([0], Signal::KILL);
    std::fs::remove_dir_all(site.path().join("a")).unwrap();
    site.found();
    let error = program.runtime.block_on(program.client.sync()).unwrap_err();
    assert!(error.to_string().contains("is in cluster"), "{error}");
}

#[test]
fn sync_after_a_failover_fails_only_for_ticks_of_the_level_memory() {
    let mut site = Site::small(3).started();
    let [hasty, careful] = [(); 2].map(|()| Program::new(&site));
    let options = ProducerOptions { memory_only: true, ..Default::default() };
    let mut producer = hasty.client.producer(options);
    hasty.send(&mut producer, 0..100);
    assert_eq!(producer.flush(LONG).settled, 100);
    careful.send_unnamed(100..200);
    site.end([2], Signal::KILL);
    assert_one_sync_fails(&mut producer);
    assert!(careful.runtime.block_on(careful.client.sync()).unwrap());
}

/// Stores the rows up to `end`, and crashes with its position at row 100.
fn crash_after(program: &Program, end: u64) {
    let mut producer = program.named();
    program.commit(&mut producer, 100);
    program.send(&mut producer, 100..end);
    assert_eq!(producer.flush(LONG).settled, end);
}

#[test]
fn named_producer_that_replays_other_ticks_is_ended() {
    let mut site = Site::small(3).started();
    let program = Program::new(&site);
    // A deletion from before the ticks explains none that is missing.
    program.send_unnamed(0..2_000);
    site.run(0, &["delete", "--all-symbols", "--yes"]).code(0);
    crash_after(&program, 1_000);
    // Now the ticks are on the disks.
    site.end(site.all(), Signal::TERM);
    site.start(site.all());
    site.wait_calm();
    let others = Vec::from_iter(1_100..2_000);
    let reordered = Vec::from_iter((100..1_000).rev());
    let one_twice = Vec::from_iter((100..999).chain([999 - SYMBOLS]));
    for rows in [others, reordered, one_twice] {
        let mut producer = program.named();
        program.send(&mut producer, rows);
        producer.mark(1_000).expect("a mark");
        let error = producer.commit(LONG).unwrap_err();
        assert!(error.to_string().contains("other ticks after its position"), "{error}");
        assert_eq!((producer.ended(), producer.position()), (Some(Refusal::Mismatch), 100));
    }
    program.commit(&mut program.named(), 1_500);
    assert_rows(&mut site, 1_500);
}

/// The third field of a row lies where a tick has its receive time.
#[test]
fn named_producer_that_replays_a_row_with_any_other_field_is_ended() {
    let site = Site::small(1).started();
    let program = Program::new(&site);
    let replay = |changed: Option<usize>| {
        let mut producer = program.named();
        let symbol = producer.symbols(&["row".into()], LONG).expect("an id")[0];
        let words = [0, 1, 2, 3, 4].map(|field| Some(7 + u64::from(Some(field) == changed)));
        let key = Tick { symbol, event_time_ns: START_NS, ..Tick::default() };
        zepto_rows::encode(&key, &words, |tick| producer.ingest_wait(&tick, LONG).expect("room"));
        producer.flush(LONG);
        producer.ended()
    };
    assert_eq!([replay(None), replay(None)], [None, None]);
    for field in 0..5 {
        assert_eq!(replay(Some(field)), Some(Refusal::Mismatch), "field {field}");
    }
}

#[test]
fn replay_passes_deleted_ticks_and_those_of_other_producers() {
    let site = Site::small(1).started();
    let program = Program::new(&site);
    crash_after(&program, 1_000);
    let [from, to] = [50, 450].map(|row| (START_NS + row).to_string());
    site.run(0, &["delete", "--all-symbols", "--from", &from, "--to", &to, "--yes"]).code(0);
    program.send_unnamed((100..200).chain(2_000..3_000));
    program.commit(&mut program.named(), 2_000);
    assert_eq!(site.summary(0).unwrap()["total_ticks"], 3_000 - 400 + 100);
}

#[test]
fn replay_passes_ticks_that_retention_has_dropped() {
    let mut site = Site::small(1).with_config("[retention]\nticks_per_symbol = 10\n").started();
    let program = Program::new(&site);
    crash_after(&program, 20_000);
    site.until("dropped ticks", |site| {
        site.summary(0)?["total_ticks"].as_u64().filter(|it| *it < 19_000)
    });
    let mut producer = program.named();
    program.commit(&mut producer, 21_000);
    assert_eq!(producer.account().settled, 21_000 - 100);
    site.signal(0, Signal::TERM);
    eventually("its exit", LONG, || site.ended(0)).reports(&["cannot be compared"]);
}

#[test]
fn replay_of_unreadable_ticks_ends_the_producer() {
    let mut site = journaled(1, "");
    let program = Program::new(&site);
    crash_after(&program, 1_000);
    crate::history::evict_all(&mut site);
    crate::history::wipe(&site, 0);
    let mut producer = program.named();
    program.send(&mut producer, 100..1_000);
    assert_eq!(producer.flush(LONG).refused, [(Refusal::Offline, 900)].into());
    assert_eq!(producer.ended(), Some(Refusal::Offline));
}

#[test]
fn named_producer_does_not_continue_behind_lost_ticks() {
    let mut site = Site::small(1).started();
    let program = Program::new(&site);
    program.commit(&mut program.named(), 100);
    crate::short_answers::lose_journal(&mut site);
    for _ in 0..2 {
        let error = program.open(Durability::Replicated).err().expect("a refusal").to_string();
        assert!(error.contains("position 100, but ticks before it may be lost"), "{error}");
    }
    site.feed_with(&crate::journal::file(&site, 100), &["--overlap=skip"]).wait(LONG).code(0);
    site.run(0, &["losses", "--clear"]).code(0);
    program.commit(&mut program.named(), 200);
    assert_rows(&mut site, 200);
}

#[test]
fn name_is_refused_where_ticks_may_be_lost_unnoticed() {
    let site = without_journal();
    let program = Program::new(&site);
    for (level, words) in
        [(Durability::Memory, "durability"), (Durability::Replicated, "journal on")]
    {
        assert!(program.open(level).is_err_and(|error| error.to_string().contains(words)));
    }
}

#[test]
fn fenced_producer_that_reads_no_refusals_holds_up_no_other() {
    const ROWS: u64 = 40_000;
    let mut site = Site::small(3).started();
    let program = Program::new(&site);
    let mut stalled = program.named();
    program.commit(&mut stalled, 1_000);
    // No batch settles without this replica. Its end refuses more ticks than a lane can list.
    site.signal(2, Signal::STOP);
    program.send(&mut stalled, 1_000..ROWS);
    stalled.publish();
    pause(SOON / 50);
    site.end([2], Signal::KILL);
    site.start([2]);
    program.commit(&mut program.named(), ROWS);
    assert_rows(&mut site, ROWS);
}

#[test]
fn killed_example_stores_each_tick_once() {
    const ROWS: u64 = 40_000;
    let mut site = Site::small(3).started();
    let program = build(site.path(), "c++", "c-examples/replay.cpp", &[]);
    let path = site.path().join("recording");
    let mut file = std::fs::File::create(&path).expect("a file");
    let mut rng = Rng::new(1);
    let start = |site: &Site| {
        let mut command = std::process::Command::new(&program);
        command.args([&site.nodes[0].address, "itch"]).arg(&path);
        Process::spawn(command)
    };
    for round in 0..10 {
        let line = |row| format!("S{} {} {} 2\n", row % SYMBOLS, START_NS + row, row + 1);
        let lines = String::from_iter((round * ROWS..(round + 1) * ROWS).map(line));
        file.write_all(lines.as_bytes()).expect("room");
        let running = start(&site);
        running.wait_for("continuing", LONG);
        pause(Duration::from_millis(rng.below(600)));
        if round == 5 {
            site.end([2], Signal::KILL);
            site.start([2]);
        }
        drop(running);
    }
    start(&site).wait(LONG).code(0);
    assert_rows(&mut site, 10 * ROWS);
}
