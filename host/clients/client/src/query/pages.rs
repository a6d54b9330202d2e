//! The ticks of a series, page by page.

use super::{KindSet, Position, Selection, Series, mismatch};
use crate::message::{PartialResult, SeriesQuery};
use crate::{Client, ClientError};
use core::ops::RangeBounds;
use zepto_core::Tick;
use zepto_core::limits::RANGE_ROWS_MAX;

/// Reads ticks in the order of event time and sequence. It holds one page at a time.
#[derive(Clone, Debug)]
pub struct Ticks {
    selection: Selection,
    after: Option<Position>,
    /// Ticks that the caller still wants.
    left: u64,
    has_more: bool,
}

/// Some ticks, and where the next ones begin.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TickPage {
    /// The ticks, in order.
    pub ticks: Vec<Tick>,
    /// The position after which the next page begins; `None` in the last page.
    pub next: Option<Position>,
}

impl Client {
    /// The ticks of a range. Nothing is asked before the first page.
    ///
    /// ```no_run
    /// # async fn example(client: zepto_client::Client) -> Result<(), zepto_client::ClientError> {
    /// let mut ticks = client.ticks("ES", ..).limit(1_000_000);
    /// while let Some(page) = ticks.next_page().await? {
    ///     page.iter().for_each(|tick| println!("{} {}", tick.event_time_ns, tick.price));
    /// }
    /// # Ok(()) }
    /// ```
    pub fn ticks(&self, series: impl Into<Series>, range: impl RangeBounds<u64>) -> Ticks {
        let selection = Selection::new(self, series.into(), range);
        Ticks { selection, after: None, left: u64::MAX, has_more: true }
    }
}

impl Ticks {
    /// Ends after this many ticks.
    #[must_use]
    pub fn limit(self, ticks: u64) -> Self {
        Self { left: ticks, ..self }
    }

    /// Whether ticks may follow those that were returned.
    pub fn has_more(&self) -> bool {
        self.has_more
    }

    /// The next page, which may be empty; `None` after the last one. After an error, the same page
    /// can be asked for again.
    pub async fn next_page(&mut self) -> Result<Option<Vec<Tick>>, ClientError> {
        if self.left == 0 || !self.has_more {
            return Ok(None);
        }
        // The owner sends all kinds and the client filters them, so a filtered read asks for full
        // pages.
        let is_all = self.selection.series.kinds.is_none_or(|kinds| kinds == KindSet::ALL);
        let limit = if is_all { self.left } else { u64::MAX }.min(RANGE_ROWS_MAX as u64);
        let TickPage { mut ticks, next } = self.page_after(self.after, limit as u32).await?;
        self.after = next;
        self.has_more = next.is_some() || ticks.len() as u64 > self.left;
        ticks.truncate(usize::try_from(self.left).unwrap_or(usize::MAX));
        self.left -= ticks.len() as u64;
        Ok(Some(ticks))
    }

    /// The page after a position, or the first one, for a caller that keeps the position itself.
    /// `limit` counts ticks of all kinds.
    pub async fn page_after(
        &self,
        after: Option<Position>,
        limit: u32,
    ) -> Result<TickPage, ClientError> {
        let query = SeriesQuery::Range { after, limit };
        let PartialResult::Range { ticks, next } = self.selection.ask(query).await? else {
            return Err(mismatch());
        };
        // A page that does not advance would be asked for again and again.
        if next.is_some() && next <= after {
            return Err(mismatch());
        }
        Ok(TickPage { ticks: self.selection.ticks(&ticks), next })
    }
}
