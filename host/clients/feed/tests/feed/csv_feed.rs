//! What a CSV feed accepts, and what it says about everything else.

use std::fs;
use std::io::{self, Read, Write};
use std::path::Path;

use proptest::prelude::*;
use zepto_abi::Kind;
use zepto_core::limits::{
    CSV_BUFFER_BYTES, CSV_LINE_BYTES_MAX, FEED_FIELD_CLIP_BYTES, FEED_SKIPPED_KEPT_MAX,
    SYMBOL_NAME_BYTES_MAX,
};
use zepto_core::time_unit::{NotNanoseconds, TimeUnit};
use zepto_feed::csv::HEADER;
use zepto_feed::decimal::Units;
use zepto_feed::{self as feed, Fault, Feed, FeedError, OnBadRow, Options, Place, Row};

/// 2023-11-14T22:13:20Z.
const START_NS: u64 = 1_700_000_000_000_000_000;

type Bytes = io::Cursor<Vec<u8>>;

fn bytes(text: impl AsRef<[u8]>) -> Bytes {
    io::Cursor::new(text.as_ref().to_vec())
}

fn zstd(text: impl AsRef<[u8]>) -> Vec<u8> {
    zstd::encode_all(text.as_ref(), 3).expect("memory takes what is written")
}

/// Reads to the end or to the error, in batches of `max`.
fn drain(feed: &mut dyn Feed, max: usize) -> (Vec<Row>, Result<(), FeedError>) {
    let mut rows = Vec::new();
    loop {
        let before = rows.len();
        match feed.next_batch(&mut rows, max) {
            Ok(0) => return (rows, Ok(())),
            Ok(count) => assert!(count <= max && rows.len() == before + count),
            Err(error) => return (rows, Err(error)),
        }
    }
}

fn from_reader(
    file: &str,
    reader: impl Read + Send + 'static,
    on_bad_row: OnBadRow,
) -> Result<Box<dyn Feed>, FeedError> {
    feed::from_reader(file, reader, &Options { on_bad_row, ..Options::default() })
}

fn strict(input: impl AsRef<[u8]>) -> Result<(Box<dyn Feed>, Vec<Row>), FeedError> {
    let mut feed = from_reader("in.csv", bytes(input), OnBadRow::Fail)?;
    let (rows, result) = drain(&mut *feed, 3);
    result.map(|()| (feed, rows))
}

fn strict_error(input: impl AsRef<[u8]>) -> String {
    strict(input).err().expect("the input is malformed").to_string()
}

fn with_header(lines: &str) -> String {
    format!("{HEADER}\n{lines}")
}

/// Lines in which `@` and a digit stand for a time in nanoseconds.
fn dated(lines: &str) -> String {
    lines.replace('@', "170000000000000000")
}

const GOOD: &str = "1700000000000000000,A,trade,1.5,2";

#[test]
fn rows_have_values_of_their_lines() {
    let input = with_header(&dated(
        "@7,B,trade,-1.5,2\n@7,A,BID,0.000000001,0\n@8,B,Ask,3,.5\n\
         @0,\u{20bf},fill,1,1\n@9,A,clear,0,0\n@9,A,other,0,0\n",
    ));
    let (feed, rows) = strict(&input).unwrap();
    let row = |after_ns, symbol, kind, price, size| Row {
        event_time_ns: START_NS + after_ns,
        symbol,
        kind,
        price,
        size,
        ..Row::default()
    };
    let unit = 1_000_000_000;
    assert_eq!(
        rows,
        [
            row(7, 0, Kind::TRADE, -1_500_000_000, 2 * unit),
            row(7, 1, Kind::BID, 1, 0),
            row(8, 0, Kind::ASK, 3_000_000_000, 500_000_000),
            row(0, 2, Kind::FILL, 1_000_000_000, unit),
            row(9, 1, Kind::CLEAR, 0, 0),
            row(9, 1, Kind::OTHER, 0, 0),
        ]
    );
    assert_eq!(feed.names(), ["B", "A", "\u{20bf}"]);
    assert_eq!(feed.rows_expected(), None);
}

