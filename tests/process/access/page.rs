//! Who sees what on the web page, and its limits. `host/server/web/tests` looks at it in a browser.

use super::certificates::Authority;
use super::{Firm, SECRET, add, key, put};
use rustix::process::Signal;
use serde_json::{Value, json};
use std::fs;
use std::process::Command;
use zepto_client::market::word::{self, mark};
use zepto_client::{ClientOptions, Kind, ProducerOptions, Tick};
use zepto_tests::harness::{Host, LONG, Process, SOON, Site, eventually};

/// The routes with names or ticks of symbols.
const OF_TICKS: [&str; 4] = ["symbols?text=", "ticks?symbol=", "bars?symbol=", "book?symbol="];

fn curl(url: &str, flags: &[&str]) -> (u16, String) {
    let mut command = Command::new("curl");
    command.args(["-s", "--noproxy", "*", "-w", "\n%{http_code}", url]).args(flags);
    let text = Process::spawn(command).wait(LONG).stdout;
    let (body, code) = text.rsplit_once('\n').expect("a code");
    (code.parse().expect("a code"), body.into())
}

fn admin_of(address: &str) -> String {
    address.replace(":24", ":23")
}

/// Gives each node an admin port.
pub fn serve_pages(site: &mut Site) {
    for node in &mut site.nodes {
        node.more.insert(0, format!("--admin={}", admin_of(&node.address)));
    }
}

/// The JSON of a route, or the status code with its text. A cluster with roles must have TLS.
pub fn get(site: &Site, node: usize, identity: &str, route: &str) -> Result<Value, String> {
    let url = format!("{}/page/{route}", admin_of(&site.nodes[node].address));
    let key = fs::read_to_string(key(site, identity)).unwrap_or_default();
    let ca = site.path().join("ca.pem").display().to_string();
    let (code, body) = match site.key {
        Some(_) => {
            curl(&format!("https://{url}"), &["--cacert", &ca, "-u", &format!(":{}", key.trim())])
        }
        None => curl(&url, &[]),
    };
    serde_json::from_str(&body).map_err(|_| format!("{code} {body}"))
}

#[test]
fn page_obeys_roles() {
    let firm = Firm::with(1, |site| {
        Authority::new("own").equip(site, "connect");
        add(site, "max", "monitor");
        add(site, "ann", "reader --symbols ES* --table 0");
        serve_pages(site);
    });
    firm.write("a.csv", &["ESZ5", "NQES"], 3);
    firm.run("root", "feed a.csv").code(0);
    let get = |name, route: &str| get(&firm.0, 0, name, route);
    let code =
        |name, route: &str| get(name, route).map_or_else(|it| it[..3].into(), |_| "200".to_owned());
    let codes = |route: &str| ["nobody", "max", "ann", "root"].map(|name| code(name, route));
    assert_eq!(codes("main.js"), ["401", "200", "200", "200"]);
    assert_eq!(codes("cluster"), ["401", "200", "403", "200"]);
    for route in OF_TICKS {
        assert_eq!(codes(&format!("{route}ESZ5")), ["401", "403", "200", "200"], "{route}");
    }
    for route in &OF_TICKS[1..] {
        for other in ["NQES", "UNKNOWN", "*", "ESZ5&table=1"] {
            assert_eq!(code("ann", &format!("{route}{other}")), "403", "{route}{other}");
        }
        assert_eq!(code("ann", &format!("{route}ESZ5&symbol=NQES")), "400");
    }
    assert_eq!(get("ann", "symbols?text=es").unwrap()["names"], json!(["ESZ5"]));
    assert_eq!(get("ann", "ticks?symbol=ESZ5").unwrap()["ticks"][0]["price"], "3");
    assert!(!get("max", "cluster").unwrap().to_string().contains("ESZ5"));
    eventually("the audit of a denial", SOON, || {
        firm.audit("denied").into_iter().find(|line| line["identity"] == "ann")
    });
}

#[test]
fn port_without_identities_shows_ticks_only_to_those_who_could_query() {
    let dir = tempfile::tempdir().unwrap();
    let secret = dir.path().join("secret");
    put(&secret, SECRET);
    let with_secret = ["--admin=127.0.0.1:0", "--secret-file", secret.to_str().unwrap()];
    let start = |name, more: &[&str]| Host::start(name, &dir.path().join(name), &[], more);
    let local = start("a", &with_secret[..1]);
    let locked = start("b", &with_secret);
    for (host, flags, code) in [
        (&local, &[][..], 200),
        (&local, &["-H", "Host: localhost:8080"], 200),
        (&local, &["-H", "Host: localhost.example"], 403),
        (&local, &["-H", "X-Forwarded-For: 192.0.2.1"], 403),
        (&local, &["--http1.0"], 403),
        (&locked, &[], 401),
        (&locked, &["-u", ":wrong"], 401),
        (&locked, &["--oauth2-bearer", SECRET], 200),
    ] {
        let get = |route: &str| curl(&format!("{}/{route}", host.admin.as_ref().unwrap()), flags).0;
        assert_eq!([get(""), get("page/cluster")], [200; 2], "{flags:?}");
        let codes = if code == 200 { [200, 404, 404, 404] } else { [code; 4] };
        assert_eq!(OF_TICKS.map(|route| get(&format!("page/{route}ES"))), codes, "{flags:?}");
    }
}

