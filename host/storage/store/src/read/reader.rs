//! Reads a store: any number of readers, on any thread, at any time.
//!
//! A reader loads the watermark of a partition once and sees exactly the ticks below it, as long as
//! retention keeps them. Readers and the writer never wait for each other. An answer about several
//! partitions is not a consistent cut, because each partition has its own watermark.

use std::num::NonZeroU64;
use std::sync::Arc;

use zepto_abi::{Epoch, PartitionId, Tick};
use zepto_core::counting::Counting;
use zepto_core::hash::partition_of;
use zepto_core::time_unit::Contradiction;

use crate::cold::walk::{ALL_SERIES, ALL_TIMES, Patience};
use crate::partition::Partition;
use crate::pause::pause;
use crate::query::{Aggregate, Bars, Filter, NewTicks, Position, RangePage, Summary, TimeRange};
use crate::read::bars;
use crate::read::load;
use crate::read::range;
use crate::read::scan;
use crate::read::since;
use crate::series::ReadView;
use crate::shared::Shared;
use crate::{HeldPartition, Load, ReadError, Retention, StoreCounters};

/// Reads the ticks of a [`Store`](crate::Store). Clones are cheap and equal.
///
/// The answer is empty for a series that does not exist, or whose partition is not open here. The
/// caller must know whether this is the right store.
///
/// A read that needs [cold](crate::cold) ticks waits for the disk, and may fail.
#[derive(Clone, Debug)]
pub struct StoreReader {
    pub(crate) shared: Arc<Shared>,
    pub(crate) patience: Patience,
}

type Result<T> = core::result::Result<T, ReadError>;

#[expect(clippy::missing_errors_doc, reason = "all reads fail in the ways of `ReadError`")]
impl StoreReader {
    pub(crate) fn new(shared: Arc<Shared>) -> Self {
        Self { shared, patience: Patience::Endless }
    }

    /// A reader that reads from the disk only while a function returns true.
    pub fn patient_while(&self, goes_on: impl Fn() -> bool + Send + Sync + 'static) -> Self {
        Self { shared: self.shared.clone(), patience: Patience::While(Arc::new(goes_on)) }
    }

    /// A reader for a thread that must not be held up. It stops before the disk, and in a long
    /// search for the [last](Self::last) tick.
    pub fn at_once(&self) -> Self {
        Self { shared: self.shared.clone(), patience: Patience::None }
    }

    /// The epoch of a partition; `None` if it is not open.
    pub fn epoch(&self, id: PartitionId) -> Option<Epoch> {
        Some(self.shared.partition(id)?.0.epoch())
    }

    /// The first sequence of a partition that readers do not see yet; `None` if it is not open.
    pub fn watermark(&self, id: PartitionId) -> Option<u64> {
        Some(self.shared.partition(id)?.1)
    }

    /// How much a partition holds, and its busiest symbols: those with the most ticks from sequence
    /// `since` on. `None` if it is not open.
    pub fn load(&self, id: PartitionId, since: u64, symbols: usize) -> Option<Load> {
        let (partition, watermark) = self.shared.partition(id)?;
        Some(load::load(&partition, watermark, since, symbols))
    }

    /// The tables and symbols of the series in a partition; `None` if it is not here.
    ///
    /// # Errors
    /// Cold ticks cannot be read.
    pub fn series_in(&self, id: PartitionId) -> Result<Option<Vec<(u16, u32)>>> {
        let Some((partition, _)) = self.shared.partition(id) else { return Ok(None) };
        partition.series_list().keys(ALL_SERIES, ALL_TIMES, usize::MAX, &self.patience).map(Some)
    }

    /// Summaries of all series of these partitions, in order of (table, symbol). `None` unless
    /// every partition was open at its epoch when the call began. Partitions that are closed during
    /// the call are still read.
    pub fn summary(&self, of: &[(PartitionId, Epoch)]) -> Result<Option<Vec<(u16, u32, Summary)>>> {
        let opened = of.iter().map(|(id, epoch)| self.partition_at(*id, *epoch));
        let Some(opened) = opened.collect::<Option<Vec<_>>>() else { return Ok(None) };
        let mut summaries = Vec::new();
        for (partition, watermark) in opened {
            let list = partition.series_list();
            for key in list.keys(ALL_SERIES, ALL_TIMES, usize::MAX, &self.patience)? {
                let view = list.view(key, watermark, &self.patience);
                summaries.push((
                    key.0,
                    key.1,
                    scan::summary(&view, TimeRange::ALL, Counting::default())?,
                ));
            }
        }
        summaries.sort_unstable_by_key(|(table, symbol, _)| (*table, *symbol));
        Ok(Some(summaries))
    }

