//! How full the disk of a node is. Journals and the planner of moves must agree on it.
//!
//! * Up to 85 % of its capacity, the *high-water mark*, plans give the node copies.
//! * Beyond 85 %, it reclaims its dead bytes.
//! * From 90 %, the *limit for copies*, it fetches no old ticks, and gives copies away down to the
//!   mark.
//! * At 100 %, it takes no new ticks.
//!
//! The distance between mark and limit absorbs the errors of estimates, so that no plan makes a
//! node give copies away. The room beyond the limit belongs to new ticks.

use serde::{Deserialize, Serialize};

/// The high-water mark, in percent of the capacity.
pub const HIGH_WATER_PERCENT: u64 = 85;
const COPY_LIMIT_PERCENT: u64 = 90;

/// The bytes in the checkpoints of a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskUse {
    /// The bytes of its copies.
    pub live: u64,
    /// The bytes that no copy needs any more, in files that also have live ones.
    pub dead: u64,
    /// The most live bytes that the disk and the configuration allow.
    pub capacity: u64,
}

/// The high-water mark of a disk with this capacity.
pub fn high_water(capacity: u64) -> u64 {
    percent(capacity, HIGH_WATER_PERCENT)
}

fn percent(bytes: u64, percent: u64) -> u64 {
    (u128::from(bytes) * u128::from(percent) / 100) as u64
}

impl DiskUse {
    /// Whether the node takes no new ticks even without its dead bytes.
    pub fn is_full(&self) -> bool {
        self.live >= self.capacity
    }

    /// The bytes that a plan may add.
    pub fn room(&self) -> u64 {
        high_water(self.capacity).saturating_sub(self.live)
    }

    /// The live bytes beyond the high-water mark. A disk without capacity has to lose every copy,
    /// even an empty one, so its excess has no bound.
    pub fn excess(&self) -> u64 {
        match self.capacity {
            0 => u64::MAX,
            capacity => self.live.saturating_sub(high_water(capacity)),
        }
    }

    /// The bytes of old ticks that the node may still fetch.
    pub fn room_for_copies(&self) -> u64 {
        percent(self.capacity, COPY_LIMIT_PERCENT).saturating_sub(self.live)
    }
}
