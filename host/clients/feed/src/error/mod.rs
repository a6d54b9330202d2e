//! Errors of feeds, and the counts of lines and records that were skipped.
//!
//! A malformed line or record has a [`Fault`], its reason. An error that ends a feed is a
//! [`FeedError`]. Messages show text from the input escaped and clipped, so that a file can neither
//! flood nor rewrite a terminal.

use std::collections::BTreeMap;
use std::fmt;
use std::io;

use thiserror::Error;
use zepto_core::limits::{FEED_FIELD_CLIP_BYTES, FEED_SKIPPED_KEPT_MAX, SYMBOLS_MAX};

use super::csv::HEADER;

mod decoder;
mod fault;
mod header;
mod unclear;

pub use decoder::DecoderError;
pub use fault::Fault;
pub use header::HeaderError;
pub use unclear::UnclearError;

/// Advice for JSON that may not have one object on each line.
const NOT_LINES: &str = "if the file is one JSON document, convert it with jq -c '.[]'";

/// Says how records that are no ticks get a table with this name.
fn make_table(name: &str) -> String {
    format!(
        "make a table for them with `zepto-host table create {name} --like FILE`, and feed them \
         with {}",
        crate::Flag::With("table", name)
    )
}

/// A place in a feed, counted from 1. Zero is before the first line or record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Place {
    /// A line of text. The header counts.
    Line(u64),
    /// A record of a DBN file. The metadata does not count.
    Record(u64),
    /// A row of a Parquet file or a data frame, or a tick of a decoder.
    Row(u64),
    /// The offset of a decoder's record in the decompressed input, counted from 0.
    Byte(u64),
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Line(number) => write!(f, "line {number}"),
            Self::Record(number) => write!(f, "record {number}"),
            Self::Row(number) => write!(f, "row {number}"),
            Self::Byte(offset) => write!(f, "byte {offset}"),
        }
    }
}

/// A file and a place in it. Editors open `file:3` at that line.
fn at(file: &str, place: Place) -> String {
    match place {
        Place::Line(0) => file.to_owned(),
        Place::Line(number) => format!("{file}:{number}"),
        Place::Record(_) | Place::Row(_) | Place::Byte(_) => format!("{file}: {place}"),
    }
}

