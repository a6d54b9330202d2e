//! How the thread of a producer waits for the cluster: in a call, or in an event loop of its own.

use crate::producer::Producer;
use crate::producer::connect::Connector;
use crate::real::Real;
use core::time::Duration;
use std::io;
use std::os::fd::{AsFd, BorrowedFd};
use std::sync::Arc;
use zepto_core::env::Env;
use zepto_core::time::Nanos;
use zepto_transport::waiting::{Agent, IdlePolicy, Poller, Waiter};

/// Time for which a call yields its core before it sleeps: an acknowledgement over shared memory
/// takes less than a sleep does.
const YIELD_FOR: Duration = Duration::from_micros(50);

/// How a thread of the program waits for its lanes.
pub(crate) fn waiter() -> Waiter {
    Waiter::new(IdlePolicy { yielding: YIELD_FOR, park: Duration::MAX, ..IdlePolicy::default() })
}

/// The state of a producer's thread between its calls.
pub(crate) struct Waiting {
    pub env: Real,
    waiter: Waiter,
    /// Set once the program has the descriptor: each poll then prepares for a sleep.
    handed_out: Option<Arc<Poller>>,
    has_alarm: bool,
}

impl Waiting {
    pub fn new(env: Real) -> Self {
        Self { env, waiter: waiter(), handed_out: None, has_alarm: false }
    }

    /// Publishes and reads answers, without waiting.
    pub fn poll(&mut self, producer: &mut Producer<Connector>) -> u64 {
        producer.publish();
        let now = self.env.now();
        let Some(poller) = &self.handed_out else {
            report(producer.lanes().poller().and_then(|poller| poller.check(now)));
            return producer.poll(now);
        };
        report(poller.wait(Duration::ZERO).map(drop));
        let mut total = 0;
        loop {
            producer.set_parked(true);
            match producer.poll(now) {
                0 => break,
                work => total += work,
            }
        }
        producer.publish();
        poller.arm();
        let alarm = producer.sleep_max();
        if core::mem::replace(&mut self.has_alarm, alarm.is_some()) || self.has_alarm {
            report(poller.set_alarm(alarm));
        }
        total
    }

    /// The descriptor for the program's event loop.
    pub fn descriptor(&mut self, producer: &mut Producer<Connector>) -> io::Result<BorrowedFd<'_>> {
        let poller = producer.lanes().poller()?;
        // Nothing is prepared for a sleep until the next poll.
        poller.wake();
        Ok(Poller::as_fd(self.handed_out.insert(Arc::clone(poller))))
    }

    /// Sends and reads answers until `is_done` holds, or the time is over.
    pub fn until(
        &mut self,
        producer: &mut Producer<Connector>,
        within: Duration,
        is_done: impl FnMut(&mut Producer<Connector>) -> bool,
    ) {
        let env = self.env;
        let until = self.env.now().after(within);
        let mut call = Call { producer, env, until, is_done, is_over: false };
        self.waiter.restart();
        while !call.is_over {
            let poller = call.producer.lanes().poller().cloned();
            if poller.and_then(|poller| self.waiter.step(&mut call, &poller)).is_err() {
                // The process has no descriptor left.
                call.work(env.now());
                Real::pause(u32::MAX);
            }
        }
        self.handed_out.iter().for_each(|poller| poller.wake());
    }
}

fn report(result: io::Result<()>) {
    if let Err(error) = result {
        tracing::debug!(%error, "cannot watch the lanes of a producer");
    }
}

/// A call that waits.
struct Call<'a, F> {
    producer: &'a mut Producer<Connector>,
    env: Real,
    until: Nanos,
    is_done: F,
    is_over: bool,
}

impl<F: FnMut(&mut Producer<Connector>) -> bool> Agent for Call<'_, F> {
    fn now(&self) -> Nanos {
        self.env.now()
    }

    fn work(&mut self, now: Nanos) -> usize {
        self.producer.publish();
        let work = self.producer.poll(now) as usize;
        self.is_over = (self.is_done)(self.producer) || now >= self.until;
        work + usize::from(self.is_over)
    }

    fn set_parked(&mut self, is_parked: bool) {
        self.producer.set_parked(is_parked);
    }

    fn sleep_max(&self, now: Nanos) -> Duration {
        self.until.since(now).min(self.producer.sleep_max().unwrap_or(Duration::MAX))
    }
}
