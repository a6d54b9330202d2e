//! The files of one node are damaged or outdated. Other copies repair them.

use super::{
    LONG_LOG, SHORT_LOG, assert_no_loss, assert_rows, crash, feed, first_rows, in_memory, journal,
    journaled, kill_all, wait_checkpoint,
};
use core::ops::Range;
use rustix::process::Signal;
use std::fs;
use zepto_tests::harness::{Site, system};

const ROWS: u64 = 20_000;

/// Flips a bit in the largest file of a node with this ending, within a chunk if it has any.
/// Returns the name of the file.
pub fn flip_bit(site: &Site, node: usize, ending: &str) -> String {
    let (_, file) = site.nodes[node].disk().files(ending).remove(0);
    site.nodes[node]
        .disk()
        .flip_bit(&file, |length| if ending == ".ticks" { 30 } else { length / 3 });
    file.file_name().expect("a name").display().to_string()
}

/// All ticks are there, also without node a, so that c serves copies of its own.
#[track_caller]
fn assert_repaired(site: &mut Site) {
    assert_rows(site, ROWS);
    site.wait_calm();
    kill_all(site);
    site.start([1, 2]);
    assert_rows(site, ROWS);
    assert_no_loss(site);
}

fn repair_flipped_bit(mut site: Site, ending: &str) {
    kill_all(&mut site);
    let name = flip_bit(&site, 2, ending);
    site.start(site.all());
    assert_rows(&mut site, ROWS);
    site.wait_calm();
    let damage = journal(&mut site, 2)["damage"].to_string();
    assert!(damage.contains(&name), "{name} in {damage}");
    assert!(site.nodes[2].log().contains(&name), "the log names {name}");
    let kept = system::entries(&site.nodes[2].disk().journal);
    // A manifest has its content twice, and is written again.
    assert_eq!(kept.contains(&format!("damaged-{name}")), ending != ".manifest", "{kept:?}");
    assert_repaired(&mut site);
}

/// Waits until a node with a short log writes no checkpoint. A start does not read the files of one
/// that a kill has interrupted.
pub fn wait_last_checkpoint(site: &mut Site, node: usize) {
    wait_checkpoint(site, node);
    site.until("no checkpoint is due", |site| {
        (site.status(node)?["journal"]["counters"]["log_bytes"].as_u64()? < 64 << 10).then_some(())
    });
}

fn with_checkpoint(mut site: Site) -> Site {
    feed(&site, ROWS);
    wait_last_checkpoint(&mut site, 2);
    site
}

#[test]
fn flipped_bit_in_a_log_is_repaired() {
    let site = journaled(3, LONG_LOG);
    feed(&site, ROWS);
    repair_flipped_bit(site, ".blocks");
}

#[test]
fn flipped_bit_in_a_checkpoint_is_repaired() {
    // With history, the start does not read settled ticks.
    repair_flipped_bit(with_checkpoint(in_memory(3, SHORT_LOG)), ".ticks");
}

#[test]
fn flipped_bit_in_a_manifest_is_repaired() {
    repair_flipped_bit(with_checkpoint(journaled(3, SHORT_LOG)), ".manifest");
}

/// A single node that has started with the first half of its log.
pub fn with_half_a_log(rows: u64) -> Site {
    let mut site = journaled(1, LONG_LOG);
    feed(&site, 1_000);
    feed(&site, rows);
    kill_all(&mut site);
    // A log that ends early looks like a torn one, but it was synced further.
    let (length, log) = site.nodes[0].disk().files(".blocks").remove(0);
    let log = fs::File::options().write(true).open(log).expect("a file");
    log.set_len(length / 2).expect("a file");
    site.start([0]);
    site
}

#[test]
fn damage_of_the_only_copy_is_reported_and_the_feed_repairs_it() {
    let mut site = with_half_a_log(ROWS);
    assert!((1..ROWS).contains(&first_rows(&mut site)));
    assert!(journal(&mut site, 0)["damage"][0].is_string());
    site.run(0, &["query", "count", "--allow-gaps"]).code(0).reports(&["may be incomplete"]);
    feed(&site, ROWS);
    crash(&mut site);
    assert_rows(&mut site, ROWS);
}

/// Puts an earlier copy of a directory of node c back, while these nodes do not run.
fn put_back(folder: &str, ended: Range<usize>) {
    let mut site = journaled(3, "");
    feed(&site, ROWS / 2);
    site.end([2], Signal::KILL);
    site.back_up(2, folder);
    site.start([2]);
    site.wait_calm();
    feed(&site, ROWS);
    site.end(ended, Signal::KILL);
    site.put_back(2, folder);
    site.start(site.all());
    assert_repaired(&mut site);
}

#[test]
fn old_data_directory_does_not_lead() {
    put_back("", 0..3);
}

#[test]
fn old_data_directory_catches_up_with_a_running_cluster() {
    put_back("", 2..3);
}

#[test]
fn old_journal_does_not_lead() {
    put_back("journal", 0..3);
}
