//! DBN feeds: every record becomes a row, or is counted as malformed or as not a tick.
//!
//! The input's first byte chooses the schema of valid metadata before the records, or that the
//! input is the whole file. The second byte is the size of the pieces in which the file arrives.

use zepto_feed::{OnBadRow, Options};

use crate::Target;
use crate::csv::{Drained, Pieces, drain};

/// The target. A run reads the feed a few times, each time with new buffers.
pub const TARGET: Target =
    Target { name: "dbn", run, seeds, bytes_fixed: 3 << 20, bytes_per_byte: 1 << 10 };

/// Supported schemas: number, type of the records, and their length.
const SCHEMAS: [(u16, u8, usize); 3] = [(0, 0xa0, 56), (1, 0x01, 80), (4, 0x00, 48)];
const HEADER_BYTES: usize = 16;
/// Types of records with any number of rows: those with quotes, and those that name instruments.
const VARIABLE: [u8; 9] = [0x01, 0x0a, 0x16, 0xb1, 0xc0, 0xc1, 0xc2, 0xc3, 0xc4];
/// 2024-05-08, the day on which instrument 7 has a name.
const DAY_NS: u64 = 1_715_126_400_000_000_000;

/// Reads any bytes as a file, or as the records of a file.
pub fn run(input: &[u8]) {
    let choice = input.first().copied().unwrap_or(0);
    let piece = input.get(1).copied().unwrap_or(0);
    let body = input.get(2..).unwrap_or_default();
    let schema = SCHEMAS.get(usize::from(choice & 3)).map(|(schema, ..)| *schema);
    let file = match schema {
        Some(schema) => [&metadata(1 + choice % 3, schema), body].concat(),
        None => body.to_vec(),
    };
    let lenient = read(&file, usize::MAX, OnBadRow::Skip);
    assert_eq!(read(&file, usize::from(piece) + 1, OnBadRow::Skip), lenient);
    let strict = read(&file, usize::MAX, OnBadRow::Fail);
    if let (Some(strict), Some(lenient)) = (&strict, &lenient) {
        assert!(lenient.rows.starts_with(&strict.rows));
        assert_eq!(strict.error.is_some(), lenient.error.is_some() || lenient.skipped > 0);
    }
    if schema.is_some() {
        let lenient = lenient.expect("valid metadata");
        let records = Records::of(body);
        if !records.are_variable && !body.windows(3).any(|bytes| bytes == b"DBN") {
            let taken = lenient.rows.len() as u64 + lenient.skipped + lenient.noted;
            assert_eq!(taken, records.count + lenient.further);
            assert_eq!(lenient.error.is_some(), records.are_broken);
        }
    }
}

/// Reads a file to its end; `None` if it cannot be opened.
fn read(file: &[u8], piece: usize, on_bad_row: OnBadRow) -> Option<Drained> {
    let pieces = Pieces::new(file.to_vec(), piece);
    let options = Options { on_bad_row, ..Options::default() };
    let mut feed = zepto_feed::from_reader("fuzz.dbn", pieces, &options).ok()?;
    Some(drain(&mut *feed))
}

/// Records according to their lengths.
#[derive(Default)]
struct Records {
    count: u64,
    /// Whether some may have more than one row, or none.
    are_variable: bool,
    /// Whether a length is impossible.
    are_broken: bool,
}

impl Records {
    fn of(mut body: &[u8]) -> Self {
        let mut records = Self::default();
        while let Some(words) = body.first() {
            let bytes = 4 * usize::from(*words);
            if bytes < HEADER_BYTES || bytes % 8 != 0 {
                records.are_broken = true;
                break;
            }
            records.count += 1;
            records.are_variable |= body.get(1).is_some_and(|rtype| VARIABLE.contains(rtype));
            body = body.get(bytes..).unwrap_or_default();
        }
        records
    }
}

/// Prelude and metadata that name instrument 7 on one day.
fn metadata(version: u8, schema: u16) -> Vec<u8> {
    let text = |text: &str| {
        let mut bytes = text.as_bytes().to_vec();
        bytes.resize(if version == 1 { 22 } else { 71 }, 0);
        bytes
    };
    let mut bytes = b"GLBX.MDP3\0\0\0\0\0\0\0".to_vec();
    bytes.extend(schema.to_le_bytes());
    bytes.extend([0; 24]);
    bytes.extend(if version == 1 { vec![0; 8] } else { Vec::new() });
    bytes.extend([1, 0, 0]);
    bytes.extend(if version == 1 { vec![] } else { vec![71, 0] });
    bytes.resize(100, 0);
    bytes.extend([0; 16]);
    bytes.extend(1u32.to_le_bytes());
    bytes.extend(text("ABC"));
    for word in [1u32, 20240508, 20240509] {
        bytes.extend(word.to_le_bytes());
    }
    bytes.extend(text("7"));
    let length = bytes.len() as u32;
    [&[b'D', b'B', b'N', version][..], &length.to_le_bytes(), &bytes].concat()
}

/// A record of a schema: an added order, a trade, or a change of the best price.
fn record(rtype: u8, bytes: usize, action: u8, side: u8) -> Vec<u8> {
    let mut record = vec![(bytes / 4) as u8, rtype, 1, 0, 7, 0, 0, 0];
    record.extend(DAY_NS.to_le_bytes());
    if rtype == 0xa0 {
        record.extend(99u64.to_le_bytes());
    }
    record.extend(1_500_000_000u64.to_le_bytes());
    record.extend(3u32.to_le_bytes());
    record.extend(if rtype == 0xa0 { [0x80, 0, action, side] } else { [action, side, 0x80, 0] });
    record.extend((DAY_NS + 1).to_le_bytes());
    record.resize(bytes, 0);
    record
}

fn seeds() -> Vec<Vec<u8>> {
    let mut seeds = Vec::new();
    for (choice, (schema, rtype, bytes)) in (0u8..).zip(SCHEMAS) {
        let actions = [(b'T', b'A'), (b'A', b'B'), (b'C', b'N'), (b'R', b'N'), (b'F', b'A')];
        let mut records = actions.map(|(action, side)| record(rtype, bytes, action, side)).concat();
        // A system message, a record of another schema, and one with an unknown type.
        for other in [0x17, 0x20, 0x77] {
            records.extend(record(other, 80, 0, 0));
        }
        seeds.push([&[choice, 6][..], &records].concat());
        for version in 1..=3 {
            let file = [metadata(version, schema), records.clone()].concat();
            seeds.push([&[3, 200][..], &file].concat());
        }
    }
    seeds
}
