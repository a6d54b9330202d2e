//! The list of a series' segments, oldest first.
//!
//! Segments are in groups of up to 64. A new segment takes a free place of the last group, where
//! every holder of the directory sees it. When the group is full, or when retention drops segments,
//! a new directory replaces the old one. The new directory shares all unchanged groups, so a change
//! copies some thousand pointers even for a hundred million rows. Readers may continue with an old
//! directory.
//!
//! Unlike a linked list, groups allow random access: in a series that is in order of time, a reader
//! finds its first segment by bisection, and `last` begins at the end.

use std::sync::{Arc, OnceLock};

use zepto_core::limits::GROUP_SEGMENTS_MAX;

use crate::cold::TimeBounds;
use crate::query::{KindSet, Summary};
use crate::series::kinds::{KeptKinds, KindBits};
use crate::series::prefetch;
use crate::series::segment::Segment;

#[derive(Debug, Default)]
pub(crate) struct Directory {
    groups: Vec<Listed>,
}

/// A group in a directory.
#[derive(Clone, Debug)]
struct Listed {
    /// The event time of its first row, if the series is in order of time. With it, a bisection
    /// waits for no cache line of a group or a segment.
    first_ns: u64,
    group: Arc<Group>,
}

impl Listed {
    fn new(segments: impl IntoIterator<Item = Arc<Segment>>, places: usize) -> Self {
        let group = Arc::new(Group::new(segments, places));
        let first_ns = group.segments().next().map_or(0, |first| first.time_bounds().0);
        Self { first_ns, group }
    }
}

/// Segments in order. Filled places come first, and at least one place is filled.
#[derive(Debug)]
pub(crate) struct Group {
    places: Box<[OnceLock<Arc<Segment>>]>,
    /// Set by the first reader that needs them after a later group has begun.
    time_bounds: OnceLock<TimeBounds>,
    /// As `time_bounds`.
    kinds: KeptKinds,
    /// As `time_bounds`, but only in groups of the largest size. It follows the tapes.
    summary: OnceLock<Box<Summary>>,
}

/// Places in a series' first group. Each further group has twice as many, up to the limit.
const FIRST_GROUP_SEGMENTS: usize = 4;

impl Directory {
    /// Adds the newest segment (writer only). If this directory has no free place, it returns a new
    /// directory that the caller must publish instead.
    pub(crate) fn push(&self, segment: Arc<Segment>) -> Option<Self> {
        let mut segment = segment;
        if let Some(group) = self.last()
            && let Some(place) = group.places.get(group.filled().len())
        {
            match place.set(segment) {
                Ok(()) => return None,
                Err(refused) => segment = refused,
            }
        }
        let places = self.last().map_or(FIRST_GROUP_SEGMENTS, |last| 2 * last.places.len());
        let mut groups = Vec::with_capacity(self.groups.len() + 1);
        groups.extend(self.groups.iter().cloned());
        groups.push(Listed::new([segment], places.min(GROUP_SEGMENTS_MAX)));
        Some(Self { groups })
    }

    /// The directory without its `count` oldest segments.
    pub(crate) fn without_oldest(&self, count: usize) -> Self {
        let mut groups = Vec::with_capacity(self.groups.len());
        let mut left = count;
        for listed @ Listed { group, .. } in &self.groups {
            let filled = group.filled();
            if left == 0 {
                groups.push(listed.clone());
            } else if left < filled.len() {
                let kept = filled[left..].iter().filter_map(OnceLock::get).cloned();
                groups.push(Listed::new(kept, group.places.len()));
                left = 0;
            } else {
                left -= filled.len();
            }
        }
        Self { groups }
    }

    /// Puts a segment in the place of the oldest one.
    pub(crate) fn replace_oldest(&mut self, segment: Arc<Segment>) {
        if let Some(listed) = self.groups.first_mut() {
            let group = &listed.group;
            let segments = [segment].into_iter().chain(group.segments().skip(1).cloned());
            *listed = Listed::new(segments, group.places.len());
        }
    }

    /// All segments, oldest first.
    pub(crate) fn segments(&self) -> impl DoubleEndedIterator<Item = &Arc<Segment>> {
        self.groups.iter().flat_map(|it| it.group.segments())
    }

    /// The segments that have rows with this sequence or a higher one, oldest first.
    pub(crate) fn since(&self, from: u64) -> impl Iterator<Item = &Arc<Segment>> {
        let is_older = move |segment: &&Arc<Segment>| segment.end_sequence() <= from;
        let ends = |it: &Listed| it.group.segments().next_back().as_ref().is_some_and(is_older);
        let groups = &self.groups[self.groups.partition_point(ends)..];
        groups.iter().flat_map(|it| it.group.segments()).skip_while(is_older)
    }

