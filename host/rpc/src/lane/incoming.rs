//! The receiver's end of a lane that has a connection of its own.

use super::notes::Notes;
use std::os::fd::{AsFd, BorrowedFd};
use std::sync::Arc;
use std::time::Duration;

use tokio::time::timeout;
use zepto_abi::Refusal;

use super::connect::{connect, failed};
use super::receiving::{Receiving, encode_credit};
use super::socket::LaneSocket;
use super::{LaneEnd, LaneSink, OutgoingLane, Sending, SideChannel};
use crate::call::CallError;
use crate::config::Config;
use crate::counters::Traffic;
use crate::frame::{Body, FrameReader, Kind, encode_reason};
use crate::handshake::HandshakeError;
use crate::hello::Hello;
use crate::wire::Wire;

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
        let (Kind::LaneOpen, Body::Whole(open)) = (first.header.kind, first.body) else {
            return Err(HandshakeError::NoLane);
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
    pub fn turn(mut self, window: u64) -> Option<OutgoingLane> {
        let opened = window.to_le_bytes();
        let sending = Sending::new(&opened).ok()?;
        self.socket.queue(Kind::LaneOpened, |payload| payload.extend(opened));
        // At once: the client reads a record with this frame alone.
        (self.socket.flush() == Ok(true)).then(|| OutgoingLane::new(self.socket, sending))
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

    /// Accepts the lane. The peer learns of it with the first [`IncomingLane::answer`]. `None` if
    /// the capacity of the sink is no valid window; then the lane is refused.
    pub fn accept(mut self, sink: Box<dyn LaneSink>) -> Option<IncomingLane> {
        match Receiving::new(sink) {
            Ok(receiving) => {
                self.socket.queue(Kind::LaneOpened, |payload| payload.extend(receiving.opened()));
                Some(IncomingLane { socket: self.socket, receiving })
            }
            Err(text) => {
                self.refuse(Refusal::LimitReached, &text);
                None
            }
        }
    }
}

/// An open lane from a peer. No method waits. Dropping it ends the lane.
pub struct IncomingLane {
    socket: LaneSocket,
    receiving: Receiving,
}

impl IncomingLane {
    /// Connects, and asks the server to open the return lane that `open` describes.
    pub(crate) async fn open(
        address: &str,
        hello: Hello,
        (config, traffic): (&Config, Arc<Traffic>),
        (open, sink): (&[u8], Box<dyn LaneSink>),
        deadline: Duration,
    ) -> Result<IncomingLane, CallError> {
        let receiving = Receiving::new(sink).map_err(failed)?;
        let (socket, opened) = connect(address, hello, (config, traffic), open, deadline).await?;
        if opened != receiving.opened() {
            return Err(failed("the server has opened the lane with another window".to_owned()));
        }
        Ok(IncomingLane { socket, receiving })
    }

    /// Reads what the peer has sent, and passes its slots to the sink.
    ///
    /// # Errors
    /// Why the lane ends. The sink has the slots that came before.
    pub fn receive(&mut self) -> Result<(), LaneEnd> {
        self.socket.read(|kind, payload| match kind {
            Kind::LaneData => self.receiving.data(payload),
            kind => Err(LaneEnd::unexpected(kind)),
        })?;
        Ok(())
    }

    /// Sends the credit of the sink. While the socket has no room, the credit stays in the sink.
    ///
    /// # Errors
    /// Why the lane ends.
    pub fn answer(&mut self) -> Result<(), LaneEnd> {
        let IncomingLane { socket, receiving } = self;
        if socket.flush()? {
            receiving.credit(|indices, refusals| {
                socket.queue(Kind::LaneCredit, |out| encode_credit(indices, refusals, out));
            })?;
            if let Some(synced) = receiving.synced() {
                socket.queue(Kind::LaneCredit, |out| out.extend(synced));
            }
            socket.flush()?;
        }
        Ok(())
    }

    /// Whether frames wait for room in the socket. [`IncomingLane::answer`] continues with them.
    pub fn is_blocked(&self) -> bool {
        self.socket.is_blocked()
    }

    /// Tells the sink and the peer why the lane ends.
    pub fn close(&mut self, end: &LaneEnd) {
        self.receiving.close(end);
        self.socket.close(&end.encode());
    }
}

impl AsFd for IncomingLane {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.socket.as_fd()
    }
}
