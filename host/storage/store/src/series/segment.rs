//! A segment: consecutive rows of one series in columns.
//!
//! A segment has one writer, which adds rows behind `len` and then raises `len` with release order.
//! Readers load `len` with acquire order and read below it. So the writer and the readers never
//! touch the same row, and rows below `len` never change: slices of them are sound as long as the
//! segment lives. The type ensures that there is one writer: [`SegmentWriter`] is not `Clone`, and
//! only creating a segment makes one.
//!
//! The five columns that every row needs share one block: 29 bytes a row, which the arena rounds to
//! 32. Each other column is allocated when its first non-zero value comes; earlier rows read as
//! zero.

use std::marker::PhantomData;
use std::mem::MaybeUninit;
use std::ops::Range;
use std::ptr::{self, NonNull};
use std::slice;
use std::sync::atomic::Ordering::{Acquire, Relaxed, Release};
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64};
use std::sync::{Arc, OnceLock};

use zepto_abi::Kind;
use zepto_core::limits::{SEGMENT_ROWS_MAX, SEGMENT_ROWS_MIN, STAGED_ROWS};

use crate::StoreError;
use crate::cold::TimeBounds;
use crate::memory::arena::Block;
use crate::memory::budget::Budget;
use crate::query::Summary;
use crate::series::kinds::{KeptKinds, KindBits};
use crate::series::prefetch;
use crate::series::row::{
    KIND_FLAGS, LONG_BITS, PRICE, RECEIVE_TIME, SEQUENCE, SIZE, TIME, USER, is_long,
};
use crate::series::rows::{Origin, Rows};
use crate::series::staging::{Row, StagedRows};

/// A column of the shared block. The number is the size of the earlier columns per row.
struct Column<T>(usize, PhantomData<T>);

// Sorted by alignment: with a multiple of 16 rows, each column begins on a cache line.
const TIMES: Column<u64> = Column(0, PhantomData);
const PRICES: Column<i64> = Column(8, PhantomData);
const SIZES: Column<u64> = Column(16, PhantomData);
const OFFSETS: Column<u32> = Column(24, PhantomData);
const KINDS: Column<u8> = Column(28, PhantomData);
const BLOCK_ROW_BYTES: usize = 29;
/// The rows of a segment that a reader prefetches. The processor follows longer columns by itself.
const PREFETCHED_ROWS: usize = 128;

/// The words with an optional column. Flags have an optional column of bytes.
const OPTIONAL_WORDS: [usize; 3] = [RECEIVE_TIME, USER[0], USER[1]];

/// Charged for each segment besides its columns: its header with the counts of `Arc`, and two
/// places in the directory, whose groups are half empty at worst.
const OVERHEAD_BYTES: usize = size_of::<Segment>() + 16 + 2 * 16;

/// Rows from which a full segment keeps its summary.
const SUMMARY_ROWS_MIN: usize = 256;

/// All that is charged for a segment besides its columns.
const fn overhead(rows_max: usize) -> usize {
    OVERHEAD_BYTES + if rows_max >= SUMMARY_ROWS_MIN { size_of::<Summary>() } else { 0 }
}

const _: () = assert!(SEGMENT_ROWS_MIN.is_multiple_of(16) && SEGMENT_ROWS_MAX < 1 << 20);

#[derive(Debug)]
pub(crate) struct Segment {
    /// Unique in the store, and greater than the number of every earlier segment.
    pub(crate) number: u64,
    /// Sequence of the first row. Rows store their offset to it.
    pub(crate) first_sequence: u64,
    start: NonNull<u8>,
    rows_max: u32,
    len: AtomicU32,
    /// Bounds of the event times, widened before the row that needs it is below `len`.
    min_time_ns: AtomicU64,
    max_time_ns: AtomicU64,
    /// All rows are in order of time. Cleared before the first row out of order is below `len`.
    ordered: AtomicBool,
    /// Some trade has size 0. Set before its row is below `len`.
    trade_without_size: AtomicBool,
    /// Some price or size [`is_long`]. Set before its row is below `len`.
    long_number: AtomicBool,
    /// Set by the first reader that needs the kinds of the full segment.
    kinds: KeptKinds,
    /// The memory at `start`. `None` only while the segment is dropped.
    block: Option<Block>,
    flags: OnceLock<Block>,
    /// As in `OPTIONAL_WORDS`.
    words: [OnceLock<Block>; 3],
    /// Set by the first reader that sums up the full segment.
    summary: OnceLock<Box<Summary>>,
    budget: Arc<Budget>,
}

