//! What a DBN feed accepts, and what it says about everything else.
//!
//! Files are made here byte by byte from the published format, so that nothing is shared with the
//! reader under test.

use std::io::Cursor;

use proptest::prelude::*;
use zepto_abi::Kind;
use zepto_core::limits::{DBN_BUFFER_BYTES, DBN_METADATA_BYTES_MAX, FEED_SKIPPED_KEPT_MAX};
use zepto_feed::{
    self as feed, BadRow, Clock, Fault, Feed, FeedError, OnBadRow, Options, Place, Row,
};
use zepto_store::query::NO_PRICE;

const MBO: u16 = 0;
const MBP_1: u16 = 1;
const TRADES: u16 = 4;
const OHLCV_1S: u16 = 5;
const MIXED: u16 = u16::MAX;

/// 2024-05-08T00:00:00Z.
const DAY_NS: u64 = 1_715_126_400_000_000_000;
const ONE_DAY_NS: u64 = 86_400_000_000_000;

/// A symbol in as many bytes as the version has for it.
fn text(symbol: &str, version: u8) -> Vec<u8> {
    let mut bytes = symbol.as_bytes().to_vec();
    bytes.resize(if version == 1 { 22 } else { 71 }, 0);
    bytes
}

/// Prelude and metadata, with mappings of (name, first day, day after the last, number).
fn head(version: u8, schema: u16, mappings: &[(&str, u32, u32, &str)]) -> Vec<u8> {
    let mut bytes = b"XNAS.ITCH\0\0\0\0\0\0\0".to_vec();
    bytes.extend(schema.to_le_bytes());
    for word in [DAY_NS, u64::MAX, 0] {
        bytes.extend(word.to_le_bytes());
    }
    if version == 1 {
        bytes.extend(u64::MAX.to_le_bytes());
    }
    // From raw symbols to instrument ids, without times of sending.
    bytes.extend([1, 0, 0]);
    if version > 1 {
        bytes.extend(71u16.to_le_bytes());
    }
    bytes.resize(100, 0);
    for _empty in ["layout", "symbols", "partial", "not found"] {
        bytes.extend(0u32.to_le_bytes());
    }
    bytes.extend((mappings.len() as u32).to_le_bytes());
    for (name, first, last, number) in mappings {
        bytes.extend(text(name, version));
        bytes.extend(1u32.to_le_bytes());
        bytes.extend(first.to_le_bytes());
        bytes.extend(last.to_le_bytes());
        bytes.extend(text(number, version));
    }
    let length = bytes.len() as u32;
    [&[b'D', b'B', b'N', version][..], &length.to_le_bytes(), &bytes].concat()
}

fn plain(schema: u16) -> Vec<u8> {
    head(1, schema, &[("ABC", 20240508, 20240509, "7")])
}

/// A record of market by order.
#[derive(Clone, Copy)]
struct Order {
    instrument: u32,
    event_time_ns: u64,
    receive_time_ns: u64,
    order_id: u64,
    price: i64,
    size: u32,
    flags: u8,
    action: u8,
    side: u8,
}

const ORDER: Order = Order {
    instrument: 7,
    event_time_ns: DAY_NS + 1,
    receive_time_ns: DAY_NS + 2,
    order_id: 99,
    price: 1_500_000_000,
    size: 3,
    flags: 0x80,
    action: b'A',
    side: b'B',
};

fn record_head(bytes: usize, rtype: u8, instrument: u32, event_time_ns: u64) -> Vec<u8> {
    let mut record = vec![(bytes / 4) as u8, rtype, 1, 0];
    record.extend(instrument.to_le_bytes());
    record.extend(event_time_ns.to_le_bytes());
    record
}

impl Order {
    fn bytes(&self) -> Vec<u8> {
        let mut record = record_head(56, 0xa0, self.instrument, self.event_time_ns);
        record.extend(self.order_id.to_le_bytes());
        record.extend(self.price.to_le_bytes());
        record.extend(self.size.to_le_bytes());
        record.extend([self.flags, 0, self.action, self.side]);
        record.extend(self.receive_time_ns.to_le_bytes());
        record.resize(56, 0);
        record
    }

