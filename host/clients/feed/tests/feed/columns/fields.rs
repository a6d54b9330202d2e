//! Records as the rows of a table with fields.

use zepto_core::fields::Fields;
use zepto_feed::{self as feed, OnBadRow, Options, Target};
use zepto_rows::{Assembler, Value};

use super::{TIME_NS, named, open, parquet, refused, rows};

fn of(fields: &str) -> Options {
    Options { target: Target::Rows(fields.parse().expect("fields")), ..Options::default() }
}

/// The rows of an input as lines: the symbol and the values.
#[track_caller]
fn lines(input: impl AsRef<[u8]>, options: &Options) -> Vec<String> {
    let Target::Rows(fields) = &options.target else { panic!("no fields") };
    let mut feed = open(input, options).unwrap_or_else(|error| panic!("{error}"));
    let mut assembler = Assembler::default();
    let mut lines = Vec::new();
    for tick in rows(&mut *feed).unwrap_or_else(|error| panic!("{error}")) {
        let tick = tick.tick(0);
        let Some(row) = assembler.take(&tick) else { continue };
        let value = |(index, field): (usize, &zepto_core::fields::Field)| {
            row.word(index)
                .map_or(Value::Empty, |word| Value::of_word(word, field.holds))
                .to_string()
        };
        let values = Vec::from_iter(fields.iter().enumerate().map(value)).join(",");
        lines.push(format!("{} {values}", feed.names()[tick.symbol as usize]));
    }
    lines
}

fn proposed(text: &str) -> feed::Proposal {
    let file = tempfile::NamedTempFile::new().expect("a file");
    std::fs::write(file.path(), text).expect("room");
    feed::propose(file.path(), &Options::default()).expect("a proposal")
}

#[test]
fn columns_find_their_fields_as_people_name_them() {
    let yahoo = ",Date,Adj Close,Volume,Ticker\n0,2024-08-08,1.5,1e3,A\n1,2024-08-09,NA,null,A\n";
    assert_eq!(lines(yahoo, &of("volume:0,unused,adj_close")), ["A 1000,,1.5", "A ,,"]);
    let european = "symbol;time;price;side\nA;2024-08-08T10:00Z;1,25;true\n";
    assert_eq!(lines(european, &of("side:0,price:float")), ["A 1,1.25"]);
    assert_eq!(lines("symbol,time,a1\nA,2024-08-08,5\n", &of("a_1,a1")), ["A ,5"]);
    let klines = Options {
        field_columns: vec![("open".into(), "2".into()), ("volume".into(), "4".into())],
        target: of("open,volume:3").target,
        ..named("time=1", "BTC")
    };
    assert_eq!(lines("1723161600000,6.5,7,0.125,0\n", &klines), ["BTC 6.5,0.125"]);
}

#[test]
fn csv_of_databento_has_its_prices_in_either_form() {
    let header = "ts_event,rtype,publisher_id,instrument_id,open,volume,symbol";
    for open in ["5250000000", "5.25"] {
        let text = format!("{header}\n{TIME_NS},33,1,7,{open},123456789,ES\n");
        assert_eq!(lines(text, &of("open,volume:0")), ["ES 5.25,123456789"]);
    }
}

#[test]
fn scale_of_databento_holds_for_the_whole_file() {
    let file = |time: &str, prices: &str| {
        format!(
            "ts_event,rtype,publisher_id,instrument_id,open,high,symbol\n{time},33,1,7,{prices},J\n"
        )
    };
    let (options, time) = (of("open,high"), TIME_NS.to_string());
    assert_eq!(lines(file(&time, "9999500,10000500"), &options), ["J 0.0099995,0.0100005"]);
    assert_eq!(lines(file(&time, "5.25,10000500"), &options), ["J 5.25,10000500"]);
    for prices in ["9999500,10000500", "3703,3704"] {
        let error = super::error_with(&file("2024-08-08T10:00Z", prices), &options);
        assert!(error.contains("--price-scale 1e-9"), "{error}");
    }
    let scaled = Options { price_exponent: Some(-9), ..options };
    assert_eq!(lines(file("2024-08-08T10:00Z", "3703,0"), &scaled), ["J 0.000003703,0"]);
}

