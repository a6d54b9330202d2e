//! The ticks of checkpoints.
//!
//! A *slice* has the ticks of one partition in one range of sequences, as chunks with an index. It
//! never changes, and never crosses a multiple of the *span*. A file has many slices.
//!
//! A checkpoint only decides which slices stay ([`plan`]), and then writes from the store all ticks
//! that are in none of them ([`mod@write`]). So new ticks, merges, deletions, lost files and the
//! migration from format 1 are one mechanism, and none of them can bring a deleted tick back.

mod candidates;
pub(crate) mod catalog;
pub(crate) mod file;
pub(crate) mod plan;
pub(crate) mod slice;
pub(crate) mod sums;
pub(crate) mod unindexed;
pub(crate) mod window;
pub(crate) mod write;

use zepto_core::limits::CHUNK_TICKS_MAX;

/// The sizes of what a checkpoint writes. Readers need not know them. Only tests want small ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Grain {
    /// The most ticks of a chunk.
    pub chunk: usize,
    /// The sequences of a span.
    pub span: u64,
}

impl Default for Grain {
    fn default() -> Self {
        Self { chunk: CHUNK_TICKS_MAX, span: 1 << 20 }
    }
}

impl Grain {
    /// The most entries in a page of an index: 64.
    fn page(self) -> usize {
        (self.span as usize / self.chunk / 16).max(2)
    }

    /// The ticks from which a slice is *ripe*: merging would gain nothing.
    fn ripe(self) -> u64 {
        self.span / 8
    }

    /// The most edits of a catalog that stay in the manifest: 1,024.
    pub(crate) fn tail_edits(self) -> usize {
        (self.span as usize >> 10).max(4)
    }

    /// The most edits in a file of a catalog: 65,536.
    pub(crate) fn file_edits(self) -> usize {
        (self.span as usize >> 4).max(16)
    }

    /// The bytes from which a file takes no further slice: 8 MiB. A file is made in memory.
    pub(crate) fn file_bytes(self) -> u64 {
        self.span * 8
    }
}
