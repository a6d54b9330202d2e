//! A connection for lanes after its handshake. The threads that own the lanes read and write
//! it; nothing here waits, and nothing is allocated once the buffers have grown.
//!
//! These threads may be away for a long time, so the connection sends no pings: the kernel notices
//! a peer that is gone.

use std::io::{self, ErrorKind, Read as _};
use std::net::{Shutdown, TcpStream};
use std::os::fd::{AsFd, BorrowedFd};
use std::sync::Arc;

use rustix::io::Errno;
use rustix::net::SendFlags;
use socket2::{SockRef, TcpKeepalive};

use super::{FIRST_LANE, LaneEnd};
use crate::config::Config;
use crate::connection::close::CloseReason;
use crate::connection::wire::Wire;
use crate::counters::Traffic;
use crate::frame::{Body, FrameReader, HEADER_BYTES, Header, Kind, Unmetered};
use crate::secure::records::Records;

/// Most bytes of one read: the largest record. The limit keeps one connection from starving the
/// other lanes of its thread.
const READ_BYTES: usize = (64 << 10) + 2;

pub(super) struct LaneSocket {
    stream: TcpStream,
    records: Option<Box<Records>>,
    reader: FrameReader,
    traffic: Arc<Traffic>,
    /// Bytes from the socket. The first `unread` of them arrived with the handshake.
    buffer: Vec<u8>,
    unread: usize,
    /// The decrypted content of the last record.
    plain: Vec<u8>,
    /// Frames to be sent, and how many of their bytes the peer will be able to read.
    frames: Vec<u8>,
    written: usize,
}

impl LaneSocket {
    /// Takes a connection away from the runtime.
    pub fn new(
        wire: Wire,
        reader: FrameReader,
        config: &Config,
        traffic: Arc<Traffic>,
    ) -> io::Result<LaneSocket> {
        let (stream, records, mut buffer) = wire.into_parts()?;
        // The kernel counts these times in seconds.
        let probe = config.ping_after.max(std::time::Duration::from_secs(1));
        let keepalive = TcpKeepalive::new().with_time(probe).with_interval(probe);
        SockRef::from(&stream).set_tcp_keepalive(&keepalive)?;
        SockRef::from(&stream).set_tcp_user_timeout(Some(config.ping_dead))?;
        let unread = buffer.len();
        buffer.resize(unread.max(READ_BYTES), 0);
        Ok(LaneSocket {
            stream,
            records,
            reader,
            traffic,
            buffer,
            unread,
            plain: Vec::new(),
            frames: Vec::new(),
            written: 0,
        })
    }

    /// Reads once, and passes each complete frame to `take`, with its lane. Returns the bytes read.
    pub fn read(
        &mut self,
        mut take: impl FnMut(Kind, u64, &[u8]) -> Result<(), LaneEnd>,
    ) -> Result<usize, LaneEnd> {
        let bytes = match std::mem::take(&mut self.unread) {
            0 => self.read_socket()?,
            unread => unread,
        };
        let reader = &mut self.reader;
        let mut take_frames = |mut input: &[u8]| {
            while let Some(frame) = reader.read(&mut input, &mut Unmetered).map_err(broken)? {
                let Body::Whole(payload) = frame.body else {
                    return Err(LaneEnd::Failed("no memory for a frame".to_owned()));
                };
                take(frame.header.kind, frame.header.id, &payload)?;
                reader.reuse(payload);
            }
            Ok(())
        };
        let mut raw = &self.buffer[..bytes];
        let Some(records) = &mut self.records else { return take_frames(raw).map(|()| bytes) };
        while records.open(&mut raw, &mut self.plain).map_err(broken)? {
            take_frames(&self.plain)?;
        }
        Ok(bytes)
    }

    fn read_socket(&mut self) -> Result<usize, LaneEnd> {
        match self.stream.read(&mut self.buffer) {
            Ok(0) => Err(broken(CloseReason::PeerClosed)),
            Ok(bytes) => {
                self.traffic.received(bytes);
                Ok(bytes)
            }
            Err(e) if matches!(e.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted) => Ok(0),
            Err(error) => Err(broken(CloseReason::io(&error))),
        }
    }

    /// Queues a frame whose payload `fill` appends. Callers queue only a few between two flushes.
    pub fn queue(&mut self, kind: Kind, id: u64, fill: impl FnOnce(&mut Vec<u8>)) {
        let start = self.frames.len();
        self.frames.extend_from_slice(&[0; HEADER_BYTES]);
        fill(&mut self.frames);
        let payload_bytes = (self.frames.len() - start - HEADER_BYTES) as u32;
        let header = Header { kind, id, deadline_ms: 0, payload_bytes };
        self.frames[start..][..HEADER_BYTES].copy_from_slice(&header.encode());
    }

    /// Writes queued frames; returns whether the kernel has all of them.
    ///
    /// A failed write counts as a full socket, not as an error. The next reads return what the peer
    /// had sent before, and then the failure.
    pub fn flush(&mut self) -> Result<bool, LaneEnd> {
        loop {
            if self.written == self.frames.len() {
                self.frames.clear();
                self.written = 0;
                return Ok(true);
            }
            let mut bytes = &self.frames[self.written..];
            if let Some(records) = &mut self.records {
                if records.sealed().is_empty() {
                    records.seal([bytes]).map_err(broken)?;
                }
                bytes = records.sealed();
            }
            let sent = match rustix::net::send(&self.stream, bytes, SendFlags::NOSIGNAL) {
                Ok(sent) => sent,
                Err(Errno::INTR) => continue,
                Err(_) => return Ok(false),
            };
            self.traffic.sent(sent);
            self.written += self.records.as_mut().map_or(sent, |records| records.wrote(sent));
        }
    }

    /// Whether frames wait for room in the socket.
    pub fn is_blocked(&self) -> bool {
        !self.frames.is_empty()
    }

    /// Sets whether the kernel coalesces small frames while earlier ones are on their way.
    pub fn set_coalescing(&self, is_coalescing: bool) -> Result<(), LaneEnd> {
        self.stream.set_nodelay(!is_coalescing).map_err(|error| broken(CloseReason::io(&error)))
    }

    /// Queues the end of a single lane.
    pub fn queue_leave(&mut self, lane: u64) {
        self.queue(Kind::LaneClose, lane, |payload| payload.extend(LaneEnd::Dropped.encode()));
    }

    /// Sends the payload of a LaneClose frame if there is room, and nothing after it.
    pub fn close(&mut self, reason: &[u8]) {
        self.queue(Kind::LaneClose, FIRST_LANE, |payload| payload.extend_from_slice(reason));
        if !matches!(self.flush(), Ok(true)) || self.stream.shutdown(Shutdown::Write).is_err() {
            tracing::debug!("the peer of a lane is not told why it ends");
        }
    }
}

impl AsFd for LaneSocket {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.stream.as_fd()
    }
}

fn broken(reason: impl Into<CloseReason>) -> LaneEnd {
    LaneEnd::Connection(reason.into())
}
