//! A row is whole or absent, wherever a producer ends or a reader begins.

use super::Shop;
use crate::lanes::connect;
use std::fs::{self, File};
use tokio::runtime::Runtime;
use zepto_client::rows::{RowEncoder, RowJoiner, Value};
use zepto_client::scan::Selection;
use zepto_client::subscriber::Event;
use zepto_client::tables::Table;
use zepto_client::{Client, ClientOptions, ProducerOptions, SubscriberOptions, Tick};
use zepto_tests::harness::LONG;
use zepto_tests::harness::data::START_NS;
use zepto_tests::harness::process::zepto_host;

const FIELDS: usize = 9;

/// A node with the table `wide`, whose rows have three ticks.
struct Desk {
    shop: Shop,
    runtime: Runtime,
    client: Client,
    table: Table,
    symbol: u32,
}

impl Desk {
    fn new() -> Self {
        let shop = Shop::new();
        shop.run("table create wide --fields a,b,c,d,e,f,g,h,i").code(0);
        let (runtime, client) = connect(ClientOptions::new([&shop.0.get("a").address]));
        let table = runtime.block_on(client.row_table(&"wide".parse().expect("a name")));
        let symbols = runtime.block_on(client.intern(&["A".to_owned()], LONG));
        Self {
            shop,
            runtime,
            client,
            table: table.expect("a table"),
            symbol: symbols.expect("ids")[0],
        }
    }

    /// The ticks of the row that has a number in all its fields.
    fn ticks(&self, second: u64, number: i64) -> Vec<Tick> {
        let time_ns = START_NS + second * 1_000_000_000;
        let mut encoder = RowEncoder::new(self.table.clone());
        encoder.ticks(self.symbol, time_ns, &[Value::from(number); FIELDS]).expect("a row").into()
    }

    fn send(&self, ticks: &[Tick]) {
        let mut producer = self.client.producer(ProducerOptions::default());
        for tick in ticks {
            producer.ingest_wait(tick, LONG).expect("room");
        }
        assert_eq!(producer.flush(LONG).settled, ticks.len() as u64);
    }

    /// The numbers of the rows that a command prints as CSV.
    #[track_caller]
    fn numbers(&self, line: &str) -> Vec<i64> {
        let number = |line: &str| {
            let values = Vec::from_iter(line.split(',').skip(2));
            assert_eq!(values, [values[0]; FIELDS], "{line} is no row that was sent");
            values[0].parse().expect("a number")
        };
        let printed = self.shop.run(&format!("{line} --table wide")).code(0).stdout;
        printed.lines().filter(|line| !line.starts_with("symbol,")).map(number).collect()
    }
}

#[test]
fn no_reader_sees_a_divided_row_and_a_feed_completes_it() {
    let desk = Desk::new();
    let [first, mixed, other, headless, partless] =
        [(0, 1), (1, 2), (1, 3), (2, 4), (3, 5)].map(|(second, number)| desk.ticks(second, number));
    desk.send(&first);
    // Two producers take turns at one time, one ends before its head, and one has lost a part.
    desk.send(&Vec::from_iter(mixed.iter().zip(&other).flat_map(|(a, b)| [*a, *b])));
    desk.send(&headless[..2]);
    desk.send(&partless[1..]);
    for reader in ["query rows A --csv", "export", "export --order time", "replay A --csv"] {
        assert_eq!(desk.numbers(reader), [1, 2, 3], "{reader}");
    }
    assert_eq!(desk.numbers("query rows A --last --csv"), [3]);
    assert_eq!(desk.shop.run("query count --table wide").code(0).stdout, "3\n");

    let line = |(second, number): (u64, &str)| {
        format!("A,{}{}\n", START_NS + second * 1_000_000_000, format!(",{number}").repeat(FIELDS))
    };
    let lines = [(0, "1"), (1, "2"), (1, "3"), (2, "4"), (3, "5")].map(line).concat();
    let file = desk.shop.0.path().join("all.csv");
    fs::write(&file, format!("symbol,time,a,b,c,d,e,f,g,h,i\n{lines}")).expect("a file");
    desk.shop.0.feed(&file, &["--table=wide", "--overlap=skip"]).code(0);
    for reader in ["query rows A --csv", "watch A --from 2023-01-01 --limit 5 --csv"] {
        assert_eq!(desk.numbers(reader), [1, 2, 3, 4, 5], "{reader}");
    }
}

