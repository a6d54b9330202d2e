//! Observes lanes from outside: which slots a receiver has settled or refused, and their content.
//!
//! It reads the credit region by the mailbox's documented layout (version 1), so production code
//! needs no hook. If the layout changes, no tick settles, and the tests fail.

use super::transport::{Network, Tap};
use std::collections::{BTreeMap, BTreeSet};
use zepto_core::hash::partition_of;
use zepto_core::slot::{self, BeginFill, Control, Slot};
use zepto_core::{Epoch, Incarnation, NodeId, PartitionId};

/// First line of the slots.
const SLOTS: usize = 4;
/// Line and word of `settled` in the credit.
const SETTLED: (usize, usize) = (2, 1);
/// First line of the refusals in the credit.
const REFUSALS: usize = 6;

/// The ends of a lane.
#[derive(Clone, Copy, Debug)]
pub enum Role {
    /// From a producer to an owner.
    Ingress {
        /// The producer.
        producer: usize,
        /// The receiving node, which settles the ticks.
        node: NodeId,
        /// Ticks settle once the owner has them.
        memory_only: bool,
    },
    /// From an owner to a replica.
    Replica {
        /// The receiving node.
        node: NodeId,
        /// Its incarnation.
        incarnation: Incarnation,
        /// The owner and its incarnation.
        from: (NodeId, Incarnation),
    },
}

/// What a receiver has done with a slot.
#[derive(Clone, Copy, Debug)]
pub enum Seen {
    /// A tick was acknowledged to its producer.
    Settled {
        /// The node that acknowledged it.
        node: NodeId,
        /// The producer.
        producer: usize,
        /// Whether ticks of the lane settle before they are copied.
        memory_only: bool,
        /// The tick.
        slot: Slot,
    },
    /// A replica accepted a tick from an owner.
    Replicated {
        /// The replica.
        node: NodeId,
        /// Its incarnation.
        incarnation: Incarnation,
        /// The owner and its incarnation.
        from: (NodeId, Incarnation),
        /// The epoch that the owner has announced for the partition, if any.
        epoch: Option<Epoch>,
        /// The tick.
        slot: Slot,
    },
    /// A replica accepted an earlier tick during a backfill or a repair.
    Backfilled {
        /// The replica.
        node: NodeId,
        /// Its incarnation.
        incarnation: Incarnation,
        /// The owner and its incarnation.
        from: (NodeId, Incarnation),
        /// The tick.
        slot: Slot,
    },
    /// A replica accepted or refused a control record.
    Control {
        /// The replica.
        node: NodeId,
        /// The record.
        control: Control,
        /// Whether the replica refused the record.
        refused: bool,
    },
    /// A tick was refused. The producer may have sent it again long ago.
    Refused {
        /// The node that refused it.
        node: NodeId,
        /// The tick.
        slot: Slot,
    },
}

impl Seen {
    /// A description for the trace.
    pub fn describe(&self, bits: u8) -> String {
        let tick = |slot: &Slot| {
            let (table, symbol) = slot::series_of(slot);
            let id = slot[6];
            let low = slot::producer_of(slot).1;
            let partition = partition_of(table, symbol, bits);
            format!("{} (number {low} in {partition})", super::oracle::name(id))
        };
        match self {
            Self::Settled { node, slot, .. } => format!("node {node} settled {}", tick(slot)),
            Self::Control { node, control, refused } => {
                let did = if *refused { "refused" } else { "accepted" };
                format!("node {node} {did} {control:?}")
            }
            Self::Backfilled { node, slot, .. } => format!("node {node} backfilled {}", tick(slot)),
            Self::Refused { node, slot } => format!("node {node} refused {}", tick(slot)),
            Self::Replicated { node, slot, epoch, .. } => {
                format!("node {node} replicated {} at {epoch:?}", tick(slot))
            }
        }
    }
}

