//! The files of one command. Each is looked at before any row is sent.

use std::collections::BTreeMap;
use std::path::PathBuf;

use zepto_feed::{Direction, Feed, FeedError, Options, Origin, PipeCopy, Place, Row, UnclearError};

use crate::overlap::Overlap;
use crate::pump::BATCH_ROWS;
use crate::route::Choices;

/// A file, a pipe or a data frame that can be fed.
pub struct Input {
    /// What messages call it; `-` is standard input.
    pub name: String,
    /// The input's length, in the unit in which its feed reports progress; `None` for a pipe.
    pub length: Option<u64>,
    /// Its rows.
    pub rows: Rows,
}

/// The rows of an input.
pub enum Rows {
    /// The cluster keeps a feed position for the input, so each row is stored once. A file stays
    /// closed until it is fed.
    Remembered(Box<dyn Origin>),
    /// The cluster keeps no position for them.
    Unremembered(Box<dyn Origin>),
    /// An unremembered pipe. It stays open, because it can be opened only once.
    Open(Box<dyn Feed>),
}

impl Rows {
    /// Opens a feed of the rows. A pipe that is already open ignores `options`.
    ///
    /// # Errors
    /// Those of [`zepto_feed::open`].
    pub fn open(self, options: &Options) -> Result<Box<dyn Feed>, FeedError> {
        match self {
            Self::Remembered(origin) | Self::Unremembered(origin) => origin.open(options),
            Self::Open(feed) => Ok(feed),
        }
    }
}

/// The files that some paths stand for.
///
/// # Errors
/// Those of [`zepto_feed::files`].
pub fn files(paths: &[PathBuf]) -> Result<Vec<PathBuf>, FeedError> {
    let all: Result<Vec<_>, _> = paths.iter().map(|path| zepto_feed::files(path)).collect();
    all.map(|all| all.concat())
}

/// Validates the beginning of each file, and all of it if it has rows with fields. Among several
/// files, an empty file is skipped and reported to `empty`: some vendors deliver one for a day
/// without trades. A replacement reads each input twice, so in that mode a pipe is first copied in
/// full.
///
/// # Errors
/// A file cannot be read or would be misread, or two files have one symbol of two exchanges.
pub fn check(
    files: Vec<PathBuf>,
    Choices { options, overlap, .. }: &Choices,
    mut empty: impl FnMut(FeedError),
) -> Result<Vec<Input>, FeedError> {
    let forward = forward(options);
    let mut inputs = Vec::new();
    let mut exchanges = BTreeMap::new();
    let is_alone = files.len() == 1;
    for path in files {
        let is_file = path.as_os_str() != "-" && path.is_file();
        let needs_copy = !is_file && *overlap == Overlap::Replace;
        let copy = needs_copy.then(|| PipeCopy::of(&path)).transpose()?;
        let opened = match &copy {
            Some(copy) => copy.open(options),
            None => zepto_feed::open(&path, if is_file { &forward } else { options }),
        };
        let mut feed = match opened {
            Err(error @ FeedError::Empty { .. }) if !is_alone => {
                empty(error);
                continue;
            }
            feed => feed?,
        };
        if is_file && options.has_fields() {
            read_rows(&mut *feed, &|| false, &mut |_| ())?;
        } else if is_file {
            // The feed reports other errors later, after it has sent the rows before them.
            if let Err(error @ FeedError::Unclear { .. }) = feed.next_batch(&mut Vec::new(), 1) {
                return Err(error);
            }
            note_exchanges(&*feed, &mut exchanges).map_err(|reason| {
                let file = path.display().to_string();
                FeedError::Unclear { file, place: Place::Line(0), reason }
            })?;
        }
        let name = path.display().to_string();
        let length = feed.progress().total;
        let rows = match copy {
            Some(copy) => Rows::Unremembered(Box::new(copy)),
            None if is_file => Rows::Remembered(Box::new(path)),
            None => Rows::Open(feed),
        };
        inputs.push(Input { name, length, rows });
    }
    Ok(inputs)
}

/// Reads all rows, unless `is_stopped` ends that early.
///
/// # Errors
/// The first error that would end the feed.
pub fn check_rows(
    origin: &dyn Origin,
    options: &Options,
    is_stopped: &dyn Fn() -> bool,
) -> Result<(), FeedError> {
    read_rows(&mut *origin.open(&forward(options))?, is_stopped, &mut |_| ())
}

/// Gives all rows of an open feed to `each`, unless `is_stopped` ends that early.
pub(crate) fn read_rows(
    feed: &mut dyn Feed,
    is_stopped: &dyn Fn() -> bool,
    each: &mut impl FnMut(&Row),
) -> Result<(), FeedError> {
    feed.forgo_positions();
    let mut rows = Vec::new();
    while !is_stopped() && feed.next_batch(&mut rows, BATCH_ROWS)? > 0 {
        rows.iter().for_each(&mut *each);
        rows.clear();
    }
    Ok(())
}

/// Returns `options` set to read in file order. Otherwise a file in descending time order would
/// have to be read completely to yield its first row.
pub(crate) fn forward(options: &Options) -> Options {
    Options { direction: Some(Direction::Forward), ..options.clone() }
}

/// Adds the exchanges of a feed's symbols to those of earlier feeds.
fn note_exchanges(
    feed: &dyn Feed,
    earlier: &mut BTreeMap<String, Vec<u8>>,
) -> Result<(), Box<UnclearError>> {
    let Some(exchanges) = feed.exchanges() else { return Ok(()) };
    for (index, name) in feed.names().iter().enumerate() {
        let Some(exchange) = exchanges.of(index) else { continue };
        let first = earlier.entry(name.clone()).or_insert_with(|| exchange.to_vec());
        if !first.eq_ignore_ascii_case(exchange) {
            return Err(exchanges.conflict(name, exchange, Some(first)).into());
        }
    }
    Ok(())
}
