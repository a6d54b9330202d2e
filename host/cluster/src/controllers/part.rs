//! The part of one node in a snapshot: what it writes when the leader asks for it.
//!
//! Leadership may change while requests of the leader are on their way. So a request may come late,
//! twice, or from two leaders.

use super::snapshot::Written;
use crate::topology::jobs::JobId;
use crate::topology::snapshots::{Cut, Snapshot, Snapshots};
use serde::{Deserialize, Serialize};
use zepto_abi::{NodeId, PartitionId};
use zepto_core::defect::Defect;
use zepto_core::partitions::Partitions;

/// How far a node is with its part of a snapshot.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PartStage {
    /// The node has a folder, and nothing to write.
    Ready,
    /// The node writes.
    Writing,
    /// All the node's files are on disk.
    Written,
    /// The files and the manifest of this [`round`](super::snapshot::round) are on disk.
    Sealed(u64),
    /// The node cannot take part, for this reason.
    Failed(String),
}

/// What a node tells about its part of a snapshot.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartReport {
    /// The node's snapshot folder. Nodes that share a folder report the same value.
    pub folder: String,
    /// The partitions that the node writes or has written.
    pub partitions: Partitions,
    /// How far the node is.
    pub stage: PartStage,
    /// A digest of its files, once they are written.
    pub files: u64,
    /// Ticks written so far.
    pub ticks: u64,
    /// Ticks to write.
    pub of: u64,
    /// Bytes written so far.
    pub bytes: u64,
}

impl PartReport {
    /// The part of a node that has prepared.
    pub fn new(folder: String) -> Self {
        Self {
            folder,
            partitions: Partitions::default(),
            stage: PartStage::Ready,
            files: 0,
            ticks: 0,
            of: 0,
            bytes: 0,
        }
    }

    /// What a manifest says about the node.
    pub fn written(&self, node: NodeId) -> Written<'_> {
        Written { node, folder: &self.folder, partitions: &self.partitions, files: self.files }
    }

    /// The partitions among `asked` that the node still has to write, with their end sequences.
    pub fn to_write(&self, asked: &Partitions, cut: &Cut) -> Vec<(PartitionId, u64)> {
        if matches!(self.stage, PartStage::Writing | PartStage::Failed(_)) {
            return Vec::new();
        }
        let is_new = |partition: &PartitionId| {
            !self.partitions.contains(*partition) || Defect::PartWrittenTwice.planted()
        };
        let end_of = |partition: PartitionId| cut.ends.get(partition.0 as usize).copied();
        let new = asked.iter().filter(is_new);
        new.filter_map(|partition| Some((partition, end_of(partition)?))).collect()
    }

    /// The node begins to write partitions with about this many ticks.
    pub fn begin(&mut self, partitions: &Partitions, ticks: u64) {
        self.partitions = self.partitions.iter().chain(partitions.iter()).collect();
        self.stage = PartStage::Writing;
        self.of += ticks;
    }

    /// All files are on disk and have this digest, or the disk refused a file.
    pub fn finish(&mut self, written: Result<u64, String>) {
        match written {
            Ok(files) => (self.stage, self.files) = (PartStage::Written, files),
            Err(_) if Defect::RefusedFilesCount.planted() => self.stage = PartStage::Written,
            Err(why) => self.stage = PartStage::Failed(why),
        }
    }

    /// Whether all files are written, so that a manifest may name them.
    pub fn is_written(&self) -> bool {
        matches!(self.stage, PartStage::Written | PartStage::Sealed(_))
    }

    /// The manifest of a round is on disk, or the disk refused it. If the node has begun to write
    /// more meanwhile, the manifest does not cover everything.
    pub fn seal(&mut self, round: u64, sealed: Result<(), String>) {
        if self.is_written() {
            self.stage = match sealed {
                Err(why) if !Defect::RefusedManifestCounts.planted() => PartStage::Failed(why),
                _ => PartStage::Sealed(round),
            };
        }
    }
}

