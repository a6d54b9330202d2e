//! Status codes, with the numbers of `zepto_abi::Status`, and one that only scans have.

use crate::text::zepto_str;
use zepto_abi::Status;

/// Result of a call: `ZEPTO_OK`, or a negative `ZEPTO_E_*`.
pub type zepto_status = i32;

/// Success.
pub const ZEPTO_OK: i32 = 0;
/// An argument is invalid: NULL, not UTF-8, or a wrong struct_size.
pub const ZEPTO_E_INVALID: i32 = -1;
/// This version of the library does not support the request.
pub const ZEPTO_E_UNSUPPORTED: i32 = -2;
/// The cluster refused this process: the cluster secret does not match.
pub const ZEPTO_E_DENIED: i32 = -3;
/// The requested item does not exist.
pub const ZEPTO_E_NOT_FOUND: i32 = -4;
/// A limit is exceeded.
pub const ZEPTO_E_TOO_BIG: i32 = -5;
/// Out of memory.
pub const ZEPTO_E_NO_MEMORY: i32 = -6;
/// No room now, or the outcome is not known yet: try again.
pub const ZEPTO_E_BUSY: i32 = -7;
/// The deadline passed. The request may or may not have been carried out.
pub const ZEPTO_E_TIMEOUT: i32 = -8;
/// The request was canceled.
pub const ZEPTO_E_CANCELED: i32 = -9;
/// The handle is closed, owned by another thread, or inherited by a forked child.
pub const ZEPTO_E_BAD_STATE: i32 = -10;
/// This function cannot be called from a callback.
pub const ZEPTO_E_REENTRANT: i32 = -11;
/// The cluster refused the request and did not carry it out.
pub const ZEPTO_E_REFUSED: i32 = -12;
/// A system call failed, or no member can be reached.
pub const ZEPTO_E_IO: i32 = -13;
/// A bug in the library.
pub const ZEPTO_E_INTERNAL: i32 = -14;
/// A call panicked: its handle can only be freed.
pub const ZEPTO_E_PANIC: i32 = -15;
/// The versions are not compatible.
pub const ZEPTO_E_VERSION: i32 = -16;
/// Ticks of a scan were deleted, lost, or dropped by retention. A new scan lacks them. Since 1.11.
pub const ZEPTO_E_GONE: i32 = -17;

/// Describes a status in a static text: "unknown status" for those of later versions. Since 1.8.
/// [any thread] [callback-safe]
#[unsafe(no_mangle)]
pub extern "C" fn zepto_status_text(status: zepto_status) -> zepto_str {
    zepto_str::of(match status {
        ZEPTO_E_BAD_STATE => "the handle is closed, or belongs to another thread or process",
        ZEPTO_E_GONE => "ticks of the scan are gone",
        _ => Status::from_code(status).map_or("unknown status", Status::text),
    })
}

const _: () = {
    let all = [
        (ZEPTO_OK, Status::Ok),
        (ZEPTO_E_INVALID, Status::Invalid),
        (ZEPTO_E_UNSUPPORTED, Status::Unsupported),
        (ZEPTO_E_DENIED, Status::Denied),
        (ZEPTO_E_NOT_FOUND, Status::NotFound),
        (ZEPTO_E_TOO_BIG, Status::TooBig),
        (ZEPTO_E_NO_MEMORY, Status::NoMemory),
        (ZEPTO_E_BUSY, Status::Busy),
        (ZEPTO_E_TIMEOUT, Status::Timeout),
        (ZEPTO_E_CANCELED, Status::Canceled),
        (ZEPTO_E_BAD_STATE, Status::BadState),
        (ZEPTO_E_REENTRANT, Status::Reentrant),
        (ZEPTO_E_REFUSED, Status::Refused),
        (ZEPTO_E_IO, Status::Io),
        (ZEPTO_E_INTERNAL, Status::Internal),
        (ZEPTO_E_PANIC, Status::Panic),
        (ZEPTO_E_VERSION, Status::Version),
    ];
    assert!(all.len() == Status::ALL.len());
    let mut i = 0;
    while i < all.len() {
        assert!(all[i].0 == all[i].1.code());
        assert!(all[i].0 != ZEPTO_E_GONE);
        i += 1;
    }
};
