//! Removes rows from the middle or the end of series.
//!
//! Rows never change under a reader. So a series that loses rows is replaced by a new one, which
//! shares all segments that lose nothing. Only those at the edges are copied, and a reader of the
//! old series finishes with the old rows.

use crate::series::cursor::Cursor;
use core::ops::{Range, RangeInclusive};
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use zepto_abi::{PartitionId, Tick};
use zepto_core::limits::{SEGMENT_ROWS_MIN, STAGED_ROWS};

use crate::cold::Saved;
use crate::query::KindSet;
use crate::series::Series;
use crate::series::row::pack;
use crate::series::segment::{Segment, SegmentWriter};
use crate::series::staging::StagedRows;
use crate::series::tail::Tail;
use crate::write::store::Next;
use crate::{Mask, Store, StoreError};

/// What a deletion has removed from the memory of a partition.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Removed {
    /// Table and symbol of the series that have lost rows.
    pub series: Vec<(u16, u32)>,
    /// No row below this sequence was removed.
    pub from: u64,
}

/// The rows of a series that are removed. Journals have these fields in postcard.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RowFilter {
    /// Their event times.
    pub times: RangeInclusive<u64>,
    /// Their sequences.
    pub sequences: Range<u64>,
    /// Their kinds.
    pub kinds: KindSet,
}

impl RowFilter {
    /// The rows of all kinds.
    pub fn new(times: RangeInclusive<u64>, sequences: Range<u64>) -> Self {
        Self { times, sequences, kinds: KindSet::ALL }
    }

    pub(crate) fn spans(&self, time_ns: u64, sequence: u64) -> bool {
        self.times.contains(&time_ns) && self.sequences.contains(&sequence)
    }

    /// Whether a tick of the series is one of these rows.
    pub fn has(&self, tick: &Tick) -> bool {
        self.spans(tick.event_time_ns, tick.sequence) && self.kinds.contains(tick.kind)
    }

    /// Number of the rows of a segment that stay.
    fn survivors(&self, segment: &Segment) -> usize {
        let rows = segment.rows(u64::MAX, false);
        let (min_ns, max_ns) = segment.time_bounds();
        let first = segment.first_sequence;
        let end = segment.end_sequence();
        let is_apart = max_ns < *self.times.start()
            || min_ns > *self.times.end()
            || end <= self.sequences.start
            || first >= self.sequences.end;
        if is_apart {
            rows.len()
        } else if self.kinds == KindSet::ALL
            && self.spans(min_ns, first)
            && self.spans(max_ns, end - 1)
        {
            0
        } else {
            let has = |row: usize| {
                self.kinds.contains(rows.kinds[row])
                    && self.spans(rows.times[row], rows.sequence(row))
            };
            (0..rows.len()).filter(|row| !has(*row)).count()
        }
    }
}

/// A series that is ready to take the place of another one.
pub(crate) struct Replacement {
    pub series: Arc<Series>,
    /// With `keeps_writer`, this tail gets the segment writer of the old series.
    pub tail: Tail,
    pub keeps_writer: bool,
    pub staged: u32,
    pub removed: u64,
    /// No row below this sequence is removed.
    pub from: u64,
}

/// The series that a removal replaces.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Replaced {
    Changed,
    /// Every series and the list of series, because sequences will be used again. Say that a
    /// checkpoint has an image up to sequence 9, and a fill then gives sequence 7 to a series that
    /// the cut has not changed. If the image still shared that series, the checkpoint would save
    /// both ticks with sequence 7.
    All,
}

impl Store {
    /// Deletes rows of the selected series of a partition. A full store deletes, too.
    ///
    /// # Errors
    /// `NotOpen`; `Full` if the system has no memory for the edges. Nothing has changed.
    pub fn delete(&mut self, id: PartitionId, mask: &Mask) -> Result<Removed, StoreError> {
        let doomed = |it: &Series| mask.selects(it.table, it.symbol).then(|| mask.rows.clone());
        self.remove(id, Replaced::Changed, doomed, |saved| saved.hide(mask))
    }

