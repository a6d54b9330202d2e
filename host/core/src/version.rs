//! The version of a cluster: which kinds of entries its control log takes, and by which rules.
//!
//! It is the only gate between releases of one protocol. The log gets the next version once the
//! programs of all members know it, so no member meets an entry that it cannot apply.

use core::fmt;
use serde::{Deserialize, Serialize};

/// A version of a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Version(pub u16);

impl Version {
    /// The version of an empty log.
    pub const FIRST: Self = Self(1);
    /// The lowest version at which a node serves. A starting node raises a log to it in one entry,
    /// so only the replay of stored logs knows the versions below.
    pub const SERVED: Self = Self(27);
    /// The newest version that this program knows.
    pub const NEWEST: Self = Self::SERVED;

    /// The version after this one.
    #[must_use]
    pub fn next(self) -> Self {
        Self(self.0 + 1)
    }
}

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}
