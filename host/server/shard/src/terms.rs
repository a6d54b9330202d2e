//! What a lane was opened for, where it comes from, and why it ended.

use zepto_core::{Incarnation, NodeId};
use zepto_transport::LaneError;

/// What a producer's lane was opened for.
#[derive(Clone, Copy, Debug, Default)]
pub struct IngestLaneTerms {
    /// Settle what the owner has taken, without waiting for replicas.
    pub memory_only: bool,
    /// Settle what is on the disks of all copies. Without a journal, such a lane waits for one.
    pub is_synced: bool,
}

/// The owner at the other end of a lane.
#[derive(Clone, Debug)]
pub struct ReceiveLaneTerms {
    /// The owner.
    pub node: NodeId,
    /// The incarnation of the owner.
    pub incarnation: Incarnation,
}

/// Where a lane comes from.
#[derive(Clone, Copy, Debug)]
pub(super) struct LaneOrigin {
    /// Never reused for another lane.
    pub number: u32,
    /// The owner.
    pub node: NodeId,
    /// The incarnation of the owner.
    pub incarnation: Incarnation,
}

/// Why a lane ended.
#[derive(Debug, thiserror::Error)]
pub(super) enum LaneEnd {
    /// The sender is gone, and everything that it had published is taken.
    #[error("the sender has closed it")]
    HungUp,
    #[error("the sender did not open it in time")]
    NotOpened,
    /// The sender broke the rules of the mailbox.
    #[error("protocol error of the sender: {0}")]
    Corrupt(LaneError),
    /// The sender broke the rules of the slots.
    #[error("the sender wrote a control record that is not allowed here")]
    BadControl,
}

impl LaneEnd {
    pub fn is_corrupt(&self) -> bool {
        matches!(self, Self::Corrupt(_) | Self::BadControl)
    }
}
