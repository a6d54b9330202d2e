//! Nodes whose heartbeats arrive, while a proxy swallows their requests and ticks.

use crate::journal::{assert_rows, feed, file};
use core::time::Duration;
use rustix::process::Signal;
use zepto_tests::harness::proxy::Proxy;
use zepto_tests::harness::{LONG, Site, pause, skipped, system};

const ROWS: u64 = 10_000;

/// Three nodes on their own machines, each behind a proxy.
fn behind_proxies(profile: &str) -> Option<(Site, Vec<Proxy>)> {
    if !system::can_run_apart() || system::is_over_ucx() {
        skipped("proxies: they need nodes that share no memory, and lanes over TCP");
        return None;
    }
    let mut site = Site::small(3);
    site.is_apart = true;
    let proxies = site.nodes.iter_mut().map(|node| {
        node.more = vec![format!("--profile={profile}"), "--partition-bits=4".into()];
        Proxy::before(node)
    });
    let proxies = proxies.collect();
    let site = site.started();
    feed(&site, ROWS);
    Some((site, proxies))
}

#[test]
fn node_behind_a_proxy_that_swallows_data_is_replaced() {
    let Some((mut site, proxies)) = behind_proxies("fast") else { return };
    // The first one leads the control log.
    for (rounds, node) in [(2, 0), (3, 2)] {
        proxies[node].swallow_all();
        assert_eq!(feed(&site, rounds * ROWS), ROWS);
        site.ended(node).unwrap().code(1).reports(&["did not hear or reach it"]);
        proxies[node].swallow_open();
        site.start([node]);
        site.wait_healthy();
        assert_rows(&mut site, rounds * ROWS);
    }
}

#[test]
fn forgotten_connections_are_opened_again_and_nobody_is_replaced() {
    let Some((mut site, proxies)) = behind_proxies("fast") else { return };
    proxies[1].swallow_open();
    assert_eq!(feed(&site, 2 * ROWS), ROWS);
    site.wait_healthy();
    assert_rows(&mut site, 2 * ROWS);
}

#[test]
fn short_outage_costs_no_node() {
    let Some((mut site, proxies)) = behind_proxies("default") else { return };
    proxies[2].swallow_all();
    let feeding = site.feed(&file(&site, 2 * ROWS));
    pause(Duration::from_secs(4));
    proxies[2].swallow_open();
    feeding.wait(LONG).code(0);
    // Until a verdict on the outage would be due.
    pause(Duration::from_secs(8));
    site.wait_healthy();
    assert_rows(&mut site, 2 * ROWS);
}

#[test]
fn nobody_is_replaced_if_all_are_cut_off() {
    let Some((mut site, proxies)) = behind_proxies("fast") else { return };
    proxies.iter().for_each(Proxy::swallow_all);
    site.until("each node has noticed", |site| {
        site.nodes.iter().all(|node| node.log().matches("CUT OFF").count() >= 2).then_some(())
    });
    site.remedy(0, "its requests or ticks fail").step("firewalls and proxies on the way");
    // Only now, since the first questions of a feed have a deadline.
    let feeding = site.feed(&file(&site, 2 * ROWS));
    let status = site.until("a status", |site| site.status(0));
    assert!(status["problems"].to_string().contains("cut_off"), "{status}");
    proxies.iter().for_each(Proxy::swallow_open);
    feeding.wait(LONG).code(0);
    site.wait_healthy();
    assert_rows(&mut site, 2 * ROWS);
}

#[test]
fn node_that_starts_behind_such_a_proxy_says_what_to_check() {
    let Some((mut site, proxies)) = behind_proxies("fast") else { return };
    site.end([2], Signal::KILL);
    proxies[2].swallow_all();
    site.start([2]);
    let advice = format!("check that the other nodes reach this one at {}", proxies[2].address());
    site.ended(2).unwrap().code(1).reports(&["waits for the control log", &advice]);
    proxies[2].swallow_open();
    site.start([2]);
    site.wait_healthy();
    assert_rows(&mut site, ROWS);
}
