//! Lanes between nodes, over the transport that a node was started with.
//!
//! Nodes with shared memory connect to each other like producers do (see [`listener`]). The ends of
//! a lane over UCX exchange their addresses over RPC. Where neither works, a lane goes over RPC.
//!
//! A new transport gets a module here, an arm in each `match` of this file, and a variant in
//! [`AnyTransport`].

mod incoming;
mod listener;
mod subscribers;
#[cfg(feature = "ucx")]
mod ucx;

pub(crate) use incoming::IncomingLanes;

use crate::config::Config;
use crate::shards::ShardPort;
use crate::start_error::StartError;
use std::net::SocketAddr;
use zepto_core::Refusal;
use zepto_core::topology::{Member, MemberState, Placement};
use zepto_protocol::AskError;
use zepto_protocol::lane::open_lane as open_shm_lane;
use zepto_protocol::message::{LaneOffer, LanePurpose, LaneRequest};
use zepto_rpc::Peers;
use zepto_shard::{AgentCommand, OwnerLaneTerms, ProducerLaneTerms, ShardCommand};
use zepto_transport::mailbox::{LaneReceiver, Opened};
use zepto_transport::{AnyTransport, Shm};

/// How to reach other nodes.
#[derive(Clone)]
pub struct PeerRoute {
    /// Connections.
    pub peers: Peers,
    /// Identifies the processes that can share memory with this one.
    pub host: Vec<u8>,
}

/// Opens the configured transport, once for each shard, for a node that listens at `address`.
///
/// # Errors
/// The transport is not available, or must not be used at this address.
pub fn open(config: &Config, address: SocketAddr) -> Result<Vec<AnyTransport>, StartError> {
    let open_one = |_| match config.transport.as_str() {
        AnyTransport::SHM => Ok(AnyTransport::Shm(Shm)),
        #[cfg(feature = "ucx")]
        AnyTransport::UCX => ucx::open(config, address).map(AnyTransport::Ucx),
        name => Err(StartError::Transport(format!("nodes cannot use the transport {name:?}"))),
    };
    (0..config.shard_count()).map(open_one).collect()
}

/// The name of the transport, as in the configuration.
pub fn name(transports: &[AnyTransport]) -> &'static str {
    transports.first().map_or("", AnyTransport::name)
}

/// Describes the transport for an operator, in lines.
pub fn report(transports: &[AnyTransport]) -> Vec<String> {
    match transports.first() {
        #[cfg(feature = "ucx")]
        Some(AnyTransport::Ucx(_)) => ucx::report(transports),
        _ => Vec::new(),
    }
}

/// Whether replicas get their lanes through the [`listener`].
fn uses_listener(transport: &AnyTransport) -> bool {
    matches!(transport, AnyTransport::Shm(_))
}

/// Opens a lane to a shard of another node.
///
/// # Errors
/// The node cannot be reached, or refuses the lane.
pub async fn open_lane(
    transport: &AnyTransport,
    route: &PeerRoute,
    address: &str,
    request: LaneRequest,
) -> Result<Opened<AnyTransport>, AskError> {
    match transport {
        AnyTransport::Shm(_) => {
            let opened = open_shm_lane(&route.peers, &route.host, address, request).await?;
            Ok(opened.into_transport())
        }
        #[cfg(feature = "ucx")]
        AnyTransport::Ucx(ucx) => ucx::open_lane(ucx, route, address, request).await,
    }
}

/// Accepts a lane that an owner offers; returns the address of the receiver. The address is empty
/// where this transport takes no such offers: then the owner opens a lane over RPC.
///
/// # Errors
/// Why the lane is refused.
fn accept_offer(port: &ShardPort, offer: LaneOffer) -> Result<Vec<u8>, (Refusal, String)> {
    match port.transport() {
        AnyTransport::Shm(_) => {
            drop(offer);
            Ok(Vec::new())
        }
        #[cfg(feature = "ucx")]
        AnyTransport::Ucx(ucx) => ucx::accept_offer(ucx, port, offer),
    }
}

/// The command that gives a shard the receiving end of a lane in shared memory.
fn lane_command(purpose: LanePurpose, receiver: LaneReceiver<Shm>) -> AgentCommand {
    match purpose {
        LanePurpose::Producer { memory_only } => ShardCommand::ProducerLane(
            receiver,
            ProducerLaneTerms { memory_only, is_synced: false },
        ),
        LanePurpose::SyncedProducer => ShardCommand::ProducerLane(
            receiver,
            ProducerLaneTerms { memory_only: false, is_synced: true },
        ),
        LanePurpose::Replica { owner: node, incarnation } => {
            let terms = OwnerLaneTerms { node, incarnation };
            ShardCommand::OwnerLane(receiver.into_transport(), terms)
        }
    }
}

/// Checks that the owner that offers a lane is a running member: a transport trusts the address in
/// an offer.
///
/// # Errors
/// The owner is not known yet, or dead. A new member may try again.
fn check_owner(request: &LaneRequest, placement: &Placement) -> Result<(), (Refusal, String)> {
    let LanePurpose::Replica { owner, incarnation } = request.purpose else { return Ok(()) };
    let is_running = |m: &&Member| m.incarnation == incarnation && m.state != MemberState::Dead;
    match placement.member(owner).filter(is_running) {
        Some(_) => Ok(()),
        None => {
            let text =
                format!("node {owner} with incarnation {incarnation} is not a running member");
            Err((Refusal::NotReady, text))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use zepto_core::topology::{Command, Topology};
    use zepto_core::{Incarnation, NodeId};

    #[test]
    fn unknown_transport_is_refused() {
        let address = SocketAddr::from(([127, 0, 0, 1], 9000));
        let open =
            |name: &str| open(&Config { transport: name.into(), ..Config::default() }, address);
        assert_eq!(open("shm").unwrap()[0].name(), "shm");
        assert!(matches!(open("tcp"), Err(StartError::Transport(text)) if text.contains("tcp")));
    }

    #[test]
    fn only_running_members_offer_lanes() {
        let mut topology = Topology::empty();
        topology.apply(1, 0, &Command::Bootstrap { cluster: 1, bits: 1, copies: 1 });
        let (incarnation, zone) = (Incarnation(5), String::new());
        let (name, address) = ("a".to_owned(), "h:1".to_owned());
        let join = Command::Join { name, incarnation, address, shards: 1, weight: 1, zone };
        topology.apply(2, 0, &join);
        let is_accepted = |topology: &Topology, owner, number| {
            let (owner, incarnation) = (NodeId(owner), Incarnation(number));
            let purpose = LanePurpose::Replica { owner, incarnation };
            let request =
                LaneRequest { node: NodeId(9), incarnation, shard: 0, slots: 64, purpose };
            check_owner(&request, &topology.placement).is_ok()
        };
        assert!(is_accepted(&topology, 1, 5));
        assert!(!is_accepted(&topology, 1, 4), "an earlier incarnation");
        assert!(!is_accepted(&topology, 2, 5), "not a member");
        topology.apply(3, 0, &Command::DeclareDead { node: NodeId(1), incarnation });
        assert!(!is_accepted(&topology, 1, 5), "dead");
    }
}
