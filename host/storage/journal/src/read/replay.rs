//! Carries out a checkpoint and the records after it in a store.
//!
//! The node may have another number of shards than the journal. So a replay takes only the
//! partitions of its store, and leaves out all others.

use crate::copies::Copies;
use crate::format::manifest::{Manifest, Retained, SavedCopy};
use crate::format::record::{ROW, Record};
use std::collections::BTreeMap;
use zepto_core::fetch::SeriesKey;

use zepto_core::dedupe::Producers;
use zepto_core::destination::shard_of;
use zepto_core::hash::partition_of;
use zepto_core::slot::{self, Expired, Slot};
use zepto_core::{Epoch, PartitionId, Tick};
use zepto_store::Mask;
use zepto_store::{Store, StoreError};

/// Records between two runs of retention.
const EXPIRE_EVERY: u64 = 1024;
/// A replay may exceed the store's memory limit by a tenth plus this many bytes, because a full
/// store also exceeds its limit while the node runs.
const OVERDRAFT_BYTES: u64 = 64 << 20;

/// `Full` if the ticks do not fit. Any other error means that the records are not those of a store.
type Result = core::result::Result<(), StoreError>;

/// The replay of one stream.
pub(crate) struct Replay<'a> {
    pub store: &'a mut Store,
    bits: u8,
    /// The shard of the store.
    shard: u16,
    /// The number of shards that the node has now.
    shards: u16,
    wall_ns: u64,
    pub producers: Producers,
    pub copies: Copies,
    /// The records that were replayed so far.
    count: u64,
    /// For fills that have not ended: the highest sequence that their rows may have.
    highest_rows: BTreeMap<PartitionId, u64>,
}

impl<'a> Replay<'a> {
    /// `wall_ns` is the time for retention by age.
    pub fn new(store: &'a mut Store, bits: u8, shard: u16, shards: u16, wall_ns: u64) -> Self {
        store.set_overdraft(true);
        Self {
            store,
            bits,
            shard,
            shards,
            wall_ns,
            producers: Producers::default(),
            copies: Copies::default(),
            count: 0,
            highest_rows: BTreeMap::new(),
        }
    }

    pub fn is_mine(&self, partition: PartitionId) -> bool {
        shard_of(partition, self.shards) == self.shard
    }

    pub fn partition(&self, (table, symbol): SeriesKey) -> PartitionId {
        partition_of(table, symbol, self.bits)
    }

    /// Opens the copies of a checkpoint. Their ticks follow.
    pub fn begin(&mut self, manifest: &Manifest) -> Result {
        if manifest.history.is_some() {
            self.copies.history_bits = Some(self.bits);
            self.store.keep_history();
        }
        for (&partition, copy) in &manifest.copies {
            if self.is_mine(partition) {
                self.store.open_partition(partition, Epoch(0), 1)?;
                self.copies.all.insert(partition, copy.state);
                // With retention, the size of segments depends on the number of series.
                for Expired { table, symbol, .. } in copy.retained.iter().flat_map(Retained::series)
                {
                    self.store.create_series(table, symbol)?;
                }
            }
        }
        for saved in &manifest.producers {
            let index = saved.index;
            let producer = saved.producer;
            self.record(Record::Producer { index, producer })?;
            for &(partition, last) in &saved.numbers {
                self.record(Record::Accepted { index, partition, last })?;
            }
        }
        Ok(())
    }

    /// Stores those ticks of a slice that still count, from the border of their copy on.
    pub fn load_slice(
        &mut self,
        partition: PartitionId,
        copy: &SavedCopy,
        masks: &[&Mask],
        border: u64,
        ticks: impl Iterator<Item = Tick>,
    ) -> Result {
        let mut series = None;
        let mut first = 0;
        for tick in ticks {
            let key = (tick.table, tick.symbol);
            if series.replace(key) != Some(key) {
                first = match self.copies.history_bits {
                    Some(_) => border,
                    None => copy.first(key).unwrap_or(u64::MAX),
                };
                if self.partition(key) != partition {
                    return Err(StoreError::OutOfBounds);
                }
            }
            if tick.sequence >= copy.end && !copy.state.is_filling {
                return Err(StoreError::OutOfBounds);
            }
            if tick.sequence >= first && !masks.iter().any(|mask| mask.hides(&tick)) {
                self.store.backfill(&tick)?;
            }
        }
        self.check_room()
    }

    /// Sets the next sequence and the state of retention of each copy. Call it after the files of
    /// the checkpoint are loaded, and before the log.
    pub fn resume(&mut self, manifest: &Manifest) -> Result {
        for (&partition, copy) in &manifest.copies {
            if !self.is_mine(partition) {
                continue;
            }
            self.store.resume(partition, copy.end)?;
            self.store.raise_watermark(partition, copy.end)?;
            self.store.note_settled(partition, copy.state.settled);
            if let Some(retained) = &copy.retained {
                self.store.note_kept_from(partition, retained.kept_from);
                let forgotten = retained.forgotten();
                forgotten.into_iter().for_each(|ticks| self.store.note_forgotten(ticks));
                // Up to the sequence `below`, the manifest does not distinguish a series that began
                // late from a series whose earlier ticks have expired.
                let below = forgotten.map_or(0, |ticks| ticks.below);
                for ticks in retained.series().filter(|ticks| ticks.below > below) {
                    self.store.note_expired(ticks);
                }
            }
            if copy.state.is_filling {
                // Only the checkpointer knew how far the files have each series.
                self.copies.changes.note(partition, copy.end);
                self.highest_rows.insert(partition, u64::MAX);
            }
        }
        Ok(())
    }

