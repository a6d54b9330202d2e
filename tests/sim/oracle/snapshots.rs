//! A snapshot is complete and exact, or invisible. It has every tick that was acknowledged before
//! the log began it, exactly once, and none that was sent after its cut. The folders of the nodes
//! that run have all its partitions. Of a snapshot that was given up, no file is left.

use super::{Oracle, Verdict, ensure, name};
use crate::disks::{Directory, Disk};
use crate::feeder::tick_of;
use std::collections::{BTreeMap, BTreeSet};
use zepto_cluster::topology::snapshots::{Snapshot, SnapshotStep, Stage};
use zepto_core::{PartitionId, Tick};

/// What belongs to each snapshot, by its name.
#[derive(Default)]
pub struct Exactness(BTreeMap<String, Expected>);

/// What belongs to a snapshot.
#[derive(Default)]
struct Expected {
    /// Ticks that were acknowledged before it began.
    acknowledged: BTreeSet<u64>,
    /// By partition, the first sequence that does not belong to it.
    ends: Vec<u64>,
    /// By producer, the number of ticks that were sent before the cut.
    sent: Vec<u64>,
}

impl Exactness {
    /// Records a step that the log has accepted. `sent` has the ticks of each producer so far.
    pub fn step(
        &mut self,
        snapshot: &Snapshot,
        step: &SnapshotStep,
        acknowledged: &BTreeMap<u64, PartitionId>,
        sent: impl Iterator<Item = u64>,
    ) {
        let expected = self.0.entry(snapshot.name.clone()).or_default();
        match step {
            SnapshotStep::Begin { .. } => {
                expected.acknowledged = acknowledged.keys().copied().collect()
            }
            SnapshotStep::Cut { ends, .. } => {
                (expected.ends, expected.sent) = (ends.clone(), sent.collect());
            }
            _ => {}
        }
    }

    /// Checks a snapshot that has ended, on all disks of nodes that run.
    pub fn at_end(&self, snapshot: &Snapshot, disks: &[&Disk], bits: u8) -> Verdict {
        let Snapshot { name, stage, .. } = snapshot;
        let hidden = disks.iter().filter(|disk| disk.hidden.contains_key(name)).count();
        ensure(Oracle::Snapshots, hidden == 0, || {
            format!("{hidden} hidden directories of snapshot {name} are left")
        })?;
        let visible: Vec<&Directory> =
            disks.iter().filter_map(|disk| disk.visible.get(name)).collect();
        let Stage::Complete { ticks, .. } = stage else {
            return ensure(Oracle::Snapshots, visible.is_empty(), || {
                format!("snapshot {name} was given up, but is visible: {stage:?}")
            });
        };
        let Some(expected) = self.0.get(name) else { return Ok(()) };
        let mut all: BTreeMap<PartitionId, BTreeSet<u64>> = BTreeMap::new();
        for directory in visible {
            for (partition, ids) in expected.check(name, directory)? {
                let first = all.entry(partition).or_insert_with(|| ids.clone());
                ensure(Oracle::Snapshots, *first == ids, || {
                    format!("two folders of snapshot {name} differ in partition {partition}")
                })?;
            }
        }
        let missing: Vec<PartitionId> =
            (0..1 << bits).map(PartitionId).filter(|id| !all.contains_key(id)).collect();
        ensure(Oracle::Snapshots, missing.is_empty(), || {
            format!("no folder of snapshot {name} has partitions {missing:?}")
        })?;
        let ids: BTreeSet<u64> = all.into_values().flatten().collect();
        let lost = expected.acknowledged.difference(&ids).next().copied();
        ensure(Oracle::Snapshots, lost.is_none(), || {
            let lost = lost.map(super::name).unwrap_or_default();
            format!("snapshot {name} lacks {lost}, which was acknowledged before it began")
        })?;
        ensure(Oracle::Snapshots, ids.len() as u64 == *ticks, || {
            format!("snapshot {name} has {} ticks, but the log says {ticks}", ids.len())
        })
    }
}

impl Expected {
    /// Checks a directory. Returns the ids of the ticks of each partition.
    fn check(
        &self,
        snapshot: &str,
        directory: &Directory,
    ) -> Result<BTreeMap<PartitionId, BTreeSet<u64>>, super::Failure> {
        let Some(manifest) = &directory.manifest else { return Ok(BTreeMap::new()) };
        let mut found: BTreeMap<PartitionId, BTreeSet<u64>> = BTreeMap::new();
        for part in manifest.here() {
            found.extend(part.partitions.iter().map(|partition| (partition, BTreeSet::new())));
        }
        let listed = manifest.here().flat_map(|part| &part.files).map(|file| &file.path);
        let listed: BTreeSet<&String> = listed.collect();
        let there: BTreeSet<&String> = directory.files.keys().collect();
        ensure(Oracle::Snapshots, listed == there, || {
            format!("snapshot {snapshot} lists the files {listed:?}, but has {there:?}")
        })?;
        for (path, rows) in &directory.files {
            ensure(Oracle::Snapshots, rows.is_some(), || {
                format!("file {path} of snapshot {snapshot} is not complete")
            })?;
            for (partition, tick) in rows.iter().flatten() {
                let id = tick.user[0];
                let sent = Tick { sequence: tick.sequence, ..tick_of(id, tick.symbol) };
                ensure(Oracle::Snapshots, *tick == sent, || {
                    format!("snapshot {snapshot} has {tick:?}, which was sent as {sent:?}")
                })?;
                let is_new = found.entry(*partition).or_default().insert(id);
                ensure(Oracle::Snapshots, is_new, || {
                    format!("a folder of snapshot {snapshot} has {} twice", name(id))
                })?;
                let sent = self.sent.get((id >> 32) as usize - 1).copied().unwrap_or(0);
                ensure(Oracle::Snapshots, id & 0xFFFF_FFFF <= sent, || {
                    format!("snapshot {snapshot} has {}, which was sent after the cut", name(id))
                })?;
            }
        }
        for (partition, ids) in &found {
            let end = self.ends.get(partition.0 as usize).copied().unwrap_or(0);
            ensure(Oracle::Snapshots, ids.len() as u64 + 1 == end, || {
                let count = ids.len();
                format!(
                    "a folder of snapshot {snapshot} has {count} ticks of partition {partition}, \
                     which ends before {end}"
                )
            })?;
        }
        Ok(found)
    }
}
