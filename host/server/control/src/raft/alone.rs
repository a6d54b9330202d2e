//! Lets one peer decide alone after a majority of the voters was lost for good.
//!
//! Only an operator knows that: to the log, lost voters and voters that were cut off look the same.
//! The peer accepts one more entry, as if a lost voter had sent it as the leader: a membership in
//! which only this peer votes. The other peers stay as learners, so a lost peer that comes back
//! receives the new membership and does not vote by the old one.
//!
//! Decisions that only lost voters knew are lost. A peer that has applied one of them cannot follow
//! the new leader, so its consensus ends. Nobody can tell whether there were any, so an entry
//! before the membership notes the [fork](zepto_cluster::recovery::fork).

use super::Raft;
use super::frozen::Candidacy;
use super::peers::Peer;
use super::propose::{end_of, left};
use super::types::{Bytes, Entry, LogId, Membership, Payload, Types, Vote, log_id, vote_term};
use super::wire::{Request, Response};
use crate::entry;
use crate::outcome::{Outcome, Reason};
use core::time::Duration;
use futures_util::future::{BoxFuture, join_all};
use openraft::async_runtime::WatchReceiver;
use openraft::raft::AppendEntriesRequest;
use openraft::storage::RaftLogStorage;
use openraft::vote::RaftLeaderId;
use openraft::vote::leader_id_std::LeaderId;
use std::collections::{BTreeMap, BTreeSet};
use tokio::time::{Instant, sleep};
use zepto_cluster::recovery::RecoveryStep;
use zepto_cluster::topology::Command;

/// A peer forgets a silent leader within so many election timeouts.
const REMEMBERED_ELECTIONS: u32 = 3;

