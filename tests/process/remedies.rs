//! An operator follows the steps in `status` to the letter, and ends with a healthy cluster.
//! Problems that need more than nodes and ticks are in the tests of their feature.

use crate::journal::{assert_rows, feed, file, journaled, one_copy, with_half_a_log};
use rustix::io::Errno;
use rustix::process::Signal;
use std::fs;
use zepto_tests::harness::faults::Fault;
use zepto_tests::harness::{LONG, Site, data};

const ROWS: u64 = 5_000;

fn fed(site: Site) -> Site {
    feed(&site, ROWS);
    site
}

/// The cluster has no problem, has all ticks, and takes more.
#[track_caller]
fn assert_mended(site: &mut Site, rows: u64) {
    site.wait_healthy();
    assert_rows(site, rows);
    assert_eq!(feed(site, rows + 100), 100);
}

fn mend_loss(site: &mut Site, words: &str) {
    let remedy = site.remedy(0, words);
    remedy.run(site, "zepto-host losses");
    remedy.step("repeat the feeds");
    feed(site, ROWS);
    remedy.run(site, "losses --clear");
}

#[test]
fn missing_majority_is_started_again_or_given_up() {
    let mut site = fed(journaled(3, ""));
    site.end([1, 2], Signal::KILL);
    site.remedy(0, "no majority").step("start the missing nodes again");
    site.start([1, 2]);
    site.wait_healthy();

    site.end([1, 2], Signal::KILL);
    site.remedy(0, "(b, c missing)").run(&site, "recover --without");
    site.nodes.truncate(1);
    site.remedy(0, "offline").run(&site, "recover --accept-loss");
    site.remedy(0, "refuse ticks").run(&site, "zepto-host copies");
    mend_loss(&mut site, "noticed at");
    assert_mended(&mut site, ROWS);
}

/// Steps in `status` name a member as soon as it is silent, which is before it is dead.
#[test]
fn silent_member_is_removed_once_it_is_dead() {
    let mut site = fed(journaled(3, ""));
    site.end([2], Signal::KILL);
    site.until("c is silent", |site| {
        let status = site.status(0)?;
        let member = status["members"].as_array()?.iter().find(|it| it["name"] == "c")?;
        (member["suspect"] == true || member["state"] == "DEAD").then_some(())
    });
    site.run(0, &["member", "remove", "c"]).code(0);
    site.nodes.truncate(2);
    assert_mended(&mut site, ROWS);
}

#[test]
fn last_copies_are_started_again_or_given_up() {
    let mut site = fed(one_copy(3));
    site.end([2], Signal::KILL);
    site.remedy(0, "offline").step("start these nodes again");
    site.start([2]);
    site.wait_healthy();
    let snapshot = site.run(0, &["snapshot", "create", "--dir", &path_in(&site, "saved")]).code(0);

    site.end([2], Signal::KILL);
    site.remedy(0, "offline").run(&site, "recover --accept-loss");
    site.nodes.truncate(2);
    let remedy = site.remedy(0, "lost their ticks");
    let mut saved = fs::read_dir(site.path().join("saved")).unwrap().flatten().map(|it| it.path());
    let saved = saved.find(|it| it.join("manifest.json").exists()).expect(&snapshot.stdout);
    remedy.run_with(&site, "snapshot restore", "DIR", saved.to_str().unwrap());
    remedy.run(&site, "losses --clear");
    site.wait_healthy();
    assert_rows(&mut site, ROWS);
}

fn path_in(site: &Site, name: &str) -> String {
    site.path().join(name).display().to_string()
}

#[test]
fn too_few_nodes_get_a_weight_or_another_node() {
    let mut site = fed(journaled(3, ""));
    site.run(0, &["weight", "b", "0"]).code(0);
    site.wait_calm();
    site.end([2], Signal::KILL);
    site.remedy(0, "nodes with a weight").run(&site, "zepto-host weight");
    site.run(0, &["member", "remove", "c"]).code(0);
    site.nodes.truncate(2);
    assert_mended(&mut site, ROWS);

    let mut site = fed(journaled(2, ""));
    site.end([1], Signal::KILL);
    site.remedy(0, "refuse ticks").step("start another node");
    site.start([1]);
    assert_mended(&mut site, ROWS);
}

