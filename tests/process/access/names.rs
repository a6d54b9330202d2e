//! Identities that are restricted to tables by their names.

use super::certificates::Authority;
use super::page::{get, serve_pages};
use super::{Firm, add};
use rustix::process::Signal;
use serde_json::json;
use std::fs;
use zepto_tests::harness::{SOON, eventually};

#[test]
fn identity_has_the_tables_of_its_names_once_they_exist() {
    let mut firm = Firm::with(1, |site| add(site, "ann", "producer --table sim,7"));
    let tables = |firm: &Firm| firm.run("ann", "whoami --json").code(0).json()["tables"].clone();
    assert_eq!(tables(&firm), json!([7]));
    firm.run("ann", "table create sim").code(1).reports(&["lacks the role operator"]);
    for name in ["sim", "secret"] {
        firm.run("root", &format!("table create {name}")).code(0);
    }
    eventually("ann has the table", SOON, || (tables(&firm) == json!([255, 7])).then_some(()));

    fs::write(firm.0.path().join("t.csv"), "time,symbol,price\n2024-08-09,A,1\n").expect("a file");
    firm.run("ann", "feed t.csv --table sim").code(0);
    let listed = firm.run("ann", "table list --json").code(0).json();
    assert_eq!(listed["tables"], json!([{"number": 255, "name": "sim", "fields": []}]));
    firm.run("ann", "query count A --table secret").code(1).reports(&["there is no table secret"]);
    firm.run("ann", "table show 254").code(1).reports(&["lacks the right to table 254"]);

    firm.0.end(firm.0.all(), Signal::KILL);
    firm.0.start(firm.0.all());
    firm.0.wait_calm();
    assert_eq!(firm.run("ann", "table show sim --json").code(0).json()["ticks"], 1);
}

#[test]
fn reader_of_a_name_is_not_denied_while_a_crashed_node_starts() {
    let mut firm = Firm::with(1, |site| add(site, "ann", "reader --table sim"));
    firm.run("root", "table create sim").code(0);
    let has_table = |firm: &Firm| firm.run("ann", "query count --table sim").status.success();
    eventually("ann has the table", SOON, || has_table(&firm).then_some(()));
    let watch = firm.spawn("ann", "watch * --table sim --from 2024-08-09 --limit 4 --json");
    for second in 0..4 {
        if second > 0 {
            firm.0.end(firm.0.all(), Signal::KILL);
            firm.0.start(firm.0.all());
            firm.0.wait_calm();
        }
        let row = format!("time,symbol,price\n2024-08-09T10:00:0{second}Z,A,1\n");
        fs::write(firm.0.path().join("t.csv"), row).expect("a file");
        firm.run("root", "feed t.csv --table sim").code(0);
        eventually("ann has the tick", SOON, || {
            (watch.stdout().lines().count() > second).then_some(())
        });
    }
    watch.wait(SOON).code(0);
    assert_eq!(firm.audit("denied"), [] as [serde_json::Value; 0]);
}

#[test]
fn page_gives_the_same_answer_for_a_hidden_name_and_an_unknown_one() {
    let firm = Firm::with(1, |site| {
        Authority::new("own").equip(site, "connect");
        serve_pages(site);
        add(site, "ann", "reader --table 7");
    });
    let ask = || get(&firm.0, 0, "ann", "ticks?symbol=A&table=secret").expect_err("a refusal");
    let unknown = ask();
    assert!(unknown.contains("there is no table secret"), "{unknown}");
    firm.run("root", "table create secret").code(0);
    assert_eq!(ask(), unknown);
}