// SAFETY: all shared state is atomic or column memory. A row there is either below `len` and
// immutable, or used only by the one `SegmentWriter`.
unsafe impl Send for Segment {}
// SAFETY: as above.
unsafe impl Sync for Segment {}

/// The only handle that may add rows. It has copies of the fields that it needs, so it writes to
/// the segment without first waiting for its cache lines.
#[derive(Debug)]
pub(crate) struct SegmentWriter {
    start: NonNull<u8>,
    rows_max: u32,
    len: u32,
    first_sequence: u64,
    min_time_ns: u64,
    max_time_ns: u64,
    words: [*mut u64; 3],
    flags: *mut u8,
    bytes: usize,
    segment: Arc<Segment>,
}

// SAFETY: the pointers lead into the segment that the writer holds, and any thread may write there.
unsafe impl Send for SegmentWriter {}
// SAFETY: a shared reference writes nothing to the columns.
unsafe impl Sync for SegmentWriter {}

/// Size of a segment for `rows_max` rows with all optional columns.
pub(crate) const fn most_bytes(rows_max: usize) -> usize {
    let words = OPTIONAL_WORDS.len() * Block::bytes_for(size_of::<u64>() * rows_max);
    let flags = Block::bytes_for(rows_max);
    overhead(rows_max) + Block::bytes_for(BLOCK_ROW_BYTES * rows_max) + words + flags
}

impl SegmentWriter {
    /// Creates an empty segment for `rows_max` rows (a power of two within the limits), whose first
    /// row has `first_sequence`. `Full` if the budget or the system has no memory left.
    pub(crate) fn create(
        budget: &Arc<Budget>,
        number: u64,
        rows_max: usize,
        first_sequence: u64,
    ) -> Result<Self, StoreError> {
        assert!((SEGMENT_ROWS_MIN..=SEGMENT_ROWS_MAX).contains(&rows_max));
        assert!(rows_max.is_power_of_two());
        budget.take(overhead(rows_max))?;
        let block = budget
            .take_block(BLOCK_ROW_BYTES * rows_max)
            .inspect_err(|_| budget.give_back(overhead(rows_max)))?;
        let start = block.start();
        let bytes = overhead(rows_max) + block.bytes();
        let rows_max = rows_max as u32;
        let min_time_ns = u64::MAX;
        let max_time_ns = 0;
        let segment = Segment {
            number,
            first_sequence,
            start,
            rows_max,
            len: AtomicU32::new(0),
            min_time_ns: AtomicU64::new(min_time_ns),
            max_time_ns: AtomicU64::new(max_time_ns),
            ordered: AtomicBool::new(true),
            trade_without_size: AtomicBool::new(false),
            long_number: AtomicBool::new(false),
            kinds: KeptKinds::default(),
            block: Some(block),
            flags: OnceLock::new(),
            words: Default::default(),
            summary: OnceLock::new(),
            budget: budget.clone(),
        };
        Ok(Self {
            start,
            rows_max,
            len: 0,
            first_sequence,
            min_time_ns,
            max_time_ns,
            words: [ptr::null_mut(); 3],
            flags: ptr::null_mut(),
            bytes,
            segment: Arc::new(segment),
        })
    }

    pub(crate) fn segment(&self) -> &Arc<Segment> {
        &self.segment
    }

    /// Bytes charged for the segment.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Number of rows that still fit.
    pub(crate) fn room(&self) -> usize {
        (self.rows_max - self.len) as usize
    }

    /// Bytes that the missing optional columns would add.
    pub(crate) fn bytes_to_come(&self) -> usize {
        most_bytes(self.rows_max as usize).saturating_sub(self.bytes)
    }

