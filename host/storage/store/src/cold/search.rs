//! Questions about cold ticks that their index answers for the most part.

use std::collections::BTreeSet;

use zepto_abi::Tick;
use zepto_core::fetch::SeriesKey;
use zepto_core::slot;

use super::walk::{ALL_TIMES, AS_STORED, BY_SERIES, BY_TIME, ColdView, LATEST_FIRST, Rank};
use super::{ColdRows, Entry, Opened, Outline, Saved, TimeBounds};
use crate::{Mask, ReadError};

impl ColdView {
    /// Adds the keys of the series with a cold tick to a set, and keeps only the `limit` lowest
    /// keys. Series without a tick within `times` may be left out.
    pub(crate) fn add_keys(
        &self,
        keys: &mut BTreeSet<SeriesKey>,
        times: TimeBounds,
        limit: usize,
    ) -> Result<(), ReadError> {
        let mut walk = self.walk(times, BY_SERIES);
        let wanted = self.series.0..=self.series.1;
        while let Some(node) = walk.pop() {
            let (low, high) = node.bounds().series;
            if walk.has_times(&node) && self.is_complete(&node) {
                keys.extend([low, high].into_iter().filter(|key| wanted.contains(key)));
            }
            let low = low.max(self.series.0);
            let high = high.min(self.series.1);
            if low < high || !keys.contains(&low) {
                keys.extend(walk.open(&node)?.iter().map(|rows| rows.key));
            }
            while keys.len() > limit {
                keys.pop_last();
            }
            let next = walk.peek().map(|next| next.series.0.max(self.series.0));
            if keys.len() == limit && keys.last() <= next.as_ref() {
                break;
            }
        }
        Ok(())
    }

    /// The earliest and the latest event time of a view of one series.
    pub(crate) fn time_bounds(&self) -> Result<Option<TimeBounds>, ReadError> {
        let lowest = |rank: Rank, of: fn((u64, u64)) -> u64| {
            let mut walk = self.walk(ALL_TIMES, rank);
            let mut best = None;
            while let Some(node) = walk.pop()
                && best.is_none_or(|best| of(node.bounds().times) < best)
            {
                best = match walk.summary(&node) {
                    Some(_) => Some(of(node.bounds().times)),
                    None => walk.open(&node)?.iter().map(|rows| of(rows.times)).chain(best).min(),
                };
            }
            Ok::<_, ReadError>(best)
        };
        let first = lowest(BY_TIME, |it| it.0)?;
        let last = lowest(LATEST_FIRST, |it| !it.1)?;
        Ok(first.zip(last.map(|last| !last)))
    }

    /// Whether any tick matches the predicate `is`. Reads only chunks whose outline matches `may`.
    pub(crate) fn any(
        &self,
        may: impl Fn(&Outline) -> bool,
        is: impl Fn(&Tick) -> bool,
    ) -> Result<bool, ReadError> {
        let mut walk = self.walk(ALL_TIMES, AS_STORED);
        while let Some(node) = walk.pop() {
            if node.may(&may)
                && walk.open(&node)?.iter().flat_map(ColdRows::ticks).any(|it| is(&it))
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// The number and the digest of the ticks in a view of all series.
    pub(crate) fn digest(&self) -> Result<(u64, u64), ReadError> {
        let mut walk = self.walk(ALL_TIMES, AS_STORED);
        let mut sum = (0, 0u64);
        let mut add = |ticks, digest| sum = (sum.0 + ticks, sum.1.wrapping_add(digest));
        while let Some(node) = walk.pop() {
            if self.is_complete(&node) {
                add(node.bounds().ticks, node.bounds().digest);
                continue;
            }
            for tick in walk.open(&node)?.iter().flat_map(ColdRows::ticks) {
                add(1, slot::digest(&slot::slot_of(&tick)));
            }
        }
        Ok(sum)
    }
}

impl Saved {
    /// Whether a deletion may hide ticks of the slice that begins at a sequence. Reads its index.
    pub fn is_touched(&self, first: u64, mask: &Mask) -> bool {
        self.since(first).next().is_none() || self.touches(self.place_of(first), None, mask)
    }

    fn touches(&self, slice: usize, page: Option<&Entry>, mask: &Mask) -> bool {
        let opened = self.slices.open(slice, page, super::Need::ALL);
        let Ok(Opened::Page(entries)) = opened else { return true };
        entries.iter().any(|entry| {
            mask.touches(&entry.outline.bounds)
                && mask.rows.kinds.intersects(entry.outline.kinds)
                && (entry.is_chunk || self.touches(slice, Some(entry), mask))
        })
    }
}
