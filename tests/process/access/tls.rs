//! TLS for requests, lanes and the admin server, also with other programs as clients.

use super::certificates::{Authority, host};
use super::{Firm, add, edit, key, put};
use rcgen::{CertificateParams, OtherNameValue, SanType};
use std::fs;
use zepto_tests::harness::faults::Fault;
use zepto_tests::harness::{SOON, eventually, system};

#[test]
fn wrong_certificates_are_refused_with_their_reason() {
    let own = Authority::new("own");
    let foreign = Authority::new("foreign");
    let mut firm = Firm::with(1, |site| {
        site.add_disks();
        own.equip(site, "accept");
        own.add(site, "ann", "reader");
    });
    assert_eq!(firm.run("ann", "whoami --json").code(0).json()["name"], "ann");
    let (runtime, open) = firm.connect("ann");
    let both = own.pem.clone() + &foreign.pem;
    for (text, code, words) in [
        (own.issue(&["ann.test"], 2020) + &own.pem, 2, "expired"),
        (own.issue(&["ann.test"], 2100), 2, "lacks the certificate of an authority"),
        (own.issue(&["bob.test"], 2100) + &own.pem, 1, "no identity has the certificate"),
        (own.issue(&["*.test"], 2100) + &own.pem, 1, "no identity has the certificate"),
        (
            foreign.issue(&["ann.test"], 2100) + &both,
            1,
            "not from an authority that the peer trusts",
        ),
        (
            foreign.issue(&["ann.test"], 2100) + &foreign.pem,
            1,
            "has failed: the peer's certificate is not from",
        ),
    ] {
        put(&key(&firm.0, "other"), &text);
        firm.run("other", "whoami").code(code).reports(&[words]);
    }
    firm.0.nodes[0].disk().faults.set(Fault::ClockAhead, 100 * 365 * 86_400);
    eventually("the connection ends", SOON, || runtime.block_on(open.whoami()).err());
    firm.run("ann", "whoami").code(1).reports(&["has expired or is not valid yet"]);
    put(&firm.0.path().join("nodes.pem"), &own.issue(&["elsewhere.test"], 2200));
    firm.wait_logged("the earlier certificates stay in use", 1);
    firm.0.end([0], rustix::process::Signal::KILL);
    firm.0.start([0]);
    firm.0.wait_calm();
    firm.run("ann", "whoami").code(1).reports(&["not valid for name"]);
}

#[test]
fn certificates_and_their_authority_change_under_load() {
    let old = Authority::new("old");
    let new = Authority::new("new");
    let mut firm = Firm::with(3, |site| {
        site.is_apart = system::can_run_apart();
        old.equip(site, "require");
        edit(site, "remove root").code(0);
        old.add(site, "root", "admin");
        old.add(site, "gate", "producer --symbols LOAD*");
    });
    firm.run("node", "whoami").code(1).reports(&["requires TLS"]);
    firm.under_load("gate", |firm| {
        let [nodes, trusted] = ["nodes.pem", "ca.pem"].map(|name| firm.0.path().join(name));
        let good = fs::read_to_string(&nodes).unwrap();
        let bad = [
            (good[..good.len() / 3].to_owned(), "a damaged one"),
            (old.issue(&["nodes.test"], 2020), "expired"),
            (new.issue(&["nodes.test"], 2200), "not from a trusted authority"),
            (new.pem.clone() + &good, "not that of the first certificate"),
            (old.issue(&["nodes.test"], 2200), "not valid for name"),
        ];
        for (text, words) in bad {
            put(&nodes, &text);
            firm.wait_logged(words, 1);
            firm.run("root", "whoami").code(0).reports(&["the earlier certificates stay in use"]);
        }
        let both = old.pem.clone() + &new.pem;
        put(&nodes, &good);
        put(&trusted, &both);
        firm.wait_logged("the certificates have changed", 1);
        ["root", "gate"].iter().for_each(|name| new.issue_to(&firm.0, name, 2100, &both));
        new.issue_to_nodes(&firm.0, 2200);
        firm.wait_logged("the certificates have changed", 2);
        put(&trusted, &new.pem);
        firm.wait_logged("closing connections and lanes", 2);
        firm.0.wait_calm();
    });
    firm.write("large.csv", &["ES", "NQ"], 100_000);
    firm.run("root", "feed large.csv").code(0);
    assert_eq!(firm.run("root", "replay ES NQ --csv").code(0).stdout.lines().count(), 200_001);
}

#[test]
fn curl_and_openssl_need_a_login_and_tls_1_3() {
    let own = Authority::new("own");
    let firm = Firm::with(1, |site| {
        own.equip(site, "accept");
        own.add(site, "grafana", "monitor");
        add(site, "prometheus", "monitor");
        add(site, "ann", "reader --table 1");
        let admin = format!("--admin={}:23999", host(site));
        site.nodes[0].more.push(admin);
    });
    let outside = |program, line: String| firm.outside(program, &line);
    let admin = format!("{}:23999", host(&firm.0));
    let text = |name| fs::read_to_string(key(&firm.0, name)).unwrap();
    for (page, login, status) in [
        ("readyz", String::new(), "200"),
        ("healthz", String::new(), "200"),
        ("metrics", String::new(), "401"),
        ("other", String::new(), "401"),
        ("status", "-u prometheus:wrong".into(), "401"),
        ("status", format!("-u prometheus:{}", text("prometheus")), "200"),
        ("metrics", format!("--oauth2-bearer {}", text("prometheus")), "200"),
        ("metrics", format!("--oauth2-bearer {}", text("ann")), "403"),
        ("metrics", "--cert ./grafana.key".into(), "200"),
        ("readyz", "--tls-max 1.2".into(), "000"),
    ] {
        let flags = "-s --noproxy * --cacert ca.pem -o /dev/null -w %{http_code}";
        let ended = outside("curl", format!("{flags} {login} https://{admin}/{page}"));
        assert_eq!(ended.stdout, status, "{page} {login}");
    }
    for at in [&admin, &firm.0.nodes[0].address] {
        let line = format!("s_client -brief -verify_return_error -CAfile ca.pem -connect {at}");
        outside("openssl", format!("{line} -cert grafana.key"))
            .reports(&["TLSv1.3", "Verification: OK"]);
        outside("openssl", format!("{line} -tls1_2")).code(1);
    }
}

