//! Connects consensus to its peers. It has its own RPC connections, so that other traffic between
//! two nodes does not delay it.

use core::time::Duration;
use std::sync::Arc;
use tokio::sync::SetOnce;
use zepto_control::raft::{LinkFailure, Peer, PeerLink, Raft};
use zepto_protocol::message::{Request, Response};
use zepto_protocol::{AskError, ask, unexpected};
use zepto_rpc::Peers;

/// The control log, shared by all parts of the node.
pub type Log = Arc<Raft>;

/// Calls the peers of the log.
pub struct ConsensusLink {
    peers: Peers,
    checked: Arc<SetOnce<()>>,
}

impl ConsensusLink {
    /// `peers` is a pool of connections that nothing else uses. Calls wait until the log is
    /// `checked`: one with another history must not win an election.
    pub fn new(peers: Peers, checked: Arc<SetOnce<()>>) -> Self {
        Self { peers, checked }
    }
}

impl PeerLink for ConsensusLink {
    async fn call(
        &self,
        to: &Peer,
        request: Vec<u8>,
        deadline: Duration,
    ) -> Result<Vec<u8>, LinkFailure> {
        let checked = tokio::time::timeout(deadline, self.checked.wait()).await;
        checked.map_err(|_| LinkFailure::Unreachable("this node is starting".into()))?;
        match ask(&self.peers, &to.address, &Request::Consensus(request), deadline).await {
            Ok(Response::Consensus(answer)) => Ok(answer),
            Ok(other) => Err(LinkFailure::Unknown(unexpected(&other).to_string())),
            Err(AskError::Unreachable(text)) => Err(LinkFailure::Unreachable(text)),
            Err(error) => Err(LinkFailure::Unknown(error.to_string())),
        }
    }
}
