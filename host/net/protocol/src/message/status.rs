//! The status of a node: its counters, and what it knows about the cluster.

use core::time::Duration;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use zepto_cluster::topology::MemberState;
use zepto_core::counters;
pub use zepto_core::counters::ShardCounters;
use zepto_core::text::counted;
use zepto_core::{Incarnation, NodeId};
pub use zepto_rpc::{BudgetCounters, PeerCounters, ServerCounters};
use zepto_store::StoreCounters;

/// What a node reports about itself and the other members.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Status {
    /// Text id of the node.
    pub name: String,
    /// Id of the node; zero before it has joined.
    pub node: NodeId,
    /// Incarnation of the node.
    pub incarnation: Incarnation,
    /// The cluster, in hexadecimal.
    pub cluster: String,
    /// Version of the program.
    pub version: String,
    /// Whether the node leads the log.
    pub leader: bool,
    /// Index of the installed topology.
    pub topology_index: u64,
    /// Hash of the installed topology.
    pub topology_hash: u64,
    /// Declared number of copies.
    pub copies: u8,
    /// Partitions of the cluster.
    pub partitions: u32,
    /// Partitions without a copy on a running member.
    pub offline: u32,
    /// Partitions with fewer in-sync copies than declared.
    pub short_of_copies: u32,
    /// Partitions that move to another owner, or have a copy that moves.
    pub moving: u32,
    /// Symbols of the cluster.
    pub symbols: u32,
    /// Name of the transport: `shm` or `ucx`.
    pub transport: String,
    /// More about the transport: versions, lanes in use, changes to the process.
    pub transport_notes: Vec<String>,
    /// Every member.
    pub members: Vec<MemberStatus>,
    /// The store of the node.
    pub store: StoreCounters,
    /// The shards of the node.
    pub shards: Vec<ShardCounters>,
    /// Most bytes that its ticks may use.
    pub store_limit_bytes: u64,
    /// Heartbeats.
    pub heartbeats: HeartbeatCounters,
    /// The control log.
    pub log: LogCounters,
    /// Nodes that the node sends requests to, by address.
    pub peers: Vec<PeerCounters>,
    /// Requests that the node receives, in total.
    pub server: ServerCounters,
    /// Why the node is not ready; `None` if it is ready.
    pub not_ready: Option<String>,
    /// Time since the process started, in milliseconds.
    pub uptime_ms: u64,
    /// The plugins of the node.
    pub plugins: Vec<PluginStatus>,
}

/// A plugin of a node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PluginStatus {
    /// Its name on this node.
    pub name: String,
    /// State: starting, running, probation, restarting, failed, stopped; suspended for a strategy,
    /// and [`Self::FAILING`].
    pub state: String,
    /// Its own name and version.
    pub version: String,
    /// Purposes: discovery, migration_strategy, snapshot_hooks.
    pub kinds: Vec<String>,
    /// `wasm` or `native`.
    pub target: String,
    /// Its file.
    pub file: String,
    /// Hash of the file.
    pub sha256: String,
    /// Events delivered.
    pub events: u64,
    /// Instances that failed.
    pub faults: u64,
    /// Calls and answers that were refused.
    pub refused: u64,
    /// Starts after a fault.
    pub restarts: u64,
    /// New versions that were rolled back.
    pub rollbacks: u64,
    /// Why it is not running, the snapshots that wait for it, or its last message.
    pub last_error: String,
    /// Number of other nodes that it has found, if it is for discovery.
    pub nodes: Option<u32>,
    /// Age of its last valid answer, in milliseconds.
    pub answer_age_ms: Option<u64>,
    /// Nodes that would be removed by an answer that waits for approval.
    pub held: Option<u32>,
}

impl PluginStatus {
    /// The state of a hook that has failed at a snapshot, and still needs it.
    pub const FAILING: &str = "failing";
    /// Other nodes read these words, so they must not change within a protocol.
    const NOT_UPLOADED: &str = " not uploaded yet";

    /// Whether it has snapshot hooks.
    pub fn is_hook(&self) -> bool {
        self.kinds.iter().any(|kind| kind == "snapshot_hooks")
    }

    /// The `last_error` of a hook for which snapshots wait, with its failure at one of them.
    pub fn backlog_text(snapshots: u64, why: Option<&str>) -> String {
        let why = why.map(|why| format!(": {why}")).unwrap_or_default();
        counted(snapshots, "snapshot") + Self::NOT_UPLOADED + &why
    }

    /// Reads the first line of [`Self::backlog_text`]; `None` if no snapshot waits.
    pub fn backlog(&self) -> Option<(u64, Option<&str>)> {
        let (snapshots, why) = self.last_error.lines().next()?.split_once(Self::NOT_UPLOADED)?;
        let number = snapshots.split_once(" snapshot")?.0.replace(',', "");
        Some((number.parse().ok()?, why.strip_prefix(": ")))
    }
}

