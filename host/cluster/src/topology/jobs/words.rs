//! Jobs in words, for operators.

use super::{Job, JobId, Purpose, Role, Trigger};
use crate::topology::Placement;
use zepto_abi::NodeId;

/// The name of a member, or its number if it was removed.
fn name(placement: &Placement, node: NodeId) -> String {
    placement.member(node).map_or_else(|| format!("node {node}"), |member| member.name.clone())
}

impl Purpose {
    /// What the job does.
    pub fn describe(self, placement: &Placement) -> String {
        match self {
            Self::Balance => "balance the nodes".into(),
            Self::Plan => "carry out a plan".into(),
            Self::Undo(JobId(job)) => format!("undo job {job}"),
            Self::Leave(node) => format!("move everything away from {}", name(placement, node)),
            Self::Refill => "make missing copies".into(),
        }
    }

    /// One word for programs.
    pub fn word(self) -> &'static str {
        match self {
            Self::Balance => "balance",
            Self::Plan => "plan",
            Self::Undo(_) => "undo",
            Self::Leave(_) => "leave",
            Self::Refill => "refill",
        }
    }
}

impl Trigger {
    /// Why the job began.
    pub fn describe(self, placement: &Placement) -> String {
        match self {
            Self::Asked => {
                "an operator asked for it, the cluster was upgraded, or moves had failed".into()
            }
            Self::Joined(node) => format!("{} has joined", name(placement, node)),
            Self::Leaving(node) => format!("{} is leaving", name(placement, node)),
            Self::Gone(node) => format!("{} is gone", name(placement, node)),
            Self::Rules => "weights, zones or pins have changed".into(),
            Self::Again => "the strategy was asked again".into(),
            Self::Room => "the room on a disk has changed".into(),
        }
    }
}

impl Job {
    /// The reason for the job: what had changed, and the one that was given.
    pub fn reason(&self, placement: &Placement) -> String {
        let trigger = || self.trigger.describe(placement);
        match (self.why.is_empty(), self.purpose) {
            (_, Purpose::Plan | Purpose::Undo(_)) => self.why.clone(),
            (false, _) if self.trigger == Trigger::Again => self.why.clone(),
            (false, _) => format!("{}: {}", trigger(), self.why),
            (true, _) => trigger(),
        }
    }
}

impl Role {
    /// One word for programs.
    pub fn word(self) -> &'static str {
        match self {
            Self::Owner => "owner",
            Self::Copy => "copy",
        }
    }

    /// The role with a word.
    pub fn named(word: &str) -> Option<Self> {
        [Self::Owner, Self::Copy].into_iter().find(|role| role.word() == word)
    }
}
