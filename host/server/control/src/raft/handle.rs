//! Handles messages from other peers.
//!
//! Messages are decoded within limits and checked before openraft sees them. A message for another
//! voter is refused: a node that lost its file must not answer for its old voter.

use super::Raft;
use super::propose::{Attempt, end_of};
use super::types::{Bytes, Snapshot, Vote};
use super::wire::{self, Chunk, ChunkAnswer, Envelope, Request, Response};
use crate::entry;
use crate::outcome::{BarrierError, Outcome, Reason};
use core::time::Duration;
use futures_util::future::BoxFuture;
use openraft::raft::{AppendEntriesRequest, AppendError, SnapshotResponse};
use std::sync::atomic::Ordering;
use zepto_core::lock::Lock;

/// Why a node ends whose log has other entries than that of its cluster, and what helps.
pub const CONTRADICTED: &str = "the cluster does not have the last decisions of this node, as \
    after `recover --without` or when another node was put back from a backup; start it again, \
    and it joins without them, if the other voters can decide; it keeps all ticks of its journal, \
    and `zepto-host status` names what is left to do; if most voters end like this, first let one \
    that runs decide alone with `zepto-host recover --without`";

/// Why a message has no answer. Nothing changed, unless the variant mentions it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HandleError {
    /// Not a message of this version, or a contradictory one.
    #[error("not a message between peers of the control log: {0}")]
    Malformed(String),
    /// The message is for another voter, which has or had this address.
    #[error("the message is for voter {wanted:016x}, this is {me:016x}")]
    OtherPeer {
        /// The receiver that the message names.
        wanted: u64,
        /// This voter.
        me: u64,
    },
    /// This node's consensus has ended. The request may have been carried out.
    #[error("consensus has ended: {0}")]
    Ended(String),
}

/// A snapshot that is being received.
#[derive(Debug)]
pub(crate) struct Incoming {
    vote: Vote,
    digest: u64,
    total: u64,
    bytes: Vec<u8>,
}

