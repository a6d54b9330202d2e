//! Sale conditions in every form, and Alpaca's stream.

use std::sync::Arc;

use arrow_array::builder::{ListBuilder, StringBuilder};
use arrow_array::{ArrayRef, Int64Array, RecordBatch};
use parquet::data_type::Int64Type;
use parquet::file::properties::WriterProperties;
use parquet::file::writer::SerializedFileWriter;
use parquet::schema::parser::parse_message_type;
use zepto_core::counting::Eligibility;
use zepto_core::limits::FEED_SAMPLE_ROWS;
use zepto_feed::{Feed, FeedError, Frame, Options, Origin, Rules};
use zepto_market::word;

use super::{TIME_NS, ignoring, lines, named, open, rows};

/// For each row: its conditions, and the letters of what it counts for.
fn sales(feed: Result<Box<dyn Feed>, FeedError>) -> Vec<String> {
    let rows = rows(&mut *feed.expect("a feed")).expect("rows");
    let sale = |tick| {
        let Eligibility { last, range, volume } = Eligibility::of(&tick);
        let uses = [(last, 'l'), (range, 'r'), (volume, 'v')].into_iter().filter(|it| it.0);
        let conditions = word::conditions_of(&tick).map_or("-".into(), |it| it.to_string());
        format!("{conditions}:{}", String::from_iter(uses.map(|it| it.1)))
    };
    rows.iter().map(|row| sale(row.tick(0))).collect()
}

fn file(header: &str, row: &str, values: &[&str]) -> String {
    let rows = values.iter().map(|value| row.replace('#', value) + "\n");
    format!("{header}\n{}", String::from_iter(rows))
}

const MASSIVE: &str = "ticker,conditions,exchange,participant_timestamp,price,sip_timestamp,size";

#[test]
fn each_vendor_has_its_form() {
    let read = |text: String| sales(open(text, &Options::default()));
    let header = "DATE,TIME_M,EX,SYM_ROOT,TR_SCOND,SIZE,PRICE";
    let taq =
        file(header, "20240809,9:30:00,N,A,#,1,2", &["", "NA", "F I", "@4", "M", "@  B", "B"]);
    assert_eq!(read(taq), [":lrv", ":lrv", "F I:v", "@4:rv", "M:", "@  B:lrv", "B:v"]);

    let row = format!("A,\"#\",4,{TIME_NS},2,{TIME_NS},1");
    let massive = file(MASSIVE, &row, &["", "14,41", "[12, 37]", "4", "37.0", "38"]);
    assert_eq!(read(massive), [":lrv", "14,41:lrv", "12,37:v", "4:lrv", "37:v", "38:lr"]);

    let header = "symbol,timestamp,exchange,price,size,id,conditions,tape";
    let values = ["\"[' ', 'F']\",A", "\"['@', '4']\",C", "['@' 'I'],C", "I,"];
    let alpaca = file(header, "A,2024-08-09T13:30:00Z,V,2,1,7,#", &values);
    assert_eq!(read(alpaca), ["F:lrv", "@4:rv", "@I:v", "-:lrv"]);
}

#[test]
fn missing_suffix_of_r_is_none() {
    let header = "DATE,TIME_M,EX,SYM_ROOT,SYM_SUFFIX,TR_SCOND,SIZE,PRICE";
    let text = file(header, "20240809,9:30:00,N,A,#,@,1,2", &["NA", "B"]);
    let mut feed = open(text, &Options::default()).unwrap();
    rows(&mut *feed).unwrap();
    assert_eq!(feed.names(), ["A", "A.B"]);
}

