//! The disk of a journal is full, slow or broken.

use super::{
    SHORT_LOG, assert_no_loss, assert_rows, crash, feed, file, first_rows, interrupt, journal,
    journaled, kill_all, one_copy, stalled_feed,
};
use core::time::Duration;
use rustix::io::Errno;
use rustix::process::Signal;
use std::fs;
use std::io::Write;
use std::process::Command;
use zepto_tests::harness::cluster::wait_balanced;
use zepto_tests::harness::disk::Disk;
use zepto_tests::harness::faults::Fault;
use zepto_tests::harness::host::arguments;
use zepto_tests::harness::process::zepto_host;
use zepto_tests::harness::small_disk::SmallDisk;
use zepto_tests::harness::{
    Cluster, Host, LONG, Process, SOON, binary, data, eventually, pause, small_disk,
};

/// Runs the arguments with a disk of 160 MiB at `$0`, of which a node leaves 128 MiB free.
const ON_SMALL_DISK: &str = r#"mkdir "$0" && mount -t tmpfs -o size=160m tmpfs "$0" && exec "$@""#;

/// A cluster of some nodes and b, which has a small disk; and the path of a file there.
fn with_small_disk(others: &[&str]) -> Option<(Cluster, String)> {
    if !small_disk::can_mount() {
        return None;
    }
    let mut cluster = Cluster::of(others, &[]);
    let data_dir = cluster.data_dir("b");
    let mut command = Command::new("unshare");
    command.args(["--mount", "sh", "-c", ON_SMALL_DISK]).arg(&data_dir).arg(binary::path());
    command.args(arguments("b", &data_dir, &[&cluster.get("a").address], &[]));
    cluster.nodes.push(Host::serving("b", Process::spawn(command)));
    let b = cluster.get("b");
    wait_balanced(b, others.len() + 1);
    let other = format!("/proc/{}/root{}/other", b.process.id(), data_dir.display());
    Some((cluster, other))
}

#[test]
fn other_nodes_take_over_while_a_disk_is_full() {
    let Some((cluster, other)) = with_small_disk(&["a", "c"]) else { return };
    let b = cluster.get("b");
    let file = cluster.path().join("ticks.csv");
    data::write_made(&file, 0..1_000);
    cluster.feed(&file, &[]).code(0);
    fs::write(&other, vec![1; 40 << 20]).expect("room for it");
    for node in &cluster.nodes {
        let problem =
            || Some(node.status()["problem"].take()).filter(|it| it["kind"] == "full_disk");
        let problem = eventually("a full disk", SOON, problem).to_string();
        assert!(problem.contains("node b") && problem.contains("b/journal"), "{problem}");
        assert!(node.status()["problem"]["steps"].to_string().contains("free"), "{problem}");
    }
    eventually("b has no copy", SOON, || (b.status()["store"]["partitions"] == 0).then_some(()));
    data::write_made(&file, 0..20_000);
    cluster.feed(&file, &[]).code(0);
    fs::remove_file(other).expect("a file");
    eventually("no problem", SOON, || cluster.get("a").status()["problem"].is_null().then_some(()));
    wait_balanced(b, 3);
    assert_eq!(b.summary(), data::made_summary(0..20_000));
}

/// Another program fills the disk of b during a piped feed: into its reserve, or to its last byte.
fn fill_disk_during_a_feed(bytes: usize) {
    const ROWS: u64 = 120_000;
    let Some((cluster, other)) = with_small_disk(&["a", "c"]) else { return };
    let file = cluster.path().join("ticks.csv");
    data::write_made(&file, 0..ROWS);
    let text = fs::read(&file).expect("a file");
    let mut feed =
        Process::spawn(zepto_host(["feed", "-", "--json", "--to", &cluster.get("a").address]));
    let mut pipe = feed.take_stdin();
    for (place, part) in text.chunks(text.len() / 60).enumerate() {
        pipe.write_all(part).expect("a pipe");
        pause(Duration::from_millis(50));
        if place == 5 {
            let written = fs::write(&other, vec![1; bytes]);
            assert_eq!(written.is_ok(), bytes < 100 << 20, "{written:?}");
        }
    }
    drop(pipe);
    assert_eq!(feed.wait(LONG).code(0).acknowledged(), ROWS);
    assert_eq!(cluster.get("a").summary(), data::made_summary(0..ROWS));
}

#[test]
fn ticks_wait_while_the_others_take_over_from_a_full_disk() {
    fill_disk_during_a_feed(40 << 20);
}

