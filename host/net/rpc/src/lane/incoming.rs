//! The receiver's end of a connection for lanes.

use std::collections::BTreeMap;
use std::os::fd::{AsFd, BorrowedFd};
use std::sync::Arc;

use tokio::time::timeout;
use zepto_abi::Refusal;
use zepto_core::limits::SHARDS_MAX;

use super::connect::{Dial, connect, failed};
use super::notes::Notes;
use super::receiving::{Receiving, encode_credit};
use super::socket::LaneSocket;
use super::{FIRST_LANE, LaneEnd, LaneSink, Sending, SendingConnection, SideChannel};
use crate::client::call::CallError;
use crate::config::Config;
use crate::connection::handshake::HandshakeError;
use crate::connection::wire::Wire;
use crate::counters::Traffic;
use crate::frame::{Body, FrameReader, Kind, encode_reason};

/// Most lanes of a connection. Ended lanes count until the socket has taken all queued frames, so
/// that a peer that never reads cannot make the queue grow.
const LANES_MAX: usize = 4 * SHARDS_MAX as usize;

/// A peer's request for a lane, with its connection. No method waits. Dropping it closes the
/// connection without an answer.
pub struct OfferedLane {
    socket: LaneSocket,
    open: Vec<u8>,
}

impl OfferedLane {
    /// Reads the request that follows the handshake.
    pub(crate) async fn read(
        mut wire: Wire,
        mut reader: FrameReader,
        config: &Config,
        traffic: Arc<Traffic>,
    ) -> Result<OfferedLane, HandshakeError> {
        reader.establish_for_lane();
        let first = timeout(config.hello_timeout, wire.read_frame(&mut reader)).await;
        let first = first.map_err(std::io::Error::from)??;
        let open = match first.body {
            Body::Whole(open) if first.header.kind == Kind::LaneOpen => open,
            _ => return Err(HandshakeError::NoLane),
        };
        Ok(OfferedLane { socket: LaneSocket::new(wire, reader, config, traffic)?, open })
    }

    /// The peer's description of the lane, which is not checked here.
    pub fn request(&self) -> &[u8] {
        &self.open
    }

    /// Refuses the lane.
    pub fn refuse(mut self, reason: Refusal, text: &str) {
        self.socket.close(&encode_reason(reason.code(), text));
    }

    /// Accepts the lane as a return lane, whose client takes this many slots. `None` if that is no
    /// valid window, or if the connection has failed.
    pub fn into_return_lane(mut self, window: u64) -> Option<SendingConnection> {
        let opened = window.to_le_bytes();
        let sending = Sending::new(&opened).ok()?;
        self.socket.queue(Kind::LaneOpened, FIRST_LANE, |payload| payload.extend(opened));
        // Flush before any slot is queued: the client's handshake expects an encrypted record with
        // this frame alone.
        (self.socket.flush() == Ok(true)).then(|| SendingConnection::new(self.socket, sending))
    }

    /// Accepts a lane whose slots go another way. Needs a runtime.
    ///
    /// # Errors
    /// The connection has failed.
    pub fn into_side_channel(self) -> Result<SideChannel, LaneEnd> {
        SideChannel::new(self.into_notes()?)
    }

    /// Accepts a connection for notes.
    ///
    /// # Errors
    /// The connection has failed.
    pub fn into_notes(self) -> Result<Notes, LaneEnd> {
        let mut notes = Notes::new(self.socket);
        notes.send_frame(Kind::LaneOpened, &[0; 8]).map(|()| notes)
    }

    /// Accepts the lane. The peer learns of it with the first [`ReceivingConnection::answer`].
    /// `None` if the capacity of the sink is no valid window; then the lane is refused.
    pub fn accept(mut self, sink: Box<dyn LaneSink>) -> Option<ReceivingConnection> {
        match Receiving::new(sink) {
            Ok(receiving) => {
                let opened = receiving.opened();
                self.socket.queue(Kind::LaneOpened, FIRST_LANE, |payload| payload.extend(opened));
                Some(ReceivingConnection::new(self.socket, receiving))
            }
            Err(error) => {
                self.refuse(Refusal::LimitReached, &error.to_string());
                None
            }
        }
    }
}

