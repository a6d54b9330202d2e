//! Copies of a partition: reads its rows out while ticks are appended to it, and adds rows that
//! were read out elsewhere.
//!
//! Rows are copied series by series, as they are stored. Every row keeps the sequence that its
//! partition gave it, so readers see no difference between appended and copied rows.

use crate::series::WIDE_BYTES;
use core::ops::Range;
use std::sync::Arc;

use zepto_abi::{PartitionId, Tick};
use zepto_core::hash::partition_of;
use zepto_core::limits::{FIRST_SEQUENCE_MAX, STAGED_ROWS};
use zepto_core::slot::Expired;

use crate::cold::Cold;
use crate::partition::Partition;
use crate::read::since::first_from;
use crate::series::Series;
use crate::series::row::pack;
use crate::write::store::Next;
use crate::{SeriesIndex, Store, StoreError};

/// A copy in progress. It excludes ticks that are appended after it began. It holds no ticks, so
/// that retention goes on however slow the copy is.
#[derive(Debug)]
pub struct PartitionCopy {
    series: Vec<Arc<Series>>,
    /// Stands for the series that retention has removed, until it was read.
    forgotten: Option<Expired>,
    /// Number of series that were read completely.
    done: usize,
    /// Rows below this sequence are not part of the copy.
    begin: u64,
    /// Rows of the current series below this sequence were read.
    from: u64,
    /// Rows from this sequence on are not part of the copy.
    end: u64,
}

impl PartitionCopy {
    /// Whether everything was read.
    pub fn is_done(&self) -> bool {
        self.done == self.series.len() && self.forgotten.is_none()
    }

    /// Passes up to `max` further rows to `give`: one series after another, each in order of
    /// sequence. Only the thread of the store may call it, between two appends.
    ///
    /// Ends early if retention has dropped the next rows, and returns these.
    pub fn read(&mut self, max: usize, mut give: impl FnMut(&Tick)) -> Option<Expired> {
        if max > 0 && self.forgotten.is_some() {
            return self.forgotten.take();
        }
        let mut left = max;
        while left > 0 && self.done < self.series.len() {
            let series = &self.series[self.done];
            let below = series.expired_below().min(self.end);
            if below > self.from {
                self.from = below;
                return Some(Expired { table: series.table, symbol: series.symbol, below });
            }
            let taken = self.read_series(left, &mut give);
            left -= taken;
            if left > 0 {
                self.done += 1;
                self.from = self.begin;
            }
        }
        None
    }

    /// Reads rows of the current series; fewer than `max` only at its end.
    fn read_series(&mut self, max: usize, give: &mut impl FnMut(&Tick)) -> usize {
        let series = &self.series[self.done];
        let view = series.view(self.end);
        let mut taken = 0;
        for rows in view.segments_since(self.from) {
            for row in first_from(rows, self.from)..rows.len() {
                if taken == max {
                    return taken;
                }
                let tick = rows.tick(row, series.table, series.symbol);
                self.from = tick.sequence + 1;
                give(&tick);
                taken += 1;
            }
        }
        for tick in view.staged() {
            if tick.sequence < self.from {
                continue;
            }
            if taken == max {
                return taken;
            }
            self.from = tick.sequence + 1;
            give(tick);
            taken += 1;
        }
        taken
    }
}

impl Store {
    /// Begins a copy of the rows that a partition has now, published or not, with sequences in
    /// `range`. `None` if the partition is not open.
    pub fn copy_partition(&self, id: PartitionId, range: Range<u64>) -> Option<PartitionCopy> {
        let end = range.end.min(self.next_sequence(id)?);
        let local = &self.partitions[id.0 as usize];
        let partition = local.shared.as_ref()?;
        let begin = range.start;
        debug_assert!(begin >= end || begin.max(1) >= self.border(id), "the rows are in memory");
        let series = if begin < end { partition.all_series() } else { Vec::new() };
        let below = local.forgotten_below.min(end);
        let forgotten = (below > begin).then(|| Expired { below, ..local.forgotten() });
        Some(PartitionCopy { series, forgotten, done: 0, begin, from: begin, end })
    }

    /// Adds a row that already has a sequence, which must be above those of all other rows of its
    /// series. Does not change the next sequence of the partition: see [`resume`](Self::resume).
    ///
    /// # Errors
    /// `OutOfBounds`: the table or symbol is beyond its limit, or the row is out of order.
    /// `NotOpen`, `Full`. The row is not stored.
    pub fn backfill(&mut self, tick: &Tick) -> Result<(), StoreError> {
        self.on_credit(|store| store.add_row(tick))
    }

