//! How a node founds or joins a cluster.

use serde::{Deserialize, Serialize};
use zepto_core::Incarnation;
use zepto_core::version::Version;

/// The state of a node, for another node that wants to found a cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum FoundingState {
    /// It is not known yet whether the node belongs to a cluster.
    Unknown,
    /// The node belongs to a cluster.
    Belongs,
    /// The node belongs to no cluster. It waits for the node that asks, if that one founds one.
    Waits,
    /// The node belongs to no cluster, and waits for another node.
    Promised {
        /// Text id of the other node.
        to: String,
    },
}

/// A node that wants to join.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JoinRequest {
    /// Text id.
    pub name: String,
    /// Incarnation.
    pub incarnation: Incarnation,
    /// Address of the node.
    pub address: String,
    /// Number of shards.
    pub shards: u16,
    /// Weight of the node.
    pub weight: u16,
    /// Failure zone, or empty.
    pub zone: String,
    /// The cluster to which its data directory belongs, if any.
    pub cluster: Option<u128>,
    /// Id of its file of the control log.
    pub voter: u64,
    /// The newest cluster version that its program knows.
    pub knows: Version,
}
