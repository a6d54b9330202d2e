//! The admin HTTP server of real nodes, over plain sockets.

use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use zepto_client::{Client, ClientOptions};
use zepto_core::limits::{ADMIN_CONNECTIONS_MAX, ADMIN_HEAD_BYTES_MAX};
use zepto_node::config::{Config, HeartbeatConfig, ProfileName};
use zepto_node::{Node, StartError};
use zepto_plugin::config::PluginConfig;

const SOON: Duration = Duration::from_secs(30);

fn config(name: &str, dir: &tempfile::TempDir, seeds: Vec<String>) -> Config {
    Config {
        node_id: name.into(),
        listen: "127.0.0.1:0".into(),
        admin: "127.0.0.1:0".into(),
        seeds,
        data_dir: dir.path().join(name),
        heartbeat: HeartbeatConfig { profile: ProfileName::Fast },
        ..Config::default()
    }
}

/// A discovery plugin that counts its calls, and sends every answer twice.
const COUNTING_PLUGIN: &str = r#"(module
  (import "zepto_host_v1" "emit" (func $emit (param i64 i32 i32) (result i32)))
  (import "zepto_host_v1" "metric" (func $metric (param i64 i32 i32 i32 i64) (result i32)))
  (memory (export "memory") 2)
  (global $ctx (mut i64) (i64.const 0))
  (data (i32.const 1024) "ZEPTOPLG\00\01\00\00\01\00\00\00\00\00\20\00\01\00\00\00")
  (data (i32.const 2048) "\40\00\00\00\40\00\00\00\02\00\00\00\00\00\00\00\01")
  (data (i32.const 4096) "polls")
  (func (export "zp_plugin_info_v1") (result i32) (i32.const 1024))
  (func (export "zp_plugin_open_v1") (param i64 i32 i32) (result i64)
    (global.set $ctx (local.get 0)) (i64.const 1))
  (func (export "zp_plugin_event_v1") (param i64 i32 i32) (result i32)
    (drop (call $metric (global.get $ctx) (i32.const 1) (i32.const 4096) (i32.const 5)
                        (i64.const 1)))
    (drop (call $emit (global.get $ctx) (i32.const 2048) (i32.const 64)))
    (call $emit (global.get $ctx) (i32.const 2048) (i32.const 64)))
  (func (export "zp_plugin_close_v1") (param i64) (result i32) (i32.const 0))
  (func (export "zp_alloc_v1") (param i32) (result i32) (i32.const 65536))
  (func (export "zp_free_v1") (param i32 i32))
)"#;

/// A node that founds a cluster with this plugin.
async fn node_with_plugin(name: &str, dir: &tempfile::TempDir) -> Node {
    let file = dir.path().join("counting.wasm");
    std::fs::write(&file, wat::parse_str(COUNTING_PLUGIN).expect("a module")).expect("a file");
    let mut plugin = PluginConfig::of("counting".into(), file);
    plugin.grants = vec!["metric".parse().expect("a grant")];
    let config = Config {
        plugins: vec![plugin],
        expect: Some(1),
        secret_file: Some(secret(dir)),
        ..config(name, dir, Vec::new())
    };
    Node::start(config).await.expect("starts")
}

/// The file with the cluster secret.
fn secret(dir: &tempfile::TempDir) -> PathBuf {
    let path = dir.path().join("secret");
    std::fs::write(&path, "0123456789abcdef".repeat(4)).expect("a file");
    path
}

async fn node(name: &str, dir: &tempfile::TempDir, seeds: Vec<String>) -> Node {
    Node::start(config(name, dir, seeds)).await.expect("starts")
}

/// Sends a request and returns the whole answer.
async fn exchange(address: SocketAddr, request: &[u8]) -> String {
    let mut stream = TcpStream::connect(address).await.expect("the server listens");
    stream.write_all(request).await.expect("sent");
    let mut answer = Vec::new();
    let read = tokio::time::timeout(SOON, stream.read_to_end(&mut answer));
    read.await.expect("must not hang").expect("no reset");
    String::from_utf8(answer).expect("text")
}

/// The status code and the body of a page.
async fn get(address: SocketAddr, page: &str) -> (u16, String) {
    let request = format!("GET {page} HTTP/1.1\r\nHost: localhost\r\n\r\n");
    let answer = exchange(address, request.as_bytes()).await;
    let (head, body) = answer.split_once("\r\n\r\n").expect("a head and a body");
    (code(head), body.to_owned())
}

fn code(answer: &str) -> u16 {
    let code = answer.split(' ').nth(1).expect("a status line");
    code.parse().expect("a number")
}

fn admin(node: &Node) -> SocketAddr {
    node.admin_address().expect("an admin HTTP")
}

