//! The ticks of one series at one cut, as its owner reads them.

use futures_util::FutureExt as _;
use zepto_core::counting::Counting;
use zepto_core::fetch::SeriesKey;
use zepto_core::limits::BLOCK_ROWS_MAX;
use zepto_core::{Kind, Tick};
use zepto_market::{Beginning, BookKind, Search, SeriesTicks, Venue};
use zepto_store::ReadError;
use zepto_store::query::{KindSet, Position, TimeRange};
use zepto_store::reading::{
    ColumnSet, Cursor, End, Flagged, Page, Part, Question, Step, StepError, Wanted,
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

/// What a reader has chosen for a book.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Choice {
    pub kind: Option<BookKind>,
    pub venue: Option<Venue>,
}

/// A series below the end of a cut.
#[derive(Clone, Copy)]
pub struct Series<'a> {
    pub key: SeriesKey,
    pub end: End,
    /// The index of the log at the cut.
    pub index: u64,
    pub read: Read<'a>,
}

impl<'a> Series<'a> {
    /// `None` unless the step is about one series.
    pub fn of(step: &Step, read: Read<'a>) -> Option<Self> {
        let [Part { end, symbols: Some(symbols) }] = &step.parts[..] else { return None };
        let [symbol] = symbols[..] else { return None };
        Some(Self { key: (step.question.table?, symbol), end: *end, index: step.index, read })
    }

    /// Its ticks below a lower sequence.
    pub fn below(self, sequence: u64) -> Self {
        Self { end: End { sequence, ..self.end }, ..self }
    }

    /// The beginning of a book at a time.
    pub fn beginning(&self, choice: Choice, to_ns: u64) -> Result<Beginning, Unread> {
        let search = Search { ticks: self, venue: choice.venue };
        search.beginning(to_ns, choice.kind).now_or_never().expect("no read of a series waits")
    }

    /// The last tick of some kinds before a time.
    pub fn last_before(
        &self,
        venue: Option<Venue>,
        kinds: KindSet,
        to_ns: u64,
    ) -> Result<Option<Tick>, Unread> {
        let wanted = Wanted::Last(Counting { venue, ..Counting::default() });
        let page = self.page(TimeRange { from_ns: 0, to_ns }, kinds, wanted, None)?;
        Ok(page.block.ticks().next().map(|(_, tick)| tick))
    }

    /// The number of ticks that images count.
    pub fn count(&self, times: TimeRange) -> Result<u64, Unread> {
        let page = self.page(times, COUNTED, Wanted::Summaries(Counting::default()), None)?;
        Ok(page.summaries.iter().map(|(.., it)| it.ticks - it.trades.count).sum())
    }

    /// A page of these ticks.
    pub fn counted_ticks(&self, times: TimeRange, cursor: Option<Cursor>) -> Result<Page, Unread> {
        self.page(times, COUNTED, Wanted::Ticks(ColumnSet::ALL), cursor)
    }

    /// The tick at a position, if it is one that images count.
    pub fn tick_at(&self, at: Position) -> Result<Option<Tick>, Unread> {
        let times = TimeRange { from_ns: at.time_ns, to_ns: at.time_ns.saturating_add(1) };
        let before = Position { sequence: at.sequence.saturating_sub(1), ..at };
        let cursor = Cursor { series: self.key, within: Some((before, u64::MAX)) };
        let page = self.counted_ticks(times, Some(cursor))?;
        Ok(page.block.ticks().next().map(|(_, tick)| tick).filter(|it| Position::of(it) == at))
    }

    fn page(
        &self,
        times: TimeRange,
        kinds: KindSet,
        wanted: Wanted,
        cursor: Option<Cursor>,
    ) -> Result<Page, Unread> {
        let (table, symbol) = self.key;
        let question = Question { table: Some(table), times, kinds, wanted };
        let parts = vec![Part { end: self.end, symbols: Some(vec![symbol]) }];
        let rows_max = BLOCK_ROWS_MAX as u32;
        Ok((self.read)(&Step {
            question,
            index: self.index,
            parts,
            cursor,
            rows_max,
            allows_gaps: true,
        })??)
    }
}

impl SeriesTicks for Series<'_> {
    type Error = Unread;

    async fn last(
        &self,
        venue: Option<Venue>,
        kinds: KindSet,
        to_ns: u64,
    ) -> Result<Option<Tick>, Unread> {
        self.last_before(venue, kinds, to_ns)
    }

    async fn each_clear(&self, times: TimeRange, mut take: impl FnMut(Tick)) -> Result<(), Unread> {
        let clears = KindSet::of(Kind::CLEAR);
        let mut cursor = None;
        loop {
            let page = self.page(times, clears, Wanted::Ticks(ColumnSet::ALL), cursor)?;
            page.block.ticks().for_each(|(_, clear)| take(clear));
            page.block.recycle();
            cursor = page.cursor;
            if cursor.is_none() {
                return Ok(());
            }
        }
    }

    async fn first_ns(
        &self,
        kinds: KindSet,
        times: TimeRange,
        flagged: Flagged,
    ) -> Result<Option<u64>, Unread> {
        let page = self.page(times, kinds, Wanted::First(flagged), None)?;
        Ok(page.block.event_times_ns.first().copied())
    }
}
