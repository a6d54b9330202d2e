//! Each route answers as the command line, in each format.

use super::{Gateway, feed_text};
use parquet::file::reader::{FileReader, SerializedFileReader};
use parquet::record::Field;
use serde_json::{Value, json};
use std::fs::File;
use zepto_console::argument::show_time;
use zepto_feed::decimal::Units;
use zepto_tests::harness::Site;
use zepto_tests::harness::data::START_NS;

/// Each route, and the command with the same answer.
const SAME: [(&str, &str); 19] = [
    ("ticks?symbol=ES&from=&to=", "export ES"),
    ("ticks?symbol=ES,NQ&order=time&with=side,id", "export ES NQ --order=time --with=side,id"),
    ("ticks?symbol=N*&kinds=bid", "export N* --kinds=bid"),
    ("ticks?symbol=ES&limit=7", "query range ES --limit=7"),
    ("ticks?symbol=ES&from=2100-01-01", "export ES --from=2100-01-01"),
    ("rows?table=bars", "export --table=bars"),
    ("rows?table=bars&last", "query rows --table=bars --last"),
    ("rows?table=bars&symbol=ES&limit=1", "query rows ES --table=bars --limit=1"),
    ("bars?symbol=ES&interval=1s", "query ohlcv ES --interval=1s --limit=9999"),
    ("bars?symbol=*&interval=1h&price=mid", "query ohlcv * --interval=1h --price=mid"),
    ("bars?symbol=ES&points=20", "query ohlcv ES --interval=2m"),
    ("bars?symbol=ES&from=2100-01-01", "query ohlcv ES --from=2100-01-01"),
    ("last?symbol=ES&symbol=%3D1%2B1", "query last ES =1+1"),
    ("last?symbol=ES&count=3&kinds=all", "query last ES --count=3 --kinds=all"),
    ("summary?", "query summary"),
    ("book?symbol=ES&depth=1", "query book ES --depth=1"),
    ("quotes?symbol=NQ&interval=1m", "query quotes NQ --interval=1m"),
    ("trades?symbol=ES&limit=5&with_conditions", "query trades ES --limit=5 --with-conditions"),
    (
        "trades?symbol=ES&with-quotes=true&after=1s",
        "query trades ES --with-quotes --after=1s --limit=9999",
    ),
];

/// A node with trades and quotes, and a table with fields.
fn market() -> Site {
    let site = Site::small(1).started();
    let line = |row: u64| {
        let symbol = ["ES", "NQ", "=1+1"][row as usize % 3];
        let (time, price) = (START_NS + row * 400_000_000, 9_000_000 + row % 17);
        format!("{symbol},{time},{price}.000000001,2.5,{},1,{},3\n", price - 1, price + 1)
    };
    let lines = String::from_iter((0..4000).map(line));
    let header = "symbol,time,price,size,bid,bid_size,ask,ask_size";
    feed_text(&site, "ticks.csv", &format!("{header}\n{lines}"), &[]);
    site.run(0, &["table", "create", "bars", "--fields=open,volume:0"]).code(0);
    let rows = format!("symbol,time,open,volume\nES,{START_NS},-1.5,7\nES,{},,8\n", START_NS + 1);
    feed_text(&site, "rows.csv", &rows, &["--table=bars"]);
    site
}

/// The fields of CSV without quotation marks, and with symbols as they are.
fn fields(csv: &str) -> Vec<Vec<&str>> {
    csv.lines()
        .map(|line| line.split(',').map(|it| it.trim_start_matches('\'')).collect())
        .collect()
}

/// A line of JSON with these names and the same digits.
fn object(names: &[&str], fields: &[&str]) -> String {
    let member = |(name, field): (&&str, &&str)| match *field {
        "" => format!("\"{name}\":null"),
        _ if serde_json::from_str::<Value>(field).is_ok() => format!("\"{name}\":{field}"),
        _ => format!("\"{name}\":\"{field}\""),
    };
    format!("{{{}}}", Vec::from_iter(names.iter().zip(fields).map(member)).join(","))
}

/// A value of Parquet as CSV has it.
fn text_of(name: &str, field: &Field) -> String {
    match field {
        Field::Null => String::new(),
        Field::Str(text) => text.clone(),
        Field::Long(time_ns) if name.contains("time") || name == "start" => {
            show_time(time_ns.cast_unsigned())
        }
        Field::Decimal(decimal) => {
            let sign = -i128::from(decimal.data()[0] >> 7);
            Units(decimal.data().iter().fold(sign, |all, byte| all << 8 | i128::from(*byte)))
                .to_string()
        }
        other => other.to_string(),
    }
}

