//! Who may ask: identities, other web sites, other machines.

use super::Gateway;
use crate::access::certificates::Authority;
use crate::access::{add, edit, key, protect};
use crate::journal::feed;
use serde_json::json;
use std::fs;
use zepto_tests::harness::{LONG, SOON, Site, eventually};

#[test]
fn caller_of_the_gateway_has_the_rights_of_its_own_key() {
    let mut site = Site::small(1);
    protect(&mut site);
    add(&site, "ann", "reader --symbols S7 --table 0");
    let site = site.started();
    feed(&site, 100);
    let gateway = Gateway::start(&site, &[]);
    let [ann, root] = ["ann", "root"].map(|it| fs::read_to_string(key(&site, it)).expect("a key"));
    let [ann, root] = [&ann, &root].map(|it| it.lines().next_back().expect("a line"));
    let as_ann = |route: &str| gateway.ask(route, &["--oauth2-bearer", ann]);

    gateway.ask("/v1/last?symbol=S8", &["--user", &format!("anyone:{root}")]).is(200, "S8");
    gateway.ask("/v1/last?symbol=S8", &[]).is(401, "www-authenticate");
    for (wrong, words) in [("short", "32 to 256"), (&"x".repeat(40), "does not accept")] {
        gateway.ask("/v1/symbols", &["--oauth2-bearer", wrong]).is(401, words);
    }
    assert_eq!(as_ann("/v1/symbols").json(), json!([{"symbol": "S7"}]));
    assert_eq!(as_ann("/v1/ticks").json().as_array().map(Vec::len), Some(2));
    for route in ["last", "ticks", "bars", "stream"] {
        as_ann(&format!("/v1/{route}?symbol=S8")).is(403, "ann");
    }
    for route in ["rows?table=9", "rows?table=9&last"] {
        as_ann(&format!("/v1/{route}")).is(403, "table 9");
    }

    let stream = gateway.curl("/v1/stream?symbol=S7", &["--oauth2-bearer", ann]);
    eventually("the stream opens", SOON, || stream.stdout().contains("ready").then_some(()));
    edit(&site, "remove ann").code(0);
    eventually("the key is refused", LONG, || (as_ann("/v1/ticks").status == 401).then_some(()));
    feed(&site, 200);
    let ended = stream.wait(LONG);
    assert!(
        ended.stdout.contains("event: failure") && !ended.stdout.contains("price"),
        "{ended:?}"
    );
    assert!(!ended.status.success() && !gateway.process.stderr().contains(ann));
}

#[test]
fn page_of_another_site_reads_nothing_unless_its_origin_is_allowed() {
    let site = Site::small(1).started();
    let flags = ["--allow-origin=https://charts.test", "--allow-host=gateway.test"];
    let gateway = Gateway::start(&site, &flags);
    let with = |header: &str| gateway.ask("/v1/symbols", &["-H", header]);
    for origin in
        ["https://other.test", "null", "http://charts.test", "https://charts.test.other.test"]
    {
        let refused = with(&format!("Origin: {origin}")).is(403, "--allow-origin");
        assert!(!refused.head.contains("access-control"));
    }
    with("Origin: https://charts.test").is(200, "access-control-allow-origin: https://charts.test");
    let preflight = gateway.ask("/v1/last", &["-XOPTIONS", "-H", "Origin: https://charts.test"]);
    preflight.is(204, "access-control-allow-headers: Authorization");
    // The site has pointed its own name at the gateway.
    with("Host: other.test:9800").is(403, "--allow-host");
    with("Host: Gateway.test:9800").is(200, "cross-origin-resource-policy: same-origin");
    gateway.ask("/readyz", &["-H", "Host: other.test"]).is(403, "--allow-host");
}

#[test]
fn gateway_needs_tls_beyond_loopback() {
    let site = Site::small(1).started();
    site.run(0, &["gateway", "--listen=0.0.0.0:0"]).code(2).reports(&["--tls-cert"]);
    let (authority, file) = (Authority::new("firm"), site.path().join("gateway.pem"));
    fs::write(&file, authority.issue(&["127.0.0.1"], 2100)).expect("a file");
    fs::write(site.path().join("ca.pem"), &authority.pem).expect("a file");
    let file = file.to_str().expect("a path");
    let gateway = Gateway::start(&site, &["--tls-cert", file, "--tls-key", file]);
    assert!(gateway.url.starts_with("https://"));
    gateway.ask("/v1/symbols", &["--cacert", "ca.pem"]).is(200, "[]");
}
