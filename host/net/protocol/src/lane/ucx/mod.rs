//! Lanes over UCX, for owners, producers and subscribers alike.
//!
//! Each has a *side channel*: an authenticated TCP connection of its own. The `handshake` exchanges
//! addresses and keys over it. After that it is silent, unless a `supervisor` misses the
//! heartbeats that come through UCX, and asks whether the peer still runs.
//!
//! A lane never changes its transport. It ends, its thread asks for another one as after any
//! failure, and the [`Dialer`] chooses again.

mod dialer;
mod handshake;
mod list;
mod supervisor;

pub use dialer::{Dialer, NodeAddress};
pub use handshake::{Failure, Open, open_receiver, open_sender};
pub use list::{LaneList, Listed, Role};

use crate::message::{self, LaneRequest};
use serde::{Deserialize, Serialize};
use zepto_rpc::{OfferedLane, SideChannel};

/// What the request for a side channel begins with.
const MARK: &[u8] = b"ucx";

/// The lane for which a side channel is opened.
#[derive(Debug, Serialize, Deserialize)]
pub enum Wanted {
    /// To a shard.
    Lane(LaneRequest),
    /// Like [`Self::Lane`], but the lane only tests the path, and then ends.
    Probe(LaneRequest),
    /// From a shard, to the subscriber that has announced this nonce.
    Subscriber(u128),
}

impl Wanted {
    /// What a connection asks for, if it is a side channel.
    pub fn of(offered: &OfferedLane) -> Option<Self> {
        message::decode_request(offered.request().strip_prefix(MARK)?).ok()
    }

    fn encode(&self) -> Vec<u8> {
        [MARK, &message::encode(self)].concat()
    }
}

/// What a side channel carries.
#[derive(Serialize, Deserialize)]
enum Note {
    /// The address of the sender's slots.
    Offer { nonce: u128, slots: Vec<u8> },
    /// The address of the receiver's credit.
    Accept { credit: Vec<u8> },
    /// Gives the peer access to the memory that this end reads.
    Grant(Vec<u8>),
    /// Whether the first lines of the other end have arrived.
    Arrived(bool),
    /// UCX does not carry the lane.
    Failed(Failure),
    /// Asks for a `Pong`.
    Ping,
    /// This end runs, and has just sent a heartbeat through UCX.
    Pong,
}

struct Notes(SideChannel);

impl Notes {
    /// A connection that has failed says so at the next [`Self::receive`].
    fn send(&mut self, note: &Note) {
        if let Err(end) = self.0.send(&message::encode(note)) {
            tracing::debug!(%end, "a side channel takes no note");
        }
    }

    async fn receive(&mut self) -> Result<Note, Failure> {
        let bytes = self.0.receive().await.map_err(|end| Failure::Gone(end.to_string()))?;
        match message::decode(&bytes) {
            Ok(Note::Failed(failure)) => Err(failure),
            decoded => decoded.map_err(|error| Failure::Lasting(error.to_string())),
        }
    }
}
