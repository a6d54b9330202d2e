//! Cuts the input into records, and records into fields.
//!
//! A record with quotation marks is read by `csv-core`, and may span lines. A plain line is cut at
//! its separators in place, which is three times as fast. The buffer never grows: a record that is
//! too long is reported once by its first bytes, and the rest of its line is dropped.

use std::io;

use csv_core::{ReadRecordResult, Reader, ReaderBuilder, Terminator};
use memchr::{memchr, memchr_iter, memchr3_iter};
use zepto_core::limits::{CSV_BUFFER_BYTES, CSV_LINE_BYTES_MAX};

use crate::buffer::Buffer;
use crate::position::Position;

/// Fields of a record with quotation marks; more than any vendor writes.
const FIELDS_MAX: usize = 1024;

/// What comes next in the input.
pub(super) enum Next<'a> {
    /// A record.
    Record(Record<'a>),
    /// A line without any value.
    Blank,
    /// The number and the beginning of a line that is too long.
    TooLong(u64, &'a [u8]),
    /// The line of a quotation mark without a second one: no later record can be found.
    Unclosed(u64),
    /// No whole record is held: [`Records::fill`] first.
    More,
    /// Nothing, and nothing will come.
    End,
}

/// The fields of a record.
#[derive(Clone, Copy)]
pub(super) struct Record<'a> {
    text: &'a [u8],
    fields: &'a [(u32, u32)],
    /// The line on which it begins, counted from 1.
    pub(super) line: u64,
    /// Whether the input ended before the end of this line.
    pub(super) is_cut: bool,
}

impl<'a> Record<'a> {
    /// Number of fields.
    #[inline]
    pub(super) fn len(&self) -> usize {
        self.fields.len()
    }

    /// A field without spaces around it; empty if there is none.
    #[inline]
    pub(super) fn field(&self, index: usize) -> &'a [u8] {
        let Some((from, to)) = self.fields.get(index) else { return b"" };
        let field = &self.text[*from as usize..*to as usize];
        match field {
            [b' ', ..] | [.., b' '] => field.trim_ascii(),
            field => field,
        }
    }

    /// All fields.
    pub(super) fn iter(&self) -> impl Iterator<Item = &'a [u8]> {
        (0..self.len()).map(|index| self.field(index))
    }

    /// The record as the input has it, without quotation marks.
    pub(super) fn text(&self) -> &'a [u8] {
        self.text
    }
}

pub(super) struct Records {
    buffer: Buffer,
    separator: u8,
    quoted: Reader,
    /// The text of a record with quotation marks, without them.
    text: Box<[u8]>,
    ends: Box<[usize]>,
    fields: Vec<(u32, u32)>,
    /// Inside the rest of a line that was too long.
    is_dropping: bool,
    /// Lines before the next record.
    pub(super) lines: u64,
    /// Bytes of the last record.
    last_bytes: usize,
}

impl Records {
    pub(super) fn new() -> Self {
        Self {
            buffer: Buffer::new(CSV_BUFFER_BYTES),
            separator: b',',
            quoted: reader(b','),
            text: vec![0; CSV_LINE_BYTES_MAX].into(),
            ends: vec![0; FIELDS_MAX].into(),
            fields: Vec::new(),
            is_dropping: false,
            lines: 0,
            last_bytes: 0,
        }
    }

    pub(super) fn separate_by(&mut self, separator: u8) {
        if self.separator != separator {
            self.separator = separator;
            self.quoted = reader(separator);
        }
    }

    /// The next line as it is, without taking it; `None` if it has not arrived.
    pub(super) fn peek(&self) -> Option<&[u8]> {
        let held = self.buffer.held();
        let end = memchr(b'\n', held).map(|end| end + 1);
        let is_whole = self.buffer.has_ended() || held.len() > CSV_LINE_BYTES_MAX;
        end.or(is_whole.then_some(held.len())).map(|end| &held[..end])
    }

