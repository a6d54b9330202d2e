//! JSON Lines: an object on each line, as recorders of websockets write them.
//!
//! The keys of the first lines are the columns. A line is one record, or has a list of them, which
//! share its other keys. A line without any price or size, such as a heartbeat, is counted.
//! `levels` reads lines that have both sides of a book, and `alpaca` those of that vendor.

use std::io;
use std::ops::Range;

use memchr::memchr;
use zepto_core::limits::{JSON_LINE_BYTES_MAX, JSON_SAMPLE_BYTES};

use super::buffer::Buffer;
use super::csv::BYTE_ORDER_MARK;
use super::error::{FeedError, HeaderError, Place, UnclearError, clip};
use super::file::{FileFeed, Step};
use super::growth::Growth;
use super::options::{Column, Direction, Options, Role, Target, Vendor};
use super::source::Source;
use super::table::{Bad, FormatName, Header, Input, Layout, Reader, Record, Rows, Table};
use super::{Fault, Row, Rules};
use alpaca::{Message, Stream};
use levels::{Lists, Part};
use values::{Keys, Values};

mod alpaca;
mod levels;
mod values;

/// Lines after which a pipe must have shown the keys of a tick.
const PIPE_LINES_MAX: usize = 100;

/// Finds the columns in the first lines.
///
/// # Errors
/// Every [`FeedError`] that says "Nothing was read", and those of reading.
pub(super) fn start(
    mut source: Source,
    options: &Options,
) -> Result<FileFeed<Table<Json>>, FeedError> {
    let is_pipe = source.total_bytes.is_none();
    let mut buffer = Buffer::new(2 * JSON_LINE_BYTES_MAX);
    let mut sample = Sample { keys: Keys::new(), values: Values::default(), bytes: 0, lines: 0 };
    sample.keys.join("conditions");
    for (_, column) in options.columns.iter().filter(|(role, _)| *role == Role::Conditions) {
        if let Column::Named(name) = column {
            sample.keys.join(name);
        }
    }
    let Found { layout, lists, stream, options } = loop {
        let filled = buffer.fill(|room| source.read(room));
        filled.map_err(|error| source.error(Place::Line(0), error))?;
        let refused = |reason| FeedError::header(source.file.clone(), reason);
        let is_full = sample.read(&buffer).map_err(refused)?;
        let is_last = is_full || buffer.has_ended() || is_pipe && sample.lines >= PIPE_LINES_MAX;
        if is_full {
            sample.add_named(options);
        }
        if is_last || is_pipe && sample.lines > 0 {
            match sample.layout(options) {
                Ok(found) => break found,
                Err(reason) if is_last => {
                    return Err(refused(HeaderError::JsonKeys { reason: Box::new(reason) }));
                }
                Err(_) => {}
            }
        }
    };
    let mut uses = vec![Use::None; layout.header.len()];
    (0..uses.len()).filter(|at| layout.uses(*at)).for_each(|at| uses[at] = Use::Other);
    let numbers = layout.numbers().chain(lists.iter().flat_map(Lists::numbers));
    numbers.for_each(|column| uses[column] = Use::Number);
    let options = &options;
    let json = Json {
        guessed: guessed(&layout.header, &sample.keys, options),
        buffer,
        keys: sample.keys,
        values: sample.values,
        cells: vec![0..0; uses.len()],
        uses,
        parts: Vec::new(),
        deeper: Vec::new(),
        lists,
        of_book: Vec::new(),
        stream,
        messages: Vec::new(),
        has_depth: options.keeps_levels(),
        lines: 0,
        bytes: 0,
        ignored: options.ignored.clone(),
        growth: Growth::of(&source, options),
    };
    let rows =
        Rows::new(source.file.clone(), layout, options, Input { is_pipe, ..Input::default() });
    Ok(FileFeed::new(source, Table::new(json, rows?)))
}

