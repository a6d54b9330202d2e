//! The handshake by which two processes of one user get a lane and a wakeup.
//!
//! A receiver binds a [`Listener`](super::Listener), an abstract unix socket without a file. Its
//! name cannot be guessed; peers learn it over an authenticated channel and pass it to
//! [`connect_shm`]. One message goes each way: the sender's slots with its request, and the
//! receiver's credit and wakeup with its answer. After that the socket carries only signals
//! (see `link`).
//!
//! This file has the errors, the sender's side, and the code that both sides share. Invariant:
//! after an error, each side has closed all descriptors that it received. Every call may block up
//! to the given timeout, so never call it on the path of a tick.

use super::{ShmRegion, ShmRemote, SparseShm};
use crate::Transport;
use std::io;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags, Timespec};
use rustix::io::Errno;
use rustix::net::sockopt::{Timeout, set_socket_timeout};
use rustix::net::{AddressFamily, SocketAddrUnix, SocketFlags, SocketType};
use zepto_core::limits::SHM_HANDSHAKE_BYTES_MAX;

use super::Shm;
use super::message::{self, AnswerMessage, RequestMessage};
use crate::mailbox::{LaneError, LaneSpec, Sender};
use crate::transport::TransportError;
use crate::waiting::Wakeup;

/// Reason for refusing a client whose segment or message is unusable. The application defines all
/// others.
pub const REFUSED_UNUSABLE: u16 = u16::MAX;

/// Why two processes could not connect. Each side has closed all descriptors that it received.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ConnectError {
    /// The name is not valid for an abstract socket, or is taken. Choose another.
    #[error("cannot listen on the local socket {name:?}: {source}")]
    Name {
        /// The name.
        name: String,
        /// The system's error.
        source: io::Error,
    },
    /// No process listens under that name. Ask the peer for its name again.
    #[error("no process is listening on this socket")]
    Absent,
    /// The peer runs under another user. Do not retry.
    #[error("the peer runs as user {found}, this process as {ours}")]
    Foreign {
        /// The peer's effective user id.
        found: u32,
        /// This process's effective user id.
        ours: u32,
    },
    /// The peer did not answer in time. It may still do so; a retry takes a fresh nonce.
    #[error("no answer in time")]
    Deadline,
    /// The peer closed the connection without an answer. Retry if it may have restarted.
    #[error("the peer closed the connection")]
    Closed,
    /// A request or an answer is longer than the limit. Nothing was sent.
    #[error("the handshake has {bytes} bytes, more than the {bytes_max} allowed")]
    TooLong {
        /// Bytes given.
        bytes: usize,
        /// Bytes allowed.
        bytes_max: usize,
    },
    /// The peer sent an invalid message. Do not retry.
    #[error("malformed message: {what}")]
    Malformed {
        /// The fault.
        what: &'static str,
    },
    /// The peer uses another version.
    #[error("the peer uses handshake version {found}, this process uses {ours}")]
    Version {
        /// The peer's version.
        found: u16,
        /// Our version.
        ours: u16,
    },
    /// The peer refused the request.
    #[error("refused with reason {reason}: {text}")]
    Refused {
        /// A code defined by the application, or [`REFUSED_UNUSABLE`].
        reason: u16,
        /// An explanation for people.
        text: String,
    },
    /// The lane could not be created, or the peer's memory does not belong to a lane.
    #[error(transparent)]
    Lane(#[from] LaneError),
    /// A system call failed. Retry if `source` is transient.
    #[error("{call}: {source}")]
    Os {
        /// The function.
        call: &'static str,
        /// The system's error.
        source: io::Error,
    },
}

impl ConnectError {
    pub(super) fn os(call: &'static str) -> impl Fn(Errno) -> Self {
        move |errno| Self::Os { call, source: errno.into() }
    }
}

impl From<TransportError> for ConnectError {
    fn from(error: TransportError) -> Self {
        Self::Lane(error.into())
    }
}

/// The result of [`connect_shm`].
pub struct Connected {
    /// The sending end of the lane.
    pub sender: Sender<Shm>,
    /// Wakes the receiver. Needed when the sender's `publish` returns true.
    pub wakeup: Wakeup,
    /// The receiver's answer; its bytes are not checked here.
    pub answer: Vec<u8>,
    /// The handshake's socket: it is closed when the receiver's process ends or drops its end.
    pub peer: OwnedFd,
}

/// Connects to a [`Listener`](super::Listener) and offers a lane. Blocks up to `timeout`.
///
/// # Errors
/// [`ConnectError`]; nothing remains open on this side. After [`ConnectError::Deadline`] the
/// receiver may still hold its end of a lane whose sender is gone.
pub fn connect_shm(
    name: &str,
    spec: LaneSpec,
    request: &[u8],
    timeout: Duration,
) -> Result<Connected, ConnectError> {
    connect_over(&Shm, name, None, spec, request, timeout)
}

