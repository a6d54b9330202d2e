//! The sender's end of a lane: sends slots within the window, over a connection of its own.
//!
//! A slot is copied into its frame only when the socket has taken the earlier frames. So nothing
//! queues here, and slots that are published meanwhile are sent in larger frames.

use std::os::fd::{AsFd, BorrowedFd};
use std::sync::Arc;
use std::time::Duration;

use zepto_core::limits::LANE_FRAME_SLOTS_MAX;

use super::LaneEnd;
use super::connect::{connect, failed};
use super::sending::Sending;
use super::socket::LaneSocket;
use crate::call::CallError;
use crate::config::Config;
use crate::counters::Traffic;
use crate::frame::{Kind, SLOT_BYTES};
use crate::hello::Hello;

/// Slots of a full frame. It fits into one encrypted record.
pub const FRAME_SLOTS: u64 = LANE_FRAME_SLOTS_MAX as u64 - 1;
/// Frames in one round trip above which the kernel collects them. A thread that sends every slot
/// alone would otherwise spend all its time on packets.
const FRAMES_PER_TRIP_MAX: u32 = 8;

/// An open lane to a peer. No method waits. Dropping it ends the lane.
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
        let (socket, opened) = connect(address, hello, (config, traffic), open, deadline).await?;
        let sending = Sending::new(&opened).map_err(|end| failed(end.to_string()))?;
        Ok(OutgoingLane::new(socket, sending))
    }

    pub(super) fn new(socket: LaneSocket, sending: Sending) -> OutgoingLane {
        OutgoingLane { socket, sending, is_going_away: false, trip: (0, 0), is_collecting: false }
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
