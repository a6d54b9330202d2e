//! Lanes over UCX with nodes of earlier releases. They have no side channel (a TCP connection
//! beside the lane), and so no one-sided RDMA writes, no wakeups and no heartbeats: the ends
//! exchange their addresses in one request.

use super::Opener;
use super::give_lane;
use crate::context::Local;
use crate::shards::ShardPort;
use core::time::Duration;
use tokio::time::Instant;
use zepto_cluster::view::Destination;
use zepto_core::Refusal;
use zepto_core::limits::LANE_OPEN_TIMEOUT_MS;
use zepto_protocol::lane::open_rpc_lane;
use zepto_protocol::lane::ucx::{FALLS_BACK, Listed, NodeAddress, Role};
use zepto_protocol::message::{LaneOffer, LanePurpose, LaneRequest, Request, Response};
use zepto_protocol::real::random_128;
use zepto_protocol::{AskError, ask};
use zepto_rpc::Rejection;
use zepto_transport::mailbox::{LaneReceiver, LaneSender, LaneSpec, Offer, Opened, Silent};
use zepto_transport::ucx::{UcxAddress, Way};
use zepto_transport::{AnyTransport, LaneError, Receiver, Sender, Ucx};

/// Time for one lane to open.
const OPEN_WITHIN: Duration = Duration::from_millis(LANE_OPEN_TIMEOUT_MS);
/// Time between two checks whether it is open.
const CHECK_EVERY: Duration = Duration::from_millis(2);

/// Why a lane falls back to RPC.
#[derive(Debug, thiserror::Error)]
enum UcxFailure {
    #[error("the node has no UCX")]
    Absent,
    /// There, an earlier release makes UCX choose other transports than this one does, and UCX 1.13
    /// aborts the process when the two ends of a connection differ.
    #[error("UCX has only shared memory, and the other node runs a release before 0.2.0")]
    OnlyMemory,
    #[error("{0}")]
    Unanswered(String),
    #[error("the receiver does not answer")]
    Silent,
    #[error("the connection broke")]
    Broken,
    #[error(transparent)]
    Lane(#[from] LaneError),
    #[error(transparent)]
    Panicked(#[from] tokio::task::JoinError),
}

/// Waits until the receiver of an offered lane has answered. UCX also accepts messages to a peer
/// that cannot be reached, and reports that late or never.
async fn complete(ucx: &Ucx, offer: Offer<Ucx>, to: UcxAddress) -> Result<Sender<Ucx>, UcxFailure> {
    let ucx = ucx.clone();
    // Connecting may block.
    let mut sender = tokio::task::spawn_blocking(move || offer.complete(&ucx, to)).await??;
    let until = Instant::now() + OPEN_WITHIN;
    loop {
        match sender.open() {
            Ok(_) if sender.is_left() => return Err(UcxFailure::Broken),
            Ok(true) => return Ok(sender),
            Ok(false) if Instant::now() > until => {
                return Err(UcxFailure::Silent);
            }
            Ok(false) => tokio::time::sleep(CHECK_EVERY).await,
            Err(error) => return Err(error.into()),
        }
    }
}

/// Offers a lane over UCX to a replica. After the inner error, a lane over RPC may still open.
async fn offer_lane(
    ucx: &Ucx,
    local: &Local,
    address: &str,
    lane: &LaneRequest,
) -> Result<Result<Sender<Ucx>, UcxFailure>, AskError> {
    if !ucx.notices_failures() {
        return Ok(Err(UcxFailure::OnlyMemory));
    }
    let spec = LaneSpec { nonce: random_128(), slots: lane.slots };
    let offered = Sender::offer(ucx, spec);
    let (offer, own) = offered.map_err(|error| AskError::Unknown(error.to_string()))?;
    let request =
        Request::OfferLane(LaneOffer { lane: lane.clone(), nonce: spec.nonce, address: own.0 });
    Ok(match ask(&local.peers, address, &request, OPEN_WITHIN).await {
        Ok(Response::OfferLane { address }) if address.is_empty() => Err(UcxFailure::Absent),
        Ok(Response::OfferLane { address }) => complete(ucx, offer, UcxAddress(address)).await,
        Ok(_) => return Err(AskError::Protocol("not an answer to the offer of a lane".into())),
        Err(AskError::Unknown(late)) => Err(UcxFailure::Unanswered(late)),
        Err(error) => return Err(error),
    })
}

/// Opens a lane to a replica.
pub async fn open_lane(
    ucx: &Ucx,
    local: &Local,
    NodeAddress { name, address }: &NodeAddress,
    lane: LaneRequest,
) -> Result<Opened<AnyTransport>, AskError> {
    let opened = offer_lane(ucx, local, address, &lane).await?;
    let listed = Box::new(local.lanes.add(Role::Replica(name.clone())));
    opened.iter().for_each(|_| listed.set(Way::Messages));
    match opened {
        Ok(sender) => Ok(Opened {
            to: Destination { node: lane.node, shard: lane.shard },
            incarnation: lane.incarnation,
            sender: LaneSender::new(sender.into_transport(), Silent::default())
                .supervised_by(listed),
        }),
        Err(why) => {
            tracing::warn!(address, why = why.to_string(), "{FALLS_BACK}");
            let opened = open_rpc_lane(&local.peers, address, lane).await?.into_transport();
            Ok(Opened { sender: opened.sender.supervised_by(listed), ..opened })
        }
    }
}

/// Accepts a lane that an owner offers; returns the address of the receiver. If that is empty, the
/// owner opens a lane over RPC.
pub fn accept_offer(
    port: &ShardPort,
    offer: LaneOffer,
    opener: &Opener,
    listed: Listed,
) -> Result<Vec<u8>, Rejection> {
    let Some(ucx) = port.poller().ucx() else { return Ok(Vec::new()) };
    listed.set(Way::Messages);
    let LaneOffer { lane, nonce, address } = offer;
    let LanePurpose::Replica { owner: node, .. } = lane.purpose else {
        let text = "producers use shared memory or RPC";
        return Err(Rejection::new(Refusal::NotReady, text));
    };
    if !ucx.notices_failures() {
        tracing::warn!(owner = %node, error = %UcxFailure::OnlyMemory, "{FALLS_BACK}");
        return Ok(Vec::new());
    }
    let spec = LaneSpec { nonce, slots: lane.slots };
    let (receiver, own) = match Receiver::accept(ucx, UcxAddress(address), spec) {
        Ok(accepted) => accepted,
        // An address that cannot be read may be of another version.
        Err(LaneError::Transport(error)) => {
            tracing::warn!(owner = %node, %error, "{FALLS_BACK}");
            return Ok(Vec::new());
        }
        Err(error) => return Err(Rejection::new(Refusal::Malformed, error.to_string())),
    };
    // The transport or the control log reports the end of the sender; a lane that is never opened
    // ends after a while.
    let receiver = LaneReceiver::new(receiver.into_transport(), Silent::default())
        .supervised_by(Box::new(listed));
    if !give_lane(port, &lane, opener, receiver) {
        return Err(Rejection::new(Refusal::Overloaded, "too many lanes are being opened"));
    }
    Ok(own.0)
}
