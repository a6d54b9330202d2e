//! The messages between peers of the log, as bytes, and the checks of what they contain.
//!
//! A message names its receiver: another voter may have the address by now, and a node that lost
//! its file comes back as another voter. Numbers that could overflow, entries with gaps and
//! contradictory memberships are refused here, because openraft trusts its peers.

use super::types::{Bytes, Entry, Membership, Payload, SnapshotMeta, Types, Vote};
use super::types::{LogId, term_of, vote_term};
use crate::outcome::{BarrierError, Outcome};
use openraft::raft::{AppendEntriesRequest, AppendEntriesResponse, SnapshotResponse};
use openraft::raft::{TransferLeaderRequest, TransferLeaderResponse};
use openraft::raft::{VoteRequest, VoteResponse};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use zepto_core::limits::{
    ADDRESS_BYTES_MAX, LOG_MESSAGE_BYTES_MAX, LOG_PEERS_MAX, NODE_NAME_BYTES_MAX,
    SNAPSHOT_BYTES_MAX, SNAPSHOT_CHUNK_BYTES,
};

const VERSION: u8 = 1;
/// Limit of terms and indexes, which no cluster ever reaches.
const NUMBER_MAX: u64 = 1 << 62;

/// A request between two voters.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Envelope {
    pub from: u64,
    pub to: u64,
    pub request: Request,
}

/// A question to a peer. Variants are only ever added at the end.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Request {
    Append(AppendEntriesRequest<Types>),
    Vote(VoteRequest<Types>),
    PreVote(VoteRequest<Types>),
    TransferLeader(TransferLeaderRequest<Types>),
    Snapshot(Box<Chunk>),
    Propose { entry: Bytes, deadline_ms: u32 },
    Barrier { deadline_ms: u32 },
}

/// The answer of a peer. Variants are only ever added at the end.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Response {
    Append(AppendEntriesResponse<Types>),
    Vote(VoteResponse<Types>),
    TransferLeader(TransferLeaderResponse<Types>),
    Snapshot(ChunkAnswer),
    Propose(Outcome),
    Barrier(Result<u64, BarrierError>),
}

/// A piece of a snapshot. An empty piece asks how many bytes the receiver has already.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Chunk {
    pub vote: Vote,
    pub meta: SnapshotMeta,
    /// Of the whole snapshot.
    pub digest: u64,
    pub total: u64,
    pub offset: u64,
    pub bytes: Bytes,
}

/// The answer to a piece of a snapshot.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum ChunkAnswer {
    /// The receiver has this many bytes. Continue from there.
    Have(u64),
    /// The snapshot is installed, or the receiver knows a later leader.
    Done(SnapshotResponse<Types>),
}

/// Encodes a message.
pub(crate) fn encode(message: &impl Serialize) -> Result<Vec<u8>, String> {
    let bytes = postcard::to_extend(message, vec![VERSION]).map_err(|error| error.to_string())?;
    match bytes.len() {
        0..=LOG_MESSAGE_BYTES_MAX => Ok(bytes),
        length => Err(format!("a message has up to {LOG_MESSAGE_BYTES_MAX} bytes, not {length}")),
    }
}

/// Decodes a complete message.
pub(crate) fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, String> {
    if bytes.len() > LOG_MESSAGE_BYTES_MAX {
        return Err(format!("a message has up to {LOG_MESSAGE_BYTES_MAX} bytes"));
    }
    let (version, message) = bytes.split_first().ok_or("the message is empty")?;
    if *version != VERSION {
        return Err(format!("the message has version {version}, this build knows {VERSION}"));
    }
    match postcard::take_from_bytes(message) {
        Ok((message, [])) => Ok(message),
        Ok((_, rest)) => Err(format!("{} bytes follow the message", rest.len())),
        Err(error) => Err(error.to_string()),
    }
}

