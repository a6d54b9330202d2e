//! Finds a member whose heartbeats arrive, but whose requests or ticks do not.
//!
//! Heartbeats have their own way, so they show nothing of an expired certificate, a firewall for
//! TCP, or a proxy that swallows data. A *link* is all that one member sends to another: requests,
//! and lanes to replicas. Once a round, each member asks the others for the state of their links,
//! which also tests its own. So the leader knows all links, and [`verdict`] finds the cause.
//!
//! Time is counted in rounds, so a member that was paused blames nobody for that time.

mod verdict;

pub use verdict::Quorum;

use crate::detect::Profile;
use core::time::Duration;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use zepto_abi::{Incarnation, NodeId};

/// Time between two rounds.
pub const ROUND: Duration = Duration::from_secs(1);
/// Rounds for which an answer shows that a link works, and for which its content is believed.
const FRESH_ROUNDS: u32 = 2;
/// Rounds after which a lane that stands still is replaced by a new one.
const REOPEN_ROUNDS: u32 = 2;
/// Rounds for which a link must have failed, so that its recovery begins the grace.
const MENDED_ROUNDS: u32 = 4;
/// The least rounds after which a link is broken. Unlike heartbeats, requests wait for other work,
/// and a new lane needs its chance.
const BROKEN_ROUNDS_MIN: u32 = 5;

/// A lane from an owner to a replica that has unsettled slots, as one of its ends sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WaitingLane {
    /// The member at the other end.
    pub peer: NodeId,
    /// The shard of the replica.
    pub shard: u16,
    /// The slots below this are settled.
    pub settled: u64,
}

/// A waiting lane at its owner.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SentLane {
    /// The shard of the owner.
    pub shard: u16,
    /// The number of the lane in that shard, which no other lane ever has.
    pub number: u32,
    /// What it waits for.
    pub waits: WaitingLane,
}

/// The waiting lanes of a shard, or of a node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WaitingLanes {
    /// Those to replicas.
    pub sent: Vec<SentLane>,
    /// Those from owners.
    pub received: Vec<WaitingLane>,
}

/// What a member tells about its links to the active members that it hears.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Links {
    /// The members that get its requests and ticks.
    pub working: Vec<NodeId>,
    /// Those that have not for the time of a failover. Other links are undecided.
    pub broken: Vec<BrokenLink>,
    /// The lanes from owners whose slots have arrived, and wait for this member or its disk.
    pub held_up: Vec<WaitingLane>,
}

/// A link that carries nothing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BrokenLink {
    /// The member that it leads to.
    pub to: NodeId,
    /// Its incarnation.
    pub incarnation: Incarnation,
    /// The cause, in words.
    pub why: String,
}

/// What has become of the question for a member's [`Links`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Probe {
    /// The member has answered it.
    Answered(Links),
    /// The member is there, but is stopping. Its lanes may wait.
    Excused,
    /// No answer has come, for this reason.
    Failed(String),
}

/// What a member sees in a round.
#[derive(Clone, Debug, Default)]
pub struct Round {
    /// The other members that are active, and whose heartbeats arrive.
    pub heard: BTreeMap<NodeId, Incarnation>,
    /// Its waiting lanes to replicas.
    pub sent: Vec<SentLane>,
    /// The members to which it lacks a lane.
    pub without_lane: BTreeSet<NodeId>,
    /// Why peers with TLS must refuse it, if they must. Then all its links count as failing.
    pub refused: Option<String>,
}

/// The link to one member.
#[derive(Debug)]
struct Link {
    incarnation: Incarnation,
    /// The last probe that has ended.
    probe: Option<Probe>,
    /// Rounds since the last answer.
    unanswered: u32,
    /// Rounds in which lanes were missing or stood still, since they last worked.
    stalled: u32,
    /// Whether a lane was closed in these rounds.
    has_reopened: bool,
}

/// The links of one member, and what the others have told about theirs.
#[derive(Debug)]
pub struct LinkWatch {
    me: NodeId,
    broken_after: u32,
    links: BTreeMap<NodeId, Link>,
    /// The waiting lanes of the last round.
    sent: Vec<SentLane>,
    refused: Option<String>,
    /// Rounds for which no link counts as broken, because one has just been mended. Other members
    /// may not know that yet, and an operator who mends one after another must not lose the last.
    grace: u32,
}

impl Link {
    fn failing(&self) -> u32 {
        self.unanswered.max(self.stalled)
    }

    fn has_fresh_answer(&self) -> bool {
        self.unanswered <= FRESH_ROUNDS
            && matches!(self.probe, Some(Probe::Answered(_) | Probe::Excused))
    }

