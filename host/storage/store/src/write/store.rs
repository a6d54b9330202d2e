//! The writer: one thread that appends to some partitions.
//!
//! The writer keeps what an append needs in small dense arrays of its own, and touches shared
//! memory only to write a row. An append uses three cache lines: the cursor of the series, the next
//! sequence of its partition, and the line where the row is staged. Eight staged rows are moved
//! into columns a little later, when the target lines are in the cache. If another append to the
//! series comes earlier, it first moves them, so that a refusal changes nothing.

use crate::series::cursor::Cursor;
use std::sync::Arc;

use zepto_abi::{PartitionId, Tick};
use zepto_core::limits::{PARTITION_BITS_MAX, SEGMENT_ROWS_MIN, STAGED_ROWS, TABLES_MAX};
use zepto_core::slot::Expired;

use crate::history::History;
use crate::memory::budget::Budget;
use crate::partition::Partition;
use crate::retention::Expiry;
use crate::series::prefetch;
use crate::series::row::pack;
use crate::series::segment::most_bytes;
use crate::series::tail::Tail;
use crate::shared::Shared;
use crate::write::index::{NO_SERIES, SymbolIndex};
use crate::{StoreConfig, StoreError, StoreReader};

/// The index of a series in its store. It is valid until the next [`Store::expire`] or eviction,
/// and until the partition is closed. After that, it may refer to another series.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct SeriesIndex(pub(crate) u32);

/// The only writer of some partitions. It may move between threads. Other threads use a
/// [`StoreReader`].
#[derive(Debug)]
pub struct Store {
    pub(crate) shared: Arc<Shared>,
    /// By table.
    pub(crate) tables: Vec<SymbolIndex>,
    /// By series: what an append needs.
    pub(crate) cursors: Vec<Cursor>,
    /// By series: what moving rows into columns needs.
    pub(crate) tails: Vec<Tail>,
    /// Number of *wide* series: those with eight slots for staged rows instead of one.
    pub(crate) wide: usize,
    /// Series indexes that can be reused.
    pub(crate) free: Vec<u32>,
    /// By partition.
    pub(crate) next: Vec<Next>,
    /// By partition.
    pub(crate) partitions: Vec<Local>,
    /// Partitions appended to since the last `publish`, each once.
    pub(crate) touched: Vec<u32>,
    /// Ticks ever appended.
    pub(crate) appended: u64,
    /// Segments ever begun.
    pub(crate) segments: u64,
    /// Series whose staged rows have to be moved: the newest, and the one before it.
    full: [u32; 2],
    pub(crate) expiry: Expiry,
    pub(crate) history: Option<History>,
}

/// The next sequence of a partition, and whether the partition is in `touched`. Both are in one
/// word, so that those of 4,096 partitions fit the L1 cache. Zero while it is not open.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Next(u64);

impl Next {
    pub(crate) fn untouched(sequence: u64) -> Self {
        Self(sequence << 1)
    }

    #[inline(always)]
    pub(crate) fn sequence(self) -> u64 {
        self.0 >> 1
    }

    #[inline(always)]
    pub(crate) fn is_touched(self) -> bool {
        self.0 & 1 != 0
    }

    /// After one append.
    #[inline(always)]
    fn after(self) -> Self {
        Self((self.0 + 2) | 1)
    }
}

/// Other data of the writer about a partition.
#[derive(Debug, Default)]
pub(crate) struct Local {
    /// `None` while it is not open.
    pub(crate) shared: Option<Arc<Partition>>,
    pub(crate) first_sequence: u64,
    /// Number of series.
    pub(crate) series: u32,
    /// Number of times that a series has lost all its rows since empty series were removed.
    pub(crate) emptied: u32,
    /// Retention has dropped rows below this sequence.
    pub(crate) kept_from: u64,
    /// Like `kept_from`, for the series that were removed after retention had dropped all their
    /// rows.
    pub(crate) forgotten_below: u64,
    /// Table and symbol of the removed series that had the last row.
    pub(crate) last_forgotten: (u16, u32),
    /// See [`Store::keep_empty_series`].
    pub(crate) unsent_from: Option<u64>,
}

impl Local {
    pub(crate) fn forgotten(&self) -> Expired {
        let (table, symbol) = self.last_forgotten;
        Expired { table, symbol, below: self.forgotten_below }
    }

    pub(crate) fn note_forgotten(&mut self, Expired { table, symbol, below }: Expired) {
        if below > self.forgotten_below {
            self.forgotten_below = below;
            self.last_forgotten = (table, symbol);
            self.kept_from = self.kept_from.max(below);
        }
    }
}

