//! Snapshots of the ticks.

use crate::client::{with_client, zepto_client};
use crate::error::zepto_error;
use crate::handle::Out;
use crate::jobs::operate;
use crate::status::*;
use crate::text::{zepto_str, zepto_text};
use ::zepto_client::message::Operation;
use core::time::Duration;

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
    let body = |client: &zepto_client| {
        // SAFETY: guaranteed by the caller.
        let label = unsafe { label.read("label") }?.to_owned();
        // SAFETY: guaranteed by the caller.
        let directory = unsafe { directory.read("directory") }?.to_owned();
        let asked_by = "libzepto".into();
        let within_ms = deadline_ns / 1_000_000;
        let create = Operation::CreateSnapshot { label, directory, asked_by, within_ms };
        operate(client, create, timeout_ns, snapshot)
    };
    // SAFETY: guaranteed by the caller.
    unsafe { with_client(client, error, body) }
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
    let body = |client: &zepto_client| operate(client, cancel, timeout_ns, core::ptr::null_mut());
    // SAFETY: guaranteed by the caller.
    unsafe { with_client(client, error, body) }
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
    let body = |client: &zepto_client| {
        // SAFETY: guaranteed by the caller.
        let out = unsafe { Out::clear(out, "out") }?;
        let shared = &client.shared;
        let within = Duration::from_nanos(timeout_ns);
        let list = shared.block_on(shared.client.snapshots(within))??;
        out.put(zepto_text::json(&list)?)
    };
    // SAFETY: guaranteed by the caller.
    unsafe { with_client(client, error, body) }
}
