//! Visits slices, pages and chunks in the order that a reader needs. The reader sees the bounds of
//! each before it decides to open it.

use core::cmp::Ordering;
use core::fmt;
use core::ops::Range;
use std::collections::BinaryHeap;
use std::sync::Arc;

use zepto_core::defect::Defect;

use super::{
    Bounds, Cold, ColdRows, Entry, MinMax, Need, Opened, Outline, Reuse, SeriesBounds, TimeBounds,
};
use crate::query::{KindSet, Summary};
use crate::{Mask, ReadError};

/// The lowest and the highest series that there can be.
pub(crate) const ALL_SERIES: SeriesBounds = ((0, 0), (u16::MAX, u32::MAX));
/// The earliest and the latest possible event time.
pub(crate) const ALL_TIMES: TimeBounds = (0, u64::MAX);

/// How long a reader goes on opening slices.
#[derive(Clone, Default)]
pub(crate) enum Patience {
    #[default]
    Endless,
    /// The reader opens no slice, so it never waits for the disk.
    None,
    While(Arc<dyn Fn() -> bool + Send + Sync>),
}

impl Patience {
    fn goes_on(&self) -> bool {
        match self {
            Self::Endless => true,
            Self::None => false,
            Self::While(goes_on) => goes_on(),
        }
    }
}

impl fmt::Debug for Patience {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Patience")
    }
}

/// What one reader sees of the saved ticks of a partition. It never changes.
#[derive(Clone, Debug)]
pub(crate) struct ColdView {
    pub(crate) cold: Arc<Cold>,
    /// The lowest and the highest series.
    pub(crate) series: SeriesBounds,
    pub(crate) sequences: Range<u64>,
    pub(crate) patience: Patience,
}

/// Ticks that were not read yet.
#[derive(Clone)]
pub(crate) enum Node<'a> {
    Slice(usize, &'a Bounds),
    /// The entry at `place` in a page of the index of a slice.
    Entry {
        slice: usize,
        page: Arc<[Entry]>,
        place: usize,
    },
    Hole(&'a Bounds),
}

impl Node<'_> {
    pub(crate) fn bounds(&self) -> &Bounds {
        match self {
            Self::Slice(_, bounds) | Self::Hole(bounds) => bounds,
            Self::Entry { page, place, .. } => &page[*place].outline.bounds,
        }
    }

    pub(crate) fn entry(&self) -> Option<&Entry> {
        if let Self::Entry { page, place, .. } = self { Some(&page[*place]) } else { None }
    }

    /// Whether the node may have wanted ticks, judged by its outline. True if it has no outline.
    pub(crate) fn may(&self, have: impl FnOnce(&Outline) -> bool) -> bool {
        self.entry().is_none_or(|entry| have(&entry.outline))
    }

    pub(crate) fn may_have(&self, kinds: &KindSet) -> bool {
        self.may(|outline| outline.kinds.intersects(*kinds))
    }
}

/// The order of a walk: the lowest rank comes first. A part has no lower rank than its whole.
pub(crate) type Rank = fn(&Bounds) -> (u64, u64);

/// Slice by slice, which takes the least memory.
pub(crate) const AS_STORED: Rank = |_| (0, 0);
pub(crate) const BY_TIME: Rank = |it| (it.times.0, it.sequences.0);
pub(crate) const LATEST_FIRST: Rank = |it| (!it.times.1, !it.sequences.1);
pub(crate) const BY_SEQUENCE: Rank = |it| (it.sequences.0, 0);
pub(crate) const BY_SERIES: Rank = |it| (it.series.0.0.into(), it.series.0.1.into());

/// Of equal ranks, the one with the highest number comes first.
struct Queued<'a> {
    rank: (u64, u64),
    number: u64,
    node: Node<'a>,
}

impl Ord for Queued<'_> {
    fn cmp(&self, other: &Self) -> Ordering {
        (other.rank, self.number).cmp(&(self.rank, other.number))
    }
}

impl PartialOrd for Queued<'_> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Queued<'_> {
    fn eq(&self, other: &Self) -> bool {
        self.number == other.number
    }
}

impl Eq for Queued<'_> {}

/// The nodes that may have ticks of a view at some times.
pub(crate) struct Walk<'a> {
    view: &'a ColdView,
    times: TimeBounds,
    rank: Rank,
    /// What it needs of the chunks that end within its times.
    need: Need,
    queue: BinaryHeap<Queued<'a>>,
    queued: u64,
}

fn overlap<T: Ord>(a: MinMax<T>, b: MinMax<T>) -> bool {
    a.0 <= b.1 && b.0 <= a.1
}

impl ColdView {
    /// The cold ticks among some series and sequences; `None` if there can be none.
    pub(crate) fn of(
        cold: &Arc<Cold>,
        series: SeriesBounds,
        sequences: Range<u64>,
        patience: &Patience,
    ) -> Option<Self> {
        let sequences = sequences.start.max(1)..sequences.end.min(cold.border);
        (!sequences.is_empty()).then(|| Self {
            cold: cold.clone(),
            series,
            sequences,
            patience: patience.clone(),
        })
    }

