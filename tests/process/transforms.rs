//! `transform run`: a replay prints what a live run stores, and that is stored once.

mod bars;
mod crashes;
mod operating;
mod scripted;

use rustix::process::Signal;
use serde_json::Value;
use std::fs;
use std::ops::Range;
use std::path::PathBuf;
use std::process::Command;
use zepto_sim::rng::splitmix;
use zepto_tests::harness::data::START_NS;
use zepto_tests::harness::{Ended, LONG, Process, SECRET_VARIABLE, Site, eventually};

/// More than a small cluster has partitions, so that symbols share them.
const SYMBOLS: u64 = 40;
/// The time between two trades.
const STEP_NS: u64 = 1_000_000;

/// A file of trades, whose prices are their numbers.
pub fn trades(site: &Site, numbers: Range<u64>) -> PathBuf {
    let file = site.path().join(format!("trades-{}.csv", numbers.start));
    let line = |number: u64| {
        let (symbol, size) = (splitmix(number) % SYMBOLS, 1 + number % 7);
        format!("{},T{symbol},{number},{size}\n", START_NS + number * STEP_NS)
    };
    fs::write(&file, format!("time,symbol,price,size\n{}", String::from_iter(numbers.map(line))))
        .expect("a file");
    file
}

#[track_caller]
fn feed(site: &Site, numbers: Range<u64>) {
    site.feed(&trades(site, numbers)).wait(LONG).code(0);
}

/// `transform run` with some words, in the directory of a site.
pub fn command(site: &Site, words: &str) -> Command {
    let mut command = Command::new(&site.program);
    command.args(["transform", "run"]).args(words.split(' ')).current_dir(site.path());
    command.args(site.nodes.iter().flat_map(|node| ["--at", &node.address]));
    command.envs(site.key.as_ref().map(|key| (SECRET_VARIABLE, key)));
    if std::env::var_os("ZEPTO_PLUGIN_CACHE").is_none() {
        command.env("ZEPTO_PLUGIN_CACHE", site.path());
    }
    command
}

#[track_caller]
fn run(site: &Site, words: &str) -> Ended {
    Process::spawn(command(site, words)).wait(LONG)
}

/// Starts a runner, and waits until it has caught up.
#[track_caller]
fn live(site: &Site, words: &str) -> Process {
    let mut runner = Process::spawn(command(site, &format!("{words} --json")));
    eventually("the runner is live", LONG, || {
        assert!(runner.is_running(), "{}", runner.stderr());
        runner.stderr().contains("live: ").then_some(())
    });
    runner
}

/// Ends a runner, and returns its counts.
#[track_caller]
fn stop(runner: Process) -> Value {
    runner.signal(Signal::TERM);
    runner.wait(LONG).code(0).json()
}

/// The lines of CSV without the header, by symbol and time.
fn sorted(csv: &str) -> Vec<String> {
    let mut lines = Vec::from_iter(csv.lines().skip(1).map(String::from));
    lines.sort_unstable();
    lines
}

/// What a replay prints.
#[track_caller]
pub fn replayed(site: &Site, words: &str) -> Vec<String> {
    sorted(&run(site, &format!("{words} --replay --csv")).code(0).stdout)
}

/// What a table has; nothing while the cluster does not answer.
fn stored(site: &Site, table: &str) -> Vec<String> {
    sorted(&site.run(site.running()[0], &["export", "--table", table, "--allow-gaps"]).stdout)
}

/// Waits until a runner has stored so many lines in a table, and checks them.
#[track_caller]
pub fn wait_for(site: &Site, runner: &mut Process, table: &str, expected: &[String]) {
    assert!(!expected.is_empty());
    let found = eventually("the output", LONG, || {
        assert!(runner.is_running(), "{}", runner.stderr());
        Some(stored(site, table)).filter(|found| found.len() >= expected.len())
    });
    let wrong = found.iter().zip(expected).find(|(found, expected)| found != expected);
    assert_eq!((wrong, found.len()), (None, expected.len()));
}
