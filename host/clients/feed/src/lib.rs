//! Reads ticks from files and pipes (CSV, JSON Lines, Parquet, DBN, line protocol, or whatever a
//! [`Decoder`] reads), and from data frames.
//!
//! The caller reads a feed in batches. A feed uses a bounded amount of memory and skips nothing
//! silently: a malformed line or record ends it, or is counted by reason if the caller chose that.
//! It knows neither nodes nor symbol ids: [`Row::symbol`] is an index into the names of the feed,
//! which the caller maps to ids of the cluster.
//!
//! A [`Row`] here is one tick. For a table with [fields](Target), each record gives the ticks of
//! one of its rows.

#![forbid(unsafe_code)]

use std::fmt;
use std::io::Read;
use std::path::Path;

mod archive;
mod books;
mod buffer;
mod condition;
pub mod csv;
pub mod dbn;
pub mod decimal;
mod decoder;
pub mod error;
mod exchanges;
mod file;
mod filters;
mod flag;
mod folder;
mod frame;
pub mod generate;
mod growth;
mod json;
pub mod line_protocol;
mod loaded;
mod names;
pub mod notes;
mod options;
mod origin;
mod parquet;
mod pipe;
mod position;
mod proposal;
mod publishers;
mod rules;
mod source;
mod table;

pub use condition::{Condition, MalformedCondition};
pub use decoder::{Decoder, Decoding, PluginFailure};
pub use error::{
    BadRow, DecoderError, Fault, FeedError, HeaderError, Place, Skipped, UnclearError,
};
pub use exchanges::Exchanges;
pub use file::Fact;
pub use flag::Flag;
pub use folder::files;
pub use frame::Frame;
pub use generate::GeneratedFeed;
pub use growth::{SETTLES_AFTER, Unfinished};
pub use loaded::Loaded;
pub use notes::Notes;
pub use options::{
    Clock, Column, Direction, EmptySide, KindName, OnBadRow, Options, Role, Target, Unit,
    UnknownRole, Vendor,
};
pub use origin::Origin;
pub use pipe::PipeCopy;
pub use position::{Found, Position};
pub use proposal::{Proposal, propose};
pub use rules::Rules;
pub use table::parse_zone;

use xxhash_rust::xxh3::xxh3_64;
use zepto_abi::Tick;
use zepto_market::{Extras, word};

use dbn::DbnFeed;
use source::{Content, Source, Treatment};

/// Opens a file; the path `-` is standard input. The first bytes determine format and compression,
/// not the name.
///
/// # Errors
/// Every [`FeedError`] that says "Nothing was read", and those of reading.
pub fn open(path: &Path, options: &Options) -> Result<Box<dyn Feed>, FeedError> {
    start(Source::open(path, options.treatment())?, Some(path), options)
}

/// Reads from any reader. Errors call it `file`.
///
/// # Errors
/// As [`open`].
pub fn from_reader(
    file: &str,
    reader: impl Read + Send + 'static,
    options: &Options,
) -> Result<Box<dyn Feed>, FeedError> {
    start(Source::new(file, Box::new(reader), options.treatment())?, None, options)
}

/// Reads bytes that are in memory, as a file. Errors call it `file`.
///
/// # Errors
/// As [`open`].
pub fn from_bytes(
    file: &str,
    bytes: impl AsRef<[u8]> + Send + 'static,
    options: &Options,
) -> Result<Box<dyn Feed>, FeedError> {
    start(Source::of_bytes(file, bytes, options.treatment())?, None, options)
}