    /// Adds as many of the staged rows `from..` as fit, in order, and returns a summary of them. On
    /// `Full` (no memory for a new column) it adds none.
    #[inline(always)]
    pub(crate) fn push(&mut self, staging: &StagedRows, from: usize) -> Result<Pushed, StoreError> {
        let count = self.fitting(staging, from);
        match count {
            0 => Ok(Pushed::default()),
            // The usual case; the compiler knows its length.
            STAGED_ROWS => self.push_rows::<true>(staging, 0..STAGED_ROWS),
            _ => self.push_rows::<false>(staging, from..from + count),
        }
    }

    /// Number of the rows that fit and have a sequence within the range of an offset.
    #[inline(always)]
    fn fitting(&self, staging: &StagedRows, from: usize) -> usize {
        let room = (self.rows_max - self.len) as usize;
        let mut count = room.min(STAGED_ROWS - from);
        let far = |row: usize| staging[row][SEQUENCE] - self.first_sequence > u64::from(u32::MAX);
        while count > 0 && far(from + count - 1) {
            count -= 1;
        }
        count
    }

    /// `ALL` means that `rows` are all staged rows.
    #[inline(always)]
    fn push_rows<const ALL: bool>(
        &mut self,
        staging: &StagedRows,
        rows: Range<usize>,
    ) -> Result<Pushed, StoreError> {
        let pushed = Pushed::of(staging, rows.clone());
        if pushed.optional & !self.optional() != 0 {
            self.add_columns(pushed.optional & !self.optional())?;
        }
        let first_sequence = self.first_sequence;
        let word = |word: usize| move |row: usize| staging[row][word];
        let price = |row: usize| staging[row][PRICE] as i64;
        let offset = |row: usize| (staging[row][SEQUENCE] - first_sequence) as u32;
        let kind = |row: usize| staging[row][KIND_FLAGS] as u8;
        let flags = |row: usize| (staging[row][KIND_FLAGS] >> 8) as u8;
        write::<_, ALL>(self.spare(&TIMES), rows.clone(), word(TIME));
        write::<_, ALL>(self.spare(&PRICES), rows.clone(), price);
        write::<_, ALL>(self.spare(&SIZES), rows.clone(), word(SIZE));
        write::<_, ALL>(self.spare(&OFFSETS), rows.clone(), offset);
        write::<_, ALL>(self.spare(&KINDS), rows.clone(), kind);
        for (column, optional) in OPTIONAL_WORDS.into_iter().enumerate() {
            let start = self.words[column];
            write::<_, ALL>(self.spare_optional(start), rows.clone(), word(optional));
        }
        write::<_, ALL>(self.spare_optional(self.flags), rows, flags);
        self.note_times(&pushed);
        if pushed.trade_without_size {
            self.segment.trade_without_size.store(true, Relaxed);
        }
        if pushed.long_number {
            self.segment.long_number.store(true, Relaxed);
        }
        self.len += pushed.count as u32;
        self.segment.len.store(self.len, Release);
        Ok(pushed)
    }

    /// The optional columns that exist, as in [`Pushed::optional`].
    #[inline(always)]
    fn optional(&self) -> u8 {
        column_bits(self.words.map(|start| !start.is_null()), !self.flags.is_null())
    }

    /// Allocates some optional columns.
    #[cold]
    fn add_columns(&mut self, missing: u8) -> Result<(), StoreError> {
        for column in (0..OPTIONAL_WORDS.len()).filter(|column| missing >> column & 1 != 0) {
            let (start, bytes) = self.add_column::<u64>(&self.segment.words[column])?;
            self.words[column] = start;
            self.bytes += bytes;
        }
        if missing >> OPTIONAL_WORDS.len() != 0 {
            let (start, bytes) = self.add_column::<u8>(&self.segment.flags)?;
            self.flags = start;
            self.bytes += bytes;
        }
        Ok(())
    }

    /// Adds a column of zeros that readers can see. Returns its start and its size in bytes.
    #[cold]
    #[inline(never)]
    fn add_column<T>(&self, column: &OnceLock<Block>) -> Result<(*mut T, usize), StoreError> {
        let block = self.segment.budget.take_block(size_of::<T>() * self.rows_max as usize)?;
        let start = block.start();
        let bytes = block.bytes();
        // SAFETY: the block has this size, and no other thread has it yet.
        unsafe { start.write_bytes(0, bytes) };
        let set = column.set(block);
        debug_assert!(set.is_ok(), "the only writer found no such column");
        Ok((start.as_ptr().cast(), bytes))
    }

