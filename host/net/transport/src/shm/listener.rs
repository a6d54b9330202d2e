//! The listener: the receiver's side of the [handshake](super::connect).
//!
//! Invariant: no client delays another. Clients that have not sent their request are in a bounded
//! list; the listener waits for all of them together and closes each connection at its own
//! deadline. There is no encryption and no password: the kernel reports the user of the peer.

use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::sync::Arc;
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags};
use rustix::io::Errno;
use rustix::net::{SocketAddrUnix, SocketFlags};
use zepto_core::limits::{SHM_HANDSHAKE_BYTES_MAX, SHM_HANDSHAKE_TIMEOUT_MS, SHM_HANDSHAKES_MAX};

use super::Shm;
use super::connect::{ConnectError, REFUSED_UNUSABLE, check_length, check_user, now, poll, socket};
use super::message::{self, AnswerMessage, RequestMessage};
use crate::mailbox::{LaneSpec, Receiver};
use crate::waiting::Wakeup;

/// Connections that the kernel holds until the listener accepts them.
const BACKLOG: i32 = 128;
/// Number of clients that a listener has rejected, by cause.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ListenerCounts {
    /// The client runs under another user.
    pub foreign: u64,
    /// The client disconnected, or sent no request in time.
    pub silent: u64,
    /// The client sent an invalid request.
    pub malformed: u64,
    /// This process had no descriptor for the connection.
    pub exhausted: u64,
}

/// A listening abstract socket. One thread at a time.
pub struct Listener {
    listener: OwnedFd,
    pending: Vec<Pending>,
    counts: ListenerCounts,
    stop: Option<Arc<Wakeup>>,
    is_listed: Box<dyn Fn(u32) -> bool + Send>,
}

/// A client that has connected and not sent its request yet.
struct Pending {
    socket: OwnedFd,
    deadline: Instant,
}

impl Listener {
    /// Opens a listener. The name should contain 128 random bits; it disappears with the process.
    ///
    /// # Errors
    /// [`ConnectError::Name`] and [`ConnectError::Os`]; nothing remains open.
    pub fn bind(name: &str) -> Result<Self, ConnectError> {
        let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK;
        let listener = socket(flags)?;
        let bad_name =
            |errno: Errno| ConnectError::Name { name: name.into(), source: errno.into() };
        let address = SocketAddrUnix::new_abstract_name(name.as_bytes()).map_err(bad_name)?;
        rustix::net::bind(&listener, &address).map_err(bad_name)?;
        rustix::net::listen(&listener, BACKLOG).map_err(ConnectError::os("listen"))?;
        Ok(Self {
            listener,
            pending: Vec::new(),
            counts: ListenerCounts::default(),
            stop: None,
            is_listed: Box::new(|_| false),
        })
    }

    /// Makes [`accept`](Self::accept) return at once while this wakeup is signalled.
    pub fn until(self, stop: Arc<Wakeup>) -> Self {
        Self { stop: Some(stop), ..self }
    }

    /// Lets it take the clients of these other users, too.
    pub fn for_users(self, is_listed: impl Fn(u32) -> bool + Send + 'static) -> Self {
        Self { is_listed: Box::new(is_listed), ..self }
    }

    /// Waits for a client's request; `None` after the timeout. A client is rejected and counted if
    /// it sends an invalid request, or none within [`SHM_HANDSHAKE_TIMEOUT_MS`], or has another
    /// user.
    ///
    /// # Errors
    /// [`ConnectError::Os`] when the system cannot wait at all; the listener stays open.
    pub fn accept(&mut self, timeout: Duration) -> Result<Option<ConnectRequest>, ConnectError> {
        let deadline = now() + timeout;
        // Without free descriptors, every accept fails at once. The rest of this call then serves
        // only clients that are already connected.
        let mut is_listening = true;
        loop {
            let ready = self.wait(deadline, is_listening)?;
            for index in ready.pending.into_iter().rev() {
                let Pending { socket, .. } = self.pending.swap_remove(index);
                if let Some(request) = self.read_request(socket) {
                    return Ok(Some(request));
                }
            }
            if ready.listener {
                is_listening = self.accept_connection()?;
            }
            let now = now();
            let before = self.pending.len();
            self.pending.retain(|pending| pending.deadline > now);
            self.counts.silent += (before - self.pending.len()) as u64;
            if now >= deadline || ready.stop {
                return Ok(None);
            }
        }
    }

    /// Number of rejected clients since the listener was opened.
    pub fn counts(&self) -> ListenerCounts {
        self.counts
    }

    /// Waits for a connection, a request, or the next deadline.
    fn wait(&self, deadline: Instant, is_listening: bool) -> Result<Ready, ConnectError> {
        let deadline =
            self.pending.iter().map(|pending| pending.deadline).fold(deadline, Instant::min);
        let mut fds: Vec<PollFd<'_>> = self
            .pending
            .iter()
            .map(|pending| PollFd::new(&pending.socket, PollFlags::IN))
            .collect();
        if is_listening && self.pending.len() < SHM_HANDSHAKES_MAX {
            fds.push(PollFd::new(&self.listener, PollFlags::IN));
        }
        fds.extend(self.stop.as_deref().map(|stop| PollFd::new(stop, PollFlags::IN)));
        poll(&mut fds, deadline)?;
        let is_ready = |fd: &PollFd<'_>| !fd.revents().is_empty();
        let stop = self.stop.is_some() && fds.pop().as_ref().is_some_and(is_ready);
        let listener = fds.get(self.pending.len()).is_some_and(is_ready);
        let pending = (0..self.pending.len()).filter(|&index| fds.get(index).is_some_and(is_ready));
        Ok(Ready { pending: pending.collect(), listener, stop })
    }

