//! A scan as a stream of batches.

use crate::{LateTimes, batch, schema};
use arrow_array::{RecordBatch, RecordBatchIterator, RecordBatchReader};
use arrow_schema::{ArrowError, SchemaRef};
use tokio::runtime::Handle;
use zepto_client::scan::Scan;

/// The blocks of a scan, each as one batch.
pub struct Batches {
    scan: Scan,
    late: LateTimes,
}

impl Batches {
    /// The batches have the columns that the scan has selected.
    pub fn new(scan: Scan) -> Self {
        Self { scan, late: LateTimes::default() }
    }

    /// The schema of every batch.
    pub fn schema(&self) -> SchemaRef {
        schema(self.scan.selection().columns)
    }

    /// As [`Scan::missed`].
    pub fn missed(&self) -> u64 {
        self.scan.missed()
    }

    /// Counts the times that became null so far because Arrow cannot represent them. The total is
    /// also logged when the scan ends.
    pub fn late_times(&self) -> LateTimes {
        self.late
    }

    /// The next batch, which is never empty, or `None` at the end.
    ///
    /// # Errors
    /// [`ArrowError::ExternalError`] with the [`ClientError`](zepto_client::ClientError) of the
    /// scan, or an error of [`batch`].
    pub async fn next_batch(&mut self) -> Result<Option<RecordBatch>, ArrowError> {
        let block = self.scan.next_block().await;
        let block = block.map_err(|error| ArrowError::ExternalError(error.into()))?;
        let columns = self.scan.selection().columns;
        if let Some(block) = &block {
            self.late += LateTimes::of_block(block, columns);
        } else if let times @ 1.. = self.late.total() {
            tracing::warn!(times, "a scan has null for times after 2262, which Arrow cannot hold");
        }
        block.map(|block| batch(block, columns)).transpose()
    }

    /// A reader for a thread outside of Tokio; reading in a task panics. `runtime` is that of the
    /// client, and has worker threads.
    pub fn blocking(mut self, runtime: Handle) -> impl RecordBatchReader + Send {
        let schema = self.schema();
        let batches = core::iter::from_fn(move || runtime.block_on(self.next_batch()).transpose());
        RecordBatchIterator::new(batches, schema)
    }
}
