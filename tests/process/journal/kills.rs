//! Processes are killed at any moment. Their machines keep running, so nothing is lost.

use super::{
    SHORT_LOG, assert_no_loss, assert_rows, crash, feed, file, first_rows, interrupt, journal,
    journaled, kill_all, stalled_feed, wait_checkpoint,
};
use core::time::Duration;
use rustix::process::Signal;
use zepto_tests::harness::faults::Fault;
use zepto_tests::harness::{Cluster, Host, LONG, SOON, Site, eventually, pause};

#[test]
fn killed_cluster_returns_with_a_majority_and_every_tick() {
    const ROWS: u64 = 150_000;
    let mut site = journaled(3, SHORT_LOG);
    let stalled = stalled_feed(&site, 1, 700_000, ROWS, &[]);
    kill_all(&mut site);
    let acknowledged = interrupt(stalled);
    site.start([1, 2]);
    let stored = first_rows(&mut site);
    assert!(0 < acknowledged && acknowledged <= stored && stored < ROWS, "{acknowledged} {stored}");
    feed(&site, ROWS);
    assert_rows(&mut site, ROWS);
    site.start([0]);
    site.wait_calm();
    assert_rows(&mut site, ROWS);
    assert_no_loss(&mut site);
}

/// The first nodes to return are those that have missed ticks.
#[test]
fn nodes_that_are_killed_in_turn_lose_nothing() {
    let mut site = journaled(3, SHORT_LOG);
    feed(&site, 10_000);
    site.end([0], Signal::KILL);
    feed(&site, 20_000);
    site.end([1], Signal::KILL);
    site.end([2], Signal::KILL);
    site.start([0, 1]);
    site.until("a majority", |site| site.status(0).filter(|it| it["gaps"]["returning"] == 0));
    site.start([2]);
    assert_rows(&mut site, 20_000);
    site.wait_calm();
    assert_no_loss(&mut site);
}

#[test]
fn torn_write_of_a_single_node_is_no_damage() {
    let mut site = journaled(1, "");
    feed(&site, 1_000);
    let stalled = stalled_feed(&site, 0, 25_001, 20_000, &[]);
    kill_all(&mut site);
    drop(stalled);
    site.start([0]);
    assert!((1_000..20_000).contains(&first_rows(&mut site)));
    assert_eq!(journal(&mut site, 0)["damage"].as_array().map(Vec::len), Some(0));
    // What follows the torn end is found as well.
    feed(&site, 20_000);
    crash(&mut site);
    assert_rows(&mut site, 20_000);
    assert_no_loss(&mut site);
}

#[test]
fn feed_at_the_level_memory_succeeds_only_with_all_rows() {
    let mut site = journaled(1, "");
    let stalled = stalled_feed(&site, 0, 25_001, 20_000, &["--durability", "memory"]);
    kill_all(&mut site);
    site.start([0]);
    stalled.wait(LONG).code(0);
    assert_rows(&mut site, 20_000);
}

/// Whether the node has reached the file at which it is killed.
fn is_killed(site: &Site) -> bool {
    site.nodes[0].disk().faults.get(Fault::JournalKillsAt) == 0
}

#[test]
fn kills_during_replay_lose_nothing() {
    let mut site = journaled(1, SHORT_LOG);
    feed(&site, 10_000);
    wait_checkpoint(&mut site, 0);
    site.end([0], Signal::KILL);
    for files in 1.. {
        site.nodes[0].disk().faults.set(Fault::JournalKillsAt, files);
        site.start([0]);
        let is_over = || is_killed(&site) || site.nodes[0].has_announced();
        eventually("the node is killed or serves", SOON, || is_over().then_some(()));
        if !is_killed(&site) {
            assert!(files > 3, "the start has opened {files} files");
            break;
        }
        site.ended(0).expect("it was started").killed_by(Signal::KILL);
    }
    site.signal(0, Signal::KILL);
    site.ended(0);
    site.nodes[0].disk().faults.clear();
    site.start([0]);
    assert_rows(&mut site, 10_000);
    assert_no_loss(&mut site);
}

#[test]
fn kills_during_checkpoints_lose_nothing() {
    let mut site = journaled(1, SHORT_LOG);
    let mut stored = 0;
    for files in 1..=8 {
        site.nodes[0].disk().faults.set(Fault::JournalKillsAt, files);
        let running = site.feed(&file(&site, stored + 100_000));
        site.ended(0).expect("it runs").killed_by(Signal::KILL);
        drop(running);
        site.start([0]);
        let before = core::mem::replace(&mut stored, first_rows(&mut site));
        assert!(before <= stored, "{stored} ticks after {before}");
    }
    feed(&site, stored + 100_000);
    crash(&mut site);
    assert_rows(&mut site, stored + 100_000);
    assert_no_loss(&mut site);
}

#[test]
fn kills_while_a_node_catches_up_lose_nothing() {
    const ROWS: u64 = 60_000;
    let mut site = journaled(3, SHORT_LOG);
    feed(&site, 10_000);
    site.end([2], Signal::KILL);
    feed(&site, ROWS);
    for killed in [2..3, 0..3] {
        site.nodes[2].disk().faults.set(Fault::JournalStallsAfter, 50_000);
        site.start([2]);
        super::wait_stalled(&site, 2);
        site.end(killed, Signal::KILL);
    }
    site.nodes[2].disk().faults.clear();
    site.start(site.all());
    site.wait_calm();
    site.end([0], Signal::KILL);
    assert_rows(&mut site, ROWS);
    assert_no_loss(&mut site);
}

