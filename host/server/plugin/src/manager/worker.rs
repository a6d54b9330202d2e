//! The thread of one instance. It does one job at a time, and the manager never waits for it
//! without a deadline. A native plugin that hangs blocks only this thread.

use crate::error::LoadError;
use crate::instance::Fault;
use crate::runner::{Delivered, Delivery, Opening, Runner, Tally};
use core::time::Duration;
use std::sync::Arc;
use tokio::sync::{mpsc, oneshot};

/// Starts a thread with a name. Only the node crate starts threads, so it provides this function.
pub type Spawn = Arc<dyn Fn(String, Box<dyn FnOnce() + Send>) -> std::io::Result<()> + Send + Sync>;

/// A job for the thread.
pub(super) enum Job {
    /// Open the instance.
    Open(Opening, oneshot::Sender<Result<Delivered, LoadError>>),
    /// Deliver an event.
    Deliver(Delivery, oneshot::Sender<Result<Delivered, Fault>>),
    /// Forget a question whose reply is no longer expected.
    ForgetQuestion(u64),
    /// Forget all timers, requests and sockets.
    ForgetAll,
    /// Report the counters.
    Tally(oneshot::Sender<Tally>),
    /// Close the instance.
    Close(Duration, oneshot::Sender<()>),
}

/// Jobs that may wait for one thread: the manager waits for each, except when it forgets questions.
const JOBS_MAX: usize = 256;

/// Starts the thread of an instance.
pub(super) fn start(
    spawn: &Spawn,
    name: &str,
    runner: Runner,
) -> std::io::Result<mpsc::Sender<Job>> {
    let (sender, jobs) = mpsc::channel(JOBS_MAX);
    spawn(format!("zp-{name}"), Box::new(move || run(runner, jobs)))?;
    Ok(sender)
}

/// Runs jobs until the instance is closed or the manager is gone.
fn run(mut runner: Runner, mut jobs: mpsc::Receiver<Job>) {
    while let Some(job) = jobs.blocking_recv() {
        // The receiver of a reply may be gone.
        match job {
            Job::Open(opening, reply) => drop(reply.send(runner.open(&opening))),
            Job::Deliver(delivery, reply) => drop(reply.send(runner.deliver(&delivery))),
            Job::ForgetQuestion(token) => runner.forget_question(token),
            Job::ForgetAll => runner.forget_all(),
            Job::Tally(reply) => drop(reply.send(runner.tally())),
            Job::Close(within, reply) => {
                runner.close(within);
                let _gone = reply.send(());
                return;
            }
        }
    }
}
