//! Nodes that keep more ticks than their memory holds.

use crate::journal::{assert_summary, crash};
use core::time::Duration;
use rustix::io::Errno;
use rustix::process::Signal;
use serde_json::Value;
use serde_json::json;
use std::collections::BTreeSet;
use std::io::Write;
use std::path::Path;
use zepto_core::time::DAY_NS;
use zepto_tests::harness::faults::Fault;
use zepto_tests::harness::site::Site;
use zepto_tests::harness::{LONG, data, pause};

/// Several times what the memory of these nodes holds.
pub const ROWS: u64 = 300_000;
/// The empty table keeps the harness from adding its settings, so all others are the defaults.
const SMALL: &str = "memory = \"4MiB\"\n[retention]\n";

pub fn found(nodes: usize, config: &str, flags: &[&str]) -> Site {
    let mut site = Site::new(nodes);
    site.add_disks();
    for node in &mut site.nodes {
        node.config = format!("{SMALL}{config}");
        node.more = ["--partition-bits=6"].iter().chain(flags).map(ToString::to_string).collect();
    }
    site.found();
    site.wait_calm();
    site
}

pub fn fill(site: &Site) -> Value {
    let made = data::make(site.path(), ROWS);
    site.feed(&made.file).wait(LONG).code(0);
    made.expected
}

pub fn history(site: &Site) -> Value {
    site.run(0, &["history", "status", "--json"]).code(0).json()["nodes"][0]["history"].take()
}

pub fn restart(site: &mut Site, node: usize) {
    assert!(site.end([node], Signal::TERM));
    site.start([node]);
    site.wait_calm();
}

pub fn filled_ticks(site: &Site) -> u64 {
    let of = |node| site.status(node).expect("a status")["shards"][0]["rows_filled"].as_u64();
    site.running().into_iter().map(|node| of(node).expect("a number")).sum()
}

/// A row that takes about nine bytes in a checkpoint.
pub fn noise(row: u64) -> (String, data::Trade) {
    let [price, size] = [row, !row].map(|it| zepto_core::hash::mix(it) >> 33);
    (format!("S{}", row % 200), (data::START_NS + row, price, size))
}

pub fn now_ns() -> u64 {
    jiff::Timestamp::now().as_nanosecond() as u64
}

/// Feeds 1,000 ticks at each of these times.
pub fn feed_at(site: &Site, table: &str, times: impl Iterator<Item = u64>) {
    let file = site.path().join(format!("{}.csv", now_ns()));
    data::write(
        &file,
        times.flat_map(|at| (0..1_000).map(move |it| (format!("S{}", it % 7), (at + it, 5, 1)))),
    );
    site.feed_with(&file, &["--table", table]).wait(LONG).code(0);
}

pub fn ticks(site: &Site, table: &str) -> usize {
    site.run(0, &["export", "--table", table, "--allow-gaps"]).code(0).stdout.lines().count() - 1
}

#[test]
fn new_cluster_keeps_more_than_its_memory() {
    let mut site = found(1, "", &[]);
    let expected = fill(&site);
    let status = history(&site);
    let [hot, cold] =
        ["memory_ticks", "disk_ticks"].map(|key| status[key].as_u64().expect("ticks"));
    assert!(hot + cold == ROWS && cold > hot, "{status}");
    assert_eq!(status["oldest_ns"], data::START_NS);
    let exported = site.run(0, &["export"]).code(0).stdout;
    crash(&mut site);
    assert_summary(&mut site, &expected);
    site.nodes[0].more.push("--shards=2".into());
    restart(&mut site, 0);
    assert!(site.run(0, &["export"]).code(0).stdout == exported);
    assert!(
        !site.nodes[0]
            .folder
            .read_dir()
            .is_ok_and(|mut it| it.any(|it| it.expect("an entry").path().is_dir())),
        "a stop has written all history"
    );
    site.end([0], Signal::TERM);
    let offline = site
        .spawn(&["journal", "export", site.path().join("a").to_str().expect("a path")])
        .wait(LONG)
        .code(0)
        .stdout;
    let [offline, exported] = [&offline, &exported].map(|it| BTreeSet::from_iter(it.lines()));
    assert!(offline == exported);
}

