//! Lanes between processes: how they are opened, and the two ends of a lane over TCP.
//!
//! Over TCP, each end has a ring in the memory of its own process. A `Link` copies between the ring
//! and the socket; the threads that use the lanes call it. So a producer and a shard use the same
//! mailbox, with the same rules, wherever its other end is. A producer's lanes to one node share a
//! socket.

mod from_socket;
mod open;
mod sink;
mod subscriber;
mod to_socket;
pub mod ucx;

pub use from_socket::{TakeLane, accept_lane};
pub use open::{open_lane, open_rpc_lane};
pub use subscriber::{
    accept_subscriber_lane, connect_to_subscriber, open_subscriber_lane, subscriber_nonce,
};

use crate::real::random_128;
use zepto_core::limits::RPC_LANE_SLOTS;
use zepto_rpc::LaneEnd;
use zepto_transport::{LaneError, LaneSpec, Receiver, Sender, Shm, SparseShm, mailbox};

/// Sent in place of a lane request, this opens a connection for direct queries: a shortcut for the
/// last tick, which a dedicated thread of the node answers. The client sends one
/// [`QueryKind`](crate::message::QueryKind) at a time. The answer is an optional
/// [`PartialResult`](crate::message::PartialResult); without one, the client asks again by RPC.
pub const DIRECT_QUERIES: &[u8] = b"direct";

fn failed(error: impl ToString) -> LaneEnd {
    LaneEnd::Failed(error.to_string())
}

/// The ring at one end of a lane over TCP.
fn ring(slots: u32) -> Result<(Sender<Shm>, Receiver<Shm>), LaneError> {
    if slots as usize > RPC_LANE_SLOTS {
        return Err(LaneError::Slots { slots });
    }
    let (sender, receiver) =
        mailbox::lane(&SparseShm, &SparseShm, LaneSpec { nonce: random_128(), slots })?;
    Ok((sender.into_transport(), receiver.into_transport()))
}
