//! JSON Lines.

use zepto_abi::Kind;
use zepto_core::limits::{JSON_LINE_BYTES_MAX, JSON_SAMPLE_BYTES};
use zepto_feed::{self as feed, OnBadRow, Options};

use super::{error_with, ignoring, lines, named, open, refused, rows};

const TICK: &str = r#"{"time":1723161600001,"symbol":"X","price":61700.123456789,"size":"2.5e-1"}"#;
const READ: &str = "2024-08-09T00:00:00.001Z X trade 61700.123456789 0.25";

#[test]
fn keys_are_columns_in_any_order_and_spelling() {
    let other = r#" {"size":0.25, "symbol":"\u0058", "price":"61700.123456789", "id":null,
        "time":"2024-08-09T00:00:00.001Z"}"#;
    let text = format!("\u{feff}{TICK}\r\n\r\n{}", other.replace('\n', ""));
    assert_eq!(lines(&text, &Options::default()), [READ; 2]);
    let utf_16: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
    assert_eq!(lines(utf_16, &Options::default()), [READ; 2]);
    assert_eq!(lines(format!("[{TICK},{TICK}]"), &Options::default()), [READ; 2]);
}

#[test]
fn nested_keys_are_named_with_their_case() {
    let text = r#"{"result":null,"id":1}
        {"stream":"x","data":{"t":5,"T":1723161600001,"s":"X","p":"61700.123456789","q":"0.25"}}"#;
    refused(text, &Options::default(), "JSON Lines: no column has the time");
    let options = named("time=data.T,symbol=data.s,price=p,size=q", "");
    assert_eq!(lines(text, &options), [READ]);
    assert_eq!(lines(text, &named("time=T,symbol=s,price=p,size=q", "")), [READ]);
    refused(text, &named("time=_t", ""), "`_t` can be `data.t` or `data.T`");
    let mut feed = open(text, &options).unwrap();
    rows(&mut *feed).unwrap();
    assert_eq!(feed.notes().to_string(), "1 x line without a price or size, no tick");
}

#[test]
fn every_element_of_a_list_is_a_row() {
    let trades = r#"{"arg":{"instId":"X"},"events":[{"ts":1723161600000,"trades":[{"px":1,"sz":2},
        {"px":3,"sz":4}]},{"ts":1723161601000,"trades":[{"px":5,"sz":6}]}]}"#;
    let expected = ["00Z X trade 1 2", "00Z X trade 3 4", "01Z X trade 5 6"];
    let expected = expected.map(|rest| format!("2024-08-09T00:00:{rest}"));
    assert_eq!(lines(trades.replace('\n', ""), &Options::default()), expected);

    let book = r#"{"ts":1723161600000,"b":[["1","2"],["3","4"]],"a":[["9","9"]]}"#;
    let bids = Options { kind: Some(Kind::BID), ..named("price=b.0,size=b.1", "X") };
    assert_eq!(lines(book, &bids), expected.map(|line| line.replace("trade", "bid"))[..2]);

    let both =
        r#"{"ts":1723161600000,"px":1,"sz":2,"levels":[{"bid":1,"ask":2},{"bid":0,"ask":3}]}"#;
    refused(both, &named("", "X"), "both in a list and beside it");
    let databento =
        both.replace("\"px\"", r#""hd":{"rtype":10,"publisher_id":1},"action":"T","px""#);
    let options = Options { price_exponent: Some(0), best_only: true, ..named("", "X") };
    assert_eq!(lines(databento, &options).len(), 3, "a trade, and the best bid and ask");
}