    /// The groups that may have event times from `from_ns` to `last_ns`, oldest first, each with a
    /// time that none of its rows is before. In an `ordered` series, bisection finds them.
    pub(crate) fn overlapping(
        &self,
        from_ns: u64,
        last_ns: u64,
        ordered: bool,
    ) -> impl DoubleEndedIterator<Item = (&Group, u64)> {
        let mut groups = &self.groups[..];
        if ordered {
            // A group ends no later than the next one begins.
            let earlier = groups.partition_point(|it| it.first_ns < from_ns);
            groups = &groups[earlier.saturating_sub(1)..];
            groups = &groups[..groups.partition_point(|it| it.first_ns <= last_ns)];
        }
        groups.iter().filter_map(move |Listed { group, .. }| {
            let is_last = self.is_last(group);
            let (min, max) = if ordered || is_last { (0, u64::MAX) } else { group.time_bounds() };
            (min <= last_ns && from_ns <= max).then_some((&**group, min))
        })
    }

    /// Whether one of its groups may have a row of these kinds.
    pub(crate) fn may_have(&self, group: &Group, kinds: &KindSet) -> bool {
        *kinds == KindSet::ALL || self.is_last(group) || group.kinds().may_have(kinds)
    }

    /// The summary that one of its groups keeps, if all rows of the group are within `times` and
    /// below a sequence.
    pub(crate) fn summary<'a>(
        &self,
        group: &'a Group,
        times: TimeBounds,
        below: u64,
        find: impl FnOnce() -> Summary,
    ) -> Option<&'a Summary> {
        if self.is_last(group) || group.places.len() < GROUP_SEGMENTS_MAX {
            return None;
        }
        let (min, max) = group.time_bounds();
        let end = group.segments().next_back()?.end_sequence();
        let has_all = times.0 <= min && max <= times.1 && end <= below;
        has_all.then(|| &**group.summary.get_or_init(|| Box::new(find())))
    }

    /// Only the last group gets more rows.
    fn is_last(&self, group: &Group) -> bool {
        self.last().is_some_and(|last| core::ptr::eq(last, group))
    }

    fn last(&self) -> Option<&Group> {
        self.groups.last().map(|last| &*last.group)
    }
}

impl Group {
    fn new(segments: impl IntoIterator<Item = Arc<Segment>>, places: usize) -> Self {
        let mut slots: Vec<_> = segments.into_iter().map(OnceLock::from).collect();
        slots.resize_with(places.max(slots.len()), OnceLock::new);
        let places = slots.into_boxed_slice();
        Self {
            places,
            time_bounds: OnceLock::new(),
            kinds: KeptKinds::default(),
            summary: OnceLock::new(),
        }
    }

    /// The segments that may have event times from `from_ns` to `last_ns`, oldest first.
    pub(crate) fn overlapping(
        &self,
        from_ns: u64,
        last_ns: u64,
    ) -> impl DoubleEndedIterator<Item = &Arc<Segment>> {
        self.segments().filter(move |segment| {
            let (min, max) = segment.time_bounds();
            min <= last_ns && from_ns <= max
        })
    }

    /// Prefetches its segments, without their rows.
    pub(crate) fn prefetch_segments(&self) {
        self.segments().for_each(|segment| prefetch::to_read::<Segment>(segment));
    }

    /// Earliest and latest event time of a group whose segments get no more rows.
    fn time_bounds(&self) -> TimeBounds {
        *self.time_bounds.get_or_init(|| {
            let all = self.segments().map(|segment| segment.time_bounds());
            all.fold((u64::MAX, 0), |(min, max), (first, last)| (min.min(first), max.max(last)))
        })
    }

    /// The kinds of a group whose segments get no more rows.
    fn kinds(&self) -> KindBits {
        self.kinds.get_or_find(|| {
            self.segments().map(|it| it.kinds()).fold(KindBits::default(), KindBits::union)
        })
    }

    fn filled(&self) -> &[OnceLock<Arc<Segment>>] {
        &self.places[..self.places.partition_point(|place| place.get().is_some())]
    }

    fn segments(&self) -> impl DoubleEndedIterator<Item = &Arc<Segment>> {
        self.filled().iter().filter_map(OnceLock::get)
    }
}
