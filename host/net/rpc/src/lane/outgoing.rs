//! The sender's end of a connection for lanes: sends the slots of each within its window.
//!
//! A slot is copied into its frame only when the socket has taken the earlier frames. So nothing
//! queues here, and slots that are published meanwhile are sent in larger frames.

use std::collections::BTreeMap;
use std::os::fd::{AsFd, BorrowedFd};

use zepto_core::limits::LANE_FRAME_SLOTS_MAX;

use super::connect::{Dial, connect, failed};
use super::sending::Sending;
use super::socket::LaneSocket;
use super::{FIRST_LANE, LaneEnd};
use crate::client::call::CallError;
use crate::frame::{Kind, SLOT_BYTES};

/// Slots of a full frame. It fits into one encrypted record.
pub const FRAME_SLOTS: u64 = LANE_FRAME_SLOTS_MAX as u64 - 1;
/// Frames of a lane in one round trip above which the kernel coalesces them. A thread that sends
/// every slot alone would otherwise spend all its time on packets.
const FRAMES_PER_TRIP_MAX: usize = 8;

/// Open lanes to a peer. No method waits. Dropping it ends them.
pub struct SendingConnection {
    socket: LaneSocket,
    lanes: BTreeMap<u64, Lane>,
    /// The id of the lane that has joined last.
    newest: u64,
    /// The state in which each lane begins: the common window, and nothing sent.
    initial: Sending,
    /// The number of slots sent, over all lanes.
    sent: u64,
    trip: RoundTrip,
    /// Whether Nagle's algorithm is on; see [`FRAMES_PER_TRIP_MAX`].
    is_coalescing: bool,
}

/// The round trip that is under way. It is measured in slots, so that no clock is needed.
#[derive(Default)]
struct RoundTrip {
    /// The trip ends when this many slots of the connection are settled.
    ends_at: u64,
    /// The frames sent since the trip began.
    frames: usize,
}

struct Lane {
    sending: Sending,
    state: State,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    /// It has joined, and the peer has not answered yet.
    Asked,
    Open,
    /// The peer has ended it.
    Ended,
}

impl SendingConnection {
    /// Connects, and asks the server to open the lane that `dial` describes.
    pub(crate) async fn open(dial: Dial<'_>) -> Result<SendingConnection, CallError> {
        let (socket, opened) = connect(dial).await?;
        let sending = Sending::new(&opened).map_err(|end| failed(end.to_string()))?;
        Ok(SendingConnection::new(socket, sending))
    }

    pub(super) fn new(socket: LaneSocket, initial: Sending) -> SendingConnection {
        let lanes = [(FIRST_LANE, Lane { sending: initial.clone(), state: State::Open })].into();
        Self {
            socket,
            lanes,
            newest: FIRST_LANE,
            initial,
            sent: 0,
            trip: RoundTrip::default(),
            is_coalescing: false,
        }
    }

    /// The window of each lane.
    pub fn window(&self) -> u64 {
        self.initial.window()
    }

    /// Opens a further lane, which `open` describes, and returns its id. Its slots wait until the
    /// server has confirmed it.
    pub fn join(&mut self, open: &[u8]) -> u64 {
        self.newest += 1;
        self.lanes.insert(self.newest, Lane { sending: self.initial.clone(), state: State::Asked });
        self.socket.queue(Kind::LaneOpen, self.newest, |payload| payload.extend(open));
        self.newest
    }

    /// Forgets a lane. The next [`Self::flush`] tells the peer.
    pub fn leave(&mut self, lane: u64) {
        if self.lanes.remove(&lane).is_some_and(|lane| lane.state != State::Ended) {
            self.socket.queue_leave(lane);
        }
    }

    /// What a lane has sent, and what the server has answered.
    pub fn sending(&mut self, lane: u64) -> Option<&mut Sending> {
        Some(&mut self.lanes.get_mut(&lane)?.sending)
    }

