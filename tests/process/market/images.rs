//! Books that continue the images of their owners.

use crate::lanes::connect;
use core::ops::Range;
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use tokio::runtime::Runtime;
use zepto_client::admin::Symbols;
use zepto_client::market::{Book, BookKind, JoinOptions, Level, QuoteOptions, TradeOptions};
use zepto_client::scan::Selection;
use zepto_client::{Client, ClientOptions, Kind, ProducerOptions, Tick};
use zepto_core::hash::mix;
use zepto_tests::harness::data::START_NS;
use zepto_tests::harness::{Cluster, Host, LONG, SOON, eventually};

const LEVELS: Option<BookKind> = Some(BookKind::Levels);
/// Enough for several images. The tick in a row has the time `START_NS + 2 * row`.
const ROWS: u64 = 100_000;

/// The symbol A, whose book has a few busy levels.
struct Market {
    runtime: Runtime,
    client: Client,
}

impl Market {
    fn of(cluster: &Cluster, rows: u64) -> Self {
        let market = Self::at(cluster.get("a"));
        let clear = Tick { event_time_ns: START_NS, kind: Kind::CLEAR, ..Tick::default() };
        market.send([clear].into_iter().chain((1..rows).map(busy)));
        market
    }

    fn at(node: &Host) -> Self {
        let (runtime, client) = connect(ClientOptions::new([&node.address]));
        // The tests compare `has_beginning` themselves.
        Self { runtime, client: client.allowing_gaps() }
    }

    fn send(&self, ticks: impl IntoIterator<Item = Tick>) {
        let mut producer = self.client.producer(ProducerOptions::default());
        let symbol = producer.symbols(&["A".into()], SOON).expect("an id")[0];
        for tick in ticks {
            producer.ingest_wait(&Tick { symbol, ..tick }, LONG).expect("room");
        }
        let account = producer.flush(LONG);
        assert_eq!(account.settled, account.accepted);
    }

    fn delete(&self, symbols: Symbols, times: Range<u64>) -> u64 {
        self.runtime.block_on(self.client.delete(symbols, times)).expect("a deletion").ticks
    }

    fn book(&self, client: &Client, row: u64) -> Book {
        self.runtime.block_on(client.book("A", ..START_NS + 2 * row, LEVELS)).expect("a book")
    }

    fn stored(&self, row: u64) -> Vec<Tick> {
        self.runtime.block_on(async {
            let selection = Selection::of("A").during(..START_NS + 2 * row);
            let mut scan = self.client.scan(selection).await.expect("a scan");
            let mut all = Vec::new();
            while let Some(block) = scan.next_block().await.expect("a block") {
                all.extend(block.ticks().map(|(_, tick)| tick));
            }
            all
        })
    }

    /// Compares books, the latest first, and what else needs them, with the stored ticks.
    #[track_caller]
    fn check(&self, has_beginning: bool) {
        for row in [ROWS - 100, 70_001, 40_000] {
            let expected = model(&self.stored(row));
            let book = self.book(&self.client, row);
            assert_eq!(
                [Vec::from_iter(book.bids()), book.asks().collect()],
                expected,
                "before {row}"
            );
            assert_eq!(book.has_beginning(), has_beginning, "before {row}");
            let best = expected.map(|side| side.first().map(|it| (it.price, it.size)));
            let times = START_NS + 2 * row - 1..START_NS + 2 * row + 1;
            self.runtime.block_on(async {
                let every = super::calendar("2ns");
                let options = QuoteOptions { book: LEVELS, every: Some(every), limit: None };
                let mut quotes = self.client.quotes("A", times, options).await.expect("quotes");
                let quotes = quotes.all().await.expect("quotes");
                assert_eq!(Vec::from_iter(quotes.iter().map(|it| [it.bid, it.ask])), [best]);
            });
        }
        let join = JoinOptions { book: LEVELS, ..JoinOptions::default() };
        let late_ns = START_NS + 2 * (ROWS - 100);
        let [all, late] = [0, late_ns].map(|from_ns| {
            let options = TradeOptions { quotes: Some(join.clone()), limit: None };
            let read = async { self.client.trades("A", from_ns.., options).await?.all().await };
            self.runtime.block_on(read).expect("trades")
        });
        assert!(!late.trades.is_empty() && all.quotes[0].ends_with(&late.quotes[0]));
    }
}

