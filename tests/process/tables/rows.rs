//! Tables with fields, as an analyst uses them from the command line.

use super::Shop;
use crate::capi::{build, runs};
use serde_json::json;
use std::fs;
use zepto_tests::harness::{Ended, LONG, data, run};

const FIELDS: &str = "open,high,low,close,volume:0";
const HEADER: &str = "symbol,time,open,high,low,close,volume";
/// The columns are those of Massive's files. The last bar is of the next day in New York.
const BARS: &str = "\
ticker,volume,open,close,high,low,window_start
ABC,100,10,11,15,9,1723210200000000000
ABC,300,11,12,13,8,1723210260000000000
XYZ,24817302911,0.5,0.25,0.5,-0.25,1723210260000000000
ABC,7,20,20,20,20,1723300200000000000
";
/// Seven fields, so that a row has one tick or two. Two rows are equal.
const WIDE_FIELDS: &str = "a,b:0,c:18,d:float,e:2,f:float,g:0";
const WIDE: &str = "\
symbol,time,a,b,c,d,e,f,g
'=A,2024-08-09T10:00:00.000000000Z,-1.5,-9223372036854775808,0.000000000000000001,NaN,0.01,1e300,7
'=A,2024-08-09T10:00:00.000000000Z,-1.5,-9223372036854775808,0.000000000000000001,NaN,0.01,1e300,7
'=A,2024-08-09T10:00:00.000000000Z,-1.5,-9223372036854775808,0.000000000000000001,NaN,0.01,1e300,8
'=A,2024-08-09T10:00:01.000000000Z,,,,,,,
B,2024-08-09T10:00:00.000000001Z,9223372036.854775807,1,,-0,,,
B,2024-08-09T10:00:02.000000000Z,,,,0.30000000000000004,,-inf,0
";

impl Shop {
    fn with(table: &str, fields: &str) -> Self {
        let shop = Self::new();
        shop.run(&format!("table create {table} --fields {fields}")).code(0);
        shop
    }

    fn file(&self, name: &str, text: &str) -> String {
        let path = self.0.path().join(name);
        fs::write(&path, text).expect("a file");
        path.display().to_string()
    }

    #[track_caller]
    fn send(&self, file: &str, flags: &str) -> Ended {
        self.0.feed(file.as_ref(), &Vec::from_iter(flags.split(' ')))
    }

    #[track_caller]
    fn out(&self, line: &str) -> String {
        self.run(line).code(0).stdout
    }

    #[track_caller]
    fn rows(&self, table: &str) -> String {
        self.out(&format!("query rows --table {table} --csv"))
    }
}

/// The columns from open to ticks of some bars.
fn figures(csv: &str) -> Vec<&str> {
    csv.lines().skip(1).filter_map(|line| line.splitn(3, ',').last()).collect()
}

#[test]
fn ready_made_bars_come_back_and_give_longer_ones() {
    let shop = Shop::new();
    let file = shop.file("bars.csv", BARS);
    shop.0.feed(file.as_ref(), &[]).code(1).reports(&["table create bars --like FILE"]);
    let made = shop.out(&format!("table create bars --like {file}"));
    assert!(made.contains("with the fields volume:0,open,close,high,low"), "{made}");
    assert_eq!(shop.send(&file, "--table bars").code(0).json()["acked"], 4);
    assert_eq!(shop.send(&file, "--table bars").code(0).json()["stored_before"], 4);
    assert_eq!(
        shop.out("query rows A* XYZ --table bars --last --csv"),
        "symbol,time,volume,open,close,high,low\n\
         ABC,2024-08-10T14:30:00.000000000Z,7,20,20,20,20\n\
         XYZ,2024-08-09T13:31:00.000000000Z,24817302911,0.5,0.25,0.5,-0.25\n"
    );
    let bars = |flags: &str| shop.out(&format!("query ohlcv ABC --table bars --csv {flags}"));
    assert_eq!(figures(&bars("--interval 5m")), ["10,15,8,12,400,,2", "20,20,20,20,7,,1"]);
    assert_eq!(figures(&bars("--interval 1w")), ["10,20,8,20,407,,3"]);
    let session = "--interval 1d --timezone America/New_York --session 09:31-10:00";
    assert_eq!(figures(&bars(session)), ["11,13,8,12,300,,1"]);
    let gap = "--from 2024-08-09T14:00 --to 2024-08-09T15:00 --interval 1h --fill previous";
    assert_eq!(figures(&bars(gap)), ["12,12,12,12,0,,0"]);
    let all = shop.out("query ohlcv * --table bars --interval 1mo --csv");
    assert_eq!(figures(&all)[1], "0.5,0.5,-0.25,0.25,24817302911,,1");
    let cut_short = shop.run("query rows ABC --table bars --limit 2 --json").code(0);
    assert_eq!(cut_short.stdout.lines().count(), 2);
    assert!(cut_short.stderr.contains("more rows follow"), "{}", cut_short.stderr);
}

