//! Snapshots: what their leader asks of the nodes, and what operators read.

use serde::{Deserialize, Serialize};
use zepto_cluster::controllers::part::PartReport;
use zepto_cluster::recovery::files::Folder;
use zepto_core::PartitionId;
use zepto_core::partitions::Partitions;

/// A request about snapshots.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SnapshotRequest {
    /// All snapshots of the cluster, and how far the running one is.
    List,
    /// How far the node is with its part.
    Part {
        /// The snapshot.
        id: u64,
    },
    /// The node prepares its part.
    Prepare {
        /// The snapshot.
        id: u64,
    },
    /// How far the partitions are that the node owns.
    Ends {
        /// The snapshot.
        id: u64,
    },
    /// The node writes partitions.
    Write {
        /// The snapshot.
        id: u64,
        /// Index of the entry with the cut.
        cut: u64,
        /// The partitions.
        partitions: Partitions,
    },
    /// The files that the node has written.
    Files {
        /// The snapshot.
        id: u64,
    },
    /// The node writes the manifest.
    Seal {
        /// The snapshot.
        id: u64,
        /// Identifies what the manifest is about.
        round: u64,
        /// The manifest, in JSON.
        #[serde(with = "serde_bytes")]
        manifest: Vec<u8>,
    },
    /// Whether the node's snapshot hook lets the ticks of a snapshot be restored.
    MayRestore {
        /// The snapshot.
        name: String,
        /// Its directory where it is read.
        path: String,
        /// Its ticks.
        ticks: u64,
        /// Bytes of its files.
        bytes: u64,
    },
    /// The node removes a snapshot from its folder.
    Delete {
        /// Its name.
        name: String,
    },
    /// What the node has in its folder, and should have.
    Folder,
    /// Cancels the automatic restore, and gives up the ticks that are not restored yet.
    CancelReturn {
        /// The operator.
        asked_by: String,
    },
    /// What is left of the snapshots in the folders of the node.
    Parts,
}

/// The answer to a [`SnapshotRequest`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SnapshotAnswer {
    /// To [`SnapshotRequest::List`]: the oldest first.
    List(SnapshotList),
    /// To [`SnapshotRequest::Part`], `Prepare`, `Write` and `Seal`; `None` if the node does not
    /// take part.
    Part(Option<PartReport>),
    /// To [`SnapshotRequest::Ends`].
    Ends {
        /// The first sequence of each partition that is not readable yet.
        ends: Vec<(PartitionId, u64)>,
        /// Whether a price or a size below `ends` has more than 18 digits.
        is_long: bool,
    },
    /// To [`SnapshotRequest::Files`].
    Files {
        /// What the manifest says about the node, in JSON.
        #[serde(with = "serde_bytes")]
        part: Vec<u8>,
        /// Ticks of each partition that has any.
        ticks: Vec<(PartitionId, u64)>,
    },
    /// To [`SnapshotRequest::MayRestore`]. A veto is a refusal.
    MayRestore,
    /// To [`SnapshotRequest::Delete`]: whether there was one.
    Deleted(bool),
    /// To [`SnapshotRequest::Folder`].
    Folder(Folder),
    /// To [`SnapshotRequest::CancelReturn`].
    Cancelled {
        /// Index of a log entry after the end of the automatic restore.
        index: u64,
    },
    /// To [`SnapshotRequest::Parts`].
    Parts(Vec<SnapshotParts>),
}

/// What a folder has of a snapshot.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotParts {
    /// The snapshot.
    pub snapshot: StoredSnapshot,
    /// The partitions of which the folder lacks a file, or never had any.
    pub lacking: Partitions,
}

/// The snapshots of a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotList {
    /// The snapshots.
    pub snapshots: Vec<SnapshotReport>,
    /// The record of automatic restores.
    pub restores: Vec<RestoreReport>,
}