#[test]
fn page_names_what_only_another_node_knows() {
    let mut site = Site::new(2).with_shared_folder();
    site.has_history = false;
    site.nodes[0].more.extend(["--partition-bits=4", "--copies=1"].map(Into::into));
    site.nodes[1].more.push("--memory=16MiB".into());
    site.nodes[1].config = "[[plugins]]\nfile = 'snapshot-veto.wasm'\ngrants = ['metric']\n".into();
    serve_pages(&mut site);
    site.found();
    site.wait_calm();
    let names = Vec::from_iter((0..64).map(|number| format!("S{number}")));
    assert!(send_levels(&site.nodes[0].address, &names, 1_000_000) < 1_000_000);
    let view = site.until("the refusals", |site| {
        let view = get(site, 0, "", "cluster").ok()?;
        view["rates"]["refused"]
            .as_array()?
            .iter()
            .any(|it| it.as_f64() > Some(0.0))
            .then_some(view)
    });
    let problem = &view["problems"][0];
    let figures = &view["nodes"][1]["figures"];
    assert!(problem["node"] == "b" && problem.to_string().contains("raise --memory"), "{problem}");
    assert!(figures["refusals"]["Overloaded"].as_u64() > Some(0), "{figures}");
    assert!(figures["plugins"][0]["grants"].to_string().contains("metric"), "{figures}");
    // Without its only voter, the cluster cannot record that copies are gone.
    site.end([0], Signal::KILL);
    site.until("silent partitions", |site| {
        get(site, 1, "", "cluster").ok().filter(|view| view["groups"][0][0]["state"] == "silent")
    });
}

#[test]
fn page_refuses_bad_questions_and_a_book_that_would_fill_the_node() {
    let dir = tempfile::tempdir().unwrap();
    let host =
        Host::start("a", dir.path(), &[], &["--admin=127.0.0.1:0", "--copies=1", "--journal=on"]);
    assert_eq!(send_levels(&host.address, &["ES".into()], 500_001), 500_001);
    // On a slow machine, the page's limit of time comes first. Its query alone has none.
    let too_large = "over 500,000 orders and levels";
    let (code, text) = host.page("/page/book?symbol=ES");
    assert_eq!(code, 503);
    assert!(text.contains(too_large) || text.contains("the answer takes over"), "{text}");
    let (runtime, client) = crate::lanes::connect(ClientOptions::new([&host.address]));
    let query: zepto_web::SymbolQuery = serde_json::from_str(r#"{"symbol": "ES"}"#).unwrap();
    let error = runtime.block_on(query.book(&client.within(LONG))).unwrap_err();
    assert!(error.to_string().contains(too_large), "{error}");
    for (route, code, text) in [
        ("book?symbol=ES&book=thick", 400, "thick"),
        ("bars?symbol=ES&interval=2d", 400, "1d or 1w"),
        ("ticks?symbol=ES&table=256", 400, "below 256"),
        ("ticks?symbol=ES&table=nowhere", 400, "no table nowhere"),
        ("ticks?symbol=%ff", 404, "no symbol"),
        ("ticks", 400, "symbol"),
    ] {
        let answer = host.page(&format!("/page/{route}"));
        assert!(answer.0 == code && answer.1.contains(text), "{route}: {answer:?}");
    }
}

/// Sends bids at so many prices; returns how many were acknowledged.
fn send_levels(address: &str, names: &[String], count: u64) -> u64 {
    let (_runtime, client) = crate::lanes::connect(ClientOptions::new([address]));
    let mut producer = client.producer(ProducerOptions::default());
    let ids = producer.symbols(names, SOON).expect("ids");
    let user = [0, word::of(mark::LEVEL, 0, 0)];
    for (number, id) in (1..=count).zip(ids.iter().cycle()) {
        let tick =
            Tick { kind: Kind::BID, price: number as i64, user, ..super::trade(*id, number) };
        producer.ingest_wait(&tick, LONG).expect("room");
    }
    producer.flush(LONG).settled
}
