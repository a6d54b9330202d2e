//! Without any flag, an answer has all its rows, all its volume and a sound book, or it fails.

use super::{Desk, csv};

/// An update of Bybit at a second, with its number and its bids.
fn bybit(kind: &str, second: u64, number: u64, bids: &str) -> String {
    let time_ms = 1_723_197_600_000 + second * 1000;
    let data = format!(r#"{{"s":"B","b":[{bids}],"a":[["101","{number}"]],"u":{number}}}"#);
    format!(r#"{{"topic":"orderbook.50.B","type":"{kind}","ts":{time_ms},"data":{data}}}"#) + "\n"
}

#[test]
fn query_has_no_limit_and_bars_add_up() {
    let seconds = (0..1500).map(|at| format!("{:02}:{:02},1,1 ", at / 60, at % 60));
    let desk = Desk::with(&csv("price,size", &String::from_iter(seconds)));
    for query in ["ohlcv A --interval 1s", "range A", "trades A"] {
        assert_eq!(desk.rows(&format!("query {query}")).len(), 1500, "{query}");
    }

    let tape = "DATE,TIME_M,EX,SYM_ROOT,TR_SCOND,SIZE,PRICE\n\
                20240809,11:00:00,N,US,,100,50\n20240809,12:00:00,D,US,I,7,53\n\
                20240809,15:59:59,N,US,,100,51\n20240809,16:00:00,D,US,T,300,55\n\
                20240809,16:00:07,N,US,6,4000,52\n20240809,16:00:07,N,US,M,4000,52\n";
    desk.feed_text("tape.csv", tape, "--order forward");
    let bars = |symbol: &str, flags: &str| {
        let rows = desk.rows(&format!("query ohlcv {symbol} {flags}"));
        let close_and_volume =
            |row: &String| row.split(',').skip(5).take(2).collect::<Vec<_>>().join(" ");
        Vec::from_iter(rows.iter().map(close_and_volume))
    };
    assert_eq!(bars("US", "--interval 1h"), ["50 100", " 7", "51 100", "52 4300"]);
    let day = "--timezone America/New_York --interval 1d --session";
    assert_eq!(bars("US", &format!("{day} 09:30-16:00")), ["52 4207"]);
    assert_eq!(bars("U*", &format!("{day} 09:30-11:30,13:00-16:00")), ["52 4200"]);
    assert_eq!(bars("US", &format!("{day} 09:30-16:00 --to 2024-08-09T16:00")), ["51 207"]);
    assert_eq!(bars("US", &format!("{day} 09:30-15:45")), ["50 107"]);
    // Without conditions, a trade at the close counts only if trading ends with it.
    assert_eq!(bars("A", "--interval 1h --session 10:24-10:24:59"), ["60 1"]);
    assert_eq!(bars("A", "--interval 1h --session 10:00-10:01"), ["60 1"]);
}

#[test]
fn book_goes_on_from_file_to_file() {
    let desk = Desk::with(&csv("price,size", "00:00,1,1"));
    let best_bid = |symbol: &str| desk.rows(&format!("query book {symbol} --depth 1")).remove(0);
    let feed = |name: &str, text: String| desk.feed_text(name, &text, "--order forward");
    feed(
        "1.jsonl",
        bybit("snapshot", 0, 500, r#"["100","5"],["99","5"]"#) + &bybit("delta", 1, 501, ""),
    );
    feed("3.jsonl", bybit("delta", 3, 503, r#"["98","2"]"#) + &bybit("delta", 4, 504, ""));
    for query in ["book B", "quotes B", "depth B --interval 1s", "ohlcv B --price mid"] {
        desk.run(&format!("query {query}")).code(1).reports(&["lost changes", "--allow-gaps"]);
    }
    desk.run("query book B --allow-gaps").code(0).reports(&["warning", "lost changes"]);
    assert!(desk.run("watch B --book --limit 1").code(0).stdout.contains("lacks_beginning"));
    desk.run("query book B --to @00:02").code(0);
    feed("2.jsonl", bybit("delta", 2, 502, r#"["100","0"]"#));
    assert_eq!(best_bid("B"), "bid,1,99,5,");
    // The source restarts without a snapshot.
    feed("4.jsonl", bybit("delta", 9, 1, r#"["97","1"]"#));
    desk.run("query book B").code(1).reports(&["lost changes"]);

    let tardis = |rows: [&str; 3]| {
        let rows = rows.map(|row| format!("x,T,17231976{}\n", row.replacen(',', ",17231976", 1)));
        format!(
            "exchange,symbol,timestamp,local_timestamp,is_snapshot,side,price,amount\n{}",
            rows.concat()
        )
    };
    feed(
        "1.csv",
        tardis([
            "00000000,00000000,true,bid,99,1",
            "00000000,00000000,true,ask,101,1",
            "02000000,02000100,false,bid,100,5",
        ]),
    );
    feed(
        "2.csv",
        tardis([
            "01999000,02000200,false,bid,100,0",
            "04000000,04000100,false,ask,102,1",
            "05000000,05000100,false,ask,103,1",
        ]),
    );
    assert_eq!(best_bid("T"), "bid,1,99,1,");
}
