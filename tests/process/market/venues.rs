//! Symbols that trade at several venues, and books that say what is wrong with them.

use super::{Desk, csv};
use serde_json::json;
use std::fs;

const QUOTES: &str = "exchange,bid,bid_size,ask,ask_size";

/// N and P have the same bid at first. K quotes once, long before the others.
fn desk() -> Desk {
    let quotes = "00:00,K,48,1,55,1 30:01,N,50,5,52,7 30:02,P,50,1,53,1 30:04,P,51,2,53,1";
    let desk = Desk::with(&csv(QUOTES, quotes));
    let trades = "30:03,N,52,10 30:05,P,51,20 32:00,P,53,30";
    desk.feed_text("trades.csv", &csv("exchange,price,size", trades), "--json");
    desk
}

#[test]
fn queries_have_the_best_of_all_venues_or_one_of_them() {
    let desk = desk();
    let book =
        ["bid,1,51,2,", "bid,2,50,5,", "bid,3,48,1,", "ask,1,52,7,", "ask,2,53,1,", "ask,3,55,1,"];
    assert_eq!(desk.rows("query book A"), book);
    assert_eq!(desk.run("query book A --json").code(0).json()["venues"], json!(["K", "N", "P"]));
    assert_eq!(desk.rows("query book A --venue k"), ["bid,1,48,1,", "ask,1,55,1,"]);
    assert_eq!(desk.rows("query quotes A --from @30:02"), ["30:02,50,6,52,7", "30:04,51,2,52,7"]);
    assert_eq!(desk.rows("query quotes A --venue P"), ["30:02,50,1,53,1", "30:04,51,2,53,1"]);

    assert_eq!(desk.rows("query trades A --venue N"), ["30:03,52,10,,"]);
    let first = |line: &str| desk.rows(line).remove(0).replace("2024-08-09T10:", "");
    assert_eq!(first("query trades A --with-quotes"), "30:03,52,10,,,30:02,50,6,52,7");
    assert_eq!(first("query trades A --with-quotes --venue P"), "30:05,51,20,,,30:04,51,2,53,1");
    assert!(first("query last A --venue N").contains("trade,52,10"));
    let bars = ["30:00,51,51,51,51,20,51,1", "31:00,51,51,51,51,0,,0", "32:00,53,53,53,53,30,53,1"];
    assert_eq!(desk.rows("query ohlcv A --venue P --fill previous"), bars);
    assert_eq!(desk.rows("query ohlcv A --venue P --fill previous --from @31"), bars[1..]);

    let live = desk.run("watch A --book --venue N --limit 1 --json").code(0).json();
    assert_eq!((&live["venues"], &live["state"]), (&json!(["N"]), &json!("complete")));
}

#[test]
fn book_of_a_quiet_venue_does_not_depend_on_the_start_of_a_query() {
    let row = |hour| {
        let venue = if hour == 0 { "Z" } else { "N" };
        format!("A,2024-08-09T{hour:02}:00:00Z,{venue},10,1,{},1\n", 11 + hour)
    };
    let rows = String::from_iter((0..13).map(row));
    let desk = Desk::with(&format!("symbol,time,exchange,bid,bid_size,ask,ask_size\n{rows}"));
    assert_eq!(desk.rows("query book A --venue Z --to @30"), ["bid,1,10,1,", "ask,1,11,1,"]);
    assert_eq!(desk.rows("query book A --to @30"), ["bid,1,10,1,", "ask,1,21,1,"]);
    for from in ["2024-08-09", "@00"] {
        let quotes = format!("query quotes A --venue Z --interval 1h --from {from} --to @30");
        assert_eq!(desk.rows(&quotes).last().unwrap(), "00:00,10,1,11,1", "from {from}");
    }
}

#[test]
fn side_stands_while_its_venue_quotes_only_the_other_one() {
    let row = |hour| {
        format!("A,2024-08-09T{hour:02}:00:00Z,K,{hour},\nA,2024-08-09T{hour:02}:30:00Z,N,1,300\n")
    };
    let rows = String::from_iter((1..14).map(row));
    let desk = Desk::with(&format!("symbol,time,exchange,bid,ask\nA,2024-08-09,K,1,200\n{rows}"));
    for flags in ["--depth 1", "--venue K"] {
        assert_eq!(desk.rows(&format!("query book A {flags}")), ["bid,1,13,0,", "ask,1,200,0,"]);
    }
}

