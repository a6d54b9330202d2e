//! Machines lose power, and with it what their disks have not synced.

use super::{
    ENDLESS, SHORT_LOG, assert_no_loss, assert_rows, crash, cut_power, feed, file, first_rows,
    interrupt, journal, journaled, kill_all, one_copy, set_all, stalled_feed,
};
use rustix::io::Errno;
use rustix::process::Signal;
use zepto_client::{Client, ClientOptions, Kind, ProducerOptions, Tick};
use zepto_sim::rng::Rng;
use zepto_tests::harness::disk::Unsynced;
use zepto_tests::harness::faults::Fault;
use zepto_tests::harness::{LONG, Process, SOON, Site, data, eventually};

/// Rows that are on the disks.
const SYNCED: u64 = 5_000;
/// These and the rows that are only written.
const WRITTEN: u64 = 10_000;

/// Feeds the rows after the synced ones from another file: a feed that continues begins with a
/// sync.
fn feed_rest(site: &Site) -> Process {
    let rest = site.path().join("rest.csv");
    data::write_made(&rest, SYNCED..WRITTEN);
    site.feed(&rest)
}

/// A cluster with acknowledged ticks that no disk has synced. Their feed waits for the sync.
fn with_unsynced_ticks() -> (Site, Process) {
    let mut site = journaled(3, "");
    feed(&site, SYNCED);
    set_all(&site, Fault::JournalSyncMillis, ENDLESS);
    let waiting = feed_rest(&site);
    site.until("all ticks", |site| site.summary(0).filter(|it| it["total_ticks"] == WRITTEN));
    (site, waiting)
}

#[test]
fn power_cut_loses_no_synced_tick() {
    const ROWS: u64 = 200_000;
    let acknowledged_before_cut = |written_bytes| {
        let mut site = journaled(3, SHORT_LOG);
        set_all(&site, Fault::JournalSyncMillis, 20);
        let stalled = stalled_feed(&site, 1, written_bytes, ROWS, &["--durability", "synced"]);
        cut_power(&mut site);
        let acknowledged = interrupt(stalled);
        site.start(site.all());
        let stored = first_rows(&mut site);
        assert!(acknowledged <= stored, "{stored} of {acknowledged} ticks");
        feed(&site, ROWS);
        assert_rows(&mut site, ROWS);
        acknowledged
    };
    // On a slow disk, a cut may come before the first sync has ended. That one proves too little.
    let mut cuts = [1_100_000, 1_600_000, 2_100_000].into_iter();
    assert!(cuts.any(|written_bytes| acknowledged_before_cut(written_bytes) > 0));
}

/// More partitions lose ticks of the producer than it may have ids.
#[test]
fn producer_goes_on_in_every_shortened_partition() {
    let mut site = Site::new(1).with_disks().started();
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    let options = ClientOptions::new([&site.nodes[0].address]);
    let client = runtime.block_on(Client::connect(options, SOON)).expect("a client");
    let names: Vec<String> = (0..1_000).map(|number| format!("S{number}")).collect();
    let symbols = runtime.block_on(client.intern(&names, SOON)).expect("ids");
    let mut producer = client.producer(ProducerOptions::default());
    // Sends a tick of each symbol, and returns how many are acknowledged.
    let mut send = || {
        let before = producer.flush(SOON).settled;
        for &symbol in &symbols {
            let tick = Tick { symbol, kind: Kind::TRADE, ..Tick::default() };
            eventually("the producer takes a tick", SOON, || {
                producer.ingest(&tick).inspect_err(|_| drop(producer.flush(SOON))).ok()
            });
        }
        producer.flush(SOON).settled - before
    };
    assert_eq!(send(), 1_000);
    runtime.block_on(client.within(SOON).sync()).expect("a sync");
    set_all(&site, Fault::JournalSyncMillis, ENDLESS);
    assert_eq!(send(), 1_000);
    cut_power(&mut site);
    site.start([0]);
    site.wait_calm();
    // Without the newest view, it would number a tick behind the lost ones.
    runtime.block_on(client.feed_positions(SOON)).expect("a view");
    assert_eq!(send(), 1_000);
    assert_eq!(site.until("an answer", |site| site.summary(0))["total_ticks"], 2_000);
}