    /// Like [`create_series`](Self::create_series), for a copy that is being filled.
    ///
    /// # Errors
    /// As for [`create_series`](Self::create_series).
    pub fn backfill_series(&mut self, table: u16, symbol: u32) -> Result<SeriesIndex, StoreError> {
        self.on_credit(|store| store.create_series(table, symbol))
    }

    fn add_row(&mut self, tick: &Tick) -> Result<(), StoreError> {
        let index = self.create_series(tick.table, tick.symbol)?.0 as usize;
        self.ensure_free_slot(index)?;
        let cursor = &mut self.cursors[index];
        let Some(series) = cursor.series() else { return Err(StoreError::NotOpen) };
        if tick.sequence < series.end(cursor.staged) || tick.sequence > FIRST_SEQUENCE_MAX {
            return Err(StoreError::OutOfBounds);
        }
        cursor.put(|| pack(tick, tick.sequence));
        self.appended += 1;
        if cursor.is_full() {
            self.move_soon(index as u32);
        }
        Ok(())
    }

    /// Drops all rows of a series, because the source of the copy has dropped later ones.
    ///
    /// # Errors
    /// With history, `Full` if the system has no memory. Nothing has changed.
    pub fn drop_series(&mut self, ticks: Expired) -> Result<(), StoreError> {
        let Expired { table, symbol, .. } = ticks;
        let id = partition_of(table, symbol, self.shared.partition_bits);
        let Some(partition) = self.partitions[id.0 as usize].shared.clone() else { return Ok(()) };
        let cold = partition.cold().map(|cold| cold.changed(|saved| saved.hide(&ticks.into())));
        if let Some(series) = self.series(table, symbol) {
            let index = series.0 as usize;
            let empty =
                |store: &mut Self| store.replace_with_empty(&partition, index, cold.clone());
            let rows = self.on_credit(|store| match store.has_history() {
                true => store.with_overdraft(empty),
                false => Ok(store.drop_all(index)),
            })?;
            self.shared.counters.appended.set(self.appended);
            self.shared.counters.closed.add(rows);
        }
        self.set_cold(&partition, cold);
        Ok(())
    }

    /// Like [`Self::drop_all`], but an image keeps the rows. It also keeps the cold ticks, so a
    /// checkpoint without the rows would save a series with a gap. Readers get `cold` in this step.
    fn replace_with_empty(
        &mut self,
        partition: &Partition,
        index: usize,
        cold: Option<Arc<Cold>>,
    ) -> Result<u64, StoreError> {
        let has_rows = self.tails[index].rows + u64::from(self.unmoved(index)) > 0;
        let cursor = &self.cursors[index];
        let Some(old) = cursor.series().filter(|_| has_rows) else { return Ok(0) };
        let end = old.end(cursor.staged);
        let empty = self.series_from(old, end)?;
        let others = partition.all_series().into_iter().filter(|it| it.index != old.index);
        partition.replace(others.chain([empty.series.clone()]).collect(), cold)?;
        let rows = empty.removed;
        self.replace(empty);
        self.note_dropped(index, end);
        Ok(rows)
    }

    /// Notes ticks that the source of the copy has dropped, so that further copies and
    /// [`kept_from`](Self::kept_from) know of them. The series must have none of them.
    pub fn note_expired(&mut self, ticks: Expired) {
        match self.series(ticks.table, ticks.symbol) {
            Some(series) => self.note_dropped(series.0 as usize, ticks.below),
            None => self.note_forgotten(ticks),
        }
    }

    /// Notes that retention has removed whole series of a partition, the last one with these ticks.
    pub fn note_forgotten(&mut self, ticks: Expired) {
        let id = partition_of(ticks.table, ticks.symbol, self.shared.partition_bits);
        self.partitions[id.0 as usize].note_forgotten(ticks);
    }

    /// Checks that there is memory to [`backfill`](Self::backfill) this number of rows to each
    /// series. Creates missing series. No series may be named twice.
    ///
    /// # Errors
    /// `Full` if the rows may not fit; the errors of [`create_series`](Self::create_series).
    pub fn ensure_room(
        &mut self,
        rows: impl IntoIterator<Item = ((u16, u32), usize)>,
    ) -> Result<(), StoreError> {
        let mut bytes = 0;
        for ((table, symbol), rows) in rows {
            let index = self.backfill_series(table, symbol)?.0 as usize;
            // Staged rows may have to move into columns too.
            let staged = self.cursors[index].staged as usize;
            if staged + rows > 1 && !self.cursors[index].is_wide() {
                bytes += WIDE_BYTES;
            }
            if staged + rows > STAGED_ROWS {
                bytes += self.tails[index].bytes_for(staged + rows, self.segment_limit());
            }
        }
        let budget = &self.shared.budget;
        let fits = bytes as u64 <= budget.left() || budget.has_overdraft();
        self.count_refusal(if fits { Ok(()) } else { Err(StoreError::Full) })
    }

