//! Disks that are nearly full, clusters that shrink, and damage that must stay small.

use crate::history::{
    ROWS, damage, evict_all, feed_at, fill, filled_ticks, found, history, noise, now_ns, restart,
    ticks,
};
use crate::journal::assert_summary;
use rustix::process::Signal;
use serde_json::Value;
use std::collections::BTreeSet;
use std::os::unix::fs::MetadataExt;
use zepto_tests::harness::site::Site;
use zepto_tests::harness::{LONG, data};

/// A cluster with [`ROWS`] ticks that compress badly.
fn noisy(nodes: usize, flags: &[&str]) -> Site {
    with_rows(nodes, flags, noise)
}

fn with_rows(nodes: usize, flags: &[&str], row: fn(u64) -> (String, data::Trade)) -> Site {
    let site = found(nodes, "[journal]\ncheckpoint_bytes = \"128KiB\"\n", flags);
    let file = site.path().join("noise.csv");
    data::write(&file, (0..ROWS).map(row));
    site.feed(&file).wait(LONG).code(0);
    site
}

/// The bytes of the files with ticks that a node uses.
fn stored(site: &Site, node: usize) -> u64 {
    site.nodes[node].disk().files(".ticks").iter().map(|(bytes, _)| bytes).sum()
}

/// Restarts all nodes, each with a `max_bytes` of which its live bytes are so many percent, if any.
/// Returns the configuration of the first.
fn limit(site: &mut Site, percents: &[Option<u64>]) -> String {
    // A deletion moves the last ticks from the logs to the checkpoints.
    site.run(0, &["delete", "--all-symbols", "--to=2000-01-01", "--yes"]).code(0);
    let live = site.until("the end of the checkpoints", |site| {
        let counters = |node| Some(site.status(node)?["journal"]["counters"].take());
        let live_bytes = |node| {
            let before = counters(node)?;
            let dead = space(site, node)["dead_bytes"].as_u64()?;
            let bytes = before["checkpoint_bytes"].as_u64()?;
            let is_over = before["log_bytes"].as_u64()? < 16 << 10
                && counters(node)?["checkpoint_bytes"] == bytes;
            is_over.then(|| bytes - dead)
        };
        site.all().map(live_bytes).collect::<Option<Vec<_>>>()
    });
    site.end(site.all(), Signal::KILL);
    for (node, percent) in percents.iter().enumerate() {
        let limit = percent.map(|percent| live[node] * 100 / percent);
        site.nodes[node].config.extend(limit.map(|it| format!("[history]\nmax_bytes = {it}\n")));
    }
    site.start(site.all());
    site.nodes[0].config.clone()
}

/// Starts one more node.
fn add_node(site: &mut Site, config: String) -> usize {
    let node = site.add_node();
    site.nodes[node].config = config;
    site.nodes[node].more = site.nodes[0].more.clone();
    site.start([node]);
    node
}

fn space(site: &Site, node: usize) -> Value {
    site.run(0, &["history", "status", "--json"]).code(0).json()["nodes"][node]["space"].take()
}

fn wait_problem(site: &mut Site, words: &str) -> Value {
    site.until(words, |site| {
        let problem = site.status(0)?["problem"].take();
        problem["text"].as_str().is_some_and(|text| text.contains(words)).then_some(problem)
    })
}

#[test]
fn new_node_makes_room_on_full_ones_with_one_copy_of_its_share() {
    let mut site = noisy(3, &[]);
    let config = limit(&mut site, &[Some(105); 3]);
    wait_problem(&mut site, "max_bytes");
    // A copy that catches up drops its last ticks first, so its disk has room for a moment.
    let mut rows = 0..0;
    site.until("refused ticks", |site| {
        rows = rows.end..rows.end + 1_000;
        let file = site.path().join(format!("{}.csv", rows.end));
        data::write(&file, rows.clone().map(noise));
        let fed = site.feed_with(&file, &["--table=2"]).wait(LONG);
        (fed.status.code() == Some(1) && fed.stderr.contains("max_bytes")).then_some(())
    });
    let before = stored(&site, 0);
    let filled_before = filled_ticks(&site);
    add_node(&mut site, config);
    site.until("room at all nodes", |site| {
        let is_on = |node| site.status(node).is_some_and(|it| it["journal"]["state"] == "on");
        site.all().all(is_on).then_some(())
    });
    feed_at(&site, "1", [now_ns()].into_iter());
    site.wait_calm();
    site.until("dead bytes are reclaimed", |site| {
        (stored(site, 0) < before * 9 / 10).then_some(())
    });
    let moved = filled_ticks(&site) - filled_before;
    let share = ROWS / 2;
    assert!(moved < share * 3 / 2, "{moved} ticks, for a share of {share}");
    assert_eq!([ticks(&site, "0") as u64, ticks(&site, "1") as u64], [ROWS, 1_000]);
}

