//! The threads of a journal: for each shard one that writes, one that syncs, and one for
//! checkpoints. Each sleeps until it is woken.

use crate::shards::ShardPort;
use crate::tasks::NodeFailure;
use core::time::Duration;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};
use zepto_core::env::Env;
use zepto_core::lock::Lock;
use zepto_journal::{Checkpointer, Journal, Syncer, Worker, Writer};

/// How much nicer than the shard the checkpoints are, so that they give way on a shared core. They
/// cannot starve: the writer waits for one that is far behind.
const NICER: i32 = 10;

/// The three journal workers of one shard.
pub(super) struct Workers {
    pub writer: Writer,
    pub syncer: Syncer,
    pub checkpointer: Checkpointer,
}

/// The journal's threads. Dropping this value tells them to end.
#[derive(Default)]
pub(super) struct WorkerThreads {
    stop: Arc<AtomicBool>,
    threads: Mutex<Vec<JoinHandle<()>>>,
}

impl WorkerThreads {
    /// Starts the threads of all shards.
    pub fn start(
        &self,
        journal: &Journal,
        by_shard: Vec<Workers>,
        shards: &[ShardPort],
        env: &Arc<dyn Env>,
        failure: &NodeFailure,
    ) -> io::Result<()> {
        for (shard, (workers, port)) in by_shard.into_iter().zip(shards).enumerate() {
            let Workers { mut writer, mut syncer, mut checkpointer } = workers;
            let poller = Arc::clone(port.poller());
            journal.on_wake(shard, Worker::Shard, move || poller.ask_for_round());
            self.spawn(journal, shard, failure, "write", Worker::Writer, move || writer.step())?;
            let clock = Arc::clone(env);
            self.spawn(journal, shard, failure, "sync", Worker::Syncer, move || {
                syncer.step(clock.now())
            })?;
            let clock = Arc::clone(env);
            self.spawn(journal, shard, failure, "save", Worker::Checkpointer, move || {
                checkpointer.step(clock.now())
            })?;
        }
        Ok(())
    }

    fn spawn(
        &self,
        journal: &Journal,
        shard: usize,
        failure: &NodeFailure,
        name: &str,
        worker: Worker,
        mut step: impl FnMut() -> Option<Duration> + Send + 'static,
    ) -> io::Result<()> {
        let stop = Arc::clone(&self.stop);
        let spawned = failure.thread(&format!("zepto-{name}-{shard}"), move || {
            if worker == Worker::Checkpointer
                && let Err(error) = rustix::process::nice(NICER)
            {
                tracing::debug!(%error, "the thread for checkpoints keeps its priority");
            }
            while !stop.load(Ordering::Acquire) {
                match step() {
                    Some(Duration::ZERO) => {}
                    Some(time) => thread::park_timeout(time),
                    None => thread::park(),
                }
            }
        })?;
        let thread = spawned.thread().clone();
        journal.on_wake(shard, worker, move || thread.unpark());
        // The shard may have handed something over before it could wake the thread.
        spawned.thread().unpark();
        self.threads.locked().push(spawned);
        Ok(())
    }

    fn tell_to_end(&self) -> Vec<JoinHandle<()>> {
        self.stop.store(true, Ordering::Release);
        let threads = core::mem::take(&mut *self.threads.locked());
        threads.iter().for_each(|thread| thread.thread().unpark());
        threads
    }

    /// Ends the threads and waits for them.
    pub fn end(&self) {
        if self.tell_to_end().into_iter().filter_map(|thread| thread.join().err()).count() > 0 {
            tracing::error!("a thread of the journal panicked");
        }
    }
}

impl Drop for WorkerThreads {
    fn drop(&mut self) {
        self.tell_to_end();
    }
}
