//! Retention in the replay of a journal.
//!
//! A replayed store has other segments, and so other bytes, than the one that wrote the journal. It
//! does not apply the limit in bytes again, but drops what the original store has dropped.

use zepto_abi::PartitionId;
use zepto_core::slot::Expired;

use crate::{Store, StoreError};

impl Store {
    /// Drops ticks that [`Self::dropped`] has named, and publishes their partition up to them.
    /// Those that share a segment with later ticks stay until [`Self::end_replay`].
    pub fn drop_again(&mut self, ticks: Expired) {
        self.note_expired(ticks);
        let Some(series) = self.series(ticks.table, ticks.symbol) else { return };
        let index = series.0 as usize;
        self.raise_watermark(self.partition_of(series), ticks.below).ok();
        let mut left = usize::MAX;
        let mut rows = self.drop_full(index, &mut left, |it| it.end_sequence() <= ticks.below).rows;
        let cursor = &self.cursors[index];
        if cursor.series().is_some_and(|it| it.end(cursor.staged) <= ticks.below) {
            rows += self.drop_rest(index);
        }
        self.shared.counters.closed.add(rows);
    }

    /// Publishes all ticks, and applies the limits of rows and age. The byte limit only keeps the
    /// store from being full once it uses more than `used_max`: its memory may have been lowered,
    /// and journals of earlier releases do not say what was dropped.
    pub fn expire_in_replay(&mut self, now_ns: u64, used_max: u64) {
        self.publish();
        while self.expire_by_count_and_age(now_ns) > 0 {}
        self.recheck_unsettled();
        let mut has_more = self.shared.budget.used() > used_max;
        while has_more {
            let trimmed = self.drop_oldest(self.ceiling());
            has_more = trimmed.has_more;
            self.shared.counters.expired_by_bytes.add(trimmed.rows);
        }
    }

    /// Ends a replay. What is above the limit in bytes stays until new ticks push it out.
    ///
    /// # Errors
    /// `Full` if the system has no memory.
    pub fn end_replay(&mut self, now_ns: u64) -> Result<(), StoreError> {
        for id in (0..self.partitions.len() as u32).map(PartitionId) {
            if self.kept_from(id) > Some(1) {
                self.remove_expired(id)?;
            }
        }
        self.expire_in_replay(now_ns, zepto_core::reserve::usable(self.shared.budget.max()));
        self.allow_all();
        Ok(())
    }
}