#[test]
fn node_that_was_away_gets_only_what_it_has_missed() {
    const ROWS: u64 = 100_000;
    let mut site = journaled(3, "");
    feed(&site, ROWS - 100);
    // Journals note once in a second which ticks all copies have. Later ones are sent again.
    pause(Duration::from_millis(1_500));
    feed(&site, ROWS);
    site.end([2], Signal::KILL);
    let running = site.feed(&file(&site, ROWS + 1_000));
    site.start([2]);
    running.wait(LONG).code(0);
    site.wait_calm();
    let status = site.until("a status", |site| site.status(2));
    let shards = status["shards"].as_array().expect("shards").iter();
    let filled: u64 = shards.map(|shard| shard["rows_filled"].as_u64().expect("a number")).sum();
    let held = status["store"]["rows"].as_u64().expect("a number");
    assert!(filled < held / 4, "{filled} of {held} ticks were sent again");
    site.end([0], Signal::KILL);
    assert_rows(&mut site, ROWS + 1_000);
}

#[test]
fn drain_lasts_over_a_crash_and_ends_with_a_stop() {
    let mut site = Site::small(3).started();
    feed(&site, 1_000);
    site.run(0, &["drain", "c"]).code(0);
    crash(&mut site);
    assert_eq!(site.own_state(2), "LEAVING");
    assert_rows(&mut site, 1_000);
    assert_eq!(site.until("a status", |site| site.status(2))["store"]["rows"], 0);
    assert!(site.end([2], Signal::TERM));
    site.start([2]);
    site.wait_calm();
}

#[test]
fn new_cluster_fills_no_copy_and_outlasts_kills_before_its_first_tick() {
    let mut site = Site::new(5);
    site.start([0]);
    site.until("the founder answers", |site| site.status(0));
    site.start(site.all());
    site.wait_calm();
    for node in site.all() {
        let status = site.until("a status", |site| site.status(node));
        assert_eq!(status["shards"][0]["fills_begun"], 0, "{status}");
    }
    for _ in 0..2 {
        crash(&mut site);
        site.wait_calm();
    }
    feed(&site, 20_000);
    crash(&mut site);
    assert_rows(&mut site, 20_000);
    assert_no_loss(&mut site);
}

#[test]
fn node_that_starts_slowly_is_not_declared_dead() {
    let mut site = Site::small(2);
    site.add_disks();
    site.start([0]);
    site.own_state(0);
    site.nodes[1].disk().faults.set(Fault::JournalSyncMillis, super::ENDLESS);
    site.start([1]);
    site.until("b has timed out", |site| {
        let log = site.nodes[0].log();
        (log.contains("starts slowly") || log.contains("proposing DEAD")).then_some(())
    });
    site.nodes[1].disk().faults.clear();
    site.wait_calm();
}

/// The paused process stands for any that answers too late at the address of the member.
#[test]
fn node_asks_again_while_its_earlier_process_may_be_alive() {
    let mut cluster = Cluster::pair(&[]);
    let earlier = cluster.take("b");
    earlier.process.signal(Signal::STOP);
    let seeds = [cluster.get("a").address.as_str()];
    let later = Host::start("b", &cluster.data_dir("other"), &seeds, &["--join-timeout-ms=60000"]);
    assert_eq!(later.status()["name"], "b");
}

#[test]
fn thirty_nodes_are_killed_and_have_every_tick() {
    const ROWS: u64 = 1_000_000;
    let mut site = Site::new(30);
    site.nodes.iter_mut().for_each(|node| node.config = "[idle]\nyield_us = 0\n".into());
    let wait_calm = |site: &mut Site| {
        eventually("thirty nodes are calm", 3 * LONG, || {
            pause(Duration::from_secs(1));
            site.assert_running();
            site.status(0).filter(|status| site.is_calm(status))
        })
    };
    site.found();
    wait_calm(&mut site);
    // Enough symbols for every node.
    let line = |row| format!("{},S{},trade,{row},1", 1_723_075_200_000_000_000 + row, row % 5_000);
    let rows = Vec::from_iter((1..=ROWS).map(line));
    let input = site.path().join("ticks.csv");
    std::fs::write(&input, format!("ts_ns,symbol,kind,price,size\n{}\n", rows.join("\n")))
        .expect("a file");
    assert_eq!(site.feed(&input).wait(LONG).code(0).acknowledged(), ROWS);
    site.end(site.all(), Signal::KILL);
    site.start(site.all());
    wait_calm(&mut site);
    let output = site.path().join("stored.csv");
    site.run(0, &["export", "-o", &output.to_string_lossy()]).code(0);
    let stored = std::fs::read_to_string(output).expect("a file");
    let mut stored = Vec::from_iter(stored.lines().skip(1));
    stored.sort_unstable();
    let exported = |row| format!("S{},2024-08-08T00:00:00.{row:09}Z,trade,{row},1,", row % 5_000);
    let mut rows = Vec::from_iter((1..=ROWS).map(exported));
    rows.sort_unstable();
    assert_eq!(stored.len(), rows.len());
    assert_eq!(stored.iter().zip(&rows).find(|(stored, fed)| !stored.starts_with(*fed)), None);
    assert_no_loss(&mut site);
}
