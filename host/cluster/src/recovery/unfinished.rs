//! Copies that were being filled when their partitions went offline. Part of `apply`.
//!
//! Such a partition may go on from a journal that is older than it seems. If the node of the copy
//! is dead by then, and nobody knows it yet, its journal is never weighed against that one. So the
//! copy catches up from where the partition went on, at the latest.

use crate::topology::{Assignment, Placement};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::Arc;
use zepto_abi::{NodeId, PartitionId};

type Ends = BTreeMap<(PartitionId, NodeId), u64>;

/// For each unfinished copy that was not in sync since: the lowest end at which its partition went
/// on. `None` in a cluster of an earlier version.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Unfinished(Option<Ends>);

impl Placement {
    fn change_unfinished(&mut self, change: impl FnOnce(&mut Ends)) {
        if self.journals.is_on()
            && let Some(ends) = &mut Arc::make_mut(&mut self.journals).unfinished.0
        {
            change(ends);
        }
    }

    pub(crate) fn begin_unfinished(&mut self) {
        Arc::make_mut(&mut self.journals).unfinished.0 = Some(Ends::new());
    }

    /// Remembers the copies that are being filled when a partition goes offline.
    pub(crate) fn note_unfinished(&mut self, partition: PartitionId, old: &Assignment) {
        self.change_unfinished(|ends| {
            for node in old.filling() {
                ends.entry((partition, node)).or_insert(u64::MAX);
            }
        });
    }

    /// Trusts the unfinished copies of a partition only below `end`, where it goes on from a
    /// journal.
    pub(super) fn limit_unfinished(&mut self, partition: PartitionId, end: u64) {
        let all = (partition, NodeId(0))..=(partition, NodeId(u32::MAX));
        self.change_unfinished(|ends| ends.range_mut(all).for_each(|(_, it)| *it = end.min(*it)));
    }

    /// Lifts the limit of a copy that is in sync now.
    pub(crate) fn note_finished(&mut self, partition: PartitionId, node: NodeId) {
        self.change_unfinished(|ends| {
            ends.remove(&(partition, node));
        });
    }

    /// Forgets the unfinished copies of a member that was removed.
    pub(super) fn forget_unfinished(&mut self, node: NodeId) {
        self.change_unfinished(|ends| ends.retain(|(_, holder), _| *holder != node));
    }

    /// The sequence below which the settled ticks of a copy are those of its partition.
    pub(crate) fn trusted_below(&self, partition: PartitionId, node: NodeId) -> u64 {
        let ends = self.journals.unfinished.0.as_ref();
        ends.and_then(|ends| ends.get(&(partition, node)).copied()).unwrap_or(u64::MAX)
    }
}
