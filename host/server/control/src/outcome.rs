//! The outcome of a proposal, and the subjects that only one proposal at a time may have.
//!
//! These types are sent between nodes, so variants are only ever added at the end.

use core::fmt;
use serde::{Deserialize, Serialize};
use zepto_cluster::topology::{Command, Placement, Refused};
use zepto_core::{NodeId, PartitionId};

/// How a proposal ended (C2).
#[must_use]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Outcome {
    /// The entry is in the log, and the state of the proposing node has applied it.
    Committed {
        /// Its index.
        index: u64,
    },
    /// The proposal changed nothing and never will.
    Refused {
        /// The index of the entry, if it reached the log.
        index: Option<u64>,
        /// Why.
        why: Reason,
    },
    /// The entry may be committed already, later, or never. The text says what happened.
    Unknown(String),
}

impl Outcome {
    /// Refused before it had an index.
    pub(crate) fn refused(why: Reason) -> Self {
        Self::Refused { index: None, why }
    }
}

/// Why a proposal was refused. Nothing changed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
pub enum Reason {
    /// The topology does not allow it. Read the state before you retry.
    #[error("{0}")]
    Topology(Refused),
    /// Too many proposals, or too many bytes of them, are waiting for the log. Retry later.
    #[error("too many proposals wait for the control log")]
    Overloaded,
    /// Another proposal about the same subject has no outcome yet (C7). Retry when it has.
    #[error("another proposal about {0} is in flight")]
    InFlight(Subject),
    /// The proposal can never be accepted. Do not retry.
    #[error("invalid proposal to the control log: {0}")]
    Invalid(String),
    /// This node knows no leader. Retry later.
    #[error("the control log has no leader: {0}")]
    NoLeader(String),
    /// This node's log is being stopped.
    #[error("the control log is stopping")]
    Stopped,
    /// This node's log has failed and accepts nothing until the node is restarted.
    #[error("the control log has failed: {0}")]
    Failed(String),
}

/// Why a read barrier was not reached.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
pub enum BarrierError {
    /// The deadline passed. Retry.
    #[error("the control log did not answer in time: {0}")]
    Deadline(String),
    /// This node knows no leader. Retry later.
    #[error("the control log has no leader: {0}")]
    NoLeader(String),
    /// This node's log is being stopped.
    #[error("the control log is stopping")]
    Stopped,
    /// This node's log has failed and accepts nothing until the node is restarted.
    #[error("the control log has failed: {0}")]
    Failed(String),
}

/// What a proposal is about. At most one proposal per subject is in flight (C7).
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Subject {
    /// The cluster as a whole.
    Cluster,
    /// A member.
    Member(NodeId),
    /// A node name that no member has yet.
    Newcomer(String),
    /// A partition.
    Partition(PartitionId),
}

impl fmt::Display for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Cluster => write!(f, "the cluster"),
            Self::Member(node) => write!(f, "node {node}"),
            Self::Newcomer(name) => write!(f, "node {name:?}"),
            Self::Partition(partition) => write!(f, "partition {partition}"),
        }
    }
}

impl Subject {
    /// The subjects of a command under the current placement, without duplicates.
    pub(crate) fn all_of(command: &Command, placement: &Placement) -> Vec<Self> {
        match command {
            Command::Bootstrap { .. }
            | Command::CreateCluster { .. }
            | Command::Copies { .. }
            | Command::Upgrade { .. }
            | Command::Balance { .. }
            | Command::Plan(_)
            | Command::EndJob { .. }
            | Command::CancelJob { .. }
            | Command::LimitBalancing { .. } => vec![Self::Cluster],
            // Their entries name the state that they follow, so late ones are refused.
            Command::Snapshot(_)
            | Command::AutoRestore(_)
            | Command::Journal(_)
            | Command::Delete(_)
            | Command::Deploy(_)
            | Command::Recovery(_)
            | Command::KeepDrain { .. }
            | Command::Writer { .. }
            | Command::Claim { .. }
            | Command::NoteMixtures { .. }
            | Command::DefineTable(_)
            | Command::Strategy(_) => Vec::new(),
            Command::Join { name, .. } => vec![match placement.member_named(name) {
                Some(member) => Self::Member(member.id),
                None => Self::Newcomer(name.clone()),
            }],
            Command::Activate { node, .. }
            | Command::Leave { node, .. }
            | Command::Stay { node, .. }
            | Command::DeclareDead { node, .. }
            | Command::Weight { node, .. }
            | Command::Zone { node, .. }
            | Command::Remove { node } => vec![Self::Member(*node)],
            Command::Change { changes, .. } => {
                let mut partitions: Vec<PartitionId> =
                    changes.iter().map(|change| change.partition).collect();
                partitions.sort_unstable();
                partitions.dedup();
                partitions.into_iter().map(Self::Partition).collect()
            }
            Command::Pin { partition, .. } | Command::Unpin { partition } => {
                vec![Self::Partition(*partition)]
            }
            Command::Recover { .. } => vec![Self::Cluster],
            Command::Intern { .. } | Command::KeepFeedPosition { .. } => Vec::new(),
        }
    }
}
