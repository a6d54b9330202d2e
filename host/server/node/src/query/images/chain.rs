//! The images of one book, and which of them stay when memory is short.

use serde::{Deserialize, Serialize};
use std::sync::Arc;
use zepto_core::Tick;
use zepto_core::slot::{Slot, slot_of};
use zepto_market::Hole;
use zepto_store::query::Position;
use zepto_store::reading::BookImage;

/// The memory of one book's images.
const BYTES_MAX: usize = 32 << 20;
/// Charged for each image beside its bytes. It also bounds the length of a chain.
const OVERHEAD_BYTES: usize = 4 << 10;

/// An image, and what it was made of.
#[derive(Debug, Serialize, Deserialize)]
pub struct Image {
    pub book: BookImage,
    /// Its orders and levels.
    pub entries: usize,
    /// The ticks in its times that are no trades, below the sequence `end`.
    pub ticks: u64,
    pub end: u64,
    /// The holes that begin in its times or before.
    pub holes: Vec<Hole>,
    /// The one of its ticks that was stored last.
    pub newest: Witness,
}

/// A tick, by which an image from a file sees whether its ticks have outlasted a crash. If a
/// copy loses its last ticks, other ones may get their sequences.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Witness {
    pub position: Position,
    slot: Slot,
}

impl Witness {
    pub fn of(tick: &Tick) -> Self {
        Self { position: Position::of(tick), slot: slot_of(tick) }
    }
}

impl Image {
    fn bytes(&self) -> usize {
        OVERHEAD_BYTES + self.book.bytes.len() + size_of_val(&self.holes[..])
    }
}

/// Images in order of time.
#[derive(Clone, Debug, Default)]
pub struct Chain {
    images: Vec<Arc<Image>>,
    bytes: usize,
}

impl Chain {
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// The images that end at a time or before.
    pub fn up_to(&self, to_ns: u64) -> &[Arc<Image>] {
        &self.images[..self.images.partition_point(|it| it.book.to_ns <= to_ns)]
    }

    /// Forgets the images that end after a time, or all.
    pub fn forget_after(&mut self, to_ns: Option<u64>) {
        let kept = to_ns.map_or(0, |to_ns| self.up_to(to_ns).len());
        self.bytes -= self.images.drain(kept..).map(|it| it.bytes()).sum::<usize>();
    }

    /// Adds an image. To make room, it drops those whose neighbours are closest to each other.
    pub fn insert(&mut self, image: Arc<Image>) {
        let to_ns = image.book.to_ns;
        let place = self.images.partition_point(|it| it.book.to_ns < to_ns);
        let same = place..self.up_to(to_ns).len();
        self.bytes += image.bytes();
        self.bytes -= self.images.splice(same, [image]).map(|it| it.bytes()).sum::<usize>();
        while self.bytes > BYTES_MAX {
            let ticks = |place: usize| self.images.get(place).map_or(u64::MAX, |it| it.ticks);
            let gap = |place: &usize| {
                ticks(place + 1).saturating_sub(place.checked_sub(1).map_or(0, ticks))
            };
            let others = (0..self.images.len()).filter(|it| self.images[*it].book.to_ns != to_ns);
            let Some(place) = others.min_by_key(gap) else { break };
            self.bytes -= self.images.remove(place).bytes();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn images_of_a_long_book_stay_spread_within_their_memory() {
        const IMAGES: u64 = 2_000;
        let mut chain = Chain::default();
        for ticks in 1..=IMAGES {
            let book = BookImage { to_ns: ticks, bytes: vec![0; BYTES_MAX / 50] };
            let (holes, newest) = (Vec::new(), Witness::of(&Tick::default()));
            chain.insert(Arc::new(Image { book, entries: 0, ticks, end: 0, holes, newest }));
            assert!(chain.bytes() <= BYTES_MAX);
        }
        for to_ns in 1..=IMAGES {
            let behind = to_ns - chain.up_to(to_ns).last().map_or(0, |it| it.ticks);
            assert!(behind <= 2 * IMAGES / 49, "{behind} ticks before {to_ns}");
        }
        chain.forget_after(None);
        assert_eq!(chain.bytes(), 0);
    }
}
