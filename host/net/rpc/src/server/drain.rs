//! What a stopping server waits for, and its report.
//!
//! A server stops in five phases (see [`crate::server`]): refuse connections, refuse requests,
//! finish, report, close. Requests that do not finish in time are answered as unknown.

use std::fmt;
use std::sync::atomic::{AtomicUsize, Ordering, fence};
use std::time::Duration;

use tokio::sync::Notify;

/// Requests in flight of a server.
#[derive(Debug, Default)]
pub(crate) struct Load {
    arrivals: AtomicUsize,
    requests: AtomicUsize,
    reached_zero: Notify,
}

/// A request that is about to be admitted or refused.
#[must_use]
pub(crate) struct Arrival<'a>(&'a Load);

impl Drop for Arrival<'_> {
    fn drop(&mut self) {
        if self.0.arrivals.fetch_sub(1, Ordering::AcqRel) == 1 {
            self.0.reached_zero.notify_waiters();
        }
    }
}

impl Load {
    /// Counts an arrival. Call it before reading the stage, and keep the result until the request
    /// has begun: then either it finds the server draining, or the server waits for it.
    pub(crate) fn arrival(&self) -> Arrival<'_> {
        self.arrivals.fetch_add(1, Ordering::AcqRel);
        // With the fence in `idle`: at least one side sees what the other has written before.
        fence(Ordering::SeqCst);
        Arrival(self)
    }

    pub(crate) fn request_began(&self) {
        self.requests.fetch_add(1, Ordering::AcqRel);
    }

    pub(crate) fn request_ended(&self) {
        if self.requests.fetch_sub(1, Ordering::AcqRel) == 1 {
            self.reached_zero.notify_waiters();
        }
    }

    pub(crate) fn requests(&self) -> usize {
        self.requests.load(Ordering::Acquire)
    }

    /// Waits until no request is in flight. Raise the stage before.
    pub(crate) async fn idle(&self) {
        // See `arrival`.
        fence(Ordering::SeqCst);
        loop {
            let reached_zero = self.reached_zero.notified();
            tokio::pin!(reached_zero);
            // Registered before the check, so that a change in between is not missed.
            reached_zero.as_mut().enable();
            // Arrivals are read first, because they turn into requests.
            let is_decided = self.arrivals.load(Ordering::Acquire) == 0;
            if is_decided && self.requests() == 0 {
                return;
            }
            reached_zero.await;
        }
    }
}

/// How a server stopped.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DrainReport {
    /// Connections when the drain began.
    pub connections: usize,
    /// Requests in flight when the drain began.
    pub in_flight: usize,
    /// Connections refused while draining.
    pub refused_connections: usize,
    /// Requests that did not finish in time; their callers got an unknown outcome.
    pub left: usize,
    /// Age of the oldest unfinished request.
    pub oldest_left: Option<Duration>,
    /// Connections that were cut off because their peers did not close them.
    pub cut_off: usize,
    /// Time from the stop signal to the end.
    pub took: Duration,
}

impl DrainReport {
    /// True when all accepted requests finished.
    pub fn is_complete(&self) -> bool {
        self.left == 0
    }
}

impl fmt::Display for DrainReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let took_ms = self.took.as_millis();
        write!(f, "drained {} connections in {took_ms} ms", self.connections)?;
        if let Some(oldest) = self.oldest_left {
            write!(f, ", {} requests unfinished, oldest {} ms", self.left, oldest.as_millis())?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::pin::pin;
    use std::task::{Context, Waker};

    #[test]
    fn drain_waits_for_a_request_from_its_arrival() {
        let load = Load::default();
        let mut idle = pin!(load.idle());
        let mut is_idle = || idle.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_ready();
        let admitted = load.arrival();
        let refused = load.arrival();
        assert!(!is_idle(), "nothing is decided");
        load.request_began();
        drop(admitted);
        assert!(!is_idle(), "one is in flight");
        load.request_ended();
        assert!(!is_idle(), "the other is not decided");
        drop(refused);
        assert!(is_idle());
    }
}
