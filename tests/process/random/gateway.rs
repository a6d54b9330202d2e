//! Line protocol through gateways, while they and nodes are killed. Each line is stored once, and
//! a stream that continues from its last id has each once.

use super::operator::Operator;
use crate::access;
use crate::gateway::Gateway;
use serde_json::Value;
use std::fs;
use zepto_tests::harness::data::START_NS;
use zepto_tests::harness::{LONG, Process, eventually};

const BODIES: u64 = 4;
const LINES: u64 = 5_000;
const SYMBOLS: u64 = 3;
const MAPPING: [&str; 1] = ["--measurement=deals?table=3"];

/// What a stream has delivered, across its connections.
#[derive(Default)]
struct Delivered {
    /// The price of each tick is its number.
    numbers: Vec<u64>,
    id: Option<String>,
}

impl Delivered {
    /// Takes the whole events of one connection.
    fn take(&mut self, text: &str) {
        for event in text.split_inclusive("\n\n").filter(|it| it.ends_with("\n\n")) {
            let field = |name| event.lines().find_map(|line| line.strip_prefix(name));
            self.id = field("id: ").map(str::to_owned).or(self.id.take());
            if let (None, Some(data)) = (field("event: "), field("data: ")) {
                self.numbers.extend(prices(data));
            }
        }
    }

    /// Opens the stream after the last event.
    fn resume(&self, gateway: &Gateway, login: &str, gaps: &str) -> Process {
        let last = format!("Last-Event-ID:{}", self.id.as_deref().unwrap_or_default());
        let route = format!("/v1/stream?symbol=G0,G1,G2&table=3&from=0{gaps}");
        gateway.curl(&route, &["-H", login, "-H", &last])
    }
}

fn prices(list: &str) -> Vec<u64> {
    let ticks: Vec<Value> = serde_json::from_str(list).expect("a list");
    ticks.iter().map(|tick| tick["price"].as_u64().expect("a price")).collect()
}

#[track_caller]
fn assert_all(mut numbers: Vec<u64>, what: &str) {
    numbers.sort_unstable();
    let wrong = numbers.iter().zip(0..).find(|(found, due)| *found != due);
    assert_eq!((wrong, numbers.len() as u64), (None, BODIES * LINES), "{what} is wrong");
}

pub fn killed_gateways(o: &mut Operator) {
    let key = fs::read_to_string(access::key(&o.site, "root")).unwrap_or_default();
    let key = key.lines().next_back().filter(|_| o.has_roles);
    let login = format!("Authorization:{}", key.map_or(String::new(), |it| format!("Token {it}")));
    let producer = format!("http-{}", o.rng.below(u64::MAX));
    // An earlier operation, such as a power cut, may have left a loss on record.
    let status = eventually("a status", LONG, || o.site.status(0));
    let has_loss = status["gaps"]["lost"][0].is_object();
    let gaps = if has_loss { "&gaps=allow" } else { "" };
    let mut gateway = Gateway::start(&o.site, &MAPPING);
    let mut delivered = Delivered::default();
    for body in 0..BODIES {
        let line = |n| format!("deals,symbol=G{} price={n},size=1 {}\n", n % SYMBOLS, START_NS + n);
        let lines = String::from_iter((body * LINES..(body + 1) * LINES).map(line));
        fs::write(o.site.path().join("lines"), &lines).expect("a file");
        let route = format!("/write?producer={producer}&position={}", body + 1);
        let stream = (body > 0).then(|| delivered.resume(&gateway, &login, gaps));
        let first_attempt = gateway.curl(&route, &["-H", &login, "--data-binary", "@lines"]);
        o.dawdle(100);
        if o.one_in(2) {
            o.note("the gateway is killed");
            o.has_killed_client = true;
            gateway = Gateway::start(&o.site, &MAPPING);
        }
        if o.one_in(2) {
            let node = o.any_node();
            o.kill(&[node]);
            o.start(&[node]);
        }
        first_attempt.wait(LONG);
        o.settle();
        eventually("the body is stored", LONG, || {
            let answer = gateway.post(&route, &lines, &["-H", &login]);
            assert!(matches!(answer.status, 204 | 502 | 503), "{}", answer.text());
            (answer.status == 204).then_some(())
        });
        stream.iter().for_each(|stream| delivered.take(&stream.stdout()));
    }
    let stream = delivered.resume(&gateway, &login, gaps);
    let rest = eventually("the stream has all ticks", LONG, || {
        let mut rest = Delivered::default();
        let text = stream.stdout();
        assert!(!text.contains("{\"error\":"), "the stream has failed: {text:.500}");
        rest.take(&text);
        let count = delivered.numbers.len() + rest.numbers.len();
        (count as u64 >= BODIES * LINES).then_some(rest.numbers)
    });
    assert_all([delivered.numbers, rest].concat(), "the stream");
    let ticks = |gaps| gateway.ask(&format!("/v1/ticks?table=3{gaps}"), &["-H", &login]);
    assert_all(prices(&ticks(gaps).text()), "the answer");
    assert_eq!(ticks("").status, if has_loss { 409 } else { 200 });
    drop((stream, gateway));
    // The other operations count the ticks of all tables.
    o.site.run(0, &["delete", "--all-symbols", "--table=3", "--yes"]).code(0);
    o.site.run(0, &["producers", "--forget", &producer]).code(0);
}
