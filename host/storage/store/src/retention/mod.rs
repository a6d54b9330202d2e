//! Retention: which ticks are dropped, in which order, and how many per call.
//!
//! Whole segments are dropped, the oldest of a series first. A segment with a row at or above the
//! watermark stays, because that row may not be acknowledged yet. Each call does a bounded amount
//! of work, so that a shard can make it between two batches. A reader that holds a dropped segment
//! keeps its memory in use. The budget still counts that memory, but retention by bytes does not:
//! otherwise a slow reader would make it drop everything. `allowance` says how many bytes
//! stay, and `oldest` which ones go.

pub(crate) mod age;
pub(crate) mod allowance;
pub(crate) mod oldest;
pub(crate) mod replay;

use core::time::Duration;
use std::collections::VecDeque;

use zepto_abi::PartitionId;
use zepto_core::hash::partition_of;
use zepto_core::limits::{EXPIRE_SEGMENTS_MAX, EXPIRE_SERIES_MAX, SEGMENT_ROWS_MAX};
use zepto_core::slot::Expired;

use crate::retention::age::Kept;
use crate::retention::allowance::Allowance;
use crate::retention::oldest::{Queue, Trimmed};
use crate::series::segment::Segment;
use crate::series::tail::Tail;
use crate::{Retention, Store};

/// About the bytes of a row in a segment.
const ROW_BYTES: u64 = 48;

/// The state of retention between two calls. Its lists grow only with the number of series.
#[derive(Debug)]
pub(crate) struct Expiry {
    retention: Retention,
    /// Bytes of all segments in the directories.
    pub(crate) bytes: u64,
    pub(crate) queue: Queue,
    pub(crate) allowance: Allowance,
    /// The time that was last passed to retention.
    pub(crate) now_ns: u64,
    /// How far `now_ns` may be ahead; see [`Store::set_clock_jump`].
    clock_jump_ns: u64,
    /// What the last call has dropped.
    dropped: Vec<Expired>,
    /// Series with a new segment, whose rows have to be counted. Used only if rows are limited.
    grown: VecDeque<u32>,
    /// The series at which the search for old ticks continues.
    next_series: usize,
}

impl Expiry {
    pub(crate) fn new(retention: Retention) -> Self {
        Self {
            retention,
            bytes: 0,
            queue: Queue::new(retention.bytes_max.is_some()),
            allowance: Allowance::default(),
            now_ns: 0,
            clock_jump_ns: 0,
            dropped: Vec::new(),
            grown: VecDeque::new(),
            next_series: 0,
        }
    }

    /// Drops nothing from now on.
    pub(crate) fn end(&mut self) {
        *self = Self { bytes: self.bytes, ..Self::new(Retention::default()) };
    }

    /// The most rows of a new segment. A segment that is being filled goes only with its series, so
    /// these may take only half of the limit in bytes.
    #[inline(always)]
    pub(crate) fn segment_limit(&self, series: usize) -> usize {
        let Some(bytes_max) = self.retention.bytes_max else { return SEGMENT_ROWS_MAX };
        let rows = bytes_max / 2 / (series.max(1) as u64 * ROW_BYTES);
        rows.min(SEGMENT_ROWS_MAX as u64) as usize
    }

    /// Notes that a series has a new segment behind a full one, with event times up to `newest_ns`.
    pub(crate) fn note_growth(&mut self, index: usize, tail: &mut Tail, newest_ns: u64) {
        self.queue.note_growth(index, tail, newest_ns);
        if self.retention.rows_per_series_max.is_some() && !tail.grown {
            tail.grown = true;
            self.grown.push_back(index as u32);
        }
    }

    /// Notes that all segments of a series are gone.
    pub(crate) fn forget(&mut self, index: usize, tail: &mut Tail) {
        self.bytes -= tail.bytes();
        self.queue.set(index, tail, None);
    }

    /// Notes the segments of a series that takes the place of a forgotten one.
    pub(crate) fn adopt(&mut self, index: usize, tail: &mut Tail) {
        self.bytes += tail.bytes();
        self.queue.add(index, tail);
    }
}

impl Store {
    /// Whether [`Retention`] has any limit.
    pub fn has_retention(&self) -> bool {
        self.expiry.retention != Retention::default()
    }

    /// Says how far the clock has jumped ahead. Ticks then expire by the time without the jump, and
    /// count as from the future by the time with it, so no tick expires early, whichever time is
    /// right. `jump_ns` gets the age at which ticks expire, if they do.
    #[inline]
    pub fn set_clock_jump(&mut self, jump_ns: impl FnOnce(Duration) -> u64) {
        if let Some(age_ns) = self.expiry.retention.age_max_ns {
            self.expiry.clock_jump_ns = jump_ns(Duration::from_nanos(age_ns));
        }
    }

    /// Drops some ticks beyond the limits of [`Retention`], and returns how many. `now_ns` is the
    /// current time on the clock of the event times. Call this regularly: each call checks only
    /// some of the series.
    pub fn expire(&mut self, now_ns: u64) -> u64 {
        let rows = self.expire_by_count_and_age(now_ns);
        self.recheck_unsettled();
        rows + self.by_bytes().0
    }

