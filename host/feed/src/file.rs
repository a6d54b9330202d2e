//! The part of a feed that all formats share.
//!
//! A [`Format`] reads records from the input and makes rows of them. This module decides when to
//! read more input and when a feed has ended, and counts records that are not rows.

use std::io;

use super::error::{BadRow, Fault, FeedError, Place, Skipped, clip};
use super::names::{NameError, Names};
use super::position::Position;
use super::source::Source;
use super::{Feed, Notes, OnBadRow, Progress, ProgressUnit, Row};

/// How a feed is read: the name of a property and its value.
pub type Fact = (&'static str, String);

/// A feed whose input is in one format.
pub struct FileFeed<F> {
    source: Source,
    failed: bool,
    format: F,
}

/// One format's reader.
pub trait Format: Send {
    /// Reads the next record from the buffer. Records that are not rows are counted.
    ///
    /// # Errors
    /// Every error ends the feed.
    fn step(&mut self, out: &mut Vec<Row>) -> Result<Step, FeedError>;

    /// Reads more input into the buffer, with one call of `read`.
    ///
    /// # Errors
    /// Those of `read`.
    fn fill(&mut self, read: &mut dyn FnMut(&mut [u8]) -> io::Result<usize>) -> io::Result<()>;

    /// The place of the last record.
    fn place(&self) -> Place;

    /// The names in the file, and its skipped records.
    fn account(&self) -> &Account;

    /// The position behind the last record.
    fn position(&mut self) -> Position;

    /// How the input is read.
    fn facts(&self) -> Vec<Fact>;
}

/// The result of [`Format::step`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// A record was read.
    Taken,
    /// The buffer has no complete record: read more input.
    More,
    /// The input has ended.
    End,
}

impl<F: Format> FileFeed<F> {
    pub(super) fn new(source: Source, format: F) -> Self {
        Self { source, failed: false, format }
    }

    fn fill(&mut self) -> Result<(), FeedError> {
        let Self { source, format, .. } = self;
        let filled = format.fill(&mut |room| source.read(room));
        filled.map_err(|error| source.error(format.place(), error))
    }

    /// [`Feed::next_batch`] of a feed that has not failed.
    fn batch(&mut self, out: &mut Vec<Row>, max: usize) -> Result<(), FeedError> {
        let before = out.len();
        while out.len() - before < max {
            match self.format.step(out)? {
                Step::Taken => {}
                Step::End => break,
                // Return the rows so far before waiting for more input.
                Step::More if out.len() > before => break,
                Step::More => self.fill()?,
            }
        }
        Ok(())
    }
}

impl<F: Format> Feed for FileFeed<F> {
    fn names(&self) -> &[String] {
        self.format.account().names.as_slice()
    }

    fn next_batch(&mut self, out: &mut Vec<Row>, max: usize) -> Result<usize, FeedError> {
        if self.failed {
            return Err(FeedError::AfterError { file: self.format.account().file.clone() });
        }
        let before = out.len();
        let batch = self.batch(out, max);
        self.failed = batch.is_err();
        batch.map(|()| out.len() - before)
    }

    fn rows_expected(&self) -> Option<u64> {
        None
    }

    fn progress(&self) -> Progress {
        let done = self.source.bytes();
        Progress { done, total: self.source.total_bytes, unit: ProgressUnit::Bytes }
    }

    fn skipped(&self) -> &Skipped {
        &self.format.account().skipped
    }

    fn notes(&self) -> &Notes {
        &self.format.account().notes
    }

    fn position(&mut self) -> Option<Position> {
        Some(self.format.position())
    }

    fn facts(&self) -> Vec<Fact> {
        let mut facts = self.format.facts();
        if let Some(compression) = self.source.compression {
            facts.push(("compression", compression.to_owned()));
        }
        if self.source.is_utf_16 {
            facts.push(("encoding", "UTF-16".to_owned()));
        }
        facts
    }
}

/// The names in a file, and its skipped records.
pub struct Account {
    pub(super) file: String,
    on_bad_row: OnBadRow,
    pub(super) names: Names,
    skipped: Skipped,
    pub(super) notes: Notes,
}

impl Account {
    pub(super) fn new(file: String, on_bad_row: OnBadRow) -> Self {
        let (names, skipped, notes) = (Names::new(), Skipped::default(), Notes::default());
        Self { file, on_bad_row, names, skipped, notes }
    }

    /// The index of a name; `None` if the row that has it was refused.
    #[inline]
    pub(super) fn intern(&mut self, place: Place, name: &[u8]) -> Result<Option<u32>, FeedError> {
        match self.names.intern(name) {
            Ok(symbol) => Ok(Some(symbol)),
            Err(NameError::Fault(fault)) => self.refuse(place, fault, name).map(|()| None),
            Err(NameError::TooMany) => {
                Err(FeedError::TooManySymbols { file: self.file.clone(), place })
            }
        }
    }

    /// The index of a valid name.
    #[inline]
    pub(super) fn known(&mut self, name: &[u8]) -> Option<u32> {
        self.names.intern(name).ok()
    }

    /// Skips and counts a malformed row, or returns it as an error, as the user chose.
    #[cold]
    pub(super) fn refuse(
        &mut self,
        place: Place,
        fault: Fault,
        field: &[u8],
    ) -> Result<(), FeedError> {
        let bad = BadRow { place, fault, field: clip(field) };
        match self.on_bad_row {
            OnBadRow::Fail => Err(FeedError::Row { file: self.file.clone(), bad }),
            OnBadRow::Skip => {
                self.skipped.count(bad);
                Ok(())
            }
        }
    }
}