#[test]
fn synced_tick_waits_for_the_disk_of_its_replica() {
    let mut site = journaled(2, "");
    site.nodes[1].disk().faults.set(Fault::JournalSyncMillis, ENDLESS);
    let waiting = site.feed_with(&file(&site, 1_000), &["--durability", "synced"]);
    site.until("both nodes have all ticks", |site| {
        site.all()
            .all(|node| site.status(node).is_some_and(|it| it["store"]["rows"] == 1_000))
            .then_some(())
    });
    assert_eq!(interrupt(waiting), 0);
}

#[test]
fn power_cut_is_reported_and_the_feed_repairs_it() {
    let (mut site, waiting) = with_unsynced_ticks();
    cut_power(&mut site);
    drop(waiting);
    // No copy is whole, and the third node may have the longest ones.
    site.start([0, 1]);
    site.until("partitions wait", |site| {
        let status = site.status(0)?;
        let members = status["members"].as_array()?.iter();
        let is_dead = members.filter(|member| member["state"] == "DEAD").count() == 1;
        (is_dead && status["offline"] != 0).then_some(())
    });
    site.run(0, &["query", "summary", "--timeout", "1s"]).code(1);
    site.start([2]);
    site.wait_calm();
    assert_rows(&mut site, SYNCED);
    assert!(journal(&mut site, 0)["shortened"][0].is_object());
    let status = site.run(1, &["status"]).stdout;
    assert!(status.contains("may lack"), "{status}");
    site.run(2, &["query", "count"]).code(1).reports(&["may be lost"]);
    site.run(2, &["query", "count", "--allow-gaps"])
        .code(0)
        .reports(&["may be incomplete", "may lack"]);
    assert!(site.nodes.iter().any(|node| node.log().contains("TICKS MAY BE MISSING")));
    assert_eq!(feed(&site, SYNCED), 0);
    assert_eq!(feed_rest(&site).wait(LONG).code(0).acknowledged(), WRITTEN - SYNCED);
    crash(&mut site);
    assert_rows(&mut site, WRITTEN);
}

/// Rows after a position are not taken for deleted, so the feed must not keep one after the cut.
#[test]
fn feed_that_outlives_a_power_cut_is_repeated_despite_an_earlier_deletion() {
    let mut site = journaled(3, "");
    let from = format!("--from={}", data::START_NS + SYNCED);
    site.run(0, &["delete", "--all-symbols", &from, "--yes"]).code(0);
    set_all(&site, Fault::JournalSyncMillis, ENDLESS);
    let waiting = site.feed(&file(&site, WRITTEN));
    site.until("all ticks", |site| site.summary(0).filter(|it| it["total_ticks"] == WRITTEN));
    cut_power(&mut site);
    site.start(site.all());
    waiting.wait(LONG).code(1).reports(&["run the same command again"]);
    // Some rows have survived, and none of the deleted times.
    let first = site.path().join("first.csv");
    data::write_made(&first, 0..SYNCED);
    site.feed_with(&first, &["--overlap=skip"]).wait(LONG).code(0);
    assert_eq!(feed(&site, WRITTEN), WRITTEN - SYNCED);
    assert_rows(&mut site, WRITTEN);
}

/// The feed has read its position before the cut, and begins to send after it.
#[test]
fn feed_that_waits_through_a_power_cut_doubles_no_row() {
    let mut site = one_copy(3);
    // After a comparison, the next feed has an id that no owner knows.
    site.feed_with(&file(&site, SYNCED), &["--overlap=skip"]).wait(LONG).code(0);
    site.end([2], Signal::KILL);
    let waiting = site.feed_with(&file(&site, WRITTEN), &["--log=debug"]);
    waiting.wait_for("asking again", LONG);
    site.nodes[2].disk().cut_power(Unsynced::Lost);
    site.start([2]);
    let ended = waiting.wait(LONG);
    assert_rows(&mut site, SYNCED);
    ended.code(1).reports(&["run the same command again"]);
    assert_eq!(feed(&site, WRITTEN), WRITTEN - SYNCED);
    assert_rows(&mut site, WRITTEN);
}