    #[inline(always)]
    fn note_times(&mut self, pushed: &Pushed) {
        if !pushed.ordered || pushed.min_time_ns < self.max_time_ns {
            self.segment.ordered.store(false, Relaxed);
        }
        self.min_time_ns = self.min_time_ns.min(pushed.min_time_ns);
        self.max_time_ns = self.max_time_ns.max(pushed.max_time_ns);
        self.segment.min_time_ns.store(self.min_time_ns, Relaxed);
        self.segment.max_time_ns.store(self.max_time_ns, Relaxed);
    }

    /// The unused cells of a column.
    #[inline(always)]
    fn spare<T>(&mut self, column: &Column<T>) -> &mut [MaybeUninit<T>] {
        self.spare_from(column.start(self.start, self.rows_max))
    }

    /// Like `spare`, for an optional column. Empty if the column is missing.
    #[inline(always)]
    fn spare_optional<T>(&mut self, start: *mut T) -> &mut [MaybeUninit<T>] {
        if start.is_null() { &mut [] } else { self.spare_from(start) }
    }

    /// `start` must be the start of one of this segment's columns.
    #[inline(always)]
    fn spare_from<T>(&mut self, start: *mut T) -> &mut [MaybeUninit<T>] {
        let len = self.len as usize;
        let room = self.rows_max as usize - len;
        let spare = start.wrapping_add(len).cast();
        // SAFETY: the column has `rows_max` cells, so the range is inside its allocation, which
        // lives as long as the segment that `self` holds. Readers reach only cells below `len`.
        // There is no other writer, and this one is borrowed exclusively.
        unsafe { slice::from_raw_parts_mut(spare, room) }
    }

    /// Prefetches the cache lines that the next `push` will write.
    #[inline(always)]
    pub(crate) fn prefetch(&self) {
        if self.len == self.rows_max {
            return;
        }
        let start = self.start;
        let rows_max = self.rows_max;
        let len = self.len as usize;
        prefetch::to_write(TIMES.start(start, rows_max).wrapping_add(len));
        prefetch::to_write(PRICES.start(start, rows_max).wrapping_add(len));
        prefetch::to_write(SIZES.start(start, rows_max).wrapping_add(len));
        prefetch::to_write(OFFSETS.start(start, rows_max).wrapping_add(len));
        prefetch::to_write(KINDS.start(start, rows_max).wrapping_add(len));
        prefetch::to_write(&raw const self.segment.len);
        for start in self.words {
            if !start.is_null() {
                prefetch::to_write(start.wrapping_add(len));
            }
        }
    }
}

/// A summary of the rows that a push added.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Pushed {
    pub(crate) count: usize,
    pub(crate) min_time_ns: u64,
    pub(crate) max_time_ns: u64,
    /// The rows were in order of time.
    pub(crate) ordered: bool,
    /// The optional columns for which some row has a value: see [`column_bits`].
    optional: u8,
    /// Some trade has size 0.
    trade_without_size: bool,
    /// Some price or size [`is_long`].
    long_number: bool,
}

/// A bit for each of [`OPTIONAL_WORDS`], and the next one for the flags.
#[inline(always)]
fn column_bits(words: [bool; 3], flags: bool) -> u8 {
    words.into_iter().rfold(flags.into(), |bits, word| bits << 1 | u8::from(word))
}

