//! Drains that last over a crash. Part of `apply`.
//!
//! A member also leaves when it stops. That ends with its incarnation.

use super::{Event, MemberState, Placement, Refused};
use zepto_abi::{Incarnation, NodeId};

impl Placement {
    pub(super) fn keep_drain(
        &mut self,
        node: NodeId,
        incarnation: Incarnation,
        lasts: bool,
    ) -> Result<(), Refused> {
        let member = self.member(node).ok_or(Refused::NoMember(node))?;
        if (member.incarnation, member.state) != (incarnation, MemberState::Leaving) {
            return Err(Refused::Outdated { node, incarnation });
        }
        self.drained.remove(&node);
        self.drained.extend(lasts.then_some(node));
        Ok(())
    }

    /// Lets a member that has just been activated leave again, if it was drained.
    pub(super) fn resume_drain(
        &mut self,
        node: NodeId,
        incarnation: Incarnation,
    ) -> Result<Vec<Event>, Refused> {
        if self.drained.contains(&node) { self.leave(node, incarnation) } else { Ok(Vec::new()) }
    }
}
