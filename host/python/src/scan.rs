//! Reads splits. Python has them as bytes, which it can pickle.

use crate::connection::Connection;
use crate::errors::{InputError, failed, of_scan};
use crate::runtime::{ProcessLocal, wait};
use crate::timeout::Watchdog;
use crate::values::{Batch, Late, batch, late};
use pyo3::prelude::*;
use tokio::sync::Mutex;
use zepto_arrow::LateTimes;
use zepto_client::scan::{Scan, Split};
use zepto_core::decoding;

pub(crate) fn encode(split: &Split) -> PyResult<Vec<u8>> {
    postcard::to_vec(split).map_err(failed)
}

pub(crate) fn decode(split: &[u8]) -> PyResult<Split> {
    decoding::first(split).map_err(|why| InputError::new_err(format!("the pickled ticks: {why}")))
}

/// One pass over a split.
#[pyclass(frozen)]
pub(crate) struct Reader(ProcessLocal<ReaderState>);

struct ReaderState {
    scan: Mutex<Scan>,
    watchdog: Watchdog,
}

#[pymethods]
impl Reader {
    #[new]
    fn new(
        py: Python<'_>,
        connection: &Connection,
        split: &[u8],
        columns: Vec<String>,
    ) -> PyResult<Self> {
        let split = decode(split)?.with_columns(zepto_arrow::columns_named(&columns));
        let scan = connection.ask(py, |client| client.scan_split(split.clone()))?;
        Ok(Self(ProcessLocal::new(ReaderState {
            scan: Mutex::new(scan),
            watchdog: connection.watchdog()?.clone(),
        })))
    }

    /// The next batch, which may have more columns than were named.
    fn next(&self, py: Python<'_>) -> PyResult<Option<(Batch, Late)>> {
        let ReaderState { scan, watchdog } = self.0.get()?;
        let next = async {
            let mut scan = scan.lock().await;
            let block = scan.next_block().await?;
            let columns = scan.selection().columns;
            Ok(block.map(|it| (LateTimes::of_block(&it, columns), zepto_arrow::batch(it, columns))))
        };
        let next = wait(py, watchdog.guard(next))?.map_err(of_scan)?;
        next.map(|(times, made)| Ok((batch(made)?, late(times)))).transpose()
    }

    fn count(&self, py: Python<'_>) -> PyResult<u64> {
        let ReaderState { scan, watchdog } = self.0.get()?;
        wait(py, watchdog.guard(async { scan.lock().await.count().await }))?.map_err(of_scan)
    }

    fn splits(&self, py: Python<'_>, ticks_max: u64) -> PyResult<Vec<Vec<u8>>> {
        let ReaderState { scan, watchdog } = self.0.get()?;
        let splits = wait(py, watchdog.guard(async { scan.lock().await.splits(ticks_max).await }))?;
        splits.map_err(of_scan)?.iter().map(encode).collect()
    }
}
