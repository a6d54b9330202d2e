//! Makes the allocator return the memory of large answers to the system.
//!
//! Once the allocator of glibc has freed a large block, it keeps later ones of that size in the
//! heap of each thread. Pages of ticks would then raise the memory of a node for good, by more than
//! 100 MiB on two cores.

/// Blocks from this size on are mapped and unmapped. Placements and summaries are usually smaller.
#[cfg(target_env = "gnu")]
const LARGE_BYTES: libc::c_int = 1 << 20;

/// Changes the allocator of the whole process, so only a program calls it, never a library. Call it
/// before the first thread starts. Returns false if the allocator has refused.
pub fn return_large_blocks() -> bool {
    #[cfg(target_env = "gnu")]
    for parameter in [libc::M_MMAP_THRESHOLD, libc::M_TRIM_THRESHOLD] {
        // SAFETY: the call takes two integers, and locks the allocator while it changes a setting.
        if unsafe { libc::mallopt(parameter, LARGE_BYTES) } == 0 {
            return false;
        }
    }
    true
}