    /// Accepts one connection; false when this process has no descriptor for it.
    fn accept_connection(&mut self) -> Result<bool, ConnectError> {
        let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK;
        match rustix::net::accept_with(&self.listener, flags) {
            Ok(socket) if check_user(socket.as_fd(), &self.is_listed).is_ok() => {
                let deadline = now() + Duration::from_millis(SHM_HANDSHAKE_TIMEOUT_MS);
                self.pending.push(Pending { socket, deadline });
            }
            Ok(_foreign) => self.counts.foreign += 1,
            Err(Errno::MFILE | Errno::NFILE | Errno::NOBUFS | Errno::NOMEM) => {
                self.counts.exhausted += 1;
                return Ok(false);
            }
            // The client disconnected before the accept.
            Err(Errno::AGAIN | Errno::INTR | Errno::CONNABORTED) => (),
            Err(errno) => return Err(ConnectError::os("accept")(errno)),
        }
        Ok(true)
    }

    /// Reads a client's request, and counts clients that sent none or an invalid one.
    fn read_request(&mut self, socket: OwnedFd) -> Option<ConnectRequest> {
        match ConnectRequest::receive(socket) {
            Ok(request) => Some(request),
            Err(ConnectError::Closed) => {
                self.counts.silent += 1;
                None
            }
            Err(_answered) => {
                self.counts.malformed += 1;
                None
            }
        }
    }
}

struct Ready {
    pending: Vec<usize>,
    listener: bool,
    stop: bool,
}

/// A client's request for a lane. Dropping it closes the connection without an answer.
#[derive(Debug)]
pub struct ConnectRequest {
    socket: OwnedFd,
    slots: OwnedFd,
    message: RequestMessage,
}

impl ConnectRequest {
    /// Nonce and capacity of the lane offered.
    pub fn spec(&self) -> LaneSpec {
        self.message.spec
    }

    /// The request's bytes, which are not checked here.
    pub fn request(&self) -> &[u8] {
        &self.message.request
    }

    /// Accepts the lane: maps and checks the client's slots, and sends credit, wakeup and answer.
    ///
    /// # Errors
    /// [`ConnectError::Lane`] if the slots are unusable, which the client learns, too;
    /// [`ConnectError::Closed`] if it has disconnected; [`ConnectError::TooLong`]. Nothing remains
    /// open.
    pub fn accept(self, wakeup: &Wakeup, answer: &[u8]) -> Result<Accepted, ConnectError> {
        check_length(answer)?;
        let Self { socket, slots, message } = self;
        let (receiver, credit) = match open_receiver(slots, message.spec) {
            Ok(opened) => opened,
            Err(error) => {
                // If this fails, too, the first error matters more.
                refuse(socket.as_fd(), REFUSED_UNUSABLE, &error.to_string()).ok();
                return Err(error);
            }
        };
        let answer = AnswerMessage { status: 0, body: answer.to_vec() }.encode();
        message::send(socket.as_fd(), &answer, &[credit.as_fd(), wakeup.as_fd()])?;
        Ok(Accepted { receiver, peer: socket })
    }

    /// Refuses the request. The text is cut to the size limit of an answer.
    ///
    /// # Errors
    /// [`ConnectError::Closed`] if the client has disconnected; [`ConnectError::Malformed`] for
    /// reason 0, which would mean accepted.
    pub fn refuse(self, reason: u16, text: &str) -> Result<(), ConnectError> {
        if reason == 0 {
            return Err(ConnectError::Malformed { what: "reason 0 means accepted, not refused" });
        }
        refuse(self.socket.as_fd(), reason, text)
    }

    /// Reads the request that waits in the socket.
    fn receive(socket: OwnedFd) -> Result<Self, ConnectError> {
        let result = message::receive(socket.as_fd()).and_then(|(bytes, descriptors)| {
            let message = RequestMessage::decode(&bytes)?;
            Ok((message, message::exactly::<1>(descriptors)?))
        });
        match result {
            Ok((message, [slots])) => Ok(Self { socket, slots, message }),
            Err(error) => {
                if !matches!(error, ConnectError::Closed) {
                    // The client may have disconnected, so this may fail.
                    refuse(socket.as_fd(), REFUSED_UNUSABLE, &error.to_string()).ok();
                }
                Err(error)
            }
        }
    }
}

/// The result of [`ConnectRequest::accept`].
pub struct Accepted {
    /// The receiving end of the lane.
    pub receiver: Receiver<Shm>,
    /// The handshake's socket: it is closed when the sender's process ends or drops its end.
    pub peer: OwnedFd,
}

fn open_receiver(slots: OwnedFd, spec: LaneSpec) -> Result<(Receiver<Shm>, OwnedFd), ConnectError> {
    let (mut receiver, credit) = Receiver::accept(&Shm, slots, spec)?;
    if !receiver.open()? {
        return Err(ConnectError::Malformed { what: "the slots have no header" });
    }
    Ok((receiver, credit))
}

fn refuse(socket: BorrowedFd<'_>, reason: u16, text: &str) -> Result<(), ConnectError> {
    let body = text.as_bytes().iter().copied().take(SHM_HANDSHAKE_BYTES_MAX).collect();
    message::send(socket, &AnswerMessage { status: reason, body }.encode(), &[])
}