/// A member as one node sees it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberStatus {
    /// Text id.
    pub name: String,
    /// Numeric id.
    pub node: NodeId,
    /// Incarnation.
    pub incarnation: Incarnation,
    /// State in the control log.
    pub state: MemberState,
    /// Whether the answering node suspects it.
    pub suspect: bool,
    /// Silence in milliseconds, as the answering node sees it; `None` for itself.
    pub silent_ms: Option<u64>,
    /// Address.
    pub address: String,
    /// Partitions that it owns.
    pub partitions: u32,
    /// Partitions of which it has an in-sync copy, including those that it owns.
    pub copies: u32,
    /// Partitions of which it is getting a copy.
    pub filling: u32,
    /// Weight.
    pub weight: u16,
    /// Failure zone, or empty.
    pub zone: String,
    /// Whether it votes in the control log.
    pub votes: bool,
}

counters! {
    /// The heartbeats of one node since it started.
    #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
    pub struct HeartbeatCounters {
        /// Heartbeats sent, one for each member and interval
        pub sent: u64 = Counter "zepto_heartbeats_sent",
        /// Heartbeats that the system did not send
        pub unsent: u64 = Counter "zepto_heartbeats_unsent",
        /// Intervals without heartbeats, because a thread of this node made no progress
        pub held_back: u64 = Counter "zepto_heartbeats_held_back",
        /// Valid heartbeats of members
        pub heard: u64 = Counter "zepto_heartbeats_heard",
        /// Packets that are no heartbeats
        pub malformed: u64,
        /// Packets with a missing or wrong authentication code
        pub unauthenticated: u64,
        /// Heartbeats of nodes that are no members
        pub stranger: u64,
        /// Heartbeats of another incarnation than the one in the control log
        pub other_incarnation: u64,
        /// Heartbeats with an old number: replayed, duplicated or late
        pub replayed: u64,
    }
}

counters! {
    /// The control log as one node sees it.
    #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
    pub struct LogCounters {
        /// Index of the last applied entry; equal on all nodes once nothing changes
        pub applied_index: u64 = Gauge "zepto_control_log_applied_index",
        /// Durable transactions of the control log on this node
        pub transactions: u64 = Counter "zepto_control_log_transactions",
        /// Term of the control log; it grows only with elections
        pub term: u64 = Gauge "zepto_control_log_term",
        /// Nodes that vote on the control log
        pub voters: u32 = Gauge "zepto_control_log_voters",
        /// 1 while this node knows a leader; without a leader nothing can be decided
        pub has_leader: bool = Gauge "zepto_control_log_has_leader",
        /// Messages about the control log without a usable answer
        pub calls_failed: u64 = Counter "zepto_control_log_calls_failed",
    }
}

/// What a node has done in the last minutes, and with which program and grants.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Activity {
    /// Its counters, the oldest first. The last sample is of now.
    pub samples: Vec<ActivitySample>,
    /// By reason: the ticks that the node has refused since the first sample.
    pub refusals: BTreeMap<String, u64>,
    /// By plugin: its grants.
    pub grants: BTreeMap<String, Vec<String>>,
    /// The commit that its program was built from, if it is known.
    pub commit: Option<String>,
}

impl Activity {
    /// Time between two samples.
    pub const SAMPLE_EVERY: Duration = Duration::from_secs(2);
    /// The samples reach at least this many intervals back, or to the start of the node.
    pub const SAMPLES: usize = 150;
}

/// The counters of a node at one time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ActivitySample {
    /// The age of the sample, in milliseconds.
    pub age_ms: u32,
    /// Ticks that the node has appended as owner.
    pub appended: u64,
    /// Ticks that the node has refused, also those that their producer sends again.
    pub refused: u64,
}

/// Partitions that began empty again, because no copy of their ticks was left.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Emptied {
    /// When the reporting node learned of it, in milliseconds since 1970.
    pub at_ms: u64,
    /// The node that had the last copies, or several, separated by commas.
    pub node: String,
    /// Number of partitions.
    pub partitions: u32,
    /// Their ticks when the reporting node last counted them, if it has.
    pub ticks: Option<u64>,
}

/// Acknowledged ticks that answers may lack, although all owners answer.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Gaps {
    /// The losses whose ticks are not all restored automatically, the newest first, until an
    /// operator clears them. Without a journal, only those of the last day.
    pub lost: Vec<Emptied>,
    /// Number of partitions whose ticks are still being restored from snapshots.
    pub returning: u32,
    /// Changes whenever a partition begins empty again; zero for an unknown symbol. If it changes
    /// during a query, the answer may lack ticks, even if all have returned since.
    pub generation: u64,
}

/// A status with its losses, as one JSON object. The client's `Report` adds the diagnosis.
#[derive(Debug, Serialize)]
pub struct StatusWithLosses<'a> {
    /// The status.
    #[serde(flatten)]
    pub status: &'a Status,
    /// The last partitions that began empty again, the newest first.
    pub emptied: Vec<Emptied>,
    /// The ticks that answers may lack.
    pub gaps: Gaps,
}

/// A member of one cluster that runs in another one, at the same address.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SecondCluster {
    /// The text id of the member.
    pub node: String,
    /// Its address.
    pub address: String,
    /// The cluster that misses the member.
    pub first: u128,
    /// The cluster that the member runs in.
    pub second: u128,
    /// The address of a running member of the first cluster.
    pub seed: String,
}
