//! `zepto-host doctor`. The RDMA devices of `tests/guest` test the rest of it.

use serde_json::Value;
use std::fs;
use std::io::ErrorKind;
use std::net::TcpListener;
use std::path::Path;
use std::process::Command;
use zepto_tests::harness::{Host, LONG, Process, binary};

/// Runs a script in a folder, in which `doctor` stands for the command.
#[track_caller]
fn report(folder: &Path, script: &str, code: i32) -> Value {
    let script = format!(r#"doctor() {{ "$0" doctor --json --node-id a "$@"; }}; {script}"#);
    let mut shell = Command::new("sh");
    shell.args(["-ec", &script]).arg(binary::path()).current_dir(folder);
    let report = Process::spawn(shell).wait(LONG).code(code).json();
    assert_eq!(report["ok"], code == 0);
    report
}

#[track_caller]
fn assert_finds(report: &Value, level: &str, check: &str, words: &str) {
    let mut findings = report["findings"].as_array().expect("a list").iter();
    let is_it = |it: &Value| {
        it["level"] == level && it["check"] == check && it["text"].to_string().contains(words)
    };
    assert!(findings.any(is_it), "no {level} of {check} with {words:?}: {report:#}");
}

#[test]
fn doctor_leaves_no_file_and_calls_no_seed() {
    let folder = tempfile::tempdir().expect("a directory");
    let seed = TcpListener::bind("127.0.0.1:0").expect("a port");
    let script =
        format!("doctor --transport ucx --seed {}", seed.local_addr().expect("its address"));
    let report = report(folder.path(), &script, 0);
    assert_finds(&report, "ok", "ucx", "UCX 1.");
    assert_eq!(fs::read_dir(folder.path()).expect("the directory").count(), 0);
    seed.set_nonblocking(true).expect("a socket");
    assert_eq!(seed.accept().expect_err("no connection").kind(), ErrorKind::WouldBlock);
    assert_finds(&report, "warning", "ucx", "RDMA devices: none");
}

#[test]
fn doctor_runs_beside_its_node() {
    let folder = tempfile::tempdir().expect("a directory");
    let node = Host::start("a", &folder.path().join("a"), &[], &[]);
    node.wait_ready();
    let script = format!("doctor --data-dir a --listen {}", node.address);
    assert_finds(&report(folder.path(), &script, 0), "ok", "address", &node.address);
    node.run(&["status"]).code(0);
}

#[test]
fn doctor_names_each_fault_with_its_remedy() {
    let folder = tempfile::tempdir().expect("a directory");
    let aborting = "echo 'void abort(void); __attribute__((constructor)) void f(void) { abort(); }' \
                    | cc -shared -fPIC -xc -o bad.so -; doctor --transport ucx --ucx-library ./bad.so";
    for (script, level, check, words) in [
        ("ulimit -n 500; doctor", "warning", "open-files", "ulimit -n"),
        ("doctor --memory 900000GiB", "warning", "memory", "lower --memory"),
        ("doctor --memory 900000GiB", "warning", "journal", "make room"),
        ("doctor --cores 1000", "error", "cores", "1000"),
        ("doctor --secret-file missing", "error", "address", "missing"),
        ("doctor --admin 0.0.0.0:1", "error", "address", "insecure"),
        ("touch file; doctor --data-dir file/a", "error", "data-dir", "choose another"),
        ("echo 'journal.dir = \"file\"' >c; doctor --config c", "error", "journal", "in file"),
        ("doctor --transport ucx --ucx-library ./none.so", "error", "ucx", "libucx0"),
        (aborting, "error", "ucx", "SIGABRT"),
    ] {
        assert_finds(
            &report(folder.path(), script, (level == "error").into()),
            level,
            check,
            words,
        );
    }
}
