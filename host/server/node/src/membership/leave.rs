//! How a node leaves its cluster when it is told to stop.
//!
//! It makes another voter the leader, and follows its controller
//! ([`zepto_cluster::controllers::leave`]) until other members own its partitions. That takes a
//! moment if they have in-sync copies, and as long as a backfill if they have none. The node stays
//! a voter: it may restart soon, and three voters of which one is down are better than two.

use crate::context::{Joined, Local};
use crate::log::{propose_fixed, wait};
use crate::snapshots::Saved;
use core::fmt;
use core::time::Duration;
use tokio::time::Instant;
use zepto_cluster::controllers::leave::{Effect, Inputs, Leave};
use zepto_cluster::departure::{Departure, departure};
use zepto_cluster::detect::Opinion;
use zepto_cluster::topology::{Member, MemberState};
use zepto_control::raft::{Peer, PeerRole};
use zepto_control::{Command, ControlLog, Outcome};
use zepto_core::partitions::Partitions;
use zepto_core::{NodeId, PartitionId};

/// Time for the log to decide a proposal.
const PROPOSE_WITHIN: Duration = Duration::from_secs(1);
/// Time for another voter to become the leader.
const HAND_OVER: Duration = Duration::from_millis(100);
/// Longest time between two checks of what is left.
const CHECK_EVERY: Duration = Duration::from_millis(200);
/// Time between two log lines about the progress.
const LOG_EVERY: Duration = Duration::from_secs(5);
/// Ranges of partitions that a message shows.
const RANGES_SHOWN: usize = 20;

/// A node that leaves its cluster.
pub(crate) struct Leaver<'a> {
    pub local: &'a Local,
    pub joined: &'a Joined,
    /// Whether a drain is over with this stop: it is, unless the node has failed.
    pub ends_drain: bool,
}

/// Partitions that no other node had taken over when this one ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Abandoned {
    /// The partitions.
    pub partitions: Vec<PartitionId>,
    /// Why the node did not wait longer.
    pub why: Cause,
    /// The snapshot of the partitions' ticks, if the node has written one.
    pub saved: Option<Saved>,
    /// Whether the node has tried to write a snapshot, and could not.
    pub is_refused: bool,
    /// Whether the journal of the node has all ticks of the partitions.
    pub is_journaled: bool,
    /// Whether the journal has at least the ticks that it could write.
    pub has_journal: bool,
}

/// Why a node ended before other nodes had taken over its partitions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    /// No other node stays: all others are stopping, too, or are dead.
    Alone,
    /// The time limit was reached.
    TimeUp,
    /// The caller ended the wait.
    Interrupted,
    /// The control log had no leader, so nothing could be decided.
    Leaderless,
    /// The node's own control log has failed.
    LogFailed,
    /// The other nodes have no room in their memory or on their disks.
    NoRoom,
}

impl Abandoned {
    /// Whether another node could have taken over the partitions.
    pub fn is_avoidable(&self) -> bool {
        self.why != Cause::Alone
    }

    /// Whether the node has done all that it could, and its stop is no failure.
    pub fn is_orderly(&self) -> bool {
        matches!(self.why, Cause::Alone | Cause::NoRoom) && !self.is_refused
    }
}

impl fmt::Display for Abandoned {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let why = match self.why {
            Cause::Alone => "no other node is running",
            Cause::TimeUp => "the time limit was reached (--stop-timeout)",
            Cause::Interrupted => "a second signal ended the wait",
            Cause::Leaderless => "the control log has no leader",
            Cause::LogFailed => "the control log of this node has failed",
            Cause::NoRoom => "the other nodes have no room in their memory or on their disks",
        };
        write!(f, "{} partitions were not handed over, because {why}; ", self.partitions.len())?;
        match &self.saved {
            Some(saved) => write!(f, "{saved} and return when this node starts again"),
            None if self.is_journaled => {
                write!(f, "their ticks are in the journal and return when this node starts again")
            }
            None if self.has_journal => write!(
                f,
                "their ticks return from the journal when this node starts again, but it could not \
                 be synced, so the last ones may be missing"
            ),
            None => {
                let partitions = Partitions::from_iter(self.partitions.iter().copied());
                let partitions = partitions.in_words(RANGES_SHOWN);
                write!(f, "ticks that only this node had are lost: partitions {partitions}")
            }
        }
    }
}

