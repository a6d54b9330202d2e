//! InfluxDB's line protocol. The tags and fields of the first lines are the columns, beside `time`.
//!
//! Lines and their sample have the limits of JSON Lines. A feed reads one measurement, unless the
//! user names the column `measurement`, as for a symbol.

use std::io;
use std::ops::Range;

use zepto_core::fields::{Field, FieldType};
use zepto_core::limits::{JSON_LINE_BYTES_MAX, JSON_SAMPLE_BYTES};

use crate::buffer::Buffer;
use crate::error::{FeedError, Place, UnclearError, clip};
use crate::file::{FileFeed, Step};
use crate::growth::Growth;
use crate::json::line_of;
use crate::source::Source;
use crate::table::{FormatName, Header, Input, Layout, Reader, Record, Rows, Table};
use crate::{Column, Direction, Fault, Feed, Options, Role, Row, Target};
use line::{Line, is_blank};

mod line;

/// Different keys of a feed. A key that is out of its usual order is compared with all.
pub(crate) const KEYS_MAX: usize = 512;
const TIME: &str = "time";
const MEASUREMENT: &str = "measurement";
/// The column of the time.
const TIME_AT: usize = 0;

/// Whether the first line of some text that is no comment is line protocol with a time; `None` if
/// that line has not ended.
pub(crate) fn is_format_of(start: &[u8], has_ended: bool) -> Option<bool> {
    let mut rest = start;
    loop {
        let (text, bytes) = line_of(rest, has_ended)?;
        if !is_blank(text) {
            let mut line = Line::default();
            let read = line.read_measurement(text).and_then(|rest| line.read_rest(rest));
            return Some(read.is_some() && !line.time.is_empty());
        }
        rest = &rest[bytes..];
    }
}

/// The different measurements of some lines, in their order, but no more than `most`. An invalid
/// one has replacement characters, or is empty.
pub fn measurements(mut text: &[u8], most: usize) -> Vec<String> {
    let mut line = Line::default();
    let mut found = Vec::<String>::new();
    // The last measurement as it was written, with the byte that has ended it.
    let mut last: &[u8] = b"\n";
    while found.len() < most
        && let Some((next, bytes)) = line_of(text, true)
    {
        text = &text[bytes..];
        if next.starts_with(last) || is_blank(next) {
            continue;
        }
        if let Some([_, rest @ ..]) = line.read_measurement(next) {
            last = &next[..next.len() - rest.len()];
        }
        let name = String::from_utf8_lossy(&line.text);
        if !found.iter().any(|known| *known == name) {
            found.push(name.into_owned());
        }
    }
    found
}

/// Reads bytes as line protocol, whatever they look like. A line without a time gets `time`, which
/// is in the unit of the others.
///
/// # Errors
/// As [`open`](crate::open).
pub fn from_bytes(
    file: &str,
    bytes: impl AsRef<[u8]> + Send + 'static,
    time: Option<u64>,
    options: &Options,
) -> Result<Box<dyn Feed>, FeedError> {
    let source = Source::of_bytes(file, bytes, crate::source::Treatment::Raw)?;
    Ok(Box::new(start(source, time, options)?))
}

/// Finds the columns in the first lines.
pub(crate) fn start(
    mut source: Source,
    time: Option<u64>,
    options: &Options,
) -> Result<FileFeed<Table<Lines>>, FeedError> {
    let is_pipe = source.total_bytes.is_none();
    let is_named = |column: &Column| matches!(column, Column::Named(name) if name == MEASUREMENT);
    let has_measurement = options.named_columns().any(is_named);
    let mut lines = Lines {
        buffer: Buffer::new(2 * JSON_LINE_BYTES_MAX),
        line: Line::default(),
        number: 0,
        keys: [TIME]
            .into_iter()
            .chain(has_measurement.then_some(MEASUREMENT))
            .map(Into::into)
            .collect(),
        measurement: options.measurement.clone().map(String::into_bytes),
        is_chosen: options.measurement.is_some(),
        has_measurement,
        keeps_noise: Vec::new(),
        cells: Vec::new(),
        time: time.map(|time| time.to_string()).unwrap_or_default(),
        growth: Growth::of(&source, options),
    };
    let mut passed = 0;
    while !lines.sample(is_pipe, &mut passed) {
        let filled = lines.buffer.fill(|room| source.read(room));
        filled.map_err(|error| source.error(Place::Line(lines.number), error))?;
    }
    let refused = |reason| FeedError::header(source.file.clone(), reason);
    if lines.buffer.held().is_empty() {
        return Err(refused(crate::HeaderError::NoMeasurement));
    }
    if lines.keys.len() == 1 + usize::from(has_measurement) {
        return Err(refused(crate::HeaderError::NoValidLine(lines.number + 1)));
    }
    let mut options =
        Options { direction: options.direction.or(Some(Direction::Forward)), ..options.clone() };
    if options.columns.iter().all(|(role, _)| *role != Role::Time) {
        options.columns.push((Role::Time, TIME.into()));
    }
    lines.add_fields(&options);
    let header = Header::named(lines.keys.clone());
    lines.keeps_noise = keeps_noise(&header, &options);
    let layout = Layout::of(header, &options).map_err(refused)?;
    let input = Input { is_pipe, ..Input::default() };
    let mut rows = Rows::new(source.file.clone(), layout, &options, input)?;
    if passed > 0 {
        rows.account.notes.add(OF_OTHER, passed);
    }
    Ok(FileFeed::new(source, Table::new(lines, rows)))
}

