//! What a node knows about itself. Its parts are made from this, and each keeps what it needs.

use crate::access::Access;
use crate::heartbeat::opinions::Opinions;
use crate::log::Log;
use crate::membership::links::OwnLinks;
use crate::shards::ShardPort;
use std::sync::{Arc, OnceLock};
use zepto_cluster::clock::Started;
use zepto_core::env::Env;
use zepto_core::{Incarnation, NodeId};
use zepto_plugin::plugins::Plugins;
use zepto_protocol::lane::ucx::LaneList;
use zepto_rpc::{ClusterSecret, Peers};
use zepto_transport::AnyTransport;

/// What a node has from its start, before it is a member.
pub(crate) struct Local {
    /// The node's text id.
    pub name: String,
    pub incarnation: Incarnation,
    /// The address that other nodes and clients connect to.
    pub address: String,
    /// Identifies the processes that can share memory with this one.
    pub host: Vec<u8>,
    /// Connections to other nodes.
    pub peers: Peers,
    /// Clocks.
    pub env: Arc<dyn Env>,
    pub started: Started,
    /// The transport between nodes, once for each shard.
    pub transports: Vec<AnyTransport>,
    /// The node's lanes to other machines, if the transport is UCX.
    pub lanes: LaneList,
    /// Whether producers and subscribers may use UCX.
    pub has_ucx_clients: bool,
    pub secret: Option<ClusterSecret>,
    /// Who may do what; `None` if every peer may do everything.
    pub access: Option<Arc<Access>>,
    /// The plugins, if there are any. They start after the servers, and before the node joins.
    pub plugins: OnceLock<Arc<Plugins>>,
}

impl Local {
    /// How far the wall clock has jumped ahead since the start.
    pub fn clock_jump_ns(&self) -> u64 {
        self.started.jump_ns(self.env.now(), self.env.wall_ns())
    }

    /// The wall clock minus [`Self::clock_jump_ns`]: the time by which ticks expire.
    pub fn steady_ns(&self) -> u64 {
        let wall_ns = self.env.wall_ns();
        wall_ns - self.started.jump_ns(self.env.now(), wall_ns)
    }
}

/// What a node has once it is a member.
#[derive(Clone)]
pub(crate) struct Joined {
    pub node: NodeId,
    pub incarnation: Incarnation,
    pub cluster: u128,
    pub log: Log,
    pub shards: Vec<ShardPort>,
    /// Maximum bytes of the stores of all shards together.
    pub store_limit_bytes: u64,
    /// The opinions of the failure detector.
    pub opinions: Opinions,
    pub links: OwnLinks,
}
