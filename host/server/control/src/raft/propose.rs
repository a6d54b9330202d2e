//! Proposals and read barriers. A node that does not lead sends them to the leader.
//!
//! An attempt that certainly did not reach the log is repeated until the deadline: there is no
//! leader yet, or it has just lost its lease. If it may have reached the log, it is never repeated.

use super::Raft;
use super::open::wait_applied;
use super::peers::{LinkFailure, Peer};
use super::runtime::Runtime;
use super::types::{Answer, Bytes, Types};
use super::wire::{Request, Response};
use crate::outcome::{BarrierError, Outcome, Reason, Subject};
use crate::state::{State, WaitError};
use crate::{Command, ControlLog, entry};
use core::time::Duration;
use futures_util::future::BoxFuture;
use openraft::errors::ClientWriteError;
use openraft::impls::OneshotResponder;
use openraft::raft::ClientWriteResult;
use openraft::{AsyncRuntime, ReadPolicy};
use std::sync::Arc;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, timeout_at};
use zepto_core::limits::REQUEST_DEADLINE_MS_MAX;

/// The result of one attempt.
pub(crate) enum Attempt<T> {
    /// The final result.
    Done(T),
    /// The attempt had no effect, for this reason. Retry.
    Retry(String),
}

impl Raft {
    /// Proposes the bytes of an entry, as [`ControlLog::propose`] does with a command.
    pub async fn propose_entry(&self, bytes: Vec<u8>, deadline: Duration) -> Outcome {
        match entry::decode(&bytes) {
            Ok(command) => self.propose_until(bytes, &command, end_of(deadline)).await,
            Err(error) => Outcome::refused(Reason::Invalid(error.to_string())),
        }
    }

    fn propose_until<'a>(
        &'a self,
        bytes: Vec<u8>,
        command: &'a Command,
        end: Instant,
    ) -> BoxFuture<'a, Outcome> {
        Box::pin(async move {
            let bytes = Bytes(bytes.into());
            loop {
                let tried = match self.remote_leader() {
                    Ok(None) => self.write_as_leader(bytes.clone(), command, end).await,
                    Ok(Some(leader)) => self.write_via_leader(&leader, bytes.clone(), end).await,
                    Err(Attempt::Done(why)) => return Outcome::refused(why),
                    Err(Attempt::Retry(why)) => Attempt::Retry(why),
                };
                match tried {
                    Attempt::Done(outcome) => {
                        return wait_applied(&self.state, outcome, left(end)).await;
                    }
                    Attempt::Retry(why) => {
                        if !self.pause(end).await {
                            return Outcome::refused(Reason::NoLeader(why));
                        }
                    }
                }
            }
        })
    }

    /// The leader, or `None` if this node leads.
    fn remote_leader(&self) -> Result<Option<Peer>, Attempt<Reason>> {
        if let Some(reason) = self.failure() {
            return Err(Attempt::Done(reason));
        }
        match self.leader() {
            Some(leader) if leader.id == self.id => Ok(None),
            Some(leader) => Ok(Some(leader)),
            None => Err(Attempt::Retry("none is known".into())),
        }
    }

    /// Writes an entry as the leader, and waits for its outcome.
    pub(crate) async fn write_as_leader(
        &self,
        bytes: Bytes,
        command: &Command,
        end: Instant,
    ) -> Attempt<Outcome> {
        let (version, subjects) = self.state.with_topology(|topology| {
            (topology.version, Subject::all_of(command, &topology.placement))
        });
        if command.since() > version && !command.sets_version() {
            let since = command.since();
            let text = format!(
                "this needs version {since} of the cluster, which has version {version} until the \
                 last node runs a newer program"
            );
            return Attempt::Done(Outcome::refused(Reason::Invalid(text)));
        }
        let flight = match self.flights.take(bytes.0.len(), subjects) {
            Ok(flight) => flight,
            Err(why) => return Attempt::Done(Outcome::refused(why)),
        };
        let (responder, written) = OneshotResponder::<Types, _>::new_pair();
        if let Err(fatal) = self.core.client_write_ff(bytes, Some(responder)).await {
            let unsure = format!("the control log ended during the proposal: {fatal}");
            return Attempt::Done(Outcome::Unknown(unsure));
        }
        // The claim stays until the outcome is known, even if the proposer stops waiting.
        let (answer, answered) = oneshot::channel();
        drop(Runtime::spawn(async move {
            let result = written.await;
            drop(flight);
            if answer.send(result.ok()).is_err() {
                tracing::debug!("a proposal ended after its proposer had stopped waiting");
            }
        }));
        match timeout_at(end, answered).await {
            Ok(Ok(Some(result))) => outcome_of(result),
            Ok(_) => {
                Attempt::Done(Outcome::Unknown("the control log ended without an answer".into()))
            }
            Err(_) => {
                Attempt::Done(Outcome::Unknown("the control log did not answer in time".into()))
            }
        }
    }

    async fn write_via_leader(
        &self,
        leader: &Peer,
        entry: Bytes,
        end: Instant,
    ) -> Attempt<Outcome> {
        let left = left(end);
        let request = Request::Propose { entry, deadline_ms: millis(left) };
        match self.wire.call(leader, request, left).await {
            Ok(Response::Propose(Outcome::Refused {
                index: None,
                why: why @ (Reason::NoLeader(_) | Reason::Stopped | Reason::Failed(_)),
            })) => Attempt::Retry(format!("{leader} answered: {why}")),
            Ok(Response::Propose(outcome)) => Attempt::Done(outcome),
            Ok(_) => Attempt::Done(Outcome::Unknown(format!("{leader} sent an unexpected answer"))),
            Err(LinkFailure::Unreachable(why)) => {
                Attempt::Retry(format!("cannot reach {leader}: {why}"))
            }
            Err(LinkFailure::Unknown(why)) => {
                Attempt::Done(Outcome::Unknown(format!("{leader} did not answer: {why}")))
            }
        }
    }

    /// An index that covers all entries committed before the call, according to the leader.
    pub(crate) async fn barrier_as_leader(
        &self,
        end: Instant,
    ) -> Attempt<Result<u64, BarrierError>> {
        match timeout_at(end, self.core.get_read_log_id(ReadPolicy::ReadIndex)).await {
            Ok(Ok((read, _applied))) => Attempt::Done(Ok(read.index())),
            Ok(Err(error)) => match error.fatal() {
                Some(fatal) => Attempt::Done(Err(BarrierError::Failed(fatal.to_string()))),
                None => Attempt::Retry(error.to_string()),
            },
            Err(_) => Attempt::Done(Err(BarrierError::Deadline("no majority answers".into()))),
        }
    }

    async fn barrier_via_leader(
        &self,
        leader: &Peer,
        end: Instant,
    ) -> Attempt<Result<u64, BarrierError>> {
        let left = left(end);
        let request = Request::Barrier { deadline_ms: millis(left) };
        match self.wire.call(leader, request, left).await {
            Ok(Response::Barrier(Ok(index))) => Attempt::Done(Ok(index)),
            Ok(Response::Barrier(Err(why))) => Attempt::Retry(format!("{leader} answered: {why}")),
            Ok(_) => Attempt::Retry(format!("{leader} sent an unexpected answer")),
            Err(why) => Attempt::Retry(format!("{leader}: {why}")),
        }
    }

    pub(super) fn barrier(&self, end: Instant) -> BoxFuture<'_, Result<u64, BarrierError>> {
        Box::pin(async move {
            loop {
                let tried = match self.remote_leader() {
                    Ok(None) => self.barrier_as_leader(end).await,
                    Ok(Some(leader)) => self.barrier_via_leader(&leader, end).await,
                    Err(Attempt::Done(Reason::Stopped)) => return Err(BarrierError::Stopped),
                    Err(Attempt::Done(Reason::Failed(why))) => {
                        return Err(BarrierError::Failed(why));
                    }
                    Err(Attempt::Done(reason)) => {
                        return Err(BarrierError::Failed(reason.to_string()));
                    }
                    Err(Attempt::Retry(why)) => Attempt::Retry(why),
                };
                match tried {
                    Attempt::Done(result) => return result,
                    Attempt::Retry(why) => {
                        if !self.pause(end).await {
                            return Err(BarrierError::NoLeader(why));
                        }
                    }
                }
            }
        })
    }

    /// Waits a little for a new leader. Returns whether there is time for another attempt.
    async fn pause(&self, end: Instant) -> bool {
        let pause = self.wire.times.heartbeat / 4;
        if left(end) <= pause {
            return false;
        }
        sleep(pause).await;
        true
    }
}

