//! `zepto-host demo`: its report, its exit codes, and that it leaves nothing behind.

use rustix::process::Signal;
use serde_json::{Value, json};
use std::fs;
use std::path::Path;
use std::process::Command;
use tempfile::TempDir;
use zepto_tests::harness::process::zepto_host;
use zepto_tests::harness::system::{Running, children, entries, is_running, segments_left};
use zepto_tests::harness::{Ended, LONG, Process, SOON, data, eventually};

/// The documented keys of the report of `--json`.
const KEYS: [&str; 16] = [
    "nodes",
    "sent",
    "acked",
    "stored",
    "lost",
    "duplicates",
    "mismatches",
    "ticks_per_s",
    "symbols",
    "seconds",
    "copies",
    "kill",
    "victim",
    "detection_ms",
    "failover_ms",
    "refilled_ms",
];

/// A demo whose temporary files all go into one directory, which a test checks afterwards.
fn demo(arguments: &[&str]) -> (Command, TempDir) {
    let directory = tempfile::tempdir().expect("a directory");
    let mut command = zepto_host(["demo"]);
    command.args(arguments).env("TMPDIR", directory.path());
    (command, directory)
}

#[track_caller]
fn run(arguments: &[&str]) -> Ended {
    let (command, directory) = demo(arguments);
    let ended = Process::spawn(command).wait(LONG);
    assert_nothing_left(directory.path());
    ended
}

#[track_caller]
fn assert_nothing_left(directory: &Path) {
    assert_eq!(entries(directory), Vec::<String>::new(), "temporary files are left");
    assert_eq!(segments_left(), Vec::<String>::new(), "shared memory is left");
}

/// A demo with its three nodes, during a feed that would take very long.
#[track_caller]
fn running() -> (Process, Vec<Running>, TempDir) {
    let (command, directory) = demo(&["--ticks", "1000000000", "--json"]);
    let demo = Process::spawn(command);
    demo.wait_for("demo: feeding", LONG);
    demo.wait_for(" acknowledged", SOON);
    let nodes = children(demo.id());
    assert_eq!(nodes.len(), 3, "{nodes:?}");
    (demo, nodes, directory)
}

#[track_caller]
fn assert_clean(report: &Value, ticks: u64) {
    for key in ["sent", "acked", "stored"] {
        assert_eq!(report[key], json!(ticks), "{key} in {report}");
    }
    for key in ["lost", "duplicates", "mismatches"] {
        assert_eq!(report[key], json!(0), "{key} in {report}");
    }
}

#[test]
fn real_csv_file_loses_nothing() {
    let Some((file, expected)) = data::real() else { return };
    let file = file.to_string_lossy();
    let report = run(&["--input", &file, "--json"]).code(0).last_json();
    assert_clean(&report, 2_062_415);
    assert_eq!(report["nodes"], 3);
    let symbols = expected["symbols"].as_object().expect("symbols").len();
    assert_eq!(report["symbols"], symbols);
}

#[test]
fn real_dbn_files_lose_nothing() {
    let files = [
        ("es-trades-2024-07-01.dbn.zst", 120),
        ("es-mbp1-2024-07-01.dbn.zst", 2_416),
        ("es-mbo-2024-05-08.dbn.zst", 13_796),
    ];
    for (name, ticks) in files {
        let Some(file) = data::real_file(name) else { return };
        let report = run(&["--input", &file.to_string_lossy(), "--json"]).code(0).last_json();
        assert_clean(&report, ticks);
        assert_eq!((&report["nodes"], &report["symbols"]), (&json!(3), &json!(1)), "{name}");
    }
}

#[test]
fn truncated_dbn_file_ends_demo() {
    let Some(file) = data::real_file("es-trades-2024-07-01.dbn.zst") else { return };
    let directory = tempfile::tempdir().expect("a directory");
    let cut = directory.path().join("cut.dbn");
    let whole = zstd::decode_all(fs::File::open(file).expect("a file")).expect("zstd data");
    fs::write(&cut, &whole[..whole.len() - 1]).expect("a file");
    let cut = cut.to_string_lossy();
    run(&["--input", &cut, "--json"]).code(1).reports(&["cut.dbn: record 120", "--skip-bad"]);
    let skipped = run(&["--input", &cut, "--skip-bad", "--json"]).code(0);
    let report = skipped.reports(&["1 malformed records skipped", "record 120"]).last_json();
    assert_clean(&report, 119);
}

