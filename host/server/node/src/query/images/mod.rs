//! Images of books, so that a reader need not build a book from its beginning.
//!
//! The owner makes the images of a book when a reader first asks for it, and keeps them in memory.
//! They are derived data, and nothing tells them of late ticks, deletions or retention. Instead, an
//! image knows the number of its ticks, and each use counts them again in the reader's cut: see
//! [`Source::has_ticks_of`]. A count reads summaries, so it takes a thousandth of a scan's time.

mod chain;
mod source;

use chain::{Chain, Image};
use core::time::Duration;
use quick_cache::Weighter;
use quick_cache::unsync::{Cache, DefaultLifecycle};
use source::{Key, Read, Source, Unread};
use std::hash::{BuildHasherDefault, DefaultHasher};
use std::sync::{Arc, Mutex};
use tokio::time::Instant;
use zepto_cluster::view::View;
use zepto_core::Tick;
use zepto_core::lock::Lock;
use zepto_market::Builder;
use zepto_store::ReadError;
use zepto_store::query::Position;
use zepto_store::reading::{Cursor, Page, Step, StepError};

/// The memory of all images of a node. The books that were not asked for lately lose theirs.
const BYTES_MAX: u64 = 128 << 20;
/// A book with more orders and levels gets no further images.
const ENTRIES_MAX: usize = 1 << 19;
/// The ticks between two images: at least so many, and so many for each entry of the book. Then
/// reading them costs a reader about as much as the image does.
const APART_TICKS_MIN: u64 = 1 << 14;
const APART_TICKS_PER_ENTRY: u64 = 2;
/// After this time, a request ends with its next image, so that other scans get their turns.
const TURN: Duration = Duration::from_millis(100);

struct ByBytes;

impl Weighter<Key, Chain> for ByBytes {
    fn weight(&self, _: &Key, chain: &Chain) -> u64 {
        chain.bytes() as u64
    }
}

/// The images of a node.
pub struct Images(Mutex<Cache<Key, Chain, ByBytes, BuildHasherDefault<DefaultHasher>>>);

impl Default for Images {
    fn default() -> Self {
        Self(Cache::with(BYTES_MAX, ByBytes, <_>::default(), DefaultLifecycle::default()).into())
    }
}

/// When a request stops making images.
#[derive(Clone, Copy)]
struct Patience {
    /// With the next image. The reader asks again.
    pause_at: Instant,
    /// At once. The reader builds the rest itself.
    end_at: Instant,
}

/// How far the images of a book are.
enum Reached {
    /// No later image would help this reader.
    End(Option<Arc<Image>>),
    /// More can follow the image that ends at this time.
    Pause { to_ns: u64 },
}

impl Images {
    /// Answers a step that wants an image. `read` answers other steps. A page without an image
    /// makes the reader build the whole book.
    ///
    /// # Errors
    /// Those of `read`.
    pub fn page(
        &self,
        view: &View,
        step: &Step,
        read: Read<'_>,
        deadline: Instant,
    ) -> Result<Result<Page, StepError>, ReadError> {
        let last_page = Page { done: step.parts.len() as u32, ..Page::default() };
        let Some(source) = Source::of(view, step, read) else { return Ok(Ok(last_page)) };
        let now = Instant::now();
        let half = deadline.saturating_duration_since(now) / 2;
        let patience = Patience { pause_at: now + TURN.min(half / 2), end_at: now + half };
        let paused_ns = step.cursor.and_then(|it| it.within).map(|(at, _)| at.time_ns);
        match self.reach(&source, paused_ns, patience) {
            Ok(Reached::End(image)) => {
                Ok(Ok(Page { image: image.map(|it| it.book.clone()), ..last_page }))
            }
            Ok(Reached::Pause { to_ns }) => {
                let within = Some((Position { time_ns: to_ns, sequence: 0 }, 0));
                let cursor = Some(Cursor { series: source.key.series, within });
                Ok(Ok(Page { cursor, ..Page::default() }))
            }
            Err(Unread::Step(error)) => Ok(Err(error)),
            Err(Unread::Cold(error)) => Err(error),
        }
    }

