//! Lists and forgets the names of producers.

use crate::client::{with_client, zepto_client};
use crate::error::{Failure, zepto_error};
use crate::handle::{Out, destroy};
use crate::query::timeout_of;
use crate::status::*;
use crate::text::zepto_str;
use ::zepto_client::ProducerName;

/// The names of producers with their positions. Free them with `zepto_producer_names_free`.
pub struct zepto_producer_names(Vec<ProducerName>);

/// Returns the names of producers, in order. A `timeout_ns` of 0 is 10 seconds. Since 1.17.
/// [any thread] [not callback-safe]
///
/// # Safety
/// `client` must be a valid handle, `out` writable, `error` NULL or writable.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_producer_names_list(
    client: *const zepto_client,
    timeout_ns: u64,
    out: *mut *mut zepto_producer_names,
    error: *mut *mut zepto_error,
) -> zepto_status {
    let body = |zepto_client { shared, .. }: &zepto_client| {
        // SAFETY: guaranteed by the caller.
        let out = unsafe { Out::clear(out, "out") }?;
        let client = shared.client.within(timeout_of(timeout_ns));
        out.put(zepto_producer_names(shared.block_on(client.producer_names())??))
    };
    // SAFETY: guaranteed by the caller.
    unsafe { with_client(client, error, body) }
}

/// Returns the number of names; 0 for NULL. Since 1.17. [any thread] [callback-safe]
///
/// # Safety
/// `names` must be NULL or a valid handle.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_producer_names_count(names: *const zepto_producer_names) -> usize {
    // SAFETY: guaranteed by the caller.
    unsafe { names.as_ref() }.map_or(0, |names| names.0.len())
}

/// Returns the name at index `place`, from 0, which is valid until `names` is freed. `session` and
/// `position`, which may be NULL, receive where its next producer would continue. Beyond the end,
/// they are empty and 0. Since 1.17. [any thread] [callback-safe]
///
/// # Safety
/// `names` must be NULL or a valid handle, `session` and `position` NULL or writable.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_producer_names_at(
    names: *const zepto_producer_names,
    place: usize,
    session: *mut u64,
    position: *mut u64,
) -> zepto_str {
    // SAFETY: guaranteed by the caller.
    let found = unsafe { names.as_ref() }.and_then(|names| names.0.get(place));
    if !session.is_null() {
        // SAFETY: guaranteed by the caller.
        unsafe { session.write(found.map_or(0, |found| found.session)) };
    }
    if !position.is_null() {
        // SAFETY: guaranteed by the caller.
        unsafe { position.write(found.map_or(0, |found| found.position)) };
    }
    found.map_or(zepto_str::EMPTY, |found| zepto_str::of(&found.name))
}

/// Frees names. Since 1.17. [any thread] [callback-safe]
///
/// # Safety
/// `names` must be NULL or a valid handle, and must not be used afterwards.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_producer_names_free(names: *mut zepto_producer_names) {
    // SAFETY: guaranteed by the caller.
    unsafe { destroy(names) }
}

/// Forgets a name, and fences its producer. Its ticks stay. The next producer with the name begins
/// at position 0, and all its ticks count as new. Returns `ZEPTO_E_NOT_FOUND` for an unknown name.
/// A `timeout_ns` of 0 is 10 seconds. Since 1.17. [any thread] [not callback-safe]
///
/// # Safety
/// `client` must be a valid handle, `name` readable, `error` NULL or writable.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_producer_forget(
    client: *const zepto_client,
    name: zepto_str,
    timeout_ns: u64,
    error: *mut *mut zepto_error,
) -> zepto_status {
    let body = |zepto_client { shared, .. }: &zepto_client| {
        // SAFETY: guaranteed by the caller.
        let name = unsafe { name.read("name") }?;
        let client = shared.client.within(timeout_of(timeout_ns));
        let unknown = || Failure::new(ZEPTO_E_NOT_FOUND, format!("no producer is called {name:?}"));
        shared.block_on(client.forget_producer(name))??.then_some(()).ok_or_else(unknown)
    };
    // SAFETY: guaranteed by the caller.
    unsafe { with_client(client, error, body) }
}