    /// Whether all that is left of the input is a line without an end.
    pub(super) fn is_in_cut_line(&self) -> bool {
        self.buffer.has_ended() && memchr(b'\n', self.buffer.held()).is_none()
    }

    /// Takes bytes that are no record.
    pub(super) fn pass(&mut self, bytes: usize) {
        self.buffer.take(bytes);
    }

    /// Puts the last record back: it is no header, or it ended the feed.
    pub(super) fn put_back(&mut self) {
        self.buffer.give_back(self.last_bytes);
        self.lines -= 1;
    }

    /// The input from the next record on, as far as it has arrived.
    #[inline]
    pub(super) fn held(&self) -> &[u8] {
        if self.is_dropping { b"" } else { self.buffer.held() }
    }

    /// Takes a line of this length.
    #[inline]
    pub(super) fn take_line(&mut self, bytes: usize) {
        self.lines += 1;
        self.last_bytes = bytes;
        self.buffer.take(bytes);
    }

    #[inline]
    pub(super) fn next(&mut self) -> Next<'_> {
        if self.is_dropping && !self.drop_line() {
            return if self.buffer.has_ended() { Next::End } else { Next::More };
        }
        let held = self.buffer.held();
        self.fields.clear();
        let mut from = 0;
        let mut end = None;
        for at in memchr3_iter(self.separator, b'\n', b'"', held) {
            match held[at] {
                b'\n' => end = Some(at),
                b'"' => return self.next_quoted(),
                _ if at <= CSV_LINE_BYTES_MAX => {
                    self.fields.push((from, at as u32));
                    from = at as u32 + 1;
                    continue;
                }
                // The line is too long, wherever it ends.
                _ => {}
            }
            break;
        }
        let (length, bytes) = match end {
            Some(length) => (length, length + 1),
            None if held.len() > CSV_LINE_BYTES_MAX + 1 => return self.begin_dropping(),
            None if !self.buffer.has_ended() => return Next::More,
            None if held.is_empty() => return Next::End,
            None => (held.len(), held.len()),
        };
        self.lines += 1;
        self.last_bytes = bytes;
        let line = &self.buffer.take(bytes)[..length];
        let line = line.strip_suffix(b"\r").unwrap_or(line);
        if line.len() > CSV_LINE_BYTES_MAX {
            return Next::TooLong(self.lines, line);
        }
        self.fields.push((from, line.len() as u32));
        let fields = &*self.fields;
        let is_cut = bytes == length;
        let record = Record { text: line, fields, line: self.lines, is_cut };
        if is_blank(record) { Next::Blank } else { Next::Record(record) }
    }

    /// Parses a record with quotation marks. An incomplete record is parsed from its start again
    /// when more input has arrived.
    #[cold]
    fn next_quoted(&mut self) -> Next<'_> {
        self.quoted.reset();
        let held = self.buffer.held();
        let (mut result, taken, mut written, mut fields) =
            self.quoted.read_record(held, &mut self.text, &mut self.ends);
        if result == ReadRecordResult::InputEmpty && self.buffer.has_ended() {
            // An empty input tells the reader that this was all.
            let (last, _, more, ends) =
                self.quoted.read_record(b"", &mut self.text[written..], &mut self.ends[fields..]);
            result = last;
            written += more;
            fields += ends;
        }
        let is_unclosed = taken > CSV_LINE_BYTES_MAX;
        match result {
            ReadRecordResult::InputEmpty if !is_unclosed => return Next::More,
            ReadRecordResult::Record | ReadRecordResult::End => {}
            _ if memchr(b'\n', &held[..taken]).is_none() => return self.begin_dropping(),
            _ => return Next::Unclosed(self.lines + 1),
        }
        let is_cut = held[..taken].last() != Some(&b'\n');
        let line = self.lines + 1;
        let line_ends = memchr_iter(b'\n', &held[..taken]).count() as u64;
        if (line_ends > 1 || taken == held.len()) && has_open_quote(&held[..taken], self.separator)
        {
            return Next::Unclosed(line);
        }
        self.lines += line_ends + u64::from(is_cut);
        self.last_bytes = taken;
        self.buffer.take(taken);
        self.fields.clear();
        let mut from = 0;
        for end in &self.ends[..fields] {
            self.fields.push((from, *end as u32));
            from = *end as u32;
        }
        if let Some(last) = self.fields.last_mut()
            && last.0 < last.1
            && self.text[last.1 as usize - 1] == b'\r'
        {
            last.1 -= 1;
        }
        Next::Record(Record { text: &self.text[..written], fields: &self.fields, line, is_cut })
    }

    /// Takes the beginning of a line that is too long. The rest is dropped as it arrives.
    #[cold]
    fn begin_dropping(&mut self) -> Next<'_> {
        self.lines += 1;
        self.is_dropping = true;
        let start = self.buffer.held().len().min(CSV_LINE_BYTES_MAX + 1);
        self.last_bytes = start;
        Next::TooLong(self.lines, self.buffer.take(start))
    }

    /// Discards the buffered part of an overlong line. Returns whether the line's end was found.
    #[cold]
    fn drop_line(&mut self) -> bool {
        let held = self.buffer.held();
        let end = memchr(b'\n', held);
        let bytes = end.map_or(held.len(), |end| end + 1);
        self.buffer.take(bytes);
        self.is_dropping = end.is_none();
        end.is_some()
    }

    /// Reads more, once.
    pub(super) fn fill(
        &mut self,
        read: impl FnOnce(&mut [u8]) -> io::Result<usize>,
    ) -> io::Result<()> {
        self.buffer.fill(read)
    }

    pub(super) fn position(&mut self) -> Position {
        self.buffer.position()
    }
}