    /// `paused_ns` is how far the last request of the same reader came.
    fn reach(
        &self,
        source: &Source<'_>,
        paused_ns: Option<u64>,
        patience: Patience,
    ) -> Result<Reached, Unread> {
        let base = self.latest_valid(source)?;
        let from_ns = base.as_ref().map_or(source.key.first_ns, |it| it.book.to_ns);
        // Retention or late ticks undo the images as fast as they are made.
        if paused_ns.is_some_and(|paused_ns| from_ns < paused_ns) {
            return Ok(Reached::End(base));
        }
        let left = source.count_from(from_ns)?;
        if left <= apart(base.as_ref().map_or(0, |it| it.entries)) {
            return Ok(Reached::End(base));
        }
        let Some(builder) = source.builder(base.as_deref()) else { return Ok(Reached::End(None)) };
        let mut making = Making { source, builder, last: base, ticks: 0, left, time_ns: from_ns };
        let mut cursor = None;
        loop {
            let page = source.ticks_from(from_ns, cursor)?;
            let mut has_new = false;
            let taken = page.block.ticks().try_for_each(|(_, tick)| {
                if let Some(image) = making.image_before(&tick) {
                    self.keep(source.key, image);
                    has_new = true;
                }
                making.add(&tick)
            });
            page.block.recycle();
            cursor = page.cursor;
            let now = Instant::now();
            if taken.is_none() || cursor.is_none() || now >= patience.end_at {
                return Ok(Reached::End(making.last));
            }
            if let Some(last) = making.last.as_ref().filter(|_| has_new && now >= patience.pause_at)
            {
                return Ok(Reached::Pause { to_ns: last.book.to_ns });
            }
        }
    }

    /// The latest image that the reader can use. It forgets the outdated ones that it meets.
    fn latest_valid(&self, source: &Source<'_>) -> Result<Option<Arc<Image>>, Unread> {
        let known = self.0.locked().get(&source.key).map(|it| it.up_to(source.to_ns).to_vec());
        let known = known.unwrap_or_default();
        // A change outdates all images after it, so the steps back can double.
        let mut candidates = &known[..];
        let mut back = 1;
        while let Some(image) = candidates.last() {
            if source.has_ticks_of(image)? {
                return Ok(Some(Arc::clone(image)));
            }
            candidates = &candidates[..candidates.len().saturating_sub(back)];
            back *= 2;
            let kept_ns = candidates.last().map(|it| it.book.to_ns);
            self.change(source.key, |chain| chain.forget_after(kept_ns));
        }
        Ok(None)
    }

    fn keep(&self, key: Key, image: Arc<Image>) {
        self.change(key, |chain| chain.insert(image));
    }

    fn change(&self, key: Key, change: impl FnOnce(&mut Chain)) {
        let mut all = self.0.locked();
        let mut chain = all.remove(&key).map(|(_, chain)| chain).unwrap_or_default();
        change(&mut chain);
        if chain.bytes() > 0 {
            all.insert(key, chain);
        }
    }
}

/// The ticks after an image with so many entries that deserve another one.
fn apart(entries: usize) -> u64 {
    APART_TICKS_MIN.max(entries as u64 * APART_TICKS_PER_ENTRY)
}

/// A book whose images are being made.
struct Making<'a> {
    source: &'a Source<'a>,
    builder: Builder,
    /// The latest image, and the ticks since.
    last: Option<Arc<Image>>,
    ticks: u64,
    /// The ticks from that image to the reader's time.
    left: u64,
    /// The time of the last tick.
    time_ns: u64,
}

impl Making<'_> {
    /// The image of the ticks before this one, if it is due and possible.
    fn image_before(&mut self, tick: &Tick) -> Option<Arc<Image>> {
        let before_ns = core::mem::replace(&mut self.time_ns, tick.event_time_ns);
        if self.ticks < self.due_ticks() || before_ns == tick.event_time_ns {
            return None;
        }
        let ticks = self.last.as_ref().map_or(0, |it| it.ticks) + self.ticks;
        let image = Arc::new(self.source.image(&self.builder, tick.event_time_ns, ticks)?);
        self.left = self.left.saturating_sub(core::mem::take(&mut self.ticks));
        self.last = Some(Arc::clone(&image));
        Some(image)
    }

    fn due_ticks(&self) -> u64 {
        apart(self.last.as_ref().map_or(0, |it| it.entries))
    }

    /// Takes the next tick. `None` if no further image will come. If the ticks give no book, the
    /// reader finds that out itself.
    fn add(&mut self, tick: &Tick) -> Option<()> {
        let is_large =
            self.ticks.is_multiple_of(APART_TICKS_MIN) && self.builder.entries() > ENTRIES_MAX;
        if is_large || self.left <= self.due_ticks() {
            return None;
        }
        self.ticks += 1;
        if self.source.kinds.contains(tick.kind) {
            self.builder.add(tick, &mut |_| ()).ok()?;
        }
        Some(())
    }
}
