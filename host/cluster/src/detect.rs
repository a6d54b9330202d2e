//! The failure detector: which members have been silent for too long, in one observer's opinion.
//!
//! Every member sends a heartbeat once per interval, and the observer notes when it last heard each
//! of them. After some silence a member is a *suspect*, and after more silence it has *timed out*.
//! That is only an opinion: the control log decides who is dead. A heartbeat clears a suspect.
//!
//! The observer itself may have been paused. If its own timer was late, it has not listened either,
//! so the time that it missed does not count as silence (after Lifeguard, arXiv 1707.00788).
//!
//! The detector has no sockets, clocks or randomness, and no plugin can influence it.

use crate::topology::MemberState;
use core::time::Duration;
use std::collections::BTreeMap;
use zepto_abi::{Incarnation, NodeId};
use zepto_core::defect::Defect;
use zepto_core::time::Nanos;

/// The times of a detector.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Profile {
    /// Time between two heartbeats.
    pub interval: Duration,
    /// Silence after which a member is a suspect.
    pub suspect_after: Duration,
    /// Silence after which a member has timed out.
    pub dead_after: Duration,
}

impl Profile {
    /// Heartbeats every 1 s, suspect after 3 s, timed out after 10 s.
    pub const DEFAULT: Self = Self {
        interval: Duration::from_secs(1),
        suspect_after: Duration::from_secs(3),
        dead_after: Duration::from_secs(10),
    };
    /// Heartbeats every 200 ms, suspect after 800 ms, timed out after 2 s.
    pub const FAST: Self = Self {
        interval: Duration::from_millis(200),
        suspect_after: Duration::from_millis(800),
        dead_after: Duration::from_secs(2),
    };
}

/// Silence after which a joining member has timed out, at least. It sends no heartbeats before it
/// has caught up with the log, which takes seconds on a slow disk.
const JOINING_DEAD_AFTER: Duration = Duration::from_secs(15);

/// The observer's opinion of a member. The log decides about JOINING, LEAVING and DEAD.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Opinion {
    /// Silent for less than [`Profile::suspect_after`].
    Alive,
    /// Silent for at least [`Profile::suspect_after`].
    Suspect,
    /// Silent for [`Profile::dead_after`], until the member is heard or leaves the log.
    TimedOut,
}

/// What an observer knows about one member, for other threads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Observed {
    /// The incarnation that the opinion is about.
    pub incarnation: Incarnation,
    /// The opinion.
    pub opinion: Opinion,
    /// When the member was last heard; `None` if never.
    pub heard: Option<Nanos>,
}

/// A change of opinion.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Transition {
    /// The first heartbeat of this incarnation with a trailer arrived: the member is ready.
    Heard(NodeId, Incarnation),
    /// A suspect, or a member that had timed out, was heard again.
    Cleared(NodeId, Incarnation),
    /// The member is a suspect now.
    Suspected(NodeId, Incarnation),
    /// The member has timed out: ask other members, then the log.
    TimedOut(NodeId, Incarnation),
}

/// Why a heartbeat was ignored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ignored {
    /// The sender is not a member, or is the observer itself.
    Stranger,
    /// The log has another incarnation of the sender.
    OtherIncarnation,
    /// The packet number is not new: the packet is a replay, or late.
    Replayed,
}

#[derive(Debug)]
struct Peer {
    incarnation: Incarnation,
    heard: Nanos,
    seq: u64,
    ready: bool,
    state: MemberState,
    opinion: Opinion,
}

/// The opinions of one observer.
#[derive(Debug)]
pub struct Detector {
    me: NodeId,
    profile: Profile,
    peers: BTreeMap<NodeId, Peer>,
    polled: Option<Nanos>,
}

impl Detector {
    /// The detector of node `me`, which never judges itself.
    pub fn new(me: NodeId, profile: Profile) -> Self {
        Self { me, profile, peers: BTreeMap::new(), polled: None }
    }

    /// Sets the members to watch: those that the log has and that are not dead. New ones get the
    /// full suspicion time from now.
    pub fn watch(
        &mut self,
        members: impl IntoIterator<Item = (NodeId, Incarnation, MemberState)>,
        now: Nanos,
    ) {
        let mut old = core::mem::take(&mut self.peers);
        for (node, incarnation, state) in members {
            if node == self.me {
                continue;
            }
            let peer = old.remove(&node).filter(|peer| peer.incarnation == incarnation);
            let peer = peer.unwrap_or_else(|| Peer::new(incarnation, state, now));
            self.peers.insert(node, Peer { state, ..peer });
        }
    }

