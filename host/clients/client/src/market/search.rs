//! What a client asks about the series of a book, before it reads the book's ticks.

use super::{BookKind, Venue};
use crate::query::{KindSet, Series, time_range};
use crate::scan::{Selection, TimeRange};
use crate::{Client, ClientError, Tick};
use zepto_core::Kind;
use zepto_market::{Beginning, Builder, Hole, Search, SeriesTicks, is_of_snapshot};
use zepto_store::reading::Flagged;

/// A series at the cut of a client.
pub(super) struct Remote<'a> {
    pub client: &'a Client,
    pub series: &'a Series,
}

impl Remote<'_> {
    pub fn selection(&self, kinds: KindSet, times: TimeRange) -> Selection {
        Selection { table: self.series.table, kinds, times, ..Selection::of(&*self.series.symbol) }
    }

    /// Searches for the beginning of the book at a time, with one request after another.
    pub async fn beginning(
        &self,
        to_ns: u64,
        kind: Option<BookKind>,
    ) -> Result<Beginning, ClientError> {
        Search { ticks: self, venue: self.client.counting.venue }.beginning(to_ns, kind).await
    }

    /// See [`Hole::is_continued`].
    pub async fn is_continued(
        &self,
        hole: &Hole,
        kind: Option<BookKind>,
    ) -> Result<bool, ClientError> {
        let later = self.selection(BookKind::needs(kind), time_range(hole.last_ns + 1..));
        let block = self.client.uncounted_scan(None, later).await?.next_block().await?;
        let mut ticks = block.iter().flat_map(|it| it.ticks()).map(|(_, tick)| tick).peekable();
        let Some(&first) = ticks.peek().filter(|it| it.sequence < hole.sequence) else {
            return Ok(false);
        };
        let mut builder = Builder::new(kind);
        let mut same_time = ticks.take_while(|it| it.event_time_ns == first.event_time_ns);
        let added = same_time.try_for_each(|tick| builder.add(&tick, &mut |_| ()));
        let book = added.and_then(|()| builder.end(u64::MAX, &mut |_| ()));
        Ok(!is_of_snapshot(&first) && !book.is_ok_and(|it| it.has_beginning()))
    }
}

impl SeriesTicks for Remote<'_> {
    type Error = ClientError;

    async fn last(
        &self,
        venue: Option<Venue>,
        kinds: KindSet,
        to_ns: u64,
    ) -> Result<Option<Tick>, ClientError> {
        let series = Series { kinds: Some(kinds), ..self.series.clone() };
        self.client.at_venue(venue).last(series, ..to_ns).await
    }

    async fn each_clear(
        &self,
        times: TimeRange,
        mut take: impl FnMut(Tick),
    ) -> Result<(), ClientError> {
        let selection = self.selection(KindSet::of(Kind::CLEAR), times);
        let mut scan = self.client.uncounted_scan(None, selection).await?;
        while let Some(block) = scan.next_block().await? {
            block.ticks().for_each(|(_, clear)| take(clear));
            block.recycle();
        }
        Ok(())
    }

    /// An owner of this release finds the beginning of such a book itself. Earlier ones cannot
    /// search for flags, so their books of orders are read from the first tick on.
    async fn first_ns(
        &self,
        _: KindSet,
        times: TimeRange,
        _: Flagged,
    ) -> Result<Option<u64>, ClientError> {
        Ok(Some(times.from_ns))
    }
}
