//! The lanes of a node, over the transport that it was started with.
//!
//! Nodes with shared memory connect to each other like producers do (see [`listener`]). For UCX,
//! see [`zepto_protocol::lane::ucx`]. Where neither works, a lane goes over RPC.

mod incoming;
mod listener;
mod opener;
pub(crate) mod report;
mod subscribers;

pub(crate) use incoming::{IncomingLanes, LaneKind};
pub(crate) use opener::Opener;
pub use report::report;
pub(crate) use report::{count_lanes, report_lanes};

use crate::access::guard_receiver;
use crate::config::Config;
use crate::context::Local;
use crate::shards::ShardPort;
use crate::start_error::StartError;
use std::net::SocketAddr;
use std::sync::Arc;
use zepto_cluster::topology::{Member, MemberState, Placement};
use zepto_core::Refusal;
use zepto_protocol::lane::ucx::Dialer;
use zepto_protocol::message::{LanePurpose, LaneRequest};
use zepto_rpc::Rejection;
use zepto_shard::{IngestLaneTerms, ReceiveLaneTerms, ShardCommand};
use zepto_transport::mailbox::LaneReceiver;
use zepto_transport::ucx::UcxOptions;
use zepto_transport::{AnyTransport, Shm, Ucx};

/// Opens the configured transport, once for each shard, for a node that listens at `address`.
///
/// # Errors
/// The transport is not available, or must not be used at this address.
pub fn open(config: &Config, address: SocketAddr) -> Result<Vec<AnyTransport>, StartError> {
    let shards = config.shard_count();
    let is_loopback = address.ip().is_loopback();
    match config.transport.as_str() {
        AnyTransport::SHM => Ok(vec![AnyTransport::Shm(Shm); shards.into()]),
        // UCX authenticates nobody.
        AnyTransport::UCX if !is_loopback && !config.insecure_bind => {
            Err(StartError::InsecureTransport(address))
        }
        AnyTransport::UCX => {
            let options = UcxOptions::new(&config.ucx_library, is_loopback);
            let open_one = |_| Ucx::open(&options).map(AnyTransport::Ucx);
            Ucx::check(&options, shards)
                .and_then(|()| (0..shards).map(open_one).collect())
                .map_err(|error| StartError::Transport(error.to_string()))
        }
        name => Err(StartError::Transport(format!("nodes cannot use the transport {name:?}"))),
    }
}

/// The name of the transport, as in the configuration.
pub fn name(transports: &[AnyTransport]) -> &'static str {
    transports.first().map_or("", AnyTransport::name)
}

/// What opens the lanes of one shard to its replicas.
pub(crate) fn dialer(local: &Local, port: &ShardPort) -> Arc<Dialer> {
    // A lane over UCX always falls back to TCP, never to shared memory.
    let (host, options) = match port.poller().ucx() {
        Some(_) => (Vec::new(), UcxOptions::in_use()),
        None => (local.host.clone(), None),
    };
    let poller = Arc::clone(port.poller());
    Dialer::new(local.peers.clone(), host, poller, options, local.lanes.clone())
}

/// Hands an incoming lane to a shard; returns whether the shard took it. If not, the peer sees the
/// lane close.
fn give_lane(
    port: &ShardPort,
    request: &LaneRequest,
    opener: &Opener,
    receiver: LaneReceiver<AnyTransport>,
) -> bool {
    let Some((receiver, guard)) = guard_receiver(opener.caller.as_ref(), request.shard, receiver)
    else {
        return false;
    };
    let terms = match request.purpose {
        LanePurpose::Producer { memory_only } => IngestLaneTerms { memory_only, is_synced: false },
        LanePurpose::SyncedProducer => IngestLaneTerms { memory_only: false, is_synced: true },
        LanePurpose::Replica { owner: node, incarnation } => {
            return port
                .send(ShardCommand::ReceiveLane(receiver, ReceiveLaneTerms { node, incarnation }));
        }
    };
    port.send(ShardCommand::IngestLane(receiver, terms, opener.client(guard)))
}

/// Checks that the owner that offers a lane is a running member: a transport trusts the address in
/// an offer.
///
/// # Errors
/// The owner is not known yet, or dead. A new member may try again.
fn check_owner(request: &LaneRequest, placement: &Placement) -> Result<(), Rejection> {
    let LanePurpose::Replica { owner, incarnation } = request.purpose else { return Ok(()) };
    let is_running = |m: &&Member| m.incarnation == incarnation && m.state != MemberState::Dead;
    match placement.member(owner).filter(is_running) {
        Some(_) => Ok(()),
        None => {
            let text =
                format!("node {owner} with incarnation {incarnation} is not a running member");
            Err(Rejection::new(Refusal::NotReady, text))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use zepto_cluster::topology::{Command, Topology};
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
        let incarnation = Incarnation(5);
        let zone = String::new();
        let name = "a".to_owned();
        let address = "h:1".to_owned();
        let join = Command::Join { name, incarnation, address, shards: 1, weight: 1, zone };
        topology.apply(2, 0, &join);
        let is_accepted = |topology: &Topology, owner, number| {
            let owner = NodeId(owner);
            let incarnation = Incarnation(number);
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