impl Pushed {
    #[inline(always)]
    fn of(staging: &StagedRows, rows: Range<usize>) -> Self {
        let rows = &staging[rows];
        let bits =
            rows.iter().fold([0; 8], |bits, row| core::array::from_fn(|at| bits[at] | row[at]));
        let ordered = rows.is_sorted_by_key(|row| row[TIME]);
        let ends = (rows[0][TIME], rows[rows.len() - 1][TIME]);
        let widen = |(min, max): (u64, u64), row: &Row| (min.min(row[TIME]), max.max(row[TIME]));
        let (min_time_ns, max_time_ns) = if ordered { ends } else { rows.iter().fold(ends, widen) };
        let may_be_long = (bits[PRICE] | bits[SIZE]) >> (LONG_BITS - 1) != 0;
        Self {
            count: rows.len(),
            min_time_ns,
            max_time_ns,
            ordered,
            optional: column_bits(
                OPTIONAL_WORDS.map(|word| bits[word] != 0),
                bits[KIND_FLAGS] >> 8 != 0,
            ),
            trade_without_size: rows
                .iter()
                .any(|row| row[SIZE] == 0 && row[KIND_FLAGS] as u8 == Kind::TRADE),
            long_number: may_be_long
                && rows.iter().any(|row| is_long(row[PRICE] as i64, row[SIZE])),
        }
    }
}

impl Segment {
    /// The published rows with a sequence below `below`. With `known_ordered`, the caller knows
    /// that they are in order of time. Otherwise the flag of the whole segment decides.
    pub(crate) fn rows(&self, below: u64, known_ordered: bool) -> Rows<'_> {
        let offsets = self.filled(&OFFSETS);
        let visible = |offset: &u32| self.first_sequence + u64::from(*offset) < below;
        let len = match offsets.last() {
            Some(last) if visible(last) => offsets.len(),
            _ => offsets.partition_point(visible),
        };
        Rows {
            origin: Origin::Segment(self),
            base: self.first_sequence,
            from: 0,
            ordered: known_ordered || self.ordered.load(Relaxed),
            times: &self.filled(&TIMES)[..len],
            prices: &self.filled(&PRICES)[..len],
            sizes: &self.filled(&SIZES)[..len],
            offsets: &offsets[..len],
            kinds: &self.filled(&KINDS)[..len],
        }
    }

    /// Prefetches what [`Self::rows`] reads, and the first of these rows.
    pub(crate) fn prefetch_rows(&self) {
        let offsets = self.filled(&OFFSETS);
        let rows = offsets.len().min(PREFETCHED_ROWS);
        prefetch::to_read(&offsets[offsets.len().saturating_sub(1)..]);
        prefetch::to_read(&self.filled(&KINDS)[..rows]);
        prefetch::to_read(&self.filled(&TIMES)[..rows]);
        prefetch::to_read(&self.filled(&PRICES)[..rows]);
        prefetch::to_read(&self.filled(&SIZES)[..rows]);
        prefetch::to_read(&offsets[..rows]);
    }

    /// Bytes charged for the segment. They grow only while it is being filled, by optional columns.
    pub(crate) fn bytes(&self) -> usize {
        let optional = self.words.iter().chain([&self.flags]).filter_map(OnceLock::get);
        overhead(self.rows_max as usize)
            + optional.chain(&self.block).map(Block::bytes).sum::<usize>()
    }

    /// The summary of so many rows, if they are all rows of a large, full segment. That never
    /// changes, so `make` computes it only once, and later scans read only the newest ticks.
    pub(crate) fn summary(&self, rows: usize, make: impl FnOnce() -> Summary) -> Option<&Summary> {
        let is_kept = rows >= SUMMARY_ROWS_MIN && rows == self.rows_max as usize;
        is_kept.then(|| &**self.summary.get_or_init(|| Box::new(make())))
    }

    /// The kinds of the published rows. Those of a full segment are read only once.
    pub(crate) fn kinds(&self) -> KindBits {
        let kinds = self.filled(&KINDS);
        let find = || KindBits::of(kinds);
        if kinds.len() == self.rows_max as usize { self.kinds.get_or_find(find) } else { find() }
    }

    /// Number of published rows.
    pub(crate) fn len(&self) -> usize {
        self.len.load(Acquire) as usize
    }

    /// Whether some trade has size 0. The published rows must have been read before.
    pub(crate) fn has_trade_without_size(&self) -> bool {
        self.trade_without_size.load(Relaxed)
    }

    /// Whether some price or size [`is_long`]. The published rows must have been read before.
    pub(crate) fn has_long_number(&self) -> bool {
        self.long_number.load(Relaxed)
    }

    /// Earliest and latest event time. They may be wider while the writer adds rows. In an empty
    /// segment, the first is greater than the second.
    pub(crate) fn time_bounds(&self) -> TimeBounds {
        (self.min_time_ns.load(Relaxed), self.max_time_ns.load(Relaxed))
    }

    /// The sequence after that of the last published row.
    pub(crate) fn end_sequence(&self) -> u64 {
        match self.filled(&OFFSETS).last() {
            Some(offset) => self.first_sequence + u64::from(*offset) + 1,
            None => self.first_sequence,
        }
    }

    /// The optional values of a published row.
    pub(crate) fn optional_values(&self, row: usize) -> OptionalValues {
        let word =
            |word: usize| self.optional::<u64>(&self.words[word]).map_or(0, |cells| cells[row]);
        OptionalValues {
            receive_time_ns: word(0),
            user: [word(1), word(2)],
            flags: self.optional::<u8>(&self.flags).map_or(0, |cells| cells[row]),
        }
    }

    /// The optional columns of published rows, as far as they exist.
    pub(crate) fn optional_columns(&self, rows: Range<usize>) -> OptionalColumns<'_> {
        let flags = self.optional::<u8>(&self.flags).map(|cells| &cells[rows.clone()]);
        let words = self.words.each_ref();
        let words =
            words.map(|column| self.optional::<u64>(column).map(|cells| &cells[rows.clone()]));
        OptionalColumns { flags, words }
    }

    fn filled<T>(&self, column: &Column<T>) -> &[T] {
        let len = self.len.load(Acquire) as usize;
        let start = column.start(self.start, self.rows_max);
        // SAFETY: `len` is at most `rows_max`, so the range is inside the block, which lives as
        // long as `self`. The acquire load above makes the cells below `len` visible as written;
        // they are not written again.
        unsafe { slice::from_raw_parts(start, len) }
    }

    fn optional<T>(&self, column: &OnceLock<Block>) -> Option<&[T]> {
        // Load the length first: if the column is missing afterwards, all rows below the length are
        // zero.
        let len = self.len.load(Acquire) as usize;
        let start = column.get()?.start().cast();
        // SAFETY: the column has `rows_max` cells, at least `len`. All were set to zero before the
        // column was published, and live as long as `self`. Cells below `len` are not written
        // again.
        Some(unsafe { slice::from_raw_parts(start.as_ptr(), len) })
    }
}