/// The snapshot for which a node prepares when a leader asks for it. `has_earlier` says whether the
/// node still has a part in another snapshot, whose files it has to publish or remove first.
pub fn to_prepare(known: &Snapshots, id: JobId, has_earlier: bool) -> Option<&Snapshot> {
    known.running().filter(|running| running.id == id && !has_earlier)
}

/// When a node cleans up: it publishes or removes the files that its earlier incarnations have
/// left. It does so when it has started, and again when the snapshot has ended that was running
/// then.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CleanUp {
    /// The snapshot that was running at the last cleanup, if any; `None` before the first cleanup.
    last: Option<Option<JobId>>,
}

impl CleanUp {
    /// Whether the node has not cleaned up since it started.
    pub fn is_first(self) -> bool {
        self.last.is_none()
    }

    /// Whether the node has to clean up.
    pub fn is_due(self, known: &Snapshots) -> bool {
        let is_done = Defect::CleansUpOnce.planted() && !self.is_first();
        !is_done && self != Self::done(known)
    }

    /// The node has cleaned up.
    pub fn done(known: &Snapshots) -> Self {
        Self { last: Some(known.running().map(|running| running.id)) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::topology::snapshots::SnapshotStep;
    use crate::topology::{Command, Topology};
    use zepto_core::version::Version;

    fn cut() -> Cut {
        Cut { index: 7, at_ms: 1, is_long: false, ends: vec![3, 4, 5] }
    }

    #[test]
    fn late_requests_write_nothing_twice() {
        let mut part = PartReport::new("f".into());
        let asked: Partitions = "0-1".parse().unwrap();
        assert_eq!(part.to_write(&asked, &cut()), [(PartitionId(0), 3), (PartitionId(1), 4)]);
        part.begin(&asked, 5);
        assert_eq!(part.to_write(&"2".parse().unwrap(), &cut()), [], "one after the other");
        part.stage = PartStage::Written;
        let asked = "1-9".parse().unwrap();
        assert_eq!(part.to_write(&asked, &cut()), [(PartitionId(2), 5)]);
    }

    #[test]
    fn late_manifest_seals_no_unfinished_part() {
        let mut part = PartReport::new("f".into());
        part.begin(&Partitions::all(1), 5);
        part.seal(1, Ok(()));
        assert_eq!(part.stage, PartStage::Writing);
        part.stage = PartStage::Written;
        part.seal(1, Ok(()));
        assert_eq!(part.stage, PartStage::Sealed(1));
        part.seal(2, Err("no space left".into()));
        part.seal(2, Ok(()));
        assert_eq!(part.stage, PartStage::Failed("no space left".into()));
    }

    #[test]
    fn node_cleans_up_after_each_snapshot() {
        let mut topology = Topology::empty();
        topology.apply(1, 0, &Command::Bootstrap { cluster: 7, bits: 1, copies: 1 });
        topology.apply(2, 0, &Command::Upgrade { version: Version::NEWEST });
        let name = "n".to_owned();
        let directory = String::new();
        let asked_by = String::new();
        let begin = SnapshotStep::Begin { name, directory, asked_by, at_ms: 1, deadline_ms: 9 };
        topology.apply(3, 0, &Command::Snapshot(Box::new(begin)));
        let id = JobId(3);
        assert!(to_prepare(&topology.snapshots, id, false).is_some());
        assert_eq!(to_prepare(&topology.snapshots, id, true), None, "the earlier part is not over");
        assert!(CleanUp::default().is_due(&topology.snapshots));
        let cleaned_up = CleanUp::done(&topology.snapshots);
        assert!(!cleaned_up.is_due(&topology.snapshots));
        let abort = SnapshotStep::Abort { id, at_ms: 2, why: String::new() };
        topology.apply(4, 0, &Command::Snapshot(Box::new(abort)));
        assert!(cleaned_up.is_due(&topology.snapshots));
        assert_eq!(to_prepare(&topology.snapshots, id, false), None, "it is not running any more");
    }
}
