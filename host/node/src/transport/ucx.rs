//! Lanes between nodes over UCX: both ends exchange the addresses of their memory over RPC.

use super::PeerRoute;
use crate::config::Config;
use crate::shards::ShardPort;
use crate::start_error::StartError;
use core::time::Duration;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use tokio::time::Instant;
use zepto_core::Refusal;
use zepto_core::limits::LANE_OPEN_TIMEOUT_MS;
use zepto_core::view::Destination;
use zepto_protocol::lane::open_rpc_lane;
use zepto_protocol::message::{LaneOffer, LanePurpose, LaneRequest, Request, Response};
use zepto_protocol::real::random_128;
use zepto_protocol::{AskError, ask};
use zepto_shard::{OwnerLaneTerms, ShardCommand};
use zepto_transport::mailbox::{LaneReceiver, LaneSender, LaneSpec, Offer, Opened, Silent};
use zepto_transport::ucx::{self, UcxAddress, UcxOptions};
use zepto_transport::{AnyTransport, LaneError, Receiver, Sender, Ucx};

/// Time for one lane to open.
const OPEN_WITHIN: Duration = Duration::from_millis(LANE_OPEN_TIMEOUT_MS);
/// Time between two checks whether it is open.
const CHECK_EVERY: Duration = Duration::from_millis(2);
/// The log line of a lane that UCX cannot open.
const FALLS_BACK: &str = "UCX cannot open this lane; it goes over RPC";
/// The device that Linux uses for connections of a machine to itself.
const LOOPBACK_DEVICE: &str = "lo";

/// Opens UCX for one shard. UCX authenticates nobody, so beyond loopback the operator has to allow
/// it.
pub fn open(config: &Config, address: SocketAddr) -> Result<Ucx, StartError> {
    let is_loopback = address.ip().is_loopback();
    if !is_loopback && !config.insecure_bind {
        return Err(StartError::InsecureTransport(address));
    }
    // A node on loopback must not be reachable through UCX from elsewhere.
    let devices = is_loopback.then(|| LOOPBACK_DEVICE.to_owned());
    let library = config.ucx_library.clone();
    let options = UcxOptions { library, devices, ..UcxOptions::default() };
    Ucx::open(&options).map_err(|error| StartError::Transport(error.to_string()))
}

/// Waits until the receiver of an offered lane has answered. UCX also accepts messages to a peer
/// that cannot be reached, and reports that late or never.
async fn complete(ucx: &Ucx, offer: Offer<Ucx>, to: UcxAddress) -> Result<Sender<Ucx>, String> {
    let ucx = ucx.clone();
    // Connecting may block.
    let completed = tokio::task::spawn_blocking(move || offer.complete(&ucx, to)).await;
    let completed = completed.map_err(|error| error.to_string())?;
    let mut sender = completed.map_err(|error| error.to_string())?;
    let until = Instant::now() + OPEN_WITHIN;
    loop {
        match sender.open() {
            Ok(_) if sender.is_left() => return Err("the connection broke".into()),
            Ok(true) => return Ok(sender),
            Ok(false) if Instant::now() > until => {
                return Err("the receiver does not answer".into());
            }
            Ok(false) => tokio::time::sleep(CHECK_EVERY).await,
            Err(error) => return Err(error.to_string()),
        }
    }
}

