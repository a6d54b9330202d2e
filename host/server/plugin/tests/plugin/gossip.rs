//! The gossip plugin under the managers of several nodes, over real sockets: nodes find each other
//! through a seed, notice when a node is gone, and continue after restarts and reloads.
#![expect(clippy::unwrap_used, reason = "tests, and clippy sees them only in #[test] functions")]

mod alone;
mod flood;
mod node;

use crate::common::{stock_library, stock_module};
use node::{Node, free_addresses};
use std::path::Path;
use tokio::sync::oneshot;
use zepto_plugin::file::PluginFile;
use zepto_plugin::manager::Command;

#[tokio::test(flavor = "multi_thread")]
async fn nodes_find_each_other_through_a_seed() {
    let places = free_addresses(3);
    let mut nodes = Vec::new();
    for (number, place) in places.iter().enumerate() {
        nodes.push(Node::open(number, 1, *place, &places[..1]).await);
    }
    for node in &mut nodes {
        node.knows(&["n0@1", "n1@1", "n2@1"]).await;
    }
    // The addresses are those of the nodes, not those of the gossip sockets.
    let known = nodes[2].handle.nodes.borrow().clone();
    let addresses: Vec<String> = known.iter().map(|node| node.address()).collect();
    assert_eq!(addresses, ["127.0.0.1:9000", "127.0.0.1:9001", "127.0.0.1:9002"]);
    for node in nodes {
        node.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn native_and_wasm_form_one_cluster() {
    let Some(library) = stock_library("gossip") else { return };
    let places = free_addresses(2);
    let mut module = Node::open(0, 1, places[0], &[]).await;
    let mut native = Node::open_as(library, 1, places[1], &places[..1]).await;
    for node in [&mut module, &mut native] {
        node.knows(&["n0@1", "n1@1"]).await;
    }
    native.stop().await;
    module.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_leave_fail_and_return() {
    let places = free_addresses(5);
    let mut nodes = Vec::new();
    for (number, place) in places.iter().enumerate() {
        nodes.push(Node::open(number, 1, *place, &places[..1]).await);
    }
    for node in &mut nodes {
        node.knows(&["n0@1", "n1@1", "n2@1", "n3@1", "n4@1"]).await;
    }
    // A node stops and announces it.
    let directory = nodes.remove(4).stop().await;
    for node in &mut nodes {
        node.knows(&["n0@1", "n1@1", "n2@1", "n3@1"]).await;
    }
    // It returns without a seed: it has stored the other members.
    nodes.push(Node::again(directory, 4, 2, places[4], &[]).await);
    for node in &mut nodes {
        node.knows(&["n0@1", "n1@1", "n2@1", "n3@1", "n4@2"]).await;
    }
    // The seed fails without an announcement.
    let directory = nodes.remove(0).kill();
    for node in &mut nodes {
        node.knows(&["n1@1", "n2@1", "n3@1", "n4@2"]).await;
    }
    nodes.push(Node::again(directory, 0, 3, places[0], &places[2..3]).await);
    for node in &mut nodes {
        node.knows(&["n0@3", "n1@1", "n2@1", "n3@1", "n4@2"]).await;
    }
    for node in nodes {
        let report = node.handle.report.borrow().clone();
        assert!(report.errors == 0 && report.faults.is_empty(), "{report:?}");
        node.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn new_version_keeps_all_members() {
    let places = free_addresses(6);
    let mut nodes = Vec::new();
    for (number, place) in places[..5].iter().enumerate() {
        nodes.push(Node::open(number, 1, *place, &places[..1]).await);
    }
    for node in &mut nodes {
        node.knows(&["n0@1", "n1@1", "n2@1", "n3@1", "n4@1"]).await;
    }
    // The same code with another section, which makes it another file.
    let bytes = [stock_module("gossip").bytes.as_ref(), b"\0\x05\x04next"].concat();
    let next = PluginFile::of(Path::new("next.wasm"), bytes.into()).unwrap();
    let (reply, answer) = oneshot::channel();
    let reload = Command::Reload(Box::new(next), reply);
    nodes[2].handle.commands.send(reload).await.unwrap();
    println!("reloaded: {}", answer.await.unwrap().unwrap());
    // The reloaded plugin still knows all members and takes part in the cluster: a new node joins
    // through it, and it notices that a node leaves.
    assert_eq!(nodes[2].handle.nodes.borrow().len(), 5);
    nodes.push(Node::open(5, 1, places[5], &places[2..3]).await);
    for node in &mut nodes {
        node.knows(&["n0@1", "n1@1", "n2@1", "n3@1", "n4@1", "n5@1"]).await;
    }
    nodes.remove(4).stop().await;
    for node in &mut nodes {
        node.knows(&["n0@1", "n1@1", "n2@1", "n3@1", "n5@1"]).await;
    }
    let report = nodes[2].handle.report.borrow().clone();
    assert_eq!((report.reloads, report.rollbacks, report.errors), (1, 0, 0), "{report:?}");
    for node in nodes {
        node.stop().await;
    }
}
