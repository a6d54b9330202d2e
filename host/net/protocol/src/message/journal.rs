//! Messages about journals and deletions.

use super::Emptied;
use serde::{Deserialize, Serialize};
use zepto_cluster::topology::deletions::Selector;
use zepto_core::partitions::Partitions;
use zepto_core::{PartitionId, counters};
use zepto_store::query::TimeRange;

/// Which ticks to delete.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeleteRequest {
    /// The table.
    pub table: u16,
    /// Whether all symbols of the table are meant. Then `symbols` is empty.
    pub all_symbols: bool,
    /// The names of the symbols.
    #[serde(deserialize_with = "super::bounded_names")]
    pub symbols: Vec<String>,
    /// The event times.
    pub range: TimeRange,
    /// Whether the ticks are only counted.
    pub is_dry: bool,
}

/// What a deletion removes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Deleted {
    /// Ticks.
    pub ticks: u64,
    /// Symbols that have such ticks.
    pub symbols: u64,
}

/// Asks an owner for the cut of a deletion.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CutRequest {
    /// The index of the log that the owner has to know.
    pub index: u64,
    /// The ticks to count.
    pub selector: Selector,
    /// The partitions whose cut is still missing.
    pub partitions: Partitions,
}

/// The cut of one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartitionCut {
    /// The partition.
    pub partition: PartitionId,
    /// All copies have the ticks below this sequence.
    pub end: u64,
    /// What the selector matches below `end`.
    pub selected: Deleted,
}

/// The journal of one node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct JournalStatus {
    /// What the journal does.
    pub state: JournalState,
    /// Its folder.
    pub dir: String,
    /// Why the journal takes no ticks, and what to do; `None` if it does.
    pub problem: Option<String>,
    /// The damage that the node found when it started, one text for each file.
    pub damage: Vec<String>,
    /// Those of the node's [losses](super::Gaps::lost) in which partitions went on from a journal
    /// that was not whole: they kept their ticks, and may lack the last ones.
    pub shortened: Vec<Emptied>,
    /// The journal's counters.
    pub counters: JournalCounters,
}

/// What a node has found by reading the files of its journal.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Verification {
    /// Whether the node still reads files, or writes damaged ones again.
    pub is_running: bool,
    /// The bytes that the node has read.
    pub done_bytes: u64,
    /// The bytes of its files; zero if it has not begun since its start.
    pub bytes: u64,
    /// The first files that were damaged, and that it writes again.
    pub repaired: Vec<String>,
    /// Why the node could not check or replace files.
    pub errors: Vec<String>,
    /// The ticks of damaged chunks that no other copy has given it.
    pub missing_ticks: u64,
    /// Details of the first missing ticks.
    pub missing: Vec<MissingTicks>,
}

/// The ticks of damaged chunks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MissingTicks {
    /// An upper bound of the number of ticks: some may have been deleted or dropped.
    pub ticks: u64,
    /// The first tables and symbols that may have them.
    pub symbols: Vec<(u16, String)>,
    /// Whether further symbols may have them.
    pub has_more_symbols: bool,
    /// Their first event time.
    pub first_ns: u64,
    /// Their last event time.
    pub last_ns: u64,
    /// Whether their partition has gone on without them. Otherwise another copy may have them.
    pub is_lost: bool,
}

/// What the journal of a node does.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum JournalState {
    /// The cluster has no journals.
    #[default]
    Off,
    /// The journal was switched on or has lost files, and writes the ticks that are in memory.
    Starting,
    /// The journal has all ticks of the node.
    On,
    /// Its disk is full, so ticks are refused.
    Full,
    /// Its disk has failed. The node only answers queries.
    Failed,
}

impl JournalState {
    /// The word for the state in text, JSON and metrics.
    pub fn name(self) -> &'static str {
        match self {
            Self::Off => "off",
            Self::Starting => "starting",
            Self::On => "on",
            Self::Full => "full",
            Self::Failed => "failed",
        }
    }
}

counters! {
    /// The journal of one node since the node started.
    #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
    pub struct JournalCounters {
        /// Bytes written to the journal, without checkpoints
        pub written_bytes: u64 = Counter "zepto_journal_written_bytes",
        /// Bytes that are written and not synced yet
        pub unsynced_bytes: u64 = Gauge "zepto_journal_unsynced_bytes",
        /// Bytes since the last checkpoint, which a start has to replay
        pub log_bytes: u64 = Gauge "zepto_journal_log_bytes",
        /// Bytes of the files of checkpoints
        pub checkpoint_bytes: u64 = Gauge "zepto_journal_checkpoint_bytes",
        /// Syncs of the journal
        pub syncs: u64 = Counter "zepto_journal_syncs",
        /// Checkpoints that were completed
        pub checkpoints: u64 = Counter "zepto_journal_checkpoints",
        /// Checkpoints that could not be written
        pub checkpoints_failed: u64 = Counter "zepto_journal_checkpoints_failed",
        /// Ticks that came back from the journal at the start
        pub replayed_ticks: u64 = Gauge "zepto_journal_replayed_ticks",
    }
}