#[test]
fn subscriber_that_continues_within_a_row_gets_it_once() {
    let desk = Desk::new();
    let Desk { runtime, client, table, .. } = &desk;
    // Equal rows at one time, so that the ticks of one could pass for those of another.
    let ticks = [desk.ticks(0, 1), desk.ticks(0, 1), desk.ticks(0, 2)].concat();
    let selection = Selection { table: table.number, ..Selection::of("A") }.of_rows();
    let mut before = Vec::new();
    for tick in &ticks {
        let mut scan = runtime.block_on(client.rows(selection.clone())).expect("a scan");
        before.push((runtime.block_on(scan.count()).expect("a count"), scan.scan().position()));
        desk.send(&[*tick]);
    }
    for (sent, (stored, position)) in before.into_iter().enumerate() {
        let Selection { table: number, kinds, .. } = selection;
        let options = SubscriberOptions { table: number, kinds, ..SubscriberOptions::of("A") };
        let rows = runtime.block_on(async {
            let mut subscriber = client.subscriber_from(options, &position).await.expect("a start");
            let mut joiner = RowJoiner::new(client, table.clone());
            let mut rows = 0;
            while subscriber.next().await == Event::Ticks {
                let joined = joiner.join(subscriber.ticks(), usize::MAX, |_| "A".into()).await;
                rows += joined.expect("rows").rows.len() as u64;
            }
            rows
        });
        assert_eq!((stored, rows), (sent as u64 / 3, 3 - sent as u64 / 3), "after {sent} ticks");
    }
}

#[test]
fn watch_continues_behind_its_limit_also_among_mixed_rows() {
    let desk = Desk::new();
    let [first, second] = [1, 2].map(|number| desk.ticks(0, number));
    desk.send(&Vec::from_iter(first.iter().zip(&second).flat_map(|(a, b)| [*a, *b])));
    let file = desk.shop.0.path().join("position");
    let watch =
        format!("watch A --from 2023-01-01 --limit 1 --csv --position-file {}", file.display());
    assert_eq!([desk.numbers(&watch), desk.numbers(&watch)], [[1], [2]]);
}

#[test]
fn deletion_takes_and_counts_only_whole_rows() {
    let desk = Desk::new();
    // The second row has its head, and lacks a part.
    desk.send(&[&desk.ticks(0, 1), &desk.ticks(1, 2)[1..]].concat());
    for flags in ["--sequence 1", "--kinds 64", "--kinds 65"] {
        let refused = desk.shop.run(&format!("delete A --table wide {flags} --yes")).code(1);
        assert!(refused.stderr.contains("delete them by symbol and time"), "{}", refused.stderr);
    }
    assert_eq!(desk.numbers("query rows --csv"), [1]);
    let from = START_NS + 1;
    let counted = desk.shop.run(&format!("delete A --table wide --from {from}")).code(0).stdout;
    assert!(counted.contains("parts of 1 incomplete row, in table wide would be"), "{counted}");
    let deleted = desk.shop.run("delete A --table wide --yes --json").code(0).json();
    assert_eq!([&deleted["rows"], &deleted["incomplete_rows"]], [1, 1]);
    assert_eq!(desk.shop.run("query summary --table wide --json").json()["total_ticks"], 0);
}

#[test]
fn recording_keeps_its_columns_when_a_field_is_added() {
    let desk = Desk::new();
    desk.send(&[desk.ticks(0, 1), desk.ticks(1, 2), desk.ticks(2, 3)].concat());
    let [position, output] = ["position", "rows.csv"].map(|name| desk.shop.0.path().join(name));
    for added in ["x", "y", "z"] {
        let watch = "watch A --table wide --from 0 --limit 1 --csv --position-file".split(' ');
        let mut command = zepto_host(watch);
        command.arg(&position).args(["--at", &desk.shop.0.get("a").address]);
        command.stdout(File::options().create(true).append(true).open(&output).expect("a file"));
        assert!(command.status().expect("a program").success());
        desk.shop.run(&format!("table add-field wide {added}")).code(0);
    }
    let text = fs::read_to_string(output).expect("a file");
    assert_eq!(Vec::from_iter(text.lines().map(|it| it.split(',').count())), [2 + FIELDS; 4]);
}

#[test]
fn wide_rows_come_back_from_the_disk() {
    let mut site = crate::history::found(1, "", &[]);
    site.run(0, &["table", "create", "wide", "--fields", "a,b,c:2,d,e:0,f:0,g:float"]).code(0);
    // Two symbols fill chunks of their own, and the others share some. Late rows are narrow.
    let line = |row: u64| {
        let symbol = if row < 20_000 { row / 10_000 } else { row / 50 };
        let [second, nanos] = [row % 10_000 / 1000, row % 1000];
        let more = if row % 10_000 < 9000 { format!("{row},-{symbol}.5") } else { ",".into() };
        let time = format!("2024-08-09T10:00:0{second}.{nanos:09}Z");
        format!("S{symbol:03},{time},{row}.25,{nanos},0.01,,{second},{more}\n")
    };
    let text = format!("symbol,time,a,b,c,d,e,f,g\n{}", String::from_iter((0..22_000).map(line)));
    let file = site.path().join("wide.csv");
    fs::write(&file, &text).expect("a file");
    site.feed_with(&file, &["--table=wide"]).wait(LONG).code(0);
    crate::history::evict_all(&mut site);
    let exported = site.run(0, &["export", "--table=wide"]).code(0).stdout;
    let mut lines = Vec::from_iter(exported.lines().skip(1));
    lines.sort_unstable();
    assert_eq!(lines.len(), 22_000);
    lines.iter().zip(text.lines().skip(1)).for_each(|(found, sent)| assert_eq!(*found, sent));
    assert_eq!(site.run(0, &["query", "count", "--table=wide"]).code(0).stdout, "22000\n");
    site.run(0, &["history", "verify"]).code(0);
}

