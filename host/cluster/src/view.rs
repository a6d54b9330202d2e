//! The view: the committed placement, compiled for the path of a tick.
//!
//! `route()` is a hash, a shift and one load from a table of at most 128 KiB. A view is immutable,
//! and a new one replaces it through `arc-swap`. So a reader always sees one complete placement,
//! and never locks, retries or writes to shared memory.

use crate::topology::{Member, Placement};
use zepto_abi::{Epoch, NodeId, PartitionId};
pub use zepto_core::destination::{Destination, shard_of};
use zepto_core::hash::mix64;

/// In place of a destination: the partition has no owner, or its owner does not take part.
pub const OFFLINE: u16 = u16::MAX;

/// The result of [`View::route`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Route {
    /// The partition of the series.
    pub partition: PartitionId,
    /// Index into [`View::destinations`], or [`OFFLINE`].
    pub destination: u16,
}

/// An immutable routing table.
#[derive(Debug)]
pub struct View {
    shift: u32,
    /// For each partition, an index into `destinations`.
    table: Box<[u16]>,
    destinations: Vec<Destination>,
    placement: Placement,
}

impl View {
    /// Compiles a placement. Before the bootstrap, every series is offline.
    pub fn compile(placement: Placement) -> Self {
        let mut destinations = Vec::new();
        let mut first = Vec::with_capacity(placement.members.len());
        for member in &placement.members {
            first.push(destinations.len());
            if member.takes_part() {
                let shards = 0..member.shards;
                destinations.extend(shards.map(|shard| Destination { node: member.id, shard }));
            }
        }
        let route = |(assignment, partition): (&crate::topology::Assignment, u32)| {
            let Some(position) = placement.position(assignment.copies[0]) else { return OFFLINE };
            let member = &placement.members[position];
            if !member.takes_part() {
                return OFFLINE;
            }
            (first[position] + shard_of(PartitionId(partition), member.shards) as usize) as u16
        };
        let mut table: Vec<u16> = placement.assignments.iter().zip(0u32..).map(route).collect();
        if table.is_empty() {
            table = vec![OFFLINE; 2];
        }
        let shift = 64 - table.len().trailing_zeros();
        Self { shift, table: table.into(), destinations, placement }
    }

    /// The partition of a series: a hash and a shift.
    #[inline(always)]
    pub fn partition(&self, table: u16, symbol: u32) -> PartitionId {
        // The table has 2^(64 - shift) entries, so the index is always inside it.
        PartitionId((mix64(table, symbol) >> self.shift) as u32)
    }

    /// The destination of a series: a hash, a shift and a load.
    #[inline(always)]
    pub fn route(&self, table: u16, symbol: u32) -> Route {
        let partition = self.partition(table, symbol);
        Route { partition, destination: self.table[partition.0 as usize] }
    }

    /// The destination of a partition: an index into [`Self::destinations`], or [`OFFLINE`].
    #[inline]
    pub fn destination(&self, partition: PartitionId) -> u16 {
        self.table.get(partition.0 as usize).copied().unwrap_or(OFFLINE)
    }

    /// Every shard of every member that takes part.
    pub fn destinations(&self) -> &[Destination] {
        &self.destinations
    }

    /// Number of partitions.
    pub fn partitions(&self) -> usize {
        self.table.len()
    }

    /// Index of the log entry that the view was compiled at.
    pub fn index(&self) -> u64 {
        self.placement.index
    }

    /// The placement that the view was compiled from.
    pub fn placement(&self) -> &Placement {
        &self.placement
    }

    /// The epoch of a partition, or zero if there is no such partition.
    pub fn epoch(&self, partition: PartitionId) -> Epoch {
        self.placement.assignment(partition).map_or(Epoch(0), |assignment| assignment.epoch)
    }

    /// The member that owns a partition, whether it takes part or not.
    pub fn owner(&self, partition: PartitionId) -> Option<&Member> {
        self.placement.member(self.placement.assignment(partition)?.owner()?)
    }

