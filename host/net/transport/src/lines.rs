//! A cache line shared by a writer and a reader that may read it at any moment.
//!
//! Data is read word by word with relaxed atomics: a read that overlaps a write of a faulty peer
//! yields a mixture of words, never undefined behaviour. Cursors are stored with Release and loaded
//! with Acquire. There is no other ordering and no lock.
//!
//! Under loom the data is a plain cell, which checks more: every unordered access is an error.

use crate::sync::{AtomicU64, Ordering, fence};
use crate::transport::Line;

/// One line. Zeroed memory is a valid line.
#[derive(Default)]
#[repr(C, align(64))]
pub(crate) struct SharedLine {
    words: [AtomicU64; 8],
    #[cfg(loom)]
    data: loom::cell::UnsafeCell<Line>,
}

#[cfg(not(loom))]
const _: () = assert!(size_of::<SharedLine>() == size_of::<Line>());

#[cfg(loom)]
// SAFETY: loom's cell panics on every access that is not ordered after the conflicting access, so
// no data race remains unnoticed.
unsafe impl Sync for SharedLine {}

impl SharedLine {
    /// Writes the data without ordering.
    #[cfg(not(loom))]
    #[inline(always)]
    pub(crate) fn write(&self, value: &Line) {
        for (word, value) in self.words.iter().zip(value) {
            word.store(*value, Ordering::Relaxed);
        }
    }

    /// Writes the data without ordering, as one plain copy: 1.7 ns per push instead of 2.8.
    ///
    /// # Safety
    /// Until this returns, no other code in this process may access the line *at this address*.
    /// Other processes, and other mappings of the same pages, may read the line meanwhile: they are
    /// outside this program's memory model, and at worst read a mixture of words.
    #[cfg(not(loom))]
    #[inline(always)]
    pub(crate) unsafe fn write_alone(&self, value: &Line) {
        let line = self.words.as_ptr().cast_mut().cast::<Line>();
        // SAFETY: the pointer is aligned and covers 64 bytes; they are atomics, so they may be
        // written through a shared reference. This function's contract rules out a race.
        unsafe { line.write(*value) };
    }

    /// Writes one word of the data without ordering.
    #[cfg(not(loom))]
    #[inline(always)]
    pub(crate) fn write_word(&self, word: usize, value: u64) {
        self.words[word].store(value, Ordering::Relaxed);
    }

    /// Copies the data out without ordering.
    #[cfg(not(loom))]
    #[inline(always)]
    pub(crate) fn read(&self) -> Line {
        core::array::from_fn(|word| self.words[word].load(Ordering::Relaxed))
    }

    #[cfg(loom)]
    pub(crate) fn write(&self, value: &Line) {
        // SAFETY: loom has checked that every other access is ordered with this write.
        self.data.with_mut(|data| unsafe { *data = *value });
    }

    #[cfg(loom)]
    pub(crate) fn read(&self) -> Line {
        // SAFETY: loom has checked that every write is ordered with this read.
        self.data.with(|data| unsafe { *data })
    }

    /// Stores a cursor after all earlier accesses (Release).
    #[inline(always)]
    pub(crate) fn store(&self, word: usize, value: u64) {
        self.words[word].store(value, Ordering::Release);
    }

    /// Loads a cursor before all later accesses (Acquire).
    ///
    /// This is a relaxed load and a fence, because Rust allows only relaxed loads on memory that is
    /// mapped read-only. The machine code is the same as for an Acquire load.
    #[inline(always)]
    pub(crate) fn load(&self, word: usize) -> u64 {
        let value = self.words[word].load(Ordering::Relaxed);
        fence(Ordering::Acquire);
        value
    }
}
