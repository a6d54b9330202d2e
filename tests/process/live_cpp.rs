//! The strategy in C++ that warms up on stored trades and goes live, across its own crashes.

use crate::capi::{build, program};
use core::hash::BuildHasher;
use core::time::Duration;
use rustix::process::Signal;
use std::fs;
use std::hash::RandomState;
use zepto_tests::harness::{Cluster, LONG, Process, SOON, data, now, pause};

const STORED: u64 = 40_000;
const ROUNDS: u64 = 6;
/// The trades that arrive in each round.
const NEW: u64 = 2_000;

#[test]
fn killed_strategy_takes_each_trade_once_from_replay_to_live() {
    let cluster = Cluster::of(&["a"], &["--copies", "1"]);
    let built = build(cluster.path(), "c++", "c-examples/warm_start.cpp", &[]);
    let state = cluster.path().join("state").display().to_string();
    let from = data::START_NS.to_string();
    let start = |mode| program(&built, &[&cluster.nodes[0].address, "fx:", &state, mode, &from]);
    let saved = || -> u64 {
        let text = fs::read_to_string(&state).unwrap_or_default();
        text.split(' ').next().and_then(|trades| trades.parse().ok()).unwrap_or(0)
    };
    // The size of a trade is its number. Many share a time, but not across files.
    let trades = |first: u64, count: u64| {
        let file = cluster.path().join(format!("{first}.csv"));
        let trade = |row: u64| {
            let name = format!("fx:{}", row % 5 + row / 15_000);
            (name, (data::START_NS + first + row / 13, 100 + row % 17, row))
        };
        data::write(&file, (first..first + count).map(trade));
        file
    };
    cluster.feed(&trades(1, STORED), &[]).code(0);
    let kill_at = |strategy: Process, goal: u64| {
        let until = now() + LONG;
        while saved() < goal {
            assert!(now() < until, "{} trades instead of {goal}", saved());
            pause(Duration::from_micros(200));
        }
        strategy.signal(Signal::KILL);
        strategy.wait(SOON).killed_by(Signal::KILL);
        println!("killed after {} trades", saved());
    };
    // On a busy machine, the replay may be over before the signal is sent.
    for attempt in 1.. {
        kill_at(start("follow"), 1);
        if saved() < STORED {
            break;
        }
        assert!(attempt < 20, "no kill was within the replay");
        fs::remove_file(&state).expect("a file");
    }
    for round in 0..ROUNDS {
        let random = RandomState::new().hash_one(round);
        let first = STORED + round * NEW + 1;
        let file = trades(first, NEW);
        let strategy = start("follow");
        let goal = if round < ROUNDS / 2 {
            (saved() + 1 + random % 2_000).min(STORED)
        } else {
            strategy.wait_for("live after", SOON);
            first + random % (NEW / 2)
        };
        let feed = cluster.start_feed(&file, &[]);
        kill_at(strategy, goal);
        feed.wait(LONG).code(0);
    }
    let all = STORED + ROUNDS * NEW;
    let want = format!("{all} trades, volume {},", (1..=all).sum::<u64>());
    let ended = start("once").wait(SOON);
    let got = &ended.code(0).stdout;
    assert!(got.starts_with(&want), "{got} instead of {want}");
}
