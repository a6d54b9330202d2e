//! One call of a client, from the queue to its outcome.
//!
//! A call ends exactly once: answered, refused, not sent, or unknown. [`CallCell::commit`]
//! separates the last two. Before it, the frame can be withdrawn, and the call was not executed.
//! After it, only the peer knows. A response that arrives after the caller gave up is dropped.

use std::sync::{Mutex, MutexGuard};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use thiserror::Error;
use tokio::time::Instant;
use zepto_abi::Refusal;
use zepto_core::lock::Lock;

use crate::connection::close::CloseReason;
use crate::hello::HelloRefusal;

/// Why a call has no response.
#[derive(Clone, Debug, Error, PartialEq, Eq)]
#[non_exhaustive]
pub enum CallError {
    /// No peer accepted the request, so it was not executed. Safe to retry.
    #[error("not sent: {0}")]
    NotSent(NotSent),
    /// The peer did not execute the request. Whether to retry depends on the reason.
    #[error("refused: {reason}: {text}")]
    Refused {
        /// The reason.
        reason: Refusal,
        /// A readable explanation.
        text: String,
    },
    /// The request may have been executed. Retry it only if executing it twice is harmless.
    #[error("outcome unknown: {0}")]
    Unknown(Unknown),
}

/// Why a call was not sent. It was not executed.
#[derive(Clone, Debug, Error, PartialEq, Eq)]
#[non_exhaustive]
pub enum NotSent {
    /// The payload exceeds the limit. A retry fails, too; send less.
    #[error("the payload has {bytes} bytes, more than the {bytes_max} allowed")]
    TooLong {
        /// Its size in bytes.
        bytes: usize,
        /// The limit in bytes.
        bytes_max: usize,
    },
    /// The limit of requests or bytes in flight was reached until the deadline.
    #[error("too many requests or bytes were in flight until the deadline")]
    Busy,
    /// The deadline passed before the frame was committed to the socket.
    #[error("the deadline passed before the request was sent")]
    Deadline,
    /// The peer accepts no more requests on this connection; use another one.
    #[error("the peer accepts no more requests: {0}")]
    GoAway(String),
    /// The connection ended before the frame was committed; use another one.
    #[error("the connection is closed: {0}")]
    Closed(CloseReason),
    /// No connection could be made.
    #[error("no connection to {address}: {text}")]
    Unreachable {
        /// The peer.
        address: String,
        /// What happened.
        text: String,
    },
    /// One side refused the other.
    #[error("{text}")]
    Unwelcome {
        /// The peer.
        address: String,
        /// The reason.
        reason: HelloRefusal,
        /// A readable explanation, which names the peer.
        text: String,
    },
}

/// Why the outcome of a call is unknown.
#[derive(Clone, Debug, Error, PartialEq, Eq)]
#[non_exhaustive]
pub enum Unknown {
    /// No answer before the deadline.
    #[error("no answer before the deadline")]
    Deadline,
    /// The connection ended after the frame was committed.
    #[error("the connection ended: {0}")]
    ConnectionLost(CloseReason),
    /// The peer does not know the outcome either.
    #[error("the peer reported: {0}")]
    Peer(String),
}

/// The result of a call.
pub(crate) type Outcome = Result<Vec<u8>, CallError>;

#[derive(Debug)]
enum Stage {
    Queued,
    Committed,
    Done(Outcome),
    /// The outcome was taken, or the caller gave up.
    Over,
}

#[derive(Debug)]
struct State {
    stage: Stage,
    waker: Option<Waker>,
}

/// The state of a call, shared by its caller and the connection's task.
#[derive(Debug)]
pub(crate) struct CallCell {
    deadline: Instant,
    state: Mutex<State>,
}

impl CallCell {
    pub(crate) fn new(deadline: Instant) -> CallCell {
        CallCell { deadline, state: Mutex::new(State { stage: Stage::Queued, waker: None }) }
    }

