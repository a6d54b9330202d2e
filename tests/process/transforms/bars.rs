//! bars.wasm in a replay and in a trial.

use super::{feed, replayed, run, sorted, trades};
use crate::journal::journaled;
use std::collections::BTreeMap;
use std::fs;
use zepto_sim::rng::splitmix;
use zepto_tests::harness::{self, LONG, Site, data};

/// Checks that bars of time are those of `query ohlcv`, which also has a vwap.
#[track_caller]
fn equals_query(site: &Site, interval: &str, key: Option<&str>) {
    let flag = key.map(|key| format!("--{}", key.replace('_', "-")));
    let words = ["query", "ohlcv", "*", "--csv", "--interval", interval];
    let queried = site.run(0, &Vec::from_iter(words.into_iter().chain(flag.as_deref()))).code(0);
    let without_vwap = |line: &String| {
        let mut values = Vec::from_iter(line.split(','));
        values.remove(7);
        values.join(",")
    };
    let expected = Vec::from_iter(sorted(&queried.stdout).iter().map(without_vwap));
    let more = key.map(|key| format!(r#","{key}":true"#)).unwrap_or_default();
    let found =
        replayed(site, &format!(r#"bars.wasm * --config {{"interval":"{interval}"{more}}}"#));
    assert!(expected.len() > 10);
    assert_eq!(found, expected, "{interval} {key:?}");
}

#[test]
fn bars_of_time_are_those_of_a_query_with_all_sale_conditions() {
    let site = journaled(1, "");
    let line = |row: u64| {
        let random = splitmix(row);
        let condition = ["@", "@", "I", "T", "Z", "M", "9", "T I"][(random % 8) as usize];
        let (symbol, size, price) = (random / 8 % 3, random / 32 % 5, 50 + random / 256 % 50);
        let (minute, second) = (row / 2 / 60, row / 2 % 60);
        format!("20240809,10:{minute:02}:{second:02},N,US{symbol},{condition},{size},{price}.25\n")
    };
    let file = site.path().join("taq.csv");
    let lines = String::from_iter((0..4000).map(line));
    fs::write(&file, format!("DATE,TIME_M,EX,SYM_ROOT,TR_SCOND,SIZE,PRICE\n{lines}"))
        .expect("a file");
    site.feed(&file).wait(LONG).code(0);
    for key in [None, Some("extended_hours"), Some("all_trades")] {
        equals_query(&site, "5s", key);
    }
}

#[test]
fn bars_of_the_real_file_are_those_of_a_query() {
    let Some((file, _)) = data::real() else { return };
    let site = Site::small(1).started();
    site.feed(&file).wait(LONG).code(0);
    equals_query(&site, "1s", None);
}

#[test]
fn other_bars_end_with_the_trade_that_reaches_the_amount() {
    let site = journaled(1, "");
    feed(&site, 1..3000);
    let text = fs::read_to_string(trades(&site, 1..3000)).expect("a file");
    for (key, amount) in [("count", 5), ("volume", 20), ("value", 30_000)] {
        let mut open = BTreeMap::<&str, Vec<[u64; 2]>>::new();
        let mut expected = Vec::new();
        for line in text.lines().skip(1) {
            let values = Vec::from_iter(line.split(','));
            let bar = open.entry(values[1]).or_default();
            bar.push([2, 3].map(|at| values[at].parse().expect("a number")));
            let sum = |of: fn(&[u64; 2]) -> u64| bar.iter().map(of).sum::<u64>();
            let (count, volume, value) = (sum(|_| 1), sum(|it| it[1]), sum(|it| it[0] * it[1]));
            if BTreeMap::from([("count", count), ("volume", volume), ("value", value)])[key]
                >= amount
            {
                // The prices rise.
                let (first, last) = (bar[0][0], bar[bar.len() - 1][0]);
                expected
                    .push(format!("{},{first},{last},{first},{last},{volume},{count}", values[1]));
                bar.clear();
            }
        }
        let without_time = |line: &String| {
            let (symbol, rest) = line.split_once(',').expect("a symbol");
            format!("{symbol},{}", rest.split_once(',').expect("a time").1)
        };
        let found = replayed(&site, &format!(r#"bars.wasm T* --config {{"{key}":{amount}}}"#));
        let mut found = Vec::from_iter(found.iter().map(without_time));
        found.sort_unstable();
        expected.sort_unstable();
        assert_eq!(found, expected, "{key}");
    }
    for (config, words) in [
        (r#"{"volume":0}"#, "volume is a number above 0"),
        (r#"{"interval":"2d"}"#, "at most 1d"),
        (r#"{"count":1,"value":1}"#, "only one of"),
        (r#"{"volumen":1}"#, "unknown field `volumen`"),
    ] {
        run(&site, &format!("bars.wasm T* --replay --config {config}")).code(1).reports(&[words]);
    }
    let file = trades(&site, 1..3000);
    let words = ["plugin", "try", "bars.wasm", "--config", r#"{"count":1}"#, "--json", "--input"];
    let tried = harness::run(words.into_iter().chain(file.to_str()), LONG).code(0).json();
    assert_eq!([&tried["input"], &tried["output"], &tried["rows"][1]["close"]], [2999, 2999, 2]);
    harness::run(&words[..3], LONG).code(1).reports(&["runs in no node", "transform run"]);
}