    /// Removes the rows of a partition that count as dropped by retention.
    pub(crate) fn remove_expired(&mut self, id: PartitionId) -> Result<Removed, StoreError> {
        self.remove(
            id,
            Replaced::Changed,
            |series| Some(RowFilter::new(0..=u64::MAX, 0..series.expired_below())),
            |_| {},
        )
    }

    /// Cuts a partition back: it loses the rows from sequence `end` on, and goes on there.
    ///
    /// # Errors
    /// As of [`Self::delete`]; `OutOfBounds` if `end` is zero or above the next sequence.
    pub fn truncate(&mut self, id: PartitionId, end: u64) -> Result<(), StoreError> {
        let next = self.next_sequence(id).ok_or(StoreError::NotOpen)?;
        if !(1..=next).contains(&end) {
            return Err(StoreError::OutOfBounds);
        }
        self.on_credit(|store| {
            store.remove(
                id,
                if end < next { Replaced::All } else { Replaced::Changed },
                |_| Some(RowFilter::new(0..=u64::MAX, end..u64::MAX)),
                |saved| saved.cut(end),
            )
        })?;
        self.shared.lower_watermark(id, end);
        self.unsettle(id, end);
        self.next[id.0 as usize] = Next::untouched(end);
        self.touched.retain(|touched| *touched != id.0);
        let local = &mut self.partitions[id.0 as usize];
        local.kept_from = local.kept_from.min(end);
        local.forgotten_below = local.forgotten_below.min(end);
        Ok(())
    }

    fn remove(
        &mut self,
        id: PartitionId,
        replaced: Replaced,
        doomed: impl Fn(&Series) -> Option<RowFilter>,
        change: impl FnOnce(&mut Saved),
    ) -> Result<Removed, StoreError> {
        self.with_overdraft(|store| store.try_remove(id, replaced, doomed, change))
    }

    fn try_remove(
        &mut self,
        id: PartitionId,
        replaced: Replaced,
        doomed: impl Fn(&Series) -> Option<RowFilter>,
        change: impl FnOnce(&mut Saved),
    ) -> Result<Removed, StoreError> {
        let local = self.partitions.get(id.0 as usize);
        let partition = local.and_then(|local| local.shared.clone()).ok_or(StoreError::NotOpen)?;
        let mut kept = Vec::new();
        let mut replacements = Vec::new();
        for old in partition.all_series() {
            match doomed(&old)
                .map_or(Ok(None), |doomed| self.series_without(&old, &doomed, replaced))?
            {
                Some(new) => {
                    let has_rows = new.tail.rows + u64::from(new.staged) > 0;
                    kept.extend(has_rows.then(|| new.series.clone()));
                    replacements.push((new, has_rows));
                }
                None => kept.push(old),
            }
        }
        let mut removed = Removed { series: Vec::new(), from: u64::MAX };
        let before = partition.cold();
        let cold = before.as_ref().map(|cold| cold.changed(change));
        if replacements.is_empty() && replaced == Replaced::Changed {
            self.set_cold(&partition, cold);
            return Ok(removed);
        }
        let count = kept.len() as u32;
        partition.replace(kept, cold)?;
        self.note_cold(id, before);
        let local = &mut self.partitions[id.0 as usize];
        self.shared.counters.series.sub(u64::from(local.series - count));
        local.series = count;
        self.shared.counters.appended.set(self.appended);
        for (new, has_rows) in replacements {
            removed.series.push((new.series.table, new.series.symbol));
            removed.from = removed.from.min(new.from);
            self.shared.counters.closed.add(new.removed);
            if has_rows {
                self.replace(new);
            } else {
                let local = &mut self.partitions[id.0 as usize];
                local.note_forgotten(new.series.expired());
                self.remove_series(&new.series);
            }
        }
        Ok(removed)
    }

