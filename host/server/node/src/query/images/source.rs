//! The ticks of a book in the cut of its reader.

use super::chain::Image;
use zepto_client::market::{book_kinds, holes_of};
use zepto_cluster::view::View;
use zepto_core::fetch::SeriesKey;
use zepto_core::limits::BLOCK_ROWS_MAX;
use zepto_core::{Epoch, Kind};
use zepto_market::{BookKind, Builder, Hole, IMAGE_FORMAT, Venue};
use zepto_store::ReadError;
use zepto_store::query::{KindSet, TimeRange};
use zepto_store::reading::{
    BookImage, ColumnSet, Cursor, End, Page, Part, Question, Step, StepError, Wanted,
};

/// The kinds that an image counts. Summaries tell only trades apart from the rare kinds.
const COUNTED: KindSet = KindSet::of_words([!(1 << Kind::TRADE), !0, !0, !0]);

/// Answers a step of a scan.
pub type Read<'a> = &'a dyn Fn(&Step) -> Result<Result<Page, StepError>, ReadError>;

/// Why there is no page.
#[derive(Debug, thiserror::Error)]
pub enum Unread {
    #[error(transparent)]
    Step(#[from] StepError),
    #[error(transparent)]
    Cold(#[from] ReadError),
}

/// All that a book depends on, beside its ticks and holes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Key {
    pub series: SeriesKey,
    /// Sequences count from here.
    base_epoch: Epoch,
    kind: u8,
    venue: Option<Venue>,
    /// The time of its first tick, or an earlier one.
    pub first_ns: u64,
}

/// A book that a reader wants.
pub struct Source<'a> {
    pub key: Key,
    /// The reader wants the ticks before this time.
    pub to_ns: u64,
    /// The kinds that change the book.
    pub kinds: KindSet,
    kind: Option<BookKind>,
    holes: Vec<Hole>,
    /// The reader's cut.
    end: End,
    index: u64,
    read: Read<'a>,
}

impl<'a> Source<'a> {
    /// `None` unless the step is about one book whose images this node can make.
    pub fn of(view: &View, step: &Step, read: Read<'a>) -> Option<Self> {
        let Question { table, times, wanted, .. } = step.question;
        let Wanted::BookImage { format: IMAGE_FORMAT, kind: code, venue } = wanted else {
            return None;
        };
        let [Part { end, symbols: Some(symbols) }] = &step.parts[..] else { return None };
        let [symbol] = symbols[..] else { return None };
        let series = (table?, symbol);
        let kind = *BookKind::CHOICES.get(usize::from(code))?;
        let deletions = view.placement().deletions.after(0).map(|(_, deletion)| deletion);
        Some(Self {
            key: Key { series, base_epoch: end.life, kind: code, venue, first_ns: times.from_ns },
            to_ns: times.to_ns,
            kinds: book_kinds(kind),
            kind,
            holes: holes_of(deletions, series, end.partition, times),
            end: *end,
            index: step.index,
            read,
        })
    }

    /// A builder that continues an image, or begins the book.
    pub fn builder(&self, image: Option<&Image>) -> Option<Builder> {
        let new = Builder::new(self.kind).at_venue(self.key.venue).for_images(self.holes.clone());
        match image {
            Some(image) => new.after_image(&image.book.bytes).ok(),
            None => Some(new),
        }
    }

    /// The image of a builder that has had so many ticks, which are all before a time.
    pub fn image(&self, builder: &Builder, to_ns: u64, ticks: u64) -> Option<Image> {
        Some(Image {
            book: BookImage { to_ns, bytes: builder.image()? },
            entries: builder.entries(),
            ticks,
            end: self.end.sequence,
            holes: self.holes_before(to_ns).collect(),
        })
    }

    /// Whether the reader's cut has exactly the ticks and the holes of an image.
    ///
    /// Below a sequence, ticks can only go. So if the image's number is right below the lower of
    /// both ends, those ticks are the image's. If it is also right below the reader's end, no late
    /// tick has joined them.
    pub fn has_ticks_of(&self, image: &Image) -> Result<bool, Unread> {
        let times = TimeRange { from_ns: self.key.first_ns, to_ns: image.book.to_ns };
        let end = self.end.sequence;
        Ok(self.holes_before(times.to_ns).eq(image.holes.iter().copied())
            && self.count(times, end)? == image.ticks
            && (end <= image.end || self.count(times, image.end)? == image.ticks))
    }

    /// The ticks that images count, from a time to that of the reader.
    pub fn count_from(&self, from_ns: u64) -> Result<u64, Unread> {
        self.count(TimeRange { from_ns, to_ns: self.to_ns }, self.end.sequence)
    }

    /// A page of these ticks.
    pub fn ticks_from(&self, from_ns: u64, cursor: Option<Cursor>) -> Result<Page, Unread> {
        let times = TimeRange { from_ns, to_ns: self.to_ns };
        self.page(times, Wanted::Ticks(ColumnSet::ALL), self.end.sequence, cursor)
    }

    fn holes_before(&self, to_ns: u64) -> impl Iterator<Item = Hole> {
        self.holes.iter().copied().filter(move |hole| hole.first_ns < to_ns)
    }

    fn count(&self, times: TimeRange, end: u64) -> Result<u64, Unread> {
        let page = self.page(times, Wanted::Summaries, end, None)?;
        Ok(page.summaries.iter().map(|(.., it)| it.ticks - it.trades.count).sum())
    }

    fn page(
        &self,
        times: TimeRange,
        wanted: Wanted,
        sequence: u64,
        cursor: Option<Cursor>,
    ) -> Result<Page, Unread> {
        let (table, symbol) = self.key.series;
        let question = Question { table: Some(table), times, kinds: COUNTED, wanted };
        let parts = vec![Part { end: End { sequence, ..self.end }, symbols: Some(vec![symbol]) }];
        let rows_max = BLOCK_ROWS_MAX as u32;
        Ok((self.read)(&Step { question, index: self.index, parts, cursor, rows_max })??)
    }
}