    /// By partition: whether this view may say something else about its copies than an earlier one.
    pub fn changes_since(&self, earlier: Option<&Self>) -> Vec<bool> {
        let new = &self.placement;
        let has_same_rules = |old: &&Placement| {
            (old.bits, old.copies, &old.members, &old.journals, &old.recovery)
                == (new.bits, new.copies, &new.members, &new.journals, &new.recovery)
        };
        let old = earlier.map(Self::placement).filter(has_same_rules);
        let both = old.into_iter().flat_map(|old| old.assignments.iter().zip(&new.assignments));
        let mut changes = Vec::from_iter(both.map(|(old, new)| old != new));
        changes.resize(self.partitions(), true);
        changes
    }

    /// A digest of the partitions that a node owns and of their epochs. If two nodes have the same
    /// digest, they agree on all of them.
    pub fn ownership(&self, node: NodeId) -> u64 {
        self.placement.owned_by(node).fold(0, |digest, partition| {
            let epoch = self.epoch(partition).0;
            zepto_core::hash::mix(
                digest ^ zepto_core::hash::mix((u64::from(partition.0) << 48) ^ epoch),
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::topology::{Command, Topology};
    use zepto_abi::Incarnation;
    use zepto_core::hash::partition_of;

    fn topology(shards: u16) -> Topology {
        let mut topology = Topology::empty();
        let join = |name: &str| Command::Join {
            name: name.into(),
            incarnation: Incarnation(1),
            address: "h:1".into(),
            shards,
            weight: 100,
            zone: String::new(),
        };
        let a = NodeId(1);
        let b = NodeId(2);
        for (command, index) in [
            Command::Bootstrap { cluster: 1, bits: 8, copies: 1 },
            join("a"),
            join("b"),
            Command::Activate { node: b, incarnation: Incarnation(1) },
            Command::Activate { node: a, incarnation: Incarnation(1) },
        ]
        .iter()
        .zip(1..)
        {
            topology.apply(index, 0, command);
        }
        topology
    }

    #[test]
    fn series_routes_to_owner_shard() {
        let view = View::compile(topology(4).placement);
        for symbol in 0..10_000 {
            let route = view.route(3, symbol);
            assert_eq!(route.partition, partition_of(3, symbol, 8));
            assert_eq!(route.destination, view.destination(route.partition));
            let destination = view.destinations()[route.destination as usize];
            assert_eq!(Some(destination.node), view.owner(route.partition).map(|m| m.id));
            assert_eq!(destination.shard, shard_of(route.partition, 4));
        }
    }

    /// The view still names their owner.
    #[test]
    fn dead_owner_partitions_are_offline() {
        let mut topology = topology(1);
        let declare_dead = Command::DeclareDead { node: NodeId(2), incarnation: Incarnation(1) };
        topology.apply(6, 0, &declare_dead);
        let view = View::compile(topology.placement);
        let route = view.route(0, 1);
        assert_eq!(route.destination, OFFLINE);
        assert_eq!(view.owner(route.partition).map(|m| m.name.as_str()), Some("b"));
    }

    #[test]
    fn everything_is_offline_before_bootstrap() {
        let view = View::compile(Topology::empty().placement);
        assert_eq!(view.route(0, 0).destination, OFFLINE);
        assert_eq!(view.route(9, u32::MAX).destination, OFFLINE);
    }

    #[test]
    fn only_a_change_of_members_concerns_all_partitions() {
        let mut placement = topology(1).placement;
        let before = View::compile(placement.clone());
        let count = |placement: &Placement, earlier| {
            let changes = View::compile(placement.clone()).changes_since(earlier);
            changes.into_iter().filter(|is_changed| *is_changed).count()
        };
        placement.assignments[17].epoch = Epoch(9);
        assert_eq!((count(&placement, Some(&before)), count(&placement, None)), (1, 256));
        placement.members[0].incarnation = Incarnation(2);
        assert_eq!(count(&placement, Some(&before)), 256);
    }

    #[test]
    fn ownership_digest_depends_on_epochs() {
        let mut topology = topology(1);
        let before = View::compile(topology.placement.clone());
        topology.placement.assignments[17].epoch = Epoch(9);
        let after = View::compile(topology.placement);
        assert_ne!(before.ownership(NodeId(2)), after.ownership(NodeId(2)));
        assert_eq!(before.ownership(NodeId(1)), after.ownership(NodeId(1)));
    }
}
