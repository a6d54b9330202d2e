//! The messages between peers of the log, as bytes, and the checks of what they contain.
//!
//! A message names its receiver: another voter may have the address by now, and a node that lost
//! its file comes back as another voter. Numbers that could overflow, entries with gaps and
//! contradictory memberships are refused here, because openraft trusts its peers.

use super::frozen::{Appended, Candidacy};
use super::types::{Bytes, Entry, Membership, Payload, SnapshotMeta, Types, Vote};
use super::types::{LogId, term_of, vote_term};
use crate::outcome::{BarrierError, Outcome};
use openraft::raft::VoteResponse;
use openraft::raft::{AppendEntriesRequest, SnapshotResponse};
use openraft::raft::{TransferLeaderRequest, TransferLeaderResponse};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use zepto_core::decoding::{self, Malformed};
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
    Vote(Candidacy),
    PreVote(Candidacy),
    TransferLeader(TransferLeaderRequest<Types>),
    Snapshot(Box<Chunk>),
    Propose { entry: Bytes, deadline_ms: u32 },
    Barrier { deadline_ms: u32 },
}

/// The answer of a peer. Variants are only ever added at the end.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Response {
    Append(Appended),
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
    /// The digest of the complete snapshot, not of this piece.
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

/// Why a message cannot be encoded or decoded.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CodecError {
    #[error("a message has up to {LOG_MESSAGE_BYTES_MAX} bytes, not {0}")]
    TooLongToSend(usize),
    #[error("a message has up to {LOG_MESSAGE_BYTES_MAX} bytes")]
    TooLong,
    #[error("the message is empty")]
    Empty,
    #[error("the message has version {0}, this build knows {VERSION}")]
    Version(u8),
    #[error("{0} bytes follow the message")]
    TrailingBytes(usize),
    #[error(transparent)]
    Malformed(#[from] Malformed),
    #[error("the message cannot be encoded: {0}")]
    Encoding(String),
}

/// Encodes a message.
pub(crate) fn encode(message: &impl Serialize) -> Result<Vec<u8>, CodecError> {
    let bytes = postcard::serialize_with_flavor(message, vec![VERSION])
        .map_err(|error| CodecError::Encoding(error.to_string()))?;
    match bytes.len() {
        0..=LOG_MESSAGE_BYTES_MAX => Ok(bytes),
        length => Err(CodecError::TooLongToSend(length)),
    }
}

/// Decodes a complete message.
pub(crate) fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, CodecError> {
    if bytes.len() > LOG_MESSAGE_BYTES_MAX {
        return Err(CodecError::TooLong);
    }
    let (version, message) = bytes.split_first().ok_or(CodecError::Empty)?;
    if *version != VERSION {
        return Err(CodecError::Version(*version));
    }
    match decoding::take(message) {
        Ok((message, [])) => Ok(message),
        Ok((_, rest)) => Err(CodecError::TrailingBytes(rest.len())),
        Err(error) => Err(error.into()),
    }
}

/// Why a request that decodes must not reach openraft.
#[derive(Debug, thiserror::Error)]
pub(crate) enum InvalidRequest {
    #[error("a candidate claims to be elected")]
    ElectedCandidate,
    #[error("the leader was not elected")]
    UnelectedLeader,
    #[error("there is a gap between entries")]
    Gap,
    #[error("the term of an entry is too low")]
    TermTooLow,
    #[error("the first entry is not a membership")]
    NoInitialMembership,
    #[error("the snapshot covers no entry")]
    EmptySnapshot,
    #[error("the membership is later than the snapshot")]
    MembershipAfterSnapshot,
    #[error("the length of the snapshot is not valid")]
    SnapshotLength,
    #[error("the piece of the snapshot is too large")]
    PieceTooLarge,
    #[error("the piece exceeds the snapshot")]
    PieceOutsideSnapshot,
    #[error("there are neither one nor two sets of voters")]
    VoterSets,
    #[error("there are too many peers")]
    TooManyPeers,
    #[error("the membership has no voters")]
    NoVoters,
    #[error("a voter is not a peer")]
    UnknownVoter,
    #[error("a name is too long")]
    NameTooLong,
    #[error("an address is too long")]
    AddressTooLong,
    #[error("the term is too large")]
    TermTooLarge,
    #[error("the index is too large")]
    IndexTooLarge,
    #[error("the entry has a later term than its sender")]
    EntryFromLaterTerm,
}

