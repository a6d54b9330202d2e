//! Bars, quotes, trades and last ticks of lists and prefixes of symbols.

use super::{Desk, calendar};
use crate::lanes::connect;
use serde_json::Value;
use zepto_client::market::{BarOptions, BookKind, Fill, JoinOptions, Quote, TradeOptions};
use zepto_client::query::{Aggregate, Bar, Series, Summary};
use zepto_client::scan::{Selection, Symbols};
use zepto_client::{Client, ClientOptions, Kind, ProducerOptions, Tick};
use zepto_core::hash::mix;
use zepto_tests::harness::data::{START_NS, UNIT};
use zepto_tests::harness::{Cluster, LONG, SOON};

/// S1 and S2 have quotes and trades, S3 has only a quote, and T only trades.
fn desk() -> Desk {
    let file = |columns: &str, rows: &str| {
        let lines = rows.split(' ').map(|row| format!("{}\n", row.replace('@', "2024-08-09T10:")));
        format!("symbol,time,{columns}\n{}", String::from_iter(lines))
    };
    let quotes = "S2,@00:00,19,21 S1,@00:00,9,11 S3,@00:02,1,2 S1,@01:00,10,12";
    let desk = Desk::fed(&file("bid,ask", quotes), "--order forward --timezone UTC");
    let trades = "T,@00:01,5,1 S2,@00:01,20,1 S1,@00:01,10,1 S1,@01:01,11,2 S2,@03:00,21,3";
    desk.feed_text("trades.csv", &file("price,size", trades), "--timezone UTC");
    desk
}

#[test]
fn prefix_and_list_print_what_each_symbol_prints_alone() {
    let desk = desk();
    for query in [
        "ohlcv",
        "ohlcv --limit 1",
        "ohlcv --fill previous --from @00:00 --to @05:00",
        "ohlcv --interval 1d --timezone Asia/Kathmandu",
        "ohlcv --price mid",
        "ohlcv --interval 1mo --session 10:01-11:00",
        "depth --interval 30s",
        "quotes",
        "quotes --interval 30s",
        "trades --with-quotes --after 1m",
        "last",
        "last --kinds bid",
        "last --count 2",
    ] {
        let print = |more: &str| desk.run(&format!("query {query} {more}")).code(0).stdout;
        let names = ["S1", "S2", "S3", "T"];
        let json = String::from_iter(names.map(|name| print(&format!("{name} --json"))));
        assert_eq!(print("T S* S1 --json"), json, "{query}");
        let csv = names.map(|name| print(&format!("{name} --csv")));
        let later = csv[1..].iter().flat_map(|text| text.split_inclusive('\n').skip(1));
        assert_eq!(print("* --csv"), csv[0].clone() + &String::from_iter(later), "{query}");
    }
}

#[test]
fn text_of_many_symbols_is_one_table_and_remarks_name_their_symbol() {
    let desk = desk();
    let bars = desk.run("query ohlcv S* --limit 1").code(0).reports(&["S1: more bars", "S2: more"]);
    let first_words = bars.stdout.lines().filter_map(|line| line.split(' ').next());
    assert_eq!(Vec::from_iter(first_words), ["SYMBOL", "S1", "S2"]);

    let later = desk.run("query last S* --from @02:00 --json").code(0).stdout;
    let symbol = |line: &str| serde_json::from_str::<Value>(line).expect("JSON")["symbol"].clone();
    assert_eq!(Vec::from_iter(later.lines().map(symbol)), ["S2"]);
    let none = desk.run("query ohlcv X* --csv").code(0).reports(&["none of these symbols"]);
    assert_eq!(none.stdout.lines().count(), 1);

    desk.run("query ohlcv S1 X").code(1).reports(&["there is no symbol \"X\""]);
    desk.run("query ohlcv S* --partial").code(2).reports(&["leave --partial out"]);
    let levels = "symbol,time,kind,price,size\nS4,2024-08-09T10:00:00,bid,2,1\n\
                  S4,2024-08-09T10:00:01,bid,1,1\n";
    desk.feed_text("levels.csv", levels, "--timezone UTC");
    desk.run("query quotes S*").code(1).reports(&["S4: ", "--book top or --book levels"]);
}