struct Lane {
    role: Role,
    slots_link: u32,
    capacity: u64,
    settled: u64,
    refused: BTreeSet<u64>,
    /// First refused index, by line and word in the ring of refusals.
    first: BTreeMap<(usize, usize), u64>,
    bound: BTreeMap<PartitionId, Epoch>,
    /// Number of slots that are still rows of a copy, and whether the replica accepts them.
    rows: (u32, bool),
}

/// All observed lanes, by the link of their credit.
pub struct Watch {
    bits: u8,
    lanes: BTreeMap<u32, Lane>,
}

impl Watch {
    /// An observer without lanes. There are 2^`bits` partitions.
    pub fn new(bits: u8) -> Self {
        Self { bits, lanes: BTreeMap::new() }
    }

    /// Adds a lane.
    pub fn add_lane(&mut self, role: Role, slots_link: u32, credit_link: u32, capacity: u32) {
        let lane = Lane {
            role,
            slots_link,
            capacity: capacity.into(),
            settled: 0,
            refused: BTreeSet::new(),
            first: BTreeMap::new(),
            bound: BTreeMap::new(),
            rows: (0, false),
        };
        self.lanes.insert(credit_link, lane);
    }

    /// All slots that were settled since the last call, in order.
    pub fn observe(&mut self, network: &Network) -> Vec<Seen> {
        let mut seen = Vec::new();
        for Tap { link, line, word, value } in network.take_taps() {
            let Some(lane) = self.lanes.get_mut(&link) else { continue };
            if (line, word) == SETTLED {
                lane.settle(value, self.bits, network, &mut seen);
            } else if line >= REFUSALS && word % 2 == 0 {
                lane.first.insert((line, word), value);
            } else if line >= REFUSALS {
                let first = lane.first.get(&(line, word - 1)).copied().unwrap_or(0);
                lane.refused.extend(first..first + u64::from(value as u32));
            }
        }
        seen
    }
}

impl Lane {
    fn settle(&mut self, upto: u64, bits: u8, network: &Network, seen: &mut Vec<Seen>) {
        let link = network.link(self.slots_link);
        for index in self.settled..upto {
            let slot = link.arrived(network, SLOTS + (index % self.capacity) as usize);
            let refused = self.refused.remove(&index);
            if self.rows.0 > 0 {
                self.rows.0 -= 1;
                if let (Role::Replica { node, incarnation, from }, true) = (self.role, self.rows.1)
                {
                    seen.push(Seen::Backfilled { node, incarnation, from, slot });
                }
            } else if slot::is_control(&slot) {
                if let (Ok(control), Role::Replica { node, .. }) =
                    (slot::control_of(&slot), self.role)
                {
                    seen.push(Seen::Control { node, control, refused });
                }
                match slot::control_of(&slot) {
                    Ok(
                        Control::BindPartition { partition, epoch, .. }
                        | Control::BeginFill(BeginFill { partition, epoch, .. }),
                    ) => {
                        self.bound.remove(&partition);
                        if !refused {
                            self.bound.insert(partition, epoch);
                        }
                    }
                    Ok(Control::Rows { count, .. }) => self.rows = (count, !refused),
                    _ => {}
                }
            } else if refused {
                let (Role::Ingress { node, .. } | Role::Replica { node, .. }) = self.role;
                seen.push(Seen::Refused { node, slot });
            } else {
                seen.push(self.seen(slot, bits));
            }
        }
        self.settled = upto;
    }

    fn seen(&self, slot: Slot, bits: u8) -> Seen {
        match self.role {
            Role::Ingress { producer, node, memory_only } => {
                Seen::Settled { node, producer, memory_only, slot }
            }
            Role::Replica { node, incarnation, from } => {
                let (table, symbol) = slot::series_of(&slot);
                let partition = partition_of(table, symbol, bits);
                let epoch = self.bound.get(&partition).copied();
                Seen::Replicated { node, incarnation, from, epoch, slot }
            }
        }
    }
}