    /// The same event in the schemas `trades` and `mbp-1`.
    fn trade_bytes(&self, bytes: usize, rtype: u8) -> Vec<u8> {
        let mut record = record_head(bytes, rtype, self.instrument, self.event_time_ns);
        record.extend(self.price.to_le_bytes());
        record.extend(self.size.to_le_bytes());
        record.extend([self.action, self.side, self.flags, 0]);
        record.extend(self.receive_time_ns.to_le_bytes());
        record.resize(bytes, 0);
        record
    }
}

/// A record that is no market event.
fn other(rtype: u8, bytes: usize) -> Vec<u8> {
    let mut record = record_head(bytes, rtype, 7, DAY_NS);
    record.resize(bytes, 0);
    record
}

fn zstd(bytes: &[u8]) -> Vec<u8> {
    zstd::encode_all(bytes, 3).expect("memory takes what is written")
}

fn open(bytes: &[u8], on_bad_row: OnBadRow) -> Result<Box<dyn Feed>, FeedError> {
    let options = Options { on_bad_row, ..Options::default() };
    feed::from_reader("in.dbn", Cursor::new(bytes.to_vec()), &options)
}

/// Reads to the end or to the error.
fn drain(feed: &mut dyn Feed, max: usize) -> (Vec<Row>, Result<(), FeedError>) {
    let mut rows = Vec::new();
    loop {
        match feed.next_batch(&mut rows, max) {
            Ok(0) => return (rows, Ok(())),
            Ok(_) => {}
            Err(error) => return (rows, Err(error)),
        }
    }
}

fn rows(bytes: &[u8]) -> Vec<Row> {
    let mut feed = open(bytes, OnBadRow::Fail).expect("a feed");
    let (rows, result) = drain(&mut *feed, 3);
    result.expect("sound records");
    rows
}

fn error(bytes: &[u8]) -> String {
    match open(bytes, OnBadRow::Fail) {
        Err(error) => error.to_string(),
        Ok(mut feed) => drain(&mut *feed, 3).1.expect_err("an error").to_string(),
    }
}

#[test]
fn actions_of_orders_become_kinds() {
    let cases = [
        (b'T', b'A', Kind::TRADE),
        (b'T', b'N', Kind::TRADE),
        (b'F', b'B', Kind::FILL),
        (b'A', b'B', Kind::OTHER),
        (b'C', b'B', Kind::OTHER),
        (b'M', b'A', Kind::OTHER),
        (b'N', b'B', Kind::OTHER),
        (b'R', b'N', Kind::CLEAR),
    ];
    let orders = cases.map(|(action, side, _)| Order { action, side, ..ORDER });
    // Where there is no order id, the word has the venue.
    let schemas: [(u16, u64, Vec<Vec<u8>>); 2] = [
        (MBO, 99, orders.iter().map(Order::bytes).collect()),
        (TRADES, 1, orders.iter().map(|order| order.trade_bytes(48, 0)).collect()),
    ];
    for (schema, tail, records) in schemas {
        let expected = cases.map(|(action, side, kind)| Row {
            event_time_ns: DAY_NS + 1,
            receive_time_ns: DAY_NS + 2,
            symbol: 0,
            kind,
            price: 1_500_000_000,
            size: 3_000_000_000,
            flags: 0x80,
            word: u64::from(action) << 56 | u64::from(side) << 48 | tail,
            ..Row::default()
        });
        let bytes = [plain(schema), records.concat()].concat();
        assert_eq!(rows(&bytes), expected, "schema {schema}");
        assert_eq!(rows(&zstd(&bytes)), expected, "schema {schema}, compressed");
    }
}

