//! Sides, ids, quotes and levels keep their meaning.

use proptest::prelude::*;
use zepto_abi::{Kind, Tick};
use zepto_core::limits::FEED_SAMPLE_ROWS;
use zepto_feed::{Direction, Options, Row, Rules, Vendor};
use zepto_market::word::{self, id_of, side_of};
use zepto_market::{Book, Builder, Join, JoinOptions};
use zepto_store::query::{KIND_NAMES, TimeRange};

use super::parquet::written;
use super::{TIME_NS, UNIT, named, of_vendor, open, refused, rows};

/// The rows as a scan gives them.
pub(super) fn ticks(input: impl AsRef<[u8]>, options: &Options) -> Vec<Tick> {
    let rows = rows(&mut *open(input, options).expect("a feed")).expect("rows");
    let mut ticks = Vec::from_iter((0..).zip(&rows).map(|(number, row)| Row::tick(row, number)));
    ticks.sort_by_key(|tick| tick.event_time_ns);
    ticks
}

/// Each tick as its kind, mark, price and size.
pub(super) fn short(input: impl AsRef<[u8]>, options: &Options) -> Vec<String> {
    let line = |tick: &Tick| {
        let kind = KIND_NAMES[usize::from(tick.kind)];
        let mark = word::parts(tick.user[1]).0;
        let price = tick.price / UNIT;
        let size = tick.size / UNIT as u64;
        format!("{kind} {} {price} {size}", char::from(mark.max(b'-')))
    };
    ticks(input, options).iter().map(line).collect()
}

#[test]
fn trades_keep_their_sides_and_ids() {
    let plain = named("", "A");
    let trade = Options { kind: Some(Kind::TRADE), ..named("", "A") };
    let [binance, kraken, okx] =
        [Vendor::Binance, Vendor::Kraken, Vendor::Okx].map(|vendor| of_vendor(vendor, "A"));
    let stream = named("time=T,price=p,size=q,side=m,id=t", "A");
    let cases = [
        ("id,price,qty,time,is_buyer_maker\n7,1,1,@,true\n", &plain),
        ("id,price,qty,time,is_buyer_maker\n7,1,1,@,true\n", &named("side=is_buyer_maker", "A")),
        ("7,1,1,1,@,True,True\n", &binance),
        ("7,1,1,3,4,@,true\n", &binance),
        ("@,1,1,s,l,,7\n", &kraken),
        ("7,sell,1,1,@\n", &okx),
        ("trade_id,side,size,price,time\n7,buy,1,1,@\n", &plain),
        ("time,side,price,size,id,trade_id\n@,sell,1,1,9,7\n", &plain),
        ("time,side,price,size,id\n@,sell,1,1,7\n", &trade),
        ("{\"t\":7,\"T\":@,\"p\":1,\"q\":1,\"m\":true}\n", &stream),
    ];
    for (text, options) in cases {
        let text = text.replace('@', "1723161600001");
        let [tick] = ticks(&text, options)[..] else { panic!("{text}") };
        assert_eq!((side_of(&tick), id_of(&tick)), (Some("sell"), Some(7)), "{text}");
    }
}

#[test]
fn id_that_does_not_fit_is_counted() {
    let text = "time,side,price,size,id\n@,buy,1,1,281474976710656\n@,buy,1,1,ab-1\n@,buy,1,1,\n";
    let mut feed = open(text.replace('@', "1723161600"), &named("", "A")).unwrap();
    assert!(rows(&mut *feed).unwrap().iter().all(|row| row.word == word::of(b'T', b'B', 0)));
    assert!(feed.notes().to_string().starts_with("2 x trade whose id"), "{}", feed.notes());
}

#[test]
fn each_snapshot_begins_a_new_book() {
    let tardis = "exchange,symbol,timestamp,local_timestamp,is_snapshot,side,price,amount\n\
                  x,A,@0,@1,true,bid,9,2\nx,A,@0,@1,true,ask,10,3\nx,A,@2,@3,false,bid,8,4\n\
                  x,A,@2,@3,true,bid,5,1\nx,A,@4,@5,true,bid,4,1\n";
    let expected = "clear L 0 0,bid L 9 2,ask L 10 3,bid L 8 4,clear L 0 0,bid L 5 1,\
                    clear L 0 0,bid L 4 1";
    let tardis = tardis.replace('@', "172316160");
    assert_eq!(short(&tardis, &Options::default()).join(","), expected);
    let binance = "symbol,timestamp,first_update_id,last_update_id,side,update_type,price,qty\n\
                   A,1723161600,1,1,b,set,8,4\nA,1723161601,2,2,a,snap,10,3\n";
    assert_eq!(short(binance, &Options::default()), ["bid L 8 4", "clear L 0 0", "ask L 10 3"]);
    let error = super::error_with(&tardis.replace("false", "maybe"), &Options::default());
    assert!(error.contains("neither true nor false"), "{error}");
}