    /// Whether neither side has ended a lane.
    pub fn is_open(&self, lane: u64) -> bool {
        self.lanes.get(&lane).is_some_and(|lane| lane.state != State::Ended)
    }

    /// Sends the slots of a lane below `published`, as far as the window and the socket have room.
    ///
    /// # Errors
    /// Why the connection ends.
    pub fn send(
        &mut self,
        id: u64,
        published: u64,
        mut slot: impl FnMut(u64) -> [u8; SLOT_BYTES],
    ) -> Result<(), LaneEnd> {
        while self.flush()? {
            let lane = self.lanes.get_mut(&id).filter(|lane| lane.state == State::Open);
            let slots = lane.map_or(0..0, |lane| lane.sending.take(published, FRAME_SLOTS));
            if slots.is_empty() {
                break;
            }
            self.sent += slots.end - slots.start;
            self.trip.frames += 1;
            if self.are_too_many(self.trip.frames) {
                self.set_coalescing(true)?;
            }
            self.socket.queue(Kind::LaneData, id, |payload| {
                payload.extend_from_slice(&slots.start.to_le_bytes());
                slots.for_each(|index| payload.extend_from_slice(&slot(index)));
            });
        }
        Ok(())
    }

    /// Writes the frames that wait; returns whether the kernel has all of them.
    ///
    /// # Errors
    /// Why the connection ends.
    pub fn flush(&mut self) -> Result<bool, LaneEnd> {
        self.socket.flush()
    }

    /// Reads what the server has sent. [`Self::send`] should follow for each lane.
    ///
    /// # Errors
    /// Why the connection ends. The credit that came before counts.
    pub fn receive(&mut self) -> Result<(), LaneEnd> {
        let Self { socket, lanes, .. } = self;
        // A lane may have left while frames for it were on their way.
        socket.read(|kind, id, payload| match kind {
            Kind::LaneCredit => lanes.get_mut(&id).map_or(Ok(()), |it| it.sending.credit(payload)),
            Kind::LaneOpened => {
                let lane = lanes.get_mut(&id).filter(|lane| lane.state == State::Asked);
                lane.into_iter().for_each(|lane| lane.state = State::Open);
                Ok(())
            }
            Kind::LaneClose => {
                lanes.get_mut(&id).into_iter().for_each(|lane| lane.state = State::Ended);
                let goes_on = lanes.values().any(|lane| lane.state != State::Ended);
                if goes_on { Ok(()) } else { Err(LaneEnd::closed_by_peer(payload)) }
            }
            kind => Err(LaneEnd::unexpected(kind)),
        })?;
        let open = self.lanes.values().filter(|lane| lane.state == State::Open);
        let unsettled: u64 = open.map(|lane| lane.sending.sent() - lane.sending.settled()).sum();
        if self.sent - unsettled >= self.trip.ends_at {
            let frames = self.trip.frames;
            self.trip = RoundTrip { ends_at: self.sent, frames: 0 };
            self.set_coalescing(self.are_too_many(frames) && unsettled > 0)?;
        }
        Ok(())
    }

    fn are_too_many(&self, frames: usize) -> bool {
        frames > FRAMES_PER_TRIP_MAX * self.lanes.len()
    }

    /// Whether frames wait for room in the socket. [`Self::flush`] continues with them.
    pub fn is_blocked(&self) -> bool {
        self.socket.is_blocked()
    }

    /// Tells the server why the connection ends.
    pub fn close(&mut self, end: &LaneEnd) {
        self.socket.close(&end.encode());
    }

    fn set_coalescing(&mut self, is_coalescing: bool) -> Result<(), LaneEnd> {
        if std::mem::replace(&mut self.is_coalescing, is_coalescing) == is_coalescing {
            return Ok(());
        }
        self.socket.set_coalescing(is_coalescing)
    }
}

impl AsFd for SendingConnection {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.socket.as_fd()
    }
}
