//! What a node knows about its snapshots, and which of them it may delete.
//!
//! A node deletes a snapshot by itself only if the log shows that a newer, complete one has its
//! ticks. That a snapshot is newer proves nothing: it may have been made while ticks were missing.

use crate::topology::Placement;
use serde::{Deserialize, Serialize};
use zepto_abi::{NodeId, PartitionId};
use zepto_core::defect::Defect;
use zepto_core::partitions::Partitions;
pub use zepto_core::snapshots::Writer;

/// Stops without a snapshot that a node remembers.
const UNSAVED_MAX: usize = 16;

/// A snapshot in the folder of a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Offer {
    /// The node.
    pub node: NodeId,
    /// The snapshot.
    pub snapshot: String,
    /// The cluster that made it.
    pub cluster: u128,
    /// Index of the log entry of its cut.
    pub index: u64,
    /// The time of the cut: milliseconds since 1970, UTC.
    pub cut_ms: u64,
    /// If a node wrote the snapshot when it stopped: the first sequence of each partition that is
    /// not part of it.
    pub stop: Option<Vec<(PartitionId, u64)>>,
    /// The partitions of the snapshot that this folder has.
    pub partitions: Partitions,
    /// Partitions of the cluster.
    pub of: u32,
}

/// A snapshot that is in the folder of a node, or should be.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Saved {
    /// The name, the cut and the partitions of the snapshot.
    pub offer: Offer,
    /// Its ticks.
    pub ticks: u64,
    /// Whether the cluster made the snapshot by itself, and keeps only the newest ones.
    pub is_scheduled: bool,
    /// See [`Writer`].
    pub writer: Option<Writer>,
    /// Why the snapshot cannot be read just now.
    pub absence: Option<String>,
}

/// Partitions that a node did not save when it stopped, because they had only ticks that were being
/// restored from files. The automatic restore may have ended while it stopped.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Unsaved {
    /// Index of the log at the stop.
    pub index: u64,
    /// The node.
    pub writer: Writer,
    /// The partitions.
    pub partitions: Partitions,
}

/// What a node tells about its folder.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Folder {
    /// Whether the node writes its ticks there when it stops.
    pub saves: bool,
    /// Why the folder, or something in it, cannot be read.
    pub error: Option<String>,
    /// The snapshots.
    pub saved: Vec<Saved>,
    /// See [`Unsaved`].
    pub unsaved: Vec<Unsaved>,
}

/// What a node has put into its folder. It keeps this in its data directory, and so can tell a
/// folder that is not mounted yet from one without snapshots.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Receipts {
    /// The snapshots that the node wrote when it stopped, and its newest other snapshot.
    pub saved: Vec<Saved>,
    /// See [`Unsaved`].
    pub unsaved: Vec<Unsaved>,
}

impl Saved {
    /// Whether a node wrote the snapshot when it stopped.
    pub fn is_stop(&self) -> bool {
        self.offer.stop.is_some()
    }

    /// Whether this node wrote the snapshot when it stopped.
    pub fn is_stop_of(&self, cluster: u128, node: NodeId) -> bool {
        let is_own = self.writer.is_some_and(|writer| writer.node == node);
        is_own && self.is_stop() && self.offer.cluster == cluster
    }

    /// For a snapshot written at a stop: the first sequence of a partition that it lacks.
    pub fn end(&self, partition: PartitionId) -> Option<u64> {
        let ends = self.offer.stop.as_ref()?;
        let place = ends.binary_search_by_key(&partition, |(partition, _)| *partition);
        Some(ends[place.ok()?].1)
    }
}

impl Receipts {
    /// Notes a snapshot that is complete in the folder.
    pub fn add(&mut self, saved: Saved) {
        self.saved.retain(|one| one.is_stop() || saved.is_stop());
        self.saved.push(saved);
    }

    /// Notes partitions that a stop has not saved.
    pub fn add_unsaved(&mut self, unsaved: Unsaved) {
        self.unsaved.push(unsaved);
        self.unsaved.drain(..self.unsaved.len().saturating_sub(UNSAVED_MAX));
    }

