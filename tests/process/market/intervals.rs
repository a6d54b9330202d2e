//! Months, the hours of a session, and the depth at each interval.

use super::{Desk, csv};

/// New York's clocks change on 10 March. Prices of 50 and more are outside 09:30 to 16:00 there.
fn new_york() -> Desk {
    let rows = "02-29T14:29:59,50 02-29T14:30:00,1 02-29T20:59:59,2 02-29T21:00:01,51 \
                03-01T04:00:00,52 03-09T13:45:00,53 03-09T15:00:00,3 03-11T13:45:00,4 \
                03-11T20:00:01,54 05-01T19:00:00,5";
    let line = |row: &str| {
        let row = row.replace(',', "Z,");
        format!("A,2024-{row},trade,1\nA,2024-{row},bid,1\n")
    };
    let lines = String::from_iter(rows.split(' ').map(line));
    Desk::with(&format!("symbol,time,price,kind,size\n{lines}"))
}

/// The time and one more column of each row.
#[track_caller]
fn column(desk: &Desk, query: &str, column: usize) -> Vec<String> {
    let ended = desk.run(&format!("query {query} --timezone America/New_York --csv")).code(0);
    let short = |line: &str| {
        let fields = Vec::from_iter(line.split(','));
        format!("{} {}", &fields[1][5..16], fields[column])
    };
    ended.stdout.lines().skip(1).map(short).collect()
}

#[test]
fn months_follow_the_clocks_of_their_zone() {
    let desk = new_york();
    let closes = |more| column(&desk, &format!("ohlcv A --interval 1mo{more}"), 5);
    assert_eq!(closes(""), ["02-01T05:00 52", "03-01T05:00 54", "05-01T04:00 5"]);
    assert_eq!(closes(" --fill previous")[2], "04-01T04:00 54");
    assert_eq!(closes(" --offset 9d12h")[..2], ["02-10T17:00 3", "03-10T16:00 54"]);
    let first = desk.run("query ohlcv A --interval 1mo --limit 1 --json").code(0).json();
    assert!(first["interval_ns"].is_null() && first["next_start_ns"].is_u64(), "{first}");
}

#[test]
fn only_the_hours_of_a_session_count() {
    let desk = new_york();
    for price in ["", " --price bid --book top"] {
        let closes =
            |more| column(&desk, &format!("ohlcv A --session 09:30-16:00 {more}{price}"), 5);
        assert_eq!(closes("--interval 1mo"), ["02-01T05:00 2", "03-01T05:00 4", "05-01T04:00 5"]);
        let hours = ["02-29T14:00 1", "02-29T20:00 2", "03-09T15:00 3", "03-11T13:00 4"];
        assert_eq!(closes("--interval 1h --limit 4"), hours);
        let filled =
            closes("--interval 1h --fill previous --from 2024-03-08T15:00 --to 2024-03-09T11:00");
        assert_eq!(filled, ["03-08T20:00 2", "03-09T14:00 2", "03-09T15:00 3"]);
    }
    let nights = column(&desk, "ohlcv A --session 16:00-09:30 --interval 1d --offset 16h", 8);
    // The lone trade at the very end of the first night passes for its closing auction.
    assert_eq!(nights, ["02-28T21:00 2", "02-29T21:00 2", "03-08T21:00 1", "03-11T20:00 1"]);
    let opens =
        "A --book top --session 09:30-16:00 --interval 1d --from 2024-03-09 --to 2024-03-12";
    let expected = ["03-09T14:30 53", "03-10T13:30 3", "03-11T13:30 3"];
    assert_eq!(column(&desk, &format!("quotes {opens}"), 2), expected);
    assert_eq!(column(&desk, &format!("depth {opens}"), 4), expected);
}

#[test]
fn depth_is_the_book_at_each_interval() {
    let rows = "00:01,clear,,0 00:01,bid,100,2 00:01,ask,101,3 00:02,bid,99,4 00:02,bid,98,1 \
                00:03,bid,100,0 00:04,ask,100,1 00:09,clear,,0 00:11,ask,96,6";
    let desk = Desk::with(&csv("kind,price,size", rows));
    let books = |seconds: &[u32]| {
        let book = |second: &u32| {
            let rows =
                desk.rows(&format!("query book A --book levels --depth 2 --to @00:{second:02}"));
            Vec::from_iter(rows.iter().map(|row| format!("00:{second:02},{row}")))
        };
        Vec::from_iter(seconds.iter().flat_map(book))
    };
    let depth =
        |more| desk.rows(&format!("query depth A --book levels --depth 2 --interval {more}"));
    assert_eq!(depth("2s"), books(&[2, 4, 6, 8, 10, 12]));
    assert_eq!(depth("3s --from @00:03 --to @00:16"), books(&[3, 6, 9, 12, 15]));
    assert_eq!(depth("1s --limit 2"), books(&[2, 3]));
    let more = desk.run("query depth A --book levels --interval 1s --limit 2").code(0);
    more.reports(&["continue with --from 2024-08-09T10:00:04"]);
    desk.run("query depth A").code(1).reports(&["--book top or --book levels"]);
}
