//! Acknowledged ticks survive. When a tick with `replicated` durability is acknowledged, each
//! in-sync replica has it, and so do as many nodes as there are declared copies. At the end,
//! readers find it unchanged at the final owner.
//!
//! With one copy, a crash may lose acknowledged ticks, and only the first part is checked. Ticks
//! that a node took as the owner are not observed here, so former owners count as having them.

use super::{Content, Oracle, Verdict, ensure, name};
use crate::feeder::tick_of;
use std::collections::{BTreeMap, BTreeSet};
use zepto_cluster::topology::Placement;
use zepto_core::slot::{self, Slot};
use zepto_core::{Incarnation, NodeId, PartitionId, Tick, hash};

/// Which nodes have which ticks, and which ticks were acknowledged.
#[derive(Default)]
pub struct Durability {
    /// Whether a node may have ticks from its earlier incarnations.
    has_journals: bool,
    held: BTreeSet<(u64, NodeId, Incarnation)>,
    owners: BTreeSet<(NodeId, Incarnation, PartitionId)>,
    /// The acknowledged ticks, with their partitions.
    settled: BTreeMap<u64, PartitionId>,
    /// By id: ticks that were stored while fewer copies were declared, with that number.
    earlier: BTreeMap<u64, u8>,
}

impl Durability {
    /// An oracle that knows of no tick yet.
    pub fn new(has_journals: bool) -> Self {
        Self { has_journals, ..Self::default() }
    }

    /// Records that a node has a tick, because it accepted or sent the tick.
    pub fn replicated(&mut self, node: NodeId, incarnation: Incarnation, slot: &Slot) {
        self.held.insert((slot[6], node, incarnation));
    }

    /// Records that a node need not have some ticks, because retention has dropped them.
    pub fn expired(&mut self, node: NodeId, incarnation: Incarnation, ids: &[u64]) {
        self.held.extend(ids.iter().map(|id| (*id, node, incarnation)));
    }

    /// Records the owner of a partition.
    pub fn owner(&mut self, node: NodeId, incarnation: Incarnation, partition: PartitionId) {
        self.owners.insert((node, incarnation, partition));
    }

    /// Records ticks that a shard has stored before it learned that `copies` are too few.
    /// Their acknowledgement may come later, and their further copies come with the fill.
    pub fn stored_under(&mut self, copies: u8, ticks: &[Tick]) {
        for tick in ticks {
            let least = self.earlier.entry(tick.user[0]).or_insert(copies);
            *least = copies.min(*least);
        }
    }

    /// The copies that a tick needs in order to be settled.
    fn needed(&self, id: u64, by: &Placement) -> usize {
        self.earlier.get(&id).map_or(by.copies, |earlier| by.copies.min(*earlier)).into()
    }

    /// Checks a tick that an owner acknowledged under the placement `by`.
    pub fn settled(&mut self, slot: &Slot, partition: PartitionId, by: &Placement) -> Verdict {
        let id = slot[6];
        let Some(assignment) = by.assignment(partition) else { return Ok(()) };
        for replica in assignment.replicas() {
            ensure(Oracle::Durability, self.has(id, replica, partition, by), || {
                format!(
                    "{} of partition {partition} was acknowledged, but replica {replica} lacks it",
                    name(id)
                )
            })?;
        }
        let holders: BTreeSet<NodeId> = self.holders(id).chain(assignment.in_sync()).collect();
        let count = holders.len();
        // A second acknowledgement promises no more than the first.
        let again = self.settled.contains_key(&id);
        ensure(Oracle::Durability, again || count >= self.needed(id, by), || {
            format!("{} of partition {partition} was acknowledged with {count} copies", name(id))
        })?;
        self.settled.insert(id, partition);
        Ok(())
    }

    /// The ticks that were acknowledged so far, with their partitions.
    pub fn acknowledged(&self) -> &BTreeMap<u64, PartitionId> {
        &self.settled
    }

    /// Nodes that have or had a tick. Lost nodes count too: the tick was safe until they were lost,
    /// like every tick that was acknowledged before.
    fn holders(&self, id: u64) -> impl Iterator<Item = NodeId> {
        let low = (id, NodeId(0), Incarnation(0));
        let high = (id + 1, NodeId(0), Incarnation(0));
        self.held.range(low..high).map(|(_, node, _)| *node)
    }

    /// Checks the ticks that a new owner assumes to be settled.
    pub fn assumed_settled(
        &self,
        mut ids: impl Iterator<Item = u64>,
        partition: PartitionId,
        by: &Placement,
    ) -> Verdict {
        let count = |id: u64| self.holders(id).collect::<BTreeSet<_>>().len();
        let short = ids.find(|id| count(*id) < self.needed(*id, by));
        ensure(Oracle::Durability, short.is_none(), || {
            let (tick, count) = short.map(|id| (name(id), count(id))).unwrap_or_default();
            format!("{tick} of partition {partition} counts as settled with {count} copies")
        })
    }

    /// Checks that every copy that may become the owner has a tick which a subscriber has got.
    pub fn delivered(&self, tick: &Tick, by: &Placement) -> Verdict {
        let id = tick.user[0];
        let partition = hash::partition_of(0, tick.symbol, by.bits);
        let mut copies = by.assignment(partition).into_iter().flat_map(|it| it.in_sync());
        copies.try_for_each(|node| {
            ensure(Oracle::Subscriptions, self.has(id, node, partition, by), || {
                format!("{} was delivered, but node {node} lacks it", name(id))
            })
        })
    }

    /// Whether the incarnation of a node that a placement names has a tick of a partition.
    fn has(&self, id: u64, node: NodeId, partition: PartitionId, by: &Placement) -> bool {
        let incarnation = by.member(node).map_or(Incarnation(0), |m| m.incarnation);
        let first = if self.has_journals { 0 } else { incarnation.0 };
        (first..=incarnation.0).map(Incarnation).any(|incarnation| {
            self.held.contains(&(id, node, incarnation))
                || self.owners.contains(&(node, incarnation, partition))
        })
    }

    /// Checks that all readable ticks are unchanged and no acknowledged tick is missing.
    pub fn at_end(&self, contents: &[Content], may_lose: bool) -> Verdict {
        let mut readable = BTreeSet::new();
        for tick in contents.iter().flat_map(|content| &content.ticks) {
            let sent = Tick { sequence: tick.sequence, ..tick_of(tick.user[0], tick.symbol) };
            ensure(Oracle::Durability, *tick == sent, || format!("{tick:?} was sent as {sent:?}"))?;
            readable.insert(tick.user[0]);
        }
        let mut lost = self.settled.keys().filter(|id| !readable.contains(id));
        let first = lost.next();
        let count = lost.count() + 1;
        ensure(Oracle::Durability, may_lose || first.is_none(), || {
            let first = first.map_or(String::new(), |id| name(*id));
            format!("the final owners lack {count} acknowledged ticks, the first is {first}")
        })
    }
}

/// The partition of a slot among 2^`bits`.
pub fn partition_of(slot: &Slot, bits: u8) -> PartitionId {
    let (table, symbol) = slot::series_of(slot);
    hash::partition_of(table, symbol, bits)
}