#[test]
fn every_value_survives_every_format_and_counts_are_rows() {
    let shop = Shop::with("wide", WIDE_FIELDS);
    let sent = shop.send(&shop.file("wide.csv", WIDE), "--table wide").code(0).json();
    assert_eq!([&sent["sent"], &sent["acked"]], [6, 6]);
    assert_eq!(shop.rows("wide"), WIDE);
    assert_eq!(shop.out("query count --table wide"), "6\n");
    assert_eq!(shop.out("query count B --table wide --from 2024-08-09T10:00:01"), "1\n");
    assert_eq!(shop.run("table show wide --json").code(0).json()["rows"], 6);
    for format in ["csv", "jsonl", "parquet"] {
        let file = shop.0.path().join(format!("out.{format}")).display().to_string();
        let written = shop.run(&format!("export --table wide -o {file} --json")).code(0).json();
        assert_eq!(written["rows"], 6);
        shop.run(&format!("table create {format} --fields {WIDE_FIELDS}")).code(0);
        shop.send(&file, &format!("--table {format}")).code(0);
        assert_eq!(shop.rows(format), WIDE, "{format}");
        let again = shop.send(&file, "--table wide --overlap skip").code(0).json();
        assert_eq!([&again["sent"], &again["stored_before"]], [0, 6], "{format}");
    }
    let sorted = |text: &str| {
        let mut lines = Vec::from_iter(text.lines().map(str::to_owned));
        lines.sort();
        lines
    };
    for reader in ["replay *", "export --order time", "watch * --from 2024-08-09 --limit 6"] {
        let flag = if reader.starts_with("export") { "--format=csv" } else { "--csv" };
        assert_eq!(sorted(&shop.out(&format!("{reader} --table wide {flag}"))), sorted(WIDE));
    }
    assert_eq!(shop.run("delete B --table wide --yes --json").code(0).json()["rows"], 2);
    assert_eq!(shop.run("table show wide --json").code(0).json()["symbols"], 1);
}

#[test]
fn wrong_file_or_definition_is_refused_by_name_and_stores_nothing() {
    let shop = Shop::with("bars", FIELDS);
    let good = format!("{HEADER}\n{}", "A,2024-08-09T10:00Z,1,1,1,1,1\n".repeat(10_000));
    for (text, words) in [
        (format!("{good}A,2024-08-09T10:01Z,1,1,1,1,0.5\n"), "10002: the value has more decimals"),
        (format!("{good}A,2024-08-09T10:01Z,1,1e10,1,1,1\n"), "high = 1e10"),
        (format!("{good}A,2024-08-09T10:01Z,1,1,x,1,1\n"), "low = x"),
        (format!("{HEADER},trades\nA,2024-08-09T10:00Z,1,1,1,1,1,1\n"), "column `trades`"),
        ("symbol,time\nA,2024-08-09T10:00Z\n".into(), "no column is a field"),
    ] {
        shop.send(&shop.file("bad.csv", &text), "--table bars").code(1).reports(&[words]);
    }
    shop.feed("--table bars").code(1).reports(&["no field for the column `price`, `size`"]);
    assert_eq!(shop.out("query count --table bars"), "0\n");
    shop.feed("--table 9").code(0);
    shop.run("table create plain").code(0);
    for (line, words) in [
        ("create bars --fields open", "called bars already"),
        ("create other --fields a --number 9", "table 9 has ticks"),
        ("create other --fields a --number 0", "table 0"),
        ("create trades --fields a", "keeps the name trades"),
        ("add-field bars vwap,volume", "there is a field volume already"),
        ("add-field plain a", "has plain ticks"),
    ] {
        shop.run(&format!("table {line}")).code(1).reports(&[words]);
    }
    assert_eq!(
        shop.run("table show bars --json").json()["fields"][4],
        json!({"name": "volume", "decimals": 0})
    );
    for line in ["query last A", "query range A", "export --kinds bid", "watch A --book"] {
        shop.run(&format!("{line} --table bars")).code(2).reports(&["table bars has rows"]);
    }
    shop.run("query rows A --table plain").code(2).reports(&["has plain ticks"]);
}

