//! The connection of a lane whose slots go another way. It carries what must be authenticated, and
//! its end tells that the peer is gone.

use std::io;

use tokio::io::unix::AsyncFd;

use super::notes::Notes;
use super::{Dial, LaneEnd, connect};
use crate::client::call::CallError;

/// A connection for a few small notes, used by a task. Dropping it closes it.
pub struct SideChannel {
    socket: AsyncFd<Notes>,
}

fn failed(error: io::Error) -> LaneEnd {
    LaneEnd::Failed(error.to_string())
}

impl SideChannel {
    /// Connects, and asks the server to open the lane that `dial` describes.
    pub(crate) async fn open(dial: Dial<'_>) -> Result<Self, CallError> {
        let (socket, _) = connect::connect(dial).await?;
        Self::new(Notes::new(socket)).map_err(|end| connect::failed(end.to_string()))
    }

    pub(super) fn new(socket: Notes) -> Result<Self, LaneEnd> {
        #[expect(deprecated, reason = "its successor is unsafe; the socket owns its descriptor")]
        let socket = AsyncFd::new(socket).map_err(failed)?;
        Ok(Self { socket })
    }

    /// Sends a note without waiting.
    ///
    /// # Errors
    /// The connection has failed, or the peer has left a whole socket buffer unread.
    pub fn send(&mut self, note: &[u8]) -> Result<(), LaneEnd> {
        self.socket.get_mut().send(note)
    }

    /// Takes the connection away from the runtime.
    #[must_use]
    pub fn into_notes(self) -> Notes {
        self.socket.into_inner()
    }

    /// The next note. Dropping the future loses none.
    ///
    /// # Errors
    /// Why the connection has ended.
    pub async fn receive(&mut self) -> Result<Vec<u8>, LaneEnd> {
        let socket = &mut self.socket;
        loop {
            if let Some(note) = socket.get_mut().take() {
                return Ok(note);
            }
            match socket.get_mut().read()? {
                0 => socket.readable().await.map_err(failed)?.clear_ready(),
                _ => tokio::task::coop::consume_budget().await,
            }
        }
    }
}