    /// Begins a walk. Both times are included.
    pub(crate) fn walk(&self, times: TimeBounds, rank: Rank) -> Walk<'_> {
        self.walk_for(times, rank, Need::ALL)
    }

    /// As [`Self::walk`], for a reader that needs less than all.
    pub(crate) fn walk_for(&self, times: TimeBounds, rank: Rank, need: Need) -> Walk<'_> {
        let mut walk = Walk { view: self, times, rank, need, queue: BinaryHeap::new(), queued: 0 };
        if self.sequences.end > self.cold.border || overlap(times, self.cold.times) {
            let saved = &self.cold.saved;
            walk.push(saved.holes.iter().map(Node::Hole));
            let all = saved.slices.bounds();
            let places = saved.place_of(self.sequences.start)
                ..all.partition_point(|it| it.sequences.0 < self.sequences.end);
            walk.push(places.map(|place| Node::Slice(place, &all[place])));
        }
        walk
    }

    fn masks(&self) -> impl Iterator<Item = &Mask> {
        self.cold.saved.masks.iter().filter(|_| !Defect::ColdTicksUnmasked.planted())
    }

    fn has_sequences(&self, (first, last): MinMax<u64>) -> bool {
        self.sequences.start <= first && last < self.sequences.end
    }

    /// Whether all ticks of a node are there, and have sequences of the view.
    pub(crate) fn is_complete(&self, node: &Node<'_>) -> bool {
        !matches!(node, Node::Hole(_))
            && node.entry().is_none_or(|entry| !entry.is_hole)
            && self.has_sequences(node.bounds().sequences)
            && !self.masks().any(|mask| mask.touches(node.bounds()))
    }
}

impl<'a> Walk<'a> {
    fn push(&mut self, nodes: impl DoubleEndedIterator<Item = Node<'a>>) {
        let Self { view, times, rank, queue, queued, .. } = self;
        let is_wanted = |it: &Bounds| {
            overlap(it.times, *times)
                && overlap(it.series, view.series)
                && it.within(&view.sequences).is_some()
                && !view.masks().any(|mask| mask.covers(it))
        };
        queue.extend(nodes.rev().filter(|node| is_wanted(node.bounds())).map(|node| {
            *queued += 1;
            Queued { rank: rank(node.bounds()), number: *queued, node }
        }));
    }

    /// The bounds of the next node.
    pub(crate) fn peek(&self) -> Option<&Bounds> {
        self.queue.peek().map(|next| next.node.bounds())
    }

    /// Takes the next node. Its ticks are left out unless it is opened.
    pub(crate) fn pop(&mut self) -> Option<Node<'a>> {
        self.queue.pop().map(|next| next.node)
    }

    /// The summary of a node, if it has one and all its ticks are wanted.
    pub(crate) fn summary<'n>(&self, node: &'n Node<'_>) -> Option<&'n Summary> {
        let summary = node.entry()?.outline.summary.as_ref();
        summary.filter(|_| self.has_times(node) && self.view.is_complete(node))
    }

    /// Whether all ticks of a node are within the times of the walk.
    pub(crate) fn has_times(&self, node: &Node<'_>) -> bool {
        let (first, last) = node.bounds().times;
        self.times.0 <= first && last <= self.times.1
    }

    /// The bytes of a chunk that has only ticks of the view. Only [`Self::open`] tells of failures.
    pub(crate) fn stored(&self, node: &Node<'_>) -> Option<Vec<u8>> {
        let view = self.view;
        let Node::Entry { slice, .. } = node else { return None };
        let is_own = node.bounds().series == view.series && view.is_complete(node);
        let entry = node.entry().filter(|it| it.is_chunk && is_own && view.patience.goes_on())?;
        view.cold.saved.slices.stored(*slice, entry)
    }

    /// Returns the rows that a chunk has of the view, at all times. Series without a row at the
    /// times of the walk may be left out. The entries of a page join the walk instead.
    pub(crate) fn open(&mut self, node: &Node<'_>) -> Result<Vec<ColdRows>, ReadError> {
        let view = self.view;
        let slice = match node {
            Node::Hole(hole) => return Err(ReadError::Damaged(**hole)),
            _ if !view.patience.goes_on() => return Err(ReadError::Stopped),
            Node::Slice(slice, _) | Node::Entry { slice, .. } => *slice,
        };
        let reuse =
            if self.times.1 < node.bounds().times.1 { Reuse::Likely } else { self.need.reuse };
        let need = Need { reuse, ..self.need };
        let chunk = match view.cold.saved.slices.open(slice, node.entry(), need)? {
            Opened::Chunk(chunk) => chunk,
            Opened::Page(page) => {
                self.push((0..page.len()).map(|place| Node::Entry {
                    slice,
                    page: page.clone(),
                    place,
                }));
                return Ok(Vec::new());
            }
        };
        let masks = Vec::from_iter(view.masks().filter(|mask| mask.touches(node.bounds())));
        let visible = |rows: ColdRows| {
            if masks.is_empty() && view.has_sequences(rows.sequences()) {
                Some(rows)
            } else {
                rows.filter(|tick| {
                    view.sequences.contains(&tick.sequence)
                        && !masks.iter().any(|it| it.hides(tick))
                })
            }
        };
        let places = chunk.series.partition_point(|(key, _)| *key < view.series.0)
            ..chunk.series.partition_point(|(key, _)| *key <= view.series.1);
        let times = self.times.0..=self.times.1;
        let are_all_due = places.len() == 1 || self.has_times(node);
        let is_due = |place: &usize| {
            let (_, rows) = &chunk.series[*place];
            are_all_due || chunk.times[rows.clone()].iter().any(|time| times.contains(time))
        };
        Ok(places.filter(is_due).filter_map(|it| visible(ColdRows::new(&chunk, it))).collect())
    }
}