/// The names in the options that match a key only when case and punctuation are ignored, each with
/// that key's column.
fn guessed(header: &Header, keys: &Keys, options: &Options) -> Vec<(String, usize)> {
    let guess = |column: &Column| match (column, &*header.find(column)) {
        (Column::Named(name), &[at]) if !is_named(&keys.paths[at], name) => {
            Some((name.clone(), at))
        }
        _ => None,
    };
    options.named_columns().filter_map(guess).collect()
}

/// Whether a path or its last part is exactly a name.
fn is_named(path: &str, name: &str) -> bool {
    path == name || path.rsplit('.').next() == Some(name)
}

/// The line at the start of some input, and its bytes with its end; `None` if it has not arrived.
pub(super) fn line_of(held: &[u8], has_ended: bool) -> Option<(&[u8], usize)> {
    let is_rest = has_ended && !held.is_empty() || held.len() > JSON_LINE_BYTES_MAX;
    let bytes = memchr(b'\n', held).map(|end| end + 1).or(is_rest.then_some(held.len()))?;
    let line = &held[..bytes];
    Some((line.strip_prefix(BYTE_ORDER_MARK).unwrap_or(line).trim_ascii(), bytes))
}

/// How the lines of a file are read.
struct Found {
    layout: Layout,
    lists: Option<Lists>,
    stream: Option<Stream>,
    /// The user's, and those that the form of the lines implies.
    options: Options,
}

/// The keys of the first lines.
struct Sample {
    keys: Keys,
    values: Values,
    bytes: usize,
    lines: usize,
}

impl Sample {
    /// Samples the buffered lines without consuming them. Returns whether the sample is complete.
    fn read(&mut self, buffer: &Buffer) -> Result<bool, HeaderError> {
        while self.bytes < JSON_SAMPLE_BYTES {
            let held = &buffer.held()[self.bytes..];
            let Some((line, bytes)) = line_of(held, buffer.has_ended()) else { return Ok(false) };
            self.bytes += bytes;
            if line.is_empty() {
                continue;
            }
            let is_read = self.values.read(line, &mut self.keys).is_some();
            match self.lines {
                0 if bytes > JSON_LINE_BYTES_MAX => return Err(HeaderError::LongJsonLine),
                0 if !is_read => {
                    let line = clip(line);
                    return Err(HeaderError::NotJsonLines { line });
                }
                _ => self.lines += 1,
            }
        }
        Ok(true)
    }

    /// The layout of the keys so far. It has the lists of a book if the keys have no other prices.
    fn layout(&mut self, options: &Options) -> Result<Found, HeaderError> {
        if options.has_fields() {
            return self.layout_of_fields(options);
        }
        let mut keys = self.keys.clone();
        if let Some((stream, options)) = Stream::find(&mut keys, options) {
            let mut layout = Layout::of(Header::nested(keys.paths.clone()), &options)?;
            layout.add_uses(stream.uses());
            self.keys = keys;
            return Ok(Found { layout, lists: None, stream: Some(stream), options });
        }
        let found = |layout, lists, direction| Found {
            layout,
            lists,
            stream: None,
            options: Options { direction, ..options.clone() },
        };
        let refusal = match Layout::of(Header::nested(self.keys.paths.clone()), options) {
            Ok(layout) => return Ok(found(layout, None, options.direction)),
            Err(refusal) if options.rules < Rules::BestOnly => return Err(refusal),
            Err(refusal) => refusal,
        };
        let mut keys = self.keys.clone();
        let lists = Lists::find(&mut keys, options).ok_or(refusal)?;
        let layout = lists.layout(&keys, options)?;
        self.keys = keys;
        // Reversed, a book's clear would follow its levels. Their times put the lines in order.
        Ok(found(layout, Some(lists), Some(Direction::Forward)))
    }