impl SnapshotList {
    /// The list with the [states for people](SnapshotReport::shown_state).
    #[must_use]
    pub fn with_shown_states(mut self) -> Self {
        self.snapshots.iter_mut().for_each(|it| it.state = it.shown_state().to_owned());
        self
    }
}

/// A complete snapshot in the folder of a node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredSnapshot {
    /// Its name.
    pub name: String,
    /// The time of the cut: milliseconds since 1970, UTC.
    pub cut_ms: u64,
    /// Its ticks.
    pub ticks: u64,
    /// Bytes of its files, copies included.
    pub bytes: u64,
    /// Its directory on the node.
    pub path: String,
    /// Whether the node wrote the snapshot when it stopped.
    pub is_stop: bool,
}

/// One node's part of an automatic restore.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestoreReport {
    /// The node; empty for the partitions that have none yet.
    pub node: String,
    /// The snapshot; empty for the partitions that have none yet.
    pub snapshot: String,
    /// When the snapshot was cut: milliseconds since 1970, UTC.
    pub cut_ms: u64,
    /// Whether the snapshot is from an orderly stop, so that nothing is missing.
    pub is_whole: bool,
    /// When the automatic restore began.
    pub begun_ms: u64,
    /// Number of partitions.
    pub partitions: u32,
    /// `RUNNING`, `COMPLETE` or `FAILED`.
    pub state: String,
    /// The number of restored ticks, once the restore is complete.
    pub ticks: u64,
    /// Why ticks are missing, what a running restore waits for, or empty.
    pub error: String,
}

impl RestoreReport {
    /// Whether the restore is still running.
    pub fn is_running(&self) -> bool {
        self.state == "RUNNING"
    }

    /// Whether the restore has failed for good.
    pub fn has_failed(&self) -> bool {
        self.state == "FAILED"
    }
}

/// A snapshot.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotReport {
    /// Its id; `None` if the control log has forgotten it.
    pub id: Option<u64>,
    /// Its name.
    pub name: String,
    /// `PREPARING`, `WRITING`, `COMPLETE` or `ABORTED`.
    pub state: String,
    /// Why it was given up, what it has lost since it was completed, or empty.
    pub error: String,
    /// The operator who asked for it; empty if the cluster began it by itself.
    pub asked_by: String,
    /// When it began: milliseconds since 1970, UTC.
    pub begun_ms: Option<u64>,
    /// The time of the cut.
    pub cut_ms: Option<u64>,
    /// When it ended.
    pub ended_ms: Option<u64>,
    /// Its ticks, or how many were written so far, copies included.
    pub ticks: u64,
    /// Ticks to write, copies included; `None` if it is not running.
    pub of: Option<u64>,
    /// Bytes of its files so far, copies included.
    pub bytes: u64,
    /// The nodes that have it, and its directory on each.
    pub stored: Vec<(String, String)>,
}

impl SnapshotReport {
    /// Whether the snapshot has all ticks of the cluster. What one node wrote at its stop has not.
    pub fn is_complete(&self) -> bool {
        self.state == "COMPLETE"
    }

    /// Whether the snapshot was completed, and no node that answers has it any more.
    pub fn is_deleted(&self) -> bool {
        self.is_complete() && self.stored.is_empty()
    }

    /// Its state for people, which may also be `DELETED` or `INCOMPLETE`.
    pub fn shown_state(&self) -> &str {
        match self.is_complete() {
            true if self.is_deleted() => "DELETED",
            true if !self.has_all_parts() => "INCOMPLETE",
            _ => &self.state,
        }
    }

    /// Whether the snapshot was completed, and the nodes that answer still have files of all
    /// partitions.
    pub fn has_all_parts(&self) -> bool {
        self.is_complete() && !self.is_deleted() && self.error.is_empty()
    }

    /// Whether the snapshot was given up.
    pub fn is_aborted(&self) -> bool {
        self.state == "ABORTED"
    }
}
