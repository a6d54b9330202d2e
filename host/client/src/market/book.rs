//! The book at a time, and the search for the first tick that it needs.

use super::{Book, BookKind, MarketError};
use crate::query::{KindSet, Series, time_range};
use crate::scan::{Scan, Selection, TimeRange};
use crate::{Client, ClientError, Kind, Tick};
use core::ops::RangeTo;
use zepto_market::{Builder, effective_ns, is_of_snapshot};

impl Client {
    /// The book from all ticks before a time; `..u64::MAX` takes all. It reads them from the last
    /// beginning of the book on. The kinds of the series do not count.
    ///
    /// # Errors
    /// Those of a [scan](Client::scan). Without a `kind`, also if the book would depend on it.
    pub async fn book(
        &self,
        series: impl Into<Series>,
        before: RangeTo<u64>,
        kind: Option<BookKind>,
    ) -> Result<Book, MarketError> {
        let (series, times) = (series.into(), time_range(before));
        let mut scan = self.scan_book(&series, (before.end, before.end), kind).await?;
        let mut builder = Builder::new(kind);
        while let Some(block) = scan.next_block().await? {
            block.ticks().try_for_each(|(_, tick)| builder.add(&tick, &mut |_| ()))?;
            block.recycle();
        }
        Ok(builder.end(times.last_ns().unwrap_or(0), &mut |_| ())?)
    }

    /// The ticks that give the books from one time to another.
    pub(super) async fn scan_book(
        &self,
        series: &Series,
        (from_ns, to_ns): (u64, u64),
        kind: Option<BookKind>,
    ) -> Result<Scan, ClientError> {
        let search = Search { client: self, series };
        let from_ns = match kind {
            Some(BookKind::Top) => search.best_prices_ns(from_ns).await?,
            _ => search.clear_ns(from_ns).await?,
        };
        let selection = search.selection(BookKind::kinds(kind), TimeRange { from_ns, to_ns });
        self.uncounted_scan(None, selection).await
    }
}

/// Looks for the beginning of a book. Any earlier time gives the same book, so ticks that arrive
/// meanwhile do no harm.
struct Search<'a> {
    client: &'a Client,
    series: &'a Series,
}

impl Search<'_> {
    fn selection(&self, kinds: KindSet, times: TimeRange) -> Selection {
        Selection { table: self.series.table, kinds, times, ..Selection::of(&*self.series.symbol) }
    }

    async fn last(&self, kind: u8, to_ns: u64) -> Result<Option<Tick>, ClientError> {
        if to_ns == 0 {
            return Ok(None);
        }
        let times = time_range(..to_ns);
        let mut found = self.client.last_ticks(self.selection(KindSet::of(kind), times)).await?;
        Ok(found.pop().map(|(_, tick)| tick))
    }

    /// The time of the older one of the last bid and ask.
    async fn best_prices_ns(&self, to_ns: u64) -> Result<u64, ClientError> {
        let both = [self.last(Kind::BID, to_ns).await?, self.last(Kind::ASK, to_ns).await?];
        Ok(both.into_iter().flatten().map(|tick| tick.event_time_ns).min().unwrap_or(0))
    }

    /// The time of the last `clear` that has taken effect.
    async fn clear_ns(&self, to_ns: u64) -> Result<u64, ClientError> {
        let (times, mut before_ns) = (time_range(..to_ns), to_ns);
        while let Some(clear) = self.last(Kind::CLEAR, before_ns).await? {
            let time_ns = clear.event_time_ns;
            if !is_of_snapshot(&clear) {
                return Ok(time_ns);
            }
            if times.contains(effective_ns(&clear)) {
                return Ok(if self.precedes_its_orders(&clear).await? { time_ns } else { 0 });
            }
            before_ns = time_ns;
        }
        Ok(0)
    }

    /// Whether the clear of a snapshot has the time of its oldest order, as in Databento's files.
    /// Then an order of the snapshot has its time, and the last one before is none of them.
    async fn precedes_its_orders(&self, clear: &Tick) -> Result<bool, ClientError> {
        let is_own = |order: Tick| is_of_snapshot(&order) && order.sequence > clear.sequence;
        let (time_ns, after_ns) = (clear.event_time_ns, clear.event_time_ns.saturating_add(1));
        Ok(self.last(Kind::OTHER, after_ns).await?.is_some_and(is_own)
            && !self.last(Kind::OTHER, time_ns).await?.is_some_and(is_own))
    }
}
