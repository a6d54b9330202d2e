//! Which shard of a node gets the ticks of a partition.

use zepto_abi::{NodeId, PartitionId};

/// A shard of a node: the receiver of a lane.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Destination {
    /// The node.
    pub node: NodeId,
    /// The shard within it.
    pub shard: u16,
}

/// The shard of a partition in a node with this many shards, a power of two.
#[inline]
pub const fn shard_of(partition: PartitionId, shards: u16) -> u16 {
    // Not the high bits: they determine the partition's place on the ring.
    (partition.0 & (shards as u32 - 1)) as u16
}
