//! Ticks that return from snapshots by themselves, after partitions have lost them.

use super::feeds::FeedPosition;
use super::jobs::JobId;
use super::{Event, Member, Refused, Topology};
use crate::limits::{JOB_TEXT_BYTES_MAX, RESTORES_KEPT_MAX};
use crate::partitions::Partitions;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::sync::Arc;
use zepto_abi::{Epoch, NodeId, PartitionId};

/// Ticks that return.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Restore {
    /// Its id.
    pub id: JobId,
    /// When it began: milliseconds since 1970, UTC.
    pub at_ms: u64,
    /// Whether the ticks are those of another cluster, whose partitions are others.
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
    /// When it was cut: milliseconds since 1970, UTC.
    pub cut_ms: u64,
    /// Whether the node wrote it when it stopped, so that nothing is missing.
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

/// A step, as an entry of the log.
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
pub struct Restores(Vec<Restore>);

impl Restore {
    /// What a node has still to send.
    pub fn open_part(&self, node: NodeId) -> Option<&RestorePart> {
        self.parts.iter().find(|part| part.node == node && part.end.is_none())
    }

    /// Whether a node still sends.
    pub fn is_running(&self) -> bool {
        self.parts.iter().any(|part| part.end.is_none())
    }
}

impl Restores {
    /// All of them, the oldest first.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = &Restore> {
        self.0.iter()
    }

    /// Whether all ticks return of a partition that an entry of the log has emptied. They do from
    /// what nodes wrote when they stopped.
    pub fn has_all(&self, partition: PartitionId, emptied_at: u64) -> bool {
        self.parts_with(partition, emptied_at)
            .any(|part| part.is_stop && !matches!(part.end, Some(RestoreEnd::Failed(_))))
    }

    /// Whether the ticks of a partition have returned after an entry of the log.
    pub fn has_returned(&self, partition: PartitionId, after: u64) -> bool {
        self.parts_with(partition, after).next().is_some()
    }

    /// Whether a node still sends ticks of a partition that an entry of the log has emptied.
    pub fn is_returning(&self, partition: PartitionId, emptied_at: u64) -> bool {
        // Another cluster had its symbols in other partitions.
        self.after(emptied_at).any(|restore| restore.is_foreign && restore.is_running())
            || self.parts_with(partition, emptied_at).any(|part| part.end.is_none())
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

impl Topology {
    pub(super) fn restore(
        &mut self,
        index: u64,
        step: &RestoreStep,
    ) -> Result<Vec<Event>, Refused> {
        match step {
            RestoreStep::Begin { at_ms, is_foreign, parts, feeds } => {
                self.check_restore(*is_foreign, parts)?;
                let restores = &mut Arc::make_mut(&mut self.snapshots).restores;
                let (id, at_ms, is_foreign) = (JobId(index), *at_ms, *is_foreign);
                restores.0.push(Restore { id, at_ms, is_foreign, parts: parts.clone() });
                let surplus = restores.0.len().saturating_sub(RESTORES_KEPT_MAX);
                restores.0.drain(..surplus);
                let restores = &self.snapshots.restores;
                let is_back = |partition, since: Epoch| {
                    is_foreign || restores.has_returned(partition, since.0)
                };
                self.feeds.bring_back(Epoch(index), feeds, &self.placement, is_back);
                let partitions = parts.iter().map(|part| part.partitions.len()).sum();
                Ok(vec![Event::RestoreBegan(partitions)])
            }
            RestoreStep::End { id, node, end } => {
                let restores = &mut Arc::make_mut(&mut self.snapshots).restores;
                let restore = restores.0.iter_mut().find(|restore| restore.id == *id);
                let mut parts = restore.into_iter().flat_map(|restore| &mut restore.parts);
                let Some(part) = parts.find(|part| part.node == *node && part.end.is_none()) else {
                    return Err(Refused::Invalid(format!("node {node} has no part in it")));
                };
                let end = match end {
                    RestoreEnd::Failed(why) => {
                        RestoreEnd::Failed(why.chars().take(JOB_TEXT_BYTES_MAX).collect())
                    }
                    complete => complete.clone(),
                };
                part.end = Some(end.clone());
                Ok(vec![Event::RestoreEnded(*node, part.snapshot.clone(), end)])
            }
        }
    }

    fn check_restore(&self, is_foreign: bool, parts: &[RestorePart]) -> Result<(), Refused> {
        let invalid = |text: String| Err(Refused::Invalid(text));
        let restores = &self.snapshots.restores;
        if parts.is_empty() {
            return invalid("nothing returns".into());
        }
        if is_foreign && !restores.0.is_empty() {
            return invalid("the cluster has restored ticks already".into());
        }
        let mut seen = BTreeSet::new();
        for part in parts {
            if !self.placement.member(part.node).is_some_and(Member::takes_part) {
                return Err(Refused::NoMember(part.node));
            }
            for partition in part.partitions.iter() {
                let assignment = self.placement.assignment(partition);
                let has_returned = !is_foreign
                    && assignment.is_none_or(|a| restores.has_returned(partition, a.since.0));
                if !seen.insert(partition) || has_returned {
                    return invalid(format!("the ticks of partition {partition} return already"));
                }
            }
        }
        Ok(())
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
        let whole = |emptied_at| -> Vec<u32> {
            (0..5).filter(|id| restores.has_all(PartitionId(*id), emptied_at)).collect()
        };
        assert_eq!(whole(8), [0, 1]);
        assert!(whole(9).is_empty(), "emptied again since then");
    }
}
