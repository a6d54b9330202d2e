//! Messages of consensus as they travel, where openraft's own types differ.
//!
//! Architecture invariant: these bytes never change, because nodes of two releases share one log
//! during a rolling upgrade. The tests also hold the bytes of the types of openraft that are sent
//! as they are, so they fail if a later openraft changes one.

use super::types::{LogId, Types, Vote, vote_term};
use openraft::raft::{AppendError, AppendResult, VoteRequest};
use serde::{Deserialize, Serialize};

/// A request for a vote.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Candidacy {
    pub vote: Vote,
    pub last_log_id: Option<LogId>,
    /// The leader of the term before has handed over to this candidate.
    pub is_transfer: bool,
}

impl Candidacy {
    /// The request as openraft takes it, on a peer whose vote is `own`.
    ///
    /// A transfer overrides the lease of the leader that made it, and of no other. The candidate
    /// stands for the next term, and a term has one leader, so the terms tell which one that was.
    pub fn received(self, own: Vote) -> VoteRequest<Types> {
        let follows = own.is_committed() && vote_term(&own) + 1 == vote_term(&self.vote);
        VoteRequest {
            vote: self.vote,
            last_log_id: self.last_log_id,
            leadership_transfer_from: (self.is_transfer && follows).then_some(own),
        }
    }
}

impl From<VoteRequest<Types>> for Candidacy {
    fn from(request: VoteRequest<Types>) -> Self {
        let VoteRequest { vote, last_log_id, leadership_transfer_from } = request;
        Self { vote, last_log_id, is_transfer: leadership_transfer_from.is_some() }
    }
}

/// The answer to entries.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Appended {
    /// The peer has all entries of the request.
    All,
    /// The peer has the entries up to this one. No release sends it.
    UpTo(Option<LogId>),
    /// The peer does not have the entry before the first one.
    Conflict,
    /// The peer knows a later leader or candidate.
    HigherVote(Vote),
}

impl Appended {
    /// The answer as openraft takes it, to a request for the entries after `previous` up to `last`.
    /// `None` if it cannot be true: nothing conflicts with the beginning of the log.
    pub fn received(
        self,
        previous: Option<LogId>,
        last: Option<LogId>,
    ) -> Option<AppendResult<Types>> {
        match self {
            Self::All => Some(Ok(last)),
            Self::UpTo(id) => (previous..=last).contains(&id).then_some(Ok(id)),
            Self::Conflict => Some(Err(AppendError::Conflict { log_id: previous?, hint: None })),
            Self::HigherVote(vote) => Some(Err(AppendError::HigherVote(vote))),
        }
    }
}

impl From<AppendResult<Types>> for Appended {
    fn from(result: AppendResult<Types>) -> Self {
        match result {
            Ok(_) => Self::All,
            Err(AppendError::Conflict { .. }) => Self::Conflict,
            Err(AppendError::HigherVote(vote)) => Self::HigherVote(vote),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::types::{Bytes, Contact, Entry, Membership, Payload, log_id};
    use crate::raft::types::{SnapshotMeta, StoredMembership};
    use crate::raft::wire::{Chunk, ChunkAnswer, Request, Response, encode};
    use openraft::raft::{AppendEntriesRequest, SnapshotResponse};
    use openraft::raft::{TransferLeaderRequest, VoteResponse};
    use std::collections::{BTreeMap, BTreeSet};

    #[test]
    fn messages_keep_the_bytes_of_released_nodes() {
        let (vote, last) = (Vote::new_committed(5, 7), Some(log_id(4, 9)));
        let contact = Contact { name: "a".into(), address: "b".into() };
        let nodes = BTreeMap::from([(7, contact)]);
        let membership = Membership::new(vec![BTreeSet::from([7])], nodes).unwrap();
        let bytes = Bytes([8].into());
        let payloads = [
            Payload::Blank,
            Payload::Normal(bytes.clone()),
            Payload::Membership(membership.clone()),
        ];
        let entries = payloads.map(|payload| Entry { log_id: log_id(5, 10), payload }).into();
        let append = AppendEntriesRequest { vote, prev_log_id: last, entries, leader_commit: None };
        let last_membership = StoredMembership::new(last, membership);
        let meta = SnapshotMeta { last_log_id: last, last_membership };
        let chunk = Chunk { vote, meta, digest: 2, total: 3, offset: 0, bytes };
        let mut candidacy = VoteRequest::<Types>::new(Vote::new(6, 8), last);
        candidacy.leadership_transfer_from = Some(vote);
        let requests = [
            Request::Append(append),
            Request::Vote(candidacy.into()),
            Request::TransferLeader(TransferLeaderRequest::new(vote, 8, last)),
            Request::Snapshot(Box::new(chunk)),
        ];
        let responses = [
            Response::Append(Appended::All),
            Response::Append(Appended::Conflict),
            Response::Append(Appended::HigherVote(vote)),
            Response::Vote(VoteResponse::new(vote, last, true)),
            Response::TransferLeader(Ok(())),
            Response::Snapshot(ChunkAnswer::Done(SnapshotResponse::new(vote))),
        ];
        let hex = |bytes: Vec<u8>| bytes.iter().map(|it| format!("{it:02x}")).collect::<String>();
        let requests = requests.iter().map(encode);
        let all = requests.chain(responses.iter().map(encode));
        let found: Vec<_> = all.map(|bytes| hex(bytes.unwrap())).collect();
        let released = [
            "01000501070101040903050a00050a010108050a0201010701070161016200",
            "01010601080001040901",
            "01030501070108010409",
            "010405010701010409010409010107010701610162000203000108",
            "010000",
            "010002",
            "01000305010701",
            "01010501070101010409",
            "010200",
            "01030105010701",
        ];
        assert_eq!(found, released);
    }

    #[test]
    fn transfer_overrides_only_the_leader_that_made_it() {
        let overrides = |is_transfer, own| {
            let candidacy = Candidacy { vote: Vote::new(6, 8), last_log_id: None, is_transfer };
            candidacy.received(own).leadership_transfer_from == Some(own)
        };
        assert!(overrides(true, Vote::new_committed(5, 7)));
        assert!(!overrides(false, Vote::new_committed(5, 7)));
        assert!(!overrides(true, Vote::new_committed(4, 7)));
        assert!(!overrides(true, Vote::new_committed(6, 7)));
    }
}
