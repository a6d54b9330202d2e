//! Subscribers that continue from a saved position: the example in C++, and `watch`.

use crate::capi::build;
use core::hash::BuildHasher;
use core::ops::Range;
use core::time::Duration;
use rustix::process::Signal;
use std::fs;
use std::hash::RandomState;
use std::path::PathBuf;
use std::process::Command;
use zepto_tests::harness::process::zepto_host;
use zepto_tests::harness::{Cluster, LONG, Process, SOON, data, pause, run};

const ROUNDS: u64 = 12;
const ROWS: u64 = 10_000;

/// A file of trades whose sizes are their numbers. New symbols keep appearing.
fn trades(cluster: &Cluster, rows: Range<u64>) -> PathBuf {
    let file = cluster.path().join(format!("{}.csv", rows.start));
    let both = |row: u64| {
        let symbol = row % 7 + row / 3_000;
        let trade = (data::START_NS + row, 1, row);
        ["fx:", "other:"].map(|prefix| (format!("{prefix}{symbol}"), trade))
    };
    data::write(&file, rows.flat_map(both));
    file
}

/// Starts `watch`, which appends to `out.csv`.
fn watch(cluster: &Cluster, more: &[&str]) -> Process {
    let host = zepto_host(["watch", "--csv", "--position-file", "position", "--at"]);
    let mut command = Command::new("sh");
    command.args(["-c", r#"exec "$0" "$@" >> out.csv"#]).arg(host.get_program());
    command.args(host.get_args()).arg(&cluster.nodes[0].address).args(more);
    command.current_dir(cluster.path());
    Process::spawn(command)
}

/// Ends `watch` once it has caught up, and compares all its output with an export.
#[track_caller]
fn assert_complete(cluster: &Cluster, symbols: &[&str]) {
    let watching = watch(cluster, symbols);
    watching.wait_for("all stored ticks are shown", SOON);
    watch(cluster, symbols).wait(SOON).code(1).reports(&["another watch uses it"]);
    watching.signal(Signal::INT);
    watching.wait(SOON).code(0);
    let export = run([&["export", "--at", &cluster.nodes[0].address], symbols].concat(), SOON);
    let output = fs::read_to_string(cluster.path().join("out.csv")).expect("the output");
    let [mut got, mut want] = [&output, &export.stdout].map(|text| Vec::from_iter(text.lines()));
    got.sort_unstable();
    want.sort_unstable();
    assert!(got == want, "{} lines instead of {}", got.len(), want.len());
}

#[test]
fn killed_subscribers_get_each_tick_once() {
    let mut cluster = Cluster::fast();
    let program = build(cluster.path(), "c++", "c-examples/tally.cpp", &[]);
    let tally = |cluster: &Cluster, more: &[&str]| {
        let mut command = Command::new(&program);
        command.args([&cluster.nodes[0].address, "fx:", "totals"]).args(more);
        command.current_dir(cluster.path());
        Process::spawn(command)
    };
    for round in 0..ROUNDS {
        if round == ROUNDS / 2 {
            cluster.take("c").kill();
            cluster.wait_state("a", "c", "DEAD", SOON);
        }
        let file = trades(&cluster, round * ROWS + 1..(round + 1) * ROWS + 1);
        let both = [watch(&cluster, &["fx:*"]), tally(&cluster, &["follow"])];
        both[0].wait_for("watching", SOON);
        let feed = cluster.start_feed(&file, &[]);
        let time = Duration::from_millis(RandomState::new().hash_one(round) % 400);
        println!("round {round}: killed after {time:?}");
        pause(time);
        for one in both {
            one.signal(Signal::KILL);
            one.wait(SOON).killed_by(Signal::KILL);
        }
        feed.wait(LONG).code(0);
    }
    let want = format!("{} trades, volume {}\n", ROUNDS * ROWS, (1..=ROUNDS * ROWS).sum::<u64>());
    assert_eq!(tally(&cluster, &[]).wait(SOON).code(0).stdout, want);
    assert_complete(&cluster, &["fx:*"]);
}

#[test]
fn watch_continues_after_its_limit_and_tells_deletions() {
    let cluster = Cluster::of(&["a"], &["--copies", "1"]);
    cluster.feed(&trades(&cluster, 1..100), &[]).code(0);
    let symbols = ["fx:*", "other:3"];
    for _ in 0..4 {
        let some = [&symbols[..], &["--from", "0", "--limit", "5"]].concat();
        watch(&cluster, &some).wait(SOON).code(0);
    }
    watch(&cluster, &["fx:*"]).wait(SOON).code(1).reports(&["another selection"]);
    assert_complete(&cluster, &symbols);

    let at = &cluster.nodes[0].address;
    run(["delete", "fx:1", "--from", "2023-01-01", "--yes", "--at", at], SOON).code(0);
    let watching = watch(&cluster, &symbols);
    watching.wait_for("of fx:1 from time 2023-01-01T00:00:00.000000000Z on", SOON);
    watching.signal(Signal::INT);
    watching.wait(SOON).code(0);
    fs::write(cluster.path().join("position"), "").expect("a file");
    watch(&cluster, &symbols).wait(SOON).code(1).reports(&["it has no position"]);
}
