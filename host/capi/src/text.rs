//! Texts from and to C.

use crate::error::Failure;
use crate::handle::destroy;
use crate::status::ZEPTO_E_INTERNAL;
use core::ffi::c_char;
use serde::Serialize;

/// Borrowed UTF-8 text without a terminating NUL. `ptr` may be NULL if `len` is 0.
#[derive(Clone, Copy)]
#[repr(C)]
pub struct zepto_str {
    /// First byte.
    pub ptr: *const c_char,
    /// Length in bytes.
    pub len: usize,
}

impl zepto_str {
    pub(crate) const EMPTY: Self = Self { ptr: core::ptr::null(), len: 0 };

    /// Borrows `text`, whose owner must outlive the result.
    pub(crate) fn of(text: &str) -> Self {
        Self { ptr: text.as_ptr().cast(), len: text.len() }
    }

    /// Reads a text of the caller.
    ///
    /// # Safety
    /// `ptr` must be readable for `len` bytes as long as the text is used.
    pub(crate) unsafe fn read<'a>(self, what: &str) -> Result<&'a str, Failure> {
        if self.len == 0 {
            return Ok("");
        }
        if self.ptr.is_null() {
            return Err(Failure::invalid(format!("{what} is NULL but has a length")));
        }
        if isize::try_from(self.len).is_err() {
            return Err(Failure::invalid(format!("{what}: length {} is too large", self.len)));
        }
        // SAFETY: guaranteed by the caller; `ptr` is not NULL and `len` fits into `isize`.
        let bytes = unsafe { core::slice::from_raw_parts(self.ptr.cast::<u8>(), self.len) };
        core::str::from_utf8(bytes).map_err(|_| Failure::invalid(format!("{what} is not UTF-8")))
    }

    /// Copies `count` texts of the caller.
    ///
    /// # Safety
    /// `first` must be NULL or readable for `count` elements, and so must their texts.
    pub(crate) unsafe fn read_all(
        first: *const Self,
        count: usize,
        what: &str,
    ) -> Result<Vec<String>, Failure> {
        if count == 0 {
            return Ok(Vec::new());
        }
        if first.is_null() {
            return Err(Failure::null(what));
        }
        let what = format!("one of the {what}");
        let read = |text: &Self| {
            // SAFETY: guaranteed by the caller.
            unsafe { text.read(&what) }.map(str::to_owned)
        };
        // SAFETY: guaranteed by the caller; `first` is not NULL.
        unsafe { core::slice::from_raw_parts(first, count) }.iter().map(read).collect()
    }
}

/// A text that the library allocated. Free it with `zepto_text_free`.
pub struct zepto_text(pub(crate) String);

impl zepto_text {
    pub(crate) fn json(value: &impl Serialize) -> Result<Self, Failure> {
        let json = serde_json::to_string(value);
        json.map(Self).map_err(|error| Failure::new(ZEPTO_E_INTERNAL, error))
    }
}

/// Returns the content, which is valid until `text` is freed; empty for NULL.
/// [any thread] [callback-safe]
///
/// # Safety
/// `text` must be NULL or a valid handle.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_text_str(text: *const zepto_text) -> zepto_str {
    // SAFETY: guaranteed by the caller.
    let text = unsafe { text.as_ref() };
    text.map_or(zepto_str::EMPTY, |text| zepto_str::of(&text.0))
}

/// Frees a text. [any thread] [callback-safe]
///
/// # Safety
/// `text` must be NULL or a valid handle, and must not be used afterwards.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_text_free(text: *mut zepto_text) {
    // SAFETY: guaranteed by the caller.
    unsafe { destroy(text) }
}
