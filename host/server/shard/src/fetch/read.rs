//! A shard never waits for the disk. Another thread reads cold ticks for it.

use std::sync::mpsc::{Receiver, sync_channel};
use zepto_core::PartitionId;
use zepto_store::ReadError;

/// Where the result of a read arrives, or `None` if it fails.
pub(crate) type ColdAnswer<T> = Receiver<Option<T>>;

/// A read of cold ticks for another thread to run. If it is dropped without a result, the shard
/// requests the read again.
pub struct ColdRead {
    /// The partition of the ticks.
    pub partition: PartitionId,
    job: Box<dyn Fn() -> Result<(), ReadError> + Send>,
}

impl ColdRead {
    pub(crate) fn new<T: Send + 'static>(
        partition: PartitionId,
        read: impl Fn() -> Result<T, ReadError> + Send + 'static,
    ) -> (Self, ColdAnswer<T>) {
        let (sender, result) = sync_channel(1);
        let job = move || {
            let (ticks, end) = match read() {
                Ok(ticks) => (Some(ticks), Ok(())),
                Err(error) => (None, Err(error)),
            };
            if sender.try_send(ticks).is_err() {
                tracing::debug!("nobody waits for cold ticks any more");
            }
            end
        };
        (Self { partition, job: Box::new(job) }, result)
    }

    /// Reads the ticks, and leaves the result for the shard.
    ///
    /// # Errors
    /// The ticks are damaged, or cannot be read.
    pub fn run(&self) -> Result<(), ReadError> {
        (self.job)()
    }
}
