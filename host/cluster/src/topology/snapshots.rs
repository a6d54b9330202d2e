//! Snapshots: which ones there were, and how far the running one is.
//!
//! A snapshot has two phases. First the nodes prepare, the log fixes a *cut*, and nodes write the
//! ticks below it. Then one entry makes the snapshot complete, or gives it up. So it has the same
//! end on every node, even if some of them die meanwhile.

use super::feeds::FeedPosition;
use super::jobs::JobId;
use super::restores::{RestoreStep, Restores};
use super::{Event, Placement, Refused, Topology};
use crate::replay::EarlierVersions;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use zepto_abi::PartitionId;
use zepto_core::limits::{JOB_TEXT_BYTES_MAX, SNAPSHOTS_KEPT_MAX};
use zepto_core::snapshots::Header;
use zepto_core::version::Version;

/// Why no snapshot is made during an automatic restore.
pub const RETURNING: &str = "ticks are returning, and a snapshot would lack them; \
                             `zepto-host status` shows how far they are";

/// A snapshot, as the log knows it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Snapshot {
    /// Its id.
    pub id: JobId,
    /// Its name, also that of its directory.
    pub name: String,
    /// The base directory; empty for that of each node's configuration.
    pub directory: String,
    /// The operator who asked for it; empty if the cluster began it by itself.
    pub asked_by: String,
    /// When it began: milliseconds since 1970, UTC.
    pub begun_ms: u64,
    /// When the snapshot is given up.
    pub deadline_ms: u64,
    /// How far it is.
    pub stage: Stage,
    /// While it is running: how far feeds were when it began. All rows before are part of it.
    pub feeds: Vec<FeedPosition>,
}

/// How far a snapshot is.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Stage {
    /// The nodes prepare, and the owners are asked how far they are.
    Preparing,
    /// Nodes write what is below the cut.
    Writing(Cut),
    /// It is complete.
    Complete {
        /// When the snapshot was completed.
        at_ms: u64,
        /// See [`Cut::at_ms`].
        cut_ms: u64,
        /// Its ticks.
        ticks: u64,
        /// Bytes of its files, copies included.
        bytes: u64,
    },
    /// It was given up, and does not exist.
    Aborted {
        /// When the snapshot was given up.
        at_ms: u64,
        /// Why the snapshot was given up.
        why: String,
    },
}

/// What belongs to a snapshot: of each partition, the ticks below a sequence.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cut {
    /// Index of the entry that fixed it.
    pub index: u64,
    /// When: milliseconds since 1970, UTC.
    pub at_ms: u64,
    /// Whether a price or a size has more than 18 digits.
    pub is_long: bool,
    /// By partition, the first sequence that does not belong to the snapshot.
    pub ends: Vec<u64>,
}

/// A step of a snapshot, as an entry of the log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SnapshotStep {
    /// Begins a snapshot, unless another one is running.
    Begin {
        /// See [`Snapshot::name`].
        name: String,
        /// See [`Snapshot::directory`].
        directory: String,
        /// See [`Snapshot::asked_by`].
        asked_by: String,
        /// The time of the proposal: milliseconds since 1970, UTC.
        at_ms: u64,
        /// See [`Snapshot::deadline_ms`].
        deadline_ms: u64,
    },
    /// Fixes the cut.
    Cut {
        /// The snapshot.
        id: JobId,
        /// The time of the proposal.
        at_ms: u64,
        /// See [`Cut::is_long`].
        is_long: bool,
        /// See [`Cut::ends`].
        ends: Vec<u64>,
    },
    /// Makes the snapshot complete: every node has its files and the manifest on disk.
    Commit {
        /// The snapshot.
        id: JobId,
        /// The time of the proposal.
        at_ms: u64,
        /// Its ticks.
        ticks: u64,
        /// Bytes of its files.
        bytes: u64,
    },
    /// Gives the snapshot up.
    Abort {
        /// The snapshot.
        id: JobId,
        /// The time of the proposal.
        at_ms: u64,
        /// Why the snapshot was given up.
        why: String,
    },
    /// A step of an automatic restore, in a cluster of an older version.
    Restore(RestoreStep),
}

/// The last snapshots, and what was restored by itself.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Snapshots {
    list: Vec<Snapshot>,
    /// The record of automatic restores.
    pub restores: Restores,
}

