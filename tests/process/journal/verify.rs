//! Without history, `journal verify` repairs what memory has, and names what no copy has.

use super::damage::{flip_bit, wait_last_checkpoint};
use super::{
    SHORT_LOG, assert_no_loss, assert_rows, crash, feed, file, in_memory, journal, kill_all,
    wait_checkpoint,
};
use rustix::process::Signal;
use std::fs;
use zepto_tests::harness::{LONG, Site, data};

const ROWS: u64 = 20_000;
const VERIFY: [&str; 2] = ["journal", "verify"];

/// A single node whose files do not change any more.
fn at_rest() -> Site {
    let mut site = in_memory(1, SHORT_LOG);
    feed(&site, ROWS);
    wait_checkpoint(&mut site, 0);
    site.nodes[0].config.clear();
    crash(&mut site);
    site.wait_calm();
    site
}

#[test]
fn verify_repairs_the_only_copy_from_memory() {
    let mut site = at_rest();
    assert!(site.run(0, &VERIFY).code(0).stdout.contains("no damage"));
    for ending in [".ticks", ".manifest", "journal"] {
        let name = flip_bit(&site, 0, ending);
        let text = site.run(0, &VERIFY).code(0).stdout;
        assert!(text.contains(&format!("node a: repaired {name}")), "{text}");
    }
    crash(&mut site);
    assert_rows(&mut site, ROWS);
    assert_eq!(journal(&mut site, 0)["damage"].to_string(), "[]");
    assert_no_loss(&mut site);
}

#[test]
fn verify_names_the_ticks_that_no_copy_has() {
    let mut site = at_rest();
    kill_all(&mut site);
    flip_bit(&site, 0, ".ticks");
    site.start([0]);
    let left = site.until("an answer", |site| site.summary(0))["total_ticks"].as_u64().unwrap();
    assert!((1..=1024).contains(&(ROWS - left)), "{left} ticks are left");
    let found = site.run(0, &["journal", "verify", "--json"]).code(1).json();
    assert_eq!(found["nodes"][0]["journal"]["missing_ticks"], ROWS - left);
    let text = site.run(0, &VERIFY).code(1).stdout;
    assert!(text.contains(" of S") && text.contains(" from 20"), "{text}");
    site.feed_with(&file(&site, ROWS), &["--overlap", "skip"]).wait(LONG).code(0);
    assert_rows(&mut site, ROWS);
    site.run(0, &["losses", "--clear"]).code(0);
    site.run(0, &VERIFY).code(0);
}

/// The second time, two files have the same ticks under different sequences.
#[test]
fn checkpoints_that_turn_up_again_are_restored_once() {
    let mut site = at_rest();
    let data_dir = site.path().join("a");
    site.nodes[0].config = SHORT_LOG.into();
    for _ in 0..2 {
        crash(&mut site);
        wait_last_checkpoint(&mut site, 0);
        kill_all(&mut site);
        let files = site.nodes[0].disk().files(".ticks");
        files.iter().for_each(|(_, it)| fs::rename(it, it.with_extension("away")).unwrap());
        site.start([0]);
        site.wait_calm();
        site.run(0, &VERIFY).code(1);
        files.iter().for_each(|(_, it)| fs::rename(it.with_extension("away"), it).unwrap());
        crash(&mut site);
        site.wait_calm();
        site.run(0, &["journal", "restore", data_dir.to_str().unwrap()]).code(0);
        assert_rows(&mut site, ROWS);
    }
}

/// Stops the only node, and starts it with a damaged chunk.
fn rot(site: &mut Site) {
    site.end([0], Signal::TERM);
    flip_bit(site, 0, ".ticks");
    site.start([0]);
    site.wait_calm();
}

#[test]
fn after_a_stop_a_wrong_bit_costs_only_a_chunk() {
    let mut site = in_memory(1, "");
    feed(&site, ROWS);
    rot(&mut site);
    // Until a checkpoint has forgotten the chunk, each start finds it again.
    let sound = (0..10).find_map(|_| {
        crash(&mut site);
        site.wait_calm();
        Some(site.run(0, &VERIFY)).filter(|it| !it.stdout.contains("lacks up to"))
    });
    sound.unwrap().code(0).reports(&["zepto-host losses"]);
    assert!((1..=1024).contains(&feed(&site, ROWS)));
}

#[test]
fn lost_rows_return_although_an_earlier_deletion_selects_them() {
    let mut site = in_memory(1, "");
    let wrong = site.path().join("wrong.csv");
    data::write_made(&wrong, 1..ROWS);
    site.feed(&wrong).wait(LONG).code(0);
    site.run(0, &["delete", "--all-symbols", "--yes"]).code(0);
    feed(&site, ROWS);
    rot(&mut site);
    feed(&site, ROWS);
    assert_rows(&mut site, ROWS);
}

#[test]
fn old_ticks_that_are_sent_again_push_out_no_newer_ones() {
    const MANY: u64 = 15 * ROWS;
    for limit in ["ticks_per_symbol = 1000", "bytes = \"4MiB\""] {
        let mut site = in_memory(1, &format!("[retention]\n{limit}\n"));
        feed(&site, ROWS);
        rot(&mut site);
        feed(&site, MANY);
        let count = |site: &Site, more: &[&str]| {
            site.run(0, &[&["query", "count", "--csv", "--allow-gaps"], more].concat())
                .code(0)
                .stdout
        };
        // Retention follows the acknowledgements.
        site.until("retention drops the old ticks", |site| {
            let to = (data::START_NS + ROWS).to_string();
            let old = site.run(0, &["export", "--allow-gaps", "--to", &to]);
            (old.status.success() && old.stdout.lines().count() <= 1).then_some(())
        });
        let from = (data::START_NS + MANY - ROWS).to_string();
        let newest = count(&site, &["S1", "--from", &from]);
        let data_dir = site.path().join("a");
        site.run(0, &["journal", "restore", data_dir.to_str().unwrap()])
            .code(1)
            .reports(&["stayed out"]);
        let again = site.feed_with(&file(&site, MANY), &["--overlap", "skip"]).wait(LONG).code(0);
        assert!(again.last_json()["without_room"].as_u64() > Some(MANY / 2), "{limit}");
        assert_eq!(count(&site, &["S1", "--from", &from]), newest, "{limit}");
    }
}

/// A file with trades of one symbol: their times after the start, and their prices.
fn trades_of_one(site: &Site, rows: impl Iterator<Item = (u64, u64)>) -> std::path::PathBuf {
    let file = site.path().join("one.csv");
    let start = 1_700_000_000_000_000_000u64;
    let lines: String =
        rows.map(|(time, price)| format!("{},A,trade,{price},1\n", start + time)).collect();
    std::fs::write(&file, format!("ts_ns,symbol,kind,price,size\n{lines}")).expect("a file");
    file
}

#[test]
fn late_tick_does_not_let_old_ticks_push_out_newer_ones() {
    let site = in_memory(1, "[retention]\nticks_per_symbol = 1000\n");
    let file =
        trades_of_one(&site, (0..20_000).map(|row| (if row == 19_900 { 0 } else { row }, row)));
    site.feed(&file).wait(LONG).code(0);
    let last = || site.run(0, &["query", "last", "A", "--csv"]).code(0).stdout;
    let newest = last();
    site.feed_with(&file, &["--overlap", "skip"]).wait(LONG).code(0);
    assert_eq!(last(), newest);
}