#[test]
fn undefined_statistics_of_databento_are_empty() {
    let header = "ts_event,rtype,publisher_id,instrument_id,ts_ref,price,quantity,stat_type,symbol";
    let values = [
        "18446744073709551615,9223372036854775807,2147483647",
        "2024-08-08T00:00:00.000000001Z,5.25,9223372036854775807",
        "1723075200000000001,,7",
    ];
    let body = String::from_iter(values.map(|it| format!("{TIME_NS},24,1,7,{it},3,ES\n")));
    assert_eq!(
        lines(format!("{header}\n{body}"), &of("ts_ref:0,price,quantity:0,stat_type:0")),
        ["ES ,,,3", "ES 1723075200000000001,5.25,,3", "ES 1723075200000000001,,7,3"]
    );
}

#[test]
fn hourly_rows_fill_both_hours_when_clocks_go_back() {
    let hours = |symbols: &[&str], local: &[u8]| {
        let line = |hour| {
            String::from_iter(symbols.iter().map(|it| format!("{it},2024-11-03T0{hour}:00,1\n")))
        };
        let text = format!("symbol,time,a\n{}", String::from_iter(local.iter().map(line)));
        let options = Options { zone: feed::parse_zone("America/New_York"), ..of("a") };
        let all = rows(&mut *open(text, &options).unwrap()).unwrap();
        let last = all.iter().filter(|row| row.symbol as usize == symbols.len() - 1);
        Vec::from_iter(last.map(|row| row.event_time_ns / 3_600_000_000_000 % 24))
    };
    for symbols in [&["A"][..], &["A", "B"]] {
        assert_eq!(hours(symbols, &[0, 1, 1, 2]), [4, 5, 6, 7]);
        assert_eq!(hours(symbols, &[4, 3, 2, 1, 1, 0]), [9, 8, 7, 6, 5, 4]);
        // These rows come in pairs.
        assert_eq!(hours(symbols, &[0, 0, 1, 1]), [4, 4, 5, 5]);
    }
}

#[test]
fn backward_file_may_begin_at_the_hour_that_occurs_twice() {
    let local = ["02:00", "01:30", "01:00", "01:30", "01:00", "00:30"];
    let utc_half_hours = [14, 13, 12, 11, 10, 9];
    for (first, direction) in [(0, None), (1, Some(feed::Direction::Backward))] {
        let body = local[first..].iter().map(|time| format!("A,2024-11-03T{time},1,1\n"));
        let text = format!("symbol,time,price,size\n{}", String::from_iter(body));
        for options in [of("price,size"), Options::default()] {
            let options =
                Options { zone: feed::parse_zone("America/New_York"), direction, ..options };
            let all = rows(&mut *open(&text, &options).unwrap()).unwrap();
            let mut found =
                Vec::from_iter(all.iter().map(|it| it.event_time_ns / 1_800_000_000_000 % 48));
            found.sort_unstable_by(|a, b| b.cmp(a));
            assert_eq!(found, utc_half_hours[first..]);
        }
    }
}

#[test]
fn json_may_lack_fields_and_a_late_key_is_refused() {
    let line = |more: &str| format!("{{\"symbol\":\"A\",\"time\":{TIME_NS}{more}}}\n");
    let text = [",\"a\":1", "", ",\"b\":\"2.5\",\"a\":null"].map(line).concat();
    assert_eq!(lines(&text, &of("a,b,c")), ["A 1,,", "A ,,", "A ,2.5,"]);
    let first = line(",\"a\":1").repeat(10_000);
    assert_eq!(lines(first.clone() + &line(",\"b\":2"), &of("a,b")).pop().unwrap(), "A ,2");
    let late = first + &line(",\"Z\":2");
    let mut feed = open(&late, &of("a,b")).unwrap();
    assert!(rows(&mut *feed).unwrap_err().to_string().contains("--map-fields FIELD=Z"));
    assert_eq!(proposed(&late).fields.to_string(), "a:0,z:0");
    let mapped = Options { field_columns: vec![("b".into(), "Z".into())], ..of("a,b") };
    assert_eq!(lines(late, &mapped).pop().unwrap(), "A ,2");
}

