//! What nodes tell each other and operators about copies: how far they are, and what they hold.

use serde::{Deserialize, Serialize};
use zepto_abi::{NodeId, PartitionId};

/// How far a copy is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CopyStage {
    /// The copy has not begun.
    Pending,
    /// New ticks go to the copy, too. It is getting those that may be unsettled.
    DualWrite,
    /// The copy is getting the earlier ticks.
    Copying,
    /// The copy has everything, and will soon be in sync.
    Complete,
    /// The node has no room for it.
    NoRoom,
}

impl CopyStage {
    /// The stage as operators read it.
    pub fn word(self) -> &'static str {
        match self {
            Self::Pending => "PENDING",
            Self::DualWrite => "DUAL_WRITE",
            Self::Copying => "COPYING",
            Self::Complete => "COMPLETE",
            Self::NoRoom => "NO_ROOM",
        }
    }
}

/// A copy that an owner sends to another node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CopyProgress {
    /// The partition.
    pub partition: PartitionId,
    /// The node that gets the copy.
    pub to: NodeId,
    /// How far it is.
    pub stage: CopyStage,
    /// Ticks that were sent.
    pub ticks: u64,
    /// Ticks that the partition had when the copy began.
    pub of: u64,
}

/// A question for the contents of a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ContentsOf {
    /// The partition.
    pub partition: PartitionId,
    /// The sequences that the owner has told: from the first one up to, but without, the second.
    /// `None` asks the owner.
    pub range: Option<(u64, u64)>,
    /// The owner includes only this many of its newest ticks.
    pub newest: u64,
}

/// What a copy of a partition holds in a range of sequences. Equal copies have equal contents.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Contents {
    /// The first sequence of the range.
    pub from: u64,
    /// The sequence after the range.
    pub to: u64,
    /// Number of ticks.
    pub ticks: u64,
    /// Sum of the checksums of all ticks, in any order.
    pub checksum: u64,
}