/// A record of `mbp-1` with the best bid and ask behind an event.
fn mbp_1(action: u8, best: [(i64, u32); 2]) -> Vec<u8> {
    let mut record = Order { action, side: b'N', ..ORDER }.trade_bytes(80, 1);
    record.truncate(48);
    for (price, _) in best {
        record.extend(price.to_le_bytes());
    }
    for (_, size) in best {
        record.extend(size.to_le_bytes());
    }
    record.resize(80, 0);
    record
}

#[test]
fn quotes_are_those_of_the_book() {
    const NONE: (i64, u32) = (i64::MAX, 0);
    let bid = (10_000_000_000, 5);
    let ask = (11_000_000_000, 4);
    let records = [
        mbp_1(b'A', [bid, ask]),
        // The cancelled order has another price than the book.
        mbp_1(b'C', [(9_000_000_000, 100), ask]),
        mbp_1(b'T', [(9_000_000_000, 100), ask]),
        mbp_1(b'C', [NONE, ask]),
        mbp_1(b'M', [NONE, ask]),
    ];
    let bytes = [plain(MBP_1), records.concat()].concat();
    let found: Vec<_> = rows(&bytes)
        .iter()
        .map(|row| (row.kind, row.price / 1_000_000_000, row.size / 1_000_000_000))
        .collect();
    let expected = [
        (Kind::BID, 10, 5),
        (Kind::ASK, 11, 4),
        (Kind::BID, 9, 100),
        // All have one time, so the trade needs ticks that are marked to precede it.
        (Kind::BID, 9, 100),
        (Kind::ASK, 11, 4),
        (Kind::TRADE, 1, 3),
        (Kind::BID, 0, 0),
    ];
    assert_eq!(found, expected);
    assert_eq!(rows(&bytes)[6].flags, 0x80 | NO_PRICE);
}

/// A record with the best prices, as `tbbo`, `mbp-1` and `mbp-10` have it, and with venues instead
/// of numbers of orders as `cmbp-1` and `tcbbo` have it. All are longer than what is read.
#[test]
fn every_schema_with_quotes_is_read() {
    const BID: i64 = 10_000_000_000;
    let quotes = [(Kind::BID, BID), (Kind::ASK, BID + 1)];
    let trade = (Kind::TRADE, ORDER.price);
    // Schema, type and length of the records; whether they have events.
    let schemas = [
        (3, 0x01, 80, true),
        (1, 0x01, 80, true),
        (2, 0x0a, 368, true),
        (14, 0xb1, 80, true),
        (17, 0xc2, 80, true),
        (18, 0xc3, 80, false),
        (15, 0xc0, 80, false),
    ];
    for (schema, rtype, bytes, has_events) in schemas {
        let mut record = Order { action: b'T', side: b'N', ..ORDER }.trade_bytes(bytes, rtype);
        for (at, price) in [(48, BID), (56, BID + 1)] {
            record[at..at + 8].copy_from_slice(&price.to_le_bytes());
        }
        record[64..68].copy_from_slice(&5u32.to_le_bytes());
        record[68..72].copy_from_slice(&6u32.to_le_bytes());
        let found = rows(&[plain(schema), record].concat());
        let found: Vec<_> = found.iter().map(|row| (row.kind, row.price)).collect();
        // The levels of `mbp-10` begin a book.
        let clear = (schema == 2).then_some((Kind::CLEAR, 0));
        let expected =
            Vec::from_iter(clear.into_iter().chain(quotes).chain(has_events.then_some(trade)));
        assert_eq!(found, expected, "schema {schema}");
    }
}

/// Databento orders records and makes bars by the time of receipt.
#[test]
fn time_of_receipt_can_order_ticks() {
    let late = Order { event_time_ns: DAY_NS - 9, receive_time_ns: DAY_NS + 3, ..ORDER };
    let bytes = [plain(TRADES), ORDER.trade_bytes(48, 0), late.trade_bytes(48, 0)].concat();
    for (clock, expected) in
        [(Clock::Event, [DAY_NS + 1, DAY_NS - 9]), (Clock::Receive, [DAY_NS + 2, DAY_NS + 3])]
    {
        let options = Options { clock, ..Options::default() };
        let mut feed = feed::from_reader("in.dbn", Cursor::new(bytes.clone()), &options).unwrap();
        let rows = drain(&mut *feed, 9).0;
        assert_eq!([rows[0].event_time_ns, rows[1].event_time_ns], expected);
        assert_eq!(rows[0].receive_time_ns, DAY_NS + 2);
    }
}