#[test]
fn line_ends_and_compression_change_nothing() {
    let plain = with_header(&format!("{GOOD}\n{GOOD}\n"));
    let (_, expected) = strict(&plain).unwrap();
    let skippable = [&[0x50, 0x2a, 0x4d, 0x18, 3, 0, 0, 0, 1, 2, 3][..], &zstd(&plain)].concat();
    let (first, second) = plain.split_at(40);
    let same: [Vec<u8>; 8] = [
        plain.trim_end().into(),
        format!("{plain}\n\r\n\n").into(),
        plain.replace('\n', "\r\n").into(),
        plain.trim_end().replace('\n', "\r\n").into(),
        format!("\u{feff}{plain}").into(),
        zstd(&plain),
        skippable,
        [zstd(first), zstd(second)].concat(),
    ];
    for (number, input) in same.iter().enumerate() {
        assert_eq!(strict(input).unwrap().1, expected, "input {number}");
    }
}

#[test]
fn header_alone_has_no_rows() {
    for input in [HEADER.to_owned(), with_header(""), with_header("\n\n")] {
        assert!(strict(&input).unwrap().1.is_empty());
    }
}

/// Every reason for which a line is refused: the line, its reason, and the field that is blamed.
fn malformed() -> Vec<(Vec<u8>, Fault, String)> {
    let long_symbol = "S".repeat(SYMBOL_NAME_BYTES_MAX + 1);
    let long_line = "1".repeat(CSV_LINE_BYTES_MAX + 1);
    let in_unit = |unit| Fault::TimeNotNanoseconds(NotNanoseconds::In(unit));
    let cases: [(&str, Fault, &str); 35] = [
        ("@1,A,trade,1.5", Fault::FieldCount, "@1,A,trade,1.5"),
        ("@1,A,trade,1.5,2,", Fault::FieldCount, "@1,A,trade,1.5,2,"),
        ("@1,A,trade,1,5,2", Fault::FieldCount, "@1,A,trade,1,5,2"),
        ("1;A;trade;1.5;2", Fault::FieldCount, "1;A;trade;1.5;2"),
        (",A,trade,1.5,2", Fault::TimeEmpty, ""),
        ("-1,A,trade,1.5,2", Fault::TimeNotANumber, "-1"),
        ("1700000000.5,A,trade,1.5,2", in_unit(TimeUnit::Seconds), "1700000000.5"),
        ("1.7e+18,A,trade,1.5,2", Fault::TimeRounded, "1.7e+18"),
        ("08/08/2024 23:55,A,trade,1.5,2", Fault::TimeNotIso, "08/08/2024 23:55"),
        ("18446744073709551616,A,trade,1.5,2", Fault::TimeOverflow, "18446744073709551616"),
        ("1735689600,A,trade,1.5,2", in_unit(TimeUnit::Seconds), "1735689600"),
        ("1735689600000,A,trade,1.5,2", in_unit(TimeUnit::Milliseconds), "1735689600000"),
        ("1735689600000123,A,trade,1.5,2", in_unit(TimeUnit::Microseconds), "1735689600000123"),
        ("1,A,trade,1.5,2", Fault::TimeNotNanoseconds(NotNanoseconds::TooEarly), "1"),
        ("@1,,trade,1.5,2", Fault::SymbolEmpty, ""),
        ("@1,A\u{7},trade,1.5,2", Fault::SymbolCharacter, "A\\u{7}"),
        ("@1,A,,1.5,2", Fault::KindUnknown, ""),
        ("@1,A,sell,1.5,2", Fault::KindUnknown, "sell"),
        ("@1,A,trade,,2", Fault::PriceEmpty, ""),
        ("@1,A,trade,1e,2", Fault::PriceNotANumber, "1e"),
        ("@1,A,trade,NaN,2", Fault::PriceNotANumber, "NaN"),
        ("@1,A,trade,--1,2", Fault::PriceNotANumber, "--1"),
        ("@1,A,trade,\"77,61\",2", Fault::PriceNotANumber, "77,61"),
        ("@1,A,trade,1.1234567891,2", Fault::PriceTooFine, "1.1234567891"),
        ("@1,A,trade,5e-10,2", Fault::PriceTooFine, "5e-10"),
        ("@1,A,trade,9223372036.854775808,2", Fault::PriceOverflow, "9223372036.854775808"),
        ("@1,A,trade,-9223372036.854775809,2", Fault::PriceOverflow, "-9223372036.854775809"),
        ("@1,A,trade,1e99,2", Fault::PriceOverflow, "1e99"),
        ("@1,A,trade,1.5,", Fault::SizeEmpty, ""),
        ("@1,A,trade,1.5,0x2", Fault::SizeNotANumber, "0x2"),
        ("@1,A,trade,1.5,0.0000000001", Fault::SizeTooFine, "0.0000000001"),
        ("@1,A,trade,1.5,18446744073.709551616", Fault::SizeOverflow, "18446744073.709551616"),
        ("@1,A,trade,1.5,2e10", Fault::SizeOverflow, "2e10"),
        ("@1,A,trade,1.5,-2", Fault::SizeNegative, "-2"),
        ("x", Fault::FieldCount, "x"),
    ];
    let mut cases: Vec<_> = cases
        .into_iter()
        .map(|(line, fault, field)| (dated(line).into_bytes(), fault, dated(field)))
        .collect();
    let clipped = |text: &str| format!("{}...", &text[..FEED_FIELD_CLIP_BYTES]);
    let line = dated(&format!("@1,{long_symbol},trade,1.5,2"));
    cases.push((line.into(), Fault::SymbolTooLong, clipped(&long_symbol)));
    let line = [dated("@1,A").as_bytes(), b"\xff,trade,1.5,2"].concat();
    cases.push((line, Fault::SymbolNotUtf8, "A\\xff".to_owned()));
    cases.push((long_line.clone().into(), Fault::LineTooLong, clipped(&long_line)));
    cases
}

