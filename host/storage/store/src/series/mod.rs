//! One series: the ticks of one (table, symbol), shared by the writer and the readers.
//!
//! The newest rows are in staging, all others in the segments that the directory lists. A
//! [`ReadView`] is what one reader sees: all rows below one watermark, whatever the writer does
//! meanwhile. Only rows that retention dropped before the view was complete are missing.

#[expect(unsafe_code, reason = "it points to the staged rows of its series")]
pub(crate) mod cursor;
pub(crate) mod directory;
mod groups;
pub(crate) mod kinds;
#[cfg_attr(target_arch = "x86_64", expect(unsafe_code, reason = "an instruction of the processor"))]
pub(crate) mod prefetch;
pub(crate) mod row;
pub(crate) mod rows;
#[expect(unsafe_code, reason = "columns that one thread writes and others read")]
pub(crate) mod segment;
#[expect(unsafe_code, reason = "its slots are a block of the arena")]
pub(crate) mod staging;
pub(crate) mod tail;

use core::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};

use arc_swap::ArcSwapOption;
use zepto_abi::Tick;
use zepto_core::fetch::SeriesKey;
use zepto_core::limits::STAGED_ROWS;
use zepto_core::slot::Expired;

use crate::StoreError;
use crate::cold::walk::ColdView;
use crate::memory::budget::Budget;
use crate::pause::pause;
use crate::read::since::first_from;
use crate::series::directory::Directory;
use crate::series::groups::GroupView;
use crate::series::row::{SEQUENCE, pack, unpack};
use crate::series::rows::Rows;
use crate::series::segment::Segment;
use crate::series::staging::{Slots, Staging};

#[derive(Debug)]
pub(crate) struct Series {
    pub(crate) staging: Staging,
    directory: ArcSwapOption<Directory>,
    /// All rows in columns are in order of time. Cleared before staging notes the first row out of
    /// order as moved, and never set again.
    ordered: AtomicBool,
    /// Retention has dropped all rows below this sequence, here or where they were copied from.
    /// Zero if it has dropped none. Raised before the rows go.
    expired_below: AtomicU64,
    /// Rows of this symbol below this sequence were in an earlier series, which was removed.
    pub(crate) first_sequence: u64,
    pub(crate) table: u16,
    pub(crate) symbol: u32,
    /// The writer's index of this series.
    pub(crate) index: u32,
    budget: Arc<Budget>,
}

/// Charged for a series: itself with the counts of `Arc` and the header of the allocator.
pub(crate) const SERIES_BYTES: usize = (size_of::<Series>() + 16 + 8).next_multiple_of(16);
const FIRST_DIRECTORY_BYTES: usize = 160;
/// Charged when a series gets its second row, and with it all slots of staging.
pub(crate) const WIDE_BYTES: usize = size_of::<Slots>() + FIRST_DIRECTORY_BYTES;

impl Series {
    /// An empty series whose sequences begin at `first_sequence`.
    pub(crate) fn create(
        budget: &Arc<Budget>,
        table: u16,
        symbol: u32,
        index: u32,
        first_sequence: u64,
    ) -> Result<Arc<Self>, StoreError> {
        budget.take(SERIES_BYTES)?;
        Ok(Arc::new(Self {
            staging: Staging::new(first_sequence),
            directory: ArcSwapOption::empty(),
            ordered: AtomicBool::new(true),
            expired_below: AtomicU64::new(0),
            first_sequence,
            table,
            symbol,
            index,
            budget: budget.clone(),
        }))
    }