/// Creates a store without partitions, and its first reader.
///
/// # Errors
/// `OutOfBounds` if `partition_bits` is not 1 to 16; `Full` if the budget is too small for the
/// tables of partitions, which take about 50 bytes per partition.
pub fn open(config: StoreConfig) -> Result<(Store, StoreReader), StoreError> {
    if config.partition_bits == 0 || config.partition_bits > PARTITION_BITS_MAX {
        return Err(StoreError::OutOfBounds);
    }
    let count = 1 << config.partition_bits;
    let budget = Arc::new(Budget::new(config.bytes_max));
    let own_bytes = size_of::<Next>() + size_of::<Local>() + size_of::<u32>();
    budget.take(count * (Shared::PARTITION_BYTES + own_bytes))?;
    budget.take(usize::from(TABLES_MAX) * size_of::<SymbolIndex>())?;
    let shared = Arc::new(Shared::new(config.partition_bits, config.retention, budget));
    let store = Store {
        shared: shared.clone(),
        tables: std::iter::repeat_with(SymbolIndex::default).take(TABLES_MAX.into()).collect(),
        cursors: Vec::new(),
        tails: Vec::new(),
        free: Vec::new(),
        wide: 0,
        next: vec![Next::default(); count],
        partitions: std::iter::repeat_with(Local::default).take(count).collect(),
        touched: Vec::with_capacity(count),
        appended: 0,
        segments: 0,
        full: [NO_SERIES; 2],
        expiry: Expiry::new(config.retention),
        history: None,
    };
    Ok((store, StoreReader::new(shared)))
}

impl Store {
    /// The series of a (table, symbol), if it was created and its partition is open.
    #[inline(always)]
    pub fn series(&self, table: u16, symbol: u32) -> Option<SeriesIndex> {
        self.tables.get(usize::from(table))?.get(symbol).map(SeriesIndex)
    }

    /// The highest id among the symbols that have a series in memory.
    pub fn last_symbol(&self) -> Option<u32> {
        self.cursors.iter().filter_map(Cursor::series).map(|series| series.symbol).max()
    }

    /// The partition of a series.
    ///
    /// # Panics
    /// If the index is from another store.
    #[inline(always)]
    pub fn partition_of(&self, series: SeriesIndex) -> PartitionId {
        PartitionId(self.cursors[series.0 as usize].partition)
    }

    /// Prefetches the cache line that an [`append`](Self::append) to this series will write. Call
    /// it about sixteen ticks ahead, if the next ticks are known.
    #[inline(always)]
    pub fn prefetch(&self, series: SeriesIndex) {
        self.cursors[series.0 as usize].prefetch();
    }

    /// Prefetches what [`prefetch`](Self::prefetch) reads.
    #[inline(always)]
    pub fn prefetch_cursor(&self, series: SeriesIndex) {
        prefetch::to_write(self.cursors.as_ptr().wrapping_add(series.0 as usize));
    }

    /// Appends a tick to a series and returns the sequence that its partition gave it. Ignores the
    /// tick's own `sequence`, `table` and `symbol`. Readers see the tick once the watermark is
    /// above it.
    ///
    /// # Errors
    /// `Full`: the budget has no memory for the earlier rows. `NotOpen`: the series was
    /// removed. The tick is not stored, and no sequence is used.
    ///
    /// # Panics
    /// If the index is from another store.
    #[inline(always)]
    pub fn append(&mut self, series: SeriesIndex, tick: &Tick) -> Result<u64, StoreError> {
        self.append_with(series, || *tick)
    }

    /// Like [`append`](Self::append), for a tick that is read only when it is stored, which saves a
    /// copy.
    ///
    /// # Errors
    /// As for [`append`](Self::append).
    #[inline(always)]
    pub fn append_with(
        &mut self,
        series: SeriesIndex,
        tick: impl FnOnce() -> Tick,
    ) -> Result<u64, StoreError> {
        let index = series.0 as usize;
        self.ensure_free_slot(index)?;
        let cursor = &mut self.cursors[index];
        let next = &mut self.next[cursor.partition as usize];
        let taken = *next;
        *next = taken.after();
        cursor.put(|| pack(&tick(), taken.sequence()));
        let full = cursor.is_full();
        self.appended += 1;
        if !taken.is_touched() {
            self.touched.push(cursor.partition);
        }
        if full {
            self.move_soon(index as u32);
        }
        Ok(taken.sequence())
    }

    /// Makes all appended ticks visible to readers: for partitions with one copy.
    pub fn publish(&mut self) {
        self.publish_where(|_| true);
    }

