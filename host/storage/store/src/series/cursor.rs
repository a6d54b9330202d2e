//! What an append needs of a series. The cursors are a dense array, and point straight to the
//! slots of staging, so that an append does not wait for the cache line of the series itself.

use crate::StoreError;
use crate::series::Series;
use crate::series::prefetch;
use crate::series::staging::{Row, Slot, Slots, StagedRows};
use std::ptr::NonNull;
use std::sync::Arc;
use zepto_core::limits::STAGED_ROWS;

/// The only writer of the staged rows of a series.
#[derive(Debug)]
pub(crate) struct Cursor {
    /// `None` once the series is removed.
    series: Option<Arc<Series>>,
    /// The eight staging slots of the series; `None` while the series has only its initial slot.
    slots: Option<NonNull<Slots>>,
    pub(crate) partition: u32,
    /// Staged rows.
    pub(crate) staged: u32,
}

// SAFETY: the pointer leads to atomics of the series that the cursor holds.
unsafe impl Send for Cursor {}
// SAFETY: as above.
unsafe impl Sync for Cursor {}

impl Cursor {
    pub(crate) fn new(series: Option<Arc<Series>>, partition: u32, staged: u32) -> Self {
        let slots = series.as_ref().and_then(|series| series.staging.wide()).map(NonNull::from);
        Self { series, slots, partition, staged }
    }

    pub(crate) fn series(&self) -> Option<&Arc<Series>> {
        self.series.as_ref()
    }

    /// Whether the series has all its slots.
    #[inline(always)]
    pub(crate) fn is_wide(&self) -> bool {
        self.slots.is_some()
    }

    /// Whether all eight slots have a staged row.
    #[inline(always)]
    pub(crate) fn is_full(&self) -> bool {
        self.staged as usize >= STAGED_ROWS
    }

    pub(crate) fn widen(&mut self) -> Result<(), StoreError> {
        let series = self.series.as_ref().ok_or(StoreError::NotOpen)?;
        series.widen()?;
        self.slots = series.staging.wide().map(NonNull::from);
        Ok(())
    }

    /// Stages a row. There must be a free slot.
    #[inline(always)]
    pub(crate) fn put(&mut self, row: impl FnOnce() -> Row) {
        let slots = match self.slots {
            // SAFETY: the slots live as long as the series.
            Some(slots) => unsafe { slots.as_ref() },
            None => self.only_slot(),
        };
        slots[self.staged as usize].put(&row());
        self.staged += 1;
    }

    #[cold]
    fn only_slot(&self) -> &[Slot] {
        self.series.as_ref().map_or(&[], |series| series.staging.slots())
    }

    /// The rows in all slots, as plain words that the compiler may keep in registers.
    #[inline(always)]
    pub(crate) fn rows(&self) -> Option<&StagedRows> {
        // SAFETY: an atomic has the layout of its integer. Only `put` writes them, which cannot be
        // called during this borrow. Other threads only read.
        self.slots.map(|slots| unsafe { slots.cast().as_ref() })
    }

    /// Prefetches the next slot.
    #[inline(always)]
    pub(crate) fn prefetch(&self) {
        if let Some(rows) = self.rows() {
            prefetch::to_write(&raw const rows[self.staged as usize % STAGED_ROWS]);
        }
    }

    /// Prefetches what a move of the rows needs.
    #[inline(always)]
    pub(crate) fn prefetch_all(&self) {
        if let (Some(series), Some(rows)) = (&self.series, self.rows()) {
            prefetch::to_write(rows);
            prefetch::to_write(&raw const series.staging);
        }
    }
}
