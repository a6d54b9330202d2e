//! What 0.3.0 has stored beside plain ticks: tables with fields, the folder of a transform, a begun
//! feed, a compacted control log, named producers and an access file.

use super::files::{assert_lines, unpack};
use super::released::FIFTH;
use super::{export, open};
use crate::access::{key, options};
use crate::lanes::connect;
use crate::{journal, transforms};
use rustix::process::Signal;
use std::fs;
use zepto_client::{Durability, Kind, Tick};
use zepto_tests::harness::data::{self, START_NS, UNIT};
use zepto_tests::harness::{LONG, Process, SOON, Site, eventually};

/// The tables with fields have exactly the rows that the release exported.
#[track_caller]
pub fn check_tables(site: &Site) {
    for table in ["wide", "narrow", "bars"] {
        assert_lines(&export(site, table), &FIFTH.lines(table));
    }
}

#[test]
fn tables_feed_and_transform_of_fifth_release_continue() {
    let mut site = unpack(FIFTH, "night");
    open(&mut site);
    check_tables(&site);

    let grown = site.path().join("grown.csv");
    fs::write(&grown, FIFTH.lines("grown").join("\n") + "\n").expect("a file");
    for rows in [1_000, 0] {
        let fed = site.feed_with(&grown, &["--table=halves"]).wait(LONG).code(0);
        assert_eq!(fed.acknowledged(), rows);
        assert_eq!(export(&site, "halves").len(), 2_001, "a header and the rows");
    }

    // The folder has the module that came with the release, so this also runs a plugin of it.
    let words = r#"bars.wasm S1* --config {"volume":100} --from 2024-08-01"#;
    let line = format!("{words} --name bars --into bars --state transform");
    let mut runner = Process::spawn(transforms::command(&site, &line));
    eventually("the runner is live", LONG, || {
        assert!(runner.is_running(), "{}", runner.stderr());
        runner.stderr().contains("live: ").then_some(())
    });
    check_tables(&site);
    let later = site.path().join("later.csv");
    let next_day_ns = 1_723_248_000 * UNIT;
    data::write(&later, (0..3).map(|n| ("S1".to_owned(), (next_day_ns + n, 7, 100))));
    site.feed(&later).wait(LONG).code(0);
    // The first new bar also has the trades that only the state of the runner had counted.
    let mut expected = FIFTH.lines("bars");
    expected.retain(|line| !line.starts_with("symbol,"));
    let replayed = transforms::replayed(&site, words).into_iter();
    let new = Vec::from_iter(replayed.filter(|it| it.starts_with("S1,") && !expected.contains(it)));
    assert_eq!(new.len(), 3, "{new:?}");
    expected.extend(new);
    expected.sort();
    transforms::wait_for(&site, &mut runner, "bars", &expected);
}

/// The rows of a made file that the two named producers have sent.
const ROWS: u64 = 1_500;
/// The position of the producer `itch`.
const POSITION: u64 = 1_400;

/// What is named `early` is only in the snapshot of the control log, and the table `late` only in
/// an entry after it.
#[test]
fn compacted_log_named_producers_and_access_file_of_fifth_release_are_whole() {
    let mut site = unpack(FIFTH, "compacted");
    let files = [("secret-file", "node.key"), ("access-file", "access.toml")];
    let flags = files.map(|(flag, name)| format!("--{flag}={}", site.path().join(name).display()));
    site.nodes.iter_mut().for_each(|node| node.more = flags.to_vec());
    site.key = Some(key(&site, "root"));
    open(&mut site);
    journal::assert_rows(&mut site, ROWS);
    super::files::check_members(&site, 150);
    for table in ["early", "late"] {
        site.run(0, &["table", "show", table]).code(0);
    }

    let open_as = |identity, name| {
        let (runtime, client) = connect(options(&site, identity));
        let opening = client.named_producer(name, Durability::Replicated, Default::default());
        runtime.block_on(opening).map(|producer| (producer, client, runtime))
    };
    assert!(open_as("other", "itch").is_err(), "the name belongs to another identity");
    assert!(open_as("ann", "new").is_err(), "a reader sends nothing");
    assert_eq!(open_as("gate", "early").expect("its own name").0.position(), 1);
    {
        let (mut producer, _client, _runtime) = open_as("gate", "itch").expect("its own name");
        assert_eq!(producer.position(), POSITION);
        let symbol = producer.symbols(&["S0".to_owned()], SOON).expect("an id")[0];
        let price = ((ROWS + 1) * UNIT) as i64;
        let tick = Tick { symbol, price, size: 2 * UNIT, kind: Kind::TRADE, ..Tick::default() };
        producer.ingest(&Tick { event_time_ns: START_NS + ROWS, ..tick }).expect("room");
        producer.mark(POSITION + 1).expect("a mark");
        producer.commit(LONG).expect("a commit");
    }

    site.end(site.all(), Signal::KILL);
    open(&mut site);
    journal::assert_rows(&mut site, ROWS + 1);
    site.key = Some(key(&site, "ann"));
    let is_hers = |row: &u64| matches!(row % data::SYMBOLS, 1 | 10..20);
    assert_eq!(site.summary(0), Some(data::made_summary((0..=ROWS).filter(is_hers))));
}
