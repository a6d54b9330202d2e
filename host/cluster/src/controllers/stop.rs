//! What a node saves when it stops and no other node has taken over its partitions.
//!
//! There may be no majority left that could decide anything. So each node writes what it has, also
//! as a copy of others, and deletes nothing.

use crate::recovery::files::{Unsaved, Writer};
use crate::topology::auto_restores::FeedNumbers;
use crate::topology::{FeedPosition, FeedPositions, Placement};
use zepto_abi::{Incarnation, NodeId, PartitionId, ProducerId};
use zepto_core::limits::{FEED_NUMBERS_MAX, FEEDS_COUNTED_MAX};
use zepto_core::partitions::Partitions;

/// What a shard has of a partition once it takes no more ticks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Last {
    /// The partition.
    pub partition: PartitionId,
    /// The first sequence that the shard does not have.
    pub end: u64,
    /// Whether the partition has only ticks from a running automatic restore.
    pub is_returning: bool,
    /// The number of the last row of each feed that was asked for and has rows here.
    pub numbers: Vec<(ProducerId, u64)>,
}

/// What a node writes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Plan {
    /// The node.
    pub writer: Writer,
    /// The partitions to write, in order, with the first sequence that is not written.
    pub ends: Vec<(PartitionId, u64)>,
    /// How far feeds are.
    pub feeds: Vec<FeedPosition>,
    /// The number of each feed's last row in the written partitions, the newest feed first.
    pub numbers: Vec<FeedNumbers>,
    /// The partitions that need not be written, if there are any.
    pub unsaved: Option<Unsaved>,
}

/// The partitions of which a node has a copy. It saves them all if no other node stays: the others
/// may be killed before they have written theirs.
pub fn held(placement: &Placement, node: NodeId) -> Partitions {
    let all = (0..).map(PartitionId).zip(&placement.assignments);
    all.filter(|(_, assignment)| assignment.holds(node)).map(|(partition, _)| partition).collect()
}

/// The feeds whose rows a stop counts, the newest first.
pub fn counted(feeds: &FeedPositions) -> Vec<ProducerId> {
    feeds.iter().rev().take(FEEDS_COUNTED_MAX).map(|position| position.feed).collect()
}

/// Decides what to write. `feeds` and `placement` are from before the shards told what they have.
pub fn plan(
    placement: &Placement,
    feeds: &FeedPositions,
    node: NodeId,
    incarnation: Incarnation,
    mut all: Vec<Last>,
) -> Plan {
    let generation = placement.assignments.iter().map(|one| one.base_epoch.0).max().unwrap_or(0);
    let writer = Writer { node, incarnation, generation };
    all.sort_by_key(|last| last.partition);
    let (returning, own): (Vec<Last>, Vec<Last>) =
        all.into_iter().partition(|one| one.is_returning);
    let mut room = FEED_NUMBERS_MAX;
    let numbers = counted(feeds).into_iter().filter_map(|feed| {
        let number = |last: &Last| {
            let (_, number) = last.numbers.iter().find(|(counted, _)| *counted == feed)?;
            Some((last.partition, *number))
        };
        let last: Vec<(PartitionId, u64)> = own.iter().filter_map(number).collect();
        room = room.checked_sub(last.len())?;
        (!last.is_empty()).then_some(FeedNumbers { feed, last })
    });
    let partitions: Partitions = returning.iter().map(|last| last.partition).collect();
    let index = placement.index;
    Plan {
        writer,
        ends: own.iter().map(|last| (last.partition, last.end)).collect(),
        feeds: feeds.for_snapshot(placement),
        numbers: numbers.collect(),
        unsaved: (!partitions.is_empty()).then_some(Unsaved { index, writer, partitions }),
    }
}

/// Whether a node without a journal stops although the log has not heard of it. The log may promote
/// its copies later, and then only its own file shows that they took no further tick.
pub fn is_unannounced(placement: &Placement, node: NodeId) -> bool {
    !placement.journals.is_on()
        && placement.member(node).is_some_and(|member| member.is_active())
        && !held(placement, node).is_empty()
}
