//! The word `parked` of each end of a lane, by which the other end knows that it must wake it.
//!
//! Invariant: each end writes its own word, fences, and reads the other's. So either the end that
//! parks sees what was published, or the end that publishes sees that the other one is parked.

use crate::sync::{Ordering, fence};
use crate::transport::{Region, Remote};

/// Set in `parked` while the lane rests: it stays parked, although its thread may work on others.
const RESTING: u64 = 1 << 63;

/// How often this end has parked, and for which sleep of the other end a wakeup was last due.
#[derive(Default)]
pub(super) struct Parking {
    parks: u64,
    woken: u64,
}

impl Parking {
    /// Stores the word of this end, which is the first of `line`.
    pub fn set(&mut self, region: &mut impl Region, line: usize, is_parked: bool) {
        if region.wakes() {
            self.store(region, line, is_parked, 0);
        }
    }

    /// Parks this end with the [`RESTING`] bit.
    pub fn rest(&mut self, region: &mut impl Region, line: usize) {
        self.store(region, line, true, RESTING);
    }

    fn store(&mut self, region: &mut impl Region, line: usize, is_parked: bool, flags: u64) {
        self.parks += u64::from(is_parked);
        region.fence();
        region.store(line, 0, flags | self.parks << 1 | u64::from(is_parked));
        if is_parked {
            fence(Ordering::SeqCst);
        }
    }

    /// Whether the other end was resting when [`Self::wakeup_due`] last returned true.
    pub fn is_peer_resting(&self) -> bool {
        self.woken & RESTING != 0
    }

    /// Whether the other end sleeps, and has had no wakeup since it parked. After a publication,
    /// a full fence must come first.
    #[inline]
    pub fn wakeup_due(&mut self, remote: &impl Remote, line: usize) -> bool {
        let parked = remote.load(line, 0);
        parked & 1 == 1 && core::mem::replace(&mut self.woken, parked) != parked
    }
}
