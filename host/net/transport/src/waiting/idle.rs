//! Decides what a thread does while it has no work: spin, yield its core, or sleep.
//!
//! A thread that spins answers fastest, but keeps others from its core. Yielding lets them run. It
//! is cheap among threads that yield or sleep soon. Beside one that computes, a yield costs a whole
//! time slice, and no wakeup shortens that: so after one slow yield, the thread sleeps instead.

use core::time::Duration;
use zepto_core::time::Nanos;

/// A yield that takes longer gave the core to a thread that keeps it.
const YIELD_TIME_MAX: Duration = Duration::from_micros(500);
/// Time after a slow yield in which the thread does not yield. It grows fourfold up to the longest
/// while yields stay slow, because each attempt delays ticks. So a short disturbance is soon over.
const CROWDED_FOR: Duration = Duration::from_millis(25);
const CROWDED_FOR_MAX: Duration = Duration::from_secs(10);

/// How long a thread without work does what, in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct IdlePolicy {
    /// It keeps its core.
    pub spin: Duration,
    /// It yields its core between two rounds, as long as that is cheap.
    pub yielding: Duration,
    /// Its longest sleep.
    pub park: Duration,
}

impl Default for IdlePolicy {
    fn default() -> Self {
        let us = Duration::from_micros;
        Self { spin: us(1), yielding: us(2000), park: us(100_000) }
    }
}

/// What the thread does next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Rest {
    /// Continue at once.
    None,
    /// Pause the processor once.
    Spin,
    /// Yield the core once.
    Yield,
    /// Announce the sleep, look for work once more, and sleep.
    Park,
}

/// Follows the rounds of one thread.
#[derive(Debug)]
pub(super) struct Idle {
    policy: IdlePolicy,
    /// The first round without work.
    since: Option<Nanos>,
    /// The round before the yield that is under way.
    yielded: Option<Nanos>,
    /// After a slow yield, the thread does not yield until this time.
    crowded_until: Nanos,
    /// The length of that period, from which the next one grows.
    crowded_for: Duration,
}

impl Idle {
    pub fn new(policy: IdlePolicy) -> Self {
        Self {
            policy,
            since: None,
            yielded: None,
            crowded_until: Nanos(0),
            crowded_for: Duration::ZERO,
        }
    }

    pub fn policy(&self) -> &IdlePolicy {
        &self.policy
    }

    pub fn restart(&mut self) {
        self.since = None;
        self.yielded = None;
    }

    /// Decides after a round that began at `now` and did `work`.
    #[inline]
    pub fn after(&mut self, work: usize, now: Nanos) -> Rest {
        if let Some(began) = self.yielded.take().filter(|at| now.since(*at) > YIELD_TIME_MAX) {
            let is_again = began.since(self.crowded_until) < CROWDED_FOR;
            let time = if is_again { self.crowded_for * 4 } else { Duration::ZERO };
            self.crowded_for = time.clamp(CROWDED_FOR, CROWDED_FOR_MAX);
            self.crowded_until = now.after(self.crowded_for);
        }
        if work > 0 {
            self.since = None;
            return Rest::None;
        }
        let idle = now.since(*self.since.get_or_insert(now));
        match idle.checked_sub(self.policy.spin) {
            None => Rest::Spin,
            Some(time) if time < self.policy.yielding && now >= self.crowded_until => {
                self.yielded = Some(now);
                Rest::Yield
            }
            Some(_) => Rest::Park,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Rest::{Park, Spin, Yield};
    use super::*;

    fn idle() -> Idle {
        let us = Duration::from_micros;
        Idle::new(IdlePolicy { spin: us(2), yielding: us(50), park: us(1000) })
    }

    /// The decisions after rounds without work, at these microseconds.
    fn rests<const N: usize>(idle: &mut Idle, times: [u64; N]) -> [Rest; N] {
        times.map(|us| idle.after(0, Nanos(us * 1000)))
    }

    /// Whether the thread yields when it becomes idle at this millisecond. The yield is slow.
    fn yields_slowly(idle: &mut Idle, ms: u64) -> bool {
        idle.restart();
        rests(idle, [0, 2, 1500].map(|us| ms * 1000 + us))[1] == Yield
    }

    #[test]
    fn idle_thread_spins_yields_parks() {
        let mut idle = idle();
        let expected = [Spin, Spin, Yield, Yield, Park, Park];
        assert_eq!(rests(&mut idle, [0, 1, 2, 51, 52, 900]), expected);
        assert_eq!(idle.after(5, Nanos(901_000)), Rest::None);
        assert_eq!(rests(&mut idle, [902, 904]), [Spin, Yield]);
    }

    #[test]
    fn thread_stops_yielding_beside_one_that_computes() {
        let mut idle = idle();
        let attempts = (0..60_000).step_by(2).filter(|ms| yields_slowly(&mut idle, *ms));
        let attempts: Vec<u64> = attempts.collect();
        assert_eq!(attempts[..4], [0, 28, 130, 532]);
        assert!(attempts.len() < 15, "{attempts:?}");
        assert!(yields_slowly(&mut idle, 100_000));
        assert!(yields_slowly(&mut idle, 100_028), "a slow yield much later starts afresh");
    }

    #[test]
    fn thread_with_its_own_core_only_spins() {
        let mut idle = Idle::new(IdlePolicy { spin: Duration::MAX, ..IdlePolicy::default() });
        assert_eq!(rests(&mut idle, [0, u64::MAX / 1000]), [Spin, Spin]);
    }
}