    /// A series to take the place of this one, with some of its staged rows and no others.
    pub(crate) fn successor<'a>(
        &self,
        staged: impl IntoIterator<Item = &'a Tick>,
    ) -> Result<Arc<Self>, StoreError> {
        let next = Self::create(&self.budget, self.table, self.symbol, self.index, 1)?;
        if self.staging.wide().is_some() {
            next.widen()?;
        }
        for (slot, tick) in staged.into_iter().enumerate() {
            next.staging.slots()[slot].put(&pack(tick, tick.sequence));
        }
        Ok(next)
    }

    /// Gives the series all slots for staged rows (writer only). On `Full` nothing has changed.
    pub(crate) fn widen(&self) -> Result<(), StoreError> {
        self.budget.take(FIRST_DIRECTORY_BYTES)?;
        let block = self.budget.take_block(size_of::<Slots>());
        self.staging.widen(block.inspect_err(|_| self.budget.give_back(FIRST_DIRECTORY_BYTES))?);
        Ok(())
    }

    /// The bytes charged to the memory budget for this series, without its segments.
    pub(crate) fn bytes(&self) -> usize {
        SERIES_BYTES + self.staging.wide().map_or(0, |_| WIDE_BYTES)
    }

    /// Adds the newest segment, which already has rows (writer only).
    pub(crate) fn push_segment(&self, segment: Arc<Segment>) {
        let directory = self.directory.load();
        let next = match directory.as_deref() {
            Some(directory) => directory.push(segment),
            None => Directory::default().push(segment),
        };
        if let Some(next) = next {
            self.directory.store(Some(Arc::new(next)));
        }
    }

    /// Drops the `count` oldest segments of the current directory (writer only).
    pub(crate) fn drop_oldest(&self, directory: &Directory, count: usize) {
        self.directory.store(Some(Arc::new(directory.without_oldest(count))));
    }

    /// Takes over the later segments of the series that this one replaces (writer only).
    pub(crate) fn inherit(&self, old: &Self, directory: Directory) {
        self.ordered.store(old.ordered.load(Relaxed), Relaxed);
        self.directory.store(Some(Arc::new(directory)));
    }

    /// Drops all rows (writer only). The staged rows must be below `end`.
    pub(crate) fn drop_all(&self, end: u64) {
        // In this order, a reader in between sees only the newest rows, never only the oldest.
        self.directory.store(None);
        pause();
        self.staging.moved(end);
    }

    pub(crate) fn directory(&self) -> Option<Arc<Directory>> {
        self.directory.load_full()
    }

    /// A sequence above those of all rows, if so many slots of staging are used (writer only).
    pub(crate) fn end(&self, staged: u32) -> u64 {
        match staged {
            0 => self.staging.end(),
            staged => self.staging.word(staged as usize - 1, SEQUENCE) + 1,
        }
    }

    pub(crate) fn expired_below(&self) -> u64 {
        self.expired_below.load(Relaxed)
    }

    pub(crate) fn expired(&self) -> Expired {
        Expired { table: self.table, symbol: self.symbol, below: self.expired_below() }
    }

    pub(crate) fn note_expired(&self, below: u64) {
        self.expired_below.fetch_max(below, Relaxed);
    }

    pub(crate) fn set_disordered(&self) {
        self.ordered.store(false, Relaxed);
    }

    /// The rows below `watermark`, which the caller has loaded with acquire order.
    pub(crate) fn view(&self, watermark: u64) -> ReadView {
        pause();
        let staged = self.staging.read(watermark);
        pause();
        let rows = staged.rows();
        let mut ticks = [Tick::default(); STAGED_ROWS];
        for (tick, row) in ticks.iter_mut().zip(rows) {
            *tick = unpack(row, self.table, self.symbol);
        }
        ReadView {
            table: self.table,
            symbol: self.symbol,
            below: staged.end,
            ordered: self.ordered.load(Relaxed),
            // Loaded after staging: rows that have left staging are in this directory, or expired.
            directory: self.directory.load_full(),
            staged: ticks,
            staged_len: rows.len(),
            cold: None,
        }
    }
}

impl Drop for Series {
    fn drop(&mut self) {
        self.budget.give_back(SERIES_BYTES);
        if let Some(block) = self.staging.take_block() {
            self.budget.give_back_block(block);
            self.budget.give_back(FIRST_DIRECTORY_BYTES);
        }
    }
}

/// What one reader sees of a series. It never changes.
#[derive(Debug)]
pub(crate) struct ReadView {
    pub(crate) table: u16,
    pub(crate) symbol: u32,
    /// Column rows from this sequence on are not part of the view.
    below: u64,
    /// The column rows are in order of time.
    pub(crate) ordered: bool,
    directory: Option<Arc<Directory>>,
    staged: [Tick; STAGED_ROWS],
    staged_len: usize,
    /// The earlier ticks, which are read from the disk. The methods of this view leave them out.
    pub(crate) cold: Option<ColdView>,
}

