//! What a journal tells the cluster about its copies and its disk, and what it is told to keep.

use serde::{Deserialize, Serialize};
use zepto_abi::{Epoch, Incarnation, PartitionId};

/// An incarnation that has written a journal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct IncarnationRecord {
    /// The incarnation.
    pub incarnation: Incarnation,
    /// How much of what the incarnation wrote is still in the journal.
    pub condition: Condition,
}

/// How much a journal has of what was written to it. A later variant is better.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Condition {
    /// Files are damaged or missing: even synced ticks may be gone.
    Damaged,
    /// The machine has lost power: ticks that were not synced may be gone.
    Short,
    /// The journal has everything that was written to it.
    Whole,
}

/// The copy of a partition in a journal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OfferedCopy {
    /// The partition.
    pub partition: PartitionId,
    /// The base epoch that the partition had.
    pub base_epoch: Epoch,
    /// The sequence after its last tick.
    pub end: u64,
    /// The ticks below this sequence were settled, so every later owner has the same ones.
    pub settled: u64,
}

/// An offered copy with holes. Its offer calls no tick settled from the first hole on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HoledCopy {
    /// The partition.
    pub partition: PartitionId,
    /// The most ticks that the copy lacks. With zero, it lacks only the numbers of its producers,
    /// because its fill has not ended. It then takes no partition from another copy.
    pub ticks: u64,
    /// The ticks that the copy has below this sequence were settled.
    pub settled: u64,
}

/// The ticks of a copy that the owner may lack. They go to a file before the copy is dropped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Aside {
    /// The first sequence to set aside.
    pub from: u64,
    /// The deletions after this index of the log are not carried out. Zero if that is unknown.
    pub deleted: u64,
}

/// What a node sees of its disk.
#[derive(Clone, Copy, Debug)]
pub struct Space {
    /// Whether ticks are refused.
    pub is_full: bool,
    /// Bytes of the journal.
    pub used: u64,
    /// Bytes by which the journal may still grow.
    pub spare: u64,
}
