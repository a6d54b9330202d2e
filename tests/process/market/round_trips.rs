//! The requests that a read takes.

use super::{Desk, calendar, csv};
use crate::lanes::connect;
use zepto_client::market::{BookKind, JoinOptions, TradeOptions, Venue};
use zepto_client::scan::{Selection, Symbols};
use zepto_client::{Client, ClientOptions};
use zepto_tests::harness::Host;

/// The requests that a node gets for a read. The least of three leaves out those for the placement.
pub fn requests(node: &Host, read: impl Fn()) -> u64 {
    let once = |_| {
        let before = node.metric("zepto_rpc_requests_total");
        read();
        (node.metric("zepto_rpc_requests_total") - before) as u64
    };
    (0..3).map(once).min().expect("three counts")
}

async fn join(client: &Client, symbol: &str, from_ns: u64) -> usize {
    let quotes = Some(JoinOptions { book: Some(BookKind::Top), ..JoinOptions::default() });
    let trades = client.trades(symbol, from_ns.., TradeOptions { quotes, limit: None }).await;
    trades.expect("trades").all().await.expect("trades").trades.len()
}

#[test]
fn small_read_and_its_check_for_gaps_take_one_request() {
    let rows = "00:00,bid,9,1 00:01,ask,11,1 00:02,trade,10,1 00:03,trade,10,1";
    let desk = Desk::with(&csv("kind,price,size", rows));
    let (runtime, client) = connect(ClientOptions::new([&desk.0.address]));
    let count = |read: &dyn Fn(&Client) -> usize, rows| {
        requests(&desk.0, || assert_eq!(read(&client), rows))
    };
    let scan = async |client: &Client| {
        let mut scan = client.scan(Selection::of("A")).await.expect("a scan");
        let block = scan.next_block().await.expect("a block").expect("ticks");
        assert!(scan.next_block().await.expect("the end").is_none());
        block.len()
    };
    let trades = async |client: &Client| {
        let mut trades = client.trades("A", .., TradeOptions::default()).await.expect("trades");
        trades.all().await.expect("trades").trades.len()
    };
    let bars = async |client: &Client| client.bars("A", .., calendar("1s")).all().await;
    let last = async |client: &Client| client.last_ticks(Selection::of("A")).await;
    assert_eq!(count(&|it| runtime.block_on(scan(it)), 4), 1);
    assert_eq!(count(&|it| runtime.block_on(trades(it)), 2), 1);
    assert_eq!(count(&|it| runtime.block_on(bars(it)).expect("bars").len(), 2), 1);
    assert_eq!(count(&|it| runtime.block_on(last(it)).expect("ticks").len(), 1), 1);
    assert_eq!(count(&|it| runtime.block_on(it.last_n("A", .., 5)).expect("ticks").len(), 2), 1);
    for kind in [None, Some(BookKind::Top), Some(BookKind::Levels)] {
        let book = |it: &Client| {
            runtime.block_on(it.allowing_gaps().book("A", ..u64::MAX, kind)).expect("a book")
        };
        assert_eq!(count(&|it| book(it).bids().count(), 1), 1, "{kind:?}");
        let of_venue = |it: &Client| book(&it.at_venue(Venue::numbered(1)));
        assert_eq!(count(&|it| of_venue(it).bids().count(), 0), 1, "{kind:?}");
    }
    assert_eq!(count(&|it| runtime.block_on(join(it, "A", 0)), 2), 1);
    // This one needs the bid and the ask from before its start.
    let last_ns = runtime.block_on(last(&client)).expect("ticks")[0].1.event_time_ns;
    assert_eq!(count(&|it| runtime.block_on(join(it, "A", last_ns)), 1), 1);
}

#[test]
fn many_symbols_share_all_requests_but_those_for_their_ticks() {
    const SYMBOLS: u64 = 300;
    let rows =
        |it| format!("S{it},2024-08-09T10:00:00Z,bid,9,1\nS{it},2024-08-09T10:00:01Z,trade,9,1\n");
    let rows = String::from_iter((0..SYMBOLS).map(rows));
    let desk = Desk::with(&format!("symbol,time,kind,price,size\n{rows}"));
    let (runtime, client) = connect(ClientOptions::new([&desk.0.address]));
    let [of_bars, of_joins] = [false, true].map(|is_join| {
        let read = || async {
            let many = client.many_symbols(Selection::of(Symbols::All)).await.expect("a cut");
            for series in many.series() {
                let mut bars = many.client().bars(series.clone(), .., calendar("1m"));
                let rows = match is_join {
                    true => join(many.client(), &series.symbol, 0).await,
                    false => bars.all().await.expect("bars").len(),
                };
                assert_eq!(rows, 1);
            }
        };
        requests(&desk.0, || runtime.block_on(read()))
    });
    assert!(of_bars < 15 && of_joins < SYMBOLS + 20, "{of_bars} and {of_joins} requests");
}
