//! The zone that discovery reports for this node, under whatever id it lists the node.

use super::identify::{ThisNode, Who};
use super::seeds::Listed;
use crate::context::Local;
use futures_util::StreamExt;
use std::sync::Arc;
use zepto_core::limits::MEMBERS_MAX;
use zepto_plugin::vet::Discovered;
use zepto_protocol::real::random;
use zepto_rpc::{ClusterSecret, Hello, Identity, Peers};

/// Follows the zone of this node in the answers of discovery.
pub(crate) struct FoundZone {
    this: ThisNode,
    secret: Option<ClusterSecret>,
    listed: Listed,
    /// Whether an answer has been searched since the last wait.
    is_current: bool,
    zone: Option<String>,
}

impl FoundZone {
    /// `None` without a discovery plugin.
    pub fn new(local: &Local) -> Option<Self> {
        let listed = local.plugins.get()?.nodes()?;
        let this = ThisNode::of(local);
        let secret = local.secret.clone();
        Some(Self { this, secret, listed, is_current: false, zone: None })
    }

    /// The zone that was found last. An answer without this node says nothing about its zone.
    pub async fn get(&mut self) -> Option<String> {
        if !self.is_current || self.listed.has_changed().is_ok_and(|has| has) {
            let entries = Arc::clone(&self.listed.borrow_and_update());
            self.zone = self.search(&entries).await.or(self.zone.take());
            self.is_current = true;
        }
        self.zone.clone()
    }

    /// Waits for another answer. Returns false once discovery has ended.
    pub async fn changed(&mut self) -> bool {
        self.is_current = false;
        self.listed.changed().await.is_ok()
    }

    async fn search(&self, entries: &[Discovered]) -> Option<String> {
        let this = &self.this;
        // A former node may still be listed with the address, beside this one.
        let at_own_address = entries.iter().filter(|entry| entry.address() == this.address);
        if let Some(own) = at_own_address.max_by_key(|entry| entry.id == this.name) {
            return own.zone();
        }
        let zoned = entries.iter().filter(|entry| entry.zone().is_some());
        // A separate connection pool: the node's pool is for members, and discovery may list
        // others.
        let hello = || Hello::new(Identity::client("zepto"));
        let peers = Peers::new(zepto_protocol::config(self.secret.clone()), random(), hello);
        let named = zoned.clone().find(|entry| entry.id == this.name);
        let zoned: Vec<Discovered> = zoned.take(MEMBERS_MAX).cloned().collect();
        if let Some(own) = named
            && !matches!(this.who_is_at(&peers, &own.address()).await, Who::Other(_))
        {
            return own.zone();
        }
        let mut answers = this.identify(&peers, &zoned);
        while let Some((entry, who)) = answers.next().await {
            if matches!(who, Who::This) {
                return entry.zone();
            }
        }
        None
    }
}
