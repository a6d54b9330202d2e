//! The share of the processor that long scans get.
//!
//! One scan runs on each core, and further ones wait in a queue. That leaves shards enough time
//! while they keep up. When they are behind and the queue is long, each scan is followed by a rest.

use super::queue::Queue;
use core::time::Duration;
use std::sync::Arc;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep};
use zepto_protocol::message::PartialResult;
use zepto_rpc::HandlerError;

/// Up to this many scans wait without throttling, so that a few users never notice it.
const UNTHROTTLED_MAX: u32 = 8;
/// A rest takes this many times as long as the work before it, which leaves scans 2 % of each core.
/// Producers that wait need nearly all of it; the remainder keeps the queue moving.
const REST_PER_WORK: u32 = 49;
/// Poll interval while throttled. The shards publish their state as often.
const POLL_EVERY: Duration = Duration::from_millis(50);
/// Measured time for two nodes to encode and send one tick or bar. It counts as work of the scan,
/// because a large page takes longer to send than to read.
const SEND_ROW: Duration = Duration::from_nanos(800);

/// Runs long scans.
pub struct Scans {
    queue: Queue,
    is_behind: Box<dyn Fn() -> bool + Send + Sync>,
}

impl Scans {
    /// `is_behind` tells whether the shards need the processor.
    pub fn new(cores: usize, is_behind: impl Fn() -> bool + Send + Sync + 'static) -> Arc<Self> {
        Arc::new(Self { queue: Queue::new(cores), is_behind: Box::new(is_behind) })
    }

    /// Runs a scan on a thread that may block, if its turn comes before `latest`. `sending` is the
    /// time that its answer takes to send.
    pub async fn run<T: Send + 'static>(
        self: &Arc<Self>,
        latest: Instant,
        scan: impl FnOnce() -> Result<T, HandlerError> + Send + 'static,
        sending: fn(&T) -> Duration,
    ) -> Result<T, HandlerError> {
        let permit = self.queue.enter(latest).await?;
        let scans = Arc::clone(self);
        let scanned = spawn_blocking(move || {
            let begun = Instant::now();
            let part = scan();
            let work = begun.elapsed() + part.as_ref().map_or(Duration::ZERO, sending);
            // The answer leaves at once. Only the next scan waits.
            tokio::spawn(async move {
                scans.rest(work).await;
                drop(permit);
            });
            part
        });
        scanned.await.map_err(|error| HandlerError::Unknown(error.to_string()))?
    }

    async fn rest(&self, work: Duration) {
        let until = Instant::now() + work * REST_PER_WORK;
        while Instant::now() < until && self.queue.waiting() > UNTHROTTLED_MAX && (self.is_behind)()
        {
            sleep(POLL_EVERY.min(until - Instant::now())).await;
        }
    }
}

/// The time to send a part of a query.
pub fn sending_part(part: &PartialResult) -> Duration {
    match part {
        PartialResult::Range { ticks, .. } => SEND_ROW * ticks.len() as u32,
        PartialResult::Bars { bars, .. } => SEND_ROW * bars.len() as u32,
        _ => Duration::ZERO,
    }
}

/// The time to send an encoded answer: a nanosecond for each byte.
pub fn sending_bytes(answer: &impl AsRef<[u8]>) -> Duration {
    Duration::from_nanos(answer.as_ref().len() as u64)
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::future::join_all;

    /// The time in which scans for a page of 10,000 ticks are answered.
    async fn answered_after(scans_at_once: u32, is_behind: bool) -> Duration {
        let scans = Scans::new(1, move || is_behind);
        let begun = Instant::now();
        let page = || Ok(PartialResult::Range { ticks: vec![[0; 8]; 10_000], next: None });
        let latest = begun + Duration::from_secs(60);
        let pages =
            join_all((0..scans_at_once).map(|_| scans.run(latest, page, sending_part))).await;
        assert!(pages.iter().all(Result::is_ok));
        begun.elapsed()
    }

    #[tokio::test(start_paused = true)]
    async fn scans_rest_only_in_a_crowd_while_shards_are_behind() {
        let rest = SEND_ROW * 10_000 * REST_PER_WORK;
        assert_eq!(answered_after(UNTHROTTLED_MAX + 11, true).await, 10 * rest);
        assert_eq!(answered_after(UNTHROTTLED_MAX + 11, false).await, Duration::ZERO);
        assert_eq!(answered_after(UNTHROTTLED_MAX + 1, true).await, Duration::ZERO);
    }
}
