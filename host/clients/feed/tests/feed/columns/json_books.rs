//! JSON whose lines have both sides of a book.

use zepto_feed::Options;
use zepto_market::{Book, Builder};

use super::books::ticks;
use super::{UNIT, error_with, ignoring};

fn book(lines: &[&str], options: &Options) -> Book {
    let mut builder = Builder::new(None);
    let ticks = ticks(lines.join("\n") + "\n", options);
    ticks.iter().for_each(|tick| builder.add(tick, &mut |_| ()).expect("a book"));
    builder.end(u64::MAX, &mut |_| ()).expect("a book")
}

/// The bids and the asks, as `price*size`.
fn shown(lines: &[&str]) -> String {
    let book = book(lines, &Options::default());
    assert!(book.has_beginning(), "{lines:?}");
    let level = |it: zepto_market::Level| format!("{}*{}", it.price / UNIT, it.size / UNIT as u128);
    let bids = Vec::from_iter(book.bids().map(level));
    format!("{} | {}", bids.join(" "), Vec::from_iter(book.asks().map(level)).join(" "))
}

fn bybit(kind: &str, number: u64, bids: &str, asks: &str) -> String {
    let time_ms = 1_723_161_600_000 + number;
    let data = format!(r#"{{"s":"A","b":[{bids}],"a":[{asks}],"u":{number},"seq":9}}"#);
    format!(r#"{{"topic":"orderbook.50.A","type":"{kind}","ts":{time_ms},"data":{data},"cts":1}}"#)
}

fn okx(action: &str, [previous, last]: [i64; 2], bids: &str) -> String {
    let numbers = format!(r#""prevSeqId":{previous},"seqId":{last}"#);
    let data = format!(r#"{{"asks":[],"bids":[{bids}],"ts":"1723161600000",{numbers}}}"#);
    format!(r#"{{"arg":{{"channel":"books","instId":"A"}},"action":"{action}","data":[{data}]}}"#)
}

#[test]
fn whole_book_replaces_the_one_before() {
    let first = concat!(
        r#"{"symbol":"A","timestamp":1723161600000,"datetime":"2024-08-09T00:00:00Z","#,
        r#""bids":[[100,1],[99,2]],"asks":[[101,1]],"nonce":1}"#
    );
    let second =
        r#"{"symbol":"A","timestamp":1723161600000,"bids":[[96,1,3]],"asks":[[97,1,1],[98,2,1]]}"#;
    let heartbeat = r#"{"symbol":"A","timestamp":1723161601000}"#;
    let empty = r#"{"symbol":"A","timestamp":1723161602000,"bids":[],"asks":[]}"#;
    assert_eq!(shown(&[first]), "100*1 99*2 | 101*1");
    assert_eq!(shown(&[first, second, heartbeat]), "96*1 | 97*1 98*2");
    assert_eq!(shown(&[first, empty]), " | ");
    let later = second.replace("600000", "605000");
    assert_eq!(shown(&[&later, first]), "96*1 | 97*1 98*2", "the newest book comes first");
}

#[test]
fn levels_may_be_objects() {
    let line = concat!(
        r#"{"type":"snapshot","data":[{"symbol":"A","timestamp":"2024-08-09T00:00:00Z","#,
        r#""bids":[{"price":9,"qty":2}],"asks":[{"price":11,"qty":3}]}]}"#
    );
    assert_eq!(shown(&[line]), "9*2 | 11*3");
}

#[test]
fn deltas_change_the_last_snapshot() {
    let snapshot = bybit("snapshot", 1, r#"["100","1"],["99","2"]"#, r#"["101","1"]"#);
    let delta = bybit("delta", 2, r#"["99","0"]"#, r#"["101","3"]"#);
    assert_eq!(shown(&[&snapshot, &delta]), "100*1 | 101*3");
    let again = bybit("snapshot", 7, "", r#"["97","1"]"#);
    assert_eq!(shown(&[&snapshot, &delta, &again]), " | 97*1");
    let lines = [
        okx("snapshot", [-1, 5], r#"["9","1","0","1"]"#),
        okx("update", [5, 8], r#"["8","2","0","1"]"#),
    ];
    assert_eq!(shown(&[&lines[0], &lines[1]]), "9*1 8*2 | ");
}

#[test]
fn missing_update_is_a_gap_until_the_next_snapshot() {
    let level = r#"["9","1"]"#;
    let has_gap = |lines: &[String]| {
        book(&Vec::from_iter(lines.iter().map(String::as_str)), &Options::default()).flaws().has_gap
    };
    let begun = |later: &[(&str, u64, &str)]| {
        let later = later.iter().map(|(kind, number, bids)| bybit(kind, *number, bids, ""));
        has_gap(&Vec::from_iter([bybit("snapshot", 1, level, "")].into_iter().chain(later)))
    };
    assert!(!begun(&[("delta", 2, ""), ("delta", 3, level)]));
    assert!(begun(&[("delta", 3, level), ("delta", 4, level)]));
    assert!(begun(&[("delta", 3, ""), ("delta", 4, level)]));
    assert!(!begun(&[("delta", 3, level), ("snapshot", 9, level), ("delta", 10, level)]));
    assert!(has_gap(&[okx("snapshot", [-1, 5], level), okx("update", [6, 8], level)]));
}

#[test]
fn changes_are_not_taken_for_whole_books() {
    let removal = r#"{"symbol":"A","timestamp":1723161600000,"bids":[[100,0]],"asks":[[101,1]]}"#;
    assert!(error_with(removal, &Options::default()).contains("seem to be changes"));
    let flat = r#"{"symbol":"A","timestamp":1723161600000,"bids":[[9,1]],"asks":[11,1]}"#;
    assert!(error_with(flat, &Options::default()).contains("both in a list and beside it"));
    let unknown = r#"{"type":"l2","symbol":"A","ts":1723161600000,"bids":[[9,1]],"asks":[[11,1]]}"#;
    assert!(error_with(unknown, &Options::default()).contains("`l2` says neither snapshot"));
    assert!(book(&[unknown], &ignoring("type")).has_beginning());
    let binance =
        r#"{"e":"depthUpdate","E":1723161600000,"s":"A","U":5,"u":7,"b":[["9","1"]],"a":[]}"#;
    assert!(book(&[binance], &Options::default()).flaws().lacks_beginning);
}
