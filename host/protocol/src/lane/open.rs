//! Opens lanes to shards of other nodes: over shared memory where both ends can have it, over RPC
//! elsewhere.

use crate::ask::{ask, unexpected};
use crate::error::AskError;
use crate::host;
use crate::message::{self, LaneRequest, Request, Response};
use core::time::Duration;
use zepto_core::limits::{LANE_OPEN_TIMEOUT_MS, RPC_LANE_SLOTS};
use zepto_core::version::Version;
use zepto_core::view::Destination;
use zepto_rpc::Peers;
use zepto_transport::mailbox::{LaneSender, LaneSpec, Opened};
use zepto_transport::{Shm, Transport, connect_shm, connect_sparse};

/// Time for one lane to open.
pub(super) const OPEN_WITHIN: Duration = Duration::from_millis(LANE_OPEN_TIMEOUT_MS);

/// Opens a lane to a shard of the node at an address: over shared memory where this process, which
/// is on `host`, can have it, over RPC elsewhere.
///
/// # Errors
/// The node cannot be reached, or does not let the lane in.
pub async fn open_lane(
    peers: &Peers,
    host: &[u8],
    address: &str,
    request: LaneRequest,
) -> Result<Opened<Shm>, AskError> {
    let connection = peers.get(address, OPEN_WITHIN).await;
    let connection = connection.map_err(|error| AskError::Unreachable(error.to_string()))?;
    if host::is_same(host, &connection.peer().identity.host) {
        match open_shared(peers, address, &request, connection.version()).await {
            Err(AskError::Unknown(text)) => {
                tracing::warn!(address, text, "cannot open a lane in shared memory; trying RPC");
            }
            Ok(None) => {}
            Ok(Some(opened)) => return Ok(opened),
            Err(error) => return Err(error),
        }
    }
    open_rpc_lane(peers, address, request).await
}

/// Opens a lane to a shard of the node at an address, over RPC.
///
/// # Errors
/// As of [`open_lane`].
pub async fn open_rpc_lane(
    peers: &Peers,
    address: &str,
    mut request: LaneRequest,
) -> Result<Opened<Shm>, AskError> {
    request.slots = request.slots.min(RPC_LANE_SLOTS as u32);
    let lane = peers.open_lane(address, &message::encode(&request), OPEN_WITHIN).await?;
    let sender = super::to_socket::sender(lane);
    Ok(opened(&request, sender.map_err(|error| AskError::Unknown(error.to_string()))?))
}

pub(super) fn opened<T: Transport>(request: &LaneRequest, sender: LaneSender<T>) -> Opened<T> {
    let to = Destination { node: request.node, shard: request.shard };
    Opened { to, incarnation: request.incarnation, sender }
}

/// Opens a lane in shared memory; `None` if the node does not take such lanes for this purpose.
async fn open_shared(
    peers: &Peers,
    address: &str,
    request: &LaneRequest,
    program: Version,
) -> Result<Option<Opened<Shm>>, AskError> {
    let open = Request::OpenLane(request.clone());
    let (socket, nonce) = match ask(peers, address, &open, OPEN_WITHIN).await? {
        Response::OpenLane { socket, nonce } => (socket, nonce),
        other => return Err(unexpected(&other)),
    };
    if socket.is_empty() {
        return Ok(None);
    }
    let spec = LaneSpec { nonce, slots: request.slots };
    let connected = tokio::task::spawn_blocking(move || {
        let connect = if program.has_lean_lanes() { connect_sparse } else { connect_shm };
        connect(&socket, spec, &[], OPEN_WITHIN)
    });
    let connected = connected.await.map_err(|error| AskError::Unknown(error.to_string()))?;
    let connected = connected.map_err(|error| AskError::Unknown(error.to_string()))?;
    Ok(Some(opened(request, connected.into())))
}
