//! Changes of the log's peers: its learners and voters.
//!
//! Only the leader makes changes, one at a time. A change is one entry, or two when voters change:
//! first both sets of voters decide together, then the new set alone. It ends like a proposal. A
//! change that has begun is completed even if its caller stops waiting.
//!
//! The second entry is not written if the leader changes or a node joins after the first. Both sets
//! then go on deciding together, until the next change of the voters completes the earlier one.
//!
//! Invariant: no entry has three sets of voters. Peers refuse it, and then nothing commits again.

use super::Raft;
use super::machine::Machine;
use super::peers::Peer;
use super::propose::{end_of, left};
use super::runtime::Runtime;
use super::types::{Contact, Types};
use crate::outcome::{Outcome, Reason, Subject};
use core::time::Duration;
use futures_util::future::BoxFuture;
use openraft::async_runtime::WatchReceiver;
use openraft::errors::{ChangeMembershipError, ClientWriteError, RaftError};
use openraft::raft::ClientWriteResponse;
use openraft::{AsyncRuntime, ChangeMembers, Precondition, RaftMetrics};
use std::collections::{BTreeMap, BTreeSet};
use tokio::time::{Instant, sleep, timeout_at};
use zepto_core::limits::{
    ADDRESS_BYTES_MAX, LOG_KEEP_ENTRIES, LOG_PEERS_MAX, NODE_NAME_BYTES_MAX, VOTERS_MAX,
};

/// What happens to a peer that no longer votes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Demoted {
    /// It becomes a learner.
    Learner,
    /// It is removed from the log's peers.
    Removed,
}

/// Why a node may not become a peer.
#[derive(Debug, thiserror::Error)]
enum NotAdmitted {
    #[error("a peer has an id, a name and an address")]
    Incomplete,
    #[error("a peer's name has up to 64 bytes and its address up to 256")]
    TooLong,
    #[error("the control log has the maximum number of peers")]
    TooManyPeers,
    #[error("the name {0:?} belongs to the leader, which is alive")]
    NameOfLeader(String),
    #[error("the name {name:?} belongs to voter {voter:016x}")]
    NameTaken { name: String, voter: u64 },
}

type Change = ChangeMembers<u64, Contact>;

impl Raft {
    /// Adds a peer as a learner, or corrects the name and address of a known peer. A node that lost
    /// its log has a new id: with `replace`, other peers with its name are removed afterwards.
    /// Without `replace`, such peers are a reason to refuse.
    pub async fn admit(&self, peer: Peer, replace: bool, deadline: Duration) -> Outcome {
        let end = end_of(deadline);
        let metrics = match self.leading() {
            Ok(metrics) => metrics,
            Err(why) => return Outcome::refused(why),
        };
        let membership = metrics.membership_config.membership();
        let namesakes: Vec<u64> = membership
            .nodes()
            .filter(|(id, contact)| **id != peer.id && contact.name == peer.name)
            .map(|(id, _)| *id)
            .collect();
        if let Err(why) = self.check_admission(&metrics, &peer, &namesakes, replace) {
            return Outcome::refused(Reason::Invalid(why.to_string()));
        }
        let id = peer.id;
        let contact = peer.contact();
        let nodes = BTreeMap::from([(id, contact.clone())]);
        let mut outcome = match membership.get_node(&id) {
            Some(known) if *known == contact => {
                let index = metrics.membership_config.log_id().map_or(0, |id| id.index);
                Outcome::Committed { index }
            }
            Some(_) => self.change(Change::SetNodes(nodes), Demoted::Learner, end).await,
            None => self.change(Change::AddNodes(nodes), Demoted::Learner, end).await,
        };
        let voters: BTreeSet<u64> = membership.voter_ids().collect();
        for old in namesakes {
            let Outcome::Committed { .. } = outcome else { break };
            let old_set = BTreeSet::from([old]);
            if voters.contains(&old) {
                outcome = self.change(Change::RemoveVoters(old_set), Demoted::Removed, end).await;
                let Outcome::Committed { .. } = outcome else { break };
            }
            // An earlier change that was completed meanwhile may have made a learner of the voter.
            outcome = self.forget(old, left(end)).await;
        }
        outcome
    }