#[test]
fn malformed_line_is_error_with_place() {
    for (line, fault, field) in malformed() {
        let input =
            [with_header(&format!("{GOOD}\n")).as_bytes(), &line, b"\n1,Z,bid,1,1\n"].concat();
        let mut feed = from_reader("dir/in.csv", bytes(&input), OnBadRow::Fail).unwrap();
        let (rows, result) = drain(&mut *feed, 100);
        let text = String::from_utf8_lossy(&line);
        let error = result.expect_err(&text);
        assert_eq!(rows.len(), 1, "rows before the error are delivered: {text}");
        match &error {
            FeedError::Row { file, bad } => {
                assert_eq!((&**file, bad.place), ("dir/in.csv", Place::Line(3)), "{text}");
                assert_eq!((bad.fault, &*bad.field), (fault, &*field), "{text}");
            }
            other => panic!("{text}: {other}"),
        }
        let shown = if field.is_empty() { String::new() } else { format!(": `{field}`") };
        assert_eq!(error.to_string(), format!("dir/in.csv:3: {fault}{shown}"));
        let again = feed.next_batch(&mut Vec::new(), 1);
        assert!(matches!(again, Err(FeedError::AfterError { .. })), "an error is final: {text}");
        assert!(feed.skipped().total() == 0 && feed.names() == ["A"]);
    }
}

#[test]
fn time_in_other_unit_names_flag() {
    let error = strict_error(with_header("1735689600000123,A,trade,1.5,2\n"));
    let expected = "in.csv:2: the time is in microseconds, not in nanoseconds since 1970; multiply \
                    it by 1000, or add --time-unit auto: `1735689600000123`";
    assert_eq!(error, expected);
}

