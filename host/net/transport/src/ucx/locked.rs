//! The budget of locked memory. UCX locks its buffers when it first needs them, and hangs if it
//! cannot. So their size is reserved before.

use super::UcxError;
use core::sync::atomic::{AtomicU64, Ordering::Relaxed};
use memmap2::MmapOptions;
use rustix::mm::{MlockFlags, mlock_with};
use rustix::process::{Resource, getrlimit};

/// What a worker locks for each RDMA device, with a margin.
pub const DEVICE_BYTES: u64 = 96 << 20;
/// What a worker must have left for the rings of its first lanes.
pub const RINGS_BYTES: u64 = 32 << 20;

static RESERVED: AtomicU64 = AtomicU64::new(0);

/// Bytes of the budget, until this is dropped.
pub struct Locked(u64);

impl Locked {
    pub fn reserve(bytes: u64) -> Result<Self, UcxError> {
        let all = RESERVED.fetch_add(bytes, Relaxed) + bytes;
        let locked = Self(bytes);
        match limit() {
            Some(limit) if all > limit && !ignores(limit) => {
                let needed_mib = all.div_ceil(1 << 20);
                let allowed_kib = limit >> 10;
                Err(UcxError::LockedMemory { needed_mib, allowed_kib })
            }
            _ => Ok(locked),
        }
    }
}

impl Drop for Locked {
    fn drop(&mut self) {
        RESERVED.fetch_sub(self.0, Relaxed);
    }
}

pub fn reserved() -> u64 {
    RESERVED.load(Relaxed)
}

/// `ulimit -l`, in bytes.
pub fn limit() -> Option<u64> {
    getrlimit(Resource::Memlock).current
}

/// Whether the process may lock more than its limit. Its capabilities do not tell: those of a user
/// namespace do not count.
fn ignores(limit: u64) -> bool {
    let Ok(map) = MmapOptions::new().len(limit as usize + 1).map_anon() else { return false };
    // SAFETY: the range is mapped. No page of it is touched, so this takes no memory.
    unsafe { mlock_with(map.as_ptr().cast_mut().cast(), map.len(), MlockFlags::ONFAULT) }.is_ok()
}