impl ReadView {
    /// The view of a series that is not in memory.
    pub(crate) fn empty((table, symbol): SeriesKey) -> Self {
        Self {
            table,
            symbol,
            below: 0,
            ordered: true,
            directory: None,
            staged: [Tick::default(); STAGED_ROWS],
            staged_len: 0,
            cold: None,
        }
    }

    /// Lets go of the segments that end at a sequence or before. Returns where its rows begin then.
    pub(crate) fn release_below(&mut self, end: u64) -> u64 {
        if let Some(all) = &mut self.directory {
            *all =
                Arc::new(all.without_oldest(
                    all.segments().take_while(|it| it.end_sequence() <= end).count(),
                ));
        }
        let moved = self.segments_since(0).next().filter(|rows| rows.len() > 0);
        moved.map(|rows| rows.base).or(self.staged().first().map(|it| it.sequence)).unwrap_or(end)
    }

    /// The rows in columns by segment, oldest first. Skips segments without event times from
    /// `from_ns` to `last_ns`.
    pub(crate) fn segments(
        &self,
        from_ns: u64,
        last_ns: u64,
    ) -> impl DoubleEndedIterator<Item = Rows<'_>> {
        self.groups(from_ns, last_ns).flat_map(GroupView::segments)
    }

    /// The rows in columns from the first segment that has this sequence or a higher one.
    pub(crate) fn segments_since(&self, from: u64) -> impl Iterator<Item = Rows<'_>> {
        let segments = self.directory.iter().flat_map(move |directory| directory.since(from));
        segments.map(|segment| segment.rows(self.below, self.ordered))
    }

    /// The event time of the oldest row.
    pub(crate) fn first_time(&self) -> Option<u64> {
        let moved = self.segments_since(0).next().and_then(|rows| rows.times.first().copied());
        moved.or_else(|| self.staged().first().map(|tick| tick.event_time_ns))
    }

    /// The view in the form that takes the least memory.
    pub(crate) fn keep(self) -> KeptView {
        let staged = self.staged().into();
        let Self { table, symbol, below, ordered, directory, cold, .. } = self;
        KeptView { table, symbol, below, ordered, directory, staged, cold: cold.map(Box::new) }
    }

    /// The rows not yet in columns, in order of sequence. Their sequences are above all others.
    pub(crate) fn staged(&self) -> &[Tick] {
        &self.staged[..self.staged_len]
    }
}

/// A [`ReadView`] without its unused places for staged rows. A snapshot keeps one for each series.
#[derive(Clone, Debug)]
pub(crate) struct KeptView {
    pub(crate) table: u16,
    pub(crate) symbol: u32,
    below: u64,
    ordered: bool,
    directory: Option<Arc<Directory>>,
    pub(crate) staged: Box<[Tick]>,
    cold: Option<Box<ColdView>>,
}

impl KeptView {
    /// The part of the view that is read from the disk.
    pub(crate) fn cold(&self) -> Option<&ColdView> {
        self.cold.as_deref()
    }

    /// The rows in columns that have some sequences.
    pub(crate) fn segments_in(&self, sequences: &Range<u64>) -> impl Iterator<Item = Rows<'_>> {
        let from = sequences.start;
        let below = sequences.end.min(self.below);
        let segments = self.directory.iter().flat_map(move |directory| directory.since(from));
        segments.take_while(move |segment| segment.first_sequence < below).map(move |segment| {
            let rows = segment.rows(below, self.ordered);
            let first = if from > segment.first_sequence { first_from(rows, from) } else { 0 };
            rows.slice(first, rows.len())
        })
    }

    pub(crate) fn view(&self) -> ReadView {
        let Self { table, symbol, below, ordered, .. } = *self;
        let directory = self.directory.clone();
        let staged_len = self.staged.len();
        let mut staged = [Tick::default(); STAGED_ROWS];
        staged[..staged_len].copy_from_slice(&self.staged);
        let cold = self.cold.as_deref().cloned();
        ReadView { table, symbol, below, ordered, directory, staged, staged_len, cold }
    }
}
