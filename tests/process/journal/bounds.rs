//! A journal does not outgrow the ticks in memory, and fits a node whose settings have changed.

use super::{
    SHORT_LOG, assert_no_loss, assert_rows, assert_summary, crash, feed, file, journal, journaled,
    kill_all, wait_checkpoint,
};
use zepto_tests::harness::{LONG, Site, data};

/// Rows of the busy symbols. Their log would take 6 MB.
const ROWS: u64 = 400_000;

/// A node that has got one tick of a quiet symbol, then many of busy ones, and has a short log.
fn after_busy_day(config: &str) -> Site {
    let mut site = journaled(1, &format!("{SHORT_LOG}{config}"));
    let quiet = site.path().join("quiet.csv");
    data::write(&quiet, [("QUIET".into(), (data::START_NS, 7, 1))].into_iter());
    site.feed(&quiet).wait(LONG).code(0);
    feed(&site, ROWS);
    site.until("the log is short", |site| {
        let bytes: u64 = site.nodes[0].disk().files(".blocks").iter().map(|(bytes, _)| bytes).sum();
        (bytes < 1 << 19).then_some(())
    });
    site
}

#[test]
fn quiet_symbol_keeps_no_log() {
    let mut site = after_busy_day("");
    let before = site.summary(0).expect("an answer");
    assert_eq!(before["total_ticks"], ROWS + 1);
    let files = site.nodes[0].disk().files("");
    assert!(files.len() < 40, "{files:?}");
    crash(&mut site);
    assert_summary(&mut site, &before);
}

#[test]
fn retention_bounds_the_journal() {
    let mut site = after_busy_day("[retention]\nticks_per_symbol = 100\n");
    crash(&mut site);
    let summary = site.until("an answer", |site| site.summary(0));
    let replayed = journal(&mut site, 0)["counters"]["replayed_ticks"].as_u64();
    assert!(replayed.expect("a number") < ROWS / 2, "{replayed:?} ticks were replayed");
    assert_eq!(summary["symbols"]["QUIET"]["ticks"], 1);
    // Each symbol has its newest rows, without a hole.
    for symbol in 0..data::SYMBOLS {
        let name = format!("S{symbol}");
        let ticks = summary["symbols"][&name]["ticks"].as_u64().expect("a number");
        let rows = (ROWS - ticks * data::SYMBOLS + symbol..ROWS).step_by(data::SYMBOLS as usize);
        assert!(ticks >= 100, "{name} has {ticks} ticks");
        assert_eq!(summary["symbols"][&name], data::made_summary(rows)["symbols"][&name]);
    }
}

/// Kills the only node, and starts it with a flag that it has not had at its first start.
fn restart_with(site: &mut Site, flag: &str, value: &str) {
    kill_all(site);
    let more = &mut site.nodes[0].more;
    more.truncate(more.iter().position(|word| word == flag).unwrap_or(more.len()));
    more.extend([flag.into(), value.into()]);
    site.start([0]);
}

#[test]
fn journal_is_read_with_another_number_of_shards() {
    let mut site = journaled(1, SHORT_LOG);
    let mut rows = 10_000;
    feed(&site, rows);
    wait_checkpoint(&mut site, 0);
    for shards in ["4", "2", "1"] {
        restart_with(&mut site, "--shards", shards);
        assert_rows(&mut site, rows);
        rows += 3_000;
        assert_eq!(feed(&site, rows), 3_000);
    }
    crash(&mut site);
    assert_rows(&mut site, rows);
    assert_no_loss(&mut site);
}

#[test]
fn too_little_memory_for_the_journal_loses_nothing() {
    // A start may exceed the memory by 64 MiB, which these rows do not fit either.
    const MANY: u64 = 2_000_000;
    let mut site = super::in_memory(1, "");
    feed(&site, 100_000);
    restart_with(&mut site, "--memory", "1MiB");
    assert_rows(&mut site, 100_000);
    site.feed(&file(&site, 101_000)).wait(LONG).code(1).reports(&["memory"]);
    restart_with(&mut site, "--memory", "256MiB");
    site.wait_calm();
    feed(&site, MANY);
    restart_with(&mut site, "--memory", "1MiB");
    site.ended(0).expect("it was started").code(1).reports(&["journal", "--memory"]);
    restart_with(&mut site, "--memory", "256MiB");
    assert_rows(&mut site, MANY);
    assert_no_loss(&mut site);
}
