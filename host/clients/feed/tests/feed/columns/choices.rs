//! The user chooses the rows of a file, and says what its kinds are called.

use zepto_core::hash::mix;
use zepto_core::limits::FEED_SAMPLE_ROWS;
use zepto_feed::{KindName, Options};

use super::parquet::written;
use super::{TIME_NS, ignoring, in_utc, lines, named, open, refused, rows};

fn only(conditions: &[&str]) -> Options {
    let conditions = conditions.iter().map(|text| text.parse().expect("a condition")).collect();
    Options { conditions, ..Options::default() }
}

const NAMES: [&str; 7] = ["ts_ns", "symbol", "price", "size", "mark", "tape", "trade_id"];

fn csv(records: &[Vec<String>]) -> String {
    let records = String::from_iter(records.iter().map(|record| record.join(",") + "\n"));
    format!("{}\n{records}", NAMES.join(","))
}

fn json(records: &[Vec<String>]) -> String {
    let line = |record: &Vec<String>| {
        let pairs = NAMES.iter().zip(record).filter(|(_, value)| !value.is_empty());
        let pairs = Vec::from_iter(pairs.map(|(name, value)| format!("{name:?}:{value:?}")));
        format!("{{{}}}\n", pairs.join(","))
    };
    records.iter().map(line).collect()
}

#[test]
fn conditions_give_the_rows_of_a_file_without_the_others() {
    let record = |row: u64| {
        let bits = mix(row);
        let condition = ["", "F", "M", "m"][bits as usize % 4];
        // A row that is left out may be malformed.
        let price = if condition == "M" && row.is_multiple_of(2) { "" } else { "7.5" };
        let [symbol, tape] = [8, 16].map(|shift| (bits >> shift) % 3);
        let text = format!("{},S{symbol},{price},1,{condition},{tape},{row}", TIME_NS + row);
        Vec::from_iter(text.split(',').map(String::from))
    };
    let all = Vec::from_iter((0..3 * FEED_SAMPLE_ROWS as u64).map(record));
    let types = [
        "int64 ts_ns",
        "binary symbol (STRING)",
        "double price",
        "int32 size",
        "binary mark (STRING)",
        "int32 tape",
        "int64 trade_id",
    ];
    let files = [csv(&all).into_bytes(), json(&all).into_bytes(), written(&types, &all, 0)];
    let check = |conditions: &[&str], is_wanted: fn(&Vec<String>) -> bool| {
        let wanted = Vec::from_iter(all.iter().filter(|record| is_wanted(record)).cloned());
        let expected = rows(&mut *open(csv(&wanted), &only(&[])).unwrap()).unwrap();
        for (format, file) in files.iter().enumerate() {
            let mut feed = open(file, &only(conditions)).unwrap();
            assert!(rows(&mut *feed).unwrap() == expected, "{conditions:?}, format {format}");
            let left_out: u64 = feed.notes().counts().values().sum();
            assert_eq!(left_out as usize, all.len() - wanted.len());
        }
    };
    check(&["mark!=M", "TAPE=2,0"], |it| it[4] != "M" && it[5] != "1");
    check(&["mark=,F", "trade_id!=40000"], |it| matches!(&*it[4], "" | "F") && it[6] != "40000");
}

#[test]
fn mistakes_in_conditions_show() {
    let file = format!("ts_ns,symbol,kind,price,size\n{TIME_NS},X,trade,1,2\n");
    refused(&file, &only(&["mark=M"]), "there is no column `mark`");
    let mut feed = open(&file, &only(&["symbol!=x"])).unwrap();
    assert_eq!(rows(&mut *feed).unwrap().len(), 1);
    assert_eq!(feed.notes().to_string(), "0 x row whose column `symbol` is `x`, left out");
    let joined = format!("{file}ts_ns,symbol,kind,size,price\n{TIME_NS},X,trade,2,1\n");
    refused(joined, &only(&["symbol=X"]), "another header follows");
}

#[test]
fn values_are_mapped_to_kinds() {
    let name = |value: &str, kind| KindName { value: value.into(), kind };
    let kind_names = vec![name("1", "trade"), name("Q", "quote"), name("fill", "other")];
    let file = "time,what,price,size,bid,ask\n1723161600,1,5,2,,\n1723161601,Q,5,2,4,6\n\
                1723161602,fill,5,3,,\n1723161603,trade,5,4,,\n";
    let options = Options { kind_names: kind_names.clone(), ..named("kind=what", "X") };
    let read = lines(file, &options);
    let read = Vec::from_iter(read.iter().filter_map(|line| line.split(" X ").nth(1)));
    assert_eq!(read, ["trade 5 2", "bid 4 0", "ask 6 0", "other 5 3", "trade 5 4"]);
    refused(file, &Options { kind_names, ..named("", "X") }, "--columns kind=");
}

#[test]
fn columns_are_named_unless_they_are_read_or_ignored_on_purpose() {
    let ignored = |options| open(csv(&[]), &options).unwrap().ignored_columns();
    assert_eq!(ignored(Options::default()), ["mark", "tape"]);
    assert_eq!(ignored(ignoring("tape")), ["mark"]);
    assert_eq!(ignored(only(&["mark=F"])), ["tape"]);
}

#[test]
fn rows_that_are_left_out_still_show_the_day_and_the_repeated_hour() {
    let time_of_y = |before: [&str; 2], own: &str, options: Options| {
        let others = before.map(|time| format!("{time},X,1,1\n")).concat();
        let file = format!("time,symbol,price,size\n{others}{own},Y,1,1\n");
        lines(file, &options).concat().replace(" Y trade 1 1", "")
    };
    let dated = in_utc(Options { date: "2024-08-09".parse().ok(), ..only(&["symbol=Y"]) });
    assert_eq!(time_of_y(["23:59:00", "00:00:30"], "00:01:00", dated), "2024-08-10T00:01:00Z");
    let local = Options { zone: zepto_feed::parse_zone("America/New_York"), ..only(&["symbol=Y"]) };
    let before = ["2024-11-03 01:59:00", "2024-11-03 01:01:00"];
    assert_eq!(time_of_y(before, "2024-11-03 01:30:00", local), "2024-11-03T06:30:00Z");
}

#[test]
fn condition_applies_to_a_key_that_comes_late() {
    let line =
        |more| format!(r#"{{"ts_ns":{TIME_NS},"symbol":"X","price":1,"size":1{more}}}"#) + "\n";
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, line("").repeat(9_000) + &line(r#","mark":"M""#)).unwrap();
    assert_eq!(super::lines_in(file.path(), &only(&["mark!=M"])).len(), 9_000);
}