#[test]
fn flags_for_csv_are_refused() {
    let options = Options { symbol: Some("A".into()), ..Options::default() };
    let refused = feed::from_reader("in.dbn", Cursor::new(plain(TRADES)), &options);
    let expected = "in.dbn: is a DBN file, and --symbol is for CSV, JSON Lines and Parquet";
    assert_eq!(refused.err().expect("an error").to_string(), expected);
}

#[test]
fn live_recording_names_its_instruments() {
    let mut mapping = record_head(176, 0x16, 7, DAY_NS);
    mapping.push(0);
    mapping.extend(text("ES.c.0", 2));
    mapping.push(1);
    mapping.extend(text("ESM4", 2));
    for time in [DAY_NS, u64::MAX] {
        mapping.extend(time.to_le_bytes());
    }
    let trade = Order { action: b'T', ..ORDER };
    let bytes = [head(2, MIXED, &[]), mapping, trade.trade_bytes(48, 0), trade.bytes()].concat();
    let mut feed = open(&bytes, OnBadRow::Fail).unwrap();
    let (rows, result) = drain(&mut *feed, 9);
    result.unwrap();
    assert_eq!((rows.len(), feed.names()), (2, &["ESM4".to_owned()][..]));
}

#[test]
fn joined_files_are_one_feed() {
    let first = [head(1, MBO, &[("ABC", 20240508, 20240509, "7")]), ORDER.bytes()].concat();
    let second =
        [head(3, TRADES, &[("DEF", 20240508, 20240509, "7")]), ORDER.trade_bytes(48, 0)].concat();
    let mut feed = open(&[first, second].concat(), OnBadRow::Fail).unwrap();
    let (rows, result) = drain(&mut *feed, 9);
    result.unwrap();
    assert_eq!((rows.len(), feed.names()), (2, &["ABC".to_owned(), "DEF".to_owned()][..]));
}

#[test]
fn undefined_values_are_zero() {
    let undefined = Order {
        price: i64::MAX,
        receive_time_ns: u64::MAX,
        size: u32::MAX,
        flags: 0xfe,
        action: b'R',
        side: b'N',
        ..ORDER
    };
    let row = rows(&[plain(MBO), undefined.bytes()].concat())[0];
    assert_eq!((row.price, row.receive_time_ns, row.size, row.kind), (0, 0, 0, Kind::CLEAR));
    assert_eq!(row.flags, 0xfe | NO_PRICE);
    // The lowest bit means nothing in the file, so it cannot say that there is no price.
    let row = rows(&[plain(MBO), Order { flags: 0xff, ..ORDER }.bytes()].concat())[0];
    assert_eq!(row.flags, !NO_PRICE);
}

#[test]
fn order_ids_keep_64_bits() {
    use zepto_market::word::{ID_MASK, id_of};
    let ids = [1, ID_MASK - 1, ID_MASK, u64::MAX];
    let records = ids.map(|order_id| Order { order_id, action: b'A', ..ORDER }.bytes()).concat();
    let mut feed = open(&[plain(MBO), records].concat(), OnBadRow::Fail).unwrap();
    let kept = drain(&mut *feed, 9).0.into_iter().map(|row| id_of(&row.tick(0)));
    assert_eq!(Vec::from_iter(kept), ids.map(Some));
    assert!(!feed.notes().to_string().contains("order id"));
}