/// The note for a line that `Options::measurement` leaves out.
pub const OF_OTHER: &str = "line of another measurement, no tick";

/// By column: whether it is for a field that holds all digits of a float.
fn keeps_noise(header: &Header, options: &Options) -> Vec<bool> {
    let mut keeps = vec![false; header.len()];
    let Target::Rows(fields) = &options.target else { return keeps };
    let is_fine = |field: &&Field| !matches!(field.holds, FieldType::Decimal(..=9));
    for field in fields.iter().filter(is_fine) {
        header.find(&column_of(field, options)).into_iter().for_each(|at| keeps[at] = true);
    }
    keeps
}

/// The column that the user has given a field, or else that of its name.
fn column_of(field: &Field, options: &Options) -> Column {
    let named = options.field_columns.iter().find(|(name, _)| **name == *field.name);
    named.map_or_else(|| Column::Named(field.name.to_string()), |(_, column)| column.clone())
}

/// The reader of line protocol.
pub(crate) struct Lines {
    buffer: Buffer,
    line: Line,
    /// Lines that were taken.
    number: u64,
    /// The names of the columns, and behind them those of later keys that do not matter.
    keys: Vec<String>,
    /// That of the user, or else of the first line.
    measurement: Option<Vec<u8>>,
    /// Whether the user has named it, so that other lines are passed over.
    is_chosen: bool,
    /// Whether the measurement is the second column.
    has_measurement: bool,
    keeps_noise: Vec<bool>,
    /// By key: its value in the line.
    cells: Vec<Range<usize>>,
    /// The time of a line that has none.
    time: String,
    growth: Growth,
}

impl Record for Lines {
    fn place(&self) -> Place {
        Place::Line(self.number)
    }

    #[inline]
    fn text(&self, column: usize) -> &[u8] {
        self.line.text[self.cells[column].clone()].trim_ascii()
    }
}

impl Lines {
    /// Learns the keys of the buffered lines, and returns whether that is enough. It takes the
    /// lines before the first one that is read, and counts those of other measurements in `passed`.
    fn sample(&mut self, is_pipe: bool, passed: &mut u64) -> bool {
        let Self { buffer, line, keys, measurement, is_chosen, .. } = self;
        let mut sampled = 0;
        while sampled < JSON_SAMPLE_BYTES
            && let Some((text, bytes)) = line_of(&buffer.held()[sampled..], buffer.has_ended())
        {
            let rest = line.read_measurement(text);
            let is_other = *is_chosen && measurement.as_ref() != Some(&line.text);
            if sampled == 0 && bytes <= JSON_LINE_BYTES_MAX && (is_blank(text) || is_other) {
                *passed += u64::from(!is_blank(text));
                buffer.take(bytes);
                self.number += 1;
                continue;
            }
            sampled += bytes;
            if is_blank(text) || is_other || rest.and_then(|rest| line.read_rest(rest)).is_none() {
                continue;
            }
            for key in
                line.pairs.iter().map(|it| String::from_utf8_lossy(&line.text[it.key.clone()]))
            {
                if keys.len() < KEYS_MAX && !keys.iter().any(|known| *known == key) {
                    keys.push(key.into_owned());
                }
            }
        }
        sampled >= JSON_SAMPLE_BYTES || buffer.has_ended() || is_pipe && sampled > 0
    }

    /// Adds the fields of a table that the first lines lack, because they may still come.
    fn add_fields(&mut self, options: &Options) {
        let Target::Rows(fields) = &options.target else { return };
        let header = Header::named(self.keys.clone());
        for column in fields.iter().map(|field| column_of(field, options)) {
            if header.find(&column).is_empty()
                && let Column::Named(name) = column
                && !self.keys.contains(&name)
            {
                self.keys.push(name);
            }
        }
    }

