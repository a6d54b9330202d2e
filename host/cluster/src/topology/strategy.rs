//! What the log knows about the migration strategy, so that the next leader knows it, too.
//!
//! A native strategy runs in the process of its node, and may end it. So a node notes in the log
//! that it is about to call one, and removes the note afterwards. A note whose node has ended
//! *suspends* that version of the strategy on all nodes.

use super::jobs::{Jobs, Role};
use super::{MemberState, Placement, Refused};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use zepto_abi::{Incarnation, NodeId, PartitionId};

/// Most notes in the log. One more replaces the oldest.
const CALLS_MAX: usize = 16;
/// Bytes of a hash in hexadecimal digits.
const HASH_BYTES: usize = 64;

/// A node that gives events to a native strategy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Call {
    /// The node.
    pub node: NodeId,
    /// Its incarnation.
    pub incarnation: Incarnation,
    /// The hash of the strategy's file.
    pub sha256: String,
}

impl Call {
    /// Whether the node has died or restarted.
    pub fn has_ended_node(&self, placement: &Placement) -> bool {
        placement.member(self.node).is_none_or(|member| {
            member.incarnation != self.incarnation || member.state == MemberState::Dead
        })
    }
}

/// What the strategy has decided since the members' shares have changed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Choice {
    /// The change of the shares that this choice is for: [`Jobs::changed`].
    pub changed: u64,
    /// The partitions that its plans have named. The built-in policy leaves their owners alone,
    /// and with [`Role::Copy`] their copies, too.
    pub named: BTreeMap<PartitionId, Role>,
}

/// What the log knows about the strategy.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct State {
    /// The calls that have not returned, the oldest first. At most one for each version.
    calls: Vec<Call>,
    /// Its last decision.
    pub choice: Choice,
}

/// An entry about the strategy. It changes no member, owner or copy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    /// A node is about to call a native strategy.
    Call(Call),
    /// The call has returned.
    Returned(Call),
    /// An operator lets the nodes call suspended versions again.
    Resume,
    /// The strategy has decided.
    Decided(Choice),
}

impl State {
    /// The calls that have not returned.
    pub fn calls(&self) -> &[Call] {
        &self.calls
    }

    /// The call of a version that has not returned.
    pub fn call_of(&self, sha256: &str) -> Option<&Call> {
        self.calls.iter().find(|call| call.sha256 == sha256)
    }

    /// What the strategy has decided about the last change of the shares.
    pub fn choice_for(&self, jobs: &Jobs) -> Option<&Choice> {
        Some(&self.choice).filter(|choice| choice.changed > 0 && choice.changed == jobs.changed)
    }

    /// Applies an entry.
    ///
    /// # Errors
    /// The reason why it changes nothing.
    pub fn apply(&mut self, change: &Change, placement: &Placement) -> Result<(), Refused> {
        let invalid = |text: &str| Err(Refused::Invalid(text.into()));
        match change {
            Change::Call(call) => {
                if call.sha256.len() > HASH_BYTES {
                    return invalid("the hash of a strategy has up to 64 digits");
                }
                if call.has_ended_node(placement) {
                    let Call { node, incarnation, .. } = *call;
                    return Err(Refused::Outdated { node, incarnation });
                }
                match self.call_of(&call.sha256) {
                    Some(open) if open == call => {}
                    Some(_) => return invalid("another call of the strategy has not returned"),
                    None => self.calls.push(call.clone()),
                }
                if self.calls.len() > CALLS_MAX {
                    self.calls.remove(0);
                }
            }
            // Accepted even from a node that was declared dead: the strategy has not crashed that
            // node.
            Change::Returned(call) => self.calls.retain(|open| open != call),
            Change::Resume => self.calls.retain(|call| !call.has_ended_node(placement)),
            Change::Decided(choice) => {
                if choice.changed < self.choice.changed {
                    return invalid("the strategy has decided about a later change");
                }
                if choice.named.keys().any(|partition| placement.assignment(*partition).is_none()) {
                    return invalid("the strategy has named a partition that does not exist");
                }
                self.choice = choice.clone();
            }
        }
        Ok(())
    }
}
