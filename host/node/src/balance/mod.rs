//! Moves between nodes, as far as they need more than the log and the shards.
//!
//! * [`leader`]: plans moves and ends jobs, on the node that leads the log.
//! * [`contents`]: compares copies before a partition changes its owner.
//! * [`loads`]: measures how busy partitions are.
//! * [`plans`]: turns plans with names into entries of the log, and back.
//! * [`report`]: what moves, for operators.
//! * [`strategy`]: asks the plugin that plans moves.

pub(crate) mod contents;
mod leader;
mod loads;
pub(crate) mod plans;
mod report;
mod strategy;

use crate::context::{Joined, Local};
use crate::log::Log;
use crate::shards::ShardPort;
use crate::tasks::Tasks;
use std::sync::Arc;
use zepto_abi::plugin::KIND_MIGRATION;
use zepto_core::NodeId;
use zepto_core::env::Env;
use zepto_plugin::plugins::Plugins;
use zepto_rpc::Peers;

/// Plans moves, reports them, and measures the load that they depend on.
pub(crate) struct Balancer {
    name: String,
    node: NodeId,
    log: Log,
    shards: Vec<ShardPort>,
    store_limit_bytes: u64,
    peers: Peers,
    env: Arc<dyn Env>,
    /// The plugins, if one of them is a migration strategy.
    strategy: Option<Arc<Plugins>>,
    counted: loads::Counted,
}

impl Balancer {
    /// Starts the task that plans moves while this node leads the log.
    pub fn start(local: &Local, joined: &Joined, tasks: &mut Tasks) -> Arc<Self> {
        let strategy = local.plugins.get().filter(|all| all.of_kind(KIND_MIGRATION).is_some());
        let balancer = Arc::new(Self {
            name: local.name.clone(),
            node: joined.node,
            log: joined.log.clone(),
            shards: joined.shards.clone(),
            store_limit_bytes: joined.store_limit_bytes,
            peers: local.peers.clone(),
            env: Arc::clone(&local.env),
            strategy: strategy.cloned(),
            counted: loads::Counted::default(),
        });
        tasks.spawn(leader::run(Arc::clone(&balancer)));
        balancer
    }
}
