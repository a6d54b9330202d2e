//! Messages about losses and disks.

use serde::{Deserialize, Serialize};
use zepto_cluster::recovery::Forecast;
use zepto_cluster::recovery::disks::DiskReport;
use zepto_cluster::recovery::fork::Fork;
use zepto_cluster::recovery::losses::Loss;
use zepto_cluster::topology::deletions::Selector;

/// What a member knows about losses and disks.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecoveryReport {
    /// The index of the log that the member has applied.
    pub index: u64,
    /// The cluster has 2^bits partitions.
    pub bits: u8,
    /// The losses that the member reports, the newest first.
    pub losses: Vec<Loss>,
    /// The disks that need an operator, with the names of their nodes.
    pub disks: Vec<(String, DiskReport)>,
    /// What `recover` would do now.
    pub forecast: Forecast,
    /// When ticks were last restored from a journal, as an index; zero once the losses are cleared.
    pub restored: u64,
}

/// The deletions that the log remembers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct KnownDeletions {
    /// Each with the index of its entry.
    pub list: Vec<(u64, Selector)>,
    /// Index of the last deletion that the log has forgotten, or zero.
    pub forgotten: u64,
}

/// What a client knows of the control log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlacementRequest {
    /// The index of its view.
    pub after: u64,
    /// How long the node may wait for a later view.
    pub wait_ms: u32,
    /// The number of forks that the client knows.
    pub forks: u32,
}

/// The forks of a control log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Forks {
    /// The id of its cluster.
    pub cluster: u128,
    /// The oldest first.
    pub all: Vec<Fork>,
}
