//! Moves between nodes, as far as they need more than the log and the shards.
//!
//! * [`leader`]: plans moves and ends jobs, on the node that leads the log.
//! * [`contents`]: compares copies before a partition changes its owner.
//! * [`guard`]: keeps a native strategy from ending one leader after another.
//! * [`loads`]: measures how busy partitions are.
//! * [`plans`]: turns plans with names into entries of the log, and back.
//! * [`question`]: describes the cluster to the strategy.
//! * [`report`]: what moves, for operators.
//! * [`strategy`]: asks the plugin that plans moves.

pub(crate) mod contents;
pub(crate) mod guard;
mod leader;
mod loads;
pub(crate) mod plans;
mod question;
mod report;
mod strategy;

use crate::context::{Joined, Local};
use crate::journal::NodeJournal;
use crate::log::Log;
use crate::shards::ShardPort;
use crate::tasks::Tasks;
use std::path::Path;
use std::sync::Arc;
use strategy::Strategy;
use zepto_core::env::Env;
use zepto_core::{Incarnation, NodeId};
use zepto_rpc::Peers;

/// Plans moves, reports them, and measures the load that they depend on.
pub(crate) struct Balancer {
    name: String,
    node: NodeId,
    incarnation: Incarnation,
    log: Log,
    shards: Vec<ShardPort>,
    store_limit_bytes: u64,
    journal: Arc<NodeJournal>,
    peers: Peers,
    env: Arc<dyn Env>,
    strategy: Option<Strategy>,
    calls: guard::Calls,
    counted: loads::Counted,
}

impl Balancer {
    /// Starts the task that plans moves while this node leads the log.
    pub fn start(
        local: &Local,
        joined: &Joined,
        data_dir: &Path,
        journal: Arc<NodeJournal>,
        tasks: &mut Tasks,
    ) -> Arc<Self> {
        if let Some(plugins) = local.plugins.get() {
            strategy::offer_partitions(plugins, &joined.log);
        }
        let balancer = Arc::new(Self {
            name: local.name.clone(),
            node: joined.node,
            incarnation: local.incarnation,
            log: joined.log.clone(),
            shards: joined.shards.clone(),
            store_limit_bytes: joined.store_limit_bytes,
            journal,
            peers: local.peers.clone(),
            env: Arc::clone(&local.env),
            strategy: local.plugins.get().and_then(|all| Strategy::among(all)),
            calls: guard::Calls::new(data_dir),
            counted: loads::Counted::default(),
        });
        tasks.spawn(leader::run(Arc::clone(&balancer)));
        balancer
    }
}
