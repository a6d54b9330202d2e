//! Node a goes on alone, although b and c may have gone on without it.

use crate::journal::feed;
use crate::lanes::{connect, send};
use rustix::process::Signal;
use std::path::{Path, PathBuf};
use zepto_client::producer::IngestError;
use zepto_client::{ClientOptions, Refusal, Tick};
use zepto_tests::harness::{LONG, SOON, Site, data, eventually};

fn insist(site: &mut Site, at: usize, command: &[&str]) {
    site.until(command[0], |site| site.run(at, command).status.success().then_some(()));
}

/// Each of three nodes has all of 100 ticks.
fn three_copies() -> Site {
    let mut site = Site::small(3).started();
    insist(&mut site, 0, &["copies", "3"]);
    feed(&site, 100);
    site.wait_calm();
    site
}

fn without_a() -> Site {
    let mut site = three_copies();
    site.end([0], Signal::KILL);
    insist(&mut site, 1, &["copies", "2"]);
    site
}

fn lose_b_and_c(site: &mut Site) {
    site.end([1, 2], Signal::KILL);
    if site.running().is_empty() {
        site.start([0]);
    }
    insist(site, 0, &["recover", "--without=b,c"]);
    site.run(0, &["copies", "1"]).code(0);
}

/// Feeds one tick of a symbol.
pub fn feed_symbol(site: &Site, name: &str) {
    let file = site.path().join(name).with_extension("csv");
    data::write(&file, [(name.to_owned(), (data::START_NS, 1, 1))].into_iter());
    site.feed(&file).wait(LONG).code(0);
}

fn all_seeds(site: &Site) -> ClientOptions {
    ClientOptions::new(site.nodes.iter().map(|node| &node.address))
}

#[test]
fn node_that_goes_on_alone_does_not_pass_its_old_ticks_off_as_whole() {
    let mut site = without_a();
    feed(&site, 200);
    site.run(1, &["delete", "S1", "--yes"]).code(0);
    let whole = site.summary(1).unwrap();
    lose_b_and_c(&mut site);
    site.run(0, &["query", "count", "--allow-gaps"]).code(0).reports(&["may be incomplete"]);
    site.run(0, &["query", "count", "--fail-on-loss"]).code(1);

    feed(&site, 200);
    site.run(0, &["delete", "S1", "--yes"]).code(0);
    site.run(0, &["losses", "--clear"]).code(0);
    site.run(0, &["query", "count", "--fail-on-loss"]).code(0);
    assert_eq!(site.summary(0).unwrap(), whole);
}

#[test]
fn clients_with_undone_symbol_ids_have_to_connect_again() {
    let mut site = without_a();
    let (runtime, client) = connect(all_seeds(&site));
    let id_of_es = || runtime.block_on(client.intern(&["ES".into()], SOON));
    let tick = Tick { symbol: id_of_es().unwrap()[0], ..Tick::default() };
    let mut producer = client.producer(Default::default());
    // Without a poll, it stays in the producer.
    producer.ingest(&tick).unwrap();
    let watch = site.spawn(&["watch", "ES", "--csv", "--at", &site.nodes[1].address]);
    watch.wait_for("watching", LONG);
    lose_b_and_c(&mut site);
    feed_symbol(&site, "NQ");
    let watched = watch.wait(LONG).code(1).reports(&["connect again"]);
    assert!(!watched.stdout.contains("ES"), "{watched:?}");
    let error = eventually("the end of the client", LONG, || id_of_es().err());
    assert!(error.to_string().contains("get new symbol ids"), "{error}");
    assert_eq!(client.view().placement().copies, 2, "its producers must not find the new owner");
    assert_eq!(producer.flush(SOON).refused, [(Refusal::Offline, 1)].into());
    assert_eq!(producer.ingest(&tick), Err(IngestError::Offline));
}

#[test]
fn client_that_knew_no_more_than_the_survivor_goes_on() {
    let mut site = three_copies();
    let (runtime, client) = connect(all_seeds(&site));
    let symbol = runtime.block_on(client.intern(&["S1".into()], SOON)).unwrap()[0];
    let mut producer = client.producer(Default::default());
    lose_b_and_c(&mut site);
    send(&mut producer, symbol, [data::START_NS]);
    assert_eq!(site.summary(0).unwrap()["total_ticks"], 101);
}

/// Node b has a tick of ES under the id that a has given to NQ. Returns the directory of b.
fn reuse_an_id(site: &mut Site) -> PathBuf {
    feed_symbol(site, "ES");
    lose_b_and_c(site);
    feed_symbol(site, "NQ");
    let directory = site.path().join("b");
    // As if it had died before its journal got the names.
    std::fs::write(directory.join("journal/symbols-0"), "").expect("a journal");
    directory
}

fn assert_b_is_refused(site: &mut Site, words: &str) {
    site.start([1]);
    eventually("its exit", LONG, || site.ended(1)).reports(&[words]);
}

fn assert_restore_keeps_the_names(site: &Site, directory: &Path) {
    site.run(0, &["journal", "restore", "--all", directory.to_str().expect("UTF-8")]).code(0);
    let symbols = &site.summary(0).expect("a summary")["symbols"];
    assert_eq!([&symbols["ES"]["ticks"], &symbols["NQ"]["ticks"]], [1, 1]);
}

#[test]
fn lost_node_that_returns_gives_no_tick_another_name() {
    let mut site = without_a();
    let directory = reuse_an_id(&mut site);
    assert_b_is_refused(&mut site, "journal restore --all");
    let remedy = site.remedy(0, "node b has decisions that the cluster lacks");
    remedy.run(&site, "mv ");
    remedy.run(&site, "journal restore --all");
    remedy.step("start b with the --seed");
    site.start([1]);
    site.own_state(1);
    assert_restore_keeps_the_names(&site, &directory.with_extension("old"));
    site.remedy(0, "noticed at").run(&site, "losses --clear");
    site.nodes.truncate(2);
    site.wait_healthy();
}

#[test]
fn lost_node_that_returns_without_its_log_gives_no_tick_another_name() {
    let mut site = without_a();
    let directory = reuse_an_id(&mut site);
    let [log, moved] = ["control.redb", "../moved"].map(|name| directory.join(name));
    std::fs::rename(&log, &moved).unwrap();
    for _ in 0..2 {
        assert_b_is_refused(&mut site, "journal restore --all");
    }
    let restore = ["journal", "restore", "--all", directory.to_str().unwrap()];
    site.run(0, &restore).code(1).reports(&["no file has the names"]);
    std::fs::rename(moved, log).unwrap();
    assert_restore_keeps_the_names(&site, &directory);
}
