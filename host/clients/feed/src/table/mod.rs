//! Feeds whose records have columns: CSV, JSON Lines, Parquet and data frames.
//!
//! A [`Reader`] knows how its format is stored, and nothing about ticks. Everything that gives a
//! record its meaning is here, once for all formats: which column has which value (`layout`), how
//! a record becomes rows (`rows`), and in which order they leave (`order`).
//!
//! Invariant: a column or file property that changes what a row means is never silently ignored. It
//! is used, or the feed fails with an error that names the flag to resolve it.

use std::io;

use zepto_rows::Value;

use crate::Vendor;
use crate::decimal;
use crate::error::{Fault, FeedError, Place, UnclearError};
use crate::file::{Account, Fact, Format, Share, Step};
use crate::growth::Growth;
use crate::position::Position;
use crate::{KindName, OnBadRow, Proposal, Row, Unfinished};
pub(crate) use batch::Batch;
pub use calendar::parse_zone;
pub(crate) use header::Header;
pub(crate) use layout::Layout;
pub(crate) use numbering::Numbering;
use order::Release;
pub(crate) use rows::{Input, Rows};

mod batch;
mod calendar;
pub(crate) mod column;
mod details;
pub(crate) mod distinct;
mod facts;
mod field_columns;
mod field_values;
mod header;
mod hourly;
mod kinds;
mod layout;
mod midnight;
mod numbering;
mod numbers;
mod order;
mod rows;
mod sales;
mod search;
mod sides;
mod spill;
mod symbols;
mod times;
mod totals;
pub(crate) mod typed;
mod vendors;
mod wide;

/// The values of one record, by column.
///
/// Every value has a text, as CSV would have it. A format with types also gives the usual values as
/// numbers, which must be those that the text would give.
pub(crate) trait Record {
    /// Where the record is.
    fn place(&self) -> Place;

    /// A value as text, without spaces around it; empty if it is missing.
    fn text(&self, column: usize) -> &[u8];

    /// Whether a value is missing.
    #[inline]
    fn is_empty(&self, column: usize) -> bool {
        self.text(column).is_empty()
    }

    /// A whole number without a sign.
    #[inline]
    fn whole(&self, column: usize) -> Option<u64> {
        decimal::parse_whole(self.text(column)).ok()
    }

    /// A number in units of 1e-9, if it is exact and known without the text.
    #[inline]
    fn units(&self, _column: usize) -> Option<i64> {
        None
    }

    /// The value for a field, if it is known without the text.
    #[inline]
    fn value(&self, _column: usize) -> Option<Value> {
        None
    }

    /// A timestamp in nanoseconds since 1970, and whether its zone is known to be UTC.
    #[inline]
    fn timestamp(&self, _column: usize) -> Option<(i64, bool)> {
        None
    }

    /// Whether a number is written with decimals, or has a type with decimals.
    fn has_point(&self, column: usize) -> bool {
        self.text(column).contains(&b'.')
    }
}

/// Why a record gave no rows.
#[derive(Debug)]
pub(crate) enum Bad {
    /// The value in this column is malformed.
    Value(Fault, usize),
    /// The record does not meet the user's condition with this index.
    Unwanted(usize),
    /// The feed ends, also if malformed rows are skipped.
    End(Box<FeedError>),
}

impl From<FeedError> for Bad {
    fn from(error: FeedError) -> Self {
        Self::End(Box::new(error))
    }
}

/// How `--dry-run` names a format. The name of a vendor goes between the two parts.
pub(crate) struct FormatName {
    pub(crate) format: &'static str,
    /// Such as the separator of CSV; may be empty.
    pub(crate) details: String,
}

/// The reader of one format.
pub(crate) trait Reader: Send {
    /// Gives the next record to `rows`.
    ///
    /// # Errors
    /// Every error ends the feed.
    fn step(&mut self, rows: &mut Rows, out: &mut Vec<Row>) -> Result<Step, FeedError>;

    /// As [`Format::run`]. Rows pass in the order of the file.
    #[inline]
    fn run(&mut self, _rows: &mut Rows, _out: &mut Vec<Row>, _room: usize) {}

    /// As [`Format::fill`], for a reader that asks for [`Step::More`].
    fn fill(&mut self, _read: &mut dyn FnMut(&mut [u8]) -> io::Result<usize>) -> io::Result<()> {
        Ok(())
    }

    /// As [`Format::place`].
    fn place(&self) -> Place;

    /// As [`Format::position`].
    fn position(&mut self) -> Option<Position> {
        None
    }

    /// Records so far, and in all, if progress is not measured in the bytes that were read.
    fn share(&self) -> Option<Share> {
        None
    }

    /// The column that has a whole list, if this one has one of its values.
    fn list_of(&self, _column: usize) -> Option<usize> {
        None
    }

