//! Shared memory between processes of one host and one user.
//!
//! A region is a sealed memfd. Its writer maps it writable once, every other mapping is read-only,
//! and no process can shrink it or punch holes into it. It has no name, so a killed process leaves
//! nothing behind. The handshake ([`Listener`], [`connect_shm`]) passes the descriptors.
//!
//! Peers under another user or in another network namespace are not supported; they use RPC.

mod connect;
mod link;
mod listener;
mod message;
mod segment;

use core::ops::Range;
use std::os::fd::OwnedFd;

pub(crate) use connect::now;
pub use connect::{ConnectError, Connected, REFUSED_UNUSABLE, connect_shm, connect_sparse};
pub use listener::{Accepted, ConnectRequest, Listener, ListenerCounts};

use crate::lines::SharedLine;
use crate::transport::{Line, Region, Remote, Transport, TransportError};
use segment::Segment;

/// The transport over shared memory. It has no state.
#[derive(Clone, Copy, Debug, Default)]
pub struct Shm;

/// The same with regions that take memory as they are written.
#[derive(Clone, Copy, Debug)]
pub struct SparseShm;

/// A segment that this process writes. `Send`, one writer. It stays valid after the peer is gone.
pub struct ShmRegion {
    is_sparse: bool,
    segment: Segment,
}

/// A peer's segment, mapped read-only. `Send`. It stays valid after the peer is gone.
pub struct ShmRemote {
    segment: Segment,
}

impl ShmRegion {
    fn create(lines: usize, is_sparse: bool) -> Result<(Self, OwnedFd), TransportError> {
        let (segment, fd) = Segment::create(lines, is_sparse)?;
        Ok((Self { is_sparse, segment }, fd))
    }

    pub(crate) fn memory(&self) -> &[SharedLine] {
        self.segment.lines()
    }
}

impl ShmRemote {
    pub(crate) fn memory(&self) -> &[SharedLine] {
        self.segment.lines()
    }
}

impl Transport for Shm {
    type Region = ShmRegion;
    type Remote = ShmRemote;
    type Address = OwnedFd;

    fn register(&self, lines: usize) -> Result<(ShmRegion, OwnedFd), TransportError> {
        ShmRegion::create(lines, false)
    }

    fn connect(&self, address: OwnedFd, lines: usize) -> Result<ShmRemote, TransportError> {
        Ok(ShmRemote { segment: Segment::open(&address, lines)? })
    }

    #[inline]
    fn progress(&self) -> usize {
        0
    }
}

impl Transport for SparseShm {
    type Region = ShmRegion;
    type Remote = ShmRemote;
    type Address = OwnedFd;

    fn register(&self, lines: usize) -> Result<(ShmRegion, OwnedFd), TransportError> {
        ShmRegion::create(lines, segment::may_be_sparse())
    }

    fn connect(&self, address: OwnedFd, lines: usize) -> Result<ShmRemote, TransportError> {
        Shm.connect(address, lines)
    }

    fn progress(&self) -> usize {
        0
    }
}

impl Region for ShmRegion {
    fn is_sparse(&self) -> bool {
        self.is_sparse
    }

    #[inline(always)]
    fn lines(&self) -> usize {
        self.segment.lines().len()
    }

    #[inline(always)]
    fn write(&mut self, line: usize, value: &Line) {
        let line = &self.segment.lines()[line];
        // SAFETY: this mapping is accessible only through `self`, which is borrowed mutably. A
        // peer, even in this process, reads the pages through another mapping.
        unsafe { line.write_alone(value) };
    }

    #[inline(always)]
    fn write_with(&mut self, line: usize, first: u64, value: &Line) {
        let line = &self.segment.lines()[line];
        // SAFETY: as above.
        unsafe { line.write_alone(value) };
        line.write_word(0, first);
    }

    #[inline]
    fn read(&self, line: usize) -> Line {
        self.segment.lines()[line].read()
    }

