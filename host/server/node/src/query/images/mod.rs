//! Images of books, so that a reader need not build a book from its beginning.
//!
//! The [`writer`] puts images into files as the ticks arrive, far apart. A reader's request
//! continues the latest one before its time, and keeps close ones in memory.
//!
//! Images are derived data, and nothing tells them of late ticks, deletions or retention. Instead,
//! an image knows the number of its ticks, and each use counts them again in the reader's cut: see
//! [`Source::has_ticks_of`]. A count reads summaries, so it takes a thousandth of a scan's time.

mod chain;
mod files;
mod making;
mod series;
mod source;
pub(super) mod writer;

use chain::{Chain, Image};
use core::time::Duration;
pub use files::Files;
use files::STORED_APART_TICKS_MIN;
use making::{Reached, Terms};
use quick_cache::Weighter;
use quick_cache::unsync::{Cache, DefaultLifecycle};
pub(super) use series::Read;
use series::{Choice, Series, Unread};
use source::{Key, Source};
use std::collections::VecDeque;
use std::hash::{BuildHasherDefault, DefaultHasher};
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex};
use tokio::time::Instant;
use writer::Wish;
use zepto_cluster::view::View;
use zepto_core::lock::Lock;
use zepto_market::{Beginning, BookKind, Distance, IMAGE_FORMAT};
use zepto_store::ReadError;
use zepto_store::query::{Position, TimeRange};
use zepto_store::reading::{BookQuestion, BookStart, Cursor, Page, Step, StepError};

/// The memory of all images of a node. The books that were not asked for lately lose theirs.
const BYTES_MAX: u64 = 128 << 20;
/// After this time, a request ends with its next image, so that other scans get their turns.
const TURN: Duration = Duration::from_millis(100);
/// The most books that wait for the writer. Others wait until a reader asks for them again.
const WISHES_MAX: usize = 1024;

struct ByBytes;

impl Weighter<Key, Chain> for ByBytes {
    fn weight(&self, _: &Key, chain: &Chain) -> u64 {
        chain.bytes() as u64
    }
}

/// The ticks that a node has read to make images.
#[derive(Debug, Default)]
pub struct ImageTally {
    /// While a reader waited.
    pub for_readers: AtomicU64,
    /// In the background.
    pub for_files: AtomicU64,
}

/// The images of a node.
pub struct Images {
    memory: Mutex<Cache<Key, Chain, ByBytes, BuildHasherDefault<DefaultHasher>>>,
    files: Option<Files>,
    /// The books that have cost a reader many ticks, and should get files.
    wishes: Mutex<VecDeque<Wish>>,
    tally: Arc<ImageTally>,
}

impl Images {
    /// Without files, all images are in memory.
    pub fn new(files: Option<Files>, tally: Arc<ImageTally>) -> Self {
        let memory = Cache::with(BYTES_MAX, ByBytes, <_>::default(), DefaultLifecycle::default());
        Self { memory: memory.into(), files, wishes: Mutex::default(), tally }
    }

    /// Whether a [`writer`] has work.
    pub fn has_files(&self) -> bool {
        self.files.is_some()
    }

    /// Answers a step that asks from where a book is built. `read` answers other steps. A page
    /// without a start makes the reader search for it.
    ///
    /// # Errors
    /// Those of `read`.
    pub fn page(
        &self,
        view: &View,
        step: &Step,
        asked: BookQuestion,
        read: Read<'_>,
        deadline: Instant,
    ) -> Result<Result<Page, StepError>, ReadError> {
        match self.answer(view, step, asked, read, deadline) {
            Ok(page) => Ok(Ok(page)),
            Err(Unread::Step(error)) => Ok(Err(error)),
            Err(Unread::Cold(error)) => Err(error),
        }
    }

