//! The threads and tasks of a node, which end together.
//!
//! Dropping [`Tasks`] tells all of them to stop and does not wait; [`Tasks::end`] waits.

use crate::log::Log;
use crate::shards::ShardThreads;
use crate::start_error::StartError;
use futures_util::FutureExt as _;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{JoinHandle, Thread};
use tokio::sync::watch;
use tokio::task::JoinSet;
use zepto_transport::Wakeup;

/// Ends the node because a part of it has failed.
#[derive(Clone, Debug, Default)]
pub struct NodeFailure {
    /// Ends the loops of all threads.
    stop: Arc<AtomicBool>,
    why: watch::Sender<Option<String>>,
}

impl NodeFailure {
    /// Ends the node, and its heartbeats at once, so that other members take over while it stops.
    pub fn end_node(&self, why: String) {
        self.stop.store(true, Ordering::Release);
        self.leave(why);
    }

    /// Ends the node once other nodes have taken over its partitions: all its parts still work.
    pub fn leave(&self, why: String) {
        self.why.send_replace(Some(why));
    }

    /// Whether parts of the node have ended, so that it cannot hand over its partitions.
    pub fn is_broken(&self) -> bool {
        self.stop.load(Ordering::Acquire)
    }

    /// Waits until the node has failed, and returns why.
    pub async fn reason(&self) -> String {
        let mut failed = self.why.subscribe();
        let why = failed.wait_for(Option::is_some).await.map(|why| why.clone());
        why.ok().flatten().unwrap_or_default()
    }

    /// A channel that receives the reason when the node fails.
    pub fn receiver(&self) -> watch::Receiver<Option<String>> {
        self.why.subscribe()
    }

    /// A channel for reporting a failure without setting the stop flag of the threads.
    pub fn sender(&self) -> watch::Sender<Option<String>> {
        self.why.clone()
    }

    /// Starts a thread whose panic ends the node.
    pub fn thread(
        &self,
        name: &str,
        run: impl FnOnce() + Send + 'static,
    ) -> io::Result<JoinHandle<()>> {
        let guard = self.on_panic(name);
        std::thread::Builder::new().name(name.into()).spawn(move || {
            let _guard = guard;
            run();
        })
    }

    fn on_panic(&self, part: &str) -> PanicGuard {
        PanicGuard { failure: self.clone(), part: part.into() }
    }
}

/// Ends the node if the current thread panics while it holds the guard.
struct PanicGuard {
    failure: NodeFailure,
    part: String,
}

impl Drop for PanicGuard {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.failure.end_node(format!(
                "{} panicked, which is a defect of zepto; report the lines above, and start the \
                 node again",
                self.part
            ));
        }
    }
}

#[derive(Default)]
pub(crate) struct Tasks {
    failure: NodeFailure,
    threads: Vec<JoinHandle<()>>,
    /// Signalled at the stop, to wake the threads that wait for descriptors.
    wakeups: Vec<Arc<Wakeup>>,
    /// Aborted when dropped.
    tasks: JoinSet<()>,
    shards: Option<ShardThreads>,
    log: Option<Log>,
}

impl Tasks {
    /// Ends the node when a part of it fails.
    pub fn failure(&self) -> NodeFailure {
        self.failure.clone()
    }

    /// Runs a loop on its own thread until the stop flag is set. The stop unparks the thread.
    pub fn thread(
        &mut self,
        name: &str,
        run: impl FnOnce(&AtomicBool) + Send + 'static,
    ) -> Result<(), StartError> {
        self.parking_thread(name, run).map(drop)
    }

    /// Like [`Self::thread`], but returns the thread, so that others can unpark it, too.
    pub fn parking_thread(
        &mut self,
        name: &str,
        run: impl FnOnce(&AtomicBool) + Send + 'static,
    ) -> Result<Thread, StartError> {
        let stop = Arc::clone(&self.failure.stop);
        let spawned = self.failure.thread(name, move || run(&stop));
        let spawned = spawned.map_err(|error| StartError::system("a thread", error))?;
        let thread = spawned.thread().clone();
        self.threads.push(spawned);
        Ok(thread)
    }

    /// A wakeup that the stop signals, for a thread that waits for descriptors.
    pub fn wakeup(&mut self) -> Result<Arc<Wakeup>, StartError> {
        let failed = |error| StartError::system("a thread", io::Error::other(error));
        let wakeup = Arc::new(Wakeup::new().map_err(failed)?);
        self.wakeups.push(Arc::clone(&wakeup));
        Ok(wakeup)
    }

    /// Sets the stop flag, and wakes the threads so that they see it.
    fn stop_threads(&self) {
        self.failure.stop.store(true, Ordering::Release);
        self.threads.iter().for_each(|thread| thread.thread().unpark());
        for error in self.wakeups.iter().filter_map(|wakeup| wakeup.wake().err()) {
            tracing::debug!(%error, "cannot wake a thread");
        }
    }

    /// Runs a task until the node ends.
    pub fn spawn(&mut self, task: impl Future<Output = ()> + Send + 'static) {
        let guard = self.failure.on_panic("a task of the node");
        let guarded = async move {
            let _guard = guard;
            task.await;
        };
        // With one type for all tasks, the code that runs them is compiled once.
        self.tasks.spawn(guarded.boxed());
    }

    /// Takes the threads of the shards.
    pub fn keep_shards(&mut self, shards: ShardThreads) {
        self.shards = Some(shards);
    }

    /// Takes the log that one of the threads writes.
    pub fn keep_log(&mut self, log: Log) {
        self.log = Some(log);
    }

    /// Ends everything and waits for it: tasks, log, shards, the other threads.
    pub async fn end(mut self) {
        self.tasks.shutdown().await;
        self.stop_threads();
        if let Some(log) = self.log.take() {
            log.stop().await;
        }
        let shards = self.shards.take();
        let threads = core::mem::take(&mut self.threads);
        let joined = tokio::task::spawn_blocking(move || {
            if let Some(shards) = shards {
                shards.stop();
            }
            for thread in threads {
                if thread.join().is_err() {
                    tracing::error!("a thread panicked");
                }
            }
        });
        if joined.await.is_err() {
            tracing::error!("ending the threads panicked");
        }
    }
}

impl Drop for Tasks {
    fn drop(&mut self) {
        self.stop_threads();
        if let Some(shards) = self.shards.take() {
            shards.stop();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn panic_ends_the_node() {
        for is_thread in [true, false] {
            let mut tasks = Tasks::default();
            let failure = tasks.failure();
            if is_thread {
                tasks.thread("zepto-x", |_| panic!("on purpose")).unwrap()
            } else {
                tasks.spawn(async { panic!("on purpose") })
            }
            let why = failure.reason().await;
            assert!(why.contains("panicked") && why.contains("start the node again"), "{why}");
            assert!(failure.stop.load(Ordering::Acquire), "the heartbeats end at once");
        }
    }
}
