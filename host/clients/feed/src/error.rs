//! Errors of feeds, and the counts of lines and records that were skipped.
//!
//! A malformed line or record has a [`Fault`], its reason. An error that ends a feed is a
//! [`FeedError`]. Messages show text from the input escaped and clipped, so that a file can neither
//! flood nor rewrite a terminal.

use std::collections::BTreeMap;
use std::fmt;
use std::io;

use thiserror::Error;
use zepto_core::limits::{
    CSV_LINE_BYTES_MAX, FEED_FIELD_CLIP_BYTES, FEED_SKIPPED_KEPT_MAX, SYMBOL_NAME_BYTES_MAX,
    SYMBOLS_MAX,
};

use super::csv::HEADER;
use super::flag::Flag;
use zepto_core::time_unit::{NotNanoseconds, TimeUnit};

/// A place in a feed, counted from 1. Zero is before the first line or record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Place {
    /// A line of text. The header counts.
    Line(u64),
    /// A record of a DBN file. The metadata does not count.
    Record(u64),
    /// A row of a Parquet file or a data frame.
    Row(u64),
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Line(number) => write!(f, "line {number}"),
            Self::Record(number) => write!(f, "record {number}"),
            Self::Row(number) => write!(f, "row {number}"),
        }
    }
}

/// A file and a place in it. Editors open `file:3` at that line.
fn at(file: &str, place: Place) -> String {
    match place {
        Place::Line(0) => file.to_owned(),
        Place::Line(number) => format!("{file}:{number}"),
        Place::Record(_) | Place::Row(_) => format!("{file}: {place}"),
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
        "{file}: is {what}; expected CSV, JSON Lines, Parquet or DBN, plain or compressed with \
         zstd, gzip or zip"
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
        reason: String,
    },
    /// A value shows that the file would be misread. Skipping does not help.
    #[error("{}: {reason}", at(.file, *.place))]
    Unclear {
        /// The file as the user named it.
        file: String,
        /// Where it shows.
        place: Place,
        /// What has two meanings, and the flag that decides.
        reason: String,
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
        /// Why.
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
         mbp-1, mbp-10, mbo, bbo, cmbp-1, cbbo and tcbbo, and makes bars of trades itself"
    )]
    DbnSchema {
        /// The file as the user named it.
        file: String,
        /// Its schema.
        schema: String,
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
        /// Its length, as it says.
        bytes: usize,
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

/// The reason why a line or record is malformed. Skipped ones are counted by reason.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Error)]
#[non_exhaustive]
pub enum Fault {
    /// More or fewer fields than the header.
    #[error("not as many fields as the first line")]
    FieldCount,
    /// Longer than a line may be.
    #[error("line longer than {CSV_LINE_BYTES_MAX} bytes")]
    LineTooLong,
    /// The time is neither a whole number nor a date.
    #[error("the time is neither a whole number of nanoseconds since 1970 nor ISO 8601")]
    TimeNotANumber,
    /// The time looks like a date, but is invalid.
    #[error(
        "the time is not ISO 8601, as in 2024-08-08T23:55:00Z; name its form, such as {}",
        Flag::With("time-format", "%m/%d/%Y %H:%M:%S%.f")
    )]
    TimeNotIso,
    /// The time does not have the form that the user named.
    #[error(
        "the time does not have the form of {}, which must cover date and time",
        Flag::Named("time-format")
    )]
    TimeForm,
    /// The date beside a time of day has an unknown form, or two meanings.
    #[error(
        "the date is not as in 2024-08-08; name the form of date and time, such as {}",
        Flag::With("time-format", "%m/%d/%Y %H:%M:%S%.f")
    )]
    DateUnknown,
    /// There is only a time of day.
    #[error(
        "the time of day has no date; add {}, or {}",
        Flag::Columns(&[("time", "DATE+TIME")]),
        Flag::With("date", "2024-08-08")
    )]
    DateMissing,
    /// A number beside a date is no time since 1970.
    #[error(
        "the time beside the date is a number; if it is the time of day, add {} for a count since \
         midnight, or name the form of both, such as {}",
        Flag::Named("time-unit"),
        Flag::With("time-format", "%Y%m%d %H%M%S")
    )]
    TimeOfDay,
    /// A time of day without colons may have lost its first zeros.
    #[error("the time of day has too few or many digits; name those of its fraction, as in %3f")]
    TimeDigits,
    /// The clocks of the zone skip the time.
    #[error(
        "the time does not exist, because the clocks are put forward; check {}",
        Flag::Named("timezone")
    )]
    TimeSkipped,
    /// A date is beyond those of ticks.
    #[error("the time is before 1970 or after 2554")]
    TimeOutOfRange,
    /// A timestamp is so early that its unit must be wrong.
    #[error(
        "the timestamp is before 1973; it was probably made of a number in another unit, so give \
         the numbers themselves, with {}",
        Flag::Named("time-unit")
    )]
    TimestampEarly,
    /// The zone of a time is unknown.
    #[error(
        "the zone is none such as America/New_York or -05:00; correct it, or add {}",
        Flag::Named("timezone")
    )]
    ZoneUnknown,
    /// The file has local times of an unknown zone.
    #[error("the time is local; add {}", Flag::Named("timezone"))]
    ZoneMissing,
    /// The time lost its last digits to a spreadsheet or a float.
    #[error("the time was rounded, as spreadsheets and floats do; export it as text again")]
    TimeRounded,
    /// The time is not in the unit that the column or the user promised.
    #[error("the time is not in {0} since 1970")]
    TimeUnit(TimeUnit),
    /// The time does not fit 64 bits.
    #[error("the time does not fit 64 bits")]
    TimeOverflow,
    /// The time is after 2200.
    #[error("the time is after 2200; write a date as ISO 8601, as in 2024-08-08T23:55:00Z")]
    TimeTooLate,
    /// The time of a row in a data frame could not be read as one again.
    #[error("the time is after 2262-04-11, where the times of data frames end")]
    TimeBeyondFrames,
    /// The time is in another unit, or before 1973.
    #[error("the time {0}{hint}", hint = unit_hint(*.0))]
    TimeNotNanoseconds(NotNanoseconds),
    /// No symbol.
    #[error("symbol is empty")]
    SymbolEmpty,
    /// The symbol is longer than a name may be.
    #[error("symbol is longer than {SYMBOL_NAME_BYTES_MAX} bytes")]
    SymbolTooLong,
    /// The symbol is not UTF-8.
    #[error("symbol is not UTF-8")]
    SymbolNotUtf8,
    /// The symbol holds white space, a control character or a quotation mark.
    #[error("symbol holds white space, a control character or a quotation mark")]
    SymbolCharacter,
    /// The kind is unknown.
    #[error(
        "kind is none of trade, bid, ask, fill, clear, other; add {} if all rows are trades, {} if \
         such rows are no ticks, or {} if it is the side of a trade",
        Flag::With("kind", "trade"),
        Flag::On("skip-bad"),
        Flag::Columns(&[("side", "NAME")])
    )]
    KindUnknown,
    /// The side is unknown.
    #[error("side is none of buy, sell, bid, ask")]
    TradeSideUnknown,
    /// The side shows that `b` may be a bid rather than a buy.
    #[error(
        "with this side, b may be a bid or a buy; add {} for trades, or {} for levels of a book",
        Flag::With("kind", "trade"),
        Flag::Columns(&[("kind", "side")])
    )]
    SideUnclear,
    /// A level of a book has a change instead of a size.
    #[error("the update type is neither snap nor set, so the size is not that of the level")]
    UpdateType,
    /// A level does not say whether it is one of a snapshot.
    #[error("the mark of a snapshot is neither true nor false")]
    Snapshot,
    /// The row is marked as corrected or cancelled, in codes that are unknown.
    #[error(
        "the row is marked as corrected or cancelled; add {} to leave such rows out, {} with the \
         column to keep them, or {} for the codes of TAQ",
        Flag::On("skip-bad"),
        Flag::Named("ignore"),
        Flag::With("format", "taq")
    )]
    Corrected,
    /// A line is no JSON.
    #[error("the line is no whole JSON object")]
    NotJson,
    /// Both commas and points are used as decimal marks.
    #[error("the decimal mark is a comma here and a point elsewhere, or vice versa")]
    DecimalMark,
    /// There is no price.
    #[error("price is empty")]
    PriceEmpty,
    /// A side of a quote in a data frame has no price.
    #[error(
        "a side of the quote is empty; add {}, or {}",
        Flag::With("empty-side", "gone"),
        Flag::With("empty-side", "unchanged")
    )]
    SideEmpty,
    /// There is no size.
    #[error("size is empty")]
    SizeEmpty,
    /// The price is not a plain decimal number.
    #[error("price is not a decimal number")]
    PriceNotANumber,
    /// The price has a decimal point, and earlier ones are whole numbers in units of 1e-9.
    #[error(
        "price has a decimal point, but the first price is a whole number of 1e-9; add {} if whole \
         numbers are prices, too, else {}",
        Flag::With("price-scale", "1"),
        Flag::With("price-scale", "1e-9")
    )]
    PriceScale,
    /// Databento's whole prices beside dates may have either scale.
    #[error(
        "whole prices of Databento may be in units of 1e-9; add {} if they are, else {}",
        Flag::With("price-scale", "1e-9"),
        Flag::With("price-scale", "1")
    )]
    PriceScaleUnclear,
    /// The price is finer than 1e-9.
    #[error("price has more than 9 decimals; add {}", Flag::On("round"))]
    PriceTooFine,
    /// The price does not fit.
    #[error("price is beyond 9,223,372,036.85, the largest that a tick can have")]
    PriceOverflow,
    /// The size is not a plain decimal number.
    #[error("size is not a decimal number")]
    SizeNotANumber,
    /// The size is finer than 1e-9.
    #[error("size has more than 9 decimals; add {}", Flag::On("round"))]
    SizeTooFine,
    /// The size does not fit.
    #[error("size is beyond 18,446,744,073.71, the largest that a tick can have")]
    SizeOverflow,
    /// The size is below zero.
    #[error("size is negative")]
    SizeNegative,
    /// The flags of an exported tick are malformed.
    #[error("flags are not a whole number from 0 to 255")]
    Flags,
    /// A user word of an exported tick is malformed.
    #[error("a user word is not a whole number of 64 bits; a spreadsheet may have rounded it")]
    UserWord,
    /// The file ends within the record.
    #[error("the file ends within the record")]
    RecordTruncated,
    /// The record is shorter than its type requires.
    #[error("the record is shorter than its type requires")]
    RecordLength,
    /// DBN has no such type of record.
    #[error("DBN has no record of this type")]
    RecordType,
    /// DBN has no such action.
    #[error("action is none of A, C, F, M, N, R, T")]
    ActionUnknown,
    /// DBN has no such side.
    #[error("side is none of A, B, N")]
    SideUnknown,
    /// The record has no event time.
    #[error("ts_event is undefined")]
    TimeUndefined,
    /// A trade or a fill has no price.
    #[error("a trade or fill has no price")]
    PriceUndefined,
    /// An event that must have a size has none.
    #[error("size is undefined")]
    SizeUndefined,
}

