//! CSV feeds as people and vendors save them.
//!
//! The header says which column has which value (`layout`), and its separators say how fields are
//! separated: by commas, semicolons, tabs or bars. Lines are read in place in one fixed buffer
//! (`records`), so nothing is allocated for a row, and a line without an end cannot grow anything.
//! Empty lines are no rows.

use std::io;

use super::error::{FeedError, Place, clip};
use super::file::{Account, Fact, FileFeed, Format, Step};
use super::options::Options;
use super::position::Position;
use super::source::Source;
use super::{Fault, Row};
use layout::Layout;
use records::{Next, Records};
use rows::Rows;

pub mod exported;
mod layout;
mod native;
mod records;
mod rows;
mod times;

/// The header of the CSV files that zepto writes itself.
pub const HEADER: &str = "ts_ns,symbol,kind,price,size";

const BYTE_ORDER_MARK: &[u8] = b"\xef\xbb\xbf";
/// The line with which Excel announces a separator.
const SEPARATOR_LINE: &[u8] = b"sep=";
/// What can separate fields.
const SEPARATORS: [(u8, &str); 4] =
    [(b',', "commas"), (b';', "semicolons"), (b'\t', "tabs"), (b'|', "bars")];

/// A CSV feed from a file, a pipe or standard input.
pub(super) type CsvFeed = FileFeed<Csv>;

/// The reader of a [`CsvFeed`].
pub(super) struct Csv {
    records: Records,
    rows: Rows,
    /// Whether the columns are those that zepto writes itself.
    is_native: bool,
}

impl CsvFeed {
    /// Reads the header.
    ///
    /// # Errors
    /// Every [`FeedError`] that says "Nothing was read", and those of reading.
    pub(super) fn start(mut source: Source, options: &Options) -> Result<Self, FeedError> {
        let mut records = Records::new();
        let separator = separator(&mut records, &mut source)?;
        records.separate_by(separator);
        let file = source.file.clone();
        let refused = |reason: String| FeedError::Header { file: file.clone(), reason };
        let layout = loop {
            match records.next() {
                Next::Record(first) if is_binary(first.text()) => {
                    return Err(refused(format!("binary data: `{}`", clip(first.text()))));
                }
                Next::Record(first) => break Layout::of(first, options).map_err(refused)?,
                Next::Blank => {}
                Next::TooLong(_, start) => {
                    return Err(refused(format!(
                        "no header, but one long line: `{}`",
                        clip(start)
                    )));
                }
                Next::Unclosed(_) => return Err(refused("an unclosed quotation mark".into())),
                Next::End => return Err(FeedError::Empty { file }),
                Next::More => fill(&mut records, &mut source)?,
            }
        };
        if layout.header.is_none() {
            records.put_back();
        }
        let mut account = Account::new(file, options.on_bad_row);
        account.names.allows_quotes = layout.is_export;
        let is_native = separator == b',' && layout.is_native();
        let rows = Rows::new(account, layout, separator, options)?;
        Ok(Self::new(source, Csv { records, rows, is_native }))
    }
}

fn fill(records: &mut Records, source: &mut Source) -> Result<(), FeedError> {
    let filled = records.fill(|room| source.read(room));
    filled.map_err(|error| source.error(Place::Line(0), error))
}

/// Finds the separator in the first line, and passes everything before the header.
fn separator(records: &mut Records, source: &mut Source) -> Result<u8, FeedError> {
    loop {
        match records.peek() {
            None => fill(records, source)?,
            Some(line) if line.starts_with(BYTE_ORDER_MARK) => records.pass(BYTE_ORDER_MARK.len()),
            Some(line) if line.starts_with(SEPARATOR_LINE) => {
                let separator = line.get(SEPARATOR_LINE.len()).copied().unwrap_or(b',');
                records.next();
                return Ok(separator);
            }
            Some(line) => {
                let count = |separator| line.iter().filter(|byte| **byte == separator).count();
                let counts = SEPARATORS.map(|(separator, _)| (count(separator), separator));
                // Of equal counts, the first: a line without any has one column.
                let most = counts.into_iter().rev().max_by_key(|(count, _)| *count);
                return Ok(most.map_or(b',', |(_, separator)| separator));
            }
        }
    }
}

fn is_binary(text: &[u8]) -> bool {
    text.iter().any(|byte| *byte < b' ' && !byte.is_ascii_whitespace())
}

impl Format for Csv {
    #[inline]
    fn step(&mut self, out: &mut Vec<Row>) -> Result<Step, FeedError> {
        if self.is_native
            && let Some(line) = native::read(self.records.held())
            && let Some(symbol) = self.rows.account.known(line.symbol)
        {
            let native::Line { event_time_ns, kind, price, size, bytes, .. } = line;
            out.push(Row { event_time_ns, symbol, kind, price, size, ..Row::default() });
            self.records.take_line(bytes);
            return Ok(Step::Taken);
        }
        match self.records.next() {
            Next::Record(record) => {
                let taken = self.rows.take(record, out);
                taken.inspect_err(|_| self.records.put_back())?;
            }
            Next::Blank => {}
            Next::TooLong(line, start) => {
                let refused =
                    self.rows.account.refuse(Place::Line(line), Fault::LineTooLong, start);
                refused.inspect_err(|_| self.records.put_back())?;
            }
            Next::Unclosed(line) => {
                return Err(FeedError::Unclosed { file: self.rows.account.file.clone(), line });
            }
            Next::End => return Ok(Step::End),
            Next::More => return Ok(Step::More),
        }
        Ok(Step::Taken)
    }

    fn fill(&mut self, read: &mut dyn FnMut(&mut [u8]) -> io::Result<usize>) -> io::Result<()> {
        self.records.fill(read)
    }

    fn place(&self) -> Place {
        Place::Line(self.records.lines)
    }

    fn account(&self) -> &Account {
        &self.rows.account
    }

    fn position(&mut self) -> Position {
        self.records.position()
    }

    fn facts(&self) -> Vec<Fact> {
        self.rows.facts()
    }
}
