//! Finds lost and damaged files, and rescues ticks that no partition holds any more.

pub(crate) mod aside;
pub(crate) mod carry;
pub(crate) mod check;
pub(crate) mod salvage;
pub(crate) mod scrub;