    /// The layout of rows. A field that the lines so far lack may still come, under its own name.
    fn layout_of_fields(&mut self, options: &Options) -> Result<Found, HeaderError> {
        let layout_of = |keys: &Keys| Layout::of(Header::nested(keys.paths.clone()), options);
        let header = layout_of(&self.keys)?.header;
        if let Target::Rows(fields) = &options.target {
            let is_named = |name: &&str| options.field_columns.iter().any(|(it, _)| it == name);
            for name in fields.iter().map(|field| &*field.name).filter(|name| !is_named(name)) {
                if header.find(&Column::Named(name.into())).is_empty() {
                    self.keys.column(name);
                }
            }
        }
        let layout = layout_of(&self.keys)?;
        Ok(Found { layout, lists: None, stream: None, options: options.clone() })
    }

    /// Adds keys that the user has named, and that may still come.
    fn add_named(&mut self, options: &Options) {
        let header = Header::nested(self.keys.paths.clone());
        for column in options.named_columns() {
            if let Column::Named(name) = column
                && !name.contains('+')
                && name != "none"
                && header.find(column).is_empty()
            {
                self.keys.column(name);
            }
        }
    }
}

/// What a key is used for.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Use {
    None,
    /// A price or a size.
    Number,
    Other,
    /// The key has a known name, but first appeared after the layout was chosen.
    Late,
}

/// The reader of JSON Lines.
pub(super) struct Json {
    buffer: Buffer,
    keys: Keys,
    /// The use of each key, by column index.
    uses: Vec<Use>,
    /// The values of the last line that are used, sorted by their parts.
    values: Values,
    /// The parts of that line that are still to become records, the last one first.
    parts: Vec<usize>,
    /// The parts with the further levels of Databento's record, if these are kept.
    deeper: Vec<usize>,
    has_depth: bool,
    /// Set if the lines have both sides of a book. Their records are then in `of_book` instead of
    /// `parts`.
    lists: Option<Lists>,
    of_book: Vec<Part>,
    /// Set for Alpaca's stream, whose records are in `messages` instead.
    stream: Option<Stream>,
    messages: Vec<Message>,
    /// By column: the text of the record.
    cells: Vec<Range<usize>>,
    /// Lines that were taken, and the bytes of the one that is being read.
    lines: u64,
    bytes: usize,
    ignored: Vec<Column>,
    /// As [`guessed`] returns.
    guessed: Vec<(String, usize)>,
    growth: Growth,
}

struct Cells<'a> {
    text: &'a str,
    cells: &'a [Range<usize>],
    line: u64,
}

impl Record for Cells<'_> {
    fn place(&self) -> Place {
        Place::Line(self.line)
    }

    #[inline]
    fn text(&self, column: usize) -> &[u8] {
        &self.text.as_bytes()[self.cells[column].clone()]
    }
}

impl Json {
    /// Finds the records of the next line. The line stays in the buffer until all of them are read.
    fn next_line(&mut self, rows: &mut Rows) -> Result<Step, FeedError> {
        let held = self.buffer.held();
        let has_ended = self.buffer.has_ended();
        let Some((line, bytes)) = line_of(held, has_ended) else {
            return Ok(if has_ended { Step::End } else { Step::More });
        };
        let number = self.lines + 1;
        let is_cut = held[bytes - 1] != b'\n';
        let place = Place::Line(number);
        self.bytes = bytes;
        if bytes > JSON_LINE_BYTES_MAX {
            return Err(rows.account.unclear(place, UnclearError::LongJsonLine));
        }
        if line.is_empty() {
            return Ok(Step::Taken);
        }
        if self.values.read(line, &mut self.keys).is_none() {
            if is_cut && self.growth.holds_back(number) {
                return Ok(Step::End);
            }
            return rows.account.refuse(place, Fault::NotJson, line).map(|()| Step::Taken);
        }
        if let Some(stream) = &self.stream {
            self.values
                .all
                .retain(|it| self.uses.get(it.column).is_some_and(|it| *it != Use::None));
            self.values.all.sort_by_key(|value| value.part);
            stream.find_messages(&self.values, &mut self.messages, &mut rows.account.notes);
            return Ok(Step::Taken);
        }
        self.find_parts(&rows.layout).map_err(|why| rows.account.unclear(place, why))?;
        if self.parts.is_empty() && self.lists.is_none() && !self.values.all.is_empty() {
            let prices = rows.prices_of_bare_quote();
            let is_price = |column| prices.is_some_and(|both| both.contains(column));
            let empty = self.values.nulls.iter().find(|(_, column)| is_price(column));
            self.parts.extend(empty.map(|(part, _)| *part));
        }
        if self.parts.is_empty() && self.of_book.iter().all(|it| matches!(it, Part::NoChange(_))) {
            rows.account.notes.count("line without a price or size, no tick");
        }
        Ok(Step::Taken)
    }

