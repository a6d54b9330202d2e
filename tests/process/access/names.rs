//! Identities that are restricted to tables by their names.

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
    assert_eq!(listed["tables"], json!([{"number": 255, "name": "sim"}]));
    firm.run("ann", "query count A --table secret").code(1).reports(&["there is no table secret"]);
    firm.run("ann", "table show 254").code(1).reports(&["lacks the right to table 254"]);

    firm.0.end(firm.0.all(), Signal::KILL);
    firm.0.start(firm.0.all());
    firm.0.wait_calm();
    assert_eq!(firm.run("ann", "table show sim --json").code(0).json()["ticks"], 1);
}
