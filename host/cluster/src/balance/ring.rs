//! The consistent-hash ring: 128 virtual nodes for a node of weight 100, on a circle of 2^64.
//!
//! The ring only suggests owners; the placement in the log decides. (Karger et al. 1997; virtual
//! nodes as in Dynamo, 2007.)

use zepto_abi::NodeId;
use zepto_core::hash::mix;
use zepto_core::limits::{VNODES, WEIGHT_DEFAULT};

/// A virtual node: a place on the circle that belongs to a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Vnode {
    /// Place on the circle.
    pub token: u64,
    /// Index of the node in the list from which the ring was built.
    pub node: u16,
}

/// Virtual nodes, ordered by token.
#[derive(Clone, Debug, Default)]
pub struct Ring {
    vnodes: Vec<Vnode>,
}

impl Ring {
    /// Builds the ring from (index, node, weight). A node of weight zero has no place on it.
    pub fn new(nodes: impl IntoIterator<Item = (u16, NodeId, u16)>) -> Self {
        let mut vnodes = Vec::new();
        for (node, id, weight) in nodes {
            let count = u64::from(VNODES) * u64::from(weight) / u64::from(WEIGHT_DEFAULT);
            let count = if weight > 0 { count.max(1) } else { 0 };
            let key = u64::from(id.0) << 32;
            vnodes.extend((0..count).map(|i| Vnode { token: mix(mix(key | i)), node }));
        }
        vnodes.sort_unstable();
        Self { vnodes }
    }

    /// The virtual nodes, ordered by token.
    pub fn vnodes(&self) -> &[Vnode] {
        &self.vnodes
    }

    /// Position of the first virtual node at or after a token, wrapping; zero if the ring is empty.
    pub fn successor(&self, token: u64) -> usize {
        let position = self.vnodes.partition_point(|vnode| vnode.token < token);
        if position == self.vnodes.len() { 0 } else { position }
    }

    /// The distinct nodes clockwise from a token, nearest first.
    pub fn walk(&self, token: u64) -> impl Iterator<Item = u16> + '_ {
        let start = self.successor(token);
        let (before, from) = self.vnodes.split_at(start.min(self.vnodes.len()));
        let mut seen = Vec::new();
        from.iter().chain(before).filter_map(move |vnode| {
            let new = !seen.contains(&vnode.node);
            new.then(|| {
                seen.push(vnode.node);
                vnode.node
            })
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn ring(weights: &[u16]) -> Ring {
        Ring::new(
            weights.iter().zip(0u16..).map(|(&weight, i)| (i, NodeId(u32::from(i) + 1), weight)),
        )
    }

    #[test]
    fn weight_scales_virtual_nodes() {
        let ring = ring(&[100, 200, 50, 0, 1]);
        let count = |node| ring.vnodes().iter().filter(|vnode| vnode.node == node).count();
        assert_eq!([0, 1, 2, 3, 4].map(count), [128, 256, 64, 0, 1]);
    }

    proptest! {
        #[test]
        fn successor_is_nearest_clockwise(nodes in 1usize..20, token: u64) {
            let ring = ring(&vec![100; nodes]);
            let found = ring.vnodes()[ring.successor(token)];
            let nearest = ring.vnodes().iter().min_by_key(|vnode| vnode.token.wrapping_sub(token));
            prop_assert_eq!(Some(&found), nearest);
        }

        #[test]
        fn walk_visits_every_node_once(nodes in 1usize..20, token: u64) {
            let ring = ring(&vec![100; nodes]);
            let mut visited: Vec<_> = ring.walk(token).collect();
            prop_assert_eq!(visited[0], ring.vnodes()[ring.successor(token)].node);
            visited.sort_unstable();
            prop_assert_eq!(visited, (0..nodes as u16).collect::<Vec<_>>());
        }

        #[test]
        fn leaving_node_moves_only_its_keys(
            nodes in 2u16..20,
            gone in 0u16..20,
            token: u64,
        ) {
            let gone = gone % nodes;
            let full = ring(&vec![100; nodes as usize]);
            let mut weights = vec![100; nodes as usize];
            weights[gone as usize] = 0;
            let less = ring(&weights);
            let owner = |ring: &Ring| ring.vnodes()[ring.successor(token)].node;
            if owner(&full) != gone {
                prop_assert_eq!(owner(&full), owner(&less));
            }
        }
    }
}