/// Checks a request before openraft sees it.
pub(crate) fn vet(request: &Request) -> Result<(), String> {
    match request {
        Request::Append(append) => vet_append(append),
        Request::Vote(ask) | Request::PreVote(ask) => {
            vet_vote(&ask.vote)?;
            vet_id(ask.last_log_id.as_ref(), &ask.vote)?;
            rule(!ask.vote.is_committed(), "a candidate claims to be elected")
        }
        Request::TransferLeader(transfer) => {
            vet_vote(transfer.from_leader())?;
            vet_id(transfer.last_log_id(), transfer.from_leader())?;
            rule(transfer.from_leader().is_committed(), "the leader was not elected")
        }
        Request::Snapshot(chunk) => vet_chunk(chunk),
        Request::Propose { .. } | Request::Barrier { .. } => Ok(()),
    }
}

fn vet_append(append: &AppendEntriesRequest<Types>) -> Result<(), String> {
    vet_vote(&append.vote)?;
    rule(append.vote.is_committed(), "the leader was not elected")?;
    vet_id(append.prev_log_id.as_ref(), &append.vote)?;
    vet_id(append.leader_commit.as_ref(), &append.vote)?;
    let mut last = append.prev_log_id;
    for entry in &append.entries {
        let id = &entry.log_id;
        vet_id(Some(id), &append.vote)?;
        let follows = last.map_or(0, |last| last.index + 1) == id.index;
        rule(follows, "there is a gap between entries")?;
        rule(last.is_none_or(|last| last < *id), "the term of an entry is too low")?;
        vet_entry(entry)?;
        last = Some(*id);
    }
    Ok(())
}

fn vet_entry(entry: &Entry) -> Result<(), String> {
    match &entry.payload {
        Payload::Membership(membership) => vet_membership(membership),
        // Only the initial membership has index 0.
        _ => rule(entry.log_id.index > 0, "the first entry is not a membership"),
    }
}

fn vet_chunk(chunk: &Chunk) -> Result<(), String> {
    vet_vote(&chunk.vote)?;
    rule(chunk.vote.is_committed(), "the leader was not elected")?;
    vet_id(chunk.meta.last_log_id.as_ref(), &chunk.vote)?;
    vet_id(chunk.meta.last_membership.log_id().as_ref(), &chunk.vote)?;
    rule(chunk.meta.last_log_id.is_some(), "the snapshot covers no entry")?;
    let covered = *chunk.meta.last_membership.log_id() <= chunk.meta.last_log_id;
    rule(covered, "the membership is later than the snapshot")?;
    vet_membership(chunk.meta.last_membership.membership())?;
    rule(
        (1..=SNAPSHOT_BYTES_MAX as u64).contains(&chunk.total),
        "the length of the snapshot is not valid",
    )?;
    let length = chunk.bytes.0.len();
    rule(length <= SNAPSHOT_CHUNK_BYTES, "the piece of the snapshot is too large")?;
    let end = chunk.offset.checked_add(length as u64);
    rule(end.is_some_and(|end| end <= chunk.total), "the piece exceeds the snapshot")
}

fn vet_membership(membership: &Membership) -> Result<(), String> {
    let configs = membership.get_joint_config();
    rule((1..=2).contains(&configs.len()), "there are neither one nor two sets of voters")?;
    rule(membership.nodes().count() <= LOG_PEERS_MAX, "there are too many peers")?;
    for config in configs {
        rule(!config.is_empty(), "the membership has no voters")?;
        let known = config.iter().all(|id| membership.get_node(id).is_some());
        rule(known, "a voter is not a peer")?;
    }
    for (_, contact) in membership.nodes() {
        rule(contact.name.len() <= NODE_NAME_BYTES_MAX, "a name is too long")?;
        rule(contact.address.len() <= ADDRESS_BYTES_MAX, "an address is too long")?;
    }
    Ok(())
}

fn vet_vote(vote: &Vote) -> Result<(), String> {
    rule(vote_term(vote) < NUMBER_MAX, "the term is too large")
}

/// An entry never has a later term than its sender.
fn vet_id(id: Option<&LogId>, vote: &Vote) -> Result<(), String> {
    let Some(id) = id else { return Ok(()) };
    rule(id.index < NUMBER_MAX, "the index is too large")?;
    rule(term_of(id) <= vote_term(vote), "the entry has a later term than its sender")
}

fn rule(holds: bool, what: &str) -> Result<(), String> {
    if holds { Ok(()) } else { Err(what.into()) }
}
