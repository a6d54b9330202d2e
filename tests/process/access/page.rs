//! Who sees what on the web page, and its limits. `host/server/web/tests` looks at it in a browser.

mod clients;
mod downloads;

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
const OF_TICKS: [&str; 7] = [
    "symbols?text=",
    "catalogue?text=",
    "ticks?symbol=",
    "bars?symbol=",
    "spread?symbol=",
    "book?symbol=",
    "csv?symbol=",
];

fn curl(url: &str, flags: &[&str]) -> Command {
    let mut command = Command::new("curl");
    command.args(["-s", "--noproxy", "*", "-w", "\n%{http_code}", url]).args(flags);
    command
}

/// The status code, which is zero for a broken response, and the body.
fn answer(request: Command) -> (u16, String) {
    let ended = Process::spawn(request).wait(LONG);
    let (body, code) = ended.stdout.rsplit_once('\n').expect("a code");
    (if ended.status.success() { code.parse().expect("a code") } else { 0 }, body.into())
}

pub(super) fn admin_of(address: &str) -> String {
    address.replace(":24", ":23")
}

/// Gives each node an admin port.
pub fn serve_pages(site: &mut Site) {
    for node in &mut site.nodes {
        node.more.insert(0, format!("--admin={}", admin_of(&node.address)));
    }
}

/// A request for a route. A cluster with roles must have TLS.
fn request(site: &Site, node: usize, identity: &str, route: &str) -> Command {
    let url = format!("{}/page/{route}", admin_of(&site.nodes[node].address));
    let key = fs::read_to_string(key(site, identity)).unwrap_or_default();
    let ca = site.path().join("ca.pem").display().to_string();
    match site.key {
        Some(_) => {
            curl(&format!("https://{url}"), &["--cacert", &ca, "-u", &format!(":{}", key.trim())])
        }
        None => curl(&url, &[]),
    }
}

/// The text of a route, or the status code with its text.
pub fn text(site: &Site, node: usize, identity: &str, route: &str) -> Result<String, String> {
    match answer(request(site, node, identity, route)) {
        (200, body) => Ok(body),
        (code, body) => Err(format!("{code} {body}")),
    }
}

/// The same as JSON.
pub fn get(site: &Site, node: usize, identity: &str, route: &str) -> Result<Value, String> {
    text(site, node, identity, route).map(|body| serde_json::from_str(&body).expect("JSON"))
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
    firm.run("root", "table create hidden").code(0);
    for line in ["feed a.csv", "feed a.csv --table hidden"] {
        firm.run("root", line).code(0);
    }
    let get = |name, route: &str| get(&firm.0, 0, name, route);
    let code = |name, route: &str| {
        text(&firm.0, 0, name, route).map_or_else(|it| it[..3].into(), |_| "200".to_owned())
    };
    let codes = |route: &str| ["nobody", "max", "ann", "root"].map(|name| code(name, route));
    assert_eq!(codes("main.js"), ["401", "200", "200", "200"]);
    for route in ["cluster", "clients"] {
        assert_eq!(codes(route), ["401", "200", "403", "200"]);
    }
    let is_restricted = |name| get(name, "visitor").unwrap()["is_restricted"] == true;
    assert_eq!(["max", "ann", "root"].map(is_restricted), [false, true, false]);
    for route in OF_TICKS {
        assert_eq!(codes(&format!("{route}ESZ5")), ["401", "403", "200", "200"], "{route}");
    }
    for route in &OF_TICKS[2..] {
        for other in ["NQES", "UNKNOWN", "*", "ESZ5&table=1"] {
            assert_eq!(code("ann", &format!("{route}{other}")), "403", "{route}{other}");
        }
        assert_eq!(code("ann", &format!("{route}ESZ5&symbol=NQES")), "400");
    }
    assert_eq!(get("ann", "symbols?text=es").unwrap()["names"], json!(["ESZ5"]));
    assert_eq!(get("ann", "ticks?symbol=ESZ5").unwrap()["ticks"][0]["price"], "3");
    assert!(!get("max", "cluster").unwrap().to_string().contains("ESZ5"));
    assert_eq!([code("ann", "home?symbol=NQES"), code("max", "home?symbol=ESZ5")], ["403"; 2]);
    let home = |name| get(name, "home?symbol=ESZ5&preferred=hidden").unwrap()["table"].clone();
    assert_eq!(["ann", "root"].map(home), ["0", "hidden"]);
    let catalogue = get("ann", "catalogue").unwrap();
    assert_eq!([&catalogue["tables"][0]["count"], &catalogue["tables"][0]["symbols"]], [3, 1]);
    assert!(["NQES", "hidden"].iter().all(|name| !catalogue.to_string().contains(name)));
    assert_eq!(get("root", "catalogue?table=hidden").unwrap()["symbols"][1]["name"], "NQES");
    assert!(get("ann", "catalogue?table=hidden").unwrap_err().contains("no table hidden"));
    eventually("the audit of a download", LONG, || {
        let mut lines = firm.audit("read").into_iter();
        lines.find(|line| line["identity"] == "ann" && line["symbols"] == json!(["ESZ5"]))
    });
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
        let get = |route: &str| {
            answer(curl(&format!("{}/{route}", host.admin.as_ref().unwrap()), flags)).0
        };
        let of_cluster = if flags.contains(&"Host: localhost.example") { 403 } else { 200 };
        assert_eq!([get(""), get("page/cluster")], [of_cluster; 2], "{flags:?}");
        let codes = if code == 200 { [200, 200, 404, 404, 404, 404, 404] } else { [code; 7] };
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
    assert!(
        problem["nodes"][0] == "b" && problem.to_string().contains("raise --memory"),
        "{problem}"
    );
    assert!(figures["refusals"]["Overloaded"].as_u64() > Some(0), "{figures}");
    assert!(figures["plugins"][0]["grants"].to_string().contains("metric"), "{figures}");
    // Without its only voter, the cluster cannot record that copies are gone.
    site.end([0], Signal::KILL);
    site.until("silent partitions", |site| {
        get(site, 1, "", "cluster").ok().filter(|view| view["groups"][0][0]["state"] == "silent")
    });
    site.until("the banner of the lost majority", |site| {
        let view = get(site, 1, "", "cluster").ok()?;
        let mut banners = view["problems"].as_array()?.clone();
        banners.retain(|it| !it.to_string().contains("--memory"));
        let [banner] = &banners[..] else { panic!("one failure has made {banners:?}") };
        banner["summary"].as_str()?.starts_with("node a does not answer; no majority").then_some(())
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
    let subject = runtime.block_on(query.subject(&client, |_| true)).unwrap();
    let error = runtime.block_on(subject.book(&client.within(LONG))).unwrap_err();
    assert!(error.to_string().contains(too_large), "{error}");
    for (route, code, text) in [
        ("book?symbol=ES&book=thick", 400, "thick"),
        ("bars?symbol=ES&interval=2d", 400, "1d or 1w"),
        ("ticks?symbol=ES&table=256", 400, "below 256"),
        ("ticks?symbol=ES&table=nowhere", 400, "no table nowhere"),
        ("ticks?symbol=%ff", 404, "no symbol"),
        ("csv?symbol=ES&from=soon", 400, "is no time"),
        ("bars?symbol=ES&from=2024-01-01&to=2024-01-01", 400, "empty"),
        (
            "bars?symbol=ES&from=1970-01-01&to=2554-01-01&interval=1ms&points=0",
            200,
            "is_cut\":true",
        ),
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