    /// Whether the replica has the slots for which a lane of `owner` waits.
    fn holds_up(&self, owner: NodeId, lane: &WaitingLane) -> bool {
        let seen = WaitingLane { peer: owner, ..*lane };
        matches!(&self.probe, Some(Probe::Answered(told)) if told.held_up.contains(&seen))
    }
}

impl LinkWatch {
    /// The watch of member `me`.
    pub fn new(me: NodeId, profile: Profile) -> Self {
        // The leader learns of a broken link a round later.
        let rounds = (profile.dead_after.as_millis() / ROUND.as_millis()) as u32;
        let broken_after = rounds.saturating_sub(1).max(BROKEN_ROUNDS_MIN);
        Self { me, broken_after, links: BTreeMap::new(), sent: Vec::new(), refused: None, grace: 0 }
    }

    /// Notes the end of a probe.
    pub fn probed(&mut self, node: NodeId, incarnation: Incarnation, probe: Probe) {
        let link = self.links.get_mut(&node).filter(|link| link.incarnation == incarnation);
        let Some(link) = link else { return };
        if !matches!(probe, Probe::Failed(_)) {
            if link.unanswered >= MENDED_ROUNDS {
                self.grace = self.broken_after;
            }
            link.unanswered = 0;
        }
        link.probe = Some(probe);
    }

    /// Ends a round. Returns the lanes to close: their slots or acknowledgements get lost, and a
    /// new lane may work.
    pub fn round(&mut self, Round { heard, sent, without_lane, refused }: Round) -> Vec<SentLane> {
        self.grace = self.grace.saturating_sub(1);
        self.links.retain(|node, link| heard.get(node) == Some(&link.incarnation));
        let mut to_close = Vec::new();
        for (node, incarnation) in heard {
            let new =
                Link { incarnation, probe: None, unanswered: 0, stalled: 0, has_reopened: false };
            let link = self.links.entry(node).or_insert(new);
            link.unanswered = link.unanswered.saturating_add(1);
            let waiting = sent.iter().filter(|lane| lane.waits.peer == node);
            let waiting = Vec::from_iter(waiting.filter(|it| !link.holds_up(self.me, &it.waits)));
            let still = Vec::from_iter(waiting.iter().copied().filter(|it| self.sent.contains(it)));
            let is_known = |lane: &&SentLane| {
                self.sent.iter().any(|it| (it.shard, it.number) == (lane.shard, lane.number))
            };
            let is_excused = link.probe == Some(Probe::Excused);
            let has_stalled = !is_excused && (!still.is_empty() || without_lane.contains(&node));
            // A lane that was not waiting in the last round may be the successor of a stalled one.
            let may_go_on = !is_excused && link.stalled > 0 && !waiting.iter().all(is_known);
            if refused.is_some() || has_stalled || may_go_on && link.stalled >= REOPEN_ROUNDS {
                link.stalled = link.stalled.saturating_add(1);
            } else {
                if link.stalled >= MENDED_ROUNDS {
                    self.grace = self.broken_after;
                }
                link.stalled = 0;
                link.has_reopened = false;
            }
            if has_stalled && link.stalled >= REOPEN_ROUNDS && link.has_fresh_answer() {
                // The wait for an answer must not shorten the chance of the first new lane.
                if !still.is_empty() && !core::mem::replace(&mut link.has_reopened, true) {
                    link.stalled = REOPEN_ROUNDS;
                }
                to_close.extend(still);
            }
        }
        self.sent = sent;
        self.refused = refused;
        to_close
    }

    /// Whether a member has not answered for some rounds.
    pub fn is_unanswered(&self, node: NodeId) -> bool {
        self.links.get(&node).is_some_and(|link| link.unanswered > FRESH_ROUNDS)
    }

    /// The links of this member, without the lanes that it holds up.
    pub fn links(&self) -> Links {
        let mut links = Links::default();
        for (&to, link) in &self.links {
            if link.has_fresh_answer() && link.stalled == 0 {
                links.working.push(to);
            } else if link.failing() >= self.broken_after && self.grace == 0 {
                let why = match (&self.refused, &link.probe) {
                    (Some(why), _) | (None, Some(Probe::Failed(why))) => why.clone(),
                    _ if link.stalled > 0 => "requests get through, but no lane for ticks".into(),
                    _ => "no request is answered".into(),
                };
                links.broken.push(BrokenLink { to, incarnation: link.incarnation, why });
            }
        }
        links
    }
}

#[cfg(test)]
mod tests;