#[test]
fn added_field_changes_no_row_and_corrections_take_whole_rows() {
    let shop = Shop::with("bars", FIELDS);
    let file = |name, more: &str, rows: &[&str]| {
        let line = |(minute, row)| format!("A,2024-08-09T10:0{minute}:00.000000000Z,{row}\n");
        let text =
            format!("{HEADER}{more}\n{}", String::from_iter(rows.iter().enumerate().map(line)));
        (shop.file(name, &text), text)
    };
    shop.send(&file("old.csv", "", &["1,2,1,2,5", "2,3,2,3,6"]).0, "--table bars").code(0);
    shop.run("table add-field bars trades:0").code(0);
    let (longer, text) = file("new.csv", ",trades", &["1,2,1,2,5,", "2,3,2,3,6,", "3,4,3,4,7,9"]);
    let skipped = shop.send(&longer, "--table bars --overlap skip").code(0).json();
    assert_eq!([&skipped["acked"], &skipped["stored_before"]], [1, 2]);
    assert_eq!(shop.rows("bars"), text);

    // These rows differ from the stored ones in one field each.
    let (other, text) = file("other.csv", ",trades", &["1,9,1,2,5,", "2,3,2,9,6,", "3,4,3,4,7,8"]);
    assert_eq!(shop.send(&other, "--table bars --overlap skip").code(0).json()["acked"], 3);
    assert_eq!(shop.out("query count --table bars"), "6\n");
    let refused = shop.send(&other, "--table bars --overlap replace").code(1);
    refused.reports(&["2 rows of `A` are stored at 2024-08-09T10:00:00Z", "has 6 stored rows"]);
    let day = "--table bars --overlap replace --replace-from 2024-08-09 --replace-to 2024-08-10";
    assert_eq!(shop.send(&other, day).code(0).json()["replaced"], 6);
    assert_eq!(shop.rows("bars"), text);
    let (narrow, _) = file("narrow.csv", "", &["1,1,1,1,1"; 3]);
    assert_eq!(shop.send(&narrow, "--table bars --overlap replace").code(0).json()["replaced"], 3);
    assert_eq!(shop.run("query summary --table bars --json").json()["total_ticks"], 3);
}

#[test]
fn repeated_feed_counts_wide_rows() {
    let shop = Shop::with("wide", WIDE_FIELDS);
    let file = shop.file("wide.csv", WIDE);
    let counts = |flags: &str| {
        let counts = shop.send(&file, &format!("--table wide{flags}")).code(0).json();
        ["acked", "stored_before", "overlapping"].map(|key| counts[key].as_u64())
    };
    assert_eq!(counts(""), [6, 0, 0].map(Some));
    assert_eq!(counts(""), [0, 6, 0].map(Some));
    assert_eq!(counts(" --overlap skip"), [0, 6, 0].map(Some));
    assert_eq!(counts(" --again"), [6, 0, 6].map(Some));
    shop.run("replay A --with-rows wide --csv").code(2);
}

#[test]
fn replacement_takes_the_rows_in_a_gap_only_if_their_times_are_named() {
    let shop = Shop::with("signals", "a");
    let file = |name, minutes: Vec<u64>, value| {
        let line = |minute| format!("A,{},{value}\n", 1_704_067_200 + 60 * minute);
        shop.file(name, &format!("symbol,time,a\n{}", String::from_iter(minutes.iter().map(line))))
    };
    shop.send(&file("old.csv", (0..300).collect(), 1), "--table signals").code(0);
    let new = file("new.csv", (0..100).chain(250..300).collect(), 2);
    let fed = shop.send(&new, "--table signals --overlap replace").code(0);
    assert_eq!((&fed.json()["replaced"], &*fed.stderr), (&json!(150), ""));
    assert_eq!(shop.out("query count --table signals"), "300\n");
    let day = "--replace-from 2024-01-01 --replace-to 2024-01-02";
    shop.send(&new, &format!("--table signals --overlap replace {day}")).code(0);
    assert_eq!(shop.out("query count --table signals"), "150\n");
}

