//! The newest rows of a series, row by row, before they are moved into columns.
//!
//! Writing one row into nine columns touches nine cache lines; with ten thousand series, none of
//! them is cached. So a row is first written here, into one line. After eight rows, the writer
//! moves all eight into the columns and begins again at the first slot. Until then, readers read
//! them here. The first row of a series has a place of its own: the eight slots come from the arena
//! only with the second.
//!
//! Why a reader neither misses a row nor sees one twice: every row has its partition sequence,
//! which only grows within a series, and all rows below `end` are in the columns. The writer fills
//! the columns, raises `end`, and only then reuses a slot. A reader loads `end`, copies the slots,
//! and loads `end` again. If `end` has not moved, no slot was reused meanwhile, and the rows from
//! `end` to the watermark are exactly those not in columns. If it has moved, rows went into the
//! columns. After as many retries as there are slots, every row that was visible at the start is
//! there. The writer and the readers never wait for each other.
//!
//! The words are atomics with relaxed order, which the processor treats as plain moves. A reader
//! may see a half-written row, but the sequence of that row is below `end` or not below the
//! watermark, so the reader skips it.

use std::ptr::NonNull;
use std::sync::atomic::Ordering::{Acquire, Relaxed, Release};
use std::sync::atomic::{AtomicPtr, AtomicU64, fence};

use zepto_core::limits::STAGED_ROWS;

use crate::memory::arena::Block;
use crate::pause::pause;

/// Words of a row; the first is its sequence.
pub(crate) type Row = [u64; 8];
/// The rows that are moved together.
pub(crate) type StagedRows = [Row; STAGED_ROWS];
pub(crate) type Slots = [Slot; STAGED_ROWS];

#[derive(Debug, Default)]
#[repr(transparent)]
pub(crate) struct Slot([AtomicU64; 8]);

impl Slot {
    /// Writes a row (writer only). Readers see it once a watermark above it is published with
    /// release order.
    #[inline(always)]
    pub(crate) fn put(&self, row: &Row) {
        for (cell, word) in self.0.iter().zip(row) {
            cell.store(*word, Relaxed);
        }
    }

    fn get(&self) -> Row {
        self.0.each_ref().map(|cell| cell.load(Relaxed))
    }
}

#[derive(Debug)]
pub(crate) struct Staging {
    end: AtomicU64,
    /// A block of the arena, or null. Set once.
    slots: AtomicPtr<Slots>,
    /// The only slot until `slots` is set.
    first: Slot,
}

/// What a reader found: rows below `end` are in the columns, later rows are here.
#[derive(Debug)]
pub(crate) struct Staged {
    /// The reader must ignore column rows from this sequence on.
    pub(crate) end: u64,
    rows: StagedRows,
    len: usize,
}

impl Staged {
    /// The rows in order of sequence.
    pub(crate) fn rows(&self) -> &[Row] {
        &self.rows[..self.len]
    }
}

impl Staging {
    /// An empty staging area for rows whose sequences begin at `end`, which is at least 1.
    pub(crate) fn new(end: u64) -> Self {
        debug_assert!(end > 0, "an empty slot has sequence zero");
        Self { end: AtomicU64::new(end), slots: AtomicPtr::default(), first: Slot::default() }
    }

    /// Continues in the slots of a block, which [`Self::take_block`] returns (writer only).
    pub(crate) fn widen(&self, block: Block) {
        assert!(block.bytes() == size_of::<Slots>() && self.wide().is_none());
        let start = block.start().cast::<Slots>();
        let slots = Slots::default();
        slots[0].put(&self.first.get());
        // SAFETY: the block has this size and begins on a cache line. No other thread has it yet.
        unsafe { start.write(slots) };
        self.slots.store(start.as_ptr(), Release);
    }

    pub(crate) fn take_block(&mut self) -> Option<Block> {
        let start = NonNull::new(core::mem::take(&mut self.slots).into_inner())?;
        // SAFETY: `widen` has taken a block of this size, and nothing points to it any more.
        Some(unsafe { Block::at(start.cast(), size_of::<Slots>()) })
    }

    /// The slots, unless there is only one.
    pub(crate) fn wide(&self) -> Option<&Slots> {
        // SAFETY: `widen` has written them before the pointer. They stay while `self` is borrowed.
        unsafe { self.slots.load(Acquire).as_ref() }
    }

    /// The slots that exist: one or eight. Rows fill them from index 0 on.
    pub(crate) fn slots(&self) -> &[Slot] {
        self.wide().map_or(core::slice::from_ref(&self.first), |slots| slots)
    }

    /// Reads one word of the row in a slot.
    pub(crate) fn word(&self, slot: usize, word: usize) -> u64 {
        self.slots()[slot].0[word].load(Relaxed)
    }

    /// No row below this sequence is staged (writer only).
    pub(crate) fn end(&self) -> u64 {
        self.end.load(Relaxed)
    }

    /// Notes that every row below `end` was moved into the columns, or dropped (writer only).
    pub(crate) fn moved(&self, end: u64) {
        self.end.store(end, Release);
        // The slots are reused after this. A reader that sees a reused slot must also see the new
        // `end`.
        fence(Release);
    }

    /// Reads the rows below `watermark`, which the caller has loaded with acquire order.
    pub(crate) fn read(&self, watermark: u64) -> Staged {
        let mut staged = Staged { end: watermark, rows: StagedRows::default(), len: 0 };
        for _ in 0..=STAGED_ROWS {
            let end = self.end.load(Acquire);
            staged.len = 0;
            if end >= watermark {
                return staged;
            }
            pause();
            for row in self.slots().iter().map(Slot::get) {
                if end <= row[0] && row[0] < watermark {
                    staged.rows[staged.len] = row;
                    staged.len += 1;
                }
            }
            pause();
            fence(Acquire);
            if self.end.load(Relaxed) == end {
                staged.end = end;
                return staged;
            }
        }
        // `end` moved more often than there are slots, so all rows that were here at the start are
        // in the columns. The acquire load makes them visible.
        self.end.load(Acquire);
        staged.len = 0;
        staged
    }
}
