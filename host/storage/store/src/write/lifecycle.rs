//! Opens and closes partitions when the placement changes, creates series for new symbols, and
//! removes empty ones.

use crate::series::cursor::Cursor;
use std::sync::Arc;

use zepto_abi::{Epoch, PartitionId};
use zepto_core::hash::partition_of;
use zepto_core::limits::{FIRST_SEQUENCE_MAX, SYMBOLS_MAX, TABLES_MAX};

use crate::partition::Partition;
use crate::series::Series;
use crate::series::tail::Tail;
use crate::write::store::{Local, Next, SeriesIndex};
use crate::{Store, StoreError};

/// Initial length of the dense arrays, in series.
const SLOTS_MIN: usize = 64;
/// Bytes per series in the dense arrays (cursor, tail, free list) and in retention's lists.
pub(crate) const SLOT_BYTES: usize = size_of::<Cursor>() + size_of::<Tail>() + 4 + 32;

/// The data of a closed partition. Dropping it frees the memory that no reader holds, two blocks
/// for each thousand ticks. A busy thread may send it to another thread for that.
#[derive(Debug)]
pub struct ClosedPartition {
    _partition: Arc<Partition>,
    _series: Vec<(Arc<Series>, Tail)>,
}

impl Store {
    /// Opens an empty partition whose next tick gets `next_sequence`: 1 for a new partition. It
    /// takes little memory, and readers need it, so a full store opens it too.
    ///
    /// # Errors
    /// `AlreadyOpen`; `OutOfBounds` if there is no such partition or `next_sequence` is zero or
    /// above `FIRST_SEQUENCE_MAX`.
    pub fn open_partition(
        &mut self,
        id: PartitionId,
        epoch: Epoch,
        next_sequence: u64,
    ) -> Result<(), StoreError> {
        let local = self.partitions.get(id.0 as usize).ok_or(StoreError::OutOfBounds)?;
        if next_sequence == 0 || next_sequence > FIRST_SEQUENCE_MAX {
            return Err(StoreError::OutOfBounds);
        }
        if local.shared.is_some() {
            return Err(StoreError::AlreadyOpen);
        }
        let partition =
            self.with_overdraft(|store| Partition::create(&store.shared.budget, id, epoch))?;
        let first_sequence = next_sequence;
        let shared = Some(partition.clone());
        self.partitions[id.0 as usize] =
            Local { shared, first_sequence, kept_from: next_sequence, ..Local::default() };
        self.next[id.0 as usize] = Next::untouched(next_sequence);
        self.shared.open(partition, next_sequence);
        self.shared.counters.partitions.add(1);
        Ok(())
    }

    /// Closes a partition and removes its series. New reads find nothing. The memory is free once
    /// the returned value is dropped and the current reads have ended. `None` if the partition was
    /// not open.
    pub fn close_partition(&mut self, id: PartitionId) -> Option<ClosedPartition> {
        let partition = self.partitions.get_mut(id.0 as usize)?.shared.take()?;
        self.shared.close(id);
        self.unsettle(id, 1);
        self.note_cold(id, partition.cold());
        if self.next[id.0 as usize].is_touched() {
            self.touched.retain(|touched| *touched != id.0);
        }
        self.next[id.0 as usize] = Next::default();
        let all_series = partition.all_series();
        let mut closed = Vec::with_capacity(all_series.len());
        let mut rows = 0;
        for series in all_series {
            let staged = self.cursors[series.index as usize].staged;
            let tail = self.on_credit(|store| store.remove_series(&series));
            rows += tail.rows + u64::from(staged - tail.moved);
            closed.push((series, tail));
        }
        let counters = &self.shared.counters;
        counters.appended.set(self.appended);
        counters.closed.add(rows);
        counters.series.sub(closed.len() as u64);
        counters.partitions.sub(1);
        Some(ClosedPartition { _partition: partition, _series: closed })
    }

    /// Frees the index of a series that its partition no longer has, and returns its tail.
    pub(crate) fn remove_series(&mut self, series: &Series) -> Tail {
        let index = series.index as usize;
        let mut tail = self.tails[index].clear();
        self.expiry.forget(index, &mut tail);
        let cursor = &mut self.cursors[index];
        self.wide -= usize::from(cursor.is_wide());
        *cursor = Cursor::new(None, cursor.partition, 0);
        self.tables[usize::from(series.table)].remove(series.symbol, &self.shared.budget);
        self.free.push(series.index);
        tail
    }