impl Raft {
    /// Makes this peer the only voter, because the peers with the names `lost` are gone for good.
    /// If one of them still runs, there may be two clusters afterwards.
    ///
    /// Refuses if the log has a leader, if a lost peer answers, or if another peer does not answer
    /// or has later entries.
    pub fn decide_alone<'a>(
        &'a self,
        lost: &'a BTreeSet<String>,
        deadline: Duration,
    ) -> BoxFuture<'a, Outcome> {
        Box::pin(async move {
            let end = end_of(deadline);
            let index = match self.take_over(lost, end).await {
                Ok(index) => index,
                Err(why) => return Outcome::refused(why),
            };
            while !(self.is_leader() && self.state.index() >= index) {
                if left(end).is_zero() {
                    return Outcome::Unknown("this node has not become the leader in time".into());
                }
                sleep(self.wire.times.heartbeat).await;
            }
            Outcome::Committed { index }
        })
    }

    /// The leader, if there still is one. A peer remembers it for a while after a majority is lost,
    /// so this waits until the leader proves its majority or is forgotten.
    async fn proven_leader(&self, end: Instant) -> Option<Peer> {
        let times = &self.wire.times;
        let end = end.min(Instant::now() + REMEMBERED_ELECTIONS * times.election_max);
        loop {
            let leader = self.status().leader?;
            let attempt_end = end.min(Instant::now() + times.election_max);
            if left(end).is_zero() || self.barrier(attempt_end).await.is_ok() {
                return Some(leader);
            }
            sleep(times.heartbeat).await;
        }
    }

    async fn take_over(&self, lost: &BTreeSet<String>, end: Instant) -> Result<u64, Reason> {
        if let Some(reason) = self.failure() {
            return Err(reason);
        }
        if let Some(leader) = self.proven_leader(end).await {
            let text =
                format!("node {} leads the control log, so there is a majority", leader.name);
            return Err(Reason::Invalid(text));
        }
        let peers = self.peers().into_iter().map(|(peer, _)| peer);
        let others: Vec<Peer> = peers.filter(|peer| peer.id != self.id).collect();
        if let Some(name) = lost.iter().find(|name| others.iter().all(|peer| peer.name != **name)) {
            let names: Vec<&str> = others.iter().map(|peer| peer.name.as_str()).collect();
            let text = format!("{name} is not another node; the others are {}", names.join(", "));
            return Err(Reason::Invalid(text));
        }
        let state = self.store.clone().get_log_state().await;
        let last = state.map_err(|error| Reason::Failed(error.to_string()))?.last_log_id;
        let metrics = self.metrics();
        let term = vote_term(&metrics.vote) + 1;
        self.check_others(&others, lost, term, last).await?;
        let Some(sender) = others.iter().find(|peer| lost.contains(&peer.name)) else {
            return Err(Reason::Invalid("no node is said to be lost".into()));
        };
        let membership = metrics.membership_config.membership();
        let is_lost = |id: &_| others.iter().any(|it| it.id == *id && lost.contains(&it.name));
        // Decisions can be lost only with a majority. Otherwise a survivor took part in each one,
        // and `check_others` has found that no survivor knows more than this peer.
        let were_majority =
            2 * membership.voter_ids().filter(is_lost).count() > membership.voter_ids().count();
        let nodes = membership.nodes().map(|(id, contact)| (*id, contact.clone()));
        let nodes: BTreeMap<_, _> = nodes.collect();
        let membership = Membership::new(vec![BTreeSet::from([self.id])], nodes)
            .map_err(|error| Reason::Invalid(error.to_string()))?;
        let mut index = last.map_or(0, |last| last.index + 1);
        let mut entries = Vec::new();
        if were_majority && let Some(fork) = self.fork() {
            let bytes = entry::encode(&fork).map_err(|error| Reason::Failed(error.to_string()))?;
            let payload = Payload::Normal(Bytes(bytes.into()));
            entries.push(Entry { log_id: log_id(term, index), payload });
            index += 1;
        }
        entries
            .push(Entry { log_id: log_id(term, index), payload: Payload::Membership(membership) });
        let append = AppendEntriesRequest {
            vote: Vote { leader_id: LeaderId::new(term, sender.id), committed: true },
            prev_log_id: last,
            entries,
            leader_commit: Some(log_id(term, index)),
        };
        tracing::warn!(?lost, index, "this node decides alone from now on, without lost nodes");
        match self.core.append_entries(append).await {
            Ok(Ok(_)) => Ok(index),
            Ok(Err(_)) => Err(Reason::Invalid("another node leads again".into())),
            Err(error) => Err(Reason::Failed(error.to_string())),
        }
    }

    /// The entry which records that this peer may be behind, if the cluster version has it.
    fn fork(&self) -> Option<Command> {
        let view = self.state.view();
        let (own, _) = self.peers().into_iter().find(|(peer, _)| peer.id == self.id)?;
        let member = view.placement().members.iter().find(|member| member.name == own.name)?;
        let command = Command::Recovery(Box::new(RecoveryStep::Alone(member.id)));
        (command.since() <= self.state.version()).then_some(command)
    }

    /// Checks that lost peers do not answer, and that all others do and have no later entries.
    async fn check_others(
        &self,
        others: &[Peer],
        lost: &BTreeSet<String>,
        term: u64,
        last: Option<LogId>,
    ) -> Result<(), Reason> {
        let vote = Vote { leader_id: LeaderId::new(term, self.id), committed: false };
        let question = Candidacy { vote, last_log_id: last, is_transfer: false };
        let asked = others.iter().map(|peer| {
            self.wire.call(peer, Request::PreVote(question.clone()), self.wire.times.election_max)
        });
        for (peer, answer) in others.iter().zip(join_all(asked).await) {
            let name = &peer.name;
            let wrong = match answer {
                Ok(Response::Vote(_)) if lost.contains(name) => {
                    format!("node {name} answers, so it is not lost")
                }
                Ok(Response::Vote(answer)) if answer.last_log_id > last => {
                    format!("node {name} knows later decisions; let that node decide alone")
                }
                Ok(_) => continue,
                Err(_) if lost.contains(name) => continue,
                Err(error) => format!(
                    "node {name} does not answer either ({error}); start it again, or name it too \
                     if it is lost for good"
                ),
            };
            return Err(Reason::Invalid(wrong));
        }
        Ok(())
    }

    /// Whether a leader sends other entries than those that this peer knows to be committed, or its
    /// term had another leader. This happens only after another peer was told to decide alone, or
    /// was put back from a backup.
    pub(super) fn is_contradicted(&self, append: &AppendEntriesRequest<Types>) -> bool {
        let (vote, committed) = {
            let metrics = self.core.metrics();
            let metrics = metrics.borrow_watched();
            (metrics.vote, metrics.local_committed)
        };
        if vote.committed && vote_term(&vote) == vote_term(&append.vote) && vote != append.vote {
            return true;
        }
        let Some(committed) = committed.filter(|_| append.vote >= vote) else { return false };
        let entries = append.entries.iter().map(|entry| entry.log_id);
        let sent = append.prev_log_id.into_iter().chain(entries);
        match sent.rev().find(|id| id.index <= committed.index) {
            Some(id) if id.index == committed.index => id != committed,
            Some(id) => self.store.id_at(id.index).is_some_and(|own| own != id),
            None => false,
        }
    }
}
