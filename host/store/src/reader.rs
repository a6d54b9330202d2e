//! Reads a store: any number of readers, on any thread, at any time.
//!
//! A reader loads the watermark of a partition once and sees exactly the ticks below it, as long as
//! retention keeps them. Readers and the writer never wait for each other. An answer about several
//! partitions is not a consistent cut, because each partition has its own watermark.

use std::num::NonZeroU64;
use std::sync::Arc;

use zepto_abi::{Epoch, PartitionId, Tick};
use zepto_core::hash::partition_of;

use crate::partition::Partition;
use crate::pause::pause;
use crate::query::{Aggregate, Bars, KindSet, NewTicks, Position, RangePage, Summary, TimeRange};
use crate::series::ReadView;
use crate::shared::Shared;
use crate::{HeldSeries, Load, Retention, StoreCounters, bars, load, range, scan, since};

/// Reads the ticks of a [`Store`](crate::Store). Clones are cheap and equal.
///
/// The answer is empty for a series that does not exist, or whose partition is not open here. The
/// caller must know whether this is the right store.
#[derive(Clone, Debug)]
pub struct StoreReader(Arc<Shared>);

impl StoreReader {
    pub(crate) fn new(shared: Arc<Shared>) -> Self {
        Self(shared)
    }

    /// The epoch of a partition; `None` if it is not open.
    pub fn epoch(&self, id: PartitionId) -> Option<Epoch> {
        Some(self.0.partition(id)?.0.epoch())
    }

    /// The first sequence of a partition that readers do not see yet; `None` if it is not open.
    pub fn watermark(&self, id: PartitionId) -> Option<u64> {
        Some(self.0.partition(id)?.1)
    }

    /// How much a partition holds, and its busiest symbols: those with the most ticks from sequence
    /// `since` on. `None` if it is not open.
    pub fn load(&self, id: PartitionId, since: u64, symbols: usize) -> Option<Load> {
        let (partition, watermark) = self.0.partition(id)?;
        Some(load::load(&partition, watermark, since, symbols))
    }

    /// Summaries of all series of these partitions, in order of (table, symbol). `None` unless
    /// every partition was open at its epoch when the call began. Partitions that are closed during
    /// the call are still read.
    pub fn summary(&self, of: &[(PartitionId, Epoch)]) -> Option<Vec<(u16, u32, Summary)>> {
        let opened = of.iter().map(|(id, epoch)| self.partition_at(*id, *epoch));
        let opened: Vec<_> = opened.collect::<Option<_>>()?;
        let mut summaries = Vec::new();
        for (partition, watermark) in opened {
            for series in partition.all_series() {
                let summary = scan::summary(&series.view(watermark), TimeRange::ALL);
                summaries.push((series.table, series.symbol, summary));
            }
        }
        summaries.sort_unstable_by_key(|(table, symbol, _)| (*table, *symbol));
        Some(summaries)
    }

    /// The summary of a symbol in a range of event time.
    pub fn symbol_summary(&self, table: u16, symbol: u32, range: TimeRange) -> Summary {
        self.view(table, symbol).map(|view| scan::summary(&view, range)).unwrap_or_default()
    }

    /// The event times between which all ticks of a symbol are. They may be further apart than the
    /// first and the last tick. `None` without ticks.
    pub fn time_bounds(&self, table: u16, symbol: u32) -> Option<(u64, u64)> {
        scan::time_bounds(&self.view(table, symbol)?)
    }

    /// Whether a scan of a symbol in a range of event time may read more than `rows` ticks. The
    /// time for this answer grows with `rows`, not with the symbol.
    pub fn scans_more_than(&self, table: u16, symbol: u32, range: TimeRange, rows: usize) -> bool {
        self.view(table, symbol).is_some_and(|view| scan::reads_more_than(&view, range, rows))
    }

    /// The exact aggregate of a symbol's ticks of some kinds in a range of event time.
    pub fn aggregate(
        &self,
        table: u16,
        symbol: u32,
        range: TimeRange,
        kinds: &KindSet,
    ) -> Aggregate {
        let view = self.view(table, symbol);
        view.map(|view| scan::aggregate(&view, range, kinds)).unwrap_or_default()
    }