#[test]
fn level_that_is_received_after_a_snapshot_follows_it() {
    let text = "timestamp,local_timestamp,is_snapshot,side,price,amount\n\
                @5,@5,true,bid,9,2\n@4,@6,false,bid,9,0\n@1,@2,false,bid,7,1\n";
    let found = short(text.replace('@', "172316160"), &named("", "A"));
    assert_eq!(found, ["bid L 7 1", "bid L 9 0", "clear L 0 0", "bid L 9 2", "bid L 9 0"]);
}

#[test]
fn snapshot_of_one_side_leaves_the_other_one() {
    let line = r#"{"time":1723161600,"is_snapshot":true,"bids":[[9,1]],"asks":[[10,1]]}"#;
    assert_eq!(short(line, &named("price=asks.0,size=asks.1", "A")), ["ask L 0 0", "ask L 10 1"]);
}

#[test]
fn quote_of_nulls_empties_both_sides() {
    let line = |time, n| {
        format!("{{\"time\":{time},\"bid\":{n},\"bid_size\":{n},\"ask\":{n},\"ask_size\":{n}}}\n")
    };
    let text = line(TIME_NS, "5") + "{\"time\":1723161600}\n" + &line(TIME_NS + 1, "null");
    assert_eq!(short(text, &named("", "A")), ["bid Q 5 5", "ask Q 5 5", "bid Q 0 0", "ask Q 0 0"]);
}

/// Most rows of such a long file take the fast path.
#[test]
fn parquet_has_the_snapshots_and_ids_of_csv() {
    let row = |n: usize| {
        let side = ["bid", "ask", "buy", "sell"][n % 4].to_owned();
        let time = TIME_NS + n as u64 / 9;
        let id = (!n.is_multiple_of(11)).then(|| n.to_string());
        let numbers = [time, u64::from(n % 7 < 2), 5, 1].map(|number| number.to_string());
        [&numbers[..], &[side, id.unwrap_or_default()]].concat()
    };
    let all = Vec::from_iter((0..2 * FEED_SAMPLE_ROWS).map(row));
    let csv = String::from_iter(all.iter().map(|row| row.join(",") + "\n"));
    for second in ["is_snapshot", "other"] {
        let names = ["time", second, "price", "size", "side", "id"];
        let field = |name| match name {
            "side" => "binary side (STRING)".to_owned(),
            name => format!("int64 {name}"),
        };
        let parquet = written(&names.map(field).each_ref().map(String::as_str), &all, 0);
        let expected = ticks(format!("{}\n{csv}", names.join(",")), &named("", "A"));
        assert!(ticks(parquet, &named("", "A")) == expected, "{second}");
    }
}

#[test]
fn levels_are_never_trades() {
    let wide = "time,bids[0].price,bids[0].amount,bids[1].price,bids[1].amount\n1723161600,9,1,8,2";
    let columns =
        |level| named(&format!("price=bids[{level}].price,size=bids[{level}].amount"), "A");
    assert_eq!(short(wide, &columns(0)), ["bid Q 9 1"]);
    assert_eq!(short(wide, &columns(1)), ["bid - 8 2"]);
    let lists = r#"{"time":1723161600,"a":[[10,1],[11,0]]}"#;
    assert_eq!(short(lists, &named("price=a.0,size=a.1", "A")), ["ask L 10 1", "ask L 11 0"]);
}

