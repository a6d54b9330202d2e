//! The ticks of a partition that have left the memory.
//!
//! A partition has one *border*. Its ticks from that sequence on are in memory. The earlier ones
//! are *cold*: they are only in the slices of a checkpoint, which the journal reads for the store
//! ([`Slices`]). Readers get the series and the border of a partition in one load, so they see each
//! tick once.
//!
//! A reader descends through the index of each slice (`walk`). It decodes a chunk only if bounds
//! and summary do not answer its question. The writer of the store never opens a slice.

mod decoded;
pub(crate) mod order;
mod outline;
mod search;
mod sequences;
mod slice_bounds;
pub(crate) mod walk;

use core::fmt::Debug;
use std::sync::Arc;

pub(crate) use decoded::ColdRows;
pub use decoded::Decoded;
pub use outline::{Bounds, MinMax, Outline, SeriesBounds, TimeBounds};
pub use slice_bounds::SliceBounds;

use crate::reading::ColumnSet;
use crate::{Mask, ReadError};

/// The slices of one copy. Their files stay while this value lives.
pub trait Slices: Debug + Send + Sync {
    /// The bounds of each slice.
    fn bounds(&self) -> &SliceBounds;

    /// The bytes of the slices on disk, without the share of deleted ticks.
    fn bytes(&self) -> u64;

    /// Reads the index page or chunk that `entry` points to; without an entry, the root page of the
    /// slice's index. `need` matters only for a chunk.
    ///
    /// # Errors
    /// The bytes are damaged, or cannot be read.
    fn open(&self, slice: usize, entry: Option<&Entry>, need: Need) -> Result<Opened, ReadError>;

    /// The bytes of a chunk, if they can be read and are intact.
    fn stored(&self, slice: usize, chunk: &Entry) -> Option<Vec<u8>>;
}

/// What a reader needs of a chunk.
#[derive(Clone, Copy, Debug)]
pub struct Need {
    /// The columns beside sequences, times and kinds. Any other one may read as zeros.
    pub columns: ColumnSet,
    /// Whether the chunk will be opened again.
    pub reuse: Reuse,
}

impl Need {
    /// All columns, once.
    pub const ALL: Self = Self::of(ColumnSet::ALL);

    /// Some columns, once.
    pub const fn of(columns: ColumnSet) -> Self {
        Self { columns, reuse: Reuse::Unknown }
    }
}

/// Whether a chunk will be opened again soon. A replay reads one window of time after another, and
/// a chunk of a quiet symbol reaches into many of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reuse {
    /// Nothing suggests it.
    Unknown,
    /// The reader's times end within the chunk, so its next ones may begin there.
    Likely,
    /// The reader goes forward in time, and has come to the end of the chunk.
    Over,
}

/// An entry in the index of a slice.
#[derive(Clone, Debug)]
pub struct Entry {
    /// What is known about the entry's ticks without decoding them.
    pub outline: Outline,
    /// Whether it stands for damaged ticks, which are somewhere within its bounds.
    pub is_hole: bool,
    /// Whether it stands for a chunk, rather than a page.
    pub is_chunk: bool,
    /// Where the chunk or page is. Only [`Slices::open`] knows what it means.
    pub address: [u64; 2],
}

/// A part of a slice.
#[derive(Clone, Debug)]
pub enum Opened {
    /// A page of its index.
    Page(Arc<[Entry]>),
    /// A chunk.
    Chunk(Arc<Decoded>),
}

/// The part of a copy that checkpoints have saved on disk.
#[derive(Clone, Debug)]
pub struct Saved {
    /// The ticks.
    pub slices: Arc<dyn Slices>,
    /// The deletions whose ticks may still be in the slices.
    pub masks: Vec<Mask>,
    /// The ticks that are missing, because their chunks were damaged.
    pub holes: Vec<Bounds>,
    /// The slices, masks and holes describe the copy only below this sequence.
    pub end: u64,
}

impl Saved {
    /// Leaves out the ticks from a sequence on.
    pub fn cut(&mut self, end: u64) {
        self.end = self.end.min(end);
        self.holes = self.holes.iter().filter_map(|hole| hole.within(&(0..end))).collect();
    }

    /// Adds a deletion.
    pub fn hide(&mut self, mask: &Mask) {
        self.holes.retain(|hole| !mask.covers(hole));
        if self.slices.bounds().iter().any(|bounds| mask.touches(bounds)) {
            self.masks.push(mask.clone());
        }
    }

    /// The slices that have this sequence or a higher one.
    pub(crate) fn since(&self, from: u64) -> impl Iterator<Item = &Bounds> {
        self.slices.bounds().iter_from(self.place_of(from))
    }

    fn place_of(&self, from: u64) -> usize {
        self.slices.bounds().partition_point(|slice| slice.sequences.1 < from)
    }
}

/// The saved ticks of a partition, and which of them are cold.
#[derive(Clone, Debug)]
pub struct Cold {
    /// The ticks that are saved on disk, whether evicted or not.
    pub saved: Saved,
    /// The first sequence that is in memory.
    pub border: u64,
    /// The number of cold ticks. Deleted ticks count until a checkpoint has taken them off.
    pub ticks: u64,
    /// No cold tick and no hole has an event time outside of these bounds.
    pub(crate) times: TimeBounds,
}

impl Cold {
    pub(crate) fn new(saved: Saved, border: u64, ticks: u64) -> Arc<Self> {
        debug_assert!(border <= saved.end, "the disk has all cold ticks");
        let times = saved.slices.bounds().times_below(border);
        let times = saved.holes.iter().fold(times, slice_bounds::widen);
        Arc::new(Self { saved, border, ticks, times })
    }

    /// A new value with a deletion or a cut applied. A cut may lower the border.
    pub(crate) fn changed(&self, change: impl FnOnce(&mut Saved)) -> Arc<Self> {
        let mut saved = self.saved.clone();
        change(&mut saved);
        let border = self.border.min(saved.end);
        Self::new(saved, border, self.ticks.saturating_sub(self.border - border))
    }

    /// The end of the sequences from `from` on that have at most so many cold ticks.
    pub fn reach(&self, from: u64, mut ticks: u64) -> u64 {
        let cold = self.saved.since(from).map_while(|it| it.within(&(from..self.border)));
        for (earlier, slice) in cold.enumerate() {
            let range = slice.range();
            match ticks.checked_sub(slice.ticks.min(range.end - range.start)) {
                Some(left) => ticks = left,
                None if earlier == 0 => return range.start + ticks.max(1),
                None => return range.start,
            }
        }
        u64::MAX
    }
}
