//! A connection to one server, shared by many calls.
//!
//! Every call ends by its deadline with exactly one outcome (see [`CallError`]). Clones of a
//! `Connection` share the socket. When the last clone is dropped, queued frames are written and the
//! connection closes. A broken connection stays broken; [`crate::client::pool::Peers`] makes a new
//! one.
//!
//! Special cases:
//! * *The peer closes an idle connection*: detected before the next frame is committed; `NotSent`.
//! * *The peer sends GOAWAY*: accepted calls are answered, all others end as `NotSent`.
//! * *A caller drops its future*: a queued frame is withdrawn; otherwise the response is dropped.

pub(crate) mod call;
pub(crate) mod connect;
pub(crate) mod pool;
pub(crate) mod resolve;
pub(crate) mod role;

use std::future::poll_fn;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use tokio::sync::{Semaphore, watch};
use tokio::time::{Instant, timeout_at};
use zepto_core::limits::CONNECTION_QUEUE_FRAMES_MAX;

use crate::client::call::{CallCell, CallError, NotSent, Outcome};
use crate::client::connect::{ConnectError, connect_any};
use crate::client::role::ClientRole;
use crate::config::Config;
use crate::connection::close::CloseReason;
use crate::connection::duplex::Duplex;
use crate::connection::handshake::{HandshakeError, send_hello};
use crate::connection::outbox::{Class, OutFrame, Outbox, Payload, Rejected};
use crate::connection::wire::Wire;
use crate::counters::PeerTally;
use crate::frame::{FrameReader, Kind};
use crate::hello::{Hello, HelloError, HelloRefusal, HelloReply, Welcome};
use crate::secure::SecureError;

/// A connection to a server. Cheap to clone. Its methods may be called from any task.
#[derive(Clone, Debug)]
pub struct Connection {
    handle: Arc<Handle>,
}

/// State shared by the handles and the connection's task.
#[derive(Debug)]
pub(crate) struct Shared {
    pub outbox: Arc<Outbox>,
    /// One permit for each request in flight; closed with the connection.
    pub slots: Semaphore,
    /// The reason in the peer's GOAWAY.
    pub goaway: OnceLock<String>,
    pub closed: watch::Sender<Option<CloseReason>>,
    /// The peer has answered at least once.
    pub served: AtomicBool,
    /// The peer ended the connection while it was idle.
    pub ended_idle: AtomicBool,
    pub tally: Arc<PeerTally>,
    pub config: Arc<Config>,
    welcome: Welcome,
}

/// A connection whose HELLO the server has accepted.
pub(crate) struct Greeted {
    pub wire: Wire,
    pub reader: FrameReader,
    requests_max: u32,
    welcome: Welcome,
}

/// Connects and makes the handshake.
pub(crate) async fn greet(
    address: &str,
    hello: &Hello,
    config: &Config,
    until: Instant,
) -> Result<Greeted, ConnectError> {
    let mut wire = Wire::new(connect_any(address, config, until).await?);
    let mut reader = FrameReader::new(config.payload_bytes_max);
    let until = until.min(Instant::now() + config.hello_timeout);
    let reply = send_hello(&mut wire, &mut reader, address, hello, config.secret.as_ref());
    let reply = timeout_at(until, reply).await;
    let address = address.to_owned();
    let (reason, text) = match reply {
        Ok(Ok(HelloReply::Accepted { requests_max, welcome, .. })) => {
            match crate::hello::admit(hello.identity.cluster, None, &welcome.identity) {
                Ok(()) => {
                    reader.establish();
                    return Ok(Greeted { wire, reader, requests_max, welcome });
                }
                Err(refusal) => refusal,
            }
        }
        Ok(Ok(HelloReply::Refused { code, text })) => (HelloRefusal::from_code(code), text),
        Ok(Err(HandshakeError::Refused { reason, text })) => (reason, text),
        Ok(Err(HandshakeError::Hello(HelloError::Protocol(other)))) => {
            (HelloRefusal::Version, other.to_string())
        }
        Ok(Err(HandshakeError::Secure(SecureError::Tls(why)))) => {
            // Either side may have refused the certificate of the other.
            let text = format!("TLS with {address} has failed: {why}");
            return Err(ConnectError::Refused { address, reason: HelloRefusal::Secret, text });
        }
        Ok(Err(error)) => return Err(ConnectError::Handshake { address, text: error.to_string() }),
        Err(_) => return Err(ConnectError::HelloTimeout { address }),
    };
    let text = format!("{address} refused the connection: {text}");
    Err(ConnectError::Refused { address, reason, text })
}