    fn find_parts(&mut self, layout: &Layout) -> Result<(), UnclearError> {
        let Self { keys, uses, values, parts, deeper, has_depth, ignored, guessed, .. } = self;
        for path in &keys.paths[uses.len()..] {
            let key = Header::nested(vec![path.clone()]);
            let is_ignored = ignored.iter().any(|column| !key.find(column).is_empty());
            if let Some((_, at)) =
                guessed.iter().find(|(name, _)| is_named(path, name) && !is_ignored)
            {
                let key = clip(path.as_bytes());
                let other = layout.header.shown(*at);
                return Err(UnclearError::GuessedKey { key, other });
            }
            let matters = key.matters(0) || layout.time_of_rows().is_some();
            uses.push(if matters && !is_ignored { Use::Late } else { Use::None });
        }
        values.all.retain(|value| uses[value.column] != Use::None);
        values.all.sort_by_key(|value| value.part);
        let uses = &*uses;
        let with = |wanted| values.all.iter().filter(move |value| uses[value.column] == wanted);
        parts.extend(with(Use::Number).map(|value| value.part));
        parts.dedup();
        if parts.is_empty() {
            // A row whose fields are all empty is a row, too.
            let times = values.all.iter().filter(|it| Some(it.column) == layout.time_of_rows());
            parts.extend(times.map(|time| time.part));
        }
        let is_of_tick = |column: usize| {
            !parts.is_empty() || Header::nested(vec![keys.paths[column].clone()]).has_price()
        };
        if let Some(late) = with(Use::Late).find(|late| is_of_tick(late.column)) {
            let key = clip(keys.paths[late.column].as_bytes());
            return Err(match layout.time_of_rows() {
                Some(_) => UnclearError::LateField { key },
                None => UnclearError::LateKey { key },
            });
        }
        if let Some(lists) = &mut self.lists {
            let found = lists.find_parts(values, parts, &mut self.of_book);
            parts.clear();
            return found;
        }
        let list_of = |column: usize| {
            let value = values.all.iter().find(|value| value.column == column && value.part > 0);
            value.and(keys.paths[column].rsplit_once('.')).map(|(list, _)| list)
        };
        if let Some([Some(bids), Some(asks)]) = layout.best_prices().map(|both| both.map(list_of))
            && bids != asks
        {
            return Err(UnclearError::QuoteInTwoLists);
        }
        let is_within = |pair: &[usize]| values.ancestors(pair[1]).any(|p| p == pair[0]);
        match parts.windows(2).position(is_within) {
            // Databento has the best quote first in a list beside the trade.
            Some(0) if parts.len() == 2 || layout.vendor == Some(Vendor::Databento) => {
                deeper.extend(parts.drain(2..).filter(|_| *has_depth));
                parts.remove(0);
            }
            Some(_) => {
                return Err(UnclearError::NestedPrices);
            }
            None => parts.reverse(),
        }
        Ok(())
    }

