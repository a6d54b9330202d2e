//! A buffer of fixed size between an input and the reader of its records.
//!
//! Input is appended at the end, and records are read from the start, in place. When more input is
//! read, the remaining bytes move to the start.

use std::io;

use super::position::{Digest, Position};

pub(super) struct Buffer {
    bytes: Box<[u8]>,
    start: usize,
    end: usize,
    /// The input has no more bytes.
    ended: bool,
    /// Covers the taken bytes up to `digested`.
    digest: Digest,
    digested: usize,
}

impl Buffer {
    pub(super) fn new(capacity_bytes: usize) -> Self {
        let bytes = vec![0; capacity_bytes].into_boxed_slice();
        let digest = Digest::new();
        Self { bytes, start: 0, end: 0, ended: false, digest, digested: 0 }
    }

    /// The bytes that were not taken yet.
    #[inline]
    pub(super) fn held(&self) -> &[u8] {
        &self.bytes[self.start..self.end]
    }

    /// Whether the input has ended. The buffer may still have bytes.
    #[inline]
    pub(super) fn has_ended(&self) -> bool {
        self.ended
    }

    /// Takes bytes from the start, and returns them.
    #[inline]
    pub(super) fn take(&mut self, count: usize) -> &[u8] {
        let start = self.start;
        self.start += count;
        &self.bytes[start..self.start]
    }

    /// Gives back the last taken bytes. They must not be part of a [`Self::position`] yet.
    pub(super) fn give_back(&mut self, count: usize) {
        self.start -= count;
    }

    /// The length and hash of all taken bytes, by which a resumed feed recognises its input.
    pub(super) fn position(&mut self) -> Position {
        self.digest.update(&self.bytes[self.digested..self.start]);
        self.digested = self.start;
        self.digest.position()
    }

    /// Moves the remaining bytes to the start, and reads more input with one call of `read`. The
    /// buffer must not be full: a read of no bytes counts as the end of the input.
    pub(super) fn fill(
        &mut self,
        read: impl FnOnce(&mut [u8]) -> io::Result<usize>,
    ) -> io::Result<()> {
        self.digest.update(&self.bytes[self.digested..self.start]);
        self.bytes.copy_within(self.start..self.end, 0);
        self.end -= self.start;
        self.start = 0;
        self.digested = 0;
        let bytes = read(&mut self.bytes[self.end..])?;
        self.end += bytes;
        self.ended = bytes == 0;
        Ok(())
    }
}
