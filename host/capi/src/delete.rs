//! Deletion of ticks.

use crate::client::{with_client, zepto_client};
use crate::error::{Failure, zepto_error};
use crate::query::{range_of, table_of, timeout_of};
use crate::sized::{self, extensible};
use crate::status::*;
use crate::text::zepto_str;
use ::zepto_client::admin::Symbols;
use ::zepto_client::query::KindSet;

/// Select all symbols of the table. Then `symbols_len` must be 0.
pub const ZEPTO_DELETION_ALL_SYMBOLS: u32 = 1;

/// The ticks to delete. Zero the struct and set the fields you need. Since 1.7.
#[derive(Clone, Copy)]
#[repr(C)]
pub struct zepto_deletion {
    /// `sizeof` of this struct.
    pub struct_size: u32,
    /// Table of the symbols.
    pub table: u32,
    /// Symbol names.
    pub symbols: *const zepto_str,
    /// Number of names: 1 to 4096, or 0 with `ZEPTO_DELETION_ALL_SYMBOLS`.
    pub symbols_len: u32,
    /// `ZEPTO_DELETION_*`.
    pub flags: u32,
    /// Start of the range of event times, inclusive, ns since 1970.
    pub from_ns: u64,
    /// End of the range, exclusive; 0 is no end.
    pub to_ns: u64,
    /// Time for the answer, ns; 0 is 10 seconds.
    pub timeout_ns: u64,
    /// Kinds of ticks: bit k % 64 of word k / 64 selects kind k. All zero selects all. Since 1.10.
    pub kinds: [u64; 4],
    /// Only the tick of one symbol with this sequence; 0 is any. Since 1.10.
    pub sequence: u64,
}
extensible!(zepto_deletion = 88, at first 48);

/// Counts the ticks that `zepto_delete` would delete now. Since 1.7.
/// [any thread] [not callback-safe]
///
/// # Safety
/// `client` must be a valid handle, `deletion` and its names readable, `ticks` and `error` NULL or
/// writable.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_count_to_delete(
    client: *const zepto_client,
    deletion: *const zepto_deletion,
    ticks: *mut u64,
    error: *mut *mut zepto_error,
) -> zepto_status {
    // SAFETY: guaranteed by the caller.
    unsafe { count_or_delete(client, deletion, false, ticks, error) }
}

/// Deletes ticks for good, and returns when all running copies have done it. `ticks` receives their
/// number, unless it is NULL. Ticks that arrive later stay, and so do snapshots. Nothing is deleted
/// after `ZEPTO_E_NOT_FOUND`, if a name is unknown, or after `ZEPTO_E_REFUSED`, while a partition
/// is offline or ticks return from snapshots; nor after `ZEPTO_E_INVALID`, as for a time in
/// milliseconds. Since 1.7. [any thread] [not callback-safe]
///
/// # Safety
/// Same as `zepto_count_to_delete`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_delete(
    client: *const zepto_client,
    deletion: *const zepto_deletion,
    ticks: *mut u64,
    error: *mut *mut zepto_error,
) -> zepto_status {
    // SAFETY: guaranteed by the caller.
    unsafe { count_or_delete(client, deletion, true, ticks, error) }
}

/// # Safety
/// Same as `zepto_count_to_delete`.
unsafe fn count_or_delete(
    client: *const zepto_client,
    deletion: *const zepto_deletion,
    deletes: bool,
    ticks: *mut u64,
    error: *mut *mut zepto_error,
) -> zepto_status {
    let body = |zepto_client { shared, .. }: &zepto_client| {
        // SAFETY: guaranteed by the caller.
        let deletion = unsafe { sized::read(deletion) }?;
        // SAFETY: guaranteed by the caller.
        let mut symbols = unsafe { symbols_of(&deletion) }?;
        if deletion.kinds != [0; 4] {
            symbols = symbols.of_kinds(KindSet::of_words(deletion.kinds));
        }
        if deletion.sequence != 0 {
            symbols = symbols.at_sequence(deletion.sequence);
        }
        let range = range_of(deletion.from_ns, deletion.to_ns);
        let client = shared.client.within(timeout_of(deletion.timeout_ns));
        let deleted = if deletes {
            shared.block_on(client.delete(symbols, range))
        } else {
            shared.block_on(client.count_to_delete(symbols, range))
        }??;
        // SAFETY: guaranteed by the caller.
        if let Some(ticks) = unsafe { ticks.as_mut() } {
            *ticks = deleted.ticks;
        }
        Ok(())
    };
    // SAFETY: guaranteed by the caller.
    unsafe { with_client(client, error, body) }
}

/// # Safety
/// The names must be readable.
unsafe fn symbols_of(deletion: &zepto_deletion) -> Result<Symbols, Failure> {
    let table = table_of(deletion.table)?;
    let count = deletion.symbols_len as usize;
    match (deletion.flags, count) {
        (0, _) => {
            // SAFETY: guaranteed by the caller.
            let names = unsafe { zepto_str::read_all(deletion.symbols, count, "symbols") }?;
            Ok(Symbols::named(table, names))
        }
        (ZEPTO_DELETION_ALL_SYMBOLS, 0) => Ok(Symbols::all(table)),
        (ZEPTO_DELETION_ALL_SYMBOLS, _) => {
            Err(Failure::invalid("symbols_len must be 0 with ZEPTO_DELETION_ALL_SYMBOLS"))
        }
        _ => {
            let text = "flags that this version of the library does not know";
            Err(Failure::new(ZEPTO_E_UNSUPPORTED, text))
        }
    }
}