#[test]
fn skipped_lines_are_counted_by_reason() {
    let cases = malformed();
    let mut input = with_header("").into_bytes();
    for (line, ..) in &cases {
        input.extend_from_slice(line);
        input.extend_from_slice(format!("\n{GOOD}\r\n").as_bytes());
    }
    for input in [input.clone(), zstd(&input)] {
        let mut feed = from_reader("in.csv", bytes(&input), OnBadRow::Skip).unwrap();
        let (rows, result) = drain(&mut *feed, 5);
        result.unwrap();
        assert_eq!(rows.len(), cases.len());
        assert_eq!(feed.names(), ["A"], "a line that is skipped leaves no name");
        let skipped = feed.skipped();
        assert_eq!(skipped.total(), cases.len() as u64);
        for (fault, count) in skipped.by_fault() {
            let expected = cases.iter().filter(|case| case.1 == *fault).count();
            assert_eq!(*count, expected as u64, "{fault}");
        }
        assert_eq!(skipped.first().len(), FEED_SKIPPED_KEPT_MAX);
        for (index, (bad, case)) in skipped.first().iter().zip(&cases).enumerate() {
            assert_eq!(
                (bad.place, bad.fault, &bad.field),
                (Place::Line(2 + 2 * index as u64), case.1, &case.2)
            );
        }
    }
}

#[test]
fn huge_line_is_one_error() {
    let huge = "9".repeat(4 * CSV_BUFFER_BYTES);
    let input = with_header(&format!("{GOOD}\n{huge}\n{GOOD}\n{huge}"));
    for input in [input.clone().into_bytes(), zstd(&input)] {
        assert!(strict_error(&input).starts_with("in.csv:3: line longer than 32768 bytes: `999"));
        let mut feed = from_reader("in.csv", bytes(&input), OnBadRow::Skip).unwrap();
        let (rows, result) = drain(&mut *feed, 10);
        result.unwrap();
        assert_eq!((rows.len(), feed.skipped().total()), (2, 2));
        assert_eq!(feed.skipped().first()[1].place, Place::Line(5));
    }
    let no_header = "x".repeat(4 * CSV_BUFFER_BYTES);
    assert!(strict_error(no_header).starts_with("in.csv: no header, but one long line"));
}

#[test]
fn other_formats_are_named() {
    let expected = "expected the header `ts_ns,symbol,kind,price,size`";
    assert_eq!(strict_error(""), format!("in.csv: is empty; {expected}"));
    assert_eq!(strict_error(zstd("")), format!("in.csv: is empty; {expected}"));
    let formats: [(&[u8], &str); 7] = [
        (b"\xfd7zXZ\x00rest", "compressed with xz; unpack it with xzcat"),
        (b"BZh91AY", "compressed with bzip2; unpack it with bzcat"),
        (b"\x04\x22\x4d\x18rest", "compressed with lz4; unpack it with lz4cat"),
        (
            b"PK\x03\x04rest",
            "a zip archive, which cannot be read from a pipe; unpack it with unzip -p",
        ),
        (b"ARROW1\0\0", "an Arrow file; save it as Parquet"),
        (b"\xd0\xcf\x11\xe0rest", "an Excel workbook; save it as CSV"),
        (b"t\0s\0_\0", "UTF-16 text without a byte order mark"),
    ];
    for (input, what) in formats {
        let expected = format!(
            "in.csv: is {what}; expected CSV, JSON Lines, Parquet, DBN or line protocol, plain or \
             compressed with zstd, gzip or zip"
        );
        assert_eq!(strict_error(input), expected);
    }
    assert!(strict_error(b"\x0c\0\x01\0\n").starts_with("in.csv: binary data: `"));
}

#[test]
fn cut_zstd_data_is_an_error() {
    let line = |n| format!("{},S{},bid,{n}.5,{}\n", START_NS + n, n % 7, n * n);
    let lines: String = (0..5_000).map(line).collect();
    let whole = zstd(with_header(&lines));
    assert_eq!(strict(&whole).unwrap().1.len(), 5_000);
    let cuts = (1..40).chain((40..whole.len()).step_by(997)).chain(whole.len() - 10..whole.len());
    for cut in cuts {
        let error = strict_error(&whole[..cut]);
        let expected = if cut < 4 { "in.csv: " } else { "zstd data is cut off after line" };
        assert!(error.contains(expected), "cut at {cut}: {error}");
    }
}

