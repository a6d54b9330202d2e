//! `s3.wasm` with the role of a pod, a strict bucket, a server that fails, and a damaged file.

use super::mock::{Mock, TOKEN};
use super::{feed, noise, saving_in};
use serde_json::json;
use std::fs;
use std::path::Path;
use tempfile::TempDir;
use zepto_core::lock::Lock;
use zepto_tests::harness::{Host, LONG, SOON, data, eventually, system};

/// A node with some ticks, whose role has this token.
pub fn start(token: &str) -> (TempDir, Mock, Host) {
    let home = tempfile::tempdir().expect("a directory");
    let mock = Mock::start();
    fs::write(home.path().join("token"), token).expect("a file");
    let own = json!({
        "bucket": "b", "endpoint": mock.endpoint, "sts_endpoint": mock.endpoint, "role": "r",
        "token_file": home.path().join("token"), "storage_class": "GLACIER_IR", "kms_key": "k",
        "part_mib": 5,
    });
    let own = format!("s3={own}");
    let config = saving_in(home.path(), "saved");
    let mut more = vec!["--config", &config, "--plugin", "s3.wasm", "--plugin-config", &own];
    more.extend("--partition-bits 4 --shards 1 --copies 1 --admin 127.0.0.1:0".split(' '));
    let node = Host::start("a", &home.path().join("a"), &[], &more);
    node.wait_ready();
    feed(&node, &data::make(home.path(), 100).file);
    (home, mock, node)
}

#[test]
fn strict_bucket_gets_checksums_and_headers() {
    let (home, mock, node) = start(TOKEN);
    feed(&node, &noise(home.path()));
    node.stop(LONG).code(0);
    assert_eq!(["partNumber=2&", "manifest.json"].map(|text| mock.stored(text)), [1, 1]);
    let state = mock.state.locked();
    for (line, headers) in &state.requests {
        let creates =
            line.ends_with("?uploads=") || (line.starts_with("PUT") && !line.contains('?'));
        let names =
            ["storage-class", "server-side-encryption", "server-side-encryption-aws-kms-key-id"];
        let given = names.map(|name| headers.get(&format!("x-amz-{name}")).map(String::as_str));
        assert_eq!(
            given,
            ["GLACIER_IR", "aws:kms", "k"].map(|one| creates.then_some(one)),
            "{line}"
        );
    }
    assert_eq!(state.keys, 1);
    assert!(state.connections < state.requests.len(), "{} connections", state.connections);
}

#[test]
fn stop_outlasts_a_failure_that_passes_but_no_refusal() {
    for (failures, manifests) in [(&[503, 429, 500][..], 1), (&[403; 99], 0)] {
        let (_home, mock, node) = start(TOKEN);
        mock.state.locked().failures.extend(failures);
        let ended = node.stop(LONG).code(0).reports(&["is tried again"]);
        assert_eq!(mock.stored("manifest.json"), manifests);
        assert_eq!(ended.stderr.contains("has not finished"), manifests == 0);
    }
}

#[test]
fn damaged_file_stays_out_and_status_says_why() {
    let (home, mock, node) = start("wrong.token");
    let backlog = || {
        ["waiting", "failing"]
            .map(|how| node.metric(&format!("zepto_plugin_snapshots_{how}{{plugin=\"s3\"}}")))
    };
    let fails = |words: &str| {
        let has_words = |problem: &serde_json::Value| problem.to_string().contains(words);
        let problem =
            eventually(words, LONG, || Some(node.status()["problem"].take()).filter(has_words));
        assert_eq!((&problem["kind"], backlog()), (&json!("failed_upload"), [1.0; 2]));
        assert!(problem["steps"].to_string().contains("mend that cause, and wait"), "{problem}");
    };
    node.run(&["snapshot", "create"]).code(0);
    fails("no key for the role r: it answers 400, ... is unknown");

    let first = |folder: &Path| folder.join(system::entries(folder).remove(0));
    let file = first(&first(&home.path().join("saved")).join("symbols"));
    let intact = fs::read(&file).expect("a file");
    fs::write(&file, [b"?", &intact[1..]].concat()).expect("a file");
    fs::write(home.path().join("token"), TOKEN).expect("a file");
    fails("it is damaged");
    assert_eq!(["symbols/", "manifest.json"].map(|text| mock.stored(text)), [0, 0]);

    fs::write(&file, intact).expect("a file");
    eventually("the upload", LONG, || (backlog() == [0.0; 2]).then_some(()));
    assert!(mock.stored("manifest.json") == 1 && node.status()["problem"].is_null());
    assert_eq!(node.status()["plugins"][0]["last_error"], "");
}

#[test]
fn key_is_renewed_before_its_end_with_the_new_token() {
    let (home, mock, node) = start(TOKEN);
    // A node uses no key in its last minute.
    mock.state.locked().key_s = Some(62);
    let upload = || {
        let before = mock.stored("manifest.json");
        node.run(&["snapshot", "create"]).code(0);
        eventually("the upload", LONG, || (mock.stored("manifest.json") > before).then_some(()));
        mock.state.locked().requests.last().expect("a request").1["x-amz-security-token"].clone()
    };
    assert_eq!(upload(), TOKEN);
    let rotated = format!("{TOKEN}2");
    fs::write(home.path().join("token"), &rotated).expect("a file");
    eventually("another key", SOON, || (upload() == rotated).then_some(()));
}

#[test]
fn node_without_the_hook_shows_the_uploads_of_another() {
    let (home, _mock, a) = start("wrong");
    a.run(&["snapshot", "create"]).code(0);
    let b = Host::start("b", &home.path().join("b"), &[&a.address], &["--admin", "127.0.0.1:0"]);
    b.wait_ready();
    let words = "plugin s3 of node a has 1 snapshot not uploaded yet: HEAD";
    eventually("all reports of b have the failure", LONG, || {
        let page = serde_json::from_str(&b.page("/status").1).expect("JSON");
        let has_it = [b.status(), page].iter().all(|status| {
            status["problem"]["kind"] == "failed_upload"
                && status["uploads"]["waiting"][0]["node"] == "a"
        });
        let text = b.run(&["status"]).code(0).stdout;
        (has_it && text.contains(&format!("\nuploads    {words}"))).then_some(())
    });
}

#[test]
fn snapshot_with_a_damaged_manifest_counts_as_failed() {
    let (home, mock, node) = start("wrong");
    node.run(&["snapshot", "create"]).code(0);
    let saved = home.path().join("saved");
    fs::write(saved.join(&system::entries(&saved)[0]).join("manifest.json"), "?").expect("a file");
    node.run(&["snapshot", "create"]).code(0);
    node.process.wait_for("until it can be read", LONG);
    fs::write(home.path().join("token"), TOKEN).expect("a file");
    eventually("only the damaged one is left", LONG, || {
        let left = &node.status()["uploads"]["waiting"][0];
        (left["snapshots"] == 1 && left["error"].to_string().contains("can be read")).then_some(())
    });
    assert_eq!(mock.stored("manifest.json"), 1);
    node.stop(LONG).code(0).reports(&["has not finished"]);
}

#[test]
fn key_that_ends_early_is_replaced() {
    let (_home, mock, node) = start(TOKEN);
    mock.state.locked().ended_keys = 1;
    node.stop(LONG).code(0);
    assert_eq!(mock.stored("manifest.json"), 1);
}
