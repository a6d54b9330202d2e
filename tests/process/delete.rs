//! Deleted ticks are gone from all copies and never return. All other ticks stay.

use crate::journal::{
    assert_rows, assert_summary, crash, cut_power, feed, file, journaled, kill_all, one_copy,
    stalled_feed, wait_checkpoint,
};
use crate::lanes::connect;
use crate::overlap::{exported, rows};
use core::ops::Range;
use rustix::process::Signal;
use serde_json::{Value, json};
use zepto_client::ClientOptions;
use zepto_core::time::DAY_NS;
use zepto_tests::harness::data::{self, START_NS, SYMBOLS};
use zepto_tests::harness::{LONG, SOON, Site, eventually};

const ROWS: u64 = 100_000;
/// Rows that begin and end within segments, and have whole segments between them.
const MIDDLE: Range<u64> = 10_003..90_011;

/// Runs `delete` with these words. Returns its answer.
#[track_caller]
fn delete(site: &Site, words: &str) -> Value {
    let command: Vec<&str> = ["delete", "--json"].into_iter().chain(words.split(' ')).collect();
    site.run(site.running()[0], &command).code(0).json()
}

/// The flags that select these rows of a made file.
fn times(rows: Range<u64>) -> String {
    format!("--from {} --to {}", START_NS + rows.start, START_NS + rows.end)
}

/// Deletes the rows in the middle. Returns the summary of the others.
#[track_caller]
fn delete_middle(site: &Site) -> Value {
    let deleted = delete(site, &format!("--all-symbols {} --yes", times(MIDDLE)));
    assert_eq!(deleted["ticks"], MIDDLE.end - MIDDLE.start);
    without_middle(ROWS)
}

fn without_middle(rows: u64) -> Value {
    data::made_summary((0..rows).filter(|row| !MIDDLE.contains(row)))
}

#[test]
fn wrongly_loaded_day_is_deleted_and_loaded_again() {
    // 2025-03-04 at midnight.
    const WRONG_NS: u64 = 20_151 * DAY_NS;
    let mut site = journaled(1, "");
    let load = |site: &Site, name: &str, rows: &[(&str, u64, u64)]| {
        let file = site.path().join(name);
        data::write(&file, rows.iter().map(|&(symbol, at, price)| (symbol.into(), (at, price, 1))));
        assert_eq!(site.feed(&file).wait(LONG).code(0).acknowledged(), rows.len() as u64);
    };
    let before = WRONG_NS - 1;
    let after = WRONG_NS + DAY_NS;
    load(&site, "others.csv", &[("XYZ", before, 40), ("XYZ", after, 44), ("UVW", WRONG_NS, 5)]);
    load(&site, "day.csv", &[("XYZ", WRONG_NS, 41), ("XYZ", after - 1, 4_300)]);
    let deleted = delete(&site, "XYZ --from 2025-03-04 --to 2025-03-05 --yes");
    assert_eq!(deleted, json!({"ticks": 2, "symbols": 1, "deleted": true}));
    load(&site, "day.csv", &[("XYZ", WRONG_NS, 41), ("XYZ", after - 1, 43)]);
    let xyz = [(before, 40, 1), (WRONG_NS, 41, 1), (after - 1, 43, 1), (after, 44, 1)];
    let symbols = json!({"XYZ": data::summary(&xyz), "UVW": data::summary(&[(WRONG_NS, 5, 1)])});
    let expected = json!({"total_ticks": 5, "symbols": symbols});
    assert_summary(&mut site, &expected);
    crash(&mut site);
    assert_summary(&mut site, &expected);
}

