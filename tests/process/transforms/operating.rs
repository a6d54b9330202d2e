//! What an operator meets: order, metrics, a lost folder, a change, and a gap.

use super::{STEP_NS, command, feed, live, replayed, run, stop, stored, wait_for};
use crate::journal::{in_memory, journaled};
use std::collections::BTreeSet;
use std::fs;
use std::io::{Read, Write};
use std::net::TcpStream;
use zepto_tests::harness::data::START_NS;
use zepto_tests::harness::{LONG, Process, eventually, system};

const LIVE: &str = "--name bars --into bars --state state";

/// The value of a metric of a runner with `--metrics`.
fn metric(runner: &Process, name: &str) -> f64 {
    let said = runner.stderr();
    let address = said.split("metrics at http://").nth(1).and_then(|it| it.split('/').next());
    let mut connection = TcpStream::connect(address.expect("an address")).expect("a connection");
    connection.write_all(b"GET /metrics HTTP/1.1\r\nHost: localhost\r\n\r\n").expect("a request");
    let mut page = String::new();
    connection.read_to_string(&mut page).expect("a page");
    let value =
        |line: &str| line.strip_prefix("zepto_transform_")?.strip_prefix(name)?.trim().parse().ok();
    page.lines().find_map(value).unwrap_or_else(|| panic!("{name} in {page}"))
}

#[test]
fn live_bars_of_time_are_those_of_a_replay_and_late_ticks_are_counted() {
    let site = journaled(2, "");
    let bars = r#"bars.wasm T* --config {"interval":"100ms"}"#;
    feed(&site, 0..5000);
    let flags = "--from 0 --order time --wait 2s --metrics 127.0.0.1:0";
    let mut runner = live(&site, &format!("{bars} {LIVE} {flags}"));
    // An hour later, so that these are not late however slow the test is.
    feed(&site, 3_600_000..3_605_000);
    // No tick follows the last bars, so only time closes them.
    wait_for(&site, &mut runner, "bars", &replayed(&site, bars));
    eventually("the counts", LONG, || (metric(&runner, "input_total") == 10_000.0).then_some(()));
    assert_eq!(
        ["late_total", "errors_total", "live"].map(|it| metric(&runner, it)),
        [0.0, 0.0, 1.0]
    );
    assert!(metric(&runner, "lag_seconds") > 86_400.0);

    feed(&site, 6000..6010);
    runner.wait_for("came late", LONG);
    wait_for(&site, &mut runner, "bars", &replayed(&site, bars));
    assert_eq!(stop(runner)["late"], 10);
    let names = site.run(0, &["producers", "--json"]).code(0).json();
    assert_eq!(names["producers"][0]["name"], "bars");
    assert!(names["producers"][0]["position"].as_u64() >= Some(10_010), "{names}");
}