/// An error that ends a feed. Rows before it were delivered.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum FeedError {
    /// The file cannot be opened. Nothing was read.
    #[error("{file}: cannot open: {source}")]
    Open {
        /// The file as the user named it.
        file: String,
        /// The error of the operating system.
        source: io::Error,
    },
    /// The path is not a file or pipe. Nothing was read.
    #[error("{file}: is {what}, not a file")]
    NotAFile {
        /// The file as the user named it.
        file: String,
        /// What it is instead.
        what: &'static str,
    },
    /// The file is empty. Nothing was read.
    #[error("{file}: is empty; expected the header `{HEADER}`")]
    Empty {
        /// The file as the user named it.
        file: String,
    },
    /// The file is in a format that is recognised but not read. Nothing was read.
    #[error(
        "{file}: is {what}; expected CSV, JSON Lines, Parquet, DBN or line protocol, plain or \
         compressed with zstd, gzip or zip"
    )]
    Format {
        /// The file as the user named it.
        file: String,
        /// The format, by the first bytes.
        what: &'static str,
    },
    /// The header does not say which column has which value. Nothing was read.
    #[error("{file}: {reason}")]
    Header {
        /// The file as the user named it.
        file: String,
        /// What is missing or has two meanings, and the flag that helps.
        reason: Box<HeaderError>,
    },
    /// A value shows that the file would be misread. Skipping does not help.
    #[error("{}: {reason}", at(.file, *.place))]
    Unclear {
        /// The file as the user named it.
        file: String,
        /// The line or record that revealed the problem.
        place: Place,
        /// What has two meanings, and the flag that decides.
        reason: Box<UnclearError>,
    },
    /// A file that runs backward, or Parquet from a pipe, does not fit a temporary file.
    #[error("{file}: its temporary copy fails: {source}; set TMPDIR to a folder with room")]
    Temporary {
        /// The file as the user named it.
        file: String,
        /// The error of the operating system.
        source: io::Error,
    },
    /// A zip archive does not have exactly one file that can be read. Nothing was read.
    #[error("{file}: the zip archive cannot be read: {reason}")]
    Archive {
        /// The file as the user named it.
        file: String,
        /// Why the archive cannot be read.
        reason: String,
    },
    /// A quotation mark is not closed, so the next lines cannot be found. Skipping does not help.
    #[error("{file}:{line}: a quotation mark is not closed: the rest of the file cannot be read")]
    Unclosed {
        /// The file as the user named it.
        file: String,
        /// The line, counted from 1.
        line: u64,
    },
    /// The file has a version of DBN that zepto does not read. Nothing was read.
    #[error("{file}: is DBN version {version}; versions 1 to 3 are read")]
    DbnVersion {
        /// The file as the user named it.
        file: String,
        /// Its version.
        version: u8,
    },
    /// The records of a DBN file are not ticks. Nothing was read.
    #[error(
        "{file}: has records of the schema {schema}, which are not ticks; zepto reads trades, tbbo, \
         mbp-1, mbp-10, mbo, bbo, cmbp-1, cbbo and tcbbo; for ohlcv and statistics, {}",
        make_table("NAME")
    )]
    DbnSchema {
        /// The file as the user named it.
        file: String,
        /// Its schema.
        schema: String,
    },
    /// The records of a DBN file are not for a table with fields. Nothing was read.
    #[error(
        "{file}: has {records}, but a table with fields takes only files of the schemas ohlcv and \
         statistics; feed ticks to another table"
    )]
    DbnSchemaOfRows {
        /// The file as the user named it.
        file: String,
        /// What it has.
        records: String,
    },
    /// The metadata of a DBN file is malformed or beyond a limit. Nothing was read.
    #[error("{file}: the DBN metadata is malformed: {reason}")]
    DbnMetadata {
        /// The file as the user named it.
        file: String,
        /// Why, escaped and clipped where it repeats the file.
        reason: String,
    },
    /// A record of a DBN file has an impossible length, so the next record cannot be found.
    /// Skipping does not help.
    #[error("{file}: record {record} claims {bytes} bytes: the rest of the file cannot be read")]
    DbnLength {
        /// The file as the user named it.
        file: String,
        /// Its number, counted from 1.
        record: u64,
        /// The length that the record claims.
        bytes: usize,
    },
    /// A decoder cannot go on. Skipping does not help.
    #[error("{}: {reason}", at(.file, *.place))]
    Undecodable {
        /// The file as the user named it.
        file: String,
        /// The first byte that was not consumed.
        place: Place,
        /// What has happened.
        reason: DecoderError,
    },
    /// A line or record is malformed. Repair it, or skip malformed rows.
    #[error("{}: {}", at(.file, .bad.place), .bad.what())]
    Row {
        /// The file as the user named it.
        file: String,
        /// Place, reason and field.
        bad: BadRow,
    },
    /// More different symbols than a cluster can intern. Skipping does not help.
    #[error("{}: more than {SYMBOLS_MAX} different symbols", at(.file, *.place))]
    TooManySymbols {
        /// The file as the user named it.
        file: String,
        /// The place of the first symbol above the limit.
        place: Place,
    },
    /// Reading failed in the middle. Try again when the device works.
    #[error("{file}: reading failed after {after}: {source}")]
    Read {
        /// The file as the user named it.
        file: String,
        /// The last line or record that was read.
        after: Place,
        /// The error of the operating system.
        source: io::Error,
    },
    /// The compressed data ends before its end mark: the file was cut, or is still being written.
    #[error("{file}: the {compression} data is cut off after {after}")]
    Truncated {
        /// The file as the user named it.
        file: String,
        /// How it is compressed.
        compression: &'static str,
        /// The last line or record that was read.
        after: Place,
    },
    /// The compressed data is damaged, or something else follows it.
    #[error("{file}: the {compression} data is damaged after {after}: {source}")]
    Corrupt {
        /// The file as the user named it.
        file: String,
        /// How it is compressed.
        compression: &'static str,
        /// The last line or record that was read.
        after: Place,
        /// The error of the decoder.
        source: io::Error,
    },
    /// A feed cannot be generated over that many symbols. Nothing was made.
    #[error("cannot generate a feed of {symbols} symbols: 1 to {SYMBOLS_MAX} are possible")]
    SymbolCount {
        /// The requested number.
        symbols: u32,
    },
    /// The feed has ended with an error before. Do not call it again.
    #[error("{file}: the feed has ended with an error before")]
    AfterError {
        /// The file as the user named it.
        file: String,
    },
}

impl FeedError {
    pub(crate) fn header(file: impl Into<String>, reason: HeaderError) -> Self {
        Self::Header { file: file.into(), reason: Box::new(reason) }
    }
}

/// A malformed line or record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BadRow {
    /// Where it is.
    pub place: Place,
    /// Its reason.
    pub fault: Fault,
    /// The malformed field, or the whole line. Escaped and clipped.
    pub field: String,
}