    /// Sets the next sequence of a partition, once all rows below it were added. It must be above
    /// the sequences of all rows.
    ///
    /// # Errors
    /// `NotOpen`, `OutOfBounds`.
    pub fn resume(&mut self, id: PartitionId, next_sequence: u64) -> Result<(), StoreError> {
        let next = self.next_sequence(id).ok_or(StoreError::NotOpen)?;
        if next_sequence < next || next_sequence > FIRST_SEQUENCE_MAX {
            return Err(StoreError::OutOfBounds);
        }
        self.next[id.0 as usize] = Next::untouched(next_sequence);
        self.touched.retain(|touched| *touched != id.0);
        // A series without rows stands for all that retention has removed at the source.
        let local = &mut self.partitions[id.0 as usize];
        if let Some(partition) =
            local.shared.as_ref().filter(|it| local.kept_from > 1 && it.cold().is_none())
        {
            let all = partition.series_list();
            let empty = all.iter().filter(|series| series.view(u64::MAX).first_time().is_none());
            empty.for_each(|series| local.note_forgotten(series.expired()));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::query::TimeRange;
    use crate::{Retention, StoreConfig, StoreReader};
    use zepto_abi::Epoch;

    const P: PartitionId = PartitionId(0);

    fn store() -> (Store, StoreReader) {
        store_with(Retention::default())
    }

    fn store_with(retention: Retention) -> (Store, StoreReader) {
        let config = StoreConfig { partition_bits: 1, bytes_max: 64 << 20, retention };
        let (mut store, reader) = crate::open(config).unwrap();
        store.open_partition(P, Epoch(1), 1).unwrap();
        (store, reader)
    }

    /// Symbols of the partition that the tests use.
    fn symbols() -> Vec<u32> {
        let mine = |symbol: &u32| zepto_core::hash::partition_of(0, *symbol, 1) == P;
        (0..20).filter(mine).collect()
    }

    fn tick(symbol: u32, n: u64) -> Tick {
        Tick { symbol, event_time_ns: n / 3, price: n as i64, user: [n, n % 7], ..Tick::default() }
    }

    fn fill(store: &mut Store, from: u64, count: u64) {
        let symbols = symbols();
        for n in from..from + count {
            // Some series are long, others short.
            let symbol = symbols[(n % 5 * n % symbols.len() as u64) as usize];
            let series = store.create_series(0, symbol).unwrap();
            assert_eq!(store.append(series, &tick(symbol, n)), Ok(n));
        }
    }

    fn contents(reader: &StoreReader) -> Vec<Tick> {
        let mut all = Vec::new();
        for symbol in symbols() {
            all.extend(reader.range(0, symbol, TimeRange::ALL, None, 1 << 16).unwrap().ticks);
        }
        all
    }

    #[test]
    fn copy_excludes_later_ticks() {
        for chunk in [1, 3, 8, 100, 1 << 20] {
            let (mut source, reader) = store();
            fill(&mut source, 1, 5_000);
            source.publish();
            let before = contents(&reader);
            let mut copy = source.copy_partition(P, 0..u64::MAX).unwrap();
            let (mut target, copied) = store();
            let mut next = 5_001;
            while !copy.is_done() {
                let mut rows = Vec::new();
                copy.read(chunk, |tick| rows.push(*tick));
                assert!(rows.len() <= chunk);
                rows.iter().for_each(|tick| target.backfill(tick).unwrap());
                // Ticks arrive while the copy is read.
                if next < 6_000 {
                    fill(&mut source, next, 10);
                    next += 10;
                }
            }
            target.resume(P, 5_001).unwrap();
            target.publish_where(|_| false);
            target.raise_watermark(P, 5_001).unwrap();
            assert_eq!(contents(&copied), before, "in chunks of {chunk}");
            // These ticks follow with the sequences that they have.
            fill(&mut target, 5_001, next - 5_001);
            target.publish();
            source.publish();
            assert_eq!(contents(&copied), contents(&reader));
        }
    }

    #[test]
    fn retention_leaves_no_hole_in_a_copy() {
        let (mut source, reader) =
            store_with(Retention { rows_per_series_max: Some(50), ..Retention::default() });
        fill(&mut source, 1, 5_000);
        source.publish();
        let mut copy = source.copy_partition(P, 0..u64::MAX).unwrap();
        let (mut target, copied) = store();
        while !copy.is_done() {
            if let Some(ticks) = copy.read(20, |tick| target.backfill(tick).unwrap()) {
                target.drop_series(ticks).unwrap();
                target.create_series(ticks.table, ticks.symbol).unwrap();
                target.note_expired(ticks);
            }
            while source.expire(0) > 0 {}
        }
        target.resume(P, 5_001).unwrap();
        target.raise_watermark(P, 5_001).unwrap();
        assert_eq!(contents(&copied), contents(&reader));
        assert_eq!(copied.counters().rows, reader.counters().rows);
        assert_eq!(copied.counters().appended, reader.counters().rows + 20);
        assert_eq!(target.kept_from(P), source.kept_from(P));
    }

    #[test]
    fn ensured_room_is_enough() {
        let mut fitted = 0;
        let mut refused = 0;
        for bytes_max in (8_000..60_000).step_by(1_777) {
            for before in [0, 5, 100, 300] {
                let retention = Retention::default();
                let config = StoreConfig { partition_bits: 1, bytes_max, retention };
                let (mut store, _reader) = crate::open(config).unwrap();
                if store.open_partition(P, Epoch(1), 1).is_err() {
                    continue;
                }
                let symbols = symbols();
                let row = |n: u64| Tick {
                    sequence: n,
                    flags: 1,
                    receive_time_ns: n,
                    ..tick(symbols[n as usize % symbols.len()], n)
                };
                if (1..=before).any(|n| store.backfill(&row(n)).is_err()) {
                    continue;
                }
                let rows: Vec<Tick> = (before + 1..before + 150).map(row).collect();
                let of = |symbol| rows.iter().filter(|row| row.symbol == symbol).count();
                let counts = symbols.iter().map(|symbol| ((0, *symbol), of(*symbol)));
                match store.ensure_room(counts) {
                    Ok(()) => {
                        rows.iter().for_each(|row| store.backfill(row).unwrap());
                        fitted += 1;
                    }
                    Err(error) => {
                        assert_eq!(error, StoreError::Full);
                        refused += 1;
                    }
                }
            }
        }
        assert!(fitted > 10 && refused > 10, "{fitted} fitted, {refused} were refused");
    }

    #[test]
    fn backfill_out_of_order_is_refused() {
        let (mut store, _) = store();
        let symbol = symbols()[0];
        let at = |sequence| Tick { sequence, ..tick(symbol, sequence) };
        for sequence in (10..40).step_by(3) {
            assert_eq!(store.backfill(&at(sequence)), Ok(()));
            assert_eq!(store.backfill(&at(sequence)), Err(StoreError::OutOfBounds));
            assert_eq!(store.backfill(&at(9)), Err(StoreError::OutOfBounds));
        }
        let far = FIRST_SEQUENCE_MAX + 1;
        assert_eq!(store.backfill(&at(far)), Err(StoreError::OutOfBounds));
        assert_eq!(store.resume(P, far), Err(StoreError::OutOfBounds));
        assert_eq!(store.resume(PartitionId(1), 5), Err(StoreError::NotOpen));
        store.close_partition(P);
        assert_eq!(store.backfill(&at(50)), Err(StoreError::NotOpen));
    }

    #[test]
    fn copy_is_limited_to_range() {
        let (mut source, _) = store();
        fill(&mut source, 1, 3_000);
        let read = |range| {
            let mut copy = source.copy_partition(P, range).unwrap();
            let mut rows = Vec::new();
            while !copy.is_done() {
                copy.read(100, |tick| rows.push(tick.sequence));
            }
            rows.sort_unstable();
            rows
        };
        assert_eq!(read(0..1_000), (1..1_000).collect::<Vec<_>>());
        assert_eq!(read(1_000..u64::MAX), (1_000..3_001).collect::<Vec<_>>());
        assert_eq!(read(2_999..2_999), []);
    }

    #[test]
    fn empty_copy_is_done_at_once() {
        let (source, _) = store();
        let mut copy = source.copy_partition(P, 0..u64::MAX).unwrap();
        assert!(copy.is_done());
        copy.read(10, |_| panic!("there is nothing"));
        assert!(source.copy_partition(PartitionId(1), 0..9).is_none());
    }
}