/// Without the last position, a later feed takes deleted rows for such that were never sent.
#[test]
fn feed_succeeds_only_with_its_last_position() {
    let mut site = journaled(1, "");
    set_all(&site, Fault::JournalSyncMillis, ENDLESS);
    let waiting = site.feed(&file(&site, SYNCED));
    site.until("all ticks", |site| site.summary(0).filter(|it| it["total_ticks"] == SYNCED));
    set_all(&site, Fault::WriteError, Errno::IO.raw_os_error().into());
    set_all(&site, Fault::JournalSyncMillis, 0);
    waiting.wait_for("position of the feed was not kept", LONG);
    kill_all(&mut site);
    site.start([0]);
    let ended = waiting.wait(LONG);
    site.wait_calm();
    // It waits for a node that has ended, and not for one that refuses.
    if !ended.status.success() {
        ended.reports(&["has not noted", "run the same command again"]);
        assert_eq!(feed(&site, SYNCED), 0);
    }
    site.run(0, &["delete", "S0", "--yes"]).code(0);
    assert_eq!(feed(&site, WRITTEN), WRITTEN - SYNCED);
}

#[test]
fn recover_goes_on_from_the_journals_that_are_there() {
    let (mut site, waiting) = with_unsynced_ticks();
    kill_all(&mut site);
    drop(waiting);
    for (seed, node) in (0..).zip(&site.nodes) {
        node.disk().cut_power(Unsynced::Torn(Rng::new(seed)));
    }
    site.start([0, 1]);
    site.until("both have joined", |site| site.status(0).and(site.status(1)));
    // It is refused until both are active.
    site.until("recover leaves no partition offline", |site| {
        site.run(0, &["recover", "--accept-loss"]);
        site.summary(0)
    });
    assert!(first_rows(&mut site) >= SYNCED);
    feed_rest(&site).wait(LONG).code(0);
    site.start([2]);
    site.wait_calm();
    site.end([0], Signal::KILL);
    assert_rows(&mut site, WRITTEN);
}

/// The node without its last ticks returns first, and is killed once more before the others do.
#[test]
fn whole_copy_leads_when_one_node_has_lost_power() {
    let (mut site, waiting) = with_unsynced_ticks();
    kill_all(&mut site);
    drop(waiting);
    site.nodes[0].disk().cut_power(Unsynced::Lost);
    site.start([0, 1]);
    site.until("a majority", |site| {
        let status = site.status(1)?;
        status["members"].as_array()?.iter().any(|member| member["state"] == "DEAD").then_some(())
    });
    site.end([0], Signal::KILL);
    site.start([0, 2]);
    assert_rows(&mut site, WRITTEN);
    site.wait_calm();
    site.end([1], Signal::KILL);
    assert_rows(&mut site, WRITTEN);
    assert_no_loss(&mut site);
}

#[test]
fn power_cut_after_a_stop_loses_nothing() {
    let mut site = journaled(3, SHORT_LOG);
    feed(&site, WRITTEN);
    assert!(site.end(site.all(), Signal::TERM));
    cut_power(&mut site);
    // The journals alone have the ticks.
    site.restore = "never";
    site.start(site.all());
    assert_rows(&mut site, WRITTEN);
    assert_no_loss(&mut site);
}

#[test]
fn power_cuts_during_checkpoints_lose_no_synced_tick() {
    let mut site = journaled(1, SHORT_LOG);
    let mut rows = 0;
    for files in 1..=8 {
        site.nodes[0].disk().faults.set(Fault::JournalKillsAt, files);
        let running = site.feed(&file(&site, rows + 50_000));
        site.ended(0).expect("it runs").killed_by(Signal::KILL);
        drop(running);
        site.nodes[0].disk().cut_power(Unsynced::Torn(Rng::new(files.cast_unsigned())));
        site.start([0]);
        assert!(first_rows(&mut site) >= rows, "after file {files}");
        assert_eq!(journal(&mut site, 0)["damage"].as_array().map(Vec::len), Some(0));
        rows += 50_000;
        feed(&site, rows);
    }
    assert_rows(&mut site, rows);
}
