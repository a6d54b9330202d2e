//! Discovery by DNS, and discovery that has other ids than the nodes.

use super::{form, free_ports, plugin, write};
use serde_json::{Value, json};
use std::path::Path;
use zepto_apiserver::{Double, Pod, Slice};
use zepto_tests::harness::{Host, LONG, Process, SOON, dns, eventually};

/// The arguments for a discovery plugin, in a small cluster.
fn discovery(plugin: &str, config: &Value) -> Vec<String> {
    let file = format!("{plugin}.wasm");
    let config = format!("{plugin}={config}");
    words(&["--plugin", &file, "--plugin-config", &config, "--partition-bits", "4"])
}

fn words(words: &[&str]) -> Vec<String> {
    words.iter().map(|word| (*word).to_owned()).collect()
}

fn spawn(directory: &Path, name: &str, port: u16, more: &[String]) -> Process {
    let listen = format!("127.0.0.1:{port}");
    let mut arguments = vec!["--listen", &listen];
    arguments.extend(more.iter().map(String::as_str));
    Host::spawn(name, &directory.join(name), &[], &arguments)
}

/// The arguments for `static.wasm` with these ids and addresses.
fn listing(entries: &[(&str, &str, u16)], expect: &str) -> Vec<String> {
    let entry =
        |(id, host, port): &(_, _, _)| json!({"id": id, "address": format!("{host}:{port}")});
    let config = json!({"nodes": entries.iter().map(entry).collect::<Vec<Value>>()});
    [discovery("static", &config), words(&["--expect", expect])].concat()
}

#[test]
fn other_ids_found_one_cluster() {
    let directory = tempfile::tempdir().expect("a directory");
    // Ids above those of the nodes, and the ids of the nodes at each other's addresses.
    for ids in [&["x2", "x1", "x0"][..], &["n1", "n0"]] {
        let ports = &free_ports::<3>()[..ids.len()];
        let hosts = ["localhost", "127.0.0.1", "127.0.0.1"];
        let entries: Vec<_> = (0..ids.len()).map(|i| (ids[i], hosts[i], ports[i])).collect();
        let more = listing(&entries, &ids.len().to_string());
        let nodes = form(&directory.path().join(ids[0]), ports, |_| more.clone());
        assert_eq!(nodes[0].process.stderr().matches("matched by address").count(), 1);
    }
}

#[test]
fn founder_counts_nodes_and_not_entries() {
    let directory = tempfile::tempdir().expect("a directory");
    let [a, b] = free_ports();
    let entries = [
        ("w", "localhost", a),
        ("x", "127.0.0.1", a),
        ("y", "localhost", b),
        ("z", "127.0.0.1", b),
    ];
    let start = |place: &str, name, port, expect| {
        spawn(&directory.path().join(place), name, port, &listing(&entries, expect))
    };
    let first = start("first", "a", a, "3");
    let second = start("second", "b", b, "3");
    first.wait_for("3 nodes (--expect), 2 are known", LONG);
    drop(second);
    let twin = start("twin", "a", b, "2");
    twin.wait_for("two nodes have the id a", LONG);
}

#[test]
fn srv_records_found_a_cluster_that_outlasts_the_name_server() {
    if !dns::is_installed() {
        return;
    }
    let directory = tempfile::tempdir().expect("a directory");
    let [server, ports @ ..] = free_ports::<5>();
    let serve = |ports: &[u16]| {
        let records = ports.iter().flat_map(|port| {
            let srv = format!("srv-host=zepto.service.test,n{port}.node.test,{port}");
            [srv, format!("host-record=n{port}.node.test,127.0.0.1,::1")]
        });
        dns::serve(&[], "127.0.0.1", server, &records.collect::<Vec<_>>())
    };
    let at = format!("127.0.0.1:{server}");
    let config = json!({"name": "zepto.service.test", "server": at, "interval_ms": 300});
    let more = [discovery("dns", &config), words(&["--expect", "3"])].concat();

    let running = serve(&ports[..3]);
    let nodes = form(directory.path(), &ports[..3], |_| more.clone());
    let is_unchanged = |problem: &str| {
        for node in &nodes {
            node.process.wait_for(problem, SOON);
            let seen = plugin(node);
            assert!(seen["nodes"] == 2 && seen["state"] == "running", "{seen}");
            assert!(!node.process.stderr().contains("answer held"));
        }
    };
    drop(running);
    is_unchanged("cannot look up SRV of zepto.service.test");
    // A node that starts now founds no cluster of its own.
    let alone = [discovery("dns", &config), words(&["--profile", "fast"])].concat();
    let fourth = spawn(directory.path(), "a", ports[3], &alone);
    fourth.wait_for("waiting for the first answer of discovery", LONG);
    let running = serve(&[]);
    is_unchanged("zepto.service.test has no SRV records");
    drop(running);

    let _running = serve(&ports);
    let fourth = Host::serving("a", fourth);
    assert_eq!(fourth.status()["cluster"], nodes[0].status()["cluster"]);
    eventually("the fourth node is listed", SOON, || {
        (plugin(&nodes[0])["nodes"] == 3).then_some(())
    });
}

/// Kubernetes lists the node under the name of its pod, and not at the address that it advertises.
#[test]
fn node_takes_the_zone_of_its_entry_under_another_id() {
    let directory = tempfile::tempdir().expect("a directory");
    let [port] = free_ports();
    let slice = Slice::of([Pod::new("zepto-0", "127.0.0.1")]).on(port);
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    let double = runtime.block_on(Double::start("token", &[("zepto-abcde", slice)]));
    let file = |name, text: &str| write(&directory.path().join(name), text.as_bytes());
    let api = double.origin();
    let ca = file("ca", &double.authority.pem);
    let token = file("token", "token");
    let config = json!({"api": api, "namespace": "trading", "service": "zepto"});
    let http = format!("k8s:http=GET {api}/*;ca={}", ca.display());
    let secret = format!("k8s:secret=token=file:{}@{api}", token.display());
    let more = [
        discovery("k8s", &config),
        words(&["--expect", "1"]),
        words(&["--grant", &http, "--grant", &secret, "--advertise", "localhost:0"]),
    ];
    let node = Host::serving("a", spawn(directory.path(), "a", port, &more.concat()));
    eventually("the node has the zone of its pod", SOON, || {
        (node.member("a")?["zone"] == "eu-central-1a").then_some(())
    });
}
