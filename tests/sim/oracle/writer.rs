//! In each epoch of a partition, only its owner acknowledges ticks.

use super::{Oracle, Verdict, ensure};
use std::collections::BTreeMap;
use zepto_cluster::topology::Placement;
use zepto_core::{Epoch, NodeId, PartitionId};

/// The node that acknowledged ticks, by partition and epoch.
#[derive(Default)]
pub struct OneWriter(BTreeMap<(PartitionId, Epoch), NodeId>);

impl OneWriter {
    /// Checks a tick that a node acknowledged under the placement `by`.
    pub fn settled(&mut self, node: NodeId, partition: PartitionId, by: &Placement) -> Verdict {
        let Some(assignment) = by.assignment(partition) else { return Ok(()) };
        let epoch = assignment.epoch;
        ensure(Oracle::OneWriter, assignment.owner() == Some(node), || {
            format!(
                "non-owner {node} acknowledged a tick of partition {partition} at epoch {epoch}"
            )
        })?;
        let first = *self.0.entry((partition, epoch)).or_insert(node);
        ensure(Oracle::OneWriter, first == node, || {
            format!("nodes {first} and {node} both wrote partition {partition} at epoch {epoch}")
        })
    }
}
