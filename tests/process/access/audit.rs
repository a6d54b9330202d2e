//! The audit log.

use super::{Firm, add};
use serde_json::json;
use std::fs;
use zepto_tests::harness::{SOON, eventually};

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
