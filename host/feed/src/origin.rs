//! Input that can be read more than once, so that its feed can continue an earlier one.

use std::path::PathBuf;

use jiff::civil::Time;

use crate::position::{self, Found, Position};
use crate::source::{Content, Source};
use crate::{Feed, FeedError, Options, Place};

/// A regular file, or a data frame. Its calls have the errors of [`open`](crate::open).
pub trait Origin: Send + Sync {
    /// Begins to read it.
    fn open(&self, options: &Options) -> Result<Box<dyn Feed>, FeedError>;

    /// The furthest of some positions whose bytes it begins with.
    fn furthest_in_bytes(&self, _positions: &[Position]) -> Result<Option<Found>, FeedError> {
        Ok(None)
    }

    /// The furthest of some positions that it begins with: one of those that count rows, and one of
    /// those that count bytes.
    fn furthest(&self, options: &Options, positions: &[Position]) -> Result<Vec<Found>, FeedError> {
        let (in_rows, in_bytes): (Vec<_>, Vec<_>) =
            positions.iter().partition(|at| at.counts_rows());
        let mut all = Vec::new();
        if !in_rows.is_empty() {
            all.extend(position::furthest_in_rows(&in_rows, &mut *self.open(options)?));
            if options.date.is_some() && options.day_start.is_none() {
                // Earlier releases gave all rows one date. Their feeds continue, too.
                let one_day = Options { day_start: Some(Time::midnight()), ..options.clone() };
                let earlier = position::furthest_in_rows(&in_rows, &mut *self.open(&one_day)?);
                all = Vec::from_iter(all.into_iter().chain(earlier).max_by_key(|at| at.position));
            }
        }
        all.extend(self.furthest_in_bytes(&in_bytes)?);
        Ok(all)
    }

    /// A checksum of the first row; `None` if there is none, or if it is malformed.
    fn first_row(&self, options: &Options) -> Result<Option<u64>, FeedError> {
        let (mut feed, mut rows) = (self.open(options)?, Vec::new());
        if feed.next_batch(&mut rows, 1).is_err() {
            return Ok(None);
        }
        Ok(rows.first().map(|row| row.checksum(feed.names())))
    }
}

impl Origin for PathBuf {
    fn open(&self, options: &Options) -> Result<Box<dyn Feed>, FeedError> {
        crate::open(self, options)
    }

    fn furthest_in_bytes(&self, positions: &[Position]) -> Result<Option<Found>, FeedError> {
        let mut source = Source::open(self)?;
        let found = position::furthest(positions, |room| {
            let read = source.read(room);
            read.map_err(|error| source.error(Place::Line(0), error))
        })?;
        let is_text = source.content == Content::Csv;
        Ok(found.map(|at| Found { is_inside_line: is_text && at.is_inside_line, ..at }))
    }
}
