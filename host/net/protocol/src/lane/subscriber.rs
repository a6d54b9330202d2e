//! Lanes from a shard to a subscriber. The subscriber asks for one, and the node is its sender.
//!
//! In shared memory, the subscriber listens on a socket that is named after the nonce of its
//! request, and the node connects. Over TCP, the subscriber connects and names the nonce.

use super::open::{OPEN_WITHIN, unknown};
use crate::ask::{ask_living, unexpected};
use crate::error::AskError;
use crate::host;
use crate::message::{ReadAnswer, ReadRequest, Request, Response, SubscribeRequest};
use std::sync::Arc;
use zepto_core::Refusal;
use zepto_rpc::{CallError, OfferedLane, Peers};
use zepto_transport::mailbox::{LaneReceiver, LaneSender};
use zepto_transport::waiting::{Poller, Wakeup};
use zepto_transport::{ConnectError, LaneSpec, Listener, Shm};

/// What the request for a subscriber's lane over TCP begins with. Other requests cannot be mistaken
/// for it, since an encoded message begins with its version.
const MARK: &[u8] = b"subscriber";

fn socket(nonce: u128) -> String {
    format!("zepto-subscriber-{nonce:032x}")
}

/// Opens a lane from a shard of the node at an address, which wakes the thread that sleeps on
/// `poller`: over shared memory where this process, which is on `host`, can have it.
///
/// # Errors
/// The node cannot be reached, or refuses.
pub async fn open_subscriber_lane(
    peers: &Peers,
    host: &[u8],
    address: &str,
    request: SubscribeRequest,
    poller: &Arc<Poller>,
) -> Result<LaneReceiver<Shm>, AskError> {
    let connection = peers.get(address, OPEN_WITHIN).await.map_err(CallError::from)?;
    let mut lane = None;
    let node = connection.peer();
    if host::is_same(host, &node.identity.host) && node.extra.is_empty() {
        match open_shared(peers, address, request.clone(), Arc::clone(poller)).await {
            Err(AskError::Unknown(text)) => {
                tracing::debug!(address, text, "cannot subscribe in shared memory; trying TCP");
            }
            opened => lane = Some(opened?),
        }
    }
    let mut lane = match lane {
        Some(lane) => lane,
        None => {
            let open = [MARK, &request.nonce.to_le_bytes()].concat();
            let slots = request.slots;
            announce(peers, address, SubscribeRequest { is_shared: false, ..request }).await?;
            let (sink, ring) = super::sink::sink(slots).map_err(unknown)?;
            let lane = peers.open_return_lane(address, &open, sink, OPEN_WITHIN).await;
            super::from_socket::receiver(lane.map_err(after_announcement)?, ring, None)
        }
    };
    lane.link().watch(poller).map_err(unknown)?;
    Ok(lane)
}

pub(super) async fn announce(
    peers: &Peers,
    address: &str,
    request: SubscribeRequest,
) -> Result<(), AskError> {
    let request = Request::Read(ReadRequest::Subscribe(request));
    match ask_living(peers, address, &request, OPEN_WITHIN).await? {
        Response::Read(ReadAnswer::Subscribe) => Ok(()),
        other => Err(unexpected(&other)),
    }
}

/// The error of the connection for a lane that the node has just granted. If the node does not know
/// the key now, that key is being replaced, and the subscriber has lost no right.
pub(super) fn after_announcement(error: CallError) -> AskError {
    match error {
        CallError::NotSent(why) => AskError::Unreachable(why.to_string()),
        error => error.into(),
    }
}

/// Ends the wait of a listener when it is dropped.
struct Stop(Arc<Wakeup>);

impl Drop for Stop {
    fn drop(&mut self) {
        // If this fails, the listener ends with its timeout.
        self.0.wake().ok();
    }
}

async fn open_shared(
    peers: &Peers,
    address: &str,
    request: SubscribeRequest,
    poller: Arc<Poller>,
) -> Result<LaneReceiver<Shm>, AskError> {
    let spec = LaneSpec { nonce: request.nonce, slots: request.slots };
    let stop = Stop(Arc::new(Wakeup::new().map_err(unknown)?));
    let listener = Listener::bind(&socket(spec.nonce)).map_err(unknown)?;
    let mut listener = listener.until(Arc::clone(&stop.0));
    let accepted = tokio::task::spawn_blocking(move || {
        let offered = listener.accept(OPEN_WITHIN)?.filter(|offered| offered.spec() == spec);
        offered.ok_or(ConnectError::Deadline)?.accept(poller.wakeup(), &[])
    });
    announce(peers, address, SubscribeRequest { is_shared: true, ..request }).await?;
    Ok(accepted.await.map_err(unknown)?.map_err(unknown)?.into())
}

/// The node's end of a lane to a subscriber that listens. It blocks until the subscriber has
/// answered.
///
/// # Errors
/// The subscriber does not listen, or memory cannot be shared with it.
pub fn connect_to_subscriber(spec: LaneSpec) -> Result<LaneSender<Shm>, ConnectError> {
    let connected = zepto_transport::connect_shm(&socket(spec.nonce), spec, &[], OPEN_WITHIN)?;
    Ok(connected.into_sender_to_untrusted())
}

/// The nonce of a lane over TCP, if a subscriber asks for it.
pub fn subscriber_nonce(offered: &OfferedLane) -> Option<u128> {
    Some(u128::from_le_bytes(offered.request().strip_prefix(MARK)?.try_into().ok()?))
}

/// The node's end of a lane to a subscriber that has connected. `None` if it had to be refused.
pub fn accept_subscriber_lane(offered: OfferedLane, slots: u32) -> Option<LaneSender<Shm>> {
    match super::ring(slots) {
        Ok(ring) => {
            Some(super::to_socket::with_ring(offered.into_return_lane(slots.into())?, ring).0)
        }
        Err(error) => {
            offered.refuse(Refusal::LimitReached, &error.to_string());
            None
        }
    }
}
