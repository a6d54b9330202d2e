//! The loop that writes the log: all queued changes become one durable transaction.
//!
//! A failed write is final: all current and later callers get the error, and only a new process
//! tries again. A note of the last committed entry alone is not worth a sync: it waits for the next
//! write.

use super::disk::Change;
use super::store::{self, Shared};
use super::types::{LogId, Types};
use crate::file::LogError;
use core::sync::atomic::{AtomicU64, Ordering};
use openraft::storage::IOFlushed;
use std::io;
use std::sync::Arc;
use tokio::sync::{mpsc, oneshot};
use zepto_core::limits::{DISK_QUEUE_MAX, PROPOSAL_BYTES_MAX};

/// The loop that writes the log. One per log; it must run for the log to start.
#[derive(Debug)]
pub struct DiskWorker {
    shared: Arc<Shared>,
    queue: mpsc::Receiver<Write>,
    transactions: Arc<AtomicU64>,
    /// The last committed entry, to be noted with the next write.
    held: Option<Option<LogId>>,
}

/// A message to the worker.
pub(crate) enum Write {
    /// Write this.
    Change(Change, Notify),
    /// Write all earlier changes, and end.
    Stop,
}

/// Who gets the result of a write.
pub(crate) enum Notify {
    /// openraft.
    Flushed(IOFlushed<Types>),
    /// A task that waits.
    Waiter(oneshot::Sender<io::Result<()>>),
    /// Nobody.
    Nobody,
}

impl DiskWorker {
    pub(crate) fn new(
        shared: Arc<Shared>,
        transactions: Arc<AtomicU64>,
    ) -> (mpsc::Sender<Write>, Self) {
        let (sender, queue) = mpsc::channel(DISK_QUEUE_MAX);
        (sender, Self { shared, queue, transactions, held: None })
    }

    /// Writes until the log is stopped. Blocks; run it on a thread of its own.
    ///
    /// # Errors
    /// The disk failed. All waiting callers got the error, and the log accepts no further write.
    pub fn run(mut self) -> Result<(), LogError> {
        while let Some(write) = self.queue.blocking_recv() {
            if !self.write_queued(write)? {
                break;
            }
        }
        self.finish()
    }

    /// Like [`Self::run`], but as a task, for simulations. Awaits `pause` before each write to the
    /// disk. If the task is dropped meanwhile, the write never happens.
    ///
    /// # Errors
    /// As for [`Self::run`].
    pub async fn run_here<F: Future<Output = ()>>(
        mut self,
        mut pause: impl FnMut() -> F,
    ) -> Result<(), LogError> {
        while let Some(write) = self.queue.recv().await {
            pause().await;
            if !self.write_queued(write)? {
                break;
            }
        }
        self.finish()
    }

    /// Writes this change and all others that are queued. Returns whether to continue.
    fn write_queued(&mut self, first: Write) -> Result<bool, LogError> {
        let mut batch = Vec::new();
        let mut bytes = 0;
        let mut next = Some(first);
        let mut stopped = false;
        while let Some(write) = next {
            match write {
                Write::Stop => {
                    stopped = true;
                    break;
                }
                Write::Change(Change::Committed(committed), _) => self.held = Some(committed),
                Write::Change(change, done) => {
                    bytes += weight(&change);
                    batch.push((change, done));
                }
            }
            let full = batch.len() >= DISK_QUEUE_MAX || bytes > PROPOSAL_BYTES_MAX;
            next = if full { None } else { self.queue.try_recv().ok() };
        }
        if !batch.is_empty() {
            self.write(batch)?;
        }
        Ok(!stopped)
    }

    fn write(&mut self, batch: Vec<(Change, Notify)>) -> Result<(), LogError> {
        let note = self.held.take().map(Change::Committed);
        // The committed entry may be in this batch, so its note comes last.
        let changes = batch.iter().map(|(change, _)| change).chain(&note);
        let result = self.shared.disk.write(changes);
        self.transactions.fetch_add(1, Ordering::Relaxed);
        if let Err(error) = &result {
            // Set the reason before the callers get the error, so that they find it.
            self.shared.failure.get_or_init(|| error.to_string());
        }
        for (change, done) in batch {
            match &result {
                Ok(()) => {
                    self.shared.written(&change);
                    done.send(Ok(()));
                }
                Err(error) => done.send(Err(io::Error::other(error.to_string()))),
            }
        }
        result
    }

    fn finish(&mut self) -> Result<(), LogError> {
        match self.held.take() {
            Some(committed) => self.shared.disk.write([&Change::Committed(committed)].into_iter()),
            None => Ok(()),
        }
    }
}

impl Drop for DiskWorker {
    /// Also after an error or a panic: no task waits for a worker that has ended.
    fn drop(&mut self) {
        self.queue.close();
        while let Ok(write) = self.queue.try_recv() {
            if let Write::Change(_, done) = write {
                done.send(Err(io::Error::other("the disk worker of the control log has ended")));
            }
        }
    }
}

impl Notify {
    fn send(self, result: io::Result<()>) {
        match self {
            Self::Flushed(done) => done.io_completed(result),
            Self::Waiter(done) => {
                if let Err(result) = done.send(result) {
                    tracing::debug!(?result, "a write ended after its caller had stopped waiting");
                }
            }
            Self::Nobody => {}
        }
    }
}

impl core::fmt::Debug for Write {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        match self {
            Self::Change(change, _) => write!(f, "{change:?}"),
            Self::Stop => write!(f, "Stop"),
        }
    }
}

fn weight(change: &Change) -> usize {
    match change {
        Change::Append(entries) => entries.iter().map(store::weight).sum(),
        Change::Snapshot(_, bytes) | Change::Names { names: bytes, .. } => bytes.0.len(),
        _ => 0,
    }
}
