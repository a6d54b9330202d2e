//! US trades count for what their tapes say, also after a cancellation or a correction.

use super::vendors::{desk_with, fields, text_of, units};
use super::{Desk, csv};
use crate::history::{evict_all, found};
use rustix::process::Signal;
use serde_json::json;
use std::collections::BTreeMap;
use std::fs;
use std::io::Write;
use zepto_tests::harness::data::real_file;
use zepto_tests::harness::process::zepto_host;
use zepto_tests::harness::{Cluster, LONG, Process, eventually};

/// A day with a trade before the open, an odd lot, a late report, an average price, and the closing
/// auction with its repeat.
const DAY: &str = "DATE,TIME_M,EX,SYM_ROOT,TR_SCOND,SIZE,PRICE,TR_CORR
20240809,6:00:01,P,A,  T,100,49,00
20240809,6:01:01,N,A, O,1000,50,00
20240809,6:02:01,D,A, F I,10,53,00
20240809,6:03:01,N,A,,200,51,00
20240809,6:03:02,D,A,  Z,300,52,00
20240809,6:03:03,D,A,   B,400,48,00
20240809,6:04:01,N,A,   M,200,51,00
";

fn desk() -> Desk {
    Desk::with(DAY)
}

#[test]
fn bars_vwap_last_and_summaries_follow_the_conditions() {
    let desk = desk();
    let figures = |flags: &str| {
        let summary = desk.rows(&format!("query summary A{flags}")).remove(0);
        assert_eq!(desk.rows(&format!("query summary{flags}")), [&*summary]);
        let day = desk.rows(&format!("query ohlcv A --interval 1h{flags}")).remove(0);
        let [summary, day] = [&summary, &day].map(|line| fields(line));
        assert_eq!((&summary[6..10], summary[5], summary[10]), (&day[1..5], day[5], day[6]));
        let vwap = desk.rows(&format!("query vwap A{flags}")).remove(0);
        assert_eq!(fields(&vwap)[1], day[6]);
        for last in ["last A", "last A --count 1"] {
            let tick = desk.rows(&format!("query {last}{flags}")).remove(0);
            assert!(tick.contains(&format!("trade,{},", day[4])), "{tick}");
        }
        day[1..6].join(",")
    };
    assert_eq!(figures(""), "50,52,50,51,2010");
    assert_eq!(figures(" --extended-hours"), "49,52,49,51,2010");
    assert_eq!(figures(" --all-trades"), "49,53,48,51,2210");
    assert_eq!(figures(" --venue N"), "50,51,50,51,1200");
    assert_eq!(figures(" --venue D --all-trades"), "53,53,48,48,710");
    assert_eq!(desk.rows("query count A --kinds trade"), ["A,7"]);
}

#[test]
fn volume_without_a_price_has_a_bar() {
    let desk = desk();
    assert_eq!(desk.rows("query ohlcv A")[2], "02:00,,,,,10,53,1");
    let filled = ["00:00,,,,,100,49,1", "01:00,50,50,50,50,1000,50,1", "02:00,50,50,50,50,10,53,1"];
    assert_eq!(desk.rows("query ohlcv A --fill previous --to @03"), filled);
    for times in ["--to @01", "--from @04"] {
        desk.run(&format!("query last A {times}")).code(0).reports(&["sale conditions of 1 tick"]);
    }
    desk.run("query quotes A --all-trades").code(2).reports(&["only for summary"]);
}

#[test]
fn raw_conditions_outlast_an_export_and_a_snapshot() {
    let desk = desk();
    fs::write(desk.path("all.csv"), desk.run("export A").code(0).stdout).expect("a file");
    desk.feed(&desk.path("all.csv"), "--table 1");
    let restore = desk.back_up();
    let folder = restore.split(' ').nth(2).expect("a folder");
    zepto_tests::harness::run(["snapshot", "verify", folder], LONG).code(0);
    desk.run(&restore).code(0);
    let expected = [
        "02:01,53,10,,,D,F I,false,false,true",
        "03:01,51,200,,,N,,true,true,true",
        "03:02,52,300,,,D,Z,false,true,true",
    ];
    for table in [0, 1] {
        let trades = desk.rows(&format!("query trades A --with-conditions --table {table}"));
        assert_eq!(trades[2..5], expected);
    }
    assert_eq!(desk.rows("query trades A")[2], "02:01,53,10,,");
}

