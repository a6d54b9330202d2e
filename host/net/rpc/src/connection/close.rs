//! Why a connection ended. All callers get the same reason.

use std::io;
use std::time::Duration;

use thiserror::Error;

use crate::frame::FrameError;
use crate::secure::SecureError;

/// Why a connection ended. A new one may always be opened.
#[derive(Clone, Debug, Error, PartialEq, Eq)]
#[non_exhaustive]
pub enum CloseReason {
    /// This side closed the connection.
    #[error("closed by this side")]
    Finished,
    /// The peer sent GOAWAY, answered the requests that it had accepted, and closed.
    #[error("the peer closed the connection: {0}")]
    GoAway(String),
    /// The peer closed the connection between two frames.
    #[error("the peer closed the connection")]
    PeerClosed,
    /// The peer closed the connection inside a frame.
    #[error("the peer closed the connection in the middle of a frame")]
    Truncated,
    /// The peer sent nothing for too long, not even answers to pings.
    #[error("the peer was silent for {} ms", .0.as_millis())]
    Silent(Duration),
    /// The peer began a frame and did not finish it in time.
    #[error("the peer did not finish a frame in {} ms", .0.as_millis())]
    SlowFrame(Duration),
    /// The peer read no bytes for too long.
    #[error("the peer read no bytes for {} ms", .0.as_millis())]
    Stalled(Duration),
    /// The received bytes are not frames.
    #[error("{0}")]
    Frame(#[from] FrameError),
    /// The received bytes are not records of this session: some were changed, repeated or dropped.
    #[error("{0}")]
    Secure(#[from] SecureError),
    /// A frame that is not allowed at this point.
    #[error("the peer violated the protocol: {0}")]
    Protocol(String),
    /// The socket failed.
    #[error("the connection failed: {text}")]
    Io {
        /// The operating system's kind of error.
        kind: io::ErrorKind,
        /// The error text.
        text: String,
    },
    /// The runtime or the server stopped while the connection was open.
    #[error("the runtime or the server stopped")]
    Stopped,
}

impl CloseReason {
    pub(crate) fn io(error: &io::Error) -> CloseReason {
        CloseReason::Io { kind: error.kind(), text: error.to_string() }
    }

    /// True if the peer sent something invalid.
    pub fn is_fault(&self) -> bool {
        matches!(self, CloseReason::Frame(_) | CloseReason::Protocol(_) | CloseReason::Secure(_))
    }
}
