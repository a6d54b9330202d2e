//! The bodies of the C functions that send one request: a question whose answer is JSON, or an
//! operation for the control log.

use crate::client::{Shared, with_client, zepto_client};
use crate::error::{Failure, zepto_error};
use crate::handle::Out;
use crate::status::zepto_status;
use crate::text::zepto_text;
use ::zepto_client::message::Operation;
use core::time::Duration;
use serde::Serialize;

/// Calls `ask` with the timeout, and returns its answer in `out` as JSON.
///
/// # Safety
/// `client` must be NULL or a valid handle, `out` and `error` NULL or writable.
pub(crate) unsafe fn answer_as_json<T: Serialize>(
    client: *const zepto_client,
    timeout_ns: u64,
    out: *mut *mut zepto_text,
    error: *mut *mut zepto_error,
    ask: impl FnOnce(&Shared, Duration) -> Result<T, Failure>,
) -> zepto_status {
    let body = |client: &zepto_client| {
        // SAFETY: guaranteed by the caller.
        let out = unsafe { Out::clear(out, "out") }?;
        let answer = ask(&client.shared, Duration::from_nanos(timeout_ns))?;
        out.put(zepto_text::json(&answer)?)
    };
    // SAFETY: guaranteed by the caller.
    unsafe { with_client(client, error, body) }
}

/// Carries out an operation, and writes the index of its entry in the control log to `index`.
/// `operation` reads the program's arguments once the handle is checked.
///
/// # Safety
/// `client` must be NULL or a valid handle, `index` and `error` NULL or writable.
pub(crate) unsafe fn operate(
    client: *const zepto_client,
    timeout_ns: u64,
    index: *mut u64,
    error: *mut *mut zepto_error,
    operation: impl FnOnce() -> Result<Operation, Failure>,
) -> zepto_status {
    let body = |zepto_client { shared, .. }: &zepto_client| {
        let within = Duration::from_nanos(timeout_ns);
        let committed = shared.block_on(shared.client.operate(operation()?, within))??;
        if !index.is_null() {
            // SAFETY: guaranteed by the caller.
            unsafe { index.write(committed) };
        }
        Ok(())
    };
    // SAFETY: guaranteed by the caller.
    unsafe { with_client(client, error, body) }
}
