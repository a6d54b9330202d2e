//! A real Prometheus watches a node whose uploads fail, with the packaged rules.

use super::mock::TOKEN;
use super::troubles::start;
use crate::plugins::{free_ports, write};
use serde_json::{Value, json};
use std::process::Command;
use zepto_tests::harness::{LONG, Process, eventually, skipped, system};

const RULES: &str = include_str!("../../../../packaging/monitoring/alerts.yml");

/// The summaries of the alerts about uploads, once Prometheus answers.
fn summaries(address: &str) -> Option<Vec<String>> {
    let url = format!("http://{address}/api/v1/alerts");
    let page = Command::new("curl").args(["-m", "10", "--noproxy", "*", &url]).output();
    let page: Value = serde_json::from_slice(&page.expect("curl").stdout).ok()?;
    let alerts = page["data"]["alerts"].as_array()?.iter();
    let all = alerts.map(|alert| alert["annotations"]["summary"].to_string());
    Some(all.filter(|summary| summary.contains("upload")).collect())
}

/// The alerts are pending: the test does not wait for their `for`.
#[test]
fn alerts_follow_the_uploads() {
    if !system::works("prometheus", &["--version"]) || !system::works("curl", &["--version"]) {
        return skipped("alert rules: there is no prometheus or no curl");
    }
    let (home, _mock, node) = start("wrong");
    let admin = node.admin.as_ref().expect("an address");
    let config = json!({
        "global": {"scrape_interval": "1s", "evaluation_interval": "1s"},
        "rule_files": [write(&home.path().join("alerts.yml"), RULES.as_bytes())],
        "scrape_configs": [{"job_name": "zepto", "static_configs": [{"targets": [admin]}]}],
    });
    write(&home.path().join("prometheus.yml"), config.to_string().as_bytes());
    let [address] = free_ports().map(|port| format!("127.0.0.1:{port}"));
    let mut command = Command::new("prometheus");
    command.args(["--config.file=prometheus.yml", "--storage.tsdb.path=series"]);
    command.args(["--web.listen-address", &address]).current_dir(home.path());
    let _prometheus = Process::spawn(command);

    node.run(&["snapshot", "create"]).code(0);
    let both = eventually("two alerts", LONG, || summaries(&address).filter(|all| all.len() == 2));
    assert!(
        both.concat().contains(&format!("Plugin s3 on {admin} fails to upload 1 ")),
        "{both:?}"
    );
    write(&home.path().join("token"), TOKEN.as_bytes());
    eventually("the alerts end", LONG, || summaries(&address).filter(Vec::is_empty));
}