    /// What is known about a last line without its end.
    fn growth(&self) -> Option<&Growth> {
        None
    }

    /// The name of the format.
    fn name(&self) -> FormatName;
}

/// The records of a reader as rows.
pub(crate) struct Table<R> {
    reader: R,
    rows: Rows,
    /// A read error that is deferred until the buffered rows have been emitted.
    error: Option<FeedError>,
}

impl<R: Reader> Table<R> {
    pub(crate) fn new(reader: R, rows: Rows) -> Self {
        Self { reader, rows, error: None }
    }

    /// A step while rows are held back, because the direction of the file is unknown or backward.
    #[inline(never)]
    fn step_held(&mut self, out: &mut Vec<Row>) -> Result<Step, FeedError> {
        match self.rows.release(out)? {
            Release::Released => return Ok(Step::Taken),
            Release::Ended => return Ok(Step::End),
            Release::Read => {}
        }
        if let Some(error) = self.error.take() {
            return Err(error);
        }
        let step = self.reader.step(&mut self.rows, out);
        let order = &mut self.rows.order;
        let goes_on = match step {
            Ok(Step::Taken) => order.decide_if_sampled().map(|()| true),
            Ok(Step::More) => Ok(order.pause()),
            Ok(Step::End) => order.end(true),
            // The ambiguity affects the buffered rows too, so they are not emitted.
            Err(FeedError::Unclear { .. }) => Ok(false),
            Err(_) => order.end(false),
        };
        if !goes_on.map_err(|error| self.rows.no_room(error))? {
            return step;
        }
        if self.rows.order.is_backward() && self.unfinished().is_some() {
            let reason = UnclearError::BackwardAndGrowing;
            return Err(self.rows.account.unclear(Place::Line(0), reason));
        }
        self.error = step.err();
        Ok(Step::Taken)
    }
}

impl<R: Reader> Format for Table<R> {
    #[inline]
    fn step(&mut self, out: &mut Vec<Row>) -> Result<Step, FeedError> {
        if self.rows.order.is_passing() && self.error.is_none() {
            let step = self.reader.step(&mut self.rows, out)?;
            if step == Step::End && self.rows.fields.is_some() {
                self.rows.check_scale()?;
            }
            Ok(step)
        } else {
            self.step_held(out)
        }
    }

    #[inline]
    fn run(&mut self, out: &mut Vec<Row>, room: usize) {
        if self.rows.order.is_passing() && self.error.is_none() {
            self.reader.run(&mut self.rows, out, room);
        }
    }

    fn fill(&mut self, read: &mut dyn FnMut(&mut [u8]) -> io::Result<usize>) -> io::Result<()> {
        self.reader.fill(read)
    }

    fn place(&self) -> Place {
        self.reader.place()
    }

    fn account(&self) -> &Account {
        &self.rows.account
    }

    fn position(&mut self) -> Option<Position> {
        // Options decide which rows are skipped and which sides of a quote changed, so the same
        // bytes may give other rows later. Such feeds use positions in rows instead.
        let Rows { options, layout, order, .. } = &self.rows;
        let is_certain = options.on_bad_row == OnBadRow::Fail
            && layout.quote.is_none()
            && !options.rewrites_rows();
        self.reader.position().filter(|_| is_certain && !order.is_backward())
    }

    fn reading(&self) -> u64 {
        self.rows.layout.reading(&self.rows.options)
    }

    fn share(&self) -> Option<Share> {
        self.rows.order.share().or_else(|| self.reader.share())
    }

    fn last_quote_ns(&self) -> Option<u64> {
        self.rows.books.last_ns()
    }

    fn proposal(&self) -> Proposal {
        self.rows
            .fields
            .as_ref()
            .map(|fields| fields.proposal(&self.rows.layout))
            .unwrap_or_default()
    }

    fn marks_cancelled_trades(&self) -> bool {
        let Layout { correction, vendor, .. } = &self.rows.layout;
        correction.is_some() && matches!(vendor, Some(Vendor::Massive | Vendor::Taq))
    }

    fn may_cancel_trades(&self) -> bool {
        self.rows.options.kind_names.iter().any(|name| name.kind == KindName::CANCEL)
    }

    fn unfinished(&self) -> Option<Unfinished> {
        self.reader.growth()?.unfinished()
    }

    fn ignored_columns(&self) -> Vec<String> {
        let layout = &self.rows.layout;
        let is_read = |column: usize| {
            layout.uses(column) || self.reader.list_of(column).is_some_and(|it| layout.uses(it))
        };
        let unread = layout.left.iter().filter(|column| !is_read(**column));
        unread.map(|column| layout.header.shown(*column)).collect()
    }

    fn facts(&self) -> Vec<Fact> {
        self.rows.facts(self.reader.name())
    }
}
