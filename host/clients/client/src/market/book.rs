//! The book at a time.

use super::live::StoredBook;
use super::source::OpenBook;
use super::{Book, BookKind, MarketError};
use crate::connection::ask::answer;
use crate::query::{KindSet, Series, time_range};
use crate::scan::{Scan, TimeRange};
use crate::subscriber::Position;
use crate::{Client, ClientError};
use core::ops::RangeTo;
use zepto_cluster::topology::mixtures::Mixture;
use zepto_core::Kind;
use zepto_core::limits::MIXTURES_MAX;
use zepto_market::{Builder, Follower};
use zepto_protocol::message::{Request, Response};

impl Client {
    /// The book from all ticks before a time; `..u64::MAX` takes all. It reads them from the
    /// owner's latest image of the book on. The kinds of the series do not count.
    ///
    /// # Errors
    /// Those of a [scan](Client::scan). Without a `kind`, also if the book would depend on it.
    /// [`ClientError::Gap`] unless the book [is sound](super::Flaws::is_sound).
    pub async fn book(
        &self,
        series: impl Into<Series>,
        before: RangeTo<u64>,
        kind: Option<BookKind>,
    ) -> Result<Book, MarketError> {
        self.bounded_book(series.into(), before, kind, usize::MAX).await
    }

    /// As [`Self::book`], with the [position](Scan::position) after the ticks of the book.
    ///
    /// # Errors
    /// As for [`Self::book`].
    pub async fn book_with_position(
        &self,
        series: impl Into<Series>,
        before: RangeTo<u64>,
        kind: Option<BookKind>,
    ) -> Result<(Book, Position), MarketError> {
        let (book, scan) = self.read_book(&series.into(), before, kind, usize::MAX).await?;
        Ok((book, scan.position()))
    }

    /// As [`Self::book`], with bounded memory: it fails once the book has more orders and levels
    /// than `most`.
    #[doc(hidden)]
    pub async fn bounded_book(
        &self,
        series: Series,
        before: RangeTo<u64>,
        kind: Option<BookKind>,
        most: usize,
    ) -> Result<Book, MarketError> {
        Ok(self.read_book(&series, before, kind, most).await?.0)
    }

    /// The book of all stored ticks; `None` if the owner has not reached the log's `index` or the
    /// sequence `end`.
    pub(crate) async fn stored_book(
        &self,
        series: &Series,
        chosen: Option<BookKind>,
        index: u64,
        end: u64,
    ) -> Result<Option<StoredBook>, ClientError> {
        // The cut of many symbols would never reach the subscriber.
        let client = Self { at_cut: None, ..self.clone() };
        let moment = TimeRange { from_ns: TimeRange::NO_END, to_ns: TimeRange::NO_END };
        let strict = Self { allows_gaps: false, ..client.clone() };
        let (opened, lacks_ticks) =
            match strict.open_book(series, KindSet::NONE, moment, chosen).await {
                // A live book has a state that says so.
                Err(ClientError::Gap(_)) => (
                    client.allowing_gaps().open_book(series, KindSet::NONE, moment, chosen).await?,
                    true,
                ),
                opened => (opened?, false),
            };
        let OpenBook { builder, mut scan, kind, mixed_ns } = opened;
        let (cut, _) = scan.part_of(None)?;
        let reached = cut.ends.first().map_or(0, |end| end.sequence);
        let awaited = if kind == chosen { KindSet::NONE } else { BookKind::changes(chosen) };
        if cut.index < index || reached < end {
            return Ok(None);
        }
        let follower = match build(&mut scan, builder.mixed_from(mixed_ns), usize::MAX).await {
            Ok(builder) => Follower::after(builder),
            Err(MarketError::Book(why)) => Err(why),
            Err(MarketError::Client(error)) => return Err(error),
        };
        // The next clear may begin a book that is whole.
        let awaited = if lacks_ticks { awaited.union(KindSet::of(Kind::CLEAR)) } else { awaited };
        let name = series.symbol.clone();
        Ok(Some(StoredBook { name, follower, end: reached, awaited, lacks_ticks }))
    }

    async fn read_book(
        &self,
        series: &Series,
        before: RangeTo<u64>,
        kind: Option<BookKind>,
        most: usize,
    ) -> Result<(Book, Scan), MarketError> {
        let times = time_range(before);
        let moment = TimeRange { from_ns: before.end, to_ns: before.end };
        let OpenBook { builder, mut scan, mixed_ns, .. } =
            self.open_book(series, KindSet::NONE, moment, kind).await?;
        let builder = build(&mut scan, builder.mixed_from(mixed_ns), most).await?;
        let book = builder.end(times.last_ns().unwrap_or(0), &mut |_| ())?;
        super::check_sound(book.flaws(), self.allows_gaps)?;
        Ok((book, scan))
    }

    /// Has the cluster keep the books that a feed has mixed, so that queries refuse them.
    ///
    /// # Errors
    /// The control log has not kept them.
    #[doc(hidden)]
    pub async fn note_mixtures(&self, all: &[Mixture]) -> Result<(), ClientError> {
        for some in all.chunks(MIXTURES_MAX) {
            answer!(self.ask(Request::NoteMixtures(some.to_vec())).await?, Response::Noted => ())?;
        }
        Ok(())
    }
}

/// Gives a builder all ticks of a scan. Fails once it has more orders and levels than `most`.
async fn build(scan: &mut Scan, mut builder: Builder, most: usize) -> Result<Builder, MarketError> {
    while builder.entries() <= most {
        let Some(block) = scan.next_block().await? else { return Ok(builder) };
        block.ticks().try_for_each(|(_, tick)| builder.add(&tick, &mut |_| ()))?;
        block.recycle();
    }
    let most = zepto_core::text::count(most as u64);
    let text = format!("the book has over {most} orders and levels; use `zepto-host query book`");
    Err(ClientError::Failed(text).into())
}
