//! Errors with a text that explains a failed call.

use crate::handle::destroy;
use crate::status::*;
use crate::text::zepto_str;
use ::zepto_client::ClientError;
use core::fmt::Display;
use zepto_abi::Refusal;

/// An error of a failed call. Free it with `zepto_error_free`.
pub struct zepto_error {
    status: zepto_status,
    text: String,
}

/// An error inside the library, before it is passed to C.
#[derive(Clone, Debug)]
pub(crate) struct Failure {
    pub status: zepto_status,
    pub text: String,
}

impl Failure {
    pub fn new(status: zepto_status, text: impl Display) -> Self {
        Self { status, text: text.to_string() }
    }

    pub fn invalid(text: impl Display) -> Self {
        Self::new(ZEPTO_E_INVALID, text)
    }

    pub fn null(what: &str) -> Self {
        Self::invalid(format!("{what} is NULL"))
    }

    /// Returns the status, and the error as well unless `error` is NULL.
    ///
    /// # Safety
    /// `error` must be NULL or writable.
    pub unsafe fn hand_out(self, error: *mut *mut zepto_error) -> zepto_status {
        let Self { status, text } = self;
        if !error.is_null() {
            let made = Box::into_raw(Box::new(zepto_error { status, text }));
            // SAFETY: guaranteed by the caller.
            unsafe { error.write(made) };
        }
        status
    }
}

/// Fails if `flags` has a bit that is not `known`.
pub(crate) fn check_flags(flags: u32, known: u32) -> Result<(), Failure> {
    let text = "flags that this version of the library does not know";
    if flags & !known == 0 { Ok(()) } else { Err(Failure::new(ZEPTO_E_UNSUPPORTED, text)) }
}

impl From<ClientError> for Failure {
    fn from(error: ClientError) -> Self {
        let status = match &error {
            ClientError::Unreachable(_) => ZEPTO_E_IO,
            ClientError::Refused { reason: Refusal::UnknownSymbol, .. } => ZEPTO_E_NOT_FOUND,
            ClientError::Refused { reason: Refusal::Malformed, .. } => ZEPTO_E_INVALID,
            ClientError::Refused { .. } | ClientError::Failed(_) => ZEPTO_E_REFUSED,
            ClientError::Unknown(_) | ClientError::NotReady(_) => ZEPTO_E_TIMEOUT,
            ClientError::Protocol(_) => ZEPTO_E_VERSION,
            ClientError::Denied(_) => ZEPTO_E_DENIED,
            ClientError::Gap(why) => {
                let text =
                    format!("{why}; a client with ZEPTO_CLIENT_ALLOW_GAPS gets what there is");
                return Self::new(ZEPTO_E_GONE, text);
            }
            ClientError::Unsupported(_) => ZEPTO_E_UNSUPPORTED,
            _ => ZEPTO_E_INTERNAL,
        };
        Self::new(status, error)
    }
}

/// Returns what failed and what to do. The text is valid until the error is freed.
/// [any thread] [callback-safe]
///
/// # Safety
/// `error` must be NULL or a valid handle.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_error_message(error: *const zepto_error) -> zepto_str {
    // SAFETY: guaranteed by the caller.
    let error = unsafe { error.as_ref() };
    error.map_or(zepto_str::EMPTY, |error| zepto_str::of(&error.text))
}

/// Returns the status of an error, or `ZEPTO_OK` for NULL. [any thread] [callback-safe]
///
/// # Safety
/// Same as `zepto_error_message`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_error_code(error: *const zepto_error) -> zepto_status {
    // SAFETY: guaranteed by the caller.
    unsafe { error.as_ref() }.map_or(ZEPTO_OK, |error| error.status)
}

/// Frees an error. [any thread] [callback-safe]
///
/// # Safety
/// `error` must be NULL or a valid handle, and must not be used afterwards.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_error_free(error: *mut zepto_error) {
    // SAFETY: guaranteed by the caller.
    unsafe { destroy(error) }
}
