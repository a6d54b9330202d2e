//! Counters of the store. Only the writer changes them, with plain stores; any thread reads them.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// The counters of one store. Each value is exact, but they are not read at the same instant.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct StoreCounters {
    /// Ticks in the store, including those above the watermark.
    pub rows: u64,
    /// Bytes in use, including dropped ticks that a reader still holds.
    pub bytes: u64,
    /// Series of the open partitions.
    pub series: u64,
    /// Open partitions.
    pub partitions: u64,
    /// Ticks ever appended.
    pub appended: u64,
    /// Ticks that retention by rows per series dropped.
    pub expired_by_count: u64,
    /// Ticks that retention by bytes dropped.
    pub expired_by_bytes: u64,
    /// Ticks that retention by age dropped.
    pub expired_by_age: u64,
    /// Ticks that were refused because the store was full, here or by their owner.
    pub refused_full: u64,
}

/// A counter with one writer.
#[derive(Debug, Default)]
pub(crate) struct Counter(AtomicU64);

impl Counter {
    pub(crate) fn add(&self, amount: u64) {
        self.0.store(self.0.load(Relaxed).saturating_add(amount), Relaxed);
    }

    pub(crate) fn sub(&self, amount: u64) {
        self.0.store(self.0.load(Relaxed).saturating_sub(amount), Relaxed);
    }

    pub(crate) fn set(&self, value: u64) {
        self.0.store(value, Relaxed);
    }

    pub(crate) fn get(&self) -> u64 {
        self.0.load(Relaxed)
    }
}

#[derive(Debug, Default)]
pub(crate) struct Counters {
    pub(crate) series: Counter,
    pub(crate) partitions: Counter,
    pub(crate) appended: Counter,
    /// Ticks that were dropped because their partition was closed, or their owner had dropped them.
    pub(crate) closed: Counter,
    /// Ticks that have ever left the memory for the disk, and those that are only there now.
    pub(crate) evicted: Counter,
    pub(crate) cold: Counter,
    pub(crate) expired_by_count: Counter,
    pub(crate) expired_by_bytes: Counter,
    pub(crate) expired_by_age: Counter,
    pub(crate) refused_full: Counter,
}

impl Counters {
    pub(crate) fn read(&self, bytes: u64) -> StoreCounters {
        let expired_by_count = self.expired_by_count.get();
        let expired_by_bytes = self.expired_by_bytes.get();
        let expired_by_age = self.expired_by_age.get();
        let gone = self.closed.get() + expired_by_count + expired_by_bytes + expired_by_age;
        let appended = self.appended.get();
        StoreCounters {
            rows: (appended + self.cold.get()).saturating_sub(gone + self.evicted.get()),
            bytes,
            series: self.series.get(),
            partitions: self.partitions.get(),
            appended,
            expired_by_count,
            expired_by_bytes,
            expired_by_age,
            refused_full: self.refused_full.get(),
        }
    }
}
