//! The book at a time.

use super::live::StoredBook;
use super::search::Search;
use super::{Book, BookKind, MarketError};
use crate::connection::ask::{answer, if_supported};
use crate::query::{KindSet, Series, time_range};
use crate::scan::{Scan, TimeRange};
use crate::subscriber::Position;
use crate::{Client, ClientError, Kind};
use core::ops::RangeTo;
use zepto_cluster::topology::deletions::Deletion;
use zepto_cluster::topology::mixtures::Mixture;
use zepto_core::limits::MIXTURES_MAX;
use zepto_market::{Builder, Follower, Hole};
use zepto_protocol::message::{Request, Response};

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
        let mut kind = chosen;
        let moment = TimeRange { from_ns: TimeRange::NO_END, to_ns: TimeRange::NO_END };
        let (mut scan, holes) = self.scan_book(series, KindSet::NONE, moment, &mut kind).await?;
        let (cut, _) = scan.part_of(None)?;
        let reached = cut.ends.first().map_or(0, |end| end.sequence);
        let awaited = if kind == chosen { KindSet::NONE } else { BookKind::changes(chosen) };
        // The first tick of the chosen kind may have come between the choice and the cut.
        let search = Search { client: self, series };
        let is_choice_old =
            kind != chosen && search.last(awaited, TimeRange::NO_END).await?.is_some();
        if cut.index < index || reached < end || is_choice_old {
            return Ok(None);
        }
        let follower = match build(&mut scan, self.builder(kind, holes), usize::MAX).await {
            Ok(builder) => Follower::after(builder),
            Err(MarketError::Book(why)) => Err(why),
            Err(MarketError::Client(error)) => return Err(error),
        };
        Ok(Some(StoredBook { name: series.symbol.clone(), follower, end: reached, awaited }))
    }

    async fn read_book(
        &self,
        series: &Series,
        before: RangeTo<u64>,
        mut kind: Option<BookKind>,
        most: usize,
    ) -> Result<(Book, Scan), MarketError> {
        let times = time_range(before);
        let moment = TimeRange { from_ns: before.end, to_ns: before.end };
        let (mut scan, holes) = self.scan_book(series, KindSet::NONE, moment, &mut kind).await?;
        let builder = self.builder(kind, holes).mixed_from(self.mixed_ns(series, &scan).await?);
        let builder = build(&mut scan, builder, most).await?;
        Ok((builder.end(times.last_ns().unwrap_or(0), &mut |_| ())?, scan))
    }

    /// Scans the ticks needed to build the book throughout a time range, plus ticks of the kinds in
    /// `more`, and returns the deletions that affect them. Resets `kind` to `None` if the symbol
    /// has no ticks for that kind of book.
    #[doc(hidden)]
    pub async fn scan_book(
        &self,
        series: &Series,
        more: KindSet,
        TimeRange { from_ns, to_ns }: TimeRange,
        kind: &mut Option<BookKind>,
    ) -> Result<(Scan, Vec<Hole>), ClientError> {
        let search = Search { client: self, series };
        if let Some(chosen) = *kind
            && search.last(BookKind::changes(Some(chosen)), TimeRange::NO_END).await?.is_none()
        {
            *kind = None;
        }
        let from_ns = search.first_ns(from_ns, *kind).await?;
        let kinds = book_kinds(*kind);
        let selection = search.selection(kinds.union(more), TimeRange { from_ns, to_ns });
        let scan = self.uncounted_scan(None, selection).await?;
        let mut holes = self.holes(series, &scan).await?;
        for hole in holes.iter_mut().filter(|it| it.last_ns < to_ns && it.kinds.intersects(kinds)) {
            hole.is_continued = search.is_continued(hole, kinds, *kind).await?;
        }
        Ok((scan, holes))
    }

    /// A builder for the results of [`Self::scan_book`].
    pub(super) fn builder(&self, kind: Option<BookKind>, holes: Vec<Hole>) -> Builder {
        Builder::new(kind).with_holes(holes).at_venue(self.counting.venue)
    }

    /// The first time at which a feed has mixed the book that a scan has the ticks of.
    pub(super) async fn mixed_ns(
        &self,
        series: &Series,
        scan: &Scan,
    ) -> Result<Option<u64>, ClientError> {
        let Some((symbol, applied)) = self.symbol_and_index(series, scan).await? else {
            return Ok(None);
        };
        let asked = self.ask(Request::Mixtures { table: series.table, symbol, applied }).await;
        let Some(response) = if_supported(asked)? else { return Ok(None) };
        let TimeRange { from_ns, to_ns } = scan.selection().times;
        let all = answer!(response, Response::Mixtures(all) => all)?.into_iter();
        Ok(all
            .filter(|it| it.last_ns >= from_ns && it.first_ns < to_ns)
            .map(|it| it.first_ns)
            .min())
    }

    /// Has the cluster keep the books that a feed has mixed, so that queries warn of them. An older
    /// cluster keeps none.
    ///
    /// # Errors
    /// The control log has not kept them.
    #[doc(hidden)]
    pub async fn note_mixtures(&self, all: &[Mixture]) -> Result<(), ClientError> {
        for some in all.chunks(MIXTURES_MAX) {
            let asked = self.ask(Request::NoteMixtures(some.to_vec())).await;
            let Some(response) = if_supported(asked)? else { break };
            if !matches!(response, Response::Version { .. }) {
                answer!(response, Response::Mixtures(_) => ())?;
            }
        }
        Ok(())
    }

    /// The cluster's id of a scan's symbol, and the index of the log at its cut. A partial cut has
    /// neither if no owner has answered.
    async fn symbol_and_index(
        &self,
        series: &Series,
        scan: &Scan,
    ) -> Result<Option<(u32, u64)>, ClientError> {
        let (cut, _) = scan.part_of(None)?;
        let symbol = self.known_ids(core::slice::from_ref(&series.symbol)).await?.pop();
        Ok(symbol.filter(|_| !cut.ends.is_empty()).map(|symbol| (symbol, cut.index)))
    }

    /// The deletions in the times of a scan. The deletion of a single tick corrects a book, so it
    /// is no hole.
    async fn holes(&self, series: &Series, scan: &Scan) -> Result<Vec<Hole>, ClientError> {
        let (_, view) = scan.part_of(None)?;
        let times = scan.selection().times;
        let Some((symbol, applied)) = self.symbol_and_index(series, scan).await? else {
            return Ok(Vec::new());
        };
        let asked = self.ask(Request::DeletionsAfter { after: 0, applied }).await;
        let Some(response) = if_supported(asked)? else { return Ok(Vec::new()) };
        let hole = |(_, deletion): &(u64, Deletion)| {
            let of = &deletion.selector;
            let is_near = of.single.is_none()
                && of.has_series(series.table, symbol)
                && of.last_ns >= times.from_ns
                && of.first_ns < times.to_ns;
            let sequence = deletion.sequences(view.partition(series.table, symbol))?.end;
            let first_ns = of.first_ns;
            let last_ns = of.last_ns;
            let kinds = of.kinds;
            is_near.then_some(Hole {
                first_ns,
                last_ns,
                kinds,
                sequence,
                is_empty: deletion.ticks == 0,
                is_continued: false,
            })
        };
        answer!(response, Response::DeletionsAfter(all) => all.iter().filter_map(hole).collect())
    }
}

/// The kinds of the ticks that change such a book, or any book.
pub(crate) fn book_kinds(kind: Option<BookKind>) -> KindSet {
    BookKind::changes(kind).union(KindSet::of(Kind::CLEAR))
}

/// Gives a builder all ticks of a scan. Fails once it has more orders and levels than `most`.
async fn build(scan: &mut Scan, mut builder: Builder, most: usize) -> Result<Builder, MarketError> {
    while let Some(block) = scan.next_block().await? {
        block.ticks().try_for_each(|(_, tick)| builder.add(&tick, &mut |_| ()))?;
        block.recycle();
        if builder.entries() > most {
            let most = zepto_core::text::count(most as u64);
            let text =
                format!("the book has over {most} orders and levels; use `zepto-host query book`");
            return Err(ClientError::Failed(text).into());
        }
    }
    Ok(builder)
}
