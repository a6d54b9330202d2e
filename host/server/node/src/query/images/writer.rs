//! Puts the images of long books into files, before anybody asks for them.
//!
//! The writer watches only the watermarks of partitions, so the path of a tick pays nothing. It
//! takes turns with other scans. Replicas have files, too, so books stay fast after a failover.

use super::chain::Image;
use super::files::{Files, STORED_APART_TICKS_MIN, due_ticks};
use super::making::{self, Reached, Terms};
use super::series::{Choice, Read, Series, Unread};
use super::source::Source;
use crate::query::Queries;
use crate::query::owner::Owner;
use crate::shards::port_of;
use core::time::Duration;
use std::io;
use std::sync::Arc;
use tokio::time::{Instant, sleep};
use zepto_cluster::view::View;
use zepto_core::fetch::SeriesKey;
use zepto_core::limits::SCAN_SYMBOLS_MAX;
use zepto_core::{Kind, NodeId, PartitionId};
use zepto_market::{Beginning, BookKind, Distance};
use zepto_rpc::HandlerError;
use zepto_store::query::{KindSet, TimeRange};
use zepto_store::reading::{Cursor, End, Part, Question, Step, StepError, Wanted};

/// The time between two looks at the watermarks.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// The time between two walks through the files, unless ticks were deleted.
const TIDY_EVERY: Duration = Duration::from_mins(10);
/// The pause after a failure.
const AGAIN_AFTER: Duration = Duration::from_secs(10);
/// The usual and the longest time of a turn. The longest suffices for the largest books.
const TURN: Duration = Duration::from_millis(20);
const TURN_MAX: Duration = Duration::from_secs(5);
/// A look takes longer with a longer history. So a partition without books gets the next one only
/// when it has grown by one in so many ticks.
const GROWTH_PER_LOOK: u64 = 64;
/// After a turn, the writer rests so many times as long.
const REST_PER_WORK: u32 = 3;

/// A book that should have files up to a time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Wish {
    series: SeriesKey,
    choice: Choice,
    to_ns: u64,
}

impl Wish {
    pub fn of(source: &Source<'_>) -> Self {
        Self { series: source.key.series, choice: source.key.choice, to_ns: source.to_ns }
    }
}

/// Why the writer has given up a piece of work.
#[derive(Debug, thiserror::Error)]
enum Failure {
    #[error("it has got no turn: {0}")]
    NoTurn(String),
    #[error(transparent)]
    Ticks(#[from] Unread),
    #[error(transparent)]
    Files(#[from] io::Error),
}

impl Failure {
    fn may_pass(&self) -> bool {
        use StepError::{Deleted, Moved};
        matches!(self, Self::NoTurn(_) | Self::Ticks(Unread::Step(Moved(_) | Deleted)))
    }
}

impl From<HandlerError> for Failure {
    fn from(error: HandlerError) -> Self {
        let (HandlerError::Refused(_, why) | HandlerError::Unknown(why)) = error;
        Self::NoTurn(why)
    }
}

/// The cut of one partition.
#[derive(Clone, Copy)]
struct Cut {
    end: End,
    index: u64,
    owner: NodeId,
}

/// What a turn works with.
struct Turn<'a> {
    view: &'a View,
    files: &'a Files,
    read: Read<'a>,
    terms: Terms<'a>,
}

/// The ticks of a book between its beginning and a time, and how far their files are.
#[derive(Clone)]
struct Stretch {
    choice: Choice,
    times: TimeRange,
    ticks: u64,
    /// The latest image, and the ticks with which the next file is due.
    last: Option<Arc<Image>>,
    due_ticks: u64,
}

/// The last look at the series of a partition.
#[derive(Clone, Copy, Default)]
struct Look {
    watermark: u64,
    has_no_books: bool,
}

impl Look {
    /// The ticks since then, if they deserve another look.
    fn new_ticks(self, watermark: u64) -> Option<u64> {
        // A partition that was emptied counts from its beginning.
        let new = watermark.checked_sub(self.watermark).unwrap_or(watermark);
        let share = if self.has_no_books { watermark / GROWTH_PER_LOOK } else { 0 };
        (new >= STORED_APART_TICKS_MIN.max(share)).then_some(new)
    }
}

/// The last walk through the files.
#[derive(Clone, Copy)]
struct Tidied {
    /// The last deletion that they were checked for.
    deletion: u64,
    at: Instant,
}

struct Writer {
    queries: Arc<Queries>,
    owner: Arc<Owner>,
    /// By partition.
    looked: Vec<Look>,
    tidied: Option<Tidied>,
    has_warned: bool,
}

/// Keeps the files of a node's images while its cluster keeps history. Never returns.
pub async fn run(queries: Arc<Queries>, owner: Arc<Owner>) {
    // A start would take longer if it looked at all series. Readers ask for what it misses.
    let partitions = (0..owner.state.view().partitions() as u32).map(PartitionId);
    let look = |id| Look { watermark: watermark(&owner, id).unwrap_or(0), has_no_books: false };
    let looked = partitions.map(look).collect();
    let mut writer = Writer { queries, owner, looked, tidied: None, has_warned: false };
    loop {
        sleep(LOOK_EVERY).await;
        match writer.round().await {
            Ok(()) => continue,
            Err(Failure::Files(error)) if !core::mem::replace(&mut writer.has_warned, true) => {
                tracing::warn!(
                    %error,
                    "cannot keep the images of books in the data directory, so the first query of \
                     a long book is slow; make room there, or set history.book_images = false"
                );
            }
            Err(error) => tracing::debug!(%error, "the images of a book come later"),
        }
        sleep(AGAIN_AFTER).await;
    }
}

fn watermark(owner: &Owner, id: PartitionId) -> Option<u64> {
    port_of(&owner.shards, id).reader().watermark(id)
}

impl Writer {
    async fn round(&mut self) -> Result<(), Failure> {
        let view = self.owner.state.view();
        if !view.placement().journals.has_history {
            return Ok(());
        }
        self.tidy(view.placement().deletions.last()).await?;
        self.looked.resize(view.partitions(), Look::default());
        while let Some(wish) = self.owner.images.next_wish() {
            let id = view.partition(wish.series.0, wish.series.1);
            self.looked[id.0 as usize].has_no_books = false;
            if let Some(cut) = self.cut(id) {
                self.store(cut, wish, 0).await?;
            }
        }
        for (place, id) in (0..view.partitions() as u32).map(PartitionId).enumerate() {
            let Some(cut) = self.cut(id) else { continue };
            let watermark = cut.end.sequence;
            let Some(new_ticks) = self.looked[place].new_ticks(watermark) else { continue };
            let books = self.look_at(cut, new_ticks).await;
            // A lasting failure must not hold up all later partitions.
            if !books.as_ref().is_err_and(Failure::may_pass) {
                self.looked[place] = Look { watermark, has_no_books: matches!(books, Ok(0)) };
            }
            books?;
        }
        Ok(())
    }

