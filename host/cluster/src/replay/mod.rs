//! What only the replay of stored logs needs.
//!
//! An entry must have the same effect whenever it is applied, so each follows the rules of the
//! version that its log had then. No running node has a version below [`Version::SERVED`]. Outside
//! `topology`, only the reader of the log's snapshots may name one; `tests/tidy` checks that.

mod auto_restores;
mod restores;
pub(crate) mod symbols;

use zepto_core::version::Version;

/// The versions of earlier releases, each with what it brought to the log.
pub trait EarlierVersions {
    /// The log holds the version of its cluster.
    const IN_LOG: Version = Version(2);
    /// Symbol names may have spaces and more bytes, and there may be more of them.
    const EXCHANGE_NAMES: Version = Version(3);
    /// The log keeps feed positions.
    const FEED_POSITIONS: Version = Version(3);
    /// The balancing can be paused, and a member that leaves ends the moves to it.
    const BALANCING: Version = Version(3);
    /// The log keeps jobs.
    const JOBS: Version = Version(4);
    /// The log keeps snapshots.
    const SNAPSHOTS: Version = Version(5);
    /// The number of copies can change, and new clusters issue symbol ids from one on.
    const COPIES: Version = Version(6);
    /// The log knows of which partitions the ticks are still to be restored.
    const RETURNS: Version = Version(10);
    /// The log keeps journals and deletions.
    const JOURNAL: Version = Version(11);
    /// The log keeps deploys of plugins, and the state of the strategy.
    const PLUGINS: Version = Version(12);
    /// The log weighs journals against each other, and keeps losses and drains.
    const DISKS: Version = Version(15);
    /// A deletion can name kinds or one tick.
    const CORRECTIONS: Version = Version(16);
    /// The log keeps named producers and leases.
    const WRITERS: Version = Version(17);
    /// The log knows holes in journals and unfinished fills, and one entry can begin two jobs.
    const CHUNKS: Version = Version(18);
    /// The log keeps history, and notes that a partition goes on after a stop.
    const HISTORY: Version = Version(19);
    /// A copy that cannot be repaired keeps its history, and catches up.
    const REWIND: Version = Version(21);
    /// The log assigns the partitions of a cluster without symbols, and checks the end of a job.
    const BLANK: Version = Version(23);
    /// The log keeps to which identity a feed belongs.
    const ROLES: Version = Version(24);
    /// A pause fences moves, and a dropped copy releases its holder. The log keeps forks, sessions,
    /// mixed books, the room on disks, and tables.
    const CHECKS: Version = Version(26);
}

impl EarlierVersions for Version {}
