//! The opinions of the failure detector, for the rest of the node.

use arc_swap::ArcSwap;
use core::time::Duration;
use std::collections::BTreeMap;
use std::sync::Arc;
use zepto_cluster::detect::{Observed, Opinion};
use zepto_cluster::topology::Member;
use zepto_core::time::Nanos;
use zepto_core::{Incarnation, NodeId};

/// Opinions by member. Replaced as a whole; any thread may read them.
#[derive(Clone, Default)]
pub struct Opinions(pub Arc<ArcSwap<BTreeMap<NodeId, Observed>>>);

impl Opinions {
    /// What the detector knows of this incarnation of a member.
    pub fn of(&self, node: NodeId, incarnation: Incarnation) -> Option<Observed> {
        self.0.load().get(&node).filter(|seen| seen.incarnation == incarnation).copied()
    }

    /// The time since a member was last heard; `None` if it never was.
    pub fn silence(&self, node: NodeId, incarnation: Incarnation, now: Nanos) -> Option<Duration> {
        Some(now.since(self.of(node, incarnation)?.heard?))
    }

    /// Whether a member has been silent for too long.
    pub fn suspects(&self, member: &Member) -> bool {
        self.of(member.id, member.incarnation).is_some_and(|seen| seen.opinion != Opinion::Alive)
    }
}
