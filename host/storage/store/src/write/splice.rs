//! Puts rows into the middle of series. As in a deletion, each series is replaced by one that
//! shares all segments which do not change.

use std::collections::BTreeMap;
use std::sync::Arc;

use zepto_abi::{PartitionId, Tick};
use zepto_core::hash::partition_of;
use zepto_core::limits::SEGMENT_ROWS_MAX;

use crate::series::Series;
use crate::series::segment::Segment;
use crate::series::tail::Tail;
use crate::write::delete::Replacement;
use crate::{Store, StoreError};

impl Store {
    /// Adds rows that a partition has lost, given in order of table, symbol and sequence. Rows that
    /// are already stored are skipped. This also works in a full store.
    ///
    /// # Errors
    /// `NotOpen`; `OutOfBounds` if they are out of order, or cannot be rows of the partition;
    /// `Full` if the system has no memory. No row is added then.
    pub fn splice(&mut self, id: PartitionId, ticks: &[Tick]) -> Result<(), StoreError> {
        let end = self.next_sequence(id).ok_or(StoreError::NotOpen)?;
        let bits = self.shared.partition_bits;
        let fits = |it: &Tick| {
            (1..end).contains(&it.sequence) && partition_of(it.table, it.symbol, bits) == id
        };
        if !ticks.iter().all(fits)
            || !ticks.is_sorted_by_key(|it| (it.table, it.symbol, it.sequence))
        {
            return Err(StoreError::OutOfBounds);
        }
        self.with_overdraft(|store| store.on_credit(|store| store.try_splice(id, ticks)))
    }

    fn try_splice(&mut self, id: PartitionId, ticks: &[Tick]) -> Result<(), StoreError> {
        let partition = self.partitions[id.0 as usize].shared.clone().ok_or(StoreError::NotOpen)?;
        let mut replacements = BTreeMap::new();
        for ticks in ticks.chunk_by(|a, b| (a.table, a.symbol) == (b.table, b.symbol)) {
            let index = self.create_series(ticks[0].table, ticks[0].symbol)?.0;
            let old = self.cursors[index as usize].series().cloned().ok_or(StoreError::NotOpen)?;
            replacements.insert(index, self.series_with(&old, ticks)?);
        }
        let next =
            |old: Arc<Series>| replacements.get(&old.index).map_or(old, |new| new.series.clone());
        partition.replace_series(partition.all_series().into_iter().map(next))?;
        for (index, new) in replacements {
            let before = self.tails[index as usize].rows + u64::from(self.unmoved(index as usize));
            self.appended += new.tail.rows + u64::from(new.staged) - before;
            self.replace(new);
        }
        self.shared.counters.appended.set(self.appended);
        Ok(())
    }

    /// A series with some more rows.
    fn series_with(&mut self, old: &Series, ticks: &[Tick]) -> Result<Replacement, StoreError> {
        let first = ticks[0].sequence;
        let last = ticks[ticks.len() - 1].sequence;
        let view = old.view(u64::MAX);
        let directory = old.directory();
        let mut segments: Vec<Arc<Segment>> =
            directory.iter().flat_map(|it| it.segments()).cloned().collect();
        let later = segments.split_off(segments.partition_point(|it| it.first_sequence <= last));
        let touched = segments.split_off(segments.partition_point(|it| it.end_sequence() <= first));
        let keeps_writer = !later.is_empty();
        let (mut merged, staged) = if keeps_writer {
            (Vec::new(), view.staged())
        } else {
            (view.staged().to_vec(), &[][..])
        };
        for rows in touched.iter().map(|segment| segment.rows(u64::MAX, false)) {
            merged.extend((0..rows.len()).map(|row| rows.tick(row, old.table, old.symbol)));
        }
        merged.extend(ticks);
        merged.sort_by_key(|tick| tick.sequence);
        merged.dedup_by_key(|tick| tick.sequence);
        let mut tail = Tail::default();
        // The sequences of a segment are offsets of 32 bits.
        let runs = merged.chunk_by(|a, b| a.sequence >> u32::BITS == b.sequence >> u32::BITS);
        for rows in runs.flat_map(|run| run.chunks(SEGMENT_ROWS_MAX)) {
            let writer = self.segment_of(rows, self.segments)?;
            self.segments += 1;
            segments.push(writer.segment().clone());
            tail.writer = Some(writer);
        }
        segments.extend(later);
        let series = old.successor(staged)?;
        series.note_expired(old.expired_below());
        for (place, segment) in segments.iter().enumerate() {
            tail.note_segment(&series, segment, place + 1 == segments.len());
            series.push_segment(segment.clone());
        }

        Ok(Replacement {
            series,
            tail,
            keeps_writer,
            staged: staged.len() as u32,
            removed: 0,
            from: first,
        })
    }
}