    /// Like [`publish`](Self::publish), but only for partitions for which `only` returns true. The
    /// caller must raise the watermarks of the others: `only` is not called for them again before
    /// the next append.
    pub fn publish_where(&mut self, mut only: impl FnMut(PartitionId) -> bool) {
        for id in self.touched.drain(..) {
            let sequence = self.next[id as usize].sequence();
            self.next[id as usize] = Next::untouched(sequence);
            if only(PartitionId(id)) {
                self.shared.raise_watermark(PartitionId(id), sequence);
            }
        }
        self.shared.counters.appended.set(self.appended);
    }

    /// Makes the ticks of a partition below `watermark` visible to readers: for partitions with
    /// several copies. The watermark never exceeds the next sequence and is never lowered.
    ///
    /// # Errors
    /// `NotOpen`.
    pub fn raise_watermark(&mut self, id: PartitionId, watermark: u64) -> Result<(), StoreError> {
        let end = self.next_sequence(id).ok_or(StoreError::NotOpen)?;
        self.shared.raise_watermark(id, watermark.min(end));
        self.shared.counters.appended.set(self.appended);
        Ok(())
    }

    /// Schedules the move of a series whose slots are full. A move writes about fifteen cache
    /// lines, so it takes three steps: prefetch the tail, prefetch the lines that the tail refers
    /// to, and move. Each further full series triggers the next step.
    #[inline(never)]
    pub(crate) fn move_soon(&mut self, index: u32) {
        let [before, ready] = self.full;
        self.full = [index, before];
        prefetch::to_write(&raw const self.tails[index as usize]);
        if let Some(tail) = self.tails.get(before as usize) {
            tail.prefetch();
            self.cursors[before as usize].prefetch_all();
        }
        if self.cursors.get(ready as usize).is_some_and(Cursor::is_full) {
            // If this fails, the next append returns the error.
            self.move_staged(ready as usize).ok();
        }
    }

    /// Makes sure that a series can stage another row.
    #[inline(always)]
    pub(crate) fn ensure_free_slot(&mut self, index: usize) -> Result<(), StoreError> {
        let cursor = &self.cursors[index];
        if cursor.is_wide() && !cursor.is_full() { Ok(()) } else { self.make_room(index) }
    }

    #[cold]
    fn make_room(&mut self, index: usize) -> Result<(), StoreError> {
        let cursor = &mut self.cursors[index];
        let made = match cursor.staged {
            0 => cursor.series().map(drop).ok_or(StoreError::NotOpen),
            1 => cursor.widen().map(|()| self.wide += 1),
            _ => self.move_staged(index),
        };
        self.count_refusal(made)
    }

    /// Moves the staged rows of a series with full slots into columns. On an error, the rows that
    /// were not moved stay staged.
    #[inline(never)]
    fn move_staged(&mut self, index: usize) -> Result<(), StoreError> {
        let bytes = self.tails[index].bytes();
        let moved = self.try_move_staged(index);
        self.expiry.bytes += self.tails[index].bytes() - bytes;
        moved
    }

    /// The most rows of a new segment.
    pub(crate) fn segment_limit(&self) -> usize {
        self.expiry.segment_limit(self.cursors.len() - self.free.len())
    }

    #[inline(always)]
    fn try_move_staged(&mut self, index: usize) -> Result<(), StoreError> {
        let count = self.cursors.len() - self.free.len();
        let cursor = &mut self.cursors[index];
        let Some(series) = cursor.series() else { return Err(StoreError::NotOpen) };
        let Some(rows) = cursor.rows() else { return Err(StoreError::NotOpen) };
        let tail = &mut self.tails[index];
        while (tail.moved as usize) < STAGED_ROWS {
            let from = tail.moved as usize;
            let mut pushed = tail.push(rows, from)?;
            if pushed.count == 0 {
                let budget = &self.shared.budget;
                let mut limit = self.expiry.segment_limit(count);
                if budget.has_overdraft() && !budget.has_room_for(most_bytes(limit) as u64) {
                    limit = SEGMENT_ROWS_MIN;
                }
                let (has_full, begun) =
                    tail.begin_segment(series, budget, self.segments, rows, from, limit)?;
                if has_full {
                    self.expiry.note_growth(index, tail, begun.max_time_ns);
                }
                self.segments += 1;
                pushed = begun;
            }
            tail.note_moved(series, rows, &pushed);
        }
        tail.moved = 0;
        cursor.staged = 0;
        Ok(())
    }

    pub(crate) fn count_refusal<T>(&self, result: Result<T, StoreError>) -> Result<T, StoreError> {
        if matches!(result, Err(StoreError::Full)) {
            self.shared.counters.refused_full.add(1);
        }
        result
    }
}