impl ControlLog for Raft {
    async fn propose(&self, command: Command, deadline: Duration) -> Outcome {
        match entry::encode(&command) {
            Ok(bytes) => self.propose_until(bytes, &command, end_of(deadline)).await,
            Err(error) => Outcome::refused(Reason::Invalid(error.to_string())),
        }
    }

    async fn read_barrier(&self, deadline: Duration) -> Result<u64, BarrierError> {
        let end = end_of(deadline);
        let index = self.barrier(end).await?;
        match self.state.wait_for(index, left(end)).await {
            Ok(_) => Ok(index),
            Err(error @ WaitError::Deadline { .. }) => {
                Err(BarrierError::Deadline(error.to_string()))
            }
            Err(WaitError::Ended { .. }) => Err(BarrierError::Stopped),
        }
    }

    fn state(&self) -> &Arc<State> {
        &self.state
    }
}

/// The outcome of an entry, from openraft's result.
fn outcome_of(result: ClientWriteResult<Types>) -> Attempt<Outcome> {
    match result {
        Ok(written) => {
            let index = written.log_id.index;
            Attempt::Done(match written.data {
                Answer::Changed | Answer::Passed => Outcome::Committed { index },
                Answer::Refused(refused) => {
                    Outcome::Refused { index: Some(index), why: Reason::Topology(refused) }
                }
            })
        }
        // Only this error means that the entry was not appended.
        Err(ClientWriteError::ForwardToLeader(forward)) => Attempt::Retry(forward.to_string()),
        Err(error) => Attempt::Done(Outcome::Unknown(error.to_string())),
    }
}

/// The end of a deadline, bounded so that it cannot overflow the clock.
pub(crate) fn end_of(deadline: Duration) -> Instant {
    Instant::now() + deadline.min(Duration::from_millis(REQUEST_DEADLINE_MS_MAX.into()))
}

pub(crate) fn left(end: Instant) -> Duration {
    end.saturating_duration_since(Instant::now())
}

fn millis(left: Duration) -> u32 {
    u32::try_from(left.as_millis()).unwrap_or(u32::MAX)
}
