//! What callers may take of a gateway. The manual has the same numbers.

use core::time::Duration;
use std::sync::Arc;

use axum::http::StatusCode;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::problem::Problem;

/// The largest `--max-requests`. Each query may use several of Tokio's 512 blocking threads.
pub(super) const REQUESTS_MAX: i64 = 64;
/// Connections beyond one for each stream. Further ones wait in the kernel.
pub(super) const CONNECTIONS_MAX: usize = 1024;
/// Bytes of a request's head, which may have the position of a stream.
pub(super) const HEAD_BYTES_MAX: usize = 256 << 10;
/// Time for the handshake of TLS, and for the head of each request.
pub(super) const HEAD_WITHIN: Duration = Duration::from_secs(30);
/// Time after which a caller that takes no bytes loses its connection.
pub(super) const STALLED_AFTER: Duration = Duration::from_secs(60);
/// Time that a request waits for its turn.
pub(super) const TURN_WITHIN: Duration = Duration::from_secs(10);
/// The largest `count` of last ticks, which are in memory at once.
pub(super) const LAST_TICKS_MAX: u32 = 100_000;

/// Writes at a time. Each has its body and all its ticks in memory.
pub(super) const WRITES_MAX: u16 = 8;
/// Bytes of a body, as it is sent and once it is unpacked.
pub(super) const BODY_BYTES_MAX: usize = 32 << 20;
pub(super) const UNPACKED_BYTES_MAX: usize = 128 << 20;
pub(super) const BODY_TICKS_MAX: usize = 2_000_000;
/// Different measurements of a body. It is read once for each.
pub(super) const MEASUREMENTS_MAX: usize = 64;
/// Time for a body to arrive.
pub(super) const BODY_WITHIN: Duration = Duration::from_secs(60);
/// A pause of this length ends the wait for the rest of a refused body.
pub(super) const REFUSED_SILENT_FOR: Duration = Duration::from_secs(5);

/// Room for a number of things at a time.
pub(super) struct Slots {
    free: Arc<Semaphore>,
    all: usize,
    what: &'static str,
    /// The flag that sets their number, if there is one.
    flag: &'static str,
}

impl Slots {
    pub(super) fn new(all: u16, what: &'static str, flag: &'static str) -> Self {
        Self { free: Arc::new(Semaphore::new(all.into())), all: all.into(), what, flag }
    }

    pub(super) fn all(&self) -> usize {
        self.all
    }

    pub(super) fn used(&self) -> usize {
        self.all - self.free.available_permits()
    }

    /// Takes one, in the order of arrival.
    pub(super) async fn take(&self, within: Duration) -> Result<OwnedSemaphorePermit, Problem> {
        let taken = tokio::time::timeout(within, Arc::clone(&self.free).acquire_owned()).await;
        taken.ok().and_then(Result::ok).ok_or_else(|| {
            let Self { all, what, flag, .. } = self;
            let raise = if flag.is_empty() { String::new() } else { format!(", or raise {flag}") };
            let text = format!("the gateway has its limit of {all} {what}; try again later{raise}");
            Problem::new(StatusCode::SERVICE_UNAVAILABLE, text)
        })
    }
}
