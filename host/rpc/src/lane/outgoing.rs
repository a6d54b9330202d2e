//! The sender's end of a lane: sends slots within the window, over a connection of its own.
//!
//! A slot is copied into its frame only when the socket has taken the earlier frames. So nothing
//! queues here, and slots that are published meanwhile are sent in larger frames.

use std::os::fd::{AsFd, BorrowedFd};
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, timeout_at};
use zepto_core::limits::LANE_FRAME_SLOTS_MAX;

use super::sending::Sending;
use super::socket::LaneSocket;
use super::{LaneEnd, ONLY_LANE, OWN_CONNECTION};
use crate::call::{CallError, NotSent, Unknown};
use crate::client::greet;
use crate::config::Config;
use crate::counters::Traffic;
use crate::frame::{Body, Kind, SLOT_BYTES, decode_reason, encode_frame};
use crate::hello::Hello;

/// Slots of a full frame. It fits into one encrypted record.
pub const FRAME_SLOTS: u64 = LANE_FRAME_SLOTS_MAX as u64 - 1;
/// Frames in one round trip above which the kernel collects them. A thread that sends every slot
/// alone would otherwise spend all its time on packets.
const FRAMES_PER_TRIP_MAX: u32 = 8;

/// An open lane to a server. No method waits. Dropping it ends the lane.
pub struct OutgoingLane {
    socket: LaneSocket,
    sending: Sending,
    /// The server is stopping: sent slots are settled, and no others are sent.
    is_going_away: bool,
    /// The round trip that is under way ends when this is settled; and the frames sent in it.
    trip: (u64, u32),
    is_collecting: bool,
}

impl OutgoingLane {
    /// Connects, and asks the server to open the lane that `open` describes.
    pub(crate) async fn open(
        address: &str,
        hello: Hello,
        (config, traffic): (&Config, Arc<Traffic>),
        open: &[u8],
        deadline: Duration,
    ) -> Result<OutgoingLane, CallError> {
        let bytes_max = Kind::LaneOpen.payload_bytes_max() as usize;
        if open.len() > bytes_max {
            return Err(CallError::NotSent(NotSent::TooLong { bytes: open.len(), bytes_max }));
        }
        let until = Instant::now() + deadline;
        let hello = Hello { extra: OWN_CONNECTION.to_vec(), ..hello };
        let mut greeted = greet(address, &hello, config, until).await?;
        let failed = |text: String| CallError::Unknown(Unknown::Peer(text));
        let deadline_ms = u32::try_from(deadline.as_millis() + 1).unwrap_or(u32::MAX);
        let asked = timeout_at(until, async {
            let request = encode_frame(Kind::LaneOpen, ONLY_LANE, deadline_ms, open);
            greeted.wire.write_all(&request).await?;
            greeted.wire.read_frame(&mut greeted.reader).await
        });
        let answer = asked.await.map_err(|_| CallError::Unknown(Unknown::Deadline))?;
        let answer = answer.map_err(|error| failed(error.to_string()))?;
        let sending = match (answer.header.kind, answer.body) {
            (Kind::LaneOpened, Body::Whole(payload)) => Sending::new(&payload),
            (Kind::LaneClose | Kind::GoAway, Body::Whole(payload)) => {
                let (code, text) = decode_reason(&payload).unwrap_or_default();
                return Err(match zepto_abi::Refusal::from_code(code) {
                    Some(reason) => CallError::Refused { reason, text },
                    None => failed(text),
                });
            }
            (kind, _) => Err(LaneEnd::unexpected(kind)),
        };
        let sending = sending.map_err(|end| failed(end.to_string()))?;
        let socket = LaneSocket::new(greeted.wire, greeted.reader, config, traffic);
        let socket = socket.map_err(|error| failed(error.to_string()))?;
        Ok(OutgoingLane {
            socket,
            sending,
            is_going_away: false,
            trip: (0, 0),
            is_collecting: false,
        })
    }

    /// What was sent, and what the server has answered.
    pub fn sending(&mut self) -> &mut Sending {
        &mut self.sending
    }

    /// Sends the slots below `published`, as far as the window and the socket have room.
    ///
    /// # Errors
    /// Why the lane ends.
    pub fn send(
        &mut self,
        published: u64,
        mut slot: impl FnMut(u64) -> [u8; SLOT_BYTES],
    ) -> Result<(), LaneEnd> {
        while self.socket.flush()? && !self.is_going_away {
            let slots = self.sending.take(published, FRAME_SLOTS);
            if slots.is_empty() {
                break;
            }
            self.trip.1 += 1;
            if self.trip.1 > FRAMES_PER_TRIP_MAX {
                self.set_collecting(true)?;
            }
            self.socket.queue(Kind::LaneData, |payload| {
                payload.extend_from_slice(&slots.start.to_le_bytes());
                slots.for_each(|index| payload.extend_from_slice(&slot(index)));
            });
        }
        Ok(())
    }

    /// Reads what the server has sent. [`OutgoingLane::send`] should follow.
    ///
    /// # Errors
    /// Why the lane ends. The credit that came before counts.
    pub fn receive(&mut self) -> Result<(), LaneEnd> {
        self.socket.read(|kind, payload| match kind {
            Kind::LaneCredit => self.sending.credit(payload),
            Kind::GoAway => {
                self.is_going_away = true;
                Ok(())
            }
            kind => Err(LaneEnd::unexpected(kind)),
        })?;
        let (sent, settled) = (self.sending.sent(), self.sending.settled());
        if settled >= self.trip.0 {
            let frames = std::mem::replace(&mut self.trip, (sent, 0)).1;
            self.set_collecting(frames > FRAMES_PER_TRIP_MAX && settled < sent)?;
        }
        if self.is_going_away && settled == sent { Err(LaneEnd::GoAway) } else { Ok(()) }
    }

    /// Whether frames wait for room in the socket. [`OutgoingLane::send`] continues with them.
    pub fn is_blocked(&self) -> bool {
        self.socket.is_blocked()
    }

    /// Tells the server why the lane ends.
    pub fn close(&mut self, end: &LaneEnd) {
        self.socket.close(&end.encode());
    }

    fn set_collecting(&mut self, is_collecting: bool) -> Result<(), LaneEnd> {
        if std::mem::replace(&mut self.is_collecting, is_collecting) == is_collecting {
            return Ok(());
        }
        self.socket.set_collecting(is_collecting)
    }
}

impl AsFd for OutgoingLane {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.socket.as_fd()
    }
}