    /// Drops the oldest ticks while there are more bytes than [`Retention::bytes_max`] allows. Call
    /// this often: it returns at once if there are not. Returns how many ticks it dropped, or
    /// `None` if watermarks hold up all of them.
    #[inline]
    pub fn expire_surplus(&mut self) -> Option<u64> {
        self.expiry.dropped.clear();
        let (rows, is_stuck) = self.by_bytes();
        (rows > 0 || !is_stuck).then_some(rows)
    }

    /// What the last call of [`Self::expire`] or [`Self::expire_surplus`] has dropped.
    #[inline]
    pub fn dropped(&self) -> impl Iterator<Item = (PartitionId, Expired)> {
        let partition =
            |it: &Expired| partition_of(it.table, it.symbol, self.shared.partition_bits);
        self.expiry.dropped.iter().map(move |ticks| (partition(ticks), *ticks))
    }

    pub(crate) fn expire_by_count_and_age(&mut self, now_ns: u64) -> u64 {
        self.expiry.dropped.clear();
        self.expiry.now_ns = now_ns;
        let mut left = EXPIRE_SEGMENTS_MAX;
        let Retention { rows_per_series_max, age_max_ns, .. } = self.expiry.retention;
        let by_count = rows_per_series_max.map_or(0, |max| self.by_count(max, &mut left));
        let kept = age_max_ns
            .and_then(|max| Kept::at(now_ns, max.saturating_add(self.expiry.clock_jump_ns)));
        let by_age = kept.map_or(0, |kept| self.by_age(kept, &mut left));
        let counters = &self.shared.counters;
        counters.appended.set(self.appended);
        counters.expired_by_count.add(by_count);
        counters.expired_by_age.add(by_age);
        by_count + by_age
    }

    fn by_count(&mut self, rows_max: u64, left: &mut usize) -> u64 {
        let mut rows = 0;
        for _ in 0..self.expiry.grown.len().min(EXPIRE_SERIES_MAX) {
            let Some(entry) = self.expiry.grown.pop_front() else { break };
            let index = entry as usize;
            self.tails[index].grown = false;
            let mut kept = self.tails[index].rows + u64::from(self.unmoved(index));
            let dropped = self.drop_full(index, left, |segment| {
                kept -= segment.len() as u64;
                kept >= rows_max
            });
            if dropped.held_up {
                self.tails[index].grown = true;
                self.expiry.grown.push_back(entry);
            }
            rows += dropped.rows;
        }
        rows
    }

    /// Returns the dropped rows, and whether watermarks hold up a surplus.
    #[inline]
    fn by_bytes(&mut self) -> (u64, bool) {
        let Some(limit) = self.expiry.retention.bytes_max else { return (0, false) };
        let allowed = self.allowed(limit);
        let Trimmed { rows, has_more } = self.drop_oldest(allowed);
        self.shared.counters.expired_by_bytes.add(rows);
        (rows, !has_more && self.held() > allowed)
    }

    fn by_age(&mut self, kept: Kept, left: &mut usize) -> u64 {
        let mut rows = 0;
        for _ in 0..self.cursors.len().min(EXPIRE_SERIES_MAX) {
            if *left == 0 {
                break;
            }
            let index = self.expiry.next_series % self.cursors.len();
            self.expiry.next_series = index + 1;
            let aged = self.aged(index, kept, *left);
            if aged.segments > 0 {
                let mut old = 0..aged.segments;
                rows += self.drop_full(index, left, |_| old.next().is_some()).rows;
            }
            if aged.is_all {
                rows += self.drop_rest(index);
            }
        }
        rows
    }

    /// Drops the oldest segments of a series while `drop` returns true, except the segment being
    /// filled.
    pub(crate) fn drop_full(
        &mut self,
        index: usize,
        left: &mut usize,
        mut drop: impl FnMut(&Segment) -> bool,
    ) -> Dropped {
        let mut dropped = Dropped::default();
        let cursor = &self.cursors[index];
        let tail = &mut self.tails[index];
        let Some(series) = cursor.series() else { return dropped };
        let Some(writer) = &tail.writer else { return dropped };
        let Some(directory) = series.directory() else { return dropped };
        let watermark = self.shared.watermark(PartitionId(cursor.partition));
        let filling = writer.segment().number;
        let mut full = directory.segments().take_while(|it| it.number != filling).peekable();
        let mut count = 0;
        let mut bytes = 0;
        let mut end = 0;
        while let Some(segment) = full.peek()
            && drop(segment)
        {
            if *left == 0 || segment.end_sequence() > watermark {
                dropped.held_up = true;
                break;
            }
            *left -= 1;
            count += 1;
            bytes += segment.bytes() as u64;
            dropped.rows += segment.len() as u64;
            end = segment.end_sequence();
            full.next();
        }
        if count > 0 {
            series.note_expired(end);
            series.drop_oldest(&directory, count);
            tail.rows -= dropped.rows;
            tail.full_bytes -= bytes;
            self.expiry.bytes -= bytes;
            self.expiry.dropped.push(series.expired());
            self.note_dropped(index, end);
        }
        dropped
    }