impl Raft {
    /// Answers a message that another peer has sent through its [`PeerLink`](super::PeerLink). The
    /// caller limits how many messages are answered at the same time.
    ///
    /// # Errors
    /// The message is not valid or for another voter, or consensus has ended here.
    pub fn handle(&self, request: Vec<u8>) -> BoxFuture<'_, Result<Vec<u8>, HandleError>> {
        Box::pin(self.decode_and_answer(request))
    }

    async fn decode_and_answer(&self, request: Vec<u8>) -> Result<Vec<u8>, HandleError> {
        let envelope: Envelope =
            wire::decode(&request).map_err(|error| HandleError::Malformed(error.to_string()))?;
        drop(request);
        if envelope.to != self.id {
            return Err(HandleError::OtherPeer { wanted: envelope.to, me: self.id });
        }
        wire::vet(&envelope.request).map_err(|error| HandleError::Malformed(error.to_string()))?;
        let response = self.answer(envelope.request).await?;
        wire::encode(&response).map_err(|error| HandleError::Ended(error.to_string()))
    }

    async fn answer(&self, request: Request) -> Result<Response, HandleError> {
        match request {
            Request::Append(append) => {
                if !append.entries.is_empty() {
                    // The leader sends entries again, so no snapshot is in flight.
                    *self.incoming.locked() = None;
                }
                if self.is_contradicted(&append) {
                    return Err(self.end_contradicted().await);
                }
                let answer = self.core.append_entries(append).await.map_err(ended)?;
                if !matches!(answer, Err(AppendError::HigherVote(_))) {
                    self.note_leader();
                }
                Ok(Response::Append(answer.into()))
            }
            Request::Vote(candidacy) => {
                let request = candidacy.received(self.metrics().vote);
                self.core.vote(request).await.map(Response::Vote).map_err(ended)
            }
            Request::PreVote(candidacy) => {
                let request = candidacy.received(self.metrics().vote);
                self.core.pre_vote(request).await.map(Response::Vote).map_err(ended)
            }
            Request::TransferLeader(transfer) => {
                let answer = self.core.handle_transfer_leader(transfer).await;
                answer.map(Response::TransferLeader).map_err(ended)
            }
            Request::Snapshot(chunk) => self.take_chunk(*chunk).await.map(Response::Snapshot),
            Request::Propose { entry, deadline_ms } => {
                Ok(Response::Propose(self.forwarded(entry, deadline_ms).await))
            }
            Request::Barrier { deadline_ms } => {
                Ok(Response::Barrier(self.forwarded_barrier(deadline_ms).await))
            }
        }
    }

    /// Whether consensus has ended here because a leader has contradicted applied entries.
    pub fn has_forked(&self) -> bool {
        self.has_forked.load(Ordering::Acquire)
    }

    /// Ends consensus on this peer, which has applied entries that the cluster does not have.
    async fn end_contradicted(&self) -> HandleError {
        self.has_forked.store(true, Ordering::Release);
        self.flights.close(Reason::Failed(CONTRADICTED.into()));
        if let Err(error) = self.core.shutdown().await {
            tracing::error!(%error, "consensus stopped with an error");
        }
        HandleError::Ended(CONTRADICTED.into())
    }

    /// Handles a proposal of another node. It is not forwarded again: the other node retries.
    async fn forwarded(&self, bytes: Bytes, deadline_ms: u32) -> Outcome {
        let command = match entry::decode(&bytes.0) {
            Ok(command) => command,
            Err(error) => return Outcome::refused(Reason::Invalid(error.to_string())),
        };
        if let Some(reason) = self.failure() {
            return Outcome::refused(reason);
        }
        if !self.is_leader() {
            return Outcome::refused(Reason::NoLeader("this node does not lead".into()));
        }
        let end = end_of(Duration::from_millis(deadline_ms.into()));
        match self.write_as_leader(bytes, &command, end).await {
            Attempt::Done(outcome) => outcome,
            Attempt::Retry(why) => Outcome::refused(Reason::NoLeader(why)),
        }
    }

    async fn forwarded_barrier(&self, deadline_ms: u32) -> Result<u64, BarrierError> {
        let end = end_of(Duration::from_millis(deadline_ms.into()));
        match self.barrier_as_leader(end).await {
            Attempt::Done(result) => result,
            Attempt::Retry(why) => Err(BarrierError::NoLeader(why)),
        }
    }

    async fn take_chunk(&self, chunk: Chunk) -> Result<ChunkAnswer, HandleError> {
        let known = self.metrics().vote;
        if chunk.vote < known {
            return Ok(ChunkAnswer::Done(SnapshotResponse::new(known)));
        }
        self.note_leader();
        let vote = chunk.vote;
        let meta = chunk.meta.clone();
        let bytes = {
            let mut incoming = self.incoming.locked();
            match Incoming::add_piece(&mut incoming, &chunk) {
                Some(have) => return Ok(ChunkAnswer::Have(have)),
                None => incoming.take().map(|incoming| incoming.bytes).unwrap_or_default(),
            }
        };
        // openraft ends if a snapshot cannot be installed, so the snapshot is checked first.
        let topology = super::snapshot::decode(&bytes)
            .map_err(|error| HandleError::Malformed(error.to_string()))?;
        if Some(topology.placement.index) != meta.last_log_id.map(|last| last.index) {
            return Err(HandleError::Malformed("the snapshot is of another entry".into()));
        }
        drop(topology);
        // A late snapshot may end before entries that this leader has sent since, which openraft
        // does not expect. If the log has the snapshot's last entry, committing that entry makes
        // the snapshot needless.
        let now = self.metrics();
        let last = meta.last_log_id;
        if vote == now.vote && vote.committed && now.last_log_index > last.map(|last| last.index) {
            let entries = Vec::new();
            let commit =
                AppendEntriesRequest { vote, prev_log_id: last, entries, leader_commit: last };
            if !self.is_contradicted(&commit) {
                let answer = self.core.append_entries(commit).await.map_err(ended)?;
                tracing::debug!(?answer, "tried to commit the last entry of a late snapshot");
            }
        }
        let snapshot = Snapshot { meta, snapshot: Bytes(bytes.into()) };
        let answer = self.core.install_full_snapshot(vote, snapshot).await;
        answer.map(ChunkAnswer::Done).map_err(ended)
    }
}

impl Incoming {
    /// Adds a piece. Returns the number of received bytes, or `None` if the snapshot is complete.
    fn add_piece(slot: &mut Option<Self>, chunk: &Chunk) -> Option<u64> {
        let same = slot.as_ref().is_some_and(|incoming| {
            (incoming.vote, incoming.digest, incoming.total)
                == (chunk.vote, chunk.digest, chunk.total)
        });
        if !same {
            let Chunk { vote, digest, total, .. } = *chunk;
            *slot = Some(Self { vote, digest, total, bytes: Vec::new() });
        }
        let incoming = slot.as_mut()?;
        if chunk.offset == incoming.bytes.len() as u64 {
            incoming.bytes.extend_from_slice(&chunk.bytes.0);
        }
        let have = incoming.bytes.len() as u64;
        (have < incoming.total).then_some(have)
    }
}

fn ended(error: impl ToString) -> HandleError {
    HandleError::Ended(error.to_string())
}
