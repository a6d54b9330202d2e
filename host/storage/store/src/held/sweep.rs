//! One pass over all series of a held partition. Small series share their chunks, so reading them
//! one by one would decode each chunk hundreds of times.

use std::collections::BTreeMap;

use zepto_core::fetch::SeriesKey;

use super::{HeldPartition, HeldSeries};
use crate::ReadError;
use crate::cold::walk::{BY_SERIES, Walk};
use crate::cold::{Bounds, ColdRows, TimeBounds};
use crate::query::Summary;
use crate::series::ReadView;

/// What a step of a sweep gives: a series that is complete, or `None` after other work. Steps are
/// short, so the caller can rest or stop between them. It must stop at an error.
pub(super) type Swept<T> = Result<Option<(SeriesKey, T)>, ReadError>;

/// Collects something about each series. Its ticks come in any order, and those in memory last.
pub(super) trait Collector {
    type Series: Default;

    /// Whether the ticks within `bounds` need not be decoded. `summary` is given only if all of
    /// them are part of the sweep.
    fn skips(&self, series: &mut Self::Series, bounds: &Bounds, summary: Option<&Summary>) -> bool;

    fn add_saved(&self, series: &mut Self::Series, rows: &ColdRows);

    fn add_hot(&self, series: &mut Self::Series, view: &ReadView);
}

impl HeldPartition {
    /// Visits the series that may have ticks from the first time to the last, in order.
    pub(super) fn sweep<C: Collector>(
        &self,
        times: TimeBounds,
        collector: C,
    ) -> impl Iterator<Item = Swept<C::Series>> {
        let mut walk = self.saved.as_ref().map(|saved| saved.walk(times, BY_SERIES));
        let mut hot = self.hot.iter().peekable();
        let mut begun = BTreeMap::new();
        core::iter::from_fn(move || {
            let next_hot = hot.peek().copied().map(HeldSeries::key);
            let lowest = begun.keys().next().copied().into_iter().chain(next_hot).min();
            if let Some(walk) = &mut walk
                && walk.peek().is_some_and(|next| lowest.is_none_or(|key| next.series.0 <= key))
            {
                return Some(self.visit_next(walk, &collector, &mut begun).map(|()| None));
            }
            let key = lowest?;
            let mut series = begun.remove(&key).unwrap_or_default();
            if let Some(held) = hot.next_if(|held| held.key() == key) {
                collector.add_hot(&mut series, &held.in_memory());
            }
            Some(Ok(Some((key, series))))
        })
    }

    fn visit_next<C: Collector>(
        &self,
        walk: &mut Walk<'_>,
        collector: &C,
        begun: &mut BTreeMap<SeriesKey, C::Series>,
    ) -> Result<(), ReadError> {
        let Some(node) = walk.pop() else { return Ok(()) };
        let bounds @ &Bounds { series: (low, high), sequences, .. } = node.bounds();
        if low == high {
            let end = self.end_on_disk(low);
            let summary = walk.summary(&node).filter(|_| sequences.1 < end);
            if sequences.0 >= end || collector.skips(begun.entry(low).or_default(), bounds, summary)
            {
                return Ok(());
            }
        }
        for rows in walk.open(&node)? {
            let end = self.end_on_disk(rows.key);
            let is_complete = rows.sequences().1 < end;
            let rows =
                if is_complete { Some(rows) } else { rows.filter(|tick| tick.sequence < end) };
            if let Some(rows) = rows {
                collector.add_saved(begun.entry(rows.key).or_default(), &rows);
            }
        }
        Ok(())
    }

    /// The sequence below which a series is read from the disk.
    fn end_on_disk(&self, key: SeriesKey) -> u64 {
        match self.hot(key) {
            Some(series) => series.0.cold().map_or(1, |cold| cold.sequences.end),
            None => self.saved.as_ref().map_or(1, |saved| saved.cold.border),
        }
    }
}
