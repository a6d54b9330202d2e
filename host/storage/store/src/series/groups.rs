//! The groups of a series' segments as one reader sees them. A group that gets no more rows keeps
//! what readers have found out about it, so a long read skips most segments.

use super::ReadView;
use super::directory::{Directory, Group};
use super::rows::Rows;
use crate::cold::TimeBounds;
use crate::query::{KindSet, Summary};

/// The segments of one group that may have some event times.
#[derive(Clone, Copy)]
pub(crate) struct GroupView<'a> {
    /// None of its rows is before this time.
    pub(crate) first_ns: u64,
    view: &'a ReadView,
    directory: &'a Directory,
    group: &'a Group,
    times: TimeBounds,
}

impl ReadView {
    /// The groups that may have event times from `from_ns` to `last_ns`, oldest first.
    pub(crate) fn groups(
        &self,
        from_ns: u64,
        last_ns: u64,
    ) -> impl DoubleEndedIterator<Item = GroupView<'_>> {
        let times = (from_ns, last_ns);
        self.directory.iter().flat_map(move |directory| {
            let groups = directory.overlapping(from_ns, last_ns, self.ordered);
            groups.map(move |(group, first_ns)| GroupView {
                first_ns,
                view: self,
                directory,
                group,
                times,
            })
        })
    }

    /// Like [`Self::segments`], for a reader of all their rows. A quiet series has many short
    /// segments far apart in memory, so each is prefetched while the one before it is read.
    pub(crate) fn segments_to_read(
        &self,
        from_ns: u64,
        last_ns: u64,
    ) -> impl Iterator<Item = Rows<'_>> {
        let segments =
            self.groups(from_ns, last_ns).flat_map(move |GroupView { group, .. }| {
                group.prefetch_segments();
                group.overlapping(from_ns, last_ns)
            });
        let mut segments = segments.inspect(|segment| segment.prefetch_rows()).peekable();
        core::iter::from_fn(move || {
            let segment = segments.next()?;
            segments.peek();
            Some(segment.rows(self.below, self.ordered))
        })
    }

    /// Like [`Self::segments`], but skips the groups that lack these kinds. The first call reads
    /// the kinds of all rows in the groups that it reaches.
    pub(crate) fn segments_with(
        &self,
        from_ns: u64,
        last_ns: u64,
        kinds: KindSet,
    ) -> impl DoubleEndedIterator<Item = Rows<'_>> {
        let groups = self.groups(from_ns, last_ns);
        groups
            .filter(move |it| it.directory.may_have(it.group, &kinds))
            .flat_map(GroupView::segments)
    }
}

impl<'a> GroupView<'a> {
    /// Their rows, oldest first.
    pub(crate) fn segments(self) -> impl DoubleEndedIterator<Item = Rows<'a>> {
        let segments = self.group.overlapping(self.times.0, self.times.1);
        segments.map(move |segment| segment.rows(self.view.below, self.view.ordered))
    }

    /// The summary that the group keeps, if the view and the times have all its rows. The first
    /// reader calls `find`.
    pub(crate) fn summary(self, find: impl FnOnce() -> Summary) -> Option<&'a Summary> {
        self.directory.summary(self.group, self.times, self.view.below, find)
    }
}
