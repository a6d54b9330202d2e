//! What users have built for 0.3.0 runs without a new build.

use super::released::FIFTH;
use crate::capi;
use serde_json::json;
use zepto_tests::harness::cluster::wait_balanced;
use zepto_tests::harness::{Host, LONG, Site};

#[test]
fn c_program_with_the_header_of_fifth_release_runs_with_the_new_library() {
    let site = Site::small(1).started();
    FIFTH.unpack("built", site.path());
    // The compiler takes the header beside the source.
    let source = site.path().join("feed.c");
    let feed = capi::build(site.path(), "cc", source.to_str().expect("a path"), &[]);
    let ended = capi::program(&feed, &[&site.nodes[0].address, "ES", "2000"]).wait(LONG).code(0);
    assert!(ended.stdout.contains("acknowledged 2000"), "{}", ended.stdout);
    assert_eq!(site.summary(0).expect("an answer")["total_ticks"], 2_000);
}

/// The nodes have no seeds at their first start, so only the plugin can bring them together.
#[test]
fn plugin_of_fifth_release_finds_the_nodes() {
    let site = Site::new(2);
    FIFTH.unpack("built", site.path());
    let nodes = site.nodes.iter().map(|node| json!({"id": node.name, "address": node.address}));
    let config = format!("own={}", json!({"nodes": Vec::from_iter(nodes)}));
    let plugin = format!("own={}", site.path().join("static.wasm").display());
    let starting = site.nodes.iter().map(|node| {
        let more = ["--listen", &node.address, "--plugin", &plugin, "--plugin-config", &config];
        let more = [&more[..], &["--expect=2", "--partition-bits=4"]].concat();
        (&node.name, Host::spawn(&node.name, &site.path().join(&node.name), &[], &more))
    });
    let starting = Vec::from_iter(starting).into_iter();
    let nodes = Vec::from_iter(starting.map(|(name, process)| Host::serving(name, process)));
    wait_balanced(&nodes[0], 2);
}
