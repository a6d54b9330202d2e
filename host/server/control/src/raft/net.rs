//! openraft's network, over the node's [`PeerLink`](super::PeerLink).
//!
//! Every call has a deadline, and an answer of the wrong kind is a failure like no answer. Calls to
//! an unreachable peer are repeated after a pause that grows up to the shortest election timeout,
//! so that the peer catches up soon after it comes back.
//!
//! Architecture invariant: a call goes to the peer's address in the current membership, or to one
//! that was reported since. openraft keeps a channel while its id is a peer, whatever the address
//! is.

use super::peers::{AnyLink, LinkFailure, Peer};
use super::places::Places;
use super::store;
use super::times::Times;
use super::types::{Bytes, Contact, Snapshot, Types, Vote};
use super::wire::{self, Chunk, ChunkAnswer, Envelope, Request, Response};
use core::sync::atomic::{AtomicU64, Ordering};
use core::time::Duration;
use openraft::async_runtime::WatchReceiver;
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{Backoff, RPCOption, RaftNetworkFactory, RaftNetworkV2};
use openraft::raft::{AppendEntriesRequest, AppendResult, SnapshotResponse};
use openraft::raft::{TransferLeaderRequest, TransferLeaderResponse};
use openraft::raft::{VoteRequest, VoteResponse};
use openraft::type_config::alias::WatchReceiverOf;
use openraft::{OptionalSend, RaftMetrics};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};
use tokio::time::timeout;
use zepto_core::hash::digest;
use zepto_core::limits::{APPEND_MIB_MS, SNAPSHOT_CHUNK_BYTES, SNAPSHOT_CHUNK_MS};
use zepto_core::lock::Lock;

/// The node's link, and the id of this peer.
pub(crate) struct Wire {
    pub link: Box<dyn AnyLink>,
    pub me: u64,
    pub times: Times,
    pub failures: AtomicU64,
    /// The metrics of consensus, once it runs.
    pub metrics: OnceLock<WatchReceiverOf<Types, RaftMetrics<Types>>>,
    /// Addresses that peers have reported.
    pub places: Mutex<Places>,
}

/// Creates channels.
pub(crate) struct Net(pub Arc<Wire>);

/// Sends openraft's messages to one peer.
pub(crate) struct Channel {
    wire: Arc<Wire>,
    to: Peer,
}

type Result<T> = core::result::Result<T, RPCError<Types>>;

impl Wire {
    /// A peer with its current address.
    pub fn current(&self, peer: &Peer) -> Peer {
        let logged = self.metrics.get().and_then(|metrics| {
            let metrics = metrics.borrow_watched();
            let contact = metrics.membership_config.membership().get_node(&peer.id)?;
            Some(Peer::new(peer.id, contact))
        });
        let peer = logged.unwrap_or_else(|| peer.clone());
        Peer { address: self.places().of(peer.id, &peer.address), ..peer }
    }

    pub fn places(&self) -> MutexGuard<'_, Places> {
        self.places.locked()
    }

    /// Sends a request and returns the answer.
    pub async fn call(
        &self,
        to: &Peer,
        request: Request,
        deadline: Duration,
    ) -> core::result::Result<Response, LinkFailure> {
        let to = self.current(to);
        let answer = self.exchange(&to, request, deadline).await;
        if let Err(error) = &answer {
            self.places().call_failed(to.id, &to.address);
            self.failures.fetch_add(1, Ordering::Relaxed);
            tracing::debug!(%to, %error, "a call to a peer of the control log failed");
        }
        answer
    }

    async fn exchange(
        &self,
        to: &Peer,
        request: Request,
        deadline: Duration,
    ) -> core::result::Result<Response, LinkFailure> {
        let envelope = Envelope { from: self.me, to: to.id, request };
        let bytes =
            wire::encode(&envelope).map_err(|error| LinkFailure::Unreachable(error.to_string()))?;
        match timeout(deadline, self.link.call(to, bytes, deadline)).await {
            Ok(answer) => {
                wire::decode(&answer?).map_err(|error| LinkFailure::Unknown(error.to_string()))
            }
            Err(_) => Err(LinkFailure::Unknown(format!("the deadline of {deadline:?} passed"))),
        }
    }
}

impl Channel {
    async fn ask(&self, request: Request, deadline: Duration) -> Result<Response> {
        self.wire.call(&self.to, request, deadline).await.map_err(|failure| match failure {
            LinkFailure::Unreachable(text) => RPCError::Unreachable(Unreachable::from_string(text)),
            LinkFailure::Unknown(text) => RPCError::Network(NetworkError::from_string(text)),
        })
    }

    /// The deadline of a small message, whose answer may wait for the peer's disk.
    fn short_deadline(&self) -> Duration {
        self.wire.times.connect + self.wire.times.send
    }