#[test]
fn instruments_are_named_by_day() {
    let names = [
        ("NEW", 20240509, 20240510, "7"),
        ("OLD", 20240508, 20240509, "7"),
        ("ELSE", 20240508, 20240510, "8"),
        ("UNRESOLVED", 20240508, 20240510, ""),
    ];
    // The day of receipt decides, whatever the event's time.
    let at = |instrument, receive_time_ns| Order { instrument, receive_time_ns, ..ORDER }.bytes();
    let records = [
        at(7, DAY_NS),
        at(7, DAY_NS + ONE_DAY_NS - 1),
        at(7, DAY_NS + ONE_DAY_NS),
        at(7, DAY_NS - 1),
        at(8, DAY_NS + ONE_DAY_NS),
        at(9, DAY_NS),
        at(7, u64::MAX),
        at(7, DAY_NS + 2 * ONE_DAY_NS),
    ];
    for version in 1..=3 {
        let bytes = [head(version, MBO, &names), records.concat()].concat();
        let mut feed = open(&bytes, OnBadRow::Fail).unwrap();
        let (rows, result) = drain(&mut *feed, 100);
        result.unwrap();
        assert!(feed.notes().to_string().contains("3 x record of an instrument without a name"));
        let seen: Vec<&str> =
            rows.iter().map(|row| feed.names()[row.symbol as usize].as_str()).collect();
        assert_eq!(seen, ["OLD", "OLD", "NEW", "7", "ELSE", "9", "OLD", "7"], "v{version}");
        assert_eq!(feed.names(), ["OLD", "NEW", "7", "ELSE", "9"], "each once, when first seen");
    }
}

#[test]
fn other_records_are_counted_by_type() {
    let others = [(0x17, 80), (0x20, 56), (0x21, 56), (0x15, 80), (0x12, 40), (0x18, 64)];
    let records: Vec<u8> = others.iter().flat_map(|(rtype, bytes)| other(*rtype, *bytes)).collect();
    let bytes = [plain(MBO), records, ORDER.bytes(), other(0x13, 360)].concat();
    let mut feed = open(&bytes, OnBadRow::Fail).unwrap();
    let (rows, result) = drain(&mut *feed, 100);
    result.unwrap();
    assert_eq!(rows.len(), 1);
    assert_eq!(feed.skipped().total(), 0);
    let text = feed.notes().to_string();
    for line in ["2 x bar", "1 x system record", "1 x gateway error record"] {
        assert!(text.contains(line), "{text}");
    }
    assert_eq!(feed.notes().counts().values().sum::<u64>(), others.len() as u64 + 1);
}

/// Every reason for which a record is refused, with what is shown of it.
fn malformed() -> Vec<(Vec<u8>, Fault, &'static str)> {
    let order = |change: fn(&mut Order)| {
        let mut order = ORDER;
        change(&mut order);
        order.bytes()
    };
    vec![
        (order(|o| o.action = b'X'), Fault::ActionUnknown, "X"),
        (order(|o| o.action = 0), Fault::ActionUnknown, "\\0"),
        (order(|o| o.side = b'b'), Fault::SideUnknown, "b"),
        (order(|o| o.side = 0), Fault::SideUnknown, "\\0"),
        (order(|o| o.event_time_ns = u64::MAX), Fault::TimeUndefined, ""),
        (order(|o| (o.action, o.price) = (b'T', i64::MAX)), Fault::PriceUndefined, ""),
        (order(|o| (o.action, o.price) = (b'F', i64::MAX)), Fault::PriceUndefined, ""),
        (order(|o| o.size = u32::MAX), Fault::SizeUndefined, ""),
        // Shorter than their types.
        (other(0xa0, 48), Fault::RecordLength, ""),
        (other(0x16, 64), Fault::RecordLength, ""),
        (other(0x77, 16), Fault::RecordType, "w"),
    ]
}

