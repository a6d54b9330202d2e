//! Versions of a cluster: what the programs of all its members support.
//!
//! During an upgrade, programs of two versions run side by side. Until every member has the newer
//! program, no member writes an entry, sends a message or follows a rule that the older one does
//! not know. The log holds the version, so all members change at the same entry.

mod abilities;

use core::fmt;
use serde::{Deserialize, Serialize};

/// A version of a cluster. When a program connects, it announces the newest version it knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Version(pub u16);

impl Version {
    /// The first release.
    pub const FIRST: Self = Self(1);
    /// Since this version, the log holds the version of its cluster.
    pub const IN_LOG: Self = Self(2);
    /// Since this version, symbol names may have spaces and more bytes, and there may be more.
    pub const EXCHANGE_NAMES: Self = Self(3);
    /// Since this version, the log keeps feed positions.
    pub const FEED_POSITIONS: Self = Self(3);
    /// Since this version, operators can pause the balancing and cancel a drain.
    pub const BALANCING: Self = Self(3);
    /// Since this version, the log keeps jobs, and its leader plans the moves that balance members.
    pub const JOBS: Self = Self(4);
    /// Since this version, the log keeps snapshots.
    pub const SNAPSHOTS: Self = Self(5);
    /// Since this version, the number of copies can change, and new clusters issue symbol ids from
    /// one on.
    pub const COPIES: Self = Self(6);
    /// Since this version, a node can be told to decide alone, and reports emptied partitions.
    pub const RECOVERY: Self = Self(7);
    /// Since this version, a node reports which ticks its answers may lack.
    pub const GAPS: Self = Self(8);
    /// Since this version, a node can tell a client that the placement has not changed.
    pub const PLACEMENT_NEWS: Self = Self(9);
    /// Since this version, the log knows of which partitions the ticks are still to be restored.
    pub const RETURNS: Self = Self(10);
    /// Since this version, members can keep journals, and ticks can be deleted.
    pub const JOURNAL: Self = Self(11);
    /// Since this version, the log keeps deploys of plugins, and the state of the strategy.
    pub const PLUGINS: Self = Self(12);
    /// Since this version, nodes answer scans, list symbols, and push ticks to subscribers.
    pub const SCANS: Self = Self(13);
    /// Since this version, snapshots may have format 2, in which a missing price is null.
    pub const NULL_PRICES: Self = Self(14);
    /// Since this version, the log weighs journals against each other, and keeps losses and drains.
    pub const DISKS: Self = Self(15);
    /// Since this version, a deletion can name kinds or one tick, and subscribers learn of it.
    pub const CORRECTIONS: Self = Self(16);
    /// Since this version, the log keeps named producers and leases.
    pub const WRITERS: Self = Self(17);
    /// Since this version, journals have format 2, and copies fetch chunks from each other.
    pub const CHUNKS: Self = Self(18);
    /// Since this version, a cluster can keep history.
    pub const HISTORY: Self = Self(19);
    /// Since this version, rings may be sparse, replicas report syncs apart from writes, and the
    /// last tick can be asked for directly and without a confirmation.
    pub const LEAN: Self = Self(20);
    /// Since this version, a copy that cannot be repaired keeps its history, and catches up.
    pub const REWIND: Self = Self(21);
    /// Since this version, the lanes of a producer to a node share one connection.
    pub const LARGE: Self = Self(22);
    /// Since this version, the log itself assigns the partitions of a cluster without symbols.
    pub const BLANK: Self = Self(23);
    /// Since this version, nodes check roles, and the log keeps to which identity a feed belongs.
    pub const ROLES: Self = Self(24);
    /// Since this version, nodes tell their recent rates and the grants of their plugins, and
    /// replicas remember more producers than one owner takes.
    pub const ACTIVITY: Self = Self(25);
    /// Since this version, a pause fences the moves that owners are about to begin, and nodes tell
    /// what is left of a snapshot and of the ticks of a named producer. Such a producer has
    /// sessions. Nodes know the venues and sale conditions of ticks, and the log keeps mixed books.
    /// They plan disk space by bytes, and write the catalog of a history as a log.
    pub const CHECKS: Self = Self(26);
    /// The newest version that this program knows.
    pub const NEWEST: Self = Self::CHECKS;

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
