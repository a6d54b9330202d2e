//! Raises the border of a partition.
//!
//! As in a deletion, each series that loses rows is replaced, and a reader of the old one finishes
//! with the old border. The time for that grows with the rows that go, and not with those that
//! stay.

use zepto_abi::PartitionId;
use zepto_core::defect::Defect;

use crate::cold::Cold;
use crate::series::Series;
use crate::series::segment::SegmentWriter;
use crate::series::tail::Tail;
use crate::write::delete::Replacement;
use crate::{RowFilter, Store, StoreError};

impl Store {
    /// Evicts the rows of a partition below the sequence `border`, and removes the series that
    /// become empty. This also works in a full store.
    ///
    /// # Errors
    /// `NotOpen`; `OutOfBounds` unless these rows are saved; `Full` if the system has no memory.
    /// Nothing has changed.
    pub fn evict(&mut self, id: PartitionId, border: u64) -> Result<(), StoreError> {
        let held = self.held();
        let evicted = self.with_overdraft(|store| store.try_evict(id, border));
        let freed = held.saturating_sub(self.held());
        self.history.iter_mut().for_each(|history| history.evicted_bytes += freed);
        evicted
    }

    fn try_evict(&mut self, id: PartitionId, border: u64) -> Result<(), StoreError> {
        let local = self.partitions.get(id.0 as usize);
        let partition = local.and_then(|local| local.shared.clone()).ok_or(StoreError::NotOpen)?;
        let cold = partition.cold().filter(|it| (it.border..=it.saved.end).contains(&border));
        let cold = cold.ok_or(StoreError::OutOfBounds)?;
        let mut kept = Vec::new();
        let mut replaced = Vec::new();
        let mut emptied = Vec::new();
        let mut rows = 0;
        for old in partition.all_series() {
            let index = old.index as usize;
            let all = self.tails[index].rows + u64::from(self.unmoved(index));
            // A series stays while it has to tell subscribers of dropped ticks.
            if old.end(self.cursors[index].staged) <= border && old.expired_below() == 0 {
                rows += all;
                emptied.push(old);
            } else if old.view(border).first_time().is_some() {
                let new = self.series_from(&old, border)?;
                rows += new.removed;
                kept.push(new.series.clone());
                replaced.push(new);
            } else {
                kept.push(old);
            }
        }
        partition.replace(kept, Some(Cold::new(cold.saved.clone(), border, cold.ticks + rows)))?;
        self.partitions[id.0 as usize].series -= emptied.len() as u32;
        self.shared.counters.series.sub(emptied.len() as u64);
        self.shared.counters.appended.set(self.appended);
        self.shared.counters.evicted.add(rows);
        self.note_cold(id, Some(cold));
        emptied.iter().for_each(|series| drop(self.remove_series(series)));
        replaced.into_iter().for_each(|new| self.replace(new));
        Ok(())
    }

    /// A series with the rows of another one from a sequence on.
    pub(crate) fn series_from(&self, old: &Series, border: u64) -> Result<Replacement, StoreError> {
        let before = &self.tails[old.index as usize];
        let view = old.view(u64::MAX);
        let (gone, staged) =
            view.staged().split_at(view.staged().partition_point(|it| it.sequence < border));
        let series = old.successor(staged)?;
        series.note_expired(if Defect::EvictedIsExpired.planted() {
            border
        } else {
            old.expired_below()
        });

        series.staging.moved(gone.last().map_or(old.staging.end(), |last| last.sequence + 1));

        let mut tail = Tail::default();
        let mut keeps_writer = false;
        if let Some(all) = old.directory()
            && let Some(edge) = all.since(border).next()
        {
            let Tail { mut rows, mut full_bytes, latest_ns, .. } = *before;
            let earlier = all.segments().take_while(|segment| segment.end_sequence() <= border);
            let count = earlier
                .inspect(|segment| {
                    rows -= segment.len() as u64;
                    full_bytes -= segment.bytes() as u64;
                })
                .count();
            let mut directory = all.without_oldest(count);
            let mut writer = None::<SegmentWriter>;
            if edge.first_sequence < border {
                let copy = self.segment_without(edge, &RowFilter::new(0..=u64::MAX, 0..border))?;
                rows -= (edge.len() - copy.segment().len()) as u64;
                directory.replace_oldest(copy.segment().clone());
                match directory.segments().nth(1) {
                    Some(_) => full_bytes = full_bytes + copy.bytes() as u64 - edge.bytes() as u64,
                    None => writer = Some(copy),
                }
            }
            series.inherit(old, directory);
            keeps_writer = writer.is_none();
            tail = Tail { writer, rows, full_bytes, latest_ns, ..tail };
        }
        let removed = before.rows - tail.rows + gone.len() as u64;
        let staged = staged.len() as u32;
        Ok(Replacement { series, tail, keeps_writer, staged, removed, from: 0 })
    }
}