    /// Forgets a snapshot. Returns whether it was known.
    pub fn remove(&mut self, name: &str) -> bool {
        let before = self.saved.len();
        self.saved.retain(|one| one.offer.snapshot != name);
        self.saved.len() < before
    }

    /// The snapshots without those stops of a node about which its log proves nothing.
    ///
    /// A data directory that was put back from a copy uses indices and sequences a second time, for
    /// other ticks. It has no receipt for the stops since the copy, and its own next stops seem to
    /// be earlier than those.
    pub fn without_forks(&self, cluster: u128, node: NodeId, saved: &[Saved]) -> Vec<Saved> {
        let is_unknown = |one: &&Saved| {
            one.is_stop_of(cluster, node) && !self.saved.iter().any(|own| own.offer == one.offer)
        };
        let unknown: Vec<&Offer> = saved.iter().filter(is_unknown).map(|one| &one.offer).collect();
        let is_forked = |one: &Offer| {
            unknown.iter().any(|other| other.cut_ms <= one.cut_ms && other.index >= one.index)
        };
        saved.iter().filter(|one| !is_forked(&one.offer)).cloned().collect()
    }

    /// What to tell about a folder in which these snapshots were `found`. `absence` says why an
    /// expected snapshot is not among them.
    pub fn folder(
        &self,
        mut found: Vec<Saved>,
        absence: impl Fn(&str) -> Option<String>,
    ) -> Folder {
        // An operator may have moved a snapshot away, so it is reported as absent only if the
        // folder is empty. A snapshot written at a stop is always needed.
        let is_empty = found.is_empty();
        for expected in self.saved.iter().filter(|one| is_empty || one.is_stop()) {
            let name = &expected.offer.snapshot;
            if !found.iter().any(|one| one.offer.snapshot == *name)
                && !Defect::AbsentFileIsLost.planted()
            {
                found.push(Saved { absence: absence(name), ..expected.clone() });
            }
        }
        Folder { saves: false, error: None, saved: found, unsaved: self.unsaved.clone() }
    }
}

/// The stop snapshots to delete: all their partitions were restored from later files. The restore
/// has read those files completely, so they are known to be intact.
pub fn replaced<'a>(placement: &Placement, saved: &'a [Saved]) -> Vec<&'a Saved> {
    let is_own = |one: &&Saved| one.is_stop() && one.offer.cluster == placement.cluster;
    let stops = || saved.iter().filter(is_own);
    let is_replaced = |one: &&Saved| {
        let index = one.offer.index;
        if Defect::StopDeletesEarlier.planted() {
            return stops().any(|other| other.offer.index > index);
        }
        one.offer.partitions.iter().all(|partition| {
            placement.auto_restores.history(partition).is_some_and(|history| {
                let is_earlier = history.source.is_some_and(|source| index < source);
                history.awaited.is_none() && history.origin <= index && is_earlier
            })
        })
    };
    stops().filter(is_replaced).collect()
}

/// The scheduled snapshots in a folder that are deleted, so that the newest `keep` are left. Those
/// with ticks that the newest one may lack stay besides.
pub fn rotated<'a>(placement: &Placement, found: &'a [Saved], keep: usize) -> Vec<&'a Saved> {
    let partitions = || (0..placement.assignments.len() as u32).map(PartitionId);
    let origin = partitions().map(|partition| placement.origin(partition)).max().unwrap_or(0);
    let began = placement.assignments.iter().map(|one| one.base_epoch.0).max().unwrap_or(0);
    let is_own = |one: &&Saved| one.is_scheduled && one.offer.cluster == placement.cluster;
    let mut own: Vec<&Saved> = found.iter().filter(is_own).collect();
    own.retain(|one| one.offer.index >= origin);
    own.sort_by_key(|one| one.offer.index);
    let has_all = own.last().is_some_and(|newest| newest.offer.index >= began);
    if !has_all || placement.auto_restores.is_running() {
        return Vec::new();
    }
    own.truncate(own.len().saturating_sub(keep.max(1)));
    own
}
