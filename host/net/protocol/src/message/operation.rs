//! The commands of operators.

use super::NamedPlan;
use serde::{Deserialize, Serialize};
use zepto_cluster::topology::Balancing;

/// A command of an operator. Nodes are named by their text ids.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Operation {
    /// Moves all partitions away from a member, which runs until it is stopped.
    Drain {
        /// The member.
        node: String,
    },
    /// Forgets a dead member.
    Remove {
        /// The member.
        node: String,
    },
    /// Keeps the partition of a symbol at a member.
    Pin {
        /// Table of the symbol.
        table: u16,
        /// The symbol.
        symbol: String,
        /// The member.
        node: String,
    },
    /// Lets the partition of a symbol move again.
    Unpin {
        /// Table of the symbol.
        table: u16,
        /// The symbol.
        symbol: String,
    },
    /// Sets the weight of a member.
    Weight {
        /// The member.
        node: String,
        /// Its new weight.
        weight: u16,
    },
    /// Sets the failure zone of a member.
    Zone {
        /// The member.
        node: String,
        /// The zone, or empty.
        zone: String,
    },
    /// Starts partitions again, empty, whose last copy is lost.
    Recover {
        /// Expected number of such partitions; the command fails if the number differs.
        partitions: u32,
    },
    /// Returns a draining member to service.
    CancelDrain {
        /// The member.
        node: String,
    },
    /// Pauses or continues the balancing.
    Balance {
        /// The new state.
        balancing: Balancing,
    },
    /// Carries out a plan.
    Apply(Box<NamedPlan>),
    /// Cancels a job.
    CancelJob {
        /// The job.
        job: u64,
    },
    /// Returns partitions to the nodes that owned them before a job.
    UndoJob {
        /// The job.
        job: u64,
        /// The operator.
        asked_by: String,
    },
    /// Limits how fast each node sends copies to balance the cluster.
    LimitBalancing {
        /// Bytes per second; zero for no limit.
        bytes_per_s: u64,
    },
    /// Begins a snapshot.
    CreateSnapshot {
        /// A label, which becomes part of the name, or empty.
        label: String,
        /// The base directory on all nodes; empty for that of their configuration.
        directory: String,
        /// The operator.
        asked_by: String,
        /// Time until it is given up, in milliseconds.
        within_ms: u64,
    },
    /// Gives up the running snapshot.
    CancelSnapshot {
        /// The operator.
        asked_by: String,
    },
    /// Changes the declared copies of every partition.
    Copies {
        /// The new number.
        copies: u8,
    },
    /// Makes all nodes keep a journal.
    JournalOn,
    /// Clears the record of losses.
    ClearLosses {
        /// The index of the log up to which the operator has seen them.
        index: u64,
    },
    /// Notes that ticks are restored from a journal, so that feeds do not send them again.
    NoteRestore,
    /// Records that a snapshot which is being restored lacks ticks.
    NoteLoss(zepto_cluster::recovery::losses::InheritedLoss),
    /// A node cannot start, because its control log has decisions that the cluster lacks.
    NoteFork {
        /// Its name.
        node: String,
        /// Its data directory.
        dir: String,
    },
    /// Makes the cluster keep history.
    HistoryOn {
        /// Whether a node has had `[retention]`, so that the replicas must be filled again.
        after_retention: bool,
    },
    /// Gives a table its name. The same definition again changes nothing.
    DefineTable(zepto_core::tables::Table),
}
