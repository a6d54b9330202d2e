//! The transport trait and its errors.
//!
//! Invariant: no result means that data has arrived. A put may succeed into the memory of a dead
//! peer; only data that the peer writes back is an acknowledgement.

use core::ops::Range;
use std::io;

/// The unit of every transfer: 64 bytes, one cache line, as eight words in native byte order.
pub type Line = [u64; 8];

/// A way to share memory with peers. A process chooses one transport, as a type parameter.
///
/// # Contract
///
/// A line is used either with [`write`](Region::write), [`put`](Region::put) and
/// [`get`](Remote::get), or word by word with [`store`](Region::store) and [`load`](Remote::load);
/// never both ways. Lines of the first kind carry data, and lines of the second kind carry the
/// cursors that tell which data is complete.
///
/// Fresh memory reads as zeroes on both sides. A peer may see the region before or after the first
/// put: a reader must treat zero as "nothing yet".
pub trait Transport: Sized + 'static {
    /// Memory that this process writes.
    type Region: Region;
    /// Memory that one peer writes and this process reads.
    type Remote: Remote;
    /// The address that the peer passes to [`connect`](Transport::connect). It is used once.
    type Address;

    /// Creates a region of `lines` zeroed lines that one peer will see.
    ///
    /// # Errors
    /// [`TransportError::TooLarge`] beyond the limit, [`TransportError::NoMemory`] when the system
    /// has no memory for the region. Nothing remains open after an error.
    fn register(&self, lines: usize) -> Result<(Self::Region, Self::Address), TransportError>;

    /// Opens a peer's region of exactly `lines` lines for reading.
    ///
    /// # Errors
    /// Any fault of the address or the peer's memory. The address is used up; nothing stays open.
    fn connect(&self, address: Self::Address, lines: usize)
    -> Result<Self::Remote, TransportError>;

    /// Drives outstanding work and returns how much was done; zero if nothing was outstanding.
    fn progress(&self) -> usize;
}

/// Memory that this process writes and one peer sees.
///
/// # Panics
/// Every method panics if a line or word is outside: the index is the caller's, never a peer's.
pub trait Region {
    /// Number of lines.
    fn lines(&self) -> usize;

    /// Writes a line locally. The peer may or may not see it before [`put`](Region::put).
    fn write(&mut self, line: usize, value: &Line);

    /// Like [`write`](Region::write), with another first word.
    #[inline]
    fn write_with(&mut self, line: usize, first: u64, value: &Line) {
        let mut value = *value;
        value[0] = first;
        self.write(line, &value);
    }

    /// Reads back a line that [`write`](Region::write) wrote, from local memory.
    fn read(&self, line: usize) -> Line;

    /// Sends written lines to the peer.
    fn put(&mut self, lines: Range<usize>);

    /// Orders writes: the peer sees every earlier put and store before any later store. Without a
    /// fence in between, a store may overtake earlier ones, even a store to the same word.
    fn fence(&mut self);

    /// Continues unfinished work. Called before each read of the peer's cursors.
    #[inline(always)]
    fn advance(&mut self) {}

    /// Whether the reader is known to be gone. Most transports never know.
    #[inline]
    fn is_left(&self) -> bool {
        false
    }

    /// Whether an end that sleeps says so in this region, for its peer to wake it. Otherwise its
    /// link asks for the wakeup.
    #[inline]
    fn wakes(&self) -> bool {
        true
    }

    /// Whether lines take memory only once they are written.
    fn is_sparse(&self) -> bool {
        false
    }

    /// Whether only a device keeps the order that a fence asks for. The reader then checks it.
    #[inline]
    fn needs_proof(&self) -> bool {
        false
    }

    /// Publishes one word atomically. A peer that loads the value also sees everything that the
    /// last [`fence`](Region::fence) ordered before it.
    fn store(&mut self, line: usize, word: usize, value: u64);
}

/// Memory that one peer writes and this process sees.
///
/// It may change between two reads, and a faulty peer may write anything: copy first, then check.
///
/// # Panics
/// Every method panics if a line or word is outside: the index is the caller's.
pub trait Remote {
    /// Number of lines.
    fn lines(&self) -> usize;