#[test]
fn corrections_replace_only_the_rows_of_their_symbols_and_times() {
    let shop = Shop::with("wide", WIDE_FIELDS);
    let text = |rows: &[(&str, u64, u64)]| {
        let line = |(symbol, day, value): &(&str, u64, u64)| {
            format!("{symbol},2024-07-{day:02}T00:00:00.000000000Z,{value},1,1,1,1,1,{value}\n")
        };
        format!("symbol,time,a,b,c,d,e,f,g\n{}", String::from_iter(rows.iter().map(line)))
    };
    let replace = |name, rows: &[_]| {
        shop.send(&shop.file(name, &text(rows)), "--table wide --overlap replace")
    };
    let days = |symbol| (1..=20).map(move |day| (symbol, day, 1));
    let mut rows = Vec::from_iter(["A", "B", "C"].into_iter().flat_map(days));
    shop.send(&shop.file("old.csv", &text(&rows)), "--table wide").code(0);

    let fixes = [("A", 3, 2), ("A", 19, 2), ("B", 20, 2), ("A", 21, 2), ("B", 21, 2), ("C", 21, 2)];
    let fed = replace("night.csv", &fixes).code(0).json();
    assert_eq!([&fed["acked"], &fed["replaced"], &fed["stray"]], [6, 3, 0]);
    rows.retain(|row| !fixes.iter().any(|fix| (fix.0, fix.1) == (row.0, row.1)));
    rows.extend(fixes);
    rows.sort_unstable();
    assert_eq!(shop.rows("wide"), text(&rows));

    // Three fills of one time, of which the input has one that is stored.
    let fills = [("D", 1, 1), ("D", 1, 2), ("D", 1, 3)];
    replace("fills.csv", &fills).code(0);
    replace("fill.csv", &fills[..1]).code(1).reports(&["3 rows of `D`", "has only 1"]);
    rows.extend(fills);
    assert_eq!(shop.rows("wide"), text(&rows));
}

#[test]
fn restore_makes_the_table_and_refuses_other_fields() {
    let source = Shop::with("wide", WIDE_FIELDS);
    source.send(&source.file("wide.csv", WIDE), "--table wide").code(0);
    let snapshot = source.back_up();
    assert!(!run(["snapshot", "verify", &snapshot], LONG).code(0).stderr.contains("2262"));
    let restore = format!("snapshot restore {snapshot}");
    for shop in [Shop::new(), Shop::with("wide", "a,b:0")] {
        for flag in ["", " --overlap skip", " --overlap replace"] {
            shop.run(&format!("{restore}{flag}")).code(0);
            assert_eq!(shop.rows("wide"), WIDE, "{flag}");
        }
    }
    let other = Shop::with("wide", "a,b:1");
    other.run(&restore).code(1).reports(&["has the fields a,b:1 already"]);
    assert_eq!(other.out("query count --table wide"), "0\n");
}

#[test]
fn replay_merges_rows_behind_the_ticks_of_their_time() {
    let shop = Shop::with("signals", "score:float");
    shop.feed("--table 0").code(0);
    let rows =
        "symbol,time,score\nA,2024-08-09T09:00Z,1\nA,2024-08-09T10:00Z,2\nA,2024-08-09T11:00Z,3\n";
    shop.send(&shop.file("signals.csv", rows), "--table signals").code(0);
    let figure = |line: &str| {
        let object: serde_json::Value = serde_json::from_str(line).expect("JSON");
        object["price"].as_u64().or(object["score"].as_u64())
    };
    let merged = shop.out("replay A --with-rows signals --json");
    assert_eq!(Vec::from_iter(merged.lines().filter_map(figure)), [1, 10, 2, 11, 3]);
    assert_eq!(shop.out("replay A --with-rows signals --json --limit 3").lines().count(), 3);
}

#[test]
fn bars_and_statistics_of_databento_are_rows() {
    let sample =
        |schema| data::real_file(&format!("dbn-samples/GLBX.MDP3_test_data.{schema}.dbn.zst"));
    let Some((bars, statistics)) = sample("ohlcv-1m").zip(sample("statistics")) else { return };
    let shop = Shop::new();
    for (table, file) in [("bars", &bars), ("stats", &statistics)] {
        shop.0.feed(file, &[]).code(1).reports(&["table create NAME --like FILE"]);
        shop.run(&format!("table create {table} --like {}", file.display())).code(0);
        assert_eq!(shop.0.feed(file, &["--table", table]).code(0).json()["acked"], 4);
    }
    shop.0.feed(&statistics, &["--table", "bars"]).code(1).reports(&["field `stat_type`"]);
    // Databento's own decoder gives these values.
    let first = |table| shop.rows(table).lines().nth(1).expect("a row").to_owned();
    assert_eq!(
        first("bars"),
        "ESH1,2020-12-28T00:00:00.000000000Z,3702.75,3704.75,3702.5,3704.75,306"
    );
    assert_eq!(first("stats"), "ESH1,2020-12-28T01:09:29.470220283Z,8,3707.75,,,1,255");
}

#[test]
fn cpp_program_writes_rows_without_allocation_and_reads_them_as_arrow() {
    let shop = Shop::with("wide", WIDE_FIELDS);
    let program = build(shop.0.path(), "c++", "host/capi/tests/c/rows.cpp", &[]);
    runs(&program, &[&shop.0.get("a").address]);
    let rows = shop.out("query rows ES --table wide --last --csv");
    assert_eq!(figures(&rows), ["5300.25,999,0.000000000000000005,0.1,,2,7"]);
}