#[test]
fn interrupted_feed_after_a_deletion_continues() {
    let mut site = journaled(1, "");
    feed(&site, ROWS);
    delete(&site, "--all-symbols --yes");
    let stalled = stalled_feed(&site, 0, 25_001, ROWS, &["--again"]);
    // A checkpoint of the earlier rows may stall the journal before the feed has begun.
    let (runtime, client) = connect(ClientOptions::new([&site.nodes[0].address]));
    eventually("the first position of the feed", SOON, || {
        let all = runtime.block_on(client.feed_positions(SOON)).expect("positions");
        all.into_iter().find(|position| position.bytes > 0 && position.rows < ROWS)
    });
    drop(stalled);
    kill_all(&mut site);
    site.start([0]);
    site.wait_calm();
    feed(&site, ROWS);
    assert_rows(&mut site, ROWS);
}

#[test]
fn restored_ticks_are_deleted_and_restored_again() {
    let mut site = Site::small(1).started();
    feed(&site, 1_000);
    let backup = site.path().join("backup");
    site.run(0, &["snapshot", "create", "--dir", backup.to_str().expect("a path")]).code(0);
    let all = std::fs::read_dir(backup).expect("a folder").map(|one| one.expect("a file").path());
    let snapshot = all.filter(|path| path.is_dir()).max().expect("a snapshot");
    let restore = ["snapshot", "restore", snapshot.to_str().expect("a path"), "--again"];
    delete(&site, "--all-symbols --yes");
    site.run(0, &restore[..3]).code(0);
    site.run(0, &restore).code(1).reports(&["stored twice"]);
    delete(&site, "--all-symbols --yes");
    site.run(0, &restore[..3]).code(0);
    assert_rows(&mut site, 1_000);
    delete(&site, "--all-symbols --yes");
    site.run(0, &restore).code(0);
    assert_rows(&mut site, 1_000);
}

#[test]
fn deletion_takes_only_what_it_names_and_only_with_yes() {
    let mut site = Site::small(1).started();
    feed(&site, ROWS);
    let counted = delete(&site, "S1 S2");
    assert_eq!(counted, json!({"ticks": 2 * ROWS / SYMBOLS, "symbols": 2, "deleted": false}));
    site.run(0, &["delete", "S1", "S-1", "--yes"]).code(1).reports(&["S-1"]);
    site.run(0, &["delete", "--yes"]).code(2);
    assert_eq!(delete(&site, "--all-symbols --table 1 --yes")["ticks"], 0);
    assert_rows(&mut site, ROWS);

    delete(&site, &format!("S1 S2 {} --yes", times(51..90_002)));
    delete(&site, "S3 --yes");
    let stays = |row: &u64| match row % SYMBOLS {
        1 | 2 => !(51..90_002).contains(row),
        symbol => symbol != 3,
    };
    let expected = data::made_summary((0..ROWS).filter(stays));
    assert_summary(&mut site, &expected);
    // The feed keeps its position.
    assert_eq!(feed(&site, ROWS), 0);
    assert_eq!(delete(&site, "--all-symbols --yes")["ticks"], expected["total_ticks"]);
    assert_rows(&mut site, 0);
    site.feed_with(&file(&site, ROWS), &["--again"]).wait(LONG).code(0);
    assert_rows(&mut site, ROWS);
}

#[test]
fn full_cluster_takes_ticks_again_after_a_deletion() {
    let mut site = Site::small(2);
    site.has_history = false;
    site.nodes.iter_mut().for_each(|node| node.more.extend(["--memory".into(), "8MiB".into()]));
    site.add_disks();
    let mut site = site.started();
    let stored = site.feed(&file(&site, 4 * ROWS)).wait(LONG).code(1).acknowledged();
    assert_eq!(delete(&site, "--all-symbols --yes")["ticks"], stored);
    for node in site.all() {
        site.until("the memory is free", |site| {
            let store = site.status(node)?["store"].take();
            (store["rows"] == 0 && store["bytes"].as_u64()? < 1 << 20).then_some(())
        });
    }
    site.feed_with(&file(&site, ROWS), &["--again"]).wait(LONG).code(0);
    assert_rows(&mut site, ROWS);
    // The deleted ticks need no memory at a start either.
    crash(&mut site);
    assert_rows(&mut site, ROWS);
}

