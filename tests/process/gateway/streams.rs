//! Streams continue without a gap or a double.

use super::{Gateway, feed_text};
use crate::journal::feed;
use crate::short_answers::lose_journal;
use rustix::process::Signal;
use serde_json::Value;
use std::collections::BTreeSet;
use zepto_tests::harness::data::START_NS;
use zepto_tests::harness::{LONG, Process, Site, eventually};

/// What a caller has of a stream.
#[derive(Default)]
struct Caller {
    last_id: String,
    /// The prices, each of which only one tick has.
    prices: BTreeSet<u64>,
}

impl Caller {
    fn connect(&self, gateway: &Gateway, route: &str) -> Process {
        let curl = gateway.curl(route, &["-H", &format!("Last-Event-ID: {}", self.last_id)]);
        eventually("the stream opens", LONG, || {
            whole_events(&curl).contains("ready").then_some(())
        });
        curl
    }

    /// Takes the events until it has so many ticks, and loses the connection with the others.
    #[track_caller]
    fn take(&mut self, curl: Process, ticks: usize) {
        let more = ticks.saturating_sub(self.prices.len());
        let text = eventually("ticks arrive", LONG, || {
            Some(whole_events(&curl)).filter(|text| text.matches("\"price\"").count() >= more)
        });
        for event in text.split_terminator("\n\n") {
            let field = |name: &str| event.lines().find_map(|line| line.strip_prefix(name));
            if let (None, Some(data)) = (field("event: "), field("data: ")) {
                for tick in serde_json::from_str::<Vec<Value>>(data).expect("a list") {
                    assert!(self.prices.insert(tick["price"].as_u64().expect("a price")), "{tick}");
                }
            }
            let Some(id) = field("id: ") else { continue };
            id.clone_into(&mut self.last_id);
            if self.prices.len() >= ticks {
                break;
            }
        }
    }
}

fn whole_events(curl: &Process) -> String {
    let mut text = curl.stdout();
    text.truncate(text.rfind("\n\n").map_or(0, |end| end + 2));
    text
}

#[test]
fn stream_continues_exactly_across_cuts_a_failover_and_a_new_gateway() {
    const ROUTE: &str = "/v1/stream?symbol=S*&symbol=other*";
    const STEP: u64 = 5000;
    let mut site = Site::small(3).started();
    feed(&site, STEP);
    let mut gateway = Gateway::start(&site, &[]);
    let mut caller = Caller::default();
    // The connection is lost before its first tick.
    caller.take(caller.connect(&gateway, ROUTE), 0);
    for round in 2..=7 {
        if round == 3 {
            gateway = Gateway::start(&site, &[]);
        }
        let curl = caller.connect(&gateway, ROUTE);
        if round == 5 {
            site.end([1], Signal::KILL);
        }
        feed(&site, round * STEP);
        caller.take(curl, ((round - 1) * STEP - STEP / 2) as usize);
    }
    caller.take(caller.connect(&gateway, ROUTE), 6 * STEP as usize);
    assert!(caller.prices.into_iter().eq(STEP + 1..=7 * STEP));
}

#[test]
fn long_position_has_a_short_id_that_only_its_gateway_knows() {
    const ROUTE: &str = "/v1/stream?symbol=N1*&from=0";
    let site = Site::new(1).started();
    let line = |row: u64| format!("N{},{},{row},1\n", row % 6000, START_NS + row);
    let lines = String::from_iter((0..30_000).map(line));
    feed_text(&site, "many.csv", &format!("symbol,time,price,size\n{lines}"), &[]);
    let wanted = Vec::from_iter((0..30_000).filter(|row| line(*row).starts_with("N1")));
    let gateway = Gateway::start(&site, &[]);
    let mut caller = Caller::default();
    for part in 1..=5 {
        caller.take(caller.connect(&gateway, ROUTE), wanted.len() * part / 5);
        assert!(caller.last_id.len() <= 1024, "{}", caller.last_id);
    }
    assert!(caller.prices.iter().eq(&wanted) && caller.last_id.starts_with("event-"));

    let text = whole_events(&caller.connect(&gateway, ROUTE));
    let position = text.split_once("event: position\ndata: ").and_then(|it| it.1.lines().next());
    let other = Gateway::start(&site, &[]);
    other.ask(ROUTE, &["-H", &format!("Last-Event-ID: {}", caller.last_id)]).is(410, "position");
    position.expect("a position").clone_into(&mut caller.last_id);
    let header = format!("Last-Event-ID: {}", caller.last_id);
    other.ask("/v1/stream?symbol=N2*", &["-H", &header]).is(400, "position");
    feed_text(&site, "one.csv", &format!("symbol,time,price,size\n{}", line(30_001)), &[]);
    caller.take(caller.connect(&other, ROUTE), wanted.len() + 1);
    assert_eq!(caller.prices.last(), Some(&30_001));
}

#[test]
fn gap_breaks_a_stream_each_time_unless_the_caller_allows_it() {
    let mut site = Site::small(1).started();
    feed(&site, 100);
    let gateway = Gateway::start(&site, &[]);
    let mut caller = Caller::default();
    caller.take(caller.connect(&gateway, "/v1/stream?symbol=S1&from=0"), 2);
    let open = caller.connect(&gateway, "/v1/stream?symbol=S1&from=0");
    lose_journal(&mut site);
    feed(&site, 100);
    let again = caller.connect(&gateway, "/v1/stream?symbol=S1&from=0");
    for ended in [open, again].map(|curl| curl.wait(LONG)) {
        assert!(ended.stdout.contains("event: failure") && !ended.status.success(), "{ended:?}");
        assert!(!ended.stdout.contains("price"), "{ended:?}");
    }
    let allowed = caller.connect(&gateway, "/v1/stream?symbol=S1&from=0&gaps=allow");
    let text =
        eventually("ticks", LONG, || Some(allowed.stdout()).filter(|it| it.contains("price")));
    assert!(text.find("event: gap").is_some_and(|gap| Some(gap) < text.find("price")), "{text}");
    gateway.process.signal(Signal::TERM);
    assert!(!gateway.process.wait(LONG).code(0).stderr.contains("breaks"));
}
