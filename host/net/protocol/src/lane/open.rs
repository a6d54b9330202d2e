//! Opens lanes to shards of other nodes: over shared memory where both ends can have it, over RPC
//! elsewhere.

use super::to_socket::{self, Joinable};
use crate::ask::{ask, unexpected};
use crate::error::AskError;
use crate::host;
use crate::message::{self, LaneRequest, Request, Response};
use core::time::Duration;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use zepto_cluster::view::Destination;
use zepto_core::limits::{LANE_OPEN_TIMEOUT_MS, RPC_LANE_SLOTS};
use zepto_core::lock::Lock;
use zepto_core::{Incarnation, NodeId};
use zepto_rpc::Peers;
use zepto_transport::mailbox::{LaneSender, LaneSpec, Opened};
use zepto_transport::{Shm, Transport, connect_sparse};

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
    Connections::default().open_lane(peers, host, address, request).await
}

/// Opens a lane to a shard of the node at an address, over RPC.
///
/// # Errors
/// As of [`open_lane`].
pub async fn open_rpc_lane(
    peers: &Peers,
    address: &str,
    request: LaneRequest,
) -> Result<Opened<Shm>, AskError> {
    Ok(opened(&request, connect(peers, address, &request).await?.0))
}

async fn connect(
    peers: &Peers,
    address: &str,
    request: &LaneRequest,
) -> Result<(LaneSender<Shm>, Joinable), AskError> {
    let slots = request.slots.min(RPC_LANE_SLOTS as u32);
    let open = message::encode(&LaneRequest { slots, ..request.clone() });
    to_socket::sender(peers.open_lane(address, &open, OPEN_WITHIN).await?).map_err(unknown)
}

pub(super) fn unknown(error: impl ToString) -> AskError {
    AskError::Unknown(error.to_string())
}

/// The connection to a node. It is locked while it is made.
type Connection = Arc<tokio::sync::Mutex<Joinable>>;

/// The connections of one thread for its lanes over TCP: one to each node, if it is a producer.
#[derive(Default)]
pub(super) struct Connections(Mutex<BTreeMap<NodeId, (Incarnation, Connection)>>);

impl Connections {
    /// As [`open_lane`]. A producer's lane joins an existing connection and sends only its shard,
    /// so all requests of one producer must be equal apart from their destinations.
    pub async fn open_lane(
        &self,
        peers: &Peers,
        host: &[u8],
        address: &str,
        request: LaneRequest,
    ) -> Result<Opened<Shm>, AskError> {
        let connection = peers.get(address, OPEN_WITHIN).await;
        let connection = connection.map_err(|error| AskError::Unreachable(error.to_string()))?;
        if host::is_same(host, &connection.peer().identity.host) {
            match open_shared(peers, address, &request, &connection).await {
                Err(AskError::Unknown(text)) => {
                    tracing::warn!(
                        address,
                        text,
                        "cannot open a lane in shared memory; trying RPC"
                    );
                }
                Ok(None) => {}
                Ok(Some(opened)) => return Ok(opened),
                Err(error) => return Err(error),
            }
        }
        if request.purpose.is_replica() {
            return open_rpc_lane(peers, address, request).await;
        }
        let mut joinable = self.to(request.node, request.incarnation).lock_owned().await;
        if let Some(sender) = joinable.join(request.shard).map_err(unknown)? {
            return Ok(opened(&request, sender));
        }
        let (sender, new) = connect(peers, address, &request).await?;
        if !joinable.is_open() {
            *joinable = new;
        }
        Ok(opened(&request, sender))
    }

    fn to(&self, node: NodeId, incarnation: Incarnation) -> Connection {
        let mut all = self.0.locked();
        let (known, connection) = all.entry(node).or_insert((incarnation, Arc::default()));
        if core::mem::replace(known, incarnation) != incarnation {
            *connection = Arc::default();
        }
        Arc::clone(connection)
    }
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
    connection: &zepto_rpc::Connection,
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
    let user = connection.peer().extra.first_chunk().copied().map(u32::from_le_bytes);
    let connected =
        tokio::task::spawn_blocking(move || connect_sparse(&socket, user, spec, &[], OPEN_WITHIN));
    let connected = connected.await.map_err(unknown)?.map_err(unknown)?;
    Ok(Some(opened(request, connected.into())))
}
