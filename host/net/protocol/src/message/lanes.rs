//! The requests that open lanes.

use serde::{Deserialize, Serialize};
use zepto_core::{Incarnation, NodeId};

/// A request for a lane, over shared memory or over the connection.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LaneRequest {
    /// The node that the lane leads to. Another incarnation refuses.
    pub node: NodeId,
    /// The incarnation in the view of the sender.
    pub incarnation: Incarnation,
    /// The shard.
    pub shard: u16,
    /// Slots of the lane.
    pub slots: u32,
    /// What the lane is for.
    pub purpose: LanePurpose,
}

/// What a lane is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LanePurpose {
    /// Ticks of a producer.
    Producer {
        /// Acknowledge ticks that the owner has, without waiting for replicas.
        memory_only: bool,
    },
    /// Ticks from an owner to a replica.
    Replica {
        /// The owner.
        owner: NodeId,
        /// The incarnation of the owner.
        incarnation: Incarnation,
    },
    /// Ticks of a producer that waits for the disks of all copies. Only in a cluster with journals.
    SyncedProducer,
}

impl LanePurpose {
    /// Whether the lane comes from an owner, and not from a producer.
    pub fn is_replica(self) -> bool {
        matches!(self, Self::Replica { .. })
    }
}