    fn check_admission(
        &self,
        metrics: &RaftMetrics<Types>,
        peer: &Peer,
        namesakes: &[u64],
        replace: bool,
    ) -> Result<(), NotAdmitted> {
        let known = metrics.membership_config.membership();
        if peer.id == 0 || peer.name.is_empty() || peer.address.is_empty() {
            return Err(NotAdmitted::Incomplete);
        }
        if peer.name.len() > NODE_NAME_BYTES_MAX || peer.address.len() > ADDRESS_BYTES_MAX {
            return Err(NotAdmitted::TooLong);
        }
        if known.get_node(&peer.id).is_none() && known.nodes().count() >= LOG_PEERS_MAX {
            return Err(NotAdmitted::TooManyPeers);
        }
        if namesakes.contains(&self.id) {
            return Err(NotAdmitted::NameOfLeader(peer.name.clone()));
        }
        match namesakes.first() {
            Some(old) if !replace => {
                Err(NotAdmitted::NameTaken { name: peer.name.clone(), voter: *old })
            }
            _ => Ok(()),
        }
    }

    /// Makes exactly these peers the voters. First waits until the new voters have caught up: a
    /// voter that is behind counts for the majority, but cannot help to reach it.
    pub async fn set_voters(
        &self,
        voters: BTreeSet<u64>,
        demoted: Demoted,
        deadline: Duration,
    ) -> Outcome {
        if voters.is_empty() || voters.len() > VOTERS_MAX {
            let text = format!("the control log has 1 to {VOTERS_MAX} voters");
            return Outcome::refused(Reason::Invalid(text));
        }
        let end = end_of(deadline);
        loop {
            let metrics = match self.leading() {
                Ok(metrics) => metrics,
                Err(why) => return Outcome::refused(why),
            };
            let behind = voters.iter().find(|id| is_behind(&metrics, **id));
            let Some(behind) = behind else { break };
            if metrics.membership_config.get_node(behind).is_none() {
                let text = format!("voter {behind:016x} is not a peer of the control log");
                return Outcome::refused(Reason::Invalid(text));
            }
            if left(end) <= self.wire.times.heartbeat {
                return Outcome::refused(Reason::InFlight(Subject::Cluster));
            }
            sleep(self.wire.times.heartbeat).await;
        }
        self.change(Change::ReplaceAllVoters(voters), demoted, end).await
    }

    /// Removes a learner. Succeeds if it is already removed.
    pub async fn forget(&self, id: u64, deadline: Duration) -> Outcome {
        let metrics = match self.leading() {
            Ok(metrics) => metrics,
            Err(why) => return Outcome::refused(why),
        };
        let membership = metrics.membership_config.membership();
        if membership.voter_ids().any(|voter| voter == id) {
            return Outcome::refused(Reason::Invalid(format!("{id:016x} is a voter")));
        }
        if membership.get_node(&id).is_none() {
            let index = metrics.membership_config.log_id().map_or(0, |id| id.index);
            return Outcome::Committed { index };
        }
        self.change(Change::RemoveNodes(BTreeSet::from([id])), Demoted::Removed, end_of(deadline))
            .await
    }

    /// Asks another voter to lead, before this node stops. May fail: check the leader afterwards.
    pub async fn hand_over(&self, to: u64) {
        if let Err(error) = self.core.trigger().transfer_leader(to).await {
            tracing::debug!(%error, "cannot hand over the leadership");
        }
    }

    /// Keeps this peer from becoming a candidate again, as it does when a hand-over takes too long.
    /// It still votes.
    pub fn retire(&self) {
        self.core.runtime_config().elect(false);
    }

    fn leading(&self) -> Result<RaftMetrics<Types>, Reason> {
        if let Some(reason) = self.failure() {
            return Err(reason);
        }
        let metrics = self.metrics();
        if metrics.state.is_leader() {
            return Ok(metrics);
        }
        Err(Reason::NoLeader(match self.leader() {
            Some(leader) => format!("{leader} leads"),
            None => "none is known".into(),
        }))
    }

    /// Waits until the metrics have the peers of an entry. openraft may answer before it publishes
    /// them, and the caller's next change begins with them.
    async fn wait_for_peers(&self, index: u64) {
        let mut metrics = self.core.metrics();
        let shown = || self.metrics().membership_config.log_id().map(|id| id.index);
        while shown() < Some(index) && metrics.changed().await.is_ok() {}
    }