#[test]
fn every_route_answers_as_the_command_line_in_every_format() {
    let site = market();
    let gateway = Gateway::start(&site, &[]);
    for (route, command) in SAME {
        let mut words = Vec::from_iter(command.split(' '));
        words.extend((words[0] == "query").then_some("--csv"));
        let csv = site.run(0, &words).code(0).stdout;
        assert_eq!(gateway.get(&format!("/v1/{route}&format=csv")), csv, "{route}");
        let all = fields(&csv);
        let (names, lines) = all.split_first().expect("a header");
        assert_eq!(lines.is_empty(), route.contains("2100"), "{route}");

        let objects = Vec::from_iter(lines.iter().map(|line| object(names, line)));
        assert_eq!(gateway.get(&format!("/v1/{route}")), format!("[{}]\n", objects.join(",")));
        assert!(gateway.get(&format!("/v1/{route}&format=jsonl")).lines().eq(&objects), "{route}");

        gateway.ask(&format!("/v1/{route}&format=parquet"), &[]).is(200, "vnd.apache.parquet");
        let file = File::open(site.path().join("answer")).expect("a file");
        let file = SerializedFileReader::new(file).expect("Parquet");
        assert_eq!(file.metadata().file_metadata().num_rows(), lines.len() as i64, "{route}");
        for (row, line) in file.into_iter().zip(lines) {
            // As in an export, the kinds are numbers, and the user words signed.
            let is_same = |name: &str| !matches!(name, "kind" | "user_0" | "user_1");
            let row = row.expect("a row");
            for (name, text) in names.iter().zip(line).filter(|(name, _)| is_same(name)) {
                let (_, field) = row.get_column_iter().find(|it| it.0 == name).expect("a column");
                assert_eq!(text_of(name, field), *text, "{route}: {name}");
            }
        }
    }
    assert_eq!(gateway.get("/v1/symbols?format=csv"), "symbol\n'=1+1\nES\nNQ\n");
    assert_eq!(gateway.ask("/v1/symbols?symbol=?Q", &[]).json(), json!([{"symbol": "NQ"}]));
    let tables = gateway.ask("/v1/tables", &[]).json();
    assert_eq!(tables, json!([{"number": 255, "name": "bars", "fields": "open,volume:0"}]));
    gateway.ask("/v1/bars?symbol=ES&points=20", &[]).is(200, "zepto-note: the interval is 2m");
    gateway.ask("/v1/bars?symbol=ES&points=20&offset=17h", &[]).is(200, "the interval is 1d");
    gateway.ask("/v1/bars?symbol=ES&limit=1", &[]).is(200, "zepto-note: more bars follow");
}

#[test]
fn wrong_request_gets_its_status_and_a_sentence() {
    let site = market();
    let gateway = Gateway::start(&site, &[]);
    for (route, status, words) in [
        ("bars", 400, "name one symbol"),
        ("bars?symbol=XX", 404, "XX"),
        ("ticks?symbol=XX", 404, "XX"),
        ("stream?symbol=XX", 404, "XX"),
        ("bars?symbol=ES&interval=5", 400, "unit"),
        ("bars?symbol=ES&from=1723161300", 400, "is in seconds"),
        ("bars?symbol=ES&points=1", 400, "from 2 on"),
        ("bars?symbol=*&points=9", 400, "needs from and to"),
        ("bars?symbol=ES&output=/dev/null", 400, "has only"),
        ("bars?symbol=ES&table=nothing", 400, "nothing"),
        ("ticks?from=2024-08-09&to=2024-08-08", 400, "not before"),
        ("ticks?symbol=E*&limit=1", 400, "one symbol"),
        ("ticks?table=bars", 400, "/v1/rows"),
        ("rows?symbol=ES", 400, "fields"),
        ("last?symbol=ES&count=100001", 400, "at most 100000"),
        ("stream?symbol=ES&position=now", 400, "no position"),
        ("stream?symbol=ES&position=event-1-1", 410, "does not remember"),
        ("candles", 404, "openapi.json"),
    ] {
        let answer = gateway.ask(&format!("/v1/{route}"), &[]).is(status, words);
        assert!(answer.json()["error"].is_string(), "{route}");
    }
    gateway.ask("/v1/bars", &["--data", "x"]).is(405, "allow: GET");
    gateway.ask("/v1/ticks", &["--http1.0"]).is(505, "would look whole");
    assert_eq!(gateway.metric("responses_total{route=\"bars\",status=\"404\"}"), 1);
    let described = gateway.ask("/v1/openapi.json", &[]).json();
    for (route, _) in SAME {
        let name = route.split('?').next().expect("a name");
        assert!(described["paths"][format!("/v1/{name}")]["get"].is_object(), "{name}");
    }
}
