//! A shard never waits for the disk. Another thread reads cold ticks for it.

use std::sync::mpsc::{Receiver, sync_channel};
use zepto_core::PartitionId;
use zepto_store::ReadError;

/// Where the result of a read arrives, or `None` if it fails.
pub(crate) type ColdAnswer<T> = Receiver<Option<T>>;

/// One such read. If it has no result, the shard asks again once it is dropped.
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
    /// They are damaged, or cannot be read.
    pub fn run(&self) -> Result<(), ReadError> {
        (self.job)()
    }
}