/// Open, high, low, close and volume of each minute that has an open, by the lists of conditions
/// in the specification of the CTS.
fn minutes_of(text: &str, [no_last, no_range, no_volume]: [&str; 3]) -> Vec<[i64; 5]> {
    let mut minutes = BTreeMap::<_, Vec<_>>::new();
    for row in text.lines().skip(1).map(fields).filter(|row| row[8] == "00") {
        minutes.entry((row[0], &row[1][..5])).or_default().push(row);
    }
    let bar = |rows: &Vec<Vec<&str>>| {
        let values = |without: &str, column: usize| {
            let rows = rows.iter().filter(|row| !row[5].contains(|code| without.contains(code)));
            Vec::from_iter(rows.map(|row| units(row[column])))
        };
        let [lasts, range] = [no_last, no_range].map(|without| values(without, 7));
        let volume = values(no_volume, 6).iter().sum();
        Some([*lasts.first()?, *range.iter().max()?, *range.iter().min()?, *lasts.last()?, volume])
    };
    minutes.values().filter_map(bar).collect()
}

#[test]
fn real_bars_are_those_of_the_tape_from_memory_and_from_the_disk() {
    let Some(file) = real_file("vendors/taq_trades.csv.zst") else { return };
    let text = text_of(&file);
    let desk = desk_with(&file, "--json");
    let mut site = found(1, "", &[]);
    site.feed(&file).wait(LONG).code(0);
    evict_all(&mut site);
    for is_evicted in [false, true] {
        let bars = |flags: &str| {
            let line =
                format!("query ohlcv XXX --csv --limit 9999 --timezone America/New_York {flags}");
            let words = Vec::from_iter(line.split_whitespace());
            let ended = if is_evicted { site.run(0, &words) } else { desk.0.run(&words) };
            let bar = |line| [2, 3, 4, 5, 6].map(|at| units(fields(line)[at]));
            let has_open = |line: &&str| !fields(line)[2].is_empty();
            Vec::from_iter(ended.code(0).stdout.lines().skip(1).filter(has_open).map(bar))
        };
        assert_eq!(bars(""), minutes_of(&text, ["BCHIMNPQRTUVZ47", "BCHIMNQRTUV7", "MQ9"]));
        let extended = ["BCHIMNPQRUVZ47", "BCHIMNQRUV7", "MQ9"];
        let closes = |all: Vec<[i64; 5]>| Vec::from_iter(all.iter().map(|bar| bar[3]));
        assert_eq!(closes(bars("--extended-hours")), closes(minutes_of(&text, extended)));
        assert_eq!(bars("--all-trades"), minutes_of(&text, [""; 3]));
        let [days, of_all] = ["", "--all-trades"].map(|it| bars(&format!("--interval 1d {it}")));
        assert_eq!([days[0][4], days[1][1]], ["5108362", "157.49"].map(units));
        assert_eq!([of_all[0][4], of_all[1][1]], ["5553205", "158.99"].map(units));
    }
}