/// Flags and words of consecutive rows; `None` where all are zero.
pub(crate) struct OptionalColumns<'a> {
    pub(crate) flags: Option<&'a [u8]>,
    /// In the order of [`OPTIONAL_WORDS`].
    pub(crate) words: [Option<&'a [u64]>; 3],
}

/// The values of a row in the optional columns.
pub(crate) struct OptionalValues {
    pub(crate) receive_time_ns: u64,
    pub(crate) user: [u64; 2],
    pub(crate) flags: u8,
}

impl Drop for Segment {
    fn drop(&mut self) {
        let optional = self.words.iter_mut().chain([&mut self.flags]).filter_map(OnceLock::take);
        optional.chain(self.block.take()).for_each(|block| self.budget.give_back_block(block));
        self.budget.give_back(overhead(self.rows_max as usize));
    }
}

impl<T> Column<T> {
    #[inline(always)]
    fn start(&self, block: NonNull<u8>, rows_max: u32) -> *mut T {
        block.as_ptr().wrapping_add(self.0 * rows_max as usize).cast()
    }
}

/// Writes the values of all (`ALL`) or some staged rows to the first cells. Does nothing if there
/// are no cells because the column is missing.
#[inline(always)]
fn write<T, const ALL: bool>(
    cells: &mut [MaybeUninit<T>],
    rows: Range<usize>,
    value: impl Fn(usize) -> T,
) {
    if ALL {
        if let Some(cells) = cells.first_chunk_mut::<STAGED_ROWS>() {
            *cells = std::array::from_fn(|row| MaybeUninit::new(value(row)));
        }
        return;
    }
    for (cell, row) in cells.iter_mut().zip(rows) {
        cell.write(value(row));
    }
}