    #[inline]
    fn put(&mut self, lines: Range<usize>) {
        // The peer sees the same pages; the next store publishes them.
        assert!(lines.start <= lines.end && lines.end <= self.lines());
    }

    #[inline]
    fn fence(&mut self) {
        // Every store is a Release.
    }

    #[inline]
    fn store(&mut self, line: usize, word: usize, value: u64) {
        self.segment.lines()[line].store(word, value);
    }
}

impl Remote for ShmRemote {
    #[inline]
    fn lines(&self) -> usize {
        self.segment.lines().len()
    }

    #[inline]
    fn get(&self, line: usize) -> Line {
        self.segment.lines()[line].read()
    }

    #[inline]
    fn load(&self, line: usize, word: usize) -> u64 {
        self.segment.lines()[line].load(word)
    }
}

#[cfg(test)]
mod tests {
    use rustix::fs::{MemfdFlags, SealFlags};

    use super::segment::SEALS;
    use super::*;

    const LINES: usize = 128;

    fn memfd(bytes: u64, seals: SealFlags) -> OwnedFd {
        let flags = MemfdFlags::CLOEXEC | MemfdFlags::ALLOW_SEALING;
        let fd = rustix::fs::memfd_create("test", flags).unwrap();
        rustix::fs::ftruncate(&fd, bytes).unwrap();
        rustix::fs::fcntl_add_seals(&fd, seals).unwrap();
        fd
    }

    #[test]
    fn region_descriptor_is_read_only() {
        let (_region, fd) = Shm.register(LINES).unwrap();
        assert!(rustix::fs::fcntl_get_seals(&fd).unwrap().contains(SEALS));
        assert!(rustix::io::write(&fd, b"x").is_err(), "written through the descriptor");
        assert!(rustix::fs::ftruncate(&fd, 0).is_err(), "truncated");
        assert!(memmap2::MmapRaw::map_raw(&fd).is_err(), "mapped writable");
        let punch = rustix::fs::FallocateFlags::PUNCH_HOLE | rustix::fs::FallocateFlags::KEEP_SIZE;
        assert!(rustix::fs::fallocate(&fd, punch, 0, 4096).is_err(), "punched");
    }

    #[test]
    fn unsealed_segment_is_refused() {
        for missing in SEALS.iter() {
            let fd = memfd((LINES * 64) as u64, SEALS.difference(missing));
            let error = Shm.connect(fd, LINES).err().unwrap();
            assert!(matches!(error, TransportError::NotSealed), "{missing:?}: {error}");
        }
    }

    #[test]
    fn other_descriptor_is_refused() {
        let (reader, _writer) = std::io::pipe().unwrap();
        let error = Shm.connect(reader.into(), LINES).err().unwrap();
        assert!(matches!(error, TransportError::NotSealed), "{error}");
    }

    #[test]
    fn wrong_segment_size_is_refused() {
        let (_region, fd) = Shm.register(LINES).unwrap();
        let error = Shm.connect(fd, LINES + 1).err().unwrap();
        assert!(matches!(error, TransportError::WrongSize { found: 8192, .. }), "{error}");
    }

    #[test]
    fn segment_with_holes_is_refused() {
        let error = Shm.connect(memfd((LINES * 64) as u64, SEALS), LINES).err().unwrap();
        assert!(matches!(error, TransportError::Holes { allocated: 0, .. }), "{error}");
    }

    #[test]
    fn region_size_is_limited() {
        let error = Shm.register((1 << 40) / 64).err().unwrap();
        assert!(error.to_string().contains("1099511627776 bytes"), "{error}");
        assert!(matches!(error, TransportError::TooLarge { .. }));
        assert!(matches!(Shm.register(usize::MAX), Err(TransportError::TooLarge { .. })));
        assert!(matches!(Shm.register(0), Err(TransportError::TooLarge { .. })));
    }

    crate::conformance!(sparse, || crate::conformance::Pair::new(SparseShm, SparseShm, || ()));
    crate::conformance!(shm, || crate::conformance::Pair::new(Shm, Shm, || ()));
}