#[test]
fn full_node_gives_away_only_its_excess_and_lets_ticks_wait() {
    let mut site = noisy(2, &["--copies=1"]);
    limit(&mut site, &[Some(110), None]);
    site.until("node a takes part", |site| site.status(0).filter(|it| it["offline"] == 0));
    feed_at(&site, "1", [now_ns()].into_iter());
    site.until("room", |site| (space(site, 0)["is_tight"] == false).then_some(()));
    site.wait_calm();
    let kept = site.status(0).expect("a status")["members"][0]["copies"].as_u64();
    assert!(kept.is_some_and(|kept| (16..32).contains(&kept)), "{kept:?} of 32 copies");
    assert_eq!([ticks(&site, "0") as u64, ticks(&site, "1") as u64], [ROWS, 1_000]);
}

/// Kills a node, and gives it a journal that is beyond its limit. It has missed 1,000 ticks of
/// table 2, and the deletion of the first `deleted` rows.
fn leave_behind_and_full(site: &mut Site, node: usize, deleted: u64) {
    site.wait_calm();
    // Reclaiming its dead bytes must not be enough.
    let dead = space(site, node)["dead_bytes"].as_u64().expect("a number");
    let most = (stored(site, node) - dead) * 9 / 10;
    site.back_up(node, "journal");
    let file = site.path().join("more.csv");
    data::write(&file, (0..1_000).map(noise));
    site.feed_with(&file, &["--table=2"]).wait(LONG).code(0);
    let until = format!("--to={}", data::START_NS + deleted);
    site.run(0, &["delete", "--all-symbols", &until, "--yes"]).code(0);
    site.end([node], Signal::KILL);
    site.put_back(node, "journal");
    site.nodes[node].config += &format!("[history]\nmax_bytes = {most}\n");
}

#[test]
fn full_node_gets_room_from_a_deletion_that_it_has_missed() {
    let mut site = noisy(2, &[]);
    limit(&mut site, &[None; 2]);
    leave_behind_and_full(&mut site, 1, ROWS / 5);
    site.start([1]);
    site.wait_calm();
    feed_at(&site, "1", [now_ns()].into_iter());
    let expected = site.summary(0).expect("a summary");
    site.run(0, &["history", "verify"]).code(0);
    site.end(site.all(), Signal::KILL);
    site.start(site.all());
    assert_summary(&mut site, &expected);
    assert_eq!([ticks(&site, "0") as u64, ticks(&site, "2") as u64], [ROWS * 4 / 5, 1_000]);
}

#[test]
fn full_node_that_has_to_catch_up_keeps_most_of_its_copies() {
    let mut site = noisy(2, &[]);
    let config = limit(&mut site, &[None; 2]);
    leave_behind_and_full(&mut site, 1, 0);
    site.start([1]);
    wait_problem(&mut site, "max_bytes");
    let filled_before = filled_ticks(&site);
    add_node(&mut site, config);
    site.until("room", |site| (space(site, 1)["is_tight"] == false).then_some(()));
    site.wait_calm();
    let moved = filled_ticks(&site) - filled_before;
    let share = ROWS * 2 / 3;
    assert!(moved < share * 3 / 2, "{moved} ticks, for a share of {share}");
    assert_eq!([ticks(&site, "0") as u64, ticks(&site, "2") as u64], [ROWS, 1_000]);
}

#[test]
fn dead_bytes_are_shown() {
    let mut site = noisy(2, &[]);
    let config = site.nodes[0].config.clone();
    add_node(&mut site, config);
    site.wait_calm();
    let dead = space(&site, 0)["dead_bytes"].as_u64().expect("a number");
    assert!(dead > 0 && dead < stored(&site, 0) / 2, "{dead} of {} bytes", stored(&site, 0));
    site.run(0, &["history", "status"]).code(0).stdout.find("DEAD").expect("a column");
}

/// With so many symbols, each partition is one page of 2 to 3 % of a disk.
#[test]
fn rebuilding_passes_the_limit_for_copies_by_one_page_at_most() {
    let mut site = with_rows(3, &[], |row| (format!("S{}", row % 1_000), noise(row).1));
    limit(&mut site, &[Some(88); 3]);
    site.wait_calm();
    site.end([2], Signal::KILL);
    wait_problem(&mut site, "copies wait for room on the disk of a and b");
    for node in [0, 1] {
        let most = site.nodes[node].config.split_whitespace().last().expect("`max_bytes`");
        let most: u64 = most.parse().expect("a number");
        let dead = space(&site, node)["dead_bytes"].as_u64().expect("a number");
        let journal = site.status(node).expect("a status")["journal"].take();
        let live = journal["counters"]["checkpoint_bytes"].as_u64().expect("a number") - dead;
        assert!(live < most * 95 / 100, "{live} of {most} bytes");
    }
    feed_at(&site, "1", [now_ns()].into_iter());
}

