//! Lanes over TCP: 64-byte slots in one direction, credit in the other.
//!
//! A connection for lanes begins with one. The runtime makes the handshake; after that, the threads
//! that own the ends of its lanes read and write the socket, and no task is in between.
//!
//! Further lanes *join* the connection with a LaneOpen frame and the next id. They have the window
//! of the first one. No lane carries a slot before its LaneOpened frame, which the receiver sends
//! once it has put the lane in its place among all others. Otherwise a lane of a connection that
//! its sender has given up could arrive late, and count as newer than its successor.
//!
//! Either side ends a single lane with LaneClose. The connection ends with its last lane, and with
//! any violation of these rules.
//!
//! In a *return lane* the server sends the slots. It announces the window that the client has asked
//! for.
//!
//! Slots of a lane are numbered from zero. The receiver announces a window when the lane opens, and
//! the sender never has more unsettled slots, so the [`LaneSink`] always has room. A frame that
//! exceeds the window, or does not continue at the next slot, ends the lane. A refusal is sent
//! before or with the settled index that passes its slots. A slot stays with its sender until it is
//! settled; nothing is stored here.
//!
//! A credit frame of eight bytes says how far the slots are synced.
//!
//! ```text
//!   SendingConnection ==LaneData==> ReceivingConnection --push--> LaneSink
//!                     <=LaneCredit=                     <-poll_credit-
//! ```

use thiserror::Error;

use crate::connection::close::CloseReason;
use crate::frame::{Kind, decode_reason, encode_reason};

mod connect;
mod incoming;
mod notes;
mod outgoing;
mod receiving;
mod sending;
mod side;
mod socket;

pub(crate) use connect::Dial;
pub use incoming::{OfferedLane, ReceivingConnection};
pub use notes::Notes;
pub use outgoing::{FRAME_SLOTS, SendingConnection};
pub use receiving::{Receiving, UnsupportedWindow};
pub use sending::Sending;
pub use side::SideChannel;
pub use zepto_core::refusals::RefusedRange;

/// The `extra` of a HELLO whose connection is for lanes.
pub(crate) const OWN_CONNECTION: &[u8] = b"lane";
/// The id of the lane with which such a connection begins.
pub const FIRST_LANE: u64 = 1;

/// A sink failed. The lane ends, and both sides get the text.
#[derive(Clone, Debug, Error, PartialEq, Eq)]
#[error("{0}")]
pub struct LaneFailure(pub String);

/// Why a lane ended. Slots that were not settled by then may or may not have arrived.
#[derive(Clone, Debug, Error, PartialEq, Eq)]
#[non_exhaustive]
pub enum LaneEnd {
    /// The sender has finished, and everything is settled.
    #[error("finished")]
    Finished,
    /// The peer ended the lane.
    #[error("ended by the peer: {0}")]
    Peer(String),
    /// This side failed.
    #[error("failed: {0}")]
    Failed(String),
    /// The peer violated the rules of the lane.
    #[error("protocol violation: {0}")]
    Protocol(String),
    /// The connection ended.
    #[error("the connection ended: {0}")]
    Connection(CloseReason),
    /// This side no longer needs the lane.
    #[error("dropped")]
    Dropped,
}

/// The slots of a receiver. One method is called at a time; none may block.
pub trait LaneSink: Send + 'static {
    /// The window: how many unsettled slots the sink can hold. Constant and above zero.
    fn capacity(&self) -> u64;

    /// Takes slots of 64 bytes, in order, and returns how many it took. If these are not all, the
    /// lane ends.
    fn push(&mut self, slots: &[u8]) -> Result<usize, LaneFailure>;

    /// Appends new refusals and returns (consumed, settled), or `None` if neither has changed. A
    /// refusal must come before or with the settled index that passes its slots.
    fn poll_credit(
        &mut self,
        refusals: &mut Vec<RefusedRange>,
    ) -> Result<Option<(u64, u64)>, LaneFailure>;

    /// The settled slots below this are on the disk. Zero unless the sender has asked for that.
    fn synced(&self) -> u64 {
        0
    }

    /// The lane ended. Called at most once, after all other calls.
    fn closed(&mut self, end: &LaneEnd);
}

/// Codes of a LaneClose frame that are not refusals.
const CLOSE_FINISHED: u16 = 0x8000;
const CLOSE_FAILED: u16 = 0x8001;
const CLOSE_PROTOCOL: u16 = 0x8002;
const CLOSE_DROPPED: u16 = 0x8003;

impl LaneEnd {
    /// The payload of a LaneClose frame.
    pub(crate) fn encode(&self) -> Vec<u8> {
        let code = match self {
            LaneEnd::Finished => CLOSE_FINISHED,
            LaneEnd::Protocol(_) => CLOSE_PROTOCOL,
            LaneEnd::Dropped => CLOSE_DROPPED,
            LaneEnd::Failed(_) | LaneEnd::Peer(_) | LaneEnd::Connection(_) => CLOSE_FAILED,
        };
        encode_reason(code, &self.to_string())
    }

    /// Decodes a LaneClose frame of the peer.
    pub(crate) fn closed_by_peer(payload: &[u8]) -> LaneEnd {
        match decode_reason(payload) {
            Some((CLOSE_FINISHED, _)) => LaneEnd::Finished,
            Some((_, text)) => LaneEnd::Peer(text),
            None => LaneEnd::Peer("no reason given".to_owned()),
        }
    }

    fn unexpected(kind: Kind) -> LaneEnd {
        LaneEnd::Protocol(format!("unexpected {kind:?} frame in a lane"))
    }
}