    fn change(&self, change: Change, demoted: Demoted, end: Instant) -> BoxFuture<'_, Outcome> {
        Box::pin(async move {
            let core = self.core.clone();
            let retain = demoted == Demoted::Learner;
            let steps = if is_of_voters(&change) { 2 } else { 1 };
            let pause = self.wire.times.heartbeat / 4;
            // The task completes both steps of a change of voters, even without the caller.
            let task = Runtime::spawn(async move {
                loop {
                    match write(&core, change.clone(), retain).await {
                        Err(error) if is_too_early(&error) && left(end) > pause => {
                            sleep(pause).await
                        }
                        result => return result,
                    }
                }
            });
            match timeout_at(end, task).await {
                Ok(Ok(Ok(written))) => {
                    let index = written.log_id.index;
                    if timeout_at(end, self.wait_for_peers(index)).await.is_err() {
                        tracing::debug!(index, "the new peers are not shown yet");
                    }
                    let outcome = Outcome::Committed { index };
                    super::open::wait_applied(&self.state, outcome, left(end)).await
                }
                Ok(Ok(Err(error))) => refusal(error, steps),
                Ok(Err(error)) => Outcome::Unknown(error.to_string()),
                Err(_) => Outcome::Unknown("the change of peers did not end in time".into()),
            }
        })
    }
}

fn is_of_voters(change: &Change) -> bool {
    matches!(change, Change::ReplaceAllVoters(_) | Change::RemoveVoters(_))
}

/// The voters that a change is to give, if it lacks its second entry.
pub(super) fn half_installed(metrics: &RaftMetrics<Types>) -> Option<&BTreeSet<u64>> {
    let sets = metrics.membership_config.membership().get_joint_config();
    sets.last().filter(|_| sets.len() > 1)
}

/// Writes the entries of a change. openraft would add new voters to two sets as a third, so a
/// change of the voters first completes an earlier one, and holds only if no other comes between.
async fn write(
    core: &openraft::Raft<Types, Machine>,
    change: Change,
    retain: bool,
) -> Result<ClientWriteResponse<Types>, RaftError<Types, ClientWriteError<Types>>> {
    if !is_of_voters(&change) {
        return core.change_membership(change, retain).await;
    }
    let after =
        |last_membership_log_id| [Precondition::LastMembershipLogId { last_membership_log_id }];
    let metrics = core.metrics().borrow_watched().clone();
    let mut last = *metrics.membership_config.log_id();
    if let Some(voters) = half_installed(&metrics) {
        let complete = Change::ReplaceAllVoters(voters.clone());
        last = Some(core.change_membership_if(complete, true, after(last)).await?.log_id);
    }
    core.change_membership_if(change, retain, after(last)).await
}

/// Whether a learner lacks many entries of the log, as the leader sees it. Never true for a voter.
fn is_behind(metrics: &RaftMetrics<Types>, id: u64) -> bool {
    let voters = metrics.membership_config.voter_ids();
    if voters.into_iter().any(|voter| voter == id) {
        return false;
    }
    let replicated = metrics.replication.as_ref().and_then(|peers| peers.get(&id));
    let Some(Some(matched)) = replicated else { return true };
    matched.index + LOG_KEEP_ENTRIES < metrics.last_log_index.unwrap_or_default()
}

/// Whether the leader is so new that its first entry is not committed. Changes must wait for that.
fn is_too_early(error: &RaftError<Types, ClientWriteError<Types>>) -> bool {
    let Some(ClientWriteError::ChangeMembershipError(error)) = error.api_error() else {
        return false;
    };
    matches!(error, ChangeMembershipError::UncommittedLeaderLog(_))
}

fn refusal(error: RaftError<Types, ClientWriteError<Types>>, steps: u32) -> Outcome {
    match error {
        // After the first of two steps, this error would mean that only the second one is missing.
        RaftError::APIError(ClientWriteError::ForwardToLeader(forward)) if steps == 1 => {
            Outcome::refused(Reason::NoLeader(forward.to_string()))
        }
        RaftError::APIError(ClientWriteError::ChangeMembershipError(error)) => match error {
            ChangeMembershipError::InProgress(_)
            | ChangeMembershipError::UncommittedLeaderLog(_) => {
                Outcome::refused(Reason::InFlight(Subject::Cluster))
            }
            // Each is named, because a node that joins ends if its change is invalid.
            ChangeMembershipError::EmptyMembership(_)
            | ChangeMembershipError::LearnerNotFound(_)
            | ChangeMembershipError::UnsupportedMembershipTransition(_)
            | ChangeMembershipError::NodeMetadataChanged(_)
            | ChangeMembershipError::UnprovenReadWriteIntersection(_)
            | ChangeMembershipError::WriteVoterWithoutReceiveLogs(_)
            | ChangeMembershipError::UserDefined(_) => {
                Outcome::refused(Reason::Invalid(error.to_string()))
            }
        },
        error => Outcome::Unknown(error.to_string()),
    }
}