/// Each node is killed in turn, so that replicas answer, and then copies that were filled.
#[test]
fn all_copies_agree_after_a_deletion() {
    let mut site = Site::small(3).started();
    feed(&site, ROWS);
    let expected = delete_middle(&site);
    for node in site.all() {
        site.end([node], Signal::KILL);
        assert_summary(&mut site, &expected);
        site.start([node]);
        site.wait_calm();
    }
}

#[test]
fn deleted_ticks_do_not_return_from_journals() {
    let mut site = journaled(3, "[journal]\ncheckpoint_bytes = \"256KiB\"\n");
    feed(&site, ROWS);
    wait_checkpoint(&mut site, 0);
    let expected = delete_middle(&site);
    cut_power(&mut site);
    site.start(site.all());
    assert_summary(&mut site, &expected);
    assert_eq!(feed(&site, 2 * ROWS), ROWS);
    crash(&mut site);
    assert_summary(&mut site, &without_middle(2 * ROWS));
}

#[test]
fn node_that_has_missed_a_deletion_brings_no_tick_back() {
    let mut site = journaled(3, "");
    feed(&site, ROWS);
    site.end([2], Signal::KILL);
    site.until("the others have all copies", |site| {
        let status = site.status(0)?;
        let mut members = status["members"].as_array()?.iter();
        (members.any(|it| it["state"] == "DEAD") && status["short_of_copies"] == 0).then_some(())
    });
    delete_middle(&site);
    // These ticks have times that were deleted.
    let later = site.path().join("later.csv");
    data::write_made(&later, 50_000..51_000);
    site.feed(&later).wait(LONG).code(0);
    let rows = (0..ROWS).filter(|row| !MIDDLE.contains(row) || (50_000..51_000).contains(row));
    let expected = data::made_summary(rows);
    site.start([2]);
    site.wait_calm();
    site.end(site.all(), Signal::KILL);
    site.start([1, 2]);
    assert_summary(&mut site, &expected);
}

#[test]
fn deleted_ticks_do_not_return_from_an_earlier_snapshot() {
    let mut site = Site::small(2);
    // No journal: it would bring the ticks back before the snapshot does.
    site.has_journal = false;
    site.restore = "latest";
    let mut site = site.started();
    feed(&site, ROWS);
    site.run(0, &["snapshot", "create"]).code(0);
    let expected = delete_middle(&site);
    crash(&mut site);
    site.until("the ticks are back", |site| site.summary(0).filter(|it| *it == expected));
    site.wait_calm();
    assert_summary(&mut site, &expected);
}

#[test]
fn deletion_is_refused_while_a_partition_is_offline() {
    let mut site = one_copy(3);
    feed(&site, 1_000);
    site.end([2], Signal::KILL);
    site.until("partitions are offline", |site| site.status(0).filter(|it| it["offline"] != 0));
    site.run(0, &["delete", "--all-symbols", "--yes"]).code(1).reports(&["offline", "node c"]);
    site.start([2]);
    assert_rows(&mut site, 1_000);
}

#[test]
fn trade_id_deletes_one_trade_or_none() {
    let site = Site::small(1).started();
    let lines = ["1,A,10,7", "2,A,11,8", "3,A,12,7", "4,B,13,8", "5,A,14,"];
    let lines = lines.map(|line| format!("{}{line},1,x\n", START_NS / 10)).concat();
    let file = site.path().join("trades.csv");
    std::fs::write(&file, format!("ts_ns,symbol,price,id,size,note\n{lines}")).expect("a file");
    site.feed(&file).wait(LONG).code(0).reports(&["ignored columns: `note`"]);
    let refused = site.run(0, &["delete", "A", "--trade-id", "7", "--yes"]).code(1);
    refused.reports(&["several trades have this id"]);
    site.run(0, &["delete", "A", "B", "--trade-id", "8", "--yes"]).code(2);
    assert_eq!(delete(&site, "A --trade-id 0 --yes")["ticks"], 0);
    assert_eq!(delete(&site, "B --trade-id 8")["ticks"], 1);
    assert_eq!(delete(&site, "A --trade-id 8 --yes")["ticks"], 1);
    assert_eq!(delete(&site, &format!("A --trade-id 7 {} --yes", times(2..9)))["ticks"], 1);
    assert_eq!(exported(&site), "1,A,trade,10 5,A,trade,14 4,B,trade,13");
}

