//! How many ticks a partition has, and from which times. Indexes answer most of that.

use crate::cold::walk::{ALL_SERIES, ALL_TIMES, AS_STORED, BY_TIME, ColdView, Node, Walk};
use crate::cold::{ColdRows, SeriesBounds, TimeBounds};
use crate::partition::SeriesList;
use crate::{ReadError, StoreReader};
use std::collections::BTreeMap;
use zepto_abi::PartitionId;
use zepto_core::fetch::SeriesKey;

/// The ticks of one partition below a sequence.
pub struct Extent {
    series: SeriesList,
    end: u64,
    cold: Option<ColdView>,
}

impl StoreReader {
    /// The ticks of a partition below a sequence; `None` if it is not open.
    #[must_use]
    pub fn extent(&self, id: PartitionId, end: u64) -> Option<Extent> {
        let series = self.shared.partition(id)?.0.series_list();
        let cold = series
            .cold
            .as_ref()
            .and_then(|it| ColdView::of(it, ALL_SERIES, 1..end, &self.patience));
        Some(Extent { series, end, cold })
    }
}

fn intact(walk: &mut Walk<'_>, node: &Node<'_>) -> Result<Vec<ColdRows>, ReadError> {
    match walk.open(node) {
        Err(ReadError::Damaged(_)) => Ok(Vec::new()),
        opened => opened,
    }
}

#[expect(clippy::missing_errors_doc, reason = "all reads fail in the ways of `ReadError`")]
impl Extent {
    /// Counts the ticks between two series and two times, all included, by groups of consecutive
    /// series. No group of the result is empty. A damaged chunk counts for its first series, if it
    /// lies entirely within the requested bounds.
    pub fn count<G: Ord>(
        &self,
        series @ (low, high): SeriesBounds,
        times: TimeBounds,
        group: fn(SeriesKey) -> G,
    ) -> Result<BTreeMap<G, u64>, ReadError> {
        let mut counts = BTreeMap::new();
        let mut add = |key, ticks: u64| {
            if ticks > 0 {
                *counts.entry(group(key)).or_default() += ticks;
            }
        };
        let is_inside = |(first, last)| times.0 <= first && last <= times.1;
        let inside = |all: &[u64]| all.iter().filter(|it| is_inside((**it, **it))).count() as u64;
        let hot = if low == high {
            Vec::from_iter(self.series.find(low))
        } else {
            self.series.iter().filter(|it| (low..=high).contains(&(it.table, it.symbol))).collect()
        };
        for view in hot.into_iter().map(|series| series.view(self.end)) {
            let moved = view.segments(times.0, times.1).map(|rows| inside(rows.times));
            add(
                (view.table, view.symbol),
                moved.chain(view.staged().iter().map(|it| inside(&[it.event_time_ns]))).sum(),
            );
        }
        let Some(view) = self.cold.clone().map(|all| ColdView { series, ..all }) else {
            return Ok(counts);
        };
        let mut walk = view.walk(times, AS_STORED);
        while let Some(node) = walk.pop() {
            let bounds = node.bounds();
            let (first, last) = node.bounds().series;
            let has_all = low <= first && last <= high && is_inside(bounds.times);
            if has_all && group(first) == group(last) && view.is_complete(&node) {
                add(first, bounds.ticks);
                continue;
            }
            match walk.open(&node) {
                Err(ReadError::Damaged(_)) if has_all => add(first, bounds.ticks),
                opened => opened?.iter().for_each(|it| add(it.key, inside(it.rows().times))),
            }
        }
        Ok(counts)
    }

    /// The minimum of `oldest_ns` and the event times of the ticks.
    pub fn oldest(&self, mut oldest_ns: u64) -> Result<u64, ReadError> {
        self.hot_runs(&mut |_, times| oldest_ns = oldest_ns.min(times.0));
        let Some(view) = &self.cold else { return Ok(oldest_ns) };
        let mut walk = view.walk(ALL_TIMES, BY_TIME);
        while let Some(node) = walk.pop().filter(|it| it.bounds().times.0 < oldest_ns) {
            oldest_ns = if view.is_complete(&node) {
                node.bounds().times.0
            } else {
                intact(&mut walk, &node)?.iter().map(|it| it.times.0).fold(oldest_ns, u64::min)
            };
        }
        Ok(oldest_ns)
    }

    /// Calls `take` for each segment and slice, with its approximate number of ticks and their
    /// earliest and latest time. Reads no file.
    pub fn runs(&self, take: &mut dyn FnMut(u64, TimeBounds)) {
        self.hot_runs(take);
        let Some(ColdView { cold, sequences, .. }) = &self.cold else { return };
        for slice in cold.saved.slices.bounds().iter().filter_map(|it| it.within(sequences)) {
            take(slice.ticks.min(slice.range().end - slice.range().start), slice.times);
        }
    }

    fn hot_runs(&self, take: &mut dyn FnMut(u64, TimeBounds)) {
        for view in self.series.iter().map(|series| series.view(self.end)) {
            view.segments_since(0)
                .filter(|it| it.len() > 0)
                .for_each(|it| take(it.len() as u64, it.time_bounds()));
            view.staged().iter().for_each(|it| take(1, (it.event_time_ns, it.event_time_ns)));
        }
    }
}
