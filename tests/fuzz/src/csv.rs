//! CSV feeds: every line becomes a row or is counted, in whatever pieces the bytes arrive.
//!
//! The input's first byte chooses whether the rest is a whole file or only its lines, after a valid
//! header. The second byte is the size of the pieces. A whole file must only be read to an end.

use std::io::{self, Read};

use zepto_core::Kind;
use zepto_feed::csv::{HEADER, exported};
use zepto_feed::decimal::Units;
use zepto_feed::{Direction, Feed, FeedError, OnBadRow, Options, Row};
use zepto_store::query::KIND_NAMES;
use zepto_store::query::NO_PRICE;

use crate::Target;

/// The target. A run reads the feed a few times, each time with a buffer of 256 KiB.
pub const TARGET: Target =
    Target { name: "csv", run, seeds, bytes_fixed: 3 << 20, bytes_per_byte: 1 << 10 };

/// Rows after which reading stops, because a compressed feed can be endless.
const ROWS_ENOUGH: usize = 1 << 16;
const BATCH_ROWS: usize = 100;

/// Returns its bytes in pieces.
pub(crate) struct Pieces {
    bytes: io::Cursor<Vec<u8>>,
    piece: usize,
}

impl Pieces {
    pub(crate) fn new(bytes: Vec<u8>, piece: usize) -> Self {
        Self { bytes: io::Cursor::new(bytes), piece }
    }
}

impl Read for Pieces {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let room = buffer.len().min(self.piece);
        self.bytes.read(&mut buffer[..room])
    }
}

/// Everything that a feed returned.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Drained {
    pub(crate) rows: Vec<Row>,
    pub(crate) names: Vec<String>,
    pub(crate) skipped: u64,
    /// Records that are not ticks.
    pub(crate) noted: u64,
    /// Rows that a book needs beside those of the records.
    pub(crate) further: u64,
    pub(crate) error: Option<String>,
}

/// Reads a feed to its end or its error.
pub(crate) fn drain(feed: &mut dyn Feed) -> Drained {
    let mut rows = Vec::new();
    let error = loop {
        let before = rows.len();
        match feed.next_batch(&mut rows, BATCH_ROWS) {
            Ok(0) => break None,
            Ok(count) => assert_eq!(rows.len(), before + count),
            Err(error) => break Some(error.to_string()),
        }
        // Only the last record goes beyond the limit, with any number of quotes and levels.
        let beyond = rows.iter().skip(before + BATCH_ROWS - 1);
        let is_event = |row: &&Row| !matches!(row.kind, Kind::BID | Kind::ASK | Kind::CLEAR);
        assert!(beyond.filter(is_event).count() <= 1);
        if rows.len() > ROWS_ENOUGH {
            break None;
        }
    };
    if error.is_some() {
        assert!(feed.next_batch(&mut rows, 1).is_err(), "an error must be final");
    }
    assert!(rows.iter().all(|row| (row.symbol as usize) < feed.names().len()));
    let count = |words: &str| {
        let notes = feed.notes().counts().iter();
        notes.filter(|(what, _)| what.contains(words)).map(|(_, count)| count).sum()
    };
    Drained {
        rows,
        names: feed.names().to_vec(),
        skipped: feed.skipped().total(),
        noted: count("no tick"),
        further: count("further tick"),
        error,
    }
}

/// Reads any bytes as a file, or as the lines of a file.
pub fn run(input: &[u8]) {
    let choice = input.first().copied().unwrap_or(0);
    let piece = input.get(1).copied().unwrap_or(0);
    let body = input.get(2..).unwrap_or_default();
    if choice & 1 == 1 {
        let options = Options { depth: choice & 2 != 0, ..Options::default() };
        let file = Pieces::new(body.to_vec(), usize::MAX);
        if let Ok(mut feed) = zepto_feed::from_reader("fuzz.csv", file, &options) {
            drain(&mut *feed);
        }
        return;
    }
    let file = [HEADER.as_bytes(), b"\n", body].concat();
    let read = |file: &[u8], piece, on_bad_row| {
        let mut feed = open(file.to_vec(), piece, on_bad_row).expect("a valid header");
        drain(&mut *feed)
    };
    let lenient = read(&file, usize::MAX, OnBadRow::Skip);
    if lenient.error.as_ref().is_some_and(|error| error.contains("another header")) {
        return;
    }
    // A quotation mark may join lines, or end the feed.
    if !body.contains(&b'"') {
        assert_eq!(lenient.error, None, "malformed lines must be skipped");
        assert_eq!(lenient.rows.len() as u64 + lenient.skipped, lines(body));
    }
    assert_eq!(read(&file, usize::from(piece) + 1, OnBadRow::Skip), lenient);
    let strict = read(&file, usize::MAX, OnBadRow::Fail);
    assert_eq!(strict.error.is_some(), lenient.skipped > 0 || lenient.error.is_some());
    assert!(lenient.rows.starts_with(&strict.rows));

    let again = read(&to_csv(&lenient), usize::MAX, OnBadRow::Fail);
    assert_eq!(again, Drained { skipped: 0, error: None, ..lenient });
}