#[test]
fn damaged_zstd_data_is_an_error() {
    let line = |n| format!("{},A,bid,{n},{}\n", START_NS + n, n * n * n);
    let lines: String = (0..1_000).map(line).collect();
    let mut frame = zstd::Encoder::new(Vec::new(), 3).unwrap();
    frame.include_checksum(true).unwrap();
    frame.write_all(with_header(&lines).as_bytes()).unwrap();
    let whole = frame.finish().unwrap();
    let (_, undamaged) = strict(&whole).unwrap();
    let followed = [&whole[..], b"something else"].concat();
    assert!(strict_error(followed).contains("zstd data is damaged after line 1001"));
    for position in (4..whole.len()).step_by(53) {
        let mut damaged = whole.clone();
        damaged[position] ^= 0x10;
        // Some bits of a header mean nothing; then nothing may have changed.
        if let Ok((_, rows)) = strict(&damaged) {
            assert_eq!(rows, undamaged, "a flipped bit at {position} went unnoticed");
        }
    }
}

#[test]
fn directories_and_sockets_are_refused() {
    let open = |path: &Path| feed::open(path, &Options::default()).err().unwrap().to_string();
    let dir = tempfile::tempdir().unwrap();
    let shown = dir.path().display();
    assert_eq!(open(dir.path()), format!("{shown}: is a directory, not a file"));
    let absent = dir.path().join("absent.csv");
    assert!(open(&absent).contains("absent.csv: cannot open: No such file"));
    let socket = dir.path().join("socket");
    let _listener = std::os::unix::net::UnixListener::bind(&socket).unwrap();
    assert!(open(&socket).ends_with("is a socket, not a file"));
    assert!(open(Path::new("/dev/null")).starts_with("/dev/null: is empty"));
    assert!(open(Path::new("/dev/zero")).starts_with("/dev/zero: "));
    let not_utf8 = <std::ffi::OsStr as std::os::unix::ffi::OsStrExt>::from_bytes(b"\xff.csv");
    assert!(open(Path::new(not_utf8)).starts_with("\u{fffd}.csv: cannot open"));
}

#[test]
fn progress_ends_at_file_length() {
    let dir = tempfile::tempdir().unwrap();
    let plain = with_header(&format!("{GOOD}\n").repeat(50_000));
    // The name says nothing about the format.
    for (name, content) in [("a.zst", plain.clone().into_bytes()), ("b.csv", zstd(&plain))] {
        let path = dir.path().join(name);
        fs::write(&path, &content).unwrap();
        let mut feed = feed::open(&path, &Options::default()).unwrap();
        assert_eq!(feed.progress().total, Some(content.len() as u64));
        let mut before = feed.progress().done;
        let mut rows = Vec::new();
        while feed.next_batch(&mut rows, 1000).unwrap() > 0 {
            assert!(feed.progress().done >= before);
            before = feed.progress().done;
        }
        assert_eq!((before, rows.len()), (content.len() as u64, 50_000));
    }
}

/// Gives its bytes in pieces with interruptions between them, then fails.
struct Flaky {
    bytes: Bytes,
    piece: usize,
    calls: usize,
    then: Option<io::ErrorKind>,
}

impl Read for Flaky {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.calls += 1;
        if self.calls.is_multiple_of(3) {
            return Err(io::ErrorKind::Interrupted.into());
        }
        let room = buffer.len().min(self.piece);
        match (self.bytes.read(&mut buffer[..room])?, self.then) {
            (0, Some(kind)) if room > 0 => Err(kind.into()),
            (bytes, _) => Ok(bytes),
        }
    }
}

fn flaky(input: &[u8], piece: usize, then: Option<io::ErrorKind>) -> Flaky {
    Flaky { bytes: bytes(input), piece, calls: 0, then }
}

