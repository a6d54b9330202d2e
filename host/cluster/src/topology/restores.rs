//! The record of automatic restores from snapshots.
//!
//! An [automatic restore](super::auto_restores) is added here when it ends. Early logs have no
//! other record: their restores are here from the beginning, and [`RestoreStep`] advances them.

use super::Placement;
use super::auto_restores::Source;
use super::feeds::FeedPosition;
use super::jobs::JobId;
use serde::{Deserialize, Serialize};
use zepto_abi::{NodeId, PartitionId};
use zepto_core::limits::RESTORES_KEPT_MAX;
use zepto_core::partitions::Partitions;

/// Why a part has ended whose partitions were emptied again.
const INTERRUPTED: &str = "nodes were stopped before all ticks had returned";

/// The record of one automatic restore.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Restore {
    /// Its id.
    pub id: JobId,
    /// When it began: milliseconds since 1970, UTC.
    pub at_ms: u64,
    /// Whether the ticks are those of another cluster, which has its symbols in other partitions.
    pub is_foreign: bool,
    /// What each node sends.
    pub parts: Vec<RestorePart>,
}

/// What one node sends from its folder.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestorePart {
    /// The node.
    pub node: NodeId,
    /// The snapshot.
    pub snapshot: String,
    /// When the snapshot was cut: milliseconds since 1970, UTC.
    pub cut_ms: u64,
    /// Whether nothing is missing, because the node wrote the snapshot when it stopped.
    pub is_stop: bool,
    /// Its partitions.
    pub partitions: Partitions,
    /// How it has ended; `None` while the node sends.
    pub end: Option<RestoreEnd>,
}

/// How a part has ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RestoreEnd {
    /// This many ticks are stored again.
    Complete(u64),
    /// Ticks are missing, for this reason.
    Failed(String),
}

/// A step of a restore in an early log. It is only replayed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RestoreStep {
    /// Begins to restore.
    Begin {
        /// The time of the proposal: milliseconds since 1970, UTC.
        at_ms: u64,
        /// See [`Restore::is_foreign`].
        is_foreign: bool,
        /// See [`Restore::parts`].
        parts: Vec<RestorePart>,
        /// How far feeds were when the snapshot was made.
        feeds: Vec<FeedPosition>,
    },
    /// A node has sent its part.
    End {
        /// See [`Restore::id`].
        id: JobId,
        /// The node.
        node: NodeId,
        /// See [`RestorePart::end`].
        end: RestoreEnd,
    },
}

/// The last restores, the oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Restores(pub(crate) Vec<Restore>);

impl RestorePart {
    /// The part that sends a source.
    pub fn of(source: &Source) -> Self {
        let Source { node, snapshot, cut_ms, partitions, is_whole, .. } = source.clone();
        Self { node, snapshot, cut_ms, is_stop: is_whole, partitions, end: None }
    }

    /// Whether its partitions still have what the restore has sent.
    fn is_kept(&self, restore: &Restore, placement: &Placement) -> bool {
        let mut all = (0..).map(PartitionId).zip(&placement.assignments);
        all.all(|(partition, assignment)| {
            let is_own = restore.is_foreign || self.partitions.contains(partition);
            !is_own || assignment.base_epoch.0 < restore.id.0
        })
    }
}

impl Restore {
    /// Whether a node still sends.
    pub fn is_running(&self) -> bool {
        self.parts.iter().any(|part| part.end.is_none())
    }
}