    /// The summary of a symbol in a range of event time.
    pub fn symbol_summary(&self, table: u16, symbol: u32, range: TimeRange) -> Result<Summary> {
        self.counted_summary(table, symbol, range, Counting::default())
    }

    /// The same for one venue, or with another rule for trades.
    pub fn counted_summary(
        &self,
        table: u16,
        symbol: u32,
        range: TimeRange,
        counting: Counting,
    ) -> Result<Summary> {
        scan::summary(&self.view(table, symbol), range, counting)
    }

    /// How the unit of a range differs from that of the ticks of a symbol, if it does.
    pub fn wrong_unit(
        &self,
        table: u16,
        symbol: u32,
        range: TimeRange,
    ) -> Result<Option<Contradiction>> {
        if range == TimeRange::ALL {
            Ok(None)
        } else {
            scan::wrong_unit(&self.view(table, symbol), range)
        }
    }

    /// Whether a scan of a symbol in a range of event time may read more than `rows` ticks. The
    /// time for this answer grows with `rows`, not with the symbol.
    pub fn scans_more_than(&self, table: u16, symbol: u32, range: TimeRange, rows: usize) -> bool {
        scan::reads_more_than(&self.view(table, symbol), range, rows)
    }

    /// The exact aggregate of a symbol's ticks of some kinds in a range of event time.
    pub fn aggregate(
        &self,
        table: u16,
        symbol: u32,
        range: TimeRange,
        filter: impl Into<Filter>,
    ) -> Result<Aggregate> {
        scan::aggregate(&self.view(table, symbol), range, &filter.into())
    }

    /// The last tick, in order of (event time, sequence), of some kinds in a range.
    pub fn last(
        &self,
        table: u16,
        symbol: u32,
        range: TimeRange,
        filter: impl Into<Filter>,
    ) -> Result<Option<Tick>> {
        range::last(
            &self.view(table, symbol),
            range,
            &filter.into(),
            matches!(self.patience, Patience::None),
        )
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
        filter: impl Into<Filter>,
        limit: usize,
    ) -> Result<Bars> {
        bars::bars(&self.view(table, symbol), range, interval_ns, &filter.into(), limit)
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
    ) -> Result<RangePage> {
        range::page(&self.view(table, symbol), range, after, limit)
    }

    /// A page of a symbol's ticks in order of sequence: the first `limit` from sequence `from` on,
    /// at least one and at most `RANGE_ROWS_MAX`. Pages that follow `next` have each tick once, as
    /// long as it is kept. If `from` is beyond all ticks, the page is empty and `next` is where new
    /// ticks begin. `None` if the partition is not open.
    pub fn since(
        &self,
        table: u16,
        symbol: u32,
        from: u64,
        limit: usize,
    ) -> Result<Option<NewTicks>> {
        let id = partition_of(table, symbol, self.shared.partition_bits);
        let Some((partition, end)) = self.shared.partition(id) else { return Ok(None) };
        since::page(&partition.view((table, symbol), end, &self.patience), from, limit, end)
            .map(Some)
    }

    /// Holds the ticks of a partition below sequence `end`, series by series, for a reader that
    /// takes long. `None` if the partition is not open, or if some of them are not readable yet.
    pub fn hold(&self, id: PartitionId, end: u64) -> Option<HeldPartition> {
        let (partition, watermark) = self.shared.partition(id)?;

        (end <= watermark).then(|| HeldPartition::new(partition.series_list(), end, &self.patience))
    }

    /// Bytes that the store may still use.
    pub fn room(&self) -> u64 {
        self.shared.budget.left()
    }

    /// The limits of the store's retention.
    pub fn retention(&self) -> Retention {
        self.shared.retention()
    }

    /// The ticks that are only on the disk. Deleted ones count until their files are written again.
    #[must_use]
    pub fn cold_ticks(&self) -> u64 {
        self.shared.counters.cold.get()
    }

    /// The counters of the store.
    pub fn counters(&self) -> StoreCounters {
        self.shared.counters.read(self.shared.budget.used())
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
        self.shared.partition(id).filter(|(partition, _)| partition.epoch() == epoch)
    }

    pub(crate) fn view(&self, table: u16, symbol: u32) -> ReadView {
        let id = partition_of(table, symbol, self.shared.partition_bits);
        // Load the watermark first: a series that is found afterwards has all rows below it.
        match self.shared.partition(id) {
            Some((partition, end)) => partition.view((table, symbol), end, &self.patience),
            None => ReadView::empty((table, symbol)),
        }
    }
}
