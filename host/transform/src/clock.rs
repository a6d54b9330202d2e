//! Decides how far event time has got, from the times at which ticks arrive.
//!
//! It follows the ticks, so it also works for those of last year. A tick's time counts as reached
//! once the wait has passed since it arrived. While no tick waits, event time goes on at the speed
//! of the wall clock. An earlier tick does not set it back.

use core::time::Duration;
use std::collections::VecDeque;

/// The latest event time among ticks that have arrived together.
#[derive(Clone, Copy, Debug)]
struct Arrival {
    /// When its wait ends.
    until: Duration,
    time_ns: u64,
}

/// Its own time passes only in [`Self::pass`], so the caller can leave out stalls and outages.
#[derive(Debug)]
pub(crate) struct Clock {
    wait: Duration,
    now: Duration,
    waiting: VecDeque<Arrival>,
    /// The arrival from which time goes on.
    last: Option<Arrival>,
}

impl Clock {
    pub fn new(wait: Duration) -> Self {
        Self { wait, now: Duration::ZERO, waiting: VecDeque::new(), last: None }
    }

    /// Notes that ticks up to an event time have arrived.
    pub fn arrive(&mut self, time_ns: u64) {
        let until = self.now + self.wait;
        match self.waiting.back_mut() {
            Some(last) if last.until == until => last.time_ns = last.time_ns.max(time_ns),
            _ => self.waiting.push_back(Arrival { until, time_ns }),
        }
    }

    /// Lets time pass.
    pub fn pass(&mut self, time: Duration) {
        self.now += time;
    }

    /// Ends the waits that are over, and returns the latest event time among them.
    pub fn end_waits(&mut self) -> Option<u64> {
        let mut latest = None;
        while let Some(arrival) = self.waiting.pop_front_if(|it| it.until <= self.now) {
            latest = latest.max(Some(arrival.time_ns));
            if self.last.is_none_or(|it| it.time_ns <= arrival.time_ns) {
                self.last = Some(arrival);
            }
        }
        latest
    }

    /// The event time that is reached; 0 before any.
    pub fn reached_ns(&self) -> u64 {
        let Some(Arrival { until, time_ns }) = self.last else { return 0 };
        let silence = if self.waiting.is_empty() { self.now - until } else { Duration::ZERO };
        time_ns.saturating_add(silence.as_nanos() as u64)
    }

    /// The time until a wait ends or an alarm is reached, if no tick arrives.
    pub fn until_next(&self, alarm_ns: Option<u64>) -> Option<Duration> {
        let left_ns = self.last.and(alarm_ns).map(|it| it.saturating_sub(self.reached_ns()));
        match self.waiting.front() {
            _ if left_ns == Some(0) => Some(Duration::ZERO),
            Some(next) => Some(next.until.saturating_sub(self.now)),
            None => left_ns.map(Duration::from_nanos),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn ns(count: u64) -> Duration {
        Duration::from_nanos(count)
    }

    #[test]
    fn time_follows_ticks_after_the_wait_and_goes_on_in_silence() {
        let mut clock = Clock::new(ns(10));
        clock.arrive(1000);
        clock.pass(ns(4));
        clock.arrive(1001);
        assert_eq!((clock.end_waits(), clock.reached_ns()), (None, 0));
        assert_eq!(clock.until_next(Some(1)), Some(ns(6)));
        clock.pass(ns(9));
        assert_eq!((clock.end_waits(), clock.reached_ns()), (Some(1000), 1000));
        clock.pass(ns(51));
        assert_eq!((clock.end_waits(), clock.reached_ns()), (Some(1001), 1051));
        assert_eq!(clock.until_next(Some(1060)), Some(ns(9)));
        assert_eq!(clock.until_next(None), None);
    }

    #[test]
    fn earlier_tick_does_not_set_time_back() {
        let mut clock = Clock::new(ns(10));
        for (time_ns, reached_ns) in [(500, 500), (5, 510)] {
            clock.arrive(time_ns);
            clock.pass(ns(10));
            assert_eq!((clock.end_waits(), clock.reached_ns()), (Some(time_ns), reached_ns));
        }
    }
}
