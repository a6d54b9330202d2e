//! Makes the images of a book from its ticks, in turns.

use super::chain::{Image, Witness};
use super::series::Unread;
use super::source::Source;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use tokio::time::Instant;
use zepto_core::Tick;
use zepto_market::{BookKind, Builder};
use zepto_store::reading::BookImage;

/// A book with more orders and levels gets no further images.
const ENTRIES_MAX: usize = 1 << 19;
/// The ticks between two images: at least so many, and so many for each entry of the book. Then
/// reading them costs a reader about as much as the image does. The least fit a bundle.
const APART_TICKS_MIN: u64 = 8000;
const APART_TICKS_PER_ENTRY: u64 = 2;

/// When a turn ends, and where its ticks are counted.
#[derive(Clone, Copy)]
pub struct Terms<'a> {
    /// With the next image. Another turn can follow.
    pub pause_at: Instant,
    /// At once, and for good.
    pub end_at: Instant,
    pub tally: &'a AtomicU64,
}

/// How far the images of a book are.
pub enum Reached {
    /// No later image would help a reader, or can be made.
    End(Option<Arc<Image>>),
    /// More can follow this one.
    Pause(Arc<Image>),
}

/// Makes the images after `base`, which are followed by `left` ticks, and gives each to `keep`.
pub fn turn(
    source: &Source<'_>,
    base: Option<Arc<Image>>,
    left: u64,
    terms: Terms<'_>,
    mut keep: impl FnMut(&Arc<Image>),
) -> Result<Reached, Unread> {
    if left <= apart(base.as_deref()) {
        return Ok(Reached::End(base));
    }
    let Some(builder) = source.builder(base.as_deref()) else { return Ok(Reached::End(None)) };
    let times = source.times_after(base.as_deref());
    let (time_ns, newest) = (times.from_ns, Tick::default());
    let mut making = Making { source, builder, last: base, ticks: 0, left, time_ns, newest };
    let mut cursor = None;
    loop {
        let page = source.series.counted_ticks(times, cursor)?;
        let mut made = None;
        let taken = page.block.ticks().try_for_each(|(_, tick)| {
            if let Some(image) = making.image_before(&tick) {
                keep(made.insert(image));
            }
            making.add(&tick)
        });
        terms.tally.fetch_add(page.block.len() as u64, Relaxed);
        page.block.recycle();
        cursor = page.cursor;
        let now = Instant::now();
        if taken.is_none() || cursor.is_none() || now >= terms.end_at {
            return Ok(Reached::End(making.last));
        }
        if let Some(image) = made.filter(|_| now >= terms.pause_at) {
            return Ok(Reached::Pause(image));
        }
    }
}

/// The ticks after an image that deserve another one.
fn apart(image: Option<&Image>) -> u64 {
    APART_TICKS_MIN.max(image.map_or(0, |it| it.entries as u64) * APART_TICKS_PER_ENTRY)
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
    /// The tick of this turn with the highest sequence.
    newest: Tick,
}

impl Making<'_> {
    /// The image of the ticks before this one, if it is due and possible.
    fn image_before(&mut self, tick: &Tick) -> Option<Arc<Image>> {
        let to_ns = tick.event_time_ns;
        let before_ns = core::mem::replace(&mut self.time_ns, to_ns);
        if self.ticks < apart(self.last.as_deref()) || before_ns == to_ns {
            return None;
        }
        let earlier = self.last.as_ref().map(|it| it.newest);
        let earlier = earlier.filter(|it| it.position.sequence > self.newest.sequence);
        let image = Arc::new(Image {
            book: BookImage { to_ns, bytes: self.builder.image()? },
            entries: self.builder.entries(),
            ticks: self.last.as_ref().map_or(0, |it| it.ticks) + self.ticks,
            end: self.source.series.end.sequence,
            holes: self.source.holes_before(to_ns).collect(),
            newest: earlier.unwrap_or_else(|| Witness::of(&self.newest)),
        });
        self.left = self.left.saturating_sub(core::mem::take(&mut self.ticks));
        self.last = Some(Arc::clone(&image));
        Some(image)
    }

    /// Takes the next tick. `None` if no further image will come. If the ticks give no book, the
    /// reader finds that out itself.
    fn add(&mut self, tick: &Tick) -> Option<()> {
        let is_large =
            self.ticks.is_multiple_of(APART_TICKS_MIN) && self.builder.entries() > ENTRIES_MAX;
        if is_large || self.left <= apart(self.last.as_deref()) {
            return None;
        }
        self.ticks += 1;
        if tick.sequence > self.newest.sequence {
            self.newest = *tick;
        }
        if BookKind::needs(self.source.key.choice.kind).contains(tick.kind) {
            self.builder.add(tick, &mut |_| ()).ok()?;
        }
        Some(())
    }
}