#[test]
fn other_sources_need_the_column_named() {
    let text = file("ts_ns,symbol,price,size,conditions", &format!("{TIME_NS},A,2,1,#"), &["I"]);
    super::refused(&text, &Options::default(), "--columns conditions=conditions");
    assert_eq!(sales(open(&text, &super::ignoring("conditions"))), ["-:lrv"]);
    assert_eq!(sales(open(&text, &named("conditions=conditions", ""))), ["I:v"]);

    let values = ["12", "c(14, 41)", "4", "\\N", "#N/A", "c('@', 'I')"];
    let text = file("ts_ns,symbol,price,size,cond", &format!("{TIME_NS},A,2,1,\"#\""), &values);
    let options = named("conditions=cond", "");
    assert_eq!(sales(open(&text, &options)), ["12:v", "14,41:lrv", "4:rv", ":lrv", ":lrv", "@I:v"]);
    let mut feed = open(&text, &options).unwrap();
    rows(&mut *feed).unwrap();
    assert!(feed.notes().to_string().starts_with("1 x trade whose sale condition is one digit"));

    let line = format!(r#"{{"sym":"A","x":4,"p":2,"s":1,"t":{TIME_NS}#}}"#);
    let socket = file("", &line, &["", r#","c":[2,41]"#, r#","c":[]"#]);
    let options = named("time=t,price=p,size=s,exchange=x,conditions=c", "");
    assert_eq!(sales(open(&socket, &options)), [":lrv", "2,41:v", ":lrv"]);
    assert_eq!(open(&socket, &options).unwrap().ignored_columns(), [""; 0]);
    let repeated = format!("ts_ns,symbol,price,size,size.old\n{TIME_NS},A,1,2,3\n");
    assert_eq!(open(repeated, &Options::default()).unwrap().ignored_columns(), ["size.old"]);
}

#[test]
fn earlier_rules_and_the_user_can_leave_conditions_out() {
    let text = file(MASSIVE, &format!("A,#,4,{TIME_NS},2,{TIME_NS},1"), &["37", "209"]);
    for options in [Options::default().with_rules(Rules::OneBook), ignoring("conditions")] {
        assert_eq!(sales(open(&text, &options)), ["-:lrv"; 2]);
    }
    let mut feed = open(&text, &Options::default()).unwrap();
    rows(&mut *feed).unwrap();
    assert!(feed.notes().to_string().starts_with("1 x trade with a sale condition that has no"));
}

#[test]
fn quote_beside_a_trade_gets_none_of_its_conditions() {
    let text = format!("ts_ns,symbol,bid,ask,price,size,cond\n{TIME_NS},A,1,3,2,1,M\n");
    let rows = rows(&mut *open(text, &named("conditions=cond", "")).unwrap()).unwrap();
    let has_sale = |row: &zepto_feed::Row| [row.flags != 0, row.extras.conditions.is_some()];
    assert_eq!(Vec::from_iter(rows.iter().map(has_sale)), [[false; 2], [false; 2], [true; 2]]);
}

/// Enough rows for the path that remembers the results of equal values.
const ROWS: usize = 2 * FEED_SAMPLE_ROWS;

fn cycled(values: &[&str]) -> Vec<String> {
    values.iter().cycle().take(ROWS).map(|value| (*value).to_owned()).collect()
}

#[test]
fn parquet_has_lists_of_conditions() {
    let schema = "message trades { required int64 sip_timestamp; required int64 ticker; \
                  required int64 price; required int64 size; optional group conditions (LIST) { \
                  repeated group list { optional int64 element; } } }";
    let schema = Arc::new(parse_message_type(schema).unwrap());
    let small_pages = WriterProperties::builder().set_data_page_row_count_limit(1000).build();
    let mut writer = SerializedFileWriter::new(Vec::new(), schema, small_pages.into()).unwrap();
    let mut group = writer.next_row_group().unwrap();
    for value in [TIME_NS as i64, 1, 2, 1] {
        let mut column = group.next_column().unwrap().unwrap();
        column.typed::<Int64Type>().write_batch(&[value; ROWS], None, None).unwrap();
        column.close().unwrap();
    }
    // Four rows: a missing list, an empty one, one with a null between two values, and one value.
    let values = [14, 37, 209].repeat(ROWS / 4);
    let [definitions, repetitions] =
        [[0, 1, 3, 2, 3, 3], [0, 0, 0, 1, 1, 0]].map(|levels| levels.repeat(ROWS / 4));
    let mut column = group.next_column().unwrap().unwrap();
    let typed = column.typed::<Int64Type>();
    typed.write_batch(&values, Some(&definitions), Some(&repetitions)).unwrap();
    column.close().unwrap();
    group.close().unwrap();
    let file = writer.into_inner().unwrap();
    let options = named("time=sip_timestamp", "");
    assert!(sales(open(&file, &options)) == cycled(&[":lrv", ":lrv", "14,37:v", "209:lrv"]));
    let mut feed = open(&file, &options).unwrap();
    rows(&mut *feed).unwrap();
    assert_eq!(Vec::from_iter(feed.notes().counts().values()), [&(ROWS as u64 / 4)]);
}

#[test]
fn frame_has_lists_of_conditions() {
    let mut lists = ListBuilder::new(StringBuilder::new());
    for list in [&["@", "I"][..], &[], &[" ", "Z"]].iter().cycle().take(ROWS) {
        lists.append_value(list.iter().map(Some));
    }
    let numbers = |value| Arc::new(Int64Array::from(vec![value; ROWS])) as ArrayRef;
    let columns = [("time", TIME_NS as i64), ("price", 2), ("size", 1)];
    let columns = columns.map(|(name, value)| (name, numbers(value)));
    let lists = ("c", Arc::new(lists.finish()) as ArrayRef);
    let batch = RecordBatch::try_from_iter(columns.into_iter().chain([lists])).unwrap();
    let frame = Frame::new(batch.schema(), vec![batch]);
    assert!(sales(frame.open(&named("conditions=c", "A"))) == cycled(&["@I:v", ":lrv", "Z:rv"]));
}

const STREAM: &str = concat!(
    r#"[{"T":"success","msg":"connected"}]"#,
    "\n",
    r#"[{"T":"t","i":7,"S":"A","x":"D","p":5,"s":1,"t":"2024-08-09T13:30:01Z","c":["@","I"],"#,
    r#""z":"C"},{"T":"q","S":"A","bx":"U","bp":4,"bs":1,"ax":"Q","ap":6,"as":4,"#,
    r#""t":"2024-08-09T13:30:02Z","c":["R"],"z":"C"},"#,
    r#"{"T":"b","S":"A","o":5,"h":5,"l":5,"c":5,"v":1,"t":"2024-08-09T13:30:00Z"}]"#,
    "\n",
    r#"[{"S":"A","p":8},{"T":"i","S":"A","p":9,"z":"C","t":"2024-08-09T13:30:03Z"},"#,
    r#"{"T":"t","S":"A240816C5","x":"N","p":1,"s":2,"c":"I","t":"2024-08-09T13:30:04Z"}]"#,
    "\n",
    r#"[{"T":"c","S":"A","x":"D","oi":7,"op":5,"os":1,"oc":["@","I"],"#,
    r#""ci":8,"cp":5.5,"cs":100,"cc":["@"],"z":"C","t":"2024-08-09T13:30:05Z"}]"#,
    "\n",
);

#[test]
fn stream_of_alpaca_needs_no_flag() {
    let short = |options: &Options| {
        Vec::from_iter(lines(STREAM, options).iter().map(|line| line[17..].to_owned()))
    };
    let trades =
        ["01Z A trade 5 1", "04Z A240816C5 trade 1 2", "05Z A other 5.5 100", "05Z A other 5 1"];
    let all = [&trades[..1], &["02Z A bid 4 1", "02Z A ask 6 4"], &trades[1..]].concat();
    assert_eq!(short(&Options::default()), all);
    assert_eq!(sales(open(STREAM, &Options::default()))[..4], ["@I:v", "-:lrv", "-:lrv", "-:lrv"]);
    // The command for an earlier release gets no quotes now either.
    assert_eq!(short(&named("time=t,symbol=S,price=p,size=s", "")), trades);
    let mut feed = open(STREAM, &Options::default()).unwrap();
    let ids = Vec::from_iter(rows(&mut *feed).unwrap().iter().map(|row| word::id_of(&row.tick(0))));
    assert_eq!(ids[4..], [Some(8), Some(7)]);
    assert_eq!(feed.notes().to_string(), "4 x message that is no trade or quote, no tick");
}
