//! Streams that the threads of other libraries may read and free, also while the interpreter ends.
//!
//! Python kills a thread that asks for the GIL too late. So a thread gets a [`Visit`] first, and
//! the exit waits for those that have one.

use crate::runtime::{ends_interpreter, is_exiting};
use arrow_pyarrow::{FromPyArrow, PyArrowType};
use pyo3::exceptions::PyOSError;
use pyo3::prelude::*;
use pyo3::types::PyIterator;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicIsize, Ordering};
use zepto_arrow::{ArrowError, RecordBatch, RecordBatchReader, SchemaRef};

static VISITS: AtomicIsize = AtomicIsize::new(0);

struct Visit;

impl Visit {
    /// Permits this thread to take the GIL; `None` if the interpreter is exiting. The count rises
    /// before the flag is read, so either this thread sees the exit, or the exit sees the visit.
    fn begin() -> Option<Self> {
        VISITS.fetch_add(1, Ordering::SeqCst);
        // If it is refused, its drop lowers the count again.
        let visit = Self;
        (!is_exiting()).then_some(visit)
    }
}

impl Drop for Visit {
    fn drop(&mut self) {
        VISITS.fetch_sub(1, Ordering::SeqCst);
    }
}

/// Whether a thread is in Python for a stream, or on its way there.
#[pyfunction]
pub(crate) fn has_visits() -> bool {
    VISITS.load(Ordering::SeqCst) > 0
}

/// For a forked child, which has none of these threads.
#[pyfunction]
pub(crate) fn forget_visits() {
    VISITS.store(0, Ordering::SeqCst);
}

/// Some batches as a reader of pyarrow. Of an exception, it keeps only the text.
#[pyfunction]
pub(crate) fn stream(
    schema: &Bound<'_, PyAny>,
    batches: Py<PyIterator>,
) -> PyResult<PyArrowType<Box<dyn RecordBatchReader + Send>>> {
    let schema = Arc::new(FromPyArrow::from_pyarrow_bound(schema)?);
    Ok(PyArrowType(Box::new(Stream { schema, batches: Some(batches) })))
}

struct Stream {
    schema: SchemaRef,
    /// `None` only during the drop.
    batches: Option<Py<PyIterator>>,
}

impl Iterator for Stream {
    type Item = Result<RecordBatch, ArrowError>;

    fn next(&mut self) -> Option<Self::Item> {
        let visit = Visit::begin();
        // The exiting thread itself may still read, in an exit handler of the user.
        if visit.is_none() && !ends_interpreter() {
            return Some(Err(ArrowError::ExternalError("the interpreter exits".into())));
        }
        Python::attach(|py| {
            let next = self.batches.as_ref()?.bind(py).clone().next()?;
            Some(next.and_then(|it| RecordBatch::from_pyarrow_bound(&it)).map_err(|error| {
                // The text becomes a C string, which cannot contain NUL.
                let text = error.to_string().replace('\0', " ");
                if error.is_instance_of::<PyOSError>(py) {
                    io::Error::other(text).into()
                } else {
                    ArrowError::ExternalError(text.into())
                }
            }))
        })
    }
}

impl RecordBatchReader for Stream {
    fn schema(&self) -> SchemaRef {
        Arc::clone(&self.schema)
    }
}

impl Drop for Stream {
    fn drop(&mut self) {
        // The iterator is dropped with the GIL. Without it, pyo3 would only queue the release until
        // a later call.
        if let Some(_visit) = Visit::begin() {
            Python::attach(|_| self.batches = None);
        }
    }
}
