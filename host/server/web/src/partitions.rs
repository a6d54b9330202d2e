//! The map of partitions: those with the same copies are one group.

use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};
use zepto_cluster::balance;
use zepto_cluster::topology::Placement;
use zepto_core::{NodeId, PartitionId};

#[derive(PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(crate) struct Group {
    owner: Option<NodeId>,
    replicas: Vec<NodeId>,
    filling: Vec<NodeId>,
    state: &'static str,
}

/// The groups with their numbers of partitions, in order of owner. Without a majority, the
/// placement still has the copies of `silent` nodes.
pub(crate) fn groups(placement: &Placement, silent: &BTreeSet<NodeId>) -> Vec<(Group, u32)> {
    let mut groups = BTreeMap::new();
    let offline = Vec::from_iter(placement.offline());
    for (id, it) in (0..).map(PartitionId).zip(&placement.assignments) {
        let state = if offline.binary_search(&id).is_ok() {
            "offline"
        } else if it.in_sync().any(|node| silent.contains(&node)) {
            "silent"
        } else if placement.is_short_of_copies(id) {
            "short"
        } else if balance::is_moving(placement, it) {
            "moving"
        } else {
            "complete"
        };
        let replicas = it.replicas().collect();
        let group = Group { owner: it.owner(), replicas, filling: it.filling().collect(), state };
        *groups.entry(group).or_default() += 1;
    }
    groups.into_iter().collect()
}