fn open(bytes: Vec<u8>, piece: usize, on_bad_row: OnBadRow) -> Result<Box<dyn Feed>, FeedError> {
    // Malformed lines could turn the direction.
    let direction = Some(Direction::Forward);
    let options = Options {
        on_bad_row,
        direction,
        zone: zepto_feed::parse_zone("UTC"),
        ..Options::default()
    };
    zepto_feed::from_reader("fuzz.csv", Pieces::new(bytes, piece), &options)
}

/// Counts lines independently of the feed. Lines without any value do not count, nor do headers.
fn lines(body: &[u8]) -> u64 {
    let is_blank =
        |line: &[u8]| line.split(|byte| *byte == b',').all(|field| field.trim_ascii().is_empty());
    let is_header = |line: &[u8]| {
        let line = line.strip_prefix("\u{feff}".as_bytes()).unwrap_or(line);
        line.strip_suffix(b"\r").unwrap_or(line) == HEADER.as_bytes()
    };
    body.split(|byte| *byte == b'\n').filter(|line| !is_blank(line) && !is_header(line)).count()
        as u64
}

fn to_csv(drained: &Drained) -> Vec<u8> {
    let mut text = format!("{HEADER}\n");
    for row in &drained.rows {
        let symbol = &drained.names[row.symbol as usize];
        let kind = KIND_NAMES[usize::from(row.kind)];
        let price = match row.flags & NO_PRICE {
            0 => Units(row.price.into()).to_string(),
            _ => String::new(),
        };
        let size = Units(row.size.into());
        text += &format!("{},{symbol},{kind},{price},{size}\n", row.event_time_ns);
    }
    text.into_bytes()
}

fn seeds() -> Vec<Vec<u8>> {
    let dated = |lines: &str| lines.replace('@', "170000000000000000");
    let rows: &str = &dated(
        "1723161253937085768,spot:BTCUSDT,bid,61737.63000000,0.00000000\n\
         @7,A,trade,-1.5,2\r\n@7,A,Ask,0.000000001,18446744073.709551615\n\
         @0,\u{20bf},fill,+9223372036.854775807,.5\n@9,A,clear,0,0\n\n@9,A,other,0,-0\n",
    );
    let malformed: &str = &dated(
        "@1,A,sell,1,1\n,,,,\n1;2\n@1,A,bid,1e9,1\n@1,A B,bid,1,1\n\n\n@1,A,bid,1,1\n\
         1723161253937085,A,bid,1,1\n1,A,bid,1,1",
    );
    let file = format!("{HEADER}\n{rows}");
    let long = dated(&format!("@1,{},bid,{:01000},1\n", "S".repeat(65), 1));
    let export = format!(
        "{}\n\"'=a\"\"\",2024-08-09T00:00:00.000000001Z,200,-1.5,2,128,,18446744073709551615,1,7\n\
         A,1970-01-01T00:00:00.000000000Z,bid,,0,1,2554-07-21T23:34:33.709551615Z,0,0,8\n",
        exported::HEADER
    );
    let taq = "# Time zone: EST\rDATE,TIME_M,EX,SYM_ROOT,SYM_SUFFIX,BID,ASK,TR_CORR\r\
               20241103,1:30:00.5,Q,A,B,1,,01\r2024/11/03,011000,Q,A,B,1,2,\r";
    let zoned = "time;tz;symbol;price\n09.08.2024 1:02:03 GMT+0300;EET;A;1,5\n\
                 2024-08-09T00:00[Asia/Tokyo];-05:00;A;2\n2024.08.08D01:00:00;UTC;A;2\n";
    let wide = dated(
        "time,symbol,bid1,bid_size1,ask1,ask_size1,bids[2].price,bid_sz_02,ask2,AskVolume2\n\
         @1,A,9,1,10,1,8,1,11,1\n@3,A,9,1,10,1,,,11,0\n@2,A,8,1,10,2,7,1,11,1\n",
    );
    let levels =
        dated("time,symbol,is_snapshot,side,price,size\n@1,A,true,bid,1,1\n@2,A,f,ask,2,0\n");
    let trades = dated("id,time,symbol,price,qty,is_buyer_maker\n7,@1,A,1,1,true\n");
    [
        (1, taq),
        (1, &wide),
        (3, &wide),
        (1, &levels),
        (1, &trades),
        (1, zoned),
        (0, rows),
        (1, &export),
        (0, malformed),
        (0, &long),
        (1, &file),
        (1, "\u{feff}ts_ns,symbol"),
    ]
    .map(|(choice, text)| [&[choice, 6][..], text.as_bytes()].concat())
    .to_vec()
}
