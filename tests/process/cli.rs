//! The command line: help, completions, default addresses, and errors without a node.

use std::net::TcpListener;
use zepto_tests::harness::process::zepto_host;
use zepto_tests::harness::{Host, LONG, Process, SOON, data, run};

const COMMANDS: [&str; 21] = [
    "run",
    "doctor",
    "demo",
    "feed",
    "query",
    "symbols",
    "export",
    "watch",
    "replay",
    "delete",
    "status",
    "rebalance",
    "drain",
    "member",
    "pin",
    "unpin",
    "weight",
    "zone",
    "recover",
    "journal",
    "completions",
];

#[test]
fn every_command_has_help() {
    let help = run(["--help"], SOON).code(0).stdout;
    for command in COMMANDS {
        assert!(help.contains(command), "{command} is not in the help:\n{help}");
        let help = run([command, "--help"], SOON).code(0).stdout;
        assert!(help.contains("Usage:") && help.lines().count() > 5, "{command}:\n{help}");
    }
    let version = run(["--version"], SOON).code(0).stdout;
    assert!(version.starts_with("zepto-host "), "{version}");
}

#[test]
fn help_fits_a_screen_and_run_has_the_flags_of_a_node() {
    let help = |arguments: &[&str]| {
        let mut command = zepto_host(arguments);
        command.env("COLUMNS", "80");
        Process::spawn(command).wait(SOON).code(0).stdout
    };
    for flag in ["--help", "-h"] {
        let help = help(&[flag]);
        let width = help.lines().map(str::len).max();
        assert!(help.lines().count() <= 35 && width <= Some(80), "{help}");
    }
    let of_run = help(&["run", "--help"]);
    for flag in ["--node-id", "--listen", "--seed", "--memory", "--plugin", "--config", "--log"] {
        assert!(of_run.contains(flag), "{flag} is not in:\n{of_run}");
    }
}

#[test]
fn address_comes_from_the_flag_or_else_the_environment() {
    let directory = tempfile::tempdir().expect("a directory");
    let node = Host::start("a", &directory.path().join("a"), &[], &[]);
    node.wait_ready();
    let gone = TcpListener::bind("127.0.0.1:0").expect("a port").local_addr().expect("its address");
    let with = |addresses: &str, arguments: &[&str]| {
        let mut command = zepto_host(arguments);
        command.env("ZEPTO_AT", addresses);
        Process::spawn(command).wait(LONG)
    };
    let made = data::make(directory.path(), 100);
    let both = format!("{gone},{}", node.address);
    with(&both, &["feed", &made.file.to_string_lossy()]).code(0);
    assert_eq!(with(&both, &["query", "count"]).code(0).stdout, "100\n");
    assert_eq!(with(&both, &["status", "--json"]).code(0).json()["name"], "a");
    with(&node.address, &["member", "list"]).code(0);
    let gone = gone.to_string();
    with(&gone, &["status"]).code(3).reports(&[&gone]);
    with(&node.address, &["status", "--at", &gone]).code(3).reports(&[&gone]);
}

#[test]
fn journal_is_switched_on_and_ticks_are_deleted_only_with_yes() {
    let directory = tempfile::tempdir().expect("a directory");
    let node = Host::start("a", &directory.path().join("a"), &[], &["--journal", "off"]);
    node.wait_ready();
    let made = data::make(directory.path(), 100);
    let file = made.file.to_string_lossy();
    let feed = |more: &[&str]| run([&["feed", &file, "--to", &node.address], more].concat(), LONG);
    let state = || node.run(&["status", "--json"]).code(0).json()["journal"]["state"].clone();
    feed(&["--durability", "synced"]).code(1).reports(&["zepto-host journal on"]);
    feed(&["--durability", "synced", "--memory-only"]).code(2).reports(&["--memory-only"]);
    assert_eq!((state(), node.ticks()), ("off".into(), 0));
    node.run(&["journal", "on"]).code(0);
    assert_eq!(state(), "on");
    let nodes = &node.run(&["journal", "status", "--json"]).code(0).json()["nodes"];
    assert!(nodes[0]["name"] == "a" && nodes[0]["journal"]["state"] == "on", "{nodes}");
    feed(&["--durability", "synced"]).code(0);

    let delete = |words: &[&str]| node.run(&[&["delete", "--json"], words].concat());
    delete(&["--yes"]).code(2).reports(&["SYMBOL"]);
    delete(&["--yes", "--all-symbols", "A"]).code(2).reports(&["--all-symbols"]);
    let backwards = ["--yes", "--all-symbols", "--from", "2024-08-09", "--to", "2024-08-08"];
    delete(&backwards).code(2).reports(&["--from is not before --to"]);
    delete(&["--yes", "no-such-name"]).code(1).reports(&["no-such-name"]);
    let counted = delete(&["--all-symbols"]).code(0).json();
    assert!(counted["ticks"] == 100 && counted["deleted"] == false, "{counted}");
    assert_eq!(node.ticks(), 100);
    let deleted = delete(&["--all-symbols", "--yes"]).code(0).json();
    assert!(deleted["ticks"] == 100 && deleted["deleted"] == true, "{deleted}");
    assert_eq!(node.run(&["query", "count"]).code(0).stdout, "0\n");
}

#[test]
fn completions_exist_for_common_shells() {
    for shell in ["bash", "zsh", "fish"] {
        let script = run(["completions", shell], SOON).code(0).stdout;
        assert!(script.contains("zepto-host") && script.contains("node-id"), "{shell}");
    }
    run(["completions", "tcsh-of-1983"], SOON).code(2);
}

#[test]
fn unreachable_node_has_own_exit_code() {
    let gone = TcpListener::bind("127.0.0.1:0").expect("a port").local_addr().expect("its address");
    let gone = gone.to_string();
    let directory = tempfile::tempdir().expect("a directory");
    let made = data::make(directory.path(), 100);
    let file = made.file.to_string_lossy();
    run(["status", "--at", &gone], SOON).code(3).reports(&[&gone]);
    run(["query", "summary", "--at", &gone], SOON).code(3).reports(&[&gone]);
    run(["symbols", "--at", &gone], SOON).code(3).reports(&[&gone]);
    run(["export", "--at", &gone], SOON).code(3).reports(&[&gone]);
    run(["feed", &file, "--to", &gone], SOON).code(3).reports(&[&gone]);
    run(["status", "--at", "no-such-host.invalid:1"], SOON).code(3).reports(&["no-such-host"]);
    run(["status", "--at", "nonsense"], SOON).code(3).reports(&["nonsense"]);
    run(["query", "median", "A", "--at", &gone], SOON).code(2).reports(&["median"]);
    run(["query", "last", "--at", &gone], SOON).code(2).reports(&["symbol"]);
}

#[test]
fn foreign_protocol_is_an_error() {
    let other = TcpListener::bind("127.0.0.1:0").expect("a port");
    let at = other.local_addr().expect("its address").to_string();
    let server = std::thread::Builder::new().spawn(move || {
        use std::io::Write;
        while let Ok((mut stream, _)) = other.accept() {
            // The client may have disconnected already.
            drop(stream.write_all(b"HTTP/1.1 400 Bad Request\r\n\r\n"));
        }
    });
    drop(server.expect("a thread"));
    let status = run(["status", "--at", &at], SOON);
    assert!(matches!(status.status.code(), Some(1 | 3)), "{status:?}");
    status.reports(&[&at]);
}
