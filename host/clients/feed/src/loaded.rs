//! A feed that was read to its end, so that no error can come after its first row is sent.

use zepto_rows::TickCount;

use crate::{Exchanges, Feed, FeedError, Notes, Progress, ProgressUnit, Row, Skipped};

/// Rows that are read at a time.
const BATCH_ROWS: usize = 4096;

/// All rows of a feed, in memory. It knows all their names from the start.
pub struct Loaded {
    ended: Box<dyn Feed>,
    rows: Vec<Row>,
    /// Where the batches of the feed ended, which is never within a record.
    ends: std::vec::IntoIter<usize>,
    given: usize,
}

impl Loaded {
    /// Reads a feed; `None` if it has more than `rows_max` rows.
    ///
    /// # Errors
    /// That of the feed.
    pub fn read(mut feed: Box<dyn Feed>, rows_max: usize) -> Result<Option<Self>, FeedError> {
        feed.forgo_positions();
        let (mut rows, mut ends) = (Vec::new(), Vec::new());
        while feed.next_batch(&mut rows, BATCH_ROWS)? > 0 {
            if rows.len() > rows_max {
                return Ok(None);
            }
            ends.push(rows.len());
        }
        Ok(Some(Self { ended: feed, rows, ends: ends.into_iter(), given: 0 }))
    }

    /// All rows, also those that were given out.
    pub fn rows(&self) -> &[Row] {
        &self.rows
    }
}

impl Feed for Loaded {
    fn names(&self) -> &[String] {
        self.ended.names()
    }

    fn next_batch(&mut self, out: &mut Vec<Row>, _: usize) -> Result<usize, FeedError> {
        let batch = self.given..self.ends.next().unwrap_or(self.given);
        self.given = batch.end;
        out.extend_from_slice(&self.rows[batch.clone()]);
        Ok(batch.len())
    }

    fn rows_expected(&self) -> Option<u64> {
        Some(self.rows.len() as u64)
    }

    fn progress(&self) -> Progress {
        Progress { done: self.given as u64, total: self.rows_expected(), unit: ProgressUnit::Rows }
    }

    fn skipped(&self) -> &Skipped {
        self.ended.skipped()
    }

    fn notes(&self) -> &Notes {
        self.ended.notes()
    }

    fn exchanges(&self) -> Option<&Exchanges> {
        self.ended.exchanges()
    }

    fn last_quote_ns(&self) -> Option<u64> {
        self.ended.last_quote_ns()
    }

    fn ticks_of_rows(&self) -> TickCount {
        self.ended.ticks_of_rows()
    }

    fn may_cancel_trades(&self) -> bool {
        self.ended.may_cancel_trades()
    }

    fn ignored_columns(&self) -> Vec<String> {
        self.ended.ignored_columns()
    }
}
