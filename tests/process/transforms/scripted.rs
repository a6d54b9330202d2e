//! A transform in C, which merges symbols, copies ticks, takes rows, sets alarms or misbehaves.

use super::{feed, live, replayed, run, sorted, stop, stored, trades, wait_for};
use crate::journal::journaled;
use std::fs;
use std::process::Command;
use zepto_tests::harness::data::{self, START_NS};
use zepto_tests::harness::{self, LONG, Site, eventually, skipped, system};

const LIVE: &str = "--name mine --into out --state state --from 0";

/// A node, and `s.wasm` and `s.so` beside it.
fn site() -> Option<Site> {
    if !system::works("clang", &["--version"]) || !system::works("wasm-ld", &["--version"]) {
        skipped("a transform in C: there is no clang for Wasm");
        return None;
    }
    let site = journaled(1, "");
    for (file, flags) in [
        ("s.wasm", &["--target=wasm32", "-nostdlib", "-mbulk-memory", "-Wl,--no-entry"][..]),
        ("s.so", &["-shared", "-fPIC"]),
    ] {
        let mut clang = Command::new("clang");
        clang.args(flags).args(["-O1", "-I../include", "process/transforms/scripted.c", "-o"]);
        clang.arg(site.path().join(file)).current_dir(env!("CARGO_MANIFEST_DIR"));
        assert!(clang.status().expect("clang").success());
    }
    Some(site)
}

/// The values of a column of some lines, as sorted numbers.
fn column(lines: &[String], at: usize) -> Vec<u64> {
    let value = |line: &String| line.split(',').nth(at)?.parse().ok();
    let mut values = Vec::from_iter(lines.iter().filter_map(value));
    values.sort_unstable();
    values
}

