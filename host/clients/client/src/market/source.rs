//! What a book is built from: an image, the ticks after it, and the deletions among them.
//!
//! All of it is read at one cut, so the parts fit together whatever arrives meanwhile.

use super::BookKind;
use super::search::Remote;
use crate::query::{KindSet, Series, mismatch, time_range};
use crate::scan::{AtCut, NotedSeries, Scan, TimeRange};
use crate::{Client, ClientError};
use std::sync::Arc;
use zepto_cluster::topology::deletions::Deletion;
use zepto_core::PartitionId;
use zepto_core::fetch::SeriesKey;
use zepto_market::{Beginning, Builder, Distance, Hole, IMAGE_FORMAT};
use zepto_protocol::message::Questions;
use zepto_store::reading::{BookImage, BookQuestion, BookStart, Question, Wanted};

/// A book before some ticks, and the scan of these.
pub(super) struct OpenBook {
    pub builder: Builder,
    pub scan: Scan,
    /// The kind that was asked for, unless the symbol has no ticks for it.
    pub kind: Option<BookKind>,
    /// The first time at which a feed has mixed the book.
    pub mixed_ns: Option<u64>,
}

/// What a reader wants of a book.
#[derive(Clone, Copy)]
struct Asked {
    /// It needs the book throughout these times.
    range: TimeRange,
    kind: Option<BookKind>,
    /// The kinds that it reads beside those of the book.
    more: KindSet,
    takes_image: bool,
}

/// What a book is built from.
struct Needed {
    kind: Option<BookKind>,
    image: Option<BookImage>,
    /// The ticks after the image, or from the beginning of the book on.
    scan: Scan,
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
        let Needed { kind, image, scan, holes, mixed_ns } =
            self.needed(series, Asked { range, kind, more, takes_image: true }).await?;
        let mut builder = Builder::new(kind).with_holes(holes).at_venue(self.counting.venue);
        if let Some(image) = image {
            let invalid = |error| ClientError::Protocol(format!("{}: {error}", series.symbol));
            builder = builder.after_image(&image.bytes).map_err(invalid)?;
        }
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
        let asked = Asked { range, kind: Some(kind), more: KindSet::NONE, takes_image: false };
        let Needed { scan, holes, .. } = self.needed(series, asked).await?;
        Ok((scan, holes))
    }

    async fn needed(&self, series: &Series, asked: Asked) -> Result<Needed, ClientError> {
        let Asked { range, more, .. } = asked;
        let of_ticks = |kind, from_ns| {
            let kinds = BookKind::needs(kind).union(more);
            Remote { client: self, series }.selection(kinds, TimeRange { from_ns, ..range })
        };
        let likely = of_ticks(asked.kind, range.from_ns);
        let first = vec![asked.question(&Remote { client: self, series })];
        let ahead =
            Questions { first, then: Some(likely.question(likely.ticks())), with_notes: true };
        let at_cut = self.cut_for_book(series, ahead).await?;
        let client = Self { at_cut: Some(Arc::clone(&at_cut)), ..self.clone() };
        let remote = Remote { client: &client, series };
        let start = asked.start(&remote, &at_cut).await?;
        let kind = *BookKind::CHOICES.get(usize::from(start.kind)).ok_or_else(mismatch)?;
        let times = TimeRange { from_ns: start.first_ns, ..range };
        let NotedSeries { symbol, partition, notes } = at_cut.noted(self, series).await?;
        let mut holes = holes_of(notes.deletions.iter(), (series.table, symbol), partition, times);
        for hole in &mut holes {
            hole.is_continued = hole.last_ns < range.to_ns
                && hole.kinds.intersects(BookKind::needs(kind))
                && remote.is_continued(hole, kind).await?;
        }
        let mixtures = notes.mixtures.iter().filter(|it| it.symbol == symbol);
        let mixtures = mixtures.filter(|it| it.last_ns >= times.from_ns);
        let mixed_ns = mixtures.map(|it| it.first_ns).filter(|it| *it < range.to_ns).min();
        let scan = client.uncounted_scan(None, of_ticks(kind, start.from_ns())).await?;
        Ok(Needed { kind, image: start.image, scan, holes, mixed_ns })
    }
}

impl Asked {
    /// The time of the first book.
    fn first_ns(&self) -> u64 {
        self.range.from_ns.min(self.range.to_ns)
    }

    /// Asks the owner from where the book is built.
    fn question(&self, remote: &Remote<'_>) -> Question {
        let wanted = Wanted::Book(BookQuestion {
            format: IMAGE_FORMAT,
            kind: BookKind::code(self.kind),
            venue: remote.client.counting.venue,
            takes_image: self.takes_image,
        });
        remote.selection(BookKind::needs(self.kind), time_range(..self.first_ns())).question(wanted)
    }

    /// The owner knows from where the book is built. The client searches by itself if the owner
    /// runs another release, and among many symbols, because these share the requests of a search.
    async fn start(&self, remote: &Remote<'_>, at_cut: &AtCut) -> Result<BookStart, ClientError> {
        let start_of = |Beginning { kind, first_ns, .. }| BookStart {
            kind: BookKind::code(kind),
            first_ns,
            image: None,
        };
        if at_cut.has_many() {
            let found = remote.beginning(self.first_ns(), self.kind).await?;
            if found.distance == Distance::Near || found.first_ns >= self.first_ns() {
                return Ok(start_of(found));
            }
        }
        match at_cut.book_start(remote.client, remote.series, self.question(remote)).await? {
            Some(start) => Ok(start),
            None => Ok(start_of(remote.beginning(self.first_ns(), self.kind).await?)),
        }
    }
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