#[test]
fn too_few_nodes_keep_the_one_that_is_drained() {
    let rows = 200_000;
    let mut site = journaled(3, "");
    feed(&site, rows);
    site.run(0, &["rebalance", "limit", "1KiB"]).code(0);
    site.run(0, &["drain", "b", "--no-wait"]).code(0);
    site.end([2], Signal::KILL);
    site.remedy(0, "refuse ticks").run(&site, "drain b --cancel");
    site.run(0, &["rebalance", "limit", "none"]).code(0);
    site.nodes.truncate(2);
    assert_mended(&mut site, rows);
}

#[test]
fn failed_disk_is_repaired() {
    let mut site = fed(journaled(3, ""));
    site.nodes[2].disk().faults.set(Fault::JournalWriteError, Errno::IO.raw_os_error().into());
    feed(&site, 2 * ROWS);
    let remedy = site.remedy(0, "the disk of node c has failed");
    remedy.step("repair its disk");
    site.nodes[2].disk().faults.set(Fault::JournalWriteError, 0);
    remedy.step("start c again");
    site.signal(2, Signal::TERM);
    site.ended(2);
    site.start([2]);
    assert_mended(&mut site, 2 * ROWS);
}

#[test]
fn damaged_only_copy_is_salvaged_and_filled() {
    let mut site = with_half_a_log(ROWS);
    let [damage, loss] = ["found damage", "may lack"].map(|words| site.remedy(0, words));
    damage.run(&site, "zepto-host losses");
    damage.try_run(&site, "journal restore").reports(&["cannot be read"]);
    damage.run_with(&site, "--overlap skip", "FILE", file(&site, ROWS).to_str().unwrap());
    loss.run(&site, "losses --clear");
    damage.step("restart the node");
    crate::history::restart(&mut site, 0);
    site.wait_healthy();
    assert_rows(&mut site, ROWS);
}

#[test]
fn full_memory_is_mended_by_history() {
    let mut site = Site::small(1);
    site.nodes[0].more.push("--memory=8MiB".into());
    site.has_history = false;
    let mut site = site.started();
    let rows = 500_000;
    site.feed(&file(&site, rows)).wait(LONG).code(1);
    let remedy = site.remedy(0, "memory was full");
    remedy.run(&site, "history on");
    remedy.step("restart the node");
    site.has_history = true;
    crate::history::restart(&mut site, 0);
    feed(&site, rows);
    assert_mended(&mut site, rows);
}

/// Node a has lost its disk, and founds a second cluster, which takes a tick.
fn two_clusters() -> Site {
    let mut site = fed(Site::small(3).started());
    site.end([0], Signal::KILL);
    fs::remove_dir_all(site.path().join("a")).expect("a directory");
    site.start([0]);
    site.until("a status", |site| site.status(0).filter(|it| it["not_ready"].is_null()));
    let stray = site.path().join("stray.csv");
    data::write_made(&stray, ROWS..ROWS + 1);
    site.spawn(&["feed", stray.to_str().expect("a path"), "--to", &site.nodes[0].address])
        .wait(LONG)
        .code(0);
    site
}

#[test]
fn second_cluster_is_merged() {
    let mut site = two_clusters();
    let remedy = site.remedy(1, "two clusters");
    remedy.run(&site, "zepto-host export");
    remedy.step("start it on another, empty --data-dir with --seed");
    assert!(site.end([0], Signal::TERM));
    fs::rename(site.path().join("a"), site.path().join("old")).unwrap();
    fs::create_dir(site.path().join("a")).unwrap();
    site.start([0]);
    site.wait_calm();
    remedy.run_with(&site, "journal restore", "OLD_DIR", "old");
    site.wait_healthy();
    assert_rows(&mut site, ROWS + 1);
}

#[test]
fn second_cluster_is_kept_apart() {
    let mut site = two_clusters();
    site.remedy(1, "two clusters").run(&site, "member remove");
    site.until("neither has a problem", |site| {
        site.all().try_for_each(|node| site.status(node)?["problem"].is_null().then_some(()))
    });
    assert_eq!(site.summary(1).unwrap(), data::made_summary(0..ROWS));
}