/// Checks a request before openraft sees it.
pub(crate) fn vet(request: &Request) -> Result<(), InvalidRequest> {
    match request {
        Request::Append(append) => vet_append(append),
        Request::Vote(ask) | Request::PreVote(ask) => {
            vet_vote(&ask.vote)?;
            vet_id(ask.last_log_id.as_ref(), &ask.vote)?;
            ensure(!ask.vote.is_committed(), InvalidRequest::ElectedCandidate)
        }
        Request::TransferLeader(transfer) => {
            vet_vote(transfer.from_leader())?;
            vet_id(transfer.last_log_id(), transfer.from_leader())?;
            ensure(transfer.from_leader().is_committed(), InvalidRequest::UnelectedLeader)
        }
        Request::Snapshot(chunk) => vet_chunk(chunk),
        Request::Propose { .. } | Request::Barrier { .. } => Ok(()),
    }
}

fn vet_append(append: &AppendEntriesRequest<Types>) -> Result<(), InvalidRequest> {
    vet_vote(&append.vote)?;
    ensure(append.vote.is_committed(), InvalidRequest::UnelectedLeader)?;
    vet_id(append.prev_log_id.as_ref(), &append.vote)?;
    vet_id(append.leader_commit.as_ref(), &append.vote)?;
    let mut last = append.prev_log_id;
    for entry in &append.entries {
        let id = &entry.log_id;
        vet_id(Some(id), &append.vote)?;
        let follows = last.map_or(0, |last| last.index + 1) == id.index;
        ensure(follows, InvalidRequest::Gap)?;
        ensure(last.is_none_or(|last| last < *id), InvalidRequest::TermTooLow)?;
        vet_entry(entry)?;
        last = Some(*id);
    }
    Ok(())
}

fn vet_entry(entry: &Entry) -> Result<(), InvalidRequest> {
    match &entry.payload {
        Payload::Membership(membership) => vet_membership(membership),
        // Only the initial membership has index 0.
        _ => ensure(entry.log_id.index > 0, InvalidRequest::NoInitialMembership),
    }
}

fn vet_chunk(chunk: &Chunk) -> Result<(), InvalidRequest> {
    vet_vote(&chunk.vote)?;
    ensure(chunk.vote.is_committed(), InvalidRequest::UnelectedLeader)?;
    vet_id(chunk.meta.last_log_id.as_ref(), &chunk.vote)?;
    vet_id(chunk.meta.last_membership.log_id().as_ref(), &chunk.vote)?;
    ensure(chunk.meta.last_log_id.is_some(), InvalidRequest::EmptySnapshot)?;
    let covered = *chunk.meta.last_membership.log_id() <= chunk.meta.last_log_id;
    ensure(covered, InvalidRequest::MembershipAfterSnapshot)?;
    vet_membership(chunk.meta.last_membership.membership())?;
    ensure((1..=SNAPSHOT_BYTES_MAX as u64).contains(&chunk.total), InvalidRequest::SnapshotLength)?;
    let length = chunk.bytes.0.len();
    ensure(length <= SNAPSHOT_CHUNK_BYTES, InvalidRequest::PieceTooLarge)?;
    let end = chunk.offset.checked_add(length as u64);
    ensure(end.is_some_and(|end| end <= chunk.total), InvalidRequest::PieceOutsideSnapshot)
}

fn vet_membership(membership: &Membership) -> Result<(), InvalidRequest> {
    let configs = membership.get_joint_config();
    ensure((1..=2).contains(&configs.len()), InvalidRequest::VoterSets)?;
    ensure(membership.nodes().count() <= LOG_PEERS_MAX, InvalidRequest::TooManyPeers)?;
    for config in configs {
        ensure(!config.is_empty(), InvalidRequest::NoVoters)?;
        let known = config.iter().all(|id| membership.get_node(id).is_some());
        ensure(known, InvalidRequest::UnknownVoter)?;
    }
    for (_, contact) in membership.nodes() {
        ensure(contact.name.len() <= NODE_NAME_BYTES_MAX, InvalidRequest::NameTooLong)?;
        ensure(contact.address.len() <= ADDRESS_BYTES_MAX, InvalidRequest::AddressTooLong)?;
    }
    Ok(())
}

fn vet_vote(vote: &Vote) -> Result<(), InvalidRequest> {
    ensure(vote_term(vote) < NUMBER_MAX, InvalidRequest::TermTooLarge)
}

/// An entry never has a later term than its sender.
fn vet_id(id: Option<&LogId>, vote: &Vote) -> Result<(), InvalidRequest> {
    let Some(id) = id else { return Ok(()) };
    ensure(id.index < NUMBER_MAX, InvalidRequest::IndexTooLarge)?;
    ensure(term_of(id) <= vote_term(vote), InvalidRequest::EntryFromLaterTerm)
}

fn ensure(holds: bool, error: InvalidRequest) -> Result<(), InvalidRequest> {
    if holds { Ok(()) } else { Err(error) }
}
