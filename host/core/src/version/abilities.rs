//! What each version can do. Other code asks these predicates; only formats compare the numbers.

use super::Version;

impl Version {
    /// Whether symbol names may have spaces and more bytes, and there may be more.
    pub fn has_exchange_names(self) -> bool {
        self >= Self::EXCHANGE_NAMES
    }

    /// Whether the log keeps feed positions.
    pub fn keeps_feed_positions(self) -> bool {
        self >= Self::FEED_POSITIONS
    }

    /// Whether a member that leaves ends the moves to it.
    pub fn can_cancel_moves(self) -> bool {
        self >= Self::BALANCING
    }

    /// Whether the log keeps jobs.
    pub fn keeps_jobs(self) -> bool {
        self >= Self::JOBS
    }

    /// Whether the log keeps snapshots.
    pub fn keeps_snapshots(self) -> bool {
        self >= Self::SNAPSHOTS
    }

    /// Whether the log knows which ticks are still to be restored, and replicas tell their room.
    pub fn keeps_returns(self) -> bool {
        self >= Self::RETURNS
    }

    /// Whether ticks can be deleted.
    pub fn can_delete(self) -> bool {
        self >= Self::JOURNAL
    }

    /// Whether the log keeps deploys of plugins, and the state of the strategy.
    pub fn keeps_plugins(self) -> bool {
        self >= Self::PLUGINS
    }

    /// Whether all nodes answer scans.
    pub fn can_scan(self) -> bool {
        self >= Self::SCANS
    }

    /// Whether snapshots may have null prices.
    pub fn has_null_prices(self) -> bool {
        self >= Self::NULL_PRICES
    }

    /// Whether the log weighs journals against each other, and keeps losses and drains.
    pub fn weighs_disks(self) -> bool {
        self >= Self::DISKS
    }

    /// Whether owners answer partial queries while one of their replicas is silent.
    pub fn has_partial_parts(self) -> bool {
        self >= Self::CORRECTIONS
    }

    /// Whether a deletion can name kinds, one tick, or a cut of its own.
    pub fn can_correct(self) -> bool {
        self >= Self::CORRECTIONS
    }

    /// Whether the log keeps named producers and leases.
    pub fn keeps_writers(self) -> bool {
        self >= Self::WRITERS
    }

    /// Whether journals have format 2, and copies fetch chunks from each other.
    pub fn has_chunks(self) -> bool {
        self >= Self::CHUNKS
    }

    /// Whether the log notes that a partition goes on after a stop, also if the new copy is not
    /// complete, or the node is back before it was declared dead.
    #[must_use]
    pub fn notes_ticks_after_stops(self) -> bool {
        self >= Self::HISTORY
    }

    /// Whether the cluster can keep history.
    #[must_use]
    pub fn can_keep_history(self) -> bool {
        self >= Self::HISTORY
    }

    /// Whether a node takes sparse rings, and reports syncs apart from writes.
    #[must_use]
    pub fn has_lean_lanes(self) -> bool {
        self >= Self::LEAN
    }

    /// Whether a node tells the last tick directly, and without a confirmation.
    #[must_use]
    pub fn has_direct_last(self) -> bool {
        self >= Self::LEAN
    }

    /// Whether the log knows the change `Rewind`.
    #[must_use]
    pub fn can_rewind(self) -> bool {
        self >= Self::REWIND
    }

    /// Whether a node takes further lanes on the connection of a first one.
    #[must_use]
    pub fn lets_lanes_join(self) -> bool {
        self >= Self::LARGE
    }

    /// Whether the log itself assigns the partitions of a cluster without symbols.
    #[must_use]
    pub fn assigns_blank(self) -> bool {
        self >= Self::BLANK
    }

    /// Whether the log refuses to end a job that has got more copies to make or to give away.
    #[must_use]
    pub fn checks_ends_of_jobs(self) -> bool {
        self >= Self::BLANK
    }

    /// Whether lanes and journals may have the indexes of more producers than one owner takes.
    pub fn remembers_more_producers(self) -> bool {
        self >= Self::ACTIVITY
    }

    /// Whether lanes and journals may have as many producers as
    /// [`REMEMBERED_PRODUCERS_MAX`](crate::limits::REMEMBERED_PRODUCERS_MAX).
    pub fn remembers_most_producers(self) -> bool {
        self >= Self::CHECKS
    }

    /// Whether the partitions of a paused or cancelled job get a new epoch.
    pub fn fences_stopped_moves(self) -> bool {
        self >= Self::CHECKS
    }

    /// Whether a holder is no longer eligible once its offered copy is dropped.
    pub fn releases_dropped_holders(self) -> bool {
        self >= Self::CHECKS
    }

    /// Whether all owners tell how many ticks of a producer they have, and the log knows the age of
    /// those after its position.
    pub fn checks_named_producers(self) -> bool {
        self >= Self::CHECKS
    }

    /// Whether the log keeps the names of tables.
    pub fn names_tables(self) -> bool {
        self >= Self::CHECKS
    }

    /// Whether the log keeps the books that feeds have mixed.
    pub fn keeps_mixtures(self) -> bool {
        self >= Self::CHECKS
    }

    /// Whether the log knows how full the disks are, and owners let ticks wait for a full one.
    pub fn plans_disk_space(self) -> bool {
        self >= Self::CHECKS
    }

    /// Whether the catalog of a history is written as a log, in journal format 4.
    pub fn logs_catalog(self) -> bool {
        self >= Self::CHECKS
    }

    /// Whether all nodes read snapshots whose files have ticks of partitions that have moved away.
    pub fn reads_leftovers(self) -> bool {
        self >= Self::CHECKS
    }

    /// Whether a new copy can inherit the cold holes of its owner.
    pub fn passes_holes(self) -> bool {
        self >= Self::CHECKS
    }

    /// Whether all nodes tell which files of their snapshots are missing.
    pub fn tells_snapshot_parts(self) -> bool {
        self >= Self::CHECKS
    }

    /// Whether a program knows denials, claims, and shared memory with a node of another user.
    pub fn knows_roles(self) -> bool {
        self >= Self::ROLES
    }
}
