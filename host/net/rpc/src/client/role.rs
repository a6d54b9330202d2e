//! The client's side of a connection: assigns request ids, and matches responses.
//!
//! Only the connection's task uses it, so the table of calls needs no lock. A request gets its id
//! when its frame is committed. So ids grow in the order of the frames, and the id in a GOAWAY
//! separates accepted calls from those that will not be executed.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use tokio::time::Instant;
use zepto_abi::Refusal;

use crate::client::Shared;
use crate::client::call::{CallCell, CallError, NotSent, Unknown};
use crate::connection::close::CloseReason;
use crate::connection::duplex::Role;
use crate::connection::outbox::OutFrame;
use crate::counters::Traffic;
use crate::frame::{Body, Frame, Header, Kind, PayloadBudget, decode_reason};

pub(crate) struct ClientRole {
    shared: Arc<Shared>,
    /// Committed calls by id. An abandoned call stays until its response arrives.
    pending: BTreeMap<u64, Arc<CallCell>>,
    next_id: u64,
    sweep_at: usize,
    ended: bool,
}

impl ClientRole {
    pub(crate) fn new(shared: Arc<Shared>) -> ClientRole {
        let sweep_at = 2 * shared.config.requests_per_connection_max;
        ClientRole { shared, pending: BTreeMap::new(), next_id: 1, sweep_at, ended: false }
    }

    fn answer(&mut self, frame: Frame) -> Result<(), CloseReason> {
        let Header { id, kind, .. } = frame.header;
        if id >= self.next_id {
            return Err(CloseReason::Protocol(format!("response to unknown request {id}")));
        }
        let outcome = match (kind, frame.body) {
            (_, Body::Discarded) => {
                Err(CallError::Unknown(Unknown::Peer("no memory for the response".to_owned())))
            }
            (Kind::Response, Body::Whole(payload)) => Ok(payload),
            (_, Body::Whole(payload)) => Err(reason_of(kind, &payload)?),
        };
        self.shared.served.store(true, Ordering::Relaxed);
        // Absent if the caller gave up long ago.
        if let Some(cell) = self.pending.remove(&id) {
            cell.finish(outcome);
        }
        Ok(())
    }

    fn goaway(&mut self, last_accepted: u64, payload: &[u8]) {
        let (_, text) = decode_reason(payload).unwrap_or_default();
        for (_, cell) in self.pending.split_off(&last_accepted.saturating_add(1)) {
            cell.finish(Err(CallError::NotSent(NotSent::GoAway(text.clone()))));
        }
        // A second GOAWAY changes only the last accepted id.
        self.shared.goaway.get_or_init(|| text);
    }

    fn finish_all(&mut self, reason: &CloseReason, first_unsent: Option<u64>) {
        if let Some(first_unsent) = first_unsent {
            for (_, cell) in self.pending.split_off(&first_unsent) {
                cell.finish(Err(CallError::NotSent(NotSent::Closed(reason.clone()))));
            }
        }
        for cell in std::mem::take(&mut self.pending).into_values() {
            cell.connection_lost(reason);
        }
        self.shared.slots.close();
        self.shared.closed.send_replace(Some(reason.clone()));
        self.ended = true;
    }
}

fn reason_of(kind: Kind, payload: &[u8]) -> Result<CallError, CloseReason> {
    let Some((code, text)) = decode_reason(payload) else {
        return Err(CloseReason::Protocol(format!("a {kind:?} frame without a reason")));
    };
    match (kind, Refusal::from_code(code)) {
        (Kind::Refused, Some(reason)) => Ok(CallError::Refused { reason, text }),
        (Kind::Refused, None) => {
            Err(CloseReason::Protocol(format!("unknown refusal code {code}: {text}")))
        }
        _ => Ok(CallError::Unknown(Unknown::Peer(text))),
    }
}

impl PayloadBudget for ClientRole {
    fn grow(&mut self, _: &Header, _: usize) -> bool {
        // Responses arrive one at a time, and this side asked for each of them.
        true
    }
}

impl Role for ClientRole {
    const READS_BEFORE_COMMIT: bool = true;
    const MAY_PAUSE: bool = false;
    const PING_AFTER_PERCENT: u32 = 100;

    fn frame(&mut self, frame: Frame, _: Instant) -> Result<(), CloseReason> {
        let Header { id, kind, .. } = frame.header;
        match (kind, &frame.body) {
            (Kind::Response | Kind::Refused | Kind::Unknown, _) => self.answer(frame),
            (Kind::GoAway, Body::Whole(payload)) => {
                self.goaway(id, payload);
                Ok(())
            }
            (Kind::GoAway, _) => Err(CloseReason::Protocol("no memory for a frame".to_owned())),
            _ => Err(CloseReason::Protocol(format!("unexpected {kind:?} frame from a server"))),
        }
    }

    fn commit(&mut self, frame: &mut OutFrame, now: Instant) -> bool {
        let Some(cell) = &frame.call else {
            return true;
        };
        if let Some(text) = self.shared.goaway.get() {
            cell.finish(Err(CallError::NotSent(NotSent::GoAway(text.clone()))));
            return false;
        }
        let Some(left) = cell.commit(now) else {
            return false;
        };
        self.shared.tally.sent.one();
        // Rounded up, so that the server does not give up before the client.
        frame.deadline_ms = u32::try_from(left.as_millis() + 1).unwrap_or(u32::MAX);
        frame.id = self.next_id;
        self.next_id += 1;
        self.pending.insert(frame.id, Arc::clone(cell));
        if self.pending.len() > self.sweep_at {
            // Abandoned calls that the server never answers must not fill the memory.
            self.pending.retain(|_, cell| !cell.is_over());
        }
        true
    }

    fn step(&mut self) -> Option<CloseReason> {
        let text = self.shared.goaway.get()?;
        self.is_idle().then(|| CloseReason::GoAway(text.clone()))
    }

    fn is_idle(&self) -> bool {
        self.pending.values().all(|cell| cell.is_over())
    }

    fn last_accepted(&self) -> u64 {
        0
    }

    fn traffic(&self) -> &Traffic {
        &self.shared.tally.traffic
    }

    fn explain(&self, reason: CloseReason) -> CloseReason {
        match (reason, self.shared.goaway.get()) {
            (CloseReason::PeerClosed, Some(text)) => CloseReason::GoAway(text.clone()),
            (reason, _) => reason,
        }
    }

    /// Stores the reason before callers can see that the connection ended.
    fn closing(&mut self, reason: &CloseReason) {
        use CloseReason::{Io, PeerClosed, Silent};
        if matches!(reason, PeerClosed | Io { .. } | Silent(_)) && self.is_idle() {
            self.shared.ended_idle.store(true, Ordering::Relaxed);
        }
    }

    fn ended(&mut self, reason: &CloseReason, first_unsent: Option<u64>, queued: Vec<OutFrame>) {
        for frame in queued {
            if let Some(cell) = frame.call {
                cell.connection_lost(reason);
            }
        }
        self.finish_all(reason, first_unsent);
    }
}

impl Drop for ClientRole {
    /// The runtime dropped the connection's task: end all calls, so that no caller waits forever.
    fn drop(&mut self) {
        if !self.ended {
            let queued = self.shared.outbox.close(CloseReason::Stopped);
            self.ended(&CloseReason::Stopped, None, queued);
        }
    }
}