/// Closes the connection when the last handle is dropped.
#[derive(Debug)]
struct Handle {
    shared: Arc<Shared>,
}

impl Drop for Handle {
    fn drop(&mut self) {
        self.shared.outbox.finish();
    }
}

/// A call that is counted once, however it ends, and withdrawn when its future is dropped.
struct PendingCall<'a> {
    cell: Arc<CallCell>,
    tally: &'a PeerTally,
    counted: bool,
}

impl<'a> PendingCall<'a> {
    fn new(cell: CallCell, tally: &'a PeerTally) -> PendingCall<'a> {
        tally.requests.one();
        PendingCall { cell: Arc::new(cell), tally, counted: false }
    }

    fn end(mut self, outcome: Outcome) -> Outcome {
        self.counted = true;
        self.tally.ended(&outcome);
        outcome
    }
}

impl Drop for PendingCall<'_> {
    fn drop(&mut self) {
        let outcome = self.cell.give_up();
        if !self.counted {
            self.tally.ended(&outcome);
        }
    }
}

impl Connection {
    /// Resolves `address`, connects to the first of its addresses that answers, and completes the
    /// handshake before `deadline` (a duration from now).
    pub async fn connect(
        address: &str,
        hello: &Hello,
        config: Arc<Config>,
        deadline: Duration,
    ) -> Result<Connection, ConnectError> {
        Connection::connect_counted(address, hello, config, deadline, Arc::default()).await
    }

    /// Like [`Connection::connect`], but counts in `tally`.
    pub(crate) async fn connect_counted(
        address: &str,
        hello: &Hello,
        config: Arc<Config>,
        deadline: Duration,
        tally: Arc<PeerTally>,
    ) -> Result<Connection, ConnectError> {
        let Greeted { wire, reader, requests_max, welcome } =
            greet(address, hello, &config, Instant::now() + deadline).await?;
        let requests_max = config.requests_per_connection_max.min(requests_max as usize);
        let shared = Arc::new(Shared {
            outbox: Arc::new(Outbox::new(config.queue_bytes_max, CONNECTION_QUEUE_FRAMES_MAX)),
            slots: Semaphore::new(requests_max),
            goaway: OnceLock::new(),
            closed: watch::Sender::new(None),
            served: AtomicBool::new(false),
            ended_idle: AtomicBool::new(false),
            tally,
            config: Arc::clone(&config),
            welcome,
        });
        let role = ClientRole::new(Arc::clone(&shared));
        let duplex = Duplex::new(wire, reader, Arc::clone(&shared.outbox), role, config);
        tokio::spawn(duplex.run());
        Ok(Connection { handle: Arc::new(Handle { shared }) })
    }

    /// The server's identity, from its reply to the HELLO.
    pub fn peer(&self) -> &Welcome {
        &self.handle.shared.welcome
    }

    /// False once the connection ended or the peer accepts no more requests on it.
    pub fn is_usable(&self) -> bool {
        let shared = &self.handle.shared;
        shared.goaway.get().is_none() && shared.outbox.is_open()
    }

    /// Waits until the connection ends. May be cancelled and called again.
    pub async fn closed(&self) -> CloseReason {
        let mut closed = self.handle.shared.closed.subscribe();
        match closed.wait_for(Option::is_some).await {
            Ok(reason) => reason.clone().unwrap_or(CloseReason::Stopped),
            Err(_) => CloseReason::Stopped,
        }
    }