impl Leaver<'_> {
    /// Leaves, and waits up to `within` until other members own this node's partitions; `interrupt`
    /// ends the wait. Returns the partitions that are left.
    pub async fn hand_over(
        &self,
        within: Duration,
        interrupt: impl Future<Output = ()>,
    ) -> Option<Abandoned> {
        let why = tokio::select! {
            why = self.wait(within) => why?,
            _ = self.joined.log.ended() => Cause::LogFailed,
            () = tokio::time::sleep(within) => Cause::TimeUp,
            () = interrupt => Cause::Interrupted,
        };
        let (partitions, why) = match self.departure() {
            Departure::Free => return None,
            Departure::Holds(partitions) => (partitions, why),
            Departure::Last(partitions) => (partitions, Cause::Alone),
        };
        Some(Abandoned {
            partitions,
            why,
            saved: None,
            is_refused: false,
            is_journaled: false,
            has_journal: false,
        })
    }

    /// Declares this node dead, so that the others need not wait for its silence. Returns whether
    /// the log has committed that.
    pub async fn end(&self) -> bool {
        let node = self.joined.node;
        let incarnation = self.local.incarnation;
        self.is_committed(Command::DeclareDead { node, incarnation }).await
    }

    /// Returns `None` once the node may end, or the reason why waiting longer is useless.
    async fn wait(&self, within: Duration) -> Option<Cause> {
        let state = self.joined.log.state();
        let begun = Instant::now();
        let mut logged = None;
        let mut at_first = None;
        let mut controller = Leave::new(self.joined.node, self.local.incarnation);
        if self.ends_drain && state.view().placement().drained.contains(&self.joined.node) {
            let node = self.joined.node;
            let incarnation = self.local.incarnation;
            self.is_committed(Command::KeepDrain { node, incarnation, lasts: false }).await;
        }
        if self.is_over() {
            // A node that was declared dead may be one that can only send. As the leader, it would
            // keep the others from electing one that they can reach, until its process ends.
            self.joined.log.retire();
        }
        self.hand_over_lead().await;
        loop {
            let index = state.index();
            let held = match self.step(&mut controller) {
                Effect::Leave => {
                    let node = self.joined.node;
                    let incarnation = self.local.incarnation;
                    self.is_committed(Command::Leave { node, incarnation }).await;
                    continue;
                }
                Effect::End => return None,
                Effect::Alone => return Some(Cause::Alone),
                Effect::Leaderless => return Some(Cause::Leaderless),
                Effect::NoRoom => return Some(Cause::NoRoom),
                Effect::Wait(held) => held,
            };
            if logged.is_none_or(|logged: Instant| logged.elapsed() >= LOG_EVERY) {
                logged = Some(Instant::now());
                let at_first = *at_first.get_or_insert(held);
                log_progress(held, at_first, begun.elapsed(), within);
            }
            wait::for_change(state, index, CHECK_EVERY).await;
        }
    }

    fn step(&self, controller: &mut Leave) -> Effect {
        let view = self.joined.log.state().view();
        let has_leader = self.joined.log.status().leader.is_some();
        let is_silent = |node| self.is_silent(node);
        let copies: Vec<_> =
            self.joined.shards.iter().flat_map(|port| port.copies().to_vec()).collect();
        let placement = view.placement();
        let inputs = Inputs { placement, has_leader, is_silent: &is_silent, copies: &copies };
        controller.step(self.local.env.now(), &inputs)
    }

    fn is_silent(&self, node: NodeId) -> bool {
        let opinions = self.joined.opinions.0.load();
        opinions.get(&node).is_some_and(|observed| observed.opinion != Opinion::Alive)
    }

    /// Whether the log has ended this incarnation.
    fn is_over(&self) -> bool {
        let view = self.joined.log.state().view();
        view.placement().member(self.joined.node).is_none_or(|member| {
            member.incarnation != self.local.incarnation || member.state == MemberState::Dead
        })
    }

    fn departure(&self) -> Departure {
        let view = self.joined.log.state().view();
        if self.is_over() {
            Departure::Free
        } else {
            departure(view.placement(), self.joined.node, |node| self.is_silent(node))
        }
    }

    /// Makes another voter the leader, so that no node has to wait for an election.
    async fn hand_over_lead(&self) {
        let view = self.joined.log.state().view();
        let is_active = |member: &Member| member.state == MemberState::Active;
        let other = |(peer, role): &(Peer, PeerRole)| {
            let member = view.placement().member_named(&peer.name);
            *role == PeerRole::Voter
                && peer.id != self.joined.log.id()
                && member.is_some_and(is_active)
        };
        if self.joined.log.is_leader()
            && let Some((peer, _)) = self.joined.log.peers().into_iter().find(other)
        {
            self.joined.log.hand_over(peer.id).await;
            tokio::time::sleep(HAND_OVER).await;
        }
    }

    async fn is_committed(&self, command: Command) -> bool {
        matches!(
            propose_fixed(&self.joined.log, PROPOSE_WITHIN, command).await,
            Outcome::Committed { .. }
        )
    }
}

/// Logs the progress of the stop.
fn log_progress(held: usize, at_first: usize, since: Duration, within: Duration) {
    let limit = within.saturating_sub(since).as_secs();
    let gone = at_first.saturating_sub(held);
    let about = match gone {
        0 => String::new(),
        gone => format!("about {} s at this pace, ", since.as_secs() * held as u64 / gone as u64),
    };
    tracing::info!("handing over: {held} partitions are left; {about}at most {limit} s");
}