#[test]
fn ticks_wait_while_the_others_take_over_from_a_disk_without_a_byte() {
    fill_disk_during_a_feed(160 << 20);
}

#[test]
fn full_disk_refuses_ticks_until_there_is_room() {
    let Some((cluster, other)) = with_small_disk(&["a"]) else { return };
    let b = cluster.get("b");
    let data_dir = cluster.data_dir("b");
    b.process.wait_for("tmpfs", SOON);
    let wait_state = |state: &str| {
        eventually(state, SOON, || Some(b.status()).filter(|it| it["journal"]["state"] == state))
    };
    let file = cluster.path().join("ticks.csv");
    data::write_made(&file, 0..1_000);
    cluster.feed(&file, &[]).code(0);

    fs::write(&other, vec![1; 40 << 20]).expect("room for it");
    let problem = wait_state("full")["journal"]["problem"].to_string();
    assert!(problem.contains(data_dir.to_str().expect("a path")), "{problem}");
    data::write_made(&file, 0..20_000);
    let stored = cluster.feed(&file, &[]).code(1).reports(&["disk", "node b"]).acknowledged();
    assert_eq!(cluster.get("a").ticks(), 1_000 + stored);
    cluster.feed(&file, &[]).code(1);
    assert_eq!(b.status()["store"]["refused_full"], 0, "the memory is not full");

    fs::remove_file(other).expect("a file");
    wait_state("on");
    cluster.feed(&file, &[]).code(0);
    assert_eq!(b.summary(), data::made_summary(0..20_000));
}

#[test]
fn slow_disk_holds_back_ticks_and_no_query() {
    // They fit the buffer of a journal. Behind a full one, queries wait too.
    const ROWS: u64 = 20_000;
    let mut site = journaled(2, "");
    let mut stalled = stalled_feed(&site, 1, 25_000, ROWS, &[]);
    assert!(first_rows(&mut site) < ROWS);
    assert!(stalled.is_running(), "{}", stalled.stdout());
    site.nodes[1].disk().faults.clear();
    assert_eq!(stalled.wait(LONG).code(0).acknowledged(), ROWS);
    assert_rows(&mut site, ROWS);
}

#[test]
fn slow_disk_refuses_no_tick() {
    const ROWS: u64 = 300_000;
    let mut site = journaled(2, SHORT_LOG);
    site.nodes[1].disk().faults.set(Fault::JournalSyncMillis, 100);
    assert_eq!(feed(&site, ROWS), ROWS);
    crash(&mut site);
    assert_rows(&mut site, ROWS);
}

fn replace_node_whose_disk_fails(fault: Fault) {
    let mut site = journaled(3, "");
    feed(&site, 1_000);
    let disk = site.nodes[2].disk();
    disk.faults.set(fault, Errno::IO.raw_os_error().into());
    let folder = disk.journal.display().to_string();
    let running = site.feed(&file(&site, 20_000));
    site.ended(2).expect("it runs").code(1).reports(&[&folder, "Input/output error"]);
    running.wait(LONG).code(0);
    super::surplus::wait_problem(&mut site, "the disk of node c has failed");
    site.nodes[2].disk().faults.clear();
    site.start([2]);
    site.wait_calm();
    site.end([0], Signal::KILL);
    assert_rows(&mut site, 20_000);
    assert_no_loss(&mut site);
}

#[test]
fn node_whose_journal_cannot_be_synced_is_replaced() {
    replace_node_whose_disk_fails(Fault::JournalSyncError);
}

#[test]
fn node_whose_journal_cannot_be_written_is_replaced() {
    replace_node_whose_disk_fails(Fault::JournalWriteError);
}

#[test]
fn only_copies_are_handed_over_after_their_disk_has_failed() {
    let mut site = one_copy(2);
    feed(&site, 1_000);
    site.nodes[1].disk().faults.set(Fault::JournalWriteError, Errno::IO.raw_os_error().into());
    let running = site.feed(&file(&site, 2_000));
    site.until("a failed journal", |site| {
        site.status(1).filter(|status| status["journal"]["state"] == "failed")
    });
    site.end([1], Signal::TERM);
    running.wait(LONG);
    feed(&site, 2_000);
    assert_rows(&mut site, 2_000);
    assert_no_loss(&mut site);
}