    /// Puts the values of the line into their cells. Returns false if it has a key twice.
    #[inline]
    fn fill_cells(&mut self, rows: &Rows) -> Result<bool, UnclearError> {
        self.cells.clear();
        self.cells.resize(self.keys.len(), 0..0);
        self.cells[TIME_AT] = match self.line.time.clone() {
            time if time.is_empty() => self.line.append(self.time.as_bytes()),
            time => time,
        };
        let mut next = TIME_AT + 1;
        if self.has_measurement {
            self.cells[next] = self.line.measurement.clone();
            next += 1;
        }
        let first = next;
        for at in 0..self.line.pairs.len() {
            let pair = &self.line.pairs[at];
            let (key, value, is_float) =
                (&self.line.text[pair.key.clone()], pair.value.clone(), pair.is_float);
            // Most lines have their keys in the same order.
            let column = match self.keys.get(next) {
                Some(expected) if expected.as_bytes() == key => next,
                _ => self.column(String::from_utf8_lossy(key).into_owned(), rows)?,
            };
            if column < first || self.cells[column] != (0..0) {
                return Ok(false);
            }
            let has_noise = is_float && self.keeps_noise.get(column) == Some(&false);
            self.cells[column] = if has_noise { self.line.without_noise(value) } else { value };
            next = column + 1;
        }
        Ok(true)
    }

    /// The column of a key. A new one gets a column that is not read, unless it would matter.
    fn column(&mut self, key: String, rows: &Rows) -> Result<usize, UnclearError> {
        if let Some(column) = self.keys.iter().position(|known| *known == key) {
            return Ok(column);
        }
        let alone = Header::named(vec![key.clone()]);
        let is_ignored = rows.options.ignored.iter().any(|it| !alone.find(it).is_empty());
        let shown = clip(key.as_bytes());
        match rows.options.has_fields() {
            _ if self.keys.len() >= KEYS_MAX => return Err(UnclearError::ManyKeys),
            true if !is_ignored => return Err(UnclearError::LateField { key: shown }),
            false if !is_ignored && alone.matters(0) => {
                return Err(UnclearError::LateKey { key: shown });
            }
            _ => {}
        }
        self.keys.push(key);
        self.cells.push(0..0);
        Ok(self.keys.len() - 1)
    }
}

impl Reader for Lines {
    fn step(&mut self, rows: &mut Rows, out: &mut Vec<Row>) -> Result<Step, FeedError> {
        let held = self.buffer.held();
        let has_ended = self.buffer.has_ended();
        let Some((text, bytes)) = line_of(held, has_ended) else {
            return Ok(if has_ended { Step::End } else { Step::More });
        };
        let place = Place::Line(self.number + 1);
        if bytes > JSON_LINE_BYTES_MAX {
            return Err(rows.account.unclear(place, UnclearError::LongLine));
        }
        if held[bytes - 1] != b'\n' && self.growth.holds_back(self.number + 1) {
            return Ok(Step::End);
        }
        self.number += 1;
        let text = held.subslice_range(text).unwrap_or_default();
        let text = &self.buffer.take(bytes)[text];
        if is_blank(text) {
            return Ok(Step::Taken);
        }
        let rest = self.line.read_measurement(text);
        let is_other =
            *self.measurement.get_or_insert_with(|| self.line.text.clone()) != self.line.text;
        if is_other && self.is_chosen {
            rows.account.notes.count(OF_OTHER);
            return Ok(Step::Taken);
        }
        if rest.and_then(|rest| self.line.read_rest(rest)).is_none() {
            return rows.account.refuse(place, Fault::NotLineProtocol, text).map(|()| Step::Taken);
        }
        if is_other && !self.has_measurement {
            let name = clip(&self.line.text[self.line.measurement.clone()]);
            return Err(rows.account.unclear(place, UnclearError::SecondMeasurement { name }));
        }
        if !self.fill_cells(rows).map_err(|why| rows.account.unclear(place, why))? {
            let name = &self.line.text[self.line.measurement.clone()];
            return rows.account.refuse(place, Fault::RepeatedKey, name).map(|()| Step::Taken);
        }
        rows.take(self, out).map(drop).or_else(|bad| rows.refuse(self, bad))?;
        Ok(Step::Taken)
    }

    fn fill(&mut self, read: &mut dyn FnMut(&mut [u8]) -> io::Result<usize>) -> io::Result<()> {
        self.buffer.fill(read)
    }

    fn place(&self) -> Place {
        Place::Line(self.number)
    }

    fn growth(&self) -> Option<&Growth> {
        Some(&self.growth)
    }

    fn name(&self) -> FormatName {
        FormatName { format: "line protocol", details: String::new() }
    }
}