impl Snapshot {
    /// What its manifest takes from the log. `None` unless its files are being written.
    pub fn header(&self) -> Option<Header<'_>> {
        let Stage::Writing(cut) = &self.stage else { return None };
        Some(Header {
            name: &self.name,
            is_scheduled: self.asked_by.is_empty(),
            index: cut.index,
            cut_ms: cut.at_ms,
            feeds: &self.feeds,
        })
    }

    /// Whether the snapshot is neither complete nor given up.
    pub fn is_running(&self) -> bool {
        matches!(self.stage, Stage::Preparing | Stage::Writing(_))
    }
}

impl Snapshots {
    /// All snapshots that the log remembers, the oldest first.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = &Snapshot> {
        self.list.iter()
    }

    /// The snapshot that is running.
    pub fn running(&self) -> Option<&Snapshot> {
        self.list.last().filter(|snapshot| snapshot.is_running())
    }

    /// The snapshot with an id.
    pub fn get(&self, id: JobId) -> Option<&Snapshot> {
        self.list.iter().find(|snapshot| snapshot.id == id)
    }

    /// The last snapshot with a name.
    pub fn named(&self, name: &str) -> Option<&Snapshot> {
        self.list.iter().rev().find(|snapshot| snapshot.name == name)
    }

    /// Whether a snapshot has ended, so that its files can be published or removed. An unknown name
    /// may be that of a newer snapshot, unless this node has applied the whole log (`is_current`).
    pub fn has_ended(&self, name: &str, is_current: bool) -> bool {
        self.named(name).map_or(is_current, |snapshot| !snapshot.is_running())
    }

    /// Checks the rules that snapshots from outside may break.
    ///
    /// # Errors
    /// The broken rule.
    pub fn check(&self, placement: &Placement) -> Result<(), &'static str> {
        if self.list.windows(2).any(|pair| pair[0].id >= pair[1].id) {
            return Err("snapshots are not ordered");
        }
        let is_valid = |snapshot: &Snapshot| match &snapshot.stage {
            Stage::Writing(cut) => cut.ends.len() == placement.assignments.len(),
            _ => true,
        };
        if self.list.iter().all(is_valid) { Ok(()) } else { Err("a cut has other partitions") }
    }

    fn running_mut(&mut self, id: JobId) -> Result<&mut Snapshot, Refused> {
        let last = self.list.last_mut().filter(|last| last.id == id && last.is_running());
        last.ok_or_else(|| Refused::Invalid(format!("snapshot {id} is not running")))
    }
}