    /// Copies a line out. The copy is consistent only if a loaded cursor covers the line.
    fn get(&self, line: usize) -> Line;

    /// Loads one word that the peer stores. Writes that the peer's fence ordered before are then
    /// visible.
    fn load(&self, line: usize, word: usize) -> u64;

    /// Whether a device writes the lines. See [`Region::needs_proof`].
    fn needs_proof(&self) -> bool {
        false
    }

    /// Whether the writer is known to be gone. Its data stays. Most transports never know.
    #[inline]
    fn is_left(&self) -> bool {
        false
    }
}

/// Why memory could not be shared. After every error nothing stays open or mapped.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum TransportError {
    /// The size is zero or above the limit. Request a size within the limit.
    #[error("invalid region size of {bytes} bytes: 64 to {bytes_max} bytes are allowed")]
    TooLarge {
        /// Bytes requested; `u64::MAX` when the number does not fit.
        bytes: u64,
        /// Most bytes that a region may have.
        bytes_max: u64,
    },
    /// The system has no memory for the region. Retry once memory is free.
    #[error("no memory for a region of {bytes} bytes: {source}")]
    NoMemory {
        /// Bytes requested.
        bytes: u64,
        /// The system's error.
        source: io::Error,
    },
    /// The segment's owner could still shrink it, punch holes into it, or let others write it. The
    /// owner is faulty; retrying with the same segment is useless.
    #[error("segment is not sealed: its owner could shrink it while it is in use")]
    NotSealed,
    /// The segment does not have the agreed size. Its owner is faulty.
    #[error("segment has {found} bytes instead of the agreed {expected}")]
    WrongSize {
        /// Bytes agreed.
        expected: u64,
        /// Bytes found.
        found: u64,
    },
    /// The segment has holes: reading it could fail for lack of memory. Its owner is faulty.
    #[error("segment has holes: only {allocated} of {expected} bytes have memory")]
    Holes {
        /// Bytes agreed.
        expected: u64,
        /// Bytes that have memory.
        allocated: u64,
    },
    /// The descriptor is not an eventfd.
    #[error("descriptor is not an eventfd")]
    NotAnEventFd,
    /// The bytes are not a region address: the peer is faulty or has another version.
    #[error("invalid region address: damaged, or of another version")]
    NoAddress,
    /// The peer's memory is gone, and most likely its process, too.
    #[error("the peer's memory is gone")]
    PeerGone,
    /// The worker has too many regions. Retry later.
    #[error("too many regions are open")]
    Busy,
    /// The two ends have no transport of UCX in common. That lasts until one of them restarts.
    #[error("no transport of UCX reaches the peer; compare UCX_TLS and UCX_NET_DEVICES")]
    Unreachable,
    /// UCX has only its own TCP for messages, and must not use it. That lasts until the process
    /// restarts.
    #[error(
        "UCX has no RDMA device, and its own TCP is off before UCX 1.24, because a reset \
         connection can abort the process; UCX_TLS=tcp,shm switches it on"
    )]
    NoRdma,
    /// A UCX call failed.
    #[error("UCX call {call} failed: {reason}")]
    Ucx {
        /// The function.
        call: &'static str,
        /// UCX's error text.
        reason: String,
    },
    /// A system call failed. Retry if `source` is transient.
    #[error("{call}: {source}")]
    Os {
        /// The function.
        call: &'static str,
        /// The system's error.
        source: io::Error,
    },
}

impl TransportError {
    #[cfg(not(loom))]
    pub(crate) fn os(call: &'static str) -> impl Fn(rustix::io::Errno) -> Self {
        move |errno| Self::Os { call, source: errno.into() }
    }
}

/// Checks a size against the limit for regions and returns it in bytes.
pub(crate) fn checked_bytes(lines: usize) -> Result<usize, TransportError> {
    use zepto_core::limits::REGION_LINES_MAX;
    if lines == 0 || lines > REGION_LINES_MAX {
        let bytes = (lines as u64).saturating_mul(size_of::<Line>() as u64);
        let bytes_max = (REGION_LINES_MAX * size_of::<Line>()) as u64;
        return Err(TransportError::TooLarge { bytes, bytes_max });
    }
    Ok(lines * size_of::<Line>())
}
