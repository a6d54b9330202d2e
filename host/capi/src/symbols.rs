//! Looks up symbols. Nothing here issues an id.

use crate::client::{with_client, zepto_client};
use crate::error::{Failure, zepto_error};
use crate::handle::{Out, destroy, slice};
use crate::query::timeout_of;
use crate::status::*;
use crate::text::zepto_str;

/// Symbol names with their ids. Free them with `zepto_names_free`.
pub struct zepto_names(pub(crate) Vec<(u32, String)>);

/// Returns all symbols whose names begin with `prefix`, which may be empty, in order of their
/// names. A `timeout_ns` of 0 is 10 seconds. Since 1.8. [any thread] [not callback-safe]
///
/// # Safety
/// `client` must be a valid handle, `prefix` readable, `out` writable, `error` NULL or writable.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_symbols_list(
    client: *const zepto_client,
    prefix: zepto_str,
    timeout_ns: u64,
    out: *mut *mut zepto_names,
    error: *mut *mut zepto_error,
) -> zepto_status {
    let body = |zepto_client { shared, .. }: &zepto_client| {
        // SAFETY: guaranteed by the caller.
        let out = unsafe { Out::clear(out, "out") }?;
        // SAFETY: guaranteed by the caller.
        let prefix = unsafe { prefix.read("prefix") }?;
        let client = shared.client.within(timeout_of(timeout_ns));
        out.put(zepto_names(shared.block_on(client.list_symbols(prefix))??))
    };
    // SAFETY: guaranteed by the caller.
    unsafe { with_client(client, error, body) }
}

/// Writes the ids of `count` names to `out`, in their order: 0 for a name that has none. Unlike
/// `zepto_symbols`, it issues nothing. A `timeout_ns` of 0 is 10 seconds. Since 1.8.
/// [any thread] [not callback-safe]
///
/// # Safety
/// `client` must be a valid handle, `names` readable and `out` writable for `count` elements,
/// `error` NULL or writable.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_symbols_find(
    client: *const zepto_client,
    names: *const zepto_str,
    count: usize,
    timeout_ns: u64,
    out: *mut u32,
    error: *mut *mut zepto_error,
) -> zepto_status {
    let body = |zepto_client { shared, .. }: &zepto_client| {
        // SAFETY: the caller guarantees `count` elements.
        let names = unsafe { zepto_str::read_all(names, count, "names") }?;
        if count > 0 && out.is_null() {
            return Err(Failure::null("out"));
        }
        let client = shared.client.within(timeout_of(timeout_ns));
        let ids = shared.block_on(client.find_symbols(&names))??;
        for (place, id) in ids.into_iter().enumerate().take(count) {
            // SAFETY: the caller guarantees room for `count` ids.
            unsafe { out.wrapping_add(place).write(id.unwrap_or(0)) };
        }
        Ok(())
    };
    // SAFETY: guaranteed by the caller.
    unsafe { with_client(client, error, body) }
}

/// Returns the names of `count` ids, in their order: an empty one for an id that was never issued.
/// A `timeout_ns` of 0 is 10 seconds. Since 1.8. [any thread] [not callback-safe]
///
/// # Safety
/// `client` must be a valid handle, `ids` readable for `count` elements, `out` writable, `error`
/// NULL or writable.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_symbols_names(
    client: *const zepto_client,
    ids: *const u32,
    count: usize,
    timeout_ns: u64,
    out: *mut *mut zepto_names,
    error: *mut *mut zepto_error,
) -> zepto_status {
    let body = |zepto_client { shared, .. }: &zepto_client| {
        // SAFETY: guaranteed by the caller.
        let out = unsafe { Out::clear(out, "out") }?;
        if count > 0 && ids.is_null() {
            return Err(Failure::null("ids"));
        }
        // SAFETY: the caller guarantees `count` elements.
        let ids = unsafe { slice(ids, count) };
        let client = shared.client.within(timeout_of(timeout_ns));
        let names = shared.block_on(client.symbol_names(ids))??;
        let names = names.into_iter().map(Option::unwrap_or_default);
        out.put(zepto_names(ids.iter().copied().zip(names).collect()))
    };
    // SAFETY: guaranteed by the caller.
    unsafe { with_client(client, error, body) }
}

/// Returns the number of names; 0 for NULL. Since 1.8. [any thread] [callback-safe]
///
/// # Safety
/// `names` must be NULL or a valid handle.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_names_count(names: *const zepto_names) -> usize {
    // SAFETY: guaranteed by the caller.
    unsafe { names.as_ref() }.map_or(0, |names| names.0.len())
}

/// Returns the name at index `place`, from 0, which is valid until `names` is freed. `id`, which
/// may be NULL, receives its id. Beyond the end, they are empty and 0. Since 1.8.
/// [any thread] [callback-safe]
///
/// # Safety
/// `names` must be NULL or a valid handle, `id` NULL or writable.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_names_at(
    names: *const zepto_names,
    place: usize,
    id: *mut u32,
) -> zepto_str {
    // SAFETY: guaranteed by the caller.
    let found = unsafe { names.as_ref() }.and_then(|names| names.0.get(place));
    if !id.is_null() {
        // SAFETY: guaranteed by the caller.
        unsafe { id.write(found.map_or(0, |(id, _)| *id)) };
    }
    found.map_or(zepto_str::EMPTY, |(_, name)| zepto_str::of(name))
}

/// Frees names. Since 1.8. [any thread] [callback-safe]
///
/// # Safety
/// `names` must be NULL or a valid handle, and must not be used afterwards.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_names_free(names: *mut zepto_names) {
    // SAFETY: guaranteed by the caller.
    unsafe { destroy(names) }
}