#[test]
fn only_copy_is_still_read_after_its_disk_has_failed() {
    let mut site = journaled(1, "");
    feed(&site, 1_000);
    site.nodes[0].disk().faults.set(Fault::JournalWriteError, Errno::IO.raw_os_error().into());
    let running = site.feed(&file(&site, 2_000));
    site.until("a failed journal", |site| {
        site.status(0).filter(|status| status["journal"]["state"] == "failed")
    });
    let problem = journal(&mut site, 0)["problem"].to_string();
    assert!(problem.contains("Input/output error"), "{problem}");
    assert!(first_rows(&mut site) >= 1_000);
    assert_eq!(interrupt(running), 0);
    kill_all(&mut site);
    site.start([0]);
    site.wait_calm();
    feed(&site, 2_000);
    assert_rows(&mut site, 2_000);
}

#[test]
fn only_node_fails_its_health_check_once_a_restart_costs_nothing() {
    let directory = tempfile::tempdir().unwrap();
    let data_dir = directory.path().join("a");
    let file = directory.path().join("ticks.csv");
    let disk = Disk::new(&directory.path().join("disk"), &data_dir.join("journal"));
    let mut command = Command::new(binary::path());
    disk.apply(command.args(arguments("a", &data_dir, &[], &["--admin", "127.0.0.1:0"])));
    let a = Host::serving("a", Process::spawn(command));
    wait_balanced(&a, 1);
    data::write_made(&file, 0..1_000);
    let feed = || Process::spawn(zepto_host(["feed", file.to_str().unwrap(), "--to", &a.address]));
    feed().wait(LONG).code(0);
    disk.faults.set(Fault::JournalSyncMillis, super::ENDLESS);
    data::write_made(&file, 0..2_000);
    let _running = feed();
    eventually("a failed journal", LONG, || {
        (a.status()["journal"]["state"] == "failed").then_some(())
    });
    assert_eq!(a.page("/healthz").0, 200, "only its memory is known to have the ticks");
    disk.faults.clear();
    eventually("a failed check", SOON, || (a.page("/healthz").0 == 503).then_some(()));
}

#[test]
fn node_whose_disk_has_no_room_at_all_is_replaced() {
    let mut site = journaled(3, "");
    feed(&site, 1_000);
    site.nodes[2].disk().faults.set(Fault::JournalWriteError, Errno::NOSPC.raw_os_error().into());
    let running = site.feed(&file(&site, 20_000));
    site.ended(2).unwrap().code(1).reports(&["no room"]);
    running.wait(LONG);
    feed(&site, 20_000);
    assert_rows(&mut site, 20_000);
}

#[test]
fn deletion_names_a_disk_without_any_room_and_frees_one_with_little() {
    let mut site = journaled(2, "");
    let Some(disk) = SmallDisk::mount(&site.path().join("small")) else { return };
    // A control log on that disk could be the first to need a page, which stops its node.
    site.move_journal(1, &disk);
    feed(&site, 300_000);
    let delete = |rows: u64| {
        let to = format!("--to={}", data::START_NS + rows);
        site.run(1, &["delete", "--all-symbols", &to, "--yes"])
    };
    disk.leave_free(0);
    // Deletions succeed while their records fit into the pages that the log has already.
    let refused = (100_000..101_000).map(delete).find(|ended| !ended.status.success());
    refused.expect("a refusal").code(1).reports(&["node b", "no room at all"]);
    disk.leave_free(8 << 20);
    delete(200_000).code(0);
    let log_bytes = || site.status(1)?["journal"]["counters"]["log_bytes"].as_u64();
    eventually("a checkpoint", SOON, || log_bytes().filter(|bytes| *bytes < 1 << 20));
    assert_eq!(site.summary(1), Some(data::made_summary(200_000..300_000)));
}

/// The node saves all that it has in a snapshot, and so makes it readable.
#[test]
fn subscriber_gets_no_tick_that_a_failed_disk_has_kept_from_settling() {
    let mut site = journaled(1, "");
    feed(&site, 100);
    let watch = site.spawn(&["watch", "S*", "--from=0", "--csv", "--at", &site.nodes[0].address]);
    let ticks = || watch.stdout().lines().count().saturating_sub(1);
    eventually("the stored ticks", SOON, || (ticks() == 100).then_some(()));
    site.nodes[0].disk().faults.set(Fault::JournalWriteError, Errno::IO.raw_os_error().into());
    let failing = site.feed(&file(&site, 200));
    site.until("a failed journal", |site| {
        site.status(0).filter(|status| status["journal"]["state"] == "failed")
    });
    drop(failing);
    site.end([0], Signal::TERM);
    site.nodes[0].disk().faults.clear();
    site.start([0]);
    assert_rows(&mut site, 100);
    assert_eq!(ticks(), 100);
}