async fn eventually(what: &str, address: SocketAddr, page: &str, holds: impl Fn(&str) -> bool) {
    for _ in 0..1500 {
        let (_, body) = get(address, page).await;
        if holds(&body) {
            return;
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    panic!("timed out waiting for: {what}");
}

/// A family of the metrics page: type, labels of its samples, description.
#[derive(Default)]
struct Family {
    kind: String,
    labels: BTreeSet<String>,
    help: String,
}

fn families(page: &str) -> BTreeMap<String, Family> {
    let mut families: BTreeMap<String, Family> = BTreeMap::new();
    let mut help = String::new();
    let mut current = String::new();
    for line in page.lines() {
        if let Some(described) = line.strip_prefix("# HELP ") {
            let (_, text) = described.split_once(' ').expect("a name and a description");
            help = text.trim_end_matches('.').to_owned();
        } else if let Some(family) = line.strip_prefix("# TYPE ") {
            let (name, kind) = family.split_once(' ').expect("a name and a type");
            current = if kind == "counter" { format!("{name}_total") } else { name.to_owned() };
            let family = Family { kind: kind.to_owned(), help: help.clone(), ..Family::default() };
            let twice = families.insert(current.clone(), family);
            assert!(twice.is_none(), "{name} is listed twice");
        } else if !line.starts_with('#') {
            let mut name = line.split(['{', ' ']).next().expect("a name");
            if families.get(&current).is_some_and(|family| family.kind == "histogram") {
                let parts = ["_bucket", "_sum", "_count"];
                name = parts.iter().find_map(|part| name.strip_suffix(part)).unwrap_or(name);
            }
            assert_eq!(name, current, "a sample stands under its family: {line}");
            let value = line.rsplit(' ').next().expect("a value");
            assert!(value.parse::<f64>().is_ok_and(|value| value >= 0.0), "{line}");
            let labels = line.split_once('{').map_or("", |(_, rest)| rest);
            let keys = labels.split("=\"").map(|part| part.rsplit([',', '"']).next());
            let keys: Vec<_> = keys.flatten().map(|key| key.trim_start_matches('"')).collect();
            let family = families.get_mut(name).expect("just entered");
            family.labels.extend(keys[..keys.len() - 1].iter().map(|key| (*key).to_owned()));
        }
    }
    families
}

/// The families as rows of the table in `docs/reference/metrics.md`.
fn table(families: &BTreeMap<String, Family>) -> String {
    let row = |(name, family): (&String, &Family)| {
        let labels: Vec<String> = family.labels.iter().map(|label| format!("`{label}`")).collect();
        let kind = &family.kind;
        let labels = labels.join(", ");
        let help = &family.help;
        format!("| `{name}` | {kind} | {labels} | {help} |\n").replace("|  |", "| |")
    };
    families.iter().map(row).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn metrics_page_matches_its_documentation() {
    let dir = tempfile::tempdir().expect("a directory");
    let first = node_with_plugin("a", &dir).await;
    let seeds = vec![first.address().to_string()];
    let second = Config { secret_file: Some(secret(&dir)), ..config("b", &dir, seeds) };
    let second = Node::start(second).await.expect("starts");
    eventually("what the plugin counts", admin(&first), "/metrics", |page| {
        page.contains("zepto_plugin_metric{plugin=\"counting\",name=\"polls\"} 1")
            && page.contains("zepto_plugin_calls_refused_total{")
    })
    .await;
    // The second node calls the first one, so it has a peer, and soon a round trip.
    eventually("a round trip", admin(&second), "/metrics", |page| {
        page.contains("zepto_peer_rtt_last_seconds{")
    })
    .await;
    let (code, page) = get(admin(&second), "/metrics").await;
    assert_eq!(code, 200);
    assert!(page.ends_with("# EOF\n"));
    let mut seen = families(&page);
    for (name, family) in families(&get(admin(&first), "/metrics").await.1) {
        seen.get_mut(&name).expect("every node has every family").labels.extend(family.labels);
    }
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../docs/reference/metrics.md");
    let text = std::fs::read_to_string(&path).expect("the documentation");
    let start = text.find("| `").expect("the table");
    let rows = table(&seen);
    if std::env::var_os("ZEPTO_METRICS").is_some_and(|value| value == "write") {
        std::fs::write(&path, text[..start].to_owned() + &rows).expect("written");
    } else {
        let hint = "ZEPTO_METRICS=write with this test updates docs/reference/metrics.md";
        assert_eq!(text[start..], rows, "{hint}");
    }
    second.stop().await;
    first.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn metrics_agree_with_the_status() {
    let dir = tempfile::tempdir().expect("a directory");
    let first = node("a", &dir, Vec::new()).await;
    let second = node("b", &dir, vec![first.address().to_string()]).await;
    eventually("two active members, and a ready one", admin(&first), "/metrics", |page| {
        page.contains("\nzepto_members{state=\"active\"} 2")
            && page.contains("\nzepto_node_ready 1")
    })
    .await;
    let plain =
        b"GET /metrics HTTP/1.1\r\nHost: localhost\r\nAccept: text/plain;version=0.0.4\r\n\r\n";
    let plain = exchange(admin(&first), plain).await;
    assert!(plain.contains("content-type: text/plain; version=0.0.4"), "{plain}");
    assert!(plain.contains("# TYPE zepto_rpc_requests_total counter"), "{plain}");
    let (code, status) = get(admin(&first), "/status").await;
    assert_eq!(code, 200);
    let status: Value = serde_json::from_str(&status).expect("one JSON object");
    let client = Client::direct(ClientOptions::new([first.address().to_string()]));
    let over_rpc = serde_json::to_value(client.report().await.expect("a report")).expect("JSON");
    let keys = |object: &Value| -> Vec<String> {
        object.as_object().expect("an object").keys().cloned().collect()
    };
    assert_eq!(keys(&status), keys(&over_rpc), "the object that `status --json` prints");
    assert_eq!((&status["name"], &status["node"]), (&over_rpc["name"], &over_rpc["node"]));

    let page = get(admin(&first), "/metrics").await.1;
    let value = |sample: &str| -> f64 {
        let line = page.lines().find_map(|line| line.strip_prefix(sample));
        line.unwrap_or_else(|| panic!("{sample} is not there")).trim().parse().expect("a number")
    };
    assert_eq!(value("zepto_partitions "), 4096.0);
    // Only one of two nodes votes, so it leads.
    assert_eq!(value("zepto_control_log_voters "), 1.0);
    assert_eq!(value("zepto_control_log_leader "), 1.0);
    assert_eq!(value("zepto_control_log_has_leader "), 1.0);
    assert_eq!(value("zepto_node_ready "), 1.0);
    assert_eq!(value("zepto_budget_limit_bytes{budget=\"ticks\"} "), (1u64 << 30) as f64);
    assert!(value("zepto_control_log_transactions_total ") >= 1.0);
    assert!(value("zepto_rpc_requests_answered_total ") >= 1.0, "the second node has called");
    assert!(value("zepto_rpc_received_bytes_total ") > 0.0);
    eventually("heartbeats", admin(&first), "/metrics", |page| {
        let heard =
            page.lines().find_map(|line| line.strip_prefix("zepto_heartbeats_heard_total "));
        heard.is_some_and(|count| count != "0")
    })
    .await;
    second.stop().await;
    first.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stopping_node_is_not_ready() {
    let dir = tempfile::tempdir().expect("a directory");
    let node = node("a", &dir, Vec::new()).await;
    let address = admin(&node);
    eventually("ready", address, "/readyz", |body| body == "ready\n").await;
    assert_eq!(get(address, "/healthz").await, (200, "alive\n".to_owned()));
    // During the stop, the answers are first 200, then 503; then connecting fails.
    let watching = tokio::spawn(async move {
        let mut answers = Vec::new();
        while let Ok(mut stream) = TcpStream::connect(address).await {
            let request = b"GET /readyz HTTP/1.1\r\nHost: localhost\r\n\r\n";
            let mut answer = Vec::new();
            if stream.write_all(request).await.is_err()
                || stream.read_to_end(&mut answer).await.is_err()
                || answer.is_empty()
            {
                break;
            }
            let answer = String::from_utf8(answer).expect("text");
            answers.push((code(&answer), answer));
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        answers
    });
    let report = node.stop().await;
    assert!(report.left && report.drain.is_complete(), "{report}");
    let answers = watching.await.expect("watched");
    assert!(answers.is_sorted_by_key(|(code, _)| *code), "not ready again");
    let (code, last) = answers.last().expect("an answer");
    assert!(*code == 503 && last.ends_with("this node is stopping\n"), "{last}");
    assert!(TcpStream::connect(address).await.is_err(), "the port is closed");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn joining_node_is_alive_but_not_ready() {
    let dir = tempfile::tempdir().expect("a directory");
    let silent = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
    let seed = silent.local_addr().expect("bound").to_string();
    // The port must be known before the node starts.
    let port = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = port.local_addr().expect("bound");
    drop(port);
    let admin = address.to_string();
    let config = Config { admin, join_timeout_ms: 1500, ..config("a", &dir, vec![seed]) };
    let starting = tokio::spawn(Node::start(config));
    while TcpStream::connect(address).await.is_err() {
        assert!(!starting.is_finished(), "must wait for its seed");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    let why = "this node has not joined a cluster yet\n".to_owned();
    assert_eq!(get(address, "/readyz").await, (503, why.clone()));
    assert_eq!(get(address, "/status").await, (503, why));
    assert_eq!(get(address, "/healthz").await, (200, "alive\n".to_owned()));
    let (code, page) = get(address, "/metrics").await;
    assert_eq!(code, 200);
    assert!(page.contains("zepto_node_ready 0"), "{page}");
    let error = starting.await.expect("no panic").err().expect("an error");
    assert!(matches!(error, StartError::Join(_)), "{error}");
    assert!(TcpStream::connect(address).await.is_err(), "the port is closed");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn invalid_requests_are_refused() {
    let dir = tempfile::tempdir().expect("a directory");
    let node = node("a", &dir, Vec::new()).await;
    let address = admin(&node);
    let (code, text) = get(address, "/other").await;
    assert_eq!(
        (code, text.as_str()),
        (404, "the pages are /, /metrics, /healthz, /readyz, /status\n")
    );
    // More than the buffers of the sockets hold.
    let long = "x".repeat(16 << 20);
    let cases = [
        (
            format!(
                "POST / HTTP/1.1\r\nHost: localhost\r\nContent-Length: {}\r\n\r\n{long}",
                long.len()
            ),
            405,
        ),
        (format!("GET / HTTP/1.1\r\nx: {long}\r\n\r\n"), 431),
        (
            "POST /metrics HTTP/1.1\r\nHost: localhost\r\nContent-Length: 3\r\n\r\nabc".to_owned(),
            405,
        ),
        ("DELETE /status HTTP/1.1\r\nHost: localhost\r\n\r\n".to_owned(), 405),
        (
            "GET /metrics HTTP/1.1\r\nHost: localhost\r\nContent-Length: 999999999\r\n\r\n"
                .to_owned(),
            413,
        ),
        (
            "GET /metrics HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked\r\n\r\n"
                .to_owned(),
            413,
        ),
        (
            format!(
                "GET /{} HTTP/1.1\r\nHost: localhost\r\n\r\n",
                "x".repeat(ADMIN_HEAD_BYTES_MAX)
            ),
            431,
        ),
        (format!("GET / HTTP/1.1\r\nx: {}\r\n\r\n", "x".repeat(ADMIN_HEAD_BYTES_MAX)), 431),
        ("this is no HTTP\r\n\r\n".to_owned(), 400),
    ];
    for (request, expected) in cases {
        let answer = exchange(address, request.as_bytes()).await;
        assert_eq!(code_of(&answer), Some(expected), "{:.60}: {answer:.200}", request);
    }
    let head = exchange(address, b"HEAD /healthz HTTP/1.1\r\nHost: localhost\r\n\r\n").await;
    assert!(head.starts_with("HTTP/1.1 200") && head.ends_with("\r\n\r\n"), "{head}");
    assert_eq!(get(address, "/healthz").await.0, 200, "still serving");
    node.stop().await;
}

fn code_of(answer: &str) -> Option<u16> {
    answer.split(' ').nth(1)?.parse().ok()
}

/// Their number and time are limited, so other clients get an answer.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn silent_connections_are_timed_out() {
    let dir = tempfile::tempdir().expect("a directory");
    let node = node("a", &dir, Vec::new()).await;
    let address = admin(&node);
    let mut silent = Vec::new();
    for _ in 0..3 * ADMIN_CONNECTIONS_MAX {
        silent.push(TcpStream::connect(address).await.expect("the kernel takes it"));
    }
    // This request waits behind all of them, until the server has closed them.
    assert_eq!(get(address, "/healthz").await, (200, "alive\n".to_owned()));
    drop(silent);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn public_or_used_address_is_refused() {
    let dir = tempfile::tempdir().expect("a directory");
    let open = Config { admin: "0.0.0.0:0".into(), ..config("a", &dir, Vec::new()) };
    let error = Node::start(open).await.err().expect("refused");
    assert!(matches!(error, StartError::InsecureAdmin(_)), "{error}");
    assert!(error.to_string().contains("--insecure-bind"), "{error}");

    let taken = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
    let admin = taken.local_addr().expect("bound").to_string();
    let taken = Config { admin: admin.clone(), ..config("a", &dir, Vec::new()) };
    let error = Node::start(taken).await.err().expect("refused").to_string();
    assert!(error.contains(&admin) && error.contains("--admin"), "{error}");

    let off = Config { admin: "off".into(), ..config("a", &dir, Vec::new()) };
    let node = Node::start(off).await.expect("starts");
    assert_eq!(node.admin_address(), None);
    node.stop().await;
}