    /// Handles a heartbeat. Without an incarnation (a bare packet), it shows contact only.
    ///
    /// # Errors
    /// Why the heartbeat was ignored. The detector is unchanged.
    pub fn heard(
        &mut self,
        node: NodeId,
        incarnation: Option<Incarnation>,
        seq: u64,
        now: Nanos,
    ) -> Result<Option<Transition>, Ignored> {
        let peer = self.peers.get_mut(&node).ok_or(Ignored::Stranger)?;
        if incarnation.is_some_and(|incarnation| incarnation != peer.incarnation) {
            return Err(Ignored::OtherIncarnation);
        }
        if seq <= peer.seq {
            return Err(Ignored::Replayed);
        }
        peer.seq = seq;
        peer.heard = now;
        let was = core::mem::replace(&mut peer.opinion, Opinion::Alive);
        if incarnation.is_some() && !peer.ready {
            peer.ready = true;
            return Ok(Some(Transition::Heard(node, peer.incarnation)));
        }
        Ok((was != Opinion::Alive).then_some(Transition::Cleared(node, peer.incarnation)))
    }

    /// Updates all opinions. To be called at least once per interval; the delay of a late call does
    /// not count as silence.
    pub fn poll(&mut self, now: Nanos) -> Vec<Transition> {
        let late = self.lateness(now);
        self.polled = Some(now);
        let mut transitions = Vec::new();
        for (&node, peer) in &mut self.peers {
            peer.heard = peer.heard.after(late).min(now);
            let silent = now.since(peer.heard);
            let opinion = if silent >= peer.dead_after(&self.profile) {
                Opinion::TimedOut
            } else if silent >= self.profile.suspect_after {
                Opinion::Suspect
            } else {
                Opinion::Alive
            };
            match (peer.opinion, opinion) {
                (Opinion::Alive, Opinion::Suspect) => {
                    transitions.push(Transition::Suspected(node, peer.incarnation));
                }
                (Opinion::Alive, Opinion::TimedOut) => {
                    transitions.push(Transition::Suspected(node, peer.incarnation));
                    transitions.push(Transition::TimedOut(node, peer.incarnation));
                }
                (Opinion::Suspect, Opinion::TimedOut) => {
                    transitions.push(Transition::TimedOut(node, peer.incarnation));
                }
                // A late call may reduce the measured silence; only a heartbeat clears it.
                _ => continue,
            }
            peer.opinion = opinion;
        }
        transitions
    }

    /// The earliest time at which [`poll`](Self::poll) changes an opinion, if nothing is heard.
    pub fn next_change(&self) -> Option<Nanos> {
        let change = |peer: &Peer| match peer.opinion {
            Opinion::Alive => Some(peer.heard.after(self.profile.suspect_after)),
            Opinion::Suspect => Some(peer.heard.after(peer.dead_after(&self.profile))),
            Opinion::TimedOut => None,
        };
        self.peers.values().filter_map(change).min()
    }

    /// The opinion of a member and the incarnation that it is about; `None` if it is not watched.
    pub fn opinion(&self, node: NodeId) -> Option<(Incarnation, Opinion)> {
        self.peers.get(&node).map(|peer| (peer.incarnation, peer.opinion))
    }

    /// How long a member has been silent; `None` if it was never heard or is not watched.
    pub fn silence(&self, node: NodeId, now: Nanos) -> Option<Duration> {
        let peer = self.peers.get(&node).filter(|peer| peer.seq > 0)?;
        Some(now.since(peer.heard))
    }

    /// Members that have timed out. If the log has not declared them dead, it may be asked again.
    pub fn timed_out(&self) -> impl Iterator<Item = (NodeId, Incarnation)> + '_ {
        self.peers
            .iter()
            .filter(|(_, peer)| peer.opinion == Opinion::TimedOut)
            .map(|(&node, peer)| (node, peer.incarnation))
    }

    /// The time that this call is late: the time since the last poll beyond one interval.
    fn lateness(&self, now: Nanos) -> Duration {
        if Defect::PausedObserverDeclaresDeath.planted() {
            return Duration::ZERO;
        }
        let gap = self.polled.map_or(Duration::ZERO, |polled| now.since(polled));
        gap.saturating_sub(self.profile.interval)
    }
}

impl Peer {
    fn new(incarnation: Incarnation, state: MemberState, now: Nanos) -> Self {
        Self { incarnation, heard: now, seq: 0, ready: false, state, opinion: Opinion::Alive }
    }

