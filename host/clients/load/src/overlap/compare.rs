//! Finds which ticks of an input are already stored: reads those that may be, and pairs them.

use super::books::{BookKinds, Superseding};
use super::checksums::Checksums;
use super::extent::Extent;
use super::pairing::{Equality, Sides};
use super::sorter::Sorter;
use super::wide::WholeRows;
use super::{Names, OverlapError, Passed, grown};
use crate::survey::despite_deletions;
use std::collections::BTreeMap;
use zepto_client::ClientError;
use zepto_client::blocking::Blocking;
use zepto_client::market::BookKind;
use zepto_client::query::Summary;
use zepto_client::scan::Selection;
use zepto_core::Tick;
use zepto_core::slot::{slot_of, tick_of};

/// A comparison that takes the ticks of an input.
pub(crate) struct Comparison<'a> {
    pub cluster: Blocking<'a>,
    equality: Equality,
    /// If set, only stored ticks in buckets with differing checksums are compared.
    pub within: Option<&'a Checksums>,
    /// Whether a read is repeated after a deletion. The deleted ticks then count as missing, so the
    /// caller must learn of new deletions after each read.
    pub outlasts_deletions: bool,
    /// Set whenever stored time ranges were read.
    pub has_read: bool,
    /// By table and symbol index: the first and last stored event time, fetched before the input
    /// sent any tick of that symbol.
    bounds: Vec<Vec<Option<(u64, u64)>>>,
    passed_ns: Passed,
    /// The ticks that wait for the result, as slots, which sort by row.
    held: Sorter<8>,
    books: BookKinds,
    extent: Extent,
    sides: Sides,
}

impl<'a> Comparison<'a> {
    pub fn new(cluster: Blocking<'a>, equality: Equality) -> Self {
        Self {
            cluster,
            equality,
            within: None,
            outlasts_deletions: false,
            has_read: false,
            bounds: Vec::new(),
            passed_ns: Passed::default(),
            held: Sorter::default(),
            books: BookKinds::default(),
            extent: Extent::default(),
            sides: Sides::default(),
        }
    }

    /// Whether the event time of `tick` lies within the stored time range of its series.
    #[inline]
    pub fn may_have(&mut self, names: Names<'_>, tick: &Tick) -> Result<bool, OverlapError> {
        let bounds = grown(&mut self.bounds, tick.table.into());
        if bounds.len() <= tick.symbol as usize {
            let new = &names.texts[bounds.len()..];
            let stored = read(self.cluster, self.outlasts_deletions, || {
                Ok(summaries_of(self.cluster, tick.table, new)?)
            })?;
            self.has_read = true;
            bounds.extend(stored.map(|it| it.first_time_ns.zip(it.last_time_ns)));
        }
        let has = |(first_ns, last_ns)| (first_ns..=last_ns).contains(&tick.event_time_ns);
        Ok(bounds[tick.symbol as usize].is_some_and(has))
    }

    /// Whether a tick that was not held is earlier than the stored ones of its series.
    pub fn is_before_stored(&self, tick: &Tick) -> bool {
        let bounds = self.bounds[usize::from(tick.table)][tick.symbol as usize];
        bounds.is_some_and(|(first_ns, _)| tick.event_time_ns < first_ns)
    }

    /// Returns true and buffers `tick` until [`Self::finish`] if it may be stored already. False
    /// means that the tick is certainly missing, and may be sent now.
    #[inline]
    pub fn holds(&mut self, names: Names<'_>, tick: &Tick) -> Result<bool, OverlapError> {
        if !self.may_have(names, tick)? {
            return Ok(false);
        }
        self.extent.add(tick);
        self.held.push(slot_of(tick))?;
        self.books.add(tick);
        self.sides.input.push(self.equality.key(&names.resolve(tick), tick.sequence))?;
        Ok(true)
    }

    /// Notes a tick of the input that is known to be stored.
    pub fn pass(&mut self, tick: &Tick) {
        self.passed_ns.add(tick);
    }

    /// Calls `give` for each buffered tick in row order, with whether it is stored. Returns the
    /// number of unmatched stored ticks in the compared time range, counting only ticks later than
    /// those given to [`Self::pass`].
    pub fn finish(
        self,
        names: Names<'_>,
        mut give: impl FnMut(&Tick, bool) -> Result<(), OverlapError>,
    ) -> Result<u64, OverlapError> {
        let Self {
            cluster,
            equality,
            within,
            bounds,
            passed_ns,
            held,
            books,
            extent,
            mut sides,
            ..
        } = self;
        let indexes: BTreeMap<u32, usize> = names.ids.iter().copied().zip(0..).collect();
        let is_between = |tick: &Tick, index: usize| {
            let last_ns = bounds[usize::from(tick.table)][index].map(|(_, last_ns)| last_ns);
            passed_ns.0.get(index) < Some(&tick.event_time_ns)
                && Some(tick.event_time_ns) <= last_ns
        };
        let mut others = 0;
        read(cluster, self.outlasts_deletions, || {
            others = 0;
            sides.stored = Sorter::default();
            extent.scan(cluster, names.texts, |tick| {
                let is_of_other_book = BookKind::of(tick).is_some_and(|kind| books.excludes(kind));
                if is_of_other_book || within.is_some_and(|sums| !sums.differ_at(tick)) {
                    return Ok(());
                }
                others +=
                    u64::from(indexes.get(&tick.symbol).is_some_and(|at| is_between(tick, *at)));
                sides.stored.push(equality.key(tick, 0))
            })
        })?;
        let mut missing = equality.missing(sides, || cluster.check())?;
        let mut held = held.finish()?;
        let mut delayed = Superseding::default();
        let mut rows = WholeRows::default();
        while let Some(slot) = held.pop()? {
            cluster.check()?;
            let tick = tick_of(&slot);
            let is_stored = missing.pop_if(|[row]| *row == tick.sequence)?.is_none();
            others -= u64::from(is_stored && is_between(&tick, tick.symbol as usize));
            if equality == Equality::Exact {
                give(&tick, is_stored)?;
            } else if let Some((tick, is_stored)) = delayed.push(tick, is_stored) {
                rows.take(&tick, is_stored, &mut give)?;
            }
        }
        while let Some((tick, is_stored)) = delayed.pop() {
            rows.take(&tick, is_stored, &mut give)?;
        }
        rows.flush(&mut give)?;
        Ok(others)
    }
}

fn read<T>(
    cluster: Blocking<'_>,
    outlasts_deletions: bool,
    mut once: impl FnMut() -> Result<T, OverlapError>,
) -> Result<T, OverlapError> {
    if outlasts_deletions {
        despite_deletions(cluster, OverlapError::is_of_scan, once)
    } else {
        once()
    }
}

/// What the cluster has of some symbols, in their order.
#[cold]
pub(super) fn summaries_of(
    cluster: Blocking<'_>,
    table: u16,
    names: &[String],
) -> Result<impl Iterator<Item = Summary>, ClientError> {
    let summaries = cluster.persist(async || {
        let selection = Selection { table, ..Selection::of(names.to_vec()) };
        cluster.client.scan_what_is_left(None, selection).await?.summaries().await
    })?;
    let summaries = BTreeMap::from_iter(summaries);
    Ok(names.iter().map(move |name| summaries.get(name).cloned().unwrap_or_default()))
}