#[test]
fn full_cluster_goes_on_once_history_is_switched_on() {
    let mut site = found(2, "", &["--history=off"]);
    let made = data::make(site.path(), ROWS);
    site.feed(&made.file).wait(LONG).code(1).reports(&["history on"]);
    site.run(0, &["history", "keep", "1d", "--yes"]).code(1).reports(&["history on"]);
    site.run(1, &["history", "on"]).code(0);
    site.feed(&made.file).wait(LONG).code(0);
    crash(&mut site);
    assert_summary(&mut site, &made.expected);
}

#[test]
fn retention_is_replaced_only_by_an_explicit_age() {
    let mut site = found(1, "ticks_per_symbol = 2000\n", &[]);
    feed_at(&site, "1", [now_ns() - 9 * DAY_NS].into_iter());
    site.run(0, &["history", "on"]).code(1).reports(&["node a", "--keep"]);
    site.run(0, &["history", "on", "--keep", "5d"]).code(1).reports(&["1,000 ticks", "--yes"]);
    assert_eq!(history(&site)["is_on"], false);
    site.run(0, &["history", "on", "--keep", "forever"]).code(0);
    fill(&site);
    crash(&mut site);
    site.wait_calm();
    assert_eq!((ticks(&site, "0"), ticks(&site, "1")), (ROWS as usize, 1_000));
    assert!(site.run(0, &["status"]).code(0).stdout.contains("only evicts"));
}

#[test]
fn copies_agree_once_history_has_replaced_retention() {
    let mut site = found(2, "bytes = \"64KiB\"\n", &["--memory=64MiB"]);
    site.nodes[1].config = SMALL.into();
    restart(&mut site, 1);
    let made = data::make(site.path(), ROWS / 3);
    site.feed(&made.file).wait(LONG).code(0);
    site.run(0, &["history", "on", "--keep", "forever"]).code(0);
    site.feed_with(&made.file, &["--overlap=skip"]).wait(LONG).code(0);
    site.wait_calm();
    assert_summary(&mut site, &made.expected);
    for node in site.all() {
        assert_eq!(site.status(node).expect("a status")["store"]["rows"], ROWS / 3);
    }
}

#[test]
fn keep_counts_first_and_old_ticks_never_return() {
    let mut site = found(3, "", &[]);
    let now = now_ns() - DAY_NS / 2;
    for table in ["0", "1", "2"] {
        feed_at(&site, table, (0..100).rev().map(|day| now - day * DAY_NS));
    }
    assert!(history(&site)["days_until_full"].as_u64() > Some(100));
    let keep = |site: &Site, words: &[&str]| {
        site.run(1, &[&["history", "keep", "--json"], words].concat()).code(0).json()["ticks"]
            .take()
    };
    assert_eq!(keep(&site, &["30d"]), 210_000);
    assert_eq!(keep(&site, &["forever", "--table=1", "--yes"]), 0);
    assert_eq!(keep(&site, &["50d", "--table=2", "--yes"]), 50_000);
    site.end([2], Signal::KILL);
    site.until("two copies", |site| {
        site.status(0)
            .filter(|it| it["members"][2]["state"] == "DEAD" && it["short_of_copies"] == 0)
    });
    assert_eq!(keep(&site, &["40d", "--yes"]), 60_000);
    assert_eq!(keep(&site, &["30d", "--yes"]), 10_000);
    assert_eq!(keep(&site, &["forever", "--yes"]), 0);
    crash(&mut site);
    site.wait_calm();
    assert_eq!(["0", "1", "2"].map(|table| ticks(&site, table)), [30_000, 100_000, 50_000]);
    assert_eq!(history(&site)["keep"]["tables"]["2"], 50 * DAY_NS);
}

#[test]
fn ticks_go_by_themselves_when_they_are_too_old() {
    let mut site = found(1, "", &[]);
    site.run(0, &["history", "keep", "2s", "--yes"]).code(0);
    restart(&mut site, 0);
    let later = now_ns() + DAY_NS;
    feed_at(&site, "3", [now_ns(), later].into_iter());
    site.until("a sweep", |site| (history(site)["oldest_ns"] == later).then_some(()));
    assert_eq!(ticks(&site, "3"), 1_000);
}

#[test]
fn full_history_refuses_ticks_by_name_and_drops_none() {
    let mut site = found(1, "[history]\nmax_bytes = \"1MiB\"\n", &[]);
    let file = site.path().join("noise.csv");
    data::write(&file, (0..ROWS).map(noise));
    let taken = site.feed(&file).wait(LONG).code(1).reports(&["max_bytes"]).acknowledged();
    assert_eq!(ticks(&site, "0") as u64, taken);
    site.run(0, &["history", "keep", "1d", "--yes"]).code(0);
    site.until("room", |site| site.status(0).filter(|it| it["journal"]["state"] == "on"));
    feed_at(&site, "0", [now_ns()].into_iter());
}

