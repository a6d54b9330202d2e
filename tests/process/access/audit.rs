//! The audit log.

use super::{Firm, add, edit, key};
use serde_json::{Value, json};
use std::fs;
use zepto_client::message::Request;
use zepto_tests::harness::data::START_NS;
use zepto_tests::harness::{SOON, eventually, system};

#[test]
fn audit_log_has_commands_and_denials_as_text() {
    let firm = Firm::new(1);
    add(&firm.0, "olga", "operator");
    add(&firm.0, "ann", "reader");
    firm.write("es.csv", &["ES"], 3);
    firm.run("root", "feed es.csv").code(0);
    firm.run("ann", "delete ES --yes").code(1);
    firm.run("olga", "delete ES").code(0);
    firm.run("olga", "delete ES --yes").code(0);
    let odd = "x\"}\n{\"event\":\"command\"}\u{2028}\u{1b}[2J";
    firm.run("olga", &format!("weight {odd} 5")).code(1);
    let commands = firm.audit("command");
    let outcomes = firm.audit("outcome");
    let pairs = commands.iter().zip(&outcomes).filter(|(first, last)| first["id"] == last["id"]);
    let all = pairs.map(|(it, end)| json!([it["identity"], it["request"], end["outcome"]]));
    let expected = json!([["olga", "delete", "done"], ["olga", "weight", "refused"]]);
    assert_eq!(json!(Vec::from_iter(all)), expected);
    assert_eq!(commands[0]["arguments"]["symbols"], json!(["ES"]));
    assert_eq!(commands[1]["arguments"]["node"], odd);
    let denied = &firm.audit("denied")[0];
    assert_eq!(json!([denied["identity"], denied["request"]]), json!(["ann", "delete"]));
    assert_eq!(firm.audit("produces")[0]["identity"], "root");
    firm.run("olga", "snapshot create").code(0);
    assert!(firm.run("ann", "snapshot list --json").code(0).stdout.contains("\"olga\""));
}

#[test]
fn full_audit_log_stops_operators_but_no_ticks() {
    let firm = Firm::new(1);
    add(&firm.0, "olga", "operator");
    let log = firm.0.path().join("a/audit.log");
    let link = firm.0.path().join("link");
    std::os::unix::fs::symlink("/dev/full", &link).and_then(|()| fs::rename(link, &log)).unwrap();
    firm.write("both.csv", &["ES", "NQ"], 3);
    firm.run("olga", "feed both.csv").code(0);
    firm.run("olga", "delete ES --yes").code(1).reports(&["cannot write the audit log"]);
    firm.run("root", "delete NQ --yes").code(0);
    eventually("the line", SOON, || firm.0.nodes[0].log().contains("[\"NQ\"]").then_some(()));
    assert_eq!([firm.count("ES"), firm.count("NQ")], [3, 0]);
    fs::remove_file(log).unwrap();
    firm.run("olga", "delete ES --yes").code(0);
    assert_eq!(firm.audit("command").len(), 1);
}

/// Waits for the last line with an event that has a field.
#[track_caller]
fn wait_line(firm: &Firm, event: &str, field: &str, value: &Value) -> Value {
    eventually(&format!("{event} with {field} {value}"), SOON, || {
        firm.audit(event).into_iter().rfind(|line| line[field] == *value)
    })
}

#[test]
fn audit_log_has_rights_counts_and_outcomes_of_jobs() {
    let firm = Firm::new(2);
    add(&firm.0, "ann", "reader --symbols ES");
    let added = wait_line(&firm, "identities", "added", &json!(["ann"]));
    assert_eq!(added["rights"]["ann"]["old"], Value::Null);
    let file = firm.0.path().join("access.toml");
    let text = fs::read_to_string(&file).unwrap();
    super::put(&file, &text.replace("\"reader\"", "\"producer\"").replace("\"ES\"", "\"*\""));
    let changed = wait_line(&firm, "identities", "changed", &json!(["ann"]));
    let [old, new] = ["old", "new"].map(|when| &changed["rights"]["ann"][when]);
    assert_eq!(json!([old["role"], old["symbols"]]), json!(["reader", ["ES"]]));
    assert_eq!(json!([new["role"], new["symbols"]]), json!(["producer", ["*"]]));
    edit(&firm.0, "remove ann").code(0);
    let removed = wait_line(&firm, "identities", "removed", &json!(["ann"]));
    assert_eq!(removed["rights"]["ann"], json!({ "old": new, "new": null }));

    firm.write("both.csv", &["ES", "NQ"], 7);
    firm.run("root", "feed both.csv").code(0);
    firm.run("root", "delete ES --yes").code(0);
    assert_eq!(wait_line(&firm, "outcome", "request", &json!("delete"))["ticks"], 7);
    firm.run("root", "snapshot create").code(0);
    let snapshot = wait_line(&firm, "job", "kind", &json!("snapshot"));
    assert_eq!(json!([snapshot["outcome"], snapshot["ticks"]]), json!(["done", 7]));
    firm.run("root", "copies 1").code(0);
    firm.run("root", "drain b").code(0);
    assert_eq!(wait_line(&firm, "job", "kind", &json!("moves"))["outcome"], "done");
}