/// All that a client says about one series.
#[derive(Debug, PartialEq)]
struct Answers {
    bars: Vec<Bar>,
    filled: Vec<Bar>,
    aggregate: Aggregate,
    summary: Summary,
    last: Option<Tick>,
    trades: Vec<Tick>,
    quotes: Vec<Vec<Quote>>,
}

async fn answers(client: &Client, series: &Series) -> Answers {
    let one = || series.clone();
    let fill = BarOptions { fill: Some(Fill::Previous), ..BarOptions::default() };
    let later = START_NS + 1_000 * UNIT..START_NS + 2_000 * UNIT;
    let join = JoinOptions { book: Some(BookKind::Top), ..JoinOptions::default() };
    let options = TradeOptions { quotes: Some(join), limit: None };
    let mut filled = client.bars_with(one(), later, calendar("1m"), fill).await.expect("bars");
    let mut trades = client.trades(one(), .., options).await.expect("trades");
    let page = trades.all().await.expect("trades");
    Answers {
        bars: client.bars(one(), .., calendar("1s")).all().await.expect("bars"),
        filled: filled.all().await.expect("bars"),
        aggregate: client.aggregate(one(), ..).await.expect("an aggregate"),
        summary: client.summary(one(), ..).await.expect("a summary"),
        last: client.last(one(), ..).await.expect("a tick"),
        trades: page.trades,
        quotes: page.quotes,
    }
}

/// There are more symbols than are read ahead, and the busy ones have more bars than one page.
#[test]
fn many_symbols_are_read_at_one_cut_through_a_failover() {
    const SYMBOLS: u64 = 300;
    let mut cluster = Cluster::fast();
    let address = cluster.get("a").address.clone();
    let (runtime, client) = connect(ClientOptions::new([&address]));
    let mut producer = client.producer(ProducerOptions::default());
    let names = Vec::from_iter((0..SYMBOLS).map(|it| format!("S{it:03}")));
    let ids = producer.symbols(&names, SOON).expect("ids");
    let mut send = |seed: u64, kinds: &[u8]| {
        for row in 0..120_000 {
            let random = mix(seed + row);
            let number = if row % 2 == 0 { row / 2 % SYMBOLS } else { random % 10 };
            let tick = Tick {
                event_time_ns: START_NS + (random >> 8) % (5_000 * UNIT),
                symbol: ids[number as usize],
                kind: kinds[mix(random) as usize % kinds.len()],
                price: (random >> 40) as i64,
                size: 1 + row % 7,
                ..Tick::default()
            };
            producer.ingest_wait(&tick, LONG).expect("room");
        }
        let account = producer.flush(LONG);
        assert_eq!(account.settled, account.accepted);
    };
    send(0, &[Kind::TRADE, Kind::TRADE, Kind::BID, Kind::ASK]);
    let selection = Selection::of(Symbols::Prefix("S".into()));
    // The command line follows no placement, so it finds a new owner in another way.
    let cuts = [client.clone(), client.at(&address)]
        .map(|client| runtime.block_on(client.many_symbols(selection.clone())).expect("a cut"));
    assert!(cuts[0].series().iter().map(|it| &it.symbol).eq(&names));
    let alone = cuts[0].series().iter().map(|series| runtime.block_on(answers(&client, series)));
    let alone = Vec::from_iter(alone);
    assert!(alone[0].bars.len() > 2048);

    send(1 << 32, &[Kind::TRADE, Kind::BID, Kind::CLEAR]);
    for (at, (series, expected)) in cuts[0].series().iter().zip(&alone).enumerate() {
        if at == 100 {
            cluster.take("b").kill();
        }
        for many in &cuts {
            assert!(runtime.block_on(answers(many.client(), series)) == *expected, "{series:?}");
        }
    }
    let other = Series { table: 1, ..cuts[0].series()[0].clone() };
    let refused = runtime.block_on(cuts[0].client().last(other, ..)).expect_err("not of the cut");
    assert!(refused.to_string().contains("only about its own series"), "{refused}");
}