/// A trade, a bid, and three trades of one time, of which two are equal.
const MIXED: &str = "1,A,trade,10 2,A,bid,9 3,A,trade,99 3,A,trade,99 3,A,trade,11";

/// Deletes the bid and one of the equal trades.
fn delete_narrowly(site: &Site) {
    assert_eq!(delete(site, "A --sequence 3")["ticks"], 1);
    assert_eq!(delete(site, "A --sequence 3 --kinds bid --yes")["ticks"], 0);
    assert_eq!(delete(site, "A --sequence 3 --yes")["ticks"], 1);
    assert_eq!(delete(site, "A --sequence 3 --yes")["ticks"], 0);
    assert_eq!(delete(site, "--all-symbols --kinds bid,ask --yes")["ticks"], 1);
    site.run(0, &["delete", "A", "B", "--sequence", "3"]).code(2);
}

#[test]
fn one_kind_and_one_tick_stay_deleted_in_journals_and_snapshots() {
    for has_journal in [true, false] {
        let mut site = Site::small(2);
        // No journal: ticks then return from a snapshot, which has no sequences.
        site.has_journal = has_journal;
        site.restore = "latest";
        let mut site = site.started();
        site.feed(&rows(&site, "mixed", MIXED)).wait(LONG).code(0);
        site.run(0, &["snapshot", "create"]).code(0);
        delete_narrowly(&site);
        let left = "1,A,trade,10 3,A,trade,99 3,A,trade,11";
        assert_eq!(exported(&site), left);
        crash(&mut site);
        site.until("ticks", |site| site.summary(0).filter(|it| it["total_ticks"] != 0));
        site.wait_calm();
        assert_eq!(exported(&site), left);
    }
}

#[test]
fn subscriber_is_told_of_its_deletions() {
    let site = Site::small(1).started();
    site.feed(&rows(&site, "mixed", &format!("{MIXED} 4,B,trade,1"))).wait(LONG).code(0);
    let watch = site.spawn(&["watch", "A", "--from", "2020-01-01", "--at", &site.nodes[0].address]);
    watch.wait_for("all stored ticks are shown", SOON);
    delete(&site, "B --yes");
    delete_narrowly(&site);
    watch.wait_for("deleted 1 tick of A with sequence 3", SOON);
    watch.wait_for("deleted 1 tick of all symbols", SOON);
    assert_eq!(watch.stderr().matches("deleted").count(), 2, "{}", watch.stderr());
}

/// Only a has retention, so as an owner it counts none of the ticks that b still has.
#[test]
fn ticks_that_only_a_replica_or_a_journal_has_are_deleted() {
    let mut site = Site::small(2);
    site.nodes[0].config = "[retention]\nticks_per_symbol = 100\n".into();
    site.found();
    site.wait_calm();
    feed(&site, ROWS);
    site.until("retention", |site| site.summary(0).filter(|it| it["total_ticks"] != ROWS));
    let first_rows = format!("--all-symbols {}", times(0..1_000));
    delete(&site, &format!("{first_rows} --yes"));
    assert_eq!(site.status(1).expect("a status")["store"]["rows"], ROWS - 1_000);
    site.nodes[0].config.clear();
    crash(&mut site);
    site.wait_calm();
    assert_eq!(delete(&site, &first_rows)["ticks"], 0);
}
