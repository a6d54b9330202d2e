//! Producers with a name, and their positions.

use crate::client::zepto_client;
use crate::error::{Failure, zepto_error};
use crate::handle::{catch_panic, not_in_callback};
use crate::polled;
use crate::producer::{open, status_of, with_producer, zepto_producer, zepto_producer_options};
use crate::status::*;
use crate::text::zepto_str;
use ::zepto_client::{Client, TickProducer};
use core::time::Duration;

/// Opens the producer with a name, and fences an earlier one. Send the ticks that your source has
/// after `zepto_producer_position`: THE SAME ONES AS BEFORE, IN THE SAME ORDER. Each is then stored
/// once. The first refused tick ends the producer. Returns `ZEPTO_E_UNSUPPORTED` in a cluster
/// without journal. Since 1.11. [any thread] [not callback-safe]
///
/// # Safety
/// Same as `zepto_producer_open`; `name` must be readable.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_producer_open_named(
    client: *const zepto_client,
    name: zepto_str,
    options: *const zepto_producer_options,
    timeout_ns: u64,
    out: *mut *mut zepto_producer,
    error: *mut *mut zepto_error,
) -> zepto_status {
    // SAFETY: guaranteed by the caller.
    unsafe { zepto_producer_open_session(client, name, 0, options, timeout_ns, out, error) }
}

/// As `zepto_producer_open_named`, for a source whose positions start again, such as an exchange on
/// each trading day. `session` rises with each new start, as the date 20270104 does. In a later
/// session than the name has, the position is 0 and all ticks are new. That ends the earlier
/// session for good, so send all of it first. An earlier session is refused. A name without
/// sessions is in session 0. Since 1.17. [any thread] [not callback-safe]
///
/// # Safety
/// Same as `zepto_producer_open_named`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_producer_open_session(
    client: *const zepto_client,
    name: zepto_str,
    session: u64,
    options: *const zepto_producer_options,
    timeout_ns: u64,
    out: *mut *mut zepto_producer,
    error: *mut *mut zepto_error,
) -> zepto_status {
    let named = async |client: &Client, level, options| {
        // SAFETY: guaranteed by the caller.
        let name = unsafe { name.read("name") }?;
        let client = client.within(Duration::from_nanos(timeout_ns));
        Ok(client.named_producer_in_session(name, session, level, options).await?)
    };
    // SAFETY: guaranteed by the caller.
    unsafe { open(client, options, out, error, named) }
}

/// Returns the position that the cluster has kept, or 0 for a new name. All ticks before it are on
/// the disks. `ended`, which may be NULL, receives 0 or the reason why the producer has ended:
/// open it again, unless that is `ZEPTO_REFUSAL_FENCED` or `ZEPTO_REFUSAL_MISMATCH`. Since 1.11.
/// [owner's thread] [callback-safe]
///
/// # Safety
/// `producer` must be a valid handle, `out` writable, `ended` NULL or writable.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_producer_position(
    producer: *mut zepto_producer,
    out: *mut u64,
    ended: *mut u32,
) -> zepto_status {
    let body = |producer: &mut TickProducer| {
        // SAFETY: guaranteed by the caller.
        let out = unsafe { out.as_mut() }.ok_or_else(|| Failure::null("out"))?;
        *out = producer.position();
        // SAFETY: guaranteed by the caller.
        if let Some(ended) = unsafe { ended.as_mut() } {
            *ended = producer.ended().map_or(0, |reason| reason.code().into());
        }
        Ok(())
    };
    // SAFETY: guaranteed by the caller.
    unsafe { with_producer(producer, core::ptr::null_mut(), body) }
}

/// Notes that all ticks of the source up to `position` are taken, and returns at once. While the
/// producer is polled, the cluster keeps a mark every two seconds. Returns `ZEPTO_E_INVALID` if the
/// producer has no name or positions do not rise, and `ZEPTO_E_REFUSED` once it has ended.
/// Since 1.11. [owner's thread] [callback-safe]
///
/// # Safety
/// `producer` must be a valid handle.
#[must_use]
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_producer_mark(
    producer: *mut zepto_producer,
    position: u64,
) -> zepto_status {
    // SAFETY: guaranteed by the caller.
    let Some(producer) = (unsafe { producer.as_ref() }) else { return ZEPTO_E_INVALID };
    let marked = catch_panic(Some(&producer.state), || {
        producer.acquire()?.mark(position).map_err(status_of)
    });
    marked.map_or(ZEPTO_E_PANIC, |marked| marked.err().unwrap_or(ZEPTO_OK))
}

/// Waits until the cluster has kept the last mark, which must follow the last tick. It may be
/// repeated after `ZEPTO_E_TIMEOUT`. Since 1.11. [owner's thread] [not callback-safe]
///
/// # Safety
/// `producer` must be a valid handle, `error` NULL or writable.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_producer_commit(
    producer: *mut zepto_producer,
    timeout_ns: u64,
    error: *mut *mut zepto_error,
) -> zepto_status {
    let body = |producer: &mut TickProducer| {
        not_in_callback()?;
        Ok(polled::meanwhile(|| producer.commit(Duration::from_nanos(timeout_ns)))?)
    };
    // SAFETY: guaranteed by the caller.
    unsafe { with_producer(producer, error, body) }
}
