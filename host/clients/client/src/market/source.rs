//! What a book is built from: an image, the ticks after it, and the deletions among them.
//!
//! All of it is read at one cut, so the parts fit together whatever arrives meanwhile.

use super::BookKind;
use super::search::{Beginning, Search};
use crate::query::{KindSet, Series};
use crate::scan::{AtCut, NotedSeries, Scan, TimeRange};
use crate::{Client, ClientError, Kind};
use std::sync::Arc;
use zepto_cluster::topology::deletions::Deletion;
use zepto_core::PartitionId;
use zepto_core::fetch::SeriesKey;
use zepto_market::{Builder, Hole, IMAGE_FORMAT};
use zepto_store::reading::Wanted;

/// A book before some ticks, and the scan of these.
pub(super) struct OpenBook {
    pub builder: Builder,
    pub scan: Scan,
    /// The kind that was asked for, unless the symbol has no ticks for it.
    pub kind: Option<BookKind>,
    /// The first time at which a feed has mixed the book.
    pub mixed_ns: Option<u64>,
}

/// The ticks that a book needs throughout some times.
struct Needed {
    /// It has the cut.
    client: Client,
    at_cut: Arc<AtCut>,
    kind: Option<BookKind>,
    /// From the beginning of the book on.
    times: TimeRange,
    may_have_image: bool,
    holes: Vec<Hole>,
    mixed_ns: Option<u64>,
}

impl Client {
    /// Begins to read the book throughout a time range, and the ticks of the kinds in `more`.
    pub(super) async fn open_book(
        &self,
        series: &Series,
        more: KindSet,
        range: TimeRange,
        kind: Option<BookKind>,
    ) -> Result<OpenBook, ClientError> {
        let Needed { client, at_cut, kind, mut times, may_have_image, holes, mixed_ns } =
            self.needed(series, more, range, kind).await?;
        let search = Search { client: &client, series };
        let venue = self.counting.venue;
        let mut builder = Builder::new(kind).with_holes(holes).at_venue(venue);
        if may_have_image {
            let before = TimeRange { to_ns: range.from_ns.min(range.to_ns), ..times };
            let wanted =
                Wanted::BookImage { format: IMAGE_FORMAT, kind: BookKind::code(kind), venue };
            let question = search.selection(book_kinds(kind), before).question(wanted);
            if let Some(image) = at_cut.image(&client, series, question).await? {
                let invalid = |error| ClientError::Protocol(format!("{}: {error}", series.symbol));
                builder = builder.after_image(&image.bytes).map_err(invalid)?;
                times.from_ns = image.to_ns;
            }
        }
        let selection = search.selection(book_kinds(kind).union(more), times);
        let scan = client.uncounted_scan(None, selection).await?;
        Ok(OpenBook { builder, scan, kind, mixed_ns })
    }

    /// Scans all ticks that a book needs throughout a time range, without an image, and returns the
    /// deletions that affect them.
    #[doc(hidden)]
    pub async fn scan_book(
        &self,
        series: &Series,
        range: TimeRange,
        kind: BookKind,
    ) -> Result<(Scan, Vec<Hole>), ClientError> {
        let Needed { client, kind, times, holes, .. } =
            self.needed(series, KindSet::NONE, range, Some(kind)).await?;
        let selection = Search { client: &client, series }.selection(book_kinds(kind), times);
        Ok((client.uncounted_scan(None, selection).await?, holes))
    }

    async fn needed(
        &self,
        series: &Series,
        more: KindSet,
        range: TimeRange,
        mut kind: Option<BookKind>,
    ) -> Result<Needed, ClientError> {
        let likely = Search { client: self, series }.likely_questions(range, kind, more);
        let at_cut = self.cut_for_book(series, likely).await?;
        let client = Self { at_cut: Some(Arc::clone(&at_cut)), ..self.clone() };
        let search = Search { client: &client, series };
        if kind.is_some()
            && search.last(BookKind::changes(kind), TimeRange::NO_END).await?.is_none()
        {
            kind = None;
        }
        let Beginning { first_ns, is_near } = search.beginning(range.from_ns, kind).await?;
        let times = TimeRange { from_ns: first_ns, ..range };
        let NotedSeries { symbol, partition, notes } = at_cut.noted(self, series).await?;
        let mut holes = holes_of(notes.deletions.iter(), (series.table, symbol), partition, times);
        let kinds = book_kinds(kind);
        for hole in &mut holes {
            hole.is_continued = hole.last_ns < range.to_ns
                && hole.kinds.intersects(kinds)
                && search.is_continued(hole, kinds, kind).await?;
        }
        let mixtures = notes.mixtures.iter().filter(|it| it.symbol == symbol);
        let mixtures = mixtures.filter(|it| it.last_ns >= first_ns && it.first_ns < range.to_ns);
        let mixed_ns = mixtures.map(|it| it.first_ns).min();
        let may_have_image = !is_near && first_ns < range.from_ns.min(range.to_ns);
        Ok(Needed { client, at_cut, kind, times, may_have_image, holes, mixed_ns })
    }
}

/// The kinds of the ticks that change such a book, or any book.
#[doc(hidden)]
pub fn book_kinds(kind: Option<BookKind>) -> KindSet {
    BookKind::changes(kind).union(KindSet::of(Kind::CLEAR))
}

/// The deletions in some times of a series. The deletion of a single tick corrects a book, so it is
/// no hole.
#[doc(hidden)]
pub fn holes_of<'a>(
    deletions: impl Iterator<Item = &'a Deletion>,
    (table, symbol): SeriesKey,
    partition: PartitionId,
    times: TimeRange,
) -> Vec<Hole> {
    let hole = |deletion: &Deletion| {
        let of = &deletion.selector;
        let is_near = of.single.is_none()
            && of.has_series(table, symbol)
            && of.last_ns >= times.from_ns
            && of.first_ns < times.to_ns;
        is_near.then_some(Hole {
            first_ns: of.first_ns,
            last_ns: of.last_ns,
            kinds: of.kinds,
            sequence: deletion.sequences(partition)?.end,
            is_empty: deletion.ticks == 0,
            is_continued: false,
        })
    };
    deletions.filter_map(hole).collect()
}
