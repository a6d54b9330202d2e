//! The state of consensus, for the status page and for the choice of voters.

use super::Raft;
use super::peers::{Peer, PeerRole};
use super::types::Types;
use crate::outcome::Reason;
use core::sync::atomic::Ordering;
use core::time::Duration;
use openraft::async_runtime::WatchReceiver;
use openraft::{Instant as _, RaftMetrics};
use tokio::time::Instant;
use zepto_core::lock::Lock;

/// The state of consensus on this peer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Status {
    /// This peer's voter id.
    pub id: u64,
    /// Its current term.
    pub term: u64,
    /// The leader. `None` if this node has not heard it lately, or leads but no majority has
    /// answered lately.
    pub leader: Option<Peer>,
    /// Index of the last entry it has, committed or not.
    pub last: u64,
    /// Index of the last entry it knows to be committed.
    pub committed: u64,
    /// Index of the last entry it has applied.
    pub applied: u64,
    /// Index of the last entry in its snapshot; zero without one.
    pub snapshot: u64,
    /// Index of the last entry that is in its snapshot only; zero without one.
    pub purged: u64,
    /// Ids of the voters. While one set of voters replaces another, those of both sets.
    pub voters: Vec<u64>,
    /// Ids of the learners.
    pub learners: Vec<u64>,
    /// Durable transactions written since the start.
    pub transactions: u64,
    /// Calls to peers since the start that brought no usable answer.
    pub calls_failed: u64,
}

impl Raft {
    /// The leader that this node knows, with its current address.
    pub fn leader(&self) -> Option<Peer> {
        let leader = leader_in(&self.core.metrics().borrow_watched())?;
        // The log may not have the new address of a leader that has restarted.
        Some(if leader.id == self.id {
            Peer::new(self.id, &self.me)
        } else {
            self.wire.current(&leader)
        })
    }

    /// Whether this node believes that it leads: another leader may have been elected since.
    pub fn is_leader(&self) -> bool {
        self.core.is_leader()
    }

    /// The term this node is in.
    pub fn term(&self) -> u64 {
        self.core.metrics().borrow_watched().current_term
    }

    /// The state of consensus, all of it at the same moment.
    pub fn status(&self) -> Status {
        let metrics = self.metrics();
        let membership = metrics.membership_config.membership();
        let index = |id: &Option<super::types::LogId>| id.map_or(0, |id| id.index);
        Status {
            id: self.id,
            term: metrics.current_term,
            leader: leader_in(&metrics)
                .filter(|_| self.is_led(&metrics, 2 * self.wire.times.election_max)),
            last: metrics.last_log_index.unwrap_or_default(),
            committed: index(&metrics.local_committed),
            applied: index(&metrics.last_applied),
            snapshot: index(&metrics.snapshot),
            purged: index(&metrics.purged),
            voters: membership.voter_ids().collect(),
            learners: membership.non_write_voter_ids().collect(),
            transactions: self.transactions.load(Ordering::Relaxed),
            calls_failed: self.wire.failures.load(Ordering::Relaxed),
        }
    }

    /// All peers, by id.
    pub fn peers(&self) -> Vec<(Peer, PeerRole)> {
        let metrics = self.metrics();
        let membership = metrics.membership_config.membership();
        let voters: Vec<u64> = membership.voter_ids().collect();
        let role = |id| if voters.contains(&id) { PeerRole::Voter } else { PeerRole::Learner };
        membership.nodes().map(|(id, contact)| (Peer::new(*id, contact), role(*id))).collect()
    }

    /// Waits until this node's consensus has ended, and returns why: it was stopped, or has failed.
    pub async fn ended(&self) -> Reason {
        let mut metrics = self.core.metrics();
        loop {
            if let Some(reason) = self.failure() {
                return reason;
            }
            if metrics.changed().await.is_err() {
                return self.failure().unwrap_or(Reason::Stopped);
            }
        }
    }

    /// Why the log can no longer be written, if a write has failed.
    pub fn disk_failure(&self) -> Option<String> {
        self.store.failure()
    }

    /// Why this node's consensus has ended, if it has.
    pub(crate) fn failure(&self) -> Option<Reason> {
        if let Some(closed) = self.flights.closed() {
            return Some(closed);
        }
        let running = self.core.metrics().borrow_watched().running_state.clone();
        // If there are two reasons, that of the disk came first.
        let why = self.disk_failure().or_else(|| Some(running.err()?.to_string()));
        let failed = Reason::Failed(why?);
        self.flights.close(failed.clone());
        Some(failed)
    }

    /// Whether the log had a leader within this time.
    pub fn had_leader(&self, within: Duration) -> bool {
        self.is_led(&self.metrics(), within)
    }

    /// Notes that a leader has sent something.
    pub(super) fn note_leader(&self) {
        *self.leader_heard_at.locked() = Some(Instant::now());
    }

    /// Whether a majority has answered this node within this time, or the leader was heard if
    /// another node leads.
    fn is_led(&self, metrics: &RaftMetrics<Types>, within: Duration) -> bool {
        let contact = if metrics.state.is_leader() {
            if self.disk_failure().is_some() {
                return false;
            }
            if metrics.membership_config.membership().voter_ids().count() < 2 {
                return true;
            }
            metrics.last_quorum_acked.as_ref().map(|at| at.elapsed())
        } else {
            let heard_at = *self.leader_heard_at.locked();
            heard_at.map(|at| at.elapsed())
        };
        contact.is_some_and(|ago| ago < within)
    }

    pub(crate) fn metrics(&self) -> RaftMetrics<Types> {
        self.core.metrics().borrow_watched().clone()
    }
}

fn leader_in(metrics: &RaftMetrics<Types>) -> Option<Peer> {
    let id = metrics.current_leader?;
    Some(Peer::new(id, metrics.membership_config.membership().get_node(&id)?))
}