#[test]
fn json_report_has_documented_keys() {
    let report = run(&["--ticks", "20000", "--symbols", "100", "--json"]).code(0).last_json();
    let keys = report.as_object().expect("an object").keys().map(String::as_str);
    let mut keys = keys.collect::<Vec<_>>();
    let mut promised = KEYS.to_vec();
    keys.sort_unstable();
    promised.sort_unstable();
    assert_eq!(keys, promised);
    assert_clean(&report, 20_000);
    assert!(report["ticks_per_s"].as_f64() > Some(0.0), "{report}");
    assert_eq!(report["copies"], 2);
    for key in ["kill", "victim", "detection_ms", "failover_ms", "refilled_ms"] {
        assert_eq!(report[key], Value::Null, "{key} in {report}");
    }
}

/// Runs a demo in which a node is killed or paused and starts again.
#[track_caller]
fn assert_failover(arguments: &[&str], kill: &str, victim: &str) -> Ended {
    let more = ["--ticks", "40000", "--symbols", "300", "--json"];
    let ended = run(&[arguments, &more].concat()).code(0);
    let report = ended.last_json();
    assert_clean(&report, 40_000);
    assert_eq!((&report["kill"], &report["copies"]), (&json!(kill), &json!(2)), "{report}");
    let named = report["victim"].as_str().expect("a name");
    assert!(victim.is_empty() || named == victim, "{report}");
    for key in ["detection_ms", "failover_ms", "refilled_ms"] {
        assert!(report[key].as_u64() > Some(0), "{key} in {report}");
    }
    // No node can take over before the other one is declared dead.
    assert!(report["failover_ms"].as_u64() >= report["detection_ms"].as_u64(), "{report}");
    ended
}

#[test]
fn failover_after_kill_loses_nothing() {
    let ended = assert_failover(&["--kill"], "sigkill", "");
    ended.reports(&["killed after", "declared DEAD after", "serves again at", "lost by sigkill"]);
}

#[test]
fn failover_after_pause_loses_nothing() {
    let ended = assert_failover(&["--kill=pause", "--victim", "node-2"], "pause", "node-2");
    ended.reports(&["stopped after", "found itself declared DEAD, and ended by itself"]);
}

#[test]
fn demo_that_kills_all_nodes_loses_nothing() {
    let ended = run(&["--kill=all", "--ticks", "40000", "--symbols", "300", "--json"]).code(0);
    let report = ended.reports(&["all nodes killed after", "in their journals"]).last_json();
    assert_clean(&report, 40_000);
    assert_eq!((&report["kill"], &report["victim"]), (&json!("all"), &Value::Null), "{report}");
    assert!(report["refilled_ms"].as_u64() > Some(0), "{report}");
}

/// A demo with `--kill=pause` and its three nodes, while one of them is paused.
#[track_caller]
fn paused() -> (Process, Vec<Running>, TempDir) {
    let (command, directory) = demo(&["--kill=pause", "--json"]);
    let demo = Process::spawn(command);
    demo.wait_for("demo: feeding", LONG);
    let nodes = children(demo.id());
    assert_eq!(nodes.len(), 3, "{nodes:?}");
    demo.wait_for(" stopped after ", LONG);
    (demo, nodes, directory)
}

#[test]
fn paused_node_ends_with_demo() {
    let (demo, nodes, directory) = paused();
    demo.signal(Signal::INT);
    demo.wait(SOON).code(130);
    assert!(!nodes.iter().any(|node| is_running(node.pid)), "a node outlives its demo");
    assert_nothing_left(directory.path());
    let (demo, nodes, _directory) = paused();
    demo.signal(Signal::KILL);
    drop(demo);
    eventually("its nodes have ended", SOON, || {
        (!nodes.iter().any(|node| is_running(node.pid))).then_some(())
    });
}

