//! Whether ticks fit the memory or the disks of the members, before any of them moves.

use crate::forecast::Forecast;
use crate::space::PartitionBytes;
use crate::topology::{Member, Placement};
use core::cmp::Reverse;
use std::collections::BTreeMap;
use zepto_abi::{NodeId, PartitionId};
use zepto_core::disk_use::high_water;
use zepto_core::reserve::{ceiling, usable};

/// The memory or the disk of a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Memory {
    /// Bytes in use.
    pub used: u64,
    /// Bytes that it may use.
    pub limit: u64,
    /// Bytes that its retention keeps.
    pub kept: Option<u64>,
}

/// The sizes in a cluster. What is unknown is assumed to fit.
#[derive(Clone, Debug, Default)]
pub struct Sizes {
    /// The memory of the members.
    pub members: BTreeMap<NodeId, Memory>,
    /// The bytes of one copy of each partition.
    pub partitions: BTreeMap<PartitionId, u64>,
    /// Whether the sizes are of disks instead of memory, because the cluster keeps history.
    pub are_on_disk: bool,
}

impl Sizes {
    /// The disks as members have reported them to the log. A partition that is not `known` counts
    /// as an average copy of its holders.
    pub fn reported(placement: &Placement, known: &PartitionBytes) -> Self {
        let members = placement.spaces.iter().map(|(node, report)| {
            (*node, Memory { used: report.disk.live, limit: report.disk.capacity, kept: None })
        });
        let average =
            |node| placement.space_of(node).map(|it| it.disk.live / u64::from(it.copies.max(1)));
        let partitions = (0..).map(PartitionId).zip(&placement.assignments).map(|(id, it)| {
            let estimate = || it.in_sync().filter_map(average).max();
            (id, known.get(&id).copied().or_else(estimate).unwrap_or(0))
        });
        Self { members: members.collect(), partitions: partitions.collect(), are_on_disk: true }
    }

    /// The bytes up to which a member takes copies.
    pub fn room_of(&self, &Memory { limit, kept, .. }: &Memory) -> u64 {
        if self.are_on_disk {
            high_water(limit)
        } else {
            ceiling(limit, kept).unwrap_or(usable(limit))
        }
    }

    /// The bytes that a member uses after all moves, if they all succeed.
    pub fn used_after(&self, forecast: &Forecast, node: NodeId) -> Option<u64> {
        let held = |placement: &Placement| -> u64 {
            let holds = |partition| placement.assignment(partition).is_some_and(|a| a.holds(node));
            let held = self.partitions.iter().filter(|(partition, _)| holds(**partition));
            held.map(|(_, bytes)| bytes).sum()
        };
        let used = self.members.get(&node)?.used;
        Some((used + held(&forecast.after)).saturating_sub(held(&forecast.before)))
    }

    /// The members that get more than they have room for, with the bytes that they would use.
    pub fn overfull(&self, forecast: &Forecast) -> Vec<(NodeId, u64)> {
        let overfull = |(node, memory): (&NodeId, &Memory)| {
            let after = self.used_after(forecast, *node)?;
            (after > memory.used && after >= self.room_of(memory)).then_some((*node, after))
        };
        self.members.iter().filter_map(overfull).collect()
    }

    /// The bytes of copies that no member has room for, if `leaving` give everything away and each
    /// partition has this many copies. Unlike a balanced placement, these copies may go anywhere.
    pub fn missing(&self, placement: &Placement, leaving: &[NodeId], copies: u8) -> u64 {
        let stays = |member: &&Member| member.can_hold() && !leaving.contains(&member.id);
        let free = |memory: &Memory| self.room_of(memory).saturating_sub(memory.used);
        let free_of = |node| self.members.get(&node).map_or(u64::MAX, free);
        let staying = placement.members.iter().filter(stays);
        let mut free: BTreeMap<NodeId, u64> = staying.map(|m| (m.id, free_of(m.id))).collect();
        let wanted = usize::from(copies).min(free.len());
        let mut largest_first: Vec<_> = self.partitions.iter().collect();
        largest_first.sort_by_key(|(_, bytes)| Reverse(**bytes));
        let mut missing = 0;
        for (partition, &bytes) in largest_first.into_iter().filter(|(_, bytes)| **bytes > 0) {
            let Some(assignment) = placement.assignment(*partition) else { continue };
            let mut holders: Vec<NodeId> =
                assignment.in_sync().filter(|node| free.contains_key(node)).collect();
            for _ in holders.len()..wanted {
                let others = free.iter_mut().filter(|(node, _)| !holders.contains(node));
                match others.max_by_key(|(_, free)| **free).filter(|(_, free)| **free >= bytes) {
                    Some((node, free)) => {
                        *free -= bytes;
                        holders.push(*node);
                    }
                    None => missing += bytes,
                }
            }
        }
        missing
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::forecast::tests::cluster;

    const MIB: u64 = 1 << 20;

    /// Members with these limits in MiB hold two copies of 64 partitions of 1 MiB.
    fn sized(limits: &[u64]) -> (Placement, Sizes) {
        let placement = Forecast::of(cluster(6, 2, limits.len() as u32)).after;
        let memory = |(node, limit): (NodeId, &u64)| {
            let held = placement.assignments.iter().filter(|a| a.holds(node)).count() as u64;
            (node, Memory { used: held * MIB, limit: limit * MIB, kept: None })
        };
        let members = (1..).map(NodeId).zip(limits).map(memory).collect();
        let partitions = (0..64).map(|partition| (PartitionId(partition), MIB)).collect();
        (placement, Sizes { are_on_disk: false, members, partitions })
    }

    #[test]
    fn each_copy_needs_a_member_of_its_own() {
        let (placement, mut sizes) = sized(&[1_000, 50, 50]);
        assert_eq!(sizes.missing(&placement, &[], 2), 0);
        assert_eq!(sizes.missing(&placement, &[NodeId(3)], 2), 16 * MIB);
        assert_eq!(sizes.missing(&placement, &[], 3), 32 * MIB);
        sizes.members.values_mut().for_each(|memory| memory.kept = Some(10 * MIB));
        assert_eq!(sizes.missing(&placement, &[], 3), 42 * MIB, "retention needs a reserve");
    }

    #[test]
    fn copies_fit_beside_an_overfull_member() {
        let (placement, sizes) = sized(&[1_000, 1_000, 35, 35]);
        assert_eq!(sizes.missing(&placement, &[NodeId(4)], 2), 0);
        let forecast = Forecast::without(placement, &[NodeId(4)]).unwrap();
        let overfull: Vec<_> = sizes.overfull(&forecast).iter().map(|(node, _)| *node).collect();
        assert_eq!(overfull, [NodeId(3)]);
        assert_eq!(sizes.used_after(&forecast, NodeId(4)), Some(0));
    }
}