impl BadRow {
    /// The reason and the field.
    pub(crate) fn what(&self) -> String {
        let Self { fault, field, .. } = self;
        if field.is_empty() { fault.to_string() } else { format!("{fault}: `{field}`") }
    }
}

impl fmt::Display for BadRow {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.place, self.what())
    }
}

/// Malformed lines or records that were skipped: counts by reason, and the first few.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Skipped {
    counts: BTreeMap<Fault, u64>,
    first: Vec<BadRow>,
}

impl Skipped {
    /// The total number of skipped lines or records.
    pub fn total(&self) -> u64 {
        self.counts.values().sum()
    }

    /// The number for each reason that occurred.
    pub fn by_fault(&self) -> &BTreeMap<Fault, u64> {
        &self.counts
    }

    /// The first few, in the order of the file.
    pub fn first(&self) -> &[BadRow] {
        &self.first
    }

    /// Counts a malformed row, and keeps it if it is among the first.
    pub(super) fn count(&mut self, bad: BadRow) {
        *self.counts.entry(bad.fault).or_default() += 1;
        if self.first.len() < FEED_SKIPPED_KEPT_MAX {
            self.first.push(bad);
        }
    }
}

/// A line for each reason with its count, then the first places. No newline at the end.
impl fmt::Display for Skipped {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let what = match self.first.first().map(|bad| bad.place) {
            Some(Place::Record(_) | Place::Byte(_)) => "records",
            Some(Place::Row(_)) => "rows",
            _ => "lines",
        };
        write!(f, "{} malformed {what} skipped", self.total())?;
        for (fault, count) in &self.counts {
            write!(f, "\n  {count} x {fault}")?;
        }
        for bad in &self.first {
            write!(f, "\n  {bad}")?;
        }
        if self.total() > self.first.len() as u64 { f.write_str("\n  ...") } else { Ok(()) }
    }
}

/// Escapes bytes of the input, and clips them with `...` at the end.
pub(crate) fn clip(bytes: &[u8]) -> String {
    clip_to(bytes, FEED_FIELD_CLIP_BYTES)
}

/// As [`clip`], behind `most` bytes.
pub(crate) fn clip_to(bytes: &[u8], most: usize) -> String {
    let Some(shown) = bytes.get(..most).filter(|_| bytes.len() > most) else {
        return escape(bytes);
    };
    // A character cut in two at the end would look like bytes that are not UTF-8.
    let whole = match std::str::from_utf8(shown) {
        Err(error) if error.error_len().is_none() => &shown[..error.valid_up_to()],
        _ => shown,
    };
    format!("{}...", escape(whole))
}

fn escape(bytes: &[u8]) -> String {
    let mut text = String::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        for character in chunk.valid().chars() {
            match character {
                '\'' | '"' | '\\' => text.push(character),
                _ => text.extend(character.escape_debug()),
            }
        }
        for byte in chunk.invalid() {
            text.extend(byte.escape_ascii().map(char::from));
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shown_text_is_escaped_and_clipped() {
        assert_eq!(clip(b"12.5"), "12.5");
        assert_eq!(clip(b"\x1b[2J\xff\n"), "\\u{1b}[2J\\xff\\n");
        assert_eq!(clip(&[b'a'; 100]), format!("{}...", "a".repeat(FEED_FIELD_CLIP_BYTES)));
        let umlauts = "\u{e4}".repeat(100);
        let shifted = format!("x{umlauts}");
        assert!(clip(shifted.as_bytes()).ends_with("\u{e4}..."));
        assert!(!clip(shifted.as_bytes()).contains("\\x"));
    }

    #[test]
    fn skipped_lines_are_counted() {
        let mut skipped = Skipped::default();
        for line in 2..2 + 3 * FEED_SKIPPED_KEPT_MAX as u64 {
            let fault = if line % 3 == 0 { Fault::FieldCount } else { Fault::PriceOverflow };
            skipped.count(BadRow { place: Place::Line(line), fault, field: String::new() });
        }
        assert_eq!(skipped.total(), 3 * FEED_SKIPPED_KEPT_MAX as u64);
        assert_eq!(skipped.by_fault()[&Fault::FieldCount], FEED_SKIPPED_KEPT_MAX as u64);
        assert_eq!(skipped.first().len(), FEED_SKIPPED_KEPT_MAX);
        assert_eq!(skipped.first()[0].place, Place::Line(2));
        assert!(skipped.to_string().starts_with("30 malformed lines skipped\n  10 x not as many"));
    }
}