fn busy(row: u64) -> Tick {
    let random = mix(row);
    let kind = [Kind::TRADE, Kind::BID, Kind::ASK][(random % 3) as usize];
    let price = (random >> 8) as i64 % 20 + if kind == Kind::ASK { 120 } else { 100 };
    let event_time_ns = START_NS + 2 * row;
    Tick { event_time_ns, kind, price, size: (random >> 32) % 4, ..Tick::default() }
}

/// A bid between two rows, which no other tick changes.
fn lasting(row: u64, price: i64) -> Tick {
    let event_time_ns = START_NS + 2 * row + 1;
    Tick { event_time_ns, kind: Kind::BID, price, size: 1, ..Tick::default() }
}

fn model(ticks: &[Tick]) -> [Vec<Level>; 2] {
    [(Kind::BID, -1), (Kind::ASK, 1)].map(|(kind, sign)| {
        let own = ticks.iter().filter(|tick| tick.kind == kind);
        let mut last = BTreeMap::new();
        last.extend(own.map(|tick| (sign * tick.price, tick)));
        let level = |tick: &Tick| Level { price: tick.price, size: tick.size.into(), orders: None };
        last.into_values().filter(|tick| tick.size > 0).map(level).collect()
    })
}

#[test]
fn late_ticks_deletions_and_failovers_keep_books_right() {
    let mut cluster = Cluster::fast();
    let market = Market::of(&cluster, ROWS);
    market.check(true);
    let earlier = market.runtime.block_on(market.client.many_symbols(Selection::of("A")));
    let earlier = earlier.expect("a cut");

    market.send([lasting(10, 1), lasting(60_000, 2)]);
    market.check(true);
    let has_late = |book: Book| book.bids().any(|level| level.price < 100);
    assert!(!has_late(market.book(earlier.client(), ROWS)), "an image has ticks after the cut");
    assert!(has_late(market.book(&market.client, ROWS)), "an image lacks ticks of the cut");

    // One tick goes and another one comes, so their number stays.
    let gone = market.stored(11).pop().expect("a tick");
    assert_eq!(gone.price, 1);
    assert_eq!(market.delete(Symbols::from("A").at_sequence(gone.sequence), 0..u64::MAX), 1);
    market.send([lasting(10, 3)]);
    market.check(true);

    assert!(market.delete("A".into(), START_NS + 10..START_NS + 100) > 40);
    market.check(false);

    let view = market.client.view();
    let partition = view.partition(0, zepto_core::symbols::for_cluster(gone.symbol));
    cluster.take(&view.owner(partition).expect("an owner").name).kill();
    market.check(false);
}

#[test]
fn late_book_takes_one_request_like_an_early_one() {
    let cluster = Cluster::of(&["a"], &super::ADMIN);
    let market = Market::of(&cluster, 10 * ROWS);
    market.book(&market.client, 10 * ROWS);
    let [early, late] = [ROWS, 10 * ROWS].map(|row| {
        super::round_trips::requests(cluster.get("a"), || drop(market.book(&market.client, row)))
    });
    assert_eq!([early, late], [1, 1]);
}

/// The ticks between two files of a small book, and the rows of [`busy`] that give three files.
const FILE_TICKS: u64 = 1 << 18;
const LONG_ROWS: u64 = 5 * FILE_TICKS;

/// The files with images in a data directory.
fn files(data_dir: &Path) -> Vec<PathBuf> {
    let inside = |folder: PathBuf| fs::read_dir(folder).into_iter().flatten().flatten();
    let inside = move |folder| inside(folder).map(|entry| entry.path());
    inside(data_dir.join("books")).flat_map(inside).flat_map(inside).collect()
}

#[track_caller]
fn wait_for_files(cluster: &Cluster, count: usize) -> Vec<PathBuf> {
    let found = || Some(files(&cluster.data_dir("a"))).filter(|all| all.len() == count);
    eventually(&format!("{count} files with images"), LONG, found)
}

