//! The memory budget of the store, and the arena for its columns.
//!
//! Only the writer takes memory. The thread that frees memory returns it, which may be a reader
//! long after the writer dropped it. So the sum counts what is really allocated: a slow reader can
//! use up the budget but not exceed it. Only an *overdraft* does, for what the writer must not
//! refuse.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};

use zepto_core::reserve::usable;

use crate::StoreError;
use crate::memory::arena::{Arena, Block};

#[derive(Debug)]
pub(crate) struct Budget {
    used: AtomicU64,
    max: u64,
    /// The store is full from this many bytes on. The rest is for ticks that are on their way.
    usable: u64,
    /// Memory is taken also beyond `max`. Only the writer uses it.
    overdraft: AtomicBool,
    /// Acts like `overdraft`, and the store is never full: its writer waits for an eviction
    /// instead.
    pub(crate) is_elastic: AtomicBool,
    arena: Arena,
}

impl Budget {
    pub(crate) fn new(max: u64) -> Self {
        let used = AtomicU64::new(0);
        let overdraft = AtomicBool::new(false);
        Self {
            used,
            max,
            usable: usable(max),
            overdraft,
            is_elastic: false.into(),
            arena: Arena::default(),
        }
    }

    /// Allows an overdraft, or ends it. Returns whether it was allowed before.
    pub(crate) fn set_overdraft(&self, is_allowed: bool) -> bool {
        let before = self.overdraft.load(Relaxed);
        self.overdraft.store(is_allowed, Relaxed);
        before
    }

    /// Whether memory may be taken beyond the limit.
    pub(crate) fn has_overdraft(&self) -> bool {
        self.overdraft.load(Relaxed) || self.is_elastic.load(Relaxed)
    }

    #[inline]
    pub(crate) fn is_full(&self) -> bool {
        self.used() >= self.usable && !self.is_elastic.load(Relaxed)
    }

    /// Whether `bytes` can be taken before the store is full.
    pub(crate) fn has_room_for(&self, bytes: u64) -> bool {
        self.used().saturating_add(bytes) < self.usable
    }

    /// Takes `bytes`, or nothing. Only the writer may call it: between its check and its addition,
    /// other threads can only return memory.
    pub(crate) fn take(&self, bytes: usize) -> Result<(), StoreError> {
        let bytes = bytes as u64;
        let used = self.used.load(Relaxed);
        if used.checked_add(bytes).is_none_or(|sum| sum > self.max) && !self.has_overdraft() {
            return Err(StoreError::Full);
        }
        self.used.fetch_add(bytes, Relaxed);
        Ok(())
    }

    /// Takes bytes for good, also beyond the limit.
    pub(crate) fn force(&self, bytes: u64) {
        self.used.fetch_add(bytes, Relaxed);
    }

    pub(crate) fn give_back(&self, bytes: usize) {
        self.used.fetch_sub(bytes as u64, Relaxed);
    }

    /// Takes a block for at least `bytes`, and charges its real size. `Full` if the budget or the
    /// system has no memory left.
    pub(crate) fn take_block(&self, bytes: usize) -> Result<Block, StoreError> {
        let charged = Block::bytes_for(bytes);
        self.take(charged)?;
        self.arena.take(bytes).ok_or_else(|| {
            self.give_back(charged);
            StoreError::Full
        })
    }

    /// Returns a block that came from this budget.
    pub(crate) fn give_back_block(&self, block: Block) {
        let bytes = block.bytes();
        self.arena.give_back(block);
        self.give_back(bytes);
    }

    pub(crate) fn arena(&self) -> &Arena {
        &self.arena
    }

    /// The limit.
    pub(crate) fn max(&self) -> u64 {
        self.max
    }

    /// Bytes that can be taken.
    pub(crate) fn left(&self) -> u64 {
        self.max.saturating_sub(self.used())
    }

    #[inline]
    pub(crate) fn used(&self) -> u64 {
        self.used.load(Relaxed)
    }
}
