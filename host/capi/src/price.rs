//! Prices and sizes from and to decimal numbers.

use crate::status::*;
use crate::text::zepto_str;
use core::ffi::c_char;
use zepto_feed::decimal::{DecimalFault, Units, parse_any};

/// Bytes that hold the text of any price, with its NUL.
pub const ZEPTO_PRICE_TEXT_BYTES: usize = 22;

/// # Safety
/// `out` must be NULL or writable.
unsafe fn put(units: Result<i128, DecimalFault>, out: *mut i64) -> zepto_status {
    // SAFETY: guaranteed by the caller.
    match (units.map(i64::try_from), unsafe { out.as_mut() }) {
        (Ok(Ok(units)), Some(out)) => {
            *out = units;
            ZEPTO_OK
        }
        (Ok(Err(_)) | Err(DecimalFault::Overflow), Some(_)) => ZEPTO_E_TOO_BIG,
        _ => ZEPTO_E_INVALID,
    }
}

/// Reads a decimal number, such as "6800.25" or "5e-05", as an exact price or size in units of
/// 1e-9. Returns `ZEPTO_E_INVALID` if it is no number with at most nine decimals, and
/// `ZEPTO_E_TOO_BIG` beyond about 9.2 billion. Since 1.8. [any thread] [callback-safe]
///
/// # Safety
/// `text` must be readable, `out` writable.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_price_parse(text: zepto_str, out: *mut i64) -> zepto_status {
    // SAFETY: guaranteed by the caller.
    let Ok(text) = (unsafe { text.read("text") }) else { return ZEPTO_E_INVALID };
    // SAFETY: guaranteed by the caller.
    unsafe { put(parse_any(text.as_bytes(), false, false), out) }
}

/// Like `zepto_price_parse` for the shortest decimal that stands for `value`, rounded to nine
/// decimals. A multiplication by 1e9 would be inexact for large prices. Since 1.8.
/// [any thread] [callback-safe]
///
/// # Safety
/// `out` must be writable.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_price_of_double(value: f64, out: *mut i64) -> zepto_status {
    // SAFETY: guaranteed by the caller.
    unsafe { put(parse_any(format!("{value:e}").as_bytes(), false, true), out) }
}

/// Writes a price as the shortest exact decimal, with a NUL. Returns its length without the NUL, or
/// 0 if `size` is too small; `ZEPTO_PRICE_TEXT_BYTES` is always enough. Since 1.8.
/// [any thread] [callback-safe]
///
/// # Safety
/// `out` must be writable for `size` bytes.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_price_text(price: i64, out: *mut c_char, size: usize) -> usize {
    let text = format!("{}\0", Units(price.into()));
    if out.is_null() || text.len() > size {
        return 0;
    }
    // SAFETY: the caller guarantees `size` bytes, and the text is not longer.
    unsafe { out.copy_from_nonoverlapping(text.as_ptr().cast(), text.len()) };
    text.len() - 1
}