#[test]
fn kill_without_failover_is_refused() {
    let refused = |arguments: &[&str], reason: &str| {
        run(arguments).code(2).reports(&[reason]);
    };
    refused(&["--kill", "--nodes", "2"], "at least 3 nodes");
    refused(&["--kill", "--copies", "1"], "at least 3 nodes");
    refused(&["--kill", "--victim", "node-9"], "node-9");
    refused(&["--kill", "--ticks", "1000"], "at least 12,288 rows");
    refused(&["--copies", "4"], "3 nodes cannot hold 4 copies");
}

#[test]
fn seed_determines_the_ticks() {
    let answers = |seed: &str| {
        let ended = run(&["--ticks", "20000", "--symbols", "2000", "--seed", seed, "--json"]);
        let report = ended.code(0).last_json();
        assert_clean(&report, 20_000);
        // How many of 2,000 Zipf symbols occur depends only on the feed.
        report["symbols"].clone()
    };
    let first = answers("7");
    assert_eq!(answers("7"), first);
    assert_ne!(answers("8"), first);
}

#[test]
fn one_and_five_nodes_work() {
    for nodes in ["1", "5"] {
        let report = run(&["--nodes", nodes, "--ticks", "20000", "--json"]).code(0).last_json();
        assert_clean(&report, 20_000);
        assert_eq!(report["nodes"].to_string(), nodes);
    }
}

#[test]
fn malformed_line_ends_demo() {
    let directory = tempfile::tempdir().expect("a directory");
    let file = directory.path().join("bad.csv");
    let at = data::START_NS;
    let rows = format!("{at},A,trade,1.5,2\n{at},A,trade,x,2\n{at},B,bid,3,4\n");
    fs::write(&file, format!("{}{rows}", data::HEADER)).expect("a file");
    let file = file.to_string_lossy();
    run(&["--input", &file, "--json"]).code(1).reports(&["bad.csv:3", "`x`"]);
    let skipped = run(&["--input", &file, "--skip-bad", "--json"]).code(0);
    let report = skipped.reports(&["line 3", "`x`"]).last_json();
    assert_clean(&report, 2);
}

#[test]
fn killed_node_fails_the_demo() {
    let (demo, nodes, directory) = running();
    assert!(nodes.iter().all(|node| node.option("--journal") == Some("on")), "{nodes:?}");
    let victim = &nodes[1];
    let name = victim.option("--node-id").expect("its name").to_owned();
    let pid = rustix::process::Pid::from_raw(victim.pid.cast_signed()).expect("an id");
    rustix::process::kill_process(pid, Signal::KILL).expect("it runs");
    demo.wait(SOON).code(1).reports(&[&name, "signal"]);
    assert!(!nodes.iter().any(|node| is_running(node.pid)), "a node outlives its demo");
    assert_nothing_left(directory.path());
}

#[test]
fn ctrl_c_leaves_nothing_behind() {
    for signal in [Signal::INT, Signal::TERM] {
        let (demo, nodes, directory) = running();
        demo.signal(signal);
        demo.wait(SOON).code(130);
        assert!(!nodes.iter().any(|node| is_running(node.pid)), "a node outlives its demo");
        assert_nothing_left(directory.path());
    }
}

#[test]
fn closed_terminal_leaves_nothing_behind_unless_it_is_ignored() {
    for is_ignored in [false, true] {
        let (inner, directory) = demo(&["--ticks", "1000000000", "--json"]);
        let mut command = Command::new("env");
        command.arg(if is_ignored { "--ignore-signal=HUP" } else { "--default-signal=HUP" });
        command.arg(inner.get_program()).args(inner.get_args()).env("TMPDIR", directory.path());
        let demo = Process::spawn(command);
        demo.wait_for("demo: starting", SOON);
        demo.signal(Signal::HUP);
        if is_ignored {
            demo.wait_for(" acknowledged", LONG);
            demo.signal(Signal::INT);
        }
        demo.wait(SOON).code(130);
        assert_nothing_left(directory.path());
    }
}

#[test]
fn nodes_end_with_killed_demo() {
    let (demo, nodes, _directory) = running();
    demo.signal(Signal::KILL);
    drop(demo);
    eventually("its nodes have ended", SOON, || {
        (!nodes.iter().any(|node| is_running(node.pid))).then_some(())
    });
    assert_eq!(segments_left(), Vec::<String>::new());
}