#[test]
fn drain_counts_disks_and_not_memory() {
    let mut site = found(2, "[history]\nmax_bytes = \"2MiB\"\n", &["--copies=1"]);
    let file = site.path().join("noise.csv");
    data::write(&file, (0..ROWS).map(noise));
    site.feed(&file).wait(LONG).code(0);
    site.run(0, &["drain", "b"]).code(1).reports(&["disk", "a would need"]);
    site.nodes[0].config = SMALL.into();
    restart(&mut site, 0);
    site.run(0, &["drain", "b"]).code(0);
    assert_eq!(ticks(&site, "0") as u64, ROWS);
}

#[test]
fn rolling_restart_copies_no_history() {
    let mut site = found(3, "", &[]);
    let expected = fill(&site);
    // A copy gets the ticks of its last second again.
    pause(Duration::from_secs(3));
    for node in site.all() {
        assert!(site.end([node], Signal::TERM));
        feed_at(&site, "1", [now_ns()].into_iter());
        site.start([node]);
        site.wait_calm();
        assert!(filled_ticks(&site) < 10_000, "{} ticks", filled_ticks(&site));
    }
    site.run(0, &["delete", "--all-symbols", "--table=1", "--yes"]).code(0);
    assert_summary(&mut site, &expected);
}

#[test]
fn node_that_stays_away_is_replaced_after_the_wait() {
    let mut site = found(3, "[history]\nrestart_ms = 3000\nbytes_per_s = \"1MiB\"\n", &[]);
    let expected = fill(&site);
    assert!(site.end([2], Signal::TERM));
    site.until("two copies", |site| {
        site.status(0)
            .filter(|it| it["members"][2]["state"] == "DEAD" && it["short_of_copies"] == 0)
    });
    assert_summary(&mut site, &expected);
}

/// As a pod that is Pending.
#[test]
fn discovery_removes_no_node_that_the_others_wait_for() {
    let mut site = found(3, "", &[]);
    let expected = fill(&site);
    let listed = site.nodes[..2].iter().map(|it| json!({ "id": it.name, "address": it.address }));
    let config = format!("--plugin-config=static={}", json!({ "nodes": Vec::from_iter(listed) }));
    for node in [0, 1] {
        site.nodes[node].more.extend(["--plugin=static.wasm".into(), config.clone()]);
        restart(&mut site, node);
    }
    assert!(site.end([2], Signal::TERM));
    let remedy = site.remedy(0, "short of copies");
    // Longer than discovery takes to remove another dead node.
    pause(Duration::from_secs(45));
    assert_eq!(site.status(0).unwrap()["members"][2]["name"], "c");
    remedy.run(&site, "member remove");
    site.nodes.truncate(2);
    site.wait_healthy();
    assert_summary(&mut site, &expected);
}

#[test]
fn pages_of_several_fills_do_not_block_a_small_memory() {
    let mut site = found(2, "", &["--copies=1"]);
    let file = site.path().join("few.csv");
    // Four pages are more than the memory holds.
    data::write(&file, (0..4 * ROWS).map(|row| (format!("S{}", row % 16), noise(row).1)));
    site.feed(&file).wait(LONG).code(0);
    let before = filled_ticks(&site);
    site.run(0, &["copies", "2"]).code(0);
    site.wait_calm();
    assert_eq!(filled_ticks(&site) - before, 4 * ROWS, "a fill has failed, and began again");
}

#[test]
fn keep_works_while_one_copy_is_damaged() {
    let mut site = found(2, "", &[]);
    // Each chunk has old and new ticks, so its index cannot count them.
    let file = site.path().join("days.csv");
    let now_ns = now_ns();
    data::write(&file, (0..ROWS).map(|row| (noise(row).0, (now_ns - row % 3 * DAY_NS, 5, 1))));
    site.feed(&file).wait(LONG).code(0);
    restart(&mut site, 0);
    wipe(&site, 0);
    // On such a disk, repairing takes longer than a deletion waits for a failover.
    let slow_down = |millis| site.nodes[0].disk().faults.set(Fault::JournalSyncMillis, millis);
    slow_down(200);
    site.run(0, &["history", "keep", "36h", "--yes"]).code(0);
    slow_down(0);
    assert_eq!(ticks(&site, "0") as u64, ROWS / 3 * 2);
}

