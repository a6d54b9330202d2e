//! How a thread that owns lanes waits for work: every hand-over wakes it.
//!
//! A [`Poller`] is what the thread sleeps on: its [`Wakeup`], and the sockets of its lanes. A
//! [`Waiter`] runs the rounds of an [`Agent`], and rests between them as its [`IdlePolicy`] says.

mod idle;
mod poller;
mod wakeup;

pub use idle::IdlePolicy;
pub use poller::{Carries, Poller, Watched};
pub use wakeup::Wakeup;

use core::time::Duration;
use idle::{Idle, Rest};
use std::io;
use zepto_core::time::Nanos;

/// Work on lanes that one thread does in rounds.
pub trait Agent {
    /// The monotonic clock.
    fn now(&self) -> Nanos;

    /// Does a round of work; returns how much. Zero means that another round would find nothing
    /// until someone hands something over, or [`Agent::sleep_max`] has passed.
    fn work(&mut self, now: Nanos) -> usize;

    /// Shows the other ends of all lanes whether the agent sleeps.
    fn set_parked(&mut self, is_parked: bool);

    /// The time until the next thing that nobody wakes the agent for.
    fn sleep_max(&self, now: Nanos) -> Duration;

    /// Called after a sleep that nobody ended, while the agent is still parked. Returns its work.
    fn overslept(&mut self) -> usize {
        0
    }
}

/// Runs the rounds of an agent, and rests while there is no work.
#[derive(Debug)]
pub struct Waiter {
    idle: Idle,
    /// The last step ended with a sleep, so the poller is up to date.
    has_slept: bool,
}

impl Waiter {
    /// A waiter that has just had work.
    pub fn new(policy: IdlePolicy) -> Self {
        Self { idle: Idle::new(policy), has_slept: false }
    }

    /// Begins to wait for an answer to something that the thread did outside of its rounds.
    pub fn restart(&mut self) {
        self.idle.restart();
        self.has_slept = false;
    }

    /// Does a round, and rests once if it found no work.
    ///
    /// # Errors
    /// The system cannot wait.
    #[inline]
    pub fn step(&mut self, agent: &mut impl Agent, poller: &Poller) -> io::Result<()> {
        let now = agent.now();
        if !core::mem::take(&mut self.has_slept) {
            poller.check(now)?;
        }
        match self.idle.after(agent.work(now), now) {
            Rest::None => {}
            Rest::Spin => core::hint::spin_loop(),
            Rest::Yield => std::thread::yield_now(),
            Rest::Park => {
                agent.set_parked(true);
                let work = self.sleep(agent, poller, now);
                agent.set_parked(false);
                if work? > 0 {
                    self.idle.restart();
                }
            }
        }
        Ok(())
    }

    fn sleep(&mut self, agent: &mut impl Agent, poller: &Poller, now: Nanos) -> io::Result<usize> {
        // This round finds what was published before the other ends saw the agent park.
        let late = agent.work(now);
        if late > 0 {
            return Ok(late);
        }
        self.has_slept = true;
        let is_woken = poller.wait(agent.sleep_max(now).min(self.idle.policy().park))?;
        Ok(if is_woken { 0 } else { agent.overslept() })
    }
}
