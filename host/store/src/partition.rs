//! One partition from open to close, shared by the writer and the readers.
//!
//! Reopening a partition makes a new value. A reader of the old value finishes with the old data.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::{Acquire, Release};
use std::sync::{Arc, OnceLock};

use arc_swap::ArcSwap;
use zepto_abi::{Epoch, PartitionId};
use zepto_core::hash::mix64;

use crate::StoreError;
use crate::budget::Budget;
use crate::series::Series;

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

    /// The series of now, which a removal or a replacement does not change.
    pub(crate) fn series_list(&self) -> SeriesList {
        SeriesList(self.series.load_full())
    }

    /// Adds a new series to the `count` existing ones (writer only). On `Full` nothing has changed.
    pub(crate) fn insert(&self, series: Arc<Series>, count: usize) -> Result<(), StoreError> {
        let table = self.series.load();
        if SeriesTable::places_for(count + 1) <= table.0.len() {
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
        let all: Vec<_> = all.into_iter().collect();
        let table = SeriesTable::create(&self.budget, SeriesTable::places_for(all.len()))?;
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
pub(crate) struct SeriesList(Arc<SeriesTable>);

impl SeriesList {
    pub(crate) fn iter(&self) -> impl Iterator<Item = &Arc<Series>> {
        self.0.iter()
    }
}

/// A hash table with open addressing. Readers search it while the writer adds series; to grow, or
/// to remove series, the writer makes a new table. The number of places is a power of two, and at
/// least one place is empty.
#[derive(Debug)]
struct SeriesTable(Box<[OnceLock<Arc<Series>>]>, Arc<Budget>);

impl SeriesTable {
    const PLACES_MIN: usize = 4;

    fn create(budget: &Arc<Budget>, places: usize) -> Result<Self, StoreError> {
        budget.take(Self::bytes(places))?;
        let table = std::iter::repeat_with(OnceLock::new).take(places).collect();
        Ok(Self(table, budget.clone()))
    }

    /// The places for this number of series: at most three in four are taken.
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

    fn insert(&self, series: Arc<Series>) {
        let place = self.probe(series.table, series.symbol).find(|place| place.get().is_none());
        let set = place.is_some_and(|place| place.set(series).is_ok());
        debug_assert!(set, "one writer, and a table with an empty place");
    }

    /// The places of a key, in probing order. The partition took the high bits of the hash.
    fn probe(&self, table: u16, symbol: u32) -> impl Iterator<Item = &OnceLock<Arc<Series>>> {
        let start = mix64(table, symbol) as usize;
        (0..self.0.len()).map(move |step| &self.0[start.wrapping_add(step) & (self.0.len() - 1)])
    }

    fn iter(&self) -> impl Iterator<Item = &Arc<Series>> {
        self.0.iter().filter_map(OnceLock::get)
    }
}

impl Drop for SeriesTable {
    fn drop(&mut self) {
        self.1.give_back(Self::bytes(self.0.len()));
    }
}