#[test]
fn audit_log_tells_who_has_read_what_in_bulk() {
    let firm = Firm::new(1);
    ["ann", "bob", "eve"].iter().for_each(|name| add(&firm.0, name, "reader"));
    firm.write("all.csv", &["ES", "NQ", "CL"], 50_000);
    firm.run("root", "feed all.csv").code(0);
    firm.run("eve", "query count ES").code(0);
    let [from, to] = [START_NS + 10, START_NS + 20];
    firm.run("ann", &format!("replay ES NQ --from {from} --to {to} --csv")).code(0);
    firm.run("bob", "export -o out.csv").code(0);
    let ann = wait_line(&firm, "read", "identity", &json!("ann"));
    assert_eq!(ann["symbols"], json!(["ES", "NQ"]));
    assert_eq!(ann["range"]["from_ns"], from);
    let bob = wait_line(&firm, "read", "identity", &json!("bob"));
    assert!(bob["all_symbols"] == true || bob["symbols"] == json!(["CL", "ES", "NQ"]), "{bob}");
    let all = firm.audit("read");
    assert!(all.len() < 10 && all.iter().all(|line| line["identity"] != "eve"), "{all:?}");
}

#[test]
fn flood_of_denials_takes_little_disk() {
    let mut firm = Firm::new(1);
    ["ann", "bob"].iter().for_each(|name| add(&firm.0, name, "monitor"));
    let (runtime, client) = firm.connect("ann");
    for _ in 0..2_000 {
        assert!(runtime.block_on(client.intern(&["ES".into()], SOON)).is_err());
    }
    assert!(firm.ask("bob", &Request::Writers).is_err());
    wait_line(&firm, "denied", "identity", &json!("bob"));
    assert_eq!(firm.audit("denied").len(), 101);
    assert!(firm.0.end([0], rustix::process::Signal::TERM));
    let counts = firm.audit("more_denied").into_iter().map(|line| line["count"].as_u64().unwrap());
    assert_eq!(counts.sum::<u64>(), 1_900);
}

#[test]
fn audit_log_rotates_by_size_and_keeps_so_many_files() {
    let firm = Firm::with(1, |site| {
        site.nodes[0].config = "audit_bytes = \"64KiB\"\naudit_keep = 2\n".into();
    });
    let directory = firm.0.path().join("a");
    fs::write(directory.join("audit.log.saved"), "not from the node").unwrap();
    for round in 0..8 {
        firm.run("root", &format!("weight {round}{} 5", "x".repeat(20_000))).code(1);
    }
    let mut files = system::entries(&directory);
    files.retain(|name| name.starts_with("audit.log.2"));
    assert_eq!(files.len(), 2, "{files:?}");
    for file in files {
        let text = fs::read_to_string(directory.join(file)).unwrap();
        assert!(text.len() < 128 << 10 && text.lines().all(|it| it.parse::<Value>().is_ok()));
    }
    assert!(directory.join("audit.log.saved").exists());
}

#[test]
fn audit_log_can_go_to_standard_output() {
    let mut firm = Firm::with(1, |site| site.nodes[0].more.push("--audit-file=-".into()));
    firm.run("root", "weight a 5").code(0);
    firm.0.signal(0, rustix::process::Signal::TERM);
    let output = firm.0.ended(0).unwrap().code(0).stdout;
    let lines = Vec::from_iter(output.lines().map(|line| line.parse::<Value>().expect("JSON")));
    assert!(lines.iter().any(|it| it["event"] == "command" && it["request"] == "weight"));
    assert!(!output.contains(fs::read_to_string(key(&firm.0, "root")).unwrap().trim()));
    assert!(!firm.0.path().join("a/audit.log").exists());
}

#[test]
fn denied_query_is_named_as_one() {
    let firm = Firm::with(1, |site| add(site, "nina", "reader --symbols NQ"));
    firm.run("nina", "query range ES").code(1).reports(&["denied"]);
    wait_line(&firm, "denied", "request", &json!("query"));
}
