//! The connection of a lane whose slots go another way. It carries what must be authenticated, and
//! its end tells that the peer is gone. Each note is a LaneData frame.

use std::collections::VecDeque;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use tokio::io::unix::AsyncFd;

use super::socket::LaneSocket;
use super::{LaneEnd, connect};
use crate::call::CallError;
use crate::config::Config;
use crate::counters::Traffic;
use crate::frame::Kind;
use crate::hello::Hello;

/// A connection for a few small notes, used by a task. Dropping it closes it.
pub struct SideChannel {
    socket: AsyncFd<LaneSocket>,
    /// The notes of the last read.
    notes: VecDeque<Vec<u8>>,
}

fn failed(error: io::Error) -> LaneEnd {
    LaneEnd::Failed(error.to_string())
}

impl SideChannel {
    /// Connects, and asks the server to open the lane that `open` describes.
    pub(crate) async fn open(
        address: &str,
        hello: Hello,
        (config, traffic): (&Config, Arc<Traffic>),
        open: &[u8],
        deadline: Duration,
    ) -> Result<Self, CallError> {
        let (socket, _) =
            connect::connect(address, hello, (config, traffic), open, deadline).await?;
        Self::new(socket).map_err(|end| connect::failed(end.to_string()))
    }

    pub(super) fn new(socket: LaneSocket) -> Result<Self, LaneEnd> {
        #[expect(deprecated, reason = "its successor is unsafe; the socket owns its descriptor")]
        let socket = AsyncFd::new(socket).map_err(failed)?;
        Ok(Self { socket, notes: VecDeque::new() })
    }

    /// Sends a note without waiting.
    ///
    /// # Errors
    /// The connection has failed, or the peer has left a whole socket buffer unread.
    pub fn send(&mut self, note: &[u8]) -> Result<(), LaneEnd> {
        self.send_frame(Kind::LaneData, note)
    }

    pub(super) fn send_frame(&mut self, kind: Kind, bytes: &[u8]) -> Result<(), LaneEnd> {
        let socket = self.socket.get_mut();
        socket.queue(kind, |payload| payload.extend_from_slice(bytes));
        socket.flush()?.then_some(()).ok_or_else(|| failed(io::ErrorKind::BrokenPipe.into()))
    }

    /// The next note. Dropping the future loses none.
    ///
    /// # Errors
    /// Why the connection has ended.
    pub async fn receive(&mut self) -> Result<Vec<u8>, LaneEnd> {
        let Self { socket, notes } = self;
        loop {
            if let Some(note) = notes.pop_front() {
                return Ok(note);
            }
            let bytes = socket.get_mut().read(|kind, payload| {
                if kind != Kind::LaneData {
                    return Err(LaneEnd::unexpected(kind));
                }
                notes.push_back(payload.to_vec());
                Ok(())
            })?;
            match bytes {
                0 => socket.readable().await.map_err(failed)?.clear_ready(),
                _ => tokio::task::coop::consume_budget().await,
            }
        }
    }
}