/// Damages the first chunk of the largest file of a node, all of whose ticks are cold.
pub fn damage(site: &Site, node: usize) {
    let disk = site.nodes[node].disk();
    disk.flip_bit(&disk.files(".ticks").into_iter().max().expect("a file").1, |_| 30);
}

/// Overwrites all checkpoints of a node with zeros.
pub fn wipe(site: &Site, node: usize) {
    for (bytes, file) in site.nodes[node].disk().files(".ticks") {
        std::fs::write(file, vec![0; bytes as usize]).expect("a file");
    }
}

/// Leaves the only node without a tick in memory.
pub fn evict_all(site: &mut Site) {
    // A start reads the last ticks, and would repair them from memory. A deletion saves them.
    let is_evicted = (0..20).any(|_| {
        pause(Duration::from_secs(1));
        site.run(0, &["delete", "--all-symbols", "--to=2000-01-01", "--yes"]).code(0);
        restart(site, 0);
        history(site)["memory_ticks"] == 0
    });
    assert!(is_evicted, "{}", history(site));
}

fn damaged_node() -> (Site, Value) {
    let mut site = found(1, "", &[]);
    let expected = fill(&site);
    evict_all(&mut site);
    damage(&site, 0);
    (site, expected)
}

#[test]
fn query_waits_until_its_damaged_chunk_is_repaired() {
    let mut site = found(2, "", &[]);
    fill(&site);
    site.run(0, &["pin", "S1", "a"]).code(0);
    restart(&mut site, 0);
    let ask = |site: &Site| {
        site.run(0, &["query", "range", "S1", "--limit=10000", "--json"]).code(0).stdout
    };
    let right = ask(&site);
    wipe(&site, 0);
    assert!(ask(&site) == right);
}

#[test]
fn copies_repair_each_other_before_one_is_dropped() {
    let mut site = found(2, "", &[]);
    let expected = fill(&site);
    restart(&mut site, 0);
    site.nodes[0]
        .disk()
        .files(".ticks")
        .iter()
        .for_each(|(_, file)| site.nodes[0].disk().flip_bit(file, |bytes| bytes / 3));
    site.run(1, &["copies", "1"]).code(0);
    site.wait_calm();
    assert_summary(&mut site, &expected);
}

#[test]
fn copy_without_room_to_catch_up_keeps_its_history() {
    let mut site = found(2, "", &[]);
    let file = site.path().join("noise.csv");
    data::write(&file, (0..ROWS).map(noise));
    site.feed(&file).wait(LONG).code(0);
    (0..2).for_each(|node| restart(&mut site, node));
    // Journals record once a second which ticks are settled.
    pause(Duration::from_secs(2));
    feed_at(&site, "1", [now_ns()].into_iter());
    site.end([1], Signal::KILL);
    site.nodes[1].config += "[history]\nmax_bytes = \"1MiB\"\n";
    site.start([1]);
    site.until("its fills", |site| {
        site.status(1)?["shards"][0]["fills_begun"].as_u64().filter(|fills| *fills >= 64)
    });
    pause(Duration::from_secs(1));
    site.end([1], Signal::KILL);
    let b = site.path().join("b");
    let left = site.spawn(&["journal", "export", b.to_str().expect("a path"), "--table=0"]);
    assert_eq!(left.wait(LONG).code(0).stdout.lines().count() as u64 - 1, ROWS);
}

#[test]
fn replica_that_is_ahead_of_its_next_owner_keeps_its_history() {
    let mut site = found(3, "", &["--copies=3"]);
    fill(&site);
    (0..3).for_each(|node| restart(&mut site, node));
    wipe(&site, 1);
    let mut feed = site.feed_with(Path::new("-"), &["--table=1"]);
    let mut pipe = feed.take_stdin();
    let rows =
        String::from_iter((0..1_000).map(|it| format!("{},S{it},trade,1,1\n", data::START_NS)));
    let copied = |site: &Site| site.status(0)?["shards"][0]["replicated"].as_u64();
    write!(pipe, "{}{rows}", data::HEADER).expect("a pipe");
    site.until("the first ticks", |site| (ticks(site, "1") == 1_000).then_some(()));
    // Node b misses the last ticks of c, which loses its disk.
    let incarnation = |site: &Site| site.status(1)?["members"][2]["incarnation"].as_u64();
    let before = copied(&site);
    let first = incarnation(&site);
    site.nodes[1].disk().faults.set(Fault::ShardsHang, 1);
    pause(Duration::from_millis(300));
    write!(pipe, "{rows}").expect("a pipe");
    site.until("more ticks", |site| (copied(site) > before).then_some(()));
    site.end([2], Signal::KILL);
    std::fs::remove_dir_all(site.path().join("c/journal")).expect("a folder");
    site.start([2]);
    site.until("the failover", |site| incarnation(site).filter(|it| Some(*it) > first));
    site.nodes[1].disk().faults.clear();
    drop(pipe);
    feed.wait(LONG).code(0);
    site.wait_calm();
    assert_eq!([ticks(&site, "0") as u64, ticks(&site, "1") as u64], [ROWS, 2_000]);
    assert!(site.nodes[1].log().contains("a copy differs"), "b has missed no tick");
}

