//! The nodes to ask for the cluster: configured ones, and those that discovery finds.

use super::identify::ThisNode;
use crate::config::Config;
use crate::context::Local;
use std::sync::Arc;
use tokio::sync::watch;
use zepto_plugin::vet::Discovered;
use zepto_rpc::Connection;

/// The entries in the last answer of discovery. This node may be among them.
pub(crate) type Listed = watch::Receiver<Arc<Vec<Discovered>>>;

/// Addresses of other nodes.
pub(crate) struct Seeds {
    configured: Vec<String>,
    listed: Option<Listed>,
    pub(super) this: ThisNode,
    /// The addresses of this node, which are left out: all nodes may have the same list.
    own: [String; 2],
}

impl Seeds {
    /// The seeds of this node.
    pub fn new(config: &Config, local: &Local) -> Self {
        let listed = local.plugins.get().and_then(|all| all.nodes());
        let own = [local.address.clone(), config.listen.clone()];
        Self { configured: config.seeds.clone(), listed, this: ThisNode::of(local), own }
    }

    /// Whether a seed has turned out to be another address of this node.
    pub fn is_this_node(&self, connection: &Connection) -> bool {
        self.this.is_behind(connection)
    }

    /// Whether discovery may find more nodes.
    pub fn is_discovering(&self) -> bool {
        self.listed.is_some()
    }

    /// The configured nodes, without this one.
    pub fn configured(&self) -> Vec<String> {
        self.configured.iter().filter(|seed| !self.own.contains(seed)).cloned().collect()
    }

    /// All entries that discovery has now.
    pub fn listed(&self) -> Arc<Vec<Discovered>> {
        self.listed.as_ref().map(|listed| Arc::clone(&listed.borrow())).unwrap_or_default()
    }

    /// The addresses of all nodes that are known now, apart from [`Self::under_own_id`].
    pub fn addresses(&self) -> Vec<String> {
        let mut all = self.configured();
        for entry in self.listed().iter().filter(|entry| entry.id != self.this.name) {
            let address = entry.address();
            if !all.contains(&address) && !self.own.contains(&address) {
                all.push(address);
            }
        }
        all
    }

    /// The address that discovery has for the id of this node. It may be a former address of this
    /// node, or that of another one.
    pub fn under_own_id(&self) -> Option<String> {
        self.listed().iter().find(|entry| entry.id == self.this.name).map(Discovered::address)
    }
}
