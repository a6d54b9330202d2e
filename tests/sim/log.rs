//! The control log as a list. `Topology::apply` applies each command, as in production, and all
//! rules of the topology are checked afterwards. The view of every index is kept.
//!
//! Half of the schedules start with all copies in place. The others start with a new cluster, whose
//! replicas still need a backfill.

use super::plan::Plan;
use super::rng::Rng;
use std::sync::Arc;
use zepto_cluster::topology::jobs::Jobs;
use zepto_cluster::topology::snapshots::Snapshots;
use zepto_cluster::topology::writers::Writers;
use zepto_cluster::topology::{
    Applied, Assignment, Balancing, Command, FeedPositions, Placement, Topology,
};
use zepto_cluster::view::View;
use zepto_core::version::Version;
use zepto_core::{Epoch, Incarnation, NodeId, PartitionId};

/// The log, with the topology that results from it.
pub struct Log {
    topology: Topology,
    views: Vec<Arc<View>>,
    /// By index: the snapshots.
    snapshots: Vec<Arc<Snapshots>>,
    /// By index: how far feeds are.
    feeds: Vec<FeedPositions>,
    /// Index of the first view that nodes and producers see.
    pub first: u64,
}

impl Log {
    /// A log in which all nodes of the plan are active members.
    pub fn new(plan: &Plan, rng: &mut Rng) -> Self {
        let Plan { bits, copies, nodes, shards, .. } = *plan;
        let topology = Topology::empty();
        let views = vec![Arc::new(View::compile(topology.placement.clone()))];
        let snapshots = vec![Arc::clone(&topology.snapshots)];
        let feeds = vec![FeedPositions::default()];
        let mut log = Self { topology, views, snapshots, feeds, first: 0 };
        log.commit(&if plan.is_blank {
            Command::CreateCluster { cluster: 1, bits, copies: copies as u8 }
        } else {
            Command::Bootstrap { cluster: 1, bits, copies: copies as u8 }
        });
        log.commit(&Command::Upgrade { version: Version::NEWEST });
        for node in 1..=nodes {
            log.commit(&join(node, Incarnation(1), shards));
            log.commit(&Command::Activate { node: NodeId(node), incarnation: Incarnation(1) });
        }
        let epoch = Epoch(log.index());
        let lead = rng.below(nodes.into()) as u32;
        let spread = rng.chance(500_000);
        // The history of partitions would not know these copies.
        let formed = rng.chance(500_000) && !plan.has_nights && !plan.is_blank;
        for assignment in log.topology.placement.assignments.iter_mut().filter(|_| formed) {
            let first = if spread { rng.below(nodes.into()) as u32 } else { lead };
            let chosen: Vec<NodeId> =
                (0..copies as u32).map(|copy| NodeId(1 + (first + copy) % nodes)).collect();
            *assignment = Assignment::of(epoch, &chosen);
        }
        log.views.pop();
        log.views.push(Arc::new(View::compile(log.topology.placement.clone())));
        log.first = log.index();
        log
    }

    /// Applies a command.
    ///
    /// # Panics
    /// If the topology breaks a rule afterwards: the schedule has found a defect.
    pub fn commit(&mut self, command: &Command) -> Applied {
        let index = self.index() + 1;
        let applied = self.topology.apply(index, index, command);
        if let Err(violation) = self.topology.check() {
            panic!("after {command:?}: {violation}");
        }
        self.views.push(Arc::new(View::compile(self.topology.placement.clone())));
        self.snapshots.push(Arc::clone(&self.topology.snapshots));
        self.feeds.push(self.topology.feeds.clone());
        applied
    }

    /// The placement that a command would produce.
    pub fn placement_after(&self, command: &Command) -> Placement {
        let mut topology = self.topology.clone();
        let index = self.index() + 1;
        topology.apply(index, index, command);
        topology.placement
    }

    /// The named producers.
    pub fn writers(&self) -> &Writers {
        &self.topology.writers
    }

    /// Index of the last entry.
    pub fn index(&self) -> u64 {
        self.topology.placement.index
    }

    /// The view at an index.
    pub fn view(&self, index: u64) -> &Arc<View> {
        &self.views[index as usize]
    }

    /// The committed placement.
    pub fn placement(&self) -> &Placement {
        &self.topology.placement
    }

    /// The committed topology.
    pub fn topology(&self) -> &Topology {
        &self.topology
    }

    /// The cluster version.
    pub fn version(&self) -> Version {
        self.topology.version
    }

    /// Whether the balancing is paused.
    pub fn balancing(&self) -> Balancing {
        self.topology.balancing
    }

    /// The jobs.
    pub fn jobs(&self) -> Arc<Jobs> {
        Arc::clone(&self.topology.jobs)
    }

    /// The snapshots that the log knows.
    pub fn snapshots(&self) -> &Arc<Snapshots> {
        &self.topology.snapshots
    }

    /// The snapshots at an index.
    pub fn snapshots_at(&self, index: u64) -> &Arc<Snapshots> {
        &self.snapshots[index as usize]
    }

    /// The positions of feeds at an index.
    pub fn feeds_at(&self, index: u64) -> &FeedPositions {
        &self.feeds[index as usize]
    }

    /// Index of the last entry that may have changed members, owners or copies.
    pub fn placed(&self) -> u64 {
        self.topology.placed
    }

    /// Every partition with its committed assignment.
    pub fn assignments(&self) -> impl Iterator<Item = (PartitionId, Assignment)> + '_ {
        (0..).map(PartitionId).zip(self.placement().assignments.iter().copied())
    }
}

/// The command with which a node joins.
pub fn join(node: u32, incarnation: Incarnation, shards: u16) -> Command {
    Command::Join {
        name: format!("n{node}"),
        incarnation,
        // A node may return at another address.
        address: format!("n{node}:{incarnation}"),
        shards,
        weight: 100,
        zone: String::new(),
    }
}