#[test]
fn device_error_differs_from_damage() {
    let plain = with_header(&format!("{GOOD}\n").repeat(10));
    for input in [plain.clone().into_bytes(), zstd(&plain)] {
        // A device may fail with any kind, the one of a cut-off file included.
        for kind in [io::ErrorKind::TimedOut, io::ErrorKind::UnexpectedEof] {
            let source = flaky(&input, 7, Some(kind));
            let mut feed = from_reader("pipe", source, OnBadRow::Skip).unwrap();
            let (rows, result) = drain(&mut *feed, 4);
            let error = result.unwrap_err();
            assert_eq!(rows.len(), 10);
            assert!(matches!(error, FeedError::Read { after: Place::Line(11), .. }), "{error}");
        }
    }
}

#[test]
fn feed_returns_rows_before_waiting() {
    let (reader, mut writer) = io::pipe().unwrap();
    writer.write_all(with_header(&format!("{GOOD}\n{GOOD}\n{START_NS},A,tr")).as_bytes()).unwrap();
    let mut feed = from_reader("pipe", reader, OnBadRow::Fail).unwrap();
    let mut rows = Vec::new();
    // The pipe is open and silent: a feed that insisted on more would hang here.
    assert_eq!(feed.next_batch(&mut rows, 1000).unwrap(), 2);
    assert_eq!(feed.progress().total, None);
    writer.write_all(b"ade,1,1").unwrap();
    drop(writer);
    assert_eq!(feed.next_batch(&mut rows, 1000).unwrap(), 1);
    assert_eq!(feed.next_batch(&mut rows, 1000).unwrap(), 0);
}

const KINDS: [&str; 6] = ["other", "trade", "bid", "ask", "fill", "clear"];

proptest! {
    #[test]
    fn written_rows_read_back_equal(
        rows in prop::collection::vec(
            (START_NS.., 0u32..5, 0u8..6, any::<i64>(), any::<u64>()),
            1..50,
        ),
        piece in 1usize..200,
        is_zstd: bool,
        max in 1usize..20,
    ) {
        let mut text = with_header("");
        let mut order: Vec<u32> = Vec::new();
        let mut expected = Vec::new();
        for (event_time_ns, symbol, kind, price, size) in rows {
            let (shown_price, shown_size) = (Units(price.into()), Units(size.into()));
            let kind_name = KINDS[kind as usize];
            text += &format!("{event_time_ns},S{symbol},{kind_name},{shown_price},{shown_size}\n");
            if !order.contains(&symbol) {
                order.push(symbol);
            }
            let symbol = order.iter().position(|seen| *seen == symbol).unwrap() as u32;
            expected.push(Row { event_time_ns, symbol, kind, price, size, ..Row::default() });
        }
        let input = if is_zstd { zstd(&text) } else { text.into_bytes() };
        let source = flaky(&input, piece, None);
        let options = Options { direction: Some(feed::Direction::Forward), ..Options::default() };
        let mut feed = feed::from_reader("in.csv", source, &options).unwrap();
        let (read, result) = drain(&mut *feed, max);
        prop_assert!(result.is_ok());
        prop_assert_eq!(read, expected);
    }

    #[test]
    fn every_line_is_row_or_counted(
        body in prop::collection::vec(
            prop_oneof![
                4 => Just(format!("{GOOD}\n").into_bytes()),
                2 => "[0-9Ab,.\r\n-]{0,30}".prop_map(String::into_bytes),
                // Other white space, and records over several lines, are tested apart.
                1 => prop::collection::vec(b'#'..=255, 0..30),
                1 => Just(b"\n".to_vec()),
            ],
            0..40,
        ),
        piece in 1usize..100,
    ) {
        let body = body.concat();
        let input = [with_header("").as_bytes(), &body].concat();
        let source = flaky(&input, piece, None);
        let mut feed = from_reader("in.csv", source, OnBadRow::Skip).unwrap();
        let (rows, result) = drain(&mut *feed, 7);
        prop_assert!(result.is_ok());
        // Lines by another way: those without any value do not count.
        let is_blank = |line: &[u8]| line.split(|byte| *byte == b',').all(|field| {
            field.trim_ascii().is_empty()
        });
        let lines = body.split(|byte| *byte == b'\n').filter(|line| !is_blank(line));
        prop_assert_eq!(rows.len() as u64 + feed.skipped().total(), lines.count() as u64);
    }
}
