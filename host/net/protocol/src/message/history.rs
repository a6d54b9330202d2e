//! Messages about history.

use super::MissingTicks;
use serde::{Deserialize, Serialize};
pub use zepto_cluster::space::Shortfall;
pub use zepto_cluster::topology::history::Keep;

/// A request about history. [`HistoryAnswer`] has a variant of the same name for each.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum HistoryRequest {
    /// The history of the node.
    Status {
        /// Whether to find the oldest time and the growth, which takes longer.
        has_times: bool,
    },
    /// Sets how long the cluster keeps ticks, and deletes the older ones.
    Keep {
        /// The table; `None` for all that have no age of their own.
        table: Option<u16>,
        /// The age; `None` is forever.
        age_ns: Option<u64>,
        /// Whether the ticks are only counted, and nothing changes.
        is_dry: bool,
    },
    /// The tables in which the node has ticks up to this time.
    Tables(u64),
    /// Gives up the damaged ticks of the node that no other one has.
    Discard {
        /// Whether the damaged ticks are only listed, and nothing changes.
        is_dry: bool,
    },
    /// The room on the disks.
    Space,
}

/// The answer to the [`HistoryRequest`] of the same name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum HistoryAnswer {
    /// The history of the node.
    Status(Box<HistoryStatus>),
    /// The tables that have ticks which are too old.
    Keep(Vec<OldTicks>),
    /// The tables.
    Tables(Vec<u16>),
    /// An upper bound of the number of damaged ticks, and the first entries of their list.
    Discard(u64, Vec<MissingTicks>),
    /// The room on the disks.
    Space(SpaceStatus),
}

/// The room on the disk of one node, and in its cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SpaceStatus {
    /// The bytes in the node's files that no copy needs any more. It reclaims them when it needs
    /// the room.
    pub dead_bytes: u64,
    /// Whether the node takes no copies, and gives some away if others have room.
    pub is_tight: bool,
    /// The members that rebuild no more copies, so that new ticks have room.
    pub waiting: Vec<String>,
    /// The loss of a member that the others could not absorb, if there is one.
    pub shortfall: Option<Shortfall>,
}

/// The ticks of a table that are too old.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OldTicks {
    /// The table.
    pub table: u16,
    /// The first event time that stays.
    pub before_ns: u64,
    /// The number of ticks.
    pub ticks: u64,
}

/// The history of one node. Its copies of other owners' partitions count, too.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HistoryStatus {
    /// Whether the cluster keeps history.
    pub is_on: bool,
    /// Whether the journal of the node has begun to keep history.
    pub has_begun: bool,
    /// How long the cluster keeps ticks.
    pub keep: Keep,
    /// The members that are restarting, and whose ticks are not copied meanwhile.
    pub restarting: Vec<String>,
    /// The clock of the node.
    pub now_ns: u64,
    /// Whether its configuration has a key under `[retention]`.
    pub has_retention: bool,
    /// The ticks in its memory.
    pub memory_ticks: u64,
    /// The bytes that count against `--memory`.
    pub memory_bytes: u64,
    /// The ticks that are only on its disk. Deleted ones count until their files are written again.
    pub disk_ticks: u64,
    /// The bytes of its journal, which also has the ticks in memory.
    pub disk_bytes: u64,
    /// The bytes by which the journal may grow.
    pub free_bytes: u64,
    /// The ticks that are damaged on its disk, at most.
    pub damaged_ticks: u64,
    /// Seconds since the node last verified all its files; `None` if it has not since its start.
    pub verified_s: Option<u64>,
    /// The earliest event time, if the node has ticks and was asked for times.
    pub oldest_ns: Option<u64>,
    /// The bytes for a day of event time, in the last week that has ticks. Only if times were asked
    /// for.
    pub bytes_per_day: Option<u64>,
    /// The days until its disk is full at that rate, unless old ticks go before.
    pub days_until_full: Option<u64>,
}
