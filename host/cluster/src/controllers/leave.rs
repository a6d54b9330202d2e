//! How a node leaves its cluster: it waits until other members own its partitions.

use crate::departure::{Departure, departure, has_next_owner, waits_for_room};
use crate::topology::{MemberState, Placement};
use core::time::Duration;
use zepto_abi::{Incarnation, NodeId};
use zepto_core::copying::CopyProgress;
use zepto_core::time::Nanos;

/// Longest wait for a log without a leader. A dead leader is replaced in less time.
const LEADERLESS_MAX: Duration = Duration::from_secs(15);
/// Longest wait while no member has room. Another member is tried in less time.
const NO_ROOM_MAX: Duration = Duration::from_secs(2);

/// The input of one step.
pub struct Inputs<'a> {
    /// The newest placement.
    pub placement: &'a Placement,
    /// Whether the log has a leader.
    pub has_leader: bool,
    /// Whether an owner may be dead.
    pub is_silent: &'a dyn Fn(NodeId) -> bool,
    /// The copies that the node sends.
    pub copies: &'a [CopyProgress],
}

/// What the node has to do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Propose to the log that the node leaves, then step again. Other members that stop at the
    /// same time must not wait for this one.
    Leave,
    /// Step again a little later: this many partitions still have to move to other members.
    Wait(usize),
    /// Exit: other members have everything.
    End,
    /// Exit: no other member stays that could take the node's partitions.
    Alone,
    /// Exit: the log has had no leader for too long, so nothing can be decided.
    Leaderless,
    /// Exit: the other members have no room for the partitions that are left.
    NoRoom,
}

/// The controller of one incarnation of a node.
#[derive(Debug)]
pub struct Leave {
    node: NodeId,
    incarnation: Incarnation,
    /// When the log last had a leader.
    leader_seen: Option<Nanos>,
    /// Since when all moves wait for room.
    no_room_since: Option<Nanos>,
    has_proposed: bool,
}

impl Leave {
    /// The controller of a node that was just told to stop.
    pub fn new(node: NodeId, incarnation: Incarnation) -> Self {
        Self { node, incarnation, leader_seen: None, no_room_since: None, has_proposed: false }
    }

    /// Decides what the node has to do now.
    pub fn step(&mut self, now: Nanos, input: &Inputs<'_>) -> Effect {
        let member = input.placement.member(self.node);
        let is_dead = |state| state == MemberState::Dead;
        let Some(state) = member
            .filter(|member| member.incarnation == self.incarnation && !is_dead(member.state))
            .map(|member| member.state)
        else {
            return Effect::End;
        };
        let stays = state != MemberState::Leaving;
        if stays && !core::mem::replace(&mut self.has_proposed, true) {
            return Effect::Leave;
        }
        self.has_proposed = false;
        let held = match departure(input.placement, self.node, input.is_silent) {
            // Until the log shows the node as LEAVING, it may still be given partitions.
            Departure::Free if stays && has_next_owner(input.placement, self.node) => Vec::new(),
            Departure::Free => return Effect::End,
            Departure::Last(_) => return Effect::Alone,
            Departure::Holds(partitions) => partitions,
        };
        let waits = waits_for_room(input.placement, &held, input.copies);
        self.no_room_since = waits.then(|| self.no_room_since.unwrap_or(now));
        if self.no_room_since.is_some_and(|since| now.since(since) > NO_ROOM_MAX) {
            return Effect::NoRoom;
        }
        let leader_seen = if input.has_leader { now } else { self.leader_seen.unwrap_or(now) };
        self.leader_seen = Some(leader_seen);
        if now.since(leader_seen) > LEADERLESS_MAX {
            Effect::Leaderless
        } else {
            Effect::Wait(held.len())
        }
    }
}