#[test]
fn plain_bids_and_clears_keep_their_venues() {
    let rows = "00:00,clear,,, 00:01,bid,8,1,K 40:00,bid,9,5,N 40:01,bid,9,2,P \
                40:02,bid,7,1,N 40:03,clear,,,P";
    let desk = Desk::with(&csv("kind,price,size,exchange", rows));
    assert_eq!(
        desk.rows("query book A --book top --to @40:03"),
        ["bid,1,9,2,", "bid,2,8,1,", "bid,3,7,1,"]
    );
    assert_eq!(desk.rows("query book A --book levels --to @40:02"), ["bid,1,9,7,", "bid,2,8,1,"]);
    assert_eq!(desk.rows("query book A --book levels"), ["bid,1,9,5,", "bid,2,8,1,", "bid,3,7,1,"]);
    assert_eq!(desk.rows("query book A --book top --venue N"), ["bid,1,7,1,"]);
}

#[test]
fn feed_says_that_bids_lose_an_exchange_which_is_no_venue() {
    let desk = desk();
    let rows = "40:00,bid,9,5,896 40:01,bid,9,0,5000 40:02,bid,9,1,895";
    fs::write(desk.path("plain.csv"), csv("kind,price,size,exchange", rows)).expect("a file");
    let said = desk.feeding(&desk.path("plain.csv"), "--table 1").code(0).stderr.clone();
    let note = said.lines().find(|line| line.contains("stored without its exchange"));
    assert!(note.is_some_and(|it| it.contains('2') && it.contains("exchange+symbol")), "{said}");
}

#[test]
fn quotes_of_a_venue_and_of_an_exchange_that_is_none_are_refused() {
    let desk = desk();
    for rows in ["40:00,12,9,1,11,1 40:01,900,8,1,12,1", "40:00,900,9,1,11,1 40:01,12,8,1,12,1"] {
        fs::write(desk.path("both.csv"), csv(QUOTES, rows)).expect("a file");
        let said = desk.feeding(&desk.path("both.csv"), "--dry-run").code(1).stderr.clone();
        assert!(["12", "900", "exchange+symbol"].iter().all(|it| said.contains(it)), "{said}");
    }
}

#[test]
fn venue_has_all_its_levels_again_after_a_night() {
    let level = |at| format!("bid_px_0{at},bid_sz_0{at},ask_px_0{at},ask_sz_0{at}");
    let rows = [
        "2024-08-08T20:00:00,P,10,1,11,5,7,1,12,5",
        "2024-08-09T13:30:00,N,9,2,13,1,8,1,14,1",
        "2024-08-09T13:30:01,P,10,2,11,5,7,1,12,5",
    ];
    let text = format!("time,exchange,{},{}\n{}\n", level(0), level(1), rows.join("\n"));
    let desk = desk();
    desk.feed_text("wide.csv", &text, "--symbol B --timezone UTC");
    assert_eq!(desk.rows("query book B --depth 1"), ["bid,1,10,2,", "ask,1,11,5,"]);
}

#[test]
fn best_price_without_a_venue_replaces_only_its_side() {
    let rows = "00:00,ask,14,1,P 00:01,bid,5,1,P 00:02,bid,6,1,";
    let desk = Desk::with(&csv("kind,price,size,exchange", rows));
    let book = desk.run("query book A --book top --json --allow-gaps").code(0).json();
    let quotes = desk.run("query quotes A --book top --csv --allow-gaps").code(0).stdout.clone();
    assert_eq!(book["venues"], json!(["P"]));
    assert!(quotes.trim_end().ends_with(",6,1,14,1"), "{quotes}");
}

#[test]
fn later_tick_that_changes_no_book_ends_no_venue() {
    let desk = desk();
    let book = desk.rows("query book A");
    desk.feed_text(
        "other.csv",
        "symbol,time,kind,price,size\nA,2024-08-09T23:00:00Z,other,1,1\n",
        "--json",
    );
    assert_eq!(desk.rows("query book A --book top"), book);
    assert_eq!(desk.rows("query book A"), book);
}

#[test]
fn wrong_venue_is_named() {
    let desk = desk();
    for query in ["book", "quotes", "trades", "ohlcv", "last"] {
        desk.run(&format!("query {query} A --venue 7")).code(0).reports(&["venue 7 has no"]);
    }
    desk.run("query book A --venue NYSE").code(2).reports(&["one letter, or a number"]);
    desk.run("query range A --venue N").code(2).reports(&["range has all venues"]);
}