#[test]
fn parquet_gives_the_rows_of_the_same_csv() {
    let row = |row: u64| {
        let value = |field: u64, text: String| {
            if (row + field).is_multiple_of(7) { String::new() } else { text }
        };
        let fraction = format!("{}.{}", row % 9, row % 1000);
        let mut all = vec![format!("S{}", row % 5), (TIME_NS + row).to_string()];
        all.extend([value(0, row.to_string()), value(1, format!("-{row}"))]);
        all.extend((2..7).map(|field| value(field, fraction.clone())));
        all
    };
    let rows = Vec::from_iter((1..5000).map(row));
    let types = "binary symbol (STRING);int64 time;int64 a;int32 b;double c;double d;float e;\
                 int64 f (DECIMAL(18,9));binary g (STRING)";
    let body = String::from_iter(rows.iter().map(|row| row.join(",") + "\n"));
    let options = of("a:0,b:float,c:3,d:float,e:12,f:4,g");
    let expected = lines(format!("symbol,time,a,b,c,d,e,f,g\n{body}"), &options);
    assert_eq!(expected.len(), rows.len());
    for ignored in [vec![], vec!["e".into(), "g".into()]] {
        let options = Options { ignored, ..options.clone() };
        let expected = lines(format!("symbol,time,a,b,c,d,e,f,g\n{body}"), &options);
        let file = parquet::written(&Vec::from_iter(types.split(';')), &rows, 0);
        assert_eq!(lines(file, &options), expected);
    }
}

#[test]
fn values_are_rounded_or_skipped_only_on_request() {
    let text = "symbol,time,a\nA,2024-08-08,1.26\nA,2024-08-08,1.2\n";
    assert_eq!(lines(text, &Options { round: true, ..of("a:1") }), ["A 1.3", "A 1.2"]);
    assert_eq!(lines(text, &Options { on_bad_row: OnBadRow::Skip, ..of("a:1") }), ["A 1.2"]);
    assert!(super::error_with(text, &of("a:1")).ends_with("`a:1 = 1.26`"));
}

#[test]
fn flag_or_column_that_would_be_lost_is_refused() {
    let text = "exchange,symbol,time,a\nbinance,A,2024-08-08,1\n";
    refused(text, &of("a"), "no field for the column `exchange`");
    let scaled = Options { price_exponent: Some(-2), ..of("a") };
    refused("symbol,time,a\nA,2024-08-08,1\n", &scaled, "--price-scale is for the");
    refused(text, &Options { size_exponent: 2, ..of("a") }, "--size-scale is for plain");
    for time in ["2024-08-08T10:00Z", &TIME_NS.to_string()] {
        let text = format!("symbol,time,a,day\nA,{time},1,17\n");
        assert!(super::error_with(&text, &of("a")).contains("no field for the column `day`"));
        assert_eq!(lines(text, &of("a,day")), ["A 1,17"]);
    }
    assert_eq!(lines("symbol,date,time,a\nA,2024-08-08,10:00Z,1\n", &of("a")), ["A 1"]);
    refused("symbol,time,a,% chg\nA,2024-08-08,1,2\n", &of("a"), "--ignore '% chg'");
    refused(text, &Options { target: of("a").target, ..named("price=a", "") }, "and no price");
    let mapped = Options { field_columns: vec![("b".into(), "a".into())], ..of("a") };
    refused(text, &mapped, "no field `b`");
    refused(text, &Options { target: Target::Ticks, ..mapped }, "is for tables with fields");
    refused("symbol,time,A_,_A\nA,2024-08-08,1,2\n", &of("a"), "can be `A_` or `_A`");
    let apart = Options { target: of("a").target, ..named("symbol=exchange+symbol", "") };
    assert_eq!(lines(text, &apart), ["binance:A 1"]);
}

#[test]
fn proposed_fields_hold_the_whole_file() {
    let header = "Note,Time,Open,Volume,Open Interest,cap,delta,next,1st,empty";
    let first = format!("x,{TIME_NS},10,5,24817302911,1,0.5,{TIME_NS},1,\n").repeat(5000);
    let text = format!("{header}\n{first}y,{TIME_NS},10,5,7,1000000000.5,1e-12,1,0.5,\n");
    let proposal = proposed(&text);
    let fields = "open,volume:0,open_interest:0,cap:7,delta:float,next:0,_1st,empty";
    assert_eq!(proposal.fields, fields.parse::<Fields>().unwrap());
    assert_eq!((proposal.left_out, proposal.has_symbols), (vec!["Note".to_owned()], false));
    let options = Options { ignored: vec!["Note".into()], symbol: Some("A".into()), ..of(fields) };
    assert_eq!(lines(text, &options).len(), 5001);
}
