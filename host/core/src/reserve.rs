//! How much of its memory a store keeps free. Stores and the planner of moves must agree on it.

/// Most bytes of a store that are kept for ticks on their way from other nodes.
const RESERVE_MAX: u64 = 32 << 20;

/// The bytes at which a store with this limit is full. The rest is for the ticks that owners have
/// sent before they learn of it.
pub fn usable(limit: u64) -> u64 {
    limit - (limit / 32).min(RESERVE_MAX)
}

/// The bytes up to which a store takes copies if its retention keeps `kept` bytes. The rest is for
/// new ticks, until retention has made room for them. `None` if retention never does.
pub fn ceiling(limit: u64, kept: Option<u64>) -> Option<u64> {
    let usable = usable(limit);
    let spare = usable.checked_sub(kept?)?;
    Some(usable - (spare / 2).clamp(usable / 64, usable / 10))
}