#[test]
fn equal_ticks_of_another_venue_are_no_overlap_and_no_mixed_book() {
    let file = |venue| {
        csv(
            &format!("price,size,{QUOTES}"),
            &format!("00:01,9,1,{venue},9,1,11,1 00:03,9,1,{venue},8,1,11,1"),
        )
    };
    let desk = Desk::with(&file("N"));
    let count = || desk.0.ticks();
    let of_one = count();
    fs::write(desk.path("other.csv"), file("P")).expect("a file");
    for _ in 0..2 {
        let fed = desk.feeding(&desk.path("other.csv"), "--overlap skip --json").code(0);
        assert_eq!((count(), &fed.json()["mixed_books"]), (2 * of_one, &json!([])));
    }
    // A download without venues may have the ticks of any.
    desk.feed(&desk.path("other.csv"), "--overlap skip --ignore exchange");
    assert_eq!(count(), 2 * of_one);
}

#[test]
fn file_of_one_venue_replaces_no_other() {
    let trades = |rows| csv("exchange,price,size", rows);
    let desk = Desk::with(&trades("00:01,N,9,1 00:03,N,9,2"));
    desk.feed_text("other.csv", &trades("00:02,P,8,1"), "--json");
    let own = desk.path("ticks.csv");
    desk.feeding(&own, "--overlap replace").code(1).reports(&["`A` from venue P"]);
    assert_eq!(desk.0.ticks(), 3);
    desk.feed(&own, &format!("{} --overlap replace", desk.path("other.csv")));
    assert_eq!(desk.0.ticks(), 3);

    // The file of P is about another symbol.
    fs::write(desk.path("b.csv"), trades("00:02,P,8,1").replace("A,", "B,")).expect("a file");
    let flags = format!("{} --overlap replace", desk.path("b.csv"));
    desk.feeding(&own, &flags).code(1).reports(&["`A` from venue P"]);

    // The only print of P was a bad one, which the corrected tape lacks.
    desk.feed_text("tape.csv", &trades("00:01,N,9,1 00:03,K,9,2"), "--overlap replace");
    assert_eq!(desk.rows("query trades A"), ["00:01,9,1,,", "00:03,9,2,,"]);

    // The busted trade was the only one of K, so the corrected file has one venue left.
    desk.feed_text(
        "busted.csv",
        &trades("00:01,N,9,1 00:02,K,7,1 00:03,N,9,2"),
        "--overlap replace",
    );
    desk.feed_text("corrected.csv", &trades("00:01,N,9,1 00:03,N,9,2"), "--overlap replace");
    assert_eq!(desk.rows("query trades A"), ["00:01,9,1,,", "00:03,9,2,,"]);
}

#[test]
fn samples_replace_those_that_an_earlier_release_has_stored_at_their_receipt() {
    let old = "00:01,2024-08-09T10:00:01Z,9,1,11,1 00:02,2024-08-09T10:00:02Z,8,5,12,5";
    let desk = Desk::with(&csv("received,bid,bid_size,ask,ask_size", old));
    let samples = "ts_recv,ts_event,rtype,publisher_id,symbol,bid_px_00,ask_px_00,bid_sz_00,ask_sz_00\n\
         2024-08-09T10:00:01Z,,195,2,A,9.0,11.0,1,1\n2024-08-09T10:00:02Z,,195,2,A,8.0,12.0,5,5\n";
    desk.feed_text("samples.csv", samples, "--overlap replace");
    assert_eq!(desk.0.ticks(), 4);
    assert_eq!(desk.rows("query book A"), ["bid,1,8,5,", "ask,1,12,5,"]);
}

#[test]
fn late_row_hides_no_earlier_quote_of_its_time() {
    let rows = "00:01,2024-08-09T10:00:01Z,8,12 00:03,2024-08-09T10:00:03Z,9,12 \
                00:05,2024-08-09T10:00:05Z,7,12 00:01,2024-08-09T10:00:06Z,7,14";
    let desk = Desk::with(&csv("received,bid,ask", rows));
    assert_eq!(desk.rows("query book A --to @00:04"), ["bid,1,9,0,", "ask,1,12,0,"]);
}

