//! Overlapping downloads, corrected days and bad prints. They have a table and an account of their
//! own: few different ticks, most of them several times, in no order.

use super::operator::Operator;
use core::ops::Range;
use std::collections::BTreeSet;
use zepto_client::{Client, ClientOptions, Kind, Tick};
use zepto_tests::harness::LONG;
use zepto_tests::harness::data::{HEADER, START_NS, UNIT};

const KINDS: [&str; 2] = ["trade", "bid"];
const SYMBOLS: u64 = 8;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Print {
    symbol: String,
    kind: String,
    /// Nanoseconds after the start.
    time: u64,
    price: u64,
}

/// Some corrections in a row. The table is empty before and afterwards.
pub fn correct(o: &mut Operator) {
    let mut due = Vec::new();
    for _ in 0..5 {
        match o.rng.below(if due.is_empty() { 3 } else { 5 }) {
            0 => skip(o, &mut due),
            1 if o.one_in(2) => replace_some_times(o, &mut due),
            1 => replace(o, &mut due),
            2 => produce(o, &mut due),
            3 => delete_kind(o, &mut due),
            _ => delete_one(o, &mut due),
        }
        if o.one_in(4) {
            crash(o);
        }
        due.sort();
        let found: Vec<Print> = stored(o).into_iter().map(|(print, _)| print).collect();
        assert!(found == due, "{} corrected ticks differ from the {} due", found.len(), due.len());
    }
    assert_eq!(delete(o, &["--all-symbols"]), due.len());
}

fn skip(o: &mut Operator, due: &mut Vec<Print>) {
    let new = prints(o);
    feed(o, &new, &["--overlap=skip"]);
    add_missing(new, due);
}

/// `due` is in order.
fn add_missing(prints: Vec<Print>, due: &mut Vec<Print>) {
    let mut unpaired = due.clone();
    for print in prints {
        match unpaired.binary_search(&print) {
            Ok(at) => drop(unpaired.remove(at)),
            Err(_) => due.push(print),
        }
    }
}

fn replace(o: &mut Operator, due: &mut Vec<Print>) {
    let new = prints(o);
    feed(o, &new, &["--overlap=replace"]);
    let series: BTreeSet<_> = new.iter().map(|it| (&it.symbol, &it.kind)).collect();
    let times = new.iter().map(|it| it.time).min()..=new.iter().map(|it| it.time).max();
    due.retain(|it| !(series.contains(&(&it.symbol, &it.kind)) && times.contains(&Some(it.time))));
    due.extend(new);
}

/// The rows outside of the named times are stray.
fn replace_some_times(o: &mut Operator, due: &mut Vec<Print>) {
    let new = prints(o);
    let times = o.rng.within(0, new[0].time)..new[0].time + o.rng.within(1, 100);
    let [from, to] = [times.start, times.end].map(|time| (START_NS + time).to_string());
    feed(o, &new, &["--overlap=replace", "--replace-from", &from, "--replace-to", &to]);
    let series_in = |times: Range<u64>| {
        let rows = new.iter().filter(|it| times.contains(&it.time));
        BTreeSet::from_iter(rows.map(|it| (&it.symbol, &it.kind)))
    };
    // A series whose rows all lie on one side of the times keeps its ticks.
    let series = &series_in(0..times.end) & &series_in(times.start..u64::MAX);
    due.retain(|it| !(series.contains(&(&it.symbol, &it.kind)) && times.contains(&it.time)));
    add_missing(new, due);
}

/// A named producer is dropped at any point of its source, alone or with all nodes.
fn produce(o: &mut Operator, due: &mut Vec<Print>) {
    let prints = prints(o);
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    for is_last in [false, false, true] {
        let at = o.any_node();
        let seeds = vec![o.site.nodes[at].address.clone()];
        let options = ClientOptions { seeds, ..crate::access::options(&o.site, "desk") };
        let connecting = Client::connect(options, LONG);
        let client = runtime.block_on(connecting).expect("a client").within(LONG).allowing_gaps();
        let opening = client.named_producer("desk", Default::default(), Default::default());
        let mut producer = runtime.block_on(opening).expect("a producer");
        let names = Vec::from_iter((0..SYMBOLS).map(|number| format!("C{number}")));
        let ids = producer.symbols(&names, LONG).expect("ids");
        let first = producer.position();
        let all = prints.len() as u64;
        let end = if is_last { all } else { o.rng.within(first, all) };
        let committed = if is_last { all } else { o.rng.within(first, end) };
        o.note(format!("a named producer sends {first}..{end}, and commits {committed}"));
        for (print, position) in prints[first as usize..end as usize].iter().zip(first + 1..) {
            let tick = Tick {
                table: 1,
                symbol: ids[names.binary_search(&print.symbol).expect("a name")],
                kind: if print.kind == "trade" { Kind::TRADE } else { Kind::BID },
                event_time_ns: START_NS + print.time,
                price: (print.price * UNIT) as i64,
                size: UNIT,
                ..Tick::default()
            };
            producer.ingest_wait(&tick, LONG).and_then(|()| producer.mark(position)).expect("room");
            if position == committed {
                producer.commit(LONG).expect("a commit");
            }
        }
        if is_last {
            assert!(runtime.block_on(client.forget_producer("desk")).expect("an answer"));
        } else if o.one_in(3) {
            crash(o);
        }
    }
    due.extend(prints);
}

