//! One partition from open to close, shared by the writer and the readers.
//!
//! Reopening a partition makes a new value. A reader of the old value finishes with the old data.

use std::collections::BTreeSet;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::{Acquire, Release};
use std::sync::{Arc, OnceLock};

use arc_swap::{ArcSwap, ArcSwapOption};
use zepto_abi::{Epoch, PartitionId};
use zepto_core::defect::Defect;
use zepto_core::fetch::SeriesKey;
use zepto_core::hash::mix64;

use crate::cold::TimeBounds;
use crate::cold::walk::{ColdView, Patience};
use crate::cold::{Cold, SeriesBounds};
use crate::memory::budget::Budget;
use crate::series::{ReadView, Series};
use crate::{ReadError, StoreError};

#[derive(Debug)]
pub(crate) struct Partition {
    pub(crate) id: PartitionId,
    epoch: AtomicU64,
    series: ArcSwap<SeriesTable>,
    budget: Arc<Budget>,
}

const PARTITION_BYTES: usize = size_of::<Partition>() + 16;

impl Partition {
    pub(crate) fn create(
        budget: &Arc<Budget>,
        id: PartitionId,
        epoch: Epoch,
    ) -> Result<Arc<Self>, StoreError> {
        let table = SeriesTable::create(budget, SeriesTable::PLACES_MIN)?;
        budget.take(PARTITION_BYTES)?;
        Ok(Arc::new(Self {
            id,
            epoch: AtomicU64::new(epoch.0),
            series: ArcSwap::from_pointee(table),
            budget: budget.clone(),
        }))
    }

    pub(crate) fn epoch(&self) -> Epoch {
        Epoch(self.epoch.load(Acquire))
    }

    pub(crate) fn set_epoch(&self, epoch: Epoch) {
        self.epoch.store(epoch.0, Release);
    }

    pub(crate) fn find(&self, table: u16, symbol: u32) -> Option<Arc<Series>> {
        self.series.load().find(table, symbol).cloned()
    }

    /// Every series, in no particular order.
    pub(crate) fn all_series(&self) -> Vec<Arc<Series>> {
        self.series.load().iter().cloned().collect()
    }

    /// The current series, in a list that a later removal or a replacement does not change.
    pub(crate) fn series_list(&self) -> SeriesList {
        let table = self.series.load_full();
        SeriesList { cold: table.cold.load_full(), table }
    }

    /// The ticks of a series below a watermark, which the caller has loaded before.
    pub(crate) fn view(&self, key: SeriesKey, watermark: u64, patience: &Patience) -> ReadView {
        let table = self.series.load();
        table.view(table.cold.load().as_ref(), key, watermark, patience)
    }

    /// The saved ticks (writer only). Readers take a [`SeriesList`], because an eviction changes
    /// the border and the series together.
    pub(crate) fn cold(&self) -> Option<Arc<Cold>> {
        self.series.load().cold.load_full()
    }

    /// Replaces the saved ticks, while the series stay as they are (writer only).
    pub(crate) fn set_cold(&self, cold: Option<Arc<Cold>>) {
        self.series.load().cold.store(cold);
    }

    /// Adds a new series to the `count` existing ones (writer only). On `Full` nothing has changed.
    pub(crate) fn insert(&self, series: Arc<Series>, count: usize) -> Result<(), StoreError> {
        let table = self.series.load();
        if SeriesTable::places_for(count + 1) <= table.places.len() {
            table.insert(series);
            return Ok(());
        }
        self.replace_series(table.iter().cloned().chain([series]))
    }

    /// Sets all series (writer only). On `Full` nothing has changed.
    pub(crate) fn replace_series(
        &self,
        all: impl IntoIterator<Item = Arc<Series>>,
    ) -> Result<(), StoreError> {
        self.replace(all.into_iter().collect(), self.cold())
    }

    /// Sets all series and the saved ticks in one step, so that readers see each tick once.
    pub(crate) fn replace(
        &self,
        all: Vec<Arc<Series>>,
        cold: Option<Arc<Cold>>,
    ) -> Result<(), StoreError> {
        let mut table = SeriesTable::create(&self.budget, SeriesTable::places_for(all.len()))?;
        table.cold = cold.into();
        all.into_iter().for_each(|series| table.insert(series));
        self.series.store(Arc::new(table));
        Ok(())
    }
}

impl Drop for Partition {
    fn drop(&mut self) {
        self.budget.give_back(PARTITION_BYTES);
    }
}

/// The series that a partition had at one time, and perhaps some that came later.
#[derive(Debug)]
pub(crate) struct SeriesList {
    table: Arc<SeriesTable>,
    pub(crate) cold: Option<Arc<Cold>>,
}