    /// Called before the frame is written. Returns the time left until the deadline, or `None` if
    /// the frame must not be sent.
    pub(crate) fn commit(&self, now: Instant) -> Option<Duration> {
        let mut state = self.state.locked();
        if !matches!(state.stage, Stage::Queued) {
            return None;
        }
        let left = self.deadline.saturating_duration_since(now);
        if left.is_zero() {
            self.set(state, Err(CallError::NotSent(NotSent::Deadline)));
            return None;
        }
        state.stage = Stage::Committed;
        Some(left)
    }

    /// Sets the outcome, unless the call already has one or its caller gave up.
    pub(crate) fn finish(&self, outcome: Outcome) {
        let state = self.state.locked();
        if matches!(state.stage, Stage::Queued | Stage::Committed) {
            self.set(state, outcome);
        }
    }

    /// The connection ended: a queued call was not sent, a committed call is unknown.
    pub(crate) fn connection_lost(&self, reason: &CloseReason) {
        let state = self.state.locked();
        let error = match state.stage {
            Stage::Queued => CallError::NotSent(NotSent::Closed(reason.clone())),
            Stage::Committed => CallError::Unknown(Unknown::ConnectionLost(reason.clone())),
            Stage::Done(_) | Stage::Over => return,
        };
        self.set(state, Err(error));
    }

    /// The caller stops waiting. Returns the outcome as of now.
    pub(crate) fn give_up(&self) -> Outcome {
        let mut state = self.state.locked();
        match std::mem::replace(&mut state.stage, Stage::Over) {
            Stage::Queued => Err(CallError::NotSent(NotSent::Deadline)),
            Stage::Committed | Stage::Over => Err(CallError::Unknown(Unknown::Deadline)),
            Stage::Done(outcome) => outcome,
        }
    }

    /// True when no caller waits for the outcome.
    pub(crate) fn is_over(&self) -> bool {
        matches!(self.state.locked().stage, Stage::Over)
    }

    pub(crate) fn poll(&self, cx: &mut Context<'_>) -> Poll<Outcome> {
        let mut state = self.state.locked();
        match std::mem::replace(&mut state.stage, Stage::Over) {
            Stage::Done(outcome) => Poll::Ready(outcome),
            stage => {
                state.stage = stage;
                if !state.waker.as_ref().is_some_and(|waker| waker.will_wake(cx.waker())) {
                    state.waker = Some(cx.waker().clone());
                }
                Poll::Pending
            }
        }
    }

    fn set(&self, mut state: MutexGuard<'_, State>, outcome: Outcome) {
        state.stage = Stage::Done(outcome);
        let waker = state.waker.take();
        drop(state);
        if let Some(waker) = waker {
            waker.wake();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cell(ms: u64) -> (CallCell, Instant) {
        let now = Instant::now();
        (CallCell::new(now + Duration::from_millis(ms)), now)
    }

    #[test]
    fn abandoned_queued_call_is_not_committed() {
        let (cell, now) = cell(10);
        assert_eq!(cell.give_up(), Err(CallError::NotSent(NotSent::Deadline)));
        assert_eq!(cell.commit(now), None);
    }

    /// A late response is dropped.
    #[test]
    fn abandoned_committed_call_is_unknown() {
        let (cell, now) = cell(10);
        assert!(cell.commit(now).is_some());
        assert_eq!(cell.give_up(), Err(CallError::Unknown(Unknown::Deadline)));
        cell.finish(Ok(vec![1]));
        assert!(cell.is_over());
    }

    #[test]
    fn expired_call_is_not_committed() {
        let (cell, now) = cell(10);
        assert_eq!(cell.commit(now + Duration::from_millis(10)), None);
        assert_eq!(cell.give_up(), Err(CallError::NotSent(NotSent::Deadline)));
    }

    /// A queued call was not sent; a committed call is unknown.
    #[test]
    fn lost_connection_ends_all_calls() {
        let (queued, now) = cell(10);
        let (committed, _) = cell(10);
        assert!(committed.commit(now).is_some());
        queued.connection_lost(&CloseReason::PeerClosed);
        committed.connection_lost(&CloseReason::PeerClosed);
        assert!(matches!(queued.give_up(), Err(CallError::NotSent(NotSent::Closed(_)))));
        assert!(matches!(committed.give_up(), Err(CallError::Unknown(_))));
    }
}