/// As [`super::open_lane`].
pub async fn open_lane(
    ucx: &Ucx,
    route: &PeerRoute,
    address: &str,
    lane: LaneRequest,
) -> Result<Opened<AnyTransport>, AskError> {
    let spec = LaneSpec { nonce: random_128(), slots: lane.slots };
    let offered = Sender::offer(ucx, spec);
    let (offer, own) = offered.map_err(|error| AskError::Unknown(error.to_string()))?;
    let request =
        Request::OfferLane(LaneOffer { lane: lane.clone(), nonce: spec.nonce, address: own.0 });
    let asked = ask(&route.peers, address, &request, OPEN_WITHIN).await;
    let opened = match asked {
        Ok(Response::OfferLane { address }) if address.is_empty() => {
            Err("the node has no UCX".to_owned())
        }
        Ok(Response::OfferLane { address }) => complete(ucx, offer, UcxAddress(address)).await,
        Ok(_) => return Err(AskError::Protocol("not an answer to the offer of a lane".into())),
        Err(AskError::Unknown(late)) => Err(late),
        Err(error) => return Err(error),
    };
    match opened {
        // The receiver polls by itself: a sender over UCX cannot wake it.
        Ok(sender) => Ok(Opened {
            to: Destination { node: lane.node, shard: lane.shard },
            incarnation: lane.incarnation,
            sender: LaneSender::new(sender.into_transport(), Silent::default()),
        }),
        Err(why) => {
            tracing::warn!(address, why, "{FALLS_BACK}");
            Ok(open_rpc_lane(&route.peers, address, lane).await?.into_transport())
        }
    }
}

/// As [`super::accept_offer`].
pub fn accept_offer(
    ucx: &Ucx,
    port: &ShardPort,
    offer: LaneOffer,
) -> Result<Vec<u8>, (Refusal, String)> {
    let LaneOffer { lane, nonce, address } = offer;
    let LanePurpose::Replica { owner: node, incarnation } = lane.purpose else {
        let text = "producers use shared memory or RPC";
        return Err((Refusal::NotReady, text.into()));
    };
    let spec = LaneSpec { nonce, slots: lane.slots };
    let (receiver, own) = match Receiver::accept(ucx, UcxAddress(address), spec) {
        Ok(accepted) => accepted,
        // An address that cannot be read may be of another version.
        Err(LaneError::Transport(error)) => {
            tracing::warn!(owner = %node, %error, "{FALLS_BACK}");
            return Ok(Vec::new());
        }
        Err(error) => return Err((Refusal::Malformed, error.to_string())),
    };
    // The transport or the control log reports the end of the sender; a lane that is never opened
    // ends after a while.
    let terms = OwnerLaneTerms { node, incarnation };
    let receiver = LaneReceiver::new(receiver.into_transport(), Silent::default());
    if !port.send(ShardCommand::OwnerLane(receiver, terms)) {
        return Err((Refusal::Overloaded, "too many lanes are being opened".into()));
    }
    Ok(own.0)
}

/// As [`super::report`].
pub fn report(transports: &[AnyTransport]) -> Vec<String> {
    let Some(process) = ucx::report() else { return Vec::new() };
    let workers = || {
        transports.iter().filter_map(|transport| match transport {
            AnyTransport::Ucx(ucx) => Some(ucx),
            AnyTransport::Shm(_) => None,
        })
    };
    let mut endpoints: BTreeMap<String, usize> = BTreeMap::new();
    for name in workers().flat_map(Ucx::lanes) {
        *endpoints.entry(name).or_default() += 1;
    }
    let endpoints = endpoints.into_iter().map(|(name, count)| format!("{name} {count}")).collect();
    let (mapped, carried) =
        workers().map(Ucx::ways).fold((0, 0), |all, one| (all.0 + one.0, all.1 + one.1));
    let hooks =
        if process.is_hooked { "mmap and its like (UCX_MEM_EVENTS=n: none)" } else { "none" };
    let or_none =
        |list: Vec<String>| if list.is_empty() { "none".to_owned() } else { list.join(", ") };
    vec![
        format!("UCX {}", process.version),
        format!("endpoints by transport: {}", or_none(endpoints)),
        format!("ends of lanes: {mapped} by mapped memory, {carried} by message"),
        format!("network devices: {}", process.devices.as_deref().unwrap_or("all")),
        format!("hooks: {hooks}"),
        format!("environment: {}", or_none(process.variables)),
    ]
}