impl Topology {
    pub(super) fn snapshot(
        &mut self,
        index: u64,
        step: &SnapshotStep,
    ) -> Result<Vec<Event>, Refused> {
        let invalid = |text: &str| Err(Refused::Invalid(text.to_owned()));
        let snapshots = Arc::make_mut(&mut self.snapshots);
        match step {
            SnapshotStep::Begin { name, directory, asked_by, at_ms, deadline_ms } => {
                if [name, asked_by].iter().any(|text| text.len() > JOB_TEXT_BYTES_MAX)
                    || directory.len() > 16 * JOB_TEXT_BYTES_MAX
                {
                    return invalid("a text of the snapshot is too long");
                }
                if let Some(running) = snapshots.running() {
                    return Err(Refused::Invalid(format!(
                        "snapshot {} is being written; wait for it, or cancel it",
                        running.name
                    )));
                }
                if self.placement.auto_restores.closed().next().is_some() {
                    return invalid(RETURNING);
                }
                if snapshots.named(name).is_some() {
                    return Err(Refused::Invalid(format!("there is a snapshot {name} already")));
                }
                let placement = &self.placement;
                let is_kept =
                    |feed: &&FeedPosition| !placement.has_histories() || placement.has_rows(feed);
                snapshots.list.push(Snapshot {
                    id: JobId(index),
                    name: name.clone(),
                    directory: directory.clone(),
                    asked_by: asked_by.clone(),
                    begun_ms: *at_ms,
                    deadline_ms: *deadline_ms,
                    stage: Stage::Preparing,
                    feeds: if self.version >= Version::WRITERS {
                        self.feeds.for_snapshot(placement)
                    } else {
                        self.feeds.iter().filter(is_kept).copied().collect()
                    },
                });
                let surplus = snapshots.list.len().saturating_sub(SNAPSHOTS_KEPT_MAX);
                snapshots.list.drain(..surplus);
                Ok(vec![Event::SnapshotBegan(name.clone())])
            }
            SnapshotStep::Cut { id, at_ms, is_long, ends } => {
                let snapshot = snapshots.running_mut(*id)?;
                if snapshot.stage != Stage::Preparing {
                    return invalid("the snapshot has a cut already");
                }
                let assignments = &self.placement.assignments;
                if ends.len() != assignments.len() {
                    return invalid("the cut has another number of partitions");
                }
                // The sequences of a partition begin again when it is emptied.
                let emptied = assignments.iter().position(|a| a.base_epoch.0 > id.0);
                if let Some(partition) = emptied.map(|partition| PartitionId(partition as u32)) {
                    let epoch = assignments[partition.0 as usize].epoch;
                    return Err(Refused::Changed { partition, epoch });
                }
                let at_ms = *at_ms;
                let is_long = *is_long;
                let ends = ends.clone();
                snapshot.stage = Stage::Writing(Cut { index, at_ms, is_long, ends });
                Ok(Vec::new())
            }
            SnapshotStep::Commit { id, at_ms, ticks, bytes } => {
                let snapshot = snapshots.running_mut(*id)?;
                let Stage::Writing(Cut { at_ms: cut_ms, .. }) = snapshot.stage else {
                    return invalid("the snapshot has no cut yet");
                };
                let at_ms = *at_ms;
                let ticks = *ticks;
                let bytes = *bytes;
                snapshot.stage = Stage::Complete { at_ms, cut_ms, ticks, bytes };
                snapshot.feeds.clear();
                Ok(vec![Event::SnapshotComplete(snapshot.name.clone(), ticks)])
            }
            SnapshotStep::Abort { id, at_ms, why } => {
                let snapshot = snapshots.running_mut(*id)?;
                let why: String = why.chars().take(JOB_TEXT_BYTES_MAX).collect();
                snapshot.stage = Stage::Aborted { at_ms: *at_ms, why: why.clone() };
                snapshot.feeds.clear();
                Ok(vec![Event::SnapshotAborted(snapshot.name.clone(), why)])
            }
            SnapshotStep::Restore(step) => self.restore(index, step),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::topology::{Applied, Command};

    fn apply(topology: &mut Topology, step: SnapshotStep) -> Result<(), Refused> {
        let command = Command::Snapshot(Box::new(step));
        match topology.apply(topology.placement.index + 1, 1, &command) {
            Applied::Changed(_) => Ok(()),
            Applied::Refused(why) => Err(why),
        }
    }

    fn begin(name: &str) -> SnapshotStep {
        let name = name.into();
        SnapshotStep::Begin {
            name,
            directory: String::new(),
            asked_by: String::new(),
            at_ms: 1,
            deadline_ms: 9,
        }
    }

    #[test]
    fn only_one_snapshot_runs() {
        let mut topology = Topology::empty();
        topology.apply(1, 0, &Command::Bootstrap { cluster: 7, bits: 1, copies: 1 });
        topology.apply(2, 0, &Command::Upgrade { version: Version::SNAPSHOTS });
        apply(&mut topology, begin("x")).unwrap();
        let id = JobId(topology.placement.index);
        let busy = apply(&mut topology, begin("y")).unwrap_err().to_string();
        assert!(busy.contains("snapshot x is being written"), "{busy}");
        let commit = SnapshotStep::Commit { id, at_ms: 3, ticks: 5, bytes: 6 };
        assert!(
            apply(&mut topology, commit.clone()).unwrap_err().to_string().contains("no cut yet")
        );
        let cut = |ends| SnapshotStep::Cut { id, at_ms: 2, is_long: false, ends };
        assert!(
            apply(&mut topology, cut(vec![1]))
                .unwrap_err()
                .to_string()
                .contains("number of partitions")
        );
        apply(&mut topology, cut(vec![1, 8])).unwrap();
        assert!(
            apply(&mut topology, cut(vec![1, 9]))
                .unwrap_err()
                .to_string()
                .contains("a cut already")
        );
        assert_eq!(topology.check(), Ok(()));
        apply(&mut topology, commit.clone()).unwrap();
        assert!(apply(&mut topology, commit).unwrap_err().to_string().contains("not running"));
        assert!(apply(&mut topology, begin("x")).unwrap_err().to_string().contains("already"));
        apply(&mut topology, begin("y")).unwrap();
        let last = JobId(topology.placement.index);
        let abort = |id| SnapshotStep::Abort { id, at_ms: 4, why: "w".into() };
        assert!(apply(&mut topology, abort(id)).is_err(), "a late one of the first snapshot");
        apply(&mut topology, abort(last)).unwrap();
        assert_eq!(topology.snapshots.running(), None);
    }
}