#[test]
fn book_at_a_time_is_that_of_the_rows_in_their_order() {
    let row = |event: &str, received: &str, rest: &str| {
        format!("00:{event},2024-08-09T10:00:{received}Z,{rest} ")
    };
    let rows =
        [row("01", "02", "9,1,11,1"), row("06", "07", "8,1,12,1"), row("03", "08", "7,1,13,1")];
    let desk = Desk::with(&csv("received,bid,bid_size,ask,ask_size", &rows.concat()));
    assert_eq!(desk.rows("query book A --to @00:05"), ["bid,1,9,1,", "ask,1,11,1,"]);
    assert_eq!(desk.rows("query book A"), ["bid,1,7,1,", "ask,1,13,1,"]);

    // An export and a snapshot keep what a tick says about itself.
    fs::write(desk.path("all.csv"), desk.run("export A").code(0).stdout).expect("a file");
    desk.feed(&desk.path("all.csv"), "--table 1");
    desk.run(&desk.back_up()).code(0);
    for table in [0, 1] {
        let quotes = desk.rows(&format!("query quotes A --table {table}"));
        assert_eq!(quotes, ["00:01,9,1,11,1", "00:06,7,1,13,1"]);
    }
}

#[test]
fn crossed_book_warns_in_every_answer() {
    let rows = "00:00,true,bid,9,1 00:00,true,ask,11,1 00:02,false,bid,12,1 00:04,false,bid,12,0";
    let desk = Desk::with(&csv("is_snapshot,side,price,size", rows));
    desk.feed_text("trades.csv", &csv("price,size", "00:03,11,1"), "--json");
    for query in ["book A --to @00:03", "quotes A", "trades A --with-quotes", "ohlcv A --price mid"]
    {
        desk.run(&format!("query {query}")).code(0).reports(&["crossed at 2024-08-09T10:00:02"]);
    }
    assert_eq!(desk.run("query book A --to @00:03 --json").json()["is_crossed"], true);
    assert_eq!(desk.rows("query quotes A --from @00:05"), [""; 0]);
}

#[test]
fn queries_repeat_that_a_feed_has_mixed_a_book_until_it_is_replaced() {
    let quotes = |rows| csv("bid,ask", rows);
    let desk = Desk::with(&quotes("00:00,9,11 00:02,8,11 00:04,7,11 09:00,5,6"));
    desk.feed_text("trades.csv", &csv("price,size", "00:03,10,1"), "--json");
    desk.feed_text("other.csv", &quotes("00:01,3,12 00:03,3,13"), "--json");
    let queries =
        ["book A --to @00:03", "quotes A", "trades A --with-quotes", "ohlcv A --price bid"];
    for query in queries {
        let ended = desk.run(&format!("query {query}")).code(1);
        ended.reports(&["mixed the quotes of two sources from 2024-08-09T10:00:02"]);
    }
    assert_eq!(desk.rows("query book A --to @00:01"), ["bid,1,9,0,", "ask,1,11,0,"]);
    assert_eq!(desk.rows("query book A"), ["bid,1,5,0,", "ask,1,6,0,"]);
    desk.feed(&desk.path("ticks.csv"), "--overlap replace");
    for query in queries {
        assert!(!desk.rows(&format!("query {query}")).is_empty());
    }
}

#[test]
fn skipped_row_is_a_gap_in_its_book_until_the_next_snapshot() {
    let desk = Desk::with(&csv("price,size", "00:00,1,1"));
    let rows = "00:00,true,bid,9,1 00:01,false,bid,9,zero 00:02,false,ask,11,1 00:03,true,bid,8,1";
    let of_b = "B,2024-08-09T10:00:00Z,true,bid,5,1\nB,2024-08-09T10:00:04Z,false,bid,5,2\n";
    desk.feed_text("levels.csv", &(csv("is_snapshot,side,price,size", rows) + of_b), "--skip-bad");
    desk.run("query book A --to @00:03").code(1).reports(&["its feed has skipped"]);
    assert_eq!(desk.rows("query book A"), ["bid,1,8,1,"]);
    assert_eq!(desk.rows("query book B"), ["bid,1,5,2,"]);
    let rows = csv("is_snapshot,side,price,size", "00:09,true,bid,9,one 00:09,true,bid,8,1");
    desk.feed_text("first.csv", &rows, "--skip-bad");
    desk.run("query book A").code(1).reports(&["its feed has skipped"]);
}

#[test]
fn tolerance_counts_from_the_last_repeat_of_a_quote() {
    let desk = Desk::with(&csv("bid,ask", "00:00,9,11 00:10,9,11"));
    desk.feed_text("trades.csv", &csv("price,size", "00:05,10,1 00:11,10,1"), "--json");
    let trades = desk.rows("query trades A --with-quotes --tolerance 2s");
    assert_eq!(trades, ["00:05,10,1,,,,,,,", "00:11,10,1,,,2024-08-09T10:00:10,9,0,11,0"]);
}
