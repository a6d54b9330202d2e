//! The threads of a process, waits that Ctrl-C ends, and what a forked child must not touch.

use crate::errors::{self, ForkError};
use core::cell::Cell;
use core::pin::pin;
use core::time::Duration;
use pyo3::exceptions::PySystemExit;
use pyo3::prelude::*;
use std::process;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use tokio::runtime::{Builder, Runtime};
use zepto_client::ClientError;
use zepto_core::lock::Lock;

/// How often a wait checks for signals. Python's handler only sets a flag, and wakes no thread.
const SIGNALS_EVERY: Duration = Duration::from_millis(50);
/// Threads of the runtime. Few are enough: they do the I/O, and the calling threads convert.
const WORKERS: usize = 2;

static IS_EXITING: AtomicBool = AtomicBool::new(false);
thread_local! {
    static ENDS_INTERPRETER: Cell<bool> = const { Cell::new(false) };
}

/// Sets whether the waits of all other threads end with `SystemExit`.
#[pyfunction]
pub(crate) fn end_waits(is_exiting: bool) {
    ENDS_INTERPRETER.set(is_exiting);
    IS_EXITING.store(is_exiting, Ordering::SeqCst);
}

pub(crate) fn is_exiting() -> bool {
    IS_EXITING.load(Ordering::SeqCst)
}

/// Whether this is the thread that exits.
pub(crate) fn ends_interpreter() -> bool {
    ENDS_INTERPRETER.get()
}

/// The runtime of this process. A forked child gets its own.
pub(crate) fn runtime(_: Python<'_>) -> PyResult<&'static Runtime> {
    // Locked only with the GIL, so no other thread has it during a fork.
    static CURRENT: Mutex<Option<(u32, &Runtime)>> = Mutex::new(None);
    let mut current = CURRENT.locked();
    if let Some((_, runtime)) = current.filter(|(owner, _)| *owner == process::id()) {
        return Ok(runtime);
    }
    let mut builder = Builder::new_multi_thread();
    let runtime = builder.worker_threads(WORKERS).thread_name("zepto").enable_all().build()?;
    Ok(current.insert((process::id(), Box::leak(Box::new(runtime)))).1)
}

/// Waits without the GIL. The future is dropped if a signal handler raises an exception, or if
/// another thread ends the interpreter.
pub(crate) fn wait<T: Send>(py: Python<'_>, future: impl Future<Output = T> + Send) -> PyResult<T> {
    let runtime = runtime(py)?;
    let mut future = pin!(future);
    loop {
        let slice = async { tokio::time::timeout(SIGNALS_EVERY, &mut future).await };
        match py.detach(|| runtime.block_on(slice)) {
            Ok(done) => return Ok(done),
            Err(_) => py.check_signals()?,
        }
        if is_exiting() && !ends_interpreter() {
            return Err(PySystemExit::new_err("the interpreter exits"));
        }
    }
}

/// The same for a call of the client.
pub(crate) fn call<T: Send>(
    py: Python<'_>,
    future: impl Future<Output = Result<T, ClientError>> + Send,
) -> PyResult<T> {
    wait(py, future)?.map_err(errors::of_client)
}

/// A value that needs the threads of the process that made it. A forked child cannot use it, and
/// never drops it: that would close lanes of the parent.
pub(crate) struct ProcessLocal<T> {
    owner: u32,
    /// `None` only during the drop.
    value: Option<T>,
}

impl<T> ProcessLocal<T> {
    pub(crate) fn new(value: T) -> Self {
        Self { owner: process::id(), value: Some(value) }
    }

    pub(crate) fn get(&self) -> PyResult<&T> {
        self.value.as_ref().filter(|_| self.owner == process::id()).ok_or_else(|| {
            ForkError::new_err(format!(
                "this connection belongs to process {}, and a forked child cannot use it; call \
                 connect() in the child",
                self.owner
            ))
        })
    }
}

impl<T> Drop for ProcessLocal<T> {
    fn drop(&mut self) {
        if self.owner != process::id() {
            core::mem::forget(self.value.take());
        }
    }
}
