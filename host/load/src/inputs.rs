//! The files of one command. Each is looked at before any row is sent.

use std::collections::BTreeMap;
use std::path::PathBuf;

use zepto_feed::{Direction, Feed, FeedError, Options, Place};

/// A file or a pipe that can be fed.
pub struct Input {
    /// Its path; `-` is standard input.
    pub path: PathBuf,
    /// Its length; `None` for a pipe.
    pub bytes: Option<u64>,
    /// The feed of a pipe, which can be opened only once. Files are closed until their turn.
    pipe: Option<Box<dyn Feed>>,
}

impl Input {
    /// Opens it. A pipe keeps the options with which it was found.
    ///
    /// # Errors
    /// Those of [`zepto_feed::open`].
    pub fn open(self, options: &Options) -> Result<Box<dyn Feed>, FeedError> {
        self.pipe.map_or_else(|| zepto_feed::open(&self.path, options), Ok)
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

/// Reads the beginning of each file. `empty` is told of those that have nothing, if there are
/// others: some vendors have an empty file for a day without trades.
///
/// # Errors
/// A file cannot be read or would be misread, or two files have one symbol of two exchanges.
pub fn check(
    files: Vec<PathBuf>,
    options: &Options,
    mut empty: impl FnMut(FeedError),
) -> Result<Vec<Input>, FeedError> {
    // The first row of a file that runs backward is known only when all of it was read.
    let forward = Options { direction: Some(Direction::Forward), ..options.clone() };
    let (mut inputs, mut exchanges, is_alone) = (Vec::new(), BTreeMap::new(), files.len() == 1);
    for path in files {
        let is_file = path.as_os_str() != "-" && path.is_file();
        let mut feed = match zepto_feed::open(&path, if is_file { &forward } else { options }) {
            Err(error @ FeedError::Empty { .. }) if !is_alone => {
                empty(error);
                continue;
            }
            feed => feed?,
        };
        if is_file {
            // Other errors come in their turn, behind the rows before them.
            if let Err(error @ FeedError::Unclear { .. }) = feed.next_batch(&mut Vec::new(), 1) {
                return Err(error);
            }
            note_exchanges(&*feed, &mut exchanges).map_err(|reason| {
                let file = path.display().to_string();
                FeedError::Unclear { file, place: Place::Line(0), reason }
            })?;
        }
        let bytes = feed.progress().total;
        inputs.push(Input { path, bytes, pipe: (!is_file).then_some(feed) });
    }
    Ok(inputs)
}

/// Adds the exchanges of a feed's symbols to those of earlier feeds.
fn note_exchanges(feed: &dyn Feed, earlier: &mut BTreeMap<String, Vec<u8>>) -> Result<(), String> {
    let Some(exchanges) = feed.exchanges() else { return Ok(()) };
    for (index, name) in feed.names().iter().enumerate() {
        let Some(exchange) = exchanges.of(index) else { continue };
        let first = earlier.entry(name.clone()).or_insert_with(|| exchange.to_vec());
        if !first.eq_ignore_ascii_case(exchange) {
            return Err(exchanges.conflict(name, exchange, Some(first)));
        }
    }
    Ok(())
}
