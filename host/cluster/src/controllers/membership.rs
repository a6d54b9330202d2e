//! Turns the opinions of the failure detector into proposals: activate a member that was heard,
//! declare a silent member dead. The detector suggests; the log decides.
//!
//! Only a leader that a majority follows may declare a member dead. To a node that was cut off, all
//! other members look dead, and its proposal must not reach the log when the network is back.

use crate::detect::{Observed, Opinion};
use crate::topology::{Member, MemberState, Placement};
use core::time::Duration;
use std::collections::BTreeMap;
use zepto_abi::{Incarnation, NodeId};

/// Members that are asked before a silent member is declared dead.
pub const WITNESSES: usize = 3;

/// What a node knows when it decides.
#[derive(Clone, Copy, Debug)]
pub struct Inputs<'a> {
    /// This node.
    pub me: NodeId,
    /// The newest placement.
    pub placement: &'a Placement,
    /// The opinions of the node's failure detector.
    pub opinions: &'a BTreeMap<NodeId, Observed>,
    /// Whether the node leads the log, and a majority has followed it recently.
    pub leads: bool,
}

/// An action for one incarnation of a member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Propose to activate the member.
    Activate(NodeId, Incarnation),
    /// Ask these members when they last heard the member. If none of them has heard it recently,
    /// and [`Inputs::is_over`] is true then, propose to declare it dead.
    Ask(NodeId, Incarnation, Vec<NodeId>),
}

impl Inputs<'_> {
    /// Reacts to a heartbeat: a joining member is activated.
    pub fn heard(&self, node: NodeId, incarnation: Incarnation) -> Option<Effect> {
        let member = self.placement.member(node)?;
        let is_joining = member.incarnation == incarnation && member.state == MemberState::Joining;
        is_joining.then_some(Effect::Activate(node, incarnation))
    }

    /// Reacts to a member that has timed out. Does nothing while this node does not lead;
    /// [`Self::again`] repeats the reaction.
    pub fn timed_out(&self, node: NodeId, incarnation: Incarnation) -> Option<Effect> {
        let is_witness = |member: &&Member| {
            member.state == MemberState::Active && member.id != node && member.id != self.me
        };
        let witnesses = self.placement.members.iter().filter(is_witness).take(WITNESSES);
        let witnesses = witnesses.map(|member| member.id).collect();
        self.leads.then_some(Effect::Ask(node, incarnation, witnesses))
    }

    /// Whether a member may still be declared dead: it may have been heard again in the meantime.
    pub fn is_over(&self, node: NodeId, incarnation: Incarnation) -> bool {
        let seen = self.opinions.get(&node);
        self.leads
            && seen.is_some_and(|seen| {
                seen.incarnation == incarnation && seen.opinion == Opinion::TimedOut
            })
    }

    /// Activates this node if it is joining and no member is left that could hear it.
    pub fn alone(&self) -> Option<Effect> {
        let is_alone = self.leads && !self.placement.members.iter().any(Member::takes_part);
        self.heard(self.me, self.placement.member(self.me)?.incarnation).filter(|_| is_alone)
    }

    /// All actions that are still due. They are repeated, because proposals get lost.
    pub fn again(&self) -> Vec<Effect> {
        let due = |member: &Member| {
            let seen = self.opinions.get(&member.id)?;
            let node = member.id;
            let incarnation = member.incarnation;
            match (member.state, seen.opinion) {
                _ if seen.incarnation != incarnation => None,
                (MemberState::Joining, Opinion::Alive) if seen.heard.is_some() => {
                    self.heard(node, incarnation)
                }
                (MemberState::Dead, _) => None,
                (_, Opinion::TimedOut) => self.timed_out(node, incarnation),
                _ => None,
            }
        };
        self.placement.members.iter().filter_map(due).collect()
    }
}

/// Whether a witness has heard a member recently enough to prove that the member is alive.
pub fn clears(silence: Duration, suspect_after: Duration) -> bool {
    silence < suspect_after
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::topology::Topology;

    #[test]
    fn only_silent_incarnation_is_declared_dead() {
        let placement = Topology::empty().placement;
        let is_over = |number, opinion, leads| {
            let seen = Observed { incarnation: Incarnation(number), opinion, heard: None };
            let opinions = BTreeMap::from([(NodeId(2), seen)]);
            let inputs =
                Inputs { me: NodeId(1), placement: &placement, opinions: &opinions, leads };
            inputs.is_over(NodeId(2), Incarnation(1))
        };
        assert!(is_over(1, Opinion::TimedOut, true));
        assert!(!is_over(1, Opinion::TimedOut, false));
        assert!(!is_over(1, Opinion::Alive, true));
        assert!(!is_over(2, Opinion::TimedOut, true));
    }
}