#[test]
fn loss_of_a_node_is_announced_and_leaves_room_for_new_ticks() {
    let mut site = noisy(3, &[]);
    limit(&mut site, &[Some(80); 3]);
    site.wait_calm();
    // With their dead bytes, the disks may be full for a moment.
    site.until("the warning alone", |site| {
        site.status(0).filter(|it| it["problem"]["kind"] == "little_disk_room")
    });
    wait_problem(&mut site, "could not absorb the loss");
    assert!(site.run(0, &["history", "status"]).code(0).stdout.contains("could not absorb"));
    site.end([2], Signal::KILL);
    wait_problem(&mut site, "copies wait for room on the disk of a and b");
    let jobs = site.run(0, &["rebalance", "status"]).stdout;
    assert!(jobs.contains("on the disk of") && !jobs.contains("--memory"), "{jobs}");
    feed_at(&site, "1", [now_ns()].into_iter());
    site.start([2]);
    site.wait_calm();
    site.end([0], Signal::KILL);
    site.until("a failover", |site| {
        site.status(1).filter(|it| it["members"][0]["state"] == "DEAD")
    });
    let count = |table| site.run(1, &["export", "--table", table]).code(0).stdout.lines().count();
    assert_eq!([count("0") as u64 - 1, count("1") as u64 - 1], [ROWS, 1_000]);
    site.remedy(1, "wait for room").step("free disk space");
    site.end(site.running(), Signal::KILL);
    for node in &mut site.nodes {
        node.config.truncate(node.config.rfind("[history]").expect("a limit"));
    }
    site.start(site.all());
    site.wait_healthy();
}

#[test]
fn nodes_that_stop_together_hand_over_a_long_history() {
    let mut site = found(5, "", &[]);
    let expected = fill(&site);
    assert!(site.end([3, 4], Signal::TERM));
    assert_eq!(site.status(0).expect("a status")["offline"], 0);
    assert_summary(&mut site, &expected);
}

#[test]
fn damaged_log_leaves_the_checkpoints_in_place() {
    let mut site = found(2, "", &[]);
    fill(&site);
    restart(&mut site, 0);
    feed_at(&site, "1", [now_ns()].into_iter());
    site.end([0], Signal::KILL);
    let inodes = |site: &Site| {
        let files = site.nodes[0].disk().files(".ticks").into_iter();
        BTreeSet::from_iter(files.filter_map(|(_, file)| Some(file.metadata().ok()?.ino())))
    };
    let before = inodes(&site);
    let bytes = stored(&site, 0);
    let disk = site.nodes[0].disk();
    let newest = disk.files(".blocks").into_iter().filter(|(bytes, _)| *bytes > 0);
    disk.flip_bit(&newest.map(|(_, file)| file).max().expect("a log"), |_| 20);
    site.start([0]);
    site.wait_calm();
    let aside = site.nodes[0].disk().files("").into_iter().map(|(_, file)| file);
    let aside = Vec::from_iter(aside.filter(|it| it.to_string_lossy().contains("/damaged-")));
    assert!(!aside.is_empty(), "the log was not damaged");
    assert!(aside.iter().all(|it| it.extension().is_some_and(|it| it != "ticks")), "{aside:?}");
    assert!(!inodes(&site).is_disjoint(&before) && stored(&site, 0) < bytes * 5 / 4);
    site.end([1], Signal::KILL);
    site.end([0], Signal::KILL);
    let a = site.path().join("a").display().to_string();
    let left = site.spawn(&["journal", "export", &a]).wait(LONG).code(0);
    assert_eq!(left.stdout.lines().count() as u64 - 1, ROWS);
}

/// The ticks that a node lacks, by `history verify`.
fn missing(site: &Site, node: usize) -> u64 {
    let found = site.run(0, &["history", "verify", "--json"]).code(1).json();
    found["nodes"][node]["journal"]["missing_ticks"].as_u64().expect("a number")
}

#[test]
fn chunk_that_no_copy_has_stalls_no_start_drain_or_stop() {
    let mut site = found(1, "", &[]);
    fill(&site);
    evict_all(&mut site);
    damage(&site, 0);
    let lost = missing(&site, 0);
    assert_eq!(history(&site)["damaged_ticks"], lost);
    let config = site.nodes[0].config.clone();
    site.run(0, &["copies", "1"]).code(0);
    add_node(&mut site, config);
    site.wait_calm();
    site.run(0, &["drain", "a"]).code(0);
    assert_eq!(missing(&site, 1), lost);
    site.run(0, &["export"]).code(1).reports(&["damaged"]);
    site.run(0, &["drain", "a", "--cancel"]).code(0);
    assert!(site.end([1], Signal::TERM));
    assert_eq!(site.status(0).expect("a status")["offline"], 0);
    site.run(0, &["member", "remove", "b"]).code(0);
    site.end([0], Signal::KILL);
    site.start([0]);
    site.until("node a takes part", |site| site.status(0).filter(|it| it["not_ready"].is_null()));
    assert_eq!(missing(&site, 0), lost);
    site.run(0, &["history", "discard", "--yes"]).code(0);
    assert_eq!(ticks(&site, "0") as u64, ROWS - lost);
}