impl Fault {
    /// Whether its message names an option that helps.
    pub fn has_advice(self) -> bool {
        use Fault::*;
        let advised = [
            TimeNotIso,
            TimeForm,
            DateUnknown,
            DateMissing,
            TimeOfDay,
            TimeSkipped,
            TimestampEarly,
            ZoneUnknown,
            ZoneMissing,
            KindUnknown,
            SideUnclear,
            Corrected,
            SideEmpty,
            PriceScale,
            PriceScaleUnclear,
            PriceTooFine,
            SizeTooFine,
        ];
        advised.contains(&self)
            || matches!(self, TimeNotNanoseconds(why) if why != NotNanoseconds::TooEarly)
    }

    /// Whether the fault of one row shows that others, which look right, are misread.
    pub(crate) fn concerns_all_rows(self) -> bool {
        matches!(self, Self::SideUnclear | Self::PriceScale | Self::PriceScaleUnclear)
    }
}

fn unit_hint(reason: NotNanoseconds) -> String {
    if reason == NotNanoseconds::TooEarly {
        String::new()
    } else {
        format!(", or add {}", Flag::With("time-unit", "auto"))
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
    /// The number of all.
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
            Some(Place::Record(_)) => "records",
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
    let Some(shown) =
        bytes.get(..FEED_FIELD_CLIP_BYTES).filter(|_| bytes.len() > FEED_FIELD_CLIP_BYTES)
    else {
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