#[test]
fn malformed_record_is_error_with_place() {
    for (record, fault, field) in malformed() {
        let bytes = [plain(MBO), ORDER.bytes(), record, ORDER.bytes()].concat();
        let mut feed = open(&bytes, OnBadRow::Fail).unwrap();
        let (rows, result) = drain(&mut *feed, 100);
        assert_eq!(rows.len(), 1, "rows before the error are delivered: {fault}");
        let shown = if field.is_empty() { String::new() } else { format!(": `{field}`") };
        let error = result.expect_err("a malformed record");
        assert_eq!(error.to_string(), format!("in.dbn: record 2: {fault}{shown}"));
        let again = feed.next_batch(&mut Vec::new(), 1);
        assert!(matches!(again, Err(FeedError::AfterError { .. })), "an error is final");
    }
}

#[test]
fn skipped_records_are_counted_by_reason() {
    let cases = malformed();
    let records: Vec<u8> =
        cases.iter().flat_map(|(record, ..)| [record.clone(), ORDER.bytes()].concat()).collect();
    let bytes = [plain(MBO), records].concat();
    let mut feed = open(&bytes, OnBadRow::Skip).unwrap();
    let (rows, result) = drain(&mut *feed, 2);
    result.unwrap();
    assert_eq!((rows.len(), feed.skipped().total()), (cases.len(), cases.len() as u64));
    for (fault, count) in feed.skipped().by_fault() {
        let expected = cases.iter().filter(|case| case.1 == *fault).count();
        assert_eq!(*count, expected as u64, "{fault}");
    }
    let first = feed.skipped().first();
    assert_eq!(first.len(), FEED_SKIPPED_KEPT_MAX);
    let expected =
        BadRow { place: Place::Record(1), fault: Fault::ActionUnknown, field: "X".to_owned() };
    assert_eq!(first[0], expected);
    let text = feed.skipped().to_string();
    assert!(text.starts_with("11 malformed records skipped\n"), "{text}");
    assert!(text.contains("\n  record 3: action is none of"), "{text}");
}

#[test]
fn invalid_name_is_refused_with_record() {
    let bytes = [head(2, MBO, &[("UD,1", 20240508, 20240509, "7")]), ORDER.bytes()].concat();
    assert_eq!(error(&bytes), format!("in.dbn: record 1: {}: `UD,1`", Fault::SymbolCharacter));
    let mut feed = open(&bytes, OnBadRow::Skip).unwrap();
    assert!(drain(&mut *feed, 9).1.is_ok());
    assert!(feed.names().is_empty() && feed.skipped().total() == 1);
}

#[test]
fn cut_file_is_an_error() {
    let start = plain(MBO).len();
    let whole = [plain(MBO), ORDER.bytes(), ORDER.bytes(), ORDER.bytes()].concat();
    for cut in 0..whole.len() {
        let behind = cut.saturating_sub(start);
        if cut >= start && behind.is_multiple_of(56) {
            assert_eq!(rows(&whole[..cut]).len(), behind / 56);
            continue;
        }
        let error = error(&whole[..cut]);
        let expected = match cut {
            0 => "is empty".to_owned(),
            1..4 => "no column has the time".to_owned(),
            _ if cut < start => "the DBN metadata is malformed: the file ends within it".to_owned(),
            _ => format!("record {}: the file ends within the record", behind / 56 + 1),
        };
        assert!(error.contains(&expected), "cut at {cut}: {error}");
        if cut > start {
            let mut feed = open(&whole[..cut], OnBadRow::Skip).unwrap();
            let (rows, result) = drain(&mut *feed, 9);
            assert!(result.is_ok() && rows.len() == behind / 56);
            assert_eq!(feed.skipped().by_fault()[&Fault::RecordTruncated], 1);
        }
    }
    let compressed = zstd(&whole);
    for cut in 4..compressed.len() {
        let error = error(&compressed[..cut]);
        assert!(error.contains("zstd data is cut off"), "cut at {cut}: {error}");
    }
}

