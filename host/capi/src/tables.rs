//! Looks up the names of tables.

use crate::client::{with_client, zepto_client};
use crate::error::{Failure, zepto_error};
use crate::query::timeout_of;
use crate::status::*;
use crate::text::zepto_str;
use ::zepto_client::tables::TableRef;

/// Writes the number of a table to `out`, for the field `table` of ticks, queries and options.
/// `name` is a name from `zepto-host table create`, or a number as text. An unknown name gives
/// ZEPTO_E_INVALID. A `timeout_ns` of 0 is 10 seconds. Since 1.17. [any thread] [not callback-safe]
///
/// # Safety
/// `client` must be a valid handle, `name` readable, `out` writable, `error` NULL or writable.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_table_find(
    client: *const zepto_client,
    name: zepto_str,
    timeout_ns: u64,
    out: *mut u16,
    error: *mut *mut zepto_error,
) -> zepto_status {
    let body = |zepto_client { shared, .. }: &zepto_client| {
        if out.is_null() {
            return Err(Failure::null("out"));
        }
        // SAFETY: guaranteed by the caller.
        let table = unsafe { name.read("name") }?.parse::<TableRef>();
        let table = table.map_err(Failure::invalid)?;
        let client = shared.client.within(timeout_of(timeout_ns));
        let number = shared.block_on(client.table_number(&table))??;
        // SAFETY: the caller guarantees that it is writable.
        unsafe { out.write(number) };
        Ok(())
    };
    // SAFETY: guaranteed by the caller.
    unsafe { with_client(client, error, body) }
}
