//! A replica accepts ticks only for partitions of which it has a copy, and only at the epoch that
//! it has installed. So an old owner gets no confirmations once its replica has a newer epoch,
//! however long the owner was paused.

use super::{Oracle, Verdict, ensure, name};
use zepto_cluster::topology::Placement;
use zepto_core::slot::Slot;
use zepto_core::{Epoch, NodeId, PartitionId};

/// Checks a tick that a replica accepted under the placement `by`.
pub fn replicated(
    node: NodeId,
    slot: &Slot,
    partition: PartitionId,
    carried: Option<Epoch>,
    by: &Placement,
) -> Verdict {
    let assignment = by.assignment(partition);
    let held = assignment.map(|assignment| assignment.epoch);
    ensure(Oracle::Fence, held == carried, || {
        let tick = name(slot[6]);
        format!(
            "node {node} at epoch {held:?} accepted {tick} of partition {partition} at {carried:?}"
        )
    })?;
    let copies = |a: &zepto_cluster::topology::Assignment| {
        a.is_filling(node) || a.replicas().any(|copy| copy == node)
    };
    let replica = assignment.is_some_and(copies);
    ensure(Oracle::Fence, replica, || {
        format!(
            "node {node} accepted {} of partition {partition} without being a replica",
            name(slot[6])
        )
    })
}
