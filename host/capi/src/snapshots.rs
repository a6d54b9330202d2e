//! Snapshots of the ticks.

use crate::client::{Shared, zepto_client};
use crate::error::zepto_error;
use crate::request::{answer_as_json, operate};
use crate::status::*;
use crate::text::{zepto_str, zepto_text};
use ::zepto_client::message::Operation;

/// Begins a snapshot of all ticks, and does not wait for its end: `zepto_snapshots_json` shows it.
/// `label` becomes part of its name, and may be empty. `directory` is an absolute path on every
/// node, or empty for the configured one. The snapshot is given up after `deadline_ns`. `snapshot`
/// receives its id, unless it is NULL. [any thread] [not callback-safe]
///
/// # Safety
/// `client` must be a valid handle, `label` and `directory` valid texts, `snapshot` and `error`
/// NULL or writable.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_snapshot_create(
    client: *const zepto_client,
    label: zepto_str,
    directory: zepto_str,
    deadline_ns: u64,
    timeout_ns: u64,
    snapshot: *mut u64,
    error: *mut *mut zepto_error,
) -> zepto_status {
    let operation = || {
        // SAFETY: guaranteed by the caller.
        let label = unsafe { label.read("label") }?.to_owned();
        // SAFETY: guaranteed by the caller.
        let directory = unsafe { directory.read("directory") }?.to_owned();
        let asked_by = "libzepto".into();
        let within_ms = deadline_ns / 1_000_000;
        let create = Operation::CreateSnapshot { label, directory, asked_by, within_ms };
        Ok(create)
    };
    // SAFETY: guaranteed by the caller.
    unsafe { operate(client, timeout_ns, snapshot, error, operation) }
}

/// Gives up the snapshot that is being written. [any thread] [not callback-safe]
///
/// # Safety
/// `client` must be a valid handle, `error` NULL or writable.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_snapshot_cancel(
    client: *const zepto_client,
    timeout_ns: u64,
    error: *mut *mut zepto_error,
) -> zepto_status {
    let cancel = Operation::CancelSnapshot { asked_by: "libzepto".into() };
    // SAFETY: guaranteed by the caller.
    unsafe { operate(client, timeout_ns, core::ptr::null_mut(), error, || Ok(cancel)) }
}

/// Returns all snapshots as a JSON object, like `zepto-host snapshot list --json`, with their
/// states and progress. Free the text with `zepto_text_free`. [any thread] [not callback-safe]
///
/// # Safety
/// `client` must be a valid handle, `out` writable, `error` NULL or writable.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_snapshots_json(
    client: *const zepto_client,
    timeout_ns: u64,
    out: *mut *mut zepto_text,
    error: *mut *mut zepto_error,
) -> zepto_status {
    let ask = |shared: &Shared, within| Ok(shared.block_on(shared.client.snapshots(within))??);
    // SAFETY: guaranteed by the caller.
    unsafe { answer_as_json(client, timeout_ns, out, error, ask) }
}
