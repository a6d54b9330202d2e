//! Runs the commands in README and in the pages under `docs/`.
//!
//! Each block of shell commands runs in bash beside a cluster of three nodes with journals, whose
//! addresses replace those of the page. A command that would start a node only prints its
//! configuration. Other programs (compilers, package managers, Kubernetes) are stand-ins that do
//! nothing. `demo` and `gateway`, which may never end, only parse their flags. No command can reach
//! another machine.

use std::fmt::Write as _;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use zepto_tests::harness::{Cluster, LONG, Process, binary, preload, skipped, system};

/// Commands that this cluster refuses, and the reason that it prints.
const REFUSED: &[(&str, &str)] = &[
    ("whoami --secret-file", "this node has no cluster secret"),
    ("member remove c", "c is not dead"),
    (" zepto-data/c ", "there is no journal in zepto-data/c"),
    ("recover --without", "leads the control log, so there is a majority"),
    ("plugin reload k8s", "this node has no plugins"),
    ("plugin deploy --undo", "is deployed"),
    ("plugin deploy", "--allow-deploy"),
    ("--plugin k8s.wasm", "outside a pod"),
    (" 812 ", "there is no job 812"),
    ("--strategy migrate-load", "has no migration strategy"),
    ("snapshot verify", "is not a complete snapshot"),
    ("snapshot restore", "is not a complete snapshot"),
    ("snapshot delete", "no node has a snapshot"),
    ("snapshot cancel-return", "no ticks are returning"),
    ("snapshot cancel", "no snapshot is being written"),
];
/// Commands whose answers a page states, and a part of each answer.
const ANSWERS: &[(&str, &str)] = &[("query vwap ESU4", "5300.25")];
/// A cluster for `plugin try`.
const EVENT: &str = r#"{"nodes": [{"id": "a", "state": "active"}, {"id": "b", "state": "active"}],
    "partitions": [{"id": 0, "owner": "a"}, {"id": 1, "owner": "a"}]}"#;
/// Programs that the pages use and that this test replaces.
const STAND_INS: &[&str] = &[
    "apt-get", "c++", "cargo", "cc", "clang", "cmake", "curl", "docker", "kubectl", "openssl",
    "pip", "sudo",
];
/// Runs `zepto-host` and notes the exit code, arguments and output.
const ZEPTO_HOST: &str = r#"#!/bin/sh
case "$1" in
    --*) set -- "$@" --print-config ;;
    demo | gateway) set -- "$@" --help ;;
esac
output=$("$PROGRAM" "$@" 2>&1)
code=$?
printf '%s %s => %s' "$code" "$*" "$output" | tr '\n' ' ' >>"$NOTES"
echo >>"$NOTES"
exit $code
"#;

fn top() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

/// The guide to feeds comes first, because other pages use its file and its tick.
fn pages() -> Vec<PathBuf> {
    let mut pages = vec![top().join("README.md")];
    for folder in ["docs", "docs/reference", "docs/dev"] {
        let entries = fs::read_dir(top().join(folder)).expect("the pages");
        pages.extend(entries.map(|entry| entry.expect("a page").path()));
    }
    pages.retain(|page| page.extension().is_some_and(|extension| extension == "md"));
    // It starts its own nodes; `host/python/tests/test_manual.py` runs it.
    pages.retain(|page| !page.ends_with("getting-started.md"));
    pages.sort();
    pages.sort_by_key(|page| !page.ends_with("docs/feeds.md"));
    pages
}

fn program(directory: &Path, name: &str, text: &str) {
    let file = directory.join(name);
    fs::write(&file, text).expect("a file");
    fs::set_permissions(file, fs::Permissions::from_mode(0o755)).expect("a program");
}

#[test]
fn every_documented_command_works() {
    let cluster = Cluster::start(&["--journal", "on"]);
    let place = cluster.path().join("docs");
    let programs = place.join("programs");
    let notes = place.join("notes");
    fs::create_dir_all(&programs).expect("a directory");
    STAND_INS.iter().for_each(|name| program(&programs, name, "#!/bin/sh\n"));
    program(&programs, "zepto-host", ZEPTO_HOST);
    program(&programs, "make", "#!/bin/sh\ncp ../mine.wasm my-nodes.wasm\necho {} >config.json\n");
    for name in ["mine.wasm", "two-nodes.wasm"] {
        fs::copy(top().join("plugins/static/static.wasm"), place.join(name)).expect("a plugin");
    }
    fs::write(place.join("plan.json"), EVENT).expect("a file");
    let path = format!("{}:{}", programs.display(), std::env::var("PATH").expect("a path"));
    let loopback = preload::compile("loopback", &place);
    let mut problems = String::new();
    for page in pages() {
        let mut text = fs::read_to_string(&page).expect("a page");
        for (address, node) in
            ["127.0.0.1:9000", "127.0.0.1:9001", "127.0.0.1:9002"].iter().zip(&cluster.nodes)
        {
            text = text.replace(address, &node.address);
        }
        let blocks = text.split("```sh\n").skip(1).filter_map(|rest| rest.split("```").next());
        let mut shown = 0;
        for block in blocks {
            shown += block.matches("zepto-host ").count();
            let mut command = Command::new("bash");
            command.args(["-c", block]).current_dir(&place).env("PATH", &path);
            command.env("HOME", &place).env("PROGRAM", binary::path()).env("NOTES", &notes);
            // A command without an address must not reach a node that runs on the default port.
            command.env("ZEPTO_AT", &cluster.nodes[0].address).env("LD_PRELOAD", &loopback);
            Process::spawn(command).wait(LONG);
        }
        let done = fs::read_to_string(&notes).unwrap_or_default();
        assert_eq!(done.lines().count(), shown, "{} shows more:\n{done}", page.display());
        for line in done.lines() {
            let (code, rest) = line.split_once(' ').expect("a code");
            let (command, output) = rest.split_once(" => ").expect("a command");
            let refusal = REFUSED.iter().find(|(refused, _)| command.contains(refused));
            let answer = ANSWERS.iter().find(|(asked, _)| command.contains(asked));
            let is_right = match refusal {
                Some((_, words)) => code != "0" && output.contains(words),
                None => code == "0" && answer.is_none_or(|(_, part)| output.contains(part)),
            };
            if !is_right {
                writeln!(problems, "{}: {line}", page.display()).expect("a text");
            }
        }
        fs::write(&notes, "").expect("a file");
    }
    assert!(problems.is_empty(), "{problems}");
}

/// Each command has an empty network of its own, so it reaches nobody even if the guard fails.
#[test]
fn commands_of_the_manual_cannot_leave_the_machine() {
    let without_network = ["--user", "--map-root-user", "--net"];
    if !system::works("unshare", &[&without_network[..], &["true"]].concat()) {
        return skipped("the guard of the manual's commands: its test needs user namespaces");
    }
    let directory = tempfile::tempdir().expect("a directory");
    let loopback = preload::compile("loopback", directory.path());
    for (host, line) in [
        ("192.0.2.1", "\"$0\" status --at 192.0.2.1:9000"),
        ("2001:db8::1", "\"$0\" status --at '[2001:db8::1]:9000'"),
        ("zepto.invalid", "\"$0\" status --at zepto.invalid:9000"),
        ("192.0.2.1", "echo >/dev/udp/192.0.2.1/9000"),
    ] {
        let mut command = Command::new("unshare");
        command.args(without_network).args(["bash", "-c", line]).arg(binary::path());
        command.env("LD_PRELOAD", &loopback);
        Process::spawn(command).wait_for(&format!("refused {host}: "), LONG);
    }
}