impl Restores {
    /// All recorded restores, the oldest first.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = &Restore> {
        self.0.iter()
    }

    /// Adds a restore, and forgets the oldest ones.
    pub(crate) fn push(&mut self, restore: Restore) {
        self.0.push(restore);
        let surplus = self.0.len().saturating_sub(RESTORES_KEPT_MAX);
        self.0.drain(..surplus);
    }

    /// Ends all parts that are still open.
    pub(crate) fn interrupt(&mut self) {
        for part in self.0.iter_mut().flat_map(|restore| &mut restore.parts) {
            part.end.get_or_insert_with(|| RestoreEnd::Failed(INTERRUPTED.into()));
        }
    }

    /// Whether a node still sends to partitions that have kept what it sent.
    pub(crate) fn is_sending(&self, placement: &Placement) -> bool {
        self.0.iter().any(|restore| {
            restore.parts.iter().any(|part| part.end.is_none() && part.is_kept(restore, placement))
        })
    }

    /// Whether the last restore of a partition has not brought back all its ticks.
    pub(crate) fn is_unfinished(&self, partition: PartitionId) -> bool {
        let last = self.ends_of(partition).last();
        last.is_some_and(|(_, end)| !matches!(end, Some(RestoreEnd::Complete(_))))
    }

    /// Whether a restore brings back all ticks of a partition that was emptied at `base_epoch`.
    /// That holds for snapshots written at a stop, and for the snapshot that a new cluster began
    /// with.
    pub fn has_all(&self, partition: PartitionId, base_epoch: u64) -> bool {
        let is_good = |part: &RestorePart| !matches!(part.end, Some(RestoreEnd::Failed(_)));
        self.after(base_epoch).any(|one| one.is_foreign && one.parts.iter().all(is_good))
            || self.parts_with(partition, base_epoch).any(|part| part.is_stop && is_good(part))
    }

    /// Whether any ticks were restored to a partition that was emptied at `base_epoch`.
    pub fn has_some(&self, partition: PartitionId, base_epoch: u64) -> bool {
        let mut parts = self.parts_with(partition, base_epoch);
        parts.any(|part| matches!(part.end, Some(RestoreEnd::Complete(_))))
    }

    /// Whether any restore after an entry of the log may have ticks of a partition.
    pub fn has_begun(&self, partition: PartitionId, after: u64) -> bool {
        self.has_returned(partition, after) || self.after(after).any(|one| one.is_foreign)
    }

    /// The ids of the restores with this cluster's own ticks of a partition, the oldest first, and
    /// how its part has ended.
    pub(crate) fn ends_of(
        &self,
        partition: PartitionId,
    ) -> impl Iterator<Item = (u64, Option<&RestoreEnd>)> {
        self.0.iter().filter(|restore| !restore.is_foreign).filter_map(move |restore| {
            let part = restore.parts.iter().find(|part| part.partitions.contains(partition))?;
            Some((restore.id.0, part.end.as_ref()))
        })
    }

    /// Whether the ticks of a partition were restored after an entry of the log.
    pub(crate) fn has_returned(&self, partition: PartitionId, after: u64) -> bool {
        self.parts_with(partition, after).next().is_some()
    }

    /// The restores that began after an entry of the log.
    fn after(&self, index: u64) -> impl Iterator<Item = &Restore> {
        self.0.iter().rev().take_while(move |restore| restore.id.0 > index)
    }

    /// The parts that bring back this cluster's own ticks of a partition after an entry of the log.
    fn parts_with(&self, partition: PartitionId, after: u64) -> impl Iterator<Item = &RestorePart> {
        let own = self.after(after).filter(|restore| !restore.is_foreign);
        let parts = own.flat_map(|restore| &restore.parts);
        parts.filter(move |part| part.partitions.contains(partition))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stopped_nodes_bring_all_ticks_back() {
        let part = |partitions: &str, is_stop, end| RestorePart {
            node: NodeId(1),
            snapshot: String::new(),
            cut_ms: 0,
            is_stop,
            partitions: partitions.parse().unwrap(),
            end,
        };
        let parts = vec![
            part("0", true, None),
            part("1", true, Some(RestoreEnd::Complete(5))),
            part("2", true, Some(RestoreEnd::Failed(String::new()))),
            part("3", false, Some(RestoreEnd::Complete(5))),
        ];
        let restores = Restores(vec![Restore { id: JobId(9), at_ms: 0, is_foreign: false, parts }]);
        let whole = |base_epoch| -> Vec<u32> {
            (0..5).filter(|id| restores.has_all(PartitionId(*id), base_epoch)).collect()
        };
        assert_eq!(whole(8), [0, 1]);
        assert!(whole(9).is_empty(), "emptied again since then");
    }
}
