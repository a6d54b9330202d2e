//! Compiles the C and C++ of the guide and its reference, and runs it against real nodes.
//!
//! The blocks of one language are the body of one `main`. Its output must be that of the
//! `// prints:` comments, and the ticks that it stores must be complete. No program gets another
//! address than those of this test's nodes.

use crate::capi::{build, top};
use serde_json::Value;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;
use zepto_tests::harness::{Host, LONG, Process, preload};

/// The year 2000. An earlier time was not set, or is not in nanoseconds.
const EARLIEST_NS: u64 = 946_684_800_000_000_000;
/// The reference continues the program of the guide.
const PAGES: [&str; 2] = ["docs/c-and-cpp.md", "docs/reference/c-and-cpp.md"];

/// The blocks of a page in one language, one after another.
fn blocks(page: &str, language: &str) -> String {
    let text = fs::read_to_string(top().join(page)).expect("a page");
    let fence = format!("```{language}\n");
    text.split(&fence).skip(1).filter_map(|rest| rest.split("```").next()).collect()
}

/// A program with these lines as its `main`, and each address replaced by that of its node.
fn source(code: &str, nodes: &[(&str, &Host)]) -> String {
    let (head, body): (Vec<_>, Vec<_>) = code.lines().partition(|line| line.starts_with('#'));
    let text = format!("{}\nint main(void) {{\n{}\n}}\n", head.join("\n"), body.join("\n"));
    let literals = text.split('"').enumerate().map(|(index, part)| {
        let port = part.rsplit_once(':').and_then(|(_, port)| port.parse::<u16>().ok());
        if index % 2 == 0 || port.is_none_or(|port| port == 0) {
            return part;
        }
        let node = nodes.iter().find(|(address, _)| *address == part);
        node.unwrap_or_else(|| panic!("this test has no node for {part}")).1.address.as_str()
    });
    literals.collect::<Vec<_>>().join("\"")
}

/// Builds and runs code in a directory, and returns its output. It must store ticks in the first
/// node.
fn output(directory: &Path, name: &str, code: &str, nodes: &[(&str, &Host)]) -> String {
    let file = directory.join(name);
    let node = nodes[0].1;
    fs::write(&file, source(code, nodes)).expect("a file");
    let compiler = if name.ends_with(".cpp") { "c++" } else { "cc" };
    let program = build(directory, compiler, &file.to_string_lossy(), &[]);
    let before = node.ticks();
    let mut command = Command::new(program);
    command.current_dir(directory).env("ZEPTO_AT", &node.address);
    command.env("LD_PRELOAD", preload::compile("loopback", directory));
    let printed = Process::spawn(command).wait(LONG).code(0).stdout;
    assert!(node.ticks() > before, "{name} has stored no tick");
    printed
}

/// All ticks of a node.
fn ticks(node: &Host) -> Vec<Value> {
    let query =
        |words: &[&str]| node.run(&[&["query"], words, &["--json"]].concat()).code(0).json();
    let summary = node.summary();
    let of_symbol = |name: &String| {
        let range = query(&["range", name, "--kinds", "all"]);
        range["ticks"].as_array().expect("ticks").clone()
    };
    summary["symbols"].as_object().expect("symbols").keys().flat_map(of_symbol).collect()
}

#[test]
fn documented_programs_work() {
    let directory = tempfile::tempdir().expect("a directory");
    let directory = directory.path();
    let secret = directory.join("zepto.secret");
    fs::write(&secret, "0123456789abcdef".repeat(4)).expect("a file");
    fs::set_permissions(&secret, fs::Permissions::from_mode(0o600)).expect("a file");
    let open = Host::start("a", &directory.join("a"), &[], &["--journal", "on"]);
    let flags = ["--secret-file", &secret.to_string_lossy()];
    let secured = Host::start("b", &directory.join("b"), &[], &flags);
    open.wait_ready();
    let nodes = [("127.0.0.1:9000", &open), ("10.0.0.1:9000", &secured)];

    for language in ["cpp", "c"] {
        let code = PAGES.map(|page| blocks(page, language)).concat();
        let comments = code.lines().filter_map(|line| line.split_once("// prints: "));
        let expected: Vec<&str> = comments.map(|(_, text)| text).collect();
        let printed = output(directory, &format!("guide.{language}"), &code, &nodes);
        assert_eq!(printed.lines().collect::<Vec<_>>(), expected);
    }

    let ticks = ticks(&open);
    assert_eq!(ticks.len() as u64, open.ticks());
    for tick in ticks {
        let is_complete = tick["kind"] != "other"
            && tick["event_time_ns"].as_u64() > Some(EARLIEST_NS)
            && tick["price_1e9"].as_i64() > Some(0)
            && tick["size_1e9"].as_u64() > Some(0);
        assert!(is_complete, "a page has stored a tick without kind, time, price or size: {tick}");
    }
}