    /// The last tick, in order of (event time, sequence), of some kinds in a range.
    pub fn last(&self, table: u16, symbol: u32, range: TimeRange, kinds: &KindSet) -> Option<Tick> {
        range::last(&self.view(table, symbol)?, range, kinds)
    }

    /// Like [`Self::last`], for a thread that must not be held up. `None` if the search is long:
    /// the tick is far from the end of the range, or a long series is not in order of time.
    pub fn last_at_once(
        &self,
        table: u16,
        symbol: u32,
        range: TimeRange,
        kinds: &KindSet,
    ) -> Option<Option<Tick>> {
        self.view(table, symbol).map_or(Some(None), |view| range::last_at_once(&view, range, kinds))
    }

    /// The first `limit` bars (at least one, at most `BARS_MAX`) of a symbol's ticks of some kinds
    /// in a range. Bars begin at multiples of `interval_ns`, and intervals without ticks have none.
    /// A bar at the edge of the range has only the ticks inside the range.
    pub fn ohlcv(
        &self,
        table: u16,
        symbol: u32,
        range: TimeRange,
        interval_ns: NonZeroU64,
        kinds: &KindSet,
        limit: usize,
    ) -> Bars {
        let view = self.view(table, symbol);
        view.map(|view| bars::bars(&view, range, interval_ns, kinds, limit)).unwrap_or_default()
    }

    /// A page of a symbol's ticks in a range, in order of (event time, sequence): the first `limit`
    /// after a position, at least one and at most `RANGE_ROWS_MAX`. Pages that follow `next` have
    /// each tick once that was visible at the first page and is still kept. They miss ticks that
    /// become visible later at an earlier position.
    pub fn range(
        &self,
        table: u16,
        symbol: u32,
        range: TimeRange,
        after: Option<Position>,
        limit: usize,
    ) -> RangePage {
        let view = self.view(table, symbol);
        view.map(|view| range::page(&view, range, after, limit)).unwrap_or_default()
    }

    /// A page of a symbol's ticks in order of sequence: the first `limit` from sequence `from` on,
    /// at least one and at most `RANGE_ROWS_MAX`. Pages that follow `next` have each tick once, as
    /// long as it is kept. If `from` is beyond all ticks, the page is empty and `next` is where new
    /// ticks begin. `None` if the partition is not open.
    pub fn since(&self, table: u16, symbol: u32, from: u64, limit: usize) -> Option<NewTicks> {
        let id = partition_of(table, symbol, self.0.partition_bits);
        let (partition, end) = self.0.partition(id)?;
        Some(match partition.find(table, symbol) {
            Some(series) => since::page(&series.view(end), from, limit, end),
            None => NewTicks { ticks: Vec::new(), next: end },
        })
    }

    /// Holds the ticks of a partition below sequence `end`, series by series, for a reader that
    /// takes long. `None` if the partition is not open, or if some of them are not readable yet.
    pub fn hold(&self, id: PartitionId, end: u64) -> Option<Vec<HeldSeries>> {
        let (partition, watermark) = self.0.partition(id)?;
        let series = || partition.all_series().into_iter();
        (end <= watermark).then(|| series().map(|one| HeldSeries::new(&one, end)).collect())
    }

    /// Bytes that the store may still use.
    pub fn room(&self) -> u64 {
        self.0.budget.left()
    }

    /// The limits of the store's retention.
    pub fn retention(&self) -> Retention {
        self.0.retention
    }

    /// The counters of the store.
    pub fn counters(&self) -> StoreCounters {
        self.0.counters.read(self.0.budget.used())
    }

    /// A partition and its watermark, if it is open at this epoch.
    pub(crate) fn partition_at(
        &self,
        id: PartitionId,
        epoch: Epoch,
    ) -> Option<(Arc<Partition>, u64)> {
        // Check the epoch before loading the watermark: a promotion raises the watermark first.
        self.epoch(id).filter(|held| *held == epoch)?;
        pause();
        self.0.partition(id).filter(|(partition, _)| partition.epoch() == epoch)
    }

    fn view(&self, table: u16, symbol: u32) -> Option<ReadView> {
        let id = partition_of(table, symbol, self.0.partition_bits);
        // Load the watermark first: a series that is found afterwards has all rows below it.
        let (partition, watermark) = self.0.partition(id)?;
        Some(partition.find(table, symbol)?.view(watermark))
    }
}
