//! A queue of queries that wait for one of a few permits.
//!
//! A query that would get its permit too late is refused, and learns how long the queue takes. That
//! happens at once if the pace of the queue is known, and after a second otherwise.

use crate::service::refusal::refused;
use core::pin::pin;
use core::sync::atomic::Ordering::Relaxed;
use core::sync::atomic::{AtomicU32, AtomicU64};
use core::time::Duration;
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout_at};
use zepto_core::Refusal;
use zepto_rpc::HandlerError;

/// Interval between two estimates of the wait that is left. It is long enough for several queries
/// to end, so that the pace means something, and a refusal still comes early.
const ESTIMATE_EVERY: Duration = Duration::from_secs(1);
/// Longest time that a refusal names. Most of a queue that takes longer is refused, too, so it
/// becomes empty sooner than its pace says.
const COME_BACK_MAX: Duration = Duration::from_secs(60);

/// The permits, and the queries that wait for them, first come, first served.
pub struct Queue {
    permits: Arc<Semaphore>,
    /// The last ticket that a waiting query got.
    last: AtomicU64,
    /// The last ticket that got a permit.
    front: AtomicU64,
    /// Queries that got a permit after a wait.
    served: AtomicU64,
    /// Nanoseconds from one query to the next, as last measured; zero at the start of a queue.
    pace_ns: AtomicU64,
    waiting: AtomicU32,
}

/// Counts a query as waiting, however its wait ends.
struct Waiting<'a>(&'a AtomicU32);

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Relaxed);
    }
}

impl Queue {
    /// An empty queue for `permits` concurrent queries.
    pub fn new(permits: usize) -> Self {
        Self {
            permits: Arc::new(Semaphore::new(permits)),
            last: AtomicU64::new(0),
            front: AtomicU64::new(0),
            served: AtomicU64::new(0),
            pace_ns: AtomicU64::new(0),
            waiting: AtomicU32::new(0),
        }
    }

    /// The number of queries that wait.
    pub fn waiting(&self) -> u32 {
        self.waiting.load(Relaxed)
    }

    /// Waits for a permit, at most until `latest`.
    ///
    /// # Errors
    /// `Overloaded`, as soon as the pace of the queue shows that the time is too short.
    pub async fn enter(&self, latest: Instant) -> Result<OwnedSemaphorePermit, HandlerError> {
        if let Ok(permit) = Arc::clone(&self.permits).try_acquire_owned() {
            return Ok(permit);
        }
        let ahead = self.waiting.fetch_add(1, Relaxed);
        let _waiting = Waiting(&self.waiting);
        if ahead == 0 {
            self.pace_ns.store(0, Relaxed);
        }
        self.check_time(ahead, latest)?;
        let ticket = self.last.fetch_add(1, Relaxed) + 1;
        let begun = Instant::now();
        let served_before = self.served.load(Relaxed);
        let mut permit = pin!(Arc::clone(&self.permits).acquire_owned());
        loop {
            let until = latest.min(Instant::now() + ESTIMATE_EVERY);
            if let Ok(Ok(permit)) = timeout_at(until, &mut permit).await {
                self.front.fetch_max(ticket, Relaxed);
                self.served.fetch_add(1, Relaxed);
                return Ok(permit);
            }
            let served = (self.served.load(Relaxed) - served_before).max(1);
            self.pace_ns.store(begun.elapsed().as_nanos() as u64 / served, Relaxed);
            // Queries with earlier tickets may have given up, so cap by the number that wait.
            let earlier = ticket.saturating_sub(self.front.load(Relaxed));
            let ahead = earlier.min(self.waiting().into()).saturating_sub(1);
            self.check_time(ahead as u32, latest)?;
        }
    }

    /// Refuses a query behind `ahead` others if its turn would come too late.
    fn check_time(&self, ahead: u32, latest: Instant) -> Result<(), HandlerError> {
        let wait = Duration::from_nanos(self.pace_ns.load(Relaxed)) * ahead;
        if wait < latest.saturating_duration_since(Instant::now()) {
            return Ok(());
        }
        let seconds = wait.min(COME_BACK_MAX).as_secs().max(1);
        let text = format!("the node is busy with other queries; try again in {seconds} s");
        Err(refused(Refusal::Overloaded, &text))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::future::join_all;
    use tokio::time::sleep;

    #[tokio::test(start_paused = true)]
    async fn query_gets_its_turn_or_an_early_refusal() {
        let queue = Queue::new(1);
        let begun = Instant::now();
        // Each takes 101 ms, so half of them can begin in time.
        let outcomes = join_all((0..200).map(|_| async {
            let permit = queue.enter(begun + Duration::from_secs(10)).await;
            let waited_ms = begun.elapsed().as_millis();
            sleep(Duration::from_millis(101)).await;
            (permit.map(drop), waited_ms)
        }));
        let outcomes = outcomes.await;
        for (turn, outcome) in (0..).zip(&outcomes[..90]) {
            assert_eq!(*outcome, (Ok(()), 101 * turn));
        }
        assert!(outcomes[100..].iter().all(|(permit, ms)| permit.is_err() && *ms == 1_000));
        // The queue takes between 9 and 21 s, depending on how many have left it.
        let told = |seconds| {
            let text = format!("the node is busy with other queries; try again in {seconds} s");
            Err(refused(Refusal::Overloaded, &text))
        };
        assert!(outcomes[100..].iter().all(|(permit, _)| (9..=21).any(|s| *permit == told(s))));
        assert_eq!(queue.waiting(), 0);
    }

    #[tokio::test(start_paused = true)]
    async fn known_pace_refuses_at_once() {
        let queue = Queue::new(1);
        let begun = Instant::now();
        let _taken = queue.enter(begun).await.unwrap();
        let late = async {
            sleep(Duration::from_millis(2_500)).await;
            assert!(queue.enter(begun + Duration::from_secs(4)).await.is_err());
            begun.elapsed().as_millis()
        };
        let (_, refused_ms) = tokio::join!(queue.enter(begun + Duration::from_secs(9)), late);
        assert_eq!(refused_ms, 2_500);
    }

    #[tokio::test(start_paused = true)]
    async fn wait_ends_at_its_limit() {
        let queue = Queue::new(1);
        let latest = Instant::now() + Duration::from_millis(2_500);
        let _taken = queue.enter(latest).await.unwrap();
        assert!(queue.enter(latest).await.is_err());
        assert_eq!(Instant::now(), latest);
    }
}