/// Decompresses bytes of gzip or zstd, and returns others as they are. It returns `None` if they
/// become more than `bytes_max`, or are compressed twice.
///
/// # Errors
/// They are damaged.
pub fn unpack(
    file: &str,
    bytes: bytes::Bytes,
    bytes_max: usize,
) -> Result<Option<bytes::Bytes>, FeedError> {
    let open = |bytes: &bytes::Bytes| Source::of_bytes(file, bytes.clone(), Treatment::Raw);
    let mut source = open(&bytes)?;
    if source.compression.is_none() {
        return Ok(Some(bytes));
    }
    let Some(plain) = source.read_all(bytes_max)?.map(Into::into) else { return Ok(None) };
    Ok(open(&plain)?.compression.is_none().then_some(plain))
}

fn start(
    source: Source,
    path: Option<&Path>,
    options: &Options,
) -> Result<Box<dyn Feed>, FeedError> {
    if options.measurement.is_some() && source.content != Content::LineProtocol {
        return Err(FeedError::header(source.file, HeaderError::MeasurementUnused));
    }
    if let Some(decoder) = &options.decoder {
        return Ok(Box::new(decoder::start(source, &**decoder, options)?));
    }
    Ok(match source.content {
        Content::Csv => Box::new(csv::start(source, options)?),
        Content::Json => Box::new(json::start(source, options)?),
        Content::LineProtocol => Box::new(line_protocol::start(source, None, options)?),
        Content::Dbn => Box::new(DbnFeed::start(source, options)?),
        Content::Parquet => Box::new(parquet::start(source, path, options)?),
    })
}

/// One market event of a feed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Row {
    /// Time of the event in nanoseconds since 1970.
    pub event_time_ns: u64,
    /// Time of receipt by the recorder in nanoseconds since 1970, or zero.
    pub receive_time_ns: u64,
    /// Index into [`Feed::names`].
    pub symbol: u32,
    /// One of [`zepto_abi::Kind`].
    pub kind: u8,
    /// Price in units of 1e-9.
    pub price: i64,
    /// Size in units of 1e-9. Zero means that a price level is gone.
    pub size: u64,
    /// Bits of the source, or zero. See [`dbn`] for Databento's files.
    pub flags: u8,
    /// The second user word: what [the tick says it is](zepto_market::word), or zero.
    pub word: u64,
    /// The first user word of a tick that was exported; see [`Options::keeps_first_word`].
    pub first_word: Option<u64>,
    /// What the first user word gets beside the row's number.
    pub extras: Extras,
}

impl Row {
    /// The tick of the row with this number, which is also its sequence. It is in table 0, and its
    /// symbol is the index of its name.
    #[inline]
    pub fn tick(&self, number: u64) -> Tick {
        let Self { event_time_ns, receive_time_ns, symbol, kind, flags, price, size, .. } = *self;
        let is_marked = word::parts(self.word).0 != 0;
        let own = if is_marked { self.extras.word(number) } else { number };
        Tick {
            sequence: number,
            event_time_ns,
            receive_time_ns,
            symbol,
            table: 0,
            kind,
            flags,
            price,
            size,
            user: [self.first_word.unwrap_or(own), self.word],
        }
    }

    /// The row of a tick that carries the values of fields.
    #[inline(always)]
    fn of_fields(tick: Tick) -> Self {
        let Tick { event_time_ns, receive_time_ns, symbol, kind, flags, price, size, .. } = tick;
        let [first, word] = tick.user;
        let first_word = Some(first);
        let extras = Extras::default();
        Self {
            event_time_ns,
            receive_time_ns,
            symbol,
            kind,
            price,
            size,
            flags,
            word,
            first_word,
            extras,
        }
    }

    /// The first user word if it carries fields, and otherwise zero. Only then is it in checksums.
    #[inline]
    fn field_word(&self) -> u64 {
        self.first_word.filter(|_| zepto_rows::is_of_row(&self.tick(0))).unwrap_or(0)
    }

