//! A connection for small notes that one thread reads and writes itself. Each note is a LaneData
//! frame.

use super::socket::LaneSocket;
use super::{FIRST_LANE, LaneEnd};
use crate::frame::Kind;
use std::collections::VecDeque;
use std::io;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, RawFd};

/// A connection for notes. No method waits. Dropping it closes the connection.
pub struct Notes {
    socket: LaneSocket,
    /// The notes of the last read.
    unread: VecDeque<Vec<u8>>,
}

impl Notes {
    pub(super) fn new(socket: LaneSocket) -> Self {
        Self { socket, unread: VecDeque::new() }
    }

    /// Sends a note.
    ///
    /// # Errors
    /// The connection has failed, or the peer has left a whole socket buffer unread.
    pub fn send(&mut self, note: &[u8]) -> Result<(), LaneEnd> {
        self.send_frame(Kind::LaneData, note)
    }

    pub(super) fn send_frame(&mut self, kind: Kind, bytes: &[u8]) -> Result<(), LaneEnd> {
        self.socket.queue(kind, FIRST_LANE, |payload| payload.extend_from_slice(bytes));
        self.socket
            .flush()?
            .then_some(())
            .ok_or_else(|| LaneEnd::Failed(io::ErrorKind::BrokenPipe.to_string()))
    }

    /// Reads the socket once, and returns the number of bytes. Take all notes before the next call.
    ///
    /// # Errors
    /// Why the connection has ended.
    pub fn read(&mut self) -> Result<usize, LaneEnd> {
        self.socket.read(|kind, _, payload| match kind {
            Kind::LaneData => {
                self.unread.push_back(payload.to_vec());
                Ok(())
            }
            Kind::LaneClose => Err(LaneEnd::closed_by_peer(payload)),
            kind => Err(LaneEnd::unexpected(kind)),
        })
    }

    /// The next note that was read.
    pub fn take(&mut self) -> Option<Vec<u8>> {
        self.unread.pop_front()
    }
}

impl AsFd for Notes {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.socket.as_fd()
    }
}

impl AsRawFd for Notes {
    fn as_raw_fd(&self) -> RawFd {
        self.as_fd().as_raw_fd()
    }
}