    fn dead_after(&self, profile: &Profile) -> Duration {
        match self.state {
            MemberState::Joining => profile.dead_after.max(JOINING_DEAD_AFTER),
            _ => profile.dead_after,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const A: NodeId = NodeId(1);
    const B: NodeId = NodeId(2);
    const ONE: Incarnation = Incarnation(1);

    fn detector(profile: Profile) -> Detector {
        let mut detector = Detector::new(A, profile);
        detector.watch([A, B].map(|node| (node, ONE, MemberState::Active)), Nanos(0));
        detector
    }

    /// Polls every half interval, and returns the transitions with their times.
    fn run(detector: &mut Detector, from_ms: u64, to_ms: u64) -> Vec<(u64, Transition)> {
        let step = detector.profile.interval.as_millis() as u64 / 2;
        (from_ms..=to_ms)
            .step_by(step as usize)
            .flat_map(|ms| {
                detector.poll(Nanos::from_millis(ms)).into_iter().map(move |change| (ms, change))
            })
            .collect()
    }

    #[test]
    fn next_change_is_the_next_transition() {
        let mut detector = detector(Profile::FAST);
        for (from_ms, to_ms) in [(0, 800), (800, 2_000)] {
            assert_eq!(detector.next_change(), Some(Nanos::from_millis(to_ms)));
            assert!(matches!(run(&mut detector, from_ms, to_ms)[..], [(ms, _)] if ms == to_ms));
        }
        assert_eq!(detector.next_change(), None);
    }

    #[test]
    fn silent_member_times_out_on_schedule() {
        for (profile, suspect_ms, dead_ms) in
            [(Profile::DEFAULT, 3_000, 10_000), (Profile::FAST, 800, 2_000)]
        {
            let mut detector = detector(profile);
            let heard = detector.heard(B, Some(ONE), 1, Nanos(0));
            assert_eq!(heard, Ok(Some(Transition::Heard(B, ONE))));
            assert_eq!(
                run(&mut detector, 0, 20_000),
                [
                    (suspect_ms, Transition::Suspected(B, ONE)),
                    (dead_ms, Transition::TimedOut(B, ONE))
                ]
            );
        }
    }

    #[test]
    fn joining_member_has_time_to_start() {
        let mut detector = Detector::new(A, Profile::FAST);
        detector.watch([(B, ONE, MemberState::Joining)], Nanos(0));
        let suspected = (800, Transition::Suspected(B, ONE));
        assert_eq!(run(&mut detector, 0, 14_900), [suspected]);
        assert_eq!(run(&mut detector, 15_000, 15_000), [(15_000, Transition::TimedOut(B, ONE))]);
    }

    #[test]
    fn heartbeat_clears_suspect() {
        let mut detector = detector(Profile::DEFAULT);
        detector.heard(B, Some(ONE), 1, Nanos(0)).unwrap();
        run(&mut detector, 0, 4_000);
        assert_eq!(detector.opinion(B), Some((ONE, Opinion::Suspect)));
        let cleared = detector.heard(B, Some(ONE), 2, Nanos::from_millis(4_100));
        assert_eq!(cleared, Ok(Some(Transition::Cleared(B, ONE))));
        assert_eq!(run(&mut detector, 4_500, 7_000), []);
    }

    #[test]
    fn paused_observer_suspects_no_member() {
        let mut detector = detector(Profile::FAST);
        detector.heard(B, Some(ONE), 1, Nanos(0)).unwrap();
        run(&mut detector, 0, 400);
        assert_eq!(detector.poll(Nanos::from_millis(3_600_000)), []);
        // The silence continues to count from where the pause began.
        let changes = run(&mut detector, 3_600_100, 3_610_000);
        assert_eq!(changes.first().map(|change| change.1), Some(Transition::Suspected(B, ONE)));
        assert!(changes[0].0 >= 3_600_200);
    }

    #[test]
    fn invalid_heartbeats_are_ignored() {
        let mut detector = detector(Profile::DEFAULT);
        detector.heard(B, Some(ONE), 5, Nanos(0)).unwrap();
        assert_eq!(detector.heard(B, Some(ONE), 5, Nanos(1)), Err(Ignored::Replayed));
        assert_eq!(detector.heard(B, Some(ONE), 4, Nanos(1)), Err(Ignored::Replayed));
        let other = detector.heard(B, Some(Incarnation(2)), 6, Nanos(1));
        assert_eq!(other, Err(Ignored::OtherIncarnation));
        assert_eq!(detector.heard(NodeId(9), None, 1, Nanos(1)), Err(Ignored::Stranger));
        assert_eq!(detector.heard(A, Some(ONE), 1, Nanos(1)), Err(Ignored::Stranger));
    }

    #[test]
    fn bare_packet_shows_only_contact() {
        let mut detector = detector(Profile::DEFAULT);
        assert_eq!(detector.heard(B, None, 1, Nanos(1)), Ok(None));
        let ready = detector.heard(B, Some(ONE), 2, Nanos(2));
        assert_eq!(ready, Ok(Some(Transition::Heard(B, ONE))));
    }

    #[test]
    fn new_incarnation_starts_afresh() {
        let mut detector = detector(Profile::FAST);
        detector.heard(B, Some(ONE), 900, Nanos(0)).unwrap();
        let next = [(B, Incarnation(2), MemberState::Joining)];
        detector.watch(next, Nanos::from_millis(100));
        let heard = detector.heard(B, Some(Incarnation(2)), 1, Nanos::from_millis(200));
        assert_eq!(heard, Ok(Some(Transition::Heard(B, Incarnation(2)))));
    }
}
