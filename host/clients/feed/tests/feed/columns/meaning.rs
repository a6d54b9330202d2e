//! A column that changes what a row means is used, or the file is refused with the flag for it.

use zepto_abi::Kind;
use zepto_feed::{EmptySide, Options};

use super::{error_with, ignoring, lines, named, open, refused, rows};

const AT: &str = "2024-08-09T00:00:00Z";

fn dated(text: &str) -> String {
    text.replace('@', AT)
}

#[test]
fn a_symbol_has_one_exchange() {
    let file = dated("exchange,symbol,time,price,size\nspot,X,@,5,1\nswap,Y,@,6,1\nswap,X,@,7,1\n");
    refused(
        &file,
        &Options::default(),
        "X is of the exchange `swap` here, but has ticks of `spot`",
    );
    refused(&file, &named("", "Z"), "give each exchange a --symbol");
    let apart = ["@ spot:X trade 5 1", "@ swap:Y trade 6 1", "@ swap:X trade 7 1"].map(dated);
    assert_eq!(lines(&file, &named("symbol=exchange+symbol", "")), apart);
    assert_eq!(lines(&file, &ignoring("exchange"))[2], dated("@ X trade 7 1"));
    let tape = file.replace("spot", "Q").replace("swap", "12");
    assert_eq!(lines(tape, &Options::default()).len(), 3);
}

#[test]
fn columns_that_cannot_be_used_are_named() {
    for column in ["update_type", "Millis"] {
        let file = dated(&format!("time,symbol,price,size,{column}\n@,X,5,1,7\n"));
        refused(&file, &Options::default(), &format!("--ignore {column}"));
        assert_eq!(lines(&file, &ignoring(column)), [dated("@ X trade 5 1")]);
    }
    let cancelled = dated("time,symbol,price,size,cancelled\n@,X,5,1,false\n@,X,6,1,true\n");
    assert!(error_with(&cancelled, &Options::default()).contains("in.csv:3: the row is marked"));
    let quotes = dated("time,symbol,bid,ask,vol_bid,vol_ask\n@,X,5,6,1,2\n");
    refused(&quotes, &Options::default(), "`vol_bid` may be the size of a quote");
    assert_eq!(lines(&quotes, &named("bid-size=none", ""))[1], dated("@ X ask 6 0"));
}

#[test]
fn b_beside_a_is_no_buy() {
    let file = dated("time,symbol,side,price,size\n@,X,b,5,1\n@,X,a,6,1\n");
    refused(&file, &Options::default(), "--columns kind=side");
    assert_eq!(lines(&file, &named("kind=side", "")), ["@ X bid 5 1", "@ X ask 6 1"].map(dated));
    let trades = Options { kind: Some(Kind::TRADE), ..Options::default() };
    assert_eq!(lines(&file, &trades), ["@ X trade 5 1", "@ X trade 6 1"].map(dated));
}

#[test]
fn an_index_has_no_sizes() {
    let expected = [dated("@ X trade 5 0")];
    assert_eq!(lines(dated("time,symbol,price\n@,X,5\n"), &Options::default()), expected);
    assert_eq!(lines(dated("time,symbol,price,id\n@,X,5,7\n"), &named("size=none", "")), expected);
}

#[test]
fn an_empty_side_is_gone_or_unchanged() {
    let sized = dated("time,symbol,bid,bid_size,ask,ask_size\n@,X,5,1,6,1\n@,X,,,7,1\n");
    let sizeless = dated("time,symbol,bid,ask\n@,X,5,6\n@,X,,7\n");
    let is_gone = |file: &str, empty_side| {
        let found = lines(file, &Options { empty_side, ..Options::default() });
        assert!(found.last().unwrap().contains("ask 7"));
        found.contains(&dated("@ X bid none"))
    };
    assert!(is_gone(&sized, None) && !is_gone(&sized, Some(EmptySide::Unchanged)));
    assert!(!is_gone(&sizeless, None) && is_gone(&sizeless, Some(EmptySide::Gone)));
}

#[test]
fn ignored_columns_and_titles_are_shown() {
    let file = dated("Desk 7\nrow,time,symbol,price,size,type,note\n1,@,X,5,1,odd,x\n");
    let mut feed = open(file, &ignoring("TYPE")).unwrap();
    assert_eq!(rows(&mut *feed).unwrap().len(), 1);
    assert!(feed.facts().contains(&("ignored", "row, type, note".into())), "{:?}", feed.facts());
    assert_eq!(feed.notes().to_string(), "1 x line of text above the header or the rows");
}

#[test]
fn a_symbol_is_one_contract() {
    let file = dated("time,symbol,strike,price,size\n@,X,500,5,1\n@,Y,505,5,1\n@,X,510,6,1\n");
    refused(&file, &Options::default(), "X has several values in the column `strike`");
    assert_eq!(lines(&file, &named("suffix=strike", ""))[2], dated("@ X.510 trade 6 1"));
    assert_eq!(lines(&file, &ignoring("strike")).len(), 3);
}

#[test]
fn joined_files_must_have_the_same_columns() {
    let file = dated("time,symbol,price,size\n@,X,5,1\ntime,symbol,size,price\n@,X,1,5\n");
    refused(file, &Options::default(), "in.csv:3: another header follows");
}