#[test]
fn impossible_length_ends_the_feed() {
    let nothing = vec![0; 64];
    let bytes = [plain(MBO), ORDER.bytes(), nothing, ORDER.bytes()].concat();
    let mut feed = open(&bytes, OnBadRow::Skip).unwrap();
    let (rows, result) = drain(&mut *feed, 9);
    assert_eq!(rows.len(), 1);
    let text = result.unwrap_err().to_string();
    assert_eq!(text, "in.dbn: record 2 claims 0 bytes: the rest of the file cannot be read");
}

#[test]
fn unknown_metadata_is_refused() {
    let bars = error(&plain(OHLCV_1S));
    assert!(bars.starts_with("in.dbn: has records of the schema ohlcv-1s, which are not ticks"));
    for version in [0, 4, 255] {
        let mut bytes = plain(MBO);
        bytes[3] = version;
        let expected = format!("in.dbn: is DBN version {version}; versions 1 to 3 are read");
        assert_eq!(error(&bytes), expected);
    }
    let malformed = "in.dbn: the DBN metadata is malformed: ";
    let spoil = |at: usize, with: &[u8]| {
        let mut bytes = head(2, MBO, &[("ABC", 20240508, 20240509, "7")]);
        bytes[at..at + with.len()].copy_from_slice(with);
        error(&bytes)
    };
    // A length of nearly 4 GiB costs nothing; one that is too short is seen too.
    assert!(spoil(4, &[0xff; 4]).contains(&format!("more than {DBN_METADATA_BYTES_MAX}")));
    for (at, with) in [
        (4, &[9, 0, 0, 0][..]),
        // Unknown schema, symbols of one byte, more mappings than there are, no such day.
        (24, &[0x77, 0x77]),
        (53, &[1, 0]),
        (124, &[0xff, 0xff, 0xff, 0x7f]),
        (203, &[0xff; 4]),
    ] {
        let error = spoil(at, with);
        assert!(error.starts_with(malformed), "{with:?} at {at}: {error}");
    }
    let bytes = head(1, MBO, &[("ABC", 20240508, 20240509, "seven")]);
    assert!(error(&bytes).starts_with(malformed));
}

#[test]
fn records_across_buffers_are_read() {
    let count = 5 * DBN_BUFFER_BYTES / 56;
    let bytes = [plain(MBO), ORDER.bytes().repeat(count)].concat();
    for max in [1, 1000, usize::MAX] {
        let (rows, result) = drain(&mut *open(&bytes, OnBadRow::Skip).unwrap(), max);
        result.unwrap();
        assert_eq!(rows.len(), count);
    }
    // A record of an odd length would misalign all that follow.
    let askew = [&[15], &ORDER.bytes()[1..], &[0; 4]].concat();
    assert!(
        error(&[bytes, askew].concat())
            .ends_with("claims 60 bytes: the rest of the file cannot be read")
    );
}

proptest! {
    #[test]
    fn every_record_is_row_or_counted(
        records in prop::collection::vec(
            prop_oneof![
                3 => Just(ORDER.bytes()),
                2 => (any::<u8>(), any::<u8>(), 0usize..56).prop_map(|(byte, value, at)| {
                    let mut record = ORDER.bytes();
                    record[at.max(1)] = value ^ byte;
                    record
                }),
                1 => (2u8..=127, 0x17u8..0xa0, any::<u8>()).prop_map(|(pairs, rtype, fill)| {
                    let mut record = vec![fill; 8 * usize::from(pairs)];
                    (record[0], record[1]) = (2 * pairs, rtype);
                    record
                }),
            ],
            0..40,
        ),
    ) {
        let bytes = [plain(MBO), records.concat()].concat();
        let mut feed = open(&bytes, OnBadRow::Skip).unwrap();
        let (rows, result) = drain(&mut *feed, 7);
        prop_assert!(result.is_ok());
        let noted = |words| -> u64 {
            let notes = feed.notes().counts().iter();
            notes.filter(|(what, _)| what.contains(words)).map(|(_, count)| count).sum()
        };
        let seen =
            rows.len() as u64 - noted("further tick") + feed.skipped().total() + noted("no tick");
        prop_assert_eq!(seen, records.len() as u64);
    }
}
