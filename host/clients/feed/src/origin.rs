//! Input that can be read more than once, so that its feed can continue an earlier one.

use std::path::{Path, PathBuf};

use jiff::civil::Time;

use crate::position::{self, Found, Position};
use crate::source::{Content, Source, Treatment};
use crate::{Feed, FeedError, Options, Place, Rules};

/// A regular file, or a data frame. Its calls have the errors of [`open`](crate::open).
pub trait Origin: Send + Sync {
    /// Opens a feed at the start of the input.
    fn open(&self, options: &Options) -> Result<Box<dyn Feed>, FeedError>;

    /// The path of the input, if it is a file.
    fn path(&self) -> Option<&Path> {
        None
    }

    /// The furthest of `positions` whose checksum matches the input's bytes up to that position.
    fn furthest_in_bytes(&self, _positions: &[Position]) -> Result<Option<Found>, FeedError> {
        Ok(None)
    }

    /// The furthest of `positions` that match a prefix of the input. For each set of [`Rules`], the
    /// result has at most one position in rows and one in bytes.
    fn furthest(&self, options: &Options, positions: &[Position]) -> Result<Vec<Found>, FeedError> {
        if positions.is_empty() {
            return Ok(Vec::new());
        }
        let mut reading = self.open(options)?.reading();
        let mut all = furthest_of(self, options, reading, positions)?;
        // Try earlier rules only if their release could have begun this feed: it has read the file,
        // with the levels that `depth` asks for.
        let has_levels = options.depth && Rules::ALL.iter().any(|rules| rules.has_levels(reading));
        for rules in Rules::ALL.into_iter().filter(|rules| *rules < options.rules) {
            let earlier = options.with_rules(rules);
            if let Ok(own) = self.open(&earlier).map(|feed| feed.reading())
                && own != reading
                && rules.has_levels(own) == has_levels
            {
                reading = own;
                let found = furthest_of(self, &earlier, reading, positions)?;
                all.extend(found.into_iter().map(|at| Found { rules, ..at }));
            }
        }
        Ok(all)
    }

    /// A checksum of the first row; `None` if there is none, or if it is malformed. It identifies
    /// the input in the cluster and must be stable across releases, so it takes the oldest
    /// rules that can parse the row.
    fn first_row(&self, options: &Options) -> Result<Option<u64>, FeedError> {
        let of = |mut feed: Box<dyn Feed>| {
            let mut rows = Vec::new();
            feed.next_batch(&mut rows, 1).ok()?;
            rows.first().map(|row| row.checksum(feed.names()))
        };
        let by = |rules| self.open(&options.with_rules(rules)).ok().and_then(of);
        match by(Rules::Unmarked).or_else(|| by(Rules::OneBook)) {
            None => self.open(options).map(of),
            found => Ok(found),
        }
    }
}

/// [`Origin::furthest`] for one set of rules.
fn furthest_of(
    origin: &(impl Origin + ?Sized),
    options: &Options,
    reading: u64,
    positions: &[Position],
) -> Result<Vec<Found>, FeedError> {
    let (in_rows, in_bytes): (Vec<_>, Vec<_>) =
        positions.iter().map(|at| at.toggled(reading)).partition(Position::counts_rows);
    let mut found = None;
    if !in_rows.is_empty() {
        found = position::furthest_in_rows(&in_rows, &mut *origin.open(options)?);
        if reading == 0 && options.date.is_some() && options.day_start.is_none() {
            // Earlier releases gave all rows the same date. Try that rule too, to resume their
            // feeds.
            let one_day = Options { day_start: Some(Time::midnight()), ..options.clone() };
            let earlier = position::furthest_in_rows(&in_rows, &mut *origin.open(&one_day)?);
            found = found.into_iter().chain(earlier).max_by_key(|at| at.position);
        }
    }
    let by_bytes =
        if options.rewrites_rows() { None } else { origin.furthest_in_bytes(&in_bytes)? };
    let all = found.into_iter().chain(by_bytes);
    Ok(all.map(|at| Found { position: at.position.toggled(reading), ..at }).collect())
}

impl Origin for PathBuf {
    fn open(&self, options: &Options) -> Result<Box<dyn Feed>, FeedError> {
        crate::open(self, options)
    }

    fn path(&self) -> Option<&Path> {
        Some(self)
    }

    fn furthest_in_bytes(&self, positions: &[Position]) -> Result<Option<Found>, FeedError> {
        let mut source = Source::open(self, Treatment::ByContent)?;
        let found = position::furthest(positions, |room| {
            let read = source.read(room);
            read.map_err(|error| source.error(Place::Line(0), error))
        })?;
        let is_text = source.content == Content::Csv;
        Ok(found.map(|at| Found { is_inside_line: is_text && at.is_inside_line, ..at }))
    }
}