/// A line ends at its LF, as plain ones do; the CR of a CRLF is removed from the last field.
fn reader(separator: u8) -> Reader {
    ReaderBuilder::new().delimiter(separator).terminator(Terminator::Any(b'\n')).build()
}

/// Whether a quoted field never ends, or spans lines and has text behind its last mark. That mark
/// then opens a field of a later row. `csv-core` accepts both, and so would hide rows in the field.
fn has_open_quote(record: &[u8], separator: u8) -> bool {
    let mut bytes = record.iter().copied().peekable();
    while bytes.peek().is_some() {
        let mut spans_lines = false;
        if bytes.next_if_eq(&b'"').is_some() {
            loop {
                match bytes.next() {
                    None => return true,
                    Some(b'"') if bytes.next_if_eq(&b'"').is_none() => break,
                    Some(byte) => spans_lines |= byte == b'\n',
                }
            }
        }
        let mut rest = bytes.by_ref().take_while(|byte| *byte != separator);
        if rest.any(|byte| spans_lines && !byte.is_ascii_whitespace()) {
            return true;
        }
    }
    false
}

/// Spreadsheets write an empty row as separators alone.
#[inline]
fn is_blank(record: Record<'_>) -> bool {
    match record.text.first() {
        None => true,
        Some(first) if first.is_ascii_alphanumeric() => false,
        Some(_) => record.iter().all(|field| field.trim_ascii().is_empty()),
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read;

    use proptest::prelude::*;

    use super::*;

    /// Every record of an input that arrives in pieces of at most `piece` bytes, with its line.
    fn records(mut input: &[u8], piece: usize) -> Vec<(u64, Vec<Vec<u8>>)> {
        let mut records = Records::new();
        let mut all = Vec::new();
        loop {
            match records.next() {
                Next::Record(record) => {
                    all.push((record.line, record.iter().map(<[u8]>::to_vec).collect()));
                }
                Next::Blank => {}
                Next::TooLong(line, _) => all.push((line, fields(&["too long"]))),
                Next::Unclosed(line) => {
                    all.push((line, fields(&["unclosed"])));
                    return all;
                }
                Next::End => return all,
                Next::More => {
                    let fill = |room: &mut [u8]| {
                        let room_len = room.len().min(piece);
                        input.read(&mut room[..room_len])
                    };
                    records.fill(fill).unwrap();
                }
            }
        }
    }

    fn fields(fields: &[&str]) -> Vec<Vec<u8>> {
        fields.iter().map(|field| field.as_bytes().to_vec()).collect()
    }

    #[test]
    fn quotes_blank_lines_and_line_ends_are_read() {
        let input = b"a,b\r\n\r\n,,\n\"c,d\",\"e\"\"f\"\r\n\"g\nh\", i \nj,k";
        let expected = vec![
            (1, fields(&["a", "b"])),
            (4, fields(&["c,d", "e\"f"])),
            (5, fields(&["g\nh", "i"])),
            (7, fields(&["j", "k"])),
        ];
        for piece in [1, 2, 3, 7, 100] {
            assert_eq!(records(input, piece), expected, "{piece}");
        }
    }

    #[test]
    fn long_line_is_reported_once() {
        let huge = "y".repeat(3 * CSV_BUFFER_BYTES);
        for (quote, piece) in [("", 1000), ("", CSV_BUFFER_BYTES), ("\"", CSV_BUFFER_BYTES)] {
            let found = records(format!("a\n{quote}{huge}{quote}\nb\n").as_bytes(), piece);
            assert_eq!(found.len(), 3, "{quote}");
            assert_eq!((found[0].0, found[1].0, found[2].0), (1, 2, 3));
            assert_eq!(found[1].1[0], b"too long");
        }
        let most = "x".repeat(CSV_LINE_BYTES_MAX);
        assert_eq!(records(format!("{most}\r\n").as_bytes(), 4096)[0].1, fields(&[&most]));
    }

    #[test]
    fn unclosed_quote_ends_the_input() {
        let lines = "1,2,3\n".repeat(2 * CSV_BUFFER_BYTES / 6);
        let found = records(format!("a\n\"b,{lines}").as_bytes(), CSV_BUFFER_BYTES);
        assert_eq!(found.last().unwrap().1, fields(&["unclosed"]));
        assert_eq!(found.len(), 2);
    }

    #[test]
    fn unclosed_quote_hides_no_row() {
        for rest in ["", "\n", "\nc,d", "\nc,d\n", "\nc,\"d\"\ne,f\n", "\nc,\"\"\n"] {
            let found = records(format!("a,\"b{rest}").as_bytes(), 99);
            assert_eq!(found, [(1, fields(&["unclosed"]))], "{rest:?}");
        }
        for end in ["", "\n", " \r\n"] {
            let found = records(format!("5\",\"a\"x,\"b\n\"\"c\"{end}").as_bytes(), 99);
            assert_eq!(found, [(1, fields(&["5\"", "ax", "b\n\"c"]))], "{end:?}");
        }
    }

    proptest! {
        #[test]
        fn records_do_not_depend_on_how_the_input_arrives(
            input in "[ab,\"\r\n]{0,80}",
            piece in 1usize..90,
        ) {
            prop_assert_eq!(records(input.as_bytes(), piece), records(input.as_bytes(), 1 << 20));
        }

        /// Lines without quotation marks have the fields that `csv-core` finds.
        #[test]
        fn plain_lines_equal_those_of_csv_core(input in "([ab]{1,3}(,[ab]{0,3}){0,3}\r?\n){0,9}") {
            let (mut reader, mut rest) = (Reader::new(), input.as_bytes());
            let (mut text, mut ends, mut expected) = ([0; 99], [0; 9], Vec::new());
            while let (ReadRecordResult::Record, taken, _, count) =
                reader.read_record(rest, &mut text, &mut ends)
            {
                let starts = [0].into_iter().chain(ends);
                let bounds = starts.zip(ends).take(count);
                expected.push(bounds.map(|(from, to)| text[from..to].to_vec()).collect::<Vec<_>>());
                rest = &rest[taken..];
            }
            let found: Vec<_> = records(input.as_bytes(), 7).into_iter().map(|r| r.1).collect();
            prop_assert_eq!(found, expected);
        }
    }
}
