//! A sealed memfd, mapped writable in its owner and read-only everywhere else.
//!
//! Invariant: access to a mapping never faults. All its memory is allocated before it is mapped,
//! and the seals forbid every process to take any of it away. The reader checks both before it maps
//! the segment. A system without free memory causes an error here, not a SIGBUS later. This does
//! not hold for a container at its memory limit: there the kernel kills a process.
//!
//! The exception is a *sparse* segment, which gets its pages as the heap does: when they are first
//! written. That raises SIGBUS only where the system does not overcommit, so it has none.

use std::os::fd::OwnedFd;
use std::sync::LazyLock;

use memmap2::{Advice, MmapOptions, MmapRaw};
use rustix::fs::{FallocateFlags, MemfdFlags, SealFlags};
use rustix::io::Errno;

use crate::lines::SharedLine;
use crate::transport::{Line, TransportError, checked_bytes};

/// The size is fixed, only the first mapping may write or punch holes, and no seal can be changed.
pub(super) const SEALS: SealFlags =
    SealFlags::SHRINK.union(SealFlags::GROW).union(SealFlags::FUTURE_WRITE).union(SealFlags::SEAL);

/// The part of a sparse segment that has its memory from the start.
const EAGER_BYTES: usize = 32 << 10;

/// Whether segments may be sparse on this system.
pub(super) fn may_be_sparse() -> bool {
    static OVERCOMMITS: LazyLock<bool> = LazyLock::new(|| {
        matches!(std::fs::read("/proc/sys/vm/overcommit_memory").as_deref(), Ok([b'0' | b'1', ..]))
    });
    *OVERCOMMITS
}

/// A mapped segment. It holds no open descriptor.
pub(super) struct Segment {
    map: MmapRaw,
    lines: usize,
}

impl Segment {
    /// Creates a segment and maps it writable. After that, no process can map it writable again.
    pub(super) fn create(lines: usize, is_sparse: bool) -> Result<(Self, OwnedFd), TransportError> {
        let bytes = checked_bytes(lines)?;
        let flags = MemfdFlags::CLOEXEC | MemfdFlags::ALLOW_SEALING;
        let fd = rustix::fs::memfd_create("zepto-lane", flags)
            .map_err(TransportError::os("memfd_create"))?;
        allocate(&fd, if is_sparse { bytes.min(EAGER_BYTES) } else { bytes } as u64)?;
        rustix::fs::ftruncate(&fd, bytes as u64).map_err(TransportError::os("ftruncate"))?;
        let map = options(bytes, is_sparse)
            .map_raw(&fd)
            .map_err(|source| TransportError::Os { call: "mmap", source })?;
        advise(&map, is_sparse);
        rustix::fs::fcntl_add_seals(&fd, SEALS)
            .map_err(TransportError::os("fcntl(F_ADD_SEALS)"))?;
        Ok((Self { map, lines }, fd))
    }

    /// Maps a peer's segment read-only, after checking that it cannot lose memory.
    pub(super) fn open(fd: &OwnedFd, lines: usize) -> Result<Self, TransportError> {
        let bytes = checked_bytes(lines)?;
        let is_sparse = check(fd, bytes as u64)?;
        let map = options(bytes, is_sparse)
            .map_raw_read_only(fd)
            .map_err(|source| TransportError::Os { call: "mmap", source })?;
        advise(&map, is_sparse);
        Ok(Self { map, lines })
    }

    #[inline(always)]
    pub(super) fn lines(&self) -> &[SharedLine] {
        // SAFETY: the mapping is page-aligned and `lines * 64` bytes long, lives as long as `self`,
        // and cannot be shrunk (sealed). A line is made of atomics, valid for any bytes, so another
        // process may write it meanwhile. A read-only mapping belongs to a `ShmRemote`, which only
        // does relaxed loads.
        unsafe { core::slice::from_raw_parts(self.map.as_ptr().cast::<SharedLine>(), self.lines) }
    }
}

fn options(bytes: usize, is_sparse: bool) -> MmapOptions {
    let mut options = MmapOptions::new();
    options.len(bytes);
    if !is_sparse {
        options.populate();
    }
    options
}

/// Allocates the memory of the first bytes.
fn allocate(fd: &OwnedFd, bytes: u64) -> Result<(), TransportError> {
    loop {
        match rustix::fs::fallocate(fd, FallocateFlags::empty(), 0, bytes) {
            Ok(()) => return Ok(()),
            Err(Errno::INTR) => (),
            Err(errno @ (Errno::NOSPC | Errno::NOMEM | Errno::DQUOT | Errno::FBIG)) => {
                return Err(TransportError::NoMemory { bytes, source: errno.into() });
            }
            Err(errno) => return Err(TransportError::os("fallocate")(errno)),
        }
    }
}

/// Checks that a peer's segment has the agreed size and its memory, and that both are final.
/// Returns whether it is sparse.
fn check(fd: &OwnedFd, bytes: u64) -> Result<bool, TransportError> {
    let seals = match rustix::fs::fcntl_get_seals(fd) {
        Ok(seals) => seals,
        Err(Errno::INVAL) => return Err(TransportError::NotSealed),
        Err(errno) => return Err(TransportError::os("fcntl(F_GET_SEALS)")(errno)),
    };
    if !seals.contains(SEALS) {
        return Err(TransportError::NotSealed);
    }
    let stat = rustix::fs::fstat(fd).map_err(TransportError::os("fstat"))?;
    let found = u64::try_from(stat.st_size).unwrap_or(0);
    if found != bytes {
        return Err(TransportError::WrongSize { expected: bytes, found });
    }
    let allocated = u64::try_from(stat.st_blocks).unwrap_or(0).saturating_mul(512);
    if allocated < bytes && !(may_be_sparse() && allocated >= EAGER_BYTES as u64) {
        return Err(TransportError::Holes { expected: bytes, allocated });
    }
    Ok(allocated < bytes)
}

/// Lets the kernel use huge pages for a large ring that is whole. Only a hint: most systems are
/// configured not to use them for shared memory.
fn advise(map: &MmapRaw, is_sparse: bool) {
    const HUGE_PAGE_BYTES: usize = 2 << 20;
    if is_sparse {
        map.advise(Advice::NoHugePage).ok();
        map.advise_range(Advice::PopulateRead, 0, map.len().min(EAGER_BYTES)).ok();
    } else if map.len() >= HUGE_PAGE_BYTES {
        map.advise(Advice::HugePage).ok();
    }
}

const _: () = assert!(align_of::<SharedLine>() == size_of::<Line>());
