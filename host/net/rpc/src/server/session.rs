//! A connection of a server: its requests in flight, and how it stops.
//!
//! Every admitted request gets exactly one answer: a response, refused (it was not started) or
//! unknown (it was started, but did not finish). If a [`CallSlot`] is dropped without an answer, it
//! answers "unknown". The bytes of a request are charged from their arrival until its answer is
//! queued; those of a response until the kernel has them.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU8, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use tokio::time::{Instant, timeout_at};
use zepto_abi::Refusal;
use zepto_core::limits::CONNECTION_QUEUE_FRAMES_MAX;
use zepto_core::lock::Lock;

use crate::connection::budget::Charge;
use crate::connection::outbox::{Class, Hold, OutFrame, Outbox, Rejected};
use crate::frame::{Kind, encode_reason};
use crate::hello::Role;
use crate::server::Shared;
use crate::server::handler::{Handler, HandlerError, PeerInfo};

/// How far a server or one of its sessions has stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[repr(u8)]
pub(crate) enum Stage {
    Serving = 0,
    /// New requests are refused; those in flight finish.
    Draining = 1,
    /// Requests in flight are aborted.
    Closing = 2,
}

impl Stage {
    pub(crate) fn from_code(code: u8) -> Stage {
        match code {
            0 => Stage::Serving,
            1 => Stage::Draining,
            _ => Stage::Closing,
        }
    }
}

/// A connection, shared by its tasks and the server.
pub(crate) struct Session<H: Handler> {
    pub server: Arc<Shared<H>>,
    pub peer: Arc<PeerInfo>,
    pub outbox: Arc<Outbox>,
    /// Arrival times of the requests in flight, by id. Ids grow, so the first one is the oldest.
    in_flight: Mutex<BTreeMap<u64, Instant>>,
    /// Requests that count against the connection's limit. Lowered before an answer is queued, so
    /// that a peer that has the answer may send the next request.
    admitted: AtomicUsize,
    stage: AtomicU8,
}

impl<H: Handler> Session<H> {
    pub(crate) fn new(server: Arc<Shared<H>>, peer: Arc<PeerInfo>) -> Session<H> {
        let outbox = Outbox::new(server.config.queue_bytes_max, CONNECTION_QUEUE_FRAMES_MAX);
        Session {
            server,
            peer,
            outbox: Arc::new(outbox),
            in_flight: Mutex::default(),
            admitted: AtomicUsize::new(0),
            stage: AtomicU8::new(Stage::Serving as u8),
        }
    }

    /// Whether the peer is a node or a client.
    pub(crate) fn role(&self) -> Role {
        self.peer.hello.identity.role
    }

    /// Raises the stage. It is never lowered.
    pub(crate) fn raise_stage(&self, stage: Stage) {
        self.stage.fetch_max(stage as u8, Ordering::Release);
        self.outbox.signal();
    }

    pub(crate) fn stage(&self) -> Stage {
        Stage::from_code(self.stage.load(Ordering::Acquire))
    }

    /// The number of requests in flight, and the arrival time of the oldest.
    pub(crate) fn in_flight(&self) -> (usize, Option<Instant>) {
        let in_flight = self.in_flight.locked();
        (in_flight.len(), in_flight.values().next().copied())
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.in_flight.locked().is_empty()
    }

    pub(crate) fn admitted(&self) -> usize {
        self.admitted.load(Ordering::Acquire)
    }

    pub(crate) fn refuse(&self, id: u64, reason: Refusal, text: &str) {
        self.server.tally.request_refused(reason.code());
        self.send(OutFrame::new(Kind::Refused, id, encode_reason(reason.code(), text)));
    }

    /// Queues a small frame, which always fits. Without effect after the connection ended.
    pub(crate) fn send(&self, frame: OutFrame) {
        if self.outbox.push(Class::Control, frame).is_err() {
            tracing::trace!(peer = %self.peer.address, "dropped a frame: the connection has ended");
        }
    }
}

