//! Whether a store has room, for a writer that must know it before the store refuses a tick.
//!
//! A store is *full* a little below its limit. Its writer then takes no new ticks, but still those
//! that other nodes have stored already: first into the rest of the budget, then as an overdraft.

use zepto_abi::PartitionId;

use crate::read::load;
use crate::{Store, StoreError};

impl Store {
    /// Whether the store should take no new ticks.
    #[inline]
    pub fn is_full(&self) -> bool {
        self.shared.budget.is_full()
    }

    /// Refuses a tick if the store is full, and counts it.
    ///
    /// # Errors
    /// `Full`.
    pub fn check_room(&self) -> Result<(), StoreError> {
        self.count_refusal(if self.is_full() { Err(StoreError::Full) } else { Ok(()) })
    }

    /// Counts ticks that were refused because this store had no room, and that it never saw.
    pub fn count_refused(&self, ticks: u64) {
        self.shared.counters.refused_full.add(ticks);
    }

    /// While this is set, nothing is refused because of the budget. The caller must bound how many
    /// ticks it adds meanwhile. In a nearly full store, they begin the smallest segments.
    pub fn set_overdraft(&mut self, is_allowed: bool) {
        self.shared.budget.set_overdraft(is_allowed);
    }

    /// Makes a change that a full store must not refuse, and restores the earlier setting.
    pub(crate) fn with_overdraft<T>(&mut self, change: impl FnOnce(&mut Self) -> T) -> T {
        let before = self.shared.budget.set_overdraft(true);
        let result = change(self);
        self.shared.budget.set_overdraft(before);
        result
    }

    /// The bytes in use, and their limit.
    pub fn bytes(&self) -> (u64, u64) {
        (self.shared.budget.used(), self.shared.budget.max())
    }

    /// Rows in the store, including those above the watermark.
    pub fn rows(&self) -> u64 {
        self.shared.counters.appended.set(self.appended);
        self.shared.counters.read(0).rows
    }

    /// About the bytes that a copy of a partition takes; zero if it is not open.
    pub fn bytes_of(&self, id: PartitionId) -> u64 {
        let open = self.shared.partition(id).zip(self.next_sequence(id));
        open.map_or(0, |((partition, _), end)| load::load(&partition, end, end, 0).bytes)
    }
}

#[cfg(test)]
mod tests {
    use crate::{Retention, StoreConfig, StoreError, open};
    use zepto_abi::{Epoch, PartitionId, Tick};
    use zepto_core::hash::partition_of;

    #[test]
    fn overdraft_takes_little_for_each_tick() {
        const LIMIT: u64 = 4 << 20;
        let config =
            StoreConfig { partition_bits: 1, bytes_max: LIMIT, retention: Retention::default() };
        let (mut store, reader) = open(config).unwrap();
        let used = partition_of(0, 0, 1);
        store.open_partition(used, Epoch(1), 1).unwrap();
        let symbols = (0..).filter(|symbol| partition_of(0, *symbol, 1) == used).take(100);
        let series: Vec<_> =
            symbols.map(|symbol| store.create_series(0, symbol).unwrap()).collect();
        let mut series = series.into_iter().cycle();
        while store.check_room().is_ok() {
            store.append(series.next().unwrap(), &Tick::default()).unwrap();
        }
        let bytes = reader.counters().bytes;
        assert!(bytes < LIMIT && store.bytes_of(used).abs_diff(bytes) < bytes / 50);
        store.set_overdraft(true);
        for index in series.by_ref().take(20_000) {
            store.append(index, &Tick::default()).unwrap();
        }
        assert!((LIMIT..bytes + 20_000 * 64).contains(&reader.counters().bytes));
        store.set_overdraft(false);
        let refused = series.take(20_000).find_map(|it| store.append(it, &Tick::default()).err());
        assert_eq!(refused, Some(StoreError::Full));
        assert_eq!(store.open_partition(PartitionId(1 - used.0), Epoch(1), 1), Ok(()));
    }
}
