//! Which snapshots of stops a node with a journal deletes.
//!
//! Such a node starts from its journal, so no automatic restore ever shows that a later stop has
//! the ticks of an earlier one ([`super::files::replaced`]). The log shows it instead: a partition
//! that has lost nothing since a stop still has its ticks.

use super::files::Saved;
use crate::topology::{Member, Placement};
use zepto_abi::{Incarnation, NodeId, PartitionId};

/// The snapshots that one node has written when it stopped, called *stops* here.
#[derive(Clone, Debug)]
pub struct Stops {
    node: NodeId,
    incarnation: Incarnation,
    /// The oldest first.
    saved: Vec<Saved>,
    /// The index of the first stop that was written to be rotated. Earlier releases kept all stops,
    /// so theirs may be the only archive of what retention has dropped.
    rotating_since: u64,
}

/// Stops that may be deleted, provided that the files of the newest one are intact.
#[derive(Debug, PartialEq, Eq)]
pub struct Rotation {
    /// The name of the newest stop.
    pub newest: String,
    /// The names of the earlier ones.
    pub old: Vec<String>,
}

impl Stops {
    /// The stops of a running node among the snapshots in its folder, which others may share.
    pub fn new(
        cluster: u128,
        node: NodeId,
        incarnation: Incarnation,
        mut saved: Vec<Saved>,
        rotating_since: Option<u64>,
    ) -> Self {
        saved.retain(|one| one.is_stop_of(cluster, node));
        saved.sort_by_key(|one| one.offer.index);
        Self { node, incarnation, saved, rotating_since: rotating_since.unwrap_or(u64::MAX) }
    }

    /// Whether there are stops besides the newest one.
    pub fn has_earlier(&self) -> bool {
        self.saved.len() > 1
    }

    /// Takes out the stops that may be deleted now, if there are any.
    pub fn rotate(&mut self, placement: &Placement) -> Option<Rotation> {
        // Until the node is active again, it may know only the log from before its stop.
        let member = placement.member(self.node)?;
        let is_current = member.incarnation == self.incarnation && member.is_active();
        if !is_current || !placement.journals.is_on() || placement.auto_restores.is_running() {
            return None;
        }
        let (newest, earlier) = self.saved.split_last()?;
        let replaced = earlier.iter().filter(|old| self.is_replaced(placement, old, newest));
        let old: Vec<String> = replaced.map(|old| old.offer.snapshot.clone()).collect();
        let newest = newest.offer.snapshot.clone();
        self.saved.retain(|one| !old.contains(&one.offer.snapshot));
        (!old.is_empty()).then_some(Rotation { newest, old })
    }

    fn is_replaced(&self, placement: &Placement, old: &Saved, newest: &Saved) -> bool {
        let is_archive = old.offer.index < self.rotating_since;
        if old.offer.index == newest.offer.index || (is_archive && !has_every_sequence(newest)) {
            return false;
        }
        old.offer.partitions.iter().all(|partition| {
            let Some(assignment) = placement.assignment(partition) else { return false };
            let began = assignment.base_epoch.0;
            if placement.origin(partition) > old.offer.index || began > newest.offer.index {
                return false;
            }
            match newest.end(partition) {
                Some(end) if began <= old.offer.index => old.end(partition) <= Some(end),
                // The partition was restored between the two stops, so sequences are not
                // comparable.
                Some(_) => !is_archive,
                // The partition had moved to other nodes before the newest stop.
                None => !is_archive && has_resumed(placement, partition, newest.offer.index),
            }
        })
    }
}

/// Whether no tick of a stop's partitions was dropped or deleted before it. Sequences begin at 1.
fn has_every_sequence(stop: &Saved) -> bool {
    let ends = stop.offer.stop.iter().flatten();
    ends.map(|(_, end)| u128::from(end.saturating_sub(1))).sum::<u128>() == u128::from(stop.ticks)
}

/// Whether a running member has been given a partition after an index of the log.
fn has_resumed(placement: &Placement, partition: PartitionId, index: u64) -> bool {
    placement.assignment(partition).is_some_and(|assignment| {
        let owner = assignment.owner().and_then(|owner| placement.member(owner));
        assignment.epoch.0 > index && owner.is_some_and(Member::is_active)
    })
}

#[cfg(test)]
mod tests;