#[test]
fn lost_folder_and_changes_are_refused_until_a_rebuild_replaces_the_output() {
    let site = journaled(1, "");
    let [ones, twos] = [1, 2].map(|count| format!(r#"bars.wasm T* --config {{"count":{count}}}"#));
    let mut runner = live(&site, &format!("{ones} {LIVE}"));
    feed(&site, 0..2000);
    wait_for(&site, &mut runner, "bars", &replayed(&site, &ones));
    for (words, why) in [
        (format!("{twos} {LIVE}"), "began with another --config"),
        (format!("{ones} T1 {LIVE}"), "another choice of symbols"),
        (format!("{ones} {LIVE} --order time"), "another --order"),
        (format!("{ones} --name bars --into other --state state"), "another --into"),
        (format!("{ones} --name other --into bars --state state"), "belongs to the transform"),
        (format!("{ones} --name bars --into bars --state lost"), "if the folder is lost"),
        (format!("{ones} --name other --into 7 --state other"), "has plain ticks"),
    ] {
        run(&site, &words).code(1).reports(&[why]);
    }
    assert!(runner.is_running(), "a command that is refused fences nobody");
    let [state, copy] = ["state", "copy"].map(|name| site.path().join(name).display().to_string());
    assert!(system::works("cp", &["-r", &state, &copy]));
    feed(&site, 2000..4000);
    wait_for(&site, &mut runner, "bars", &replayed(&site, &ones));
    stop(runner);
    let of_copy = format!("{ones} --name bars --into bars --state copy");
    run(&site, &of_copy).code(1).reports(&["is an old copy"]);

    let from_ns = START_NS + 1000 * STEP_NS;
    let other = site.path().join("other.csv");
    fs::write(&other, format!("symbol,time,open\nOTHER,{from_ns},1\n")).expect("a file");
    site.feed_with(&other, &["--table=bars"]).wait(LONG).code(0);
    let mut expected = stored(&site, "bars");
    expected.retain(|line| line.starts_with("OTHER"));
    expected.extend(replayed(&site, &format!("{ones} --to {from_ns}")));
    expected.extend(replayed(&site, &format!("{twos} --from {from_ns}")));
    expected.sort_unstable();
    fs::remove_dir_all(state).expect("a folder");
    let rebuild = format!("{twos} {LIVE} --rebuild-from {from_ns}");
    run(&site, &rebuild).code(1).reports(&["--replace-all to delete 3,000 rows"]);
    let runner = live(&site, &format!("{rebuild} --replace-all"));
    runner.wait_for("keeps what it had of 1 symbol, such as \"OTHER\"", LONG);
    drop(runner);
    wait_for(&site, &mut live(&site, &format!("{twos} {LIVE}")), "bars", &expected);
    run(&site, &of_copy).code(1).reports(&["another folder has taken this name"]);
    site.run(0, &["producers", "--forget", "bars"]).code(0);
    run(&site, &format!("{twos} {LIVE}")).code(1).reports(&["has forgotten this name"]);
}

#[test]
fn rebuild_replaces_its_own_rows_and_none_of_another_writer() {
    let site = journaled(1, "");
    let bars = |count: u64| format!(r#"bars.wasm T* --config {{"count":{count}}}"#);
    feed(&site, 0..2000);
    // Each runner is killed, so that its last output is only in its log.
    for (count, begin) in [(1, "--from"), (2, "--rebuild-from"), (3, "--rebuild-from")] {
        let words = format!("{} --name bars --into bars --state state {begin} 0", bars(count));
        let _runner = live(&site, &words);
        let expected = replayed(&site, &bars(count));
        eventually("the new output", LONG, || (stored(&site, "bars") == expected).then_some(()));
    }
    let mine = site.path().join("mine.csv");
    fs::write(&mine, format!("symbol,time,open\nT7,{},1\n", START_NS + 1)).expect("a file");
    site.feed_with(&mine, &["--table=bars"]).wait(LONG).code(0);
    let before = stored(&site, "bars");
    let words = format!("{} --name bars --into bars --state state --rebuild-from 0", bars(4));
    run(&site, &words).code(1).reports(&["rows of \"T7\"", "another writer"]);
    assert_eq!(stored(&site, "bars"), before);
}

#[test]
fn folder_stays_bounded_and_keeps_the_module_of_its_release() {
    let site = journaled(1, "");
    let bars = r#"bars.wasm T* --config {"count":1000}"#;
    let words = format!("{bars} {LIVE} --max-log 1MiB --metrics 127.0.0.1:0");
    let mut runner = live(&site, &words);
    feed(&site, 0..300_000);
    wait_for(&site, &mut runner, "bars", &replayed(&site, bars));
    stop(runner);
    let state = site.path().join("state/zepto-run-1");
    assert_eq!(
        BTreeSet::from_iter(system::entries(&state)),
        ["module.wasm", "output", "state"].map(String::from).into()
    );
    let bytes = fs::metadata(state.join("state")).expect("a file").len();
    assert!(bytes < 6 << 20, "{bytes} bytes are left of 19 MB");

    // As an earlier release would have left it: the same code, with an empty section more.
    let earlier = [fs::read(state.join("module.wasm")).expect("a module"), vec![0, 1, 0]].concat();
    fs::write(site.path().join("bars.wasm"), &earlier).expect("a file");
    run(&site, &words).code(1).reports(&["began with another module"]);
    stop(live(&site, &format!("{words} --rebuild-from 0")));
    fs::rename(site.path().join("bars.wasm"), site.path().join("state/zepto-run-2/module.wasm"))
        .expect("a file");
    assert!(live(&site, &words).stderr().contains("bars.wasm of an earlier release"));
}

#[test]
fn gap_in_the_input_stops_a_transform() {
    let site = in_memory(1, "[retention]\nticks_per_symbol = 1000\n");
    let words = format!(r#"bars.wasm T* --config {{"count":100}} {LIVE}"#);
    stop(live(&site, &words));
    feed(&site, 0..400_000);
    eventually("retention drops the first ticks", LONG, || {
        let first = site.run(0, &["export", "--to", &(START_NS + 100 * STEP_NS).to_string()]);
        (first.status.success() && first.stdout.lines().count() <= 1).then_some(())
    });
    for _ in 0..2 {
        let ended = Process::spawn(command(&site, &words)).wait(LONG);
        ended.code(1).reports(&["the input has a gap", "retention", "--rebuild-from"]);
    }
}

#[test]
fn rebuild_deletes_no_output_whose_input_is_gone() {
    let site = journaled(1, "");
    let bars = r#"bars.wasm T* --config {"interval":"100ms"}"#;
    feed(&site, 0..4000);
    let mut runner = live(&site, &format!("{bars} {LIVE} --from 0"));
    let expected = replayed(&site, bars);
    wait_for(&site, &mut runner, "bars", &expected);
    let from = (START_NS + 2000 * STEP_NS).to_string();
    site.run(0, &["delete", "--all-symbols", "--to", &from, "--yes"]).code(0);
    runner.wait_for("their output stays", LONG);
    let refused = run(&site, &format!("{bars} {LIVE} --rebuild-from 0"));
    refused.code(1).reports(&["whose input is no longer stored", "a later time"]);
    stop(runner);
    let mut runner =
        live(&site, &format!("{bars} {LIVE} --rebuild-from {from} --metrics 127.0.0.1:0"));
    let rebuilt = replayed(&site, bars).len() as f64;
    eventually("the bars", LONG, || (metric(&runner, "output_total") == rebuilt).then_some(()));
    wait_for(&site, &mut runner, "bars", &expected);
}

#[test]
fn tick_from_the_future_makes_no_other_late() {
    for order in ["arrival", "time"] {
        let site = journaled(1, "");
        let bars = r#"bars.wasm T* --config {"interval":"100ms"}"#;
        let file = site.path().join("wrong.csv");
        fs::write(&file, "time,symbol,price,size\n2200-01-01T00:00:00Z,T99,1,1\n").expect("a file");
        site.feed(&file).wait(LONG).code(0);
        feed(&site, 0..1000);
        let mut runner = live(&site, &format!("{bars} {LIVE} --from 0 --order {order} --wait 2s"));
        runner.wait_for("\"T99\" has the time 2200-01-01", LONG);
        feed(&site, 3_600_000..3_601_000);
        wait_for(&site, &mut runner, "bars", &replayed(&site, &format!("{bars} --to 2100-01-01")));
        assert_eq!(stop(runner)["late"], 0, "{order}");
    }
}