    fn answer(
        &self,
        view: &View,
        step: &Step,
        BookQuestion { format, kind, venue, takes_image }: BookQuestion,
        read: Read<'_>,
        deadline: Instant,
    ) -> Result<Page, Unread> {
        let last_page = Page { done: step.parts.len() as u32, ..Page::default() };
        let (Some(series), Some(&kind), IMAGE_FORMAT) =
            (Series::of(step, read), BookKind::CHOICES.get(usize::from(kind)), format)
        else {
            return Ok(last_page);
        };
        let to_ns = step.question.times.to_ns;
        let Beginning { kind, first_ns, distance } =
            series.beginning(Choice { kind, venue }, to_ns)?;
        let mut start = BookStart { kind: BookKind::code(kind), first_ns, image: None };
        if takes_image && distance != Distance::Near && first_ns < to_ns {
            let times = TimeRange { from_ns: first_ns, to_ns };
            let source = Source::new(view, series, Choice { kind, venue }, times);
            let paused_ns = step.cursor.and_then(|it| it.within).map(|(at, _)| at.time_ns);
            match self.reach(&source, paused_ns, deadline)? {
                Reached::End(image) => start.image = image.map(|it| it.book.clone()),
                Reached::Pause(image) => {
                    let within = Some((Position { time_ns: image.book.to_ns, sequence: 0 }, 0));
                    let cursor = Some(Cursor { series: series.key, within });
                    return Ok(Page { cursor, ..Page::default() });
                }
            }
        }
        Ok(Page { book: Some(start), ..last_page })
    }

    /// Takes a turn for a reader. `paused_ns` is how far its last one came.
    fn reach(
        &self,
        source: &Source<'_>,
        paused_ns: Option<u64>,
        deadline: Instant,
    ) -> Result<Reached, Unread> {
        let now = Instant::now();
        let half = deadline.saturating_duration_since(now) / 2;
        let pause_at = now + TURN.min(half / 2);
        let terms = Terms { pause_at, end_at: now + half, tally: &self.tally.for_readers };
        let left_after =
            |image: &Option<_>| source.series.count(source.times_after(image.as_deref()));
        let mut base = self.latest_in_memory(source)?;
        let mut left = left_after(&base)?;
        let from_ns = source.times_after(base.as_deref()).from_ns;
        if left > STORED_APART_TICKS_MIN
            && let Some(files) = &self.files
        {
            if let Some(stored) = files.latest(source, from_ns)? {
                self.keep(source.key, base.insert(Arc::new(stored)));
                left = left_after(&base)?;
            }
            if left > STORED_APART_TICKS_MIN && paused_ns.is_none() {
                self.wish(Wish::of(source));
            }
        }
        // Retention or late ticks undo the images as fast as they are made.
        if paused_ns.is_some_and(|it| source.times_after(base.as_deref()).from_ns < it) {
            return Ok(Reached::End(base));
        }
        making::turn(source, base, left, terms, |image| self.keep(source.key, image))
    }

    /// The latest image that the reader can use. It forgets the outdated ones that it meets.
    fn latest_in_memory(&self, source: &Source<'_>) -> Result<Option<Arc<Image>>, Unread> {
        let known = self.memory.locked().get(&source.key).map(|it| it.up_to(source.to_ns).to_vec());
        let known = known.unwrap_or_default();
        let is_valid = |image: &Arc<Image>| Ok(source.has_ticks_of(image)?.then(|| image.clone()));
        let found = latest_valid(&known, is_valid)?;
        let found_ns = found.as_ref().map(|it| it.book.to_ns);
        if found_ns != known.last().map(|it| it.book.to_ns) {
            self.change(source.key, |chain| chain.forget_after(found_ns));
        }
        Ok(found)
    }

    fn keep(&self, key: Key, image: &Arc<Image>) {
        self.change(key, |chain| chain.insert(Arc::clone(image)));
    }

    fn change(&self, key: Key, change: impl FnOnce(&mut Chain)) {
        let mut all = self.memory.locked();
        let mut chain = all.remove(&key).map(|(_, chain)| chain).unwrap_or_default();
        change(&mut chain);
        if chain.bytes() > 0 {
            all.insert(key, chain);
        }
    }

    fn next_wish(&self) -> Option<Wish> {
        self.wishes.locked().pop_front()
    }

    fn wish(&self, wish: Wish) {
        let mut wishes = self.wishes.locked();
        if wishes.len() < WISHES_MAX && !wishes.contains(&wish) {
            wishes.push_back(wish);
        }
    }
}

/// A late one among images in order of time that `valid` accepts. A change outdates all images
/// after it, so the steps back can double.
fn latest_valid<C, I>(
    mut candidates: &[C],
    valid: impl Fn(&C) -> Result<Option<I>, Unread>,
) -> Result<Option<I>, Unread> {
    let mut back = 1;
    while let Some(candidate) = candidates.last() {
        if let Some(image) = valid(candidate)? {
            return Ok(Some(image));
        }
        // The first image is always tried.
        let least = usize::from(candidates.len() > 1);
        candidates = &candidates[..candidates.len().saturating_sub(back).max(least)];
        back *= 2;
    }
    Ok(None)
}