/// As [`connect_shm`], with a ring of [`SparseShm`]. The listener must run as this process's user,
/// or as `user`.
///
/// # Errors
/// As for [`connect_shm`].
pub fn connect_sparse(
    name: &str,
    user: Option<u32>,
    spec: LaneSpec,
    request: &[u8],
    timeout: Duration,
) -> Result<Connected, ConnectError> {
    connect_over(&SparseShm, name, user, spec, request, timeout)
}

fn connect_over(
    transport: &impl Transport<Region = ShmRegion, Remote = ShmRemote, Address = OwnedFd>,
    name: &str,
    user: Option<u32>,
    spec: LaneSpec,
    request: &[u8],
    timeout: Duration,
) -> Result<Connected, ConnectError> {
    check_length(request)?;
    let deadline = now() + timeout;
    let (offer, slots) = Sender::offer(transport, spec)?;
    let socket = connect(name, timeout)?;
    check_user(socket.as_fd(), |found| Some(found) == user)?;
    let request = RequestMessage { spec, request: request.to_vec() }.encode();
    message::send(socket.as_fd(), &request, &[slots.as_fd()])?;
    drop(slots);
    loop {
        let mut fds = [PollFd::new(&socket, PollFlags::IN)];
        if poll(&mut fds, deadline)? {
            break;
        }
        if now() >= deadline {
            return Err(ConnectError::Deadline);
        }
    }
    let (bytes, descriptors) = message::receive(socket.as_fd())?;
    let complete = |credit| offer.complete(transport, credit).map(Sender::into_transport);
    finish(complete, AnswerMessage::decode(&bytes)?, descriptors, socket)
}

fn finish(
    complete: impl FnOnce(OwnedFd) -> Result<Sender<Shm>, LaneError>,
    answer: AnswerMessage,
    descriptors: Vec<OwnedFd>,
    peer: OwnedFd,
) -> Result<Connected, ConnectError> {
    let AnswerMessage { status, body } = answer;
    if status != 0 {
        let text = String::from_utf8_lossy(&body).into_owned();
        return Err(ConnectError::Refused { reason: status, text });
    }
    let [credit, wakeup] = message::exactly(descriptors)?;
    let wakeup = Wakeup::from_fd(wakeup)?;
    let mut sender = complete(credit)?;
    if !sender.open()? {
        return Err(ConnectError::Malformed { what: "the credit has no header" });
    }
    Ok(Connected { sender, wakeup, answer: body, peer })
}

pub(super) fn socket(flags: SocketFlags) -> Result<OwnedFd, ConnectError> {
    rustix::net::socket_with(AddressFamily::UNIX, SocketType::SEQPACKET, flags, None)
        .map_err(ConnectError::os("socket"))
}

fn connect(name: &str, timeout: Duration) -> Result<OwnedFd, ConnectError> {
    let socket = socket(SocketFlags::CLOEXEC)?;
    let address = SocketAddrUnix::new_abstract_name(name.as_bytes())
        .map_err(|errno| ConnectError::Name { name: name.into(), source: errno.into() })?;
    // Connecting waits while the listener's backlog is full. Zero would mean no timeout.
    let timeout = timeout.max(Duration::from_millis(1));
    set_socket_timeout(&socket, Timeout::Send, Some(timeout))
        .map_err(ConnectError::os("setsockopt(SO_SNDTIMEO)"))?;
    match rustix::net::connect(&socket, &address) {
        Ok(()) => Ok(socket),
        Err(Errno::CONNREFUSED | Errno::NOENT) => Err(ConnectError::Absent),
        Err(Errno::AGAIN | Errno::INTR) => Err(ConnectError::Deadline),
        Err(errno) => Err(ConnectError::os("connect")(errno)),
    }
}

pub(super) fn check_user(
    socket: BorrowedFd<'_>,
    is_listed: impl Fn(u32) -> bool,
) -> Result<(), ConnectError> {
    let found = message::peer_uid(socket)?;
    let ours = rustix::process::geteuid().as_raw();
    if found != ours && !is_listed(found) {
        return Err(ConnectError::Foreign { found, ours });
    }
    Ok(())
}

pub(super) fn check_length(bytes: &[u8]) -> Result<(), ConnectError> {
    if bytes.len() > SHM_HANDSHAKE_BYTES_MAX {
        return Err(ConnectError::TooLong {
            bytes: bytes.len(),
            bytes_max: SHM_HANDSHAKE_BYTES_MAX,
        });
    }
    Ok(())
}

/// Waits for any of the descriptors; false after the deadline or a Unix signal.
pub(super) fn poll(fds: &mut [PollFd<'_>], deadline: Instant) -> Result<bool, ConnectError> {
    let timeout = Timespec::try_from(deadline.saturating_duration_since(now())).ok();
    match rustix::event::poll(fds, timeout.as_ref()) {
        Ok(ready) => Ok(ready > 0),
        Err(Errno::INTR) => Ok(false),
        Err(errno) => Err(ConnectError::os("poll")(errno)),
    }
}

#[expect(clippy::disallowed_methods, reason = "for real edges, which are never simulated")]
pub(crate) fn now() -> Instant {
    Instant::now()
}