#[test]
fn malformed_lines_have_their_place() {
    let cases = [
        (r#"{"time":1723161600001,"symbol":"X","price":1"#, "no whole JSON object"),
        ("17", "no whole JSON object"),
        (r#"{"time":1723161600001,"symbol":"X","size":1}"#, "price is empty"),
        (r#"{"time":1723161600001,"symbol":"X","price":0.30000000000000004,"size":1}"#, "--round"),
        (r#"{"symbol":"X","price":1,"size":1}"#, "time is empty"),
    ];
    for (line, words) in cases {
        let text = format!("{TICK}\n{line}\n{TICK}\n");
        let error = error_with(&text, &Options::default());
        assert!(error.starts_with("in.csv:2: ") && error.contains(words), "{error}");
        let skipping = Options { on_bad_row: OnBadRow::Skip, ..Options::default() };
        assert_eq!(lines(&text, &skipping), [READ; 2]);
    }
}

#[test]
fn one_document_is_refused_with_the_way_out() {
    refused(format!("[\n{TICK},\n{TICK}\n]\n"), &Options::default(), "jq -c");
    refused(format!("# ticks\n{TICK}\n"), &Options::default(), "remove the lines above them");
    let long = format!("[{}{TICK}]", format!("{TICK},").repeat(JSON_LINE_BYTES_MAX / 20));
    refused(long, &Options::default(), "jq -c");
}

#[test]
fn key_with_a_meaning_is_noticed_however_late() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("ticks.jsonl");
    let count = JSON_SAMPLE_BYTES / 50;
    let late = TICK.replace('}', r#","kind":"bid"}"#);
    std::fs::write(&path, format!("{TICK}\n").repeat(count) + &late).unwrap();
    let read = |options: &Options| rows(&mut *feed::open(&path, options)?);
    let error = read(&Options::default()).unwrap_err().to_string();
    assert!(error.contains("the key `kind` is not in the first lines"), "{error}");
    assert_eq!(read(&ignoring("kind")).unwrap().len(), count + 1);
}

#[test]
fn orders_and_books_are_no_trades() {
    let order = TICK.replace('}', r#","type":"received"}"#);
    let matched = TICK.replace('}', r#","type":"match","trade_id":7}"#);
    let skipping = Options { on_bad_row: OnBadRow::Skip, ..Options::default() };
    assert_eq!(lines(format!("{order}\n{matched}\n"), &skipping), [READ]);
    let book = r#"{"time":1723161600000,"bids":[{"price":1,"size":2}]}"#;
    assert_eq!(lines(book, &named("", "X")), ["2024-08-09T00:00:00Z X bid 1 2"]);
    let sides = r#"{"time":1723161600000,"b":[[1,5]],"a":[[2,5]]}"#;
    refused(
        sides,
        &named("bid-price=b.0,bid-size=b.1,ask-price=a.0,ask-size=a.1", "X"),
        "two lists",
    );
}

#[test]
fn named_key_that_comes_late_is_not_mistaken_for_its_other_case() {
    let early = format!("{}\n", TICK.replace("price", "P")).repeat(JSON_SAMPLE_BYTES / 50);
    let error =
        error_with(&(early + &TICK.replace("\"price", "\"P\":1,\"p")), &named("price=p", ""));
    assert!(error.contains("the key `p` is not in the first lines, so `P`"), "{error}");
}

#[test]
fn bare_nan_is_missing_and_infinity_is_no_price() {
    let plain = Options::default();
    let unused = TICK.replace('{', r#"{"a":"\"\\","iv":NaN,"b":[-Infinity,{"c": Infinity},-nan],"#);
    assert_eq!(lines(&unused, &plain), [READ]);
    assert_eq!(lines(unused.replace('X', "NaN"), &plain), [READ.replace('X', "NaN")]);
    for (price, words) in [
        ("NaN", "price is empty"),
        ("-Infinity", "price is not a decimal number: `-Infinity`"),
        ("1NaN", "no whole JSON object"),
    ] {
        let error = error_with(&TICK.replace("61700.123456789", price), &plain);
        assert!(error.contains(words), "{error}");
    }
    let quote = r#"{"time":1723161600000,"bid":NaN,"ask":2}"#;
    assert_eq!(lines(quote, &named("", "X")), ["2024-08-09T00:00:00Z X ask 2 0"]);
}
