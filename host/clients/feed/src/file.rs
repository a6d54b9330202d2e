//! The part of a feed that all formats share.
//!
//! A [`Format`] reads records from the input and makes rows of them. This module decides when to
//! read more input and when a feed has ended, and counts records that are not rows.

use std::io;

use zepto_abi::Tick;
use zepto_rows::TickCount;

use super::error::{BadRow, DecoderError, Fault, FeedError, Place, Skipped, UnclearError, clip};
use super::names::{NameError, Names};
use super::position::{Position, RowDigest};
use super::source::Source;
use super::{Exchanges, Feed, Notes, OnBadRow, Progress, ProgressUnit, Proposal, Row, Unfinished};

/// How a feed is read: the name of a property and its value.
pub type Fact = (&'static str, String);

/// A feed whose input is in one format.
pub struct FileFeed<F> {
    /// `None` if the rows are in memory.
    source: Option<Source>,
    failed: bool,
    /// Whether it has given out a row.
    has_rows: bool,
    format: F,
    /// The checksum of the rows so far, for a format without positions in bytes. `None` if the
    /// caller wants no positions.
    digest: Option<RowDigest>,
}

/// Progress in records, for an input whose bytes do not show it.
#[derive(Clone, Copy, Default)]
pub(crate) struct Share {
    pub(crate) done: u64,
    pub(crate) all: u64,
}

/// One format's reader.
pub trait Format: Send {
    /// Reads the next record from the buffer. Records that are not rows are counted.
    ///
    /// # Errors
    /// Every error ends the feed.
    fn step(&mut self, out: &mut Vec<Row>) -> Result<Step, FeedError>;

    /// Fast path: parses consecutive records of the common form from the buffer, up to `room` rows.
    /// It must produce the same rows as [`Self::step`].
    #[inline]
    fn run(&mut self, _out: &mut Vec<Row>, _room: usize) {}

    /// Reads more input into the buffer, with one call of `read`.
    ///
    /// # Errors
    /// `read` fails.
    fn fill(&mut self, read: &mut dyn FnMut(&mut [u8]) -> io::Result<usize>) -> io::Result<()>;

    /// The place of the last record.
    fn place(&self) -> Place;

    /// The names in the file, and its skipped records.
    fn account(&self) -> &Account;

    /// The byte position after the last record; `None` if equal bytes do not guarantee equal rows.
    fn position(&mut self) -> Option<Position>;

    /// As [`Feed::reading`].
    fn reading(&self) -> u64;

    /// Rows so far, and in all, if the bytes that were read do not show the progress.
    fn share(&self) -> Option<Share> {
        None
    }

    /// As [`Feed::last_quote_ns`].
    fn last_quote_ns(&self) -> Option<u64> {
        None
    }

    /// As [`Feed::proposal`].
    fn proposal(&self) -> Proposal;

    /// As [`Feed::marks_cancelled_trades`].
    fn marks_cancelled_trades(&self) -> bool {
        false
    }

    /// As [`Feed::may_cancel_trades`].
    fn may_cancel_trades(&self) -> bool {
        false
    }

    /// As [`Feed::unfinished`].
    fn unfinished(&self) -> Option<Unfinished> {
        None
    }

    /// As [`Feed::ignored_columns`].
    fn ignored_columns(&self) -> Vec<String> {
        Vec::new()
    }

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
    pub(super) fn new(source: impl Into<Option<Source>>, format: F) -> Self {
        Self {
            source: source.into(),
            failed: false,
            has_rows: false,
            format,
            digest: Some(RowDigest::default()),
        }
    }

    fn fill(&mut self) -> Result<(), FeedError> {
        let Self { source: Some(source), format, .. } = self else { return Ok(()) };
        let filled = format.fill(&mut |room| source.read(room));
        filled.map_err(|error| source.error(format.place(), error))
    }

    /// [`Feed::next_batch`] of a feed that has not failed.
    fn batch(&mut self, out: &mut Vec<Row>, max: usize) -> Result<(), FeedError> {
        let before = out.len();
        while out.len() - before < max {
            match self.format.step(out)? {
                Step::Taken => self.format.run(out, max.saturating_sub(out.len() - before)),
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
        // The rows before such a time were at midnight, and were taken for dates.
        if let Err(FeedError::Unclear { reason, .. }) = &batch
            && matches!(**reason, UnclearError::NoZone)
            && !self.has_rows
        {
            out.truncate(before);
        }
        self.has_rows |= out.len() > before;
        if let Some(digest) = &mut self.digest
            && self.format.position().is_none()
        {
            digest.update(&out[before..], self.format.account().names.as_slice());
        }
        batch.map(|()| out.len() - before)
    }

    fn rows_expected(&self) -> Option<u64> {
        None
    }

    fn progress(&self) -> Progress {
        let Some(source) = &self.source else {
            let Share { done, all } = self.format.share().unwrap_or_default();
            return Progress { done, total: Some(all), unit: ProgressUnit::Rows };
        };
        let total = source.total_bytes;
        let done = match (self.format.share(), total) {
            (Some(Share { done: rows, all }), Some(total)) if rows < all => {
                (u128::from(total) * u128::from(rows) / u128::from(all)) as u64
            }
            (Some(_), Some(total)) => total,
            _ => source.bytes(),
        };
        Progress { done, total, unit: ProgressUnit::Bytes }
    }

    fn skipped(&self) -> &Skipped {
        &self.format.account().skipped
    }

    fn notes(&self) -> &Notes {
        &self.format.account().notes
    }

    fn position(&mut self) -> Option<Position> {
        let position = self.format.position().or(self.digest.as_ref().map(RowDigest::position));
        let position = position.filter(|_| self.has_rows || !self.failed);
        position.map(|position| position.toggled(self.reading()))
    }

    fn reading(&self) -> u64 {
        self.format.reading()
    }

    fn forgo_positions(&mut self) {
        self.digest = None;
    }

    fn exchanges(&self) -> Option<&Exchanges> {
        Some(&self.format.account().exchanges)
    }

    fn unfinished(&self) -> Option<Unfinished> {
        self.format.unfinished()
    }

    fn last_quote_ns(&self) -> Option<u64> {
        self.format.last_quote_ns()
    }

    fn ticks_of_rows(&self) -> TickCount {
        self.format.account().ticks_of_rows
    }

    fn proposal(&self) -> Proposal {
        self.format.proposal()
    }

    fn marks_cancelled_trades(&self) -> bool {
        self.format.marks_cancelled_trades()
    }

    fn may_cancel_trades(&self) -> bool {
        self.format.may_cancel_trades()
    }

    fn ignored_columns(&self) -> Vec<String> {
        self.format.ignored_columns()
    }

    fn facts(&self) -> Vec<Fact> {
        let mut facts = self.format.facts();
        let Some(source) = &self.source else { return facts };
        if let Some(compression) = source.compression {
            facts.push(("compression", compression.to_owned()));
        }
        if source.is_utf_16 {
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
    pub(super) exchanges: Exchanges,
    pub(super) skipped: Skipped,
    pub(super) notes: Notes,
    /// As [`Feed::ticks_of_rows`].
    ticks_of_rows: TickCount,
}

impl Account {
    pub(super) fn new(file: String, on_bad_row: OnBadRow) -> Self {
        Self {
            file,
            on_bad_row,
            names: Names::new(),
            exchanges: Exchanges::default(),
            skipped: Skipped::default(),
            notes: Notes::default(),
            ticks_of_rows: TickCount::default(),
        }
    }

    /// Appends the ticks of a row with fields, which has the symbol and the time of `key`.
    #[inline(always)]
    pub(super) fn emit_fields(&mut self, key: &Row, words: &[Option<u64>], out: &mut Vec<Row>) {
        let &Row { symbol, event_time_ns, .. } = key;
        let before = out.len();
        let key = Tick { symbol, event_time_ns, ..Tick::default() };
        zepto_rows::encode(&key, words, |tick| out.push(Row::of_fields(tick)));
        let ticks = (out.len() - before) as u64;
        self.ticks_of_rows.ticks += ticks;
        self.ticks_of_rows.parts += ticks - 1;
    }

    /// The index of a name; `None` if the row that has it was refused.
    #[inline]
    pub(super) fn intern(&mut self, place: Place, name: &[u8]) -> Result<Option<u32>, FeedError> {
        match self.names.intern(name) {
            Ok(symbol) => Ok(Some(symbol)),
            Err(NameError::Fault(fault)) => self.refuse(place, fault, name).map(|()| None),
            Err(NameError::TooMany) => Err(self.too_many(place)),
        }
    }

    #[cold]
    pub(super) fn too_many(&self, place: Place) -> FeedError {
        FeedError::TooManySymbols { file: self.file.clone(), place }
    }

    #[cold]
    pub(super) fn unclear(&self, place: Place, reason: UnclearError) -> FeedError {
        FeedError::Unclear { file: self.file.clone(), place, reason: Box::new(reason) }
    }

    /// The error of a decoder at this offset of the input.
    #[cold]
    pub(super) fn undecodable(&self, offset: u64, reason: DecoderError) -> FeedError {
        FeedError::Undecodable { file: self.file.clone(), place: Place::Byte(offset), reason }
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
        self.refuse_row(BadRow { place, fault, field: clip(field) })
    }

    /// As [`Self::refuse`], with a field that is escaped and clipped already.
    #[cold]
    pub(super) fn refuse_row(&mut self, bad: BadRow) -> Result<(), FeedError> {
        match self.on_bad_row {
            OnBadRow::Fail => Err(FeedError::Row { file: self.file.clone(), bad }),
            OnBadRow::Skip => {
                self.skipped.count(bad);
                Ok(())
            }
        }
    }
}
