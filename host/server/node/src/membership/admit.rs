//! How the leader of the log admits a node: first as a peer of the log, so that it receives all
//! decisions, then as a member. How a node finds the leader is in [`super::join`].
//!
//! A text id belongs to one running node. A new node with the id of a member that still answers is
//! refused. If that member is gone, the new node takes its place as a new incarnation.

use crate::heartbeat::opinions::Opinions;
use crate::log::Log;
use crate::service::refusal::{committed, refused};
use core::time::Duration;
use zepto_cluster::detect::Opinion;
use zepto_cluster::topology::{Member, MemberState};
use zepto_control::raft::Peer;
use zepto_control::{Command, ControlLog};
use zepto_core::{Incarnation, NodeId, Refusal};
use zepto_protocol::message::{JoinRequest, Request, Response};
use zepto_protocol::{AskError, ask};
use zepto_rpc::Rejection;
use zepto_rpc::{HandlerError, Peers};

/// Time for the log to admit a node.
pub(crate) const PROPOSE_WITHIN: Duration = Duration::from_secs(5);
/// Time for a member to show that it is alive.
pub(crate) const PING_WITHIN: Duration = Duration::from_millis(500);

/// Handles a request to join: checks that the id is free, admits the node to the log, and proposes
/// the membership. `me` is this node with its opinions, once it is a member. A node that does not
/// lead records the address of a peer of its log, and returns another address to ask.
pub(crate) async fn handle_join(
    log: &Log,
    me: Option<(NodeId, &Opinions)>,
    peers: &Peers,
    request: JoinRequest,
) -> Result<Response, HandlerError> {
    let cluster = log.state().view().placement().cluster;
    if !log.is_leader() {
        let address = if request.cluster == Some(cluster) {
            log.hear(request.voter, &request.address)
        } else {
            log.leader().map(|leader| leader.address)
        };
        return Ok(Response::Leader { address });
    }
    if cluster == 0 {
        // Nodes that were started together ask the founder before the cluster exists.
        return Err(refused(Refusal::NotReady, "this node is founding the cluster"));
    }
    if let Some(theirs) = request.cluster.filter(|theirs| *theirs != cluster) {
        let text = format!(
            "its data directory belongs to cluster {theirs:032x}, this is cluster {cluster:032x}"
        );
        return Err(refused(Refusal::Malformed, &text));
    }
    let version = log.state().version();
    if request.knows < version {
        let text = format!(
            "the cluster has version {version}, and this node's program knows only version {}; \
             install the release that the other nodes have",
            request.knows
        );
        return Err(refused(Refusal::Malformed, &text));
    }
    let view = log.state().view();
    let before = view.placement().member_named(&request.name);
    if let Some(member) = before
        && member.incarnation != request.incarnation
        && let Some(refusal) = reason_in_use(me, peers, member).await
    {
        return Err(refusal.into());
    }
    // Each step takes time, in which another node may take the name.
    let earlier = before.map(|member| member.incarnation);
    let name = request.name.clone();
    let address = request.address.clone();
    let peer = Peer { id: request.voter, name: name.clone(), address };
    check_name(log, &request, earlier)?;
    committed(log.admit(peer.clone(), true, PROPOSE_WITHIN).await)?;
    check_name(log, &request, earlier)?;
    let joined = committed(log.propose(join_command(&request), PROPOSE_WITHIN).await).map(drop);
    // An earlier attempt of the same node may have taken effect without its answer.
    joined.or_else(|refusal| if has_joined(log, &request) { Ok(()) } else { Err(refusal) })?;
    // If an operator removed the earlier incarnation just now, the peer is gone, too.
    committed(log.admit(peer, true, PROPOSE_WITHIN).await)?;
    let view = log.state().view();
    let node = view.placement().member_named(&name).map(|member| member.id);
    let node =
        node.ok_or_else(|| HandlerError::Unknown("the node joined, but is not a member".into()))?;
    Ok(Response::Joined { node, cluster, index: log.state().index() })
}

/// Whether the incarnation of a request is a living member.
fn has_joined(log: &impl ControlLog, request: &JoinRequest) -> bool {
    let view = log.state().view();
    view.placement().member_named(&request.name).is_some_and(|member| {
        (member.incarnation, &member.address) == (request.incarnation, &request.address)
            && member.state != MemberState::Dead
    })
}

/// The command that makes the node a member.
fn join_command(request: &JoinRequest) -> Command {
    Command::Join {
        name: request.name.clone(),
        incarnation: request.incarnation,
        address: request.address.clone(),
        shards: request.shards,
        weight: request.weight,
        zone: request.zone.clone(),
    }
}

/// Checks that no other node has taken the name since its member had the incarnation `earlier`.
fn check_name(
    log: &impl ControlLog,
    request: &JoinRequest,
    earlier: Option<Incarnation>,
) -> Result<(), HandlerError> {
    let view = log.state().view();
    let now = view.placement().member_named(&request.name).map(|member| member.incarnation);
    if now == earlier || now == Some(request.incarnation) {
        return Ok(());
    }
    let text = format!("another node has just joined as {:?}; try again", request.name);
    // The name's new holder may be an earlier process of the same node. The next attempt checks
    // whether that process still runs.
    Err(refused(Refusal::NotReady, &text))
}

/// Why the id of a member is not free: the member is alive, or may be.
async fn reason_in_use(
    me: Option<(NodeId, &Opinions)>,
    peers: &Peers,
    member: &Member,
) -> Option<Rejection> {
    if member.state == MemberState::Dead {
        return None;
    }
    let in_use = format!(
        "node id {:?} is in use by a live node at {}; choose another --node-id",
        member.name, member.address
    );
    if me.is_some_and(|(node, _)| node == member.id) {
        return Some(Rejection::new(Refusal::LimitReached, in_use));
    }
    match ask(peers, &member.address, &Request::Ping, PING_WITHIN).await {
        Ok(Response::Pong { incarnation, .. }) if incarnation == member.incarnation => {
            Some(Rejection::new(Refusal::LimitReached, in_use))
        }
        // The earlier incarnation is over: another process answers, or none.
        Ok(_) | Err(AskError::Unreachable(_)) => None,
        Err(_) => {
            let seen = me?.1.of(member.id, member.incarnation);
            let heard = seen.is_some_and(|seen| seen.opinion == Opinion::Alive);
            // The joining node may itself be at the old address and slow to answer, so let it
            // retry.
            heard.then(|| {
                Rejection::new(
                    Refusal::NotReady,
                    format!("{in_use}, or wait until it is declared dead"),
                )
            })
        }
    }
}