#[test]
fn identities_match_addresses_and_uris_exactly() {
    let own = Authority::new("own");
    let upn = |name: &str| {
        let oid = vec![1, 3, 6, 1, 4, 1, 311, 20, 2, 3];
        SanType::OtherName((oid, OtherNameValue::Utf8String(name.into())))
    };
    let mail = |name: &str| SanType::Rfc822Name(name.try_into().unwrap());
    let uri = |name: &str| SanType::URI(name.try_into().unwrap());
    let firm = Firm::with(1, |site| {
        own.equip(site, "accept");
        for line in ["ann ann@firm.test", "bob bob@corp.test", "gate spiffe://firm.test/gate"] {
            edit(site, &format!("add {} --role reader", line.replace(' ', " --certificate ")))
                .code(0);
        }
    });
    for (name, identity) in [
        (mail("ann@firm.test"), Some("ann")),
        (upn("bob@corp.test"), Some("bob")),
        (uri("spiffe://firm.test/gate"), Some("gate")),
        (uri("spiffe://firm.test/gate/other"), None),
        (uri("ann@firm.test"), None),
        (mail("nodes.test"), None),
        (upn("spiffe://firm.test/gate"), None),
    ] {
        let mut params = CertificateParams::default();
        params.subject_alt_names = vec![name];
        put(&key(&firm.0, "other"), &(own.sign(&params) + &own.pem));
        let asked = firm.run("other", "whoami --json");
        match identity {
            Some(identity) => assert_eq!(asked.code(0).json()["name"], identity),
            None => drop(asked.code(1).reports(&["no identity has the certificate"])),
        }
    }
}

#[test]
fn bundle_of_many_authorities_works_on_both_sides() {
    let own = Authority::new("own");
    let others = (0..500).map(|number| Authority::new(&format!("{number:0>200}")).pem);
    let bundle = String::from_iter(others) + &own.pem;
    let firm = Firm::with(2, |site| {
        own.equip(site, "connect");
        put(&site.path().join("ca.pem"), &bundle);
        own.add(site, "ann", "reader");
        own.issue_to(site, "ann", 2100, &bundle);
    });
    assert_eq!(firm.run("ann", "whoami --json").code(0).json()["name"], "ann");
}

#[test]
fn revocation_list_ends_one_certificate_without_a_restart() {
    let own = Authority::new("own");
    let foreign = Authority::new("foreign");
    let mut firm = Firm::with(1, |site| {
        own.equip(site, "accept");
        own.add(site, "ann", "reader");
        put(&site.path().join("crl.pem"), &own.revoke(&[1]).pem().unwrap());
        super::give_files(site, &[("tls-crl", "crl.pem")]);
    });
    let mut params = CertificateParams::new(["ann.test".to_owned()]).unwrap();
    params.serial_number = Some(200.into());
    put(&key(&firm.0, "stolen"), &(own.sign(&params) + &own.pem));
    let (runtime, open) = firm.connect("stolen");
    let list = firm.0.path().join("crl.pem");
    firm.write("es.csv", &["ES"], 1);
    firm.run("root", "feed es.csv").code(0);
    let stolen = key(&firm.0, "stolen").display().to_string();
    let at = firm.0.nodes[0].address.clone();
    let watch = firm.0.spawn(&["watch", "ES", "--from=0", "--at", &at, "--secret-file", &stolen]);
    watch.wait_for("new ones follow", SOON);

    put(&list, &(own.revoke(&[1]).pem().unwrap() + &foreign.revoke(&[200]).pem().unwrap()));
    firm.wait_logged("the revocation lists have changed", 1);
    firm.run("stolen", "whoami").code(0);

    let both = [foreign.revoke(&[7]), own.revoke(&[1, 200])].map(|list| list.der().to_vec());
    let new = list.with_extension("new");
    fs::write(&new, both.concat()).and_then(|()| fs::rename(new, &list)).unwrap();
    eventually("the connection ends", SOON, || runtime.block_on(open.whoami()).err());
    firm.run("stolen", "whoami").code(1).reports(&["the client's certificate is revoked"]);
    firm.run("ann", "whoami").code(0);
    eventually("watch names the cause", SOON, || {
        let is_told = |line: &str| line.contains("waiting: ") && line.contains("is revoked");
        watch.stderr().lines().any(is_told).then_some(())
    });

    put(&list, "half a download");
    firm.wait_logged("the earlier revocation lists stay in use", 1);
    firm.run("stolen", "whoami").code(1).reports(&["is revoked"]);
    firm.0.end([0], rustix::process::Signal::KILL);
    firm.0.start([0]);
    firm.0.ended(0).unwrap().code(2).reports(&["crl.pem"]);
}