    /// Removes the files that are of no use any more, if that is due.
    async fn tidy(&mut self, deletion: u64) -> Result<(), Failure> {
        if self.tidied.is_some_and(|it| it.deletion == deletion && it.at.elapsed() < TIDY_EVERY) {
            return Ok(());
        }
        let me = self.owner.me;
        let since = self.tidied.map_or(0, |it| it.deletion);
        self.turn(me, move |turn| Ok(turn.files.tidy(turn.view, me, since)?)).await?;
        self.tidied = Some(Tidied { deletion, at: Instant::now() });
        Ok(())
    }

    /// Gives files to the long books of a partition, and returns their number.
    async fn look_at(&self, cut: Cut, new_ticks: u64) -> Result<usize, Failure> {
        let (mut cursor, mut books) = (None, 0);
        loop {
            let (wishes, next) =
                self.turn(cut.owner, move |turn| turn.long_books(cut, cursor)).await?;
            books += wishes.len();
            for wish in wishes {
                self.store(cut, wish, new_ticks).await?;
            }
            cursor = next;
            if cursor.is_none() {
                return Ok(books);
            }
        }
    }

    /// Writes the files of a book since its last clear. It goes on with earlier clears until it
    /// has covered so many ticks, or the clears are too close together to need files.
    async fn store(&self, cut: Cut, mut wish: Wish, mut ticks: u64) -> Result<(), Failure> {
        let mut is_latest = true;
        while let Some(mut stretch) = self.turn(cut.owner, move |turn| turn.open(cut, wish)).await?
        {
            let Stretch { times, ticks: covered, .. } = stretch;
            while stretch.due_ticks < covered {
                stretch = self
                    .turn(cut.owner, move |turn| turn.advance(cut, wish.series, stretch))
                    .await?;
            }
            ticks = ticks.saturating_sub(covered);
            if ticks == 0 || covered < STORED_APART_TICKS_MIN && !is_latest {
                break;
            }
            wish.to_ns = times.from_ns;
            is_latest = false;
        }
        Ok(())
    }

    /// The readable ticks of a partition; `None` unless this node has a complete copy. Nobody has
    /// confirmed that end, so a reader must find the [witness](super::chain::Witness) of a file.
    fn cut(&self, partition: PartitionId) -> Option<Cut> {
        let view = self.owner.state.view();
        let assignment = view.placement().assignment(partition)?;
        assignment.in_sync().find(|node| *node == self.owner.me)?;
        let sequence = watermark(&self.owner, partition)?;
        let end = End { partition, life: assignment.base_epoch, sequence };
        Some(Cut { end, index: view.index(), owner: assignment.owner()? })
    }

