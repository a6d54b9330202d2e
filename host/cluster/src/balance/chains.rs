//! Balances the owners without copying ticks, as far as the copies allow it.
//!
//! After a restart of all nodes, the first ones own everything that they hold. A member with too
//! many partitions may have no copy in common with one that has too few. Then a *chain* of members
//! lies between them, and each gives one partition to a replica.

use super::ownership::{self, Candidate, Holder, Move};
use crate::topology::Assignment;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use zepto_abi::{NodeId, PartitionId};

/// Like [`ownership::plan`], with more moves and fewer copies.
pub(super) fn plan(
    assignments: &[Assignment],
    holders: &[Holder],
    candidates: &[Candidate],
) -> Vec<Move> {
    let mut counts = ownership::count(holders, candidates.len());
    let quotas = ownership::quotas(counts.iter().sum(), candidates, &counts);
    if counts == quotas {
        return Vec::new();
    }
    let mut links = Links::new(assignments, holders, candidates);
    for giver in (0..candidates.len()).filter(|giver| candidates[*giver].weight > 0) {
        while counts[giver] > quotas[giver]
            && let Some(taker) = links.pass_on(giver, |member| counts[member] < quotas[member])
        {
            counts[giver] -= 1;
            counts[taker] += 1;
        }
    }
    let mut owners = links.owners;
    for step in ownership::plan(&owners, candidates) {
        owners[step.partition.0 as usize] = Holder::Movable(step.to);
    }
    let all = (0..).map(PartitionId).zip(holders.iter().zip(owners));
    let moves = all.filter_map(|(partition, both)| match both {
        (&Holder::Movable(from), Holder::Movable(to)) if from != to => {
            Some(Move { partition, from: Some(from), to })
        }
        _ => None,
    });
    moves.collect()
}

/// Which members can give partitions to which. A member is an index of a candidate.
struct Links {
    owners: Vec<Holder>,
    /// By partition: the members with a weight that have a copy.
    copies: Vec<Vec<usize>>,
    /// By owner and other holder: their common partitions.
    common: Vec<BTreeMap<usize, BTreeSet<usize>>>,
    /// Members from which no chain leads to one with room.
    dead_ends: BTreeSet<usize>,
}

impl Links {
    fn new(assignments: &[Assignment], holders: &[Holder], candidates: &[Candidate]) -> Self {
        let weighted = candidates.iter().zip(0..).filter(|(one, _)| one.weight > 0);
        let members: BTreeMap<NodeId, usize> = weighted.map(|(one, at)| (one.node, at)).collect();
        let copies =
            |one: &Assignment| one.in_sync().filter_map(|it| members.get(&it).copied()).collect();
        let mut links = Self {
            owners: holders.to_vec(),
            copies: assignments.iter().map(copies).collect(),
            common: vec![BTreeMap::new(); candidates.len()],
            dead_ends: BTreeSet::new(),
        };
        for (partition, holder) in holders.iter().enumerate() {
            if let Holder::Movable(owner) = *holder {
                links.give(partition, owner.into());
            }
        }
        links
    }

    fn give(&mut self, partition: usize, to: usize) {
        let old = core::mem::replace(&mut self.owners[partition], Holder::Movable(to as u16));
        for &holder in &self.copies[partition] {
            if let Holder::Movable(from) = old
                && let Some(common) = self.common[usize::from(from)].get_mut(&holder)
            {
                common.remove(&partition);
            }
            if holder != to {
                self.common[to].entry(holder).or_default().insert(partition);
            }
        }
    }

    /// Moves partitions along the shortest chain to a member with room, and returns that member.
    fn pass_on(&mut self, giver: usize, has_room: impl Fn(usize) -> bool) -> Option<usize> {
        let mut reached = BTreeMap::new();
        let mut queue = VecDeque::from([giver]);
        let taker = 'search: loop {
            let Some(from) = queue.pop_front() else {
                self.dead_ends.extend(reached.into_keys().chain([giver]));
                return None;
            };
            for (&to, common) in &self.common[from] {
                let is_known =
                    to == giver || reached.contains_key(&to) || self.dead_ends.contains(&to);
                let Some(&partition) = common.first().filter(|_| !is_known) else { continue };
                reached.insert(to, (from, partition));
                if has_room(to) {
                    break 'search to;
                }
                queue.push_back(to);
            }
        };
        let mut to = taker;
        while let Some(&(from, partition)) = reached.get(&to) {
            self.give(partition, to);
            to = from;
        }
        Some(taker)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use zepto_abi::Epoch;

    proptest! {
        #[test]
        fn cluster_that_was_balanced_needs_no_copy(
            pairs in proptest::collection::vec((1..4u32, any::<bool>()), 64),
        ) {
            let candidates = [1, 2, 3, 4, 5, 6, 7, 8].map(NodeId);
            let candidates = candidates.map(|node| Candidate { node, weight: 100 });
            let assignments = Vec::from_iter((0..).zip(pairs).map(|(at, (apart, is_swapped))| {
                let mut nodes = [at, at + apart].map(|at| NodeId(1 + at % 8));
                nodes.rotate_left(is_swapped.into());
                Assignment::of(Epoch(1), &nodes)
            }));
            let holder = |one: &Assignment| Holder::Movable(one.copies[0].0 as u16 - 1);
            let mut holders = Vec::from_iter(assignments.iter().map(holder));
            for Move { partition, to, .. } in plan(&assignments, &holders, &candidates) {
                let place = partition.0 as usize;
                prop_assert!(assignments[place].holds(candidates[usize::from(to)].node));
                holders[place] = Holder::Movable(to);
            }
            prop_assert_eq!(ownership::count(&holders, 8), [8; 8]);
        }
    }
}
