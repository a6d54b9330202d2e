//! The beginning of a CSV file: titles and comments, then the header or the first row.

use zepto_core::limits::CSV_TITLE_LINES_MAX;

use super::records::{Next, Record, Records};
use super::{BYTE_ORDER_MARK, SEPARATORS};
use crate::error::{FeedError, HeaderError, Place, clip};
use crate::options::Options;
use crate::source::Source;
use crate::table::{Header, Layout};

/// The line with which Excel announces a separator.
const SEPARATOR_LINE: &[u8] = b"sep=";
/// A line with this many known column names is the header, even if required columns are missing.
const NAMES_OF_HEADER: usize = 3;

/// The layout and separator that were detected at the start of the file.
pub(super) struct Head {
    pub(super) layout: Layout,
    pub(super) separator: u8,
    /// The header as the file has it.
    pub(super) line: Option<Vec<u8>>,
    /// The number of title lines before the header or the first row.
    pub(super) titles: usize,
}

/// How much a line looks like a header. Known names count first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Likeness {
    known: usize,
    columns: usize,
}

/// A line that was tried as the header. If none fits, the user gets the reason of the likeliest.
struct Candidate {
    likeness: Likeness,
    reason: HeaderError,
}

/// Takes everything before the first row. A line without numbers that does not name the columns is
/// a title.
///
/// # Errors
/// Reading fails, or no line is a valid header. The error describes the most header-like line.
pub(super) fn find(
    records: &mut Records,
    source: &mut Source,
    options: &Options,
) -> Result<Head, FeedError> {
    let mut announced = None;
    let mut titles = Vec::new();
    let mut best: Option<Candidate> = None;
    let reason = loop {
        let separator = match records.peek() {
            None => {
                fill(records, source)?;
                continue;
            }
            Some(line) if line.starts_with(BYTE_ORDER_MARK) => {
                records.pass(BYTE_ORDER_MARK.len());
                continue;
            }
            Some(line) if line.starts_with(SEPARATOR_LINE) => {
                announced = line.get(SEPARATOR_LINE.len()).copied();
                records.take_line(line.len());
                continue;
            }
            Some(line) if line.starts_with(b"{\"") => {
                best = None;
                break HeaderError::JsonAfterText;
            }
            Some(line) => announced.unwrap_or_else(|| separator_of(line)),
        };
        records.separate_by(separator);
        let first = match records.next() {
            Next::Record(first) if is_binary(first.text()) => {
                break HeaderError::Binary { line: clip(first.text()) };
            }
            Next::Record(first) => first,
            Next::Blank => continue,
            Next::TooLong(_, start) => {
                break HeaderError::LongLine { line: clip(start) };
            }
            Next::Unclosed(_) => break HeaderError::UnclosedQuote,
            Next::End => match best.take() {
                Some(candidate) => break candidate.reason,
                None => return Err(FeedError::Empty { file: source.file.clone() }),
            },
            Next::More => {
                fill(records, source)?;
                continue;
            }
        };
        let header = header_of(first);
        let text = first.text().to_vec();
        let has_names = header.has_names();
        let likeness = Likeness { known: header.known(), columns: header.len() };
        let is_comment = is_comment(first);
        let reason = match Layout::of(header, options) {
            Ok(_) if is_comment && likeness.known < 2 => HeaderError::OnlyComments,
            Ok(mut layout) => {
                titles.iter().for_each(|title: &String| layout.note_title(title));
                if !has_names {
                    records.put_back();
                }
                let line = has_names.then_some(text);
                let titles = titles.len();
                return Ok(Head { layout, separator, line, titles });
            }
            Err(reason) if !has_names => {
                best.take_if(|it| {
                    it.likeness.known == 0 && it.likeness.columns != likeness.columns
                });
                break reason;
            }
            Err(reason) => reason,
        };
        let candidate = match best.take() {
            Some(earlier) if earlier.likeness >= likeness => earlier,
            _ => Candidate { likeness, reason },
        };
        if likeness.known >= NAMES_OF_HEADER && !is_comment || titles.len() == CSV_TITLE_LINES_MAX {
            break candidate.reason;
        }
        best = Some(candidate);
        titles.push(String::from_utf8_lossy(&text).into_owned());
    };
    let reason = best.map_or(reason, |candidate| candidate.reason);
    Err(FeedError::header(source.file.clone(), reason))
}

fn fill(records: &mut Records, source: &mut Source) -> Result<(), FeedError> {
    let filled = records.fill(|room| source.read(room));
    filled.map_err(|error| source.error(Place::Line(0), error))
}

/// The most frequent separator in `line`. On a tie, or if none occurs, the first in `SEPARATORS`.
fn separator_of(line: &[u8]) -> u8 {
    let count = |separator| line.iter().filter(|byte| **byte == separator).count();
    let counts = SEPARATORS.map(|(separator, _)| (count(separator), separator));
    let most = counts.into_iter().rev().max_by_key(|(count, _)| *count);
    most.map_or(b',', |(_, separator)| separator)
}

/// Treats the fields of a line as column names, unless its numbers suggest a data row.
fn header_of(line: Record<'_>) -> Header {
    let numbers = line.iter().filter(|field| is_number(field)).count();
    let begins_with_digit = line.field(0).first().is_some_and(u8::is_ascii_digit);
    let is_row = !is_comment(line) && numbers + usize::from(begins_with_digit) >= 2;
    let fields = line.iter().map(|field| String::from_utf8_lossy(field).into_owned()).collect();
    if is_row { Header::unnamed(fields) } else { Header::named(fields) }
}

/// Whether a line among the rows is a header.
pub(super) fn is_header(line: Record<'_>) -> bool {
    !line.iter().any(is_number) && header_of(line).known() >= NAMES_OF_HEADER
}

fn is_comment(line: Record<'_>) -> bool {
    // A symbol may begin like a comment, but then numbers follow.
    let begins_so = [&b"#"[..], b"//"].iter().any(|start| line.field(0).starts_with(start));
    begins_so && line.iter().filter(|field| is_number(field)).count() < 2
}

fn is_number(field: &[u8]) -> bool {
    field.iter().any(u8::is_ascii_digit)
        && field.iter().all(|byte| byte.is_ascii_digit() || b"+-.,eE".contains(byte))
}

fn is_binary(text: &[u8]) -> bool {
    text.iter().any(|byte| *byte < b' ' && !byte.is_ascii_whitespace())
}