fn delete_kind(o: &mut Operator, due: &mut Vec<Print>) {
    let Print { kind, time, .. } = o.rng.pick(due).clone();
    let ticks = due.extract_if(.., |it| it.kind == kind && it.time >= time).count();
    let from = (START_NS + time).to_string();
    assert_eq!(delete(o, &["--all-symbols", "--kinds", &kind, "--from", &from]), ticks);
}

fn delete_one(o: &mut Operator, due: &mut Vec<Print>) {
    let at = o.rng.below(due.len() as u64) as usize;
    let (_, sequence) = stored(o).swap_remove(at);
    assert_eq!(delete(o, &[&due.remove(at).symbol, "--sequence", &sequence]), 1);
}

fn prints(o: &mut Operator) -> Vec<Print> {
    let rows = o.rng.log_within(5, 20_000);
    let first = o.rng.below(200);
    let kinds = o.rng.within(1, 2);
    let print = |_| Print {
        symbol: format!("C{}", o.rng.below(SYMBOLS)),
        kind: KINDS[o.rng.below(kinds) as usize].into(),
        time: first + o.rng.below(150),
        price: o.rng.within(1, 3),
    };
    (0..rows).map(print).collect()
}

/// Feeds a new file. In half of the cases, a first attempt is killed, alone or with all nodes.
fn feed(o: &mut Operator, prints: &[Print], flags: &[&str]) {
    o.note(format!("feed {} rows with {}", prints.len(), flags.join(" ")));
    let line =
        |it: &Print| format!("{},{},{},{},1\n", START_NS + it.time, it.symbol, it.kind, it.price);
    let file = o.site.path().join("correction.csv");
    std::fs::write(&file, HEADER.to_owned() + &String::from_iter(prints.iter().map(line)))
        .expect("a file");
    let flags = [&["--table", "1"], flags].concat();
    if o.one_in(2) {
        let attempt = o.site.feed_with(&file, &flags);
        o.dawdle(120);
        o.note("kill the feed");
        drop(attempt);
        o.has_killed_client = true;
        if o.one_in(2) {
            crash(o);
        }
    }
    let rival = o.one_in(3).then(|| o.site.feed_with(&file, &flags));
    o.site.feed_with(&file, &flags).wait(LONG).code(0);
    rival.into_iter().for_each(|rival| drop(rival.wait(LONG).code(0)));
}

fn crash(o: &mut Operator) {
    let nodes = o.all_nodes();
    o.kill(&nodes);
    o.start(&nodes);
    o.settle();
}

fn delete(o: &mut Operator, words: &[&str]) -> usize {
    o.note(format!("delete {}", words.join(" ")));
    let command = [&["delete", "--table", "1", "--yes", "--json"], words].concat();
    let at = o.any_node();
    o.site.run(at, &command).code(0).json()["ticks"].as_u64().expect("a number") as usize
}

/// The ticks of the table in order, each with its sequence.
fn stored(o: &mut Operator) -> Vec<(Print, String)> {
    let at = o.any_node();
    let read = |line: &str| {
        let fields: Vec<&str> = line.split(',').collect();
        let time = fields[1][20..29].parse().expect("nanoseconds");
        let price = fields[3].parse().expect("a price");
        (Print { symbol: fields[0].into(), kind: fields[2].into(), time, price }, fields[9].into())
    };
    let lines = o.site.run(at, &["export", "--table", "1", super::export::GAPS]).code(0).stdout;
    let mut all: Vec<_> = lines.lines().skip(1).map(read).collect();
    all.sort();
    all
}
