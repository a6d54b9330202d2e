//! Checks the memory that the container or service of a node may use. At that limit the kernel ends
//! the node, and ticks are not refused.

use core::fmt;
use zepto_core::limits::{ANSWER_BYTES_MAX, REQUEST_BYTES_MAX};
use zepto_core::size::Size;

/// Memory that a node needs beside ticks: for requests, answers, lanes and the control log.
pub(crate) const BESIDE_TICKS_BYTES: u64 = (REQUEST_BYTES_MAX + ANSWER_BYTES_MAX) as u64;

/// A limit that leaves too little memory beside ticks.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct TooSmall {
    limit: u64,
    ticks: u64,
}

impl fmt::Display for TooSmall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let limit = Size(self.limit);
        let ticks = Size(self.ticks);
        let needed = Size(self.ticks.saturating_add(BESIDE_TICKS_BYTES));
        write!(
            f,
            "the container may use {limit} of memory, and ticks {ticks} (--memory): the kernel may \
             end this node before it refuses ticks; allow the container {needed}, or lower --memory"
        )
    }
}

/// The limit of the process, if it is too small for these bytes of ticks.
pub(crate) fn lack_of_memory(ticks: u64) -> Option<TooSmall> {
    too_small(zepto_cgroup::memory_bytes()?, ticks)
}

fn too_small(limit: u64, ticks: u64) -> Option<TooSmall> {
    (limit < ticks.saturating_add(BESIDE_TICKS_BYTES)).then_some(TooSmall { limit, ticks })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limit_needs_room_beside_ticks() {
        assert_eq!(too_small(2 << 30, 1 << 30), None, "the manifest for Kubernetes");
        let text = too_small(8 << 30, 8 << 30).unwrap().to_string();
        assert!(text.contains("8GiB of memory") && text.contains("lower --memory"), "{text}");
    }
}