/// The ticks that a node has read for images while queries waited.
fn ticks_for_queries(node: &Host) -> u64 {
    node.metric("zepto_book_ticks_total{use=\"query\"}") as u64
}

/// Kills the node and starts it again. Checks its last book, and returns the ticks that this took.
#[track_caller]
fn first_book_after_restart(cluster: &mut Cluster, expected: &[Vec<Level>; 2]) -> u64 {
    cluster.take("a").kill();
    let node = cluster.node("a");
    node.wait_ready();
    let market = Market::at(&node);
    let book = market.book(&market.client, 2 * LONG_ROWS);
    assert_eq!(&[Vec::from_iter(book.bids()), book.asks().collect()], expected);
    let ticks = ticks_for_queries(&node);
    cluster.nodes.push(node);
    ticks
}

#[test]
fn first_query_of_a_long_book_continues_a_file() {
    let mut cluster = Cluster::of(&["a"], &super::ADMIN);
    let market = Market::of(&cluster, LONG_ROWS);
    // The node looks again only after as many ticks as lie between two files.
    market.send(
        (LONG_ROWS..LONG_ROWS + FILE_TICKS).map(|row| Tick { kind: Kind::TRADE, ..busy(row) }),
    );
    wait_for_files(&cluster, 3);
    let mut ticks = market.stored(LONG_ROWS);
    assert!(first_book_after_restart(&mut cluster, &model(&ticks)) < FILE_TICKS);

    // A late tick outdates all files. They must not hide it, and come again.
    let before = files(&cluster.data_dir("a"));
    ticks.push(lasting(10, 1));
    Market::at(cluster.get("a")).send([lasting(10, 1)]);
    assert!(first_book_after_restart(&mut cluster, &model(&ticks)) > 3 * FILE_TICKS);
    let is_new = |path: &PathBuf| !before.contains(path);
    let new =
        || Some(files(&cluster.data_dir("a"))).filter(|it| it.iter().all(is_new) && it.len() == 3);
    let new = eventually("new files", LONG, new);
    assert!(first_book_after_restart(&mut cluster, &model(&ticks)) < FILE_TICKS);

    for path in new {
        let bytes = fs::read(&path).expect("a file");
        fs::write(path, &bytes[..bytes.len() / 2]).expect("a torn file");
    }
    assert!(first_book_after_restart(&mut cluster, &model(&ticks)) > 3 * FILE_TICKS);

    // No file keeps the prices of deleted ticks.
    Market::at(cluster.get("a")).delete("A".into(), 0..u64::MAX);
    let folder = cluster.data_dir("a").join("books");
    let is_empty = || fs::read_dir(&folder).expect("a folder").next().is_none().then_some(());
    eventually("an empty folder", LONG, is_empty);
}

#[test]
fn each_copy_has_files_for_all_loaded_days_before_a_failover() {
    const DAY_ROWS: u64 = 2 * FILE_TICKS;
    let mut cluster = Cluster::start(&[["--profile", "fast"], super::ADMIN].concat());
    let tick = |row: u64| match row % DAY_ROWS {
        0 => Tick { kind: Kind::CLEAR, price: 0, size: 0, ..busy(row) },
        _ => busy(row),
    };
    let market = Market::at(cluster.get("a"));
    market.send((0..2 * DAY_ROWS + FILE_TICKS).map(tick));
    let all = || ["a", "b", "c"].map(|name| files(&cluster.data_dir(name))).concat();
    eventually("two files on two nodes", LONG, || (all().len() == 4).then_some(()));

    let view = market.client.view();
    let symbol = zepto_core::symbols::for_cluster(market.stored(1)[0].symbol);
    cluster.take(&view.owner(view.partition(0, symbol)).expect("an owner").name).kill();
    let book = market.book(&market.client, DAY_ROWS);
    assert_eq!(
        [Vec::from_iter(book.bids()), book.asks().collect()],
        model(&market.stored(DAY_ROWS))
    );
    assert!(cluster.nodes.iter().map(ticks_for_queries).sum::<u64>() < FILE_TICKS);
}
