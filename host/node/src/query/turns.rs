//! Clients that share a summary get it one after the other while ticks arrive.
//!
//! A thousand large answers at the same moment take the processor and the network from ticks.

use core::time::Duration;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep, timeout_at};

/// Bytes of shared answers per second, unless the clients would wait too long.
const BYTES_PER_S: f64 = 5e6;
/// Longest turn, so that a few clients with large answers hardly wait.
const TURN_MAX: Duration = Duration::from_millis(50);
/// Longest wait for a turn.
const WAIT_MAX: Duration = Duration::from_secs(10);

/// The queue of clients whose answer is ready.
pub struct Turns {
    takes_ticks: Box<dyn Fn() -> bool + Send + Sync>,
    /// Held by a client during its turn.
    turn: Mutex<()>,
}

impl Turns {
    /// An empty queue. Clients wait only while `takes_ticks` returns true.
    pub fn new(takes_ticks: impl Fn() -> bool + Send + Sync + 'static) -> Self {
        Self { takes_ticks: Box::new(takes_ticks), turn: Mutex::default() }
    }

    /// Whether no client waits.
    pub fn is_empty(&self) -> bool {
        self.turn.try_lock().is_ok()
    }

    /// Waits until the clients that are in the queue now have had their turns.
    pub async fn pass(&self) {
        drop(self.turn.lock().await);
    }

    /// Waits for the turn of an answer of so many bytes, at most until `latest`. `waiting` counts
    /// the clients that still wait for the same answer.
    pub async fn wait(&self, bytes: usize, waiting: impl Fn() -> usize, latest: Instant) {
        let latest = latest.min(Instant::now() + WAIT_MAX);
        let Ok(_turn) = timeout_at(latest, self.turn.lock()).await else { return };
        if (self.takes_ticks)() {
            let share = latest.saturating_duration_since(Instant::now()) / waiting().max(1) as u32;
            let turn = Duration::from_secs_f64(bytes as f64 / BYTES_PER_S);
            sleep(turn.min(share).min(TURN_MAX)).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use core::cell::Cell;
    use futures_util::future::join_all;

    /// The milliseconds after which the first, the middle and the last of 100 clients are served.
    async fn served(takes_ticks: bool, within_ms: u64) -> [u128; 3] {
        let (begun, waiting) = (Instant::now(), Cell::new(100));
        let turns = Turns::new(move || takes_ticks);
        let times = join_all((0..100).map(|_| async {
            turns.wait(50_000, || waiting.get(), begun + Duration::from_millis(within_ms)).await;
            waiting.set(waiting.get() - 1);
            begun.elapsed().as_millis()
        }));
        let times = times.await;
        [times[0], times[49], times[99]]
    }

    #[tokio::test(start_paused = true)]
    async fn answers_leave_in_turn_while_ticks_arrive() {
        assert_eq!(served(true, 5_000).await, [10, 500, 1_000]);
        assert_eq!(served(true, 200).await, [2, 100, 200], "turns shrink to meet the deadline");
        assert_eq!(served(false, 5_000).await, [0; 3]);
    }
}