/// A line of Alpaca's stream about the symbol A.
fn message(kind: &str, time: &str, rest: &str) -> String {
    format!(r#"[{{"T":"{kind}","S":"A","x":"D","z":"C","t":"2024-08-09T10:{time}Z",{rest}}}]"#)
        + "\n"
}

fn trades() -> String {
    let trade = |n: u32| {
        message("t", &format!("00:0{n}"), &format!(r#""i":{n},"p":5{n},"s":100,"c":["@"]"#))
    };
    String::from_iter((1..=3).map(trade))
}

/// Cancels the first trade, and makes an odd lot of the last one.
fn reports() -> String {
    let correction = r#""oi":3,"op":53,"os":100,"oc":["@"],"ci":4,"cp":50,"cs":10,"cc":["@","I"]"#;
    message("x", "05:00", r#""i":1,"p":51,"s":100,"a":"C""#) + &message("c", "06:00", correction)
}

const RIGHT: [&str; 2] =
    ["00:02,52,100,,2,D,'@,true,true,true", "00:03,50,10,,4,D,'@I,false,false,true"];

fn stored(desk: &Desk) -> Vec<String> {
    desk.rows("query trades A --with-conditions")
}

#[test]
fn cancellation_and_correction_act_once_however_often_they_are_fed() {
    let desk = Desk::with(&trades());
    fs::write(desk.path("later.jsonl"), reports()).expect("a file");
    let fed = desk.feeding(&desk.path("later.jsonl"), "--json").code(0).json();
    assert_eq!([&fed["cancelled_trades"], &fed["corrected_trades"]], [&json!(1); 2]);
    assert_eq!(stored(&desk), RIGHT);
    fs::write(desk.path("day.jsonl"), trades() + &reports()).expect("a file");
    for flags in ["--json", "--json", "--overlap skip", "--overlap replace", "--json"] {
        desk.feed(&desk.path("day.jsonl"), flags);
        assert_eq!(stored(&desk), RIGHT, "{flags}");
    }
}

#[test]
fn same_command_applies_the_reports_that_an_interrupted_one_has_only_stored() {
    let desk = Desk::with(&reports());
    desk.feed_text("trades.jsonl", &trades(), "--json");
    assert_eq!(stored(&desk).len(), 3);
    desk.feeding(&desk.path("ticks.csv"), "--json").code(0).reports(&["continues after row 3"]);
    assert_eq!(stored(&desk), RIGHT);
}

#[test]
fn malformed_correction_leaves_its_trade_until_it_is_repaired() {
    let desk = Desk::with(&trades());
    let file = desk.path("later.jsonl");
    fs::write(&file, reports().replace(r#""cp":50"#, r#""cp":"5O""#)).expect("a file");
    for (flags, code) in [("--json", 1), ("--skip-bad", 0)] {
        desk.feeding(&file, flags).code(code);
        assert_eq!(stored(&desk), [RIGHT[0], "00:03,53,100,,3,D,'@,true,true,true"]);
    }
    desk.feed_text("later.jsonl", &reports(), "--json");
    assert_eq!(stored(&desk), RIGHT);
}

#[test]
fn earlier_file_undoes_no_report_of_a_later_one() {
    let desk = Desk::with(&trades());
    let correct = |time, [old, new]: [u32; 2]| {
        message("c", time, &format!(r#""oi":2,"op":{old},"os":100,"ci":2,"cp":{new},"cs":100"#))
    };
    desk.feed_text("second.jsonl", &correct("01:00", [52, 60]), "--json");
    // The newest line comes first.
    let last = reports() + &correct("03:00", [61, 52]) + &correct("02:00", [60, 61]);
    desk.feed_text("third.jsonl", &last, "--json");
    let right = ["00:02,52,100,,2", "00:03,50,10,,4"];
    for flags in ["--json", "--overlap skip", "--overlap replace"] {
        for file in ["second.jsonl", "ticks.csv"] {
            assert_eq!(desk.rows("query trades A"), right, "before {file} {flags}");
            desk.feed(&desk.path(file), flags);
        }
    }
    assert_eq!(desk.rows("query trades A"), right);
}

#[test]
fn conditions_on_rows_keep_reports_whole() {
    for flags in ["--where T=t,c,x", "--where c!=Z --where tks!=S", "--where p=51,52,53,50"] {
        let desk = Desk::with(&csv("kind,price,size", "00:00,bid,1,1"));
        desk.feed_text("day.jsonl", &(trades() + &reports()), flags);
        assert_eq!(stored(&desk), RIGHT, "{flags}");
    }
    let desk =
        Desk::fed(&csv("id,price,size,cond", "00:01,7,50,1,a 00:02,8,51,1,a"), "--ignore cond");
    let rows = csv("type,id,price,size,cond", "00:09,bust,8,,,");
    desk.feed_text("busts.csv", &rows, "--map-kinds bust=cancel --where cond=a");
    assert_eq!(desk.rows("query trades A"), ["00:01,50,1,,7"]);
}

#[test]
fn feeds_that_correct_the_same_trades_at_once_leave_each_once() {
    let of_all = |lines: String| {
        String::from_iter((0..8).map(|n| lines.replace("\"A\"", &format!("\"S{n}\""))))
    };
    let desk = Desk::with(&of_all(trades()));
    let file = desk.path("later.jsonl");
    fs::write(&file, of_all(reports())).expect("a file");
    let feed = || Process::spawn(zepto_host(["feed", &file, "--to", &desk.0.address]));
    [feed(), feed(), feed()].into_iter().for_each(|feed| drop(feed.wait(LONG)));
    desk.feed(&file, "--json");
    for n in 0..8 {
        let right = RIGHT.map(|trade| format!("S{n},2024-08-09T10:{trade}"));
        assert_eq!(desk.rows(&format!("query trades S{n} --with-conditions")), right);
    }
}

#[test]
fn pipe_applies_its_reports_while_it_runs() {
    let desk = Desk::with(&csv("kind,price,size", "00:00,bid,1,1"));
    let mut feed = Process::spawn(zepto_host(["feed", "-", "--to", &desk.0.address]));
    let mut pipe = feed.take_stdin();
    let unknown = message("x", "07:00", r#""i":9,"p":51,"s":100,"a":"E""#);
    let lines = ["[{\"T\":\"success\",\"msg\":\"connected\"}]\n", &trades(), &reports(), &unknown];
    pipe.write_all(lines.concat().as_bytes()).expect("a pipe");
    // Only the trade 2 may set the high. Unlike a scan, a summary outlasts a deletion.
    eventually("the reports have acted", LONG, || {
        let summary = desk.rows("query summary A").remove(0);
        summary.contains(",110,52,52,52,52,").then_some(())
    });
    assert_eq!(stored(&desk), RIGHT);
    drop(pipe);
    let ended = feed.wait(LONG).code(0).reports(&["1 report of", "found no stored trade"]);
    assert!(ended.stdout.contains("1 trade cancelled; 1 trade corrected"), "{}", ended.stdout);
}

#[test]
fn user_names_the_rows_that_cancel_a_trade() {
    let desk = Desk::with(&csv("id,price,size", "00:01,7,50,1 00:02,8,51,1"));
    let rows = csv("type,id,price,size", "00:09,bust,8,,");
    desk.feed_text("busts.csv", &rows, "--map-kinds bust=cancel");
    assert_eq!(desk.rows("query trades A"), ["00:01,50,1,,7"]);
}

#[test]
fn killed_feeds_and_a_killed_node_leave_each_trade_right() {
    let mut cluster = Cluster::fast();
    let mut stream = String::new();
    let mut right = Vec::new();
    for id in 1..=600 {
        let time = format!("{:02}:{:02}", id / 60, id % 60);
        let trade = format!(r#""i":{id},"p":{id},"s":1,"c":["@"]"#);
        let correction = format!(r#""oi":{id},"op":{id},"os":1,"ci":{id},"cp":{id},"cs":2"#);
        let (report, size) = match id % 10 {
            0 => (message("x", "30:00", &trade), None),
            1 => (message("c", "30:00", &correction), Some(2)),
            _ => (String::new(), Some(1)),
        };
        let symbol = format!("S{}", id / 100);
        stream += &(message("t", &time, &trade) + &report).replace("\"A\"", &format!("{symbol:?}"));
        right.extend(size.map(|size| format!("{symbol},{time},trade,{id},{size}")));
    }
    let file = cluster.path().join("stream.jsonl");
    fs::write(&file, stream).expect("a file");
    for round in 1..=6 {
        let feed = cluster.start_feed(&file, &[]);
        eventually("more trades are deleted", LONG, || {
            (cluster.get("a").process.stderr().matches("deleted 1 tick").count() >= 12 * round)
                .then_some(())
        });
        if round == 3 {
            cluster.take("c").kill();
        }
        feed.signal(Signal::KILL);
        feed.wait_for_any_end(LONG);
        if round == 3 {
            let node = cluster.node("c");
            cluster.nodes.push(node);
            cluster.wait_balanced(3);
        }
    }
    cluster.feed(&file, &[]).code(0);
    let export = cluster.get("a").run(&["export", "--kinds", "trade"]).code(0).stdout;
    let short = |line: &str| {
        let all = fields(line);
        format!("{},{},{}", all[0], &all[1][14..19], all[2..5].join(","))
    };
    let mut stored = Vec::from_iter(export.lines().skip(1).map(short));
    stored.sort();
    assert_eq!(stored, right);
}