    /// Notes that a series of a partition has lost all its rows. Removes the empty series of the
    /// partition once they may be a sixteenth of all: so they cost little, and so does their
    /// removal. If a symbol gets ticks again, it gets a new series.
    pub(crate) fn note_emptied(&mut self, id: PartitionId) {
        let local = &mut self.partitions[id.0 as usize];
        local.emptied += 1;
        let are_needed = local.unsent_from.is_some_and(|from| from < local.kept_from);
        if 16 * local.emptied < local.series || are_needed {
            return;
        }
        let Some(partition) = local.shared.clone() else { return };
        let is_used = |series: &Arc<Series>| {
            let index = series.index as usize;
            self.cursors[index].staged > 0 || self.tails[index].rows > 0
        };
        let (used, empty): (Vec<_>, Vec<_>) = partition.all_series().into_iter().partition(is_used);
        // Some have got rows again since they were emptied.
        for index in used.iter().map(|series| series.index as usize) {
            self.expiry.queue.add(index, &mut self.tails[index]);
        }
        let kept = used.len() as u32;
        if partition.replace_series(used).is_err() {
            // There is no memory for the smaller table. Try again with the next empty series.
            return;
        }
        let local = &mut self.partitions[id.0 as usize];
        local.series = kept;
        local.emptied = 0;
        empty.iter().for_each(|series| local.note_forgotten(series.expired()));
        self.shared.counters.series.sub(empty.len() as u64);
        for series in empty {
            self.remove_series(&series);
        }
    }

    /// Says from which sequence on other copies may lack rows of a partition. Once retention drops
    /// such rows, empty series stay, so that a repair can name each one that has lost rows.
    pub fn keep_empty_series(&mut self, id: PartitionId, from: Option<u64>) {
        if let Some(local) = self.partitions.get_mut(id.0 as usize) {
            local.unsent_from = from;
        }
    }

    /// Sets the epoch of a partition that readers see.
    ///
    /// # Errors
    /// `NotOpen`.
    pub fn set_epoch(&mut self, id: PartitionId, epoch: Epoch) -> Result<(), StoreError> {
        self.open_partition_at(id).ok_or(StoreError::NotOpen)?.set_epoch(epoch);
        Ok(())
    }

    /// All rows of a partition with this sequence or a higher one are there; retention may have
    /// dropped others. `None` if it is not open.
    pub fn kept_from(&self, id: PartitionId) -> Option<u64> {
        self.open_partition_at(id)?;
        Some(self.partitions[id.0 as usize].kept_from)
    }

    /// Notes that retention has dropped rows of an open partition below a sequence, before they
    /// were copied here.
    pub fn note_kept_from(&mut self, id: PartitionId, from: u64) {
        if let Some(local) = self.partitions.get_mut(id.0 as usize) {
            local.kept_from = local.kept_from.max(from);
        }
    }

    /// Whether a partition is open.
    pub fn is_open(&self, id: PartitionId) -> bool {
        self.open_partition_at(id).is_some()
    }

    /// Whether no tick was appended to a partition since it was opened. Also true if it is not
    /// open.
    pub fn is_empty(&self, id: PartitionId) -> bool {
        let first = |next| self.partitions[id.0 as usize].first_sequence == next;
        self.next_sequence(id).is_none_or(first)
    }

    /// The sequence that a partition's next tick will get; `None` if it is not open.
    #[inline]
    pub fn next_sequence(&self, id: PartitionId) -> Option<u64> {
        Some(self.next.get(id.0 as usize)?.sequence()).filter(|next| *next > 0)
    }

    /// The first sequence of a partition that readers do not see yet; `None` if it is not open.
    pub fn watermark(&self, id: PartitionId) -> Option<u64> {
        self.open_partition_at(id)?;
        Some(self.shared.watermark(id))
    }