    /// Sends a request and waits for the response until `deadline` (a duration from now, at most
    /// [`Config::request_deadline_max`]). Dropping the future abandons the call.
    pub async fn call(&self, payload: Vec<u8>, deadline: Duration) -> Result<Vec<u8>, CallError> {
        self.call_with(Payload::Owned(payload), deadline).await
    }

    pub(crate) async fn call_shared(&self, payload: Arc<Vec<u8>>, deadline: Duration) -> Outcome {
        self.call_with(Payload::Shared(payload), deadline).await
    }

    async fn call_with(&self, payload: Payload, deadline: Duration) -> Outcome {
        let shared = &*self.handle.shared;
        let until = Instant::now() + deadline.min(shared.config.request_deadline_max);
        let pending = PendingCall::new(CallCell::new(until), &shared.tally);
        let outcome = shared.exchange(payload, &pending.cell, until).await;
        pending.end(outcome)
    }

    /// True once the peer has answered anything on this connection.
    pub(crate) fn has_served(&self) -> bool {
        self.handle.shared.served.load(Ordering::Relaxed)
    }

    /// True if the peer ended the connection while it was idle.
    pub(crate) fn ended_idle(&self) -> bool {
        self.handle.shared.ended_idle.load(Ordering::Relaxed)
    }
}

impl Shared {
    async fn exchange(&self, payload: Payload, cell: &Arc<CallCell>, until: Instant) -> Outcome {
        let bytes_max = self.config.payload_bytes_max as usize;
        if payload.len() > bytes_max {
            let bytes = payload.len();
            return Err(CallError::NotSent(NotSent::TooLong { bytes, bytes_max }));
        }
        self.check_usable()?;
        let _slot = match self.slots.try_acquire() {
            Ok(slot) => slot,
            Err(_) => self.wait_for_slot(until).await?,
        };
        let mut frame = OutFrame::new(Kind::Request, 0, Vec::new());
        frame.payload = payload;
        frame.call = Some(Arc::clone(cell));
        self.queue(frame, until).await?;
        match timeout_at(until, poll_fn(|cx| cell.poll(cx))).await {
            Ok(outcome) => outcome,
            Err(_) => cell.give_up(),
        }
    }

    fn check_usable(&self) -> Result<(), CallError> {
        match self.goaway.get() {
            Some(text) => Err(CallError::NotSent(NotSent::GoAway(text.clone()))),
            None => Ok(()),
        }
    }

    fn closed_error(&self) -> CallError {
        let reason = self.closed.borrow().clone().unwrap_or(CloseReason::Finished);
        CallError::NotSent(NotSent::Closed(reason))
    }

    async fn wait_for_slot(
        &self,
        until: Instant,
    ) -> Result<tokio::sync::SemaphorePermit<'_>, CallError> {
        match timeout_at(until, self.slots.acquire()).await {
            Ok(Ok(slot)) => Ok(slot),
            Ok(Err(_)) => Err(self.closed_error()),
            Err(_) => Err(CallError::NotSent(NotSent::Busy)),
        }
    }

    async fn queue(&self, frame: OutFrame, until: Instant) -> Result<(), CallError> {
        let frame = match self.outbox.push(Class::Call, frame) {
            Ok(()) => return Ok(()),
            Err(Rejected::Closed(reason)) => {
                return Err(CallError::NotSent(NotSent::Closed(reason)));
            }
            Err(Rejected::Full(frame)) => frame,
        };
        match timeout_at(until, self.outbox.push_when_room(Class::Call, frame)).await {
            Ok(Ok(())) => Ok(()),
            Ok(Err(reason)) => Err(CallError::NotSent(NotSent::Closed(reason))),
            Err(_) => Err(CallError::NotSent(NotSent::Busy)),
        }
    }
}