#[test]
fn wide_file_keeps_its_levels_unless_only_the_best_are_wanted() {
    let level = |n| format!(",asks[{n}].price,asks[{n}].amount,bids[{n}].price,bids[{n}].amount");
    let rows = "1723161600,10,1,9,1,11,2,8,2\n1723161601,11,2,9,3,,,8,2\n";
    let text = format!("time{}{}\n{rows}", level(0), level(1));
    assert_eq!(
        short(&text, &Options { best_only: true, ..named("", "A") }),
        ["bid Q 9 1", "ask Q 10 1", "bid Q 9 3", "ask Q 11 2"]
    );
    let expected = "clear L 0 0,bid L 9 1,bid L 8 2,ask L 10 1,ask L 11 2,bid L 9 3,ask L 10 0";
    assert_eq!(short(&text, &named("", "A")).join(","), expected);
    refused(
        text.replace("asks[1].amount", "x"),
        &named("", "A"),
        "level 1 lacks a price or a size",
    );
}

#[test]
fn quote_far_out_of_order_is_named() {
    let line = |n| format!("{},5,6\n", TIME_NS + n);
    let text = String::from_iter((0..140_000).chain([1]).map(line));
    let mut feed = open(format!("time,bid,ask\n{text}"), &named("", "A")).unwrap();
    rows(&mut *feed).unwrap();
    assert!(feed.notes().to_string().starts_with("1 x quote far out of order"));
}

#[test]
fn legacy_rules_name_each_late_quote() {
    let text = "time,bid,ask\n1723161601,10,20\n1723161603,10,20\n1723161602,10,25\n";
    let options = Options { direction: Some(Direction::Forward), ..named("", "A") };
    let mut feed = open(text, &options.with_rules(Rules::Unmarked)).unwrap();
    rows(&mut *feed).unwrap();
    assert!(feed.notes().to_string().starts_with("1 x quote far out of order"));
}

const WIDE: &str = "time,price,size,bid_px_00,bid_sz_00,ask_px_00,ask_sz_00,bid_px_01,bid_sz_01,\
                    ask_px_01,ask_sz_01\n";

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2000))]

    /// Each row is a time, whether it has a trade, the best bid, and the size of the second ask.
    #[test]
    fn rows_in_any_order_give_their_books_and_quotes(
        rows in prop::collection::vec((0..12u64, any::<bool>(), 5..8i64, 0..3u64), 1..40),
        is_sorted: bool, is_backward: bool,
    ) {
        let mut rows = rows;
        if is_sorted {
            rows.sort_by_key(|row| row.0);
        }
        let line = |(time, has_trade, bid, size): &(u64, bool, i64, u64)| {
            let trade = if *has_trade { format!("{bid},1") } else { ",".into() };
            format!("{},{trade},{bid},1,10,1,2,1,11,{size}\n", TIME_NS + time)
        };
        let mut lines = Vec::from_iter(rows.iter().map(line));
        if is_backward {
            lines.reverse();
        }
        let direction = Some(if is_backward { Direction::Backward } else { Direction::Forward });
        rows.sort_by_key(|row| row.0);
        for depth in [false, true] {
            let options = Options { best_only: !depth, direction, ..named("", "A") };
            let ticks = ticks(WIDE.to_owned() + &lines.concat(), &options);
            let (mut builder, mut books) = (Builder::new(None), Vec::new());
            let mut note = |book: &Book| {
                let bids = Vec::from_iter(book.bids().map(|it| it.price / UNIT));
                let second = book.asks().nth(1).map_or(0, |it| it.size as u64 / UNIT as u64);
                books.push((book.quote().time_ns - TIME_NS, bids, second));
            };
            ticks.iter().for_each(|tick| builder.add(tick, &mut note).unwrap());
            builder.end(u64::MAX, &mut note).unwrap();
            for same in rows.chunk_by(|a, b| a.0 == b.0) {
                let (time, _, bid, size) = same[same.len() - 1];
                let (_, bids, second) = books.iter().rfind(|book| book.0 <= time).unwrap();
                let expected = if depth { (&vec![bid, 2], size) } else { (&vec![bid], 0) };
                prop_assert_eq!((bids, *second), expected, "at {}", time);
            }
            if !depth {
                let mut join = Join::new(TimeRange::ALL, &JoinOptions::default()).unwrap();
                ticks.iter().for_each(|tick| join.add(tick).unwrap());
                let page = join.end().unwrap();
                for (trade, quote) in page.trades.iter().zip(&page.quotes[0]) {
                    prop_assert_eq!(quote.bid.map(|(price, _)| price), Some(trade.price));
                }
            }
        }
    }
}
