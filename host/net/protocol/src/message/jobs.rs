//! Plans, jobs and loads. Nodes have their text ids here, because people and programs read these
//! messages as JSON.

use serde::{Deserialize, Serialize};
use zepto_cluster::topology::jobs::PlannedMove;
use zepto_core::PartitionId;

/// A plan: what moves, or which nodes leave.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NamedPlan {
    /// Index of the topology that the plan belongs to. The plan is refused once it has changed.
    pub index: u64,
    /// The operator or plugin that made it, or empty.
    pub asked_by: String,
    /// A reason, or empty.
    pub why: String,
    /// Nodes that leave: everything moves away from them.
    pub leave: Vec<String>,
    /// Moves that a node may carry out at a time; zero for the default.
    pub parallel: u16,
    /// The moves.
    pub moves: Vec<NamedMove>,
}

/// A move in a [`NamedPlan`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NamedMove {
    /// The partition.
    pub partition: u32,
    /// Its owner.
    pub from: String,
    /// The node that gets it.
    pub to: String,
    /// What the node gets: `owner` or `copy`.
    pub role: String,
    /// Moves with a higher priority go first.
    pub priority: u32,
    /// Moves of the same group change owners together, or not at all. Zero: no group.
    pub group: u32,
    /// The move begins at this time or later: milliseconds since 1970, UTC.
    pub not_before_ms: u64,
}

/// What moves between nodes, and what has moved.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobsReport {
    /// Whether an operator has paused the balancing.
    pub paused: bool,
    /// Bytes per second that each node may send to balance the cluster; `None` without a limit.
    pub limit_bytes_per_s: Option<u64>,
    /// The jobs, the oldest first.
    pub jobs: Vec<JobReport>,
    /// The moves that have begun, and some of those that are pending.
    pub moves: Vec<MoveReport>,
    /// How fast nodes send copies now.
    pub senders: Vec<SenderReport>,
}

/// A job.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobReport {
    /// Its id.
    pub id: u64,
    /// `balance`, `plan`, `undo`, `leave` or `refill`.
    pub kind: String,
    /// What it does.
    pub purpose: String,
    /// Why, or empty.
    pub reason: String,
    /// The operator or plugin that asked for it; empty if the cluster began it.
    pub asked_by: String,
    /// `RUNNING`, `PAUSED`, `DONE`, `FAILED` or `CANCELLED`.
    pub state: String,
    /// Moves, or partitions to take care of.
    pub total: u64,
    /// The moves or partitions that are done.
    pub done: u64,
    /// The moves or partitions that have failed for good.
    pub failed: u64,
    /// The last reason why a move failed, or empty.
    pub error: String,
    /// When it began: milliseconds since 1970, UTC; `None` if that is not known yet.
    pub begun_ms: Option<u64>,
    /// When it ended.
    pub ended_ms: Option<u64>,
    /// An estimate of the seconds that are left, from its speed so far.
    pub left_s: Option<u64>,
}

impl JobsReport {
    /// The last job that was to balance the nodes, if moves of it have failed, and no plan of an
    /// operator has followed.
    pub fn failed_balancing(&self) -> Option<&JobReport> {
        let places = |job: &&JobReport| matches!(&*job.kind, "balance" | "plan" | "undo");
        let last = self.jobs.iter().filter(places).max_by_key(|job| job.id)?;
        (last.kind == "balance" && last.failed > 0).then_some(last)
    }
}

impl JobReport {
    /// Whether it moves everything away from nodes that leave.
    pub fn is_leave(&self) -> bool {
        self.kind == "leave"
    }
}

/// A move that is not done.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MoveReport {
    /// Its job; `None` for what a node does without a list of moves.
    pub job: Option<u64>,
    /// The partition.
    pub partition: u32,
    /// Its owner.
    pub from: String,
    /// The node that gets it.
    pub to: String,
    /// `PENDING`, `DUAL_WRITE`, `COPYING`, `COMPLETE` or `NO_ROOM`.
    pub stage: String,
    /// Ticks that were sent.
    pub ticks: u64,
    /// Ticks to send.
    pub of: u64,
    /// Attempts that have failed.
    pub failures: u8,
    /// Why the last attempt failed, or empty.
    pub error: String,
}

/// A node that sends copies.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SenderReport {
    /// The node.
    pub node: String,
    /// Bytes of earlier ticks per second.
    pub bytes_per_s: u64,
}

/// The load of a node, as it measures it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeLoad {
    /// Bytes of all ticks that it holds, copies included.
    pub used_bytes: u64,
    /// Bytes that it may hold.
    pub capacity_bytes: u64,
    /// The partitions that it owns.
    pub partitions: Vec<PartitionLoad>,
}

/// The load of a partition, as its owner measures it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartitionLoad {
    /// The partition.
    pub partition: PartitionId,
    /// Ticks that arrive per second.
    pub ticks_per_s: u64,
    /// Ticks that it holds.
    pub ticks: u64,
    /// Bytes of these ticks in memory.
    pub bytes: u64,
    /// Its busiest symbols, the busiest first.
    pub symbols: Vec<SymbolLoad>,
}

/// The load of a symbol.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SymbolLoad {
    /// Its table.
    pub table: u16,
    /// Its name.
    pub symbol: String,
    /// Ticks that arrive per second.
    pub ticks_per_s: u64,
}

/// What the running jobs will still do, and what keeps the strategy from being asked.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outlook {
    /// The moves that are not done, if a strategy or an operator has chosen them. `None` if the
    /// built-in policy decides.
    pub moves: Option<Vec<PlannedMove>>,
    /// The jobs with moves that wait for their time.
    pub waiting: Vec<Waiting>,
    /// Why the strategy is not asked and what to do, or empty.
    pub suspended: String,
    /// A message that the strategy has not decided about the last change and where to look, or
    /// empty.
    pub undecided: String,
}

/// The moves of a job that wait for their time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Waiting {
    /// The job.
    pub job: u64,
    /// The number of waiting moves.
    pub moves: u64,
    /// When the first of them may begin: milliseconds since 1970, UTC.
    pub until_ms: u64,
}