/// Open lanes from a peer. No method waits. Dropping it ends them.
pub struct ReceivingConnection {
    socket: LaneSocket,
    lanes: BTreeMap<u64, Receiving>,
    /// The id of the lane that has joined last.
    newest: u64,
    /// The lanes that have ended since the last answer.
    ended: usize,
}

impl ReceivingConnection {
    /// Connects, and asks the server to open the return lane that `dial` describes.
    pub(crate) async fn open(
        dial: Dial<'_>,
        sink: Box<dyn LaneSink>,
    ) -> Result<ReceivingConnection, CallError> {
        let receiving = Receiving::new(sink).map_err(|error| failed(error.to_string()))?;
        let (socket, opened) = connect(dial).await?;
        if opened != receiving.opened() {
            return Err(failed("the server has opened the lane with another window".to_owned()));
        }
        Ok(Self::new(socket, receiving))
    }

    fn new(socket: LaneSocket, first: Receiving) -> Self {
        Self { socket, lanes: [(FIRST_LANE, first)].into(), newest: FIRST_LANE, ended: 0 }
    }

    /// Reads what the peer has sent, and passes its slots to the sinks. `join` makes the sink of a
    /// further lane from its id and its description. The sink of a lane that ends is dropped.
    ///
    /// # Errors
    /// Why the connection ends. The sinks have the slots that came before.
    pub fn receive(
        &mut self,
        mut join: impl FnMut(u64, &[u8]) -> Result<Box<dyn LaneSink>, LaneEnd>,
    ) -> Result<(), LaneEnd> {
        let Self { socket, lanes, newest, ended } = self;
        let read = socket.read(|kind, id, payload| match kind {
            Kind::LaneOpen if id == *newest + 1 && lanes.len() + *ended < LANES_MAX => {
                *newest = id;
                let lane = Receiving::new(join(id, payload)?);
                lanes.insert(id, lane.map_err(|error| LaneEnd::Failed(error.to_string()))?);
                Ok(())
            }
            // A lane may have left while frames for it were on their way.
            Kind::LaneData if id <= *newest => {
                lanes.get_mut(&id).map_or(Ok(()), |lane| lane.data(payload))
            }
            Kind::LaneClose => {
                let end = LaneEnd::closed_by_peer(payload);
                lanes.remove(&id).into_iter().for_each(|mut lane| lane.close(&end));
                *ended += 1;
                if lanes.is_empty() { Err(end) } else { Ok(()) }
            }
            kind => Err(LaneEnd::unexpected(kind)),
        });
        read.map(drop)
    }

    /// Sends the credit of the sinks. While the socket has no room, the credit stays in them.
    ///
    /// # Errors
    /// Why the connection ends.
    pub fn answer(&mut self) -> Result<(), LaneEnd> {
        let Self { socket, lanes, ended, .. } = self;
        if socket.flush()? {
            *ended = 0;
            for (&id, lane) in lanes {
                lane.credit(|cursors, refusals| {
                    socket.queue(Kind::LaneCredit, id, |out| encode_credit(cursors, refusals, out));
                })?;
                if let Some(synced) = lane.synced() {
                    socket.queue(Kind::LaneCredit, id, |out| out.extend(synced));
                }
            }
            socket.flush()?;
        }
        Ok(())
    }

    /// Lets a lane that has joined carry slots. The next [`Self::answer`] tells the peer.
    pub fn confirm(&mut self, id: u64) {
        if let Some(lane) = self.lanes.get(&id) {
            self.socket.queue(Kind::LaneOpened, id, |payload| payload.extend(lane.opened()));
        }
    }

    /// Ends a single lane. The next [`Self::answer`] tells the peer.
    pub fn leave(&mut self, id: u64) {
        if let Some(mut lane) = self.lanes.remove(&id) {
            lane.close(&LaneEnd::Dropped);
            self.socket.queue_leave(id);
            self.ended += 1;
        }
    }

    /// Whether frames wait for room in the socket. [`Self::answer`] continues with them.
    pub fn is_blocked(&self) -> bool {
        self.socket.is_blocked()
    }

    /// Tells the sinks and the peer why the connection ends, and drops the sinks.
    pub fn close(&mut self, end: &LaneEnd) {
        std::mem::take(&mut self.lanes).values_mut().for_each(|lane| lane.close(end));
        self.socket.close(&end.encode());
    }
}

impl AsFd for ReceivingConnection {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.socket.as_fd()
    }
}