#[test]
fn copy_that_has_missed_too_many_deletions_gives_what_no_other_has() {
    let mut site = found(3, "", &["--profile=fast"]);
    fill(&site);
    let file = site.path().join("n.csv");
    let names = (0..4_000).map(|it| format!("N{it}"));
    let names = Vec::from_iter(names);
    data::write(&file, names.iter().map(|name| (name.clone(), (data::START_NS, 1, 1))));
    site.feed_with(&file, &["--table=1"]).wait(LONG).code(0);
    (0..3).for_each(|node| restart(&mut site, node));
    site.end([2], Signal::KILL);
    let [a, c] = ["a", "c"].map(|it| site.path().join(it).display().to_string());
    let only_at_c = site.spawn(&["journal", "export", &c, "--table=0"]).wait(LONG).code(0).stdout;
    site.until("new copies", |site| {
        site.status(0)
            .filter(|it| it["members"][2]["state"] == "DEAD" && it["short_of_copies"] == 0)
    });
    // So many names push the first deletions out of the log.
    for time in data::START_NS..data::START_NS + 140 {
        let from = format!("--from={time}");
        let command = ["delete", "--table=1", &from, "--yes"].into_iter();
        site.run(0, &Vec::from_iter(command.chain(names.iter().map(String::as_str)))).code(0);
    }
    assert!(site.end([1], Signal::TERM));
    (0..2).for_each(|node| wipe(&site, node));
    site.start([2]);
    site.until("its fills", |site| {
        site.status(2)?["shards"][0]["fills_begun"].as_u64().filter(|fills| *fills >= 64)
    });
    site.run(0, &["member", "remove", "b"]).code(0);
    site.run(0, &["history", "verify"]).code(1);
    site.run(0, &["history", "discard", "--yes"]).code(0);
    site.run(0, &["journal", "restore", &a]).code(1).reports(&["is damaged"]);
    let exported = site.run(0, &["export", "--allow-gaps"]).code(0).stdout;
    // A restored tick has a new sequence.
    let [only_at_c, exported] = [&only_at_c, &exported].map(|all| {
        BTreeSet::from_iter(all.lines().map(|it| Vec::from_iter(it.split(',').take(5))))
    });
    assert_eq!(only_at_c.difference(&exported).count(), 0);
}

#[test]
fn damage_to_the_only_copy_fails_queries_until_it_is_discarded() {
    let (mut site, expected) = damaged_node();
    let found = site.run(0, &["history", "verify", "--json"]).code(1).json();
    let lost = found["nodes"][0]["journal"]["missing_ticks"].as_u64().expect("a number");
    assert!((1..=1_024).contains(&lost), "{found}");
    assert_eq!(site.status(0).expect("a status")["problem"]["kind"], "damaged_journal");
    site.run(0, &["history", "discard"]).code(0);
    assert_eq!(site.run(0, &["delete", "--all-symbols", "--json"]).code(0).json()["ticks"], ROWS);
    let at = format!("--at={}", site.nodes[0].address);
    let watch = site.spawn(&[
        "watch",
        "*",
        "--from=0",
        &format!("--limit={}", ROWS - lost),
        "--allow-gaps",
        &at,
    ]);
    site.run(0, &["export"]).code(1).reports(&["Z are damaged", "history discard"]);
    watch.wait_for("cannot read the next ticks", LONG);
    site.remedy(0, "has damaged").run(&site, "history discard");
    watch.wait(LONG).code(0).reports(&["or they were damaged"]);
    assert_eq!(ticks(&site, "0") as u64, ROWS - lost);
    assert_eq!(site.status(0).expect("a status")["problem"]["kind"], "lost_ticks");
    restart(&mut site, 0);
    let past = |site: &Site| {
        let limit = format!("--limit={}", ROWS - lost);
        site.run(0, &["watch", "*", "--from=0", "--allow-gaps", &limit]).code(0).stderr
    };
    assert!(past(&site).contains("or they were damaged"), "a start has forgotten the gap");
    site.remedy(0, "noticed at").run(&site, "losses --clear");
    assert!(!past(&site).contains("or they were damaged"));
    site.feed_with(&data::make(site.path(), ROWS).file, &["--overlap=skip"]).wait(LONG).code(0);
    assert_summary(&mut site, &expected);
    site.wait_healthy();
}