#[test]
fn symbols_that_are_merged_into_one_lose_and_double_nothing_across_kills() {
    let Some(site) = site() else { return };
    let words = format!(r#"s.wasm T* --config "merge" {LIVE}"#);
    for round in 0..5 {
        let runner = live(&site, &words);
        feed(&site, round * 20_000..round * 20_000 + 10_000);
        drop(runner);
        feed(&site, round * 20_000 + 10_000..(round + 1) * 20_000);
    }
    let _runner = live(&site, &words);
    let rows = eventually("all rows", LONG, || {
        Some(stored(&site, "out")).filter(|it| it.len() >= 100_000)
    });
    assert!(column(&rows, 2).into_iter().eq(1..=100_000), "its count has begun again");
    assert!(column(&rows, 3).into_iter().eq(0..100_000));
}

#[test]
fn alarms_ring_among_the_same_ticks_in_a_live_run_and_a_replay() {
    let Some(site) = site() else { return };
    let module = r#"s.wasm T* --config "alarm""#;
    let mut runner = live(&site, &format!("{module} {LIVE} --order time --wait 2s"));
    feed(&site, 0..20_000);
    let expected = replayed(&site, module);
    assert_eq!(expected.iter().filter(|line| line.starts_with("ALARM")).count(), 200);
    wait_for(&site, &mut runner, "out", &expected);
    assert_eq!(stop(runner)["late"], 0);
    assert_eq!(replayed(&site, r#"s.so T* --config "alarm" --allow-native"#), expected);
}

#[test]
fn transform_takes_rows_of_any_width() {
    let Some(site) = site() else { return };
    site.run(0, &["table", "create", "wide", "--fields", "a,b,c,d,e,f,g:2"]).code(0);
    let module = r#"s.wasm * --table wide --config "rows""#;
    let mut runner = live(&site, &format!("{module} {LIVE} --order time --wait 2s"));
    let line = |row: u64| {
        let last = if row.is_multiple_of(3) { String::new() } else { row.to_string() };
        format!("R{},{},1,,,,,,{last}\n", row % 20, START_NS + row / 7)
    };
    let file = site.path().join("wide.csv");
    let lines = String::from_iter((0..9000).map(line));
    fs::write(&file, format!("symbol,time,a,b,c,d,e,f,g\n{lines}")).expect("a file");
    site.feed_with(&file, &["--table=wide"]).wait(LONG).code(0);
    let expected = replayed(&site, module);
    assert!(column(&expected, 3).into_iter().eq((0..9000u64).filter(|it| !it.is_multiple_of(3))));
    wait_for(&site, &mut runner, "out", &expected);
    assert_eq!(stop(runner)["input"], 9000);
    run(&site, "bars.wasm * --table wide --replay").code(1).reports(&["this table has rows"]);
}

#[test]
fn copied_ticks_give_the_same_books_and_bars() {
    let Some(site) = site() else { return };
    let us = site.path().join("us.csv");
    let lines = "20240809,9:30:00,N,US,O,1000,50\n20240809,9:30:05,D,US,I,12,53\n";
    fs::write(&us, format!("DATE,TIME_M,EX,SYM_ROOT,TR_SCOND,SIZE,PRICE\n{lines}"))
        .expect("a file");
    let real = data::real_file("es-mbo-2024-05-08.dbn.zst");
    for file in real.iter().chain([&us]) {
        site.feed(file).wait(LONG).code(0);
    }
    let listed = site.run(0, &["query", "last", "*", "--csv"]).code(0).stdout;
    let runner = live(&site, &format!(r#"s.wasm * --config "copy" {LIVE}"#));
    stop(runner);
    for line in sorted(&listed) {
        let name = line.split(',').next().expect("a symbol");
        let mut queries = vec!["ohlcv --interval 1m", "trades --limit 100"];
        queries.push(if name == "US" { "ohlcv --venue N" } else { "book --depth 1000" });
        for query in queries {
            let [own, copied] =
                [name.into(), format!("c{name} --table out")].map(|symbol: String| {
                    let words = format!("query {query} {symbol} --csv");
                    site.run(0, &Vec::from_iter(words.split(' '))).code(0).stdout
                });
            assert_eq!(copied.replace(&format!("c{name},"), &format!("{name},")), own, "{query}");
        }
    }
    let to_itself = r#"--config "copy" --name own --into 0 --state own --from 0"#;
    run(&site, &format!("s.wasm * {to_itself}")).code(1).reports(&["its own output of any"]);
    run(&site, &format!("s.wasm US cUS {to_itself}")).code(1).reports(&["its own output of cUS"]);
}

#[test]
fn unruly_transform_is_stopped_with_a_reason_and_stores_nothing_of_its_batch() {
    let Some(site) = site() else { return };
    feed(&site, 0..6000);
    for (mode, words) in [
        ("trap", "unreachable"),
        ("loop", "interrupted after 300 ms"),
        ("flood", "emits too much for one batch"),
        ("fail", "it gives up"),
        ("fine", "has more decimals than the field x"),
        ("name", "\"a,b\": a symbol name has no commas"),
        ("tick", "emits plain ticks"),
        ("rubbish", "output is malformed"),
        ("unheeded", "the message has 4294967295 bytes"),
        ("stuck", "an alarm has set one that is not later"),
    ] {
        let module = format!(r#"s.wasm T* --config "{mode}" --limit event=300ms,msg=1MiB"#);
        run(&site, &format!("{module} --replay --csv")).code(1).reports(&[words]);
    }
    for _ in 0..2 {
        run(&site, &format!(r#"s.wasm T* --config "trap" {LIVE}"#))
            .code(1)
            .reports(&["unreachable"]);
        let prices = column(&stored(&site, "out"), 3);
        assert!((1..5000).contains(&prices.len()) && prices.iter().zip(0..).all(|(a, b)| *a == b));
    }
    let mended = r#"s.wasm T* --config "merge""#;
    let rebuilt = format!("{mended} --name mine --into out --state state --rebuild-from 0");
    wait_for(&site, &mut live(&site, &rebuilt), "out", &replayed(&site, mended));

    let native = r#"s.so T* --config "merge" --allow-native --name so --into so --state so"#;
    run(&site, native).code(1).reports(&["has to answer ZP_EV_EXPORT_STATE"]);
    let [module, file] = [site.path().join("s.wasm"), trades(&site, 0..100)];
    let [module, file] = [&module, &file].map(|path| path.to_str().expect("a path"));
    let tried =
        harness::run(["plugin", "try", module, "--config=\"batches\"", "--input", file], LONG);
    tried.code(1).reports(&["depends on how its input is divided"]);
}
