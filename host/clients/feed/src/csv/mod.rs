//! CSV feeds as people and vendors save them.
//!
//! The header says which column has which value, and its separators say how fields are separated
//! (`head`). Lines are read in place in one fixed buffer (`records`), so nothing is allocated for a
//! row, and a line without an end cannot grow anything. Empty lines are no rows.

use std::io;

use super::error::{FeedError, Place, UnclearError};
use super::file::{FileFeed, Step};
use super::growth::Growth;
use super::options::{Options, Vendor};
use super::position::Position;
use super::source::Source;
use super::table::{self, FormatName, Input, Reader, Rows, Table};
use super::{Fault, Row};
use head::Head;
use records::{Next, Record, Records};

pub mod exported;
mod head;
mod native;
mod records;

/// The header of the CSV files that zepto writes itself.
pub const HEADER: &str = "ts_ns,symbol,kind,price,size";

pub(crate) const BYTE_ORDER_MARK: &[u8] = b"\xef\xbb\xbf";
/// What can separate fields.
const SEPARATORS: [(u8, &str); 4] =
    [(b',', "commas"), (b';', "semicolons"), (b'\t', "tabs"), (b'|', "bars")];

/// Reads the header.
///
/// # Errors
/// Every [`FeedError`] that says "Nothing was read", and those of reading.
pub(super) fn start(
    mut source: Source,
    options: &Options,
) -> Result<FileFeed<Table<Csv>>, FeedError> {
    let mut records = Records::new();
    let Head { layout, separator, line, titles } = head::find(&mut records, &mut source, options)?;
    let is_native = separator == b',' && layout.is_native() && !options.rewrites_rows();
    let input = Input {
        is_pipe: source.total_bytes.is_none(),
        may_have_commas: separator != b',',
        has_apostrophes: layout.header.is(exported::HEADER, "side,id")
            || layout.may_be_export_of_rows(),
        has_times_after_2262: false,
    };
    let mut rows = Rows::new(source.file.clone(), layout, options, input)?;
    (0..titles).for_each(|_| rows.account.notes.count("line of text above the header or the rows"));
    let growth = Growth::of(&source, options);
    let csv = Csv { records, separator, header: line, is_native, growth };
    Ok(FileFeed::new(source, Table::new(csv, rows)))
}

/// The reader of a CSV file.
pub(super) struct Csv {
    records: Records,
    separator: u8,
    /// The header as the file has it.
    header: Option<Vec<u8>>,
    /// Whether the columns are those that zepto writes itself.
    is_native: bool,
    growth: Growth,
}

impl table::Record for Record<'_> {
    fn place(&self) -> Place {
        Place::Line(self.line)
    }

    #[inline]
    fn text(&self, column: usize) -> &[u8] {
        self.field(column)
    }
}

/// Gives a record to `rows`. Joined files have a header in the middle, which is no row.
#[inline]
fn take(
    record: Record<'_>,
    header: Option<&[u8]>,
    rows: &mut Rows,
    out: &mut Vec<Row>,
) -> Result<(), FeedError> {
    let mut bad = None;
    if record.len() == rows.layout.header.len() {
        let Err(found) = rows.take(&record, out) else { return Ok(()) };
        bad = Some(found);
    }
    let text = record.text();
    let note = if header == Some(text.strip_prefix(BYTE_ORDER_MARK).unwrap_or(text)) {
        "header in the middle of the file, as joined files have it"
    } else if rows.layout.vendor == Some(Vendor::Taq) && record.field(0) == b"END" {
        "line that ends a file of TAQ"
    } else if head::is_header(record) {
        let reason = UnclearError::SecondHeader;
        return Err(rows.account.unclear(Place::Line(record.line), reason));
    } else {
        return match bad {
            Some(bad) => rows.refuse(&record, bad),
            None => rows.account.refuse(Place::Line(record.line), Fault::FieldCount, text),
        };
    };
    rows.account.notes.count(note);
    Ok(())
}

impl Reader for Csv {
    #[inline]
    fn step(&mut self, rows: &mut Rows, out: &mut Vec<Row>) -> Result<Step, FeedError> {
        let taken = match self.records.next() {
            Next::Record(Record { is_cut: true, line, .. }) if self.growth.holds_back(line) => {
                self.records.put_back();
                return Ok(Step::End);
            }
            Next::Record(record) => {
                if record.is_cut {
                    rows.account.notes.count(format!(
                        "line {}, the last one, has no end: the file may have been cut there",
                        record.line
                    ));
                }
                take(record, self.header.as_deref(), rows, out)
            }
            Next::Blank => Ok(()),
            Next::TooLong(line, start) => {
                rows.account.refuse(Place::Line(line), Fault::LineTooLong, start)
            }
            Next::Unclosed(line) => {
                if self.records.is_in_cut_line() && self.growth.holds_back(line) {
                    return Ok(Step::End);
                }
                return Err(FeedError::Unclosed { file: rows.account.file.clone(), line });
            }
            Next::End => return Ok(Step::End),
            Next::More => return Ok(Step::More),
        };
        taken.inspect_err(|_| self.records.put_back()).map(|()| Step::Taken)
    }

    #[inline]
    fn run(&mut self, rows: &mut Rows, out: &mut Vec<Row>, mut room: usize) {
        while self.is_native
            && room > 0
            && let Some(line) = native::read(self.records.held())
            && let Some(symbol) = rows.account.known(line.symbol)
        {
            let native::Line { event_time_ns, kind, price, size, bytes, .. } = line;
            out.push(Row { event_time_ns, symbol, kind, price, size, ..Row::default() });
            self.records.take_line(bytes);
            room -= 1;
        }
    }

    fn fill(&mut self, read: &mut dyn FnMut(&mut [u8]) -> io::Result<usize>) -> io::Result<()> {
        self.records.fill(read)
    }

    fn place(&self) -> Place {
        Place::Line(self.records.lines)
    }

    fn position(&mut self) -> Option<Position> {
        Some(self.records.position())
    }

    fn growth(&self) -> Option<&Growth> {
        Some(&self.growth)
    }

    fn name(&self) -> FormatName {
        let name = SEPARATORS.iter().find(|(separator, _)| *separator == self.separator);
        FormatName {
            format: "CSV",
            details: format!(
                ", separated by {}",
                name.map_or("another character", |(_, name)| *name)
            ),
        }
    }
}
