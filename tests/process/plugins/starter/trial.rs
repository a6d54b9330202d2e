//! `plugin try` with stock plugins, a real snapshot, plugins that fail, and wrong arguments.

use crate::plugins::versions::Version;
use crate::plugins::{ENDLESS, write};
use rustix::process::Signal;
use serde_json::json;
use std::path::Path;
use zepto_tests::harness::process::zepto_host;
use zepto_tests::harness::{Ended, Host, LONG, Process, SOON, Site, data, eventually, run, system};

fn tried(arguments: &[&str]) -> Ended {
    run([&["plugin", "try"], arguments].concat(), LONG)
}

fn text(path: &Path) -> &str {
    path.to_str().expect("a plain path")
}

#[test]
fn strategy_is_asked_about_an_example_or_a_file() {
    let directory = tempfile::tempdir().expect("a directory");
    let strategy = ["migrate-steady.wasm", "--limit", "migrate-steady:event=10s"];
    let shown = tried(&strategy).code(0).stdout;
    assert!(
        shown.contains("PARTITION") && shown.ends_with("a node would accept the plan\n"),
        "{shown}"
    );
    let cluster = json!({"nodes": [{"id": "x", "used_bytes": 20}, {"id": "y"}],
        "partitions": [{"id": 7, "owner": "x", "bytes": 10},
                       {"id": 8, "owner": "x", "bytes": 10}]});
    let event = write(&directory.path().join("plan.json"), cluster.to_string().as_bytes());
    let plan =
        tried(&[&strategy[..], &["--event", text(&event), "--json"]].concat()).code(0).json();
    assert_eq!(plan["moves"][0]["to"], "y", "{plan}");
    for key in ["why", "parallel", "ask_again_s", "micros", "rest", "stays"] {
        assert!(!plan[key].is_null(), "{key}: {plan}");
    }
    tried(&["static.wasm", "--event", text(&event)]).code(1).reports(&["not a migration strategy"]);
    write(&event, b"{\"nodes\": 1}");
    tried(&["static.wasm", "--event", text(&event)]).code(1).reports(&["has an example"]);
    tried(&["static.wasm", "--config", "{"]).code(1).reports(&["--config is not JSON"]);
    tried(&["static.wasm", "--snapshot", text(directory.path())])
        .code(1)
        .reports(&["manifest.json"]);
}

#[test]
fn hook_is_told_about_a_real_snapshot() {
    let directory = tempfile::tempdir().expect("a directory");
    let node = Host::start("a", &directory.path().join("a"), &[], &["--copies", "1"]);
    let made = data::make(directory.path(), 100);
    run(["feed", text(&made.file), "--to", &node.address], SOON).code(0);
    node.run(&["snapshot", "create", "--label", "quarantine"]).code(0);
    let base = directory.path().join("a/snapshots");
    let names = system::entries(&base);
    let snapshot =
        base.join(names.iter().find(|name| name.ends_with("quarantine")).expect("a snapshot"));
    node.kill();
    let arguments = ["snapshot-veto.wasm", "--limit", "event=10s", "--snapshot", text(&snapshot)];
    let shown = tried(&arguments).code(0).stdout;
    let rows: Vec<Vec<&str>> =
        shown.lines().map(|line| line.split_whitespace().take(2).collect()).collect();
    let expected = [
        ["begin", "ok"],
        ["prepared", "ok"],
        ["commit", "ok"],
        ["kept", "ignored"],
        ["delete", "ok"],
        ["restore", "veto:"],
    ];
    assert_eq!(rows[1..], expected, "{shown}");
    run(["snapshot", "verify", text(&snapshot)], SOON).code(0);
}

#[test]
fn fault_ends_the_trial() {
    let directory = tempfile::tempdir().expect("a directory");
    let module = wat::parse_str(ENDLESS).expect("a module");
    let file = write(&directory.path().join("endless.wasm"), &module);
    tried(&[text(&file), "--wait", "1h"]).code(1).reports(&["it has failed"]);
}

#[test]
fn interrupted_trial_leaves_nothing() {
    let directory = tempfile::tempdir().expect("a directory");
    let mut command = zepto_host(["plugin", "try", "static.wasm", "--wait", "1h"]);
    command.args(["--limit", "event=10s", "--log", "info"]).env("TMPDIR", directory.path());
    let trial = Process::spawn(command);
    trial.wait_for("opened", LONG);
    eventually("its directory", SOON, || system::entries(directory.path()).pop());
    trial.signal(Signal::INT);
    trial.wait(SOON).code(130);
    assert_eq!(system::entries(directory.path()), [""; 0]);
}

#[test]
fn trap_at_the_stop_is_a_failure() {
    let site = Site::new(1);
    let path = Version::with(&site, "TRAP", "0x101").path;
    tried(&[&path]).code(1).reports(&["failed at its stop: trap"]);
}
