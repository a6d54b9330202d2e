//! Certificates and identities that end: the warning before, and the cluster afterwards.

use super::certificates::{Authority, host};
use super::{Firm, add, edit, key, put};
use crate::failover::reports::problems_in;
use core::time::Duration;
use rustix::process::Signal;
use serde_json::json;
use std::fs;
use std::path::PathBuf;
use zepto_tests::harness::{SOON, Site, system};

const DAY: Duration = Duration::from_hours(24);

fn certificate_of(site: &Site, node: usize) -> PathBuf {
    site.path().join(&site.nodes[node].name).with_extension("pem")
}

fn renew(site: &Site, authority: &Authority, node: usize, left: Duration) {
    put(&certificate_of(site, node), &authority.issue_for(&["nodes.test", host(site)], left));
}

/// Three nodes that connect with TLS, each with its own certificate. Clients have keys.
fn firm_with_tls(authority: &Authority) -> Firm {
    Firm::with(3, |site| {
        site.is_apart = system::can_run_apart();
        authority.equip(site, "connect");
        add(site, "gate", "producer --symbols LOAD*");
        for node in site.all() {
            renew(site, authority, node, 100 * DAY);
            let own = format!("{}.pem", site.nodes[node].name);
            let flags = &mut site.nodes[node].more;
            flags.iter_mut().for_each(|flag| *flag = flag.replace("nodes.pem", &own));
            flags.push("--profile=fast".into());
        }
    })
}

#[test]
fn node_whose_certificate_expires_is_replaced_and_returns_with_a_new_one() {
    let own = Authority::new("own");
    let mut firm = firm_with_tls(&own);
    firm.under_load("gate", |firm| {
        renew(&firm.0, &own, 2, Duration::from_secs(4));
        firm.0.ended(2).unwrap().reports(&["has expired"]);
        firm.write("es.csv", &["ES", "NQ", "CL", "GC"], 100);
        firm.run("root", "feed es.csv").code(0);
        renew(&firm.0, &own, 2, 100 * DAY);
        firm.0.start([2]);
        firm.0.wait_calm();
    });
}

#[test]
fn nobody_is_replaced_when_all_certificates_expire() {
    let own = Authority::new("own");
    let mut firm = firm_with_tls(&own);
    firm.under_load("gate", |firm| {
        firm.0.all().for_each(|node| renew(&firm.0, &own, node, Duration::from_secs(4)));
        firm.wait_logged("CUT OFF", 2);
        let status = firm.run("root", "status").code(0).stdout;
        assert!(problems_in(&status).contains("has expired"), "{status}");
        // An operator renews one after another.
        for node in firm.0.all() {
            renew(&firm.0, &own, node, 100 * DAY);
            firm.0.until("the new certificate is read", |site| {
                let changes = site.nodes[node].log().matches("certificates have changed").count();
                (changes == 2).then_some(())
            });
        }
        firm.0.wait_healthy();
    });
    assert!(firm.0.nodes.iter().all(|node| !node.log().contains("proposing DEAD")));
}

#[test]
fn ends_are_told_weeks_ahead() {
    let own = Authority::new("own");
    let mut firm = firm_with_tls(&own);
    let admin = format!("{}:23999", host(&firm.0));
    firm.0.end([0], Signal::TERM);
    firm.0.nodes[0].more.push(format!("--admin={admin}"));
    firm.0.start([0]);
    firm.0.wait_calm();
    assert_eq!(firm.0.status(0).unwrap()["expiries"], json!([]));

    let now = jiff::Timestamp::now();
    add(&firm.0, "later", &format!("reader --expires {}", now + 30 * DAY));
    add(&firm.0, "intern", &format!("reader --expires {}", now + 10 * DAY));
    edit(&firm.0, "add ann --certificate ann.test --role reader").code(0);
    put(&key(&firm.0, "ann"), &(own.issue_for(&["ann.test"], 15 * DAY) + &own.pem));
    firm.0.until("ann is known", |site| {
        site.all().try_for_each(|node| {
            let at = &site.nodes[node].address;
            let key = key(site, "ann");
            let line = ["whoami", "--at", at, "--secret-file", key.to_str().unwrap()];
            site.spawn(&line).wait(SOON).status.success().then_some(())
        })
    });
    let _logged_in = firm.connect("ann");
    renew(&firm.0, &own, 1, 20 * DAY);
    let lines = firm.0.until("three lines", |site| {
        let status = site.run(0, &["status"]).code(0).stdout;
        let lines = status.lines().filter_map(|line| line.strip_prefix("expiry     "));
        Some(Vec::from_iter(lines.map(str::to_owned))).filter(|lines| lines.len() == 3)
    });
    let subjects = lines.iter().map(|line| line.split(" expires in ").next().unwrap());
    let expected =
        ["the identity intern", "the certificate of the identity ann", "the certificate of node b"];
    assert!(subjects.eq(expected), "{lines:?}");

    let bearer = fs::read_to_string(key(&firm.0, "root")).unwrap();
    let line = format!("-s --noproxy * --cacert ca.pem --oauth2-bearer {bearer}");
    let metrics = firm.outside("curl", &format!("{line} https://{admin}/metrics")).code(0).stdout;
    for (name, is_soon) in [("a", 0), ("later", 0), ("intern", 1), ("ann", 1)] {
        let value = |metric: &str| -> f64 {
            let is_its = |it: &&str| it.starts_with(metric) && it.contains(&format!("=\"{name}\""));
            let line = metrics.lines().find(is_its).unwrap_or_else(|| panic!("{name}: {metrics}"));
            line.rsplit(' ').next().unwrap().parse().unwrap()
        };
        assert_eq!(value("zepto_access_expires_soon"), f64::from(is_soon), "{name}");
        assert!(value("zepto_access_expiry_timestamp_seconds") > now.as_second() as f64);
    }
}