    /// Drops all rows of a series that no longer gets ticks, if only the segment being filled and
    /// staged rows are left.
    pub(crate) fn drop_rest(&mut self, index: usize) -> u64 {
        let cursor = &self.cursors[index];
        let tail = &self.tails[index];
        let Some(series) = cursor.series() else { return 0 };
        if tail.writer.as_ref().is_some_and(|writer| tail.rows != writer.segment().len() as u64) {
            return 0;
        }
        let rows = tail.rows + u64::from(self.unmoved(index));
        let end = series.end(cursor.staged);
        let partition = PartitionId(cursor.partition);
        if rows == 0 || end > self.shared.watermark(partition) {
            return 0;
        }
        self.expiry.dropped.push(Expired { below: end, ..series.expired() });
        self.drop_all(index);
        self.note_emptied(partition);
        rows
    }

    /// Drops all rows of a series, and returns how many.
    pub(crate) fn drop_all(&mut self, index: usize) -> u64 {
        let rows = self.tails[index].rows + u64::from(self.unmoved(index));
        let cursor = &mut self.cursors[index];
        let Some(series) = cursor.series().filter(|_| rows > 0) else { return 0 };
        let end = series.end(cursor.staged);
        series.note_expired(end);
        series.drop_all(end);
        cursor.staged = 0;
        let mut tail = self.tails[index].clear();
        self.expiry.forget(index, &mut tail);
        self.expiry.queue.add(index, &mut self.tails[index]);
        self.note_dropped(index, end);
        rows
    }

    /// Notes that a series has no rows below a sequence any more.
    pub(crate) fn note_dropped(&mut self, index: usize, below: u64) {
        let cursor = &self.cursors[index];
        cursor.series().iter().for_each(|series| series.note_expired(below));
        let local = &mut self.partitions[cursor.partition as usize];
        local.kept_from = local.kept_from.max(below);
    }

    /// Number of rows that are only staged.
    pub(crate) fn unmoved(&self, index: usize) -> u32 {
        self.cursors[index].staged - self.tails[index].moved
    }
}

/// The result of dropping the oldest segments of a series.
#[derive(Debug, Default)]
pub(crate) struct Dropped {
    pub(crate) rows: u64,
    /// More segments should be dropped, but the limit of this call or the watermark prevents it.
    held_up: bool,
}

#[cfg(test)]
mod tests {
    use crate::{Retention, Store, StoreConfig, open};
    use zepto_abi::{Epoch, PartitionId, Tick};

    #[test]
    fn unsettled_series_do_not_hold_up_others() {
        let retention = Retention { bytes_max: Some(3 << 20), ..Retention::default() };
        let config = StoreConfig { partition_bits: 1, bytes_max: 5 << 20, retention };
        let (mut store, reader) = open(config).unwrap();
        let [quiet, busy] = [0, 1].map(PartitionId);
        for partition in [quiet, busy] {
            store.open_partition(partition, Epoch(1), 1).unwrap();
        }
        let series: Vec<_> =
            (0..400).map(|symbol| store.create_series(0, symbol).unwrap()).collect();
        let append = |store: &mut Store, to: PartitionId, rounds: u32| {
            for _ in 0..rounds {
                for index in &series {
                    if store.partition_of(*index) == to {
                        store.append(*index, &Tick::default()).unwrap();
                    }
                }
                store.publish_where(|partition| partition == busy);
                store.expire(0);
            }
        };
        append(&mut store, quiet, 50);
        append(&mut store, busy, 2_000);
        let kept_from = store.kept_from(quiet);
        assert!(kept_from <= Some(1) && reader.counters().expired_by_bytes > 0);
        store.raise_watermark(quiet, u64::MAX).unwrap();
        append(&mut store, busy, 500);
        assert!(store.kept_from(quiet) > kept_from, "settled ticks are dropped");
    }

    /// With full segments of 1,024 rows, these series would need sixteen times the budget.
    #[test]
    fn retention_makes_room_for_many_series() {
        let retention = Retention { bytes_max: Some(3 << 20), ..Retention::default() };
        let config = StoreConfig { partition_bits: 1, bytes_max: 5 << 20, retention };
        let (mut store, _) = open(config).unwrap();
        for partition in [0, 1].map(PartitionId) {
            store.open_partition(partition, Epoch(1), 1).unwrap();
        }
        let series: Vec<_> =
            (0..1_000).map(|symbol| store.create_series(0, symbol).unwrap()).collect();
        for round in 0..2_000u64 {
            for index in &series {
                let tick = Tick { event_time_ns: round, ..Tick::default() };
                store.append(*index, &tick).unwrap();
            }
            store.publish();
            while store.expire_surplus() > Some(0) {}
        }
    }
}
