//! The positions of reads, at which a subscriber continues.

use crate::error::Failure;
use crate::handle::{Out, call, get};
use crate::market::zepto_book;
use crate::scan::{ArrowArrayStream, scanner_of};
use crate::scanner::zepto_scanner;
use crate::status::zepto_status;
use crate::text::zepto_text;
use crate::trades::zepto_trades;
use ::zepto_client::subscriber::Position;

/// # Safety
/// `handle` must be NULL or valid, and `out` NULL or writable.
unsafe fn write_position<H>(
    handle: *const H,
    out: *mut *mut zepto_text,
    position: impl FnOnce(&H) -> Result<Position, Failure>,
) -> zepto_status {
    let body = || {
        // SAFETY: guaranteed by the caller.
        let out = unsafe { Out::clear(out, "out") }?;
        // SAFETY: guaranteed by the caller.
        let handle = unsafe { get(handle, "handle") }?;
        out.put(zepto_text(position(handle)?.to_string()))
    };
    // SAFETY: `error` may be NULL.
    unsafe { call(None, core::ptr::null_mut(), body) }
}

/// Returns the position after the whole scan, however much of it is read. A subscriber of the same
/// symbols and table continues there without a gap or a double. Free the text with
/// `zepto_text_free`. Since 1.17. [one thread at a time] [callback-safe]
///
/// # Safety
/// `scanner` must be a valid handle, `out` writable.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_scanner_position(
    scanner: *const zepto_scanner,
    out: *mut *mut zepto_text,
) -> zepto_status {
    // SAFETY: guaranteed by the caller.
    unsafe { write_position(scanner, out, zepto_scanner::position) }
}

/// Like `zepto_scanner_position`. Call it before an importer takes the stream over. Since 1.17.
/// [callback-safe]
///
/// # Safety
/// `stream` must come from `zepto_scan` and be in no other thread's use, `out` writable.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_scan_position(
    stream: *const ArrowArrayStream,
    out: *mut *mut zepto_text,
) -> zepto_status {
    // SAFETY: guaranteed by the caller.
    let scanner = unsafe { scanner_of(stream) }.map_or(core::ptr::null(), core::ptr::from_ref);
    // SAFETY: guaranteed by the caller.
    unsafe { write_position(scanner, out, zepto_scanner::position) }
}

/// Like `zepto_scanner_position`, after the ticks of a book. Since 1.17.
/// [any thread] [callback-safe]
///
/// # Safety
/// `book` must be a valid handle, `out` writable.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_book_position(
    book: *const zepto_book,
    out: *mut *mut zepto_text,
) -> zepto_status {
    // SAFETY: guaranteed by the caller.
    unsafe { write_position(book, out, |book| Ok(book.position.clone())) }
}

/// Like `zepto_scanner_position`, after the trades of this page. Since 1.17.
/// [any thread] [callback-safe]
///
/// # Safety
/// `trades` must be a valid handle, `out` writable.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_trades_position(
    trades: *const zepto_trades,
    out: *mut *mut zepto_text,
) -> zepto_status {
    // SAFETY: guaranteed by the caller.
    unsafe { write_position(trades, out, |trades| Ok(trades.position.clone())) }
}
