//! A thread beside each shard for the long work on copies. It gives way on a shared core.

use crate::start_error::StartError;
use crate::tasks::Tasks;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread::{self, Thread};
use tokio::sync::{mpsc, oneshot};

/// How much nicer than the shard the thread is.
const NICER: i32 = 10;
/// Jobs in the thread's queue. Further callers wait.
const JOBS_MAX: usize = 64;

/// The handle of a shard's copier thread.
pub struct Copier {
    jobs: mpsc::Sender<Box<dyn FnOnce() + Send>>,
    thread: Thread,
    /// Bytes of the chunks that were sent to other nodes.
    pub sent_bytes: AtomicU64,
    /// Bytes of the chunks that were received from other nodes.
    pub received_bytes: AtomicU64,
}

impl Copier {
    pub(super) fn start(shard: u16, tasks: &mut Tasks) -> Result<Arc<Self>, StartError> {
        let (jobs, mut queue) = mpsc::channel::<Box<dyn FnOnce() + Send>>(JOBS_MAX);
        let thread = tasks.parking_thread(&format!("zepto-copy-{shard}"), move |stop| {
            if let Err(error) = rustix::process::nice(NICER) {
                tracing::debug!(%error, "the thread for copies keeps its priority");
            }
            while !stop.load(Ordering::Acquire) {
                queue.try_recv().map_or_else(|_| thread::park(), |job| job());
            }
        })?;
        Ok(Arc::new(Self { jobs, thread, sent_bytes: 0.into(), received_bytes: 0.into() }))
    }

    /// Runs a job, unless the caller has given up before its turn. `None` if the node stops.
    pub async fn run<T: Send + 'static>(
        &self,
        job: impl FnOnce() -> T + Send + 'static,
    ) -> Option<T> {
        let (sender, answer) = oneshot::channel();
        let job = move || {
            if !sender.is_closed() {
                drop(sender.send(job()));
            }
        };
        self.jobs.send(Box::new(job)).await.ok()?;
        self.thread.unpark();
        answer.await.ok()
    }
}
