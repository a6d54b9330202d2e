//! The producers and subscribers on the web page.

use super::{get, serve_pages};
use crate::access::certificates::Authority;
use crate::access::{Firm, add};
use rustix::process::Signal;
use serde_json::{Value, json};
use zepto_client::message::{Clients, Request, Response};
use zepto_client::{Durability, ProducerOptions};
use zepto_tests::harness::{LONG, eventually};

#[test]
fn page_shows_who_writes_who_lags_and_when_certificates_end() {
    const TICKS: u64 = 200_000;
    let firm = Firm::with(2, |site| {
        Authority::new("own").equip(site, "connect");
        add(site, "ann", "reader --symbols ES*");
        add(site, "gate", "producer");
        serve_pages(site);
    });
    let view = |what, holds: &dyn Fn(&Value) -> bool| {
        eventually(what, LONG, || get(&firm.0, 1, "root", "clients").ok().filter(holds))
    };
    let (runtime, client) = firm.connect("gate");
    let opening = client.named_producer("itch", Durability::Replicated, ProducerOptions::default());
    let mut producer = runtime.block_on(opening).unwrap();
    let id = producer.symbols(&["ESZ5".to_owned()], LONG).unwrap()[0];
    let watch = firm.spawn("ann", "watch ESZ5");
    view("the subscriber", &|it| it["rows"]["subscribers"][0]["identity"] == "ann");
    watch.signal(Signal::STOP);
    for number in 1..=TICKS {
        producer.ingest_wait(&crate::lanes::trade(id, number), LONG).unwrap();
    }
    assert_eq!(producer.flush(LONG).settled, TICKS);

    let lag = |view: &Value| view["rows"]["subscribers"][0]["input"]["lag"].as_u64();
    let stalled = view("its lag", &|it| lag(it) >= Some(TICKS - 512));
    assert!(lag(&stalled) <= Some(TICKS), "{stalled}");
    let writer = &stalled["rows"]["producers"][0];
    assert_eq!([&writer["name"], &writer["identity"]], ["itch", "gate"]);
    let ends = stalled["ends"].as_array().unwrap().iter();
    let ends = Vec::from_iter(ends.map(|it| json!([it["name"], it["kind"], it["at_s"]])));
    let year_2200 = 7_258_118_400_u64;
    assert_eq!(ends, ["a", "b"].map(|node| json!([node, "node_certificate", year_2200])));
    assert_eq!(firm.ask("ann", &Request::Clients).unwrap(), Response::Clients(Clients::default()));

    watch.signal(Signal::CONT);
    view("it catches up", &|it| lag(it) == Some(0));
    drop(producer);
    view("the name rests", &|it| it["idle"] == json!([{"name": "itch", "identity": "gate"}]));
}

#[test]
fn producer_whose_ticks_are_refused_has_no_rate() {
    let firm = Firm::with(1, |site| {
        Authority::new("own").equip(site, "connect");
        add(site, "gate", "producer --table 1");
        serve_pages(site);
    });
    let (_runtime, client) = firm.connect("gate");
    let mut producer = client.producer(ProducerOptions::default());
    let id = producer.symbols(&["ES".to_owned()], LONG).unwrap()[0];
    let view = std::thread::scope(|scope| {
        let asking = scope.spawn(|| {
            let is_listed = |view: &Value| view["rows"]["producers"][0].is_object();
            eventually("its row", LONG, || {
                get(&firm.0, 0, "root", "clients").ok().filter(is_listed)
            })
        });
        while !asking.is_finished() {
            producer.ingest_wait(&crate::lanes::trade(id, 1), LONG).unwrap();
            assert_eq!(producer.flush(LONG).settled, 0);
        }
        asking.join().unwrap()
    });
    assert_eq!(view["rows"]["producers"][0]["output"]["rate"], 0, "{view}");
}
