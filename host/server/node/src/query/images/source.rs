//! The ticks of one book, and whether an image still fits them.

use super::chain::Image;
use super::series::{Choice, Series, Unread};
use zepto_client::market::holes_of;
use zepto_cluster::view::View;
use zepto_core::Epoch;
use zepto_core::fetch::SeriesKey;
use zepto_market::{Builder, Hole};
use zepto_store::query::TimeRange;

/// All that a book depends on, beside its ticks and holes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Key {
    pub series: SeriesKey,
    /// Sequences count from here.
    pub base_epoch: Epoch,
    pub choice: Choice,
    /// The time of its first tick, or an earlier one.
    pub first_ns: u64,
}

/// A book from its beginning to a time.
pub struct Source<'a> {
    pub series: Series<'a>,
    pub key: Key,
    /// The reader wants the ticks before this time.
    pub to_ns: u64,
    holes: Vec<Hole>,
}

impl<'a> Source<'a> {
    pub fn new(view: &View, series: Series<'a>, choice: Choice, times: TimeRange) -> Self {
        let deletions = view.placement().deletions.after(0).map(|(_, deletion)| deletion);
        let base_epoch = series.end.life;
        Self {
            series,
            key: Key { series: series.key, base_epoch, choice, first_ns: times.from_ns },
            to_ns: times.to_ns,
            holes: holes_of(deletions, series.key, series.end.partition, times),
        }
    }

    /// A builder that continues an image, or begins the book.
    pub fn builder(&self, image: Option<&Image>) -> Option<Builder> {
        let Choice { kind, venue } = self.key.choice;
        let new = Builder::new(kind).at_venue(venue).for_images(self.holes.clone());
        match image {
            Some(image) => new.after_image(&image.book.bytes).ok(),
            None => Some(new),
        }
    }

    /// The times after an image, or all times of the book.
    pub fn times_after(&self, image: Option<&Image>) -> TimeRange {
        TimeRange {
            from_ns: image.map_or(self.key.first_ns, |it| it.book.to_ns),
            to_ns: self.to_ns,
        }
    }

    /// Whether the cut has exactly the ticks and the holes of an image.
    ///
    /// Below a sequence, ticks can only go. So if the image's number is right below the lower of
    /// both ends, those ticks are the image's. If it is also right below the cut's end, no late
    /// tick has joined them.
    pub fn has_ticks_of(&self, image: &Image) -> Result<bool, Unread> {
        let times = TimeRange { from_ns: self.key.first_ns, to_ns: image.book.to_ns };
        let series = self.series;
        Ok(self.holes_before(times.to_ns).eq(image.holes.iter().copied())
            && series.count(times)? == image.ticks
            && (series.end.sequence <= image.end
                || series.below(image.end).count(times)? == image.ticks))
    }

    /// The holes that begin before a time.
    pub fn holes_before(&self, to_ns: u64) -> impl Iterator<Item = Hole> {
        self.holes.iter().copied().filter(move |hole| hole.first_ns < to_ns)
    }
}