/// A request in flight.
pub(crate) struct CallSlot<H: Handler> {
    session: Arc<Session<H>>,
    id: u64,
    /// The charge for the request's bytes, held until its answer is queued.
    _charge: Option<Charge>,
    admitted: bool,
    answered: bool,
}

impl<H: Handler> CallSlot<H> {
    /// Admits a request that arrived at `now`.
    pub(crate) fn new(
        session: Arc<Session<H>>,
        id: u64,
        charge: Option<Charge>,
        now: Instant,
    ) -> CallSlot<H> {
        session.in_flight.locked().insert(id, now);
        session.admitted.fetch_add(1, Ordering::AcqRel);
        session.server.tally.load.request_began();
        CallSlot { session, id, _charge: charge, admitted: true, answered: false }
    }

    /// Executes the request and queues its answer.
    pub(crate) async fn serve(self, request: Vec<u8>, deadline: Instant) {
        let answer = if Instant::now() >= deadline {
            let text = "the deadline passed before the request was started".to_owned();
            Err(HandlerError::Refused(Refusal::Overloaded, text))
        } else {
            let session = &self.session;
            let call = session.server.handler.call(Arc::clone(&session.peer), request, deadline);
            timeout_at(deadline, call).await.unwrap_or_else(|_| {
                Err(HandlerError::Unknown(
                    "the deadline passed while the request was executed".to_owned(),
                ))
            })
        };
        self.answer(answer, deadline).await;
    }

    async fn answer(mut self, answer: Result<Vec<u8>, HandlerError>, deadline: Instant) {
        self.release();
        match answer {
            Ok(payload) => self.respond(payload, deadline).await,
            Err(HandlerError::Refused(reason, text)) => self.session.refuse(self.id, reason, &text),
            Err(HandlerError::Unknown(text)) => self.unknown(&text),
        }
        self.answered = true;
    }

    async fn respond(&mut self, payload: Vec<u8>, deadline: Instant) {
        let server = &self.session.server;
        let bytes = payload.len();
        let bytes_max = server.config.payload_bytes_max;
        if bytes > bytes_max as usize {
            let text = format!("executed, but the response of {bytes} bytes exceeds {bytes_max}");
            return self.unknown(&text);
        }
        let Some(charge) = server.tally.answer_budget.charge(bytes, self.session.role()) else {
            return self.unknown("executed, but too many bytes of responses wait on the server");
        };
        let mut frame = OutFrame::new(Kind::Response, self.id, payload);
        frame.hold = Hold::Charge(charge);
        // There is nearly always room. A peer that does not read has time until the deadline.
        let frame = match self.session.outbox.push(Class::Call, frame) {
            Ok(()) => return server.tally.answered.one(),
            Err(Rejected::Closed(_)) => return server.tally.unknown.one(),
            Err(Rejected::Full(frame)) => frame,
        };
        self.session.admitted.fetch_add(1, Ordering::AcqRel);
        self.admitted = true;
        let pushed = self.session.outbox.push_when_room(Class::Call, frame);
        match timeout_at(deadline, pushed).await {
            Ok(Ok(())) => self.session.server.tally.answered.one(),
            Ok(Err(_)) => self.session.server.tally.unknown.one(),
            Err(_) => self.unknown("executed, but the peer did not read the response in time"),
        }
    }

    /// Stops counting the request against the connection's limit.
    fn release(&mut self) {
        if std::mem::take(&mut self.admitted) {
            self.session.admitted.fetch_sub(1, Ordering::AcqRel);
        }
    }

    fn unknown(&self, text: &str) {
        self.session.server.tally.unknown.one();
        self.session.send(OutFrame::new(Kind::Unknown, self.id, encode_reason(0, text)));
    }
}

impl<H: Handler> Drop for CallSlot<H> {
    fn drop(&mut self) {
        self.release();
        if !self.answered {
            self.unknown(if std::thread::panicking() {
                "the request handler panicked"
            } else {
                "the server aborted the request"
            });
        }
        self.session.in_flight.locked().remove(&self.id);
        self.session.server.tally.load.request_ended();
        if self.session.stage() == Stage::Closing {
            self.session.outbox.signal();
        }
    }
}