    /// The series of a (table, symbol), created if it does not exist.
    ///
    /// # Errors
    /// `OutOfBounds` if the table or symbol is beyond its limit; `NotOpen` if the partition is not
    /// open; `Full`.
    pub fn create_series(&mut self, table: u16, symbol: u32) -> Result<SeriesIndex, StoreError> {
        if let Some(series) = self.series(table, symbol) {
            return Ok(series);
        }
        let created = self.try_create_series(table, symbol);
        self.count_refusal(created)
    }

    fn try_create_series(&mut self, table: u16, symbol: u32) -> Result<SeriesIndex, StoreError> {
        if table >= TABLES_MAX || symbol >= SYMBOLS_MAX {
            return Err(StoreError::OutOfBounds);
        }
        let id = partition_of(table, symbol, self.shared.partition_bits);
        let next_sequence = self.next_sequence(id).ok_or(StoreError::NotOpen)?;
        // Reserve memory first. If a later step fails, the next series uses it.
        self.tables[usize::from(table)].reserve(symbol, &self.shared.budget)?;
        self.ensure_slot()?;
        let local = &mut self.partitions[id.0 as usize];
        let partition = local.shared.as_ref().ok_or(StoreError::NotOpen)?;
        let index = self.free.last().copied().unwrap_or(self.cursors.len() as u32);
        let budget = &self.shared.budget;
        let series = Series::create(budget, table, symbol, index, next_sequence)?;
        partition.insert(series.clone(), local.series as usize)?;
        local.series += 1;
        let cursor = Cursor::new(Some(series), id.0, 0);
        if self.free.pop().is_some() {
            self.cursors[index as usize] = cursor;
        } else {
            self.cursors.push(cursor);
            self.tails.push(Tail::default());
        }
        self.tables[usize::from(table)].insert(symbol, index);
        self.expiry.queue.add(index as usize, &mut self.tails[index as usize]);
        self.shared.counters.series.add(1);
        Ok(SeriesIndex(index))
    }

    /// Makes room for one more series in the dense arrays.
    fn ensure_slot(&mut self) -> Result<(), StoreError> {
        let len = self.cursors.len();
        if !self.free.is_empty() || len < self.cursors.capacity() {
            return Ok(());
        }
        let more = (len / 8).max(SLOTS_MIN);
        self.shared.budget.take(more * SLOT_BYTES)?;
        self.cursors.reserve_exact(more);
        self.tails.reserve_exact(more);
        self.free.reserve_exact(len + more - self.free.len());
        Ok(())
    }

    pub(crate) fn open_partition_at(&self, id: PartitionId) -> Option<&Partition> {
        self.partitions.get(id.0 as usize)?.shared.as_deref()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::query::TimeRange;
    use crate::{Retention, StoreConfig};
    use zepto_abi::Tick;

    /// Every day has new symbols, as with options, and one that stays.
    #[test]
    fn expired_symbols_cost_nothing() {
        const SYMBOLS: u32 = 3_000;
        let retention = Retention { age_max_ns: Some(10), ..Retention::default() };
        let config = StoreConfig { partition_bits: 4, bytes_max: 1 << 30, retention };
        let (mut store, reader) = crate::open(config).unwrap();
        (0..16).for_each(|id| store.open_partition(PartitionId(id), Epoch(1), 1).unwrap());
        let mut used = Vec::new();
        for day in 1..20 {
            let now = u64::from(day) * 100;
            for symbol in [0].into_iter().chain(day * SYMBOLS..(day + 1) * SYMBOLS) {
                for number in 0..20 {
                    let series = store.create_series(0, symbol).unwrap();
                    let tick = Tick { event_time_ns: now, price: number, ..Tick::default() };
                    store.append(series, &tick).unwrap();
                }
            }
            store.publish();
            let counters = reader.counters();
            assert_eq!(counters.series, u64::from(SYMBOLS) + 1);
            used.push(counters.bytes);
            while reader.counters().rows > 0 {
                store.expire(now + 100);
            }
            assert_eq!(reader.counters().series, 0);
            assert_eq!(store.series(0, day * SYMBOLS), None);
            assert_eq!(reader.range(0, 0, TimeRange::ALL, None, 10).unwrap().ticks, []);
        }
        assert!(used[18] < used[0] + used[0] / 100, "{used:?}");
    }
}