    /// A series without the doomed rows; `None` if it can stay as it is.
    fn series_without(
        &self,
        old: &Series,
        doomed: &RowFilter,
        replaced: Replaced,
    ) -> Result<Option<Replacement>, StoreError> {
        let index = old.index as usize;
        let view = old.view(u64::MAX);
        let directory = old.directory();
        let all = directory.iter().flat_map(|directory| directory.segments());
        let mut segments: Vec<(&Arc<Segment>, usize)> =
            all.map(|segment| (segment, doomed.survivors(segment))).collect();
        let (gone, staged): (Vec<&Tick>, Vec<&Tick>) =
            view.staged().iter().partition(|tick| doomed.has(tick));
        let touched = segments.iter().filter(|(segment, left)| *left < segment.len());
        let firsts = touched.map(|(segment, _)| segment.first_sequence);
        let from = firsts.chain(gone.iter().map(|tick| tick.sequence)).min();
        // A series without rows may still expect higher sequences than those after a cut, or count
        // them as dropped by retention.
        let is_cut = doomed.sequences.end == u64::MAX;
        let end = old.end(self.cursors[index].staged).max(old.expired_below());
        let is_ahead = is_cut && end > doomed.sequences.start;
        let is_replaced = is_ahead || replaced == Replaced::All;
        let Some(from) = from.or(is_replaced.then_some(doomed.sequences.start)) else {
            return Ok(None);
        };

        let keeps_writer = segments.last().is_some_and(|(segment, left)| *left == segment.len());
        segments.retain(|(_, left)| *left > 0);
        let series = old.successor(staged.iter().copied())?;
        let limit = if is_cut { doomed.sequences.start } else { u64::MAX };
        series.note_expired(old.expired_below().min(limit));
        let mut tail = Tail::default();
        for (place, &(segment, left)) in segments.iter().enumerate() {
            // The newest segment needs a writer: retention relies on that.
            let is_last = place + 1 == segments.len();
            let is_shared = left == segment.len() && (keeps_writer || !is_last);
            let copy = if is_shared { None } else { Some(self.segment_without(segment, doomed)?) };
            let segment = copy.as_ref().map_or(segment, SegmentWriter::segment).clone();
            tail.note_segment(&series, &segment, is_last);
            series.push_segment(segment);
            tail.writer = copy.filter(|_| is_last);
        }

        let removed = self.tails[index].rows - tail.rows + gone.len() as u64;
        let staged = staged.len() as u32;
        Ok(Some(Replacement { series, tail, keeps_writer, staged, removed, from }))
    }

    /// Copies the surviving rows of a segment into a new segment with the same number.
    pub(crate) fn segment_without(
        &self,
        old: &Segment,
        doomed: &RowFilter,
    ) -> Result<SegmentWriter, StoreError> {
        let rows = old.rows(u64::MAX, false);
        let ticks = (0..rows.len()).map(|row| rows.tick(row, 0, 0));
        let ticks: Vec<Tick> = ticks.filter(|tick| !doomed.has(tick)).collect();
        self.segment_of(&ticks, old.number)
    }

    /// A segment with some rows. There must be at least one row, and all must fit.
    pub(crate) fn segment_of(
        &self,
        ticks: &[Tick],
        number: u64,
    ) -> Result<SegmentWriter, StoreError> {
        let rows_max = ticks.len().next_power_of_two().max(SEGMENT_ROWS_MIN);
        let mut writer =
            SegmentWriter::create(&self.shared.budget, number, rows_max, ticks[0].sequence)?;
        let mut staging = StagedRows::default();
        for chunk in ticks.chunks(STAGED_ROWS) {
            let from = STAGED_ROWS - chunk.len();
            for (slot, tick) in (from..).zip(chunk) {
                staging[slot] = pack(tick, tick.sequence);
            }
            let pushed = writer.push(&staging, from)?;
            debug_assert_eq!(pushed.count, chunk.len(), "the rows fit one segment");
        }
        Ok(writer)
    }

    pub(crate) fn replace(
        &mut self,
        Replacement { series, mut tail, keeps_writer, staged, .. }: Replacement,
    ) {
        let index = series.index as usize;
        let mut old = self.tails[index].clear();
        self.expiry.forget(index, &mut old);
        tail.grown = old.grown;
        if keeps_writer {
            tail.writer = old.writer;
        }
        self.expiry.adopt(index, &mut tail);
        self.tails[index] = tail;
        let cursor = &mut self.cursors[index];
        *cursor = Cursor::new(Some(series), cursor.partition, staged);
    }
}
