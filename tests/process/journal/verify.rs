//! `journal verify` repairs what memory has, and names what no copy has.

use super::damage::{flip_bit, wait_last_checkpoint};
use super::{
    SHORT_LOG, assert_no_loss, assert_rows, crash, feed, file, journal, journaled, kill_all,
    wait_checkpoint,
};
use std::fs;
use zepto_tests::harness::{LONG, Site};

const ROWS: u64 = 20_000;
const VERIFY: [&str; 2] = ["journal", "verify"];

/// A single node whose files do not change any more.
fn at_rest() -> Site {
    let mut site = journaled(1, SHORT_LOG);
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