    /// Gives a part of the line to `rows`, with its further levels.
    fn take(&mut self, part: usize, rows: &mut Rows, out: &mut Vec<Row>) -> Result<(), FeedError> {
        while let Some(level) = self.deeper.pop() {
            let record = self.record(level);
            if let Err(bad) = rows.add_level(&record) {
                let refused = rows.refuse(&record, bad);
                self.deeper.clear();
                return refused;
            }
        }
        let record = self.record(part);
        rows.take(&record, out).map(drop).or_else(|bad| rows.refuse(&record, bad))
    }

    /// Gives a part of a line with a book to `rows`.
    fn take_of_book(
        &mut self,
        part: Part,
        rows: &mut Rows,
        out: &mut Vec<Row>,
    ) -> Result<(), FeedError> {
        self.fill_cells(part.index());
        self.lists.iter().for_each(|lists| lists.fill(part, &mut self.cells));
        let record = self.cells();
        if matches!(part, Part::NoChange(_)) {
            rows.pass_update(&record);
            return Ok(());
        }
        rows.take(&record, out).map(drop).or_else(|bad| rows.refuse(&record, bad))
    }

    /// Gives a record of Alpaca's stream to `rows`.
    fn take_message(
        &mut self,
        message: Message,
        rows: &mut Rows,
        out: &mut Vec<Row>,
    ) -> Result<(), FeedError> {
        if let Message::Corrected(part) = message
            && rows.check_wanted(&self.message(Message::Original(part))).is_err()
        {
            return Ok(());
        }
        let Err(bad) = rows.take(&self.message(message), out) else { return Ok(()) };
        // A correction that cannot be read must not cancel its trade.
        if matches!((message, &bad), (Message::Corrected(_), Bad::Value(..))) {
            self.messages.pop();
        }
        rows.refuse(&self.cells(), bad)
    }

    fn message(&mut self, message: Message) -> Cells<'_> {
        self.fill_cells(message.part());
        self.stream.iter().for_each(|stream| stream.fill(message, &mut self.cells));
        self.cells()
    }

    /// A part of the line, with the values around it.
    fn record(&mut self, part: usize) -> Cells<'_> {
        self.fill_cells(part);
        self.cells()
    }

    fn cells(&self) -> Cells<'_> {
        Cells { text: &self.values.text, cells: &self.cells, line: self.lines + 1 }
    }

    fn fill_cells(&mut self, part: usize) {
        self.cells.fill(0..0);
        self.values.around(part).for_each(|value| self.cells[value.column] = value.text.clone());
    }
}

impl Reader for Json {
    fn step(&mut self, rows: &mut Rows, out: &mut Vec<Row>) -> Result<Step, FeedError> {
        if self.parts.is_empty() {
            let step = self.next_line(rows)?;
            if step != Step::Taken {
                return Ok(step);
            }
        }
        if let Some(part) = self.parts.pop() {
            self.take(part, rows, out)?;
        }
        // All levels of a line leave together, so that a batch does not end within a book.
        while let Some(part) = self.of_book.pop() {
            self.take_of_book(part, rows, out)?;
        }
        while let Some(message) = self.messages.pop() {
            self.take_message(message, rows, out)?;
        }
        if self.parts.is_empty() {
            self.buffer.take(self.bytes);
            self.lines += 1;
        }
        Ok(Step::Taken)
    }

    fn fill(&mut self, read: &mut dyn FnMut(&mut [u8]) -> io::Result<usize>) -> io::Result<()> {
        self.buffer.fill(read)
    }

    fn place(&self) -> Place {
        Place::Line(self.lines)
    }

    fn list_of(&self, column: usize) -> Option<usize> {
        let (list, index) = self.keys.paths.get(column)?.rsplit_once('.')?;
        index.parse::<usize>().ok().and(self.keys.paths.iter().position(|path| path == list))
    }

    fn growth(&self) -> Option<&Growth> {
        Some(&self.growth)
    }

    fn name(&self) -> FormatName {
        FormatName { format: "JSON Lines", details: String::new() }
    }
}