    /// Works in turn with other scans on the partitions of an owner, and then rests.
    async fn turn<T: Send + 'static>(
        &self,
        of_owner: NodeId,
        work: impl FnOnce(&Turn<'_>) -> Result<T, Failure> + Send + 'static,
    ) -> Result<T, Failure> {
        let owner = Arc::clone(&self.owner);
        let scan = move || {
            let begun = Instant::now();
            let tally = &owner.images.tally.for_files;
            let terms = Terms { pause_at: begun + TURN, end_at: begun + TURN_MAX, tally };
            let view = owner.state.view();
            let files = owner.images.files.as_ref().expect("a writer runs only with a folder");
            let done =
                owner.reading(&view, of_owner, &|_| Some(true), begun + 2 * TURN_MAX, |read| {
                    work(&Turn { view: &view, files, read, terms })
                });
            (done, begun.elapsed())
        };
        let (done, took) = self.queries.in_turn(Instant::now() + TURN_MAX, scan).await?;
        sleep(took * REST_PER_WORK).await;
        done
    }
}

impl Turn<'_> {
    fn series(&self, Cut { end, index, .. }: Cut, key: SeriesKey) -> Series<'_> {
        Series { key, end, index, read: self.read }
    }

    /// The books among a page of a partition's series that may need files, and the next page.
    fn long_books(
        &self,
        cut: Cut,
        cursor: Option<Cursor>,
    ) -> Result<(Vec<Wish>, Option<Cursor>), Failure> {
        let (times, kinds) = (TimeRange::ALL, KindSet::ALL);
        let question =
            Question { table: None, times, kinds, wanted: Wanted::Summaries(Default::default()) };
        let parts = vec![Part { end: cut.end, symbols: None }];
        let step = Step {
            question,
            index: cut.index,
            parts,
            cursor,
            rows_max: SCAN_SYMBOLS_MAX as u32,
            allows_gaps: true,
        };
        let page = (self.read)(&step).map_err(Unread::from)?.map_err(Unread::from)?;
        let mut wishes = Vec::new();
        for (table, symbol, _, summary) in &page.summaries {
            if summary.ticks - summary.trades.count <= STORED_APART_TICKS_MIN {
                continue;
            }
            let series = (*table, *symbol);
            let usual = usual_choice(&self.series(cut, series))?;
            for choice in usual.into_iter().chain(self.files.choices(series)?) {
                let wish = Wish { series, choice, to_ns: TimeRange::NO_END };
                wishes.extend((!wishes.contains(&wish)).then_some(wish));
            }
        }
        Ok((wishes, page.cursor))
    }

    /// Finds the beginning of a book and its latest file, and removes the outdated ones after that.
    /// `None` if its beginning does not last, or no tick is before the time.
    fn open(&self, cut: Cut, wish: Wish) -> Result<Option<Stretch>, Failure> {
        let series = self.series(cut, wish.series);
        let Beginning { kind, first_ns, distance } = series.beginning(wish.choice, wish.to_ns)?;
        if distance != Distance::Any || first_ns >= wish.to_ns {
            return Ok(None);
        }
        let choice = Choice { kind, ..wish.choice };
        let times = TimeRange { from_ns: first_ns, to_ns: wish.to_ns };
        let source = Source::new(self.view, series, choice, times);
        let last = self.files.latest(&source, first_ns)?;
        self.files.remove_after(&source, source.times_after(last.as_ref()).from_ns)?;
        let (ticks, due_ticks) = (series.count(times)?, due_ticks(last.as_ref()));
        Ok(Some(Stretch { choice, times, ticks, last: last.map(Arc::new), due_ticks }))
    }

    /// Makes further images, and writes those that are due. After the last one, none is due.
    fn advance(&self, cut: Cut, key: SeriesKey, mut stretch: Stretch) -> Result<Stretch, Failure> {
        self.files.check_room()?;
        let source = Source::new(self.view, self.series(cut, key), stretch.choice, stretch.times);
        let left = stretch.ticks.saturating_sub(stretch.last.as_ref().map_or(0, |it| it.ticks));
        let mut written = Ok(());
        let keep = |image: &Arc<Image>| {
            if written.is_ok() && image.ticks >= stretch.due_ticks {
                written = self.files.write(&source, image);
                stretch.due_ticks = due_ticks(Some(image));
            }
        };
        match making::turn(&source, stretch.last.take(), left, self.terms, keep)? {
            Reached::Pause(image) => stretch.last = Some(image),
            Reached::End(_) => stretch.due_ticks = u64::MAX,
        }
        written?;
        Ok(stretch)
    }
}

/// How readers usually ask for the book of a series; `None` if it may be one of best prices, which
/// needs no images.
fn usual_choice(series: &Series<'_>) -> Result<Option<Choice>, Unread> {
    let last = |kinds| series.last_before(None, kinds, TimeRange::NO_END);
    let said = |kind| Ok::<_, Unread>(last(KindSet::of(kind))?.as_ref().and_then(BookKind::of));
    let choice = |kind| Some(Choice { kind, venue: None });
    let has_clear = || Ok::<_, Unread>(last(KindSet::of(Kind::CLEAR))?.is_some());
    Ok(match said(Kind::BID)? {
        Some(BookKind::Top) => None,
        Some(_) => choice(None),
        // The last one of these ticks may be a fill, which says no kind.
        None if said(Kind::OTHER)?.or(said(Kind::CLEAR)?) == Some(BookKind::Orders) => choice(None),
        None if has_clear()? => choice(Some(BookKind::Levels)),
        None => None,
    })
}
