//! Moves of partitions between nodes.

use crate::client::{Shared, zepto_client};
use crate::error::{Failure, zepto_error};
use crate::request::{answer_as_json, operate};
use crate::status::*;
use crate::text::{zepto_str, zepto_text};
use ::zepto_client::message::{NamedPlan, Operation};
use zepto_cluster::topology::Balancing;

/// Returns what moves between nodes as a JSON object, like `zepto-host rebalance status --json`:
/// the jobs, the moves that have begun, and how fast nodes send. If `history` is not 0, the jobs
/// that have ended are there, but no moves. Free the text with `zepto_text_free`.
/// [any thread] [not callback-safe]
///
/// # Safety
/// `client` must be a valid handle, `out` writable, `error` NULL or writable.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_jobs_json(
    client: *const zepto_client,
    history: u32,
    timeout_ns: u64,
    out: *mut *mut zepto_text,
    error: *mut *mut zepto_error,
) -> zepto_status {
    let ask =
        |shared: &Shared, within| Ok(shared.block_on(shared.client.jobs(history != 0, within))??);
    // SAFETY: guaranteed by the caller.
    unsafe { answer_as_json(client, timeout_ns, out, error, ask) }
}

/// Returns a plan as a JSON object for `zepto_plan_apply`: that of the strategy plugin with this
/// name, or with an empty name that of the built-in policy. Nothing moves. Free the text with
/// `zepto_text_free`. [any thread] [not callback-safe]
///
/// # Safety
/// `client` must be a valid handle, `strategy` a valid text, `out` writable, `error` NULL or
/// writable.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_plan_json(
    client: *const zepto_client,
    strategy: zepto_str,
    timeout_ns: u64,
    out: *mut *mut zepto_text,
    error: *mut *mut zepto_error,
) -> zepto_status {
    let ask = |shared: &Shared, within| {
        // SAFETY: guaranteed by the caller.
        let strategy = unsafe { strategy.read("strategy") }?;
        let strategy = Some(strategy).filter(|name| !name.is_empty());
        Ok(shared.block_on(shared.client.make_plan(strategy, within))??)
    };
    // SAFETY: guaranteed by the caller.
    unsafe { answer_as_json(client, timeout_ns, out, error, ask) }
}

/// Carries out a plan. It is refused if nodes or partitions have changed since it was made. `job`
/// receives the number of the job, unless it is NULL. [any thread] [not callback-safe]
///
/// # Safety
/// `client` must be a valid handle, `plan` a valid text, `job` and `error` NULL or writable.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_plan_apply(
    client: *const zepto_client,
    plan: zepto_str,
    timeout_ns: u64,
    job: *mut u64,
    error: *mut *mut zepto_error,
) -> zepto_status {
    let operation = || {
        // SAFETY: guaranteed by the caller.
        let text = unsafe { plan.read("plan") }?;
        let plan: NamedPlan = serde_json::from_str(text)
            .map_err(|error| Failure::invalid(format!("plan: {error}")))?;
        Ok(Operation::Apply(Box::new(plan)))
    };
    // SAFETY: guaranteed by the caller.
    unsafe { operate(client, timeout_ns, job, error, operation) }
}

/// Cancels a job. Moves that are done stay done. Cancelling a drain returns the node to service.
/// [any thread] [not callback-safe]
///
/// # Safety
/// `client` must be a valid handle, `error` NULL or writable.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_job_cancel(
    client: *const zepto_client,
    job: u64,
    timeout_ns: u64,
    error: *mut *mut zepto_error,
) -> zepto_status {
    let cancel = Operation::CancelJob { job };
    // SAFETY: guaranteed by the caller.
    unsafe { operate(client, timeout_ns, core::ptr::null_mut(), error, || Ok(cancel)) }
}

/// Returns partitions to the nodes that owned them before a job. `undo` receives the number of the
/// new job, unless it is NULL. [any thread] [not callback-safe]
///
/// # Safety
/// `client` must be a valid handle, `undo` and `error` NULL or writable.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_job_undo(
    client: *const zepto_client,
    job: u64,
    timeout_ns: u64,
    undo: *mut u64,
    error: *mut *mut zepto_error,
) -> zepto_status {
    let operation = Operation::UndoJob { job, asked_by: "libzepto".into() };
    // SAFETY: guaranteed by the caller.
    unsafe { operate(client, timeout_ns, undo, error, || Ok(operation)) }
}

/// Pauses the moves that balance the cluster, or continues them if `paused` is 0. Missing copies
/// are made in either case, and leaving nodes hand over their partitions.
/// [any thread] [not callback-safe]
///
/// # Safety
/// `client` must be a valid handle, `error` NULL or writable.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_balancing_pause(
    client: *const zepto_client,
    paused: u32,
    timeout_ns: u64,
    error: *mut *mut zepto_error,
) -> zepto_status {
    let balancing = if paused == 0 { Balancing::Running } else { Balancing::Paused };
    let operation = Operation::Balance { balancing };
    // SAFETY: guaranteed by the caller.
    unsafe { operate(client, timeout_ns, core::ptr::null_mut(), error, || Ok(operation)) }
}

/// Limits how fast each node sends copies to balance the cluster, in bytes per second; 0 removes
/// the limit. [any thread] [not callback-safe]
///
/// # Safety
/// `client` must be a valid handle, `error` NULL or writable.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_balancing_limit(
    client: *const zepto_client,
    bytes_per_s: u64,
    timeout_ns: u64,
    error: *mut *mut zepto_error,
) -> zepto_status {
    let limit = Operation::LimitBalancing { bytes_per_s };
    // SAFETY: guaranteed by the caller.
    unsafe { operate(client, timeout_ns, core::ptr::null_mut(), error, || Ok(limit)) }
}