    /// The deadline of entries: short, so that lost ones are soon sent again, but longer for large
    /// ones.
    fn append_deadline(&self, append: &AppendEntriesRequest<Types>) -> Duration {
        let bytes: usize = append.entries.iter().map(store::weight).sum();
        let transfer = Duration::from_millis((bytes as u64 * APPEND_MIB_MS) >> 20);
        self.wire.times.election_min + transfer
    }

    async fn send_snapshot(
        &self,
        vote: Vote,
        snapshot: &Snapshot,
    ) -> Result<SnapshotResponse<Types>> {
        let data = &snapshot.snapshot.0;
        let digest = digest(data);
        let total = data.len() as u64;
        // The first piece is empty: it asks where an earlier attempt ended.
        let mut offset = 0;
        let mut end = 0;
        loop {
            let chunk = Chunk {
                vote,
                meta: snapshot.meta.clone(),
                digest,
                total,
                offset: offset as u64,
                bytes: Bytes(data[offset..end].into()),
            };
            let deadline = Duration::from_millis(SNAPSHOT_CHUNK_MS);
            match self.ask(Request::Snapshot(Box::new(chunk)), deadline).await? {
                Response::Snapshot(ChunkAnswer::Done(answer)) => return Ok(answer),
                Response::Snapshot(ChunkAnswer::Have(there)) if there < total => {
                    // A piece that the peer never accepts would be sent forever.
                    if end > offset && there as usize == offset {
                        return Err(unexpected("a piece of the snapshot was not accepted"));
                    }
                    offset = there as usize;
                    end = data.len().min(offset + SNAPSHOT_CHUNK_BYTES);
                }
                _ => return Err(unexpected("wrong type for a piece of a snapshot")),
            }
        }
    }
}

impl RaftNetworkFactory<Types> for Net {
    type Network = Channel;

    async fn new_client(&mut self, target: u64, contact: &Contact) -> Channel {
        Channel { wire: Arc::clone(&self.0), to: Peer::new(target, contact) }
    }
}

impl RaftNetworkV2<Types> for Channel {
    type SnapshotData = Bytes;

    async fn append_entries(
        &mut self,
        append: AppendEntriesRequest<Types>,
        _option: RPCOption,
    ) -> Result<AppendResult<Types>> {
        let deadline = if append.entries.is_empty() {
            self.short_deadline()
        } else {
            self.append_deadline(&append)
        };
        let previous = append.prev_log_id;
        let last = append.entries.last().map(|entry| entry.log_id).or(previous);
        match self.ask(Request::Append(append), deadline).await? {
            Response::Append(answer) => answer
                .received(previous, last)
                .ok_or_else(|| unexpected("it does not fit the entries that were sent")),
            _ => Err(unexpected("wrong type for entries")),
        }
    }

    async fn vote(
        &mut self,
        vote: VoteRequest<Types>,
        option: RPCOption,
    ) -> Result<VoteResponse<Types>> {
        match self.ask(Request::Vote(vote.into()), option.soft_ttl()).await? {
            Response::Vote(answer) => Ok(answer),
            _ => Err(unexpected("wrong type for a vote request")),
        }
    }

    async fn pre_vote(
        &mut self,
        vote: VoteRequest<Types>,
        option: RPCOption,
    ) -> Result<VoteResponse<Types>> {
        match self.ask(Request::PreVote(vote.into()), option.soft_ttl()).await? {
            Response::Vote(answer) => Ok(answer),
            _ => Err(unexpected("wrong type for a vote request")),
        }
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _option: RPCOption,
    ) -> core::result::Result<SnapshotResponse<Types>, StreamingError<Types>> {
        tokio::select! {
            biased;
            closed = cancel => Err(StreamingError::Closed(closed)),
            answer = self.send_snapshot(vote, &snapshot) => Ok(answer?),
        }
    }

    async fn transfer_leader(
        &mut self,
        transfer: TransferLeaderRequest<Types>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<Types>> {
        match self.ask(Request::TransferLeader(transfer), option.soft_ttl()).await? {
            Response::TransferLeader(answer) => Ok(answer),
            _ => Err(unexpected("wrong type for a transfer of leadership")),
        }
    }

    fn backoff(&self) -> Option<Backoff> {
        let times = self.wire.times;
        let pauses = zepto_core::backoff::Backoff {
            first: times.heartbeat / 4,
            longest: times.election_min,
        };
        Some(Backoff::new(pauses.whole_pauses()))
    }
}

fn unexpected(what: &str) -> RPCError<Types> {
    RPCError::Network(NetworkError::from_string(format!("unexpected answer from the peer: {what}")))
}