#[test]
fn discard_names_a_disk_without_room_and_can_be_repeated() {
    let (site, _) = damaged_node();
    let faults = &site.nodes[0].disk().faults;
    let mut lost = 0;
    let discard = ["history", "discard", "--yes", "--timeout=30s"];
    let verify = || site.run(0, &["history", "verify", "--json"]).code(1).json();
    // First it has no room to note the damage, and then none to give the ticks up.
    for _ in 0..2 {
        faults.set(Fault::JournalWriteError, Errno::NOSPC.raw_os_error().into());
        verify();
        site.run(0, &discard).code(1).reports(&["no room"]);
        faults.clear();
        let missing = |_| verify()["nodes"][0]["journal"]["missing_ticks"].as_u64();
        lost = (0..600).filter_map(missing).find(|it| *it > 0).expect("the damage");
    }
    site.run(0, &discard).code(0);
    assert_eq!(ticks(&site, "0") as u64, ROWS - lost);
}

#[test]
fn status_counts_no_tick_in_memory_as_damaged() {
    let mut site = found(1, "", &[]);
    fill(&site);
    // A start reads the end of a slice into memory.
    restart(&mut site, 0);
    wipe(&site, 0);
    let found = site.run(0, &["history", "verify", "--json"]).code(1).json();
    let missing = &found["nodes"][0]["journal"]["missing_ticks"];
    assert_eq!(&history(&site)["damaged_ticks"], missing);
}

#[test]
fn waiting_subscriber_hears_of_each_discard_once_whichever_copy_is_first() {
    let mut site = found(2, "", &[]);
    fill(&site);
    (0..2).for_each(|node| restart(&mut site, node));
    (0..2).for_each(|node| wipe(&site, node));
    site.run(0, &["history", "verify"]).code(1);
    let at = format!("--at={}", site.nodes[0].address);
    let watch = site.spawn(&["watch", "*", "--from=0", "--allow-gaps", &at]);
    watch.wait_for("cannot read the next ticks", LONG);
    site.run(0, &["history", "discard", "--yes"]).code(0);
    watch.wait_for("all stored ticks are shown", LONG);
    let losses = site.run(0, &["losses", "--json"]).code(0).json();
    let losses = losses["losses"].as_array().expect("losses").iter();
    // Each node may record a loss. A partition is listed only under its newest one.
    let lost: u64 = losses.map(|it| it["partitions"].as_u64().expect("a number")).sum();
    assert!(lost > 0, "the discard is on record");
    watch.signal(Signal::INT);
    // A line stands for one gap, or begins with their number.
    let count = |line: &str| line.split(' ').nth(2).and_then(|it| it.parse().ok()).unwrap_or(1);
    let told = watch.wait(LONG).stderr;
    let gaps = told.lines().filter(|line| line.contains("or they were damaged")).map(count);
    assert_eq!(gaps.sum::<u64>(), lost, "{told}");
}

#[test]
fn replacement_over_damage_doubles_no_tick() {
    let (mut site, expected) = damaged_node();
    let file = site.path().join("corrected.csv");
    data::write_made(&file, (1..ROWS).chain([0]));
    let at = format!("--at={}", site.nodes[0].address);
    let replace = ["--overlap=replace"];
    let watch = site.spawn(&["watch", "*", &at]);
    watch.wait_for("watching", LONG);
    let feed = site.feed_with(&file, &replace);
    feed.wait(LONG).code(0).reports(&["not all replaced ticks are counted", "history discard"]);
    watch.wait_for("deleted an unknown number of ticks", LONG);
    site.run(0, &["history", "discard", "--yes"]).code(0);
    assert_summary(&mut site, &expected);
}
