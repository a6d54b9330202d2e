//! The rows of tables with fields. Python has a table's definition as JSON, which it can pickle.

use crate::connection::Connection;
use crate::errors::{failed, of_scan};
use crate::runtime::{ProcessLocal, wait};
use crate::scan::decode;
use crate::timeout::Watchdog;
use crate::values::{Batch, Filter, Late, batch, late};
use arrow_pyarrow::ToPyArrow as _;
use pyo3::prelude::*;
use tokio::sync::Mutex;
use zepto_arrow::LateTimes;
use zepto_client::rows::{KINDS, RowBlock, RowJoiner, RowScan};
use zepto_client::scan::ColumnSet;
use zepto_client::tables::{Fields, Table};
use zepto_client::{ClientError, Tick};

fn definition(json: &str) -> PyResult<Table> {
    serde_json::from_str(json).map_err(failed)
}

pub(crate) fn batch_of(rows: RowBlock, fields: &Fields) -> PyResult<(Batch, Late)> {
    let times = LateTimes::of_events(rows.times_ns.iter().copied());
    Ok((batch(zepto_arrow::rows::batch(rows, fields))?, late(times)))
}

/// The schema of the rows of a table.
#[pyfunction]
pub(crate) fn row_schema<'py>(py: Python<'py>, table: &str) -> PyResult<Bound<'py, PyAny>> {
    zepto_arrow::rows::schema(&definition(table)?.fields).to_pyarrow(py)
}

/// The kinds of the ticks of rows, as a filter has them.
#[pyfunction]
pub(crate) fn row_kinds() -> String {
    let kinds = (0..=u8::MAX).filter(|kind| KINDS.contains(*kind));
    Vec::from_iter(kinds.map(|kind| kind.to_string())).join(",")
}

#[pyfunction]
pub(crate) fn last_rows(
    py: Python<'_>,
    connection: &Connection,
    filter: Filter,
) -> PyResult<(Batch, Late)> {
    let selection = filter.selection(py, connection)?;
    let (table, rows) = connection.ask(py, |client| client.last_rows(selection.clone()))?;
    batch_of(rows, &table.fields)
}

/// One pass over the rows of a split.
#[pyclass(frozen)]
pub(crate) struct RowReader(ProcessLocal<ReaderState>);

struct ReaderState {
    scan: Mutex<RowScan>,
    fields: Fields,
    watchdog: Watchdog,
}

#[pymethods]
impl RowReader {
    #[new]
    fn new(py: Python<'_>, connection: &Connection, split: &[u8], table: &str) -> PyResult<Self> {
        let table = definition(table)?;
        let split = decode(split)?.with_columns(ColumnSet::ALL);
        let scan = connection.ask(py, |client| client.scan_split(split.clone()))?;
        Ok(Self(ProcessLocal::new(ReaderState {
            fields: table.fields.clone(),
            scan: Mutex::new(RowScan::new(scan, table)),
            watchdog: connection.watchdog()?.clone(),
        })))
    }

    fn next(&self, py: Python<'_>, has_floats: bool) -> PyResult<Option<(Batch, Late)>> {
        let ReaderState { scan, fields, watchdog } = self.0.get()?;
        let next = wait(py, watchdog.guard(async { scan.lock().await.next_block().await }))?;
        let Some(mut rows) = next.map_err(of_scan)? else { return Ok(None) };
        py.detach(|| {
            let floats = has_floats.then(|| zepto_arrow::rows::make_floats(&mut rows, fields));
            batch_of(rows, floats.as_ref().unwrap_or(fields)).map(Some)
        })
    }

    fn count(&self, py: Python<'_>) -> PyResult<u64> {
        let ReaderState { scan, watchdog, .. } = self.0.get()?;
        wait(py, watchdog.guard(async { scan.lock().await.count().await }))?.map_err(of_scan)
    }
}

/// Makes rows of the ticks of one subscription or replay.
#[pyclass(frozen)]
pub(crate) struct Joiner {
    joiner: ProcessLocal<Mutex<RowJoiner>>,
    pub(crate) fields: Fields,
}

impl Joiner {
    /// As [`RowJoiner::join`], for all ticks.
    pub(crate) fn join<'a>(
        &'a self,
        ticks: &'a [Tick],
        name_of: impl Fn(u32) -> String + Send + Sync + 'a,
    ) -> PyResult<impl Future<Output = Result<RowBlock, ClientError>> + Send + 'a> {
        let joiner = self.joiner.get()?;
        Ok(async move { Ok(joiner.lock().await.join(ticks, usize::MAX, name_of).await?.rows) })
    }
}

#[pymethods]
impl Joiner {
    #[new]
    fn new(connection: &Connection, table: &str) -> PyResult<Self> {
        let table = definition(table)?;
        let fields = table.fields.clone();
        let joiner = RowJoiner::new(connection.client()?, table);
        Ok(Self { joiner: ProcessLocal::new(Mutex::new(joiner)), fields })
    }
}