    /// A checksum of the row. The cluster stores it, so it must not change between releases.
    fn checksum(&self, names: &[String]) -> u64 {
        let Self { event_time_ns, receive_time_ns, symbol, kind, price, size, flags, word, .. } =
            *self;
        let name = names.get(symbol as usize).map_or("", String::as_str);
        let numbers = [event_time_ns, receive_time_ns, price as u64, size, word];
        let bytes = numbers.iter().flat_map(|number| number.to_le_bytes());
        let bytes = bytes.chain([kind, flags]).chain(name.bytes());
        xxh3_64(&bytes.collect::<Vec<u8>>()) ^ self.field_word()
    }
}

/// A source of rows.
pub trait Feed: Send {
    /// The names so far, in order of appearance. A batch may append names, and none is removed.
    fn names(&self) -> &[String];

    /// Appends up to `max` rows to `out`, and returns their number. The rows of one record stay
    /// together, so there may be more. Zero is the end of the feed. Fewer than `max` is not:
    /// a feed returns the rows that it has instead of waiting for more. On a silent pipe, the call
    /// blocks until the first row arrives.
    ///
    /// # Errors
    /// Rows before the error are in `out`. Every error is final: the next call returns
    /// [`FeedError::AfterError`].
    fn next_batch(&mut self, out: &mut Vec<Row>, max: usize) -> Result<usize, FeedError>;

    /// The number of all rows, if it is known beforehand.
    fn rows_expected(&self) -> Option<u64>;

    /// How much of the feed was read.
    fn progress(&self) -> Progress;

    /// Malformed lines or records that were skipped. Empty with [`OnBadRow::Fail`].
    fn skipped(&self) -> &Skipped;

    /// Counts of other records that are not rows.
    fn notes(&self) -> &Notes;

    /// The position behind the last row; `None` if the feed has no bytes.
    fn position(&mut self) -> Option<Position> {
        None
    }

    /// Identifies the oldest [`Rules`] that are sure to give the same rows. The number
    /// is mixed into position checksums, so that a feed resumes only under the same rules.
    fn reading(&self) -> u64 {
        0
    }

    /// Skips the row checksum, for a caller that never asks for a [`position`](Self::position).
    fn forgo_positions(&mut self) {}

    /// The exchange of each name, as far as the feed says it.
    fn exchanges(&self) -> Option<&Exchanges> {
        None
    }

    /// The latest quote time so far, including unchanged quotes, which produce no row.
    fn last_quote_ns(&self) -> Option<u64> {
        None
    }

    /// The ticks so far that belong to rows with fields.
    fn ticks_of_rows(&self) -> zepto_rows::TickCount {
        zepto_rows::TickCount::default()
    }

    /// For [`Target::Unknown`]: the fields that would hold the values so far.
    fn proposal(&self) -> Proposal {
        Proposal::default()
    }

    /// Whether its rows of the kind `other` are trades that were cancelled or corrected.
    fn marks_cancelled_trades(&self) -> bool {
        false
    }

    /// Whether a row may [cancel](word::mark::TRADE_CANCELLED) a trade of an earlier row or input.
    fn may_cancel_trades(&self) -> bool {
        false
    }

    /// The last line, if it was left out; see [`Options::may_grow`].
    fn unfinished(&self) -> Option<Unfinished> {
        None
    }

    /// The columns that are not read, although the user has not asked to ignore them.
    fn ignored_columns(&self) -> Vec<String> {
        Vec::new()
    }

    /// How the feed is read, such as the columns that were recognised.
    fn facts(&self) -> Vec<Fact> {
        Vec::new()
    }
}

/// How much of a feed was read, for a progress bar.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Progress {
    /// Bytes read from the file (compressed, if it is), or rows generated.
    pub done: u64,
    /// The value of `done` at the end; `None` for a pipe.
    pub total: Option<u64>,
    /// The unit of `done` and `total`.
    pub unit: ProgressUnit,
}

/// The unit of a [`Progress`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProgressUnit {
    /// Bytes of the file.
    Bytes,
    /// Rows.
    Rows,
}

impl fmt::Display for ProgressUnit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Bytes => "bytes",
            Self::Rows => "rows",
        })
    }
}