impl SeriesList {
    pub(crate) fn iter(&self) -> impl Iterator<Item = &Arc<Series>> {
        self.table.iter()
    }

    /// A series in memory.
    pub(crate) fn find(&self, (table, symbol): SeriesKey) -> Option<&Arc<Series>> {
        self.table.find(table, symbol)
    }

    /// See [`Partition::view`].
    pub(crate) fn view(&self, key: SeriesKey, watermark: u64, patience: &Patience) -> ReadView {
        self.table.view(self.cold.as_ref(), key, watermark, patience)
    }

    /// Whether some ticks may have left the memory.
    pub(crate) fn has_cold(&self) -> bool {
        self.cold.as_ref().is_some_and(|cold| cold.border > 1)
    }

    /// The first `limit` series from a lowest to a highest one, in memory or not, in order.
    /// Those without a tick within `times` may be left out.
    pub(crate) fn keys(
        &self,
        (low, high): SeriesBounds,
        times: TimeBounds,
        limit: usize,
        patience: &Patience,
    ) -> Result<Vec<SeriesKey>, ReadError> {
        let mut keys = match low == high {
            true if self.find(low).is_some() => return Ok(vec![low]),
            true => Vec::new(),
            false => self.iter().map(|series| (series.table, series.symbol)).collect(),
        };
        keys.retain(|key| (low..=high).contains(key));
        if keys.len() > limit {
            keys.select_nth_unstable(limit);
            keys.truncate(limit);
        }
        keys.sort_unstable();
        let cold =
            self.cold.as_ref().filter(|_| low <= high && !Defect::ColdSeriesUnlisted.planted());
        let Some(cold) = cold.and_then(|it| ColdView::of(it, (low, high), 1..u64::MAX, patience))
        else {
            return Ok(keys);
        };
        let mut keys = BTreeSet::from_iter(keys);
        cold.add_keys(&mut keys, times, limit)?;
        Ok(keys.into_iter().collect())
    }
}

/// A hash table with open addressing. Readers search it while the writer adds series; to grow, or
/// to remove series, the writer makes a new table. The number of buckets is a power of two, and at
/// least one bucket is empty.
#[derive(Debug)]
struct SeriesTable {
    places: Box<[OnceLock<Arc<Series>>]>,
    /// The saved ticks. No series in this table contains a row below their eviction border.
    cold: ArcSwapOption<Cold>,
    budget: Arc<Budget>,
}

impl SeriesTable {
    const PLACES_MIN: usize = 4;

    fn create(budget: &Arc<Budget>, places: usize) -> Result<Self, StoreError> {
        budget.take(Self::bytes(places))?;
        let places = std::iter::repeat_with(OnceLock::new).take(places).collect();
        Ok(Self { places, cold: ArcSwapOption::empty(), budget: budget.clone() })
    }

    /// The number of buckets for this number of series: at most three in four are taken.
    fn places_for(series: usize) -> usize {
        (4 * series).div_ceil(3).next_power_of_two().max(Self::PLACES_MIN)
    }

    fn bytes(places: usize) -> usize {
        size_of::<Self>() + 16 + places * size_of::<OnceLock<Arc<Series>>>()
    }

    fn find(&self, table: u16, symbol: u32) -> Option<&Arc<Series>> {
        self.probe(table, symbol)
            .map_while(OnceLock::get)
            .find(|series| series.table == table && series.symbol == symbol)
    }

    fn view(
        &self,
        cold: Option<&Arc<Cold>>,
        key: SeriesKey,
        watermark: u64,
        patience: &Patience,
    ) -> ReadView {
        let mut view =
            self.find(key.0, key.1).map_or_else(|| ReadView::empty(key), |it| it.view(watermark));
        view.cold = cold.and_then(|cold| ColdView::of(cold, (key, key), 1..watermark, patience));
        view
    }

    fn insert(&self, series: Arc<Series>) {
        let place = self.probe(series.table, series.symbol).find(|place| place.get().is_none());
        let set = place.is_some_and(|place| place.set(series).is_ok());
        debug_assert!(set, "one writer, and a table with an empty place");
    }

    /// The buckets for a key, in probing order. They use the low bits of the hash, because the high
    /// bits select the partition.
    fn probe(&self, table: u16, symbol: u32) -> impl Iterator<Item = &OnceLock<Arc<Series>>> {
        let start = mix64(table, symbol) as usize;
        (0..self.places.len())
            .map(move |step| &self.places[start.wrapping_add(step) & (self.places.len() - 1)])
    }

    fn iter(&self) -> impl Iterator<Item = &Arc<Series>> {
        self.places.iter().filter_map(OnceLock::get)
    }
}

impl Drop for SeriesTable {
    fn drop(&mut self) {
        self.budget.give_back(Self::bytes(self.places.len()));
    }
}