    /// Carries out the records of a block.
    pub fn block(&mut self, records: &[Slot]) -> Result {
        for slot in records {
            if slot::is_control(slot) {
                self.record(Record::of(slot).ok_or(StoreError::OutOfBounds)?)?;
            } else if self.is_mine(self.partition(slot::series_of(slot))) {
                self.tick(slot)?;
            }
            self.count += 1;
            if self.count.is_multiple_of(EXPIRE_EVERY) {
                while self.store.evict_surplus(false) {}
                let limit = self.store.bytes().1;
                self.store.expire_in_replay(self.wall_ns, limit.saturating_add(limit / 10));
                self.check_room()?;
            }
        }
        Ok(())
    }

    #[inline]
    fn tick(&mut self, slot: &Slot) -> Result {
        let tick = slot::tick_of(slot);
        if slot[0] & ROW != 0 {
            let sequence = slot[0] & !ROW;
            let partition = self.partition(slot::series_of(slot));
            let highest = self.highest_rows.entry(partition).or_default();
            *highest = sequence.max(*highest);
            return self.store.backfill(&Tick { sequence, ..tick });
        }
        let series = self.store.create_series(tick.table, tick.symbol)?;
        let partition = self.store.partition_of(series);
        let (index, low) = slot::producer_of(slot);
        // Reject a log in which a new tick's sequence would not be above all rows of the fill.
        if let Some(highest) = self.highest_rows.remove(&partition)
            && Some(highest) >= self.store.next_sequence(partition)
        {
            return Err(StoreError::OutOfBounds);
        }
        let sequences = self.producers.get_mut(index).ok_or(StoreError::OutOfBounds)?;
        self.store.append(series, &tick)?;
        let last = sequences.last(partition);
        sequences.accept(partition, last.wrapping_add(low.wrapping_sub(last as u32).into()));
        sequences.note_replayed(self.count);
        Ok(())
    }

    fn record(&mut self, record: Record) -> Result {
        let partition = match record {
            Record::Expired(Expired { table, symbol, .. }) | Record::Selected { table, symbol } => {
                Some(self.partition((table, symbol)))
            }
            _ => record.partition(),
        };
        if partition.is_some_and(|partition| partition.0 >> self.bits != 0) {
            return Err(StoreError::OutOfBounds);
        }
        if partition.is_some_and(|partition| !self.is_mine(partition)) {
            return Ok(());
        }
        match record {
            Record::Producer { index, producer } => {
                let sequences = self.producers.replay(index, producer);
                sequences.ok_or(StoreError::OutOfBounds)?.note_replayed(self.count);
                self.count += 1;
            }
            Record::Open { partition, .. } => {
                self.close(partition);
                self.store.open_partition(partition, Epoch(0), 1)?;
            }
            Record::Close { partition } => self.close(partition),
            Record::Fill { partition, from } => {
                self.store.truncate(partition, from)?;
                self.highest_rows.remove(&partition);
                self.producers.forget(partition);
            }
            Record::Filled { partition, end } => {
                self.store.resume(partition, end)?;
                self.highest_rows.remove(&partition);
                self.store.raise_watermark(partition, end)?;
            }
            Record::Accepted { index, partition, last } => {
                let sequences = self.producers.get_mut(index);
                sequences.ok_or(StoreError::OutOfBounds)?.accept(partition, last);
            }
            Record::Expired(ticks) => {
                self.store.create_series(ticks.table, ticks.symbol)?;
                self.store.drop_series(ticks)?;
                self.store.note_expired(ticks);
            }
            Record::Settled { partition, end } => self.store.note_settled(partition, end),
            Record::Dropped { ticks, .. } => self.store.drop_again(ticks),
            Record::Delete { partition, .. } => return self.delete(partition, record),
            Record::Selected { .. }
            | Record::Narrowed { .. }
            | Record::Rebase { .. }
            | Record::Deleted { .. } => {}
        }
        self.copies.follow(record);
        Ok(())
    }

    fn delete(&mut self, partition: PartitionId, record: Record) -> Result {
        self.copies.follow(record);
        let Some(mask) = self.copies.changes.of(partition).masks.last() else { return Ok(()) };

        let removed = self.store.delete(partition, mask)?;
        // The replay may have ticks that retention had dropped, so more may change now.
        self.copies.changes.note_deleted(partition, Vec::new(), removed.from);
        Ok(())
    }

    fn close(&mut self, partition: PartitionId) {
        self.highest_rows.remove(&partition);
        if self.store.close_partition(partition).is_some() {
            self.producers.forget(partition);
        }
    }

    pub fn check_room(&self) -> Result {
        let (used, limit) = self.store.bytes();
        let most = limit.saturating_add(limit / 10 + OVERDRAFT_BYTES);
        if used > most { Err(StoreError::Full) } else { Ok(()) }
    }

    /// Ends the replay. Returns the records that cut off the rows of fills that never ended; the
    /// log needs them before any other.
    pub fn end(&mut self) -> core::result::Result<Vec<Record>, StoreError> {
        let filling = self.copies.all.iter().filter(|(_, copy)| copy.is_filling);
        let mut records = Vec::new();
        for (&partition, _) in filling {
            match self.store.next_sequence(partition) {
                Some(end @ 2..) => {
                    records.extend([Record::Fill { partition, from: end }]);
                    records.extend([Record::Filled { partition, end }]);
                }
                _ => records.push(Record::Close { partition }),
            }
        }
        records.iter().try_for_each(|record| self.record(*record))?;
        self.store.end_replay(self.wall_ns)?;
        self.store.set_overdraft(false);
        Ok(records)
    }
}
