//! System V segments, through which workers on one machine share memory.
//!
//! UCX allocates the memory of a region as such a segment if `UCX_TLS` allows it, and a peer
//! attaches the segment by its number. `ucp_rkey_ptr` does the same, but has two faults. It needs
//! an endpoint that knows enough about the peer; an endpoint that UCX has created itself, for a
//! peer that connected first, knows only what messages need (UCX 1.13). And UCX trusts a remote
//! key: one that arrives too late ends the process.

use super::REGION_NUMBER;
use crate::lines::SharedLine;
use crate::transport::{Line, TransportError};
use core::mem::MaybeUninit;
use core::ptr::{NonNull, null};

/// A peer's segment, attached to this process.
pub struct Segment {
    lines: NonNull<SharedLine>,
}

// SAFETY: the segment is attached for the whole process, and is made of atomics.
unsafe impl Send for Segment {}

impl Segment {
    /// Attaches the memory of a region: `lines` lines, and the status line with the region's
    /// number. The number is checked because the segment's number may have been reused by now.
    ///
    /// # Errors
    /// The segment is gone, cannot be attached, is too short, or belongs to another region.
    pub fn attach(number: i32, lines: u64, region: u64) -> Result<Self, TransportError> {
        // SAFETY: the system chooses a free address.
        let at = unsafe { libc::shmat(number, null(), 0) };
        if at.addr() == usize::MAX {
            return Err(last_error("shmat"));
        }
        let first = NonNull::new(at.cast::<SharedLine>()).ok_or(TransportError::PeerGone)?;
        // From here on, dropping `segment` detaches it. Its number is not reused before that.
        let segment = Self { lines: first };
        let expected = lines.saturating_add(1).saturating_mul(size_of::<Line>() as u64);
        let found = length(number)?;
        if found < expected {
            return Err(TransportError::WrongSize { expected, found });
        }
        // SAFETY: the segment has `lines` lines and one more.
        let last = unsafe { segment.lines.add(lines as usize) };
        // SAFETY: pages are aligned, and attached as long as `segment` exists. A line is made of
        // atomics, valid for any bytes, so other processes may write it meanwhile.
        let last = unsafe { last.as_ref() };
        if last.load(REGION_NUMBER) == region { Ok(segment) } else { Err(TransportError::PeerGone) }
    }

    #[inline(always)]
    pub fn lines(&self) -> NonNull<SharedLine> {
        self.lines
    }
}

impl Drop for Segment {
    fn drop(&mut self) {
        // SAFETY: the segment was attached there, and nothing refers to it any more.
        unsafe { libc::shmdt(self.lines.as_ptr().cast()) };
    }
}

fn length(number: i32) -> Result<u64, TransportError> {
    let mut info = MaybeUninit::<libc::shmid_ds>::zeroed();
    // SAFETY: the call only writes to `info`, which is large enough.
    if unsafe { libc::shmctl(number, libc::IPC_STAT, info.as_mut_ptr()) } != 0 {
        return Err(last_error("shmctl"));
    }
    // SAFETY: zeroes are a valid value, and the call has filled it in.
    Ok(unsafe { info.assume_init() }.shm_segsz as u64)
}

/// The error of the system call that has just failed.
fn last_error(call: &'static str) -> TransportError {
    let source = std::io::Error::last_os_error();
    match source.raw_os_error() {
        Some(libc::EINVAL | libc::EIDRM) => TransportError::PeerGone,
        _ => TransportError::Os { call, source },
    }
}

/// Number of the segment that begins at an address; `None` for other memory, or if unknown.
pub fn number_at(address: usize) -> Option<i32> {
    let maps = std::fs::read("/proc/self/maps").ok()?;
    // The names of mapped files may be any bytes.
    let maps = String::from_utf8_lossy(&maps);
    maps.lines().find(|line| start_of(line) == Some(address)).and_then(number_in)
}

fn start_of(line: &str) -> Option<usize> {
    usize::from_str_radix(line.split_once('-')?.0, 16).ok()
}

/// Parses a line such as `7f12-7f34 rw-s 00000000 00:01 32794 /SYSV00000000 (deleted)`.
fn number_in(line: &str) -> Option<i32> {
    let fields: Vec<&str> = line.split_whitespace().collect();
    match fields.as_slice() {
        [_, _, offset, _, inode, path, ..] if path.starts_with("/SYSV") => {
            let is_whole = offset.bytes().all(|digit| digit == b'0');
            inode.parse().ok().filter(|_| is_whole)
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn private_memory_has_no_segment() {
        let byte = Box::new(0_u8);
        assert_eq!(number_at(core::ptr::from_ref(&*byte).addr()), None);
        assert_eq!(number_at(0), None);
        assert_eq!(number_in("7f1-7f2 rw-s 00001000 00:01 7 /SYSV00000000 (deleted)"), None);
    }

    #[test]
    fn only_memory_of_region_is_attached() {
        const LAST: u64 = 4096 / size_of::<Line>() as u64 - 1;
        // SAFETY: plain system calls; the segment is removed below.
        let number = unsafe { libc::shmget(libc::IPC_PRIVATE, 4096, libc::IPC_CREAT | 0o600) };
        let attach = |lines, region| Segment::attach(number, lines, region);
        let first = attach(LAST, 0).expect("it is there");
        assert_eq!(number_at(first.lines().addr().get()), Some(number));
        // SAFETY: this is the last line of the attached page.
        let line = unsafe { first.lines().add(LAST as usize) };
        // SAFETY: as above.
        unsafe { line.as_ref() }.store(REGION_NUMBER, 5);
        let second = attach(LAST, 5).expect("once more");
        assert!(matches!(attach(LAST, 6), Err(TransportError::PeerGone)), "another region's");
        let longer = attach(LAST + 1, 5).err();
        assert!(matches!(longer, Some(TransportError::WrongSize { found: 4096, .. })));
        assert!(attach(u64::MAX, 5).is_err());
        // SAFETY: as above.
        assert_eq!(unsafe { libc::shmctl(number, libc::IPC_RMID, core::ptr::null_mut()) }, 0);
        assert!(attach(LAST, 5).is_ok(), "while it is attached elsewhere");
        drop((first, second));
        assert!(matches!(attach(LAST, 5), Err(TransportError::PeerGone)));
    }
}