/// A file of rows that have a number in all their fields, or only in the first.
fn file_of(desk: &Desk, name: &str, rows: &[(u64, bool)]) -> std::path::PathBuf {
    let line = |&(second, is_wide): &(u64, bool)| {
        let rest = if is_wide { ",1" } else { "," }.repeat(FIELDS - 1);
        format!("A,{},1{rest}\n", START_NS + second * 1_000_000_000)
    };
    let file = desk.shop.0.path().join(name);
    let lines = String::from_iter(rows.iter().map(line));
    fs::write(&file, format!("symbol,time,a,b,c,d,e,f,g,h,i\n{lines}")).expect("a file");
    file
}

#[test]
fn subscriber_gets_a_row_that_a_feed_completes_once() {
    let desk = Desk::new();
    let Desk { runtime, client, table, .. } = &desk;
    let selection = Selection { table: table.number, ..Selection::of("A") }.of_rows();
    let now =
        || runtime.block_on(client.rows(selection.clone())).expect("a scan").scan().position();
    let early = now();
    // Each row lacks another of its three ticks.
    for second in 0..3 {
        let mut ticks = desk.ticks(second, 1);
        ticks.remove(second as usize);
        desk.send(&ticks);
    }
    let late = now();
    let file = file_of(&desk, "all.csv", &[(0, true), (1, true), (2, true)]);
    let skip = || desk.shop.0.feed(&file, &["--table=wide", "--overlap=skip"]).code(0).json();
    for (fed, sent) in [(skip(), 3), (skip(), 0)] {
        assert_eq!([&fed["sent"], &fed["stored_before"]], [sent, 3 - sent]);
    }
    assert_eq!(desk.numbers("query rows A --csv"), [1, 1, 1]);
    for position in [early, late] {
        let Selection { table: number, kinds, .. } = selection;
        let options = SubscriberOptions { table: number, kinds, ..SubscriberOptions::of("A") };
        let times = runtime.block_on(async {
            let mut subscriber = client.subscriber_from(options, &position).await.expect("a start");
            let mut joiner = RowJoiner::new(client, table.clone());
            let mut times = Vec::new();
            while subscriber.next().await == Event::Ticks {
                let joined = joiner.join(subscriber.ticks(), usize::MAX, |_| "A".into()).await;
                times.extend(joined.expect("rows").rows.times_ns);
            }
            times
        });
        assert_eq!(times, [0, 1, 2].map(|second| START_NS + second * 1_000_000_000));
    }
}

#[test]
fn feed_counts_rows_of_mixed_widths_exactly() {
    let desk = Desk::new();
    let feed = |file| desk.shop.0.feed(file, &["--table=wide"]).code(0).json();
    let mixed = file_of(&desk, "mixed.csv", &Vec::from_iter((0..10).map(|it| (it, it >= 7))));
    let wide = file_of(&desk, "wide.csv", &Vec::from_iter((1..6).map(|it| (it, true))));
    feed(&mixed);
    assert_eq!(feed(&wide)["overlapping"], 5);
    let from = START_NS + 7_000_000_000;
    desk.shop.run(&format!("delete A --table wide --from {from} --yes")).code(0);
    let again = feed(&mixed);
    assert_eq!([&again["stored_before"], &again["deleted_since"]], [7, 3]);
}

#[test]
fn feed_continues_after_a_restore_of_its_table() {
    let desk = Desk::new();
    let file = file_of(&desk, "rows.csv", &[(0, true), (1, true)]);
    desk.shop.0.feed(&file, &["--table=wide"]).code(0);
    let other = Shop::new();
    let restored = other.run(&format!("snapshot restore {} --table wide", desk.shop.back_up()));
    assert!(restored.code(0).stdout.contains("6 ticks of 2 rows sent"));
    let again = other.0.feed(&file, &["--table=wide"]).code(0).json();
    assert_eq!([&again["sent"], &again["stored_before"]], [0, 2]);
}
