//! The server's side of a connection: admits or refuses requests.
//!
//! Only the connection's task uses it. Every complete request gets an answer. If there is no room
//! for a payload, the payload is discarded as it arrives, and the request is refused by its id.
//! Request ids must grow, so a repeated frame is detected and not executed again.

use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::Instant;
use zepto_abi::Refusal;

use crate::connection::budget::Charge;
use crate::connection::close::CloseReason;
use crate::connection::duplex::Role;
use crate::connection::outbox::OutFrame;
use crate::counters::Traffic;
use crate::frame::{Body, Frame, Header, Kind, PayloadBudget, encode_reason};
use crate::server::handler::Handler;
use crate::server::session::{CallSlot, Session, Stage};

pub(crate) struct ServerRole<H: Handler> {
    session: Arc<Session<H>>,
    tasks: JoinSet<()>,
    last_request: u64,
    last_accepted: u64,
    goaway_sent: bool,
    /// For the request that is being received: its charge, and why its payload is discarded.
    charge: Option<Charge>,
    discard_reason: Option<(Refusal, &'static str)>,
    ended: bool,
}

impl<H: Handler> ServerRole<H> {
    pub(crate) fn new(session: Arc<Session<H>>) -> ServerRole<H> {
        ServerRole {
            session,
            tasks: JoinSet::new(),
            last_request: 0,
            last_accepted: 0,
            goaway_sent: false,
            charge: None,
            discard_reason: None,
            ended: false,
        }
    }

    /// Why new requests are refused now, if they are.
    fn refusal(&self) -> Option<(Refusal, &'static str)> {
        if self.goaway_sent || self.session.stage() > Stage::Serving {
            return Some((Refusal::Draining, "the server is stopping"));
        }
        let requests_max = self.session.server.config.requests_per_connection_max;
        (self.session.admitted() >= requests_max)
            .then_some((Refusal::Overloaded, "too many requests in flight on this connection"))
    }

    fn request(&mut self, header: &Header, body: Body, now: Instant) -> Result<(), CloseReason> {
        let charge = self.charge.take();
        let discard_reason = self.discard_reason.take();
        let id = header.id;
        if id <= self.last_request {
            let last = self.last_request;
            return Err(CloseReason::Protocol(format!("request id {id} after id {last}")));
        }
        self.last_request = id;
        self.session.server.tally.requests.one();
        let payload = match body {
            Body::Whole(payload) => payload,
            Body::Discarded => {
                let (reason, text) =
                    discard_reason.unwrap_or((Refusal::Overloaded, "no memory for the request"));
                self.session.refuse(id, reason, text);
                return Ok(());
            }
        };
        let _arrival = self.session.server.tally.load.arrival();
        if let Some((reason, text)) = self.refusal() {
            self.session.refuse(id, reason, text);
            return Ok(());
        }
        self.last_accepted = id;
        let slot = CallSlot::new(Arc::clone(&self.session), id, charge, now);
        let deadline = now + self.time_limit(header);
        self.tasks.spawn(slot.serve(payload, deadline));
        Ok(())
    }

    fn time_limit(&self, header: &Header) -> Duration {
        let asked = Duration::from_millis(u64::from(header.deadline_ms));
        asked.min(self.session.server.config.request_deadline_max)
    }
}

impl<H: Handler> PayloadBudget for ServerRole<H> {
    fn grow(&mut self, header: &Header, capacity_bytes: usize) -> bool {
        if header.kind != Kind::Request {
            // These payloads are limited by their kinds.
            return true;
        }
        if let Some(refusal) = self.refusal() {
            self.discard_reason = Some(refusal);
        } else {
            let granted = match &mut self.charge {
                Some(charge) => charge.raise_to(capacity_bytes),
                None => {
                    let budget = &self.session.server.tally.request_budget;
                    self.charge = budget.charge(capacity_bytes, self.session.role());
                    self.charge.is_some()
                }
            };
            if granted {
                return true;
            }
            let text = "too many bytes of requests in flight on the server";
            self.discard_reason = Some((Refusal::Overloaded, text));
        }
        self.charge = None;
        false
    }
}

impl<H: Handler> Role for ServerRole<H> {
    const READS_BEFORE_COMMIT: bool = false;
    const MAY_PAUSE: bool = true;
    const PING_AFTER_PERCENT: u32 = 150;

    fn frame(&mut self, frame: Frame, now: Instant) -> Result<(), CloseReason> {
        let header = frame.header;
        match header.kind {
            Kind::Request => self.request(&header, frame.body, now),
            // The client only reports why it closes the connection.
            Kind::GoAway => Ok(()),
            kind => Err(CloseReason::Protocol(format!("unexpected {kind:?} frame from a client"))),
        }
    }

    fn commit(&mut self, _: &mut OutFrame, _: Instant) -> bool {
        true
    }

    fn step(&mut self) -> Option<CloseReason> {
        while let Some(ended) = self.tasks.try_join_next() {
            if let Err(error) = ended
                && error.is_panic()
            {
                tracing::error!(peer = %self.session.peer.address, %error, "a handler panicked");
            }
        }
        let stage = self.session.stage();
        if stage == Stage::Serving {
            return None;
        }
        if !std::mem::replace(&mut self.goaway_sent, true) {
            let payload = encode_reason(Refusal::Draining.code(), "the server is stopping");
            self.session.send(OutFrame::new(Kind::GoAway, self.last_accepted, payload));
        }
        if stage == Stage::Draining {
            return None;
        }
        self.tasks.abort_all();
        self.session.is_idle().then_some(CloseReason::Finished)
    }

    fn is_idle(&self) -> bool {
        self.session.is_idle()
    }

    fn last_accepted(&self) -> u64 {
        self.last_accepted
    }

    fn traffic(&self) -> &Traffic {
        &self.session.server.tally.traffic
    }

    fn explain(&self, reason: CloseReason) -> CloseReason {
        reason
    }

    fn ended(&mut self, reason: &CloseReason, _: Option<u64>, _: Vec<OutFrame>) {
        self.ended = true;
        self.session.server.tally.connection_ended(reason);
        self.tasks.abort_all();
    }
}

impl<H: Handler> Drop for ServerRole<H> {
    /// The runtime dropped the connection's task: its outbox must be closed and its end counted.
    fn drop(&mut self) {
        if !self.ended {
            let queued = self.session.outbox.close(CloseReason::Stopped);
            self.ended(&CloseReason::Stopped, None, queued);
        }
    }
}
