//! The growing end of one series, owned by its writer: moves staged rows into columns.

use std::sync::Arc;

use zepto_core::limits::{SEGMENT_ROWS_MAX, SEGMENT_ROWS_MIN};

use crate::StoreError;
use crate::memory::budget::Budget;
use crate::pause::pause;
use crate::retention::oldest::QueueKey;
use crate::series::Series;
use crate::series::row::SEQUENCE;
use crate::series::segment::{Pushed, Segment, SegmentWriter, most_bytes};
use crate::series::staging::StagedRows;

#[derive(Debug, Default)]
pub(crate) struct Tail {
    /// The segment being filled.
    pub(crate) writer: Option<SegmentWriter>,
    /// Rows in columns.
    pub(crate) rows: u64,
    /// Bytes of the earlier segments, which are full.
    pub(crate) full_bytes: u64,
    /// The series' key in the queue of retention by bytes.
    pub(crate) place: Option<QueueKey>,
    /// Staged rows that are already in columns. Not zero only after a move that was refused
    /// halfway.
    pub(crate) moved: u32,
    /// Whether the series is in retention's list of series to count. `clear` keeps it.
    pub(crate) grown: bool,
    /// Latest event time that was moved into columns.
    pub(crate) latest_ns: u64,
}

impl Tail {
    /// Adds as many of the staged rows `from..` as fit, perhaps none. On `Full` it adds none.
    #[inline(always)]
    pub(crate) fn push(&mut self, staging: &StagedRows, from: usize) -> Result<Pushed, StoreError> {
        match &mut self.writer {
            Some(writer) => writer.push(staging, from),
            None => Ok(Pushed::default()),
        }
    }

    /// Begins a new segment for rows that did not fit, and adds at least one. Returns whether there
    /// is a previous segment, now full, and a summary of the added rows. `limit` is the most rows
    /// of the new one. On `Full` nothing has changed.
    pub(crate) fn begin_segment(
        &mut self,
        series: &Series,
        budget: &Arc<Budget>,
        number: u64,
        staging: &StagedRows,
        from: usize,
        limit: usize,
    ) -> Result<(bool, Pushed), StoreError> {
        let first_sequence = staging[from][SEQUENCE];
        let rows_max = segment_rows(self.rows, limit);
        let mut writer = SegmentWriter::create(budget, number, rows_max, first_sequence)?;
        let pushed = writer.push(staging, from)?;
        series.push_segment(writer.segment().clone());
        let full = self.writer.replace(writer);
        self.full_bytes += full.as_ref().map_or(0, |full| full.bytes() as u64);
        Ok((full.is_some(), pushed))
    }

    /// Notes that the next staged rows are in columns now.
    #[inline(always)]
    pub(crate) fn note_moved(&mut self, series: &Series, staging: &StagedRows, pushed: &Pushed) {
        if !pushed.ordered || pushed.min_time_ns < self.latest_ns {
            series.set_disordered();
        }
        self.latest_ns = self.latest_ns.max(pushed.max_time_ns);
        self.rows += pushed.count as u64;
        self.moved += pushed.count as u32;
        pause();
        series.staging.moved(staging[self.moved as usize - 1][SEQUENCE] + 1);
    }

    /// Notes the next segment of a series that is made from segments.
    pub(crate) fn note_segment(&mut self, series: &Series, segment: &Segment, is_last: bool) {
        let (min_ns, max_ns) = segment.time_bounds();
        if min_ns < self.latest_ns || !segment.rows(u64::MAX, false).ordered {
            series.set_disordered();
        }
        self.latest_ns = self.latest_ns.max(max_ns);
        self.rows += segment.len() as u64;
        self.full_bytes += if is_last { 0 } else { segment.bytes() as u64 };
        series.staging.moved(segment.end_sequence());
    }

    /// Maximum size of `rows` further rows, whatever columns they need, in segments of at most
    /// `limit` rows.
    pub(crate) fn bytes_for(&self, mut rows: usize, limit: usize) -> usize {
        let writer = self.writer.as_ref();
        let mut bytes = writer.map_or(0, SegmentWriter::bytes_to_come);
        let mut kept = self.rows;
        let mut room = writer.map_or(0, SegmentWriter::room);
        while rows > room {
            rows -= room;
            kept += room as u64;
            room = segment_rows(kept, limit);
            bytes += most_bytes(room);
        }
        bytes
    }

    /// Bytes of all segments.
    pub(crate) fn bytes(&self) -> u64 {
        self.full_bytes + self.writer.as_ref().map_or(0, |writer| writer.bytes() as u64)
    }

    /// Prefetches the cache lines that a move will write.
    #[inline(always)]
    pub(crate) fn prefetch(&self) {
        if let Some(writer) = &self.writer {
            writer.prefetch();
        }
    }

    /// Forgets all rows, because they were dropped or their partition was closed. Returns the old
    /// state.
    pub(crate) fn clear(&mut self) -> Self {
        std::mem::replace(self, Self { grown: self.grown, ..Self::default() })
    }
}

/// Size of the next segment of a series with `rows` rows in columns. It is between half of them and
/// all of them, so that unused memory stays in proportion and there are few segments, but not above
/// `limit`.
fn segment_rows(rows: u64, limit: usize) -> usize {
    let limit = limit.clamp(SEGMENT_ROWS_MIN, SEGMENT_ROWS_MAX);
    let rows = rows.clamp(SEGMENT_ROWS_MIN as u64, limit as u64);
    1 << rows.ilog2()
}
